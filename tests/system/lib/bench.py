"""Gives a benchmark what `tests/system/run` and the fixture give a test."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from .boards import Network, print_ends_of_logs
from .commands import REPOSITORY


def main(usage, *parts, tools=()):
    """Runs the part that the first argument names, with a `Network` and the other arguments as numbers.

    `tools` are names for `tests/system/install`.
    """
    parts = {it.__name__: it for it in parts}
    if not sys.argv[1:] or sys.argv[1] not in parts or os.geteuid() != 0:
        raise SystemExit(usage)
    if os.getpid() != 1:
        if tools:
            subprocess.run([REPOSITORY / "tests/system/install", *tools], check=True, stdout=subprocess.DEVNULL)
        if "HYPERNODE" not in os.environ:
            subprocess.run(["cargo", "build", "--locked", "--release"], check=True, cwd=REPOSITORY)
        os.environ["HYPERNODE"] = str(REPOSITORY / os.environ.get("HYPERNODE", "target/release/hypernode"))
        # With a PID namespace, nothing outlives the benchmark.
        namespaces = ["--net", "--mount-proc", "--pid", "--fork", "--kill-child"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv])
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        network = Network(os.environ["HYPERNODE"], Path(directory), has_defaults=True)
        try:
            parts[sys.argv[1]](network, *map(int, sys.argv[2:]))
        except Exception:
            print_ends_of_logs(network.directory)
            raise
        finally:
            network.close()
