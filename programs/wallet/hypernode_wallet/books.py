"""The command `books`, which says for each file of a directory where its payout stands."""

from dataclasses import replace
from itertools import pairwise
from pathlib import Path

from .common import Failure, Json
from .entry import Entry, State, describe_account
from .history import History
from .notes import Notes
from .owed import Bill, assess
from .payer import Payer, make_bill
from .payout import BY_HAND_EXTENSION, PayoutFile, Period
from .payout_options import PayerOptions, open_payer
from .plan import skip_closed
from .timer_files import STATUS_FILE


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
    is_by_hand = not (directory / STATUS_FILE).exists()

    entries = []
    with open_payer(options, may_write=bool(paid_by_hand)) as payer:
        if paid_by_hand:
            note_paid_by_hand(payer, files, PayoutFile.at(paid_by_hand).period)

        for network_id in dict.fromkeys(it.period.network for it in files):
            own_files = [it for it in files if it.period.network == network_id]
            history = payer.observe(min((it.period for it in own_files), key=lambda it: it.first))
            notes = payer.store.read_notes(network_id)

            for file in own_files:
                began_at = options.network.start_of(file.period.first)
                bill = Bill(file.period, {}, options.at_least, is_by_hand=is_by_hand, began_at=began_at)
                entries.append(describe_file(payer, file, bill, history, notes))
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
    """The file beside the payout is for other machines and for release 0.6.0. The store tells the timer."""
    file = next((it for it in files if it.period == period), None)
    if not file:
        raise Failure(f"the directory has no payout for {period}")
    file.beside(BY_HAND_EXTENSION).touch()

    notes = payer.store.read_notes(period.network)
    notes.paid_by_hand += [period] if period not in notes.paid_by_hand else []
    payer.store.write_notes(notes)


def describe_file(payer: Payer, file: PayoutFile, bill: Bill, history: History, notes: Notes) -> Entry:
    is_marked = file.period in history.own_periods(file.period.network, are_accepted=True)
    if file.is_paid_by_hand or (is_covered(file.period, notes.paid_by_hand) and not is_marked):
        return Entry(file.period, State.BY_HAND)
    account = assess(make_bill(payer, replace(bill, parts=file.read(is_edited=True)))[0], history, notes)
    txids = [it.txid for it in account.payments]

    if other := next((it.period for it in account.ours if it.period != file.period), None):
        note = f"a payout of {other} has paid some or all of these rounds"
        advice = "move this file away, and write one for any rounds that are left; the timer does that by itself"
        return Entry(file.period, State.UNKNOWN, txids, note=note, advice=advice)
    if is_covered(file.period, notes.settled):
        return Entry(file.period, State.MINED, txids, is_final=True)

    entry = describe_account(account)
    return entry if bill.is_by_hand else replace(entry, advice="`sudo hypernode-wallet answer` says how to settle it")


def describe(entry: Entry) -> str:
    shown = entry.transactions[:1] + [f"and {len(entry.transactions) - 1} more"] * (len(entry.transactions) > 1)
    advice = entry.advice if entry.state == State.UNKNOWN else ""
    return "  ".join([f"{entry.state:<7}", *shown, "; ".join(filter(None, [entry.note, advice]))]).rstrip()
