"""The user's limit on fees outranks that of the coin's node. No other refusal is tried again."""

import unittest

from hypernode_wallet.coin.rpc import RPC_IN_WARMUP, RpcFailure, Unavailable
from hypernode_wallet.coin.wallet import broadcast
from samples import TXID, FakeNode, refusal

TOO_HIGH = refusal(-25, "Fee exceeds maximum configured by user (e.g. -maxtxfee, maxfeerate)")


class Broadcasting(unittest.TestCase):
    def broadcast(self, *answers):
        """The node gives these answers in turn. `self.calls` gets the arguments as text, in which 0 is not False."""
        node, left, self.calls = FakeNode(), list(answers), []

        def send(*arguments):
            self.calls.append(" ".join(map(str, arguments)))
            return left.pop(0)

        node.methods["sendrawtransaction"] = send
        return broadcast(node, "signed")

    def test_approved_fee_passes_the_limit_of_a_new_node(self):
        for too_high in TOO_HIGH, refusal(-26, "max-fee-exceeded"):
            self.assertEqual(self.broadcast(too_high, TXID), TXID)
            self.assertEqual(self.calls, ["signed", "signed 0"])

    def test_approved_fee_passes_the_limit_of_a_node_that_wants_a_boolean(self):
        too_high, wrong_type = refusal(-26, "256: absurdly-high-fee"), refusal(-3, "Expected type bool, got number")
        self.assertEqual(self.broadcast(too_high, wrong_type, TXID), TXID)
        self.assertEqual(self.calls, ["signed", "signed 0", "signed True"])

    def test_other_refusal_is_reported_and_not_sent_again(self):
        with self.assertRaisesRegex(RpcFailure, "txn-mempool-conflict"):
            self.broadcast(refusal(-26, "txn-mempool-conflict"), TXID)
        self.assertEqual(self.calls, ["signed"])

    def test_node_that_restarts_in_between_is_waited_for(self):
        self.assertRaises(Unavailable, self.broadcast, TOO_HIGH, refusal(RPC_IN_WARMUP, "Loading block index"), TXID)
