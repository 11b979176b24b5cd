"""A board's card dies, and its owner has only the page and the backup file.

    tests/system/run test_dead_card.py -s [--defaults] [--pictures=DIRECTORY]

Only the founder's port is open. The story of two homes uses a browser, and the others send the page's requests.
"""

import json
import shutil
import time

from lib.boards import open_first_claim
from lib.commands import run
from lib.homes import Homes
from lib.namespaces import PORT
from lib.phone import Phone, claim
from lib.services import REFUSES, monitors
from lib.visitor import Visitor
from lib.waiting import wait, wait_until
from test_holder import Coin

# From the first start of the new card.
ALARM_WITHIN_SECONDS = 600


class Owner(Visitor):
    """Claims an empty board."""

    def __init__(self, homes, board, password=None):
        super().__init__(board)
        self.homes, self.password = homes, password or f"the password of {board}"
        board.start_empty()
        self.token = self.do("/claim", {"password": self.password})["token"]

    def do(self, path, body=None):
        answer = self.ask(path, body)
        assert "error" not in answer, answer
        return answer

    def set_up(self, path, wish):
        self.do(path, wish)
        self.wait_for_node()
        self.board.start_watch()
        return self

    def add_monitor(self, label):
        service = self.homes.services.start(self.board, label, 60)
        order = {"name": service.name, "target": service.url, "headers": ["X-Token: secret"]}
        wait("a monitor", self.board.network.rounds(8), lambda: self.do("/v1/monitors", order))
        return service

    def back_up(self):
        return {"file": self.do("/v1/backup", {"password": self.password})["file"], "password": self.password}

    def waits_at(self, stage, answered, missing=()):
        def is_there():
            shown = self.do("/v1/restore")
            assert [shown["stage"], sorted(shown["answered"]), shown["missing"]] == [stage, answered, [*missing]]
            return True

        wait(stage, 240, is_there)


def found(homes):
    wish = {"network": "village", "name": "anna", "contact": homes.founder.contact, "mailbox": True}
    return Owner(homes, homes.founder).set_up("/setup", wish)


def join(homes, *boards):
    founder, owners = homes.founder, []
    for board in boards:
        line = founder.invite("--address", founder.public_address)
        wish = {"join": line, "name": board.name, "contact": board.contact, "mailbox": True}
        owners.append(Owner(homes, board).set_up("/setup", wish))
    founder.admit(*boards)
    for board in boards:
        write(board, rounds=14)
    if len(boards) == 3:
        wait("four votes", homes.network.rounds(8), lambda: all(it["votes"] for it in founder.members().values()))
    return owners


def write(board, rounds=8):
    seconds = board.network.rounds(rounds) + 60
    wait(f"a final write of {board}", seconds, lambda: board.ask("write", "--wait", "rain"), pause=3)


def swap_card(board):
    board.network.log(f"the card of {board} dies")
    [cable] = json.loads(board.execute("ip", "-json", "link", "show", "eth0").stdout)
    board.cut_power()
    shutil.rmtree(board.directory)
    board._plug_in()
    # It is the same board, and the phone remembers its hardware address.
    board.machine.sh(f"ip link set eth0 address {cable['address']}")
    return time.time()


def restore(homes, board, backup, way):
    return Owner(homes, board).set_up("/setup/restore", backup | {"way": way})


def expect_alarm(homes, board, service, since):
    """The monitor has a secret header. So only this board can probe it, and only with what the file has brought."""

    def left():
        return since + ALARM_WITHIN_SECONDS - time.time()

    def is_up():
        seen.append(monitors(board).get(service.name, {}))
        return seen[-1].get("state") == "up"

    seen = []
    wait("a probe", left(), is_up, pause=2)
    assert "has lost" not in str(seen)
    homes.services.fail(service, REFUSES)
    wait("an alarm", left(), lambda: any(service.name in it and REFUSES in it for it in homes.phone(board, since)))
    homes.log(f"{service.name} alarms {time.time() - since:.0f} s after the new card's start")


def expect_silence(board):
    """Ordinary listening would have ended after three rounds."""
    before = board.get("/v1/status")["seal"]["index"]
    wait_until(time.time() + 4 * board.network.round_seconds)
    status = board.get("/v1/status")
    assert not status["sign_state"]["proven"] and status["seal"]["index"] == before, status
    assert "restoring" in [it["code"] for it in status["reasons"]] and status["health"] != "healthy"


def newest_seal(board):
    index = board.get("/v1/status")["seal"]["index"]
    return index, board.get(f"/v1/seals/{index}")["id"]


