"""Runs the parts of .ci/full one after another, and keeps a record of them.

A whole run takes hours, so it must survive an interruption. Each part that ends adds a line to the record, and the next
run leaves out what has passed for the same code. Uncommitted changes count as a commit of their own.

The first argument is the script that has the parts. `SCRIPT --table` lists them, and `SCRIPT --part NAME` runs one.
"""

import argparse
import contextlib
import fcntl
import os
import signal
import subprocess
import sys
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

# These variables change what a part checks, so its result counts only for a run with the same values.
COIN_PROGRAMS = ("DOGECOIN_PROGRAMS", "BITCOIN_PROGRAMS", "DASH_PROGRAMS")
SETTINGS = ("PERCENT", "TEST_SEED", "HYPERNODE", "HYPERNODE_EVM", "SIDE_PRODUCTS", *COIN_PROGRAMS)
CLEANUP_SECONDS = 20
POLL_SECONDS = 0.05


class Part(NamedTuple):
    name: str
    group: str
    minutes: int
    needs: list[str]


class Entry(NamedTuple):
    """A line of the record, whose fields are separated by tabs."""

    commit: str
    part: str
    result: str
    seconds: str
    settings: str
    log: str


def output(*command: str, **variables: str) -> str:
    return subprocess.check_output(command, text=True, env=os.environ | variables).strip()


def current_commit() -> str:
    """Returns the commit, followed by a plus and a hash of all files if there are uncommitted changes."""
    commit = output("git", "rev-parse", "HEAD")[:12]
    if not output("git", "--no-optional-locks", "status", "--porcelain", "--untracked-files=normal"):
        return commit
    with tempfile.TemporaryDirectory() as directory:
        script = "git read-tree HEAD; git add --all; git write-tree"
        return f"{commit}+{output('sh', '-ec', script, GIT_INDEX_FILE=f'{directory}/index')[:8]}"


class Record:
    """The results of all runs, and which of them count for the code and the settings of this run."""

    def __init__(self, since: str | None) -> None:
        state = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state")
        self.path = Path(os.environ.get("RECORD") or state / "hypernode/full.tsv").resolve()
        self.settings = " ".join(f"{it}={os.environ[it]}" for it in SETTINGS if os.environ.get(it))
        self.commit = current_commit()
        self.accepted = {self.commit}
        if since:
            if subprocess.call(["git", "merge-base", "--is-ancestor", since, "HEAD"], stderr=subprocess.DEVNULL) != 0:
                sys.exit(f"--since needs this commit or one of its ancestors, and {since} is neither")
            later = output("git", "rev-list", "--ancestry-path", f"{since}..HEAD").split()
            self.accepted |= {it[:12] for it in [output("git", "rev-parse", f"{since}^{{commit}}"), *later]}

    def read(self) -> str:
        return self.path.read_text() if self.path.exists() else ""

    def latest(self, part: Part) -> Entry | None:
        """Returns the newest result that counts for this run, or else the part's newest result of all."""
        rows = [line.split("\t") for line in self.read().splitlines()]
        entries = [Entry(*row) for row in reversed(rows) if len(row) == len(Entry._fields) and row[1] == part.name]
        return max(entries, key=self.counts, default=None)

    def counts(self, entry: Entry) -> bool:
        return entry.commit in self.accepted and entry.settings == self.settings

    def has_result(self, part: Part) -> bool:
        entry = self.latest(part)
        return entry is not None and self.counts(entry)

    def is_done(self, part: Part) -> bool:
        enough = ["passed", "skipped"] if os.environ.get("ALLOW_SKIP") == "1" else ["passed"]
        entry = self.latest(part)
        return entry is not None and self.counts(entry) and entry.result in enough

    def add(self, part: Part, result: str, seconds: int, log: Path) -> None:
        entry = Entry(self.commit, part.name, result, str(seconds), self.settings, str(log))
        with self.path.open("a") as file:
            # A power cut or a full disk may have left half a line.
            if self.read()[-1:] not in ("", "\n"):
                print(file=file)
            print(*entry, sep="\t", file=file)

    def show(self, parts: list[Part]) -> None:
        print(f"{'part':<16}{'commit':<23}{'result':<12}seconds  budget")
        for part in parts:
            entry = self.latest(part)
            if not entry:
                print(f"{part.name:<39}not run")
                continue
            notes = [
                entry.settings,
                "over its budget" if int(entry.seconds) > 60 * part.minutes else "",
                "" if entry.commit in self.accepted else "of other code",
                "" if entry.settings == self.settings else f"this run has {self.settings or 'no settings'}",
                "" if entry.result == "passed" else entry.log,
            ]
            row = f"{part.name:<16}{entry.commit:<23}{entry.result:<12}{entry.seconds:>7}{60 * part.minutes:>8}"
            print(row, *filter(None, notes), sep="  ")
        print(f"{sum(map(self.is_done, parts))} of {len(parts)} parts are done for {self.commit}. Record: {self.path}")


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
    """Ends all that a part has started. Its process group would not be enough, since `timeout` and tests make more."""
    deadline = time.monotonic() + CLEANUP_SECONDS
    signal_session(session, signal.SIGTERM)
    while signal_session(session, 0) and time.monotonic() < deadline:
        time.sleep(POLL_SECONDS)
    signal_session(session, signal.SIGKILL)


