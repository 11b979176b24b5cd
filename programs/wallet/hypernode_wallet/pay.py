"""Sends the rewards of a payout file exactly once, on a relative of Bitcoin.

Coins cannot be called back, so three rules keep a round from being paid twice.

1. A payout carries a mark with its rounds, by which `books.py` finds it again.
2. A signed transaction is stored before it is sent, and a repeat sends that same one.
3. A new transaction shares a coin with each earlier attempt that could still be mined, so the chain takes at most one.
   It also spends the wallet's oldest coin, as does an attempt that we cannot see, such as one on another machine.

Read `Payer.pay_part` first.
"""

import argparse
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from decimal import Decimal

from .books import Books, find_own_final, require_whole_history
from .chain_marks import ChainMarks, Sighting, open_ledger
from .collateral import list_free_coins
from .common import Failure, Json, log
from .entry import Entry, State
from .fees import RAISE_ADVICE, Fees, count_blocks_waited, give_up, raise_fee
from .network import Network
from .payout import Part, Payment, PayoutFile, Period, split_payout
from .payout_funding import explain_refusal, fund_part, require_funds, sign_part
from .payout_history import CONFLICT_DEPTH, Attempt, PayoutHistory
from .payout_store import PayoutStore, default_store_path, open_store
from .registration import reward_address_of
from .rpc import Rpc, RpcFailure, Unavailable
from .wallet import CoinId, address_of

# An unattended payout gets a higher fee when it has waited for this many blocks.
RAISE_AFTER_BLOCKS = 6


@contextmanager
def open_payer(options: argparse.Namespace, network: Network, rpc: Rpc) -> Iterator["Payer"]:
    with open_ledger(options.ledger) as ledger:
        if not ledger.execute("SELECT 1 FROM sqlite_master WHERE name = 'reward_scripts'").fetchone():
            raise Failure(f"{options.ledger} is not a ledger that `follow` has written; on Bismuth, add --key FILE")
        require_whole_history(rpc)
        with open_store(options.store or default_store_path(rpc), create=options.send) as store:
            yield Payer(options, network, rpc, ledger, store)


