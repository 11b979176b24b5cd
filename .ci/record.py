"""The results of the steps of .ci/full, and which of them count for the files as they are now.

A whole run takes hours, so neither an interruption nor a fix may cost what has passed. Each step that ends adds a line
with its commit. That result counts until a file that needs the step differs from that commit.
"""

import os
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

from plan import Plan, Step

# These variables change what a step checks, so its result counts only for a run with the same values.
COIN_PROGRAMS = ("DOGECOIN_PROGRAMS", "BITCOIN_PROGRAMS", "DASH_PROGRAMS")
SETTINGS = ("PERCENT", "TEST_SEED", "HYPERNODE", "HYPERNODE_EVM", "QUICK", "SIDE_PRODUCTS", *COIN_PROGRAMS)


class Entry(NamedTuple):
    """A line of the record, whose fields are separated by tabs."""

    commit: str
    step: str
    result: str
    seconds: str
    settings: str
    log: str
    digest: str


def output(*command: str, **variables: str) -> str:
    return subprocess.check_output(command, text=True, env=os.environ | variables).strip()


def current_commit() -> str:
    """Returns the commit. If there are uncommitted changes, a plus and the id of git's tree of all files follow it."""
    commit = output("git", "rev-parse", "HEAD")[:12]
    if not output("git", "--no-optional-locks", "status", "--porcelain", "--untracked-files=normal"):
        return commit
    with tempfile.TemporaryDirectory() as directory:
        script = "git read-tree HEAD; git add --all; git write-tree"
        return f"{commit}+{output('sh', '-ec', script, GIT_INDEX_FILE=f'{directory}/index')[:12]}"


def to_revision(commit: str) -> str:
    """Turns a result of `current_commit` into a name that git knows."""
    return commit.rpartition("+")[2]


def list_changes(old: str, new: str) -> list[str] | None:
    """Returns the paths that differ between two revisions, or None if git does not know one of them."""
    # A file that has moved needs the steps of both places.
    command = ["git", "diff", "--name-only", "--no-renames", "-z", "--end-of-options", old, new, "--"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        return None
    return done.stdout.split("\0")[:-1]


class Record:
    def __init__(self, plan: Plan) -> None:
        state = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state")
        self.path = Path(os.environ.get("RECORD") or state / "hypernode/full.tsv").resolve()
        self.settings = " ".join(f"{name}={os.environ[name]}" for name in SETTINGS if os.environ.get(name))
        self.commit = current_commit()
        self.plan = plan
        self.reasons: dict[str, dict[str, str] | None] = {}

    def find_reasons(self, revision: str) -> dict[str, str] | None:
        """Returns the steps that the changes since a revision need, each with a changed file. None means unknown."""
        if revision not in self.reasons:
            changes = list_changes(revision, to_revision(self.commit))
            self.reasons[revision] = None if changes is None else self.plan.find_reasons(changes)
        return self.reasons[revision]

    def find_objection(self, step: Step, entry: Entry) -> str | None:
        """Says why a result does not count for this run, or returns None if it does."""
        if entry.settings != self.settings:
            return f"this run has {self.settings or 'no settings'}"
        if entry.digest != step.digest:
            return "its commands have changed"
        reasons = self.find_reasons(to_revision(entry.commit))
        if reasons is None:
            return "this clone lacks that commit"
        if step.name in reasons:
            return f"{reasons[step.name]} has changed"
        return None

    def read(self) -> str:
        return self.path.read_text() if self.path.exists() else ""

    def list_entries(self, step: Step) -> list[Entry]:
        """Returns the results of a step, the newest first."""
        rows = [line.split("\t") for line in reversed(self.read().splitlines())]
        entries = [Entry(*row) for row in rows if len(row) == len(Entry._fields)]
        return [entry for entry in entries if entry.step == step.name]

    def find_result(self, step: Step) -> Entry | None:
        """Returns the newest result that counts for this run."""
        for entry in self.list_entries(step):
            if self.find_objection(step, entry) is None:
                return entry
        return None

    def is_done(self, step: Step) -> bool:
        enough = ["passed", "skipped"] if os.environ.get("ALLOW_SKIP") == "1" else ["passed"]
        entry = self.find_result(step)
        return entry is not None and entry.result in enough

    def was_tried(self, step: Step) -> bool:
        """Whether the step has a result that counts, or has failed and was not repeated after the fix."""
        entries = self.list_entries(step)
        if entries and entries[0].result in ("failed", "timed-out"):
            return True
        return self.find_result(step) is not None

    def add(self, step: Step, result: str, seconds: int, log: Path) -> None:
        entry = Entry(self.commit, step.name, result, str(seconds), self.settings, str(log), step.digest)
        with self.path.open("a") as file:
            # A power cut or a full disk may have left half a line.
            if self.read()[-1:] not in ("", "\n"):
                print(file=file)
            print(*entry, sep="\t", file=file)

    def show(self, steps: list[Step]) -> None:
        print(f"{'group':<12}{'step':<16}{'commit':<27}{'result':<12}seconds  budget")
        for step in self.plan.list_builds(steps) + steps:
            print(f"{step.group:<12}{step.name:<16}{self.describe(step)}")
        done = sum(map(self.is_done, steps))
        print(f"{done} of {len(steps)} steps are done for {self.commit}. Record: {self.path}")

    def describe(self, step: Step) -> str:
        entries = self.list_entries(step)
        if not entries:
            return f"{'':<27}not run"
        entry = self.find_result(step) or entries[0]
        words = [f"{entry.commit:<27}{entry.result:<12}{entry.seconds:>7}{60 * step.minutes:>8}"]
        if entry.settings:
            words.append(entry.settings)
        if int(entry.seconds) > 60 * step.minutes:
            words.append("over its budget")
        if objection := self.find_objection(step, entry):
            words.append(f"does not count: {objection}")
        if entry.result != "passed":
            words.append(entry.log)
        return "  ".join(words)
