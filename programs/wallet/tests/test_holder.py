"""The guards of `register`, on a wallet that has only Dogecoin's calls and ignores locks."""

import io
import unittest
from contextlib import redirect_stderr

from hypernode_wallet.common import Failure
from hypernode_wallet.fees import Fees
from hypernode_wallet.holder import HolderOptions, continue_attempts, register
from hypernode_wallet.holdings import Sent
from hypernode_wallet.registration import Node, encode_payload
from samples import NEW_FORM, NODE, REWARD_SCRIPT, SCRIPT, TXID, FakeNode, transaction


class Registering(unittest.TestCase):
    def setUp(self):
        # The wallet holds the collateral of another node at the same IP, in output 2.
        neighbour = Node(NEW_FORM.prefix, bytes(20), Node.parse(NEW_FORM, NODE).endpoint)
        earlier = transaction(40, encode_payload(NEW_FORM, neighbour, 1, SCRIPT), 25)
        self.node, self.sent, self.change, self.spends = FakeNode(), [], 14, [0]
        self.fee = 0.01
        self.said = self.enterContext(redirect_stderr(io.StringIO()))
        self.node.methods = {
            "getwalletinfo": dict,
            "listlockunspent": list,
            "listsinceblock": lambda: {"transactions": []},
            "lockunspent": lambda *_: True,
            "listunspent": lambda _: [{"txid": TXID, "vout": 0, "amount": 40}, {"txid": TXID, "vout": 2, "amount": 25}],
            "gettransaction": lambda *_: {"hex": earlier},
            "gettxout": lambda _, vout: earlier["vout"][vout],
            "decoderawtransaction": lambda it: it,
            "getnewaddress": lambda _: "new",
            "validateaddress": lambda it: {
                "scriptPubKey": SCRIPT if it == "new" else REWARD_SCRIPT,
                "ismine": it != "other",
            },
            "createrawtransaction": lambda _, outputs: outputs["data"],
            "fundrawtransaction": lambda data, _: {
                "hex": transaction(bytes.fromhex(data), self.change, 25, spends=self.spends),
                "fee": self.fee,
            },
            "signrawtransaction": lambda it: {"hex": it, "complete": True},
            "sendrawtransaction": lambda it: self.sent.append(it) or "sent",
        }

    def register(self, reward="other", **more):
        return register(HolderOptions(NODE, reward=reward, **more), NEW_FORM, self.node)

    def assert_refused(self, cause, **options):
        self.assertRaisesRegex(Failure, cause, self.register, **options)
        self.assertEqual(self.sent, [])

    def test_owner_is_the_output_where_the_wallet_has_put_the_collateral(self):
        self.assertEqual(self.register()["output"], "sent:2")

    def test_single_wallet_without_reward_address_gets_a_warning(self):
        self.register(reward=None)
        self.assertIn("spending a reward may spend the collateral", self.said.getvalue())

    def test_holder_without_a_second_wallet_is_told_that_it_was_sent(self):
        self.register()
        self.assertIn("Sent.", self.said.getvalue())

    def test_mistyped_address_is_refused_with_its_option(self):
        self.node.methods["validateaddress"] = lambda _: {"isvalid": False}
        self.assert_refused("--reward: 'other' is mistyped")

    def test_reward_address_of_the_same_wallet_is_refused(self):
        self.assert_refused("another wallet", reward="mine")

    def test_ignored_lock_costs_no_collateral(self):
        self.spends = [0, 2]
        self.assert_refused("would spend the collateral")

    def test_change_that_equals_the_collateral_is_refused(self):
        self.change = 25
        self.assert_refused("from the change")

    def test_dry_run_shows_the_fee_and_sends_nothing(self):
        self.assertEqual((self.register(dry_run=True)["fee"], self.sent), ("0.01000000", []))

    def test_attempt_in_the_mempool_counts_and_not_the_one_that_it_has_replaced(self):
        self.node.methods["getrawmempool"] = lambda: ["raised"]
        node = Node.parse(NEW_FORM, NODE)
        attempts = [Sent(self.node, node, False, it, it, set(), 25, False, False) for it in ("raised", "replaced")]
        with self.assertRaisesRegex(Failure, "raised has registered .* already"):
            continue_attempts(HolderOptions(NODE), NEW_FORM, attempts, self.node)
        self.assertEqual(self.sent, [])

    def test_high_fee_needs_the_users_word(self):
        self.fee = 6
        self.assert_refused("the fee would be 6 coins, which is 24.0 % of the amount")
        self.assertEqual(self.register(fees=Fees(limit=6))["fee"], "6.00000000")
