"""One to four homes lose power, line or address. Each phone must get exactly the messages that are listed here.

    tests/system/run test_homes.py --defaults -k 'dead_line and 2-ben'    one story
    .ci/full alerts                                                       all of them, side by side

Only Anna's port is open. SINCE and SPAN stand for the true times. `lib/home_story.py` says what else must hold.

The phones subscribe to a real ntfy server, so the test needs `micromamba`, or `ntfy` on the path. Unlike a real
Raspberry Pi, a board knows the time at once after a power cut, and has lost no unsynced write.
"""

import contextlib
import json
import time

import pytest
from lib.home_story import AFTERMATH_SECONDS, Story
from lib.homes import NAMES
from lib.records import Api
from lib.waiting import wait

MAY_BE_OFF = "has not answered SINCE. The power or the internet may be off there."


def test_lone_board_tells_of_its_power_cut(network):
    story = Story(network, 1)
    story.power_cut("anna")
    story.finish({"anna": ["The power was off SPAN. Your board anna is back."]})


def test_lone_board_tells_of_its_dead_line(network):
    story = Story(network, 1)
    story.dead_line("anna")
    story.finish({"anna": ["Your internet was down SPAN. Your board anna is back."]})


def texts_of_power_cut(name):
    own = [f"Your board {name} {MAY_BE_OFF}", f"Your board {name} is back. The power was off SPAN."]
    others = [f"{name}'s board {MAY_BE_OFF}", f"{name}'s board is back. The power was off there SPAN."]
    return dict.fromkeys(NAMES, others) | {name: own}


@pytest.mark.parametrize("count", [2, 3, 4])
def test_power_cut_is_told_once(network, count):
    story = Story(network, count)
    story.power_cut("anna")
    story.finish(texts_of_power_cut("anna"))


@pytest.mark.parametrize(("count", "name"), [(2, "anna"), (2, "ben"), (4, "cleo")])
def test_dead_line_is_told_once(network, count, name):
    story = Story(network, count)
    story.dead_line(name)
    own = [f"Your board {name} {MAY_BE_OFF}", f"Your board {name} is back. Your internet was down SPAN."]
    others = [f"{name}'s board {MAY_BE_OFF}", f"{name}'s board is back. The internet was down there SPAN."]
    page = r"anna .* no outages .*ben .* 1 outage .* (line|internet) (was )?down" if name == "ben" else None
    story.finish(dict.fromkeys(NAMES, others) | {name: own}, in_browser=page)


@pytest.mark.parametrize("count", [1, 2, 4])
def test_new_address_at_the_open_port_alarms_nobody(network, count):
    story = Story(network, count, begins_idle=True)
    story.new_addresses(story.founder)
    story.finish({})


@pytest.mark.parametrize("count", [2, 4])
def test_new_addresses_everywhere_alarm_nobody(network, count):
    story = Story(network, count, begins_idle=True)
    story.new_addresses(*story.boards)
    story.finish({})


def test_name_from_dynamic_dns_needs_no_mailbox(network):
    story = Story(network, 2, by_name=True, mailbox="off")
    story.new_addresses(*story.boards)
    story.finish({})
    assert not [name for name in story.third_parties.packets() if name.startswith("stun.")]
    assert "/hn-" not in (network.directory / "ntfy.log").read_text()


def test_power_cut_just_after_a_new_address_is_told(network):
    story = Story(network, 2)
    story.new_addresses(story.founder)
    story.power_cut("ben")
    story.finish(texts_of_power_cut("ben"))


def expect_one_message_each(story, words, seconds):
    wait("the messages", seconds, lambda: all(story.phone(it, story.began) for it in story.boards), pause=3)
    time.sleep(AFTERMATH_SECONDS)
    for board in story.boards:
        texts = story.phone(board, story.began)
        assert [words in it for it in texts] == [True], texts


def test_lost_forwarding_is_told_once_and_as_no_outage(network):
    story = Story(network, 2)
    story.founder.router.lose_forwarding()
    expect_one_message_each(story, "power and internet work at both ends. Check the port forwarding", 300)


def test_start_over_is_told_once(network):
    story = Story(network, 2)
    order = {"action": "start_over", "wish": {"network": "second", "name": "ben"}}
    with contextlib.closing(Api(network, "ben")) as api:
        api.request("POST", "/v1/node", json.dumps(order), {"Content-Type": "application/json"})
        assert json.load(api.getresponse())["state"] == "working"
    expect_one_message_each(story, "and gave up its place in the network", 480)
