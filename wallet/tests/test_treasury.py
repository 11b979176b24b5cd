"""The timer on a wallet with the limits of a real one: many small coins, fees that change, and a backup of day one."""

import json
import unittest
from dataclasses import replace
from decimal import Decimal
from itertools import pairwise
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.base.registration import reward_address_of
from hypernode_wallet.coin.fees import Fees
from hypernode_wallet.coin.rpc import RpcFailure
from hypernode_wallet.payers.bitcoin_payer import BitcoinPayer
from hypernode_wallet.payers.merging import Purse
from hypernode_wallet.payouts.announced import Announced
from hypernode_wallet.payouts.plan import Basis, Change, Price
from hypernode_wallet.payouts.store import open_store
from model import events
from model.bitcoin import USUAL_RATE, Bitcoin
from model.bitcoin_node import Node
from model.judge import check_never, pay_all
from model.world import World

UNATTENDED = Fees(may_raise=True, is_unattended=True)


class WithWallet(unittest.TestCase):
    def setUp(self):
        self.world = self.enterContext(World(Bitcoin))
        self.coin = self.world.coin
        self.addCleanup(check_never, self.world)

    def list_upkeep(self):
        """What the wallet has sent to itself, and is mined or waits for a block."""
        sent = [it for it in self.coin.list_mined() + self.coin.mempool if it.signer and not it.period]
        return [it for it in sent if any(script.startswith("6a24484e5550") for script in it.scripts)]

    def sum_fees(self):
        return sum(it.fee for it in self.coin.list_mined() + self.coin.mempool)

    def wait_blocks(self, count):
        self.world.pass_minutes(10, count)


