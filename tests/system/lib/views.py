"""The places where a board says how things are, each with a function that holds it against the truth.

Each function looks once. They are meant for times when the boards have had time to notice what has happened.
"""

import html
import json
import re
import time

from .boards import HTTP_PORT
from .truth import CUT_OFF, STOPPED

# How far a listed time may be from the true one.
TOLERANCE_SECONDS = 30
# The hints that are true of a village: most ports are closed.
PORT_HINTS = {"port_closed", "one_port", "bare_address", "mailbox_off"}
# These are about the machine that runs the test.
HOST_HINTS = {"disk", "memory", "system", "temperature"}


def is_isolated(board, truth):
    outage = truth.present_outage()
    return outage is not None and outage.isolates(board.name)


def states_on_page(overview):
    return {it["name"]: "unknown" if it.get("unknown") else it["state"] for it in overview["members"]}


def check_states(board, truth, states):
    """Holds the state that a board shows for each member against the truth."""
    outage = truth.present_outage()
    expected = {name: "away" if outage and name == outage.member else "up" for name in truth.members}
    if not is_isolated(board, truth):
        assert states == expected
        return
    # A board that reaches nobody cannot know who runs.
    others = {name: state for name, state in states.items() if name != board.name}
    assert "up" not in others.values(), f"it reaches nobody, and shows {others}"
    assert all(expected[name] == "away" for name, state in others.items() if state == "away"), others


def status(board, truth):
    answer, text = board.ask("status"), board.say("status")
    codes = {reason["code"] for reason in answer["reasons"]}
    if is_isolated(board, truth):
        assert answer["health"] == "degraded", text
        if truth.present_outage().splits:
            assert "port_lost" in codes, text
            promises = [name for name in truth.members if f"{name} would tell you" in text]
            assert not promises, "no watcher could notice that this board vanishes"
        return
    assert answer["health"] == "healthy", text
    assert codes <= PORT_HINTS | HOST_HINTS, text
    assert answer["alerts"]["watchers"], text
    assert [space["phase"] for space in answer["spaces"]] == ["running"], text
    assert all(task["down"] is None for task in answer["tasks"]), text


def one_port_warning(board, truth):
    if not truth.present_outage():
        assert "one_port" in {reason["code"] for reason in board.ask("status")["reasons"]}
        warnings = [it["message"] for it in board.ask("check")["findings"] if it["level"] == "warning"]
        assert re.search("only (anna|this node) (has|is known to have) an open port", " ".join(warnings)), warnings


def peers(board, truth):
    """Every two members that run are connected."""
    outage = truth.present_outage()
    connected = {peer["name"] for peer in board.ask("peers")["peers"]} & set(truth.members)
    running = set(truth.members) - {board.name, outage and outage.member}
    assert connected == (set() if is_isolated(board, truth) else running)


def members(board, truth):
    answer, text = board.ask("members"), board.say("members")
    listed, unknown = {it["name"]: it for it in answer["members"]}, answer.get("reach", {}).get("unknown", [])
    states = {name: "unknown" if name in unknown else it["state"] for name, it in listed.items()}
    check_states(board, truth, states)
    assert len(re.findall(r"\baway for\b", text)) == list(states.values()).count("away"), text
    outage = truth.present_outage()
    if outage and not is_isolated(board, truth):
        assert abs(listed[outage.member]["since"] - outage.began) <= TOLERANCE_SECONDS
    if not outage:
        assert not re.search(r"\b(yes|no) 0 %", text), f"a member that runs was never present: {text}"


def check(board, truth):
    findings = [it for it in board.ask("check")["findings"] if it["level"] in ("warning", "critical")]
    if is_isolated(board, truth):
        assert any((it["subject"], it["level"]) == ("node", "critical") for it in findings), findings
        return
    was_isolated = any(outage.isolates(board.name) for outage in truth.outages)
    for finding in findings:
        is_about_ports = finding["subject"] == "node" and "port" in finding["message"]
        is_about_host = finding["subject"] in HOST_HINTS
        is_true = is_about_ports or (finding["subject"] == "duties" and was_isolated)
        assert is_about_host or (finding["level"] == "warning" and is_true), finding


def last_round(board, truth):
    present = board.ask("status")
    answer = board.ask("round", str(present["round"] - 1))
    missed = [slot for slot in answer["slots"] + answer.get("seal_slots", []) if slot["outcome"] == "missed"]
    for slot in missed:
        times = slot["starts_at"] / 1000, present["slot_ms"] / 1000
        assert truth.may_miss_slot(board.name, slot["juror_name"], *times), slot
    assert answer["missed"] == len(missed)


def health(board, truth):
    code, text = board.fetch("/health")
    assert code == (503 if is_isolated(board, truth) else 200), text


