"""Values of 1.5 MiB, and a store that keeps itself small, on real nodes. Choose a test with -k:

  every_way   etcdctl beside a real etcd, `hypernode kv` and a gateway, with one of four members off
  friends     the quota of friends, with their rounds of a minute: short writes pass a long one
  memory      200 large writes at once at a member of the class 512MB
  compact     `compact_after` keeps the history and the file small, and `etcdctl defrag` shrinks it
"""

import collections
import contextlib
import json
import os
import resource
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib.boards import DEFAULT_ROUND_SECONDS
from lib.cluster import Cluster
from lib.commands import children, run
from lib.etcd import ETCD, etcdctl, needs_etcd
from lib.gateway import Gateway, coded
from lib.spaces import Etcd, found_together
from lib.waiting import wait

# With a key of one byte.
VALUE_BYTES_MAX = 1_572_840


def host_of(node):
    """Only on loopback does the store need no token."""
    return f"127.7.0.{node.number}"


def start(network, count, **settings):
    net = Cluster(network, count)
    net.found("programs")
    for node in net:
        net.settings = settings | {"etcd": f"{host_of(node)}:2379"}
        node.start()
    net.wait_for_switch()
    for node in net:
        wait("the store", 60, Gateway(host_of(node)).answers)
    return net


def put(host, key, value):
    with contextlib.closing((client := Gateway(host, timeout=240)).connection):
        return client.ask("kv/put", {"key": coded(key), "value": value})


@needs_etcd
def test_large_values_go_every_way_with_a_member_off(network):
    net = start(network, 4)
    net[4].kill()
    network.spawn_here("etcd", ETCD, "--data-dir", network.directory / "etcd")
    wait("etcd", 60, Gateway("127.0.0.1").answers)
    token = net[2].run("token", "new", "gateway", "--write-data").strip()
    words = ["gateway", "--dir", network.directory / "gateway", "--nodes", f"http://{net[2].http}", "--listen", "2479"]
    network.spawn_here("gateway", "env", f"HYPERNODE_TOKEN={token}", network.program, *words)
    wait("the gateway", 60, Gateway("127.0.0.1", 2479).answers)

    for host in "127.0.0.1:2379", f"{host_of(net[1])}:2379", "127.0.0.1:2479":
        value, began = os.urandom(VALUE_BYTES_MAX // 2).hex(), time.monotonic()
        assert run(*etcdctl(host, "put", "k"), given=value) == "OK\n"
        network.log(f"a put of 1.5 MiB at {host} took {time.monotonic() - began:.1f} s")
        assert "etcdserver: request is too large" in run(*etcdctl(host, "put", "k"), given=value + "v", fails=True)
        assert run(*etcdctl(host, "get", "--print-value-only", "k")) == value + "\n"
    assert net[3].run("kv", "get", "k") == value

    watch = network.spawn_here("watch", *etcdctl("127.0.0.1:2479", "watch", "--prev-kv", "--rev=2", "k"),
                               stdout=subprocess.PIPE)
    zeros = "\0" * 1_500_000
    net[1].run("kv", "put", "k", given=zeros)
    assert net[3].run("kv", "get", "k") == zeros
    assert "too large" in net[1].run("kv", "put", "k", given="v" * (VALUE_BYTES_MAX + 1), fails=True)
    # The first event has no earlier value.
    assert [len(watch.stdout.readline()) for _ in range(3 + 5 + 5)][-1] == len(zeros) + 1

    long_key = "k" * 1_900
    assert run(*etcdctl(f"{host_of(net[1])}:2379", "put", long_key, "v")) == "OK\n"
    assert net[3].run("kv", "get", long_key) == "v"


def test_short_writes_pass_a_long_one_among_friends(network):
    network.has_defaults, network.round_seconds = True, DEFAULT_ROUND_SECONDS
    anna = network.add_home("anna")
    found_together(network, "friends", anna)
    file, waits = network.directory / "value", []
    file.write_text("v" * 1_500_000)
    began = time.monotonic()
    words = ["sh", "-c", f'exec "$0" kv put --config "$1" long <{file}', anna.program, anna.directory]
    writer = network.spawn(anna.machine, "put", *words)
    while writer.poll() is None:
        asked = time.monotonic()
        Etcd(anna).put("short", "v")
        waits.append(time.monotonic() - asked)
    network.log(f"the long write took {time.monotonic() - began:.0f} s, and the slowest short one {max(waits):.1f} s")
    assert writer.returncode == 0 and len(Etcd(anna).values("long")["long"]) == 1_500_000
    assert len(waits) > 20 and max(waits) < 10


def test_many_large_writes_at_once_need_little_memory(network):
    [node] = start(network, 1, memory="512MB")
    [store] = [it for it in children(node.pid) if "serve" in Path(f"/proc/{it}/cmdline").read_text()]
    resource.prlimit(store, resource.RLIMIT_DATA, (128 << 20, 128 << 20))
    value, waits = coded("v" * 1_000_000), []
    with ThreadPoolExecutor(200) as pool:
        puts = [pool.submit(put, host_of(node), "k", value) for _ in range(200)]
        while not all(it.done() for it in puts):
            asked = time.monotonic()
            status, answer = put(host_of(node), "short", "")
            waits.append(time.monotonic() - asked)
            assert status == 200, answer
            Gateway(host_of(node)).ask("kv/compaction", {"revision": answer["header"]["revision"]})
    outcomes = collections.Counter(it.result()[1].get("message", "done") for it in puts)
    network.log(f"{outcomes}; the slowest short write took {max(waits):.1f} s")
    assert set(outcomes) == {"done", "etcdserver: too many requests"} and max(waits) < 10
    assert store in children(node.pid)


@needs_etcd
def test_compact_after_keeps_history_and_file_small(network):
    [node] = start(network, 1, compact_after="2s")
    host, value = f"{host_of(node)}:2379", coded("v" * 500_000)
    file = node.directory / "data/programs/kv1-default/data.mdb"

    def is_compacted(revision):
        return Gateway(host_of(node)).ask("kv/range", {"key": coded("k"), "revision": revision})[1].get("code") == 11

    sizes = []
    for _ in range(6):
        revision = [int(put(host_of(node), "k", value)[1]["header"]["revision"]) for _ in range(10)][-1]
        assert not is_compacted(revision - 1)
        wait("the compaction", 30, lambda it=revision: is_compacted(it - 1))
        sizes.append(file.stat().st_size)
    network.log(f"the file had {sizes} bytes")
    # Without reuse it would have 60 MB.
    assert sizes[-1] < 40 << 20
    run(*etcdctl(host, "defrag"))
    assert file.stat().st_size < 2 << 20
    status = json.loads(run(*etcdctl(host, "endpoint", "status", "-wjson")))[0]["Status"]
    assert status["dbSize"] == file.stat().st_size
    node.kill()
    node.start()
    wait("the value after a restart", 60, lambda: len(node.run("kv", "get", "k")) == 500_000)
