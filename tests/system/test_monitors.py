"""Monitors in the village: services, lines and boards fail, and each owner gets one true message or none.

    tests/system/run test_monitors.py -k target_dies              one story with short slots
    tests/system/run test_monitors.py --defaults -k two_off       with the slots that users get

The stories mostly wait, so run them side by side. `--size` is how often a home loses its line or its route.
`lib/services.py` judges the messages.
"""

import contextlib
import re
import time
from pathlib import Path

import pytest
from lib import messages, ntfy
from lib.boards import HTTP_PORT, Board
from lib.commands import released_program, run
from lib.services import DROPS, LATE, REFUSES, Incident, Service, Services, call, monitors, statements
from lib.village import SECOND_WATCHER_SECONDS, SETTLE_SECONDS, Village, side_by_side
from lib.waiting import wait, wait_until

MIB = 1024 * 1024
MONITORS_PER_MEMBER = 50
HISTORY_WRITES_PER_DAY = 12
# A node stores the last hour of its status within this time after each full hour, with or without monitors.
HOURLY_WRITE_SECONDS = 20


class Story(Village):
    """A village in which several boards may be out at once. So only what it says about monitors is judged."""

    def __init__(self, network, old_program=None):
        super().__init__(network, random_ports=False, old_program=old_program)
        self.gather()
        self.everybody = list(self.boards.values())
        self.new_boards = [it for it in self.everybody if it.name not in self.truth.old]
        self.wait_for_connections()

    def wait_for_connections(self):
        def is_connected(board):
            peers = {it["name"] for it in call(board, "/v1/peers")["peers"]}
            return all(it is board or it.name in peers for it in self.new_boards)

        wait("all boards to be connected", SETTLE_SECONDS, lambda: all(map(is_connected, self.new_boards)))

    def wait_until_all_are_up(self):
        def shows_all(board):
            shown = monitors(board)
            for service in self.services.by_ip.values():
                monitor = shown.get(service.name)
                assert monitor and monitor["state"] == "up" and monitor["sealed"], f"{board} shows {monitor}"
            return True

        with self.checking("healthy services"):
            wait("all to be up and sealed", 90, lambda: all(map(shows_all, self.new_boards)), pause=3)

    def wait_until_told(self, state, *incidents):
        """Waits a minute beyond the limit, so that `finish` can say how late a message was."""
        end = max((it.began if state == "down" else it.ended) + it.limit_seconds for it in incidents) + 60
        with contextlib.suppress(AssertionError):
            wait("messages", end - time.time(), lambda: all(self.services.told(it, state) for it in incidents))

    def restore(self, *incidents):
        self.services.restore(*incidents)
        self.wait_until_told("up", *incidents)

    def wait_until_quiet(self):
        """Waits until the last round with a block is sealed, and the boards have stored that."""

        def is_quiet():
            status = self.founder.ask("status")
            return status["round"] >= status["tip"]["round"] + 2

        wait("a round without blocks", self.network.rounds(5), is_quiet, pause=3)

    def finish(self):
        if self.services.incidents:
            wait_until(time.time() + SECOND_WATCHER_SECONDS)
        self.judge_monitors(self.new_boards)
        with self.checking("messages with an unknown text"):
            old_senders = {(name, self.boards[name].router.ip) for name in self.truth.old}
            ours = [it for it in self.messages if (it.owner, it.sender_ip) not in old_senders]
            unknown = [it.text for it in ours if not statements(it) and not messages.classify(it)[0]]
            assert not unknown, "; ".join(unknown)
        self.report()


