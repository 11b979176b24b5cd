"""An owner with a phone restores a backup: while nobody answers, beside the old board, and to repair a key."""

import json
import socket
import time

import pytest
from lib import internet
from lib.boards import kill, open_first_claim
from lib.cards import HTTP_PORT, PASSWORD, Card, lone_board
from lib.coin_network import Server, set_up_servers, short_rounds
from lib.commands import attempt, run
from lib.namespaces import PORT, address
from lib.phone import LocalPhone
from lib.waiting import wait

OWNER, REWARD = "b" * 56, "c" * 56
NEW_PASSWORD = {"password": "another horse"}


class Coin:
    """A coin's network whose one server is heavy enough to seal without a board."""

    def __init__(self, network):
        internet.sh(f"ip route add local {address(0)}/24 dev lo")
        self.network, self.process = network, None
        self.server = Server("server", address(1), network.directory / "server", network.directory / "ledger.db")

        options = ["--collateral", "500", "--depth", "2", "--step", "1", "--reader", "server"]
        self.file, data = set_up_servers(network.program, [self.server], *options, *short_rounds(1, 3, 8))
        self.pow("new", "--at", int(time.time()) - 100)
        self.register("a" * 56, 3, data["server"])
        self.pow("mine", "--blocks", 10, "--at", int(time.time()) - 30, "--spacing", "1s")
        self.start()

    def start(self):
        quiet = ["env", "HYPERNODE_PORT_MAPPING=off", "HYPERNODE_LOCAL_DISCOVERY=off"]
        listen = f"HYPERNODE_LISTEN={self.server.address}:{PORT}"
        words = [*quiet, listen, self.network.program, "run", "--config", self.server.directory]
        self.process = self.network.spawn_here("server", *words)

    def pow(self, *words):
        run(self.network.program, "pow-ledger", *map(str, words), self.server.ledger)

    def register(self, owner, weight, data):
        self.pow("pay", "--to", owner, "--amount", 500 * weight + 1)
        self.pow("register", "--owner", owner, "--data", data)

    def mine_until(self, what, test):
        return wait(what, 120, lambda: self.pow("mine") or test(), pause=1)

    def blank_card(self, number, password):
        card = Card(self.network, self.network.directory / f"card-{number}", address(number))
        open_first_claim(card.directory)
        card.start()
        card.token = card.do("/claim", password)["token"]
        return card

    def joined_card(self, number, password):
        card = self.blank_card(number, password)
        card.do("/setup", {"join": self.file.read_text()})
        wait("the node", 60, lambda: card.do("/v1/status"))
        return card

    def registered_card(self):
        card = self.joined_card(2, PASSWORD)
        card.do("/v1/settings", {"board_name": "Attic"})
        data = card.do("/v1/masternode", {"owner": OWNER, "reward": REWARD})["transaction"]["data"]
        self.register(OWNER, 1, data)
        self.mine_until("the registration", lambda: stage(card) == "active")
        return card


def stage(card):
    return card.do("/v1/masternode")["registration"]["stage"]


def log_in(network, card, config):
    phone = LocalPhone(network, card.directory.name, config)
    phone.order("open", f"http://{card.ip}:{HTTP_PORT}/#token={card.token}")
    return phone


def save_backup(card, name):
    card.back_up()
    (file := card.network.directory / name).write_text(card.backup["file"])
    return str(file)


def restore_by_phone(phone, file):
    phone.tap("[value=restore]")
    phone.order("choose", "#choose-file", file)
    phone.type("#backup-password", PASSWORD["password"])
    phone.tap("#send")
    phone.sees("#backup-summary", "backup of Attic in coin")
    phone.sees("#backup-summary", f"rewards go to {REWARD}")
    phone.look("whose-backup")
    phone.tap("[value=same_key]")
    phone.tap("#send")


def expect_only_the_repair_page(card):
    assert card.ways() == ["sign_again", "new_key"]
    assert "signs with" in card.trouble()["details"] or "elsewhere" in card.trouble()["details"]
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection((card.ip, PORT))


