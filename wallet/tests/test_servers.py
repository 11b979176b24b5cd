"""The timer beside other servers: whose plan runs, what the holders are told, and what a server that returns knows."""

import unittest
from dataclasses import replace
from decimal import Decimal
from io import StringIO
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.rpc import Unavailable
from hypernode_wallet.payouts.announced import NO_PLAN, Announced
from hypernode_wallet.payouts.notes import Notes
from hypernode_wallet.payouts.own_node import LedgerBehind, Refusal
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.payouts.plan import Change, Plan, Price
from hypernode_wallet.payouts.store import open_store
from hypernode_wallet.payouts.timer_files import TimerFiles
from hypernode_wallet.timer.setup import end_own_plan, warn_of_open_payouts
from model.bismuth import Bismuth
from model.bitcoin import Bitcoin
from model.judge import pay_all
from model.world import HOUR, NETWORK_ID, Hypernode, World

OTHERS = Announced(Plan(0, 4, Price(Decimal(40))), "other", "first record", is_by_reader=True, first_unpaid_round=0)


class WithWorld(unittest.TestCase):
    family = Bitcoin

    def setUp(self):
        self.world = self.enterContext(World(self.family))
        self.node = self.world.node


class Plans(WithWorld):
    def test_first_run_takes_over_and_a_newer_plan_of_another_reader_stops_the_timer(self):
        self.node.announced.append(OTHERS)
        self.assertEqual([self.world.run_timer() for _ in range(2)], [{"next_round": 0}] * 2)
        self.assertEqual(len(self.node.plans), 1)

        self.node.announced.append(replace(OTHERS, record="second record"))
        self.world.pass_rounds(4)
        self.assertRegex(str(self.world.run_timer()), "the reader other .* timer-off.* --take-over")
        self.assertEqual((self.world.payments, len(self.node.plans)), ({}, 1))

        self.assertEqual(self.world.run_timer(may_take_over=True)["state"], "sent")
        self.assertEqual((self.world.run_timer()["state"], len(self.node.plans)), ("sent", 2))

    def test_own_plan_stops_nothing_and_one_that_another_reader_has_ended_is_announced_again(self):
        self.world.run_timer()
        self.node.announced.append(replace(OTHERS, is_own=True))
        self.assertEqual((self.world.run_timer(), len(self.node.plans)), ({"next_round": 0}, 1))

        self.node.announced.append(replace(OTHERS, plan=None))
        self.assertEqual([self.world.run_timer() for _ in range(2)], [{"next_round": 0}] * 2)
        self.assertEqual(len(self.node.plans), 2)

    def test_announced_amount_follows_the_dates(self):
        self.world.plan = self.world.plan.with_change(Change(4, Price(Decimal(20))))
        self.world.pass_rounds(4)
        self.world.run_timer(ticker="LTC")
        pay_all(self.world)
        self.assertEqual(
            [" ".join(it[4:]) for it in self.node.plans],
            ["--to 3 --amount 40 --then 4=20 --ticker LTC", "--to 3 --amount 40 --then 4=20", "--to 7 --amount 20"],
        )

    def test_timer_off_ends_only_its_own_plan(self):
        has_taken_over = [Notes(NETWORK_ID, announced_plan=["--every"], replaced_plan=OTHERS.record)]
        for announced, notes, is_ended in [
            (replace(OTHERS, is_own=True), [], True),
            (OTHERS, [Notes(NETWORK_ID, announced_plan=["--every"])], False),
            (OTHERS, has_taken_over, True),
        ]:
            self.node.announced.append(announced)
            self.node.plans.clear()
            end_own_plan(self.node, notes)
            self.assertEqual(self.node.plans, [NO_PLAN] * is_ended)


