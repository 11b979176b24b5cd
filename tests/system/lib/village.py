"""A village: four friends with every feature on, the things that can happen to them, and what must hold after each.

A fault of the product does not end the story, since one run takes minutes. `finish` fails with all of them.
"""

import contextlib
import math
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from . import messages, views
from .faults import Faults
from .services import Services, call, statements
from .truth import CUT_OFF, OFF, STOPPED, Outage, Truth
from .waiting import wait, wait_until

FOUNDER, FRIENDS = "anna", ("ben", "cleo", "dora")
# Within so many seconds an owner is told. A board that was stopped gets five minutes more to come back.
TOLD_WITHIN = {OFF: 180, CUT_OFF: 180, STOPPED: 420}
# If a watcher does not learn that the owner was told, it writes a minute after the one before it.
SECOND_WATCHER_SECONDS = 70
# How long the boards may take to notice that a member is back.
SETTLE_SECONDS = 120


def side_by_side(function, boards):
    with ThreadPoolExecutor() as pool:
        return list(pool.map(function, boards))


class Village(Faults):
    def __init__(self, network, random_ports, old_program=None):
        """With `old_program`, the last friend runs that."""
        super().__init__(network.log)
        self.network, self.boards = network, network.boards
        self.random_ports, self.truth = random_ports, Truth()
        self.messages, self.figures = network.ntfy.messages, []
        # `clouds` has the service that each member monitors.
        self.services, self.clouds = Services(network), {}
        self.is_over = threading.Event()
        self.witness = threading.Thread(target=self._keep_looking, daemon=True)
        # What the witness has seen that was not true, each with the times at which it did.
        self.moments = {}
        for name in (FOUNDER, *FRIENDS):
            program = old_program if name == FRIENDS[-1] else None
            board = network.add_home(name, random_ports=random_ports, program=program)
            if network.has_defaults:
                board.insert_card()
            self.truth.old |= {name} if program else set()
        self.founder = self.boards[FOUNDER]

    # The story

    def gather(self):
        """From nothing to four healthy members with a vote."""
        everybody, friends = list(self.boards.values()), [self.boards[name] for name in FRIENDS]
        self.founder.forward_port()
        founded = time.time()
        self.founder.found()
        for board in friends:
            self._ask_to_join(board)
        self.founder.admit(*friends)
        self._expect_join_state(friends[0], {"join_accepted", "join_admitted"}, "anna said yes|you are in")

        def all_vote():
            return all([it["votes"] for it in board.members().values()] == [True] * 4 for board in everybody)

        wait("a vote for all four", 120 + self.network.rounds(12), all_vote)
        self.figure(f"all four have a vote {time.time() - founded:.0f} s after `network new`")
        for board in everybody:
            wait(f"{board} to be healthy", self.network.rounds(5), lambda it=board: it.fetch("/health")[0] == 200)
        self.truth.members = {board.name: time.time() for board in everybody}

    def found(self):
        """Gathers four members, each with a monitor, a cold key, and somebody who would tell its owner."""
        self.gather()
        self.witness.start()
        side_by_side(self._add_monitor, views.viewers(self.boards, self.truth))
        side_by_side(self._make_cold_key, self.boards.values())
        self._use()
        self._hold_views("after the founding", 90)

    def idle(self, seconds):
        wait_until(time.time() + seconds)
        self._hold_views("while all are idle", 0)

    def measure_idle_costs(self, minutes):
        """Begins when the last writes are two rounds old. Only a network with the default slots has cards."""
        self._switch_monitors("pause")
        self.idle(2 * self.network.round_seconds)
        boards = [self.boards[name] for name in self.truth.members]
        before = [board.costs() for board in boards]
        wait_until(time.time() + 60 * minutes)
        for board, old in zip(boards, before, strict=True):
            wire, card = ((new - old) / minutes for new, old in zip(board.costs(), old, strict=True))
            self.figure(f"{board}, idle for {minutes} min: {wire:.0f} bytes a minute on the wire, {card:.0f} written")
        self._switch_monitors("resume")

    def test_message(self, name):
        self.truth.asked_for_test.add(name)
        with self.checking(f"`watch --test` at {name}"):
            self.boards[name].ask("watch", "--test")
            tests = [it for it in self.messages if messages.classify(it) == ("test", name)]
            assert [it.owner for it in tests] == [name]
            assert tests[0].sender_ip != self.boards[name].router.ip, "the board has written to its own owner"

    def outage(self, name, cause, *, with_browser=False):
        """A board is out until its owner was told, and until a second watcher would have written too."""
        outage = self._begin(name, cause, alarms=True)
        told = self._expect_message(outage, "your board is away", outage.began, TOLD_WITHIN[cause])
        self._hold_views(f"during {outage}", max(30, outage.began + 180 - time.time()))
        if with_browser:
            viewer = next(it for it in views.viewers(self.boards, self.truth) if it.name != name)
            with self.checking(f"the page of {viewer} in a browser during {outage}"):
                views.page_in_browser(viewer, self.truth)
        if outage.splits:
            self._write_in_vain()
        else:
            self._use()
        wait_until(told + SECOND_WATCHER_SECONDS)
        for board in views.viewers(self.boards, self.truth):
            if not outage.isolates(board.name):
                with self.checking(f"the owner of {board} during {outage}"):
                    assert messages.find(self.messages, outage, "a member is away", board.name), "was not told"
        self._end(outage)

    def restart(self, name, cause, seconds):
        """A board is out so briefly that nobody must be alarmed."""
        outage = self._begin(name, cause, alarms=False)
        wait_until(outage.began + seconds)
        self._end(outage)

    def decline(self, name):
        board = self.network.add_home(name, random_ports=self.random_ports)
        self._ask_to_join(board)
        wait(f"the request of {name}", 60, lambda: self.founder.ask("members")["requests"])
        self.founder.ask("members", "decline", name)
        self._expect_join_state(board, {"join_declined"}, "anna has declined")
        board.stop()

    def admit(self, name):
        """One more joins, which takes three of the four votes."""
        board = self.network.add_home(name, random_ports=self.random_ports)
        self._ask_to_join(board)
        self.founder.admit(board)
        self._expect_join_state(board, {"join_waiting"}, "anna said yes", rounds=3)
        assert "try again once this node takes part" in board.say("write", "too early")
        for voter in FRIENDS[:2]:
            self.boards[voter].admit(board)
        self._expect_join_state(board, {"join_accepted", "join_admitted"}, "you are in", rounds=3)
        wait(f"a vote for {name}", self.network.rounds(10), lambda: board.members().get(name, {}).get("votes"))
        wait(f"{name} to be healthy", self.network.rounds(5), lambda: board.fetch("/health")[0] == 200)
        self.truth.members[name] = time.time()
        self._hold_views(f"after {name} has joined", 90)

    def finish(self):
        """Prints the figures, and fails if anything was not true."""
        for board in views.viewers(self.boards, self.truth):
            with self.checking(f"pruning, the archive and the cold keys of {board}"):
                archive = self.network.directory / f"{board}-archive"
                board.ask("archive", "push", archive)
                board.ask("archive", "check", archive)
                wait("pruning", self.network.rounds(20), lambda it=board: self._has_pruned(it))
                assert all(board.members()[name]["cold_key"] for name in (FOUNDER, *FRIENDS))
        self.is_over.set()
        self.witness.join()
        for text, times in self.moments.items():
            self._fault(f"{text}, at {len(times)} looks from {clock(times[0])} to {clock(times[-1])}")
        addresses = {name: board.router.ip for name, board in self.boards.items()}
        for fault in messages.faults([it for it in self.messages if not statements(it)], self.truth, addresses):
            self._fault(fault)
        self.judge_monitors(views.viewers(self.boards, self.truth))
        self.report()

    def judge_monitors(self, boards):
        """Holds the incidents that these boards list, and all messages about monitors, against the truth."""
        end = time.time() + self.network.rounds(1)
        for board in boards:
            with self.checking(f"the incidents at {board}"):
                wait("the truth", max(0, end - time.time()), lambda it=board: self._lists_incidents(it))
        figures, faults = self.services.judge()
        for figure in figures:
            self.figure(figure)
        for fault in faults:
            self._fault(fault)

    def report(self):
        """Prints the figures, and fails with the faults that were found so far."""
        minutes = (time.time() - self.truth.members[FOUNDER]) / 60
        print(f"\n{minutes:.1f} minutes since all four vote, {len(self.messages)} messages", *self.figures, sep="\n")
        self.fail_if_any()

    # Its steps

    def _ask_to_join(self, board):
        self.truth.applicants.add(board.name)
        board.join(self.founder.invite("--address", self.founder.public_address))
        self._expect_join_state(board, {"join_waiting"}, "you have asked to join")

    def _add_monitor(self, board):
        self.clouds[board.name] = self.services.add(board, "cloud")

    def _switch_monitors(self, action):
        for name, service in self.clouds.items():
            self.boards[name].ask("monitor", action, service.name)

    def _make_cold_key(self, board):
        file = self.network.directory / f"{board}-cold-key.toml"
        with self.checking(f"the cold key of {board}"):
            done = board.run("key", "cold", file, seconds=self.network.rounds(4))
            assert done.returncode == 0, done.stderr
        board.ask("archive", "push", self.network.directory / f"{board}-archive")

    def _begin(self, name, cause, alarms):
        board = self.boards[name]
        outage = Outage(name, cause, splits=self.random_ports and board is self.founder, alarms=alarms)
        self.truth.outages.append(outage)
        self.log(f"{name} goes: {cause}")
        {OFF: board.cut_power, CUT_OFF: board.cut_line, STOPPED: board.stop}[cause]()
        return outage

    def _end(self, outage):
        board = self.boards[outage.member]
        self.log(f"{board} comes back")
        ended = outage.ended = time.time()
        {OFF: board.restore_power, CUT_OFF: board.restore_line, STOPPED: board.start}[outage.cause]()
        if outage.alarms:
            self._expect_message(outage, "your board is back", ended, 180)
        self._hold_views(f"after {outage}", max(0, ended + SETTLE_SECONDS + self.network.round_seconds - time.time()))
        # Each board that has told its own owner of the outage takes that back at its next look.
        with self.checking(f"the end of {outage}"):
            wait("each alarm to be taken back", 30, lambda: not messages.open_alarms(self.messages, outage))
        outage.settled = time.time()
        self.log(f"{outage}: settled {outage.settled - ended:.0f} s after its end")
        self._measure_listed_times(outage)

    def _use(self):
        """Each board that can writes a record and a key, and reads the key that the one before it wrote."""
        outage = self.truth.present_outage()
        boards = [it for it in views.viewers(self.boards, self.truth) if not views.is_isolated(it, self.truth)]
        value = None
        for board in [*boards, boards[0]]:
            with self.checking(f"writing and reading at {board}" + (f" during {outage}" if outage else "")):
                if value:
                    before = self._write(board)
                    assert board.say("kv", "get", "door") == value
                    assert self._write(board) == before + 1, "`kv get` wrote a record"
                value = None
                board.ask("kv", "put", "door", text := f"{board} at {time.time()}")
                value = text
        with self.checking("what `read` shows"):
            text = boards[0].run("read").stdout
            assert "rain" in text and "cold-key" not in text and "kv1:default" not in text, text[:200]
            assert "hypernode.monitors" not in text, text[:200]

    def _write(self, board):
        """Writes a record that is sealed without any advice, and returns its number."""
        done = board.run("write", "--wait", "rain", seconds=self.network.rounds(1))
        assert (done.returncode, done.stderr) == (0, ""), done.stderr
        return int(re.fullmatch(r"record (\d+) is written for good\n", done.stdout).group(1))

    def _has_pruned(self, board):
        """The last few round seals are kept, and an idle network seals no rounds. So this writes if it has not."""
        if board.ask("status")["kept"]["first_height"] > 0:
            return True
        self._write(board)
        return False

    def _write_in_vain(self):
        for board in views.viewers(self.boards, self.truth):
            with self.checking(f"writing at {board} while it reaches nobody"):
                text = board.say("write", "nobody hears this")
                assert "waits until rounds are sealed again" in text, text

    # What must hold

    def _expect_join_state(self, board, codes, pattern, rounds=1):
        def says_so():
            reasons = [it for it in board.ask("status")["reasons"] if it["code"] in codes]
            text = board.say("status")
            assert reasons and re.search(pattern, text), text[:300]
            return True

        if board.name not in self.truth.old:
            with self.checking(f"the status of {board}, who joins"):
                wait(f'"{pattern}"', min(60, self.network.rounds(rounds)), says_so)

    def _expect_message(self, outage, kind, since, seconds):
        """Returns when the owner of the board was told, or when that should have happened."""
        with self.checking(str(outage)):
            limit = since + seconds - time.time()
            first, *_ = wait(f'"{kind}"', limit, lambda: messages.find(self.messages, outage, kind, outage.member))
            self.figure(f'{outage}: its owner is told "{kind}" after {first.at - since:.0f} s')
            assert first.at - since <= seconds, f'"{kind}" came late'
            return first.at
        return since + seconds - SECOND_WATCHER_SECONDS

    def _lists_incidents(self, board):
        shown = {it["name"]: it["incidents"] for it in call(board, "/v1/monitors")["monitors"]}
        incidents = self.services.incidents
        assert set(shown) == {it.name for it in self.services.by_ip.values()} | {it.service.name for it in incidents}
        for name, entries in shown.items():
            real = [it for it in incidents if it.service.name == name]
            assert len(entries) == len(real), f"{name}: {entries}"
            for incident, listed in zip(real, reversed(entries), strict=True):
                text = f"{incident}: {listed}"
                assert listed["to"] and listed["sealed_by"] and listed["reason"] == incident.reason, text
                assert abs(listed["from"] / 1000 - incident.began) <= incident.limit_seconds, text
                assert abs(listed["to"] / 1000 - incident.ended) <= incident.limit_seconds, text
        return True

    def _hold_views(self, when, seconds):
        """Each view of each board has so many seconds to show the truth."""
        end = time.time() + seconds

        def hold(board):
            for view in views.ALL:
                with self.checking(f"{view.__name__} of {board} {when}"):
                    wait("the truth", max(0, end - time.time()), lambda view=view: view(board, self.truth) or True)

        side_by_side(hold, views.viewers(self.boards, self.truth))
        self.log(f"looked at all boards {when}")

    def _measure_listed_times(self, outage):
        errors = []
        for board in views.viewers(self.boards, self.truth):
            # A list that is wrong has been reported already.
            with contextlib.suppress(AssertionError):
                _, listed = views.listed_outages(board, self.truth)[-1]
                to = (listed["to"] or math.inf) / 1000
                errors.append(f"{board} {listed['from'] / 1000 - outage.began:+.0f} and {to - outage.ended:+.0f} s")
        self.figure(f"{outage}: errors of the listed times: {', '.join(errors) or 'not listed'}")

    def _keep_looking(self):
        """Looks at each board's page every two seconds, as long as the story lasts."""
        while not self.is_over.wait(2):
            for board in views.viewers(self.boards, self.truth):
                try:
                    found = views.glance(board, self.truth)
                # Nothing may end this thread: the test would pass without having looked.
                except Exception as error:  # noqa: BLE001
                    outage = self.truth.trouble_at(time.time())
                    found = [] if outage and outage.member == board.name else [f"does not answer: {error!r}"]
                for text in {f"{board} {it}" for it in found}:
                    if text not in self.moments:
                        self.log(f"FAULT {text}")
                    self.moments.setdefault(text, []).append(time.time())

    def figure(self, text):
        self.figures.append(text)
        self.log(text)


def clock(moment):
    return time.strftime("%H:%M:%S", time.gmtime(moment))
