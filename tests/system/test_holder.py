"""What a node tells the holder of coins, from before the registration until after its end.

Four founders read the ledger, and the first three are the readers. Node 5 is a board without a ledger. The third reader
has a ledger of its own, in which a stranger has registered the board.
"""

import contextlib
import json
import re
import sqlite3
import time
import urllib.request

import pytest
from lib import internet
from lib.cluster import Cluster
from lib.coin_network import Server, set_up_servers, short_rounds
from lib.commands import attempt, run
from lib.namespaces import address
from lib.waiting import wait
from test_openapi import SPEC, check_value

OWNER, REWARD, STRANGER, CONTROLLER = (letter * 56 for letter in "abcd")
PATIENCE = 120
LEDGER_OPTIONS = ("--collateral", "500", "--depth", "20", "--step", "1", "--controller", CONTROLLER)


class Coin(Cluster):
    """The nodes with their ledgers. A row stays too shallow to count until the test calls `bury`."""

    def __init__(self, network, founders, *, age=0):
        super().__init__(network, founders + 1, port_mapping="off", local_discovery="off")
        internet.sh(f"ip route add local {address(0)}/24 dev lo")
        self.ledger, self.forged = network.directory / "ledger.db", network.directory / "forged.db"
        self.board, self.founders = self.nodes[-1], self.nodes[:-1]
        self.set_up_nodes()

        for file in (self.ledger, self.forged):
            self.pow("new", "--at", int(time.time()) - age - 100, file=file)
            for node in self.founders:
                self.register(f"{node.number:056}", node.data, file)
            if file == self.forged:
                self.register(STRANGER, self.board.data, file)
            self.pow("mine", "--blocks", 30, "--at", int(time.time()) - age - 30, "--spacing", "1s", file=file)

    def set_up_nodes(self, *options):
        program = self.network.program
        ledgers = {it: self.forged if it.number == 3 else self.ledger for it in self.founders}
        servers = [Server(it.name, it.ip, it.directory, ledger) for it, ledger in ledgers.items()]
        readers = [word for it in self.founders[:3] for word in ("--reader", it.name)]
        rounds = short_rounds(slot_seconds=1, slots=2, start_seconds=12)
        self.file, registrations = set_up_servers(program, servers, *LEDGER_OPTIONS, *rounds, *readers, *options)

        made = json.loads(run(program, "init", "--network", self.file, "--dir", self.board.directory, "--json"))
        registrations[self.board.name] = f"0.0.0.0:0:{made['address']}"
        for node in self:
            node.data = registrations[node.name]
            node.address = node.data.split(":")[2]

    def pow(self, *words, file=None):
        run(self.network.program, "pow-ledger", *map(str, words), file or self.ledger)

    def register(self, owner, data, file=None):
        self.pow("pay", "--to", owner, "--amount", 501, file=file)
        self.pow("register", "--owner", owner, "--data", data, file=file)

    def send(self, *words):
        self.pow(*words)
        self.pow("mine")

    def bury(self, stage):
        """Mines until the board has reached a stage, and returns its answers."""
        self.pow("mine", "--blocks", 20)

        def has_stage():
            self.pow("mine")
            return answers(self.board)["registration"]["stage"] == stage

        wait(stage, PATIENCE, has_stage)
        return answers(self.board)


def configure(node, **settings):
    node.config.write_text(node.config.read_text() + "".join(f'{key} = "{it}"\n' for key, it in settings.items()))


def answers(node):
    answer = node.request("/v1/masternode")
    check_value(answer, SPEC["components"]["schemas"]["Masternode"], "masternode")
    return answer


def expect(node, part, **values):
    """Waits until a part of the node's answers has these values, and returns all answers."""

    def has_values():
        answer = answers(node)
        if (answer["registration"]["entry"] or {}).get("owner") == STRANGER:
            pytest.fail("the node believes the lying reader")
        assert values.items() <= (answer[part] or {}).items(), answer[part]
        return answer

    return wait(f"{part} with {values}", PATIENCE, has_values, pause=0.3)


def reasons(node):
    return {it["code"]: it["text"] for it in node.status()["reasons"]}


def collect_alerts(node):
    """Starts `watch`, and returns the file with its messages."""
    program, alerts = node.directory / "tell", node.directory / "alerts"
    program.write_text(f'#!/bin/sh\n[ "$HN_EVENT" != trouble ] || echo "$HN_TEXT" >>{alerts}\n')
    program.chmod(0o700)
    alerts.touch()
    node.spawn("watch", *node.command("watch", "--on-change", program))
    return alerts


