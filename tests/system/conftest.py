"""The fixture of all system tests. `tests/system/run` starts them."""

import os
import shutil
import signal
import tempfile
from pathlib import Path

import pytest

pytest.register_assert_rewrite("lib")
pytest_plugins = ["lib.skips"]
# pytest is the first process of its PID namespace, which gets no signal that it does not handle.
signal.signal(signal.SIGTERM, signal.default_int_handler)


def pytest_addoption(parser):
    parser.addoption("--defaults", action="store_true", help="use the slots that users get, not short ones")
    parser.addoption("--keep", action="store_true", help="keep the files and logs of a test that has passed")
    parser.addoption("--size", type=int, help="how much a test does; its file says in which unit")
    parser.addoption("--from-disk", action="store_true", help="browsers take the page's files from the checkout")
    parser.addoption("--pictures", metavar="DIRECTORY", help="browsers save screenshots there")


@pytest.fixture
def size(request):
    """The value of --size, or None."""
    return request.config.getoption("size")


@pytest.fixture
def network(request):
    """An internet of this test's own, with no home in it yet: see `lib/boards.py`."""
    # Imported here, so that pytest explains the assertions in it.
    from lib.boards import Network, print_ends_of_logs

    if "HYPERNODE" not in os.environ:
        pytest.exit("start these tests with tests/system/run")
    # pytest's own directories have names that are too long for a Unix socket.
    directory = Path(tempfile.mkdtemp(prefix="hypernode-"))
    print(f"\nfiles and logs: {directory}")
    failed_before = request.session.testsfailed
    network = Network(os.environ["HYPERNODE"], directory, request.config.getoption("defaults"))
    yield network
    network.close()
    if request.session.testsfailed > failed_before:
        print_ends_of_logs(directory)
    elif not request.config.getoption("keep"):
        # The nodes of a devnet end a moment after the devnet, and may still be writing.
        shutil.rmtree(directory, ignore_errors=True)
