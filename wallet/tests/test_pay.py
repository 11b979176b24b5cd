"""Marks, files, the store and signing. tests/system/test_paying.py has the rules that need a real coin's node."""

import tempfile
import unittest
from decimal import Decimal
from pathlib import Path
from typing import Any
from unittest.mock import patch

from hypernode_wallet.base.common import Failure, Json
from hypernode_wallet.coin.rpc import Rpc
from hypernode_wallet.coin.sync import require_in_sync
from hypernode_wallet.payers.payout_funding import choose_coins, fund_part
from hypernode_wallet.payers.payout_history import PayoutHistory
from hypernode_wallet.payers.wallet_reader import WalletReader
from hypernode_wallet.payouts.notes import Answer, Beginning, Notes
from hypernode_wallet.payouts.payout import Mark, Part, Payment, Period, read_payout, split_payout
from hypernode_wallet.payouts.store import StoreChoice, notes_path_of, open_chosen_store, open_store, timer_store_path

PERIOD = Period("0123abcd", 10, 19)
MARK = Mark(PERIOD, bytes(8), 0, 2)
MARKED = {
    "txid": "payout",
    "vin": [{"txid": "parent", "vout": 0}],
    "vout": [{"ismweb": True}, {"scriptPubKey": {"hex": f"6a24{MARK.encode().hex()}"}, "value": 0}],
}


class FixedAnswers(Rpc):
    def __init__(self, **answers: object) -> None:
        self.answers = answers

    def call(self, method: str, *params: object, timeout: float | None = None) -> Any:
        return self.answers[method]

    def call_each(self, method, calls):
        return [self.call(method) for _ in calls]


class Marks(unittest.TestCase):
    def test_bytes_on_the_chain_stay_the_same(self) -> None:
        [part] = split_payout(PERIOD, [Payment("address", "0014", Decimal(7))], Decimal(0))
        expected = "484e5059 0123abcd 000000000000000a 0000000000000013 18d8b5a55662093c 0000 0001"
        self.assertEqual(part.mark.encode(), bytes.fromhex(expected))

    def test_sorted_lines_and_rounded_amounts_give_the_same_parts(self) -> None:
        def outline(owed: list[Payment], at_least: int) -> list[tuple[Mark, list[str]]]:
            parts = split_payout(PERIOD, owed, Decimal(at_least))
            return [(part.mark, [it.script for it in part.payments]) for part in parts]

        owed = [Payment("", f"{number:04x}", Decimal(number % 7)) for number in range(2001)]
        self.assertEqual([len(scripts) for _, scripts in outline(owed, 0)], [1000, 1000, 1])
        self.assertEqual(outline(owed, 0), outline(owed[::-1], 5))

    def test_copied_file_keeps_its_period_and_impossible_rounds_have_none(self) -> None:
        self.assertEqual(Period.parse("Copy of PAYOUT-0123ABCD-10-19 (2).CSV"), PERIOD)
        self.assertIsNone(Period.parse("payout-0123abcd-19-10.csv"))
        self.assertIsNone(Period.parse(f"payout-0123abcd-0-{2**64}.csv"))


class WithFile(unittest.TestCase):
    def setUp(self) -> None:
        self.path = Path(self.enterContext(tempfile.TemporaryDirectory()), "file")


