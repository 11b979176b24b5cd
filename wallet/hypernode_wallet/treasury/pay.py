"""The command `pay`, which sends the rewards of a payout file exactly once, on any coin."""

import shlex
import time
from dataclasses import dataclass, replace

from ..base.common import Failure, Json, log
from ..coin.fees import RAISE_ADVICE
from ..coin.rpc import Unavailable
from ..payouts.history import History, Progress, Transfer, total_of
from ..payouts.notes import Answer, Notes
from ..payouts.owed import Account, Bill, assess
from ..payouts.payer import Payer, Sent, make_bill, require_block_after, send_owed
from ..payouts.payout import BY_HAND_EXTENSION, PayoutFile, Period
from ..payouts.receipts import read_checked_notes
from .payout_options import PayerOptions, open_payer

# On Bismuth a large payout goes out as blocks make room for it.
ROOM_POLL_SECONDS, ROOM_WAIT_SECONDS_MAX = 2, 600


@dataclass(frozen=True)
class Order:
    """What a person has told `pay`."""

    payer: PayerOptions
    file: PayoutFile
    may_send: bool = False
    is_not_paid_before: bool = False
    is_edited: bool = False
    may_skip_unpayable: bool = False


def pay(order: Order) -> Json:
    """Pay a file of `hypernode rewards --payout`. The wallet pays the fee. It is safe to repeat."""
    file = order.file
    if file.is_paid_by_hand:
        undo = f"delete {file.beside(BY_HAND_EXTENSION)}, and add --not-paid-before"
        raise Failure(f"{file.period} are paid already, by hand; if not, {undo}")
    if file.path.suffix == ".json":
        raise Failure(f"give the .csv file, {file.path.with_suffix('.csv')}")
    parts = file.read(is_edited=order.is_edited)
    if not order.is_edited and not (published := file.beside(".json")).exists():
        log(f"warning: there is no {published}, so it cannot be checked that no payee is missing")

    with open_payer(order.payer, may_write=order.may_send) as payer:
        earned = Bill(file.period, parts, order.payer.at_least, is_by_hand=True, ended_at=find_end(order))
        bill, unpayable = make_bill(payer, earned)
        if unpayable and not order.may_skip_unpayable:
            raise Failure(
                f"the ledger has no reward address {unpayable[0]}, or this coin has no address for it; use the ledger "
                "of a reader that ran at the time, or pay the others with --skip-unpayable"
            )

        history, notes = payer.observe(file.period), read_checked_notes(payer, file.period.network)
        if order.is_not_paid_before:
            take_word(payer, bill, history, notes)
        account = assess(bill, history, notes)
        refuse_other_bounds(account)
        if not account.owed:
            return handle_paid(order, payer, account)
        refuse_closed_and_doubtful(account, notes)

        # The next part may wait behind an earlier one, or behind a merge.
        if order.may_send and order.payer.fees.may_raise and (children := payer.raise_fees(account, only_late=False)):
            log("The fee of what waits for a block is raised. To send the rest, run this again after the next block.")
            return {"raised_by": " ".join(children)}

        warn_of_other_rounds(file, history, notes)
        warn_of_changes(order, account, unpayable)
        return send_payout(order, payer, account, notes) if order.may_send else preview(order, payer, account)


def find_end(order: Order) -> int:
    """When the period has ended. A file has only sealed rounds, so if they lie ahead, they are another network's."""
    ended_at = order.payer.network.start_of(order.file.period.last + 1)
    return ended_at if ended_at <= time.time() else 0


def take_word(payer: Payer, bill: Bill, history: History, notes: Notes) -> None:
    """Notes --not-paid-before. It answers the timer's doubts too, which are wider."""
    notes.take_back(bill.period)
    doubts = assess(replace(bill, is_by_hand=False), history, notes).doubts
    if evidence := [it for doubt in doubts for it in doubt.evidence]:
        notes.answers.append(Answer(bill.period.first, evidence))
    payer.store.write_notes(notes)
    payer.trust_new_store()


def refuse_other_bounds(account: Account) -> None:
    """A file cannot say what is left of rounds that another payout has begun."""
    if paid := next((it for it in account.ours if it.period != account.period), None):
        raise Failure(f"{paid_already(paid)}; write a file for other rounds")
    for it in account.attempts:
        if it.period and it.period != account.period and not it.is_abandoned:
            raise Failure(
                f"{it.period} are in transaction {it.txid}, which is signed and may be mined; "
                f"pay {it.period.file_name} first, and begin the next payout after it"
            )


def refuse_closed_and_doubtful(account: Account, notes: Notes) -> None:
    period = account.period
    if closed := next((it for it in notes.paid_by_hand if it.overlaps(period)), None):
        raise Failure(f"{closed} are paid already, by hand; if {period} are not, add --not-paid-before")
    if closed := next((it for it in notes.settled if it.overlaps(period)), None):
        raise Failure(f"{closed} are paid already, as the timer has found")
    if account.doubts:
        raise Failure(f"{account.doubts[0].reason}; if no round from {period.first} on was paid, add --not-paid-before")


