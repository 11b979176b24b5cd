"""A small repository with copies of the scripts under test. `.ci/test` runs these tests."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

REPOSITORY = Path(__file__).resolve().parents[2]


class Checkout:
    """Commands get none of the caller's variables, since the caller may be a real `.ci/full`."""

    def __init__(self, home):
        self.home, self.root = home, home / "checkout"
        self.environment = {"HOME": str(home), "PATH": f"{self.root}/bin:{os.environ['PATH']}"}
        shutil.copytree(REPOSITORY / ".ci", self.root / ".ci")
        self.run("git init; echo /target >.gitignore")
        self.commit()

    def copy(self, *paths):
        subprocess.run(["cp", "--parents", *paths, self.root], cwd=REPOSITORY, check=True)

    def add_script(self, path, text):
        file = self.root / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(f"#!/usr/bin/env bash\n{text}\n")
        file.chmod(0o755)

    def commit(self):
        self.run("git add --all; git -c user.name=Anna -c user.email=anna@example.org commit --allow-empty -m Change")

    def run(self, line, code=0):
        """Runs a line of shell, which must end with this code, and returns all that it has said."""
        options = {"cwd": self.root, "env": self.environment, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        done = subprocess.run(["bash", "-ec", line], text=True, timeout=120, **options)
        assert done.returncode == code, done.stdout
        return done.stdout


@pytest.fixture
def checkout(tmp_path):
    return Checkout(tmp_path)
