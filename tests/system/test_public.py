"""A public network as it is shipped: three servers read the PoW ledger, and strangers run boards in their homes.

    tests/system/run test_public.py -k by_the_page [--from-disk] [--pictures=DIRECTORY]

--size is the number of boards in `by_the_page`, and of all nodes in `memory`. `lib/public.py` has the stage.

The story `memory` allows a board 20 MiB among 40 nodes, and needs the optimised program.

Run one story at a time on a small machine. Nodes that get too little CPU miss their short slots and stop sealing, and
the test reports that as faults.
"""

import contextlib
import itertools
import re
import time
from pathlib import Path

import pytest
from lib import holder
from lib.boards import HTTP_PORT
from lib.coin import COLLATERAL, Registration
from lib.ntfy import Ntfy
from lib.phone import Phone, claim
from lib.public import Stage
from lib.waiting import wait, wait_until

MEMORY_MAX_MIB = 20


@pytest.fixture
def open_phone(pytestconfig):
    return lambda board: Phone(board, pytestconfig.getoption("pictures"), pytestconfig.getoption("from_disk"))


def log_in(phone):
    phone.order("open", re.search(r"http://\S+#token=\S+", phone.board.say("page"))[0])
    phone.sees("#health")
    phone.tap("nav a[href='#/network']")
    phone.sees("#ledger")
    return phone


def test_holder_is_paid_by_the_page_alone(network, size, open_phone):
    with Stage(network) as stage:
        stage.launch(boards=(size or 9) - 1)
        coin, board = stage.coin, stage.add_empty_board("newcomer")
        owner = coin.address(board.name)
        board.start_empty()
        phone, began = open_phone(board), time.time()
        claim(phone)
        holder.join_by_page(phone, stage.line)
        board.start_watch()
        stage.note_running(board)

        phone.tap("[data-need=alerts] a")
        phone.type("#contact input", Ntfy.contact(board.name))
        phone.tap("#contact button")
        phone.sees("#alerts", "Alerts go to")
        holder.look(phone, "alerts")
        phone.tap("nav a[href='#/home']")

        # The holder has bought exactly the collateral, and overlooks the warning about the fee.
        coin.fund(board.name, COLLATERAL)
        phone.type("#addresses [name=owner]", owner[:-1])
        phone.tap("#addresses button")
        phone.sees("#addresses [role=alert]")
        holder.enter_owner(phone, owner)
        height = coin.send(board.name, *holder.copy_transaction(phone, "no_collateral"))
        stage.note_refused(board, "no_collateral")
        phone.sees("#health.bad", f"block {height} was refused")
        holder.look(phone, "refused")
        stage.alerts.expect("refused", board)
        stage.settle("after a refusal")

        coin.fund(board.name, 1)
        operation, data = holder.copy_transaction(phone)
        assert data == f"0.0.0.0:0:{stage.facts[board].address}"
        stage.facts[board].registers_ip = False
        stage.note_registered(board, Registration(owner, owner, coin.send(board.name, operation, data)))
        # Turns are drawn. One of twelve gets none in 50 rounds less than once in a million times.
        holder.see_first_block(phone, network.rounds(55))
        stage.figure(f"from an empty board to a block: {time.time() - began:.0f} s and {phone.taps} taps")
        stage.settle("after the first block")
        assert any(it[stage.facts[board].address] for it in stage.read_chain(stage.round_at(time.time())).values())
        assert stage.payout()[owner] > 0
        phone.sees("#registered", owner)
        phone.tap("nav a[href='#/network']")
        phone.sees("#trust", "2 of the 3")
        holder.look(phone, "earning", may_be_well=True)


def test_list_follows_the_ledger_with_one_reader_dead_or_lying(network):
    with Stage(network) as stage:
        stage.launch()
        reader, sellers, impostor = stage.servers[2], iter(stage.holders[:3]), stage.add_holder("impostor")

        def join_and_sell(name, when):
            board = stage.add_holder(name)
            with stage.on_time(f"joining and selling {when}"):
                stage.register(board)
                stage.sell(next(sellers))
                stage.settle(when, rounds=12)

        join_and_sell("first", "with three readers")
        stage.fork(reader, impostor)
        join_and_sell("second", "with a lying reader")
        stage.end_fork(reader)
        stage.settle("after the fork")
        stage.payout()
        stage.cut_power(reader)
        join_and_sell("third", "with a dead reader")
        stage.alerts.expect("ended", *stage.holders[:3])
        stage.payout()