class Merges(WithWallet):
    def setUp(self):
        super().setUp()
        events.wallet_emptied(self.world)
        self.coin.mine_rewards(14, Decimal(4))
        self.world.pass_rounds(4)
        self.coin.follow()
        self.oldest = next(it["txid"] for it in self.coin.connect().listunspent() if it["amount"] == 4), 0

    def test_small_coins_are_merged_first_and_the_oldest_is_left_for_the_payout(self):
        self.assertIn("being merged", self.world.run_timer()["note"])
        self.assertEqual([len(it.inputs) for it in self.coin.mempool], [4, 4, 4])
        self.assertNotIn(self.oldest, [coin for it in self.coin.mempool for coin in it.inputs])

        self.assertIn("being merged", self.world.run_timer()["note"])
        self.assertEqual((len(self.coin.mempool), self.world.payments), (3, {}))

        self.assertEqual(pay_all(self.world), 4)
        self.assertIn(self.oldest, self.world.list_mined()[0].transaction.inputs)

    def test_coin_that_is_not_mined_is_not_merged(self):
        outputs = [(self.coin.wallet.script, Decimal(5))]
        self.coin.mempool.append(unmined := self.coin.make([self.oldest], outputs, self.coin.wallet.name))
        self.world.run_timer()
        self.assertEqual(len(self.coin.mempool), 4)
        self.assertNotIn(unmined.txid, [txid for it in self.coin.mempool for txid, _ in it.inputs])

    def test_coins_of_a_signed_payout_are_not_merged(self):
        self.coin.add_coins(Decimal(1000))
        self.world.fees = replace(UNATTENDED, is_unattended=False)
        self.world.run_timer()
        signed_for = {coin for it in self.coin.mempool for coin in it.inputs}
        self.coin.evict(is_too_cheap=True)

        self.world.fees = UNATTENDED
        self.assertIn("being merged", self.world.run_timer()["note"])
        self.assertTrue(signed_for.isdisjoint(coin for it in self.coin.mempool for coin in it.inputs))

    def test_no_merge_is_sent_if_the_payout_would_then_exceed_the_limit(self):
        self.world.fees = replace(UNATTENDED, limit=Decimal("0.002"))
        self.assertIn("the fee would be 0.002375 coins", str(self.world.run_timer()))
        self.assertEqual(self.coin.mempool, [])

    def test_merges_count_towards_the_limit_also_on_a_new_server(self):
        self.world.run_timer()
        self.wait_blocks(1)
        self.world.lose_server()

        self.coin.wallet_rate *= 2
        self.world.fees = replace(UNATTENDED, limit=Decimal("0.0025"))
        self.assertIn("--max-fee", str(self.world.run_timer()))
        self.assertEqual(self.world.payments, {})

    def test_coins_that_are_not_needed_are_merged_within_half_of_the_limit(self):
        self.coin.add_coins(Decimal(1000))
        self.world.fees = replace(UNATTENDED, limit=Decimal("0.0042"))
        self.world.run_timer()
        self.assertEqual(len(self.coin.mempool), 2)

        self.wait_blocks(1)
        self.assertEqual((self.world.run_timer()["state"], len(self.list_upkeep())), ("sent", 2))

    def test_merges_that_have_left_the_mempool_free_their_coins(self):
        self.world.run_timer()
        self.coin.evict(is_too_cheap=True)
        self.assertIn("being merged", self.world.run_timer()["note"])
        self.assertEqual(len(self.coin.mempool), 3)

    def test_each_late_merge_gets_a_higher_fee_within_one_limit(self):
        self.coin.change_fees(2)
        self.world.run_timer()
        self.wait_blocks(6)

        self.world.fees = replace(UNATTENDED, limit=Decimal("0.0034"))
        self.assertIn("--max-fee", str(self.world.run_timer()))
        self.assertEqual(len(self.coin.mempool), 5)
        self.assertLessEqual(self.sum_fees(), Decimal("0.0034"))

    def test_undone_payout_is_sent_again_with_the_merges_whose_coins_it_spends(self):
        height = len(self.coin.blocks)
        pay_all(self.world)
        paid = self.world.list_mined()

        self.coin.undo_own_since(height, has_conflict=False)
        pay_all(self.world)
        self.assertEqual(self.world.list_mined(), paid)

    def test_each_merge_pays_the_wallets_rate(self):
        self.coin.wallet_rate *= 3
        self.world.run_timer()
        self.assertEqual({1000 * it.fee / (it.size + 2) for it in self.coin.mempool}, {3 * USUAL_RATE})

    def test_merge_that_the_node_refuses_gives_advice(self):
        with patch.object(Node, "find_objection", return_value="min relay fee not met"):
            self.assertIn("give a higher --fee-rate", str(self.world.run_timer()))

    def test_wallet_that_cannot_price_a_merge_gives_advice(self):
        with patch.object(Node, "fundrawtransaction", side_effect=RpcFailure("Fee exceeds maxtxfee")):
            self.assertIn("set a higher maxtxfee", str(self.world.run_timer()))

    def test_one_run_sends_only_so_many_merges(self):
        with patch("hypernode_wallet.payers.bitcoin_upkeep.MERGES_PER_RUN_MAX", 2):
            self.world.run_timer()
        self.assertEqual(len(self.coin.mempool), 2)


class Purses(unittest.TestCase):
    def setUp(self):
        self.enterContext(patch("hypernode_wallet.payers.merging.INPUTS_MAX", 3))

    def make(self, *amounts, reserved=()):
        """Each coin has its number for a name, and the fee for one is 1."""
        return Purse(dict(enumerate(map(Decimal, amounts))), set(reserved), Decimal(1))

    def test_oldest_reserved_and_worthless_coins_stay(self):
        purse = self.make(9, 3, 2, 8, 7, 6, 5, 4, reserved=[4])
        self.assertEqual(purse.list_groups(), [[3, 5, 6], [7, 1]])

    def test_few_coins_and_a_single_one_are_not_merged(self):
        self.assertEqual(self.make(9, 9, 9).list_groups(), [])
        self.assertEqual(self.make(9, 9, 9, 9).list_groups(), [[1, 2, 3]])
        self.assertEqual(self.make(9, 9, 9, 9, 9).list_groups(), [[1, 2, 3]])

    def test_needed_groups_are_merged_at_any_cost_and_others_if_they_are_cheap(self):
        purse = self.make(*[10] * 10)
        for total, spare_fee, count in [(29, 0, 0), (30, 0, 1), (40, 0, 2), (29, 5, 1), (29, 6, 2), (29, 99, 3)]:
            self.assertEqual(len(purse.choose_merges(Decimal(total), Decimal(spare_fee))), count, (total, spare_fee))


