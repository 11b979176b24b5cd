"""A network, its maintainer and a stranger, around one of the coins. The tool's commands run here unchanged."""

import json
import os
import shutil
import tempfile
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from decimal import ROUND_DOWN, Decimal
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

from hypernode_wallet.base.common import UNIT, Failure
from hypernode_wallet.base.network import Network
from hypernode_wallet.coin.coins import NodeAccess
from hypernode_wallet.coin.fees import Fees
from hypernode_wallet.coin.rpc import Unavailable
from hypernode_wallet.payouts import questions
from hypernode_wallet.payouts.announced import Announced
from hypernode_wallet.payouts.own_node import NoFigures, OwnNode, Shares
from hypernode_wallet.payouts.payout import PayoutFile, Period
from hypernode_wallet.payouts.plan import Basis, Plan, Price
from hypernode_wallet.payouts.store import open_store
from hypernode_wallet.timer.autopay import autopay
from hypernode_wallet.treasury.pay import Order, pay
from hypernode_wallet.treasury.payout_options import PayerOptions, TimerOptions

NETWORK_ID, HOUR = "0123abcd", 3600
# The tool reads only the last days, so a period must be longer than that.
ORIGIN, ROUND_SECONDS = 1_800_000_000, 18 * HOUR
WEIGHTS = [1, 1, 2, 3, 3]
# With five payees, a payout then takes several transactions on Bitcoin, and several runs on Bismuth.
SMALL_LIMITS = {
    "payouts.payout.OUTPUTS_PER_PART": 3,
    "payers.bismuth_payer.UNMINED_MAX": 3,
    "payers.bismuth_payer.FINAL_DEPTH": 6,
}
INPUTS_MAX, LAG_BLOCKS = 4, 2


class Killed(BaseException):
    """The tool's process ends here."""


@dataclass
class Payment:
    """What the maintainer meant by a transaction, which the chain alone does not always show."""

    transaction: object
    period: Period
    # The coins for each round, at the time of signing.
    rate: Decimal
    # The gifts of strangers that were final by then.
    gifts: tuple = ()
    # The rate of an earlier payout for these rounds that a reorganisation has undone. It holds if that was closed.
    old_rate: Decimal | None = None


class Hypernode(OwnNode):
    """Every member is there in each round that has blocks."""

    network_id = NETWORK_ID
    is_fetching = False

    def estimating(self):
        return self

    def __init__(self, world):
        vars(self).update(world=world, seals=[], with_blocks=set(), reports=[], plans=[], skipped=set())
        # What `rewards --plan` answers, and what else the node was asked to do.
        vars(self).update(announced=[Announced()], withdrawn=[], repeats=[], sold=[])

    def read_announced(self):
        return self.announced[-1]

    def require_all_records(self):
        if self.is_fetching:
            raise Unavailable("the node still fetches its network's chain")

    def sealed_round(self):
        return self.seals[-1] if self.seals else None

    def run_rewards(self, period, option, text):
        first = next(it for it in self.seals if it >= period.first - 1) + 1 if period.first else 0
        last = next(it for it in self.seals if it >= period.last)
        if self.skipped.intersection(range(first, last + 1)):
            raise NoFigures(period)
        rounds = len(self.with_blocks.intersection(range(first, last + 1)))
        if not rounds:
            return None

        amount = Decimal(text) * (rounds if option == "--per-round" else 1)
        parts = self.world.split(amount)
        csv = "".join(f"{payee},{coins:.8f}\n" for payee, coins in parts.items())
        rewards = [{"reward_address": payee, "amount": f"{coins:.8f}"} for payee, coins in parts.items()]
        published = json.dumps({"amount": f"{amount:.8f}", "rewards": rewards})
        return Shares(last, amount, parts, list(self.sold), csv, published)

    def announce(self, published, report):
        self.reports.append((report, Decimal(json.loads(published.read_text())["amount"])))

    def withdraw(self, published):
        self.withdrawn.append(Period.parse(published.name))

    def repeat_reports(self):
        self.repeats.append(self.world.now)

    def announce_plan(self, words):
        self.plans.append(words)


