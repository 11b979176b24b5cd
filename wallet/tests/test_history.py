"""What a payer reads from the wallet, the store and the chain, and when it refuses to go on."""

import unittest
from dataclasses import replace
from decimal import Decimal
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.rpc import RpcFailure, Unavailable
from hypernode_wallet.payers.payout_funding import explain_refusal
from hypernode_wallet.payouts.history import Progress
from hypernode_wallet.payouts.payer import LacksCoins, MustWait
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.treasury.payout_options import open_payer
from model import events
from model.bismuth import Bismuth
from model.bitcoin import MINER, Bitcoin
from model.bitcoin_node import Node
from model.judge import pay_all
from model.world import NETWORK_ID, World


class WithPayer(unittest.TestCase):
    family = Bitcoin

    def setUp(self):
        self.world = self.enterContext(World(self.family))
        self.coin = self.world.coin

    def open(self):
        self.coin.follow()
        return open_payer(self.world.timer_options().payer, may_write=False)

    def observe(self, first_round=0):
        with self.open() as payer:
            return payer.observe(Period(NETWORK_ID, first_round, first_round))

    def list_progress(self):
        return {it.progress for it in self.observe().transfers if it.period}

    def pay_periods(self, count):
        for _ in range(count):
            self.world.pass_rounds(4)
            pay_all(self.world)


class OnBothCoins(WithPayer):
    def test_payment_has_its_height_fee_and_amounts_and_is_final_at_the_coins_depth(self):
        self.pay_periods(1)
        self.world.pass_rounds(4)
        self.world.run_timer()
        [sent, *_] = (it.transaction for it in self.world.list_unmined())

        def find():
            return next(it for it in self.observe(4).transfers if it.txid == sent.txid)

        self.assertEqual((find().progress, find().height, find().is_ours), (Progress.IN_MEMPOOL, None, True))
        self.assertEqual(find().fee, Decimal("0.01019") if self.coin.key_file else sent.fee)
        self.assertLessEqual(sent.amounts.items(), find().amounts.items())

        # Bismuth counts the blocks after a payment's own.
        self.world.pass_minutes(1, self.coin.final_depth - (not self.coin.key_file))
        self.assertEqual((find().progress, find().height), (Progress.MINED, self.coin.height_of(sent)))
        self.world.pass_minutes(1)
        self.assertEqual(find().progress, Progress.FINAL)

    def test_payout_of_another_wallet_has_its_height(self):
        self.coin.send_as_stranger(Period(NETWORK_ID, 0, 3), self.world.split(Decimal(40)))
        heights = {it.height for it in self.observe().transfers if not it.is_ours}
        self.assertEqual(heights, {self.observe().height})

    def test_only_the_last_payout_before_the_period_is_read(self):
        self.pay_periods(4)
        self.world.pass_rounds(1)
        self.assertEqual({it.period.first for it in self.observe(16).transfers if it.period}, {12})
        self.assertEqual({it.period.first for it in self.observe(0).transfers if it.period}, {0, 4, 8, 12})

    def test_ledger_alone_shows_the_final_payments_for_just_these_rounds(self):
        self.pay_periods(1)
        paid = {it.transaction.txid: (self.coin.height_of(it.transaction), True) for it in self.world.list_mined()}
        for first in 0, 1:
            self.coin.send_as_stranger(Period(NETWORK_ID, first, 3), {self.coin.payees[0]: Decimal(1)})

        for count in 0, 1:
            with self.open() as payer:
                final = payer.read_final(Period(NETWORK_ID, 0, 3)).transfers
            self.assertEqual({it.txid: (it.height, it.is_ours) for it in final if it.txid in paid}, paid)
            self.assertEqual([it.is_ours for it in final if it.txid not in paid], [False] * count)
            self.world.make_final()
            self.world.lose_server()

    def test_newest_block_is_found_and_no_later_one(self):
        with self.open() as payer:
            newest, later = (payer.find_block(len(self.coin.blocks) - it) for it in (1, 0))
        self.assertEqual((newest.time, later), (self.world.now, None))

    def test_payment_without_a_mark_has_its_time_and_no_fee_of_a_payout(self):
        [sent, *_] = self.coin.pay_unmarked({self.coin.payees[0]: Decimal(3)})
        [found] = self.observe().transfers
        facts = found.txid, found.period, found.time, found.fee, found.height, found.progress
        self.assertEqual(facts, (sent.txid, None, self.world.now, 0, self.coin.height_of(sent), Progress.MINED))


