"""What is owed, when the timer must ask, and what an answer covers. Each case is a history written out by hand."""

import tempfile
import unittest
from dataclasses import replace
from decimal import Decimal
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.payouts.history import History, Progress, Transfer
from hypernode_wallet.payouts.notes import OWN_PAYOUT, Answer, Beginning, Notes, Question, Receipt
from hypernode_wallet.payouts.owed import Bill, Doubt, assess, is_paid_again, paid_in_all
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.payouts.questions import Reply, add_question, answer, apply_answer, describe_question
from hypernode_wallet.payouts.store import open_store

ID = "0123abcd"
PARTS = {"a": Decimal(10), "b": Decimal(20), "c": Decimal(30), "d": Decimal(40)}


def rounds(first, last):
    return Period(ID, first, last)


BILL = Bill(rounds(10, 19), PARTS, least=Decimal(1), began_at=1000)


def ours(txid, period, amounts=None, progress=Progress.FINAL, **more):
    return Transfer(txid, period, {to: Decimal(it) for to, it in (amounts or PARTS).items()}, progress, True, **more)


def theirs(*facts, **more):
    return replace(ours(*facts, **more), is_ours=False)


def account_of(*transfers, bill=BILL, notes=None, **more):
    return assess(bill, History(list(transfers), 100, **more), notes or Notes(ID))


class Owed(unittest.TestCase):
    def test_own_payment_settles_a_payee_and_a_final_gift_is_taken_off(self):
        account = account_of(
            ours("own", BILL.period, {"a": 1}),
            theirs("part", rounds(15, 24), {"b": 8}),
            theirs("whole", BILL.period, {"c": 30}),
            theirs("unmined", BILL.period, {"d": 40, "b": 1}, Progress.MINED),
        )
        self.assertEqual((account.owed, account.waiting), ({"b": 16}, ["d"]))
        self.assertEqual(paid_in_all(account), 76)

    def test_attempt_is_repeated_only_as_a_whole_and_with_its_own_bounds(self):
        attempts = [
            ours("other bounds", rounds(10, 12), {"a": 3}, Progress.SIGNED),
            ours("older", BILL.period, {"a": 10, "change": 5}, Progress.SIGNED),
            ours("abandoned", BILL.period, {"a": 10}, Progress.SIGNED, is_abandoned=True),
            ours("partly paid", BILL.period, {"a": 10, "b": 20}, Progress.SIGNED),
            ours("newer", BILL.period, {"a": 10}, Progress.SIGNED),
        ]
        first, rest = account_of(ours("paid", BILL.period, {"b": 20}), *attempts).list_batches()
        self.assertEqual((first.owed, first.rivals), ({"a": 10}, attempts))
        self.assertEqual([it.txid for it in first.repeatable], ["newer", "older"])
        self.assertEqual((list(rest.owed), rest.rivals, rest.repeatable), (["c", "d"], [], []))

    def test_second_payout_is_one_of_half_the_size_to_most_payees(self):
        def is_twice(first_share, second_share, payees="abc"):
            first, second = ({it: PARTS[it] * Decimal(share) for it in payees} for share in (first_share, second_share))
            return is_paid_again(account_of(ours("own", BILL.period, first), theirs("other", BILL.period, second)))

        self.assertTrue(is_twice("1.01", "0.5"))
        self.assertFalse(is_twice("1", "0.5") or is_twice("2", "0.49") or is_twice("1", "1", payees="ab"))