def test_target_dies(network):
    story = Story(network)
    services, (anna, ben, cleo, dora) = story.services, story.everybody
    refusing, dropping = services.add(anna, "cloud", 60), services.add(ben, "cloud", 60)
    together = [services.add(cleo, label) for label in ("cloud", "mail", "photos", "wiki")]
    healthy = services.add(dora, "cloud")
    story.wait_until_all_are_up()
    began = time.time()

    incidents = [services.fail(it, REFUSES) for it in (*together, refusing)] + [services.fail(dropping, DROPS)]
    story.wait_until_told("down", *incidents)
    wait_until(time.time() + SECOND_WATCHER_SECONDS)
    story.restore(*incidents)
    with story.checking("four services that die and return together"):
        counts = [len([it for it in message if it["name"].startswith("cleo")]) for message in all_statements(story)]
        assert [it for it in counts if it] == [4, 4]
    with story.checking("two homes agree"):
        assert all(" and " in it["homes"] for message in all_statements(story) for it in message if it["homes"])

    wait_until(began + 8 * healthy.every_seconds)
    senders = [ip for at, ip in healthy.requests if at > began]
    intervals = (time.time() - began) / healthy.every_seconds
    story.figure(f"a healthy service: {len(senders)} requests from {len(set(senders))} homes in {intervals:.1f} turns")
    with story.checking("the requests that a healthy service gets"):
        assert abs(len(senders) - intervals) < 2
        assert len(set(senders)) == 3 and dora.router.ip in senders
    story.finish()


def all_statements(story):
    return [statements(it) for it in story.messages]


@pytest.mark.parametrize("names", [["ben"], ["anna", "ben"]], ids=["owner_off", "two_off"])
def test_power_fails_with_the_target(network, names):
    """With two of four off, nothing can be sealed, and the only open port is gone."""
    story = Story(network)
    services, off = story.services, [story.boards[name] for name in names]
    clouds, mails = ([services.add(board, label) for board in story.everybody] for label in ("cloud", "mail"))
    services.add(story.boards["ben"], "healthy")
    story.wait_until_all_are_up()

    story.log(f"{off} lose power")
    side_by_side(Board.cut_power, off)
    short, long = [services.fail(it, DROPS) for it in clouds], [services.fail(it, REFUSES) for it in mails]
    story.wait_until_told("down", *short, *long)
    with story.checking("the homes that the messages name"):
        named = " ".join(it["homes"] or "" for message in all_statements(story) for it in message)
        assert not [name for name in names if name in named]
    story.restore(*short)

    # The boards find incidents that they have missed altogether, and others that still last.
    story.log(f"{off} come back")
    side_by_side(Board.restore_power, off)
    story.wait_for_connections()
    wait_until(time.time() + SECOND_WATCHER_SECONDS)
    story.restore(*long)
    story.finish()


def has_failed_probe(board, since):
    """Whether a probe of the board has failed after `since`. If its line is dead, it says only that it has no say."""
    shown = monitors(board).values()
    homes = [home for it in shown for home in it["homes"] if home["member"] == board.name]
    has_no_say = any(it["reason"] == "this board reaches no other member" for it in shown)
    return has_no_say or any(it["state"] == "down" and it["at"] / 1000 >= since for it in homes)


@pytest.mark.parametrize("what", ["line", "route"], ids=["lost_line", "lost_route"])
def test_one_home_alarms_nobody(network, size, what):
    story, timeout_seconds = Story(network), 3
    services, failures, lengths = story.services, [], []
    cut, restore = {
        "line": (Board.cut_line, Board.restore_line),
        "route": (services.cut_route, services.restore_route),
    }[what]
    side_by_side(lambda it: services.add_many(it, 10, 30, timeout_seconds=timeout_seconds), story.everybody)
    story.wait_until_all_are_up()

    for number in range(size or 20):
        board, began = story.everybody[(number + 1) % 4], time.time()
        story.log(f"{board} loses its {what}")
        cut(board)
        with story.checking(f"loss {number + 1}, at {board}"):
            failures.append(wait("a probe to fail", 60, lambda it=board, since=began: has_failed_probe(it, since)))
        # One loss lasts until the board has given up its peers, and has had a turn at each monitor. Another ends at
        # about the time at which it gives them up.
        wait_until(began + {0: 100, 2: 40}.get(number, 0))
        restore(board)
        lengths.append(time.time() - began)
        # If the next home failed while a probe of this one still ran, two homes would rightly agree.
        wait_until(time.time() + timeout_seconds + 2)
        story.wait_for_connections()
    story.figure(
        f"a home lost its {what} {len(lengths)} times for {min(lengths):.0f} to {max(lengths):.0f} s, "
        f"and noticed {len(failures)} of them"
    )
    # A false alarm about the last loss may still be on its way.
    wait_until(time.time() + 30)
    story.wait_until_all_are_up()
    story.finish()