class LateFees(WithWallet):
    def setUp(self):
        super().setUp()
        self.coin.keep_one_coin()
        self.world.pass_rounds(4)

    def test_fee_is_doubled_after_six_blocks_by_one_child_for_all_parts(self):
        self.coin.change_fees(3)
        self.world.run_timer()
        self.wait_blocks(5)
        self.assertEqual((self.world.run_timer()["note"], len(self.coin.mempool)), (None, 2))

        self.wait_blocks(1)
        self.assertEqual(self.world.run_timer()["note"], "its fee is raised")
        self.assertEqual(self.sum_fees(), 2 * USUAL_RATE * (sum(it.size for it in self.coin.mempool) + 2) / 1000)

        self.wait_blocks(5)
        self.world.run_timer()
        self.assertEqual(len(self.coin.mempool), 3)

    def test_named_rate_is_only_the_first_offer(self):
        self.world.fees = replace(UNATTENDED, rate=USUAL_RATE * 2)
        self.coin.change_fees(3)
        self.world.run_timer()
        self.assertEqual({1000 * it.fee / it.size for it in self.coin.mempool}, {USUAL_RATE * 2})

        self.wait_blocks(6)
        self.world.run_timer()
        self.wait_blocks(1)
        self.assertEqual(len(self.world.list_mined()), 2)

    def test_no_fee_is_raised_beyond_the_limit(self):
        self.world.fees = replace(UNATTENDED, limit=Decimal("0.004"))
        self.coin.change_fees(100)
        for _ in range(4):
            outcome = self.world.run_timer()
            self.wait_blocks(6)
        self.assertIn("--max-fee", str(outcome))
        self.assertEqual(len(self.list_upkeep()), 1)

    def test_late_part_gets_its_fee_although_the_next_cannot_be_sent(self):
        self.enterContext(patch("model.bitcoin_node.CHAIN_BYTES_MAX", 500))
        self.coin.change_fees(2)
        for _ in range(2):
            self.assertIn("too-long-mempool-chain", self.world.run_timer()["note"])
        self.assertEqual(len(self.world.payments), 2)

        self.wait_blocks(6)
        self.world.run_timer()
        self.wait_blocks(1)
        self.assertEqual(len(self.world.list_mined()), 1)

    def test_offer_is_never_below_what_a_full_mempool_takes(self):
        for rate, expected in (None, 3), (USUAL_RATE, 3), (USUAL_RATE * 4, 4):
            self.coin.mempool_rate = 3 * USUAL_RATE
            self.world.fees = replace(UNATTENDED, rate=rate)
            self.world.run_timer()
            self.assertEqual({1000 * it.fee / it.size for it in self.coin.mempool}, {USUAL_RATE * expected})
            pay_all(self.world)
            self.world.pass_rounds(4)

    def test_usual_limit_is_five_percent_of_a_whole_period(self):
        self.world.fees, self.coin.wallet_rate = UNATTENDED, Decimal(10)
        self.assertIn("higher --max-fee than 2 coins", str(self.world.run_timer()))

        self.coin.wallet_rate = USUAL_RATE
        self.world.pay_with_tool(self.world.find_unpaid_sealed_rounds(3), Decimal(7))
        self.world.make_final()
        self.coin.wallet_rate = Decimal(10)
        self.assertIn("higher --max-fee than 2 coins", str(self.world.run_timer()))

    def test_child_that_has_left_the_mempool_frees_the_change(self):
        self.coin.change_fees(3)
        self.world.run_timer()
        self.wait_blocks(6)
        self.world.run_timer()
        self.coin.mine(first=self.coin.mempool[:2])
        self.coin.evict(is_too_cheap=True)

        self.coin.change_fees(1)
        self.world.plan = replace(self.world.plan, changes=(Change(4, Price(Decimal(60_000))),))
        self.world.make_final()
        self.world.pass_rounds(4)
        self.assertEqual(self.world.run_timer()["state"], "sent")


