"""What `pay` and `books` do and say, on both families of coins in memory."""

import unittest
from dataclasses import replace
from decimal import Decimal
from io import StringIO
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.fees import Fees
from hypernode_wallet.payouts.history import Progress, Transfer
from hypernode_wallet.payouts.payer import Sent
from hypernode_wallet.payouts.payout import PayoutFile, Period
from hypernode_wallet.treasury.books import books, read_books
from hypernode_wallet.treasury.pay import Order, pay
from model import events
from model.bismuth import Bismuth
from model.bitcoin import USUAL_RATE, Bitcoin
from model.bitcoin_node import Node
from model.judge import pay_all
from model.world import NETWORK_ID, World


class WithFiles(unittest.TestCase):
    family = Bitcoin

    def setUp(self):
        self.world = self.enterContext(World(self.family))
        self.coin = self.world.coin
        self.world.pass_rounds(8)

    def write(self, first, last, rate=10):
        return self.world.write_file(Period(NETWORK_ID, first, last), Decimal(rate))

    def pay(self, file, *, may_send=True, fees=None, at_least=Decimal(0), **choices):
        """`self.said` gets what the command has logged."""
        self.coin.follow()
        options = self.world.payer_options(fees=fees or Fees(), at_least=at_least)
        with patch("sys.stderr", StringIO()) as stderr:
            try:
                return pay(Order(options, file, may_send, **choices))
            finally:
                self.said = stderr.getvalue()

    def pay_for_good(self, first, last):
        self.pay(self.write(first, last), is_not_paid_before=not self.world.payments)
        self.world.make_final()


class PayOnBothCoins(WithFiles):
    def test_preview_has_each_payment_and_signs_nothing(self):
        shown = self.pay(self.write(0, 3), may_send=False, at_least=Decimal(5))
        self.assertEqual(list(shown.values()), [f"{it}.00000000" for it in (5, 5, 8, 12, 12)])
        self.assertEqual(self.world.payments, {})
        self.assertIn("To pay 42 coins, add --send", self.said)
        self.assertFalse((self.world.folder / "home").exists())

    def test_preview_says_why_sending_would_fail(self):
        self.pay(file := self.write(0, 3), may_send=False, fees=Fees(limit=Decimal("0.0005")))
        self.assertRegex(self.said, "--send would fail: .*--max-fee")
        events.wallet_emptied(self.world)
        self.pay(file, may_send=False)
        self.assertIn("--send would fail: Insufficient funds", self.said)

    def test_result_has_the_total_the_fee_and_each_transaction(self):
        result = self.pay(self.write(0, 3), is_not_paid_before=True)
        txids, fee = list(self.world.payments), "0.05095000" if self.coin.key_file else "0.00075000"
        self.assertEqual(result, {"transaction": txids[0], "total": "40.00000000", "fee": fee, "transactions": txids})
        self.assertIn(f"hypernode rewards --announce {self.world.folder}/payout-{NETWORK_ID}-0-3.json", self.said)
        self.assertIn(f"--transaction {txids[0]}", self.said)

    def test_paid_rounds_are_refused_with_any_bounds(self):
        self.pay_for_good(0, 3)
        paid = "rounds 0 to 3 are paid already, in transaction [0-9a-f]+"
        self.assertRaisesRegex(Failure, f"{paid}$", self.pay, self.write(0, 3, rate=20))
        self.assertRaisesRegex(Failure, f"{paid}; write a file for other rounds", self.pay, self.write(3, 5))

    def test_timer_is_promised_to_report_only_the_rounds_of_its_plan(self):
        self.world.plan = replace(self.world.plan, first_round=6)
        self.world.run_timer()
        self.pay(self.write(0, 5), is_not_paid_before=True)
        self.assertIn("hypernode rewards --announce", self.said)

        self.world.make_final()
        self.pay(self.write(6, 7))
        self.assertIn("the timer tells the holders", self.said)
        pay_all(self.world)
        self.assertEqual([it.period.first for it, _ in self.world.node.reports], [6])

    def test_rounds_that_are_left_out_get_a_warning(self):
        self.pay_for_good(0, 1)
        self.pay(self.write(2, 3), may_send=False)
        self.assertNotIn("no payout for", self.said)
        self.pay(self.write(3, 5), may_send=False)
        self.assertIn("has sent no payout for rounds 2 to 2", self.said)

    def test_file_that_differs_from_the_published_one_is_paid_only_when_asked(self):
        (file := self.write(0, 3)).beside(".json").write_text('{"rewards": []}')
        self.assertRaisesRegex(Failure, "differs from .*--edited", self.pay, file)
        self.assertEqual(len(self.pay(file, may_send=False, is_edited=True)), 5)

    def test_file_without_amounts_is_refused(self):
        (file := self.write(0, 3)).path.write_text(f"{self.coin.payees[0]},0\n")
        self.assertRaisesRegex(Failure, "pays nobody", self.pay, file)

    def test_file_that_is_marked_as_paid_is_refused(self):
        (file := self.write(0, 3)).beside(".paid-by-hand").touch()
        self.assertRaisesRegex(Failure, "paid already, by hand; if not, delete .*0-3.paid-by-hand", self.pay, file)
        other = self.write(4, 5)
        json_file = PayoutFile(other.beside(".json"), other.period)
        self.assertRaisesRegex(Failure, "give the .csv file, .*4-5.csv", self.pay, json_file)

    def test_payment_without_a_mark_needs_a_word_once(self):
        self.coin.pay_unmarked(self.world.split(Decimal(40)))
        self.assertRaisesRegex(Failure, "names no rounds; .*--not-paid-before", self.pay, self.write(0, 3))
        self.pay_for_good(0, 3)
        self.pay(self.write(4, 7))
        self.assertEqual(len({it.period for it in self.world.payments.values()}), 2)

    def test_rounds_that_the_timer_has_closed_are_refused_until_that_is_taken_back(self):
        events.wallet_emptied(self.world)
        self.world.run_timer()
        self.world.answer(paid=(0, 3))
        self.coin.add_coins(Decimal(100))

        refusal = "rounds 0 to 3 are paid already, by hand; if rounds 2 to 3 are not"
        self.assertRaisesRegex(Failure, refusal, self.pay, self.write(2, 3))
        self.pay_for_good(2, 3)
        self.assertEqual(self.world.read_notes().paid_by_hand, [Period(NETWORK_ID, 0, 1)])


