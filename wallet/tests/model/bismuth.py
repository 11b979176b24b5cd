"""Bismuth in memory: a ledger, a mempool, and keys. It has the limits of the real node's digest.py and mempool.py."""

import itertools
import sqlite3
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from hypernode_wallet.coin.rpc import RpcFailure
from hypernode_wallet.payouts.payout import Period

SCHEMA = """CREATE TABLE transactions (block_height INTEGER, timestamp NUMERIC, address TEXT, recipient TEXT,
    amount NUMERIC, signature TEXT, block_hash TEXT, fee NUMERIC, reward NUMERIC, operation TEXT, openfield TEXT)"""
MEMPOOL_SECONDS, BLOCK_SECONDS_MAX, FEE = 7200, 86_400, Decimal("0.0102")
# What peers take of our node's mempool. Our node offers each transaction once.
PEERS_ROOM = 3


@dataclass
class Transaction:
    txid: str
    time: float
    # The address of one of our wallets. None for a stranger.
    signer: str | None
    recipient: str
    coins: Decimal
    period: Period | None

    @property
    def amounts(self):
        return {self.recipient: self.coins} if self.recipient in Bismuth.payees else {}

    def as_sent(self):
        operation, data = ("hypernode:payout", self.period.file_name[:-4]) if self.period else ("", "")
        return [
            f"{self.time:.2f}",
            self.signer or "stranger",
            self.recipient,
            f"{self.coins:.8f}",
            self.txid,
            "",
            operation,
            data,
        ]


