"""The guards of `change`, on a wallet that has only Dogecoin's calls and ignores locks."""

import io
import json
import unittest
from contextlib import redirect_stderr

from hypernode_wallet.change import change
from hypernode_wallet.common import Failure
from hypernode_wallet.fees import Fees
from hypernode_wallet.holder import HolderOptions
from hypernode_wallet.registration import Node, encode_payload
from samples import NEW_FORM, NODE, REWARD_SCRIPT, SCRIPT, FakeNode, transaction

NEIGHBOUR = Node(NEW_FORM.prefix, bytes(20), bytes(6))


def registration(node):
    return transaction(25, encode_payload(NEW_FORM, node, 1, REWARD_SCRIPT))


def decode(it):
    """The tool sends amounts as text."""
    return it | {"vout": [output | {"value": float(output["value"])} for output in it["vout"]]}


class Changing(unittest.TestCase):
    def setUp(self):
        # Each of these transactions has one coin of the wallet, in output 0.
        known = {"old": registration(Node.parse(NEW_FORM, NODE)), "neighbour": registration(NEIGHBOUR)}
        self.known, self.node, self.sent, self.picks = known | {"free": transaction(40)}, FakeNode(), [], "free"
        self.enterContext(redirect_stderr(io.StringIO()))
        self.node.methods = {
            "getwalletinfo": dict,
            "listlockunspent": list,
            "listsinceblock": lambda: {"transactions": []},
            "lockunspent": lambda *_: True,
            "listunspent": lambda _: [
                {"txid": txid, "vout": 0, "amount": it["vout"][0]["value"]} for txid, it in self.known.items()
            ],
            "gettransaction": lambda txid, *_: {"hex": self.known[txid]},
            "gettxout": lambda txid, vout: self.known[txid]["vout"][vout],
            "decoderawtransaction": decode,
            "getnewaddress": lambda _: "new",
            "getrawchangeaddress": lambda: "change",
            "validateaddress": lambda it: {"scriptPubKey": SCRIPT, "ismine": it != "other"},
            "createrawtransaction": self.create,
            "fundrawtransaction": self.fund,
            "signrawtransaction": lambda it: {"hex": json.dumps(it), "complete": True},
            "sendrawtransaction": lambda it: self.sent.append(json.loads(it)) or "sent",
        }

    def create(self, inputs, outputs):
        values = (bytes.fromhex(it) if key == "data" else float(it) for key, it in outputs.items())
        return transaction(*values) | {"vin": inputs}

    def fund(self, unfunded, _options):
        return {"hex": unfunded | {"vin": unfunded["vin"] or [{"txid": self.picks, "vout": 0}]}, "fee": 0.25}

    def change(self, node=NODE, weight=2, **more):
        return change(HolderOptions(node, weight=weight, **more), NEW_FORM, self.node)

    def assert_refused(self, cause, **options):
        self.assertRaisesRegex(Failure, cause, self.change, **options)
        self.assertEqual(self.sent, [])

    def test_all_but_the_fee_comes_back_and_the_reward_address_stays(self):
        self.assertEqual(self.change()["fee"], "0.50000000")
        [sent] = self.sent
        self.assertEqual([it["txid"] for it in sent["vin"]], ["old", "free"])
        self.assertEqual([it["value"] for it in decode(sent)["vout"]], [50, 0, 14.5])
        self.assertIn(REWARD_SCRIPT, sent["vout"][1]["scriptPubKey"]["hex"])

    def test_ignored_lock_costs_no_other_collateral(self):
        self.picks = "neighbour"
        self.assert_refused("would spend the collateral", weight=1, reward="other")

    def test_ignored_lock_does_not_count_the_old_collateral_twice(self):
        self.picks = "old"
        self.assert_refused("would spend the collateral")

    def test_second_run_costs_no_fee(self):
        self.assert_refused("like that already", weight=1)

    def test_node_that_is_registered_cannot_replace_another(self):
        self.assert_refused("has registered .* already", old_node=NEIGHBOUR.address)

    def test_reward_address_of_the_same_wallet_is_refused(self):
        self.assert_refused("another wallet", reward="mine")

    def test_change_that_equals_the_collateral_is_refused(self):
        self.known["free"] = transaction(75.5)
        self.assert_refused("from the change")

    def test_dry_run_and_a_fee_above_the_limit_send_nothing(self):
        self.assertEqual(self.change(dry_run=True)["fee"], "0.50000000")
        self.assert_refused("the fee would be", fees=Fees(limit=0.4))
