"""Sends the rewards of a payout file exactly once, on Bismuth.

Each payee takes one transaction, whose operation and data say which rounds it pays. So Bismuth's ledger alone is the
books. But Bismuth has no coins that two attempts could share: it refuses the same bytes a second time, and pays again
whatever is signed anew. So:

1. A signed transaction is stored before it is sent, and a repeat sends only those bytes.
2. No block may hold a transaction that is a day older than the block before it. A payment is signed anew only when a
   block that can no longer be taken back is that much younger than the last attempt.
3. A new store cannot know what a lost one held. It waits as long, from the time at which it was made.
"""

import argparse
import hashlib
import json
import sqlite3
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal

from .bismuth_node import BismuthNode, BismuthWallet, Transaction
from .chain_marks import BLOCK_TIME_SLACK_SECONDS, ROUND_MAX, open_ledger
from .common import Failure, Json, log
from .entry import Entry, State
from .network import Network
from .payout import Mark, PayoutFile, Period
from .payout_store import PayoutStore, open_store, store_path_for
from .rpc import RpcFailure, Unavailable

OPERATION = "hypernode:payout"
# Bismuth's nodes take back at most 59 blocks.
FINAL_DEPTH = 60
# The limit of Bismuth's digest.py, and a margin for clocks.
EXPIRY_SECONDS = 86_400 + 600
# The node refuses a transaction that is dated after its own clock.
BACKDATE_SECONDS = 2
TXID_CHARS = 56
# Rows of the store that hold no transaction: when it was made, and the user's word that no other store has signed.
MADE_AT, IS_FIRST = "made at", "is the first"
NO_MARK = Mark(Period("00000000", 0, 0), bytes(8))


@dataclass(frozen=True)
class Row:
    """A transaction in Bismuth's ledger."""

    height: int
    sender: str
    recipient: str
    coins: Decimal
    txid: str
    period: Period | None


@contextmanager
def open_bismuth_payer(options: argparse.Namespace, network: Network) -> Iterator["BismuthPayer"]:
    wallet = BismuthWallet(options.key)
    with open_ledger(options.ledger) as ledger:
        if ledger.execute("SELECT 1 FROM transactions WHERE address = 'Hyperblock'").fetchone():
            raise Failure(f"{options.ledger} has only the sums of old blocks; give --ledger the node's ledger.db")
        path = options.store or store_path_for(f"bismuth-{wallet.address[:16]}")
        with open_store(path, create=options.send) as store:
            yield BismuthPayer(options, network, wallet, ledger, store)


def mark_of(period: Period, recipient: str) -> Mark:
    return Mark(period, hashlib.sha256(recipient.encode()).digest()[:8])


def data_of(period: Period) -> str:
    return period.file_name.removesuffix(".csv")


def fee_of(period: Period) -> Decimal:
    """Bismuth's fee is fixed."""
    return Decimal("0.01") + Decimal(len(data_of(period))) / 100_000