def test_holder_restores_a_backup_while_nobody_answers_and_the_old_board_comes_back(network, pytestconfig):
    coin = Coin(network)
    old = coin.registered_card()
    file = save_backup(old, "attic.hnbackup")
    old.stop()
    kill(coin.process)

    new = coin.blank_card(3, NEW_PASSWORD)
    phone = log_in(network, new, pytestconfig)
    restore_by_phone(phone, file)
    phone.sees("main", "There is nothing to send")
    assert phone.order("read", "#registering") == []
    assert new.do("/v1/masternode")["transaction"] is None
    assert "nothing to send" in attempt(*new.command("status")).stdout
    phone.look("restored")

    # The old board is on first, so the new one cannot have listened in vain.
    kill(new.process)
    coin.start()
    old.start()
    coin.mine_until("the old board", lambda: old.do("/v1/status")["health"] == "healthy")
    new.start()
    coin.mine_until("the twin to be noticed", new.trouble)
    expect_only_the_repair_page(new)
    kill(new.process)
    new.start()
    expect_only_the_repair_page(new)
    assert stage(old) == "active"

    old.stop()
    assert new.ask("/rescue", {"way": "sign_again"})["error"]["code"] == "wrong_password"
    phone.order("open", f"http://{new.ip}:{HTTP_PORT}/")
    phone.sees("h1", "Two boards have one key")
    phone.tap("#sign_again .asks")
    phone.type("#sign_again [name=password]", NEW_PASSWORD["password"])
    phone.look("twin")
    phone.tap("#sign_again .danger")
    coin.mine_until("the new board to sign", lambda: new.do("/v1/status")["sign_state"]["proven"])
    assert new.do("/v1/status")["evidence_count"] == 0
    wait("the call for a new backup", 30, lambda: "password" in new.do("/v1/backup")["outdated"])


def test_card_that_has_joined_restores_a_running_board_and_then_takes_a_new_key(network):
    coin = Coin(network)
    old = coin.registered_card()
    old.back_up()

    new = coin.joined_card(3, NEW_PASSWORD)
    new.do("/v1/node", NEW_PASSWORD | {"action": "start_over", "wish": old.backup | {"way": "same_key"}})
    coin.mine_until("the twin to be noticed", new.trouble)
    expect_only_the_repair_page(new)
    assert json.loads((new.directory / "data/settings.json").read_text())["board_name"] == "Attic"
    assert json.loads((new.directory / "data/backup.json").read_text())["has_other_password"]

    new.do("/rescue", NEW_PASSWORD | {"way": "new_key"})
    coin.mine_until("the new key", lambda: stage(new) == "not_sent")
    assert new.do("/v1/status")["address"] != old.do("/v1/status")["address"]
    assert stage(old) == "active"


def test_error_of_a_wrong_backup_goes_when_the_right_one_is_chosen(network, pytestconfig):
    card = lone_board(network)
    file = save_backup(card, "anna.hnbackup")
    (wrong := network.directory / "list.hnbackup").write_text("a shopping list")
    card.stop()
    for name in ("key.pem", "sign/key.copy"):
        card.zero(name)
    card.start()

    phone = log_in(network, card, pytestconfig)
    phone.order("choose", "#choose-file", str(wrong))
    phone.type("#backup [name=password]", PASSWORD["password"])
    phone.tap("#backup form button")
    phone.sees("#backup [role=alert]", "not a backup")
    phone.order("choose", "#choose-file", file)
    wait("the error to go", 10, lambda: phone.order("read", "[role=alert]") == [])

    phone.type("#backup [name=password]", PASSWORD["password"])
    phone.tap("#backup form button")
    phone.sees("#backup-summary", "backup of anna in village")
    phone.look("repair")
    assert card.trouble(), "it has only named the board so far"
    phone.tap("#backup form button")
    card.wait_for_health()
    assert "password" not in card.do("/v1/backup")["outdated"]


def test_command_offers_what_the_page_does_and_ends_its_wait(network):
    card = lone_board(network)
    assert "is running" in attempt(*card.command("repair")).stderr
    card.stop()
    with socket.create_server((card.ip, PORT)):
        card.start()
        shown = wait("the page", 30, card.trouble)
        assert json.loads(run(*card.command("repair", "--json")))["trouble"] == shown
    run(*card.command("repair", "retry"))
    # Without the command, the next try would come after a minute.
    wait("the node", 30, lambda: card.do("/v1/status"))
