"""What an owner does through the API has the effect that the commands have, also on the other members."""

import hashlib
import json
import tomllib

from lib.commands import run
from lib.waiting import wait


def check_contact(network, net):
    """A new contact reaches the owner's own sender, and then a watcher, without a restart."""
    sent, program = network.directory / "sent", network.directory / "send"
    sent.touch()
    program.write_text(f'#!/bin/sh\necho "$SENDER $HN_EVENT $HN_TO" >>{sent}\n')
    program.chmod(0o755)

    def start_sender(node):
        node.spawn("watch", "env", f"SENDER={node}", *node.command("watch", "--on-change", program))

    def test(contact, sender):
        assert net[1].request("/v1/settings", {"contact": contact})["contact"] == f"mailto:{contact}"
        net[1].request("/v1/watch", {"test": True})
        wait(f"a test from {sender}", 60, lambda: f"{sender} test mailto:{contact}" in sent.read_text())

    start_sender(net[1])
    test("first@example.org", net[1])
    start_sender(net[2])
    wait("a watcher", 90, lambda: net[1].request("/v1/watch")["watchers"] == [net[2].status()["address"]])
    test("second@example.org", net[2])
    assert sent.read_text().count(" test ") == 2, sent.read_text()


def check_stamp(network, net):
    file, node = network.directory / "file", net[1]
    file.write_text("mine")
    order = {"digest": hashlib.blake2b(b"mine", digest_size=32).hexdigest()}
    wait("the proof", 60, lambda: node.request("/v1/stamps", order).get("sealed"))
    proof = node.request("/v1/stamps", order)["proof"]
    file.with_suffix(".proof").write_text(proof)
    by_command = json.loads(run(node.program, "verify", file, "--network", net.file, "--json"))
    assert net[2].request("/v1/verify", order | {"proof": proof}) == by_command
    assert net[2].request("/v1/verify", {"digest": "07" * 32, "proof": proof})["error"]["code"] == "other_file"
    assert net[2].request("/v1/verify", order | {"proof": proof[:-40]})["error"]["code"] == "not_proven"
    node.run("stamp", file, "--out", network.directory / "again.proof")
    assert len(node.request("/v1/records?topic=stamp")["records"]) == 1


def check_cold_key(network, node):
    (node.directory / "data/login.json").write_text('{"claim_ms_left": 3600000}')
    password = {"password": "correct horse"}
    assert node.request("/claim", password)["error"]["code"] == "foreign_client", "the socket cannot claim"
    run("curl", "-sf", "--json", json.dumps(password), f"http://{node.http}/claim")
    # An answer that was lost does no harm.
    node.request("/v1/cold-key", password)
    made = node.request("/v1/cold-key", password)
    assert tomllib.loads(made["file"])["public_key"] == made["public_key"]
    node.request("/v1/records", made["record"])
    wait("the key to count", 60, lambda: made["public_key"] in json.dumps(node.request("/v1/members")))
    assert node.request("/v1/cold-key", password)["error"]["code"] == "has_cold_key"
    file = network.directory / made["file_name"]
    file.write_text(made["file"])
    assert node.ask("key", "cold", file)["public_key"] == made["public_key"]


def check_leaving(net):
    dora, address = net[4], net[4].status()["address"]
    drop = {"decision": {"drop": {"member": address}}}
    for is_for, stage in [(True, "asked"), (False, None), (True, "asked")]:
        dora.request("/v1/votes", drop | {"for": is_for})
        assert dora.request("/overview")["leaving"] == stage
    wait("the wish to be known", 60, lambda: f"{address} would like to leave" in net[1].run("members"))
    dora.stop()
    dora.start()
    wait("the node to answer", 60, lambda: dora.request("/overview"))
    for node in net.nodes[:3]:
        node.request("/v1/votes", drop)
    wait("the node to have left", 90, lambda: dora.request("/overview")["leaving"] == "left")
    health = dora.request("/health")
    assert (health["health"], [it["code"] for it in health["reasons"]]) == ("healthy", ["dropped"]), health


def test_owner_sets_a_contact_stamps_makes_a_cold_key_and_leaves(network):
    net = network.start_cluster(4, "programs")
    wait("the nodes to be healthy", 60, lambda: all(node.is_healthy() for node in net))
    check_stamp(network, net)
    check_cold_key(network, net[3])
    check_contact(network, net)
    check_leaving(net)