class BismuthPayer:
    """A wallet that pays, with the ledger and the store."""

    def __init__(
        self,
        options: argparse.Namespace,
        network: Network,
        wallet: BismuthWallet,
        ledger: sqlite3.Connection,
        store: PayoutStore,
    ) -> None:
        self.options, self.network, self.wallet, self.ledger, self.store = options, network, wallet, ledger, store
        self.node = BismuthNode(options.rpc)
        store.add(MADE_AT, NO_MARK, f"{time.time():.2f}")
        # The time is read before any payment is looked for, so that an expired attempt cannot be mined in between.
        self.height = int(ledger.execute("SELECT max(block_height) FROM transactions").fetchone()[0] or 0)
        query = "SELECT timestamp FROM transactions WHERE block_height = ? AND reward > 0"
        final = ledger.execute(query, [self.height - FINAL_DEPTH]).fetchone()
        self.expired_before = float(final[0]) - EXPIRY_SECONDS if final else 0

    def pay(self, file: PayoutFile) -> Json:
        entry, unpaid = self.examine(file)
        if not unpaid:
            raise Failure(f"{file.period} are paid already, in {len(entry.transactions)} transactions")
        if entry.state == State.UNKNOWN and not self.options.not_paid_before:
            raise Failure(f"{entry.note}; if {file.period} are not paid yet, add --not-paid-before")
        last = self.find_last_settled(file.period.network, 0, before=file.period)
        if last and last[0].last + 1 < file.period.first:
            gap = Period(file.period.network, last[0].last + 1, file.period.first - 1)
            log(f"warning: this wallet has sent no payout for {gap}; `hypernode-wallet books` shows what is owed")
        total, fee = sum(unpaid.values(), Decimal(0)), fee_of(file.period) * len(unpaid)
        if not self.options.send:
            log(f"Nothing is sent. To pay these {total:f} BIS and a fee of {fee:f} BIS, add --send.")
            return {address: f"{coins:.8f}" for address, coins in unpaid.items()}
        if self.options.not_paid_before:
            self.store.add(IS_FIRST, NO_MARK, "yes")
        if wait := self.describe_wait():
            raise Failure(f"{wait}; if no other machine has ever signed a payout of this wallet, add --not-paid-before")
        txids = self.send(file.period, unpaid)
        result: Json = {"transaction": txids[0], "total": f"{total:.8f}", "fee": f"{fee:.8f}"}
        return result | {"transactions": txids if self.options.json else len(txids)}

    def send(self, period: Period, unpaid: dict[str, Decimal]) -> list[str]:
        """Gets a transaction for each of these payees into the mempool. A refused one does not stop the others."""
        attempts = self.find_open_attempts(period)
        new = {address: coins for address, coins in unpaid.items() if address not in attempts}
        fee = fee_of(period) * len(new)
        if self.options.max_fee is not None and fee > self.options.max_fee:
            raise Failure(f"the fees would be {fee:f} BIS; to pay that, give a higher --max-fee")
        if new and (balance := self.balance()) < (needed := sum(new.values()) + fee):
            raise Failure(f"Insufficient funds: the wallet can spend {balance:f} BIS, and needs {needed:f}; add coins")
        log(f"The fees are {fee:f} BIS, for {len(new)} new transactions.")
        txids, refused = [], []
        for address, coins in unpaid.items():
            if not (transaction := attempts.get(address)):
                dated = time.time() - BACKDATE_SECONDS
                transaction = self.wallet.sign(dated, address, coins, OPERATION, data_of(period))
                self.store.add(transaction[4][:TXID_CHARS], mark_of(period, address), json.dumps(transaction))
            try:
                self.node.send(transaction)
                txids.append(transaction[4][:TXID_CHARS])
            except Unavailable:
                raise
            except RpcFailure as failure:
                refused.append(f"{address} is not paid: {failure}")
        if refused:
            advice = "try again later. A payment is signed anew about a day after its last attempt"
            raise Failure(f"{len(txids)} payments are sent, and {len(refused)} are not. {refused[0]}; {advice}")
        return txids

    def examine(self, file: PayoutFile, *, is_edited: bool = False) -> tuple[Entry, dict[str, Decimal]]:
        """The books' entry for a payout, and what is left to pay of it."""
        period, owed = file.period, file.read(is_edited=is_edited or self.options.edited)
        rows, own = self.read_rows(period), self.wallet.address
        marked = [it for it in rows if it.period and it.period.overlaps(period)]
        if other := next((it.period for it in marked if it.sender == own and it.period != period), None):
            raise Failure(f"{other} are paid already, which has some of the rounds of {file.path.name}")
        # A stranger's transaction counts only if it pays in full.
        is_ours = [it for it in marked if it.period == period and it.recipient in owed]
        paid = {it.recipient: it for it in is_ours if it.sender == own or it.coins >= owed[it.recipient]}
        unpaid = {address: max(coins, self.options.at_least) for address, coins in owed.items() if address not in paid}
        entry = Entry(period, State.OWED, [it.txid for it in paid.values()])
        last_marked = max((it.height for it in rows if it.sender == own and it.period), default=0)
        by_hand = [it for it in rows if it.sender == own and not it.period and it.height >= last_marked]
        # The timer's periods and amounts differ from those that were paid by hand.
        twins = [it for it in by_hand if it.recipient in unpaid]
        twins = [it for it in twins if self.options.is_unattended or it.coins == unpaid[it.recipient]]
        if not unpaid:
            entry.state = State.MINED
            entry.is_final = all(it.height <= self.height - FINAL_DEPTH for it in paid.values())
        elif twin := next(iter(twins), None):
            entry.state = State.UNKNOWN
            entry.note = f"transaction {twin.txid} has paid {twin.coins:f} BIS to {twin.recipient}, and names no rounds"
        elif unpaid.keys() <= self.find_open_attempts(period).keys():
            entry.state = State.SENT
            entry.note = f"{len(unpaid)} of {len(owed)} payments are not mined; if that lasts, run `pay` on it again"
        elif paid:
            entry.note = f"{len(paid)} of {len(owed)} payees are paid; run `pay` on it again"
        return entry, unpaid

    def describe(self, files: list[PayoutFile]) -> list[Entry]:
        return [self.examine(file, is_edited=True)[0] for file in files]

    def advance(self, file: PayoutFile) -> Entry:
        """Takes the next step towards a mined payout, unless that needs a person."""
        entry, unpaid = self.examine(file)
        if entry.state in (State.OWED, State.SENT):
            entry.note = self.describe_wait()
            if not entry.note:
                entry.state, entry.transactions = State.SENT, self.send(file.period, unpaid)
        return entry

    def find_last_settled(
        self, network_id: str, first_round: int, before: Period | None = None
    ) -> tuple[Period, bool] | None:
        """The period of this wallet's newest final payment. Its other payees may still be unpaid."""
        query = "SELECT openfield FROM transactions WHERE address = ? AND operation = ? AND +block_height <= ?"
        height = self.height if before else self.height - FINAL_DEPTH
        for (data,) in self.ledger.execute(f"{query} ORDER BY rowid DESC", [self.wallet.address, OPERATION, height]):
            period = Period.parse(str(data))
            if period and period.network == network_id and (not before or period.precedes(before)):
                return (period, False) if period.last >= first_round else None
        return None

    def balance(self) -> Decimal:
        return self.node.balance(self.wallet.address)

    def describe_wait(self) -> str:
        """Why nothing may be signed yet, if that is so."""
        if self.store.find(IS_FIRST) or float(self.store.find(MADE_AT) or "inf") < self.expired_before:
            return ""
        return "this machine is new, so it waits about 26 hours, until payments that another one has signed are void"

    def find_open_attempts(self, period: Period) -> dict[str, Transaction]:
        """The signed transactions that could still be mined, by their recipients."""
        attempts = {}
        for _, mark, signed in self.store.read(lambda it: it != NO_MARK and it.period.overlaps(period)):
            transaction = json.loads(signed)
            if float(transaction[0]) < self.expired_before:
                continue
            if mark.period != period:
                raise Failure(f"payments for {mark.period} are signed and may be mined; pay {mark.period.file_name}")
            attempts[transaction[2]] = transaction
        return attempts

    def read_rows(self, period: Period) -> list[Row]:
        """The payouts of anybody and all transactions of this wallet, since before the period began."""
        begun = self.network.start_of(period.first)
        # Transactions may be a day older than their blocks. Rounds that have not begun are not this network's.
        since = min(begun - 2 * BLOCK_TIME_SLACK_SECONDS, ROUND_MAX) if begun < time.time() else 0
        query = "SELECT block_height FROM transactions WHERE block_height > 0 AND reward > 0 AND timestamp < ?"
        first = self.ledger.execute(f"{query} ORDER BY block_height DESC", [since]).fetchone() if since else None
        rows = self.ledger.execute(
            "SELECT block_height, address, recipient, amount, substr(signature, 1, ?), operation, "
            "substr(openfield, 1, 80) FROM transactions WHERE block_height > ? AND (+address = ? OR operation = ?)",
            [TXID_CHARS, first[0] if first else 0, self.wallet.address, OPERATION],
        )
        return [
            Row(height, sender, to, round(Decimal(coins), 8), txid, Period.parse(data) if kind == OPERATION else None)
            for height, sender, to, coins, txid, kind, data in rows
        ]
