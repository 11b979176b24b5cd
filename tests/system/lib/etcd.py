"""etcd's own server and client, and a devnet that answers that client."""

import re

import pytest

from .etcd_cluster import ETCD, ETCDCTL
from .gateway import Gateway
from .waiting import wait

needs_etcd = pytest.mark.skipif(not ETCD, reason="etcd 3.4 is missing; put it or micromamba on the PATH")


def etcdctl(host, *words):
    return ETCDCTL, f"--endpoints={host}", "--command-timeout=40s", "--dial-timeout=40s", *words


def start_etcd_devnet(network):
    """Starts four nodes, and returns the devnet and their endpoints when all answer."""
    net, log = network.start_devnet(4, "--etcd", "--no-records"), network.directory / "devnet.log"
    hosts = [f"{node.ip}:2379" for node in net]
    hint = wait("a command to try", 180, lambda: re.search(r"put a key: etcdctl --endpoints (\S+) ", log.read_text()))
    assert hint[1] == hosts[0]
    wait("the store", 180, lambda: all(Gateway(node.ip).answers() for node in net))
    return net, hosts