class Signing(WithWallet):
    def setUp(self):
        super().setUp()
        self.world.pass_rounds(4)

    def test_transaction_is_stored_before_it_is_sent(self):
        events.kill_while_sending(self.world)
        with open_store(self.world.state / "signed.db", create=False) as store:
            self.assertEqual([it for it, _ in store.each_mark()], [it.txid for it in self.coin.elsewhere])

    def test_collateral_is_not_free_although_the_wallet_ignores_locks(self):
        events.wallet_emptied(self.world)
        with patch.object(Node, "lockunspent"):
            self.assertIn("the wallet can spend 0 coins", str(self.world.run_timer()))

    def test_refusal_that_will_last_is_not_signed_again(self):
        self.coin.refusal = "dust"
        for _ in range(3):
            self.assertIn("--at-least", str(self.world.run_timer()))
        self.assertEqual(len(self.world.payments), 1)

        events.amount_raised(self.world)
        self.world.run_timer()
        self.assertEqual(len(self.world.payments), 2)

    def test_payout_that_is_too_cheap_is_signed_again(self):
        self.world.run_timer()
        self.coin.evict(is_too_cheap=True)
        self.assertEqual((self.world.run_timer()["state"], len(self.world.payments)), ("sent", 4))

    def test_new_server_pays_nobody_twice_if_a_miner_still_has_the_second_part_of_a_void_payout(self):
        # Up to release 0.8.0, the parts of a payout by hand are not chained.
        with patch.object(BitcoinPayer, "find_earlier_change", return_value=set()):
            pay_all(self.world)
        events.deep_reorganisation_with_conflict(self.world)
        self.world.lose_server()

        self.assertEqual(len(self.world.run_timer()["transactions"]), 2)
        self.coin.mine_dropped()
        self.assertEqual((len(self.world.list_mined()), self.coin.mempool), (1, []))

    def test_later_part_of_a_payout_by_hand_spends_the_change_of_the_first(self):
        self.world.pay_with_tool(self.world.find_unpaid_sealed_rounds(4), Decimal(10))
        first, second = self.coin.mempool
        self.assertIn(first.txid, [txid for txid, _ in second.inputs])

    def test_dry_wallet_is_told_all_that_is_owed(self):
        events.wallet_emptied(self.world)
        self.assertRegex(str(self.world.run_timer()), "^Insufficient funds.* needs 40.00000000 and")
        self.world.pass_rounds(9)
        self.assertRegex(str(self.world.run_timer()), "^120.00000000 coins are owed for rounds 0 to 11.* needs 40")


class Backlog(WithWallet):
    def setUp(self):
        super().setUp()
        self.enterContext(patch("model.bitcoin_node.CHAIN_BYTES_MAX", 100_000))
        self.world.pass_rounds(12)

    def list_sent_periods(self):
        return sorted({sent.period.first for sent in self.coin.mempool})

    def test_one_run_pays_all_periods_that_are_due_and_the_holders_still_expect_the_first(self):
        self.assertEqual(self.world.run_timer()["from"], 8)
        self.assertEqual(self.list_sent_periods(), [0, 4, 8])
        self.assertEqual(self.world.node.plans[-1][4:6], ["--to", "3"])

        self.world.make_final()
        self.assertEqual(self.world.run_timer(), {"next_round": 12})
        self.assertEqual([report.period.first for report, _ in self.world.node.reports], [0, 4, 8])

    def test_each_payout_spends_the_change_of_the_one_before_also_if_that_is_final(self):
        pay_all(self.world)
        self.coin.add_coins(Decimal(500_000))
        self.world.pass_rounds(4)
        pay_all(self.world)
        for earlier, later in pairwise(payment.transaction for payment in self.world.list_mined()):
            self.assertIn(earlier.txid, [txid for txid, _ in later.inputs])

    def test_payout_that_has_left_no_change_must_be_final_before_the_next(self):
        with patch("hypernode_wallet.timer.timer.UNMINED_PAYOUTS_MAX", 1):
            self.world.run_timer()
        self.assertEqual(self.list_sent_periods(), [0])

        last = self.coin.mempool[-1]
        self.coin.add_coins(Decimal(1000))
        self.coin.wallet.locks.add((last.txid, len(last.outputs) - 1))
        self.assertIn("must be final first", self.world.run_timer()["note"])
        self.world.make_final()
        self.world.run_timer()
        self.assertEqual(self.list_sent_periods(), [4, 8])

    def test_timer_keeps_up_with_periods_that_are_shorter_than_its_pause(self):
        for _ in range(2):
            self.world.pass_rounds(4 * 5)
            self.assertEqual(self.world.run_timer()["to"], self.world.round - 1)