class Reports(WithWorld):
    def test_report_has_the_time_of_the_last_payments_block(self):
        self.world.pass_rounds(4)
        self.world.run_timer()
        self.world.pass_minutes(5)
        mined_at = self.world.now
        pay_all(self.world)

        [(report, _)] = self.node.reports
        self.assertEqual((report.mined_at, report.transactions), (mined_at, list(self.world.payments)))
        self.assertEqual(report.at_least, "0.0001")

    def test_payout_is_reported_once_although_its_rounds_are_skipped_before_it_is_final(self):
        for skip in self.call_paid, self.move_plan:
            self.world.pass_rounds(4)
            first = self.world.run_timer()["from"]
            skip(first)
            self.world.run_timer()
            self.world.make_final()
            for _ in range(2):
                self.world.run_timer()
        self.assertEqual([(it.period.first, amount) for it, amount in self.node.reports], [(0, 40), (4, 40)])

    def call_paid(self, first):
        self.world.answer(paid=(first, first + 3))

    def move_plan(self, first):
        self.world.plan = replace(self.world.plan, first_round=first + 4)

    def test_timer_off_names_the_payout_that_it_leaves_unreported(self):
        self.world.pass_rounds(4)
        pay_all(self.world)
        self.world.pass_rounds(4)
        txid = self.world.run_timer()["transactions"][-1]

        files = TimerFiles(self.world.state / "payouts", NETWORK_ID)
        with open_store(self.world.state / "signed.db", create=False) as store, patch("sys.stderr", StringIO()) as said:
            warn_of_open_payouts(store, self.world.read_notes(), files)
        self.assertRegex(said.getvalue(), f"^warning: the payout for rounds 4 to 7 .*-4-7.json --transaction {txid}\n$")

    def test_reports_of_a_replaced_reader_are_repeated(self):
        self.world.run_timer()
        self.node.announced.append(Announced(reports_to_repeat=1))
        self.world.run_timer()
        self.assertEqual(len(self.node.repeats), 1)

    def test_report_that_overlaps_holds_up_no_later_one(self):
        announce = Hypernode.announce

        def refuse_first(node, published, report):
            if not report.period.first:
                raise Refusal("it overlaps rounds 0 to 9", "overlaps")
            announce(node, published, report)

        self.world.pass_rounds(8)
        with patch.object(Hypernode, "announce", refuse_first):
            pay_all(self.world)
            self.assertIn("rounds 0 to 3 yet: it overlaps rounds 0 to 9", self.world.run_timer()["warning"])
        self.assertEqual(self.world.run_timer(), {"next_round": 8})
        self.assertEqual([it.period.first for it, _ in self.node.reports], [4, 0])

    def test_node_that_takes_no_record_stops_no_payout_and_is_told_later(self):
        self.world.pass_rounds(4)
        refuse = {"side_effect": Refusal("not registered", "no_member")}
        with patch.object(Hypernode, "announce", **refuse), patch.object(Hypernode, "announce_plan", **refuse):
            pay_all(self.world)
            self.assertEqual(self.world.run_timer()["warning"].count("not registered"), 1)
        self.world.run_timer()
        self.assertEqual((len(self.node.reports), len(self.node.plans)), (1, 1))


class LedgerOnBitcoin(WithWorld):
    def end_period_without_a_block(self):
        self.world.pass_rounds(3)
        self.node.with_blocks.add(3)
        self.node.seals.append(3)
        self.world.now = self.world.network.start_of(4) - 1
        self.world.coin.mine()
        self.world.now += 1

    def test_timer_waits_quietly_for_a_block_after_the_period(self):
        self.end_period_without_a_block()
        self.assertEqual((self.world.run_timer(), self.world.payments), ({"next_round": 0}, {}))
        self.world.coin.mine()
        self.assertEqual(self.world.run_timer()["from"], 0)

    def test_timer_waits_quietly_for_the_nodes_ledger(self):
        self.world.pass_rounds(4)
        with patch.object(Hypernode, "run_rewards", side_effect=LedgerBehind("behind")):
            self.assertEqual(self.world.run_timer(), {"next_round": 0})

    def test_pay_waits_for_a_block_after_the_period(self):
        self.end_period_without_a_block()
        self.world.pay_with_tool(Period(NETWORK_ID, 0, 3), Decimal(7))
        self.assertEqual(self.world.payments, {})

        self.world.coin.mine()
        self.world.pay_with_tool(Period(NETWORK_ID, 0, 3), Decimal(7))
        self.assertTrue(self.world.payments)


class LedgerOnBismuth(LedgerOnBitcoin):
    family = Bismuth

    def test_server_that_returns_signs_nothing_without_a_block_of_the_last_hour(self):
        self.world.run_timer()
        self.world.pass_rounds(4)
        self.world.make_final()

        self.world.now += HOUR + 1
        outcome = self.world.run_timer()
        self.assertIsInstance(outcome, Unavailable)
        self.assertRegex(str(outcome), "no block of the last hour")

        self.world.now -= 1
        self.assertNotIsInstance(self.world.run_timer(), Failure)
        self.assertTrue(self.world.payments)
