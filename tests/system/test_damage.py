"""A card damages a file, and the owner has only the page and a backup.

The first test finds the files by listing the board's directory, so it covers those that a later version adds.
"""

import contextlib
import http.client
import json
import re
import shutil

import pytest
from lib import internet
from lib.boards import kill
from lib.commands import attempt, run
from lib.namespaces import PORT, address
from lib.waiting import wait
from test_holder import Coin

HTTP_PORT = 6970
PASSWORD = {"password": "correct horse"}
DATABASE, SIGN_STATE = "data/chain/data.mdb", "sign/sign-state"
HARMS = {"emptied": lambda _: b"", "halved": lambda it: it[: len(it) // 2], "zeroed": lambda it: bytes(len(it))}
# What the page calls each file without which a node cannot start. No other file may keep it from starting.
VITAL = {
    "hypernode.toml": "configuration",
    "network.toml": "network_file",
    "key.pem": "key",
    SIGN_STATE: "sign_state",
    DATABASE: "database",
}


class Card:
    """A board that `setup` runs, with its owner's browser."""

    def __init__(self, network, directory, ip):
        self.network, self.directory, self.ip = network, directory, ip
        self.process = self.token = self.backup = None

    def start(self):
        quiet = ["env", "HYPERNODE_PORT_MAPPING=off", "HYPERNODE_LOCAL_DISCOVERY=off"]
        places = ["--dir", self.directory, "--http", f"{self.ip}:{HTTP_PORT}", "--listen", f"{self.ip}:{PORT}"]
        pace = ["--clock", "local", "--slot", "1s", "--slots", "2"]
        self.process = self.network.spawn_here("card", *quiet, self.network.program, "setup", *places, *pace)
        wait("the page", 60, lambda: self.ask("/login"), pause=0.2)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0

    def ask(self, path, body=None):
        login = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        try:
            with contextlib.closing(http.client.HTTPConnection(self.ip, HTTP_PORT, 60)) as port:
                headers = {"Content-Type": "application/json"} | login
                port.request("GET" if body is None else "POST", path, body and json.dumps(body), headers)
                return json.load(port.getresponse())
        except (OSError, http.client.HTTPException) as error:
            raise AssertionError(f"{path}: {error}") from None

    def do(self, path, body=None):
        answer = self.ask(path, body)
        assert "error" not in answer, answer
        return answer

    def command(self, *words):
        return [self.network.program, *words, "--config", self.directory]

    def claim(self):
        self.start()
        self.token = self.do("/claim", PASSWORD)["token"]

    def back_up(self):
        self.backup = PASSWORD | {"file": self.do("/v1/backup", PASSWORD)["file"]}

    def files(self):
        return sorted(str(it.relative_to(self.directory)) for it in self.directory.rglob("*") if it.is_file())

    def damage(self, name, harm="zeroed"):
        path = self.directory / name
        path.write_bytes(damaged := HARMS[harm](path.read_bytes()))
        return damaged

    def wait_for_health(self):
        def is_healthy():
            status = self.do("/v1/status")
            assert status["health"] == "healthy", status["reasons"]
            return status["sign_state"]["proven"] and status["sign_state"]["vote"] and status["seal"]["index"] > 0

        wait("health", 180, is_healthy, pause=0.3)


def lone_board(network):
    internet.sh(f"ip route add local {address(0)}/24 dev lo")
    card = Card(network, network.directory / "anna", address(1))
    card.claim()
    card.do("/setup", {"network": "village", "name": "anna", "mailbox": False})
    card.wait_for_health()
    return card, []


def holders_board(network):
    coin = Coin(network, 5)
    *others, holder = coin.founders
    for node in others:
        node.start()
    # Like a card, this board has its own network file, and no ledger.
    shutil.copy(coin.file, holder.directory / "network.toml")
    text = holder.config.read_text().replace(str(coin.file), "network.toml")
    kept = [it for it in text.splitlines() if not it.startswith(("ledger", "listen"))]
    holder.config.write_text("\n".join([*kept, f'listen = "{holder.ip}:{PORT}"', f'http = "{holder.http}"', ""]))
    (holder.directory / "data/login.json").write_text('{"claim_ms_left": 3600000}')
    card = Card(network, holder.directory, holder.ip)
    card.claim()
    card.wait_for_health()
    return card, others


def repair(card, name, *, is_alone):
    """Presses the button that the page offers, if any, and returns its way."""
    assert card.do("/login")["claim_seconds_left"] is None
    card.token = card.do("/login", PASSWORD)["token"]
    if not (trouble := card.ask("/rescue").get("trouble")):
        return None
    assert trouble["damage"] == VITAL.get(name), trouble
    ways = [it["way"] for it in trouble["ways"]]
    assert (ways[-1] == "new_network") == (is_alone and name in (DATABASE, "key.pem"))
    way = ways[-1] if is_alone and name == DATABASE else ways[0]
    card.do("/rescue", card.backup | {"way": way})
    return way


@pytest.mark.parametrize("harm", HARMS)
@pytest.mark.parametrize("make", [lone_board, holders_board])
def test_page_leads_back_to_health_after_damage_to_any_file(network, make, harm):
    card, others = make(network)
    if not others:
        # Listening lasts until the next beat, which among friends can take half an hour.
        run(*card.command("members", "parameter", "beat_rounds=1"))
        seal = card.do("/v1/status")["seal"]["index"]
        wait("the new beat", 120, lambda: card.do("/v1/status")["seal"]["index"] > seal + 4)
    card.back_up()
    card.stop()
    assert set(VITAL) <= set(card.files())
    # The database comes last, since a new network takes other files away.
    for name in sorted(card.files(), key=lambda it: (it == DATABASE, it not in VITAL)):
        damaged = card.damage(name, harm)
        before = set(card.files())
        card.start()
        way = repair(card, name, is_alone=not others)
        card.wait_for_health()
        card.stop()
        network.log(f"{name} was {harm}: {way or 'no button needed'}")
        if way:
            assert damaged in [(card.directory / it).read_bytes() for it in set(card.files()) - before]
    assert [it.status()["evidence_count"] for it in others] == [0] * len(others)


@pytest.mark.parametrize("order", [(DATABASE, SIGN_STATE), (SIGN_STATE, DATABASE)], ids=["chain", "sign_state"])
def test_founder_without_sign_state_and_chain_does_not_sign_twice(network, order):
    card, _ = lone_board(network)
    card.stop()
    for name in order:
        if name == DATABASE:
            shutil.rmtree(card.directory / "data/chain")
        else:
            card.damage(name)
            run(*card.command("sign-state", "wait"))
    card.start()
    wait("three times the usual listening", 90, lambda: card.do("/v1/status")["uptime_ms"] > 30_000)
    status = card.do("/v1/status")
    assert (status["sign_state"]["vote"], status["seal"]["index"]) == (None, 0)
    assert status["health"] != "healthy"
    assert card.do("/v1/restore")["stage"] == "searching"


def test_damage_lets_nobody_in(network):
    card, _ = lone_board(network)
    reader = json.loads(run(*card.command("token", "new", "reader", "--json")))["token"]
    card.stop()
    card.damage("hypernode.toml", "emptied")
    for path in card.directory.glob("data/login*"):
        path.unlink()
    card.start()
    for token in (None, "wrong", reader):
        card.token = token
        assert card.do("/rescue")["trouble"] is None
        assert card.ask("/rescue", {"way": "last_good"})["error"]["code"] == "no_token"
        assert card.ask("/claim", PASSWORD)["error"]["code"] == "claim_closed"
    with pytest.raises(AssertionError, match="refused"):
        Card(network, card.directory, address(2)).ask("/login")


def test_lost_key_without_a_backup_ends_in_a_new_network(network):
    card, _ = lone_board(network)
    card.back_up()
    kill(card.process)
    (card.directory / "key.pem").unlink()
    assert attempt(*card.command("run")).returncode == 66
    card.start()
    # The updater asks in this way, and rolls back a release with which the node does not run.
    assert attempt(*card.command("status", "--json")).returncode == 3
    assert card.ask("/rescue", {"way": "fetch_chain"})["error"]["code"] == "not_offered"
    assert card.ask("/rescue", {"way": "new_network"})["error"]["code"] == "wrong_password"
    card.do("/rescue", PASSWORD | {"way": "new_network"})
    card.wait_for_health()
    card.stop()
    card.damage("key.pem")
    card.start()
    assert card.ask("/rescue", card.backup | {"way": "backup"})["error"]["code"] == "other_backup"


def test_card_that_is_read_only_at_the_start_still_gives_its_key_to_the_owner(network):
    card, _ = lone_board(network)
    card.stop()
    run("mount", "--bind", "-o", "ro", card.directory, card.directory)
    try:
        card.start()
        card.token = card.do("/login", PASSWORD)["token"]
        assert card.do("/rescue")["trouble"]["damage"] == "disk"
        assert card.ask("/rescue", {"way": "download"})["error"]["code"] == "wrong_password"
        card.backup = PASSWORD | {"file": card.do("/rescue", PASSWORD | {"way": "download"})["file"]}
        card.stop()
    finally:
        run("umount", "--lazy", card.directory)
    card.damage("key.pem")
    card.start()
    assert repair(card, "key.pem", is_alone=True) == "backup"
    card.wait_for_health()


def test_lone_board_that_tries_to_fetch_its_chain_is_not_healthy(network):
    card, _ = lone_board(network)
    card.stop()
    card.damage(DATABASE)
    card.start()
    card.do("/rescue", {"way": "fetch_chain"})
    wait("ten rounds", 90, lambda: card.do("/v1/status")["uptime_ms"] > 30_000)
    status = card.do("/v1/status")
    assert (status["health"] == "healthy", status["seal"]["index"]) == (False, 0)


def test_damage_that_a_running_node_finds_leads_to_the_repair(network):
    card, _ = lone_board(network)
    card.back_up()
    text = "a record that the card forgets"
    run(*card.command("write", text))
    # A stop moves the journal into the database.
    card.stop()
    card.start()
    card.wait_for_health()
    with (card.directory / DATABASE).open("r+b") as file:
        for found in re.finditer(text.encode(), file.read()):
            file.seek(found.start())
            file.write(bytes(len(text)))
    card.ask("/v1/records")
    wait("the reason", 30, lambda: "database_damaged" in [it["code"] for it in card.do("/overview")["reasons"]])
    card.do("/v1/node", {"action": "restart"})
    wait("the buttons", 60, lambda: card.ask("/rescue").get("trouble"))
    assert repair(card, DATABASE, is_alone=True) == "new_network"
    card.wait_for_health()


def test_restart_waits_for_a_backup_when_only_the_running_node_has_the_key(network):
    card, _ = lone_board(network)
    card.damage("key.pem")
    assert card.ask("/v1/node", {"action": "restart"})["error"]["code"] == "key_damaged"
    card.back_up()
    card.do("/v1/node", {"action": "restart"})
    wait("the buttons", 60, lambda: card.ask("/rescue").get("trouble"))
    assert repair(card, "key.pem", is_alone=True) == "backup"
    card.wait_for_health()