class Doubts(unittest.TestCase):
    def list_evidence(self, *transfers, **more):
        return [name for it in account_of(*transfers, **more).doubts for name in it.evidence]

    def test_payment_without_a_mark_is_suspect_unless_it_is_older_than_the_period_and_our_last_payout(self):
        earlier = ours("earlier", rounds(0, 9), height=50)
        for height, time, is_suspect in (49, 999, False), (50, 999, True), (49, 1000, True), (None, 0, True):
            evidence = self.list_evidence(earlier, ours("bare", None, {"a": 1}, height=height, time=time))
            self.assertEqual(evidence, ["bare"] * is_suspect)
        self.assertEqual(self.list_evidence(ours("bare", None, {"stranger": 1}), theirs("other", None)), [])

    def test_by_hand_only_the_same_amount_is_suspect(self):
        earlier, bill = ours("earlier", rounds(0, 9), height=1), replace(BILL, is_by_hand=True)
        for coins, height, is_suspect in (10, 1, True), (11, 1, False), (10, 0, False):
            evidence = self.list_evidence(earlier, ours("bare", None, {"a": coins}, height=height), bill=bill)
            self.assertEqual(evidence, ["bare"] * is_suspect)

    def test_reason_names_the_first_suspect_that_is_not_answered(self):
        notes, bare = Notes(ID, answers=[Answer(10, ["first"], 19)]), [ours(it, None) for it in ("first", "2nd", "3rd")]
        reason = "transaction 2nd of this wallet has paid a member, and names no rounds"
        self.assertEqual(account_of(*bare, notes=notes).doubts, [Doubt(reason, ["2nd", "3rd"])])

        for outside in Answer(11, ["first"]), Answer(0, ["first"], 18):
            self.assertEqual(self.list_evidence(bare[0], notes=Notes(ID, answers=[outside])), ["first"])

    def test_attempt_that_only_another_wallet_can_trace_is_a_doubt(self):
        lost = [ours(it, rounds(19, 25), progress=Progress.UNTRACEABLE) for it in ("first", "second")]
        [doubt] = account_of(*lost, replace(lost[0], txid="later", period=rounds(20, 25))).doubts
        self.assertEqual(doubt.evidence, ["first", "second"])
        self.assertIn("has signed transaction first", doubt.reason)

    def test_pruned_blocks_matter_only_after_our_last_payout(self):
        unseen = range(1, 3), range(20, 30)
        [doubt] = account_of(unseen_blocks=unseen).doubts
        self.assertEqual(doubt.evidence, ["blocks 1 to 2", "blocks 20 to 29"])
        self.assertIn("blocks 1 to 2 are pruned", doubt.reason)

        for first, height, count in (10, 29, 1), (10, 30, 0), (11, 30, 2):
            paid = ours("paid", rounds(first, 19), {"a": 10}, height=height)
            self.assertEqual(len(self.list_evidence(paid, unseen_blocks=unseen)), count)

    def test_smaller_payout_of_another_wallet_is_a_doubt_only_before_our_first(self):
        gifts = theirs("first", rounds(5, 19), {"a": 1, "b": 1}), theirs("second", BILL.period, {"c": 1})
        [doubt] = account_of(*gifts, ours("later", rounds(20, 29))).doubts
        self.assertEqual(doubt.evidence, ["first", "second"])
        self.assertIn("first of another wallet has paid for rounds 5 to 19", doubt.reason)

        self.assertEqual(self.list_evidence(gifts[0]), [])
        self.assertEqual(self.list_evidence(*gifts, ours("own", BILL.period, {"d": 40})), [])

    def test_rounds_before_the_timers_beginning_are_a_doubt_up_to_our_next_payout(self):
        later = ours("later", rounds(30, 39)), ours("signed", rounds(20, 29), progress=Progress.SIGNED)
        notes = Notes(ID, beginning=Beginning(20, 0))
        self.assertEqual(self.list_evidence(*later, notes=notes), ["the rounds before 30"])
        self.assertEqual(self.list_evidence(notes=notes), ["the rounds before our payouts"])
        self.assertIn("left open", account_of(notes=notes).doubts[0].reason)

        self.assertEqual(self.list_evidence(notes=Notes(ID, beginning=Beginning(19, 0))), [])
        self.assertEqual(self.list_evidence(notes=notes, bill=replace(BILL, is_by_hand=True)), [])

    def test_undone_payout_is_one_doubt_unless_all_of_it_can_still_be_mined(self):
        notes = Notes(ID, beginning=Beginning(20, 0), undone=[Receipt(BILL.period, None, 5, "hash", 0)])
        whole, part = (ours("signed", BILL.period, it, Progress.SIGNED) for it in (PARTS, {"a": 10}))
        self.assertEqual(self.list_evidence(whole, notes=notes), [])
        self.assertEqual(self.list_evidence(part, notes=notes), ["the payout of rounds 10 to 19 in block hash"])


