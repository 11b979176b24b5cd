"""PoW coins on the fast clock, whose blocks come at exactly the usual pace. All servers share one ledger file.

Each coin has what a launch needs: the options of `network new`, its holders' wallets, and the options of the payer.
"""

import hashlib
import json
import sqlite3
import sys
from contextlib import closing
from decimal import Decimal

from .bismuth import Bismuth
from .coin_node import RPC_PORT
from .commands import REPOSITORY, run
from .fast_clock import MINUTE
from .installed import wallet_tool
from .internet import GATEWAY
from .litecoin import COLLATERAL, MWEB_HEIGHT, Litecoin

# So many blocks are mined before a story begins, from which the nodes learn the pace.
PAST_BLOCKS = 80


class PacedCoin:
    def __init__(self, world):
        self.world, self.clock, self.ledger = world, world.clock, world.shared / "ledger.db"

    def keep_mining(self):
        while True:
            yield self.clock.now + self.block_seconds
            self.mine(self.clock.now)

    def query(self, text, *values):
        with closing(sqlite3.connect(self.ledger)) as db:
            return db.execute(text, values).fetchall()

    def height_at(self, moment):
        """The last block that the ledger dates no later than this."""
        query = "SELECT max(block_height) FROM transactions WHERE reward > 0 AND timestamp <= ?"
        return self.query(query, moment)[0][0]

    def height_of_registration(self, address):
        query = "SELECT block_height FROM transactions WHERE operation = 'hypernode:register' AND openfield LIKE ?"
        [(height,)] = self.query(query, f"%:{address}%")
        return height


class PacedBismuth(PacedCoin):
    """The stand-in of `bismuth.py`. Bismuth's own library makes the wallet."""

    block_seconds, options, python = MINUTE, (), REPOSITORY / "target/bismuthclient/bin/python"
    collateral = 10_000

    def __init__(self, world):
        super().__init__(world)
        self.node, self.wallet = Bismuth(self.ledger, GATEWAY[4]), world.shared / "wallet.der"
        self.node.query("CREATE INDEX by_height ON transactions (block_height)")

        script = "import sys; from bismuthclient.bismuthwallet import BismuthWallet as W; W().new(sys.argv[1]); "
        treasury = run(self.python, "-c", script + "print(W(sys.argv[1]).address)", self.wallet).split()[-1]
        for age in range(PAST_BLOCKS, 0, -1):
            self.node.now = lambda age=age: self.clock.now - age * self.block_seconds
            self.node.mine(to=treasury)
        self.node.now = lambda: self.clock.now

    def follow(self, _network_file):
        """Bismuth's node writes the ledger itself."""

    def mine(self, _time):
        self.node.mine()

    def buy(self, name, weight):
        self.send(address_of("exchange"), address_of(name), weight * self.collateral + 1, "", "")

    def register(self, name, data, _weight):
        self.send(address_of(name), address_of(name), 0, "hypernode:register", data)

    def send(self, sender, recipient, coins, operation, data):
        signature = f"{sender} to {recipient}"
        self.node.mempool[signature] = [self.clock.now, sender, recipient, coins, signature, "key", operation, data]

    def received(self, name):
        query = "SELECT amount FROM transactions WHERE operation = 'hypernode:payout' AND recipient = ?"
        return [round(Decimal(coins), 8) for (coins,) in self.query(query, address_of(name))]

    def payer_options(self):
        return ["--key", self.wallet, "--rpc", "{}:{}".format(*self.node.server_address)]


class ReachableLitecoin(Litecoin):
    def __init__(self, network, now):
        self.past = now - (PAST_BLOCKS + 1) * PacedBitcoin.block_seconds
        super().__init__(network)

    def start_node(self, *options):
        super().start_node("-rpcbind=0.0.0.0", "-rpcallowip=0.0.0.0/0", *options)

    def mine(self, blocks=1, at=None):
        self.call("setmocktime", at or self.past)
        super().mine(blocks)


class PacedBitcoin(PacedCoin):
    """Litecoin Core in regtest mode, with Bitcoin's ten minutes for a block. Its ledger has real median times.

    `--coin bitcoin` would not fit its addresses, so the options give the slot that goes with it.
    """

    block_seconds, python = 10 * MINUTE, sys.executable
    options = ("--coin", "111,58,rltc", "--slot", "6m", "--collateral", COLLATERAL, "--first-height", MWEB_HEIGHT)

    def __init__(self, world):
        super().__init__(world)
        self.node = ReachableLitecoin(world.network, self.clock.now)
        self.node.call("sendtoaddress", self.new_address("treasury"), 500, wallet="miner")
        for age in range(PAST_BLOCKS, 0, -1):
            self.node.mine(at=self.clock.now - age * self.block_seconds)

    def new_address(self, wallet):
        return self.node.call("getnewaddress", wallet=self.node.wallet(wallet))

    def follow(self, network_file):
        self.node.file = network_file
        self.ask("follow", "--ledger", self.ledger, "--once")

    def ask(self, *words, wallet="miner"):
        _, _, *words = self.node.command(*words, wallet=wallet)
        return json.loads(run("env", f"PYTHONPYCACHEPREFIX={self.world.shared}/python", *wallet_tool(), *words))

    def mine(self, time):
        self.node.mine(at=time)
        self.follow(self.node.file)

    def buy(self, name, weight):
        self.node.call("sendtoaddress", self.new_address(name), weight * COLLATERAL + 1, wallet="miner")

    def register(self, name, data, weight):
        words = ["register", data, "--weight", weight, *self.node.lock_options]
        self.node.registered[name] = self.ask(*words, wallet=name)

    def received(self, name):
        entries = self.node.call("listtransactions", wallet=name)
        return [it["amount"] for it in entries if it.get("address") == self.node.registered[name]["rewards_to"]]

    def payer_options(self):
        cookie = self.node.directory / "regtest/.cookie"
        return ["--rpc", f"{GATEWAY[4]}:{RPC_PORT}/wallet/treasury", "--cookie", cookie]


def address_of(name):
    return hashlib.sha224(name.encode()).hexdigest()
