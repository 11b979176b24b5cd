"""Today's tool reads what releases have put on a chain and on disk.

`record-wallet`, `record-timer` and `record-bismuth` in `tests/released` have made the files.
"""

import json
import os
import shlex
import shutil
import sqlite3
import tempfile
import unittest
from contextlib import closing
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest.mock import patch

from hypernode_wallet.base.common import Failure, Json
from hypernode_wallet.base.network import Network
from hypernode_wallet.base.registration import Node, encode_payload, output_script, reward_address_of
from hypernode_wallet.cli import parse_command_line, run_command
from hypernode_wallet.coin.rpc import Unavailable
from hypernode_wallet.ledger.ledger import Ledger
from hypernode_wallet.payers.block_rewards import BlockRewards
from hypernode_wallet.payers.chain_marks import ChainMarks
from hypernode_wallet.payouts.announced import Announced
from hypernode_wallet.payouts.own_node import OwnNode
from hypernode_wallet.payouts.payout import Mark
from hypernode_wallet.payouts.plan import Plan, Price
from hypernode_wallet.payouts.store import Fact, open_store
from hypernode_wallet.payouts.timer_status import PATIENCE_SECONDS, note_failure, read_status
from model.released import load_newest
from samples import FakeNode

RELEASED = Path(__file__).resolve().parents[2] / "tests/released"
EMPTY_BLOCK = {"mediantime": 0, "tx": [{"vout": []}]}


def run_tool(command: str, network_file: Path, *words: object) -> Json:
    return run_command(parse_command_line([command, "--json", "--network", str(network_file), *map(str, words)]))


def copy_recording(test: unittest.TestCase, name: str) -> Path:
    """Returns a copy to work in, which lasts as long as the test. The default store is in it too."""
    directory = Path(test.enterContext(tempfile.TemporaryDirectory()))
    shutil.copytree(RELEASED / name, directory, dirs_exist_ok=True)
    test.enterContext(patch.dict(os.environ, XDG_STATE_HOME=str(directory / "state")))
    test.enterContext(patch("hypernode_wallet.payouts.store.TIMER_DIRECTORY", directory / "no timer"))
    test.enterContext(patch("sys.stderr"))
    return directory


class RecordedNode(FakeNode):
    """Has the recorded blocks, and an empty wallet. It notes what is sent."""

    def __init__(self, chain: Json) -> None:
        super().__init__()
        self.blocks = chain["blocks"]
        self.transactions = {it["txid"]: it for block in self.blocks for it in block["tx"]}
        self.sent: list[str] = []
        hashes = dict(enumerate(chain["first_hashes"]))
        for block in self.blocks:
            hashes |= {block["height"] - 1: block["previousblockhash"], block["height"]: block["hash"]}
        headers = {block["hash"]: block for block in self.blocks}
        decoded = {it["hex"]: it for it in self.transactions.values()}
        self.scripts = {output_script(it): it["scriptPubKey"] for each in decoded.values() for it in each["vout"]}

        def send(signed):
            self.sent.append(signed)
            return decoded[signed]["txid"]

        self.methods |= {
            "getblockchaininfo": lambda: {"blocks": max(hashes), "headers": max(hashes)},
            "getblockhash": lambda height: hashes.get(height, f"not recorded {height}"),
            "getblock": lambda name, _: next((it for it in self.blocks if it["hash"] == name), EMPTY_BLOCK),
            "getblockheader": lambda name: headers.get(name, {"hash": name}),
            "decoderawtransaction": decoded.__getitem__,
            "decodescript": self.scripts.__getitem__,
            "gettransaction": self.transactions.__getitem__,
            "gettxout": lambda *_: {"value": 50},
            "getrawmempool": lambda: [decoded[signed]["txid"] for signed in self.sent],
            "sendrawtransaction": send,
            "getwalletinfo": dict,
            "getblockcount": lambda: max(hashes),
            "getbalance": lambda: 0,
            "listunspent": lambda *_: [],
            "listlockunspent": list,
            "listsinceblock": lambda *_: {"transactions": []},
        }


