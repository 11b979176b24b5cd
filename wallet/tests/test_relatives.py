"""Payouts and fees on the nodes that differ from Bitcoin Core's defaults."""

import unittest
from dataclasses import replace
from decimal import Decimal

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.fees import Fees, estimate_rate, raise_fee, try_raising_fee
from hypernode_wallet.coin.mempool import HELD_BACK_SECONDS_MAX
from hypernode_wallet.coin.rpc import RPC_METHOD_NOT_FOUND, RpcFailure
from hypernode_wallet.payers.payout_funding import explain_refusal
from hypernode_wallet.payouts.payer import MustWait
from hypernode_wallet.payouts.plan import Price
from hypernode_wallet.treasury.pay import Order, pay
from model import events
from model.bitcoin import Bitcoin
from model.bitcoin_node import DOGECOIN_DUST, DOGECOIN_RELAY_RATE
from model.judge import check_never, pay_all
from model.world import World
from samples import FakeNode, refusal


class WithPeriodToPay(unittest.TestCase):
    """A payout has two parts here."""

    def setUp(self):
        self.world = self.enterContext(World(Bitcoin))
        self.coin = self.world.coin
        self.addCleanup(check_never, self.world)
        self.world.pass_rounds(4)

    def pay_by_hand(self, fees):
        self.coin.follow()
        file = self.world.write_file(self.world.find_unpaid_sealed_rounds(4), Decimal(10))
        order = Order(self.world.payer_options(fees=fees), file, may_send=True)
        return pay(order)

    def count_waiting_payouts(self):
        return sum(transaction.period is not None for transaction in self.coin.mempool)


class NodeThatHoldsTransactionsBack(WithPeriodToPay):
    """DigiByte does, and Bitcoin Core with `privatebroadcast`."""

    def setUp(self):
        super().setUp()
        self.coin.hold_seconds = 30

    def test_each_part_of_the_timer_waits_for_the_one_before(self):
        self.assertEqual(self.world.run_timer()["state"], "sent")
        self.assertEqual((self.count_waiting_payouts(), len(self.world.payments)), (2, 2))

    def test_payout_by_hand_is_called_sent_only_when_all_parts_can_be_mined(self):
        sent = self.pay_by_hand(Fees())
        self.assertEqual(sent["transactions"], self.coin.connect().getrawmempool())

    def test_transaction_that_stays_hidden_is_not_signed_again_and_stops_the_next(self):
        self.coin.hold_seconds = 2 * HELD_BACK_SECONDS_MAX + 30
        for _ in range(2):
            self.assertIn("holds it back", self.world.run_timer()["note"])
        self.assertEqual((len(self.world.payments), self.coin.wallet.abandoned), (1, set()))

        self.coin.hold_seconds = 30
        self.assertEqual(self.world.run_timer()["state"], "sent")
        self.assertEqual((self.count_waiting_payouts(), len(self.world.payments)), (2, 2))

    def test_person_is_told_what_to_do_about_a_transaction_that_stays_hidden(self):
        self.coin.hold_seconds = 2 * HELD_BACK_SECONDS_MAX + 30
        self.assertRaisesRegex(MustWait, "has peers", self.pay_by_hand, Fees())

    def test_evicted_payout_that_is_sent_again_is_not_given_up(self):
        self.world.run_timer()
        self.coin.evict()
        self.world.run_timer()
        self.assertEqual((self.count_waiting_payouts(), len(self.world.payments)), (2, 2))
        self.assertEqual(self.coin.wallet.abandoned, set())

    def test_late_payout_gets_one_child(self):
        self.coin.change_fees(3)
        self.world.run_timer()
        self.world.pass_minutes(10, 6)

        self.coin.hold_seconds = 2 * HELD_BACK_SECONDS_MAX + 30
        self.assertEqual(self.world.run_timer()["note"], "its fee is raised")
        self.assertEqual(len(self.coin.held_back), 1)

    def test_merges_are_in_the_mempool_before_the_run_ends(self):
        events.wallet_emptied(self.world)
        self.coin.mine_rewards(14, Decimal(4))
        self.world.pass_rounds(1)
        self.assertIn("being merged", self.world.run_timer()["note"])
        self.assertEqual((len(self.coin.mempool), self.coin.held_back), (3, {}))