class Files(WithFile):
    def test_spreadsheet_is_read_and_doubtful_amounts_are_refused(self) -> None:
        reward = "a" * 56
        self.path.write_text(f'reward_address;amount\r\n"{reward}";1.5\r\n', encoding="utf-16")
        self.assertEqual(read_payout(self.path), {reward: Decimal("1.5")})
        for amount in ("1,5", "1E-08", "-1", "0.123456789", f"1\n{reward},1"):
            self.path.write_text(f"{reward},{amount}\n")
            self.assertRaisesRegex(Failure, "line", read_payout, self.path)

    def test_store_stays_locked_after_a_write_and_keeps_it(self) -> None:
        with open_store(self.path, create=True) as store, patch("hypernode_wallet.payouts.store.STORE_WAIT_SECONDS", 0):
            store.add("payout", MARK, "00")
            with self.assertRaisesRegex(Failure, "another `pay`"):
                self.enterContext(open_store(self.path, create=True))
        with open_store(self.path, create=False) as store:
            self.assertEqual(store.read(), [("payout", MARK, "00")])

    def test_notes_are_kept_beside_the_store_and_damaged_ones_are_refused(self) -> None:
        notes = Notes(PERIOD.network, [PERIOD], answers=[Answer(3, ["txid"], 9)], beginning=Beginning(1, 2))
        with open_store(self.path, create=True) as store:
            store.write_notes(notes)
        with open_store(self.path, create=False) as store:
            self.assertEqual(store.read_notes(PERIOD.network), notes)
            store.write_notes(Notes(PERIOD.network))

        file = notes_path_of(self.path)
        self.assertIn("txid", file.read_text(), "a command that only looks must change nothing")
        for damaged in "", "[]1", file.read_text().replace("settled", "x"), file.read_text().replace("10", "null"):
            file.write_text(damaged)
            with self.assertRaisesRegex(Failure, "is damaged"), open_store(self.path, create=True):
                pass

    def test_commands_find_the_timers_store_which_takes_in_the_users_own(self) -> None:
        self.enterContext(patch("hypernode_wallet.payouts.store.TIMER_DIRECTORY", self.path.parent))
        choice = StoreChoice(None, usual=self.path, may_write=True, must_be_shared=True)
        with open_chosen_store(choice) as store:
            store.add("by hand", MARK, "00")
        with open_store(timer_store_path(), create=True) as store:
            store.add("by the timer", MARK, "01")

        with open_chosen_store(choice) as store:
            self.assertEqual(store.path, timer_store_path())
            self.assertEqual(list(dict(store.each_mark())), ["by the timer", "by hand"])
        with patch("os.access", return_value=False), self.assertRaisesRegex(Failure, "add sudo"):
            self.enterContext(open_chosen_store(choice))

    def test_damaged_store_is_not_taken_for_an_empty_one(self) -> None:
        self.path.write_text("damaged" * 100)
        with self.assertRaisesRegex(Failure, "--store"):
            self.enterContext(open_store(self.path, create=True))


class History(WithFile):
    def read(self, *entries: Json) -> PayoutHistory:
        usual = {"txid": "payout", "category": "send", "amount": 0, "confirmations": 1, "time": 0}
        rpc = FixedAnswers(
            listsinceblock={"transactions": [usual | entry for entry in entries]},
            gettransaction={"hex": ""},
            decoderawtransaction=MARKED,
            getrawmempool=[],
            gettxout=None,
        )
        with open_store(self.path, create=False) as store:
            return PayoutHistory(WalletReader(rpc), store)

    def test_mark_counts_only_if_the_wallet_has_spent_coins(self) -> None:
        for category, counts in [("send", True), ("coinjoin", True), ("receive", False), ("generate", False)]:
            self.assertEqual("payout" in self.read({"category": category}).attempts, counts)

    def test_only_a_deep_conflict_ends_an_attempt(self) -> None:
        for own, of_parent, expected in [(0, 9, False), (-5, 9, False), (-6, 9, True), (0, -6, True)]:
            parent = {"txid": "parent", "category": "receive", "confirmations": of_parent}
            history = self.read({"confirmations": own, "abandoned": True}, parent)
            self.assertEqual(history.has_failed(history.attempts["payout"]), expected)

    def test_node_that_is_behind_and_wallet_that_rescans_are_refused(self) -> None:
        def check(chain: Json, wallet: Json) -> None:
            chain = {"blocks": 9, "headers": 9} | chain
            require_in_sync(FixedAnswers(getblockchaininfo=chain, getwalletinfo=wallet))

        check({}, {"scanning": False})
        self.assertRaisesRegex(Failure, "not in sync", check, {"initialblockdownload": True}, {})
        self.assertRaisesRegex(Failure, "not in sync", check, {"headers": 11}, {})
        self.assertRaisesRegex(Failure, "rescanning", check, {}, {"scanning": {"progress": 0}})


class Funding(unittest.TestCase):
    def test_oldest_and_required_coins_are_spent_although_another_would_do(self) -> None:
        free = {("old", 0): Decimal(1), ("other", 0): Decimal(2), ("shared", 0): Decimal(1), ("big", 0): Decimal(9)}
        self.assertEqual(choose_coins(free, {("shared", 0)}, Decimal(5)), {("old", 0), ("shared", 0), ("big", 0)})

    def test_wallet_that_has_missed_a_spending_signs_nothing(self) -> None:
        with self.assertRaisesRegex(Failure, "rescan"):
            fund_part(FixedAnswers(gettxout=None), Part(MARK, []), {("parent", 0): Decimal(1)}, set(), {})

    def test_transaction_that_has_lost_its_mark_is_not_signed(self) -> None:
        rpc = FixedAnswers(
            gettxout={"value": 1},
            createrawtransaction="",
            fundrawtransaction={"hex": ""},
            decoderawtransaction=MARKED | {"vout": []},
        )
        with self.assertRaisesRegex(Failure, "has changed"):
            fund_part(rpc, Part(MARK, []), {("parent", 0): Decimal(1)}, set(), {})
