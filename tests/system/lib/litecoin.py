"""A real PoW coin for the public stage: `litecoind -regtest`, connected by `examples/bitcoin_ledger.py`.

It runs in the test's own namespace, without peers. Each holder has a wallet, and each server a follower and a ledger.
`real_coins.py` has the other coins, which offer the same methods.
"""

import json
import sys
import threading
import time

from .coin import Registration
from .coin_node import CoinNode
from .commands import REPOSITORY, run

COLLATERAL = 25
# Regtest switches Litecoin's extension blocks on at this height. From there on, blocks look like those of today.
MWEB_HEIGHT = 432
# Median times lag by six blocks, which must fit into a round.
BLOCK_SECONDS = 0.7


class Litecoin(CoinNode):
    ledger_options = ("--collateral", str(COLLATERAL), "--depth", "2", "--step", "1")
    ledger_options += ("--first-height", str(MWEB_HEIGHT))
    options = (*ledger_options, "--register-with", "python3 hypernode-wallet register --network coin.toml")
    tool = REPOSITORY / "examples/bitcoin_ledger.py"
    # The first block that the network of `with_network_file` reads.
    first_height = MWEB_HEIGHT
    # What `register` and `change` need on this coin, if the story does not care whether the lock lasts.
    lock_options = ("--temporary-lock",)

    def __init__(self, network):
        super().__init__(network, network.directory / self.name)
        self.file = None
        self.ledgers, self.registered = set(), {}
        self.lock, self.is_over = threading.RLock(), threading.Event()
        self.miner = threading.Thread(target=self._keep_mining, daemon=True)
        self.directory.mkdir()
        self.write_conf()
        self.start_node()
        self.mining_address = self.call("getnewaddress", wallet=self.wallet("miner"))
        self.mine_first_blocks()

    def write_conf(self):
        """Litecoin needs none, since RPC_PORT is its default."""

    def mine_in_the_past(self, blocks):
        """Blocks that are mined in a burst would be dated in the future."""
        self.call("setmocktime", int(time.time()) - 600)
        self.mine(blocks)
        self.call("setmocktime", 0)

    def mine_first_blocks(self):
        # Blocks that are mined in a burst would be dated in the future.
        self.call("setmocktime", int(time.time()) - 600)
        self.mine(MWEB_HEIGHT - 1)
        # The first extension block needs a payment into it.
        hidden = self.call("getnewaddress", "", "mweb", wallet=self.wallet("hidden"))
        self.call("sendtoaddress", hidden, 1, wallet="miner")
        self.call("setmocktime", 0)
        self.mine()

    def wallet(self, name):
        if name not in self.call("listwallets"):
            self.call("-named", "createwallet", f"wallet_name={name}", "load_on_startup=true")
        return name

    def node_of(self, wallet):
        """The `CoinNode` that has this wallet."""
        return self

    def url_of(self, wallet):
        return f"127.0.0.1:{self.rpc_port}/wallet/{wallet}"

    def spendable(self, wallet):
        """A wallet's balance includes its locked coins."""
        return sum(it["amount"] for it in self.call("listunspent", 0, wallet=wallet))

    # The tool

    def with_network_file(self, *, has_rules=True):
        """For a test of the tool alone, in which no node runs."""
        self.file = self.network.directory / "coin.toml"
        text = (REPOSITORY / "config/main.toml").read_text().replace("773801", str(self.first_height))
        rules = "[rules]\nbeat_rounds = 1\npace_ms = 0\nprivate = false\n" if has_rules else ""
        self.file.write_text(text.replace('"main"', '"coin"') + f"collateral = {COLLATERAL}\n{rules}")
        return self

    def ask_hypernode(self, *words):
        return json.loads(run(self.network.program, *words, "--network", self.file, "--json"))

    def make_node(self, number, endpoint=None):
        key = self.network.directory / f"{number}.pem"
        public_key = json.loads(run(self.network.program, "key", "new", key, "--json"))["public_key"]
        return f"{endpoint or f'203.0.113.{number}:6969'}:{self.ask_hypernode('address', public_key)['address']}"

    def command(self, name, *words, wallet="miner"):
        options = ["--rpc", self.url_of(wallet), "--cookie", self.node_of(wallet).cookie]
        return [sys.executable, self.tool, name, "--network", self.file, "--json", *options, *map(str, words)]

    def ask(self, *words, answer="", **options):
        return json.loads(run(*self.command(*words, **options), given=answer))

    def refusal(self, *words, **options):
        error = run(*self.command(*words, **options), given="", fails=True)
        assert error.splitlines()[-1].startswith("error: "), error
        return error

    # What the stage needs

    def ledger(self, server):
        file = self.network.directory / f"{server}-ledger.db"
        self.ledgers.add(file)
        return file

    def start(self, network_file):
        self.file = network_file
        for file in self.ledgers:
            self.ask("follow", "--ledger", file, "--once")
            self.network.spawn_here(file.stem, *self.command("follow", "--ledger", file))
        self.miner.start()

    def close(self):
        self.is_over.set()
        if self.miner.is_alive():
            self.miner.join()

    def fund(self, name, coins):
        self.call("sendtoaddress", self.call("getnewaddress", wallet=self.wallet(name)), coins, wallet="miner")
        self.mine()

    def register(self, name, data, weight=1):
        self.fund(name, weight * COLLATERAL + 1)
        sent = self.ask("register", data, "--weight", weight, *self.lock_options, wallet=name)
        self.registered[name] = sent
        return Registration(sent["owner"], sent["reward"], self.confirm(sent["transaction"], name))

    def sell(self, name):
        """An ordinary payment that spends the collateral."""
        txid, vout = self.registered[name]["output"].split(":")
        options = {"inputs": [{"txid": txid, "vout": int(vout)}]}
        sent = self.call("send", {self.mining_address: COLLATERAL - 1}, None, "unset", None, options, wallet=name)
        return self.confirm(sent["txid"], name)

    # The chain

    def mine(self, blocks=1):
        with self.lock:
            self.call("generatetoaddress", blocks, self.mining_address)

    def confirm(self, txid, wallet):
        """Mines a transaction, and returns the height of its block."""
        self.mine()
        block_hash = self.call("gettransaction", txid, wallet=wallet)["blockhash"]
        return self.call("getblockheader", block_hash)["height"]

    def reorganise(self, height):
        """Replaces the blocks from this height on by more blocks, which have none of their transactions."""
        with self.lock:
            orphans = self.call("getblockcount") - height + 1
            self.call("invalidateblock", self.call("getblockhash", height))
            for txid in self.call("getrawmempool"):
                self.call("prioritisetransaction", txid, 0, -(10**8))
            self.mine(orphans + 1)

    def received(self, name):
        """All that has arrived at a holder's reward address."""
        return self.call("getreceivedbyaddress", self.registered[name]["rewards_to"], wallet=name)

    def _keep_mining(self):
        while not self.is_over.wait(BLOCK_SECONDS):
            self.mine()


def download_tool(folder):
    """Writes the file that a release has."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "hypernode-wallet").write_text(run(REPOSITORY / "wallet/bundle"))
    return folder / "hypernode-wallet"


def unpack_released_tool(folder):
    """Returns the script that runs the newest release's tool. Like the file of a release, it keeps no bytecode."""
    commit, script = (REPOSITORY / "tests/released/commit").read_text().strip(), "examples/bitcoin_ledger.py"
    folder.mkdir()
    run("git", "-C", REPOSITORY, "archive", "--output", folder / "tool.tar", commit, "wallet", script)
    run("tar", "-x", "-f", folder / "tool.tar", "-C", folder)
    return folder / script