class Runner:
    def __init__(self, script: str, table: dict[str, Part], record: Record, limit_minutes: float | None) -> None:
        self.script, self.table, self.record, self.limit_minutes = script, table, record, limit_minutes
        self.succeeded: dict[str, bool] = {}
        self.must_stop = False
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            # nohup has asked to ignore its signal.
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, self.stop)

    def stop(self, *_: object) -> None:
        self.must_stop = True

    def run(self, part: Part, *, is_needed: bool = False) -> bool:
        """Runs a part at most once, after the builds that it needs, and returns whether it has succeeded."""
        if part.name in self.succeeded or self.must_stop:
            return self.succeeded.get(part.name, False)
        # Builds run even if the record has them, since target/ may hold the programs of another commit by now.
        for name in part.needs:
            if not self.run(self.table[name], is_needed=True):
                print(f"== {part.name}: not run, since it needs {name}")
                return False
        print(f"\n== {part.name}, with a budget of {part.minutes} min", flush=True)
        log = Path(f"{self.record.path}.logs", self.record.commit, f"{part.name}-{datetime.now(UTC):%m%d-%H%M%S.%f}")
        began = time.monotonic()
        result = self.execute(part, log)
        seconds = round(time.monotonic() - began)
        if current_commit() != self.record.commit:
            print("The checkout has changed during this part, so its result does not count and the run ends.")
            result, self.must_stop = "interrupted", True
        # A build that had nothing to do must not replace the time of the real one.
        if not (is_needed and result == "passed" and self.record.is_done(part)):
            self.record.add(part, result, seconds, log)
        print(f"== {part.name}: {result} after {seconds} s")
        self.succeeded[part.name] = result in ("passed", "skipped")
        return self.succeeded[part.name]

    def execute(self, part: Part, log: Path) -> str:
        """Returns the result. The part writes to its log and not to a pipe, which a stray process could keep open."""
        deadline = time.monotonic() + 60 * (self.limit_minutes or 2 * part.minutes + 5)
        skips = Path(f"{log}.skipped")
        log.parent.mkdir(parents=True, exist_ok=True)
        with log.open("a") as writer, log.open(errors="replace") as reader:
            process = subprocess.Popen(
                # A run in the background ignores Ctrl-C, and so would the programs to which tests send it.
                ["env", "--default-signal=INT", self.script, "--part", part.name],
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


def show_budgets(parts: list[Part]) -> None:
    for part in parts:
        print(f"{part.name:<16}{part.minutes:>4} min")
    total = sum(it.minutes for it in parts)
    print(f"{'sum':<16}{total:>4} min, or {total / 60:.1f} hours")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        ".ci/full",
        description="Runs the parts that have not passed for this commit yet.",
        epilog="The top of .ci/full explains its variables, such as RECORD and PERCENT.",
    )
    add = parser.add_argument
    add("names", nargs="*", metavar="PART", help="run only these, even if they have passed")
    add("--list", action="store_true", help="show the parts and their budgets; with --all also the long ones")
    add("--record", action="store_true", help="show the results, and fail unless all parts are done")
    add_group = parser.add_mutually_exclusive_group().add_argument
    add_group("--all", action="store_true", help="also take the long parts")
    add_group("--release", action="store_true", help="take the parts of the release workflow instead")
    add("--since", metavar="COMMIT", help="also accept the results of this commit and of later ones")
    add("--limit", metavar="MINUTES", type=float, help="end a part after this time (twice its budget, plus 5)")
    return parser.parse_intermixed_args(sys.argv[2:])


def main() -> int:
    script, options = sys.argv[1], parse_options()
    rows = [line.split() for line in output(script, "--table").splitlines() if line and not line.startswith("#")]
    table = {name: Part(name, group, int(minutes), needs) for name, group, minutes, *needs in rows}
    if unknown := [it for it in options.names if it not in table]:
        print(f"there is no part {unknown[0]}; the parts are:", *table, file=sys.stderr)
        return 2
    groups = ["release"] if options.release else ["full", "long"] if options.all else ["full"]
    parts = [table[it] for it in options.names] or [it for it in table.values() if it.group in groups]
    if options.list:
        show_budgets(parts)
        return 0
    record = Record(options.since)
    if record.path.is_dir():
        print(f"RECORD must name a file, and {record.path} is a directory", file=sys.stderr)
        return 2
    if options.record:
        # A long part that was run by name and has failed must hold back the release too.
        if not options.names:
            parts = [it for it in table.values() if it in parts or record.has_result(it)]
        record.show(parts)
        return 0 if all(map(record.is_done, parts)) else 1
    record.path.parent.mkdir(parents=True, exist_ok=True)
    with record.path.open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"another run is writing {record.path}: wait for it, or watch it with --record")
        runner = Runner(script, table, record, options.limit)
        results = [runner.run(it) for it in parts if options.names or not record.is_done(it)]
    print()
    record.show([it for it in table.values() if it in parts or it.name in runner.succeeded])
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
