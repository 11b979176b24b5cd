"""Two contacts, time zones and shared phones: each phone hears of each event once, in its owner's time."""

import re
import time
from collections import Counter
from datetime import datetime
from zoneinfo import ZoneInfo

from lib import messages
from lib.homes import Homes
from lib.ntfy import IP, NAME
from lib.services import REFUSES
from lib.waiting import wait, wait_until

# An owner's own board has decided by then whether to report an outage too.
QUIET_SECONDS = 100


def names_time(message, moment, zone):
    near = (datetime.fromtimestamp(moment + it, ZoneInfo(zone)) for it in (-30, 0, 30))
    return any(f"{it:%H:%M}" in message.text for it in near)


def test_watcher_writes_once_to_both_contacts_in_their_owners_zone(network):
    homes = Homes(network, 2)
    anna, ben = homes.boards
    # Anna looks after Ben's board, so her phone is a contact of both. Her tablet is only her own.
    ben.settings |= {"second_contact": anna.contact, "time_zone": "Asia/Kolkata"}
    homes.gather()
    anna.ask("watch", "--second-contact", homes.third_parties.add_phone("tablet"), "--time-zone", "america/new_york")
    assert "is no time zone" in anna.say("watch", "--time-zone", "Berlin")
    assert "configuration sets" in ben.say("watch", "--second-contact", "")
    wait("anna to keep ben's zone", 120, lambda: list(anna.directory.rglob("watched.json")))
    began = time.time()

    def phone(owner):
        return [it for it in homes.third_parties.messages if it.owner == owner and it.at >= began]

    ben.cut_power()
    wait("the alarms", 180, lambda: phone("anna") and phone("ben") and phone("tablet"))
    # A restart of the watcher repeats nothing.
    anna.stop()
    anna.start()
    ben.restore_power()
    wait("the all-clear", 120, lambda: len(phone("ben")) > 1)
    wait_until(time.time() + QUIET_SECONDS)
    for owner, who, zone in (
        ("ben", "your board", "Asia/Kolkata"),
        ("anna", "your board", "Asia/Kolkata"),
        ("tablet", "a member", "America/New_York"),
    ):
        got = phone(owner)
        assert list(map(messages.classify, got)) == [(f"{who} is away", "ben"), (f"{who} is back", "ben")], got
        assert all(names_time(it, began, zone) for it in got) and messages.cause(got[1]) == "power", got
        assert len({re.search(r"\d\d:\d\d", it.text)[0] for it in got}) == 1, got


def test_failing_contact_neither_blocks_nor_repeats_the_other(network):
    homes = Homes(network, 1)
    working, homes.founder.contact = homes.founder.contact, network.ntfy.contact("anna")
    (anna,) = homes.gather()
    anna.ask("watch", "--second-contact", working)
    del network.name_server.names[NAME]
    service = homes.services.add(anna, "cloud")
    incident = homes.services.fail(service, REFUSES)
    wait("the alarm", 120, lambda: homes.phone(anna))
    homes.services.restore(incident)
    wait("the all-clear", 120, lambda: len(homes.phone(anna)) > 1)
    wait("status to say why", 30, lambda: "cannot be resolved" in anna.say("status"))
    anna.stop()
    network.name_server.names[NAME] = [IP]
    anna.start()
    wait("the copies", 60, lambda: len(network.ntfy.messages) > 1)
    assert "--mute 0s" in anna.say("watch", "--mute", "off")
    assert "warning: your own board has sent it" in anna.say("watch", "--test")
    wait("the test", 30, lambda: len(network.ntfy.messages) > 2 and len(homes.phone(anna)) > 2)
    for texts in homes.phone(anna), [it.text for it in network.ntfy.messages]:
        assert [re.search("is down|up again|a test", it)[0] for it in texts] == ["is down", "up again", "a test"]


def test_two_boards_that_fail_together_are_told_once_each(network):
    homes = Homes(network, 3)
    anna, *dark = homes.gather()
    wait("watchers", 120, lambda: all("anna" in it.get("/v1/watch")["watchers"] for it in dark))
    began = time.time()
    for board in dark:
        board.cut_power()
    wait("the alarms", 180, lambda: [len(homes.phone(it, began)) for it in homes.boards] == [2, 1, 1])
    for board in dark:
        board.restore_power()
    wait("the all-clears", 180, lambda: all(len(homes.phone(it, began)) > 1 for it in dark))
    wait_until(time.time() + QUIET_SECONDS)
    got = [(it.owner, *messages.classify(it)) for it in homes.third_parties.messages if it.at >= began]
    assert Counter(got) == {
        (owner.name, f"{who} is {state}", board.name): 1
        for board in dark
        for owner, who in ((board, "your board"), (anna, "a member"))
        for state in ("away", "back")
    }


def test_short_power_cut_is_told_afterwards_to_its_owner_alone(network):
    homes = Homes(network, 2)
    _, ben = homes.gather()
    wait("a watcher", 120, lambda: ben.get("/v1/watch")["watchers"])
    began = time.time()
    ben.cut_power()
    # By then Anna's node calls Ben away, and only her sender holds the alarms back.
    wait_until(began + 100)
    ben.restore_power()
    wait_until(time.time() + QUIET_SECONDS)
    (message,) = (it for it in homes.third_parties.messages if it.at >= began)
    assert (message.owner, *messages.classify(message)) == ("ben", "your board was away", "ben")
