"""The places where a node of the public stage says how things are. Each function holds one against the truth, once."""

import json

from .holder import WORDS_FOR_FRIENDS

REGISTRATION_REASONS = {
    "not_sent": "observer",
    "refused": "registration_refused",
    "ended": "registration_ended",
}
STANDSTILL_REASONS = {"no_seal", "votes_missing", "few_peers", "quorum_thin", "registry_stuck"}


def members(board, stage):
    answer = board.get("/v1/members")
    listed = {it["address"]: it for it in answer["members"]}
    assert {it for it, facts in stage.facts.items() if (facts.address in listed) != facts.is_member} == set()
    assert len(listed) == sum(it.is_member for it in stage.facts.values()) and not answer["leaving"]
    for other, facts in stage.facts.items():
        if shown := listed.get(facts.address):
            state = "up" if facts.runs else "away" if facts.was_seen else "new"
            assert (shown["state"], shown["votes"], shown["weight"]) == (state, facts.votes, facts.weight), other
            assert (shown["owner"], shown["reward"]) == (facts.registration.owner, facts.registration.reward), other
            assert bool(shown["present"]) == facts.was_seen, shown
            assert facts.was_seen or not shown["blocks"], shown


def registration(board, stage):
    answer, facts = board.get("/v1/masternode"), stage.facts[board]
    shown = answer["registration"]
    if stage.is_list_stuck() and not facts.is_member and shown["stage"] == "unknown":
        return
    assert (shown["stage"], shown["cause"], shown["voting"]) == (facts.stage, facts.cause, facts.votes), shown
    assert (answer["transaction"] is None) == facts.is_member, answer["transaction"]
    if facts.is_member:
        entry = [shown["entry"][key] for key in ("owner", "reward", "ip", "weight")]
        ip = board.router.ip if facts.registers_ip else "0.0.0.0"
        assert entry == [facts.registration.owner, facts.registration.reward, ip, facts.weight]
    else:
        assert answer["turn"]["at"] is None, answer["turn"]
    assert answer["warnings"] == []


def quorum(board, stage):
    shown, spare = board.get("/v1/masternode")["quorum"], stage.spare_weight()
    assert (shown["state"] == "stalled") == (spare < 0), shown
    if spare >= 0:
        assert (shown["weight"], shown["heard_weight"], shown["spare_weight"]) == (*stage.voting_weight(), spare), shown
    assert spare != 0 or shown["state"] == "thin", shown


def ledger(board, stage):
    answer = board.get("/v1/masternode")
    shown, registry = answer["ledger"], answer["registry"]
    if stage.spare_weight() >= 0 and not stage.facts[board].is_forked:
        assert bool(registry["stuck"]) == stage.is_list_stuck(), registry
    if board in stage.servers:
        assert (shown["source"], registry["source"], shown["fresh"]) == ("ledger", "ledger", True), shown
        return
    states = {it["host"]: it["state"] for it in registry["readers"]}
    for server in stage.servers:
        facts = stage.facts[server]
        state = "silent" if not facts.runs else "differs" if facts.is_forked else "agrees"
        assert states[server.public_address] == state or (facts.runs and stage.is_list_stuck()), registry
    if not stage.is_list_stuck():
        assert (shown["source"], registry["source"], shown["fresh"]) == ("readers", "readers", True), shown


def shares(board, stage):
    # The week, because a story may run through midnight.
    shown = board.get("/v1/masternode")["shares"]["week"]
    assert shown, "no share is shown"
    counted = stage.count_shares(shown["from"], shown["to"])
    assert (shown["shares"], shown["all_shares"]) == (counted[board], sum(counted.values())), (shown, counted)
    assert abs(shown["percent"] - 100 * counted[board] / sum(counted.values())) <= 0.01, shown
    assert shown["blocks"] == sum(it[stage.facts[board].address] for it in stage.read_credited(shown["to"]).values())


def check_reasons(board, stage, answer):
    """Each trouble must be among the reasons of the node's health, and nothing else."""
    facts, spare, codes = stage.facts[board], stage.spare_weight(), {it["code"] for it in answer["reasons"]}
    required, allowed = set(), {"first_vote", "port_closed", "row_refused", "disk", "memory", "system", "temperature"}
    if not facts.is_member:
        allowed |= {"observer", "dropped"}
        (allowed if stage.is_list_stuck() else required).add(REGISTRATION_REASONS[facts.stage])
    if stage.is_list_stuck():
        required.add("registry_stuck")
    if any(it.is_forked for it in stage.facts.values()):
        (required if facts.is_forked else allowed).add("registry_differs")
    if spare < 0:
        assert answer["health"] == "degraded", answer["reasons"]
        allowed |= STANDSTILL_REASONS
    elif spare <= 1:
        (allowed if spare else required).add("quorum_thin")
    assert required <= codes <= required | allowed, answer["reasons"]


def status(board, stage):
    answer, text = board.get("/v1/status"), board.say("status")
    check_reasons(board, stage, answer)
    assert answer["holder"]["registration"]["message"][1:-1] in text, text
    assert not WORDS_FOR_FRIENDS.search(text), text


def page_data(board, stage):
    overview = json.loads(board.fetch("/overview")[1])
    check_reasons(board, stage, overview)
    listed = [it for it in stage.facts.values() if it.is_member]
    up, away = sum(it.runs for it in listed), sum(it.was_seen and not it.runs for it in listed)
    assert (overview["member_count"], overview["members_up"], overview["members_away"]) == (len(listed), up, away)
    for reason in overview["reasons"]:
        assert not WORDS_FOR_FRIENDS.search(f"{reason['title']} {reason['advice']} {reason['text']}"), reason


def metrics(board, stage):
    lines = [line.removeprefix("hypernode_") for line in board.fetch("/metrics")[1].splitlines()]
    values = {name: float(value) for name, value in (it.rsplit(" ", 1) for it in lines if not it.startswith("#"))}
    assert values['members{state="up"}'] == sum(it.is_member and it.runs for it in stage.facts.values())
    facts, spare = stage.facts[board], stage.spare_weight()
    assert values[f'registration{{stage="{facts.stage}"}}'] == 1 or stage.is_list_stuck()
    assert values["is_voter"] == facts.votes
    assert (values.get('shares{period="week"}', 0) > 0) == facts.was_seen
    assert values.get("quorum_spare_weight") == (spare if spare >= 0 else None)
    assert values["seal_late"] == (spare < 0)


ALL = [members, registration, quorum, ledger, shares, status, page_data, metrics]