class OnBismuth(OnBothCoins):
    family = Bismuth

    def test_dropped_payment_is_sent_again_while_it_is_young_and_then_waits_until_it_is_void(self):
        self.pay_periods(1)
        self.world.pass_rounds(4)
        sent = self.world.run_timer()["transactions"]
        self.coin.evict()
        self.assertEqual(self.world.run_timer()["transactions"], sent)

        self.coin.evict(is_too_cheap=True)
        self.world.pass_minutes(1)
        self.world.run_timer()
        self.world.pass_minutes(1)
        self.assertIn("3 payments were signed, and not mined in time", self.world.run_timer()["note"])

    def test_refused_payment_stops_no_other_and_a_node_that_is_down_stops_all(self):
        self.pay_periods(1)
        self.world.pass_rounds(4)
        with patch.object(Bismuth, "send", side_effect=Unavailable("down")):
            self.assertIsInstance(self.world.run_timer(), Unavailable)
        with patch.object(Bismuth, "send", side_effect=[RpcFailure("no"), None, None]):
            expected = f"2 payments are sent, and 1 are not. {self.coin.payees[0]} is not paid: no; try again later"
            self.assertIn(expected, str(self.world.run_timer()))

    def test_payment_in_the_mempool_goes_into_a_new_store_and_takes_up_room(self):
        self.pay_periods(1)
        self.world.pass_rounds(4)
        sent = self.world.run_timer()["transactions"]
        self.world.lose_server()
        self.world.run_timer()

        self.coin.evict()
        self.assertEqual([it.txid for it in self.observe(4).transfers if it.progress == Progress.SIGNED], sent)

    def test_wallet_needs_the_payments_and_their_fees(self):
        self.pay_periods(1)
        events.wallet_emptied(self.world)
        self.coin.add_coins(Decimal("40.05094999"))
        self.world.pass_rounds(4)
        self.assertRegex(str(self.world.run_timer()), "can spend 40.05094999 BIS, and needs 40.05095000")

        self.coin.add_coins(Decimal("1e-8"))
        self.world.fees = replace(self.world.fees, limit=Decimal("0.05095"))
        self.assertEqual(self.world.run_timer()["state"], "sent")


