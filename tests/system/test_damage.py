"""A card damages a file, and the owner has only the page and a backup. `test_drawn_damage.py` draws such cases."""

import json
import mmap
import os
import re
import shutil
import socket
import struct

import pytest
from lib import internet
from lib.boards import kill
from lib.cards import DATABASE, HTTP_PORT, JOURNAL, PASSWORD, SIGN_STATE, Card, lone_board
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


def test_lone_board_whose_first_round_is_not_sealed_yet_is_asked_about_its_lost_sign_state(network):
    internet.sh(f"ip route add local {address(0)}/24 dev lo")
    card = Card(network, network.directory / "anna", address(1), slot="10s")
    card.claim()
    card.do("/setup", {"network": "village", "name": "anna", "mailbox": False})
    wait("the first record", 120, lambda: run(*card.command("write", "--wait", "a record")))
    card.stop()
    card.zero(SIGN_STATE)
    card.start()
    assert "sign_alone" in card.ways()
    card.do("/rescue", PASSWORD | {"way": "sign_alone"})
    assert wait("the node", 30, lambda: card.do("/v1/restore"))["stage"] is None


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
    public_list = run("curl", "-si", f"http://{card.ip}:{HTTP_PORT}/masternodes")
    assert " 503 " in public_list and "/list.js" in public_list, "visitors get a page"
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
    assert "its page offers the repair" in attempt(*card.command("status")).stderr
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


def test_failing_card_with_damaged_files_gives_a_backup_from_their_copies(network):
    card = lone_board(network)
    card.stop()
    card.make_unreadable("key.pem")
    card.zero("network.toml")
    card.set_disk("read-only")

    card.start()
    assert (card.trouble()["damage"], card.ways()) == ("disk", ["download", "retry"])
    assert "network.toml" in card.trouble()["details"]
    backup = PASSWORD | {"file": card.do("/rescue", PASSWORD | {"way": "download"})["file"]}

    card.set_disk("sound")
    card.do("/rescue", {"way": "retry"})
    wait("the question", 30, lambda: card.ways() == ["last_good", "retry"], pause=0.2)
    # The button fails, and the page says why.
    card.set_disk("full")
    assert card.ask("/rescue", {"way": "last_good"})["error"]["code"] == "storage_failed"
    assert card.ways() == ["download", "retry"]

    card.set_disk("sound")
    card.do("/rescue", {"way": "retry"})
    wait("the question", 30, lambda: card.ways() == ["last_good", "retry"], pause=0.2)
    card.do("/rescue", {"way": "last_good"})
    card.wait_for_health()

    card.stop()
    for name in ("key.pem", "sign/key.copy"):
        card.make_unreadable(name)
    card.start()
    card.do("/rescue", backup | {"way": "backup"})
    card.wait_for_health()


def test_repair_on_a_full_card_is_made_within_a_minute_of_its_getting_room(network):
    card = lone_board(network)
    card.stop()
    # A file of this size is not read whole.
    os.truncate(card.directory / "key.pem", 0)
    os.truncate(card.directory / "key.pem", 3 << 30)
    card.set_disk("full")
    card.start()
    assert card.ways() == ["download", "retry"]

    card.set_disk("sound")
    # The owner keeps the page open meanwhile.
    wait("the repair", 70, lambda: not card.trouble())
    card.wait_for_health()
    assert "repaired its key" in card.reasons()["file_damaged"]


def test_founder_whose_old_folder_is_put_back_waits_for_the_friend_who_has_joined_since(network):
    anna, copy = lone_board(network), network.directory / "copy"
    anna.shorten_listening()
    anna.stop()
    shutil.copytree(anna.directory, copy, ignore=shutil.ignore_patterns("sign", "*.sock"))
    anna.start()
    anna.wait_for_health()
    ben = Card(network, network.directory / "ben", address(2))
    ben.claim()
    invitation = json.loads(run(*anna.command("invite", "--address", f"{anna.ip}:{PORT}", "--json")))["invitation"]
    ben.do("/setup", {"join": invitation, "name": "ben", "mailbox": False})
    wait("the request", 60, lambda: json.loads(run(*anna.command("members", "--json")))["requests"])
    run(*anna.command("members", "admit", "ben"))
    wait("ben to be a member", 60, lambda: ben.do("/v1/status")["masternode"])
    run(*anna.command("write", "--wait", "ben was here"))
    wait("ben to have it", 30, lambda: "ben was here" in json.dumps(ben.do("/v1/records")))

    ben.stop()
    kill(anna.process)
    for name in ("sign", "data"):
        shutil.rmtree(anna.directory / name)
    shutil.copytree(copy, anna.directory, dirs_exist_ok=True)
    anna.start()
    assert anna.ways() == ["listen", "retry", "sign_alone", "new_network"]
    anna.do("/rescue", {"way": "listen"})
    wait("the search", 30, lambda: anna.do("/v1/restore")["stage"] == "searching")

    ben.start()

    def signs_again():
        if anna.do("/v1/restore")["stage"] == "unconfirmed":
            anna.do("/v1/restore", {"gone": []})
        return anna.do("/v1/status")["sign_state"]["proven"]

    wait("anna to sign again", 120, signs_again)
    anna.wait_for_health()
    run(*anna.command("write", "--wait", "it goes on"))
    assert "ben was here" in json.dumps(anna.do("/v1/records"))
    assert ben.do("/v1/status")["evidence_count"] == 0


