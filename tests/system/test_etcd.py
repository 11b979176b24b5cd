"""The key-value store with etcd's own client, and beside a real etcd. Choose a test with -k:

  clients   etcdctl against `devnet --etcd`; tokens, limits, and a store that is killed or loses its state
  same      random requests to one node and to etcd give the same answers and events (--size requests, 10000)
  linear    eight clients see a linearizable store while nodes are killed and links are cut (--size seconds, 120)

They need etcd 3.4, which tests/system/install fetches. SEED chooses the random requests.
"""

import collections
import http.client
import json
import math
import os
import random
import shutil
import signal
import time
from subprocess import PIPE
from threading import Event, Thread

from lib.boards import entered
from lib.cluster import Cluster
from lib.commands import attempt, children, run
from lib.etcd import ETCD, etcdctl, needs_etcd, start_etcd_devnet
from lib.gateway import Gateway, Requests, coded, comparable
from lib.linearizable import Operation, is_linearizable
from lib.waiting import wait

pytestmark = needs_etcd
# An address for the test's own namespace that is not loopback, so that clients need a token there.
OUTSIDE = "10.78.0.1"


def test_clients_of_etcd_work_on_a_devnet(network):
    net, hosts = start_etcd_devnet(network)
    check_keys(network, hosts)
    check_locks(network, hosts)
    check_tokens(net[1], hosts)
    check_full_disk(net[1])
    check_recovery(net[2], hosts)


def check_keys(network, hosts):
    one, two, three, _ = hosts
    run(*etcdctl(one, "put", "door", "open"))
    watch = network.spawn_here("etcdctl", *etcdctl(three, "watch", "--prefix", "d", "--rev=1"), stdout=PIPE)
    assert run(*etcdctl(two, "get", "door")) == "door\nopen\n"
    swap = 'value("door") = "open"\n\nput door shut\n\nget door\n\n'
    assert run(*etcdctl(two, "txn"), given=swap).split() == ["SUCCESS", "OK"]
    assert run(*etcdctl(one, "txn"), given=swap).split() == ["FAILURE", "door", "shut"]
    assert run(*etcdctl(one, "get", "door", "--rev=2")) == "door\nopen\n"
    assert run(*etcdctl(one, "del", "--prefix", "do")) == "1\n"
    events = "".join(watch.stdout.readline() for _ in range(9))
    assert events == "PUT\ndoor\nopen\nPUT\ndoor\nshut\nDELETE\ndoor\n\n", events
    watch.kill()
    run(*etcdctl(one, "compaction", "3"))
    assert "has been compacted" in run(*etcdctl(two, "get", "door", "--rev=2"), fails=True)
    assert "has been compacted" in run(*etcdctl(two, "watch", "door", "--rev=2"), fails=True)
    assert run(*etcdctl(one, "put", "k" * 500, "v" * 45_000)) == "OK\n"
    assert "longer than" in run(*etcdctl(one, "put", "k" * 1_901, "v"), fails=True)
    assert "too large" in run(*etcdctl(one, "put", "k"), given="v" * 1_600_000, fails=True)
    assert "Unimplemented" in run(*etcdctl(one, "user", "list"), fails=True)
    assert f"http://{two}" in run(*etcdctl(two, "member", "list"))
    run(*etcdctl(",".join(hosts), "endpoint", "health"))
    status = json.loads(run(*etcdctl(",".join(hosts), "endpoint", "status", "-wjson")))
    assert len({it["Status"]["header"]["member_id"] for it in status}) == 4, status


def check_locks(network, hosts):
    one, two, three, _ = hosts
    lease = run(*etcdctl(one, "lease", "grant", "1000")).split()[1]
    run(*etcdctl(two, "put", "held", "x", f"--lease={lease}"))
    assert "keepalived with TTL(1000)" in run(*etcdctl(three, "lease", "keep-alive", "--once", lease))
    assert "keys([held])" in run(*etcdctl(one, "lease", "timetolive", "--keys", lease))
    run(*etcdctl(two, "lease", "revoke", lease))
    assert run(*etcdctl(one, "get", "held")) == ""
    holder = network.spawn_here("etcdctl", *etcdctl(one, "lock", "--ttl=10", "gate"), stdout=PIPE)
    assert holder.stdout.readline().startswith("gate/")
    waiter = network.spawn_here("etcdctl", *etcdctl(two, "lock", "gate", "echo", "mine"), stdout=PIPE)
    queue = etcdctl(three, "get", "--prefix", "gate/")
    wait("the second in line", 180, lambda: run(*queue).count("gate/") == 2, pause=0.1)
    assert waiter.poll() is None
    # Only the end of its lease frees the lock.
    holder.kill()
    assert waiter.communicate(timeout=60)[0] == "mine\n"
    leader = network.spawn_here("etcdctl", *etcdctl(one, "elect", "chief", "anna"), stdout=PIPE)
    assert [leader.stdout.readline() for _ in range(2)][1] == "anna\n"
    follower = network.spawn_here("etcdctl", *etcdctl(two, "elect", "chief", "ben"), stdout=PIPE)
    leader.send_signal(signal.SIGINT)
    assert [follower.stdout.readline() for _ in range(2)][1] == "ben\n"
    follower.send_signal(signal.SIGINT)
    follower.wait()


