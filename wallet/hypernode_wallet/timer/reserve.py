"""Says how long the timer's wallet lasts, and warns the maintainer before it runs dry."""

from decimal import Decimal

from ..payouts.owed import Account
from ..payouts.payer import Payer
from ..payouts.payout import Period
from ..payouts.plan import Basis, Plan
from ..treasury.payout_options import PayerOptions, TimerOptions
from .reckoner import usual_fee_limit

# The owner is warned when the wallet has less than this many payouts.
RESERVE_PERIODS = 2
# No more payouts than these are counted. That is two hundred years of weekly ones.
COUNTED_PERIODS_MAX = 10_000


def check_coins_for_fees(plan: Plan, payer: Payer, paid: Account) -> list[str]:
    """A share of the block rewards is always there, and its fees may not be."""
    is_share = plan.price_at(paid.period.last).basis == Basis.BLOCK_SHARE
    if is_share and payer.balance() < RESERVE_PERIODS * paid.fees_paid:
        # This goes into the notes, which all users may read, so it does not name the balance.
        return ["the wallet has too little left for fees; add coins, or share less of the block rewards"]
    return []


def check_balance(options: TimerOptions, payer: Payer, balance: Decimal, network_id: str, next_round: int) -> list[str]:
    """Block rewards count as if they came as in the last period."""
    plan = options.plan
    amounts = [plan.fixed_amount_at(next_round + it * plan.rounds) for it in range(RESERVE_PERIODS)]
    needed = sum(it + limit_of_fees(options.payer, it) for it in amounts if it)
    if balance >= needed:
        return []

    income = payer.count_income(Period(network_id, next_round - plan.rounds, next_round - 1), may_fetch=False)
    if balance + RESERVE_PERIODS * income >= needed:
        return []
    return [f"the wallet has {balance:f} coins, and the next two payouts may need {needed:f}"]


def count_covered_periods(options: TimerOptions, balance: Decimal, next_round: int) -> int | None:
    """How many payouts a balance covers, with their highest fees. None if it lasts until block rewards pay for them."""
    plan = options.plan
    for count in range(COUNTED_PERIODS_MAX):
        amount = plan.fixed_amount_at(next_round + count * plan.rounds)
        if not amount:
            return None
        balance -= amount + limit_of_fees(options.payer, amount)
        if balance < 0:
            return count
    return COUNTED_PERIODS_MAX


def limit_of_fees(options: PayerOptions, amount: Decimal) -> Decimal:
    """Bismuth's fee is fixed, and has no limit unless one is named."""
    return options.fees.limit or (Decimal(0) if options.key else usual_fee_limit(amount))
