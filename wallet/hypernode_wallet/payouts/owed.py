"""Decides what is owed for a period. `pay`, `books` and the timer all ask here, on every coin. There is no IO.

**Our own payment settles a payee, whatever its amount. What others have paid is taken off.**

Anybody can write a mark, so a mark of another wallet proves only that coins have arrived. It may be a stranger's, which
must stop nothing, or ours from an earlier wallet, which must not be paid again. Taking its amounts off serves both.
Where the coin's chain cannot tell, there is a doubt, and a person answers once.

Read `assess` first.
"""

from collections import defaultdict
from dataclasses import dataclass, replace
from decimal import Decimal

from ..base.common import UNIT
from .history import Amounts, History, Progress, Transfer, total_of
from .notes import Notes
from .payout import Period


@dataclass(frozen=True)
class Bill:
    """What each payee has earned in a period."""

    period: Period
    parts: Amounts
    # Smaller payments are rounded up to this.
    least: Decimal
    # Whether a person has chosen these rounds and amounts. The timer's may differ from those of any earlier payment.
    is_by_hand: bool = False
    # When the period began, in Unix seconds. 0 if that is not known.
    began_at: int = 0
    # When it ended, likewise.
    ended_at: int = 0
    # The most that its fees may cost, unless the person has named a limit.
    usual_fee_limit: Decimal | None = None


@dataclass(frozen=True)
class Doubt:
    """Why a period may have been paid, although no mark says so."""

    reason: str
    # Names for what has raised it. An answer covers these, and nothing that turns up later.
    evidence: list[str]


@dataclass(frozen=True)
class Batch:
    """Payments that are sent together, because the same earlier attempts have them."""

    # They are not rounded up yet.
    owed: Amounts
    # Our signed transactions that pay any of these payees, oldest first. Each can still be mined, so a new transaction
    # must make that impossible, or wait until it is.
    rivals: list[Transfer]
    # The rivals that can be sent again as they are, newest first.
    repeatable: list[Transfer]


@dataclass(frozen=True)
class Account:
    """Where the payout of a period stands."""

    bill: Bill
    # Our accepted transactions for any of these rounds.
    ours: list[Transfer]
    # Our other ones, which can still be mined.
    attempts: list[Transfer]
    # The transactions of others that pay any payee for any of these rounds.
    gifts: list[Transfer]
    # What is left to send. It is not rounded up yet.
    owed: Amounts
    # The payees whose whole part others have sent, but not finally.
    waiting: list[str]
    doubts: list[Doubt]
    # Our transactions that have merged coins or raised a fee for it.
    upkeep: list[Transfer]
    # Whether the ledger has no block yet that is dated after the period. It may then lack a payout that is mined.
    is_early: bool

    @property
    def period(self) -> Period:
        return self.bill.period

    @property
    def is_settled(self) -> bool:
        """Whether final payments leave nothing owed."""
        return not self.owed and not self.waiting and all(it.progress == Progress.FINAL for it in self.ours)

    @property
    def payments(self) -> list[Transfer]:
        """The transactions to show for this period."""
        return self.ours or self.gifts

    @property
    def is_paid_by_other_wallet(self) -> bool:
        """Whether others have paid most payees anything. A stranger's one cheap payment is no payout."""
        reached = {payee for it in self.gifts for payee in it.amounts if payee in self.bill.parts}
        return 2 * len(reached) > len(self.bill.parts)

    @property
    def fees_paid(self) -> Decimal:
        return sum((it.fee for it in self.ours + self.upkeep), Decimal(0))

    def round_up(self, owed: Amounts) -> Amounts:
        return {payee: max(coins, self.bill.least) for payee, coins in owed.items()}

    def without(self, payees: set[str]) -> "Account":
        """The same account, after something was sent to these payees."""
        return replace(self, owed={payee: coins for payee, coins in self.owed.items() if payee not in payees})

    def list_batches(self) -> list[Batch]:
        """Divides what is owed: first the payees of each earlier attempt, and then those who are in none."""
        attempts_of: dict[str, list[Transfer]] = defaultdict(list)
        for attempt in self.attempts:
            for payee in attempt.amounts:
                attempts_of[payee].append(attempt)
        signing_order = {it.txid: number for number, it in enumerate(self.attempts)}

        left, batches = dict(self.owed), []
        # The oldest comes first, since a later one may spend its change.
        for attempt in self.attempts:
            owed = {payee: left.pop(payee) for payee in attempt.amounts if payee in left}
            if owed:
                by_id = {it.txid: it for payee in owed for it in attempts_of[payee]}
                rivals = sorted(by_id.values(), key=lambda it: signing_order[it.txid])
                batches.append(Batch(owed, rivals, [it for it in reversed(rivals) if self.may_repeat(it)]))

        return [*batches, Batch(left, [], [])] if left else batches

    def may_repeat(self, attempt: Transfer) -> bool:
        if attempt.is_abandoned or attempt.period != self.period:
            return False
        has_settled_payee = any(payee in self.bill.parts and payee not in self.owed for payee in attempt.amounts)
        return not has_settled_payee


