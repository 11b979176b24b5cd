"""Signs and sends payouts on Bismuth.

Each payee takes one transaction, whose operation and data say which rounds it pays. But Bismuth has no coins that two
attempts could share: it refuses the same bytes a second time, and pays again whatever is signed anew. So:

1. A signed transaction is stored before it is sent, and a repeat sends only those bytes.
2. No block may hold a transaction that is a day older than the block before it. A payment is signed anew only when a
   block that can no longer be taken back is that much younger than the last attempt.
3. A new store cannot know what a lost one held. It waits as long, from the time at which it was made.
4. Bismuth's node takes payments while it catches up, and its ledger may then lack those of another server. So nothing
   is signed unless the newest block is recent.
"""

import hashlib
import json
import sqlite3
import time
from collections.abc import Collection
from decimal import Decimal

from ..base.common import UNIT, Failure, Json, log
from ..base.network import Network
from ..coin.fees import Fees
from ..coin.rpc import RpcFailure, Unavailable
from ..payouts.history import Amounts, Block, History, Progress, Transfer, total_of
from ..payouts.owed import Account
from ..payouts.payer import Balance, LacksCoins, MustWait, Sent, require_block_after
from ..payouts.payout import Mark, Period
from ..payouts.store import Fact, PayoutStore
from .bismuth_key import BismuthKey
from .bismuth_ledger import OPERATION, BismuthLedger, Row
from .bismuth_node import BismuthNode, Transaction

# Bismuth's nodes take back at most 59 blocks. Below the height 1,450,000 they allow more, which we do not expect.
FINAL_DEPTH = 60
# The limit of Bismuth's digest.py, and a margin for clocks.
EXPIRY_SECONDS = 86_400 + 600
# A mempool neither takes nor passes on an older transaction.
MEMPOOL_SECONDS = 7200
# Peers hold about 150 transactions, and our node offers each only once.
UNMINED_MAX = 100
# The node refuses a transaction that is dated after its own clock.
BACKDATE_SECONDS = 2
# Blocks come every minute, so a ledger without one for this long is behind.
LEDGER_AGE_SECONDS_MAX = 3600