class Answers(unittest.TestCase):
    def setUp(self):
        questions = [Question(rounds(first, first + 9), "why", [f"doubt {first}"]) for first in (0, 20, 40)]
        self.notes = Notes(ID, questions=questions, sealed_round=60, beginning=Beginning(0, 0))

    def list_open(self):
        return [(it.period.first, it.period.last) for it in self.notes.questions]

    def test_neighbours_with_one_reason_make_one_question(self):
        questions, new = self.notes.questions, Question(rounds(50, 59), "why", ["doubt 40", "new"])
        joined = Question(rounds(40, 59), "why", ["doubt 40", "new"])
        self.assertEqual(add_question(questions, new), [*questions[:2], joined])
        for apart in replace(new, reason="other"), replace(new, period=rounds(51, 59)):
            self.assertEqual(add_question(questions, apart), [*questions, apart])

    def test_question_names_the_commands_that_settle_it(self):
        question = self.notes.questions[1]
        self.assertRegex(describe_question(question), "^rounds 20 to 29 .* why. .*--paid FROM-TO.*--not-paid-from 20`$")
        self.assertRegex(describe_question(replace(question, evidence=[])), "why. .*by hand .*answer --paid 20-29`$")

    def test_not_paid_settles_one_question_from_that_round_up_to_the_next(self):
        self.assertIn("from round 29 on", apply_answer(self.notes, Reply(not_paid_from=29)))
        self.assertEqual(self.notes.answers, [Answer(29, ["doubt 20"], 39)])
        self.assertEqual(self.list_open(), [(0, 9), (20, 28), (40, 49)])

        apply_answer(self.notes, Reply(not_paid_from=40))
        self.assertEqual((self.notes.answers[1], self.list_open()), (Answer(40, ["doubt 40"]), [(0, 9), (20, 28)]))
        self.assertRaisesRegex(Failure, "about round 29 .*--take-back", apply_answer, self.notes, Reply(None, 29))

    def test_paid_closes_rounds_and_explains_the_last_doubt_if_it_has_its_end(self):
        self.assertIn("rounds 5 to 48. If that is wrong, undo it", apply_answer(self.notes, Reply(paid=(5, 48))))
        apply_answer(self.notes, Reply(paid=(50, 60)))
        asked = [Answer(first, [OWN_PAYOUT], first + 9) for first in (0, 20, 40)]
        self.assertEqual((self.list_open(), self.notes.answers), ([(0, 4), (49, 49)], asked))

        apply_answer(self.notes, Reply(paid=(49, 49)))
        self.assertEqual(self.notes.answers, [*asked, Answer(49, [OWN_PAYOUT], 49), Answer(50, ["doubt 40"])])
        self.assertRaisesRegex(Failure, "round 61 was not over", apply_answer, self.notes, Reply(paid=(0, 61)))

    def test_only_what_was_called_paid_can_be_taken_back(self):
        self.assertRaisesRegex(Failure, "any of rounds 1 to 2", apply_answer, self.notes, Reply(take_back=(1, 2)))
        apply_answer(self.notes, Reply(paid=(0, 9)))
        self.assertIn("rounds 1 to 2 again", apply_answer(self.notes, Reply(take_back=(1, 2))))
        self.assertEqual(self.notes.paid_by_hand, [rounds(0, 0), rounds(3, 9)])

    def test_command_needs_a_store_that_the_timer_has_used_and_writes_it_only_to_answer(self):
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "signed.db")
        self.enterContext(patch("sys.stderr"))
        self.assertRaisesRegex(Failure, "has not run", answer, Reply(paid=(0, 9)), path)
        self.assertFalse(path.exists())

        with open_store(path, create=True) as store:
            for notes in replace(self.notes, network_id="rehearsal", questions=[]), self.notes, Notes("by hand"):
                store.write_notes(notes)
        with patch("os.access", return_value=False):
            self.assertRaisesRegex(Failure, "add sudo", answer, Reply(paid=(0, 9)), path)
            self.assertEqual(answer(Reply(), path), {})

        answer(Reply(paid=(0, 29)), path)
        self.assertEqual(answer(Reply(), path, as_json=True), {"questions": [{"from": 40, "to": 49}]})
