"""What a plan gives for which rounds, and how the holders and the maintainer are told of it."""

import unittest
from dataclasses import replace
from decimal import Decimal

from hypernode_wallet.payouts.announced import Announced, describe_plan
from hypernode_wallet.payouts.history import History, Progress, Transfer
from hypernode_wallet.payouts.notes import Notes, Receipt
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.payouts.plan import Basis, Change, Plan, Price, choose_stretch, list_closed
from hypernode_wallet.payouts.plan_text import describe_differences, describe_prices
from samples import NEW_FORM

ID = "0123abcd"
SHARE = Price(Decimal(90), Basis.BLOCK_SHARE)
PLAN = Plan(10, 8, Price(Decimal(80)), (Change(20, Price(Decimal(40))), Change(30, SHARE)))


def rounds(first, last):
    return Period(ID, first, last)


def income_of(period):
    return Decimal(period.first) / 10 * period.length


class Amounts(unittest.TestCase):
    def test_period_across_a_date_is_paid_in_proportion(self):
        for first, last, expected in [(10, 17, 80), (12, 19, 80), (13, 20, 75), (18, 25, 50), (20, 27, 40)]:
            self.assertEqual(PLAN.amount_for(rounds(first, last), 8, income_of), expected)

    def test_share_is_of_the_rewards_in_its_own_rounds(self):
        self.assertEqual(PLAN.amount_for(rounds(26, 33), 8, income_of), 20 + Decimal("10.8"))
        self.assertEqual(PLAN.amount_for(rounds(34, 41), 8, lambda _: Decimal(0)), 0)

    def test_rounds_without_blocks_fall_on_both_sides_of_a_date(self):
        plan = Plan(0, 8, Price(Decimal(4), Basis.ROUND), (Change(6, Price(Decimal(2), Basis.ROUND)),))
        self.assertEqual(plan.amount_for(rounds(0, 7), 4, income_of), 14)

    def test_amount_is_rounded_down_but_not_to_nothing(self):
        plan = Plan(0, 3, Price(Decimal(1)))
        self.assertEqual(plan.amount_for(rounds(0, 1), 2, income_of), Decimal("0.66666666"))
        self.assertEqual(replace(plan, price=Price(Decimal("1e-8"))).amount_for(rounds(0, 0), 1, None), Decimal("1e-8"))
        self.assertEqual(plan.amount_for(rounds(0, 2), 0, income_of), 0)

    def test_whole_period_has_a_fixed_amount_unless_it_shares_rewards(self):
        self.assertEqual([PLAN.fixed_amount_at(it) for it in (19, 20, 30)], [80, 40, 0])
        self.assertEqual(Plan(0, 8, Price(Decimal(3), Basis.ROUND)).fixed_amount_at(0), 24)

    def test_quarter_of_the_rounds_must_have_blocks_unless_each_is_paid_by_itself(self):
        self.assertEqual([PLAN.has_enough_blocks(rounds(0, 19), it) for it in (4, 5)], [False, True])
        plan = Plan(0, 8, Price(Decimal(3), Basis.ROUND))
        self.assertEqual([plan.has_enough_blocks(rounds(0, 19), it) for it in (0, 1)], [False, True])


class Bounds(unittest.TestCase):
    def choose(self, notes, *transfers, start=0):
        stretch = choose_stretch(start, PLAN, History(list(transfers), 0), notes, list_closed(PLAN, notes))
        return stretch.period.first, stretch.period.last, stretch.limit

    def transfer(self, first, last, progress):
        return Transfer(f"{first} {last}", rounds(first, last), {}, progress, is_ours=True)

    def test_first_period_begins_with_the_plan_and_ends_before_closed_rounds(self):
        self.assertEqual(self.choose(Notes(ID)), (10, 17, None))
        self.assertEqual(self.choose(Notes(ID, settled=[rounds(14, 15), rounds(30, 31)])), (10, 13, 13))
        self.assertEqual(self.choose(Notes(ID, settled=[rounds(10, 12), rounds(30, 31)])), (13, 17, 29))

    def test_last_round_of_a_closed_period_is_not_paid_again(self):
        self.assertEqual(self.choose(Notes(ID, settled=[rounds(10, 12)]), start=12), (13, 17, None))

    def test_payout_that_began_before_the_plan_is_left_alone_to_its_end(self):
        self.assertEqual(self.choose(Notes(ID), self.transfer(8, 10, Progress.MINED)), (11, 17, None))
        self.assertEqual(self.choose(Notes(ID), self.transfer(8, 12, Progress.SIGNED)), (10, 17, None))

    def test_newest_attempt_keeps_its_bounds(self):
        attempts = [self.transfer(10, last, Progress.SIGNED) for last in (20, 12)]
        self.assertEqual(self.choose(Notes(ID), *attempts), (10, 12, 12))

    def test_undone_payout_keeps_its_bounds_even_before_the_plan(self):
        notes = Notes(ID, undone=[Receipt(rounds(2, 5), None, 1, "", 0)])
        self.assertEqual([self.choose(notes, start=it) for it in (0, 6)], [(2, 5, 5), (10, 17, None)])


class Words(unittest.TestCase):
    def test_record_has_the_amount_in_force_and_the_dates_to_come(self):
        head = "--every 8 --from 10 --to 25"
        for start, ticker, prices in [
            (19, None, "--amount 80 --then 20=40coins --then 30=90%"),
            (20, "LTC", "--amount 40 --then 30=90% --ticker LTC"),
            (30, None, "--block-share 90"),
        ]:
            self.assertEqual(" ".join(describe_plan(PLAN, start, 25, ticker)), f"{head} {prices}")

    def test_announced_plan_is_read_with_its_dates(self):
        changes = [{"from": 20, "amount": "40"}, {"from": 30, "amount": None, "block_share": "90"}]
        plan = {"first_round": 10, "rounds": 8, "amount": "80", "per_round": None, "then": changes}
        expected = Announced(PLAN, "reader", "record", False, True, 18, 2, "obstacle")
        self.assertEqual(Announced.of(vars(expected) | {"plan": plan}), expected)

    def test_each_price_is_shown_with_its_date(self):
        network = replace(NEW_FORM, origin=86_400, round_seconds=3600)
        self.assertEqual(
            describe_prices(replace(PLAN, first_round=20), network),
            [
                "40 coins every 8 rounds, from round 20 (1970-01-02 20:00 UTC) on",
                "90 % of the wallet's block rewards, every 8 rounds, from round 30 (1970-01-03 06:00 UTC) on",
            ],
        )

    def test_new_plan_shows_what_it_reprices(self):
        self.assertEqual(describe_differences(PLAN, PLAN.as_from(22), 22, NEW_FORM), [])
        lines = describe_differences(PLAN, Plan(0, 8, Price(Decimal(40))), 18, NEW_FORM)
        self.assertRegex(lines[0], "from round 18 on, the holders expect 80 coins every 8 rounds, and get 40 coins")
        self.assertEqual([it.split()[2] for it in lines], ["18", "30"])