class WalletOf050(unittest.TestCase):
    release = "0.5.0"

    def setUp(self) -> None:
        self.directory = copy_recording(self, f"{self.release}/wallet")
        self.network = Network.read(str(self.directory / "network.toml"))
        self.node = RecordedNode(json.loads((self.directory / "chain.json").read_text()))

    def pay_again(self) -> Json:
        [file] = self.directory.glob("payout-*.csv")
        words = [file, "--ledger", self.directory / "ledger.db", "--send"]
        with patch("hypernode_wallet.treasury.payout_options.connect", return_value=self.node):
            return run_tool("pay", self.directory / "network.toml", *words)

    def find_payout(self) -> Json:
        [payout] = filter(Mark.find, self.node.transactions.values())
        return payout

    def test_join_lines_say_what_their_network_files_do(self) -> None:
        for name in ("wallet/network", "public/network", "public/restarted", "public/listed"):
            path = RELEASED / self.release / name
            from_line, from_file = (Network.read(f"{path}.{it}") for it in ("line", "toml"))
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
        while not ledger.advance():
            pass
        self.assertEqual(read_rows(db), released)

        covered = db.execute("SELECT * FROM payout_marks_range").fetchone()
        self.assertEqual(covered, (self.network.start_height, self.node.blocks[-1]["height"]))
        self.assertEqual(db.execute("SELECT txid FROM payout_marks").fetchall(), [(self.find_payout()["txid"],)])

    def test_mark_on_the_chain_prevents_a_second_payout_without_the_store(self) -> None:
        shutil.rmtree(self.directory / "state")
        txid = self.find_payout()["txid"]
        entry = {"txid": txid, "category": "send", "amount": 0, "confirmations": 2, "time": 0}
        self.node.methods["listsinceblock"] = lambda *_: {"transactions": [entry]}
        self.assertRaisesRegex(Failure, f"rounds 10 to 19 are paid already, in transaction {txid}", self.pay_again)

    def test_mark_in_a_block_prevents_a_second_payout_without_the_store_and_the_wallet(self) -> None:
        shutil.rmtree(self.directory / "state")
        txid = self.find_payout()["txid"]
        self.assertRaisesRegex(Failure, f"rounds 10 to 19 are paid already, in transaction {txid}", self.pay_again)

    def test_transaction_in_the_store_is_sent_again_if_the_wallet_has_lost_it(self) -> None:
        payout = self.find_payout()
        for block in self.node.blocks:
            block["tx"] = [it for it in block["tx"] if it is not payout]

        self.assertEqual(self.pay_again(), {"transaction": payout["txid"], "total": "1.37345678"})
        self.assertEqual(self.node.sent, [payout["hex"]])


class WalletOf060(WalletOf050):
    """Its ledger also has the marks of payouts."""

    release = "0.6.0"

    def test_transaction_in_the_store_is_sent_again_if_the_wallet_has_lost_it(self) -> None:
        # With its mark in the ledger, the payout would count as mined.
        with closing(sqlite3.connect(self.directory / "ledger.db")) as db, db:
            db.execute("DELETE FROM payout_marks")
        super().test_transaction_in_the_store_is_sent_again_if_the_wallet_has_lost_it()


class WalletOf070(WalletOf060):
    release = "0.7.0"


class WalletOf080(WalletOf070):
    """Its ledger also has the rewards of blocks."""

    release = "0.8.0"

    def test_rewards_in_the_ledger_are_those_of_the_blocks(self) -> None:
        db = self.enterContext(closing(sqlite3.connect(self.directory / "ledger.db")))
        rewards = BlockRewards(self.node, ChainMarks(self.network, self.node, db))
        heights = range(self.node.blocks[0]["height"], self.node.blocks[-1]["height"] + 1)

        stored = rewards.read_stored(heights)

        self.assertEqual(list(stored), list(heights))
        self.assertEqual(stored, rewards.fetch(list(heights)))


