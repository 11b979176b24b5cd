"""The wallet tool of the newest release, taken from the history, for stories with a rollback."""

import atexit
import shutil
import subprocess
import sys
import tempfile
from functools import cache
from importlib import import_module
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]


@cache
def unpack():
    """Returns the name of its package."""
    commit = (REPOSITORY / "tests/released/commit").read_text().strip()
    package = f"released_wallet_{commit}"
    folder = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder)

    source = f"{commit}:wallet/hypernode_wallet"
    archive = subprocess.check_output(["git", "-C", REPOSITORY, "archive", f"--prefix={package}/", source])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    sys.path.append(str(folder))
    return package


def load_newest(module):
    """A module of the newest release."""
    return import_module(f"{unpack()}.{module}")
