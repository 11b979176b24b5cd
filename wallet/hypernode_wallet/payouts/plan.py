"""The timer's plan, and the periods and amounts that follow from it. There is no IO.

The plan lays a grid over the rounds. Our own marks and the closed periods come first, so a payout by hand, or one by an
earlier plan, only shortens the periods around it. Prices have dates of their own, and a period across one is paid in
proportion.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from decimal import ROUND_DOWN, Decimal
from enum import StrEnum
from itertools import pairwise

from ..base.common import UNIT, Failure
from .history import History
from .notes import Notes
from .payout import Period

# The record of a plan has room for so many dates.
CHANGES_MAX = 40


class Basis(StrEnum):
    """What the number of a price means. The values are the options that give it."""

    # Coins for each period. A standstill loses none of them.
    PERIOD = "--amount"
    # Coins for each round with blocks.
    ROUND = "--per-round"
    # The percentage of the wallet's block rewards.
    BLOCK_SHARE = "--block-share"


@dataclass(frozen=True)
class Price:
    number: Decimal
    basis: Basis = Basis.PERIOD

    def __str__(self) -> str:
        """As `--then` of `autopay` takes it."""
        return f"{self.number.normalize():f}" + "%" * (self.basis == Basis.BLOCK_SHARE)


@dataclass(frozen=True)
class Change:
    first_round: int
    price: Price


@dataclass(frozen=True)
class Plan:
    first_round: int
    # The length of a period.
    rounds: int
    price: Price
    # Invariant: in the order of their rounds, which differ.
    changes: tuple[Change, ...] = ()

    @property
    def has_block_share(self) -> bool:
        return any(it.basis == Basis.BLOCK_SHARE for it in [self.price, *(it.price for it in self.changes)])

    def with_change(self, change: Change) -> "Plan":
        if any(it.first_round == change.first_round for it in self.changes):
            raise Failure(f"--then names round {change.first_round} twice; give one amount for each date")
        if len(self.changes) == CHANGES_MAX:
            raise Failure(f"a plan has at most {CHANGES_MAX} dates; leave out the oldest or the last --then")
        if self.price.basis == Basis.ROUND and change.price.basis != Basis.ROUND:
            raise Failure("a share of the block rewards cannot follow --per-round; give --amount in its place")
        return replace(self, changes=tuple(sorted([*self.changes, change], key=lambda it: it.first_round)))

    def without_change_at(self, round_number: int) -> "Plan":
        return replace(self, changes=tuple(change for change in self.changes if change.first_round != round_number))

    def shares_rewards_in(self, period: Period) -> bool:
        return any(price.basis == Basis.BLOCK_SHARE for _, price in self.divide(period))

    def price_at(self, round_number: int) -> Price:
        return next((it.price for it in reversed(self.changes) if it.first_round <= round_number), self.price)

    def as_from(self, round_number: int) -> "Plan":
        """The same plan for this round and the later ones, without the prices that are over."""
        later = tuple(it for it in self.changes if it.first_round > round_number)
        return replace(self, price=self.price_at(round_number), changes=later)

    def end_of_period_with(self, round_number: int) -> int:
        periods_before = (round_number - self.first_round) // self.rounds
        return self.first_round + (periods_before + 1) * self.rounds - 1

    def divide(self, period: Period) -> list[tuple[Period, Price]]:
        """The parts of a period between the dates of the plan."""
        dates = [it.first_round for it in self.changes if period.first < it.first_round <= period.last]
        bounds = pairwise([period.first, *dates, period.last + 1])
        return [(replace(period, first=first, last=end - 1), self.price_at(first)) for first, end in bounds]

    def amount_for(self, period: Period, rounds_with_blocks: int, income_of: Callable[[Period], Decimal]) -> Decimal:
        """It is 0 only if the rounds had no blocks, or no block rewards to share."""
        amount = Decimal(0)
        for part, price in self.divide(period):
            match price.basis:
                case Basis.PERIOD:
                    amount += price.number * part.length / self.rounds
                case Basis.ROUND:
                    amount += price.number * rounds_with_blocks * part.length / period.length
                case Basis.BLOCK_SHARE:
                    amount += price.number * income_of(part) / 100
        return max(UNIT, amount.quantize(UNIT, ROUND_DOWN)) if amount and rounds_with_blocks else Decimal(0)

    def fixed_amount_at(self, round_number: int) -> Decimal:
        """What a whole period costs at the price of this round. 0 if block rewards pay for it."""
        price = self.price_at(round_number)
        return price.number * {Basis.PERIOD: 1, Basis.ROUND: self.rounds, Basis.BLOCK_SHARE: 0}[price.basis]

    def has_enough_blocks(self, period: Period, rounds_with_blocks: int) -> bool:
        """Whoever was there in the few rounds of a standstill must not get the sum of the whole period."""
        return rounds_with_blocks > 0 if self.price.basis == Basis.ROUND else 4 * rounds_with_blocks >= period.length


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


def list_closed(plan: Plan, notes: Notes) -> list[Period]:
    """The rounds that the timer leaves alone. Those before its plan are among them, unless their payout was undone."""
    before_plan = Period(notes.network_id, 0, plan.first_round - 1).without_all([it.period for it in notes.undone])
    return notes.closed + [it for it in before_plan if it.length]


def choose_stretch(start: int, plan: Plan, history: History, notes: Notes, closed: list[Period]) -> Stretch:
    """The first rounds from `start` on that are not closed."""
    network_id, undone = notes.network_id, [it.period for it in notes.undone]
    own = history.own_periods(network_id, are_accepted=True)

    # A payout that was undone or only signed keeps its bounds, unless some of its rounds are settled in another way.
    for period in [*undone, *reversed(history.own_periods(network_id, are_accepted=False))]:
        if not any(period.overlaps(it) for it in closed + own):
            own.append(period)

    # The rest of a payout that began earlier is not ours to pay again.
    first = skip_closed(start, closed)
    while begun := next((it for it in own if it.first < first <= it.last), None):
        first = skip_closed(begun.last + 1, closed)

    if marked := next((it for it in own if it.first == first), None):
        return Stretch(marked, limit=marked.last)
    limit = min((it.first - 1 for it in closed + own if it.first > first), default=None)
    return Stretch(Period(network_id, first, first), limit).up_to(plan.end_of_period_with(first))
