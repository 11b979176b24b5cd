"""The smallest network of a coin in which a reader can be replaced: three servers and a board, all of them founders.

`payer` and `witness` are the readers, and `spare` can take the payer's place. Each of the four is a holder too. They
run in the test's own namespace, and the others can seal without any one server.
"""

import hashlib
import json
import sqlite3
import time
import tomllib
from contextlib import closing

from .. import internet
from ..cluster import Cluster
from ..coin_network import Founder, make_network, short_rounds
from ..commands import run
from ..litecoin import COLLATERAL
from ..namespaces import PORT
from ..waiting import wait

WEIGHTS = {"payer": 2, "witness": 2, "spare": 2, "board": 3}
SLOTS, ROUND_SECONDS, START_SECONDS, LEDGER_DEPTH = 2, 3, 10, 2
# With a block in each second, the median time would lag by more than a round, and no list would be known in time.
MEDIAN_LAG_SECONDS = 6
DISK_MIB = 300
SETTINGS = {"http": "off", "memory": "512MB", "port_mapping": "off", "local_discovery": "off", "stun": "off"}


class Members:
    def __init__(self, network, coin):
        self.network, self.coin = network, coin
        self.cluster = Cluster(network, len(WEIGHTS), **SETTINGS)
        self.payer, self.witness, self.spare, self.board = self.cluster
        self.restart_key = network.directory / "restart.pem"
        # The witness has a ledger of its own, so that the readers can come to differ.
        self.ledger, self.witness_ledger = coin.directory / "ledger.db", coin.directory / "witness-ledger.db"
        self.followers = {}

        internet.sh("ip route add local 203.0.113.0/24 dev lo")
        for node in self:
            node.ip = f"203.0.113.{node.number}"
            network.mount_tmpfs(node.directory, DISK_MIB)
            node.public_key = node.make_key()

    def __iter__(self):
        return iter(self.cluster)

    # The launch

    def launch(self):
        """Returns the first round in which all earn for a reward address."""
        self.register(self.make_files())
        for ledger in self.ledger, self.witness_ledger:
            self.start_follower(ledger)
        self.wait_for_ledger()
        for node in self:
            self.start(node)

        def all_are_registered():
            figures = self.read_figures([self.sealed_round()])
            return {it["reward"] for it in figures["members"]} == {it.reward for it in self}

        self.wait("all to be registered", all_are_registered)
        return self.sealed_round() + 1

    def make_files(self):
        """Returns the data that registers each node."""

        def ask(*words):
            return json.loads(run(self.network.program, *words, "--json"))

        options = short_rounds(1, SLOTS, START_SECONDS)
        options += ["--collateral", str(COLLATERAL), "--coin", self.coin.prefixes]
        options += ["--depth", str(LEDGER_DEPTH), "--step", "1", "--first-height", str(self.coin.height)]
        options += ["--reader", self.payer.name, "--reader", self.witness.name]
        options += ["--ledger", self.ledger, "--dir", self.payer.directory]
        founders = [Founder(it.name, f"{it.ip}:{PORT}", it.public_key) for it in self]
        data = make_network(ask, founders, *options, restart_keys=[ask("key", "new", self.restart_key)["public_key"]])

        self.coin.file = self.network.directory / "coin.toml"
        # Rounds are a thousand times shorter than usual, so the members' tests of each other would cost the most.
        text = (self.payer.directory / "network.toml").read_text().replace("tests_per_slot = 10", "tests_per_slot = 0")
        for file in self.coin.file, self.payer.directory / "network.toml":
            file.write_text(text)
        self.origin = tomllib.loads(self.coin.file.read_text())["origin"]
        self.network_id = ask("network", "show", "--network", self.coin.file)["id"][:8]

        ledgers = {self.witness: ["--ledger", self.witness_ledger], self.spare: ["--ledger", self.ledger]}
        for node in self.witness, self.spare, self.board:
            ask("init", "--network", self.coin.file, "--dir", node.directory, *ledgers.get(node, []))
        return data

    def register(self, data):
        coin, wallet = self.coin, self.coin.wallet("holders")
        funds = {coin.call("getnewaddress", wallet=wallet): weight * COLLATERAL + 1 for weight in WEIGHTS.values()}
        coin.pay("miner", funds, coin.mining_address)
        coin.make_final()

        for node, weight in zip(self, WEIGHTS.values(), strict=True):
            sent = coin.ask("register", data[node.name], "--weight", weight, *coin.lock_options, wallet=wallet)
            txid, vout = sent["output"].split(":")
            node.collateral, node.address = [(txid, int(vout))], sent["rewards_to"]
            node.script = coin.script_of(node.address)
            node.reward = hashlib.sha224(bytes.fromhex(node.script)).hexdigest()
        coin.make_final()

    # Processes

    def start(self, node):
        # The log is not on the node's own disk, which may be full.
        with open(self.network.directory / f"{node}.log", "a") as log:
            node.start(stdout=log, stderr=log)
        wait(f"{node} to answer", 120, lambda: node.request("/v1/status").get("seal"), pause=0.3)

    def start_follower(self, ledger):
        self.followers[ledger] = self.network.spawn_here(ledger.stem, *self.coin.command("follow", "--ledger", ledger))

    def stop_follower(self, ledger):
        self.followers[ledger].terminate()
        self.followers[ledger].wait(60)

    # Time

    def start_of(self, number):
        return self.origin + number * ROUND_SECONDS

    def present_round(self):
        return int(time.time() - self.origin) // ROUND_SECONDS

    def sealed_round(self, node=None):
        seal = (node or self.witness).request("/v1/status")["seal"]
        assert seal["index"] and seal["adopted"] == seal["index"], "the node lacks the figures of its newest seal"
        return seal["round"]

    def wait(self, what, condition):
        """Time passes on the coin's chain too, in blocks without transactions."""

        def mine_and_look():
            self.coin.mine(transactions=[], at=int(time.time()) + MEDIAN_LAG_SECONDS)
            return condition()

        return wait(what, 200, mine_and_look)

    def wait_for_seal(self, number, node=None):
        """Returns the newest sealed round, which is this one or a later one."""
        return self.wait(f"a seal of round {number}", lambda: (last := self.sealed_round(node)) >= number and last)

    def wait_for_ledger(self, node=None):
        """Waits until the payer's ledger has the coin's newest block, and until this node has read it."""

        def read_tip():
            try:
                with closing(sqlite3.connect(f"file:{self.ledger}?mode=ro", uri=True, timeout=60)) as db:
                    return db.execute("SELECT block_hash FROM transactions ORDER BY rowid DESC").fetchone()
            except sqlite3.OperationalError as error:
                raise AssertionError(error) from None

        wait("the payer's ledger", 120, lambda: read_tip() == (self.coin.chain[-1].hash,), pause=0.1)
        if node:
            wait(f"{node} to read it", 120, lambda: node.request("/v1/status")["ledger"]["height"] == self.coin.height)

    # Figures

    def read_figures(self, rounds):
        """They come from the reader that never pays. Rounds without a seal count with the next seal."""
        figures = self.witness.request(f"/v1/figures?from={rounds[0]}&to={rounds[-1]}&left=1")
        assert "error" not in figures and not figures["by_days"], figures
        return figures

    def list_rounds_with_blocks(self):
        return {it["round"] for it in self.witness.blocks_from(1)}
