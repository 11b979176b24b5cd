"""The shipped payout code in a world of slips and failures, on both families of coins.

After each event, nobody has been paid twice, or more than the amount that held when the payment was signed, and no
payout has spent the wallet's collateral. After the last one, the maintainer follows the timer's advice, and then
everybody has been paid for every round.

The model leaves out the cases in which a payee can get too much: two wallets without a shared store before finality,
another wallet's payout with other bounds while shares vary, a restart that changes the shares of an open period, and
a wrong answer.
"""

import os
import unittest

from hypothesis import HealthCheck, given, seed, settings, strategies
from model.bismuth import Bismuth
from model.bitcoin import Bitcoin
from model.events import EVENTS
from model.judge import check_never, check_way_out
from model.world import World

DRAWN_STORIES = 100 * int(os.environ.get("TEST_SCALE", "1"))

# Each of these needs one of the guards, or has once found a fault. They run whatever is drawn.
STORIES = """
period timer amount_raised block timer
period timer wallet_restarted period
period wallet_emptied amount_raised timer amount_lowered
period timer early_payout period
period period period timer eviction server_lost timer late_miner
period period timer eviction_for_good timer fees_rise period
period all_paid two_rounds early_payout period
period all_paid period payout_out_of_order server_lost
period all_paid period payout_without_mark
period all_paid period timer payout_without_mark period
period all_paid payout_repeated payout_overlapping
period all_paid period kill_while_sending amount_raised timer late_miner
period all_paid period kill_while_sending server_lost timer late_miner
period all_paid period timer eviction_for_good timer late_miner
period all_paid period timer eviction_for_good two_rounds final_blocks timer late_miner
period all_paid period timer eviction payout_repeated late_miner
period all_paid period timer server_lost timer
period all_paid period kill_after_sending directory_lost amount_lowered
period all_paid period kill_before_sending new_wallet
period all_paid period reorganisation timer period
period all_paid server_lost new_wallet
period all_paid server_lost new_wallet ledger_of_0_5_0
period all_paid server_lost new_wallet amount_raised
period new_wallet_on_pruned_node timer period early_payout
period new_wallet timer eviction
blocks_without_seals period kill_before_sending payout_without_mark all_paid server_lost
period payout_out_of_order period reorganisation payout_without_mark
period kill_before_sending new_wallet two_rounds payout_without_mark advice_followed
period new_wallet payout_out_of_order timer eviction
period payout_without_mark new_wallet server_lost
period all_paid period strangers_payout_taken_back
period strangers_part
length_changed period payout_without_mark new_wallet server_lost
period all_paid period timer eviction_for_good older_coin_unlocked timer late_miner
period all_paid period kill_while_sending server_lost coins_added timer late_miner
period all_paid period timer eviction_for_good final_blocks timer late_miner
strangers_dust period strangers_gift final_blocks kill_after_sending
period kill_after_sending length_changed
period all_paid standstill two_rounds timer blocks_without_seals
two_rounds early_payout eviction period timer late_miner
period all_paid fees_soar period timer timer timer timer
wallet_emptied small_coins period timer eviction timer final_blocks kill_while_sending small_coins timer late_miner
wallet_emptied small_coins fees_rise period timer server_lost final_blocks timer
fees_rise period timer final_blocks timer eviction block timer late_miner
period timer mempool_full timer late_miner
period all_paid deep_reorganisation amount_raised timer
period all_paid period all_paid deep_reorganisation_with_conflict amount_lowered length_changed
wallet_emptied small_coins period all_paid deep_reorganisation server_lost
two_rounds halving_entered period period all_paid server_lost
share_of_blocks wallet_emptied period period period all_paid server_lost halving_entered period
period share_of_blocks period period all_paid period new_wallet server_lost
period timer final_blocks period timer deep_reorganisation_with_conflict all_paid deep_reorganisation
period payout_out_of_order period fees_rise new_wallet kill_after_sending payout_out_of_order
period fees_soar payout_overlapping eviction_for_good timer payout_overlapping
period period fees_rise two_rounds share_of_blocks period all_paid period payout_out_of_order coins_added \
payout_out_of_order
period payout_out_of_order timer advice_followed deep_reorganisation_with_conflict
period payout_out_of_order timer advice_followed timer deep_reorganisation_with_conflict
"""

# Most troubles matter only between the runs of the timer, and once there is something to pay.
NAMES = sorted(EVENTS) + ["timer"] * 8 + ["period"] * 4 + ["block", "final_blocks", "all_paid"] * 2


def live_through(family, names):
    with World(family) as world:
        for name in names:
            EVENTS[name](world)
            check_never(world)
        check_way_out(world)


class OnBitcoin(unittest.TestCase):
    family = Bitcoin

    def test_stories_that_are_drawn(self):
        @seed(int(os.environ.get("TEST_SEED", "1")))
        @settings(max_examples=DRAWN_STORIES, deadline=None, database=None, suppress_health_check=list(HealthCheck))
        @given(strategies.tuples(*[strategies.lists(strategies.sampled_from(NAMES), max_size=12)] * 5))
        def check(chapters):
            # A single list would be short most of the time.
            live_through(self.family, ["period", *(name for chapter in chapters for name in chapter)])

        check()


class OnBismuth(OnBitcoin):
    family = Bismuth


# Each story is a test of its own, so that a mutant meets only those that reach it.
for story in map(str.split, STORIES.strip().splitlines()):
    setattr(OnBitcoin, f"test_{'__'.join(story)}", lambda self, story=story: live_through(self.family, story))