def ping(board, path):
    """A job in the board's home reports. Returns the time just before that."""
    before = time.time()
    done = board.execute("curl", "-fsS", f"http://{board.ip}:{HTTP_PORT}{path}")
    assert done.stdout.strip() == "OK", done.stderr
    return before


def test_job_is_late_while_its_board_is_dead(network):
    story, every_seconds, grace_seconds = Story(network), 60, 10
    _, ben, cleo, dora = story.everybody
    paths = {}
    for owner in (ben, cleo):
        body = {"action": "add", "name": f"{owner}-backup", "kind": "job", "every_seconds": every_seconds}
        paths[owner] = call(owner, "/v1/monitors", body | {"grace_seconds": grace_seconds})["ping_path"]

    def report_for(seconds, board):
        """Both jobs report every ten seconds. Returns the time just before their last reports."""
        for _ in range(seconds // 10):
            wait_until(time.time() + 10)
            last = min(ping(board, path) for path in paths.values())
        return last

    # For longer than a period, so that a board that does not learn of the reports would raise an alarm.
    deadline = report_for(90, ben) + every_seconds + grace_seconds
    earliest = (deadline - 1) * 1000
    wait("dora to learn of them", 10, lambda: all(it["deadline"] >= earliest for it in monitors(dora).values()))
    story.log("ben loses power")
    ben.cut_power()
    incidents = [Incident(Service(f"{it}-backup", it.name, every_seconds), LATE, deadline) for it in paths]
    story.services.incidents += incidents
    story.wait_until_told("down", *incidents)

    story.log("the jobs report to dora")
    for incident, path in zip(incidents, paths.values(), strict=True):
        incident.ended = ping(dora, path)
    report_for(30, dora)
    # The last reports that this board knows of are long overdue.
    story.log("ben comes back")
    ben.restore_power()
    report_for(60, dora)
    for owner in paths:
        owner.ask("monitor", "pause", f"{owner}-backup")
    story.finish()


def test_muted_owner_is_not_told(network):
    story = Story(network)
    services, (_, ben, cleo, dora) = story.services, story.everybody
    clouds = {board: services.add(board, "cloud") for board in (ben, cleo, dora)}
    for board in (ben, cleo):
        board.ask("watch", "--mute", "1h")
    story.wait_until_all_are_up()
    # Only the helpers can keep to the wish of an owner whose board is off.
    ben.stop()
    incidents = [services.fail(cloud, REFUSES, is_muted=board is not dora) for board, cloud in clouds.items()]
    wait("all to be down", 60, lambda: {it["state"] for it in monitors(dora).values()} == {"down"})
    wait_until(time.time() + SECOND_WATCHER_SECONDS)
    services.restore(*incidents)
    ben.start()
    story.wait_until_all_are_up()
    wait_until(incidents[-1].ended + incidents[-1].limit_seconds)

    cleo.ask("watch", "--mute", "0s")
    incident = services.fail(clouds[cleo], REFUSES)
    story.wait_until_told("down", incident)
    story.restore(incident)
    story.finish()


def anonymous_bytes(process):
    return 1024 * int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())[1])


def counters(board):
    """The bytes on the wire and to the card so far, including those that the kernel has held back."""
    run("sync", "--file-system", board.directory)
    return board.costs()