class PayOnBismuth(PayOnBothCoins):
    family = Bismuth

    def test_new_machine_needs_a_word_that_the_ledger_does_not_contradict(self):
        self.assertRaisesRegex(Failure, "26 hours.*add --not-paid-before", self.pay, self.write(0, 1))
        self.pay_for_good(0, 1)
        self.world.lose_server()
        self.assertRaisesRegex(Failure, "are void$", self.pay, self.write(2, 3), is_not_paid_before=True)

    def test_progress_is_shown_while_blocks_make_room(self):
        self.pay(self.write(0, 3), is_not_paid_before=True)
        self.assertIn("3 of 5 payments are sent", self.said)

    def test_command_ends_if_no_block_makes_room(self):
        began = self.world.now
        with patch.object(Bismuth, "mine"):
            self.assertRaisesRegex(Failure, "2 are left", self.pay, self.write(0, 3), is_not_paid_before=True)
        self.assertEqual(self.world.now - began, 660)


class PayOnBitcoin(WithFiles):
    def setUp(self):
        super().setUp()
        self.coin.keep_one_coin()

    def test_payout_that_waits_gets_a_higher_fee_only_when_asked(self):
        self.coin.change_fees(5)
        first = self.pay(file := self.write(0, 3))["transaction"]
        self.assertRaisesRegex(Failure, f"{first}, which waits for a block; .* --raise-fee", self.pay, file)

        fees = Fees(may_raise=True)
        self.assertRaisesRegex(Failure, "add --send", self.pay, file, may_send=False, fees=fees)
        self.assertRaisesRegex(Failure, "pays that much", self.pay, file, fees=replace(fees, rate=USUAL_RATE / 2))
        result = self.pay(file, fees=replace(fees, rate=5 * USUAL_RATE))
        self.assertEqual(result, {"transaction": first, "raised_by": self.coin.mempool[-1].txid})

        self.world.pass_minutes(1)
        self.assertEqual(len(self.world.list_mined()), 2)

    def test_part_that_holds_up_the_next_gets_a_higher_fee(self):
        self.enterContext(patch("model.bitcoin_node.CHAIN_BYTES_MAX", 500))
        self.assertRaisesRegex(Failure, "again after the next block", self.pay, file := self.write(0, 3))
        self.assertEqual(self.pay(file, fees=Fees(may_raise=True)), {"raised_by": self.coin.mempool[-1].txid})

    def test_payout_that_another_wallet_finishes_meanwhile_is_paid_already(self):
        file = self.write(0, 3)

        def finish(_payer, account, _notes):
            return Sent(), replace(account, owed={}, gifts=[Transfer("theirs", file.period, {}, Progress.FINAL, False)])

        with patch("hypernode_wallet.treasury.pay.send_owed", finish):
            self.assertRaisesRegex(Failure, "paid already, in transaction theirs$", self.pay, file)

    def test_small_coins_that_are_not_needed_hold_nothing_up(self):
        self.coin.mine_rewards(16, Decimal(4))
        self.assertEqual(self.pay(self.write(0, 3))["total"], "40.00000000")

    def test_small_coins_are_merged_first(self):
        events.wallet_emptied(self.world)
        self.coin.mine_rewards(16, Decimal(4))
        self.pay(file := self.write(0, 3), may_send=False)
        self.assertRegex(self.said, "The fee is 0.002375 coins.*\n.*add --send")

        self.assertRaisesRegex(Failure, "being merged; run the same command again", self.pay, file)
        self.world.pass_minutes(1)
        self.pay(file, fees=Fees(limit=Decimal("0.004")))

    def test_dropped_payout_is_signed_anew_only_when_asked(self):
        self.coin.add_coins(Decimal(100))
        first = self.pay(file := self.write(0, 3))["transaction"]
        self.coin.evict(is_too_cheap=True)
        self.assertRaisesRegex(Failure, f"--raise-fee, .*abandontransaction {first}", self.pay, file)
        self.assertRaisesRegex(Failure, f"pay payout-{NETWORK_ID}-0-3.csv first", self.pay, self.write(0, 5))

        self.pay(self.write(4, 5), may_send=False)
        self.assertIn("has not finished paying rounds 0 to 3", self.said)
        self.assertNotEqual(self.pay(file, fees=Fees(may_raise=True))["transaction"], first)

    def test_stored_payout_is_not_sent_again_with_other_amounts(self):
        self.coin.refusal = "dust"
        self.assertRaisesRegex(Failure, "--at-least", self.pay, self.write(0, 3))
        self.coin.refusal = None
        self.assertEqual(self.pay(self.write(0, 3, rate=20))["total"], "80.00000000")
        self.assertEqual(sum(sum(it.amounts.values()) for it in self.coin.mempool), 80)

    def test_payee_without_an_address_is_left_out_only_when_asked(self):
        with self.coin.ledger.db as db:
            db.execute("UPDATE reward_scripts SET script = '00' WHERE reward_address = ?", [self.coin.payees[0]])
        self.assertRaisesRegex(Failure, f"{self.coin.payees[0]}.*--skip-unpayable", self.pay, file := self.write(0, 3))
        self.assertEqual(self.pay(file, may_skip_unpayable=True)["total"], "36.00000000")

    def test_ledger_that_lacks_most_payees_is_refused(self):
        with self.coin.ledger.db as db:
            db.execute("DELETE FROM reward_scripts WHERE reward_address IN (?, ?, ?)", self.coin.payees[:3])
        file, cause = self.write(0, 3), f"no reward address {self.coin.payees[0]}; use that"
        self.assertRaisesRegex(Failure, cause, self.pay, file, may_skip_unpayable=True)

    def test_dust_is_rounded_up_with_a_warning(self):
        self.assertEqual(self.pay(self.write(0, 3, rate="0.0002"))["total"], "0.00084000")
        self.assertIn("as with --at-least 0.0001", self.said)


