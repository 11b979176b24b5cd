"""Bismuth's wallet files, and the collateral that a paying wallet must keep."""

import json
import sqlite3
import tempfile
import unittest
from contextlib import closing
from dataclasses import replace
from decimal import Decimal
from pathlib import Path

from Cryptodome.PublicKey import RSA
from hypernode_wallet.base.common import Failure
from hypernode_wallet.payers.bismuth_key import BismuthKey
from hypernode_wallet.payers.bismuth_ledger import BismuthLedger
from model.bismuth import SCHEMA, Bismuth
from model.world import World
from samples import NEW_FORM

KEY = RSA.generate(1024).export_key().decode()


class WalletFiles(unittest.TestCase):
    def read(self, content, encoding="utf-8"):
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "wallet")
        path.write_text(content if isinstance(content, str) else json.dumps(content), encoding)
        return BismuthKey.read(path)

    def test_each_form_without_a_password_gives_the_same_address(self):
        of_several = {"encrypted": False, "addresses": [{"private_key": KEY}]}
        keys = [
            self.read(KEY),
            self.read(KEY.replace("\n", "\r\n"), "utf-16"),
            self.read({"Private Key": KEY}),
            self.read(of_several),
        ]
        self.assertEqual({it.address for it in keys}, {BismuthKey(KEY).address})

    def test_other_wallets_are_told_how_to_get_one(self):
        for content in [
            {"Private Key": "c2MAAg=="},
            {"encrypted": True, "addresses": ["c2MAAQ=="]},
            {"encrypted": False, "addresses": [{"private_key": "ab" * 32, "type": "ECDSA"}]},
            {"encrypted": False, "addresses": [{"private_key": KEY}] * 2},
            KEY[:300],
        ]:
            self.assertRaisesRegex(Failure, "new-key", self.read, content)

    def test_other_files_are_refused(self):
        for content in "", "5", "[]", '{"addresses": 1}', '"Private Key"':
            self.assertRaisesRegex(Failure, "--key", self.read, content)


class Collateral(unittest.TestCase):
    def kept_after(self, *steps):
        """Each step is a block: coins that come or go, or an operation."""
        with closing(sqlite3.connect(":memory:")) as db:
            db.execute(SCHEMA)
            for height, step in enumerate(steps, 1):
                coins, operation = (0, f"hypernode:{step}") if isinstance(step, str) else (step, "")
                sender, recipient = ("other", "own") if coins > 0 else ("own", "other")
                row = [height, 0, sender, recipient, abs(coins), "", "", 0, 0, operation, "1.2.3.4:6969:node"]
                db.execute(f"INSERT INTO transactions VALUES ({', '.join('?' * 11)})", row)
            return BismuthLedger(db, NEW_FORM, "own").collateral()

    def test_weight_is_that_of_the_registration(self):
        self.assertEqual(self.kept_after(60), 0)
        self.assertEqual(self.kept_after(60, "register", 100), 50)
        self.assertEqual(self.kept_after(1000, "register", -900), 75)

    def test_ended_registration_frees_the_coins(self):
        self.assertEqual(self.kept_after(60, "register", "unregister"), 0)
        self.assertEqual(self.kept_after(60, "register", -11, 100), 0)

    def test_timer_does_not_spend_it(self):
        with World(Bismuth) as world:
            world.network = replace(world.network, collateral=25)
            world.coin.mine(first=[world.coin.make(world.coin.address, "exchange", Decimal(99_900))])
            row = [len(world.coin.blocks) - 1, 0, world.coin.address, "", 0, "", "", 0, 0, "hypernode:register", ""]
            world.coin.db.execute(f"INSERT INTO transactions VALUES ({', '.join('?' * 11)})", row)

            world.pass_rounds(4)
            world.run_timer()
            world.pass_rounds(2)
            world.make_final()
            self.assertIn("beside its collateral of 75", str(world.run_timer()))
