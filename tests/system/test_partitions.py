"""Five nodes under rules 1, whose lines are cut, slow or lossy. --size is the number of lossy rounds (4)."""

import time

from lib.cluster import Cluster
from lib.lines import slow_lines, unheard
from lib.waiting import wait, wait_until


def start(network, **slots):
    net = Cluster(network, 5)
    net.found(None, own_machines=True, **slots)
    for node in net:
        node.start()
    wait("all nodes", 60, lambda: all(node.status() for node in net))
    return net


def wait_for_round(net):
    """Waits for the start of the next round, and returns its plan."""
    before = net[1].status()["round"]
    wait("the next round", 120, lambda: net[1].request("/v1/status")["round"] != before, pause=0.1)
    return net[1].ask("round")


def wait_for_one_tip(net):
    began = time.monotonic()
    wait("one tip", 60, lambda: len({it.request("/v1/status")["tip"]["hash"] for it in net}) == 1, pause=0.1)
    print(f"one tip after {time.monotonic() - began:.1f} s")


def test_heavier_side_wins_and_takes_the_messages_of_the_other(network):
    net = start(network, slot_seconds=2, slots=4)
    wait("the first seal", 90, lambda: all(node.status()["seal"]["index"] for node in net))
    few, many, sides = net.nodes[:2], net.nodes[2:], [net[1], net[3]]
    wait_for_round(net)
    fork = net[1].status()["tip"]["height"]

    def messages(node, number):
        return {it["id"] for block in node.blocks_from(fork + 1) for it in block["messages"] if it["round"] == number}

    def fresh_messages():
        # A message counts in its round and the next, so these have time to get into the chain that wins.
        status = net[1].status()
        found = [messages(node, status["round"]) for node in sides]
        return status["slot"] in (0, 1, 2) and all(found) and set.union(*found)

    with unheard(few, many), unheard(many, few):
        wait_until(time.time() + 3 * net.round_seconds)
        fresh = wait("new messages in blocks on both sides", 200, fresh_messages, pause=0.2)
        tips, last_round = [node.status()["tip"] for node in sides], net[1].status()["round"]
    wait_for_one_tip(net)
    chain = {block["hash"] for block in net[1].blocks_from(fork)}
    [lost] = [tip for tip in tips if tip["hash"] not in chain]
    assert net[1].status()["tip"]["weight"] >= lost["weight"]
    wait("all messages", 60, lambda: fresh <= messages(net[1], last_round - 1) | messages(net[1], last_round))
    wait("a seal", 60, lambda: all(node.status()["seal"]["round"] >= last_round for node in net))

    # The juror of the last slot hears the others, but nobody hears it.
    plan = wait_for_round(net)
    [silent] = [node for node in net if node.status()["address"] == plan["slots"][-1]["juror"]]
    others = [node for node in net if node != silent]
    with unheard([silent], others):
        wait_for_round(net)
        assert others[0].ask("round", str(plan["round"]))["slots"][-1]["state"] == "missed"
    wait_for_one_tip(net)
    assert not any(status["halt"] or status["evidence_count"] for status in (node.status() for node in net))


def test_nine_of_ten_slots_are_filled_over_lossy_lines(network, size):
    rounds, slots = size or 4, 5
    net = start(network, slot_seconds=6, slots=slots)
    with slow_lines(net, 0.2, loss=0.05):
        numbers = [wait_for_round(net)["round"] for _ in range(rounds)]
        wait_for_round(net)
        filled = sum(net[1].ask("round", str(it))["blocks"] for it in numbers)
    print(f"{filled} of {rounds * slots} slots filled")
    assert filled >= 0.9 * rounds * slots
