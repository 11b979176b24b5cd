"""The ledger file, which turns the coin's blocks into the rows that hypernode reads (docs/protocol/ledger.md)."""

import re
import sqlite3
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure, Json, log
from ..base.network import SAMPLE_BLOCKS, Network
from ..base.registration import PAYABLE_SCRIPT, WEIGHT_MAX, Registration, find_registration, owner_of, reward_address_of
from ..coin.block_sieve import BlockSieve
from ..coin.coins import require_same_coin
from ..coin.rpc import Rpc, Unavailable
from ..coin.sync import is_syncing
from ..payers.block_rewards import REWARDS_SCHEMA, add_rewards
from ..payers.chain_marks import MARKS_SCHEMA, add_marks
from ..payouts.payout import MARK_PREFIX

BLOCKS_PER_COMMIT = 100
OUTPUT_IN_DATA = re.compile(r",output=([0-9a-f]{64}):(\d+)")

# hypernode reads only `transactions`. Amounts are text, because floating point would round large ones.
SCHEMA = """
BEGIN;
CREATE TABLE transactions (block_height INTEGER, timestamp INTEGER, address TEXT, recipient TEXT, amount TEXT,
    fee TEXT, reward TEXT, block_hash TEXT, operation TEXT, openfield TEXT);
CREATE INDEX by_height ON transactions (block_height);
CREATE INDEX by_recipient ON transactions (recipient) WHERE operation = 'deposit';
CREATE TABLE reward_scripts (reward_address TEXT PRIMARY KEY, script TEXT);
CREATE TABLE origin (description TEXT);
COMMIT;
"""


def describe_origin(network: Network, rpc: Rpc) -> str:
    """The network and the chain of a ledger, as its file stores them."""
    return f"{network.describe()} on {rpc.call('getblockhash', 0)}"


