"""Answers that only some of Bitcoin's relatives give."""

import time
import unittest
from dataclasses import replace
from unittest.mock import Mock

from hypernode_wallet.base.common import Failure
from hypernode_wallet.base.encoding import encode_address, encode_segwit_address
from hypernode_wallet.base.registration import Node, encode_payload
from hypernode_wallet.coin.blocks import fetch_block
from hypernode_wallet.coin.coins import SAMPLE_HASH, SAMPLE_P2PKH, SAMPLE_P2SH, SAMPLE_SEGWIT, require_same_coin
from hypernode_wallet.coin.collateral import find_collaterals, lock_collaterals
from hypernode_wallet.coin.rpc import Unavailable
from hypernode_wallet.coin.sync import is_syncing
from hypernode_wallet.coin.wallet import has_address, outpoint_of, script_of
from hypernode_wallet.commands.check import Trials
from samples import NEW_FORM, NODE, SCRIPT, TXID, FakeNode, refusal, transaction

COLLATERAL = {"txid": TXID, "vout": 0}


class Families(unittest.TestCase):
    def setUp(self):
        registration = transaction(25, encode_payload(NEW_FORM, Node.parse(NEW_FORM, NODE), 1, SCRIPT))
        unknown = refusal(-5, "Invalid or non-wallet transaction id")
        self.node, self.coins, self.locked, self.lock = FakeNode(), [], [COLLATERAL], Mock(return_value=True)
        self.node.methods |= {
            "getwalletinfo": dict,
            "listunspent": lambda *_: self.coins,
            "listlockunspent": lambda: self.locked,
            "lockunspent": self.lock,
            "gettransaction": lambda txid, _: {"hex": registration} if txid == TXID else unknown,
            "decoderawtransaction": lambda it: it,
            "gettxout": lambda *_: {"value": 25},
        }

    def test_block_that_bitcoin_has_yet_to_download_is_waited_for(self):
        self.node.methods["getblock"] = lambda *_: refusal(-1, "Block not available (not fully downloaded)")
        self.assertRaises(Unavailable, fetch_block, self.node, 0)

    def test_dash_platform_address_is_refused(self):
        self.node.methods["validateaddress"] = lambda _: {"isplatform": True, "scriptPubKey": f"76a914{'aa' * 20}88ac"}
        self.assertRaisesRegex(Failure, "no ordinary address", script_of, self.node, "dash1", "--reward")

    def test_old_wallet_says_which_address_is_its_own_when_it_validates_it(self):
        self.node.methods["validateaddress"] = lambda address: {"ismine": address == "own"}
        self.assertEqual([has_address(self.node, it) for it in ("own", "other")], [True, False])

    def test_lock_on_an_unknown_transaction_is_skipped(self):
        self.locked.append({"txid": "00" * 32, "vout": 0})
        self.assertEqual([outpoint_of(it.coin) for it in find_collaterals(NEW_FORM, self.node)], [COLLATERAL])

    def test_busy_node_hides_no_collateral(self):
        self.node.methods["gettransaction"] = lambda *_: (503, b"")
        self.assertRaises(Unavailable, find_collaterals, NEW_FORM, self.node)

    def test_temporary_lock_is_stored(self):
        lock_collaterals(NEW_FORM, self.node)
        self.lock.assert_called_once_with(False, [COLLATERAL], True)

    def test_wallet_that_cannot_store_locks_is_not_asked_to_lock_twice(self):
        self.lock.return_value = refusal(-1, "lockunspent unlock ( transactions )")
        self.assertEqual(len(lock_collaterals(NEW_FORM, self.node)), 1)

    def test_busy_node_gets_no_temporary_lock_in_place_of_a_stored_one(self):
        self.coins, self.locked, self.lock.side_effect = [COLLATERAL | {"amount": 25}], [], [(503, b""), True]
        self.assertRaises(Unavailable, lock_collaterals, NEW_FORM, self.node)

    def test_node_that_does_not_say_whether_it_syncs_is_judged_by_its_newest_block(self):
        for age, headers, expected in (600, 7, False), (600, 9, True), (90_000, 7, True):
            self.assertEqual(is_syncing({"blocks": 7, "headers": headers, "mediantime": time.time() - age}), expected)

    def test_coin_is_named_only_if_we_write_each_whole_address_as_it_does(self):
        def ask(*addresses):
            by_script = dict(zip((SAMPLE_P2PKH, SAMPLE_P2SH, SAMPLE_SEGWIT), addresses, strict=True))
            self.node.methods["decodescript"] = lambda script: {"address": by_script[script]}
            return Trials(NEW_FORM, self.node).coin()

        p2pkh, p2sh = "12ZEw5Hcv1hTb6YUQJ69y1V7uhcoDz92PH", "33FFrcn4Tv1qgGEuXPkkPdr44DuWp3RzPo"
        segwit = "bc1qzyg3zyg3zyg3zyg3zyg3zyg3zyg3zyg3h8ffkz"
        self.assertEqual((ask(p2pkh, p2sh, segwit), ask(p2pkh, p2sh, None)), ("bitcoin", "0,5"))

        # Groestlcoin has another checksum, and Bitcoin Cash another form.
        for addresses in (p2pkh[:-1] + "J", p2sh, segwit), (p2pkh, p2sh, segwit[:-1] + "q"), ("bitcoincash:q",) * 3:
            self.assertRegex(ask(*addresses), "^none: .* without --coin")

    def test_coin_that_shares_only_its_first_kind_of_address_is_another(self):
        def write(first_byte):
            return encode_address(bytes([first_byte]) + SAMPLE_HASH)

        written = {SAMPLE_P2PKH: write(48), SAMPLE_P2SH: write(50)}
        written[SAMPLE_SEGWIT] = encode_segwit_address("ltc", SAMPLE_HASH)
        self.node.methods["decodescript"] = lambda script: {"address": written[script]}
        self.node.methods["validateaddress"] = lambda address: {"isvalid": address in (write(5), write(50))}

        for coin in "litecoin", "48,50", "48,5", "48, 5, ltc":
            require_same_coin(replace(NEW_FORM, coin=coin), self.node)
        for coin in "48,22", "48,5,other", "30,50,ltc":
            self.assertRaisesRegex(Failure, "another chain", require_same_coin, replace(NEW_FORM, coin=coin), self.node)

    def test_check_uses_a_watched_coin_only_in_a_wallet_without_keys(self):
        self.coins = [{"txid": TXID, "vout": it, "amount": it, "spendable": it == 2} for it in (2, 3)]
        self.assertEqual(Trials(NEW_FORM, self.node).spare_coin["vout"], 2)
        self.node.methods["getwalletinfo"] = lambda: {"private_keys_enabled": False}
        self.assertEqual(Trials(NEW_FORM, self.node).spare_coin["vout"], 3)
