"""A treasury on Dogecoin Core 1.14, from the folder that DOGECOIN_PROGRAMS names.

A node has a single wallet. The treasury's node opens another of the treasury's wallet files by a restart, as its
maintainer would. The miner and the holders have nodes of their own. The test carries blocks and transactions between
the nodes, since peers would undo an eviction. Those two get their blocks only when they are asked something: the
members need a block in each second, and three nodes on a busy machine take longer.
"""

import shutil
from contextlib import contextmanager
from decimal import Decimal

from ..coin_node import RPC_PORT
from ..dogecoin import MAIN_CHAIN_RULES
from .blocks import BlockFormat, build_wide_transaction, scrypt
from .coin import TreasuryCoin
from .node import QuickNode

# Dogecoin's chain id for merged mining, and the version 4.
BLOCK_VERSION = 0x00620004
# The node takes no smaller mempool than 40 times the second limit.
SMALL_MEMPOOL = ("-maxmempool=1", "-limitdescendantsize=25")
# A filler has 93 kB, and pays a little more than twice the wallet's rate. Nine of them overfill that mempool.
FILLERS, FILLER_OUTPUTS, FILLER_FEE = 12, 2900, Decimal(2)


class DogecoinNode(QuickNode):
    name = "dogecoin"
    node_options = MAIN_CHAIN_RULES
    # How many blocks the test has handed to it.
    block_count = 0

    def start_node(self, *options):
        self.debug_log.unlink(missing_ok=True)
        super().start_node(*options)

    @property
    def debug_log(self):
        return self.directory / "regtest/debug.log"

    def has_loaded_mempool(self):
        """Only its log says so."""
        QuickNode.call(self, "getblockcount")
        text = self.debug_log.read_text()
        return "Imported mempool transactions" in text or "Failed to open mempool file" in text


class TreasuryDogecoin(DogecoinNode, TreasuryCoin):
    block_format = BlockFormat(scrypt, BLOCK_VERSION, has_witnesses=False)
    prefixes = "111,196"
    signing_call = "signrawtransaction"
    maturity = 60
    # Its rate is 100 times that of the other coins' stories, and its inputs have twice the size.
    scale = 200

    def __init__(self, network):
        # The nodes of the wallets that are not the treasury's.
        self.other_nodes = {}
        self.treasury_wallets = ["treasury"]
        self.open_wallet = "treasury"
        # The bytes of each block, for the other nodes.
        self.submitted = []
        super().__init__(network)

    # The nodes

    def start_node(self, *options):
        own_options = [f"-wallet={self.open_wallet}", f"-backupdir={self.directory}"]
        if (self.directory / "regtest" / self.open_wallet).exists():
            super().start_node(*own_options, *options)
        else:
            self.start_with_new_wallet(self, *own_options, *options)
        self.start_options = options

    def start_with_new_wallet(self, node, *options):
        DogecoinNode.start_node(node, f"-mocktime={self.wallet_birth}", *options)
        QuickNode.call(node, "setmocktime", 0)

    def node_of(self, wallet):
        if wallet in self.treasury_wallets:
            self.load_wallet(wallet)
            return self
        if not wallet:
            return self

        node = self.other_nodes[wallet]
        for raw in self.submitted[node.block_count :]:
            assert node.call("submitblock", raw) in (None, "inconclusive")
        node.block_count = len(self.submitted)
        return node

    def url_of(self, wallet):
        return f"127.0.0.1:{self.node_of(wallet).rpc_port}"

    def call(self, method, *params, wallet=None):
        return QuickNode.call(self.node_of(wallet), method, *params)

    def submit_block(self, raw):
        super().submit_block(raw)
        self.submitted.append(raw)

    def command(self, name, *words, wallet="miner"):
        """These need no wallet, and `follow` needs each block at once."""
        if name in ("follow", "answer"):
            wallet = None
        return super().command(name, *words, wallet=wallet)

    def ask(self, *words, wallet="miner", **options):
        """What a command has sent reaches the treasury's node, whose mempool the blocks take."""
        if words[0] == "follow":
            return super().ask(*words, **options)

        before = self.call("getrawmempool", wallet=wallet)
        result = super().ask(*words, wallet=wallet, **options)
        for txid in set(self.call("getrawmempool", wallet=wallet)).difference(before):
            self.call("sendrawtransaction", self.call("getrawtransaction", txid, wallet=wallet))
        return result

    def send(self, wallet, signed):
        self.call("sendrawtransaction", signed, wallet=wallet)
        return self.call("sendrawtransaction", signed)

    # Wallets

    def wallet(self, name):
        if name in self.treasury_wallets or name in self.other_nodes:
            return name
        rpc_port = RPC_PORT + 10 * (len(self.other_nodes) + 1)
        node = DogecoinNode(self.network, self.directory / f"coin-{name}", rpc_port)
        node.directory.mkdir()
        self.start_with_new_wallet(node)
        self.other_nodes[name] = node
        return name

    def load_wallet(self, name):
        if name != self.open_wallet:
            self.open_wallet = name
            self.restart_node()

    def unload_wallet(self, name):
        """It stays open until another one takes its place."""

    def restore_backup(self):
        name = f"restored-{len(self.treasury_wallets)}"
        shutil.copy(self.backup, self.directory / "regtest" / name)
        self.treasury_wallets.append(name)
        self.load_wallet(name)
        return name

    # Fees

    @contextmanager
    def fees_above(self, transaction, wallet):
        """The node takes a transaction of old coins at any fee, unless its mempool was full."""
        options = self.start_options
        self.restart_node(*options, *SMALL_MEMPOOL)
        self.overfill_mempool()
        yield
        self.restart_node(*options)

    def overfill_mempool(self):
        """A block then makes the fillers void. The node goes on asking for more than the cheapest has paid."""
        coins = self.list_coins("miner")
        largest = sorted(coins, key=coins.get)[-FILLERS:]
        sweep = self.sign_sweep("miner", largest, self.mining_address)
        for number, coin in enumerate(largest):
            fee = FILLER_FEE + Decimal(number) / 100
            filler = build_wide_transaction(coin, coins[coin] - fee, FILLER_OUTPUTS)
            self.call("sendrawtransaction", self.sign("miner", filler))
            if self.call("getmempoolinfo")["mempoolminfee"]:
                break

        self.mine(transactions=[sweep], at=0)
        mempool = self.call("getmempoolinfo")
        assert mempool["size"] == 0 and mempool["mempoolminfee"] > self.call("getwalletinfo")["paytxfee"], mempool
