"""A holder's transaction that is not mined: what a repeated command says, sends again, or pays more for."""

import unittest
from decimal import Decimal
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.base.registration import show_node
from hypernode_wallet.coin.fees import Fees, estimate_rate, raise_fee
from hypernode_wallet.coin.rpc import RpcFailure, Unavailable
from model import events
from model.bitcoin import USUAL_RATE, Bitcoin
from model.bitcoin_node import Node
from model.holder import FEE, FIRST, NETWORK, SECOND, CoinNode, Computer
from model.world import World
from samples import sha224

RAISE = Fees(may_raise=True)


class Repeating(unittest.TestCase):
    def setUp(self):
        self.pc = self.enterContext(Computer())
        self.pc.receive(101)

    def each_command(self):
        """Yields a command that has just sent a transaction, with the id and the coins that it moves."""
        for command, options, coins in (self.pc.register, {}, 25), (self.pc.change, {"weight": 2}, 50):
            yield command, options, command(**options)["transaction"], coins
            self.pc.mine()
        yield self.pc.leave, {}, self.pc.leave()["transaction"], 50

    def test_waiting_transaction_gets_a_child_from_its_change_and_never_from_a_collateral(self):
        for command, options, txid, coins in self.each_command():
            problem = f"{txid} .* {show_node(FIRST)} already, and waits .*--raise-fee"
            self.assertRaisesRegex(Failure, problem, command, **options)
            with patch("hypernode_wallet.holder.attempts.raise_fee", return_value="child") as send_child:
                result = command(fees=RAISE, **options)
            self.assertEqual((result["transaction"], result["raised_by"]), (txid, "child"))

            network, rpc, parent, free, fees, amount = send_child.call_args.args
            self.assertEqual((network, rpc.name, parent, fees, amount), (NETWORK, "holder", txid, RAISE, coins))
            self.assertTrue(free and {it.coin for it in self.pc.list_registered()}.isdisjoint(free))

    def test_dropped_transaction_is_sent_again_as_it_is(self):
        for command, options, txid, _ in self.each_command():
            self.pc.evict()
            result = command(**options)
            self.assertEqual((result["transaction"], self.pc.evicted), (txid, set()))
            self.assertEqual("lock" in result, command != self.pc.leave)

    def test_dry_run_and_psbt_say_where_the_earlier_transaction_stands(self):
        txid = self.pc.register()["transaction"]
        self.assertRaisesRegex(Failure, "waits for a block; .* without --dry-run", self.pc.register, dry_run=True)
        self.pc.evict()
        psbt, cause = self.pc.folder / "new.psbt", f"{txid} has registered .* is not in the mempool; .* without --psbt"
        self.assertRaisesRegex(Failure, cause, self.pc.register, psbt=psbt)

    def test_refusal_to_take_it_again_names_the_way_out_unless_the_node_is_down(self):
        self.pc.register()
        self.pc.evict()
        with patch.object(CoinNode, "sendrawtransaction", side_effect=RpcFailure("min fee not met")):
            self.assertRaisesRegex(Failure, "sent again: min fee not met; .*--raise-fee", self.pc.register)
        with patch.object(CoinNode, "sendrawtransaction", side_effect=Unavailable("down")):
            self.assertRaises(Unavailable, self.pc.register)

    def test_other_nodes_transaction_holds_nothing_up(self):
        for command in self.pc.register, lambda node: self.pc.change(node, weight=2), self.pc.leave:
            self.assertNotEqual(command(FIRST)["transaction"], command(SECOND)["transaction"])
            self.pc.receive(30)
            self.pc.mine()

    def test_leave_from_another_wallet_counts_only_while_it_is_in_the_mempool(self):
        self.pc.type_answers("yes\n", at_terminal=False)
        self.pc.register(to=self.pc.add_wallet("savings"))
        self.pc.mine()
        first = self.pc.leave()["transaction"]
        self.assertRaisesRegex(Failure, f"{first} ends the registration .* waits", self.pc.leave)

        # The freed coins come from the other wallet, and pay for the child.
        with patch("hypernode_wallet.holder.attempts.raise_fee") as send_child:
            self.pc.leave(fees=RAISE)
        self.assertIn((first, 0), send_child.call_args.args[3])

        self.pc.evict()
        self.assertNotEqual(self.pc.leave()["transaction"], first)


