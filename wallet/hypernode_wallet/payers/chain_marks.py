"""The marks of payouts on the coin's chain, whichever wallet has sent them.

A wallet that is restored on a pruned node does not recognise its own payouts, because the coins that they spent are
gone. So `follow` keeps each mark in the ledger file, and `pay` adds those of the blocks that the ledger lacks. Anybody
can write a mark, so it is kept with the amounts that it pays.
"""

import json
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from time import time as now

from ..base.common import Failure, Json
from ..base.network import Network
from ..base.registration import reward_address_of
from ..coin.blocks import fetch_block
from ..coin.rpc import Rpc, Unavailable
from ..payouts.history import Amounts
from ..payouts.payout import Mark, Period, amounts_by_script

MARK_COLUMNS = "network TEXT, last_round INTEGER, block_height INTEGER, txid TEXT, mark BLOB, amounts TEXT"
# `payout_marks_range` has the first and the last block whose marks are all in the table.
MARKS_SCHEMA = f"""
CREATE TABLE IF NOT EXISTS payout_marks ({MARK_COLUMNS});
CREATE INDEX IF NOT EXISTS marks_by_round ON payout_marks (network, last_round);
CREATE TABLE IF NOT EXISTS payout_marks_range (first_height INTEGER, last_height INTEGER);
"""
# `pay` reads at most this many blocks that the ledger lacks.
BLOCKS_BEHIND_MAX = 5000
ROUND_MAX = 2**63 - 1
# Blocks are dated by their miners, and by the median of earlier ones.
BLOCK_TIME_SLACK_SECONDS = 86_400


@dataclass(frozen=True)
class Sighting:
    """A transaction with a mark, which may be a stranger's."""

    txid: str
    mark: Mark
    confirmations: int


def add_marks(db: sqlite3.Connection, table: str, block: Json) -> None:
    for transaction in block["tx"]:
        if mark := Mark.find(transaction):
            amounts = json.dumps({script: f"{it:f}" for script, it in read_amounts(transaction).items()})
            row = [mark.period.network, min(mark.period.last, ROUND_MAX), block["height"], transaction["txid"]]
            db.execute(f"INSERT INTO {table} VALUES (?, ?, ?, ?, ?, ?)", [*row, mark.encode(), amounts])


def read_amounts(transaction: Json) -> dict[str, Decimal]:
    return {script: Decimal(coins) for script, coins in amounts_by_script(transaction).items() if coins}


def by_payee(amounts_by_script: dict[str, Decimal]) -> Amounts:
    return {reward_address_of(script): coins for script, coins in amounts_by_script.items()}


@contextmanager
def open_ledger(path: Path) -> Iterator[sqlite3.Connection]:
    """Opens a ledger file for reading only."""
    with closing(sqlite3.connect(f"{path.absolute().as_uri()}?mode=ro", uri=True, timeout=60)) as db:
        db.isolation_level = None
        db.execute("PRAGMA temp_store = MEMORY")
        require_readable(db, path)
        yield db


def require_readable(db: sqlite3.Connection, path: Path) -> None:
    """A ledger in WAL mode needs two more files. Its owner deletes them when it stops, and the timer may make none."""
    try:
        db.execute("SELECT 1 FROM sqlite_master").fetchone()
    except sqlite3.OperationalError as error:
        if error.sqlite_errorname.startswith(("SQLITE_CANTOPEN", "SQLITE_READONLY")):
            raise Unavailable(f"{path} can be read only while the program that writes it runs; start that") from None
        raise


