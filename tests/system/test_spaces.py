"""Key spaces and gateways on real nodes. Choose a test with -k:

  roots        `hypernode kv`; a state that is changed on a disk; a newcomer after the old calls have gone
  gateways     three gateways write records while they and the nodes are killed (--size records each, 10000)
  coordinator  the same with a real etcd as coordinator, whose leader is paused (--size records each, 10000)

The last two need micromamba or etcd 3.4 on the PATH. SEED chooses the faults.
"""

import base64
import collections
import http.client
import json
import mmap
import os
import random
import shutil
import signal
import subprocess
import threading
import time
from subprocess import PIPE

from lib.cluster import Cluster
from lib.commands import run
from lib.etcd import etcdctl, needs_etcd
from lib.etcd_cluster import EtcdCluster
from lib.gateway import Gateway, coded
from lib.waiting import wait


def space(node):
    return next(iter(node.status().get("spaces", [])), collections.defaultdict(lambda: None))


def test_roots_reveal_a_changed_state_and_snapshots_restore_it(network):
    net = Cluster(network, 5, keep="1s")
    net.found("devnet")
    net.start(4)

    def kv(number, *words, **options):
        return net[number].run("kv", *words, **options)

    check_commands(net, kv)
    # Enough for several parts of a snapshot.
    for number in range(6):
        kv(1, "put", f"long/{number}", given=str(number) * 40_000)
    kv(1, "put", "door", "a value to look for")
    net[3].run("write", "--wait", "this stays")
    wait("a snapshot of it", 180, lambda: (it := space(net[2]))["root"] and it["snapshot"] == it["root"]["height"]
         and it["bytes"] > 240_000 and kv(2, "get", "door") and len(it["root"]["agree"]) == 4)

    state = net[2].directory / "data/programs/kv1-default"
    with open(state / "data.mdb", "r+b") as file, mmap.mmap(file.fileno(), 0) as data:
        wait("the value to be stored", 180, lambda: data.find(b"to look for") >= 0)
        while (at := data.find(b"to look for")) >= 0:
            data[at:at + 11] = b"that is bad"
    assert kv(2, "get", "door") == "a value that is bad"
    for snapshot in state.glob("snapshot-*"):
        snapshot.write_bytes(b"wrong")
    kv(1, "put", "later", "x")
    differs = "differs from that of the other members"
    wait("the status to say so", 180, lambda: differs in (space(net[2])["reason"] or ""), pause=0.1)
    assert "has stopped" in net[2].attempt("status").stdout or space(net[2])["recovered_at"]
    kv(3, "put", "meanwhile", "y")
    wait("the recovery", 180, lambda: (it := space(net[2]))["recovered_at"] and it["phase"] == "running")
    assert "starts from the snapshot" in net[2].log.read_text()
    assert kv(2, "list") == kv(1, "list") and kv(2, "get", "door") == "a value to look for"
    assert [space(net[it])["recovered_at"] for it in (1, 3, 4)] == [None] * 3

    gone = space(net[1])["snapshot"]
    wait("pruning", 180, lambda: all(space(net[it])["calls_gone_below"] > gone / 2 for it in (1, 2, 3, 4)))
    net[5].start()
    wait("the newcomer's space to run", 180, lambda: space(net[5])["phase"] == "running")
    assert space(net[5])["calls_gone_below"] > 0 and "starts from the snapshot" in net[5].log.read_text()
    assert kv(5, "list") == kv(1, "list")
    assert "this stays" in net[5].run("read", "--topic", "")
    kv(1, "put", "last", "z")
    wait("all five to agree", 180, lambda: len((space(net[1])["root"] or {}).get("agree", [])) == 5)
    net[5].kill()
    net[5].run("db", "check")
    net[1].kill()
    net[1].run("db", "check")