class BooksOnBitcoin(WithFiles):
    def read(self):
        self.coin.follow()
        entries = read_books(self.world.payer_options(), self.world.folder)
        return [(it.period.first, it.state, len(it.transactions) > 0) for it in entries]

    def test_each_payout_has_its_state_and_a_gap_is_unknown(self):
        self.pay_for_good(0, 1)
        self.pay(self.write(2, 3))
        self.write(5, 5)
        books(self.world.payer_options(), self.world.folder, self.write(6, 7).path, as_json=True)

        expected = [(0, "mined", True), (2, "sent", True), (4, "unknown", False), (5, "owed", False)]
        self.assertEqual(self.read(), [*expected, (6, "paid by hand", False)])

    def test_old_payout_that_is_open_is_unknown_once_many_payments_have_followed(self):
        self.write(0, 1)
        self.pay_for_good(2, 3)
        self.assertEqual(self.read(), [(0, "owed", False), (2, "mined", True)])
        with patch("hypernode_wallet.treasury.books.LATER_PAYMENTS_MAX", 4):
            self.assertEqual(self.read(), [(0, "unknown", False), (2, "mined", True)])

    def test_wallet_is_not_asked_for_its_history_of_settled_payouts(self):
        self.pay_for_good(0, 1)
        self.pay_for_good(2, 3)
        self.world.lose_server()
        self.write(2, 3, rate=20)
        with patch.object(Node, "listsinceblock", None), patch.object(Bismuth, "mempool", None):
            self.assertEqual(self.read(), [(0, "mined", True), (2, "mined", True)])


class BooksOnBismuth(BooksOnBitcoin):
    family = Bismuth
