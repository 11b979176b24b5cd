"""A clock on which real programs live through days in minutes.

The programs share one clock, which `fast_clock.c` gives them in place of the machine's. It stands still while any
thread of the test's PID namespace works. When all of them sleep, it jumps to the next second in which one has something
to do. So work takes no time on this clock, and a busy machine only makes the test slower.

The clock also stands still while the test's own code runs. A story is made of *tasks*, which are generators. A task
yields a time to sleep until then, or a process to wait for its end:

    def reboot_daily(board):
        while True:
            yield clock.now + DAY
            yield from board.reboot()

    clock.start(reboot_daily(anna))
    clock.run_until(clock.now + 3 * DAY)

Timers of the kernel stay slow. So TCP sends a lost packet again only after minutes on this clock, `timeout` never
expires, and a running program sees the machine's uptime grow in real time. It works only on x86-64.
"""

import contextlib
import ctypes
import fcntl
import mmap
import os
import resource
import signal
import subprocess
import threading
import time
from pathlib import Path

from .commands import CACHE, run

MINUTE, HOUR, DAY = 60, 3600, 86_400
LIBC = ctypes.CDLL(None)
NANOSECONDS, NEVER = 10**9, 2**63 - 1
SIZES = {"MACHINES_MAX": 64, "SLEEPERS_MAX": 256, "SECONDS_MAX": 60 * DAY}
# A thread that works for this many real seconds without a pause probably waits for the time in a busy loop.
BUSY_SECONDS_MAX = 120


class Shared(ctypes.Structure):
    """The same as `struct shared` in fast_clock.c, which explains the fields."""

    _fields_ = [
        ("now", ctypes.c_int64),
        ("began", ctypes.c_int64),
        ("lags", ctypes.c_int64 * SIZES["MACHINES_MAX"]),
        ("is_unset", ctypes.c_int64 * SIZES["MACHINES_MAX"]),
        ("threads", ctypes.c_int64 * SIZES["SLEEPERS_MAX"]),
        ("deadlines", ctypes.c_int64 * SIZES["SLEEPERS_MAX"]),
        ("reached_at", ctypes.c_int64 * SIZES["SECONDS_MAX"]),
    ]