def test_all_say_that_the_list_is_stuck_with_two_readers_dead(network, open_phone):
    with Stage(network) as stage:
        stage.launch()
        waiting, phone = stage.add_absent_holder("waiting"), log_in(open_phone(stage.holders[1]))
        stage.cut_power(*stage.servers[1:])
        stage.settle("with two readers dead", rounds=12)
        phone.sees("#ledger", "stuck")
        holder.look(phone, "stuck")
        # The stage learns of this registration later, since it must not count yet.
        registration = stage.coin.register(waiting.name, stage.data(waiting))
        sealed = stage.sealed_round()
        wait("seals to go on", network.rounds(8), lambda: stage.sealed_round() >= sealed + 4)
        stage.settle("while a registration waits")
        stage.alerts.expect("stuck", stage.servers[0], seconds=300)
        stage.restore_power(*stage.servers[1:])
        stage.note_registered(waiting, registration)
        stage.settle("with the readers back", rounds=12)
        phone.sees("#ledger", "up to date")
        stage.alerts.expect("stuck", stage.servers[0], seconds=300)
        assert registration.reward not in stage.payout()


def test_one_restart_helps_when_five_of_twelve_vanish(network, open_phone):
    with Stage(network) as stage:
        stage.launch()
        gone, phone = stage.holders[4:], log_in(open_phone(stage.holders[1]))
        stage.payout()
        stage.cut_power(*gone)
        stage.settle("at the standstill", rounds=12)
        phone.sees("#quorum", "standing still")
        holder.look(phone, "standstill")
        stalled, before = stage.sealed_round(), stage.read_chain(stage.round_at(time.time()) - 2)

        restarted = stage.restart()
        for board in stage.running():
            wait(f"a seal at {board}", network.rounds(6), lambda it=board: stage.sealed_round(it) > restarted)
        first = next(it["round"] for it in stage.seals(restarted) if it["certificate"])
        stage.figure(f"the last seal was of round {stalled}, the restart in {restarted}, and the next seal of {first}")
        assert first <= restarted + 3
        assert stage.read_chain(max(before)) == before and max(before) > stalled
        stage.settle("after the restart")
        stage.payout()

        newcomer = stage.add_holder("newcomer")
        stage.register(newcomer)
        stage.restore_power(gone[0])
        stage.settle("with a newcomer, and one that is back", rounds=12)
        assert stage.facts[newcomer].registration.reward in stage.payout()


def test_holder_who_seals_on_behind_a_cut_comes_back_with_one_tap(network, open_phone):
    stage = Stage(network)
    with contextlib.closing(stage.coin):
        # One holder has three boards, and 9 of a weight of 13.
        stage.found()
        near = [*stage.servers, stage.add_holder("small")]
        far = [stage.add_holder(f"large{number}", is_open=True) for number in (1, 2, 3)]
        for board, weight in zip([near[-1], *far], [1, 3, 3, 3], strict=True):
            stage.register(board, weight)
        wait("seven voters", network.rounds(12), lambda: len(stage.voters()) == 7)
        # Newcomers need some rounds until they have turns, and have found each other.
        admitted = stage.sealed_round()
        wait("their turns", network.rounds(6), lambda: stage.sealed_round() >= admitted + 4)
        stage.payout()

        for board in far:
            board.cut_off_from(*near)
        cut_in = stage.round_at(time.time())
        wait("seals behind the cut", network.rounds(10), lambda: stage.sealed_round(far[0]) >= cut_in + 3)
        assert stage.sealed_round() <= cut_in
        restarted = stage.restart("--force")
        wait("a seal after the restart", network.rounds(6), lambda: stage.sealed_round() > restarted)
        stage.payout()

        def has_alert(board):
            return any(it.owner == board.name and "etch the chain again" in it.text for it in network.ntfy.messages)

        for board in far:
            board.reconnect()
        reconnected = time.time()
        for board in far:
            wait(f"the alert of {board}", network.rounds(12), lambda it=board: has_alert(it))
        stage.figure(f"all three boards have alerted {time.time() - reconnected:.0f} s after the cut")
        assert not any(has_alert(it) for it in near)
        undone = ["rewards", "--from", "0", "--amount", "1000", "--payout", network.directory / "undone"]
        assert "has halted" in far[0].say(*undone)

        for board in far:
            phone = log_in(open_phone(board))
            phone.sees("#health", "gone on without this board")
            phone.sees("#health button", "Fetch the chain again")
            # The board may have sealed on after the restart, so only a still newer seal shows that the tap arrived.
            newest = max(restarted, stage.sealed_round(board))
            phone.tap("#health button")
            tapped = stage.round_at(time.time())
            wait(f"the chain of {board}", network.rounds(6), lambda it=board, old=newest: stage.sealed_round(it) > old)
            phone.browser.terminate()
        wait("all votes", network.rounds(16), lambda: len(stage.voters()) == 7)
        back = stage.sealed_round()
        stage.figure(f"they vote again {back - tapped} rounds after the last tap")

        # From now on each seal needs their votes.
        wait("five more seals", network.rounds(7), lambda: stage.sealed_round() >= back + 5)
        rounds = [it["round"] for it in stage.seals(restarted + 1)]
        assert max(later - earlier for earlier, later in itertools.pairwise(rounds)) <= 2, rounds
        assert {stage.facts[it].registration.reward for it in far} <= set(stage.payout())
        period = ["rewards", "--from", "0", "--to", str(stage.paid_until)]
        assert all(it.ask(*period)["rewards"] == near[0].ask(*period)["rewards"] for it in far)
        assert not stage.faults
        print(*stage.figures, sep="\n")