def metrics(board, truth):
    lines = [line.removeprefix("hypernode_") for line in board.fetch("/metrics")[1].splitlines()]
    values = {name: float(value) for name, value in (it.rsplit(" ", 1) for it in lines if not it.startswith("#"))}
    assert values["healthy"] == (not is_isolated(board, truth))
    # What the node does not know is left out.
    words = {1: "up", 0: "away", None: "unknown"}
    check_states(board, truth, {name: words[values.get(f'member_up{{member="{name}"}}')] for name in truth.members})
    if not is_isolated(board, truth):
        assert values['members{state="away"}'] == bool(truth.present_outage())
        assert values["seal_late"] == 0
    if not any(outage.isolates(board.name) for outage in truth.outages):
        assert values["slots_missed_total"] == 0


def listed_outages(board, truth):
    """Pairs each true outage with its entry in the board's list. Fails if there are more or fewer entries."""
    since = truth.members[board.name]
    real = [it for it in truth.outages if it.began > since]
    listed = [it for it in board.ask("outages")["outages"] if it["to"] is None or it["to"] / 1000 > since]
    listed.sort(key=lambda it: it["from"])
    assert [it["name"] for it in listed] == [it.member for it in real], listed
    return list(zip(real, listed, strict=True))


def outages(board, truth):
    # Until it has a connection again, a board may not know whose outage it is.
    if is_isolated(board, truth):
        return
    for real, listed in listed_outages(board, truth):
        assert abs(listed["from"] / 1000 - real.began) <= TOLERANCE_SECONDS, (str(real), listed)
        is_on = real is truth.present_outage()
        if is_on:
            assert listed["to"] is None, (str(real), listed)
        else:
            assert listed["to"] and abs(listed["to"] / 1000 - real.ended) <= TOLERANCE_SECONDS, (str(real), listed)
        # Only the member itself can tell a power cut from a dead line.
        is_unknown = real.cause != STOPPED and is_on
        assert listed["cause"] == ("unknown" if is_unknown else real.cause), (str(real), listed)


def page_data(board, truth):
    overview = json.loads(board.fetch("/overview")[1])
    assert overview["health"] == ("degraded" if is_isolated(board, truth) else "healthy")
    check_states(board, truth, states_on_page(overview))
    if is_isolated(board, truth):
        return
    since = truth.members[board.name]
    for past in json.loads(board.fetch("/overview/days")[1])["members"]:
        real = [it for it in truth.outages if it.member == past["name"] and it.began > since]
        shown = {key: past.get(key) for key in ("name", "outages", "present_month")}
        assert len([it for it in past["outages"] if it["to"] / 1000 > since]) == len(real), shown
        assert shown["present_month"], shown
        assert (shown["present_month"] < 1) == bool(past["outages"]), shown


def page_text(board):
    """The words of the board's page in a browser."""
    # Chromium has no sandbox for root.
    command = ["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking"]
    command += [f"--user-data-dir={board.network.directory}/chromium", "--virtual-time-budget=5000", "--dump-dom"]
    page = board.execute(*command, f"http://{board.ip}:{HTTP_PORT}/").stdout
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", page)).split())


def page_in_browser(board, truth):
    """For a board that sees another one's outage."""
    away, count = truth.present_outage().member, len(truth.members)
    text = page_text(board)
    assert f"{away} is away" in text, text
    assert f"{count - 1} of {count} up" in text, text
    assert re.search(r"\d outage", text), text


ALL = [status, one_port_warning, peers, members, check, last_round, health, metrics, outages, page_data]


def viewers(boards, truth):
    """The boards whose programs run, and must tell the truth."""
    outage = truth.present_outage()
    is_down = outage and outage.cause != CUT_OFF and outage.member
    return [boards[name] for name in list(truth.members) if name != is_down and name not in truth.old]


def glance(board, truth):
    """What the page of a board shows at this moment and is not true. Unlike the others, this must hold at all times."""
    overview = json.loads(board.fetch("/overview")[1])
    outage = truth.trouble_at(time.time()) or truth.trouble_at(overview["time"] / 1000)
    found = []
    if overview["health"] != "healthy" and not (outage and outage.isolates(board.name)):
        codes = [it["code"] for it in overview["reasons"] if it["health"] != "healthy"]
        found.append(f"is {overview['health']}: {codes}")
    for name, state in states_on_page(overview).items():
        is_out = outage and outage.member == name
        is_out_of_sight = outage and outage.isolates(board.name) and state == "unknown"
        if name in truth.members and state != "up" and not (is_out or is_out_of_sight):
            found.append(f"calls {name} {state}")
    for slot in overview["round"]["slots"]:
        times = slot["starts_at"] / 1000, overview["slot_ms"] / 1000
        is_judged = times[0] > truth.members.get(slot["juror"], float("inf"))
        if is_judged and slot["outcome"] == "missed" and not truth.may_miss_slot(board.name, slot["juror"], *times):
            found.append("shows a slot of a member that runs as missed")
    return found
