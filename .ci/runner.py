"""Runs the chosen steps of .ci/full one after another. `plan.py` chooses them, and `record.py` keeps their results.

The first argument is the script that has the steps. `SCRIPT --table` lists them, `SCRIPT --functions` prints their
commands, and `SCRIPT --step NAME` runs one.
"""

import argparse
import contextlib
import fcntl
import os
import signal
import subprocess
import sys
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import NoReturn

from plan import Plan, Step
from record import Record, current_commit

CLEANUP_SECONDS = 20
POLL_SECONDS = 0.05


def signal_session(session: int, number: int) -> bool:
    """Sends a signal to the living processes of a session, and returns whether there was one."""
    found = False
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError):
            state, _parent, _group, its_session, *_ = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            if int(its_session) == session and state != b"Z":
                os.kill(int(pid), number)
                found = True
    return found


def end_session(session: int) -> None:
    """Ends all that a step has started. Its process group would not be enough, since `timeout` and tests make more."""
    deadline = time.monotonic() + CLEANUP_SECONDS
    signal_session(session, signal.SIGTERM)
    while signal_session(session, 0) and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)
    signal_session(session, signal.SIGKILL)


class Runner:
    def __init__(self, script: str, plan: Plan, record: Record, limit_minutes: float | None) -> None:
        self.script = script
        self.plan = plan
        self.record = record
        self.limit_minutes = limit_minutes
        self.succeeded: dict[str, bool] = {}
        self.must_stop = False
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            # nohup has asked to ignore its signal.
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, self.stop)

    def stop(self, *_: object) -> None:
        self.must_stop = True

    def run(self, step: Step, *, is_needed: bool = False) -> bool:
        """Runs a step at most once, after the builds that it needs, and returns whether it has succeeded."""
        if step.name in self.succeeded or self.must_stop:
            return self.succeeded.get(step.name, False)
        # Builds run even if the record has them, since target/ may hold the programs of another commit by now.
        for name in step.builds:
            if not self.run(self.plan.steps[name], is_needed=True):
                print(f"== {step.name}: not run, since it needs {name}")
                return False
        print(f"\n== {step.name}, with a budget of {step.minutes} min", flush=True)
        log = Path(f"{self.record.path}.logs", self.record.commit, f"{step.name}-{datetime.now(UTC):%m%d-%H%M%S.%f}")
        began = time.monotonic()
        result = self.execute(step, log)
        seconds = round(time.monotonic() - began)
        if current_commit() != self.record.commit:
            print("The checkout has changed during this step, so its result does not count and the run ends.")
            result, self.must_stop = "interrupted", True
        # A build that had nothing to do must not replace the time of the real one.
        if not (is_needed and result == "passed" and self.record.is_done(step)):
            self.record.add(step, result, seconds, log)
        print(f"== {step.name}: {result} after {seconds} s")
        self.succeeded[step.name] = result in ("passed", "skipped")
        return self.succeeded[step.name]

    def execute(self, step: Step, log: Path) -> str:
        """Returns the result. The step writes to its log and not to a pipe, which a stray process could keep open."""
        deadline = time.monotonic() + 60 * (self.limit_minutes or 2 * step.minutes + 5)
        skips = Path(f"{log}.skipped")
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("a") as writer, log.open(errors="replace") as reader:
            process = subprocess.Popen(
                # A run in the background ignores Ctrl-C, and so would the programs to which tests send it.
                ["env", "--default-signal=INT", self.script, "--step", step.name],
                stdin=subprocess.DEVNULL,
                stdout=writer,
                stderr=writer,
                env=os.environ | {"SKIP_LOG": str(skips)},
                start_new_session=True,
            )
            try:
                while (code := process.poll()) is None and not self.must_stop and time.monotonic() < deadline:
                    print(reader.read(), end="", flush=True)
                    time.sleep(POLL_SECONDS)
            finally:
                end_session(process.pid)
                process.wait()
            print(reader.read(), end="")
        if code is None:
            return "interrupted" if self.must_stop else "timed-out"
        if code != 0:
            return "failed"
        return "skipped" if skips.exists() else "passed"


def refuse(text: str) -> NoReturn:
    print(text, file=sys.stderr)
    sys.exit(2)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        ".ci/full",
        description="Runs the chosen steps that have not passed yet. By default it chooses seals, money and keys.",
        epilog="The top of .ci/full explains its variables, such as RECORD and PERCENT.",
    )
    add = parser.add_argument
    add("names", nargs="*", metavar="NAME", help="choose these groups or steps; a step runs even if it has passed")
    add("--since", metavar="COMMIT", help="choose what the changes since this commit need")
    add("--all", action="store_true", help="choose every group")
    add("--list", action="store_true", help="only show the steps and their budgets")
    add("--record", action="store_true", help="only show the results, and fail unless all steps are done")
    add("--limit", metavar="MINUTES", type=float, help="end a step after this time (twice its budget, plus 5)")
    return parser.parse_intermixed_args(sys.argv[2:])


def choose_steps(plan: Plan, record: Record, options: argparse.Namespace) -> list[Step]:
    for name in options.names:
        if name not in plan.groups and name not in plan.steps:
            refuse(f"there is no {name}. The groups are {', '.join(plan.groups)}; --list --all shows their steps")

    names = list(options.names)
    if options.all:
        names += plan.groups
    if options.since is not None:
        reasons = record.find_reasons(options.since)
        if reasons is None:
            refuse(f"--since needs a commit, and this clone has no {options.since}")
        names += [name for name in plan.steps if name in reasons]
        show_reasons(reasons, options.since)
    elif not names:
        names = ["default"]
    return plan.expand(names)


def show_reasons(reasons: dict[str, str], commit: str) -> None:
    if not reasons:
        print(f"The changes since {commit} need only .ci/run.")
    for path in dict.fromkeys(reasons.values()):
        print(f"{path} needs", *(name for name, reason in reasons.items() if reason == path))


def show_budgets(steps: list[Step]) -> None:
    for step in steps:
        print(f"{step.group:<12}{step.name:<16}{step.minutes:>4} min")
    total = sum(step.minutes for step in steps)
    print(f"{'sum':<28}{total:>4} min, or {total / 60:.1f} hours")


def main() -> int:
    script = sys.argv[1]
    options = parse_options()
    plan = Plan(script)
    record = Record(plan)
    steps = choose_steps(plan, record, options)
    if options.list:
        show_budgets(plan.expand(step.name for step in plan.list_builds(steps) + steps))
        return 0
    if record.path.is_dir():
        refuse(f"RECORD must name a file, and {record.path} is a directory")

    if options.record:
        # A step of another group that was tried and has failed must hold back the release too.
        if not options.names:
            steps = [step for step in plan.checks if step in steps or record.was_tried(step)]
        record.show(steps)
        return 0 if all(map(record.is_done, steps)) else 1

    record.path.parent.mkdir(parents=True, exist_ok=True)
    with record.path.open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"another run is writing {record.path}: wait for it, or watch it with --record")
        runner = Runner(script, plan, record, options.limit)
        results = [runner.run(step) for step in steps if step.name in options.names or not record.is_done(step)]
    print()
    record.show(steps)
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