def expect_one_history(boards, old_seal, since):
    """All go on from the seal of the old card, and nobody has seen two signatures for one position."""
    for board in boards:
        write(board)
    boards[0].network.log(f"all write again {time.time() - since:.0f} s after the new card's start")
    index, identity = old_seal
    for board in boards:
        status = board.get("/v1/status")
        assert status["evidence_count"] == status["refused_signature"] == 0 and status["health"] != "halted", status
        assert board.get(f"/v1/seals/{index}")["id"] == identity
        pending = board.directory / "data/restore.json"
        wait("the end of the restore", board.network.rounds(2), lambda it=pending: not it.exists())


def test_lone_founder_gets_a_new_network(network):
    homes = Homes(network, 1)
    anna, owner = homes.founder, found(homes)
    cloud = owner.add_monitor("cloud")
    assert owner.refusal("/v1/backup", {"password": "a guess"}) == "wrong_password"
    owner.back_up()
    job = owner.do("/v1/monitors", {"name": "nightly", "kind": "job", "every_seconds": 86400})
    assert owner.do("/v1/backup")["outdated"] == ["monitors"]
    backup, old_key = owner.back_up(), anna.members()["anna"]["address"]
    assert owner.do("/v1/backup")["outdated"] == []

    began, file = swap_card(anna), backup["file"]
    owner = Owner(homes, anna)
    assert Visitor(anna).refusal("/setup/restore", backup) == "no_token"
    for change, code in [
        ({"password": "a guess"}, "wrong_backup_password"),
        ({"file": file[: len(file) // 2]}, "damaged_backup"),
        ({"file": file[:200] + file[200:].replace("0", "1", 1)}, "damaged_backup"),
        ({"file": "a shopping list"}, "no_backup"),
    ]:
        assert owner.refusal("/setup/restore", backup | change | {"way": "new_network"}) == code
    owner.set_up("/setup/restore", backup | {"way": "new_network"})
    expect_alarm(homes, anna, cloud, began)
    assert anna.fetch(job["ping_path"])[0] == 200
    assert anna.members()["anna"]["address"] != old_key


def test_founder_of_two_needs_only_a_phone(network, pytestconfig):
    homes = Homes(network, 2)
    (anna, ben), owner = homes.boards, found(homes)
    cloud = owner.add_monitor("cloud")
    phone = Phone(anna, pytestconfig.getoption("pictures"), pytestconfig.getoption("from_disk"))
    phone.order("downloadTo", str(network.directory))
    claim(phone)
    phone.tap("[data-step=backup] a")
    phone.type("#backup [name=password]", owner.password)
    phone.tap("#backup .primary")
    phone.sees("#backup .good", "up to date")
    phone.look("backup")
    [file] = wait("the download", 30, lambda: list(network.directory.glob("anna-*.hnbackup")))
    join(homes, ben)
    phone.tap("nav a[href='#/home']")
    phone.sees("[data-need=backup]", "the members changed")
    phone.order("open", "about:blank")

    seal, began = newest_seal(ben), swap_card(anna)
    anna.start_empty()
    claim(phone)
    phone.sees("#choice")
    phone.look("setup")
    phone.tap("[value=restore]")
    phone.order("choose", "#choose-file", str(file))
    phone.type("#backup-password", "a guess")
    phone.tap("#send")
    phone.sees("#restore [role=alert]", "not its password")
    phone.type("#backup-password", owner.password)
    phone.tap("#send")
    phone.sees("#backup-summary", "1 monitor")
    phone.tap("[value=same_key]")
    phone.look("restore")
    phone.tap("#send")
    phone.sees("nav.tabs", seconds=120)
    anna.start_watch()
    phone.sees("#restoring", "has heard from ben", seconds=240)
    phone.look("restoring")
    phone.tap("#all-here")
    expect_alarm(homes, anna, cloud, began)
    expect_one_history(homes.boards, seal, began)


def test_founder_of_four_has_a_backup_from_before_the_others_joined(network):
    homes = Homes(network, 4)
    (anna, *friends), owner = homes.boards, found(homes)
    cloud, removed = owner.add_monitor("cloud"), owner.add_monitor("removed")
    backup = owner.back_up()
    owner.do("/v1/monitors", {"name": removed.name, "action": "remove"})
    join(homes, *friends)
    seal, began = newest_seal(friends[0]), swap_card(anna)
    restore(homes, anna, backup, "same_key")
    expect_alarm(homes, anna, cloud, began)
    expect_one_history(homes.boards, seal, began)
    assert list(monitors(anna)) == [cloud.name]


def test_founder_signs_nothing_while_a_member_may_know_more(network):
    homes = Homes(network, 3)
    (anna, ben, cleo), owner = homes.boards, found(homes)
    write(anna)
    backup = owner.back_up()
    join(homes, ben)
    ben.cut_power()
    join(homes, cleo)
    seal, began = newest_seal(cleo), swap_card(anna)
    cleo.cut_power()
    owner = restore(homes, anna, backup, "same_key")
    assert owner.refusal("/v1/restore", {"gone": []}) == "not_asked"
    expect_silence(anna)
    # ben has never heard of cleo.
    ben.restore_power()
    owner.waits_at("unconfirmed", ["ben"])
    expect_silence(anna)
    ben.cut_power()
    anna.cut_power()
    anna.restore_power()
    cleo.restore_power()
    owner.waits_at("members_missing", ["cleo"], ["ben"])
    assert owner.refusal("/v1/restore", {"gone": []}) == "not_asked"
    expect_silence(anna)
    owner.do("/v1/restore", {"gone": ["ben"]})
    expect_one_history([anna, cleo], seal, began)
    assert not [it for it in homes.phone(anna, began) if "slot" in it]


def test_friend_survives_a_dead_card_and_then_a_theft(network):
    homes = Homes(network, 2)
    anna, ben = homes.boards
    found(homes)
    [owner] = join(homes, ben)
    cloud, shop = owner.add_monitor("cloud"), owner.add_monitor("shop")
    backup = owner.back_up()
    old = wait("a cold key", network.rounds(4), lambda: (it := anna.members()["ben"])["cold_key"] and it)
    seal, began = newest_seal(anna), swap_card(ben)
    owner = Owner(homes, ben, "another password").set_up("/setup/restore", backup | {"way": "same_key"})
    expect_alarm(homes, ben, cloud, began)
    expect_one_history(homes.boards, seal, began)

    password = {"password": owner.password}
    assert owner.refusal("/v1/backup", password) == "earlier_password"
    backup = password | {"file": owner.do("/v1/backup", password | {"earlier_password": backup["password"]})["file"]}
    later = homes.services.add(ben, "later")
    write(ben)
    ben.stop()
    stolen = swap_card(ben)
    wait_until(stolen + 30)
    seal, began = newest_seal(anna), time.time()
    owner = restore(homes, ben, backup, "cold_key")
    # While the board fetches blocks, that reason comes first.
    assert next(it["code"] for it in owner.do("/v1/status")["reasons"] if it["code"] != "syncing") == "restoring"
    expect_alarm(homes, ben, shop, began)
    expect_one_history(homes.boards, seal, began)
    assert anna.members()["ben"]["address"] != old["address"]
    assert set(monitors(anna)) == {cloud.name, shop.name, later.name}
    outages = anna.get("/v1/outages?member=ben")["outages"]
    assert any(abs(it["from"] / 1000 - stolen) < 20 for it in outages), outages


def test_holder_needs_no_answer_from_an_absent_stranger(network):
    coin = Coin(network, 7)
    *others, holder, _absent = coin.founders
    for node in (*others, holder):
        node.start()
    password = {"password": "correct horse"}

    def post(path, body, token=None):
        login = ["--oauth2-bearer", token] if token else []
        return json.loads(run("curl", "-sf", *login, "--json", json.dumps(body), f"http://{holder.http}{path}"))

    def has_voted(after):
        state = holder.request("/v1/status")["sign_state"]
        return state["proven"] and state["vote"] and state["vote"]["index"] > after

    wait("a vote", 120, lambda: has_voted(2))
    (holder.directory / "data/login.json").write_text('{"claim_ms_left": 3600000}')
    file = post("/v1/backup", password, post("/claim", password)["token"])["file"]
    holder.kill()
    shutil.rmtree(holder.directory)
    open_first_claim(holder.directory)
    words = ["setup", "--dir", holder.directory, "--http", holder.http, "--listen", f"{holder.ip}:{PORT}"]
    network.spawn_here("new-card", "env", "HYPERNODE_PORT_MAPPING=off", network.program, *words)
    token = wait("the page", 60, lambda: post("/claim", password))["token"]
    post("/setup/restore", password | {"file": file, "way": "same_key"}, token)
    wait("the end of the wait", 180, lambda: has_voted(0))
    index = others[0].status()["seal"]["index"]
    wait("a new vote", 120, lambda: has_voted(index + 1))
    assert [it.status()["evidence_count"] for it in others] == [0] * len(others)


def test_founder_returns_to_a_friend_that_has_pruned(network):
    homes = Homes(network, 2)
    (anna, ben), owner = homes.boards, found(homes)
    cloud, backup = owner.add_monitor("cloud"), owner.back_up()
    ben.settings = {"keep": "1min"}
    ben.write_settings()
    join(homes, ben)
    # An idle network seals no rounds, and so prunes nothing.
    wait("pruning", network.rounds(30), lambda: write(ben) or ben.get("/v1/status")["kept"]["first_height"], pause=8)
    began = swap_card(anna)
    owner = restore(homes, anna, backup, "same_key")
    owner.waits_at("unconfirmed", ["ben"])
    seal = newest_seal(ben)
    owner.do("/v1/restore", {"gone": []})
    expect_one_history(homes.boards, seal, began)
    expect_alarm(homes, anna, cloud, began)