class Results(unittest.TestCase):
    def test_each_command_says_where_the_coins_are_and_what_it_has_cost(self):
        pc = self.enterContext(Computer(stores_locks=True))
        pc.receive(101)
        for command, options in (pc.register, {}), (pc.change, {"weight": 3}), (pc.leave, {}):
            before, result = pc.balance(), command(**options)
            outputs = pc.made[result["transaction"]].outputs
            self.assertEqual((result["address"], Decimal(result["fee"])), (outputs[0][0], before - pc.balance()))
            if command != pc.leave:
                self.assertEqual(result["output"], f"{result['transaction']}:0")
                self.assertEqual(result["owner"], sha224(result["output"].encode()))
            pc.mine()
        self.assertEqual(pc.balance(), 101 - 4 * FEE)


class Children(unittest.TestCase):
    def setUp(self):
        self.world = self.enterContext(World(Bitcoin))
        self.coin, self.rpc = self.world.coin, self.world.coin.connect()
        events.wallet_emptied(self.world)

    def send(self, change):
        """Returns a transaction of 200 bytes at the usual rate."""
        self.coin.mine(first=[coin := self.coin.make([], [(self.coin.wallet.script, 10 + change + USUAL_RATE / 5)])])
        outputs = [("0014" + "ee" * 20, Decimal(10)), (self.coin.wallet.script, change)]
        self.rpc.accept(sent := self.coin.make([(coin.txid, 0)], outputs, self.coin.wallet.name, USUAL_RATE / 5))
        return sent

    def raise_fee(self, sent, fees=RAISE, *, amount=10):
        listed = (it for it in self.rpc.listunspent() if it["amount"] < self.world.network.collateral)
        free = {(it["txid"], it["vout"]): it["amount"] for it in listed if it["amount"]}
        return self.coin.known[raise_fee(self.world.network, self.rpc, sent.txid, free, fees, Decimal(amount))]

    def test_parent_and_child_together_pay_the_named_rate(self):
        child = self.raise_fee(self.send(Decimal(1)), Fees(5 * USUAL_RATE))
        self.assertEqual((len(child.inputs), child.fee), (1, Decimal("0.00176") - USUAL_RATE / 5))

    def test_small_change_is_helped_by_the_largest_other_coin(self):
        sent = self.send(Decimal("0.0015"))
        self.assertRaisesRegex(Failure, "lacks the 0.000504 coins", self.raise_fee, sent)

        for coins in 1, 3, 2:
            self.coin.mine(first=[self.coin.make([], [(self.coin.wallet.script, Decimal(coins))])])
        child = self.raise_fee(sent)
        self.assertEqual(child.outputs[0][1] + child.fee, Decimal("3.0015"))

    def test_transaction_without_change_cannot_be_helped(self):
        self.assertRaisesRegex(Failure, "has no change", self.raise_fee, self.send(Decimal(0)))

    def test_limit_counts_the_parent_and_what_was_paid_before(self):
        sent, whole = self.send(Decimal(1)), Decimal("0.000704")
        self.assertRaisesRegex(Failure, "--max-fee", self.raise_fee, sent, Fees(limit=whole, spent=Decimal("1e-8")))
        self.raise_fee(sent, Fees(limit=whole))

    def test_without_a_limit_a_fee_may_be_a_fifth_of_the_amount_or_small(self):
        self.assertEqual([Fees().limit_for(Decimal(it)) for it in ("10", "0.001")], [2, Decimal("0.001")])
        cause = "the fee would be 3 coins, which is 30.0 % of the amount; .* than 2 coins"
        self.assertRaisesRegex(Failure, cause, Fees().approve, NETWORK, Decimal(3), Decimal(10))

    def test_rate_is_the_highest_that_wallet_blocks_and_mempool_suggest(self):
        for by_blocks, by_wallet, by_mempool in (3, 1, 2), (1, 3, 0), (0, 0, 3):
            self.coin.mempool_rate = by_mempool
            estimates = {2: {"feerate": by_blocks} if by_blocks else {}}
            with (
                patch.object(Node, "estimatesmartfee", side_effect=estimates.__getitem__),
                patch.object(Node, "getwalletinfo", return_value={"paytxfee": by_wallet}),
            ):
                self.assertEqual(estimate_rate(self.rpc), 3)
