"""Today's tool reads what release 0.5.0 has put on a chain and on disk (`tests/released/record-wallet`)."""

import json
import os
import shutil
import sqlite3
import tempfile
import unittest
from argparse import ArgumentParser
from contextlib import closing
from pathlib import Path
from typing import Any
from unittest.mock import patch

from hypernode_wallet.common import Failure, Json
from hypernode_wallet.ledger import Ledger
from hypernode_wallet.maintainer import add_pay_options, pay
from hypernode_wallet.network import Network
from hypernode_wallet.payout import Mark
from hypernode_wallet.registration import Node, encode_payload, output_script, reward_address_of
from samples import FakeNode

RELEASE = Path(__file__).resolve().parents[3] / "tests/released/0.5.0"


class RecordedNode(FakeNode):
    """Has the recorded blocks, and an empty wallet. It notes what is sent."""

    def __init__(self) -> None:
        super().__init__()
        chain = json.loads((RELEASE / "wallet/chain.json").read_text())
        self.blocks = chain["blocks"]
        self.transactions = {it["txid"]: it for block in self.blocks for it in block["tx"]}
        self.sent: list[str] = []
        hashes = dict(enumerate(chain["first_hashes"]))
        for block in self.blocks:
            hashes |= {block["height"] - 1: block["previousblockhash"], block["height"]: block["hash"]}
        decoded = {it["hex"]: it for it in self.transactions.values()}
        self.scripts = {output_script(it): it["scriptPubKey"] for each in decoded.values() for it in each["vout"]}
        self.methods |= {
            "getblockchaininfo": lambda: {"blocks": max(hashes), "headers": max(hashes)},
            "getblockhash": hashes.__getitem__,
            "decoderawtransaction": decoded.__getitem__,
            "decodescript": self.scripts.__getitem__,
            "gettransaction": self.transactions.__getitem__,
            "gettxout": lambda *_: {"value": 50},
            "getrawmempool": list,
            "sendrawtransaction": self.sent.append,
            "getwalletinfo": dict,
            "listunspent": lambda *_: [],
            "listlockunspent": list,
            "listsinceblock": lambda *_: {"transactions": []},
        }


class Released(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        shutil.copytree(RELEASE / "wallet", self.directory, dirs_exist_ok=True)
        self.enterContext(patch.dict(os.environ, XDG_STATE_HOME=str(self.directory / "state")))
        self.enterContext(patch("sys.stderr"))
        self.network, self.node = Network.read(str(self.directory / "network.toml")), RecordedNode()

    def pay_again(self) -> Json:
        [file] = self.directory.glob("payout-*.csv")
        add_pay_options(parser := ArgumentParser())
        options = parser.parse_args([str(file), "--ledger", str(self.directory / "ledger.db"), "--send"])
        with patch("hypernode_wallet.maintainer.connect", return_value=self.node):
            return pay(options, self.network)

    def find_payout(self) -> Json:
        [payout] = filter(Mark.find, self.node.transactions.values())
        return payout

    def test_join_lines_say_what_their_network_files_do(self) -> None:
        for name in ("wallet/network", "public/network", "public/restarted", "public/listed"):
            from_line, from_file = (Network.read(str(RELEASE / f"{name}.{it}")) for it in ("line", "toml"))
            self.assertEqual(from_line, from_file)
            self.assertTrue(from_line.has_rules)

    def test_payloads_have_the_bytes_that_the_release_has_sent(self) -> None:
        first, second = json.loads((self.directory / "registered.json").read_text())
        for it in first, second:
            [script] = (script for script in self.node.scripts if reward_address_of(script) == it["reward"])
            payload = encode_payload(self.network, Node.parse(self.network, it["node"]), it["weight"], script)
            outputs = self.node.transactions[it["transaction"]]["vout"]
            self.assertIn(f"6a{len(payload):02x}{payload.hex()}", list(map(output_script, outputs)))

    def test_ledger_is_continued_with_the_rows_that_the_release_has_written(self) -> None:
        def read_rows(db: sqlite3.Connection) -> list[list[Any]]:
            return [db.execute(f"SELECT * FROM {it}").fetchall() for it in ("transactions", "reward_scripts")]

        ledger = Ledger(self.directory / "ledger.db", self.network, self.node)
        db = self.enterContext(closing(ledger.db))
        released = read_rows(db)
        with db:
            db.execute("DELETE FROM transactions WHERE block_height >= ?", [self.node.blocks[0]["height"]])
            db.execute("DELETE FROM reward_scripts")
        self.assertTrue(ledger.advance())
        self.assertEqual(read_rows(db), released)

    def test_mark_on_the_chain_prevents_a_second_payout_without_the_store(self) -> None:
        shutil.rmtree(self.directory / "state")
        txid = self.find_payout()["txid"]
        entry = {"txid": txid, "category": "send", "amount": 0, "confirmations": 2, "time": 0}
        self.node.methods["listsinceblock"] = lambda *_: {"transactions": [entry]}
        self.assertRaisesRegex(Failure, f"rounds 10 to 19 are paid already, in transaction {txid}", self.pay_again)

    def test_transaction_in_the_store_is_sent_again_if_the_wallet_has_lost_it(self) -> None:
        payout = self.find_payout()
        self.assertEqual(self.pay_again(), {"transaction": payout["txid"], "total": "1.37345678"})
        self.assertEqual(self.node.sent, [payout["hex"]])
