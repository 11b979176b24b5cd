"""Trouble in one of a few homes, and what phones, pages and `hypernode outages` must then say.

Each home monitors a public site that never fails. A fault does not end the story: `finish` fails with all of them.
"""

import json
import re
import time
from datetime import UTC, datetime

from .faults import Faults
from .homes import Homes
from .ntfy import SERVICES_DOMAIN
from .truth import CUT_OFF, OFF, Outage
from .views import page_text, states_on_page
from .waiting import wait, wait_until

OUTAGE_SECONDS = 200
ALARM_WITHIN_SECONDS = 180
RECONNECT_SECONDS = 120
# Long enough for a second watcher's turn, and for a board that waits to see whether a watcher has told its owner.
AFTERMATH_SECONDS = 150
IDLE_SECONDS = 60
# A lone board marks the time every 70 s, so it can be half of that off, and a little for delays.
TOLERANCE_SECONDS = 40
# A board that reaches nobody adds this to its alarms.
PORT_ADVICE = " If both work, check the port forwarding in the routers."
# What stands for the times in an expected text.
DAY = r"(?: UTC on \d+ \w+)"
TIMES = {
    "SINCE": rf"since (?P<began>\d\d:\d\d){DAY}",
    "SPAN": rf"from (?P<began>\d\d:\d\d){DAY}? to (?P<ended>\d\d:\d\d){DAY}",
}


def minutes_near(moment):
    """The times of day with which a message may name a moment."""
    return {f"{datetime.fromtimestamp(moment + it, UTC):%H:%M}" for it in (-TOLERANCE_SECONDS, 0, TOLERANCE_SECONDS)}


