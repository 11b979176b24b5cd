"""Reads the CPU time, wake-ups and private memory of a running process, without disturbing it."""

import contextlib
import ctypes
import os
import platform
import struct
import threading
import time
from pathlib import Path

from lib.namespaces import LIBC

PERF_EVENT_OPEN = {"x86_64": 298, "aarch64": 241, "riscv64": 241}
PERF_TYPE_SOFTWARE, PERF_COUNT_SW_CONTEXT_SWITCHES, PERF_FLAG_FD_CLOEXEC = 1, 3, 8
PERF_ATTRIBUTES_BYTES, PERF_INHERIT = 64, 2
MEMORY_SAMPLE_SECONDS = 0.01
MIB = 1024 * 1024


def cpu_ms(pid: int) -> float:
    """The CPU time of a process, with that of its threads that have ended."""
    process_clock = ~pid << 3 | 2
    return 1000 * time.clock_gettime(process_clock)


def list_threads(pid: int) -> list[Path]:
    """The directories in /proc of all threads of a process and of its descendants."""
    threads = []
    for thread in Path(f"/proc/{pid}/task").glob("*"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            for child in (thread / "children").read_text().split():
                threads += list_threads(int(child))
            threads.append(thread)
    return threads


def open_switch_counter(thread: int) -> int:
    """Opens a file that counts the context switches of a thread, and of all threads and processes that it starts."""
    fields = PERF_TYPE_SOFTWARE, PERF_ATTRIBUTES_BYTES, PERF_COUNT_SW_CONTEXT_SWITCHES, PERF_INHERIT
    attributes = struct.pack("IIQ24xQ16x", *fields)
    any_cpu = no_group = -1
    numbers = map(ctypes.c_long, (thread, any_cpu, no_group, PERF_FLAG_FD_CLOEXEC))
    file: int = LIBC.syscall(PERF_EVENT_OPEN[platform.machine()], attributes, *numbers)
    if file < 0:
        raise OSError(ctypes.get_errno(), "cannot count wake-ups with perf_event_open")
    return file


class WakeUps:
    """Counts how often the threads of a process and of its children go to sleep, from now on.

    /proc forgets a thread that has ended, so a program could hide its wake-ups in short threads. The kernel's counter
    of context switches keeps them. But it also counts preemptions, which depend on the load of the machine. So those
    that /proc shows are subtracted.
    """

    def __init__(self, pid: int) -> None:
        self.pid = pid
        self.preemptions: dict[str, int] = {}
        self.counters = []
        for thread in list_threads(pid):
            with contextlib.suppress(ProcessLookupError):
                self.counters.append(open_switch_counter(int(thread.name)))
        self.earlier_preemptions = self._count_preemptions()

    def count(self) -> int:
        switches: int = sum(struct.unpack("Q", os.read(counter, 8))[0] for counter in self.counters)
        return switches - (self._count_preemptions() - self.earlier_preemptions)

    def _count_preemptions(self) -> int:
        for thread in list_threads(self.pid):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                status = (thread / "status").read_text()
                self.preemptions[thread.name] = int(status.partition("nonvoluntary_ctxt_switches:")[2].split()[0])
        return sum(self.preemptions.values())


class PrivateMemory:
    """The resident memory of a process that no file backs, so that the kernel cannot drop it.

    The kernel keeps no peak of it. A thread looks every 10 ms until `close`, and may miss a peak that is shorter.
    """

    def __init__(self, pid: int) -> None:
        self.file = os.open(f"/proc/{pid}/statm", os.O_RDONLY)
        self.peak_mib = 0.0
        self.is_closed = False
        self.thread = threading.Thread(target=self._watch, daemon=True)
        self.thread.start()

    def read_mib(self) -> float:
        _, resident, backed, *_ = os.pread(self.file, 128, 0).split()
        return (int(resident) - int(backed)) * os.sysconf("SC_PAGE_SIZE") / MIB

    def close(self) -> None:
        self.is_closed = True
        self.thread.join()
        os.close(self.file)

    def _watch(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            while not self.is_closed:
                self.peak_mib = max(self.peak_mib, self.read_mib())
                time.sleep(MEMORY_SAMPLE_SECONDS)