class Payer:
    """A wallet that pays, with the ledger and the store."""

    def __init__(
        self, options: argparse.Namespace, network: Network, rpc: Rpc, ledger: sqlite3.Connection, store: PayoutStore
    ) -> None:
        self.options, self.network, self.rpc, self.ledger, self.store = options, network, rpc, ledger, store
        self.fees, self.chain = Fees.of(options), ChainMarks(network, rpc, ledger)
        self.fees_paid = Decimal(0)

    def pay(self, file: PayoutFile) -> Json:
        parts, unpayable = self.read_parts(file)
        if unpayable and not self.options.skip_unpayable:
            raise Failure(
                f"the ledger has no reward address {unpayable[0]}, or this coin has no address for it; use the ledger "
                "of a reader that ran at the time, or pay the others with --skip-unpayable"
            )
        books = self.open_books(file.period)
        payments = [books.find_payment(part) for part in parts]
        unpaid = [part for part, paid in zip(parts, payments, strict=True) if not paid]
        if not unpaid:
            return self.handle_paid(parts, [it for it in payments if it])
        if not self.options.not_paid_before and (doubt := books.find_doubt(unpaid, parts)):
            raise Failure(f"{doubt}; if {file.period} are not paid yet, add --not-paid-before")
        warn_of_other_rounds(books, file)
        for address in unpayable:
            log(f"warning: {address} cannot be paid, and is left out")
        total = sum((part.total for part in unpaid), Decimal(0))
        if not self.options.send:
            self.preview(books.history, unpaid, total)
            return {it.address: f"{it.coins:.8f}" for part in unpaid for it in part.payments}
        txids = []
        for part in unpaid:
            txids.append(self.pay_part(part))
            if len(parts) > 1:
                log(f"Part {part.mark.part + 1} of {len(parts)} is sent, in transaction {txids[-1]}.")
        log("Sent. Once it is mined, tell the holders with `hypernode rewards --announce`.")
        result: Json = {"transaction": txids[0], "total": f"{total:.8f}"}
        result |= {"fee": f"{self.fees_paid:.8f}"} if self.fees_paid else {}
        return result | {"transactions": txids} if len(parts) > 1 else result

    def pay_part(self, part: Part) -> str:
        """Gets a transaction for this part into the node's mempool, and returns its id."""
        # The coins are read first. If a command with another store pays meanwhile, then either the books show its
        # transaction, or ours spends the same oldest coin.
        rpc, free = self.rpc, list_free_coins(self.network, self.rpc)
        books = self.open_books(part.mark.period)
        if paid := books.find_payment(part):
            raise paid_already(paid)
        history, attempts = books.history, find_open_attempts(books.history, part)
        for attempt in reversed(attempts):
            if send_again(rpc, attempt, part):
                return attempt.txid
        is_held = [it for it in attempts if history.confirmations.get(it.txid) == 0 and not it.is_abandoned]
        if self.fees.may_raise and is_held:
            for attempt in is_held:
                give_up(rpc, attempt.txid)
            free = list_free_coins(self.network, rpc)
        shared = {find_shared_coin(history, attempt, free) for attempt in attempts}
        require_funds(free, part.total)
        funded = fund_part(rpc, part, free, shared, self.fees)
        self.fees.approve(self.network, funded["fee"], part.total)
        attempt = sign_part(rpc, part, funded)
        self.store.add(attempt.txid, attempt.mark, attempt.signed)
        try:
            rpc.call("sendrawtransaction", attempt.signed)
        except RpcFailure as failure:
            raise explain_refusal(failure) from None
        self.fees_paid += funded["fee"]
        return attempt.txid

    def handle_paid(self, parts: list[Part], payments: list[Sighting]) -> Json:
        """Fails, unless the user wants a higher fee for a payout that waits."""
        waiting = [(part, it) for part, it in zip(parts, payments, strict=True) if not it.confirmations]
        if not (waiting and self.fees.may_raise):
            raise paid_already(waiting[0][1] if waiting else payments[0])
        if not self.options.send:
            raise Failure("--raise-fee sends a transaction, so add --send; --max-fee limits what it may cost")
        children = [self.raise_fee(part, it.txid) for part, it in waiting]
        return {"transaction": waiting[0][1].txid, "raised_by": " ".join(children)}

    def raise_fee(self, part: Part, txid: str) -> str:
        return raise_fee(self.network, self.rpc, txid, list_free_coins(self.network, self.rpc), self.fees, part.total)

    def preview(self, history: PayoutHistory, unpaid: list[Part], total: Decimal) -> None:
        attempts = [it for part in unpaid for it in find_open_attempts(history, part)]
        for attempt in attempts:
            log(f"Transaction {attempt.txid} for these rounds can still be mined, so do not pay them by hand.")
        try:
            require_funds(free := list_free_coins(self.network, self.rpc), total)
            fee = sum(fund_part(self.rpc, part, free, set(), self.fees)["fee"] for part in unpaid)
            self.fees.approve(self.network, fee, total)
        except Unavailable:
            raise
        except Failure as failure:
            log(f"warning: nothing is sent, and --send would fail: {failure}")
        else:
            log(f"Nothing is sent. To pay {self.network.show(total)}, add --send.")

    def describe(self, files: list[PayoutFile]) -> list[Entry]:
        books = self.open_books(None)
        return [books.describe(self.read_parts(file, is_edited=True)[0]) for file in files]

    def advance(self, file: PayoutFile) -> Entry:
        """Takes the next step towards a mined payout, unless that needs a person."""
        if self.chain.height - self.chain.ledger_height > CONFLICT_DEPTH:
            raise Unavailable("the ledger is behind the coin's node, so it may lack payees; see whether `follow` runs")
        parts, unpayable = self.read_parts(file)
        books = self.open_books(file.period)
        entry = books.describe(parts)
        if entry.state in (State.OWED, State.SENT):
            for part in parts:
                if not (paid := books.find_payment(part)):
                    entry.transactions.append(self.pay_part(part))
                elif not paid.confirmations and count_blocks_waited(self.rpc, paid.txid) >= RAISE_AFTER_BLOCKS:
                    self.raise_fee(part, paid.txid)
            entry.state, entry.note = State.SENT, ""
        return replace(entry, unpayable=unpayable)

    def find_last_settled(self, network_id: str, first_round: int) -> tuple[Period, bool] | None:
        """The newest period with a final payout of this wallet, and whether that is known to be all of it."""
        found = find_own_final(self.rpc, self.chain.newest_first(network_id, first_round))
        return (found.mark.period, found.mark.part_count == 1) if found else None

    def balance(self) -> Decimal:
        return sum(list_free_coins(self.network, self.rpc).values(), Decimal(0))

    def open_books(self, start: Period | None) -> Books:
        return Books(self.rpc, self.store, self.chain, start, doubts_any_amount=self.options.is_unattended)

    def read_parts(self, file: PayoutFile, *, is_edited: bool = False) -> tuple[list[Part], list[str]]:
        """The parts of a payout, and the reward addresses that cannot be paid."""
        amounts = file.read(is_edited=is_edited or self.options.edited)
        payments = {reward: self.find_payment(reward, coins) for reward, coins in amounts.items()}
        owed = [it for it in payments.values() if it]
        unpayable = [reward for reward, payment in payments.items() if not payment]
        if 2 * len(unpayable) > len(payments):
            raise Failure(f"the ledger has no reward address {unpayable[0]}; use that of a reader that ran at the time")
        return split_payout(file.period, owed, self.options.at_least), unpayable

    def find_payment(self, reward_address: str, coins: Decimal) -> Payment | None:
        query = "SELECT script FROM reward_scripts WHERE reward_address = ?"
        row = self.ledger.execute(query, [reward_address]).fetchone()
        address = address_of(self.rpc, row[0]) if row and reward_address_of(row[0]) == reward_address else None
        return Payment(address, row[0], coins) if address else None


