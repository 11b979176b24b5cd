"""A card damages a file, and the owner has only the page and a backup. `test_drawn_damage.py` draws such cases."""

import json
import re
import shutil
import socket

import pytest
from lib.boards import kill
from lib.cards import DATABASE, JOURNAL, PASSWORD, SIGN_STATE, Card, lone_board
from lib.commands import attempt, released_program, run
from lib.namespaces import PORT, address
from lib.waiting import wait


@pytest.mark.parametrize("order", [(DATABASE, SIGN_STATE), (SIGN_STATE, DATABASE)], ids=["chain", "sign_state"])
def test_founder_without_sign_state_and_chain_does_not_sign_twice(network, order):
    card = lone_board(network)
    card.stop()
    for name in order:
        if name == DATABASE:
            shutil.rmtree(card.directory / "data/chain")
        else:
            card.zero(name)
            run(*card.command("sign-state", "wait"))
    card.start()
    wait("three times the usual listening", 90, lambda: card.do("/v1/status")["uptime_ms"] > 30_000)
    status = card.do("/v1/status")
    assert (status["sign_state"]["vote"], status["seal"]["index"]) == (None, 0)
    assert status["health"] != "healthy"
    assert card.do("/v1/restore")["stage"] == "searching"


def test_damage_lets_nobody_in(network):
    card = lone_board(network)
    reader = json.loads(run(*card.command("token", "new", "reader", "--json")))["token"]
    card.stop()
    (card.directory / "hypernode.toml").write_text("")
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
    card = lone_board(network)
    card.back_up()
    kill(card.process)
    for name in ("key.pem", "sign/key.copy"):
        (card.directory / name).unlink()
    assert attempt(*card.command("run")).returncode == 66
    card.start()
    # The updater asks in this way, and rolls back a release with which the node does not run.
    assert attempt(*card.command("status", "--json")).returncode == 3
    assert card.ask("/rescue", {"way": "fetch_chain"})["error"]["code"] == "not_offered"
    assert card.ask("/rescue", {"way": "new_network"})["error"]["code"] == "wrong_password"
    card.do("/rescue", PASSWORD | {"way": "new_network"})
    card.wait_for_health()
    card.stop()
    (card.directory / "key.pem").unlink()
    card.start()
    assert card.ask("/rescue", card.backup | {"way": "backup"})["error"]["code"] == "other_backup"


def test_card_that_is_read_only_at_the_start_still_gives_its_key_to_the_owner(network):
    card = lone_board(network)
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
    card.zero("key.pem")
    card.zero("sign/key.copy")
    card.start()
    card.token = card.do("/login", PASSWORD)["token"]
    card.do("/rescue", card.backup | {"way": "backup"})
    card.wait_for_health()


def test_lone_board_that_tries_to_fetch_its_chain_is_not_healthy(network):
    card = lone_board(network)
    card.stop()
    card.zero(DATABASE)
    card.start()
    card.do("/rescue", {"way": "fetch_chain"})
    wait("ten rounds", 90, lambda: card.do("/v1/status")["uptime_ms"] > 30_000)
    status = card.do("/v1/status")
    assert (status["health"] == "healthy", status["seal"]["index"]) == (False, 0)


def test_damage_that_a_running_node_finds_leads_to_the_repair(network):
    card = lone_board(network)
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
    assert card.ways() == ["fetch_chain", "retry", "new_network"]
    card.do("/rescue", PASSWORD | {"way": "new_network"})
    card.wait_for_health()


def test_deleted_key_comes_back_only_when_the_owner_asks(network):
    card = lone_board(network)
    (card.directory / "key.pem").unlink()
    wait("the reason", 60, lambda: "key_damaged" in card.reasons())
    card.do("/v1/node", {"action": "restart"})
    assert card.ways() == ["last_good", "backup", "retry", "new_network"]
    card.do("/rescue", {"way": "last_good"})
    card.wait_for_health()


@pytest.mark.parametrize("lost", [[JOURNAL], [JOURNAL, SIGN_STATE]], ids=["journal", "both"])
def test_lone_board_that_has_lost_its_newest_seals_signs_only_when_the_owner_says_so(network, lost):
    card = lone_board(network)
    card.shorten_listening()
    card.stop()
    card.start()
    for number in range(3):
        run(*card.command("write", "--wait", f"record {number}"))
    kill(card.process)
    for name in lost:
        card.zero(name)
    card.start()
    if SIGN_STATE not in lost:
        wait("the reason", 30, lambda: "lost its newest seals" in card.reasons().get("database_damaged", ""))
        card.do("/v1/node", {"action": "restart"})
    assert card.ways() == ["retry", "sign_alone", "new_network"]
    assert card.ask("/rescue", {"way": "sign_alone"})["error"]["code"] == "wrong_password"
    card.do("/rescue", PASSWORD | {"way": "sign_alone"})
    card.wait_for_health()
    run(*card.command("write", "--wait", "it goes on"))


def test_contact_outlasts_both_copies_of_the_settings(network):
    card = lone_board(network)
    card.do("/v1/settings", {"contact": (contact := "http://127.0.0.1:9/anna")})
    wait("the way back", 30, lambda: contact in (card.directory / "data/way-back.json").read_text())
    card.stop()
    for name in ("data/settings.json", "data/settings.json.copy"):
        card.zero(name)
    card.start()
    card.wait_for_health()
    assert card.do("/v1/settings")["contact"] == contact
    assert "settings are lost" in card.reasons()["file_damaged"]


def test_start_that_fails_without_damage_leads_to_the_page(network):
    card = lone_board(network)
    card.stop()
    with socket.create_server((card.ip, PORT)):
        card.start()
        assert card.trouble()["damage"] == "unknown"
        assert "cannot listen" in card.trouble()["details"]
    card.do("/rescue", {"way": "retry"})
    card.wait_for_health()


@pytest.mark.parametrize("way", ["last_good", "keep"])
def test_last_line_that_has_gone_still_guards_the_board_until_the_owner_chooses(network, way):
    card = lone_board(network)
    config = card.directory / "hypernode.toml"
    short = config.read_text()
    for text in (whole := short + 'require_token = "on"\n', short):
        card.stop()
        config.write_text(text)
        card.start()
    card.wait_for_health()
    assert "require_token" in card.reasons()["configuration_cut"]
    card.do("/v1/node", {"action": "restart"})
    assert card.ways() == ["last_good", "keep", "retry"]
    card.do("/rescue", {"way": way})
    card.wait_for_health()
    assert "configuration_cut" not in card.reasons()
    assert config.read_text() == (short if way == "keep" else whole)


def test_mistyped_edit_stays_and_the_page_names_its_line(network):
    card = lone_board(network)
    card.stop()
    config = card.directory / "hypernode.toml"
    config.write_text(text := 'lgo = "warn"\n' + config.read_text())
    assert attempt(*card.command("run")).returncode == 78
    card.start()
    assert "hypernode.toml:1" in card.trouble()["details"]
    assert config.read_text() == text


def test_last_release_opens_the_directory_after_a_rollback(network):
    card, programs = lone_board(network), [released_program(""), network.program]
    key = card.do("/v1/status")["public_key"]
    for program in programs:
        # A kill leaves the mark of a crash behind.
        kill(card.process)
        network.program = program
        card.start()
        card.wait_for_health()
        assert card.do("/v1/status")["public_key"] == key
