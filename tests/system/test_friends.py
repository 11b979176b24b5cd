"""A network of friends goes on sealing although newcomers stay away, and takes back a member who has lost his key."""

import shutil

import pytest
from lib.cluster import Cluster
from lib.commands import run
from lib.namespaces import PORT
from lib.waiting import wait


def join(founders, node):
    """Lets a node join with a new key, and returns when it has forged a block."""
    line = wait("an invitation", 60, lambda: founders[0].ask("invite", "--address", f"{founders[0].ip}:{PORT}"))
    run(node.program, "join", line["invitation"], "--name", node.name, "--no-start", "--dir", node.directory)
    node.start()
    [request] = wait("the request", 60, lambda: founders[0].ask("members")["requests"])
    admit(founders, node.name, request["public_key"])
    wait(f"a block of {node}", 120, lambda: node.status()["duties"]["forged"])


def admit(founders, name, key):
    for node in founders:
        node.run("members", "admit", name, key)
    wait(f"{name} to be in", 120, lambda: name in [it["name"] for it in founders[0].ask("members")["members"]])


@pytest.mark.parametrize("count", [1, 2, 3])
def test_absent_friends_stop_no_seals_and_a_lost_key_is_replaced(network, count):
    net = Cluster(network, count + 2)
    *founders, guest, absent = net
    net.nodes = founders
    net.found(None)
    for node in founders:
        node.start()
    wait("the first seal", 120, lambda: all(node.status()["seal"]["index"] for node in founders))
    admit(founders, absent.name, absent.make_key())
    join(founders, guest)
    guest.stop()
    last = net[1].status()["seal"]["index"] + 5
    wait("five seals without both", 120, lambda: net[1].status()["seal"]["index"] >= last)

    shutil.rmtree(guest.directory)
    join(founders, guest)
    assert len(net[1].ask("members")["members"]) == count + 2