def handle_paid(order: Order, payer: Payer, account: Account) -> Json:
    """Fails, unless the user wants a higher fee for a payout that waits."""
    waiting = [it for it in account.ours if it.progress == Progress.IN_MEMPOOL]
    if waiting and order.payer.fees.may_raise:
        if not order.may_send:
            raise Failure("--raise-fee sends a transaction, so add --send; --max-fee limits what it may cost")
        if children := payer.raise_fees(account, only_late=False):
            return {"transaction": waiting[0].txid, "raised_by": " ".join(children)}

    if not account.payments:
        raise Failure(f"{order.file.path} pays nobody; use the .csv file of `hypernode rewards --payout`")
    raise paid_already((waiting or account.payments)[0], may_raise=not order.payer.key)


def paid_already(paid: Transfer, *, may_raise: bool = False) -> Failure:
    text = f"{paid.period} are paid already, in transaction {paid.txid}"
    if paid.progress == Progress.IN_MEMPOOL:
        text += ", which waits for a block" + (f"; {RAISE_ADVICE}" if may_raise else "")
    return Failure(text)


def preview(order: Order, payer: Payer, account: Account) -> Json:
    payments, show = account.round_up(account.owed), order.payer.network.show
    for attempt in account.attempts[:1]:
        log(f"Transaction {attempt.txid} for these rounds can still be mined, so do not pay them by hand.")
    try:
        require_block_after(account)
        payer.try_out(account)
    except Unavailable:
        raise
    except Failure as failure:
        log(f"warning: nothing is sent, and --send would fail: {failure}")
    else:
        log(f"Nothing is sent. To pay {show(total_of(payments))}, add --send.")
    return {address: f"{payments[payee]:.8f}" for payee, address in payer.find_addresses(payments).items()}


def send_payout(order: Order, payer: Payer, account: Account, notes: Notes) -> Json:
    payments, sent = account.round_up(account.owed), Sent()
    deadline = time.monotonic() + ROOM_WAIT_SECONDS_MAX
    while True:
        more, account = send_owed(payer, account, notes)
        sent.add(more)
        refuse_other_bounds(account)
        refuse_closed_and_doubtful(account, notes)
        if not account.owed:
            break

        if more.txids:
            log(f"{len(sent.payees)} of {len(payments)} payments are sent. The others wait until blocks make room.")
            deadline = time.monotonic() + ROOM_WAIT_SECONDS_MAX
        elif time.monotonic() > deadline:
            raise Failure(
                f"no block has taken any payment lately, and {len(account.owed)} are left; run this again later"
            )
        time.sleep(ROOM_POLL_SECONDS)
        account = assess(account.bill, payer.observe(account.period), notes).without(sent.payees)

    if not sent.txids:
        return handle_paid(order, payer, account)
    log(f"Sent. {advise_on_report(order.file, sent.txids[0], notes)}")
    result: Json = {"transaction": sent.txids[0], "total": f"{total_of(payments):.8f}"}
    if sent.fee or order.payer.key:
        result["fee"] = f"{sent.fee:.8f}"
    if len(sent.txids) > 1 or order.payer.key:
        result["transactions"] = sent.txids
    return result


def advise_on_report(file: PayoutFile, txid: str, notes: Notes) -> str:
    """The timer reports only the rounds of its plan."""
    if notes.first_round is not None and notes.first_round <= file.period.first:
        return "Once it is final, the timer tells the holders."
    command = shlex.join(["hypernode", "rewards", "--announce", str(file.beside(".json")), "--transaction", txid])
    return f"Once it is mined, tell the holders: {command}"


def warn_of_changes(order: Order, account: Account, unpayable: list[str]) -> None:
    """Says where the payments differ from the file."""
    for address in unpayable:
        log(f"warning: {address} cannot be paid, and is left out")
    if account.gifts:
        log(f"warning: what other wallets have paid for these rounds is taken off, as in {account.gifts[0].txid}")
    least = account.bill.least
    if least > order.payer.at_least and min(account.owed.values()) < least:
        log(f"warning: the coin sends no smaller amounts, so they are rounded up, as with --at-least {least:f}")


def warn_of_other_rounds(file: PayoutFile, history: History, notes: Notes) -> None:
    """A payout can drop out of the mempool long after its command has ended, or never be sent."""
    current = file.period
    paid = history.own_periods(current.network, are_accepted=True)
    for period in history.own_periods(current.network, are_accepted=False):
        if not any(period.overlaps(it) for it in [current, *paid]):
            log(f"warning: this wallet has not finished paying {period}; run `pay` on {period.file_name} again")

    earlier = [it for it in PayoutFile.find_in(file.path.parent) if it.period.precedes(current)]
    settled = [it.period for it in earlier if it.is_paid_by_hand] + [
        it for it in paid + notes.closed if it.precedes(current)
    ]
    first_unpaid = max(
        (it.last + 1 for it in settled), default=min((it.period.first for it in earlier), default=current.first)
    )
    if first_unpaid < current.first:
        gap = Period(current.network, first_unpaid, current.first - 1)
        log(f"warning: this wallet has sent no payout for {gap}; `hypernode-wallet books` shows what is owed")