class BismuthPayer:
    """A wallet that pays, with the ledger and the store."""

    dust = UNIT

    def __init__(
        self,
        network: Network,
        node: BismuthNode,
        key: BismuthKey,
        ledger: sqlite3.Connection,
        store: PayoutStore,
        fees: Fees,
    ) -> None:
        self.node, self.key, self.store, self.fees = node, key, store, fees
        self.ledger = BismuthLedger(ledger, network, key.address)
        store.note_once(Fact.MADE_AT, f"{time.time():.2f}")
        # What the last call of `observe` has read.
        self.expired_before = self.known_until = self.unmined_count = 0

    def observe(self, start: Period) -> History:
        # The time is read before any payment is looked for, so that an expired attempt cannot be mined in between.
        height = self.ledger.height()
        newest, final = self.find_block(height), self.find_block(height - FINAL_DEPTH)
        self.known_until = newest.time if newest else 0
        self.expired_before = final.time - EXPIRY_SECONDS if final else 0

        # A transaction moves from the store to the mempool to the ledger, so in this order none is missed.
        waiting = self.read_mempool()
        signed = self.store.read(start.first)
        stored = {txid: json.loads(text) for txid, mark, text in signed if mark.period.network == start.network}
        mined = self.ledger.list_rows_since(start)
        last_before = self.ledger.find_last_payment_before(start)
        self.unmined_count = sum(it.sender == self.key.address or self.store.has(it.txid) for it in waiting)

        transfers: dict[str, Transfer] = {}
        for txid, transaction in stored.items():
            if float(transaction[0]) >= self.expired_before:
                transfers[txid] = transfer_of(row_of(transaction), Progress.SIGNED, is_ours=True)
        for row in [*waiting, *mined, *filter(None, [last_before])]:
            # Such as a registration.
            if not row.period and row.recipient == row.sender:
                continue
            is_ours = row.sender == self.key.address or row.txid in stored
            transfers[row.txid] = transfer_of(row, progress_of(row, height), is_ours=is_ours)
        return History(list(transfers.values()), height, known_until=self.known_until)

    def read_history(self, start: Period) -> History:
        return self.observe(start)

    def read_final(self, period: Period) -> History:
        height, transfers = self.ledger.height(), []
        for row in self.ledger.list_payments(data_of(period)):
            if progress_of(row, height) == Progress.FINAL:
                is_ours = row.sender == self.key.address or self.store.has(row.txid)
                transfers.append(transfer_of(row, Progress.FINAL, is_ours=is_ours))
        return History(transfers, height)

    def find_block(self, height: int) -> Block | None:
        return self.ledger.find_block(height)

    def find_addresses(self, payees: Collection[str]) -> dict[str, str]:
        return {it: it for it in payees}

    def count_income(self, period: Period, *, may_fetch: bool = True) -> Decimal:
        """A share of the block rewards is refused on Bismuth."""
        return Decimal(0)

    def is_income_final(self, period: Period) -> bool:
        return True

    def list_income_scripts(self) -> list[str]:
        return []

    def count_unshared_income(self, first_round: int, scripts: Collection[str]) -> Decimal:
        return Decimal(0)

    def balance(self) -> Decimal:
        return max(Decimal(0), self.node.balance(self.key.address) - self.ledger.collateral())

    def read_balance(self, listing: Json | None) -> Balance:
        return Balance(self.balance())

    def require_ready(self) -> None:
        """A key that could be read can sign."""

    def try_out(self, account: Account) -> Decimal:
        [new] = [it.owed for it in account.list_batches() if not it.rivals] or [{}]
        self.require_funds(account, account.round_up(new))
        return fee_of(account.period) * len(new)

    def try_signing(self) -> None:
        self.key.sign(time.time(), self.key.address, Decimal(0), "", "")
        self.require_no_lost_store()

    def send_some(self, account: Account) -> Sent:
        """Fills the room in the mempool. A refused payment does not stop the others."""
        again, new, stranded = self.sort_batches(account)
        room = max(0, UNMINED_MAX - self.unmined_count)
        sent, refusals = Sent(), []

        for transaction in again[:room]:
            refusals += self.send(transaction, sent)

        if new and room > len(again):
            require_block_after(account)
            self.require_recent_block()
            self.require_no_lost_store()
            self.require_funds(account, new)
            for payee, coins in list(new.items())[: room - len(again)]:
                transaction = self.key.sign(
                    time.time() - BACKDATE_SECONDS, payee, coins, OPERATION, data_of(account.period)
                )
                self.keep(transaction, account.period)
                refusals += self.send(transaction, sent)
                sent.fee += fee_of(account.period)

        if refusals:
            advice = "try again later. A payment is signed anew about a day after its last attempt"
            raise Failure(f"{len(sent.txids)} payments are sent, and {len(refusals)} are not. {refusals[0]}; {advice}")
        if stranded and not again and not new:
            problem = f"{stranded} payments were signed, and not mined in time"
            raise MustWait(f"{problem}; they can be signed anew about 26 hours after that, when they are void")
        return sent

    def raise_fees(self, account: Account, *, only_late: bool) -> list[str]:
        """Bismuth's fee is fixed."""
        return []

    def trust_new_store(self) -> None:
        """The word counts only if the ledger does not contradict it."""
        if all(self.store.has(txid) for txid in self.ledger.list_own_payment_ids()):
            self.store.note_once(Fact.IS_FIRST, "yes")

    def sort_batches(self, account: Account) -> tuple[list[Transaction], Amounts, int]:
        """What can be sent again, what can be signed, and how many payees must wait until their attempts are void."""
        again, new, stranded = [], {}, 0
        for batch in account.list_batches():
            attempts = [json.loads(self.store.find(it.txid) or "") for it in batch.repeatable]
            if not batch.rivals:
                new = account.round_up(batch.owed)
            elif len(batch.rivals) == 1 and attempts and is_young(attempts[0]):
                again.append(attempts[0])
            else:
                stranded += len(batch.owed)
        return again, new, stranded

    def send(self, transaction: Transaction, sent: Sent) -> list[str]:
        """Adds the transaction to `sent`, or returns why it is refused."""
        row = row_of(transaction)
        try:
            self.node.send(transaction)
        except Unavailable:
            raise
        except RpcFailure as failure:
            return [f"{row.recipient} is not paid: {failure}"]
        sent.add(Sent([row.txid], {row.recipient}))
        return []

    def keep(self, transaction: Transaction, period: Period) -> None:
        row = row_of(transaction)
        mark = Mark(period, hashlib.sha256(row.recipient.encode()).digest()[:8])
        self.store.add(row.txid, mark, json.dumps(transaction))

    def read_mempool(self) -> list[Row]:
        """Its payouts, and all transactions of this wallet."""
        rows = []
        for transaction in self.node.mempool():
            row = row_of(transaction)
            is_own = row.sender == self.key.address
            # Another store may have signed it, and the node forgets its mempool when it stops.
            if is_own and row.period:
                self.keep(transaction, row.period)
            if (is_own or row.period) and is_young(transaction):
                rows.append(row)
        return rows

    def require_recent_block(self) -> None:
        if self.known_until < time.time() - LEDGER_AGE_SECONDS_MAX:
            problem = "the ledger has no block of the last hour, so it may lack what another server has paid"
            raise Unavailable(f"{problem}; let Bismuth's node catch up, and check this machine's clock")

    def require_no_lost_store(self) -> None:
        made_at = float(self.store.read_fact(Fact.MADE_AT) or "inf")
        if self.store.read_fact(Fact.IS_FIRST) or made_at < self.expired_before:
            return

        wait = "this machine is new, so it waits about 26 hours, until payments that another one has signed are void"
        if self.ledger.list_own_payment_ids():
            raise MustWait(wait)
        raise MustWait(f"{wait}; if no other machine has ever signed a payout of this wallet, add --not-paid-before")

    def require_funds(self, account: Account, new: Amounts) -> None:
        """A payout that cannot be finished is not begun."""
        fee = fee_of(account.period) * len(new)
        whole_fee = account.fees_paid + fee
        if self.fees.limit is not None and whole_fee > self.fees.limit:
            raise Failure(f"the fees would be {whole_fee:f} BIS; they are fixed, so leave out --max-fee, or raise it")

        balance, needed = self.balance(), total_of(new) + fee
        if balance < needed:
            collateral = self.ledger.collateral()
            beside = f" beside its collateral of {collateral:f}" if collateral else ""
            raise LacksCoins(
                f"Insufficient funds: the wallet can spend {balance:f} BIS{beside}, and needs {needed:f}; add coins"
            )
        log(f"The fees are {fee:f} BIS, for {len(new)} new transactions.")


def is_young(transaction: Transaction) -> bool:
    return float(transaction[0]) > time.time() - MEMPOOL_SECONDS


def row_of(transaction: Transaction) -> Row:
    made_at, sender, recipient, coins, signature, _, operation, data = transaction
    return Row.of((None, made_at, sender, recipient, coins, signature, operation, data))


def progress_of(row: Row, height: int) -> Progress:
    if row.height is None:
        return Progress.IN_MEMPOOL
    return Progress.FINAL if row.height <= height - FINAL_DEPTH else Progress.MINED


def transfer_of(row: Row, progress: Progress, *, is_ours: bool) -> Transfer:
    fee = fee_of(row.period) if row.period else Decimal(0)
    return Transfer(row.txid, row.period, {row.recipient: row.coins}, progress, is_ours, row.height, fee, time=row.time)


def data_of(period: Period) -> str:
    return period.file_name.removesuffix(".csv")


def fee_of(period: Period) -> Decimal:
    return Decimal("0.01") + Decimal(len(data_of(period))) / 100_000