class FastClock:
    """Times are whole seconds of Unix time. `directory` should be in memory, and all programs must see it."""

    def __init__(self, directory, begin):
        assert begin >= time.time(), "a node takes a time before its own build for wrong"
        self.library, file = directory / "fast-clock.so", directory / "fast-clock"
        definitions = [f"-D{name}={value}" for name, value in (SIZES | {"SHARED_FILE": f'"{file}"'}).items()]
        source = Path(__file__).with_suffix(".c")
        run("cc", "-O2", "-Wall", "-Werror", "-shared", "-fPIC", *definitions, source, "-o", self.library)

        with open(file, "w+b") as opened:
            opened.truncate(ctypes.sizeof(Shared))
            self.shared = Shared.from_buffer(mmap.mmap(opened.fileno(), 0))
        self.shared.now = self.shared.began = begin * NANOSECONDS
        self.shared.deadlines[:] = [NEVER] * SIZES["SLEEPERS_MAX"]
        self.shared.reached_at[0] = time.time_ns()

        self.threads, self.machines = Threads(), 0
        # Each task, with the time or the process that it waits for.
        self.tasks = {}

    @property
    def now(self):
        return self.shared.now // NANOSECONDS

    def add_machine(self):
        """Returns the wall clock of one more machine."""
        self.machines += 1
        return WallClock(self, self.machines)

    def start(self, task):
        """Runs a task beside the others, from the next time that the clock runs."""
        self.tasks[task] = self.now
        return task

    def cancel(self, task):
        self.tasks.pop(task, None)

    def run_until(self, moment):
        self.finish(sleep_until(moment), seconds=moment - self.now)

    def finish(self, task, *, seconds=DAY):
        """Runs the clock until a task has ended, and returns its result. Fails if that takes longer than `seconds`."""
        results, limit = [], self.now + max(seconds, 0)

        def keep_result():
            results.append((yield from task))

        self.start(keep_result())
        while True:
            self.threads.wait_until_all_sleep()
            if not self._resume_tasks():
                assert self.now < limit, f"{task.__name__} has not ended within {seconds} s"
                self._advance(limit)
            elif results:
                return results[0]

    def _resume_tasks(self):
        """Lets each task go on whose wait is over. Returns whether there was one."""
        now = self.now
        ready = [task for task, awaited in self.tasks.items() if has_come(awaited, now)]
        for task in ready:
            # An earlier one may have cancelled it.
            if task in self.tasks:
                try:
                    self.tasks[task] = next(task)
                except StopIteration:
                    del self.tasks[task]
        return bool(ready)

    def _advance(self, limit):
        """Jumps to the next second in which a task or a thread has something to do, and wakes those threads."""
        shared, now = self.shared, self.now
        deadlines = shared.deadlines[:]
        times = [it for it in self.tasks.values() if not isinstance(it, subprocess.Popen)]
        target = max(now + 1, int(min(limit, -(-min(deadlines) // NANOSECONDS), *times)))

        began = shared.began // NANOSECONDS
        shared.reached_at[now + 1 - began : target + 1 - began] = [time.time_ns()] * (target - now)
        shared.now = due = target * NANOSECONDS

        sleepers = [(place, shared.threads[place]) for place, deadline in enumerate(deadlines) if deadline <= due]
        for place, thread in sleepers:
            if thread and not interrupt(thread) and shared.threads[place] == thread:
                # It was killed in its sleep.
                shared.deadlines[place], shared.threads[place] = NEVER, 0


class WallClock:
    """The time of day on one machine. A program gets it with the variables in `environment`."""

    def __init__(self, clock, number):
        self.clock, self.number = clock, number
        self.environment = {"LD_PRELOAD": str(clock.library), "FAST_CLOCK_MACHINE": str(number)}

    def set_back_to(self, moment):
        """The clock goes on from an earlier time, as when a board without a clock chip boots."""
        self.clock.shared.lags[self.number] = (self.clock.now - moment) * NANOSECONDS
        self.clock.shared.is_unset[self.number] = True

    def synchronise(self, *, lag=0):
        """A time server answers, whose time is behind by `lag`."""
        self.clock.shared.lags[self.number] = lag * NANOSECONDS
        self.clock.shared.is_unset[self.number] = False


class Threads:
    """All threads of this PID namespace, except the caller's.

    They are asked one after the other whether they sleep. On several cores, one that we have asked already could be
    woken by one that is asleep again when its turn comes. So all run on one core, and we start over if anybody else has
    had it.
    """

    def __init__(self):
        self.core_lock, core = take_core()
        for thread in list_threads():
            with contextlib.suppress(ProcessLookupError):
                os.sched_setaffinity(int(thread.name), {core})
        self.load = os.open("/proc/loadavg", os.O_RDONLY)
        self.newest_id, self.files = None, {}

    def wait_until_all_sleep(self):
        patience = time.monotonic() + BUSY_SECONDS_MAX
        while True:
            os.sched_yield()
            switches = count_context_switches()
            self._notice_new_threads()
            busy = self._find_busy()
            if not busy and count_context_switches() == switches:
                return
            assert time.monotonic() < patience, f"a thread never sleeps: {busy}"

    def _notice_new_threads(self):
        newest_id = os.pread(self.load, 128, 0).split()[-1]
        if newest_id == self.newest_id:
            return

        self.newest_id = newest_id
        for thread in list_threads():
            if thread.name not in self.files and thread.name != str(threading.get_native_id()):
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    self.files[thread.name] = os.open(f"{thread.path}/stat", os.O_RDONLY)

    def _find_busy(self):
        """The id, name and state of a thread that runs, or waits for a disk. The newest are the most likely ones."""
        for thread, file in reversed(self.files.copy().items()):
            try:
                line = os.pread(file, 32, 0)
            except ProcessLookupError:
                os.close(self.files.pop(thread))
                continue
            if b") R" in line or b") D" in line:
                return line
        return None


def take_core():
    """A core that no other fast clock uses, if there is one, and the lock that says so."""
    cores = sorted(os.sched_getaffinity(0))
    CACHE.mkdir(parents=True, exist_ok=True)
    for core in cores:
        lock = open(CACHE / f"core-{core}.lock", "w")  # noqa: SIM115
        with contextlib.suppress(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return lock, core
        lock.close()
    return None, cores[0]


def list_threads():
    for process in os.listdir("/proc"):
        if process.isdigit():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                yield from list(os.scandir(f"/proc/{process}/task"))


def count_context_switches():
    usage = resource.getrusage(resource.RUSAGE_THREAD)
    return usage.ru_nvcsw + usage.ru_nivcsw


def interrupt(thread):
    """Returns False if the thread is gone. Python can send signals only to whole processes, or to its own threads."""
    tkill = 200
    return LIBC.syscall(tkill, thread, signal.SIGURG) == 0


def has_come(awaited, now):
    return awaited.poll() is not None if isinstance(awaited, subprocess.Popen) else awaited <= now


def sleep_until(moment):
    yield moment
