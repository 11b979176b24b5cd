"""From four empty boards to four voters, a monitor and a received alert, with nothing but phones.

    tests/system/run test_page_village.py -s [--defaults] [--pictures=DIRECTORY]

Each phone is a Chromium of 390 by 844 pixels in its owner's home. Only the founder's router has to be touched. The test
prints the taps and the minutes. A tap into a field counts, and the letters typed there do not.
"""

import time

from lib.ntfy import Ntfy
from lib.phone import Phone, claim
from lib.services import REFUSES, Services, statements
from lib.village import FOUNDER, FRIENDS, side_by_side
from lib.waiting import wait


def finish_setup(phone):
    phone.type("#name", phone.name)
    phone.look("setup")
    phone.tap("#send")
    phone.sees("nav.tabs", seconds=120)
    phone.board.start_watch()


def found(phone):
    claim(phone)
    phone.tap("[value=found]")
    phone.type("#network", "village")
    finish_setup(phone)
    phone.sees("#steps", "0 of 4 done")
    phone.look("alone")


def set_up_alerts(phone):
    phone.tap("[data-step=alerts] a")
    phone.type("#contact input", Ntfy.contact(phone.name))
    phone.tap("#contact button")
    phone.sees("#alerts", "Alerts go to")
    phone.tap("nav a[href='#/home']")
    phone.sees("[data-step=alerts].done")


def invite(phone, count):
    """A founder's board cannot know its public address, so its owner reads that off the router."""
    phone.tap("[data-step=friend] a")
    phone.tap("#invite form summary")
    phone.type("#invite [name=address]", phone.board.router.ip)
    lines = []
    for _ in range(count):
        phone.tap("#invite form button")
        lines.extend(wait("a new line", 60, lambda: set(phone.order("read", "textarea.line")) - set(lines)))
        phone.tap("textarea.line + div button")
    phone.look("invitation")
    phone.tap("nav a[href='#/home']")
    return lines


def join(phone, line):
    claim(phone)
    phone.type("#invitation", line)
    finish_setup(phone)
    phone.sees("#joining", f"Waiting for {FOUNDER}")
    phone.look("waiting")


def admit(phone, names):
    for name in names:
        phone.sees(f"#decisions [data-name={name}]", "asks to join")
    phone.look("requests")
    for name in names:
        phone.tap(f"#decisions [data-name={name}] .vote")
        phone.sees(f"#decisions [data-name={name}]", "Take my vote back")


def sees_four_voters(phone):
    def all_vote():
        homes = phone.order("read", "#members li[data-name]")
        assert len(homes) == 4 and not any("no vote" in it for it in homes), phone.order("read", "main")
        return True

    wait(f"four voters at {phone.name}", 120 + phone.board.network.rounds(12), all_vote)


def add_monitor(phone, service):
    phone.tap("[data-step=monitor] a")
    phone.type("[name=name]", service.name)
    phone.type("[name=target]", service.url)
    phone.tap("#monitor-form .primary")
    phone.sees(".verdict", "Up")
    phone.look("monitor")
    phone.tap("nav a[href='#/home']")
    phone.sees("#steps", "3 of 4 done")


def test_four_friends_need_only_their_phones(network, pytestconfig):
    boards, services = [network.add_home(name) for name in (FOUNDER, *FRIENDS)], Services(network)
    boards[0].forward_port()
    for board in boards:
        board.start_empty()
    anna, *friends = phones = side_by_side(lambda it: Phone(it, pytestconfig.getoption("pictures")), boards)
    began = time.time()

    def reached(what):
        network.log(f"{what} after {(time.time() - began) / 60:.1f} minutes and {sum(it.taps for it in phones)} taps")

    found(anna)
    reached("a network")
    set_up_alerts(anna)
    side_by_side(lambda pair: join(*pair), list(zip(friends, invite(anna, len(friends)), strict=True)))
    admit(anna, FRIENDS)
    reached("three admitted")
    friends[0].sees("[data-step=answers].done, #members")
    friends[0].look("accepted")
    side_by_side(sees_four_voters, phones)
    reached("four voters")
    assert [it["votes"] for it in boards[-1].members().values()] == [True] * 4

    cloud = services.start(anna.board, "cloud", 60)
    add_monitor(anna, cloud)
    reached("a monitor")
    services.fail(cloud, REFUSES)
    [alert] = wait("an alert", 120, lambda: [it for it in network.ntfy.messages if statements(it)])
    reached("an alert")
    assert alert.owner == FOUNDER and REFUSES in alert.text, alert
    anna.sees("#health", f"{cloud.name} is down")
    anna.look("down")
    friends[0].look("member")
    for phone in phones:
        network.log(f"{phone.name}: {phone.taps} taps, {phone.fields} of them into a field")
