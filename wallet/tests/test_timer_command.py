"""What `timer` proposes, asks and refuses where a plan is announced, or a timer is set up already."""

import json
import os
import unittest
from dataclasses import replace
from decimal import Decimal
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.rpc import Unavailable
from hypernode_wallet.payouts.announced import Announced
from hypernode_wallet.payouts.own_node import OwnNode
from hypernode_wallet.payouts.plan import Basis, Change, Plan, Price
from model.bitcoin import Bitcoin
from model.installed import Server
from model.world import World

HALVED = Plan(0, 4, Price(Decimal(40)), (Change(2, Price(Decimal(20))),))
LAUNCHS = "timer --amount 40 --rounds 4 --first-round 0"


class WithServer(unittest.TestCase):
    def setUp(self):
        self.world = self.enterContext(World(Bitcoin))
        self.server = Server(self.world)
        self.world.pass_rounds(4)

    def assert_refused(self, command, words, answers=None):
        before = self.server.read_options(), self.server.list_paid()
        outcome = self.server.type(command, answers)
        self.assertIsNone(outcome.result, outcome.said)
        self.assertRegex(outcome.said, words)
        self.assertEqual((self.server.read_options(), self.server.list_paid()), before)

    def assert_done(self, command, answers=None):
        outcome = self.server.type(command, answers)
        self.assertIsNotNone(outcome.result, outcome.said)
        return outcome.said


class NewServer(WithServer):
    def setUp(self):
        super().setUp()
        self.server.announce(HALVED)

    def test_announced_plan_is_shown_with_its_writer_and_the_sum_and_paid_after_a_yes(self):
        self.assert_refused("timer", "Pay by this plan", answers="n")
        said = self.assert_done("timer", answers="y")

        self.assertRegex(said, "(?s)paid before .*announced +20 coins .* from round 2 .*written by .*tReader")
        self.assertIn("owed now     30 coins for rounds 0 to 3", said)
        self.assertEqual(self.server.list_paid(), {(0, 3): 30})

    def test_first_round_turns_no_question_off(self):
        self.assert_refused("timer --first-round 0", "Pay by this plan", answers="")
        self.assert_refused(f"{LAUNCHS} --then 2=20", "Pay by this plan", answers="")

    def test_old_price_is_shown_beside_the_announced_one_and_needs_its_own_yes(self):
        both = "the holders expect 20 coins every 4 rounds, and get 40 coins"
        self.assert_refused(LAUNCHS, f"{both}.*--accept-changes$")
        self.assert_refused(LAUNCHS, both, answers="ny")
        self.assert_refused(LAUNCHS, "Pay by this plan", answers="y")

        self.assert_done(LAUNCHS, answers="yy")
        self.assertEqual(self.server.list_paid(), {(0, 3): 40})

    def test_script_must_type_the_announced_prices(self):
        advice = "add --amount 40 --then 2=20 --first-round 0"
        self.assert_refused("timer --first-round 0 --accept-changes", advice)
        self.assert_done(f"{LAUNCHS} --then 2=20")
        self.assertEqual(self.server.list_paid(), {(0, 3): 30})

    def test_typed_price_takes_no_length_from_a_record_that_a_thief_may_have_written(self):
        self.server.announce(Plan(0, 1, Price(Decimal(40))))
        self.assert_refused("timer --amount 40 --first-round 0", "expect 40 coins every 1 rounds")

    def test_prices_of_rounds_that_are_paid_are_no_difference(self):
        self.assert_done("timer", answers="y")
        self.world.make_final()
        self.server.replace()
        self.server.announce(HALVED.as_from(4), first_unpaid_round=4)

        self.assertNotIn("differs", self.assert_done(f"{LAUNCHS} --then 2=20"))
        self.assertEqual(self.server.list_paid(), {(0, 3): 30})

    def test_payout_whose_report_was_lost_is_reported(self):
        self.assert_done("timer", answers="y")
        self.world.make_final()
        self.server.replace()

        self.assert_done("timer", answers="y")
        self.assertEqual([(report.period.last, amount) for report, amount in self.world.node.reports], [(3, 30)])
        self.assertEqual(self.server.list_paid(), {(0, 3): 30})

    def test_plan_that_is_not_fetched_yet_is_not_taken_for_none(self):
        self.world.node.announced.append(Announced())
        self.assert_refused("timer", "no plan is announced", answers="y")

        vars(self.world.node)["is_fetching"] = True
        for command in "timer", LAUNCHS:
            self.assert_refused(command, "still fetches", answers="y")
        self.assertIsInstance(self.world.run_timer(), Unavailable)

    def test_node_is_behind_by_its_state_or_its_reasons(self):
        for status in {"state": "syncing"}, {"state": "healthy", "reasons": [{"code": "fetching_records"}]}:
            with patch.object(OwnNode, "ask", return_value=status):
                self.assertRaises(Unavailable, OwnNode("hypernode", "").require_all_records)

    def test_announced_plan_that_the_service_could_not_read_is_refused(self):
        each_round = Change(9, Price(Decimal(1), Basis.ROUND))
        for changes in {"price": Price(Decimal(0))}, {"rounds": 2**40}, {"changes": (each_round,)}:
            self.server.announce(replace(HALVED, **changes))
            self.assert_refused("timer", "cannot pay by the announced plan", answers="y")

    def test_absurd_date_of_a_thief_is_shown_and_can_be_overruled(self):
        self.server.announce(replace(HALVED, changes=(Change(2**63, Price(Decimal(1))),)))
        self.assertIn(f"from round {2**63} on", self.assert_done(f"{LAUNCHS} --accept-changes"))

    def test_old_options_that_were_copied_to_the_server_pay_nothing(self):
        outcome = self.world.run_timer()
        self.assertIsInstance(outcome, Failure)
        self.assertRegex(str(outcome), "differ from the announced plan.*--accept-changes")
        self.assertEqual((self.world.payments, self.world.node.plans), ({}, []))

        self.assertEqual(self.world.run_timer(accepts_changes=True)["state"], "sent")


