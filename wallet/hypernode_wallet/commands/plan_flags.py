"""Makes a plan of the flags for its prices."""

import argparse
from dataclasses import replace
from datetime import date

from ..base.common import Failure
from ..base.network import Network
from ..payouts.announced import COINS_UNIT, list_price_words
from ..payouts.plan import Basis, Change, Plan, Price
from .payout_flags import LaterPrice, parse_service_words

WEEK_SECONDS = 7 * 86_400


def has_price(given: argparse.Namespace) -> bool:
    return bool(given.amount or given.per_round or given.block_share)


def read_plan(given: argparse.Namespace, network: Network, first_round: int) -> Plan:
    numbers = {Basis.PERIOD: given.amount, Basis.ROUND: given.per_round, Basis.BLOCK_SHARE: given.block_share}
    [price] = (Price(number, basis) for basis, number in numbers.items() if number)
    plan = Plan(first_round, given.rounds or count_rounds_in_week(network), price)
    for later in given.then:
        plan = plan.with_change(read_change(later, plan, network))
    return plan


def amend_plan(plan: Plan, given: argparse.Namespace, network: Network) -> Plan:
    """Adds the dates of --then. One that the plan has already gets the new price."""
    changes = [read_change(later, plan, network) for later in given.then]
    for change in changes:
        plan = plan.without_change_at(change.first_round)
    for change in changes:
        plan = plan.with_change(change)
    return replace(plan, rounds=given.rounds or plan.rounds)


def read_change(later: LaterPrice, plan: Plan, network: Network) -> Change:
    start = network.first_round_on(later.start) if isinstance(later.start, date) else later.start
    if later.unit == "%":
        return Change(start, Price(later.number, Basis.BLOCK_SHARE))
    return Change(start, Price(later.number, Basis.ROUND if plan.price.basis == Basis.ROUND else Basis.PERIOD))


def require_units(plan: Plan, typed: list[LaterPrice]) -> None:
    """Beside a percentage, a bare number could be meant as coins or as another percentage."""
    for later in typed:
        if plan.has_block_share and not later.unit:
            value = f"{later.start}={later.number:f}"
            problem = f"--then {value} has no unit, and this plan has a percentage"
            raise Failure(f"{problem}; write {value}% or {value}{COINS_UNIT}")


def check_announced_plan(plan: Plan) -> None:
    """A reader can announce more than the timer's service can be told."""
    words = ["--network", "", "--ledger", "", "--first-round", str(plan.first_round), "--rounds", str(plan.rounds)]
    try:
        given = parse_service_words(words + list_price_words(plan, has_units=False))
        understood = read_plan(given, Network("", 0, 0, 0), given.first_round)
        if understood != plan:
            raise Failure("it mixes coins for each round with other prices")
    except Failure as failure:
        advice = "give your own price with --amount, --per-round or --block-share"
        raise Failure(f"the timer cannot pay by the announced plan ({failure}); {advice}") from None


def count_rounds_in_week(network: Network) -> int:
    if not network.round_seconds:
        raise Failure("the length of a round is not known; say with --rounds how many make a period")
    return max(1, WEEK_SECONDS // network.round_seconds)
