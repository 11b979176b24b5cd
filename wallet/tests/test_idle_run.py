"""A run of the timer that sends nothing lists no coins, and still knows the balance and keeps the guards."""

import json
import time
import unittest
from decimal import Decimal
from unittest.mock import patch

from hypernode_wallet.payers.bitcoin_payer import BitcoinPayer
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.treasury.payout_options import open_payer
from model.bitcoin import Bitcoin
from model.bitcoin_node import Node
from model.judge import check_never
from model.world import NETWORK_ID, World


class IdleRun(unittest.TestCase):
    def setUp(self):
        self.world = self.enterContext(World(Bitcoin))
        self.coin, self.status = self.world.coin, self.world.state / "payouts.status"
        self.addCleanup(check_never, self.world)
        self.world.pass_rounds(1)
        # The first run locks the collateral.
        for _ in range(2):
            self.world.run_timer()

    def has_run_listed_coins(self):
        """Also checks the balance that the run has written."""
        with patch.object(Node, "listunspent", autospec=True, side_effect=Node.listunspent) as listing:
            self.assertEqual(self.world.run_timer(), {"next_round": 0})
        spendable = sum(coin["amount"] for coin in self.coin.connect().listunspent(with_unsafe=False))
        self.assertEqual(Decimal(json.loads(self.status.read_text())["wallet"]["balance"]), spendable)
        return listing.called

    def test_block_rewards_reach_the_balance_without_a_list(self):
        self.coin.mine_rewards(5, Decimal(4))
        self.assertFalse(self.has_run_listed_coins())

    def test_any_other_transaction_needs_one_list(self):
        self.coin.add_coins(Decimal(10))
        self.assertEqual([self.has_run_listed_coins() for _ in range(2)], [True, False])

    def test_collateral_is_locked_again_after_a_restart_of_the_wallet(self):
        self.coin.restart_wallet()
        self.assertTrue(self.has_run_listed_coins())
        self.assertIn(self.coin.collateral, self.coin.wallet.locks)

    def test_reorganisation_needs_a_list(self):
        self.coin.reorganise()
        self.assertTrue(self.has_run_listed_coins())

    def test_coins_are_listed_once_a_day(self):
        with patch("hypernode_wallet.payers.balance.time.time", return_value=time.time() + 86_400):
            self.assertTrue(self.has_run_listed_coins())

    def test_damaged_listing_is_replaced(self):
        status = json.loads(self.status.read_text())
        for listing in "text", {"height": 1}, status["listing"] | {"withheld": "NaN"}:
            self.status.write_text(json.dumps(status | {"listing": listing}))
            self.assertTrue(self.has_run_listed_coins())

    def test_sums_of_different_moments_are_not_kept(self):
        self.status.unlink()
        with patch.object(Node, "getbalance", side_effect=[Decimal(10**6), Decimal(10**6 + 1)]):
            self.world.run_timer()
        self.assertTrue(self.has_run_listed_coins())

    def test_history_without_coins_leaves_none_to_spend(self):
        with open_payer(self.world.payer_options(), may_write=False) as payer:
            payer.observe(Period(NETWORK_ID, 0, 0))
            self.assertTrue(payer.free)
            payer.read_history(Period(NETWORK_ID, 0, 0))
            self.assertFalse(payer.free)

    def test_payout_that_another_store_sends_before_the_coins_are_read_is_not_sent_again(self):
        self.world.pass_rounds(3)
        observe = BitcoinPayer.observe

        def pay_and_observe(payer, start):
            with patch.object(BitcoinPayer, "observe", observe):
                self.world.pay_with_tool(Period(NETWORK_ID, 0, 3), Decimal(10))
            return observe(payer, start)

        # The timer holds the lock of its store, so the other command must not look there.
        with patch.object(BitcoinPayer, "observe", pay_and_observe), self.elsewhere():
            self.world.run_timer()
        paid = [payee for transaction in self.coin.mempool for payee in transaction.amounts]
        self.assertCountEqual(paid, self.coin.payees)

    def elsewhere(self):
        return patch("hypernode_wallet.payouts.store.TIMER_DIRECTORY", self.world.folder / "another machine")
