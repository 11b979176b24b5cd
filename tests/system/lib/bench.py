"""Gives a benchmark what `tests/system/run` and the fixture give a test."""

import contextlib
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from .boards import Network, print_ends_of_logs
from .cluster import Cluster
from .commands import REPOSITORY

# How the card image mounts its root.
CARD_OPTIONS = (REPOSITORY / "boards/image.d/all/etc/fstab").read_text().split()[3]


@contextlib.contextmanager
def open_network(*tools):
    """Starts the calling script again in namespaces, and gives it a `Network`. `tools` go to `tests/system/install`."""
    if os.geteuid() != 0:
        raise SystemExit("this benchmark makes network namespaces: run it as root")
    if os.getpid() != 1:
        if tools:
            subprocess.run([REPOSITORY / "tests/system/install", *tools], check=True, stdout=subprocess.DEVNULL)
        if "HYPERNODE" not in os.environ:
            subprocess.run(["cargo", "build", "--locked", "--profile=board"], check=True, cwd=REPOSITORY)
        os.environ["HYPERNODE"] = str(REPOSITORY / os.environ.get("HYPERNODE", "target/board/hypernode"))
        if not Path(os.environ["HYPERNODE"]).is_file():
            raise SystemExit(f"there is no program {os.environ['HYPERNODE']}; correct or unset HYPERNODE")
        # With a PID namespace, nothing outlives the benchmark.
        namespaces = ["--net", "--mount-proc", "--pid", "--fork", "--kill-child"]
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, *sys.argv])
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory:
        network = Network(os.environ["HYPERNODE"], Path(directory), has_defaults=True)
        try:
            yield network
        except Exception:
            print_ends_of_logs(network.directory, most=12)
            print("All logs are in", copy_logs(network.directory))
            raise
        finally:
            network.close()


def copy_logs(directory: Path) -> Path:
    """Copies the logs to a directory that outlives the benchmark, and returns that."""
    kept = Path(tempfile.mkdtemp(prefix="hypernode-logs-"))
    for log in directory.rglob("*.log"):
        (kept / "-".join(log.relative_to(directory).parts)).write_bytes(log.read_bytes())
    return kept


def main(usage, *parts, tools=()):
    """Runs the part that the first argument names, with a `Network` and the other arguments as numbers."""
    parts = {it.__name__: it for it in parts}
    if not sys.argv[1:] or sys.argv[1] not in parts:
        raise SystemExit(usage)
    with open_network(*tools) as network:
        parts[sys.argv[1]](network, *map(int, sys.argv[2:]))


def start_members(network, count, profile, *, with_card=False, mount_options=CARD_OPTIONS, own_machines=False):
    """Starts a network with the defaults, and returns when it has its pace and has made the switch.

    `with_card` puts the first node's files and log on a disk of their own.
    """
    net = Cluster(network, count, http="off")
    if own_machines:
        for node in net:
            node.add_machine()
    if with_card:
        network.mount_ext4(net[1].directory, 1024, options=mount_options)
    net.found_with_defaults(profile)
    net.start()
    net.wait_for_switch()
    # Both count from the round after the next.
    time.sleep(2 * net[1].status()["round_ms"] / 1000)
    return net


def cpu_ms(pid):
    """The CPU time that the present threads of a process have had."""
    return sum(int(it.read_text().split()[0]) for it in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e6


def memory_mib(pid: int | None, field: str) -> float:
    """A figure of /proc/PID/status, such as VmHWM."""
    return int(Path(f"/proc/{pid}/status").read_text().partition(f"{field}:")[2].split()[0]) / 1024


def cable_bytes(pid: int | None) -> tuple[int, int]:
    """What the machine of a process has received and sent, with the headers of packets."""
    counters = Path(f"/proc/{pid}/net/dev").read_text().partition("eth0:")[2].split()
    return int(counters[0]), int(counters[8])