class Ledger:
    """The file that hypernode reads. Its rows depend only on the chain, so all readers have the same."""

    def __init__(self, path: Path, network: Network, rpc: Rpc) -> None:
        self.path, self.network, self.rpc = path, network, rpc
        self.db = sqlite3.connect(path, timeout=60)
        tables = {name for (name,) in self.db.execute("SELECT name FROM sqlite_master")}
        if not tables:
            self.db.executescript(SCHEMA)
        elif "reward_scripts" not in tables:
            raise Failure(f"{path} belongs to another program; name a new file")
        self.db.executescript(MARKS_SCHEMA + REWARDS_SCHEMA)
        self.sieve = BlockSieve(rpc, [network.tag, MARK_PREFIX])
        # The sieve watches each deposit up to the block with this hash.
        self.watched_tip: str | None = None

    def tip(self) -> tuple[int, str | None]:
        """The height and hash of the newest block."""
        row = self.db.execute("SELECT block_height, block_hash FROM transactions ORDER BY rowid DESC").fetchone()
        return row or (self.network.start_height - 1, None)

    def has_node_moved_on(self) -> bool:
        """For a ledger that has caught up: whether `advance` may have anything to do, or to say. It takes one call."""
        chain = self.rpc.call("getblockchaininfo")
        return is_syncing(chain) or chain.get("bestblockhash", "") != self.tip()[1]

    def advance(self) -> bool:
        """Takes back orphaned blocks and adds new ones, in one commit. Returns whether the ledger has caught up."""
        chain = self.rpc.call("getblockchaininfo")
        with self.db:
            self.db.execute("BEGIN IMMEDIATE")
            self.check_origin()
            # Headers alone hold no block back, since a node may keep those of an invalid branch until it restarts.
            if is_syncing(chain | {"headers": chain["blocks"]}):
                raise Unavailable("the coin's node is not in sync yet")
            self.remove_orphans(chain["blocks"])
            has_all = self.add_blocks(chain["blocks"]) and self.fetch_earlier_marks(chain.get("pruneheight") or 0)

        if has_all and is_syncing(chain):
            raise Unavailable("the coin's node is not in sync: it knows of newer blocks than it has")
        return has_all

    def add_blocks(self, node_height: int) -> bool:
        """Returns whether the node has no more."""
        height, tip = self.tip()
        self.begin_marks(height)
        if tip != self.watched_tip:
            self.watch_deposits()
            self.watched_tip = tip

        for block in self.sieve.fetch_each(range(height + 1, min(height + BLOCKS_PER_COMMIT, node_height) + 1)):
            if tip and block["previousblockhash"] != tip:
                return False
            self.add_block(block)
            tip = self.watched_tip = block["hash"]
        return self.tip()[0] >= node_height

    def watch_deposits(self) -> None:
        """A network without `[rules]` stores only the hash of a deposit's output."""
        query = (
            "SELECT recipient, (SELECT openfield FROM transactions WHERE block_height = deposit.block_height "
            "AND address = deposit.recipient AND operation = 'hypernode:register') "
            "FROM transactions AS deposit WHERE operation = 'deposit'"
        )
        for owner, data in self.db.execute(query):
            if output := OUTPUT_IN_DATA.search(data or ""):
                self.sieve.watch(output[1], int(output[2]))
            else:
                self.sieve.owners.add(owner)

    def fetch_earlier_marks(self, pruned_below: int) -> bool:
        """Adds the marks of some blocks that release 0.5.0 has written. Returns whether the node has no more."""
        [first] = self.db.execute("SELECT first_height FROM payout_marks_range").fetchone()
        lowest = max(self.network.start_height, pruned_below)
        heights = range(max(lowest, first - BLOCKS_PER_COMMIT), first)
        if not heights:
            return True

        self.db.execute("DELETE FROM payout_marks WHERE block_height BETWEEN ? AND ?", [heights[0], heights[-1]])
        for block in self.sieve.fetch_each(heights):
            add_marks(self.db, "payout_marks", block)
        self.db.execute("UPDATE payout_marks_range SET first_height = ?", [heights[0]])
        return heights[0] == lowest

    def begin_marks(self, height: int) -> None:
        """Release 0.5.0 keeps no marks, so the range begins anew if it has written blocks."""
        if self.db.execute("SELECT 1 FROM payout_marks_range WHERE last_height != ?", [height]).fetchone():
            self.db.execute("DELETE FROM payout_marks_range")
            self.db.execute("DELETE FROM payout_marks WHERE block_height > ?", [height])
        if not self.db.execute("SELECT 1 FROM payout_marks_range").fetchone():
            self.db.execute("INSERT INTO payout_marks_range VALUES (? + 1, ?)", [height] * 2)

    def remove_orphans(self, node_height: int) -> None:
        """Removes blocks only if the node has others in their place. After a crash it may just have fewer."""
        height = self.tip()[0]
        shared = compared = min(height, node_height)
        query = "SELECT block_hash FROM transactions WHERE block_height = ?"
        while (row := self.db.execute(query, [shared]).fetchone()) and row[0] != self.rpc.call("getblockhash", shared):
            shared -= 1
        # Coins that have split from each other have the same block 0.
        if not row and compared - shared > SAMPLE_BLOCKS:
            raise Failure(f"the coin's node runs another chain: it has no block of {self.path}; check --rpc")
        if shared < compared:
            self.db.execute("DELETE FROM transactions WHERE block_height > ?", [shared])
            self.db.execute("DELETE FROM payout_marks WHERE block_height > ?", [shared])
            shorten = "SET first_height = min(first_height, ? + 1), last_height = min(last_height, ?)"
            self.db.execute(f"UPDATE payout_marks_range {shorten}", [shared] * 2)
            log(f"blocks {shared + 1} to {height} are orphaned")
        elif node_height < height and height >= self.network.start_height:
            raise Unavailable(f"the coin's node is behind the ledger, and has yet to reach block {height}")

    def check_origin(self) -> None:
        """Keeps the rows of two chains, or of two networks, out of one file."""
        origin = describe_origin(self.network, self.rpc)
        stored = self.db.execute("SELECT description FROM origin").fetchone()
        if not stored:
            require_same_coin(self.network, self.rpc)
            self.db.execute("INSERT INTO origin VALUES (?)", [origin])
        elif stored[0] != origin:
            problem = f"{self.path} was made for {stored[0]}, and this is {origin}"
            raise Failure(f"{problem}; check --network and --rpc, or name a new file")

    def add_block(self, block: Json) -> None:
        for transaction in block["tx"]:
            for owner in (owner_of(spent["txid"], spent["vout"]) for spent in transaction["vin"] if "vout" in spent):
                query = "SELECT amount FROM transactions WHERE operation = 'deposit' AND recipient = ?"
                if deposit := self.db.execute(query, [owner]).fetchone():
                    self.add_row(block, "spend", sender=owner, amount=deposit[0])
                    log(f"block {block['height']} spends the collateral of {owner}")
            if registration := find_registration(self.network, transaction):
                self.add_registration(block, transaction, registration)
                log(f"block {block['height']} has a registration of {registration.node}")
        self.add_row(block, "mine")
        add_rewards(self.db, block)
        add_marks(self.db, "payout_marks", block)
        self.db.execute("UPDATE payout_marks_range SET last_height = ?", [block["height"]])

    def add_registration(self, block: Json, transaction: Json, registration: Registration) -> None:
        """A faulty registration gets a row too, so that its holder learns why it is refused."""
        txid, vout, script = transaction["txid"], registration.vout, registration.reward_script
        owner, data = owner_of(txid, vout or 0), str(registration.node)
        if script is not None:
            data += f",reward={self.remember_script(script)}"
            if self.network.has_rules and PAYABLE_SCRIPT.fullmatch(script):
                data += f",script={script}"
        if vout is not None:
            # More gives no more weight, and hypernode takes a huge amount for damage.
            amount = Decimal(min(transaction["vout"][vout]["value"], WEIGHT_MAX * self.network.collateral))
            self.add_row(block, "deposit", recipient=owner, amount=f"{amount:.8f}")
            self.sieve.watch(txid, vout)
            if self.network.has_rules:
                data += f",output={txid}:{vout}"
        self.add_row(block, "hypernode:register", sender=owner, data=data)

    def add_row(
        self, block: Json, operation: str, sender: str = "", recipient: str = "", amount: str = "0", data: str = ""
    ) -> None:
        # Miners may date a block before its parent. The median time never goes back.
        row = [block["height"], block["mediantime"], sender, recipient, amount, "0", str(int(operation == "mine"))]
        row += [block["hash"], operation, data]
        self.db.execute("INSERT INTO transactions VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", row)

    def remember_script(self, script: str) -> str:
        """Returns a script's reward address. It outlasts reorganisations, since its member may have earned by then."""
        if not PAYABLE_SCRIPT.fullmatch(script):
            return "unpayable"
        self.db.execute("INSERT OR IGNORE INTO reward_scripts VALUES (?, ?)", [reward_address_of(script), script])
        return reward_address_of(script)
