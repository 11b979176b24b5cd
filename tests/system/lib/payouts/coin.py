"""A real coin whose blocks give a part of their reward to a treasury. The test is its only miner.

So `chain` is all of the node's best chain, and the judge reads it there. Each `mine` checks that the node agrees.
"""

import base64
import compileall
import http.client
import json
import os
import shutil
import time
from contextlib import closing
from decimal import Decimal
from pathlib import Path

from ..commands import REPOSITORY
from ..litecoin import RPC_PORT, Litecoin
from ..waiting import wait
from .blocks import UNITS, Block, Transaction, build_block, hash_twice, scrypt, subsidy_at

FINAL_DEPTH = 6
# A backup knows only this many addresses beyond those that were used.
KEY_POOL = 3
BLOCK_VBYTES_MAX, INPUT_FEE = 900_000, Decimal("0.00005")


class TreasuryCoin(Litecoin):
    """Litecoin Core. Its extension blocks are off, since only its own miner can build them."""

    node_options, proof_of_work = ("-vbparams=mweb:-2:0",), staticmethod(scrypt)
    # The first bytes of its addresses in regtest, as `network new --coin` takes them.
    prefixes = "111,58,rltc"

    def __init__(self, network):
        self.network, self.directory, self.file = network, network.directory / "coin", None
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

    # The node

    def start_node(self, *options):
        words = ["-regtest", f"-datadir={self.directory}", f"-rpcport={RPC_PORT}", f"-keypool={KEY_POOL}"]
        words += ["-listen=0", "-connect=0", "-dnsseed=0", "-fallbackfee=0.0001", "-dbcache=16", "-par=1"]
        # Regtest would check its whole index again for each block.
        words += ["-checkblockindex=0", "-checkmempool=0", "-checkblocks=1"]
        # A story may lie in the past, and the node would then think that it is still downloading.
        words += [f"-maxtipage={10**9}", *self.node_options, *options]

        # Debian's wrapper writes into the home directory.
        environment = self.network.environment | {"HOME": str(self.directory)}
        self.node = self.network.spawn_here("coin", "nice", self.daemon, *words, env=environment)
        wait("the coin's node", 120, lambda: self.call("getmempoolinfo")["loaded"], pause=0.2)

    def evict_all(self):
        """Empties the mempool. The wallets send nothing again by themselves until the node's next start."""
        self.stop_node()
        self.start_node("-persistmempool=0", "-walletbroadcast=0")

    def call(self, method, *params, wallet=None, **named):
        """A story makes thousands of calls, so they start no process."""
        request = json.dumps({"id": 0, "method": method, "params": named or params}, default="{:.8f}".format)
        path = f"/wallet/{wallet}" if wallet else "/"
        try:
            login = base64.b64encode((self.directory / "regtest/.cookie").read_bytes()).decode()
            with closing(http.client.HTTPConnection("127.0.0.1", RPC_PORT, timeout=600)) as node:
                node.request("POST", path, request, {"Authorization": f"Basic {login}"})
                answer = json.loads(node.getresponse().read(), parse_float=Decimal)
        except (OSError, ValueError) as error:
            raise AssertionError(f"{method}: {error}") from None

        assert not answer.get("error"), f"{method}: {answer['error']}"
        return answer["result"]

    # Wallets

    def wallet(self, name):
        self.call("createwallet", wallet_name=name, load_on_startup=True)
        return name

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
        signed = self.call("signrawtransactionwithwallet", raw, spent, wallet=wallet)
        assert signed["complete"], signed["errors"]
        return signed["hex"]

    def pay(self, wallet, outputs, change):
        """Sends an ordinary payment, and returns its id."""
        raw = self.call("createrawtransaction", [], outputs)
        funded = self.call("fundrawtransaction", raw, {"changeAddress": change}, wallet=wallet)
        return self.call("sendrawtransaction", self.sign(wallet, funded["hex"]))

    def sign_sweep(self, wallet, coins, to):
        """A transaction that moves these coins to one address. They may be spent already."""
        outputs = self.list_outputs()
        inputs = [dict(zip(("txid", "vout", "scriptPubKey", "amount"), it + outputs[it], strict=True)) for it in coins]
        rest = sum(it["amount"] - INPUT_FEE for it in inputs)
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
            if (vbytes := vbytes + entries[txid]["vsize"]) < BLOCK_VBYTES_MAX:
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
        tenth = Decimal(int(subsidy_at(height) * UNITS) // 10) / UNITS
        return [(self.miner_script, subsidy_at(height) - tenth), (self.treasury_script, tenth)]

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
        block, raw = build_block(self.chain, moment, rewards, transactions, self.proof_of_work)
        # The node judges the blocks of a branch only when that is the longest.
        assert self.call("submitblock", raw) in (None, "inconclusive")
        self.chain.append(block)


class TreasuryBitcoin(TreasuryCoin):
    """Bitcoin Core or Knots, from the folder that BITCOIN_PROGRAMS names."""

    node_options, proof_of_work = (), staticmethod(hash_twice)
    prefixes = "111,196,bcrt"

    def __init__(self, network):
        self.daemon = Path(os.environ["BITCOIN_PROGRAMS"]) / "bitcoind"
        super().__init__(network)


def copy_tool(folder):
    """Returns the script of a compiled copy. In the checkout it keeps no cache, and each start would compile it."""
    shutil.copytree(REPOSITORY / "wallet/hypernode_wallet", folder / "wallet/hypernode_wallet")
    assert compileall.compile_dir(folder, quiet=1)
    (folder / "examples").mkdir()
    return Path(shutil.copy(Litecoin.tool, folder / "examples"))


def list_coins_to_try():
    return {"litecoin": TreasuryCoin} | ({"bitcoin": TreasuryBitcoin} if os.environ.get("BITCOIN_PROGRAMS") else {})
