"""Four nodes of the newest release are updated one by one while all write, and upgrade their network of rules 1.

Two are updated and two are not, so that each seal needs both kinds. They make both switches together, and share the
key-value store. Then the others are updated, and one goes back with what the new program has stored. That one is
updated last.

Nobody may be banned or sign twice. At the end every node must have every record that was acknowledged, a proof that the
release has made must verify and renew, and no two seals may have been more than two rounds apart.
"""

import itertools
import json
import operator
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from lib import records
from lib.cluster import Cluster
from lib.commands import released_program, run
from lib.waiting import wait

NODES = 4


def write(node, is_over):
    """Writes records until it is over, and returns their texts. A request that fails is sent again."""
    api, texts = node.connection(), []
    while not is_over.wait(0.3):
        text = f"record {len(texts) + 1} of {node}"
        answer = api.ask("/v1/records", {"topic": "test", "content": text}, {"Idempotency-Key": str(len(texts))})
        if answer and "error" not in answer:
            texts.append(text)
        else:
            assert not answer or answer["error"]["code"] == "not_ready", answer
    return texts


def newest_seal(node):
    status = node.connection().ask("/v1/status")
    return status["seal"]["index"] if status else 0


def longest_pause(net, is_over):
    """The longest time in which no node has got a new seal, in seconds."""
    index, since, longest = 0, time.monotonic(), 0.0
    while not is_over.wait(0.1):
        newest = max(newest_seal(node) for node in net)
        longest = max(longest, time.monotonic() - since)
        if newest > index:
            index, since = newest, time.monotonic()
    return longest


def version_of(program):
    return json.loads(run(program, "version", "--json"))["version"]


def read(node):
    return records.read(node.cluster, node.name)


def replace(node, program):
    """Restarts a node with another program, and waits until it forges a block that is sealed."""
    node.stop()
    node.program = program
    checked = json.loads(node.run("db", "check", "--json"))
    assert checked["valid"] and checked["height"] > 0, checked
    node.start()
    status = wait(f"{node} to answer", 30, node.status, pause=0.1)
    assert status["version"] == version_of(program), status["version"]

    def has_forged():
        sealed = node.status()["seal"]["height"]
        blocks = node.blocks_from(checked["height"] + 1)
        return any(it["forger"] == status["public_key"] and it["height"] <= sealed for it in blocks)

    wait(f"a sealed block of {node}", 20 * node.cluster.round_seconds, has_forged)
    print(f"{node} runs {status['version']}, and forges")


def check_records(net, written):
    whole = sum(len(texts) for texts in written.values())
    wait("all records at all nodes", 10 * net.round_seconds, lambda: all(len(read(it)) >= whole for it in net))
    first = read(net[1])
    for node, texts in written.items():
        assert read(node) == first, f"{node} has other records than node 1"
        key = node.status()["public_key"]
        found = [content for sender, content in first if sender == key]
        # The last request may have been taken without an answer.
        assert len(texts) > 10 and found[: len(texts)] == texts and len(found) <= len(texts) + 1, node
    print(f"{whole} records, each once and in its order at all {NODES} nodes")


def check_proof(net, contract, old, new):
    proof, quick = (contract.with_name(f"{contract.name}.{it}") for it in ("proof", "quick"))
    verify, before = ["verify", "--network", net.file], proof.read_text()
    run(new, *verify, contract, proof)
    net[1].run("stamp", "--renew", proof, program=new, seconds=30)
    assert proof.read_text() != before, "the proof was not renewed"
    net[1].run("stamp", net.file, "--out", quick, program=new, seconds=30)
    for program in old, new:
        run(program, *verify, contract, proof)
        verified = run(program, *verify, net.file, quick, "--json")
    assert json.loads(verified)["vouched"], verified
    print("the old proof verifies and renews; both programs verify the new one, and one with a quick seal")


def vote(node):
    """The answer to a vote for the next rules."""
    return json.loads(node.attempt("members", "--json", "upgrade").stdout)