def assess(bill: Bill, history: History, notes: Notes) -> Account:
    marked = [it for it in history.transfers if it.names_any_of(bill.period)]
    ours = [it for it in marked if it.is_ours and it.is_accepted]
    attempts = [it for it in marked if it.is_ours and it.progress == Progress.SIGNED]
    gifts = [it for it in marked if not it.is_ours and not bill.parts.keys().isdisjoint(it.amounts)]

    settled = {payee for it in ours for payee in it.amounts}
    given = add_up(gifts, bill.period)
    given_for_good = add_up([it for it in gifts if it.progress == Progress.FINAL], bill.period)

    owed, waiting = {}, []
    for payee, part in bill.parts.items():
        if payee in settled or given_for_good[payee] >= part:
            continue
        if given[payee] >= part:
            waiting.append(payee)
        else:
            owed[payee] = part - given_for_good[payee]

    upkeep = [it for it in history.upkeep if it.names_any_of(bill.period)]
    account = Account(bill, ours, attempts, gifts, owed, waiting, [], upkeep, history.known_until < bill.ended_at)
    return replace(account, doubts=find_doubts(account, history, notes)) if owed else account


def add_up(transfers: list[Transfer], period: Period) -> defaultdict[str, Decimal]:
    """What these pay to each payee for a period. A mark for other bounds counts in proportion to the common rounds."""
    sums: defaultdict[str, Decimal] = defaultdict(Decimal)
    for transfer in transfers:
        named = transfer.period or period
        common_rounds = min(named.last, period.last) - max(named.first, period.first) + 1
        for payee, coins in transfer.amounts.items():
            sums[payee] += (coins * common_rounds / named.length).quantize(UNIT)
    return sums


def find_doubts(account: Account, history: History, notes: Notes) -> list[Doubt]:
    found = [
        doubt_unmarked_payments(account, history, notes),
        doubt_untraceable_attempts(account, history),
        doubt_unseen_blocks(account, history),
        doubt_earlier_wallet(account, history),
        doubt_old_rounds(account, history, notes),
        doubt_undone_payout(account, notes),
    ]

    def is_open(doubt: Doubt) -> bool:
        return not all(notes.is_answered(it, account.period) for it in doubt.evidence)

    return [it for it in found if it and is_open(it)]


def doubt_unmarked_payments(account: Account, history: History, notes: Notes) -> Doubt | None:
    """They may have been sent by hand, or by release 0.4.0, whose comment a restored wallet has lost."""
    earlier = [it for it in history.transfers if it.is_ours and it.period and it.period.precedes(account.period)]
    earlier_paid_at = max((it.height or 0 for it in earlier), default=0)
    bill, payments = account.bill, account.round_up(account.owed)

    def is_suspect(transfer: Transfer) -> bool:
        if transfer.period or not transfer.is_ours or notes.is_answered(transfer.txid, account.period):
            return False
        is_before_earlier_payout = transfer.height is not None and transfer.height < earlier_paid_at

        # A person pays in order, and would have used the amounts of this file.
        if bill.is_by_hand:
            has_same_amount = any(coins == payments.get(payee) for payee, coins in transfer.amounts.items())
            return has_same_amount and not is_before_earlier_payout

        is_too_early = is_before_earlier_payout and transfer.time < bill.began_at
        return not is_too_early and not payments.keys().isdisjoint(transfer.amounts)

    suspects = [it.txid for it in history.transfers if is_suspect(it)]
    if not suspects:
        return None
    return Doubt(f"transaction {suspects[0]} of this wallet has paid a member, and names no rounds", suspects)