class ChainMarks:
    """The marks on the node's best chain at one moment."""

    def __init__(self, network: Network, rpc: Rpc, ledger: sqlite3.Connection) -> None:
        self.network, self.db = network, ledger
        chain = rpc.call("getblockchaininfo")
        self.height, pruned_below = int(chain["blocks"]), chain.get("pruneheight") or 0
        self.ledger_height = shared = self.find_shared_height(rpc)
        has_table = ledger.execute("SELECT 1 FROM sqlite_master WHERE name = 'payout_marks_range'").fetchone()
        covered = ledger.execute("SELECT * FROM payout_marks_range").fetchone() if has_table else None
        first, last = covered or (shared + 1, shared)
        last = min(last, shared)

        # The blocks that the table lacks, and that the node can deliver.
        earlier = range(max(network.start_height, pruned_below), min(first, last + 1))
        later = range(max(last + 1, pruned_below), self.height + 1)
        if len(earlier) + len(later) > BLOCKS_BEHIND_MAX:
            problem = f"the ledger lacks the marks of {len(earlier) + len(later)} blocks"
            raise Unavailable(f"{problem}; let `follow` catch up first")

        # The ranges of blocks that neither the table has nor the node can deliver.
        gaps = [range(network.start_height, min(first, pruned_below)), range(last + 1, pruned_below)]
        self.gaps = [it for it in gaps if it]
        kept = (
            f"SELECT * FROM payout_marks WHERE block_height BETWEEN {first} AND {last} UNION ALL " if has_table else ""
        )
        ledger.executescript(
            "DROP VIEW IF EXISTS temp.marks; DROP TABLE IF EXISTS temp.new_marks;"
            f"CREATE TEMP TABLE new_marks ({MARK_COLUMNS}); CREATE TEMP VIEW marks AS {kept}SELECT * FROM new_marks;"
        )
        for height in [*earlier, *later]:
            add_marks(ledger, "new_marks", fetch_block(rpc, height))

    def find_shared_height(self, rpc: Rpc) -> int:
        """The newest block of the ledger that the node has too."""
        query = "SELECT block_height, block_hash FROM transactions WHERE operation = 'mine' ORDER BY rowid DESC"
        with closing(self.db.execute(query)) as blocks:
            for count, (height, block_hash) in enumerate(blocks):
                if height <= self.height and block_hash == rpc.call("getblockhash", height):
                    return int(height)
                if count == BLOCKS_BEHIND_MAX:
                    raise Failure("the ledger is of another chain than the coin's node; check --ledger and --rpc")
        return self.network.start_height - 1

    def newest_first(self, network_id: str, first_round: int = 0, last_round: int = ROUND_MAX) -> list[Sighting]:
        """The marks whose periods end within these rounds."""
        query = "SELECT txid, mark, block_height FROM marks WHERE network = ? AND last_round BETWEEN ? AND ?"
        bounds = [min(it, ROUND_MAX) for it in (first_round, last_round)]
        rows = self.db.execute(f"{query} ORDER BY last_round DESC, block_height DESC", [network_id, *bounds])
        return [Sighting(txid, Mark.decode(mark), self.height - height + 1) for txid, mark, height in rows]

    def amounts_of(self, sighting: Sighting) -> dict[str, Decimal]:
        period, query = sighting.mark.period, "SELECT amounts FROM marks WHERE network = ? AND last_round = ?"
        row = self.db.execute(f"{query} AND txid = ?", [period.network, min(period.last, ROUND_MAX), sighting.txid])
        return {script: Decimal(coins) for script, coins in json.loads(row.fetchone()[0]).items()}

    def time_of_block(self, height: int) -> int | None:
        """Its median time. None if the ledger lacks it."""
        row = self.db.execute("SELECT timestamp FROM transactions WHERE block_height = ?", [height]).fetchone()
        return int(row[0]) if row else None

    def height_before(self, period: Period) -> int:
        """A block that was mined before the period began, or 0 if none is known."""
        query = "SELECT block_height FROM transactions WHERE timestamp < ? ORDER BY rowid DESC"
        time = min(self.network.start_of(period.first) - BLOCK_TIME_SLACK_SECONDS, ROUND_MAX)
        row = self.db.execute(query, [time]).fetchone()
        if row and row[0] >= self.ledger_height and time > now():
            return self.height
        return int(row[0]) if row else 0
