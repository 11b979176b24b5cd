"""At each moment for which the wallet tool has promised the lock, a payment leaves the collateral alone.

It runs on the coins that cannot store a lock: Litecoin, and Dogecoin if DOGECOIN_PROGRAMS names its folder.
`lib/lock_story.py` has the troubles. --size is the number of drawn runs, whose seeds count up from TEST_SEED.
"""

import json
import random
import time

import pytest
from lib.commands import REPOSITORY, run
from lib.lock_story import AT_START, LockStory, Occasion
from lib.real_coins import list_real_coins
from lib.waiting import wait

RUNS = 2
EVENTS = ["restart", "new_port", "resync", "other_machine", "late_broadcast"]
COINS = [name for name in ("litecoin", "dogecoin") if name in list_real_coins()]


def pytest_generate_tests(metafunc):
    if "seed" in metafunc.fixturenames:
        first = int(run(REPOSITORY / ".ci/seed"))
        metafunc.parametrize("seed", range(first, first + (metafunc.config.getoption("size") or RUNS)))


@pytest.mark.parametrize("coin_name", COINS)
def test_promised_lock_holds_under_drawn_troubles(network, coin_name, seed):
    draw = random.Random(seed)
    events = EVENTS + draw.choices(EVENTS, k=3)
    draw.shuffle(events)
    events.insert(0, "register_from_other_machine" if seed % 2 else "register_at_the_node")
    print(f"TEST_SEED={seed} on {coin_name}: {' '.join(events)}")

    story = LockStory(network, coin_name, draw)
    for name in events:
        network.log(name)
        getattr(story, name)()

    shown = story.ask("holdings")
    assert shown["lock"] == story.best_lock and "locked collaterals: 1" in shown["last_run"]
    story.show_that_payment_can_spend_it()
    network.log(f"{story.payments} payments left the collateral alone, and as many that needed it were refused")


def test_lock_of_release_0_8_0_goes_on_and_gets_todays_lines(network):
    story = LockStory(network, "litecoin", random.Random(0))
    commit, sources = (REPOSITORY / "tests/released/0.8.0/commit").read_text().strip(), network.directory / "0.8.0"
    sources.mkdir()
    run("git", "-C", REPOSITORY, "archive", "-o", sources / "wallet.tar", commit, "wallet")
    run("tar", "-xf", sources / "wallet.tar", "-C", sources)
    todays, released = story.tool, sources / "hypernode-wallet"
    released.write_text(run(sources / "wallet/bundle"))

    def restart_and_pay():
        story.node.stop_node()
        story.node.start_node()
        wait("the lock", 60, lambda: story.node.call("listlockunspent"), pause=0.1)
        story.pay()
        story.mine()

    story.tool = released
    story.note(story.ask("register", story.member, "--lock-at-start"))
    story.mine()
    restart_and_pay()

    # The old line runs the new tool, as it does if it names a checkout.
    story.node.conf.with_name("hypernode-wallet.py").write_text(todays.read_text())
    restart_and_pay()

    story.tool = todays
    assert story.ask("holdings")["lock"] == AT_START
    assert story.node.conf.read_text().count("relock") == 2
    story.new_port()

    story.tool = released
    assert story.ask("holdings")["lock"] == AT_START
    restart_and_pay()


def test_burst_of_blocks_ends_with_the_lock(network):
    story = LockStory(network, "litecoin", random.Random(0))
    story.register_at_the_node()
    story.restart()
    story.node.call("lockunspent", True)

    since = time.time()
    story.node.call("generatetoaddress", 200, story.miners_address)
    story.wait_for_run(Occasion.BLOCK, since)
    story.pay()
    assert "runCommand error" not in (story.node.folder / "debug.log").read_text()
    assert json.loads(run(*story.command("check")))["lasting_lock"].startswith("works")
