"""Counts what the holders have earned by a share of the block rewards, which only the paying wallet can tell.

The node shows what is owed from the first round without a sealed report on. That round moves between two runs of the
timer. So the sum is divided wherever a payout ends, and the node adds up the parts that are still open.
"""

from bisect import bisect_left
from dataclasses import dataclass, replace
from decimal import Decimal
from itertools import pairwise

from ..base.common import Json
from ..payouts.payer import Payer
from ..payouts.payout import Period
from ..payouts.plan import Plan

# The last part takes all further rounds.
PARTS_MAX = 200


@dataclass(frozen=True)
class Earned:
    """What all holders together get for some rounds, by the plan."""

    period: Period
    coins: Decimal

    def to_json(self) -> Json:
        return {"from": self.period.first, "to": self.period.last, "amount": f"{self.coins:.8f}"}


def count_earnings(plan: Plan, payer: Payer, unreported: Period, payouts: list[Period]) -> list[Earned]:
    """Goes through the sealed rounds without a report, as far as their block rewards are final."""
    if unreported.length <= 0 or not plan.shares_rewards_in(unreported):
        return []

    rounds = range(unreported.first, unreported.last + 1)
    final_count = bisect_left(rounds, True, key=lambda last: not payer.is_income_final(replace(unreported, last=last)))
    if not final_count:
        return []

    parts = divide(plan, replace(unreported, last=rounds[final_count - 1]), payouts)
    # Rounds without blocks lose no rewards, since they are paid with later ones.
    return [Earned(part, plan.amount_for(part, part.length, payer.count_income)) for part in parts]


def divide(plan: Plan, whole: Period, payouts: list[Period]) -> list[Period]:
    """Cuts after each period of the plan, and after each payout. A seal may have moved the end of that."""
    planned_ends = range(plan.end_of_period_with(whole.first), whole.last, plan.rounds)
    ends = {*planned_ends[:PARTS_MAX], *(payout.last for payout in payouts)}
    starts = sorted(end + 1 for end in ends if whole.first <= end < whole.last)
    bounds = [whole.first, *starts[: PARTS_MAX - 1], whole.last + 1]
    return [replace(whole, first=first, last=end - 1) for first, end in pairwise(bounds)]


def check_rewards_are_kept(plan: Plan, earnings: list[Earned], paid: list[Period], balance: Decimal) -> list[str]:
    """A reward can be spent before it counts, so the wallet is short only if coins were taken out, or went on fees."""
    unpaid = [earned for earned in earnings if not any(earned.period.overlaps(period) for period in paid)]
    owed = sum((earned.coins for earned in unpaid if plan.shares_rewards_in(earned.period)), Decimal(0))
    if balance >= owed:
        return []
    return [f"the wallet has {balance:f} coins, and already owes {owed:f} of its block rewards; add coins"]
