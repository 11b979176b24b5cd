"""A write happens once although the database is restored, and a failed one has an end."""

import json
import shutil
import signal
import time

from lib import records
from lib.cluster import Cluster
from lib.waiting import wait, wait_until

EXPIRY_SECONDS = 30
WRITERS = 60


def post(node, key, query=""):
    """Writes a record whose text is its idempotency key."""
    answer = node.connection().ask(f"/v1/records{query}", {"topic": "test", "content": key}, {"Idempotency-Key": key})
    assert answer, f"{node} does not answer"
    return answer


def test_database_that_lacks_only_an_unsealed_record_is_noticed(network):
    # Without the second member nothing is sealed, so the first one's votes show no loss.
    net = Cluster(network, 2)
    net.found(None, slots=9)
    node, database, backup = net[1], net[1].directory / "data/chain", net.directory / "backup"
    node.start()
    wait("the first write", 60, lambda: post(node, "a").get("number"))
    node.stop()
    shutil.copytree(database, backup)
    node.start()
    wait("the second write", 60, lambda: post(node, "b").get("number"))
    node.kill()
    shutil.copytree(backup, database, dirs_exist_ok=True)

    node.start()
    wait("the node", 60, node.status)
    assert [post(node, key).get("error", {}).get("code") for key in "cba"] == ["not_ready"] * 3
    net[2].start()
    wait("all seals", 120, lambda: [post(node, key).get("sealed") for key in "cba"] == [True] * 3)
    assert sorted(text for _, text in records.read(net, node)) == ["a", "b", "c"]


def test_failed_put_does_not_come_back_with_its_member(network):
    net = Cluster(network, 4)
    net.found("programs", own_machines=True)
    net.start()
    for node in net[2], net[1]:
        wait("the store", 120, lambda node=node: node.attempt("kv", "put", "door", "first").returncode == 0)
    net[1].cut_line()
    assert "number" in post(net[1], "lasting") and "number" in post(net[1], "expiring", "?expires=1")
    assert net[1].attempt("kv", "put", "door", "old").returncode != 0
    net[1].kill()
    wait_until(time.time() + EXPIRY_SECONDS + 2 * net.round_seconds)
    wait("a newer put", 60, lambda: net[2].attempt("kv", "put", "door", "new").returncode == 0)

    net[1].restore_line()
    net[1].start()
    wait("a put of the returned member", 120, lambda: net[1].attempt("kv", "put", "back", "yes").returncode == 0)
    assert net[2].run("kv", "get", "door") == "new"
    assert post(net[1], "expiring", "?expires=1")["error"]["code"] == "expired"
    assert [text for _, text in records.read(net, net[1])] == ["lasting"]


def test_writers_of_one_seal_each_get_their_own_record(network):
    node = network.start_cluster(2, "programs")[1]
    # Together the texts are longer than what the node reads ahead for its answers.
    texts = [f"{number} " + "x" * 8_000 for number in range(WRITERS)]
    connections = [node.connection() for _ in texts]
    # The node finds all requests waiting when it goes on.
    node.send_signal(signal.SIGSTOP)
    for connection, text in zip(connections, texts, strict=True):
        connection.request("POST", "/v1/records?wait=sealed", json.dumps({"content": text}))
    node.send_signal(signal.SIGCONT)
    answers = [json.load(it.getresponse()) for it in connections]
    assert [it.get("content", it) for it in answers] == texts
    assert all(it["sealed"] for it in answers)
    assert len({it["height"] for it in answers}) < WRITERS / 4
    assert answers == [node.request(f"/v1/records/{it['number']}") for it in answers]