def doubt_untraceable_attempts(account: Account, history: History) -> Doubt | None:
    lost = [it for it in history.transfers if it.progress == Progress.UNTRACEABLE and it.names_any_of(account.period)]
    if not lost:
        return None
    reason = f"another wallet has signed transaction {lost[0].txid} for them, and only that one knows if it has failed"
    return Doubt(reason, [it.txid for it in lost])


def doubt_unseen_blocks(account: Account, history: History) -> Doubt | None:
    """Rounds are paid in order, so only the blocks after our payouts of earlier rounds matter."""
    ours = [it for it in history.transfers if it.is_ours and it.period and it.period.first <= account.period.first]
    paid_at = max((it.height or 0 for it in ours), default=0)

    gaps = [f"blocks {it[0]} to {it[-1]}" for it in history.unseen_blocks if paid_at < it.stop]
    if not gaps:
        return None
    return Doubt(f"{gaps[0]} are pruned, and neither this wallet nor the ledger has seen them", gaps)


def doubt_earlier_wallet(account: Account, history: History) -> Doubt | None:
    """Before our first payout, one of another wallet was probably meant to be whole, with other amounts or bounds."""
    own_periods = history.own_periods(account.period.network, are_accepted=True)
    if any(it.first <= account.period.first for it in own_periods):
        return None
    if not account.is_paid_by_other_wallet:
        return None

    first = account.gifts[0]
    reason = f"transaction {first.txid} of another wallet has paid for {first.period}, but less than is owed now"
    return Doubt(reason, [it.txid for it in account.gifts])


def doubt_old_rounds(account: Account, history: History, notes: Notes) -> Doubt | None:
    """A store that begins after later payouts cannot know why these rounds were left open."""
    if account.bill.is_by_hand or not is_old(account.period, notes) or notes.find_undone(account.period):
        return None
    later = history.own_periods(account.period.network, are_accepted=True)
    gap_end = min((it.first for it in later if account.period.precedes(it)), default=None)
    reason = "they were left open before the timer first ran on this server"
    return Doubt(reason, ["the rounds before our payouts" if gap_end is None else f"the rounds before {gap_end}"])


def doubt_undone_payout(account: Account, notes: Notes) -> Doubt | None:
    """What can still be mined is sent again without a question. The rest may have been made up for in another way."""
    undone = [it for it in notes.undone if it.period.overlaps(account.period)]
    signed_for = {payee for it in account.attempts for payee in it.amounts}
    evidence = [f"the payout of {it.period} in block {it.block_hash}" for it in undone]

    # The person may have known of another payment, so not even what is signed is sent again.
    if undone and any(it.overlaps(account.period) for it in notes.taken_back):
        return Doubt("they were called paid, but the coin's chain now lacks all or part of their payout", evidence)

    if not undone or account.owed.keys() <= signed_for:
        return None
    return Doubt("they had a payout, until a reorganisation of the coin's chain undid it for good", evidence)


def is_old(period: Period, notes: Notes) -> bool:
    return notes.beginning is not None and period.last < notes.beginning.first_new_round


def find_exceptions(account: Account) -> list[str]:
    """The payees who have got another amount than the bill says."""
    received = add_up(account.ours + account.gifts, account.period)
    expected = account.round_up(account.bill.parts)
    return [payee for payee, coins in expected.items() if received[payee] != coins]


def is_paid_again(account: Account) -> bool:
    """Whether most payees have got a second payment of some size, as when two servers pay from two wallets."""
    payments: dict[str, list[Decimal]] = defaultdict(list)
    for transfer in account.ours + account.gifts:
        for payee, coins in add_up([transfer], account.period).items():
            payments[payee].append(coins)

    def has_got_two(payee: str, part: Decimal) -> bool:
        beside_largest = sum(sorted(payments[payee])[:-1])
        return 2 * beside_largest >= part and 2 * sum(payments[payee]) > 3 * part

    expected = account.round_up(account.bill.parts)
    return 2 * sum(has_got_two(payee, part) for payee, part in expected.items()) > len(expected)


def paid_in_all(account: Account) -> Decimal:
    received = add_up(account.ours + account.gifts, account.period)
    return total_of({payee: received[payee] for payee in account.bill.parts})
