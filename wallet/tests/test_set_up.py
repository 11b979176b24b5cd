"""What `timer` tries, shows and refuses before it changes anything, and what it then tells systemd."""

import os
import tempfile
import unittest
from dataclasses import replace
from decimal import Decimal
from io import StringIO
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base import timer_service
from hypernode_wallet.base.common import Failure
from hypernode_wallet.payouts.announced import Announced
from hypernode_wallet.payouts.plan import Basis, Change, Plan, Price
from hypernode_wallet.timer.trial import Trial
from hypernode_wallet.treasury.payout_options import open_payer
from model import events
from model.bismuth import Bismuth
from model.bitcoin import Bitcoin
from model.judge import pay_all
from model.world import World


class WithTrial(unittest.TestCase):
    family = Bitcoin

    def setUp(self):
        self.world = self.enterContext(World(self.family))

    def try_plan(self, first_round=None, *, present=None, paid=None, is_not_paid_before=False, **changes):
        """`self.said` gets what the trial has shown."""
        self.world.coin.follow()
        options = self.world.timer_options(**changes)
        with patch("sys.stderr", StringIO()) as stderr, open_payer(options.payer, may_write=False) as payer:
            trial = Trial(options, payer, present, paid)
            proposed = trial.propose_first_round()
            trial.try_payout(proposed if first_round is None else first_round, is_not_paid_before=is_not_paid_before)
        self.said = stderr.getvalue()
        return trial


class OnBismuth(WithTrial):
    family = Bismuth

    def test_first_round_follows_the_payouts_of_an_earlier_wallet(self):
        self.world.pass_rounds(8)
        pay_all(self.world)
        events.server_lost(self.world)
        events.new_wallet(self.world)
        events.strangers_dust(self.world)

        self.assertEqual(self.try_plan().plan.first_round, 8)

    def test_payment_without_a_mark_needs_a_persons_word(self):
        self.world.pass_rounds(4)
        events.payout_without_mark(self.world)

        self.assertRaisesRegex(Failure, "--not-paid-before", self.try_plan, 0)
        self.assertEqual([it.first_round for it in self.try_plan(3, is_not_paid_before=True).answers], [3])

    def test_plan_that_owes_more_than_the_wallet_has_is_refused(self):
        self.world.plan = replace(self.world.plan, price=Price(Decimal(60_000)))
        self.world.pass_rounds(9)

        self.assertRaisesRegex(Failure, "later --first-round", self.try_plan, 0)
        self.try_plan(8)


class OnBitcoin(WithTrial):
    def setUp(self):
        super().setUp()
        self.world.pass_rounds(4)
        pay_all(self.world)
        self.world.pass_rounds(2)
        self.announced = Announced(self.world.plan, "other", "record", is_by_reader=True, first_unpaid_round=4)

    def test_trial_signs_no_payout_and_uses_up_no_address(self):
        self.world.coin.add_coins(Decimal("0.0001"))
        before = dict(self.world.payments), self.world.coin.wallet.drawn
        self.try_plan(present=0)
        self.assertEqual((self.world.payments, self.world.coin.wallet.drawn), before)
        self.assertIn("signature    works", self.said)

    def test_later_first_round_drops_no_open_round_unless_it_is_called_paid(self):
        advice = "rounds 4 to 7 unpaid.* --first-round 0, .* --then 8=COINS.* --paid 4-7"
        self.assertRaisesRegex(Failure, advice, self.try_plan, 8, present=0)
        self.try_plan(4, present=0)
        self.try_plan(8, present=0, paid=(4, 7))
        self.assertRaisesRegex(Failure, "check --paid", self.try_plan, 8, present=0, paid=(4, 8))

    def test_new_server_keeps_the_announced_rounds_and_shows_both_plans(self):
        self.world.lose_server()
        plan = self.world.plan.with_change(Change(20, Price(Decimal(20))))
        self.world.node.announced.append(replace(self.announced, plan=plan, is_own=True))
        self.assertRaisesRegex(Failure, "rounds 4 to 5 unpaid", self.try_plan, 6)

        self.try_plan()
        self.assertRegex(self.said, "announced +20 coins every 4 rounds, from round 20 .*\n.*\nplan +40 coins")

    def test_other_readers_plan_is_taken_over_only_when_asked_or_when_that_reader_is_replaced(self):
        self.world.node.announced.append(self.announced)
        self.assertRaisesRegex(Failure, "the reader other pays already.*--take-over", self.try_plan)
        self.try_plan(may_take_over=True)

        self.world.node.announced.append(replace(self.announced, is_by_reader=False))
        self.try_plan()

    def test_reader_that_could_not_report_is_refused(self):
        self.world.node.announced.append(Announced(obstacle="this reader is not registered"))
        self.assertRaisesRegex(Failure, "not registered", self.try_plan)

    def test_share_is_tried_with_other_coins_until_rewards_count_and_then_needs_none(self):
        self.world.plan = Plan(0, 4, Price(Decimal(90), Basis.BLOCK_SHARE))
        self.try_plan(present=0)
        self.assertIn("warning: no reward counts yet", self.said)

        events.wallet_emptied(self.world)
        self.assertRaisesRegex(Failure, "no coins .* check --wallet", self.try_plan, present=0)
        self.world.coin.reward = Decimal(10)
        self.world.pass_rounds(4)
        self.try_plan(present=0)
        self.assertRegex(self.said, "income +20 coins")


class Service(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.systemctl = self.enterContext(patch.object(timer_service, "run_systemctl"))

    def test_sandbox_is_opened_only_for_a_coins_node_on_another_machine(self):
        file = self.enterContext(patch.object(timer_service, "HOSTS_FILE", self.folder / "drop-ins/node.conf"))
        timer_service.allow_host("127.0.0.1")
        self.systemctl.assert_not_called()

        timer_service.allow_host("203.0.113.5")
        self.assertEqual(file.read_text(), "[Service]\nIPAddressAllow=203.0.113.5\n")
        timer_service.allow_host(None)
        self.assertEqual((file.exists(), self.systemctl.call_count), (False, 2))

    def test_coins_node_with_a_name_needs_the_resolvers_too(self):
        file = self.enterContext(patch.object(timer_service, "RESOLVER_FILE", self.folder / "resolv.conf"))
        file.write_text("# nameserver 192.0.2.1\nnameserver 127.0.0.53\nnameserver\tfe80::1%eth0 # ours\r\n")
        for found, expected in ("203.0.113.5", ["203.0.113.5", "fe80::1"]), ("127.0.0.1", []):
            with patch("socket.getaddrinfo", return_value=[(0, 0, 0, "", (found, 0))]):
                self.assertEqual(timer_service.list_remote_addresses("coin.example.org"), expected)

    def test_run_is_stopped_with_its_timer(self):
        (self.folder / "hypernode-pay@coin.timer").touch()
        with patch.object(timer_service, "ENABLED_TIMERS", self.folder):
            timer_service.stop_timers()
        self.systemctl.assert_called_with("stop", "hypernode-pay@coin.service")

    def test_new_user_gets_all_files_but_nothing_behind_a_link(self):
        (self.folder / "payouts").mkdir()
        (self.folder / "payouts/.status").touch()
        (self.folder / "link").symlink_to("/etc")

        with patch("os.chown") as chown:
            timer_service.give_to(timer_service.User("new", 7, 8, [], ""), self.folder)
        given = {os.path.basename(it.args[0]): it.kwargs.get("follow_symlinks") for it in chown.call_args_list}
        self.assertEqual(given, {self.folder.name: None, "payouts": False, ".status": False, "link": False})