class OnBitcoin(WithPayer):
    def setUp(self):
        super().setUp()
        self.world.pass_rounds(4)

    def test_attempt_is_void_once_a_conflict_is_final_also_if_the_wallet_has_never_seen_it(self):
        events.kill_before_sending(self.world)
        self.coin.spend_all([(MINER, Decimal(1))], self.coin.wallet.script)
        self.world.pass_minutes(1, 4)
        self.assertEqual(self.list_progress(), {Progress.SIGNED})
        self.assertRegex(str(self.world.run_timer()), "use the wallet that signed it.* 6 confirmations")

        self.world.pass_minutes(1)
        self.assertEqual(self.list_progress(), set())

    def test_attempt_of_another_wallet_cannot_be_traced_once_its_coins_are_gone(self):
        events.kill_before_sending(self.world)
        old, self.coin.wallet = self.coin.wallet, self.coin.make_wallet()
        self.assertEqual(self.list_progress(), {Progress.SIGNED})

        self.coin.wallet = old
        self.coin.move_to_new_wallet()
        self.assertEqual(self.list_progress(), {Progress.UNTRACEABLE})

    def test_height_is_right_although_blocks_arrive_during_the_run(self):
        pay_all(self.world)
        heights = [self.coin.height_of(it.transaction) for it in self.world.list_mined()]
        with self.open() as payer:
            self.coin.mine(2)
            self.assertEqual([it.height for it in payer.observe(Period(NETWORK_ID, 0, 0)).transfers], heights)

    def test_new_part_conflicts_with_the_parent_of_a_dropped_one(self):
        self.coin.keep_one_coin()
        self.world.run_timer()
        parent, child = self.coin.mempool
        self.coin.evict()
        with self.open() as payer:
            payer.observe(Period(NETWORK_ID, 0, 0))
            lineage = payer.wallet.list_lineage(payer.wallet.attempts[child.txid])
        self.assertEqual(lineage, {it.txid: it.txid for it in (child, parent)})

        self.coin.connect().abandontransaction(parent.txid)
        self.assertEqual([it.is_abandoned for it in self.observe().transfers if it.period], [True, True])

    def test_restored_wallet_sees_its_own_unmined_payout_as_a_gift(self):
        self.world.run_timer()
        sent = {it.txid: it.amounts for it in self.coin.mempool}
        self.world.lose_server()
        self.coin.wallet.name = "restored"

        found = [it for it in self.observe().transfers if it.period == Period(NETWORK_ID, 0, 3)]
        self.assertEqual([(it.progress, it.is_ours) for it in found], [(Progress.IN_MEMPOOL, False)] * 2)
        self.assertTrue(all(sent[it.txid].items() <= it.amounts.items() for it in found))

    def test_comment_of_an_old_payout_counts_as_its_mark(self):
        self.coin.pay_unmarked({self.coin.payees[0]: Decimal(3)})
        list_entries, comment = Node.list_entries, {"comment": f"payout-{NETWORK_ID}-1-2"}
        with patch.object(Node, "list_entries", lambda *facts: [it | comment for it in list_entries(*facts)]):
            self.assertEqual([it.period for it in self.observe().transfers], [Period(NETWORK_ID, 1, 2)])

    def test_pruned_blocks_are_unseen_only_before_the_wallets_first_transaction(self):
        self.coin.lose_marks(is_pruned=True)
        self.assertEqual(self.observe().unseen_blocks, ())

        self.coin.wallet = self.coin.make_wallet()
        self.coin.add_coins(Decimal(1))
        self.assertEqual(self.observe().unseen_blocks, (range(1, self.coin.pruned_below),))

    def test_unmined_coins_of_a_stranger_are_not_spent(self):
        events.wallet_emptied(self.world)
        self.coin.mempool.append(self.coin.make([], [(self.coin.wallet.script, Decimal(100))]))
        self.assertIsInstance(self.world.run_timer(), LacksCoins)

    def test_wallet_must_have_more_than_the_payments(self):
        events.wallet_emptied(self.world)
        self.coin.add_coins(Decimal(40))
        self.assertIn("can spend 40 coins", str(self.world.run_timer()))
        self.coin.add_coins(Decimal("0.0004"))
        self.assertRegex(str(self.world.run_timer()), "Insufficient funds")

    def test_wallet_that_adds_a_reserved_coin_for_the_fee_signs_nothing(self):
        fund = Node.fundrawtransaction

        def add_collateral(node, draft, options):
            funded = fund(node, draft, options)
            self.coin.known[funded["hex"]].decoded["vin"].append({"txid": self.coin.collateral[0], "vout": 0})
            return funded

        with patch.object(Node, "fundrawtransaction", add_collateral):
            self.assertIn("from a collateral", str(self.world.run_timer()))

    def test_timer_needs_a_wallet_that_can_sign_and_a_ledger_that_follows(self):
        for facts, cause in ({"private_keys_enabled": False}, "only watches"), ({"unlocked_until": 0}, "passphrase"):
            with patch.object(Node, "getwalletinfo", return_value=facts):
                self.assertIn(cause, str(self.world.run_timer()))

        self.coin.follow()
        self.coin.mine(6)
        self.assertNotIsInstance(self.world.run_timer(is_ledger_followed=False), Failure)
        self.coin.mine()
        self.assertIn("whether `follow` runs", str(self.world.run_timer(is_ledger_followed=False)))


class Refusals(unittest.TestCase):
    def test_each_has_its_advice_and_says_whether_waiting_helps(self):
        for reason, kind, advice in [
            ("amount too small", RpcFailure, "--at-least"),
            ("dust", RpcFailure, "--at-least"),
            ("Transaction too large", RpcFailure, "large$"),
            ("tx-size", RpcFailure, "size$"),
            ("too-large-cluster", MustWait, "after the next block"),
            ("Insufficient funds", LacksCoins, "add coins"),
            ("exceeds maxtxfee", RpcFailure, "higher maxtxfee"),
            ("insufficient fee", RpcFailure, "higher --fee-rate"),
            ("other", RpcFailure, "safe to try again"),
        ]:
            explained = explain_refusal(RpcFailure(reason, -26))
            self.assertIs(type(explained), kind)
            self.assertRegex(str(explained), f"^(?={reason}).*{advice}")
        self.assertIsInstance(explain_refusal(Unavailable("down")), Unavailable)