class TimerOf060(unittest.TestCase):
    """The timer has paid and announced rounds 0 to 1, and has stopped at rounds 2 to 3 for lack of coins."""

    release = "0.6.0"

    def setUp(self) -> None:
        self.directory = copy_recording(self, f"{self.release}/timer")
        self.payouts = self.directory / "payouts"
        self.announcements: list[tuple[str | Path, ...]] = []
        # The timer waits for a block that is dated after the period.
        with closing(sqlite3.connect(self.directory / "ledger.db")) as db, db:
            [height] = db.execute("SELECT max(block_height) FROM transactions").fetchone()
            db.execute("UPDATE transactions SET timestamp = timestamp + 3600 WHERE block_height = ?", [height])

        chain = json.loads((self.directory / "chain.json").read_text())
        self.payout = chain["payout"]
        self.node = RecordedNode(chain)
        self.node.methods["listsinceblock"] = lambda *_: chain["history"]
        self.node.methods["gettransaction"] = {self.payout["txid"]: self.payout}.__getitem__
        self.enterContext(patch("hypernode_wallet.treasury.payout_options.connect", return_value=self.node))
        self.enterContext(patch.object(OwnNode, "ask", self.answer_as_hypernode))

    def answer_as_hypernode(self, *words: str | Path) -> Json:
        if words[:2] == ("join", "--check"):
            return {"id": json.loads(next(self.payouts.glob("*.json")).read_text())["network_id"]}
        if words == ("status",):
            return {"seal": {"index": 4, "adopted": 4, "round": 3}}
        if words[1] == "--plan":
            return vars(Announced())
        if words[1] == "--announce":
            self.announcements.append(words[2:])
        if "--payout" not in words:
            return {}

        # Both rounds of each period have blocks, so the timer asks for the recorded amount, after 1 for each round.
        [published] = RELEASED.glob(f"{self.release}/timer/payouts/*-{words[2]}-{words[4]}.json")
        self.assertIn(words[5:7], [("--per-round", "1"), ("--amount", "4.00000000")])
        for extension in ".json", ".csv":
            file = shutil.copy(published.with_suffix(extension), words[-1])
        return {"file": file, "to": int(words[4]), "amount": "4" if words[5] == "--amount" else "2"}

    def run_timer(self) -> Json:
        words = ["--ledger", self.directory / "ledger.db", "--store", self.directory / "signed.db"]
        words += ["--payouts", self.payouts, "--first-round", 0, "--rounds", 2, "--per-round", 2, "--max-fee", 0.01]
        return run_tool("autopay", self.directory / "network.toml", *words)

    def read_status(self) -> Json:
        return read_status(self.payouts)

    def test_paid_period_is_neither_paid_nor_announced_again(self) -> None:
        with patch("hypernode_wallet.timer.timer.log") as log:
            self.assertRaisesRegex(Failure, "Insufficient funds", self.run_timer)

        log.assert_called_once_with("rounds 0 to 1: mined")
        self.assertEqual(self.node.sent, [])
        self.assertEqual(self.announcements, [])

    def test_paid_period_is_announced_if_its_note_is_gone(self) -> None:
        [note] = self.payouts.glob("*.announced")
        note.unlink()

        self.assertRaisesRegex(Failure, "Insufficient funds", self.run_timer)
        [(file, *words)] = self.announcements
        self.assertEqual((file, words[2:4]), (str(note.with_suffix(".json")), ["--transaction", self.payout["txid"]]))

    def test_patience_counts_from_the_failure_that_the_release_has_noted(self) -> None:
        an_hour_later = self.read_status()["failing_since"] + PATIENCE_SECONDS

        with patch("time.time", return_value=an_hour_later):
            note_failure(self.payouts, "the wallet is rescanning", Unavailable("rescanning"))
        self.assertIn("rescanning", self.read_status()["stopped"])

    def test_store_has_the_transaction_that_was_mined(self) -> None:
        txid = self.payout["txid"]
        with open_store(self.directory / "signed.db", create=False) as store:
            self.assertEqual(store.read(), [(txid, Mark.find(self.node.transactions[txid]), self.payout["hex"])])