class Story(Homes, Faults):
    def __init__(self, network, count, *, begins_idle=False, **options):
        """Gathers the homes, with these options of `gather`."""
        Homes.__init__(self, network, count)
        Faults.__init__(self, network.log)
        self.outage = None
        self.gather(**options)
        # The founder was told who wants to join. All later messages count.
        self.began = time.time()
        if begins_idle:
            self._expect_silence()
        for board in self.boards:
            self.services.add(board, "cloud")
        if count > 1:
            wait("watchers", 120, lambda: all(it.get("/v1/status")["alerts"]["watchers"] for it in self.boards))

    # What happens

    def power_cut(self, name):
        """The router comes back with another address, as most do."""
        board = self.network.boards[name]
        self.cut_power(board)
        self._sit_out(name, OFF)
        self.restore_power(board, new_address=True)
        self._expect_new_connections()

    def dead_line(self, name):
        board = self.network.boards[name]
        self.log(f"the line of {board} dies")
        board.cut_line()
        self._sit_out(name, CUT_OFF)
        board.restore_line()
        self.log(f"the line of {board} is back")
        self._expect_new_connections()

    def new_addresses(self, *boards):
        changed = time.time()
        self.change_addresses(*boards)
        for board in boards:
            self.update_name(board)
        self._expect_new_connections(boards, changed)

    def _sit_out(self, name, cause):
        outage = self.outage = Outage(name, cause, splits=False, alarms=True)
        wait_until(outage.began + OUTAGE_SECONDS)
        for board in self.boards:
            if board.name != name or cause == CUT_OFF:
                with self.checking(f"{board} during {outage}"):
                    self._shows_outage(board)
        outage.ended = time.time()

    # What must hold

    def finish(self, phones, *, in_browser=None):
        """`phones` has every text that each owner must have got. `in_browser` is a pattern for the founder's page."""
        wait_until(time.time() + AFTERMATH_SECONDS - IDLE_SECONDS)
        self._expect_silence()
        for board in self.boards:
            with self.checking(f"the phone of {board}"):
                self._has_got(board, phones.get(board.name, []))
            for view in (self._lists_outage, self._page_lists_outage, self._is_well, self._blames_no_site):
                with self.checking(f"{view.__name__.strip('_')} at {board}"):
                    view(board)
        if in_browser:
            with self.checking("the page in a browser"):
                text = page_text(self.founder)
                assert re.search(in_browser, text), text
        with self.checking("the rate limits of ntfy"):
            assert not self.third_parties.refusals()
        self.fail_if_any()

    def _expect_new_connections(self, moved=(), changed=None):
        """Boards list a dead connection for a while, so those of a home that has `moved` must be younger than that."""
        since = changed or time.time()

        def are_new():
            for board in self.boards:
                for peer in board.get("/v1/peers")["peers"]:
                    if board in moved or self.network.boards.get(peer["name"]) in moved:
                        is_new = peer["connected_ms"] / 1000 < time.time() - since
                        assert is_new, f"{board} has its old connection to {peer['name']}"
            return self.are_connected()

        with self.checking("connecting again"):
            wait("all connections", since + RECONNECT_SECONDS - time.time(), are_new, pause=2)
            self.log(f"all are connected after {time.time() - since:.0f} s")

    def _expect_silence(self):
        """Nothing goes to a third party, but for the probes that the owners have asked for."""
        asked = self.network.name_server.asked
        before, asked_before = self.third_parties.packets(), len(asked)
        wait_until(time.time() + IDLE_SECONDS)
        sent = self.third_parties.packets() - before
        del sent["the name server"]
        sent.update(f"a lookup of {name}" for name in asked[asked_before:])
        with self.checking("an idle network"):
            unasked = {name: count for name, count in sent.items() if not name.endswith(SERVICES_DOMAIN)}
            assert not unasked, f"has sent {unasked}"

    def _has_got(self, board, expected):
        got = [it for it in self.third_parties.messages if it.owner == board.name and it.at >= self.began]
        assert len(got) == len(expected), [it.text for it in got]
        for message, text in zip(got, expected, strict=True):
            pattern = re.sub("|".join(TIMES), lambda it: TIMES[it[0]], re.escape(text))
            match = re.fullmatch(pattern, message.text.removesuffix(PORT_ADVICE))
            assert match, f'"{message.text}" is not "{text}"'
            for end, minute in match.groupdict().items():
                assert minute in minutes_near(getattr(self.outage, end)), f'"{message.text}" about {self.outage}'
            is_alarm = "SINCE" in text
            delay = message.at - (self.outage.began if is_alarm else self.outage.ended)
            self.log(f"{board} had the {'alarm' if is_alarm else 'all-clear'} after {delay:.0f} s")
            assert 0 < delay <= ALARM_WITHIN_SECONDS, message.text

    def _shows_outage(self, board):
        overview, out = json.loads(board.fetch("/overview")[1]), self.outage.member
        codes, states = {it["code"] for it in overview["reasons"]}, states_on_page(overview)
        assert ("line_down" in codes) == (board.name == out), codes
        assert [name for name in states if states[name] == "away"] == ([] if board.name == out else [out]), states
        assert [(it["name"], it["to"]) for it in self._recent(board.ask("outages")["outages"])] == [(out, None)]
        self._blames_no_site(board)

    def _lists_outage(self, board):
        answer = board.ask("outages")
        self._is_the_outage(answer["outages"])
        assert not self._recent(answer["undecided"]), answer["undecided"]

    def _page_lists_outage(self, board):
        members = json.loads(board.fetch("/overview/days")[1])["members"]
        self._is_the_outage([outage | {"name": it["name"]} for it in members for outage in it["outages"]])
        for member in members:
            assert member["present_month"] and (member["present_month"] < 1) == bool(member["outages"]), member

    def _recent(self, outages):
        return [it for it in outages if it["to"] is None or it["to"] / 1000 > self.began]

    def _is_the_outage(self, outages):
        listed, real = self._recent(outages), self.outage
        assert [(it["name"], it["cause"]) for it in listed] == ([(real.member, real.cause)] if real else []), listed
        for outage in listed:
            assert outage["to"] and outage["confirmed"], outage
            errors = [round(outage["from"] / 1000 - real.began), round(outage["to"] / 1000 - real.ended)]
            assert max(map(abs, errors)) <= TOLERANCE_SECONDS, f"its times are off by {errors} s: {outage}"

    def _is_well(self, board):
        overview = json.loads(board.fetch("/overview")[1])
        assert overview["health"] == "healthy", overview["reasons"]
        assert states_on_page(overview) == {it.name: "up" for it in self.boards}
        assert [it["state"] for it in board.get("/v1/monitors")["monitors"]] == ["up"] * len(self.boards)

    def _blames_no_site(self, board):
        for monitor in board.get("/v1/monitors")["monitors"]:
            assert monitor["state"] != "down" and not monitor["incidents"], (monitor["name"], monitor["incidents"])
