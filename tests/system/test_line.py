"""What a board finds out about its own line and power, if its owner has a contact and no monitor.

`test_homes.py` has the stories with monitors, and checks the messages.
"""

import json
import time

from lib.homes import Homes
from lib.views import states_on_page
from lib.waiting import wait, wait_until


def outages(board, since):
    listed = reversed(board.ask("outages")["outages"])
    return [(it["name"], it["cause"], it["verdict"]) for it in listed if not it["to"] or it["to"] / 1000 > since]


def expect_outages(board, since, expected, seconds=90):
    def are_listed():
        assert outages(board, since) == expected, board.say("outages")
        return True

    wait(f"the outages of {board}", seconds, are_listed, pause=2)


def overview(board):
    return json.loads(board.fetch("/overview")[1])


def test_lone_board_tells_a_power_cut_from_a_crash_and_a_reboot(network):
    homes = Homes(network, 1)
    [anna], since = homes.gather(), time.time()
    expected = []

    def expect(cause, verdict):
        expected.append(("anna", cause, verdict))
        expect_outages(anna, since, expected)

    anna.node.kill()
    anna.stop()
    anna.start()
    expect("off", "stopped")
    anna.stop()
    anna.cut_power()
    anna.restore_power()
    expect("stopped", "stopped")
    anna.cut_power()
    wait_until(time.time() + 20)
    anna.restore_power()
    expect("off", "power_off")
    wait("a test of the line", 30, lambda: anna.get("/v1/line")["state"] == "works")
    anna.machine.set_addresses()
    expect("cut_off", "line_down")
    assert anna.ask("status")["reasons"][0]["code"] == "line_down"
    anna.machine.set_addresses(anna.ip)
    wait("health", 60, lambda: anna.ask("status")["health"] == "healthy")
    network.log(anna.say("outages"))

    anna.stop()
    [folder] = anna.directory.glob("**/line")
    for file in folder.iterdir():
        file.write_bytes(b"\xff" * 5000)
    anna.start()
    assert anna.get("/v1/line")["verdicts"] == []
    assert (folder / "verdicts.json.damaged").exists()


def test_two_homes_agree_whose_line_was_dead(network):
    homes = Homes(network, 2)
    (anna, ben), since = homes.gather(), time.time()
    ben.cut_line()
    expect_outages(ben, since, [("ben", "cut_off", "line_down")])
    assert states_on_page(overview(anna))["ben"] == "unknown"
    expect_outages(anna, since, [("ben", "unknown", "unreachable")], 180)
    for board, code, states in [(anna, "members_unreachable", ["up", "away"]), (ben, "line_down", ["unknown", "up"])]:
        page = overview(board)
        assert (page["health"], page["reasons"][0]["code"]) == ("degraded", code)
        assert list(states_on_page(page).values()) == states
        assert "members gone" not in board.say("status")
    ben.restore_line()
    wait("a connection", 120, homes.are_connected)
    for board in (anna, ben):
        expect_outages(board, since, [("ben", "cut_off", "line_down")])
        assert board.ask("outages")["undecided"] == []
        network.log(board.say("outages"))


def test_power_cut_in_both_homes_is_dated_without_a_witness(network):
    homes = Homes(network, 2)
    boards, began = homes.gather(), time.time()
    for board in boards:
        board.cut_power()
    wait_until(began + 130)
    for board in boards:
        board.restore_power()
    expected = [(it.name, "off", "power_off") for it in boards]
    for board in boards:
        wait("both power cuts", 120, lambda it=board: sorted(outages(it, began)) == expected, pause=2)
        network.log(board.say("outages"))
        for outage in board.ask("outages")["outages"][:2]:
            assert outage["from_known"] and abs(outage["from"] / 1000 - began) <= 65, outage
