"""The addresses of nodes, and what it takes to enter their network namespaces."""

import ctypes
import os
import subprocess

from .commands import SKIP

PORT = 6969
CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


def address(node):
    return f"10.77.0.{node}"


def binary():
    """The program: that of HYPERNODE, or built now. Ends this script if there can be no namespaces."""
    if os.geteuid() != 0 or not os.path.exists("/dev/net/tun"):
        reason = "network namespaces need root and /dev/net/tun; run this as root, and give a container --privileged"
        raise SystemExit(subprocess.call([SKIP, reason]))
    os.chdir(os.path.dirname(os.path.abspath(__file__)) + "/../../..")
    found = os.environ.get("HYPERNODE")
    if not found:
        subprocess.run(["cargo", "build", "--locked", "--release"], check=True)
        found = "target/release/hypernode"
    return os.path.abspath(found)