def check_commands(net, kv):
    watch = net[4].spawn("watch", *net[4].command("kv", "watch", "--from=1", "a"), stdout=PIPE)
    assert kv(1, "put", "a", "one\x1b[2J") == "written in revision 2\n"
    assert "there already" in kv(2, "put", "--if-revision=0", "a", "two", fails=True)
    kv(2, "put", "--if-revision=2", "a", "~/two")
    subprocess.run(net[1].command("kv", "put", "ab"), input=b"\xff\0\n", check=True, stdout=subprocess.DEVNULL)
    assert kv(3, "list", "a") == "a = ~/two\nab = \\xff\\x00\\n\n"
    assert kv(3, "get", "--revision=2", "a") == "one\x1b[2J"
    assert kv(3, "delete", "--prefix", "a") == "2 keys deleted in revision 5\n"
    assert "no key a" in kv(1, "get", "a", fails=True)
    assert "more than 1572864" in kv(1, "put", "a", given="x" * 1_572_865, fails=True)
    changes = [watch.stdout.readline() for _ in range(5)]
    assert changes[0] == "2 a = one\\u{1b}[2J\n" and changes[4] == "5 ab is deleted\n", changes
    watch.kill()

    def records():
        return net[1].run("read", "--json", "--topic=kv1:default").count("\n")

    wait("the marks and roots", 180, lambda: (it := space(net[1]))["root"] and len(it["root"]["agree"]) == 4)
    before = records()
    for _ in range(20):
        kv(1, "list")
    assert records() - before < 10, "reads have written records"


class Gateways:
    """Gateways to all nodes of a cluster. Gateway N listens at port 3000 + N."""

    def __init__(self, net, *options):
        self.net, self.options, self.running = net, options, {}
        self.tokens = [node.run("token", "new", "gate", "--write").strip() for node in net]

    def words(self, number):
        nodes = ",".join(f"http://{node.http}" for node in self.net)
        directory = self.net.directory / f"gateway-{number}"
        return ["env", f"HYPERNODE_TOKEN={','.join(self.tokens)}", self.net.network.program, "gateway",
                "--nodes", nodes, "--dir", directory, "--listen", f"300{number}", *self.options]

    def start(self, number):
        self.running[number] = self.net.network.spawn_here(f"gateway-{number}", *self.words(number))

    def kill(self, number):
        self.running[number].kill()
        self.running[number].wait()


def ask(number, method, path, body=None, headers=None):
    """Repeats a request to a gateway until it is answered."""

    def ask_once():
        connection = http.client.HTTPConnection("127.0.0.1", 3000 + number, timeout=40)
        try:
            connection.request(method, path, body and json.dumps(body), headers or {})
            answer = connection.getresponse()
            if answer.status != 503:
                return answer.status, json.loads(answer.read())
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    return wait(f"gateway {number} to answer {path}", 180, ask_once, pause=0.05)


def write(number, count, revisions):
    """Writes records through a gateway, and waits for the seal of every tenth."""
    for at in range(count):
        record = {"topic": f"g{number}", "content": str(at), "wait": "stored" if at % 10 else "sealed"}
        status, answer = ask(number, "POST", "/v1/kv/records", record, {"Idempotency-Key": str(at)})
        assert status == 200, answer
        revisions.append(answer["revision"])


def read(number):
    records, page = [], {"more": True, "next": 0}
    while page["more"]:
        _, page = ask(number, "GET", f"/v1/kv/records?topic=g{number}&limit=300&from={page['next']}")
        records += page["records"]
    return records


def write_under_faults(gates, count, faults):
    numbers, chance, done = (1, 2, 3), random.Random(int(os.environ.get("SEED", "1"))), collections.Counter()
    revisions = {it: [] for it in numbers}

    def kill_gateway():
        gates.kill(number := chance.choice(numbers))
        gates.start(number)

    def kill_node():
        node = chance.choice(gates.net.nodes)
        node.kill()
        time.sleep(chance.uniform(0, 1))
        node.start()

    writers = [threading.Thread(target=write, args=(it, count, revisions[it]), daemon=True) for it in numbers]
    for number, writer in zip(numbers, writers, strict=True):
        gates.start(number)
        writer.start()
    while any(it.is_alive() for it in writers):
        time.sleep(chance.uniform(0.2, 1.5))
        fault = chance.choice([kill_gateway, kill_gateway, kill_gateway, kill_node, *faults])
        fault()
        done[fault.__name__] += 1
    for number in numbers:
        assert len(revisions[number]) == count
        wait("the last records to be final", 180, lambda number=number: len(read(number)) >= count)
        records = read(number)
        assert [it["content"] for it in records] == [str(it) for it in range(count)], f"gateway {number}"
        assert all(told in (None, it["revision"]) for told, it in zip(revisions[number], records, strict=True))
    print(f"3 gateways, {count} calls each: all once and in order; {dict(done)}")


