"""The command `books`, which says for each file of a directory where its payout stands."""

from dataclasses import dataclass, replace
from itertools import pairwise
from pathlib import Path

from ..base.common import Failure, Json
from ..payouts.entry import Entry, State, describe_account
from ..payouts.history import History
from ..payouts.notes import Notes
from ..payouts.owed import Account, Bill, assess
from ..payouts.payer import Payer, make_bill
from ..payouts.payout import BY_HAND_EXTENSION, PayoutFile, Period
from ..payouts.plan import skip_closed
from ..payouts.receipts import read_checked_notes
from ..payouts.timer_status import is_timers
from .payout_options import PayerOptions, open_payer

# The wallet is not asked about a payout that more payments than these have followed.
LATER_PAYMENTS_MAX = 15_000


def books(options: PayerOptions, directory: Path, paid_by_hand: Path | None, *, as_json: bool) -> Json:
    """List each payout of a directory as owed, sent, mined or unknown. Nothing is sent."""
    entries = read_books(options, directory, paid_by_hand)
    if as_json:
        return {"payouts": [it.to_json() for it in entries]}
    return {str(it.period): describe(it) for it in entries}


def read_books(options: PayerOptions, directory: Path, paid_by_hand: Path | None = None) -> list[Entry]:
    files = PayoutFile.find_all(directory)
    if not files:
        raise Failure(f"{directory} has no payouts; name the directory of `hypernode rewards --payout`")
    is_by_hand = not is_timers(directory)

    entries = []
    with open_payer(options, may_write=bool(paid_by_hand)) as payer:
        if paid_by_hand:
            note_paid_by_hand(payer, files, PayoutFile.at(paid_by_hand).period)

        for network_id in dict.fromkeys(it.period.network for it in files):
            own_files = [it for it in files if it.period.network == network_id]
            notes = read_checked_notes(payer, network_id)
            entries += Bookkeeper(options, payer, notes, is_by_hand).describe_files(own_files)
            entries += describe_gaps([it.period for it in own_files], notes)
    return sorted(entries, key=lambda it: it.period.last)


def describe_gaps(periods: list[Period], notes: Notes) -> list[Entry]:
    entries = []
    for earlier, later in pairwise(periods):
        if earlier.last + 1 >= later.first:
            continue
        gap = Period(later.network, earlier.last + 1, later.first - 1)
        if is_covered(gap, notes.paid_by_hand):
            entries.append(Entry(gap, State.BY_HAND))
        else:
            entries.append(Entry(gap, State.UNKNOWN, note="the directory has no file for these rounds", advice=""))
    return entries


def is_covered(period: Period, closed: list[Period]) -> bool:
    return skip_closed(period.first, closed) > period.last


def note_paid_by_hand(payer: Payer, files: list[PayoutFile], period: Period) -> None:
    """The file beside the payout is for other machines. The store tells the timer."""
    file = next((it for it in files if it.period == period), None)
    if not file:
        raise Failure(f"the directory has no payout for {period}")
    file.beside(BY_HAND_EXTENSION).touch()

    notes = payer.store.read_notes(period.network)
    notes.paid_by_hand += [period] if period not in notes.paid_by_hand else []
    payer.store.write_notes(notes)


@dataclass(frozen=True)
class Bookkeeper:
    """The wallet lists each payment that it has ever sent, which is too much after some years. So a payout is first
    looked up in the ledger, one at a time, and the wallet is asked only about those that are not final there."""

    options: PayerOptions
    payer: Payer
    notes: Notes
    is_by_hand: bool

    def describe_files(self, files: list[PayoutFile]) -> list[Entry]:
        entries, open_files, later_payments = [], [], 0
        for file in reversed(files):
            final = self.payer.read_final(file.period)
            if entry := self.describe_settled(file, final):
                entries.append(entry)
                later_payments += sum(len(it.amounts) for it in final.transfers)
            elif later_payments > LATER_PAYMENTS_MAX:
                entries.append(self.describe_old(file, final))
            else:
                open_files.append(file)

        if open_files:
            history = self.payer.observe(min((it.period for it in open_files), key=lambda it: it.first))
            entries += [self.describe_open(it, history) for it in open_files]
        return entries

    def assess(self, file: PayoutFile, history: History) -> Account:
        began_at, parts = self.options.network.start_of(file.period.first), file.read(is_edited=True)
        earned = Bill(file.period, parts, self.options.at_least, is_by_hand=self.is_by_hand, began_at=began_at)
        return assess(make_bill(self.payer, earned)[0], history, self.notes)

    def describe_settled(self, file: PayoutFile, final: History) -> Entry | None:
        if file.is_paid_by_hand:
            return Entry(file.period, State.BY_HAND)
        if not final.transfers:
            return None

        account = self.assess(file, final)
        if account.is_settled or (account.ours and is_covered(file.period, self.notes.settled)):
            return Entry(file.period, State.MINED, [it.txid for it in account.payments], is_final=True)
        return None

    def describe_open(self, file: PayoutFile, history: History) -> Entry:
        is_marked = file.period in history.own_periods(file.period.network, are_accepted=True)
        if is_covered(file.period, self.notes.paid_by_hand) and not is_marked:
            return Entry(file.period, State.BY_HAND)
        account = self.assess(file, history)
        txids = [it.txid for it in account.payments]

        if other := next((it.period for it in account.ours if it.period != file.period), None):
            note = f"a payout of {other} has paid some or all of these rounds"
            advice = "move this file away, and write one for any rounds that are left; the timer does that by itself"
            return Entry(file.period, State.UNKNOWN, txids, note=note, advice=advice)
        if is_covered(file.period, self.notes.settled):
            return Entry(file.period, State.MINED, txids, is_final=True)

        entry, advice = describe_account(account), "`sudo hypernode-wallet answer` says how to settle it"
        return entry if self.is_by_hand else replace(entry, advice=advice)

    def describe_old(self, file: PayoutFile, final: History) -> Entry:
        txids = [it.txid for it in final.transfers]
        if is_covered(file.period, self.notes.paid_by_hand):
            return Entry(file.period, State.BY_HAND)
        if is_covered(file.period, self.notes.settled):
            return Entry(file.period, State.MINED, txids, is_final=True)

        note = "the ledger has no whole payout for these rounds, and many payments have followed"
        advice = "`pay` without --send looks into the wallet too"
        return Entry(file.period, State.UNKNOWN, txids, note=note, advice=advice)


def describe(entry: Entry) -> str:
    shown = entry.transactions[:1] + [f"and {len(entry.transactions) - 1} more"] * (len(entry.transactions) > 1)
    advice = entry.advice if entry.state == State.UNKNOWN else ""
    return "  ".join([f"{entry.state:<7}", *shown, "; ".join(filter(None, [entry.note, advice]))]).rstrip()
