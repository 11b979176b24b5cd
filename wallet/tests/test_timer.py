"""Rules of the timer that the model's judge does not look at: periods, reports, warnings and the status file."""

import json
import subprocess
import sys
import tempfile
import unittest
from dataclasses import replace
from decimal import Decimal
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.fees import Fees
from hypernode_wallet.payouts.announced import Announced
from hypernode_wallet.payouts.payer import LacksCoins, make_bill
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.payouts.plan import Basis, Change, Price
from hypernode_wallet.timer.autopay import autopay
from hypernode_wallet.timer.reserve import count_covered_periods
from hypernode_wallet.treasury.payout_options import TimerOptions
from model import events
from model.bismuth import Bismuth
from model.bitcoin import Bitcoin
from model.judge import pay_all
from model.world import NETWORK_ID, World

TOOL = Path(__file__).resolve().parents[2] / "examples/bitcoin_ledger.py"


class OnBitcoin(unittest.TestCase):
    family, low_fee_limit = Bitcoin, Decimal("0.0005")

    def setUp(self):
        self.world = self.enterContext(World(self.family))

    def list_reports(self):
        return [(it.period.first, it.period.last, amount, it.exceptions) for it, amount in self.world.node.reports]

    def test_standstill_delays_the_sum_until_a_quarter_of_the_rounds_had_blocks(self):
        self.world.pass_rounds(7, has_blocks=False, has_seals=False)
        self.world.pass_rounds(1)
        self.assertEqual(pay_all(self.world), 0)
        self.assertEqual(self.world.node.plans[-1][:6], ["--every", "4", "--from", "0", "--to", "11"])

        self.world.pass_rounds(4)
        self.assertEqual(pay_all(self.world), 12)
        self.assertEqual(self.list_reports(), [(0, 11, 120, [])])

    def test_period_ends_at_a_seal_and_is_paid_in_proportion(self):
        self.world.pass_rounds(5, has_seals=False)
        self.world.pass_rounds(3)
        pay_all(self.world)
        self.assertEqual(self.list_reports(), [(0, 5, 60, []), (6, 7, 20, [])])

    def test_amount_for_each_round_leaves_out_rounds_without_blocks(self):
        self.world.plan = replace(self.world.plan, price=Price(Decimal(3), Basis.ROUND))
        self.world.pass_rounds(7, has_blocks=False, has_seals=False)
        self.world.pass_rounds(1)
        pay_all(self.world)
        self.assertEqual(self.list_reports(), [(0, 7, 3, [])])

    def test_report_has_the_amount_that_was_paid_by_hand(self):
        self.world.pass_rounds(2)
        events.early_payout(self.world)
        self.world.pass_rounds(2)
        pay_all(self.world)
        self.assertEqual(self.list_reports(), [(0, 1, 14, []), (2, 3, 20, [])])

    def test_report_names_whoever_has_got_another_amount(self):
        self.world.pass_rounds(4)
        events.strangers_gift(self.world)
        pay_all(self.world)
        self.assertEqual(self.list_reports(), [(0, 3, 40, [self.world.coin.payees[1]])])

    def read_wallet(self):
        return json.loads((self.world.state / "payouts.status").read_text())["wallet"]

    def test_node_is_told_the_balance_and_how_many_payouts_it_covers(self):
        self.world.run_timer()
        wallet = self.read_wallet()
        # A period pays 40 coins, and its fees may take one more.
        self.assertEqual(wallet["periods"], Decimal(wallet["balance"]) // 41)
        self.assertGreater(wallet["periods"], 0)

    def test_node_is_told_the_balance_when_it_is_too_low_for_a_payout(self):
        self.world.pass_rounds(4)
        pay_all(self.world)
        self.world.plan = replace(self.world.plan, price=Price(Decimal(10**9)))
        self.world.pass_rounds(4)
        self.assertIsInstance(self.world.run_timer(), LacksCoins)
        self.assertEqual(self.read_wallet()["periods"], 0)

    def test_balance_is_counted_at_the_prices_to_come(self):
        def count(price):
            plan = self.world.plan.with_change(Change(8, price))
            options = replace(self.world.timer_options(), plan=plan)
            return count_covered_periods(options, Decimal(2 * 41 + 3 * 21), 0)

        self.assertEqual(count(Price(Decimal(20))), 5)
        self.assertIsNone(count(Price(Decimal(20), Basis.BLOCK_SHARE)))

    def test_strangers_mark_stops_nothing(self):
        events.strangers_dust(self.world)
        self.world.make_final()
        self.world.pass_rounds(4)
        self.assertEqual(self.world.run_timer()["from"], 0)

    def test_second_payout_from_another_wallet_is_reported(self):
        self.world.pass_rounds(4)
        pay_all(self.world)
        self.world.pass_rounds(4)
        for _ in range(2):
            self.world.run_timer()
            self.world.pass_minutes(1)
        self.world.coin.send_as_stranger(Period(NETWORK_ID, 4, 7), self.world.split(Decimal(40)))

        self.world.make_final()
        self.assertIn("rounds 4 to 7 were paid twice", self.world.run_timer()["warning"])

    def test_rounds_without_figures_are_asked_about_and_hold_up_no_others(self):
        self.world.run_timer()
        self.world.pass_rounds(8)
        self.world.node.skipped.add(1)
        self.assertIn("--paid 0-3", str(self.world.run_timer()))
        self.assertTrue(all(it.period.first == 4 for it in self.world.payments.values()) and self.world.payments)
        self.assertEqual(self.world.node.plans[-1][2:6], ["--from", "0", "--to", "3"])

        self.assertRaisesRegex(Failure, "lacks their figures", self.world.answer, not_paid_from=0)
        self.assertRaisesRegex(Failure, "was not over", self.world.answer, paid=(0, 30))
        self.world.answer(paid=(0, 3))
        self.assertEqual(pay_all(self.world), 8)

    def test_skipped_payout_whose_figures_are_gone_holds_up_no_others(self):
        self.world.pass_rounds(4)
        self.world.run_timer()
        self.world.answer(paid=(0, 3))
        self.world.make_final()
        self.world.node.skipped.add(1)
        self.assertEqual(self.world.run_timer(), {"next_round": 4})

    def test_wrong_answer_that_rounds_are_paid_can_be_taken_back(self):
        self.world.pass_rounds(3)
        events.payout_without_mark(self.world)
        self.world.pass_rounds(5)
        self.world.run_timer()
        self.world.answer(paid=(0, 7))
        self.assertEqual(self.world.run_timer()["next_round"], 8)

        self.world.answer(take_back=(3, 7))
        pay_all(self.world)
        self.assertEqual(self.list_reports(), [(3, 3, 10, []), (4, 7, 40, [])])

    def test_new_wallet_asks_before_it_adds_to_the_payout_of_an_earlier_one(self):
        self.world.pass_rounds(4)
        pay_all(self.world)
        events.server_lost(self.world)
        events.new_wallet(self.world)
        events.amount_raised(self.world)

        self.assertIn("of another wallet has paid for rounds 0 to 3", str(self.world.run_timer()))

    def test_limit_on_fees_is_for_the_whole_payout(self):
        self.world.run_timer()
        self.world.pass_rounds(4)
        self.world.make_final()
        self.world.coin.follow()

        # Each limit would do for the first three payees, who are sent to together.
        payer = self.world.payer_options(store=self.world.state / "signed.db", fees=Fees(limit=self.low_fee_limit))
        options = TimerOptions(payer, self.world.plan, self.world.node, self.world.state / "payouts")
        self.assertRaisesRegex(Failure, "--max-fee", autopay, options)
        self.assertEqual(self.world.payments, {})

    def test_earlier_first_round_needs_an_answer(self):
        self.world.plan = replace(self.world.plan, first_round=4)
        self.world.pass_rounds(5)
        self.world.run_timer()

        self.world.plan = replace(self.world.plan, first_round=0)
        self.assertIn("rounds 0 to 3 may have been paid", self.world.run_timer()["warning"])
        self.assertEqual(self.world.payments, {})

    def test_files_keep_the_amounts_that_were_signed_and_follow_the_plan_until_then(self):
        def read_amount():
            return json.loads(next((self.world.state / "payouts").glob("*.json")).read_text())["amount"]

        events.wallet_emptied(self.world)
        self.world.pass_rounds(4)
        self.world.run_timer()
        events.amount_raised(self.world)
        self.world.run_timer()
        self.assertEqual(read_amount(), "120.00000000")

        events.coins_added(self.world)
        self.world.pass_rounds(2)
        self.world.make_final()
        self.world.run_timer()
        events.amount_raised(self.world)
        self.world.run_timer()
        self.assertEqual(read_amount(), "120.00000000")

    def test_low_balance_is_a_warning_from_two_payouts_and_their_fees_down(self):
        events.wallet_emptied(self.world)
        self.world.coin.add_coins(Decimal("81.99999998"))
        self.assertIn("has 81.99999998 coins, and the next two payouts may need 82", self.world.run_timer()["warning"])
        self.world.coin.add_coins(Decimal("2e-8"))
        self.assertEqual(self.world.run_timer(), {"next_round": 0})

        events.wallet_emptied(self.world)
        self.world.fees = Fees()
        self.assertRegex(self.world.run_timer()["warning"], "need 80$" if self.world.coin.key_file else "need 84")

    def test_sellers_are_named_until_the_next_payout(self):
        self.world.node.sold.extend("abcd")
        self.world.pass_rounds(4)
        pay_all(self.world)
        self.assertIn("rounds 0 to 3 leave out a, b, c from when", self.world.run_timer()["warning"])

        self.world.node.sold.clear()
        self.world.pass_rounds(4)
        pay_all(self.world)
        self.assertEqual(self.world.run_timer(), {"next_round": 8})

    def test_payee_that_cannot_be_paid_is_named(self):
        self.world.pass_rounds(4)
        with patch("hypernode_wallet.timer.reckoner.make_bill", lambda *facts: (make_bill(*facts)[0], list("abcd"))):
            self.assertIn("leave out a, b, c, which cannot be paid", self.world.run_timer()["warning"])

    def test_payment_to_a_member_from_before_the_period_and_the_last_payout_is_no_doubt(self):
        self.world.run_timer()
        self.world.coin.pay_unmarked(self.world.split(Decimal(5)))
        self.world.make_final()
        self.world.pass_rounds(4)
        self.world.pay_with_tool(Period(NETWORK_ID, 0, 3), Decimal(10))
        self.world.make_final()

        self.world.pass_rounds(4)
        self.world.run_timer()
        self.assertEqual(self.world.read_notes().questions, [])
        self.assertEqual(pay_all(self.world), 8)

    def test_new_server_reports_the_newest_payout_again_and_those_whose_reports_were_never_sealed(self):
        self.world.pass_rounds(12)
        pay_all(self.world)
        for first_unpaid, firsts in (None, [0, 4, 8]), (8, [8]), (7, [4, 8]):
            self.world.lose_server()
            self.world.node.reports.clear()
            self.world.node.announced.append(Announced(first_unpaid_round=first_unpaid))
            pay_all(self.world)
            self.assertEqual(self.list_reports(), [(it, it + 3, 40, []) for it in firsts])

    def test_new_server_that_knows_no_report_repeats_none_that_would_make_exceptions(self):
        self.world.pass_rounds(4)
        events.strangers_gift(self.world)
        self.world.pass_rounds(4)
        pay_all(self.world)

        self.world.lose_server()
        self.world.node.reports.clear()
        pay_all(self.world)
        self.assertEqual(self.list_reports(), [(4, 7, 40, [])])

    def test_old_payout_needs_no_figures_and_an_old_gap_holds_up_no_plan(self):
        self.world.pass_rounds(12)
        self.world.plan = replace(self.world.plan, first_round=4)
        pay_all(self.world)
        self.world.lose_server()
        self.world.node.skipped.update(range(8))

        self.world.plan = replace(self.world.plan, first_round=0)
        self.assertRegex(self.world.run_timer()["warning"], "^rounds 0 to 3 are not paid")
        self.assertEqual(self.world.node.plans[-1][4:6], ["--to", "15"])

    def test_directory_has_no_files_that_overlap(self):
        self.world.pass_rounds(4)
        events.wallet_emptied(self.world)
        self.world.run_timer()
        events.length_changed(self.world)
        self.world.run_timer()
        self.assertEqual(
            [it.name for it in (self.world.state / "payouts").glob("*.csv")], [f"payout-{NETWORK_ID}-0-2.csv"]
        )


class OnBismuth(OnBitcoin):
    family, low_fee_limit = Bismuth, Decimal("0.04")


class Status(unittest.TestCase):
    def run_tool(self, *words):
        """Returns the exit code, and why the node is told that the timer has stopped."""
        with tempfile.TemporaryDirectory() as folder:
            options = ["--payouts", f"{folder}/payouts", "--ledger", "missing.db", "--first-round", "0"]
            options += ["--rounds", "5", *words]
            done = subprocess.run([sys.executable, "-B", TOOL, "autopay", *options], capture_output=True)
            return done.returncode, json.loads(Path(folder, "payouts.status").read_text())["stopped"]

    def test_node_is_told_of_wrong_options(self):
        code, reason = self.run_tool("--network", "missing.toml", "--amount", "0,5")
        self.assertEqual(code, 2)
        self.assertIn("--amount", reason)

    def test_node_is_told_of_a_network_that_cannot_be_read(self):
        code, reason = self.run_tool("--network", "missing.toml", "--amount", "5")
        self.assertEqual(code, 1)
        self.assertIn("missing.toml", reason)