def check_tokens(node, hosts):
    run("ip", "address", "add", OUTSIDE, "dev", "lo")
    port = f"{OUTSIDE}:2479"
    serve = node.command("kv", "serve", "--listen", port)
    assert "another process" in run(*serve, fails=True)
    assert "small letters" in run(*serve, "--space", "../x", fails=True)
    node.spawn("other-space", *serve, "--space", "other")
    wait("the other space", 180, lambda: attempt("bash", "-c", f": </dev/tcp/{OUTSIDE}/2479").returncode == 0)
    reader, writer = (node.run("token", "new", *it).strip() for it in (["r"], ["w", "--write"]))
    assert "user name is empty" in run(*etcdctl(port, "get", "a"), fails=True)
    assert "authentication failed" in run(*etcdctl(port, "--user=x:wrong", "get", "a"), fails=True)
    assert "permission denied" in run(*etcdctl(port, f"--user=x:{reader}", "put", "own", "1"), fails=True)
    run(*etcdctl(port, f"--user=x:{writer}", "put", "own", "1"))
    assert run(*etcdctl(port, f"--user=x:{reader}", "get", "--prefix", "")) == "own\n1\n"
    assert run(*etcdctl(hosts[0], "get", "own")) == ""
    node.run("token", "revoke", "w")
    assert Gateway(OUTSIDE, 2479).ask("kv/put", {"key": coded("a")}, {"Authorization": writer})[0] == 401
    local = Gateway(node.ip)
    assert local.ask("kv/put", {"key": coded("a")}, {"Origin": "http://example.org"})[0] == 403


def check_full_disk(node):
    """A store whose space has stopped ends, so that it can be started again. Then it has the write."""
    state, local = node.directory / "data/programs/kv1-small", Gateway("127.0.0.1", 2579)
    state.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=64k", "none", state)
    serve = node.command("kv", "serve", "--space=small", "--listen=2579")
    store = node.spawn("small-space", *serve, stderr=PIPE)
    wait("the small space", 180, local.answers)
    # The store may end before it has answered.
    attempt(*etcdctl("127.0.0.1:2579", "put", "big", "v" * 45_000))
    assert "the key space has stopped" in store.communicate(timeout=60)[1] and store.returncode == 1
    run("mount", "-o", "remount,size=4m", state)
    store = node.spawn("small-space", *serve)
    wait("the small space to be back", 180, local.answers)
    assert run(*etcdctl("127.0.0.1:2579", "get", "big")) == f"big\n{'v' * 45_000}\n"
    store.kill()
    run("umount", "--lazy", state)


def check_recovery(node, hosts):
    """A store whose files are damaged cannot run. Its node goes on, and starts it again until it can."""
    def everything(host):
        return json.loads(run(*etcdctl(host, "get", "--prefix", "", "-wjson")))["kvs"]

    state = node.directory / "data/programs/kv1-default"
    [process] = children(node.pid)
    (state / "data.mdb").unlink()
    (state / "data.mdb").write_bytes(b"x" * 65_536)
    os.kill(process, signal.SIGKILL)
    wait("two failures in the log", 180, lambda: node.log.read_text().count("the task store has failed") >= 2)
    run(node.program, "write", "--wait", "--api", node.socket, "still here")
    run(*etcdctl(hosts[0], "put", "meanwhile", "x"))
    shutil.rmtree(state)
    wait("the store to be back", 180, Gateway(node.ip).answers)
    assert everything(hosts[1]) == everything(hosts[0])


