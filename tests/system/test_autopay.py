"""Unattended payouts of a real network on a real coin, under troubles that are drawn from a seed.

A run has four nodes, Litecoin Core in regtest mode, a treasury that lives on block rewards, and at least ten payouts.
`lib/payouts/events.py` has the troubles, and `lib/payouts/judge.py` what must be true in the end.

--size is the number of runs. Their seeds count up from TEST_SEED. Each also runs on the coins whose folders
DOGECOIN_PROGRAMS and BITCOIN_PROGRAMS name. HYPERNODE_STORY can name the events of a run, in place of the drawn ones.
"""

import os
import random

import pytest
from lib.commands import REPOSITORY, run
from lib.payouts.events import NODE_EVENTS, WALLET_EVENTS
from lib.payouts.families import list_coins_to_try
from lib.payouts.judge import check_never, check_way_out
from lib.payouts.maintainer import send_next_payout
from lib.payouts.world import World

RUNS = 3
WALLET_EVENTS_IN_A_RUN, NODE_EVENTS_IN_A_RUN = 7, 2


def pytest_generate_tests(metafunc):
    first = int(run(REPOSITORY / ".ci/seed"))
    metafunc.parametrize("seed", range(first, first + (metafunc.config.getoption("size") or RUNS)))


def deal(names, count, seed):
    """Successive seeds get their cards from the same shuffled deck, so that a few runs together have each event."""
    cards = (divmod(it, len(names)) for it in range(seed * count, (seed + 1) * count))
    return [random.Random(deck).sample(sorted(names), len(names))[position] for deck, position in cards]


def draw_story(seed):
    names = deal(WALLET_EVENTS, WALLET_EVENTS_IN_A_RUN, seed) + deal(NODE_EVENTS, NODE_EVENTS_IN_A_RUN, seed)
    random.Random(seed).shuffle(names)

    # Those whom the keepers leave out are too few to get their votes back, and then no server can be spared.
    places = [place for place, name in enumerate(names) if name in NODE_EVENTS]
    in_order = sorted((names[it] for it in places), key=lambda name: name == "keepers_restart")
    for place, name in zip(places, in_order, strict=True):
        names[place] = name
    return names


@pytest.mark.parametrize("coin", list_coins_to_try())
def test_each_round_is_paid_once_under_drawn_troubles(network, coin, seed):
    story = os.environ.get("HYPERNODE_STORY", "").split() or draw_story(seed)
    print(headline := f"TEST_SEED={seed} on {coin}: {' '.join(story)}")

    try:
        world = World(network, list_coins_to_try()[coin], random.Random(seed))
        network.log(f"the plan is {' '.join(map(str, world.server.plan.list_options()))}")
        send_next_payout(world)
        for name in story:
            network.log(name)
            (WALLET_EVENTS | NODE_EVENTS)[name](world)
            check_never(world)

        network.log("the troubles are over")
        check_way_out(world)
    except Exception as error:
        error.add_note(headline)
        raise
