"""The block rewards that a wallet gets, for a plan that shares them.

Every server with the wallet's keys must find the same sum for the same rounds. The wallet's own list of receipts
differs after a restore, and a pruned node has lost the blocks. So `follow` keeps the outputs of each coinbase in the
ledger file.

A block counts in the round that has the median time of the block `LAG_BLOCKS` above it. By then its reward can be
spent, and no reorganisation takes it away.
"""

import json
import sqlite3
from bisect import bisect_left
from collections import defaultdict
from collections.abc import Collection
from decimal import Decimal

from ..base.common import Json, log
from ..coin.block_sieve import BlockSieve
from ..coin.rpc import Rpc
from ..payouts.payout import Period
from .chain_marks import ChainMarks, read_amounts
from .payout_history import CONFLICT_DEPTH
from .reward_owners import RewardOwners

# Rewards mature after 100 blocks on Bitcoin, Litecoin and Dash, and after 240 on Dogecoin. It decides what is owed, so
# it must never change.
LAG_BLOCKS = 250
# A row counts only with the hash of the ledger's block, since the rows of orphaned blocks are not removed.
REWARDS_SCHEMA = "CREATE TABLE IF NOT EXISTS block_rewards (height INTEGER PRIMARY KEY, hash TEXT, amounts TEXT);"
PROGRESS_BLOCKS = 1000


def add_rewards(db: sqlite3.Connection, block: Json) -> None:
    amounts = json.dumps({script: f"{it:f}" for script, it in read_rewards(block).items()})
    db.execute("INSERT OR REPLACE INTO block_rewards VALUES (?, ?, ?)", [block["height"], block["hash"], amounts])


def read_rewards(block: Json) -> dict[str, Decimal]:
    return read_amounts(block["tx"][0])


class BlockRewards:
    """What the coinbases of the node's best chain have paid to one wallet."""

    def __init__(self, rpc: Rpc, chain: ChainMarks) -> None:
        self.rpc, self.chain = rpc, chain
        self.fetched: dict[int, dict[str, Decimal]] = {}
        self.owners = RewardOwners(rpc)

    def count(self, period: Period, *, may_fetch: bool) -> Decimal:
        first, end = (self.find_first_block(number) - LAG_BLOCKS for number in (period.first, period.last + 1))
        sums = self.add_up(range(max(1, first), end), may_fetch=may_fetch)
        return sum((sums[script] for script in self.owners.select_own(sums)), Decimal(0))

    def is_final(self, period: Period) -> bool:
        """The dates of the newest blocks decide which rewards count in a period, and a reorganisation changes them."""
        final_height = min(self.chain.ledger_height, self.chain.height + 1 - CONFLICT_DEPTH)
        return self.find_first_block(period.last + 1) <= final_height

    def list_newest_own_scripts(self) -> list[str]:
        """Those of the rewards that do not count in any round yet."""
        heights = range(self.chain.ledger_height - LAG_BLOCKS, self.chain.ledger_height + 1)
        return self.owners.select_own(self.add_up(heights, may_fetch=False))

    def count_unshared(self, first_round: int, scripts: Collection[str]) -> Decimal:
        """The rewards from a round on that have gone to those of these scripts which the wallet does not own."""
        heights = range(self.find_first_block(first_round) - LAG_BLOCKS, self.chain.ledger_height + 1)
        sums = self.add_up(heights, may_fetch=False)
        paid = sums.keys() & scripts
        unshared = paid.difference(self.owners.select_own(paid))
        return sum((sums[script] for script in unshared), Decimal(0))

    def add_up(self, heights: range, *, may_fetch: bool) -> dict[str, Decimal]:
        """What these blocks have paid to each script."""
        blocks = self.read_stored(heights)
        if may_fetch:
            blocks |= self.fetch([height for height in heights if height not in blocks])

        sums: dict[str, Decimal] = defaultdict(Decimal)
        for amounts in blocks.values():
            for script, coins in amounts.items():
                sums[script] += coins
        return sums

    def find_first_block(self, round_number: int) -> int:
        """The first block of the ledger that is dated in this round or later. It may be yet to come."""
        network = self.chain.network
        heights = range(network.start_height, self.chain.ledger_height + 1)
        start = network.start_of(round_number)
        return heights.start + bisect_left(heights, start, key=lambda it: self.chain.time_of_block(it) or 0)

    def read_stored(self, heights: range) -> dict[int, dict[str, Decimal]]:
        if not self.chain.db.execute("SELECT 1 FROM sqlite_master WHERE name = 'block_rewards'").fetchone():
            return {}
        query = (
            "SELECT height, amounts FROM block_rewards JOIN transactions "
            "ON block_height = height AND block_hash = hash WHERE height >= ? AND height < ?"
        )
        rows = self.chain.db.execute(query, [heights.start, heights.stop])
        return {height: {script: Decimal(it) for script, it in json.loads(text).items()} for height, text in rows}

    def fetch(self, heights: list[int]) -> dict[int, dict[str, Decimal]]:
        missing = [height for height in heights if height not in self.fetched]
        for count, block in enumerate(BlockSieve(self.rpc).fetch_each(missing), 1):
            self.fetched[block["height"]] = read_rewards(block)
            if count % PROGRESS_BLOCKS == 0:
                log(f"reading the rewards of blocks that the ledger lacks: {count} of {len(heights)}")
        return {it: self.fetched[it] for it in heights}
