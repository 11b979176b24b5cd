"""A holder with a coin's node of her own, the troubles that can open her lock, and what the tool has promised of it.

Her node has no peers. The story hands it each block, so it can hold the node in the middle of a sync. The miner's
clock is some hours behind, and the node is told how old a block may be to end its sync.
"""

import json
import shutil
import subprocess
import sys
import time
from decimal import Decimal

from .coin_node import RPC_PORT, CoinNode
from .commands import REPOSITORY, attempt, run
from .litecoin import COLLATERAL, download_tool
from .rpc_proxy import rpc_proxy
from .waiting import wait

sys.path.insert(0, str(REPOSITORY / "wallet"))
from hypernode_wallet.holder.lock_runs import Occasion, read_runs

HOUR = 3600
AT_START = "renewed at each start"
AFTER_BLOCK = "open from each start until the first block after the sync"
UNTIL_RESTART = "until the wallet stops"


class LoneNode(CoinNode):
    has_one_wallet = False

    def __init__(self, network, role, rpc_port):
        super().__init__(network, network.directory / role, rpc_port)
        self.password = None
        self.node_options = ("-listen=0", "-keypool=200")
        if not self.has_one_wallet:
            self.node_options += ("-fallbackfee=0.001", "-vbparams=mweb:-2:0")

        self.directory.mkdir()
        self.conf.write_text(self.describe_login())
        self.start_node()
        if not self.has_one_wallet:
            self.call("-named", "createwallet", f"wallet_name={role}", "load_on_startup=true")

    @property
    def folder(self):
        return self.directory / "regtest"

    def describe_login(self):
        section = "" if self.has_one_wallet else "regtest."
        lines = ["regtest=1", f"{section}rpcport={self.rpc_port}"]
        if self.password:
            lines += ["rpcuser=anna", f"rpcpassword={self.password}"]
        return "".join(f"{line}\n" for line in lines)

    def change_login(self, rpc_port, password):
        """The tool's lines stay as they are."""
        old = self.describe_login()
        self.rpc_port, self.password = rpc_port, password
        self.conf.write_text(self.conf.read_text().replace(old, self.describe_login()))


class LoneDogecoinNode(LoneNode):
    name = "dogecoin"
    has_one_wallet = True