class ChangeAddress(WithWallet):
    def pay_period(self):
        """Returns where the change of the last part has gone."""
        self.world.pass_rounds(4)
        pay_all(self.world)
        return self.world.list_mined()[-1].transaction.outputs[-1][0]

    def register_as_payee(self, script):
        with self.coin.ledger.db as db:
            db.execute("INSERT INTO reward_scripts VALUES (?, ?)", [reward_address_of(script), script])

    def test_no_run_uses_up_an_address(self):
        events.fees_soar(self.world)
        self.world.pass_rounds(4)
        for _ in range(3):
            self.assertIsInstance(self.world.run_timer(), Failure)
        self.coin.change_fees(3)
        self.assertEqual((self.pay_period(), self.coin.wallet.drawn), (self.coin.wallet.script, 1))

    def test_change_of_a_restored_wallet_goes_to_the_address_of_a_coin(self):
        self.world.lose_server()
        self.assertEqual((self.pay_period(), self.coin.wallet.drawn), (self.coin.wallet.script, 1))

    def test_coins_beyond_the_backup_come_back_to_an_address_that_was_handed_out(self):
        self.coin.spend_all([], self.coin.wallet.script_at(50))
        self.coin.locked, self.coin.wallet.locks = None, {self.coin.collateral}
        self.assertEqual(self.pay_period(), self.coin.wallet.script)

    def test_change_never_goes_to_a_payee(self):
        self.register_as_payee(self.coin.wallet.script)
        events.fees_soar(self.world)
        self.world.pass_rounds(4)
        self.world.run_timer()
        self.assertEqual([self.pay_period(), self.pay_period()], [self.coin.wallet.script_at(2)] * 2)