class Dogecoin(WithPeriodToPay):
    """Its node takes transactions that no peer would. The model fails if it gets one."""

    def setUp(self):
        super().setUp()
        self.coin.dialect = "dogecoin"
        self.coin.wallet_rate = 10 * DOGECOIN_RELAY_RATE

    def test_small_parts_are_rounded_up_to_the_dust_that_the_node_names(self):
        self.world.plan = replace(self.world.plan, price=Price(Decimal("0.005")))
        self.world.run_timer()
        amounts = [coins for transaction in self.coin.mempool for coins in transaction.amounts.values()]
        self.assertEqual(amounts, [DOGECOIN_DUST] * 5)

    def test_timer_offers_no_rate_that_is_not_relayed(self):
        self.world.fees = replace(self.world.fees, rate=DOGECOIN_RELAY_RATE / 100)
        self.assertEqual(pay_all(self.world), 4)

    def test_estimate_without_any_history_is_the_rate_for_relaying(self):
        self.assertEqual(estimate_rate(self.coin.connect()), DOGECOIN_RELAY_RATE)

    def raise_fee_of_payment(self, change, rate):
        """The payment has 200 bytes and has paid the rate for relaying. Its child has 150."""
        node = self.coin.connect()
        source = self.coin.make([], [(self.coin.wallet.script, change)], self.coin.wallet.name)
        source.size, source.fee = 200, DOGECOIN_RELAY_RATE / 5
        node.enter_mempool(source)
        free = {(source.txid, 0): change}
        return raise_fee(self.world.network, node, source.txid, free, Fees(rate=rate), Decimal(100))

    def test_child_that_would_not_be_relayed_is_not_sent(self):
        self.assertRaisesRegex(Failure, "pays that much already", self.raise_fee_of_payment, 1, Decimal("0.0009"))

    def test_child_leaves_no_dust(self):
        self.assertRaisesRegex(Failure, "add coins", self.raise_fee_of_payment, DOGECOIN_DUST, Decimal("0.002"))

    def test_too_low_a_fee_is_not_blamed_on_small_coins(self):
        node = FakeNode()
        for reason in "Transaction too large for fee policy", "66: insufficient priority", "66: mempool full":
            node.troubles = [refusal(-4, reason)]
            with self.assertRaises(RpcFailure) as caught:
                node.call("fundrawtransaction")
            advice = str(explain_refusal(caught.exception))
            self.assertIn("higher --fee-rate", advice)
            self.assertNotIn("merge", advice)


class BitcoinCashNode(WithPeriodToPay):
    """Its mempool says neither at which height a transaction has arrived, nor how large its ancestors are."""

    def test_fee_is_doubled_after_six_blocks(self):
        self.coin.dialect = "bitcoin cash"
        self.coin.change_fees(2)
        self.world.run_timer()
        self.world.pass_minutes(10, 5)
        self.assertIsNone(self.world.run_timer()["note"])

        self.world.pass_minutes(10)
        self.assertEqual(self.world.run_timer()["note"], "its fee is raised")
        self.world.pass_minutes(10)
        self.assertEqual(len(self.world.list_mined()), 2)


class TrialOfRaising(WithPeriodToPay):
    def setUp(self):
        super().setUp()
        self.node = self.coin.connect()

    def try_raising(self):
        return try_raising_fee(self.world.network, self.node)

    def test_empty_mempool_is_named(self):
        self.assertIn("no transaction to read", self.try_raising())

    def test_each_dialect_works_and_nothing_changes(self):
        self.world.run_timer()
        before = list(self.coin.mempool)
        for self.coin.dialect in "bitcoin", "dogecoin", "bitcoin cash":
            self.assertEqual(self.try_raising(), "works")
        self.assertEqual((self.coin.mempool, self.coin.wallet.abandoned), (before, set()))

    def test_missing_call_is_found(self):
        def refuse(_txid):
            raise RpcFailure("Method not found", RPC_METHOD_NOT_FOUND)

        self.node.abandontransaction = refuse
        self.assertRaisesRegex(RpcFailure, "not found", self.try_raising)

    def test_missing_field_is_found(self):
        self.world.run_timer()
        self.node.getmempoolentry = lambda txid: {"size": self.node.find_waiting(txid).size}
        self.assertRaises(KeyError, self.try_raising)