class LockStory:
    def __init__(self, network, coin_name, draw):
        self.network, self.draw = network, draw
        family = LoneDogecoinNode if coin_name == "dogecoin" else LoneNode
        self.miner = family(network, "miner", RPC_PORT)
        self.node = family(network, "holder", RPC_PORT + 100)
        self.tool = download_tool(network.directory / "downloads")
        self.best_lock = AFTER_BLOCK if self.node.has_one_wallet else AT_START

        # The collateral's output, and what the tool has last said of its lock.
        self.output, self.promise = None, None
        # Whether the running node has read the lines in its .conf.
        self.has_read_lines = False
        self.payments, self.weight = 0, 1

        self.clock = int(time.time()) - 23 * HOUR
        self.miner.call("setmocktime", self.clock)
        self.miners_address = self.miner.call("getnewaddress")
        self.miner.call("generatetoaddress", 105, self.miners_address)
        for coins in 40, 35:
            self.miner.call("sendtoaddress", self.node.call("getnewaddress"), coins)
        self.mine()

        self.node.stop_node()
        self.wallet_file = next(self.node.folder.rglob("wallet.dat"))
        self.backup = shutil.copy(self.wallet_file, network.directory / "backup.dat")
        self.node.start_node()

        self.network_file = network.directory / "coin.toml"
        text = (REPOSITORY / "config/main.toml").read_text().replace("773801", "100").replace('"main"', '"coin"')
        rules = "[rules]\nbeat_rounds = 1\npace_ms = 0\nprivate = false\n"
        self.network_file.write_text(f"{text}collateral = {COLLATERAL}\n{rules}")
        key = json.loads(run(network.program, "key", "new", network.directory / "key.pem", "--json"))["public_key"]
        answer = run(network.program, "address", key, "--network", self.network_file, "--json")
        self.member = json.loads(answer)["address"]

    # The tool

    def command(self, name, *words, url=None, cookie=None):
        access = ["--rpc", url or f"127.0.0.1:{self.node.rpc_port}", "--cookie", cookie or self.node.conf]
        return [sys.executable, self.tool, name, "--network", self.network_file, "--json", *access, *map(str, words)]

    def ask(self, *words, **options):
        return json.loads(run(*self.command(*words, **options), given=""))

    def run_on_other_machine(self, *words):
        """That machine has the node's address and login, and none of its files."""
        conf = self.network.directory / f"pc/{self.node.conf.name}"
        conf.parent.mkdir(exist_ok=True)
        conf.write_text(login := self.node.describe_login())
        hide = ["unshare", "--mount", "sh", "-c", 'mount -t tmpfs none "$0" && exec "$@"', self.node.directory]
        done = attempt(*hide, *self.command(*words, cookie=conf), given="")
        assert conf.read_text() == login and list(conf.parent.iterdir()) == [conf]
        return done

    def list_change_words(self):
        self.weight = 3 - self.weight
        return ["change", self.member, "--weight", self.weight]

    def note(self, sent):
        self.output, self.promise = sent["output"], sent["lock"]

    # The chain

    def mine(self):
        for txid in self.node.call("getrawmempool"):
            self.relay(self.node.call("getrawtransaction", txid))
        self.miner.call("generatetoaddress", 1, self.miners_address)
        self.hand_over_blocks()

    def relay(self, signed):
        """A transaction may have to wait for its parent."""
        for spent in self.miner.call("decoderawtransaction", signed)["vin"]:
            if spent["txid"] in self.node.call("getrawmempool"):
                self.relay(self.node.call("getrawtransaction", spent["txid"]))
        self.miner.call("sendrawtransaction", signed)

    def hand_over_blocks(self):
        for height in range(self.node.call("getblockcount") + 1, self.miner.call("getblockcount") + 1):
            block = self.miner.call("getblock", self.miner.call("getblockhash", height), False)
            self.node.call("submitblock", str(block))
        assert self.node.call("getbestblockhash") == self.miner.call("getbestblockhash")

    def wait_for_run(self, occasion, since, *, locked=1):
        """The tool promises the lock from the moment at which its trace shows this."""

        def has_run():
            last = read_runs(self.node.folder).get(occasion)
            assert last and last.time >= since and last.locked == locked, last
            return True

        wait(f"`relock` {occasion}", 60, has_run, pause=0.1)

    def mine_and_wait_for_run(self):
        since = time.time()
        self.mine()
        if self.has_read_lines:
            self.wait_for_run(Occasion.BLOCK, since)

    # The judge

    def pay(self):
        """First a payment that only the collateral could cover, and then one that the wallet can make."""
        txid, vout = self.output.split(":")
        free = sum(coin["amount"] for coin in self.node.call("listunspent", 0) if coin["amount"] % COLLATERAL)
        words = [self.node.client, "-regtest", f"-datadir={self.node.directory}", "sendtoaddress", self.miners_address]
        refused = attempt(*words, f"{free + 1:.8f}")
        assert "Insufficient funds" in refused.stderr, f"promised: {self.promise}; {refused}"

        paid = self.node.call("sendtoaddress", self.miners_address, f"{self.draw.uniform(0.1, 0.3):.8f}")
        signed = self.node.call("gettransaction", paid)["hex"]
        inputs = self.node.call("decoderawtransaction", signed)["vin"]
        assert (txid, int(vout)) not in [(spent["txid"], spent["vout"]) for spent in inputs]
        self.payments += 1

    def show_that_payment_can_spend_it(self):
        txid, vout = self.output.split(":")
        self.mine_and_wait_for_run()
        assert self.miner.call("gettxout", txid, int(vout))
        self.node.call("lockunspent", True)
        self.node.call("sendtoaddress", self.miners_address, f"{self.node.call('getbalance') - Decimal(1):.8f}")
        self.mine()
        assert not self.miner.call("gettxout", txid, int(vout))

    # How a story begins

    def register_at_the_node(self):
        refused = run(*self.command("register", self.member), given="", fails=True)
        assert "--temporary-lock" in refused and self.node.call("getrawmempool") == []
        words = ["--lock-at-start", "--temporary-lock"] if self.node.has_one_wallet else ["--lock-at-start"]
        self.note(self.ask("register", self.member, *words))
        assert self.promise == self.best_lock
        self.pay()

    def register_from_other_machine(self):
        self.set_password()
        refused = self.run_on_other_machine("register", self.member, "--lock-at-start")
        assert refused.returncode and "own machine" in refused.stderr and self.node.call("getrawmempool") == []
        self.note(json.loads(self.run_on_other_machine("register", self.member, "--temporary-lock").stdout))
        assert self.promise == UNTIL_RESTART
        self.pay()

        # She follows the advice.
        self.ask("lock", "--lock-at-start")
        self.promise = self.ask("holdings")["lock"]
        assert self.promise == self.best_lock

    def set_password(self):
        self.node.stop_node()
        self.node.change_login(self.node.rpc_port, "the-first-password")
        self.node.start_node()

    # The events. Each pays at the moments for which the lock is promised.

    def start_and_pay(self):
        since = time.time()
        self.node.start_node()
        self.has_read_lines = True
        if self.best_lock == AT_START:
            self.wait_for_run(Occasion.START, since)
            # The wallet spends no unmined coin before the node has read its mempool again.
            wait("the mempool", 60, lambda: self.node.call("getmempoolinfo")["loaded"], pause=0.1)
            self.pay()
        self.mine_and_wait_for_run()
        self.pay()

    def restart(self):
        self.node.stop_node()
        self.start_and_pay()

    def new_port(self):
        self.node.stop_node()
        self.node.change_login(self.node.rpc_port + 1, self.draw.choice([None, f"word-{self.draw.random()}"]))
        self.start_and_pay()

    def resync(self):
        """The chain is fetched again, in half of the cases for a wallet from before the registration."""
        self.mine_and_wait_for_run()
        self.node.stop_node()
        for name in "blocks", "chainstate":
            shutil.rmtree(self.node.folder / name)
        if self.draw.random() < 0.5:
            self.network.log("the wallet is a backup")
            shutil.rmtree(self.wallet_file.with_name("database"), ignore_errors=True)
            shutil.copy(self.backup, self.wallet_file)

        self.clock += 2 * HOUR
        since = time.time()
        self.node.start_node(f"-maxtipage={int(time.time()) - self.clock + HOUR}")
        self.has_read_lines = True
        assert "not in sync" in run(*self.command("holdings"), given="", fails=True)
        assert "not in sync" in run(*self.command("lock"), given="", fails=True)

        self.hand_over_blocks()
        assert self.node.call("getblockchaininfo")["initialblockdownload"]
        if self.best_lock == AT_START:
            self.wait_for_run(Occasion.START, since)
            self.pay()

        self.miner.call("setmocktime", self.clock)
        self.mine_and_wait_for_run()
        self.pay()

    def other_machine(self):
        if not self.node.password:
            self.node.stop_node()
            self.node.change_login(self.node.rpc_port, "a-new-password")
            self.start_and_pay()

        assert self.run_on_other_machine("lock", "--lock-at-start").returncode
        self.mine_and_wait_for_run()
        self.note(json.loads(self.run_on_other_machine(*self.list_change_words()).stdout))
        assert self.promise == UNTIL_RESTART
        self.pay()

    def late_broadcast(self):
        """The node takes a change, and shows it only later. In half of the cases the holder does not wait for that."""
        if not self.has_read_lines:
            self.restart()
        self.mine_and_wait_for_run()
        is_patient = self.draw.random() < 0.5
        requests, answers = [], {}

        def hold_back(step):
            if step == "before sendrawtransaction":
                txid = self.node.call("decoderawtransaction", requests[-1]["params"][0])["txid"]
                answers["sendrawtransaction"] = {"result": txid, "error": None}

        with rpc_proxy(self.node.rpc_port, hold_back, answers, requests) as url:
            login = self.node.conf if self.node.password else self.node.cookie
            words = self.command(*self.list_change_words(), url=url, cookie=login)
            with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as change:
                assert any("does not show it yet" in line for line in change.stderr)
                [signed] = [call["params"][0] for call in requests if "sendrawtransaction" in str(call)]
                if not is_patient:
                    change.kill()
                    change.wait()
                txid = self.node.call("sendrawtransaction", signed)
                said = change.communicate(timeout=120)[0]

        if is_patient:
            self.note(json.loads(said))
            assert self.promise == self.best_lock
        else:
            self.output = f"{txid}:0"
            self.mine_and_wait_for_run()
        self.pay()