def give_owner(coin):
    board = coin.board
    assert expect(board, "transaction", verdict="no_owner")["transaction"]["data"] == board.data
    for key, text in {"owner": OWNER[1:], "reward": "Bis1" + "x" * 33, "ip": "203.0.113.1:6969"}.items():
        assert board.request("/v1/masternode", {key: text})["error"]["code"] == f"bad_{key}"
        assert f"--{key}: " in board.attempt("registry", "register", f"--{key}", text).stderr
    refusal = board.attempt("monitor", "add", "shop", "https://192.168.1.9/?token=1").stderr
    assert "public network" in refusal or "a coin's build" in refusal
    assert "registry register --config " in board.attempt("status").stdout
    coin.send("pay", "--to", OWNER, "--amount", 500)
    board.attempt("registry", "register", "--owner", f" {OWNER.upper()}\n", "--reward", REWARD)
    transaction = expect(board, "transaction", verdict="no_collateral", balance="500")["transaction"]
    assert (transaction["missing"], transaction["data"]) == (transaction["fee"], f"{board.data},reward={REWARD}")
    assert "Do not send the transaction yet" in board.attempt("status").stdout
    assert board.attempt("registry", "register").returncode == 1
    return transaction["data"]


def err(coin, data):
    board = coin.board
    coin.send("register", "--owner", OWNER, "--data", data)
    refused = expect(board, "registration", stage="refused", cause="no_collateral", source="readers")["registration"]
    assert 0.01 <= float(refused["missing"]) < 0.02
    assert f"{refused['missing']} coins" in reasons(board)["registration_refused"]
    coin.send("register", "--owner", OWNER, "--data", board.data[:-1] + "\x1b[8m")
    board.stop()
    board.start()
    expect(board, "registration", stage="refused", cause="bad_address")
    text = board.attempt("status").stdout
    assert text.startswith("standing  Registration refused") and "\x1b" not in text
    coin.pow("rollback", "--blocks", 2)
    coin.send("pay", "--to", OWNER, "--amount", 1)
    expect(board, "transaction", verdict="ok", weight=1)
    coin.send("register", "--owner", OWNER, "--data", data)
    expect(board, "registration", stage="seen")
    coin.pow("rollback", "--blocks", 1)
    expect(board, "registration", stage="not_sent", cause="rolled_back")


def lose_a_sealed_registration(coin, data):
    coin.send("register", "--owner", OWNER, "--data", data)
    height = coin.bury("active")["registration"]["height"]
    with contextlib.closing(sqlite3.connect(coin.ledger)) as db:
        [newest] = db.execute("SELECT max(block_height) FROM transactions").fetchone()
    coin.pow("rollback", "--blocks", newest - height + 1)
    coin.bury("ended")
    coin.board.stop()
    coin.board.start()
    expect(coin.board, "registration", stage="ended", cause="rolled_back")


def earn(coin, data):
    board = coin.board
    coin.send("register", "--owner", OWNER, "--data", data)
    active = coin.bury("active")
    entry = {"owner": OWNER, "reward": REWARD, "ip": "0.0.0.0", "port": 0, "weight": 1}
    assert active["registration"]["entry"] == entry
    assert (active["warnings"], active["transaction"], active["leave"]["data"]) == ([], None, board.data)
    week = active["shares"]["week"]
    period = ["--from", str(week["from"]), "--to", str(week["to"])]
    paid = board.ask("rewards", *period, "--amount", str(week["all_shares"]))["rewards"]
    assert [week["shares"]] == [float(it["amount"]) for it in paid if it["reward_address"] == REWARD]
    with urllib.request.urlopen(f"http://{board.http}/metrics") as metrics:
        assert 'hypernode_registration{stage="active"} 1' in metrics.read().decode()
    changed = board.request("/v1/masternode", {"owner": CONTROLLER, "reward": OWNER})
    assert [it["code"] for it in changed["warnings"]] == ["owner_differs", "reward_differs", "new_key"]
    assert OWNER in reasons(board)["registration_differs"]
    assert board.request("/v1/masternode", {"owner": OWNER, "reward": ""})["warnings"] == []
    coin.send("register", "--owner", OWNER, "--data", coin[4].data)
    words = f"It was for another node, {answers(coin[4])['address']}."
    wait("the warning to name the node", PATIENCE, lambda: words in str(answers(board)["warnings"]))


def lose_a_voter(coin):
    expect(coin.board, "quorum", state="safe", voters=5, spare_weight=1)
    coin[4].stop()
    expect(coin.board, "quorum", state="thin", heard_voters=4, spare_weight=0)
    wait("the warning", PATIENCE, lambda: "quorum_thin" in reasons(coin.board))
    configure(coin[4], owner=f"{4:056}", public="203.0.113.99:6969")
    coin[4].start()
    expect(coin.board, "quorum", state="safe")
    assert coin[4].request("/v1/masternode", {"owner": OWNER})["error"]["code"] == "configured"
    wait("the missed rounds", PATIENCE, lambda: answers(coin[4])["shares"]["week"]["missed_rounds"] >= 2)
    assert "registration_moved" not in reasons(coin[4])


