"""The steps of .ci/full, and which of them a name or a changed file stands for."""

import hashlib
import re
import subprocess
from collections.abc import Iterable
from fnmatch import fnmatchcase
from pathlib import Path
from typing import NamedTuple

DEFAULT_GROUPS = ("seals", "money", "keys")
PATHS = Path(".ci/paths")
SYSTEM_TESTS = Path("tests/system")


class Step(NamedTuple):
    group: str
    name: str
    minutes: int
    builds: list[str]
    commands: str

    @property
    def is_build(self) -> bool:
        return self.group == "builds"

    @property
    def digest(self) -> str:
        return hashlib.sha256(self.commands.encode()).hexdigest()[:8]


class Row(NamedTuple):
    """A line of .ci/paths."""

    patterns: list[str]
    names: list[str]


def list_rows(text: str) -> list[str]:
    return [line for line in text.splitlines() if line and not line.startswith("#")]


def read_steps(script: str) -> dict[str, Step]:
    table = subprocess.check_output([script, "--table"], text=True)
    functions = subprocess.check_output([script, "--functions"], text=True)
    commands = dict(re.findall(r"^step_(\S+) \(\)(.*?)^}", functions, re.MULTILINE | re.DOTALL))
    steps = {}
    for line in list_rows(table):
        group, name, minutes, *builds = line.split()
        steps[name] = Step(group, name, int(minutes), builds, commands[name])
    return steps


def read_paths() -> list[Row]:
    rows = []
    for line in list_rows(PATHS.read_text()):
        patterns, names = line.split(":")
        rows.append(Row(patterns.split(), names.split()))
    return rows


def find_importers(module: str) -> set[str]:
    """Returns a module of the system tests, and all that import it, also through others."""
    found = {module}
    for file in SYSTEM_TESTS.glob("test_*.py"):
        if f"\nfrom {module} import " in file.read_text():
            found |= find_importers(file.stem)
    return found


class Plan:
    def __init__(self, script: str) -> None:
        self.steps = read_steps(script)
        self.rows = read_paths()
        self.checks = [step for step in self.steps.values() if not step.is_build]
        self.groups: dict[str, list[Step]] = {"default": [step for step in self.checks if step.group in DEFAULT_GROUPS]}
        for step in self.checks:
            self.groups.setdefault(step.group, []).append(step)

    def expand(self, names: Iterable[str]) -> list[Step]:
        """Returns the steps that these groups and steps stand for, each once and in the order of the names."""
        steps = {}
        for name in names:
            for step in self.groups.get(name) or [self.steps[name]]:
                steps[step.name] = step
        return list(steps.values())

    def list_builds(self, steps: list[Step]) -> list[Step]:
        """Returns the builds that these steps need, also through other builds."""
        names = []
        for step in steps:
            for build in self.expand(step.builds):
                names += [earlier.name for earlier in self.list_builds([build])]
                names.append(build.name)
        return self.expand(names)

    def find_row(self, path: str) -> Row | None:
        for row in self.rows:
            if any(fnmatchcase(path, pattern) for pattern in row.patterns):
                return row
        return None

    def list_needed(self, path: str) -> list[Step]:
        """Returns the steps whose result a change of this file can affect."""
        if Path(path).match(f"{SYSTEM_TESTS}/test_*.py"):
            files = [f"{module}.py" for module in find_importers(Path(path).stem)]
            return [step for step in self.checks if any(file in step.commands for file in files)]
        row = self.find_row(path)
        if row is None:
            return self.checks
        return self.expand(row.names)

    def find_reasons(self, paths: list[str]) -> dict[str, str]:
        """Returns the names of the steps that these changed files need, each with the first file that needs it."""
        reasons: dict[str, str] = {}
        for path in paths:
            for step in self.list_needed(path):
                reasons.setdefault(step.name, path)
        return reasons
