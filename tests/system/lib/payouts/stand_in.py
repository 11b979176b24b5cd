#!/usr/bin/env python3
"""Stands in for the program `hypernode` where a story is too long for real nodes. Each member is there in each round.

`--config` names a JSON file with the newest sealed round and the weight of each reward address. What the timer
announces is added to the file beside it that ends with `.told`.
"""

import argparse
import json
import sys
from decimal import ROUND_DOWN, Decimal
from pathlib import Path

NETWORK_ID = "0123abcd"
NO_PLAN = {"plan": None, "reader": None, "record": None, "is_own": False, "is_by_reader": False}
NO_PLAN |= {"first_unpaid_round": None, "reports_to_repeat": 0, "obstacle": None}


def answer(given):
    if given.command == "join":
        return {"id": NETWORK_ID * 8}

    facts = json.loads(given.config.read_text())
    if given.command == "status":
        return {"seal": {"index": facts["sealed"] + 1, "adopted": facts["sealed"] + 1, "round": facts["sealed"]}}
    if given.plan:
        return NO_PLAN
    if given.payout:
        return write_payout(given, facts["weights"])

    with open(given.config.with_suffix(".told"), "a") as told:
        print(*sys.argv[1:], file=told)
    return {}


def write_payout(given, weights):
    amount = given.amount or given.per_round * (given.to - given.first + 1)
    parts = {it: amount * weight / sum(weights.values()) for it, weight in weights.items()}
    parts = {it: coins.quantize(Decimal("1e-8"), ROUND_DOWN) for it, coins in parts.items()}
    parts[min(parts)] += amount - sum(parts.values())

    file = given.payout / f"payout-{NETWORK_ID}-{given.first}-{given.to}.csv"
    file.write_text("".join(f"{it},{coins:f}\n" for it, coins in parts.items()))
    rewards = [{"reward_address": it, "amount": f"{coins:f}"} for it, coins in parts.items()]
    published = {"from": given.first, "to": given.to, "amount": f"{amount:f}", "rewards": rewards}
    file.with_suffix(".json").write_text(json.dumps(published))
    return published | {"file": str(file)}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(allow_abbrev=False)
    parser.add_argument("command")
    parser.add_argument("--plan", action="store_true")
    parser.add_argument("--from", dest="first", type=int)
    for name, kind in {"to": int, "amount": Decimal, "per-round": Decimal, "payout": Path, "config": Path}.items():
        parser.add_argument(f"--{name}", type=kind)
    print(json.dumps(answer(parser.parse_known_args()[0])))