def sell_and_return(coin, data):
    alerts = collect_alerts(coin.board)
    coin.send("pay", "--from", OWNER, "--to", STRANGER, "--amount", 100)
    expect(coin.board, "registration", stage="ending", cause="sold", voting=True)
    wait("the alert", PATIENCE, lambda: "below the collateral" in alerts.read_text())
    assert coin.bury("ended")["registration"]["cause"] == "sold"
    coin.send("pay", "--to", OWNER, "--amount", 100)
    coin.send("register", "--owner", OWNER, "--data", data)
    expect(coin.board, "registration", stage="seen")
    assert not {"dropped", "registration_ended"} & reasons(coin.board).keys()
    coin.bury("active")
    for node in coin.founders:
        node.run("members", "void", coin.board.address)
    assert expect(coin.board, "registration", stage="ended", cause="voided")["transaction"] is None
    assert alerts.read_text().count("below the collateral") == 1


def test_board_follows_its_registration_beside_a_lying_reader(network):
    coin = Coin(network, 4)
    coin.board.start()
    expect(coin.board, "registration", stage="unknown", source="none")
    for node in coin.founders:
        node.start()
    expect(coin.board, "registration", stage="not_sent", source="readers")
    data = give_owner(coin)
    err(coin, data)
    lose_a_sealed_registration(coin, data)
    earn(coin, data)
    lose_a_voter(coin)
    sell_and_return(coin, data)


def in_directory(node, *words):
    return attempt("env", "-C", node.directory, node.program, *words)


def test_stale_ledger_is_named_until_it_grows(network):
    coin = Coin(network, 1, age=7 * 86400)
    [finding] = [it for it in coin[1].ask("check")["findings"] if it["subject"] == "ledger"]
    assert finding["level"] == "warning" and "7 days old" in finding["message"]
    assert "7 days old" in in_directory(coin[1], "registry", "explain").stdout
    # Here the board knows its reader only from its configuration.
    line = re.search(r'readers = \["(.*)"\]\n', text := coin.file.read_text())
    coin.file.write_text(text.replace(line[0], ""))
    configure(coin.board, readers=line[1])
    for node in coin:
        node.start()
        expect(node, "ledger", fresh=False)
        assert "7 days old" in reasons(node)["ledger_stale"]
    coin.pow("mine")
    for node in coin:
        expect(node, "ledger", fresh=True)
        assert "ledger_stale" not in reasons(node)


def test_register_knows_its_network_and_warns(network):
    coin = Coin(network, 1, age=7 * 86400)
    coin.pow("pay", "--to", OWNER, "--amount", 501)
    coin.pow("mine", "--at", int(time.time()) - 7 * 86400)
    words = ["registry", "register", "--owner", OWNER, "--address", coin.board.address, "--ip", "192.168.1.5"]
    words += ["--ledger", coin.ledger, "--json"]
    said = json.loads(in_directory(coin.board, *words).stdout)
    assert (said["code"], said["collateral"][0]) == ("ok", "500")
    assert "private" in said["warnings"][0] and "7 days old" in said["warnings"][1]
    words[words.index("192.168.1.5")] = "203.0.113.9"
    assert "--network" in json.loads(attempt(network.program, *words).stdout)["error"]["action"]
    coin.file.write_text(coin.file.read_text().replace("first_height = 1", "first_height = 5000"))
    assert json.loads(attempt(network.program, *words, "--network", coin.file).stdout)["code"] == "too_early"


def test_registry_commands_get_the_same_from_the_node_without_reading_the_file(network):
    coin = Coin(network, 1)
    node, bis1 = coin[1], "Bis1X9VbC9cPGy4i3kyUHCLyg27aZRmbdpKiA"
    coin.register(bis1, coin.board.data)
    coin.send("register", "--owner", OWNER, "--data", "nonsense")
    coin.send("pay", "--from", bis1, "--to", OWNER, "--amount", 100)
    coin.pow("mine", "--blocks", 70)
    with contextlib.closing(sqlite3.connect(coin.ledger)) as db, db:
        db.execute("UPDATE transactions SET signature = hex(zeroblob(50000)) WHERE block_height < 30")
    register = ["register", "--owner", bis1, "--address", coin.board.address, "--ip", "203.0.113.9"]
    commands = [["explain"], ["list", "--height", "32"], [*register, "--ledger", coin.ledger]]

    def ask(words):
        script = '"$@" --json; sed -n "s/^rchar: //p" /proc/$$/io; true'
        said = run("env", "-C", node.directory, "sh", "-c", script, "sh", node.program, "registry", *words)
        answer, bytes_read = said.splitlines()
        return json.loads(answer) | {"warnings": None}, int(bytes_read)

    from_file = [ask(words) for words in commands]
    assert all(bis1 in str(answer) for answer, _ in from_file)
    node.start()
    expect(node, "ledger", source="ledger")
    check_value(node.request(f"/v1/ledger?owner={bis1}"), SPEC["components"]["schemas"]["Ledger"], "ledger")
    for words, (expected, bytes_before) in zip(commands, from_file, strict=True):
        answer, bytes_read = ask(words)
        assert answer == expected and bytes_read < bytes_before / 2
