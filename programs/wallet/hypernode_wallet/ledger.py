"""The command `follow`, and the ledger file that it writes."""

import argparse
import sqlite3
import time
from decimal import Decimal
from pathlib import Path

from .common import Failure, Json, log
from .network import PAYABLE_SCRIPT, WEIGHT_MAX, Network, owner_of, reward_address_of
from .rpc import Rpc, RpcFailure

BLOCKS_PER_COMMIT = 100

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

    def tip(self) -> tuple[int, str | None]:
        """The height and hash of the newest block."""
        row = self.db.execute("SELECT block_height, block_hash FROM transactions ORDER BY rowid DESC").fetchone()
        return row or (self.network.start_height - 1, None)

    def advance(self) -> bool:
        """Takes back orphaned blocks and adds new ones, in one commit. Returns whether the ledger has caught up."""
        chain = self.rpc.call("getblockchaininfo")
        # A node that rebuilds its index would look like a reorganisation of the whole chain.
        if chain.get("initialblockdownload"):
            raise RpcFailure("the coin's node is not in sync yet")
        with self.db:
            self.db.execute("BEGIN IMMEDIATE")
            self.check_origin()
            height, tip = self.tip()
            while tip and (height > chain["blocks"] or self.rpc.call("getblockhash", height) != tip):
                self.db.execute("DELETE FROM transactions WHERE block_height = ?", [height])
                log(f"block {height} is orphaned")
                height, tip = self.tip()
            for next_height in range(height + 1, min(height + BLOCKS_PER_COMMIT, chain["blocks"]) + 1):
                block = self.rpc.call("getblock", self.rpc.call("getblockhash", next_height), 2)
                if tip and block["previousblockhash"] != tip:
                    return False
                self.add_block(block)
                tip = block["hash"]
        return bool(self.tip()[0] >= chain["blocks"])

    def check_origin(self) -> None:
        """Keeps the rows of two chains, or of two networks, out of one file."""
        origin = f"{self.network} on {self.rpc.call('getblockhash', 0)}"
        stored = self.db.execute("SELECT description FROM origin").fetchone()
        if not stored:
            self.db.execute("INSERT INTO origin VALUES (?)", [origin])
        elif stored[0] != origin:
            raise Failure(f"{self.path} was made for {stored[0]}; check --network and --rpc, or name a new file")

    def add_block(self, block: Json) -> None:
        def add_row(operation: str, sender: str = "", recipient: str = "", amount: str = "0", data: str = "") -> None:
            # Miners may date a block before its parent. The median time never goes back.
            row = [block["height"], block["mediantime"], sender, recipient, amount, "0", str(int(operation == "mine"))]
            row += [block["hash"], operation, data]
            self.db.execute("INSERT INTO transactions VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", row)

        for transaction in block["tx"]:
            for owner in (owner_of(spent["txid"]) for spent in transaction["vin"] if spent.get("vout") == 0):
                query = "SELECT amount FROM transactions WHERE operation = 'deposit' AND recipient = ?"
                if deposit := self.db.execute(query, [owner]).fetchone():
                    add_row("spend", sender=owner, amount=deposit[0])
                    log(f"block {block['height']} spends the collateral of {owner}")
            if node := self.network.find_registration(transaction):
                owner, output = owner_of(transaction["txid"]), transaction["vout"][0]
                # More gives no more weight, and hypernode takes a huge amount for damage.
                amount = Decimal(min(output["value"], WEIGHT_MAX * self.network.collateral))
                reward = self.remember_script(output["scriptPubKey"]["hex"])
                add_row("deposit", recipient=owner, amount=f"{amount:.8f}")
                add_row("hypernode:register", sender=owner, data=f"{node},reward={reward}")
                log(f"block {block['height']} has a registration of {node}")
        add_row("mine")

    def remember_script(self, script: str) -> str:
        """Returns a script's reward address. It outlasts reorganisations, since its member may have earned by then."""
        if not PAYABLE_SCRIPT.fullmatch(script):
            return "unpayable"
        self.db.execute("INSERT OR IGNORE INTO reward_scripts VALUES (?, ?)", [reward_address_of(script), script])
        return reward_address_of(script)


def follow(options: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """Keep a ledger file up to date with the coin's chain."""
    ledger, last_state = Ledger(options.ledger, network, rpc), ""
    while True:
        try:
            while not ledger.advance():
                log(f"at block {ledger.tip()[0]}")
            if options.once:
                return {"height": ledger.tip()[0]}
            state = "following the chain"
        except RpcFailure as failure:
            if options.once:
                raise
            state = f"waiting: {failure}"
        if state != last_state:
            log(state)
        last_state = state
        time.sleep(1)
