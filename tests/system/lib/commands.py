"""Where the tests' tools are, and how to run a command to its end. `Network.spawn` starts those that keep running."""

import os
import subprocess
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
SKIP = REPOSITORY / ".ci/skip"
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "hypernode")


def attempt(*words, given=None, seconds=600):
    """Runs a command with `given` as its input, and returns the finished process, whatever its exit code."""
    return subprocess.run(words, input=given, capture_output=True, text=True, timeout=seconds)


def run(*words, fails=False, **options):
    """Returns the output of a command that must succeed. With `fails` it must fail, and its errors are returned."""
    done = attempt(*words, **options)
    assert (done.returncode != 0) == fails, f"{words}: {done.stdout}{done.stderr}"
    return done.stderr if fails else done.stdout


def released_program(*options):
    """The path of a release's program. The options are those of `tests/released/program`."""
    return subprocess.check_output([REPOSITORY / "tests/released/program", *options], text=True).strip()


def children(pid):
    """The ids of the child processes of a process."""
    return [int(it) for file in Path(f"/proc/{pid}/task").glob("*/children") for it in file.read_text().split()]