def measure_costs(story, minutes):
    """For each board: bytes a minute on the wire and to the card, and the memory of the node and of `watch`."""
    story.wait_until_quiet()
    # Scaled up from a few minutes, the hourly write would count hundreds of times a day.
    wait_until((time.time() + 60 * minutes + HOURLY_WRITE_SECONDS) // 3600 * 3600 + HOURLY_WRITE_SECONDS)
    height, began = story.founder.ask("status")["tip"]["height"], time.time()
    before = side_by_side(counters, story.everybody)
    wait_until(began + 60 * minutes)
    after = side_by_side(counters, story.everybody)
    services = story.services.by_ip.values()
    requests = len([at for it in services for at, _ in it.requests if began <= at < began + 60 * minutes])
    blocks = story.founder.ask("status")["tip"]["height"] - height
    story.figure(f"{len(services)} monitors for {minutes} min: {requests} requests, {blocks} blocks")
    with story.checking(f"{len(services)} monitors"):
        # The next beat comes half an hour after the founding.
        assert blocks == 0
        assert requests == pytest.approx(len(services) * minutes, rel=0.1)
    return {
        board: {
            "wire": (new[0] - old[0]) / minutes,
            "card": (new[1] - old[1]) / minutes,
            "node": anonymous_bytes(board.node),
            "watch": anonymous_bytes(board.watch),
        }
        for board, old, new in zip(story.everybody, before, after, strict=True)
    }


def measure_history_write(story, board):
    """What the card writes when a board stops. The hourly sums are part of that, so it is an upper bound for them."""
    before, began = counters(board)[1], time.time()
    board.stop()
    run("sync", "--file-system", board.directory)
    [history] = [it.stat() for it in board.directory.rglob("monitors/history")]
    assert history.st_mtime >= began - 1, "the stop has not written the history"
    written = board.card_bytes() - before
    story.figure(f"a stop of {board} writes {written} bytes, with a history of {history.st_size} bytes")
    board.start()
    return written


@pytest.mark.only_with_defaults
def test_costs_of_200_healthy_services(network):
    story = Story(network)
    idle = measure_costs(story, 2)
    side_by_side(lambda it: story.services.add_many(it, MONITORS_PER_MEMBER, 60), story.everybody)
    with story.checking("one monitor too many"):
        done = story.founder.run("monitor", "add", "more", next(iter(story.services.by_ip.values())).url)
        story.figure(f"one monitor too many: {' '.join(done.stderr.split())}")
        assert done.returncode != 0 and f"{MONITORS_PER_MEMBER} monitors" in done.stderr
        assert "more" not in monitors(story.founder)
    story.wait_until_all_are_up()
    busy = measure_costs(story, 2)
    history = measure_history_write(story, story.boards["dora"])

    cards = []
    for board in story.everybody:
        old, new = idle[board], busy[board]
        memory = (new["node"] + new["watch"] - old["node"] - old["watch"]) / MIB
        card = (max(0, new["card"] - old["card"]) * 24 * 60 + HISTORY_WRITES_PER_DAY * history) / MIB
        kib = {key: f"{old[key] / 1024:.0f} to {new[key] / 1024:.0f} KiB" for key in old}
        story.figure(f"{board}: {memory:.1f} MiB more memory (RssAnon: node {kib['node']}, watch {kib['watch']})")
        story.figure(f"{board}: {card:.1f} MiB more writes a day; a minute: card {kib['card']}, wire {kib['wire']}")
        with story.checking(f"the memory of {board}"):
            assert memory <= 5
        cards.append(card)
    # One more block in the file system's journal, scaled up to a day, is 2.8 MiB. So one board may stand out by that.
    with story.checking("the cards"):
        assert sorted(cards)[-2] <= 4 and max(cards) <= 4 + 2.8
    story.finish()


def test_node_alone_probes_and_alerts(network):
    services, anna = Services(network), network.add_home("anna")
    anna.forward_port()
    anna.found()
    anna.stop()
    anna.start(with_watch=False)
    wait("the node to take monitors", 30, lambda: call(anna, "/v1/monitors"))
    wait("the sender for its contact", 30, lambda: anna.ask("status")["alerts"]["is_sending"])
    incident = services.fail(services.add(anna, "cloud"), REFUSES)
    [message] = wait("the alarm", incident.limit_seconds, lambda: services.told(incident, "down"))
    assert "Seen only from anna." in message.text
    services.restore(incident)
    wait("its end", incident.limit_seconds, lambda: services.told(incident, "up"))
    figures, faults = services.judge()
    print(*figures, sep="\n")
    assert not faults

    del network.name_server.names[ntfy.NAME]
    services.fail(incident.service, REFUSES)
    wait("the failure to show", 90, lambda: "cannot send a message" in anna.run("status").stdout)
    network.name_server.names[ntfy.NAME] = [ntfy.IP]
    wait("the retry", 90, lambda: anna.ask("status")["alerts"]["error"] is None)

    network.add_home("ben").join(anna.invite("--address", anna.public_address))
    wait("the alert about ben's request", 120, lambda: any("ben" in it.text for it in network.ntfy.messages))

    anna.node.kill()
    wait("the node's own `watch` to end with it", 30, lambda: not run("ip", "netns", "pids", anna.name))


def test_other_members_contact_cannot_lead_to_our_router(network):
    anna, ben = network.add_home("anna"), network.add_home("ben")
    anna.forward_port()
    anna.found()
    ben.join(anna.invite("--address", anna.public_address))
    anna.admit(ben)
    wait("watchers", 180, lambda: all(it.ask("status")["alerts"]["watchers"] for it in (anna, ben)))
    # Ben's port is closed, so only Anna can have told him his address.
    network.name_server.names[ntfy.NAME] = [ben.router.ip]
    call(anna, "/v1/watch", {"test": True})
    wait("the refusal", 60, lambda: "leads into this home" in (ben.ask("status")["alerts"]["error"] or ""))


def test_member_on_the_release_is_not_disturbed(network):
    story = Story(network, old_program=released_program())
    dora, began = story.boards["dora"], time.time()
    clouds = [story.services.add(board, "cloud") for board in story.new_boards]
    story.wait_until_all_are_up()
    incidents = [story.services.fail(it, REFUSES) for it in clouds]
    story.wait_until_told("down", *incidents)
    story.restore(*incidents)
    with story.checking("the member on the release"):
        seconds = time.time() - began
        [anna] = [it for it in dora.ask("peers")["peers"] if it["name"] == "anna"]
        assert anna["connected_ms"] / 1000 >= seconds, "it has lost its connection"
        assert dora.run("write", "--wait", "rain").returncode == 0
        wait("its health", network.rounds(3), lambda: dora.fetch("/health")[0] == 200)
        assert not [it for it in story.messages if it.owner == "dora" and it.at > began]
    story.finish()


def test_update_and_rollback_keep_the_history(network):
    services, release = Services(network), released_program()
    anna, ben = (network.add_home(name, program=release) for name in ("anna", "ben"))
    anna.forward_port()
    anna.found()
    ben.join(anna.invite("--address", anna.public_address))
    anna.admit(ben)
    wait("watchers", 180, lambda: all(it.ask("status")["alerts"]["watchers"] for it in (anna, ben)))
    cloud = services.add(anna, "cloud")
    job = {"action": "add", "name": "anna-backup", "kind": "job", "every_seconds": 3600, "grace_seconds": 1}
    ping(ben, call(anna, "/v1/monitors", job)["ping_path"])
    incident = services.fail(cloud, REFUSES)
    wait("the alarm", 90, lambda: services.told(incident, "down"))
    wait_until(time.time() + 5)

    def sums():
        days = call(anna, f"/v1/monitors/{cloud.name}")["days"]
        return [sum(it[key] for it in days) for key in ("up_seconds", "down_seconds")]

    def switch_to(program):
        before = sums()
        anna.stop()
        anna.program = program
        anna.start()
        assert all(new >= old for new, old in zip(wait("the monitors", 60, sums), before, strict=True))
        assert monitors(anna)["anna-backup"]["last_report"]
        assert not list(anna.directory.rglob("*.damaged"))

    # An update, its rollback, and the update again.
    for program in (network.program, release, network.program):
        switch_to(program)
    services.restore(incident)
    wait("the all-clear", 120, lambda: services.told(incident, "up"))
    assert [it["name"] for message in network.ntfy.messages for it in statements(message)] == [cloud.name] * 2