def test_unreadable_journal_does_not_cost_a_lone_board_its_database(network):
    card = lone_board(network)
    run(*card.command("write", "--wait", "an old record"))
    card.shorten_listening()
    card.stop()
    card.start()
    run(*card.command("write", "--wait", "a new record"))
    kill(card.process)
    card.make_unreadable(JOURNAL)
    card.start()
    assert "old record" in wait("the node", 30, lambda: json.dumps(card.do("/v1/records")))
    assert "newest writes" in wait("the reason", 30, lambda: card.reasons().get("file_damaged"))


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


@pytest.mark.parametrize("harm", ["record", "count"])
def test_node_that_was_killed_works_while_its_database_is_checked(network, harm):
    card = lone_board(network)
    text = "an old record that the card forgets"
    run(*card.command("write", "--wait", text))
    card.stop()
    card.start()

    def count_in_log(words: str) -> int:
        return (network.directory / "card.log").read_text().count(words)

    def kill_when_started() -> None:
        mark = card.directory / "api.sock.mark"
        wait("the start", 30, lambda: json.loads(mark.read_text())["early_deaths"] == 0, pause=0.2)
        kill(card.process)

    kill_when_started()
    card.start()
    run(*card.command("write", "--wait", "it goes on"))
    kill_when_started()
    assert count_in_log("checked, and intact") == 1

    data = bytearray((card.directory / DATABASE).read_bytes())
    if harm == "record":
        data = data.replace(text.encode(), text.upper().encode())
    else:
        # LMDB's two meta pages count the rows. Only the whole check can tell that they are wrong.
        for page in range(2):
            data[page * mmap.PAGESIZE + 32 + 11 * struct.calcsize("P") + 2] ^= 1
    (card.directory / DATABASE).write_bytes(data)
    card.start()
    assert card.ways() == ["fetch_chain", "retry", "new_network"]
    assert ("bodies, height" if harm == "record" else "by the metadata") in card.trouble()["details"]
    if harm == "count":
        assert count_in_log("stopping: the next start has to check") == 1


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
    assert card.ways() == ["retry", "sign_alone", *["listen"] * (SIGN_STATE in lost), "new_network"]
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
    assert "settings are lost" in card.reasons()["file_damaged"], "from the first answer on"
    card.wait_for_health()
    assert card.do("/v1/settings")["contact"] == contact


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


def test_emptied_setting_of_the_page_closes_nothing_and_cannot_be_kept_there(network):
    card = lone_board(network)
    card.stop()
    config, drop_in = card.directory / "hypernode.toml", card.directory / "conf.d/page.toml"
    line = re.search(r"^http = .*\n", config.read_text(), re.MULTILINE)[0]
    config.write_text("local_page = 16970\n" + config.read_text().replace(line, ""))
    drop_in.parent.mkdir()
    for text in (line, ""):
        drop_in.write_text(text)
        card.start()
        card.wait_for_health()
        if text:
            card.stop()

    assert "http" in card.reasons()["configuration_cut"]
    card.do("/v1/node", {"action": "restart"})
    assert card.ways() == ["last_good", "retry"]
    card.do("/rescue", {"way": "last_good"})
    card.wait_for_health()
    assert drop_in.read_text() == line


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
    card, programs = lone_board(network), [released_program(), network.program]
    key = card.do("/v1/status")["public_key"]
    for program in programs:
        # A kill leaves the mark of a crash behind.
        kill(card.process)
        network.program = program
        card.start()
        card.wait_for_health()
        assert card.do("/v1/status")["public_key"] == key
