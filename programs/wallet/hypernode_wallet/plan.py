"""The timer's plan, and the periods and amounts that follow from it. There is no IO.

The plan lays a grid over the rounds. Our own marks and the closed periods come first, so a payout by hand, or one by an
earlier plan, only shortens the periods around it.
"""

from dataclasses import dataclass, replace
from decimal import ROUND_DOWN, Decimal

from .common import UNIT
from .history import History
from .payout import Period


@dataclass(frozen=True)
class Plan:
    first_round: int
    # The length of a period.
    rounds: int
    coins: Decimal
    # Whether `coins` is for each round with blocks. Otherwise it is for each period, and a standstill loses none of it.
    is_per_round: bool = False

    @property
    def coins_per_period(self) -> Decimal:
        return self.coins * self.rounds if self.is_per_round else self.coins

    def end_of_period_with(self, round_number: int) -> int:
        periods_before = (round_number - self.first_round) // self.rounds
        return self.first_round + (periods_before + 1) * self.rounds - 1

    def amount_for(self, period: Period, rounds_with_blocks: int) -> Decimal:
        if self.is_per_round:
            return self.coins * rounds_with_blocks
        return max(UNIT, (self.coins * period.length / self.rounds).quantize(UNIT, ROUND_DOWN))

    def is_worth_paying(self, period: Period, rounds_with_blocks: int) -> bool:
        """Whoever was there in the few rounds of a standstill must not get the sum of the whole period."""
        return rounds_with_blocks > 0 if self.is_per_round else 4 * rounds_with_blocks >= period.length


@dataclass(frozen=True)
class Stretch:
    """The rounds of the next payout, before the seals have had their say."""

    period: Period
    # The round after this one is taken. None if no later round is.
    limit: int | None

    @property
    def can_grow(self) -> bool:
        return self.period.last != self.limit

    def up_to(self, last: int) -> "Stretch":
        last = last if self.limit is None else min(last, self.limit)
        return replace(self, period=replace(self.period, last=last))


def skip_closed(start: int, closed: list[Period]) -> int:
    """The first round from `start` on that is in none of these periods."""
    while covering := next((it for it in closed if it.first <= start <= it.last), None):
        start = covering.last + 1
    return start


def choose_stretch(network_id: str, start: int, plan: Plan, history: History, closed: list[Period]) -> Stretch:
    """The first rounds from `start` on that are not closed."""
    own = history.own_periods(network_id, are_accepted=True)

    # An attempt keeps its bounds, unless some of its rounds have been settled in another way.
    for period in reversed(history.own_periods(network_id, are_accepted=False)):
        if period.first >= plan.first_round and not any(period.overlaps(it) for it in closed + own):
            own.append(period)

    # The rest of a payout that began earlier is not ours to pay again.
    start = skip_closed(start, closed)
    while begun := next((it for it in own if it.first < start <= it.last), None):
        start = skip_closed(begun.last + 1, closed)

    if marked := next((it for it in own if it.first == start), None):
        return Stretch(marked, limit=marked.last)
    limit = min((it.first - 1 for it in closed + own if it.first > start), default=None)
    return Stretch(Period(network_id, start, start), limit).up_to(plan.end_of_period_with(start))
