"""Payouts that the timer had closed, and that a deep reorganisation takes out of the chain."""

import json
import unittest
from dataclasses import replace

from hypernode_wallet.base.common import Failure
from hypernode_wallet.payouts.notes import RECEIPTS_MAX, Notes, Receipt
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.treasury.books import read_books
from model import events
from model.bismuth import Bismuth
from model.bitcoin import Bitcoin
from model.judge import check_never, pay_all
from model.released import load_newest
from model.world import NETWORK_ID, World

SECOND = Period(NETWORK_ID, 4, 7)


class OnBitcoin(unittest.TestCase):
    family = Bitcoin

    def setUp(self):
        self.world = self.enterContext(World(self.family))
        self.node = self.world.node
        self.addCleanup(check_never, self.world)
        for _ in range(2):
            self.world.pass_rounds(4)
            pay_all(self.world)

    def list_states(self):
        return [it.state for it in read_books(self.world.timer_options().payer, self.world.state / "payouts")]

    def forget_receipts(self):
        """Release 0.7.0 writes the notes without them."""
        file = self.world.state / "signed.db.notes"
        notes = json.loads(file.read_text())
        del notes[NETWORK_ID]["receipts"]
        file.write_text(json.dumps(notes))

    def test_payout_is_sent_again_as_it_was_signed_and_its_report_stands(self):
        signed = dict(self.world.payments)
        events.deep_reorganisation(self.world)
        self.assertEqual(self.list_states(), ["mined", "owed"])

        events.amount_raised(self.world)
        self.assertEqual(self.world.run_timer()["state"], "sent")
        self.assertEqual(pay_all(self.world), 8)
        self.assertEqual((self.world.payments, self.node.withdrawn), (signed, []))
        self.assertEqual(self.list_states(), ["mined", "mined"])

    def test_payout_with_a_conflict_is_withdrawn_and_paid_with_its_old_amount_after_an_answer(self):
        events.deep_reorganisation_with_conflict(self.world)
        events.amount_raised(self.world)
        for _ in range(2):
            self.assertRegex(str(self.world.run_timer()), "rounds 4 to 7 .* reorganisation .* --not-paid-from 4")
        self.assertEqual((self.node.withdrawn, self.list_states()), ([SECOND], ["mined", "unknown"]))

        self.world.answer(not_paid_from=4)
        self.world.pass_minutes(1)
        self.assertEqual(pay_all(self.world), 8)
        (old, _), (new, amount) = self.node.reports[1:]
        self.assertEqual((new.period, amount, new.exceptions), (SECOND, 40, []))
        self.assertTrue(new.mined_at > old.mined_at and new.transactions != old.transactions)
        self.assertEqual(self.world.read_notes().undone, [])

    def test_payout_that_is_undone_twice_is_asked_about_twice(self):
        for _ in range(2):
            events.deep_reorganisation_with_conflict(self.world)
            self.assertIsInstance(self.world.run_timer(), Failure)
            pay_all(self.world)
        self.assertEqual(self.node.withdrawn, [SECOND] * 2)

    def test_undone_payout_is_paid_although_the_plan_now_begins_after_it(self):
        self.world.plan = replace(self.world.plan, first_round=8)
        events.deep_reorganisation_with_conflict(self.world)
        pay_all(self.world)
        self.assertEqual(self.world.list_mined()[-1].period, SECOND)

    def test_undone_payout_can_be_made_by_hand(self):
        events.deep_reorganisation_with_conflict(self.world)
        self.world.pay_with_tool(SECOND, self.world.work_out_rate(SECOND))
        self.assertEqual(self.world.list_unmined()[-1].period, SECOND)

    def check_nothing_is_sent_until_an_answer(self, first):
        signed, mined = dict(self.world.payments), self.world.list_mined()
        for _ in range(2):
            self.assertRegex(str(self.world.run_timer()), f"were called paid, but .* --not-paid-from {first}")
        self.world.pass_minutes(1)
        self.assertEqual((self.world.payments, self.world.list_mined()), (signed, mined))

    def call_unfinished_payout_paid(self):
        self.world.pass_rounds(4)
        self.world.run_timer()
        self.world.pass_minutes(1)
        self.world.run_timer()
        self.world.answer(paid=(8, 11))

    def test_undone_payout_is_asked_about_although_its_rounds_were_called_paid(self):
        self.world.answer(paid=(0, 7))
        events.deep_reorganisation(self.world)
        self.check_nothing_is_sent_until_an_answer(4)
        self.world.answer(not_paid_from=4)
        self.assertEqual(self.world.run_timer()["state"], "sent")

    def test_payout_that_is_called_paid_and_lost_before_it_is_closed_is_asked_about_once(self):
        self.call_unfinished_payout_paid()
        events.deep_reorganisation_with_conflict(self.world)
        self.check_nothing_is_sent_until_an_answer(8)
        self.world.answer(paid=(8, 11))
        self.assertEqual((self.world.run_timer(), self.node.withdrawn), ({"next_round": 12}, []))

    def test_payout_that_is_called_paid_and_stays_raises_no_question(self):
        self.call_unfinished_payout_paid()
        self.assertEqual(self.world.run_timer(), {"next_round": 12})

    def test_chain_that_is_only_shorter_reopens_nothing(self):
        notes = self.world.read_notes()
        notes.receipts[-1] = replace(notes.receipts[-1], height=10**6)
        (self.world.state / "signed.db.notes").write_text(json.dumps({NETWORK_ID: notes.to_json()}))
        self.world.run_timer()
        self.assertEqual(self.world.read_notes(), notes)

    def test_released_timer_reads_the_notes_and_sees_an_undone_payout_as_open(self):
        events.deep_reorganisation(self.world)
        self.world.run_timer()
        with load_newest("payout_store").open_store(self.world.state / "signed.db", create=False) as store:
            self.assertEqual([(it.first, it.last) for it in store.read_notes(NETWORK_ID).settled], [(0, 3)])

    def test_payouts_that_were_closed_without_a_receipt_get_one(self):
        notes = self.world.read_notes()
        self.forget_receipts()
        self.world.run_timer()
        self.assertEqual((self.world.read_notes(), len(self.node.reports)), (notes, 2))

    def test_payout_that_was_undone_without_a_receipt_is_found(self):
        events.deep_reorganisation_with_conflict(self.world)
        self.forget_receipts()
        events.amount_raised(self.world)
        pay_all(self.world)
        self.assertEqual([amount for _, amount in self.node.reports], [40] * 3)

    def test_payout_that_is_mined_again_is_closed_although_its_figures_are_gone(self):
        events.deep_reorganisation(self.world)
        self.node.skipped.add(5)
        self.assertIn("lacks their figures", str(self.world.run_timer()))

        self.world.coin.mine_dropped()
        self.world.make_final()
        self.assertEqual(self.world.run_timer(), {"next_round": 8})

    def test_payout_that_was_never_closed_is_asked_about_once_its_figures_are_gone(self):
        self.world.pass_rounds(4)
        self.world.run_timer()
        self.world.make_final()
        self.node.skipped.add(9)
        self.assertIn("lacks their figures", str(self.world.run_timer()))


class OnBismuth(OnBitcoin):
    family = Bismuth


class Receipts(unittest.TestCase):
    def test_only_the_newest_are_kept(self):
        notes = Notes(NETWORK_ID)
        for height in range(RECEIPTS_MAX + 2):
            notes.keep_receipt(Receipt(SECOND, None, height, "", 0))
        self.assertEqual([it.height for it in notes.receipts], list(range(2, RECEIPTS_MAX + 2)))