def test_pasted_line_keeps_the_key_unless_a_new_one_is_asked_for(network, open_phone):
    with Stage(network) as stage:
        stage.found()
        board = stage.add_holder("holder")
        phone, key = log_in(open_phone(board)), board.get("/v1/status")["public_key"]
        lost = board.ask("network", "show")["restart_keys"][0]
        stage.file.write_text(stage.file.read_text().replace(lost, "ab" * 32))
        line = board.ask("network", "line", stage.file)["line"]

        def paste(card, button):
            phone.order("open", f"http://{board.ip}:{HTTP_PORT}/#/settings/{card}")
            phone.type("#invitation", line)
            phone.sees("#send", "Use this line")
            phone.tap("#send")
            phone.sees(".confirm .danger", button)
            phone.look("new-line")
            phone.tap(".confirm .danger")

        paste("line", "trust this line")
        wait("the new keys", 60, lambda: "ab" * 32 in board.ask("network", "trust")["list"]["restart_keys"])
        assert board.get("/v1/status")["public_key"] == key
        paste("start-over/new-key", "start over")
        wait("a new key", 90, lambda: board.get("/v1/status")["public_key"] != key)


def test_power_cuts_alert_only_owners_and_followers(network, open_phone):
    with Stage(network) as stage:
        # With two of twelve gone, all would rightly be warned that a standstill is near.
        stage.launch(boards=10)
        follower, cut, absent = stage.holders[1], stage.holders[3:5], stage.add_absent_holder("absent")
        stage.register(absent, weight=2)
        stage.settle("with a member that was never seen")
        phone = log_in(open_phone(follower))
        phone.tap("nav a[href='#/members']")
        [row] = phone.sees(f"[data-address='{stage.facts[absent].address}']", "never seen")
        assert "%" not in row
        holder.look(phone, "members")
        phone.type("[name=search]", stage.facts[cut[0]].registration.owner[:12].upper())
        phone.sees("#found", "1 member.")
        phone.tap("#directory li button")
        phone.sees("#directory [aria-pressed=true]")
        stage.alerts.following.add((follower, cut[0]))
        for board in cut:
            wait(f"watchers for {board}", 120, lambda it=board: it.ask("status")["alerts"]["watchers"])

        stage.cut_power(*cut)
        stage.alerts.expect("off", *cut)
        stage.alerts.expect("followed", follower)
        stage.settle("during the power cuts")
        phone.sees("#directory li", "away")
        # A second watcher would write a minute after the first.
        wait_until(time.time() + 70)
        stage.restore_power(*cut)
        stage.alerts.expect("off", *cut)
        stage.alerts.expect("followed", follower)
        stage.settle("after the power cuts")
        week = cut[0].get("/v1/masternode")["shares"]["week"]
        heard = [stage.facts[cut[0]].address in it for it in stage.read_chain(week["to"]).values()]
        # It may have been a member for some of the rounds before it was first heard.
        assert 0 < heard[heard.index(True) :].count(False) <= week["missed_rounds"] <= heard.count(False), week
        stage.payout()


def test_memory_of_a_board_among_forty(network, size):
    """Counts all that is resident, with the program's code. So it needs the optimised program."""
    with Stage(network) as stage:
        stage.launch(boards=(size or 40) - len(stage.servers))
        sealed = stage.sealed_round()
        wait("ten more rounds", network.rounds(15), lambda: stage.sealed_round() >= sealed + 10, pause=5)
        stage.settle("after ten rounds")
        texts = [Path(f"/proc/{it.node.pid}/status").read_text() for it in stage.holders]
        most = {
            key: max(int(re.search(rf"{key}:\s*(\d+)", it)[1]) for it in texts) / 1024 for key in ("VmRSS", "RssAnon")
        }
        stage.figure(f"the largest board: {most['VmRSS']:.1f} MiB resident, {most['RssAnon']:.1f} MiB anonymous")
        assert most["VmRSS"] <= MEMORY_MAX_MIB


def test_watcher_calls_the_board_by_its_name(network):
    stage = Stage(network)
    stage.found()
    stage.register(board := stage.add_holder("board"))
    board.ask("watch", "--board-name", "Attic 2")

    # A board tells a watcher its name some seconds after it has chosen that watcher.
    def knows_name(server):
        file = server.directory / "data/watched.json"
        return file.exists() and "Attic 2" in file.read_text()

    wait("the watchers to learn the name", network.rounds(18), lambda: all(map(knows_name, stage.servers)))

    # Without its own sender, only a watcher can write.
    board.watch.terminate()
    board.run("watch", "--test")
    wait("the test", 120, lambda: any("asked for on Attic 2." in it.text for it in network.ntfy.messages))
    stage.coin.close()