class Bismuth:
    """It is also the node and the key that the tool gets."""

    payees = [f"{number:056x}" for number in range(1, 6)]
    final_depth, key_file = 6, Path("wallet.der")
    wallet_rate = 0

    def __init__(self, world):
        self.world, self.numbers = world, itertools.count(1)
        self.known, self.blocks, self.waiting = {}, [[]], []
        # What our node has not passed on, and what it has dropped while some miner still has it.
        self.unoffered, self.elsewhere = set(), []
        self.address = f"wallet {next(self.numbers)}"

        self.db = sqlite3.connect(world.ledger_file, isolation_level=None)
        self.db.executescript(f"PRAGMA synchronous = OFF; {SCHEMA}")
        self.mine(self.final_depth + 1)

    @property
    def wallet_name(self):
        return self.address

    def close(self):
        self.db.close()

    def follow(self):
        """Bismuth's node writes the ledger itself."""

    # The node and the key

    def mempool(self):
        return [it.as_sent() for it in self.waiting]

    def balance(self, address):
        waiting = [it for it in self.waiting if it.signer == address and self.is_young(it)]
        return self.mined_balance(address, waiting)

    def send(self, transaction):
        it = self.known[transaction[4]]
        if it in self.waiting or it in self.list_mined():
            return
        if not self.is_young(it) or self.balance(it.signer) < it.coins + FEE:
            raise RpcFailure("Bismuth's node refuses it")
        self.world.send(lambda: self.accept(it), lambda: self.elsewhere.append(it))

    def accept(self, it):
        if sum(other.txid not in self.unoffered and self.is_young(other) for other in self.waiting) >= PEERS_ROOM:
            self.unoffered.add(it.txid)
            self.world.faults.append("a payment is stranded, since the peers had no room for it")
        self.waiting.append(it)

    def sign(self, time, recipient, coins, _operation, data):
        it = self.make(self.address, recipient, coins, Period.parse(data), time)
        self.world.note_signed(it)
        return it.as_sent()

    # The chain

    def make(self, signer, recipient, coins, period=None, time=None):
        it = Transaction(f"{next(self.numbers):056x}", time or self.world.now, signer, recipient, coins, period)
        self.known[it.txid] = it
        return it

    def is_young(self, it):
        return it.time > self.world.now - MEMPOOL_SECONDS

    def mined_balance(self, address, beside=()):
        mined = [*self.list_mined(), *beside]
        return sum(it.coins for it in mined if it.recipient == address) - sum(
            it.coins + FEE for it in mined if it.signer == address
        )

    def is_valid(self, it, beside):
        is_new = it not in beside and it not in self.list_mined() and it.time > self.world.now - BLOCK_SECONDS_MAX
        return is_new and (not it.signer or self.mined_balance(it.signer, [*beside, it]) >= 0)

    def mine(self, blocks=1, first=None):
        """Each block takes the mempool. With `first`, one block takes only those."""
        rows = []
        for _ in range(blocks):
            taken, height = [], len(self.blocks)
            offered = [it for it in self.waiting if it.txid not in self.unoffered and self.is_young(it)]
            for it in offered if first is None else first:
                taken += [it] if self.is_valid(it, taken) else []
            self.blocks.append(taken)
            self.waiting = [it for it in self.waiting if it not in taken and self.is_young(it)]

            rows += [[height, *sent[:5], "", str(FEE), 0, *sent[6:]] for sent in map(Transaction.as_sent, taken)]
            rows.append([height, self.world.now, "miner", "miner", 0, "", f"block {next(self.numbers)}", 0, 1, "0", ""])
        self.db.execute("BEGIN")
        self.db.executemany(f"INSERT INTO transactions VALUES ({', '.join('?' * 11)})", rows)
        self.db.execute("COMMIT")

    def list_mined(self):
        return [it for block in self.blocks for it in block]

    def list_unmined(self):
        return [it for it in self.waiting + self.elsewhere if self.is_valid(it, [])]

    # Troubles

    def evict(self, *, is_too_cheap=False):
        """Where a fee cannot be too low, the transactions grow too old for a mempool."""
        self.elsewhere += self.waiting
        self.waiting = []
        self.world.now += MEMPOOL_SECONDS * is_too_cheap

    def mine_dropped(self):
        self.mine(first=self.elsewhere)

    def reorganise(self):
        """Two empty blocks replace the newest one, whose transactions our node forgets."""
        self.elsewhere += self.blocks.pop()
        self.db.execute("DELETE FROM transactions WHERE block_height = ?", [len(self.blocks)])
        self.evict()
        self.mine(2, first=[])

    def height_of(self, it):
        return next(height for height, block in enumerate(self.blocks) if it in block)

    def undo_own_since(self, height, *, has_conflict):
        """A longer chain has all but the wallet's own transactions. In place of a conflict, they expire."""
        length, orphans = len(self.blocks), [it for block in self.blocks[height:] for it in block]
        del self.blocks[height:]
        self.db.execute("DELETE FROM transactions WHERE block_height >= ?", [height])
        self.elsewhere += [it for it in orphans if it.signer]
        self.evict()

        self.mine(first=[it for it in orphans if not it.signer])
        self.world.now += 27 * 3600 * has_conflict
        self.mine(max(self.final_depth + 1, length + 1 - len(self.blocks)), first=[])

    def mine_rewards(self, count=1, coins=None):
        """Bismuth has balances, so small coins cannot pile up."""

    def change_fees(self, factor):
        """The fee is fixed."""

    def fill_mempool(self, factor):
        self.evict()

    def list_hidden_coins(self):
        return []

    def add_coins(self, coins):
        self.mine(first=[self.make(None, self.address, coins)])

    def pay_unmarked(self, amounts):
        if self.balance(self.address) < sum(amounts.values()) + 1:
            return []
        self.mine(first=(sent := [self.make(self.address, to, coins) for to, coins in amounts.items()]))
        return sent

    def send_as_stranger(self, period, amounts):
        self.mine(first=[self.make(None, to, coins, period) for to, coins in amounts.items()])

    def sweep_to(self, address):
        if (coins := self.mined_balance(self.address) - FEE) > 0:
            self.mine(first=[self.make(self.address, address, coins)])

    def empty_wallet(self):
        self.sweep_to("exchange")

    def move_to_new_wallet(self):
        self.sweep_to(new := f"wallet {next(self.numbers)}")
        self.address = new

    def restart_wallet(self):
        """There are no locks to forget."""

    def restore_wallet(self):
        """A key has no history."""

    def lose_marks(self, *, is_pruned):
        """Bismuth's ledger is always whole."""