def check_peace(net):
    for node in net:
        status = node.request("/v1/status")
        assert (status["peers"]["banned"], status["evidence_count"], status["refused_signature"]) == (0, 0, 0), status
        assert not status["halt"], status


def check_mixed(net, value):
    """Both programs' commands reach one store through both kinds of nodes, and each node sees all members."""
    for writer, reader in (1, 4), (4, 1):
        for program in {node.program for node in net}:
            key = f"{writer}-{version_of(program)}"
            net[writer].run("kv", "put", key, value, program=program, seconds=30)
            assert net[reader].run("kv", "get", key, program=program, seconds=30).strip() == value
            assert net[reader].ask("status", program=program)["version"] == version_of(net[reader].program)
    truth = {node.status()["public_key"]: ("up", version_of(node.program)) for node in net}

    def seen_by(node):
        return {it["public_key"]: (it["state"], it["version"]) for it in node.ask("members")["members"]}

    for node in net:
        wait(f"{node} to see all members", 6 * net.round_seconds, lambda it=node: seen_by(it) == truth)
        wait(f"{node} to be healthy", 6 * net.round_seconds, lambda it=node: it.status()["health"] == "healthy")
    check_peace(net)
    print("one store, and all are up and healthy:", *(version for _, version in truth.values()))


def has_proposers_block(node, above):
    """Whether a block above this height has the mark, and does not continue the slot of its own forger."""
    blocks = list(node.blocks_from(above))
    place = operator.itemgetter("round", "slot", "forger")
    return any(it["reveal"] == "00" * 32 and place(it) != place(parent) for parent, it in itertools.pairwise(blocks))


def wait_for_proposers(net):
    height = wait("the switch", 8 * net.round_seconds, lambda: net[2].request("/v1/status")["switch"]["height"])
    wait("a proposer's block", 4 * net.round_seconds, lambda: has_proposers_block(net[2], height))


def mix_under_rules_2(net, new):
    for node in net[1], net[2]:
        replace(node, new)
    for node in net:
        assert "error" not in vote(node), f"{node} does not vote for rules 2"
    wait("a quick seal", 10 * net.round_seconds, lambda: all(it.status()["seal"]["quick"] for it in net))


def update_the_rest_and_take_one_back(net, old, new):
    check_mixed(net, "first")
    for number, program in (3, new), (1, old), (4, new):
        replace(net[number], program)
    check_mixed(net, "second")


def upgrade_and_update(net, old, new):
    mix_under_rules_2(net, new)
    for node in net:
        assert "error" not in vote(node), f"{node} does not vote for the switch"
    wait_for_proposers(net)
    update_the_rest_and_take_one_back(net, old, new)
    replace(net[1], new)
    check_mixed(net, "third")


def test_nodes_are_updated_one_by_one_while_all_write(network):
    old, new = released_program(), network.program
    net = Cluster(network, NODES)
    for node in net:
        node.program = old
    net.found(None, slot_seconds=2, slots=4, own_machines=True)
    for node in net:
        node.start()
    wait("the first seal", 6 * net.round_seconds, lambda: all(newest_seal(it) > 0 for it in net))
    contract = net.directory / "contract.txt"
    contract.write_text("A contract.\n")
    is_over = threading.Event()
    with ThreadPoolExecutor(NODES + 1) as pool:
        try:
            pause = pool.submit(longest_pause, net, is_over)
            writers = {node: pool.submit(write, node, is_over) for node in net}
            net[1].run("stamp", contract, seconds=30)
            upgrade_and_update(net, old, new)
        finally:
            is_over.set()
    check_records(net, {node: writer.result() for node, writer in writers.items()})
    check_proof(net, contract, old, new)
    rounds = pause.result() / net.round_seconds
    print(f"the longest time between two seals was {rounds:.2f} rounds")
    assert rounds <= 2, "sealing has stopped for more than two rounds"