class BlockRewards(WithWallet):
    def setUp(self):
        super().setUp()
        self.enterContext(patch("hypernode_wallet.payers.bitcoin_upkeep.INPUTS_MAX", 200))
        self.coin.reward = Decimal(10)
        self.world.plan = replace(self.world.plan, price=Price(Decimal(90), Basis.BLOCK_SHARE))

    def pass_period(self):
        self.world.pass_rounds(4)
        self.world.make_final()

    def pay_periods(self, count):
        """Returns the sums that are reported, and the last warning."""
        for _ in range(count):
            self.pass_period()
            pay_all(self.world)
        return [amount for _, amount in self.world.node.reports], self.world.run_timer().get("warning")

    def test_each_reward_is_shared_once_and_a_halving_needs_nobody(self):
        events.wallet_emptied(self.world)
        self.pay_periods(2)
        self.coin.reward /= 2
        self.assertEqual(self.pay_periods(2), ([18, 36, 27, 18], None))

    def read_earnings(self):
        parts = json.loads((self.world.state / "payouts.status").read_text())["earnings"]["parts"]
        return [(part["from"], part["to"], Decimal(part["amount"])) for part in parts]

    def test_status_has_what_each_payout_pays_and_what_is_earned_since(self):
        reported, _ = self.pay_periods(2)
        self.world.pass_rounds(2)
        self.world.make_final()
        self.world.run_timer()
        self.assertEqual(self.read_earnings(), [(0, 3, reported[0]), (4, 7, reported[1]), (8, 9, 18)])

        self.world.node.announced.append(Announced(first_unpaid_round=8))
        self.world.run_timer()
        self.assertEqual(self.read_earnings(), [(8, 9, 18)])

    def test_earnings_are_divided_where_a_late_seal_has_ended_a_payout(self):
        self.world.pass_rounds(5, has_seals=False)
        self.world.pass_rounds(2)
        self.world.make_final()
        self.world.run_timer()
        self.assertEqual([part[:2] for part in self.read_earnings()], [(0, 3), (4, 5), (6, 6)])

    def test_earnings_end_before_a_round_whose_rewards_are_not_final(self):
        self.world.pass_rounds(1)
        self.world.run_timer()
        self.assertEqual(self.read_earnings(), [])

        self.world.make_final()
        self.world.pass_rounds(1)
        self.world.run_timer()
        self.assertEqual([part[:2] for part in self.read_earnings()], [(0, 0)])

    def test_maintainer_is_told_before_the_payout_when_rewards_are_taken_out(self):
        self.pay_periods(1)
        self.world.pass_rounds(2)
        self.world.make_final()
        self.assertNotIn("warning", self.world.run_timer())

        events.wallet_emptied(self.world)
        self.assertIn("already owes 18.00000000 of its block rewards", self.world.run_timer()["warning"])

    def test_rewards_that_cannot_be_counted_stop_nothing(self):
        self.world.pass_rounds(3)
        self.world.make_final()
        with patch.object(BitcoinPayer, "count_income", side_effect=RpcFailure("pruned data")):
            self.assertEqual((self.world.run_timer(), self.read_earnings()), ({"next_round": 0}, []))

    def test_sum_is_read_only_when_the_first_block_after_the_period_is_final(self):
        self.world.pass_rounds(4)
        self.wait_blocks(3)
        self.assertEqual((self.world.run_timer(), self.world.payments), ({"next_round": 0}, {}))
        self.wait_blocks(1)
        self.assertEqual(self.world.run_timer()["state"], "sent")

    def test_rewards_of_an_earlier_wallet_are_named_until_their_period_is_paid(self):
        self.pay_periods(1)
        self.world.pass_rounds(2)
        self.assertNotIn("warning", self.world.run_timer())

        self.coin.move_to_new_wallet()
        self.assertRegex(self.world.run_timer()["warning"], "^40 coins of block rewards .* earlier wallet")
        self.world.pass_rounds(2)
        self.assertIsNone(self.pay_periods(1)[1])

    def test_ledger_without_rewards_gives_the_same_sum(self):
        for damage in "UPDATE block_rewards SET hash = 'other', amounts = '{}'", "DROP TABLE block_rewards":
            self.pass_period()
            self.coin.follow()
            with self.coin.ledger.db as db:
                db.execute(damage)
            self.world.run_timer(is_ledger_followed=False)
            self.assertTrue(self.coin.mempool)
            if "UPDATE" in damage:
                pay_all(self.world)
        self.assertEqual(sum(sum(it.transaction.amounts.values()) for it in self.world.payments.values()), 18 + 36)

    def test_pruned_node_needs_only_the_ledger(self):
        self.pass_period()
        self.coin.follow()
        self.coin.pruned_below = len(self.coin.blocks) - 1
        self.assertEqual(self.world.run_timer()["state"], "sent")

    def test_period_without_rewards_joins_the_next_and_the_maintainer_is_told(self):
        self.coin.reward = 0
        self.assertIn("no block rewards since round 0", self.pay_periods(1)[1])
        self.coin.reward = Decimal(10)
        self.assertEqual(self.pay_periods(1), ([18], None))
        self.assertEqual(self.world.node.reports[0][0].period.length, 8)

    def test_maintainer_is_told_when_little_is_left_for_fees(self):
        events.wallet_emptied(self.world)
        self.pass_period()
        self.world.run_timer()
        self.wait_blocks(1)
        self.world.run_timer()
        self.wait_blocks(1)
        events.wallet_emptied(self.world)
        self.world.make_final()
        self.assertIn("too little left for fees", self.world.run_timer()["warning"])

    def test_fixed_plan_that_rewards_cover_gives_no_warning(self):
        self.world.plan = replace(self.world.plan, price=Price(Decimal(39)))
        self.pay_periods(2)
        events.wallet_emptied(self.world)
        self.assertEqual(self.world.run_timer(), {"next_round": 8})

        self.world.plan = replace(self.world.plan, changes=(Change(12, Price(Decimal(100))),))
        self.assertIn("the next two payouts may need 141", self.world.run_timer()["warning"])

    def test_rewards_of_the_running_period_do_not_hide_a_low_balance(self):
        self.world.plan = replace(self.world.plan, price=Price(Decimal(45)))
        self.pay_periods(2)
        self.world.pass_rounds(2)
        events.wallet_emptied(self.world)
        self.assertIn("the next two payouts may need 92", self.world.run_timer()["warning"])
