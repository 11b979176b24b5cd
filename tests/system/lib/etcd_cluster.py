"""Members of a real etcd, which can be killed, frozen and cut off like the nodes of `cluster.py`."""

import os
import shutil

from .cluster import Cluster, Node
from .commands import CACHE

ETCD, ETCDCTL = (shutil.which(it, path=f"{os.environ['PATH']}:{CACHE}/etcd/bin") for it in ("etcd", "etcdctl"))


class EtcdNode(Node):
    def start(self):
        peers = ",".join(f"{it}=http://{it.ip}:2380" for it in self.cluster)
        peer, client = f"http://{self.ip}:2380", f"http://{'127.0.0.1' if self.machine else self.ip}:2379"
        options = [f"--name={self}", f"--data-dir={self.directory}/data", f"--initial-cluster={peers}"]
        options += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}", "--log-level=error"]
        options += [f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        self.pid = self.spawn("etcd", ETCD, *options).pid


class EtcdCluster(Cluster):
    """Its members start at once. Clients find them at 127.0.1.N, or on the loopback of their own machines."""

    def __init__(self, network, count, *, own_machines=False, machines_of=None):
        self.network, self.directory = network, network.directory / "etcd"
        self.nodes = [EtcdNode(self, number) for number in range(1, count + 1)]
        for node in self:
            node.directory.mkdir(parents=True)
            if machines_of:
                node.machine = machines_of[node.number].machine
            elif own_machines:
                node.add_machine()
            else:
                node.ip = f"127.0.1.{node.number}"
        for node in self:
            node.start()

    def close(self):
        for node in self:
            node.kill()
        shutil.rmtree(self.directory)
