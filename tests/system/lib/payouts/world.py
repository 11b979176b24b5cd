"""A coin, its network, and the maintainer who runs the tool there. It remembers what the chain alone does not show."""

import json
import signal
import subprocess
import time
from contextlib import nullcontext
from dataclasses import dataclass, field
from pathlib import Path

from ..rpc_proxy import rpc_proxy
from ..waiting import wait
from .marks import find_marked_rounds, show
from .members import Members
from .plan import REWARD_LAG, Plan

# The node looks for the result of the last run here, as the service has it.
STATE = Path("/var/lib/hypernode-pay")
MAX_FEE = "0.01"
# By then, more rewards are mature than the timer leaves unmerged, and each later block makes an older one count.
FIRST_BLOCKS = REWARD_LAG + 70


@dataclass
class Server:
    """A machine with the timer."""

    node: object
    wallet: str
    plan: Plan
    state: Path = STATE


@dataclass(frozen=True)
class Signing:
    """What was meant by a payout when it was signed."""

    rounds: range
    plan: Plan
    # The strangers' gifts that were final by then.
    gifts: tuple


@dataclass(frozen=True)
class Gift:
    """A stranger's payment with a mark."""

    txid: str
    rounds: range
    script: str
    coins: object


@dataclass
class Outcome:
    """How a command of the tool has ended."""

    code: int
    # All that it has printed.
    text: str
    # The transactions that are new in the mempool, and those of them that are payouts.
    sent: list = field(default_factory=list)
    payouts: list = field(default_factory=list)


class World:
    def __init__(self, network, family, draw):
        self.network, self.log, self.draw = network, network.log, draw
        network.mount_tmpfs(STATE.parent, 16)
        self.coin = family(network)
        self.max_fee = self.coin.scaled(MAX_FEE)
        self.coin.mine(FIRST_BLOCKS, at=int(time.time()) - 600)
        self.members = Members(network, self.coin)

        first_round = self.members.launch()
        value, is_per_round = draw.choice([("3", False), ("1.5", True), ("90%", False), ("33.3%", False)])
        if "%" not in value:
            value = str(self.coin.scaled(value))
        self.server = Server(self.members.payer, "treasury", Plan(first_round, 3, value, is_per_round))
        # The server that was the payer before its reader was replaced.
        self.old_server = None

        # By the id of each payout, also of those that were never sent.
        self.signings = {}
        # The rounds that each payment without a mark has paid. A present or a sweep has paid none.
        self.unmarked = {}
        # The signings of the closed payouts that a reorganisation has undone, by their rounds.
        self.undone = {}
        self.gifts = []
        # The signed transactions that are in no mempool, but which a miner may still have.
        self.dropped = []
        self.sale_height = None

    # The tool

    def run_timer(self, server=None, kill_at=None):
        server = server or self.server
        words = ["autopay", "--ledger", self.members.ledger, "--max-fee", self.max_fee, *server.plan.list_options()]
        words += ["--payouts", server.state / "payouts", "--store", server.state / "signed.db"]
        words += ["--hypernode", self.network.program, "--config", server.node.directory]
        # A server may be lost before its new plan is sealed, and the next one is to pay by that plan.
        words.append("--accept-changes")
        return self.run_tool(words, server.wallet, server.plan, kill_at)

    def run_tool(self, words, wallet, plan, kill_at=None):
        """`kill_at` is "before" or "after", and ends the command at that moment of sending its first payout."""
        node = self.coin.node_of(wallet)
        self.members.wait_for_ledger()
        before, requests, unsent = set(self.coin.call("getrawmempool")), [], []

        def kill_at_payout(step):
            if step != f"{kill_at} sendrawtransaction":
                return False
            transaction = self.coin.decode(requests[-1]["params"][0])
            if self.rounds_of(transaction):
                unsent.append(transaction)
                process.kill()
            return bool(unsent)

        with rpc_proxy(node.rpc_port, kill_at_payout, requests=requests) if kill_at else nullcontext() as proxy:
            if proxy:
                words = [*words, "--rpc", self.coin.url_of(wallet).replace(f"127.0.0.1:{node.rpc_port}", proxy)]
            command = self.coin.command(*words, wallet=wallet)
            process = self.spawn(command)
            outcome = Outcome(text=process.communicate(timeout=600)[0], code=process.returncode)

        outcome.sent = [it for it in self.coin.list_waiting() if it.txid not in before]
        outcome.payouts = list({it.txid: it for it in outcome.sent + unsent if self.rounds_of(it)}.values())
        self.note_outcome(words[0], outcome, plan)
        return outcome

    def spawn(self, command):
        """The nodes have slots to meet, so they get the processor first."""
        environment = self.network.environment | {"HOME": str(self.network.directory)}
        streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        return self.network.spawn_here("tool", "nice", *command, env=environment, **streams)

    def note_outcome(self, command, outcome, plan):
        sent = [show(rounds) if (rounds := self.rounds_of(it)) else "to itself" for it in outcome.sent]
        self.log(f"    {command} ends with {outcome.code} and sends {sent}: {' '.join(outcome.text.split())[-330:]}")
        with open(self.network.directory / "tool.log", "a") as file:
            print(self.network.format_time(), command, outcome.text, file=file)
        assert outcome.code in (0, 1, -signal.SIGKILL) and "Traceback" not in outcome.text, outcome.text

        for it in outcome.payouts:
            rounds = self.rounds_of(it)
            self.signings.setdefault(it.txid, Signing(rounds, plan, tuple(self.gifts)))
            assert self.is_over_on_chain(rounds[-1]), f"{show(rounds)} are paid before a block is dated after them"

    def answer(self, *words):
        """Returns the questions that are left."""
        process = self.spawn([*self.coin.command("answer")[:3], "--json", *map(str, words)])
        text = process.communicate(timeout=600)[0]
        assert process.returncode == 0, text
        if words:
            self.log(f"    the maintainer answers {' '.join(map(str, words))}")
        return json.loads(text.splitlines()[-1])["questions"]

    def mine_dropped(self):
        """A late miner takes each dropped transaction that is still valid."""
        for it in self.dropped:
            if all(self.coin.call("gettxout", *spent, False) for spent in it.inputs):
                self.coin.mine(transactions=[it], at=0)

    # The truth

    def rounds_of(self, transaction):
        return find_marked_rounds(transaction, self.members.network_id)

    def is_over_on_chain(self, number):
        return self.coin.chain[-1].median_time >= self.members.start_of(number + 1)

    def find_newest_payable_round(self):
        sealed = wait("the newest seal", 120, lambda: [self.members.sealed_round(self.server.node)], pause=0.2)[0]
        return next(it for it in range(sealed, -2, -1) if self.is_over_on_chain(it))

    def list_payouts(self):
        """The maintainer's payouts on the chain, each with its rounds, in the order of the blocks."""
        gifts = {it.txid for it in self.gifts}
        mined = [it for _, it in self.coin.list_mined() if it.txid not in gifts]
        return [(rounds, it) for it in mined if (rounds := self.rounds_of(it) or self.unmarked.get(it.txid))]

    def find_next_round(self):
        """The round after all that were ever signed."""
        signed = [it.rounds.stop for it in self.signings.values()]
        return max([self.server.plan.first_round, *signed])