class World(ExitStack):
    def __init__(self, family):
        super().__init__()
        memory = "/dev/shm" if os.path.isdir("/dev/shm") else None
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(dir=memory)))
        self.state, self.ledger_file = self.folder / "timer", self.folder / "ledger.db"
        self.network = Network(
            "coin", 0x7F, collateral=10**9, start_height=1, origin=ORIGIN, round_seconds=ROUND_SECONDS
        )

        self.now, self.round = ORIGIN, 0
        self.plan = Plan(first_round=0, rounds=4, price=Price(Decimal(40)))
        self.payments, self.faults, self.gifts, self.final_gifts = {}, [], [], []
        # The rate of a payout by hand, while that runs, and those of the payouts that were undone.
        self.rate, self.old_rates, self.kill_at = None, {}, None
        self.fees = Fees(limit=Decimal(1), may_raise=True, is_unattended=True)
        # The maintainer has seen all rounds before this one paid.
        self.paid_below = 0
        self.has_new_wallet = self.has_lost_server = self.has_unlocked = self.has_conflict = False

        self.node, self.coin = Hypernode(self), family(self)
        self.callback(self.coin.close)
        self.connect_tool()
        self.coin.add_coins(Decimal(100_000))

    def connect_tool(self):
        def now():
            return self.now

        stand_ins = SMALL_LIMITS | {
            "payers.merging.INPUTS_MAX": INPUTS_MAX,
            "payers.bitcoin_upkeep.INPUTS_MAX": INPUTS_MAX,
            "payers.block_rewards.LAG_BLOCKS": LAG_BLOCKS,
            "payouts.store.TIMER_DIRECTORY": self.state,
            "payouts.store.store_path_for": lambda _: self.folder / "home/store.db",
            "treasury.payout_options.store_path_for": lambda _: self.folder / "home/store.db",
            "treasury.payout_options.connect": getattr(self.coin, "connect", None),
            "treasury.payout_options.BismuthNode": lambda _: self.coin,
            "treasury.payout_options.BismuthKey": SimpleNamespace(read=lambda _: self.coin),
            "payers.chain_marks.now": now,
            "payers.bismuth_payer.time": SimpleNamespace(time=now),
            "payers.bismuth_ledger.time": SimpleNamespace(time=now),
            "treasury.pay.time": SimpleNamespace(time=now, monotonic=now, sleep=lambda _: self.pass_minutes(1)),
        }
        for name, value in stand_ins.items():
            self.enter_context(patch(f"hypernode_wallet.{name}", value))
        self.enter_context(patch("sys.stderr", self.enter_context(open(os.devnull, "w"))))  # noqa: SIM115

    # What the coins ask of the world

    def split(self, amount):
        parts = ((amount * it / sum(WEIGHTS)).quantize(UNIT, ROUND_DOWN) for it in WEIGHTS)
        return dict(zip(self.coin.payees, parts, strict=True))

    def note_signed(self, transaction):
        period = transaction.period
        if period:
            rate, old_rate = self.rate or self.work_out_rate(period), self.old_rates.get(period)
            self.payments[transaction.txid] = Payment(transaction, period, rate, tuple(self.final_gifts), old_rate)

    def work_out_rate(self, period):
        """What the plan gives for each round of a period on average, summed round by round."""
        total = Decimal(0)
        for number in range(period.first, period.last + 1):
            price = [self.plan.price, *(it.price for it in self.plan.changes if it.first_round <= number)][-1]
            if price.basis == Basis.BLOCK_SHARE:
                times = self.network.start_of(number), self.network.start_of(number + 1)
                total += price.number * self.coin.count_rewards(*times, LAG_BLOCKS) / 100
            else:
                total += price.number / (1 if price.basis == Basis.ROUND else self.plan.rounds)
        return total / period.length

    def send(self, accept, leak):
        """A kill may come before a transaction has left the machine, after only a miner has got it, or after all."""
        moment, self.kill_at = self.kill_at, None
        if moment == "unanswered":
            leak()
        elif moment != "unsent":
            accept()
        if moment:
            raise Killed

    # Time

    def pass_minutes(self, minutes, blocks=1):
        self.now += 60 * minutes
        self.coin.mine(blocks)

    def make_final(self):
        self.pass_minutes(10, self.coin.final_depth + 1)

    def pass_rounds(self, count, *, has_blocks=True, has_seals=True):
        self.coin.mine()
        for _ in range(count):
            self.node.with_blocks.update([self.round] * has_blocks)
            self.node.seals.extend([self.round] * has_seals)
            self.round += 1
            self.now = max(self.now + HOUR, self.network.start_of(self.round))
            self.coin.mine()
            self.coin.mine_rewards()

    # The tool

    def payer_options(self, **changes):
        return PayerOptions(self.network, NodeAccess(), self.ledger_file, self.coin.key_file, **changes)

    def timer_options(self, **changes):
        payer = self.payer_options(store=self.state / "signed.db", fees=self.fees)
        return TimerOptions(payer, self.plan, self.node, self.state / "payouts", **changes)

    def run_timer(self, *, is_ledger_followed=True, **changes):
        """Returns its result, or its failure."""
        if is_ledger_followed:
            self.coin.follow()
        self.rate = None
        try:
            return autopay(self.timer_options(**changes))
        except (Failure, Killed) as failure:
            return failure

    def write_file(self, period, rate):
        shares = self.node.share(period, rate * period.length)
        if not shares:
            return None
        self.rate = rate
        (path := self.folder / period.file_name).write_text(shares.csv)
        return PayoutFile(path, period)

    def pay_with_tool(self, period, rate):
        """The maintainer follows the advice to add --not-paid-before only if that is true."""
        self.coin.follow()
        if not (file := self.write_file(period, rate)):
            return
        order = Order(self.payer_options(), file, may_send=True)
        with suppress(Failure, Killed):
            try:
                pay(order)
            except Failure as failure:
                is_true = not self.is_touched(replace(period, last=10**6))
                is_true &= not self.payments or "no other machine" not in str(failure)
                if "--not-paid-before" in str(failure) and is_true and not self.has_lost_attempts():
                    pay(replace(order, is_not_paid_before=True))

    def read_notes(self):
        with open_store(self.state / "signed.db", create=False) as store:
            return store.read_notes(NETWORK_ID)

    def answer(self, **what):
        questions.answer(questions.Reply(**what))

    def lose_server(self):
        for folder in self.state, self.folder / "home":
            shutil.rmtree(folder, ignore_errors=True)
        self.coin.restore_wallet()
        self.has_lost_server = True

    # The truth

    def list_mined(self):
        return [self.payments[it.txid] for it in self.coin.list_mined() if it.txid in self.payments]

    def list_unmined(self):
        return [self.payments[it.txid] for it in self.coin.list_unmined() if it.txid in self.payments]

    def is_touched(self, period):
        """Whether any payment for any of these rounds is mined, or can still be."""
        return any(it.period.overlaps(period) for it in self.list_mined() + self.list_unmined())

    def has_lost_attempts(self):
        """Whether payments that are not mined were signed with another store than the present ones."""
        unmined = {it.transaction.txid for it in self.list_unmined()}
        for path in self.state / "signed.db", self.folder / "home/store.db":
            with open_store(path, create=False) as store:
                unmined -= dict(store.each_mark()).keys()
        return bool(unmined)

    def list_paid_rounds(self):
        """The rounds for which every payee has got a payment of the maintainer, or a stranger's large gift."""
        paid = {payee: set() for payee in self.coin.payees}
        for it in self.list_mined():
            for payee in it.transaction.amounts:
                paid[payee].update(range(it.period.first, it.period.last + 1))
        for rounds, amounts in self.gifts:
            for payee in (it for it, coins in amounts.items() if coins > 1):
                paid[payee].update(range(rounds.first, rounds.last + 1))
        return set.intersection(*paid.values()) | set(range(self.paid_below))

    def find_unpaid_sealed_rounds(self, most):
        """The first rounds after all that any payment was signed for. They end at a seal."""
        first = max((it.period.last + 1 for it in self.payments.values()), default=self.plan.first_round)
        seals = [it for it in self.node.seals if it >= first]
        is_after_seal = first == 0 or first - 1 in self.node.seals
        return Period(NETWORK_ID, first, seals[:most][-1]) if seals and is_after_seal else None
