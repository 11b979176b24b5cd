"""Asks the node what each member has earned in a period, and holds that against what is paid."""

from dataclasses import dataclass
from decimal import Decimal

from .history import History
from .notes import Notes
from .owed import Account, Bill, assess
from .own_node import NoFigures, Shares
from .payer import Payer, make_bill
from .payout import Period
from .payout_options import TimerOptions
from .plan import Stretch

# Anybody can write any number of marks, and each takes a look at the figures.
FOREIGN_PERIODS_MAX = 100


@dataclass(frozen=True)
class Payout:
    """A sealed period, with some amount shared for it."""

    # None if nobody was there.
    shares: Shares | None
    account: Account
    unpayable: list[str]


@dataclass(frozen=True)
class Span:
    """The rounds of a payout, as the seals have made them."""

    period: Period
    # The end of the plan's last period that it has. A seal may come later.
    due_round: int
    # None if the period is not over.
    rounds_with_blocks: int | None


@dataclass(frozen=True)
class Reckoner:
    options: TimerOptions
    payer: Payer
    notes: Notes
    sealed_round: int | None

    def find_span(self, stretch: Stretch) -> Span:
        """Lets a period end at a seal. One with too few blocks is joined with the next."""
        plan = self.options.plan
        due_round = plan.end_of_period_with(stretch.period.first)
        while self.sealed_round is not None and stretch.period.last <= self.sealed_round:
            last_round, rounds_with_blocks = self.options.node.count_rounds_with_blocks(stretch.period)
            stretch = stretch.up_to(last_round)
            if not stretch.can_grow or plan.is_worth_paying(stretch.period, rounds_with_blocks):
                return Span(stretch.period, due_round, rounds_with_blocks)

            due_round = plan.end_of_period_with(stretch.period.last + 1)
            stretch = stretch.up_to(due_round)
        return Span(stretch.period, due_round, rounds_with_blocks=None)

    def by_plan(self, period: Period, history: History, rounds_with_blocks: int | None = None) -> Payout:
        if rounds_with_blocks is None:
            _, rounds_with_blocks = self.options.node.count_rounds_with_blocks(period)
        amount = self.options.plan.amount_for(period, rounds_with_blocks) if rounds_with_blocks else None
        return self.with_amount(period, history, amount)

    def with_amount(self, period: Period, history: History, amount: Decimal | None) -> Payout:
        shares = self.options.node.share(period, amount) if amount else None
        began_at = self.options.payer.network.start_of(period.first)
        earned = Bill(period, shares.parts if shares else {}, self.options.payer.at_least, began_at=began_at)
        bill, unpayable = make_bill(self.payer, earned)
        return Payout(shares, assess(bill, history, self.notes), unpayable)

    def find_payout_of_other_wallet(self, history: History, *, after: int) -> Period | None:
        """The latest period that begins after a round, and for which another wallet seems to have made a payout."""
        periods = history.foreign_periods(self.notes.network_id)
        sealed = [it for it in periods if after < it.first and it.last <= (self.sealed_round or 0)]
        for period in sealed[:FOREIGN_PERIODS_MAX]:
            try:
                if self.by_plan(period, history).account.is_paid_by_other_wallet:
                    return period
            except NoFigures:
                return period
        return None