class PresentTimer(WithServer):
    EXTRAS = {
        "--then 20=10": "expect 10 coins",
        "--max-fee 0.5": "--max-fee 0.5, which is dropped",
        "--fee-rate 200": "--fee-rate 200, which is dropped",
        "--at-least 0.1": "--at-least 0.1, which is dropped",
        "--wallet treasury": "--wallet treasury, which is dropped",
    }

    def setUp(self):
        super().setUp()
        self.whole = f"{LAUNCHS} {' '.join(self.EXTRAS)}"
        self.assert_done(f"{self.whole} --user payer")
        self.options = self.server.read_options()

    def test_repeated_command_drops_nothing_without_a_yes(self):
        for option, words in self.EXTRAS.items():
            command = f"{self.whole.replace(option, '')} --ticker LTC"
            self.assert_refused(command, f"{words}.*--accept-changes$")
            self.assert_refused(command, "Change what differs", answers="n")

        self.assert_done(LAUNCHS, answers="y")
        self.assertNotRegex(self.server.read_options(), "--then|--max-fee|--wallet")

    def test_command_without_a_price_keeps_all_that_is_not_typed(self):
        self.assert_done("timer --ticker LTC", answers="y")
        self.assertEqual((self.server.read_options(), self.server.user), (self.options, "payer"))
        self.assertEqual(self.world.node.plans[-1][-2:], ["--ticker", "LTC"])

    def test_date_is_added_to_the_others_or_replaces_its_own(self):
        self.assert_done("timer --then 30=5 --then 20=15", answers="yy")
        self.assertIn("--amount 40 --then 20=15 --then 30=5", self.server.read_options())

    def test_file_is_read_as_systemd_reads_it(self):
        line = self.options.strip()
        broken = line.replace(" --then", " \\\n  --then")
        for text in f"# Ours\r\nOPTIONS={line}\r\n", f'OPTIONS="{line}"', f"OPTIONS={broken}\n":
            self.server.options_file.write_text(text)
            self.assert_done("timer --first-round 0")
            self.assertEqual(self.server.read_options(), self.options)

    def test_options_that_cannot_be_read_are_not_taken_for_none(self):
        for text in "", f"OPTIONS={self.options.replace('0.5', '0,5')}":
            self.server.options_file.write_text(text)
            self.assert_refused(self.whole, "cannot be compared.*--accept-changes$")

    def test_answer_does_not_promise_a_run_of_a_timer_that_is_off(self):
        self.assertIn("within ten minutes", self.assert_done("answer --paid 0-1"))
        self.assert_done("timer-off")
        self.assertRegex(self.assert_done("answer --take-back 0-1"), "^The timer is off")

    def test_answer_does_not_promise_rounds_before_the_plan(self):
        self.assert_done("timer --first-round 4 --paid 0-3")
        self.assertIn("pays only from round 4 on", self.assert_done("answer --take-back 0-3"))


class Units(WithServer):
    def test_bare_number_beside_a_percentage_is_refused(self):
        for prices in "--block-share 95 --then 9=90", "--amount 40 --then 5=95% --then 9=90":
            self.assert_refused(f"timer --first-round 0 {prices}", "write 9=90% or 9=90coins")

        self.assert_done("timer --first-round 0 --block-share 95")
        self.assert_refused("timer --first-round 0 --then 9=90 --accept-changes", "write 9=90% or 9=90coins")

    def test_coins_are_named_for_the_node_and_bare_for_the_service(self):
        self.assert_done("timer --first-round 0 --block-share 95 --then 9=90coins")
        self.assertIn("--block-share 95 --then 9=90 ", self.server.read_options())
        self.assertEqual(self.world.node.plans[-1][-2:], ["--then", "9=90coins"])


class Privacy(WithServer):
    def setUp(self):
        super().setUp()
        self.status = self.world.state / "payouts.status"

    def test_balance_is_in_no_file_that_all_users_may_read(self):
        self.assert_done(LAUNCHS)
        balance = json.loads(self.status.read_text())["wallet"]["balance"].encode()
        files = [path for path in self.world.state.rglob("*") if path.is_file() and balance in path.read_bytes()]

        self.assertEqual(files, [self.status])
        self.assertEqual(self.status.stat().st_mode & 0o027, 0)

    def test_node_may_read_the_status_through_its_group(self):
        with patch("hypernode_wallet.payouts.timer_status.NODE_GROUP", os.getgid()):
            self.world.run_timer()
        self.assertEqual(self.status.stat().st_mode & 0o777, 0o640)

        with patch("hypernode_wallet.payouts.timer_status.NODE_GROUP", "no such group"):
            self.world.run_timer()
        self.assertEqual(self.status.stat().st_mode & 0o777, 0o600)

    def test_timer_off_removes_the_status_in_both_places(self):
        self.assert_done(LAUNCHS)
        (self.server.payouts / ".status").touch()
        self.assert_done("timer-off")
        self.assertEqual(list(self.world.state.rglob("*.status")), [])
