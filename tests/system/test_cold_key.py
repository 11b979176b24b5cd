"""What docs/friends/backup.md says about cold keys, with four real members.

A thief has ben's board, and later the card of his new board dies. Both times ben comes back with his cold key.
"""

import json
import time

from lib.cluster import Node
from lib.commands import run
from lib.namespaces import PORT
from lib.waiting import wait


def ben_at(node):
    """What a node's list of members says of ben."""
    return next((it for it in node.ask("members")["members"] if it["name"] == "ben"), {})


def set_cold_key(node, file, *words, fails=False):
    """Returns the public key, or with `fails` the error."""
    said = node.run("key", "cold", node.cluster.directory / file, *words, fails=fails)
    return said if fails else said.split()[4].rstrip(".")


def join(node, file, *words, fails=False):
    words = ["--cold-key", node.cluster.directory / file, "--dir", node.directory, "--no-start", *words]
    return run(node.program, "join", *words, fails=fails)


def replace_board(node, file, *words):
    """Gives ben's place to this new node, and returns how many rounds that took."""
    net, begun = node.cluster, time.monotonic()
    key = json.loads(join(node, file, "--json", *words))["public_key"]
    node.start()
    wait("the new key to vote", 180, lambda: (ben := ben_at(net[1]))["public_key"] == key and ben["votes"], pause=0.2)
    return (time.monotonic() - begun) / net.round_seconds


def test_cold_key_replaces_a_stolen_and_a_dead_board(network):
    net = network.start_cluster(4, "friends")
    *friends, stolen = net
    directory, old_address = net.directory, stolen.status()["address"]
    for node in net:
        node.run("members", "rename", old_address, "ben")
    wait("ben's name", 180, lambda: ben_at(stolen))
    first = set_cold_key(stolen, "first")
    assert set_cold_key(stolen, "first") == first and first in stolen.run("members")

    # A thief has the board, and a friend's node has to read the records again.
    assert "--old" in set_cold_key(stolen, "thief", fails=True) and not (directory / "thief").exists()
    net[2].kill()
    net[2].start()
    assert "--force" in join(Node(net, 5), "first", "--peer", f"{stolen.ip}:{PORT}", fails=True)
    new = Node(net, 6)
    rounds = replace_board(new, "first", "--force")
    wait("the old key to be refused blocks", 180, lambda: stolen.status()["sync"]["refused"], pause=0.1)
    wait("the old key to be dropped", 180, lambda: "dropped" in [it["code"] for it in stolen.status()["reasons"]])
    stolen.run("write", "stolen", fails=True)
    assert "has been in use" in join(stolen, "first", "--force", fails=True)
    stolen.kill()
    assert old_address not in json.dumps(net[1].ask("members"))
    new.run("write", "--wait", "back", seconds=30)

    # The new board has the cold key without having named it.
    wait("the new board to know the cold key", 180, lambda: ben_at(new).get("cold_key"))
    assert first in set_cold_key(new, "thief", fails=True)
    assert "holds the old key" in set_cold_key(new, "first", "--old", directory / "first", fails=True)
    assert "another member" in set_cold_key(net[1], "first", fails=True)
    second = set_cold_key(new, "second", "--old", directory / "first")
    wait("the second key at all", 180, lambda: {ben_at(it)["cold_key"]["public_key"] for it in friends} == {second})
    assert "cold key of no member" in join(Node(net, 7), "first", fails=True)

    # Its card dies, and all have moved since the file was made.
    new.kill()
    (directory / "moved").write_text((directory / "second").read_text().replace(f":{PORT}", ":1"))
    assert "--peer" in join(Node(net, 7), "moved", fails=True)
    replace_board(Node(net, 8), "moved", "--peer", f"{net[1].ip}:{PORT}")
    print(f"the new board had the place and the vote after {rounds:.1f} rounds, and no friend typed anything")