def test_random_requests_get_the_same_answers_as_from_etcd(network, size):
    count, net = size or 10_000, Cluster(network, 1, etcd=2479)
    net.found_with_defaults("programs")
    net.start()
    network.spawn_here("etcd", ETCD, "--data-dir", network.directory / "etcd")
    both = [Gateway("127.0.0.1", port) for port in (2479, 2379)]
    wait("both to answer", 180, lambda: all(it.answers() for it in both))
    watches = [
        {"key": coded("\0"), "range_end": coded("\0")},
        {"key": coded("b"), "range_end": coded("c"), "filters": ["NOPUT"]},
        {"key": coded("a"), "prev_kv": True, "filters": ["NODELETE"]},
    ]
    events = [[it.watch(watch) for it in both] for watch in watches]
    requests, refused = Requests(random.Random(int(os.environ.get("SEED", "1")))), 0
    for number in range(count):
        path, body = requests.draw()
        if path == "kv/compaction":
            # What a watch has not been told yet would be lost.
            wait("the same events", 180, lambda: all(len(ours) == len(theirs) for ours, theirs in events), pause=0.1)
        ours, theirs = ((status, comparable(answer)) for status, answer in (it.ask(path, body) for it in both))
        # For a failed precondition, Debian's build of etcd answers 412 where conda-forge's answers 400.
        if theirs[0] == 412:
            theirs = 400, theirs[1]
        assert ours == theirs, f"request {number}\nours: {ours}\netcd: {theirs}\n{path} {json.dumps(body)}"
        requests.revision = int(ours[1].get("header", {}).get("revision", requests.revision))
        refused += ours[0] != 200
    wait("the same events", 180, lambda: all(ours == theirs != [] for ours, theirs in events))
    print(f"{count} requests, {refused} of them refused, {requests.revision} revisions and "
          f"{sum(len(it[0]) for it in events)} events: all as etcd has them")


def run_client(net, name, is_over, histories):
    """Reads, writes and swaps two keys, each time through another node."""
    chance, last, number = random.Random(name), {}, 0
    while not is_over.is_set():
        number += 1
        key, kind, new = coded(chance.choice("ab")), chance.choice(["read", "read", "write", "swap"]), f"{name}{number}"
        put, found = {"key": key, "value": coded(new)}, last.get(key, "")
        path, body = {
            "read": ("kv/range", {"key": key}),
            "write": ("kv/put", put),
            "swap": ("kv/txn", {"compare": [{"key": key, "target": "VALUE", "value": found}],
                                "success": [{"request_put": put}], "failure": [{"request_range": {"key": key}}]}),
        }[kind]
        gateway = Gateway("127.0.0.1", timeout=4)
        try:
            with entered(chance.choice(net.nodes).machine):
                gateway.connection.connect()
        except OSError:
            time.sleep(0.05)
            continue
        begin = time.monotonic()
        try:
            status, answer = gateway.ask(path, body)
        except (OSError, http.client.HTTPException):
            status, answer = None, {}
        gateway.connection.close()
        end = time.monotonic() if status == 200 else math.inf
        if kind == "write" or kind == "swap" and (status != 200 or answer.get("succeeded")):
            histories[key].append(Operation(begin, end, found if kind == "swap" else None, coded(new)))
        elif status == 200:
            read = answer["responses"][0]["response_range"] if kind == "swap" else answer
            last[key] = read.get("kvs", [{"value": ""}])[0]["value"]
            histories[key].append(Operation(begin, end, last[key], None))


def test_store_is_linearizable_under_faults(network, size):
    net, chance = Cluster(network, 4, etcd="on"), random.Random(7)
    net.found("programs", slots=4, own_machines=True)
    net.start()
    is_over, histories, faults = Event(), collections.defaultdict(list), collections.Counter()
    threads = [Thread(target=run_client, args=(net, it, is_over, histories), daemon=True) for it in "ABCDEFGH"]
    for thread in threads:
        thread.start()
    until = time.monotonic() + (size or 120)
    while time.monotonic() < until or len(histories[coded("a")]) < 50:
        assert time.monotonic() < until + 300, "next to nothing was answered"
        time.sleep(chance.uniform(3, 8))
        node, fault = chance.choice(net.nodes), ["cut off", "killed"][faults.total() % 2]
        if fault == "killed":
            node.kill()
            node.cut_line()
            time.sleep(chance.uniform(0.1, 2))
            node.restore_line()
            node.start()
        else:
            node.cut_line()
            time.sleep(chance.uniform(2, 5))
            node.restore_line()
        faults[fault] += 1
    is_over.set()
    for thread in threads:
        thread.join()
    for history in histories.values():
        assert is_linearizable(history), history
        # The checker can fail: the last read finds what the first has found.
        reads = sorted(it for it in history if it.found and not it.written)
        stale = reads[-1]._replace(found=reads[0].found)
        assert not is_linearizable([*history, stale]), "the checker misses a stale read"
    ends = [it.end for history in histories.values() for it in history]
    print(f"{len(ends)} operations, {ends.count(math.inf)} without an answer, are linearizable; nodes: {dict(faults)}")