@needs_etcd
def test_gateways_write_each_record_once_under_faults(network, size):
    count, net = size or 10_000, network.start_cluster(4, "programs")
    gates = Gateways(net)
    write_under_faults(gates, count, [])
    watch = network.spawn_here("etcdctl", *etcdctl("127.0.0.1:3002", "watch", "door", "--rev=1"), stdout=PIPE)
    run(*etcdctl("127.0.0.1:3001", "put", "door", "open"))
    assert [watch.stdout.readline() for _ in range(3)] == ["PUT\n", "door\n", "open\n"]
    assert run(*etcdctl("127.0.0.1:3003", "lock", "gate", "echo", "mine")) == "mine\n"
    assert run(network.program, "kv", "get", "--api", "http://127.0.0.1:3003", "door") == "open"
    _, answer = ask(1, "POST", "/v1/kv/put", {"key": "a", "value": "b"}, {"Idempotency-Key": str(count - 1)})
    assert answer["error"]["code"] == "key_used", answer
    assert "another process" in run(*gates.words(1)[:-1], "3009", fails=True)
    assert "need a token" in run(*gates.words(4)[:-1], f"{net[1].ip}:3009", fails=True)
    assert "each node refuses" in run(*gates.words(4)[2:], fails=True)
    # A directory from a backup would give out numbers again.
    gates.kill(1)
    shutil.copytree(net.directory / "gateway-1", net.directory / "gateway-4", dirs_exist_ok=True)
    gates.start(1)
    assert ask(1, "POST", "/v1/kv/put", {"key": "a", "value": "new"})[0] == 200
    # It stops also where most of the members that it names are away.
    words = gates.words(4)
    words[5] = ",".join([f"http://{net[1].http}", *[f"http://{net[1].ip}:1"] * 3])
    copy = network.spawn_here("copy", *words, stderr=PIPE)
    wait("the copy to listen", 180, Gateway("127.0.0.1", 3004).answers)
    run(*etcdctl("127.0.0.1:3004", "put", "a", "old", "--command-timeout=3s"), fails=True)
    assert "a copy, a backup" in copy.communicate(timeout=60)[1]
    assert run(*etcdctl("127.0.0.1:3001", "get", "a")) == "a\nnew\n"


@needs_etcd
def test_coordinator_keeps_the_order_while_its_leader_is_paused(network, size):
    count = size or 10_000
    net, etcds = network.start_cluster(4, "programs"), EtcdCluster(network, 3)
    hosts = [it.ip for it in etcds]
    wait("etcd to answer", 180, lambda: all(Gateway(it).answers() for it in hosts))
    events = Gateway(hosts[0]).watch({"key": coded("hypernode/default/epoch")})

    def pause_leader():
        for member in etcds:
            status = Gateway(member.ip).ask("maintenance/status", {})[1]
            if status.get("leader") == status["header"]["member_id"]:
                member.send_signal(signal.SIGSTOP)
                time.sleep(2.5)
                return member.send_signal(signal.SIGCONT)

    def epochs():
        return [json.loads(base64.b64decode(it["kv"]["value"])) for it in events]

    # The network gives this one range 2, which etcd then gives out again.
    gates = Gateways(net)
    gates.start(4)
    assert ask(4, "POST", "/v1/kv/put", {"key": "a", "value": "b"})[0] == 200
    gates.options = ("--coordinator", ",".join(f"http://{it}:2379" for it in hosts))
    write_under_faults(gates, count, [pause_leader])
    wait("the last epoch", 180, lambda: events and sorted(epochs()[-1]["ranges"].values()) == [1, count, count, count])
    leased = json.loads(run(*etcdctl(f"{hosts[0]}:2379", "get", "--prefix", "hypernode/default/gateways/", "-wjson")))
    assert {str(it["create_revision"]) for it in leased["kvs"]} == set(epochs()[-1]["ranges"]), leased
    for one, other in zip(epochs(), epochs()[1:], strict=False):
        assert one["height"] < other["height"]
        assert all(other["ranges"][it] >= number for it, number in one["ranges"].items()), (one, other)
    print(f"{len(events)} epochs in etcd, none behind the one before")