class TimerOf070(TimerOf060):
    """It also has notes, in which rounds 0 to 1 are settled."""

    release = "0.7.0"
    notes_files: tuple[str, ...] = ("signed.db.notes", "notes-with-report", "notes-with-answers")

    def use_notes(self, name: str) -> None:
        shutil.copy(RELEASED / self.release / "timer" / name, self.directory / "signed.db.notes")

    def test_paid_period_is_neither_paid_nor_announced_again(self) -> None:
        with patch("hypernode_wallet.timer.timer.log") as log:
            self.assertRaisesRegex(Failure, "Insufficient funds", self.run_timer)

        log.assert_not_called()
        self.assertEqual(self.node.sent, [])
        self.assertEqual(self.announcements, [])

    def test_paid_period_is_announced_if_its_note_is_gone(self) -> None:
        # These notes are from before the announcement, and hold the report.
        self.use_notes("notes-with-report")
        super().test_paid_period_is_announced_if_its_note_is_gone()

    def test_notes_keep_their_values(self) -> None:
        for name in self.notes_files:
            self.use_notes(name)
            [released] = json.loads((self.directory / "signed.db.notes").read_text()).values()

            with open_store(self.directory / "signed.db", create=False) as store:
                [notes] = store.read_all_notes()
            released["unannounced"] = [{"mined_at": None} | report for report in released["unannounced"]]
            self.assertEqual({key: notes.to_json()[key] for key in released}, released)

    def test_question_that_the_answers_have_left_is_still_open(self) -> None:
        self.use_notes("notes-with-answers")
        words = ["answer", "--json", "--store", str(self.directory / "signed.db")]
        self.assertEqual(run_command(parse_command_line(words)), {"questions": [{"from": 6, "to": 7}]})

    def test_options_of_the_service_give_the_same_plan(self) -> None:
        words = shlex.split((self.directory / "hypernode-pay.env").read_text().removeprefix("OPTIONS="))
        with patch("hypernode_wallet.commands.payout_commands.autopay", return_value={}) as autopay:
            run_command(parse_command_line(["autopay", "--payouts", str(self.payouts), *words]))

        [options] = autopay.call_args.args
        self.assertEqual(options.plan, Plan(first_round=10, rounds=2, price=Price(Decimal(4))))
        self.assertEqual((options.payer.at_least, options.payer.fees.limit), (Decimal("0.001"), Decimal("0.01")))


class TimerOf080(TimerOf070):
    """Its notes also have the receipt of the payout for rounds 0 to 1."""

    release = "0.8.0"
    notes_files = (*TimerOf070.notes_files, "notes-with-ticker", "notes-with-undone")

    def test_receipt_shows_that_a_reorganisation_has_replaced_the_block_of_the_payout(self) -> None:
        with patch("hypernode_wallet.payouts.receipts.log") as log:
            self.assertRaisesRegex(Failure, "Insufficient funds", self.run_timer)
        log.assert_not_called()

        self.node.methods["getblockheader"] = lambda _: {"hash": "another block", "time": 0}
        with patch("hypernode_wallet.payouts.receipts.log") as log:
            self.assertRaisesRegex(Failure, "Insufficient funds", self.run_timer)
        log.assert_called_once_with("rounds 0 to 1: a reorganisation has replaced the block with their payout")

    def test_newest_release_reads_the_notes_after_a_rollback(self) -> None:
        path = self.directory / "signed.db"
        for name in self.notes_files:
            self.use_notes(name)
            [released] = json.loads((self.directory / "signed.db.notes").read_text()).values()
            with open_store(path, create=True) as store:
                [notes] = store.read_all_notes()
                store.write_notes(notes)

            with load_newest("payout_store").open_store(path, create=False) as store:
                [notes] = store.read_all_notes()
            self.assertEqual({key: notes.to_json()[key] for key in released}, released)


class BismuthOf060(unittest.TestCase):
    """Of two payments, one is in the ledger. Bismuth's node has dropped the other."""

    release = "0.6.0"

    def setUp(self) -> None:
        self.directory = copy_recording(self, f"{self.release}/bismuth")
        self.recorded = json.loads((self.directory / "sent.json").read_text())
        self.node = self.enterContext(patch("hypernode_wallet.treasury.payout_options.BismuthNode")).return_value
        self.wallet = self.enterContext(patch("hypernode_wallet.treasury.payout_options.BismuthKey")).read.return_value
        self.wallet.address = self.recorded["payer"]
        self.node.mempool.return_value = []
        # A mempool takes a transaction for two hours.
        self.enterContext(patch("time.time", return_value=float(self.recorded["dropped"][0]) + 600))

    def test_only_the_dropped_payment_is_sent_again_and_nothing_is_signed_anew(self) -> None:
        [file] = self.directory.glob("payout-*.csv")
        words = [file, "--ledger", self.directory / "ledger.db", "--key", "unused", "--send"]

        run_tool("pay", RELEASED / self.release / "public/network.toml", *words)

        self.node.send.assert_called_once_with(self.recorded["dropped"])
        self.wallet.sign.assert_not_called()

    def test_store_keeps_the_word_that_no_other_machine_has_signed(self) -> None:
        [path] = self.directory.rglob("payouts-bismuth-*.db")
        with open_store(path, create=False) as store:
            self.assertEqual(store.read_fact(Fact.IS_FIRST), "yes")


class BismuthOf070(BismuthOf060):
    release = "0.7.0"


class BismuthOf080(BismuthOf070):
    release = "0.8.0"
