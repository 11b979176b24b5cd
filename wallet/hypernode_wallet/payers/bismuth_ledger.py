"""Reads what the payer needs from Bismuth's own `ledger.db`."""

import sqlite3
import time
from dataclasses import dataclass
from decimal import Decimal
from itertools import groupby

from ..base.network import Network
from ..base.registration import WEIGHT_MAX
from ..payouts.history import Block
from ..payouts.payout import Period
from .chain_marks import BLOCK_TIME_SLACK_SECONDS, ROUND_MAX

OPERATION = "hypernode:payout"
TXID_CHARS = 56
COLUMNS = f"""block_height, timestamp, address, recipient, amount, substr(signature, 1, {TXID_CHARS}), operation,
    substr(openfield, 1, 80)"""


@dataclass(frozen=True)
class Row:
    """A transaction in the ledger, or in the mempool if it has no height."""

    height: int | None
    time: float
    sender: str
    recipient: str
    coins: Decimal
    txid: str
    period: Period | None

    @staticmethod
    def of(columns: tuple[int | None, str, str, str, str, str, str, str]) -> "Row":
        height, made_at, sender, recipient, coins, signature, operation, data = columns
        period = Period.parse(str(data)) if operation == OPERATION else None
        return Row(height, float(made_at), sender, recipient, parse_amount(coins), str(signature)[:TXID_CHARS], period)


class BismuthLedger:
    """The ledger, as far as it concerns payouts and one wallet."""

    def __init__(self, db: sqlite3.Connection, network: Network, address: str) -> None:
        self.db, self.network, self.address = db, network, address

    def height(self) -> int:
        return int(self.db.execute("SELECT max(block_height) FROM transactions").fetchone()[0] or 0)

    def find_block(self, height: int) -> Block | None:
        query = "SELECT block_hash, timestamp FROM transactions WHERE block_height = ? AND reward > 0"
        row = self.db.execute(query, [height]).fetchone()
        return Block(str(row[0]), int(float(row[1]))) if row else None

    def list_payments(self, data: str) -> list[Row]:
        query = f"SELECT {COLUMNS} FROM transactions WHERE openfield = ? AND +operation = ?"
        return [Row.of(it) for it in self.db.execute(query, [data, OPERATION])]

    def list_rows_since(self, period: Period) -> list[Row]:
        """The payouts of anybody and all transactions of this wallet, since before the period began."""
        query = f"SELECT {COLUMNS} FROM transactions WHERE block_height > ? AND (+address = ? OR operation = ?)"
        return [Row.of(it) for it in self.db.execute(query, [self.height_before(period), self.address, OPERATION])]

    def height_before(self, period: Period) -> int:
        begun = self.network.start_of(period.first)
        # Rounds that have not begun are not this network's.
        if not begun or begun >= time.time():
            return 0

        # Transactions may be a day older than their blocks.
        since = min(begun - 2 * BLOCK_TIME_SLACK_SECONDS, ROUND_MAX)
        query = "SELECT block_height FROM transactions WHERE block_height > 0 AND reward > 0 AND timestamp < ?"
        row = self.db.execute(f"{query} ORDER BY block_height DESC", [since]).fetchone()
        return int(row[0]) if row else 0

    def find_last_payment_before(self, period: Period) -> Row | None:
        query = f"SELECT {COLUMNS} FROM transactions WHERE address = ? AND operation = ? ORDER BY rowid DESC"
        rows = map(Row.of, self.db.execute(query, [self.address, OPERATION]))
        return next((it for it in rows if it.period and it.period.precedes(period)), None)

    def list_own_payment_ids(self) -> list[str]:
        query = f"SELECT substr(signature, 1, {TXID_CHARS}) FROM transactions WHERE address = ? AND operation = ?"
        return [txid for (txid,) in self.db.execute(query, [self.address, OPERATION])]

    def collateral(self) -> Decimal:
        """What the wallet must keep, because it has registered a node (docs/protocol/05-registry.md).

        A registration that the network has refused counts too, which can only make this too high.
        """
        query = "SELECT 1 FROM transactions WHERE address = ? AND operation = 'hypernode:register'"
        if not self.db.execute(query, [self.address]).fetchone():
            return Decimal(0)

        rows = self.db.execute(
            "SELECT abs(block_height), address, recipient, amount, fee, reward, operation, substr(openfield, 1, 80) "
            "FROM transactions WHERE address = ?1 OR recipient = ?1 ORDER BY abs(block_height), rowid",
            [self.address],
        )
        balance = Decimal(0)
        by_node: dict[str, Decimal] = {}
        for _, group in groupby(rows, key=lambda it: it[0]):
            block = list(group)
            for _, sender, recipient, amount, fee, reward, _, _ in block:
                balance += (recipient == self.address) * (parse_amount(amount) + parse_amount(reward))
                balance -= (sender == self.address) * (parse_amount(amount) + parse_amount(fee))
            by_node = {node: coins for node, coins in by_node.items() if coins <= balance}

            for _, sender, _, _, _, _, operation, data in block:
                node = str(data).partition(",")[0].rpartition(":")[2]
                if sender == self.address and operation == "hypernode:register":
                    weight = min(WEIGHT_MAX, int(balance // self.network.collateral))
                    by_node[node] = Decimal(weight * self.network.collateral)
                elif sender == self.address and operation == "hypernode:unregister":
                    by_node.pop(node, None)
        return max(by_node.values(), default=Decimal(0))


def parse_amount(coins: str | float) -> Decimal:
    return round(Decimal(coins or 0), 8)
