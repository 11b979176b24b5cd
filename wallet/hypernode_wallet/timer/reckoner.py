"""Asks the node what each member has earned in a period, and holds that against what is paid."""

from dataclasses import dataclass
from decimal import Decimal
from enum import StrEnum

from ..coin.fees import SMALL_FEE
from ..payouts.history import History
from ..payouts.notes import Notes
from ..payouts.owed import Account, Bill, assess
from ..payouts.own_node import LedgerBehind, NoFigures, Shares
from ..payouts.payer import Payer, make_bill
from ..payouts.payout import Period
from ..payouts.plan import Stretch, choose_stretch
from ..treasury.payout_options import TimerOptions

# Anybody can write any number of marks, and each takes a look at the figures.
FOREIGN_PERIODS_MAX = 100
# Without --max-fee, the timer spends at most this part of a period's sum on fees.
UNATTENDED_FEE_SHARE = Decimal("0.05")


@dataclass(frozen=True)
class Payout:
    """A sealed period, with some amount shared for it."""

    # None if nobody was there.
    shares: Shares | None
    account: Account
    unpayable: list[str]


class Delay(StrEnum):
    FEW_BLOCKS = "few of them have blocks, so they are paid with the next period"
    NO_INCOME = "the wallet has got no block rewards for them, so they are paid with the next period"
    LEDGER = "they are paid when the ledger has a block that is dated after them"
    INCOME_NOT_FINAL = "they are paid when a block that is dated after them is final"


@dataclass(frozen=True)
class Span:
    """The rounds of a payout, as the seals have made them."""

    period: Period
    # The end of the plan's last period that it has. A seal may come later.
    due_round: int
    # None if the period is not over.
    rounds_with_blocks: int | None
    # Why a period that the plan has ended is not over.
    delay: Delay | None = None


@dataclass(frozen=True)
class Reckoner:
    options: TimerOptions
    payer: Payer
    notes: Notes
    sealed_round: int | None

    def find_span(self, stretch: Stretch, history: History) -> Span:
        """Lets a period end at a seal. One with too few blocks, or with nothing to share, is joined with the next."""
        plan, delay = self.options.plan, None
        due_round = plan.end_of_period_with(stretch.period.first)
        while self.sealed_round is not None and stretch.period.last <= self.sealed_round:
            try:
                last_round, rounds_with_blocks = self.options.node.count_rounds_with_blocks(stretch.period)
            except LedgerBehind:
                return Span(stretch.period, due_round, None, Delay.LEDGER)

            stretch = stretch.up_to(last_round)
            if history.known_until < self.options.payer.network.start_of(stretch.period.last + 1):
                return Span(stretch.period, due_round, None, Delay.LEDGER)
            if plan.shares_rewards_in(stretch.period) and not self.payer.is_income_final(stretch.period):
                return Span(stretch.period, due_round, None, Delay.INCOME_NOT_FINAL)
            delay = self.find_delay(stretch.period, rounds_with_blocks, history) if stretch.can_grow else None
            if not delay:
                return Span(stretch.period, due_round, rounds_with_blocks)

            due_round = plan.end_of_period_with(stretch.period.last + 1)
            stretch = stretch.up_to(due_round)
        return Span(stretch.period, due_round, None, delay)

    def find_delay(self, period: Period, rounds_with_blocks: int, history: History) -> Delay | None:
        if not self.options.plan.has_enough_blocks(period, rounds_with_blocks):
            return Delay.FEW_BLOCKS
        if self.amount_for(period, rounds_with_blocks):
            return None

        # An earlier wallet may have got the rewards, and shared them. Its payout must not be taken off the next one.
        has_marks = any(it.names_any_of(period) for it in history.transfers)
        is_paid = has_marks and self.with_amount(period, history, Decimal(1)).account.is_paid_by_other_wallet
        return None if is_paid else Delay.NO_INCOME

    def amount_for(self, period: Period, rounds_with_blocks: int) -> Decimal:
        """A payout that was undone keeps its amount, whatever the plan says by now."""
        undone = self.notes.find_undone(period)
        if undone and undone.amount:
            return undone.amount
        return self.options.plan.amount_for(period, rounds_with_blocks, self.payer.count_income)

    def by_plan(self, period: Period, history: History, rounds_with_blocks: int | None = None) -> Payout:
        if rounds_with_blocks is None:
            _, rounds_with_blocks = self.options.node.count_rounds_with_blocks(period)
        return self.with_amount(period, history, self.amount_for(period, rounds_with_blocks))

    def with_amount(self, period: Period, history: History, amount: Decimal) -> Payout:
        shares = self.options.node.share(period, amount) if amount else None
        began_at, ended_at = map(self.options.payer.network.start_of, (period.first, period.last + 1))
        earned = Bill(
            period,
            shares.parts if shares else {},
            self.options.payer.at_least,
            began_at=began_at,
            ended_at=ended_at,
            usual_fee_limit=usual_fee_limit(self.scale_to_whole_period(period, amount)),
        )
        bill, unpayable = make_bill(self.payer, earned)
        return Payout(shares, assess(bill, history, self.notes), unpayable)

    def scale_to_whole_period(self, period: Period, amount: Decimal) -> Decimal:
        """A short period has as many payees as a whole one, so its fees may be as high."""
        plan = self.options.plan
        return max(amount, amount * plan.rounds / period.length, plan.fixed_amount_at(period.first))

    def list_spans(self, history: History, closed: list[Period]) -> list[Span]:
        """The open periods. All but the last are over."""
        spans: list[Span] = []
        while not spans or spans[-1].rounds_with_blocks is not None:
            start = spans[-1].period.last + 1 if spans else 0
            spans.append(self.find_span(choose_stretch(start, self.options.plan, history, self.notes, closed), history))
        return spans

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
            except LedgerBehind:
                continue
        return None


def usual_fee_limit(amount: Decimal) -> Decimal:
    return max(SMALL_FEE, round(UNATTENDED_FEE_SHARE * amount, 8))