def send_again(rpc: Rpc, attempt: Attempt, part: Part) -> bool:
    """Sends an earlier attempt, unless the user has given it up or changed the amounts. Returns whether it is sent."""
    if attempt.is_abandoned or not part.is_paid_by(rpc.call("decoderawtransaction", attempt.signed)):
        return False
    try:
        rpc.call("sendrawtransaction", attempt.signed)
    except Unavailable as failure:
        raise explain_refusal(failure) from None
    except RpcFailure as failure:
        log(f"The earlier transaction {attempt.txid} cannot be sent: {failure}")
        return False
    log("An earlier command had signed this transaction, and it is now sent.")
    return True


def find_open_attempts(history: PayoutHistory, part: Part) -> list[Attempt]:
    """The attempts at an unpaid part that could still be mined. Replacing one for other rounds would drop those."""
    attempts = [it for it in history.find_rivals(part.mark) if not history.has_failed(it)]
    for attempt in attempts:
        period = attempt.mark.period
        if period != part.mark.period and not attempt.is_abandoned:
            raise Failure(
                f"{period} are in transaction {attempt.txid}, which is signed and may be mined; "
                f"pay {period.file_name} first, and begin the next payout after it"
            )
    return attempts


def find_shared_coin(history: PayoutHistory, attempt: Attempt, free: dict[CoinId, Decimal]) -> CoinId:
    """A coin that a new transaction must spend, so that it and the attempt cannot both be mined."""
    if shared := history.inputs_of(attempt.signed) & free.keys():
        return min(shared)
    wait = f"if another transaction has spent its coins, try again when that has {CONFLICT_DEPTH} confirmations"
    if attempt.txid in history.sent:
        free_them = f"--raise-fee, which runs the wallet's `abandontransaction {attempt.txid}`"
        advice = f"{wait}; otherwise sign it anew with {free_them}"
    else:
        advice = f"use the wallet that signed it, after a rescan if it was restored; {wait}"
    raise Failure(f"{attempt.mark.period} may be paid by transaction {attempt.txid}; {advice}")


def paid_already(paid: Sighting) -> Failure:
    state = "" if paid.confirmations else f", which waits for a block; {RAISE_ADVICE}"
    return Failure(f"{paid.mark.period} are paid already, in transaction {paid.txid}{state}")


def warn_of_other_rounds(books: Books, file: PayoutFile) -> None:
    """A payout can drop out of the mempool long after its command has ended, or never be sent."""
    current = file.period
    for period in books.history.find_unfinished_periods():
        if period.network == current.network and not period.overlaps(current):
            log(f"warning: this wallet has not finished paying {period}; run `pay` on {period.file_name} again")
    last = books.find_last_paid_before(current)
    earlier = [it for it in PayoutFile.find_beside(file) if it.period.precedes(current)]
    settled = [it.period.last for it in earlier if it.is_paid_by_hand] + ([last.last] if last else [])
    first_unpaid = max(settled) + 1 if settled else min((it.period.first for it in earlier), default=current.first)
    if first_unpaid < current.first:
        gap = Period(current.network, first_unpaid, current.first - 1)
        log(f"warning: this wallet has sent no payout for {gap}; `hypernode-wallet books` shows what is owed")
