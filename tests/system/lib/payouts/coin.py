"""A real coin whose blocks give a part of their reward to a treasury. The test is its only miner.

So `chain` is all of the node's best chain, and the judge reads it there. Each `mine` checks that the node agrees.
`families.py` has the other coins.
"""

import compileall
import shutil
import time
from contextlib import contextmanager
from decimal import Decimal
from pathlib import Path

from ..coin_node import CoinNode
from ..commands import REPOSITORY
from ..litecoin import Litecoin
from .blocks import UNITS, Block, BlockFormat, Transaction, build_block, scrypt, subsidy_at
from .node import QuickNode

FINAL_DEPTH = 6
BLOCK_VBYTES_MAX, INPUT_FEE = 900_000, Decimal("0.00005")
# Regtest has no history from which a wallet could estimate fees.
FALLBACK_FEE = "-fallbackfee=0.0001"


class TreasuryCoin(QuickNode, Litecoin):
    """Litecoin Core. Its extension blocks are off, since only its own miner can build them."""

    node_options = ("-vbparams=mweb:-2:0", FALLBACK_FEE)
    block_format = BlockFormat(scrypt)
    # The first bytes of its addresses in regtest, as `network new --coin` takes them.
    prefixes = "111,58,rltc"
    signing_call = "signrawtransactionwithwallet"
    # A wallet spends no reward of the newest so many blocks.
    maturity = 100
    # A story's amounts are multiplied by this, so that they keep their proportion to the coin's fees.
    scale = 1
    # The Unix time at which wallets are made, or 0 for the present. A wallet skips the blocks before that.
    wallet_birth = 0

    def __init__(self, network):
        # Litecoin's own constructor would mine.
        CoinNode.__init__(self, network, network.directory / "coin")
        self.file = None
        network.mount_tmpfs(self.directory, 4096)
        self.tool = copy_tool(self.directory / "tool")
        self.start_node()
        genesis = self.call("getblockheader", self.call("getblockhash", 0))
        self.chain = [Block(genesis["hash"], genesis["time"], genesis["time"], [])]

        self.mining_address = self.call("getnewaddress", wallet=self.wallet("miner"))
        self.treasury_address = self.call("getnewaddress", wallet=self.wallet("treasury"))
        self.miner_script, self.treasury_script = map(self.script_of, [self.mining_address, self.treasury_address])
        self.backup = self.directory / "day-one.dat"
        self.call("backupwallet", str(self.backup), wallet="treasury")

    def scaled(self, coins):
        return Decimal(coins) * self.scale

    # The node

    def evict_all(self):
        """Empties the mempool. The wallets send nothing again by themselves until the node's next start."""
        self.stop_node()
        (self.directory / "regtest/mempool.dat").unlink()
        self.start_node("-walletbroadcast=0")

    def set_wallet_rate(self, wallet, rate):
        """In coins for 1,000 bytes. With 0, the wallet chooses again."""
        self.call("settxfee", rate, wallet=wallet)

    @contextmanager
    def fees_above(self, transaction, wallet):
        """The node refuses an evicted transaction for its fee, and the wallet offers more meanwhile."""
        self.set_wallet_rate(wallet, self.scaled("0.0005"))
        self.call("prioritisetransaction", transaction.txid, 0, -(10**8))
        yield
        self.set_wallet_rate(wallet, 0)

    # Wallets

    def wallet(self, name):
        self.call("setmocktime", self.wallet_birth)
        self.call("createwallet", wallet_name=name, load_on_startup=True)
        self.call("setmocktime", 0)
        return name

    def load_wallet(self, name):
        self.call("loadwallet", name, False)

    def unload_wallet(self, name):
        self.call("unloadwallet", name, False)

    def restore_backup(self):
        """Loads a copy of the treasury's wallet of day one, and returns its name."""
        wallets = self.directory / "regtest/wallets"
        (folder := wallets / f"restored-{len(list(wallets.iterdir()))}").mkdir()
        shutil.copy(self.backup, folder / "wallet.dat")
        self.call("loadwallet", folder.name, True)
        return folder.name

    def script_of(self, address):
        return self.call("validateaddress", address)["scriptPubKey"]

    def sign(self, wallet, raw, spent=None):
        signed = self.call(self.signing_call, raw, spent, wallet=wallet)
        assert signed["complete"], signed["errors"]
        return signed["hex"]

    def pay(self, wallet, outputs, change):
        """Sends an ordinary payment, and returns its id."""
        raw = self.call("createrawtransaction", [], outputs)
        funded = self.call("fundrawtransaction", raw, {"changeAddress": change}, wallet=wallet)
        return self.send(wallet, self.sign(wallet, funded["hex"]))

    def send(self, wallet, signed):
        return self.call("sendrawtransaction", signed, wallet=wallet)

    def sign_sweep(self, wallet, coins, to):
        """A transaction that moves these coins to one address. They may be spent already."""
        outputs = self.list_outputs()
        inputs = [dict(zip(("txid", "vout", "scriptPubKey", "amount"), it + outputs[it], strict=True)) for it in coins]
        rest = sum(spent["amount"] - self.scaled(INPUT_FEE) for spent in inputs)
        return self.decode(self.sign(wallet, self.call("createrawtransaction", inputs, {to: rest}), inputs))

    def list_coins(self, wallet):
        return {(it["txid"], it["vout"]): it["amount"] for it in self.call("listunspent", 0, wallet=wallet)}

    # Transactions

    def decode(self, raw):
        found = self.call("decoderawtransaction", raw)
        inputs = [(it["txid"], it["vout"]) for it in found["vin"]]
        outputs = [(it["scriptPubKey"]["hex"], it["value"]) for it in found["vout"]]
        return Transaction(found["txid"], found["hash"], raw, inputs, outputs)

    def list_waiting(self):
        """As much of the mempool as fits into a block, with parents before their children."""
        entries, waiting, vbytes = self.call("getrawmempool", True), [], 0
        for txid in sorted(entries, key=lambda it: entries[it]["ancestorcount"]):
            vbytes += entries[txid].get("vsize") or entries[txid]["size"]
            if vbytes < BLOCK_VBYTES_MAX:
                waiting.append(self.decode(self.call("getrawtransaction", txid)))
        return waiting

    def list_mined(self):
        """All transactions but the coinbases, each with its height."""
        return [(height, it) for height, block in enumerate(self.chain) for it in block.transactions[1:]]

    def list_outputs(self):
        transactions = [it for block in self.chain for it in block.transactions] + self.list_waiting()
        return {(it.txid, vout): output for it in transactions for vout, output in enumerate(it.outputs)}

    # Mining

    @property
    def height(self):
        return len(self.chain) - 1

    def share_reward(self, height):
        """The treasury gets a tenth. Regtest halves the reward every 150 blocks."""
        reward = self.scaled(subsidy_at(height))
        tenth = Decimal(int(reward * UNITS) // 10) / UNITS
        return [(self.miner_script, reward - tenth), (self.treasury_script, tenth)]

    def mine(self, blocks=1, *, transactions=None, at=None):
        """The first block takes the mempool, or else `transactions`. None is dated before `at`, by default now."""
        transactions = self.list_waiting() if transactions is None else transactions
        for number in range(blocks):
            wanted = int(time.time()) if at is None else at
            self.add_block(max(wanted, self.chain[-1].median_time + 1), [] if number else transactions)
        assert self.call("getbestblockhash") == self.chain[-1].hash

    def make_final(self):
        """Buries the mempool. The blocks have the earliest times that are allowed, so hardly any time passes."""
        self.mine(FINAL_DEPTH, at=0)

    def reorganise(self, depth, left_out, conflict=None):
        """Replaces the newest blocks by a longer branch, without the transactions whose ids are `left_out`.

        The branch has the same times, so that each reward stays in its round. Its last blocks bury the `conflict`.
        """
        self.chain, orphans = self.chain[:-depth], self.chain[-depth:]
        for it in orphans:
            self.add_block(it.time, [kept for kept in it.transactions[1:] if kept.txid not in left_out])
        self.mine(FINAL_DEPTH if conflict else 1, transactions=[conflict] if conflict else [], at=0)

    def add_block(self, moment, transactions):
        rewards = self.share_reward(len(self.chain))
        block, raw = build_block(self.chain, moment, rewards, transactions, self.block_format)
        self.submit_block(raw)
        self.chain.append(block)

    def submit_block(self, raw):
        # The node judges the blocks of a branch only when that is the longest.
        verdict = self.call("submitblock", raw)
        assert verdict in (None, "inconclusive"), verdict


def copy_tool(folder):
    """Returns the script of a compiled copy. In the checkout it keeps no cache, and each start would compile it."""
    shutil.copytree(REPOSITORY / "wallet/hypernode_wallet", folder / "wallet/hypernode_wallet")
    assert compileall.compile_dir(folder, quiet=1)
    (folder / "examples").mkdir()
    return Path(shutil.copy(Litecoin.tool, folder / "examples"))
