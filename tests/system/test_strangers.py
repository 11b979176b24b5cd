"""Members of a public network who do not know each other: whom an owner hears of, the list of 500, and slow voters."""

import hashlib
import json
import re
import sqlite3
import time
from contextlib import closing

from lib.cluster import Cluster
from lib.commands import run
from lib.lines import slow_lines
from lib.namespaces import PORT
from lib.waiting import wait

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def owner(number):
    return f"a{number:055}"


def made_up_address(like, number):
    """An address of the same network for which nobody has a key."""
    value = sum(BASE58.index(it) * 58**place for place, it in enumerate(reversed(like)))
    body = value.to_bytes(25, "big")[:1] + hashlib.blake2b(str(number).encode(), digest_size=20).digest()
    value = int.from_bytes(body + hashlib.blake2b(body, digest_size=4).digest(), "big")
    return "".join(BASE58[value // 58**place % 58] for place in reversed(range(len(like))))


class Strangers(Cluster):
    """Founders that are registered on a ledger, which grows by a block a second."""

    def __init__(self, network, count, own_machines=False):
        super().__init__(network, count, port_mapping="off", local_discovery="off")
        self.found(None, slot_seconds=2, own_machines=own_machines)
        text = self.file.read_text().replace('source = "members"', 'source = "ledger"')
        text = text.replace("activity_rounds = 1", "activity_rounds = 20")
        text += f'[ledger]\ndepth = 0\nstep = 1\nfirst_height = 1\ncontroller = "{owner(0)}"\n'
        self.file.write_text(text)
        self.ledger = self.settings["ledger"] = self.directory / "ledger.db"
        run(network.program, "pow-ledger", "new", self.ledger)
        for node in self:
            # What `found` has made belongs to a network of friends.
            run("find", node.directory, "-mindepth", "1", "!", "-name", "key.pem", "-delete")
            made = run(node.program, "init", "--network", self.file, "--dir", node.directory, "--json")
            node.address = json.loads(made)["address"]
        self.register({node.number: f"{node.ip}:{PORT}:{node.address}" for node in self})
        mine = 'while sleep 1; do "$0" pow-ledger mine "$1"; done'
        network.spawn_here("miner", "sh", "-c", mine, network.program, self.ledger)

    def register(self, data_by_owner, coins=10_000):
        """Adds one block with the coins and the registrations. `pow-ledger` would need two processes for each."""
        with closing(sqlite3.connect(self.ledger, timeout=60)) as ledger, ledger:
            ledger.execute("BEGIN IMMEDIATE")
            [height] = ledger.execute("SELECT max(block_height) + 1 FROM transactions").fetchone()
            row = f"INSERT INTO transactions VALUES ({height}, {time.time()}, ?, ?, ?, '', '', 'b{height}', 0, 0, ?, ?)"
            for number, data in data_by_owner.items():
                ledger.execute(row, ("faucet", owner(number), coins, "", ""))
                ledger.execute(row, (owner(number), owner(number), 0, "hypernode:register", data))

    def register_absent(self, numbers, coins=10_000):
        """Registers members that never run, and returns their addresses."""
        addresses = {it: made_up_address(self[1].address, it) for it in numbers}
        self.register({it: f"127.8.{it // 250}.{it % 250 + 1}:{PORT}:{addresses[it]}" for it in numbers}, coins)
        return list(addresses.values())

    def members(self, query=""):
        return self[1].request(f"/v1/members{query}")["members"]

    def start_watch(self, node):
        """Every message that this node sends becomes a line of the file `told`."""
        tell = node.directory / "tell"
        tell.write_text(f'#!/bin/sh\necho "$HN_TO $HN_EVENT $HN_MEMBER" >>{self.directory}/told\n')
        tell.chmod(0o755)
        (self.directory / "told").touch()
        node.spawn("watch", *node.command("watch", "--on-change", tell))

    def told(self, event):
        """Who has got such a message about whom, by the numbers of the nodes."""
        numbers = {it: node.number for node in self for it in (contact(node), node.address)}
        lines = [line.split(" ") for line in (self.directory / "told").read_text().splitlines()]
        return sorted((numbers[to], numbers.get(about)) for to, kind, about in lines if kind == event)


def contact(node):
    return f"mailto:{node}@example.invalid"


def test_owners_hear_of_their_own_node_and_of_those_that_they_follow(network):
    net = Strangers(network, 7)
    net[2].config.write_text(f'follow = ["{net[7].address}"]\n{net[2].config.read_text()}')
    for node in net:
        net.settings["contact"] = contact(node)
        node.start()
    for number in 1, 2, 3:
        net.start_watch(net[number])
    wait("watchers", 180, lambda: all(net[it].request("/v1/watch")["watchers"] for it in (6, 7)))

    def follow(node, *words):
        return json.loads(node.attempt("members", "--json", "follow", *words).stdout)

    follow(net[1], f" {net[6].address}, {net[7].address}", net[6].address)
    assert follow(net[1], "--no", net[7].address)["follow"] == [net[6].address]
    assert follow(net[2], net[6].address)["error"]["code"] == "configured"
    assert net[1].request("/v1/settings", {"follow": [net[6].address[:-1]]})["error"]["code"] == "bad_follow"

    for number in 6, 7:
        net[number].kill()
    expected = [(1, 6), (2, 7), (6, 6), (7, 7)]
    wait("the alerts", 300, lambda: len(net.told("member_away")) >= len(expected))
    wait("node 3 to miss both", 120, lambda: len(net[3].request("/v1/watch")["away"]) == 2)
    assert [it["member"] for it in net[1].status()["away"]] == [net[6].address]
    for command in "status", "check":
        # This network keeps rules 1, and that row names the members whose version is unknown.
        assert net[6].address[:6] not in re.sub(r"(?m)^rules .*\n( .*\n)*", "", net[3].attempt(command).stdout)
    for number in 6, 7:
        net.settings["contact"] = contact(net[number])
        net[number].start()
    wait("the all-clears", 300, lambda: len(net.told("member_back")) >= len(expected))
    assert (net.told("member_away"), net.told("member_back")) == (expected, expected)


def test_list_of_500_is_searched_and_sorted_and_credits_nobody_who_was_never_seen(network):
    net = Strangers(network, 4)
    absent = net.register_absent(range(5, 500)) + net.register_absent([500], coins=20_000)
    for node in net:
        node.start()
    wait("the registry", 180, lambda: len(net.members()) == 500)
    sealed = net[1].status()["seal"]["index"]
    wait("another seal", 120, lambda: net[1].status()["seal"]["index"] > sealed)

    running = {node.address for node in net}
    assert {it["address"] for it in net[1].ask("outages")["members"] if it["present_ms"]} == running
    assert {(it["state"], it["present"]) for it in net.members() if it["address"] in absent} == {("new", None)}
    assert "Nothing is known of 496 more." in net[1].run("outages")
    for order in "present", "state":
        assert {it["address"] for it in net[1].ask("members", "--sort", order, "--limit", "4")["members"]} == running
    assert net.members("?sort=weight&limit=1")[0]["address"] == absent[-1]
    assert [it["address"] for it in net.members("?sort=name&offset=498")] == sorted([*running, *absent])[498:]
    assert net.members("?offset=501") == []
    for text in absent[-1][5:15].upper(), owner(500), " 127.8.2.1 ":
        found = net[1].run("members", "--search", text)
        assert absent[-1] in found and "1 of 500 members" in found, found
    assert "None of the 500" in net[1].run("members", "--search", "&limit=1")
    assert net[1].request("/v1/members?sort=age")["error"]["code"] == "bad_query"


def test_registry_changes_although_the_voters_are_too_slow_for_the_first_view(network):
    net = Strangers(network, 4, own_machines=True)
    net.register_absent([5])
    # A proposal may take 166 ms in view 0, and twice as long in view 1.
    with slow_lines(net, 0.2):
        for node in net:
            node.start()
        wait("the registration", 20 * net.round_seconds, lambda: len(net.members()) == 5)
