"""What a user is told about a wrong port, and about a wallet that is locked or not chosen."""

import json
import unittest
from http.client import BadStatusLine
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.rpc import Rpc
from hypernode_wallet.commands.check import run_trial


class Advice(unittest.TestCase):
    def setUp(self):
        self.getresponse = self.enterContext(patch("http.client.HTTPConnection")).return_value.getresponse

    def call(self):
        return Rpc("127.0.0.1:9332", Path("missing")).call("getwalletinfo")

    def answer(self, status, **error):
        self.getresponse.return_value.status = status
        self.getresponse.return_value.read.return_value = json.dumps({"error": error}).encode()

    def test_check_does_not_blame_the_coin_for_a_missing_wallet(self):
        for code, verdict in (-18, "^not tried"), (-19, "^not tried"), (-32601, "^will not work"):
            self.answer(500, code=code, message="refused")
            self.assertRegex(run_trial(self.call), verdict)

    def test_locked_wallet_gets_the_command_that_unlocks_it(self):
        self.answer(500, code=-13, message="Please enter the wallet passphrase with walletpassphrase first.")
        self.assertRaisesRegex(Failure, "unlock the wallet", self.call)

    def test_page_is_not_taken_for_the_coins_node(self):
        self.answer(405, message="this is for GET only")
        self.assertRaisesRegex(Failure, "check the port", self.call)

    def test_binary_answer_is_not_printed(self):
        self.getresponse.side_effect = BadStatusLine("hnod\x1b")
        self.assertRaisesRegex(Failure, "does not speak HTTP", self.call)

    def test_placeholder_for_the_port_gets_an_example(self):
        self.assertRaisesRegex(Failure, "9332", Rpc, "127.0.0.1:RPC-PORT", Path("missing"))
