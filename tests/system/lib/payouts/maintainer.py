"""The maintainer waits, lets the timer run, follows its advice, and answers its questions truly."""

from dataclasses import replace

from .marks import show

STEPS_MAX, BACKLOG_PERIODS_MAX = 30, 3
ADDED_COINS = 100


def wait_until_payable(world, number):
    """Lets time pass until the payer has sealed a round, and the coin has a block that is dated after that seal."""
    members = world.members
    last = members.wait_for_seal(number, world.server.node)
    while not world.is_over_on_chain(last):
        members.wait("the end of the round", lambda: members.present_round() > last)
        world.coin.mine(5, transactions=[])
    return last


def wait_for_period(world):
    """Lets time pass until the period after all payouts is over."""
    plan, first = world.server.plan, world.find_next_round()
    return wait_until_payable(world, first + (plan.first_round - first - 1) % plan.rounds)


def add_coins(world):
    world.log("    the maintainer adds coins")
    coin = world.coin
    coin.pay("miner", {coin.treasury_address: coin.scaled(ADDED_COINS)}, coin.mining_address)
    coin.mine(at=0)


def follow_advice(world, outcome):
    """Returns whether there was any."""
    needs_coins = "add coins" in outcome.text or "payouts may need" in outcome.text
    if needs_coins:
        add_coins(world)

    has_question = "hypernode-wallet answer" in outcome.text
    if has_question:
        answer_truly(world)
    return needs_coins or has_question


def answer_truly(world):
    """The tool can see the payouts with a mark by itself, so only the others are named."""
    world.coin.make_final()
    questions = world.answer()
    assert questions, "the timer asks for an answer, but `answer` shows no question"
    first = questions[0]["from"]

    for rounds, it in world.list_payouts():
        if it.txid in world.unmarked and rounds[-1] >= first:
            questions = world.answer("--paid", show(rounds))
    if any(it["from"] == first for it in questions):
        world.answer("--not-paid-from", first)


def is_idle(outcome):
    return outcome.code == 0 and not outcome.sent and "have not been told" not in outcome.text


def send_next_payout(world, kill_at=None):
    """Lets time pass and the timer run until it signs a payout, and returns that. It is not mined."""
    world.coin.make_final()
    wait_for_period(world)
    for _ in range(STEPS_MAX):
        outcome = world.run_timer(kill_at=kill_at)
        if outcome.payouts:
            return outcome.payouts[-1]

        has_advice = follow_advice(world, outcome)
        world.coin.make_final()
        # A period with too few blocks, or without income, waits for the next one.
        if not has_advice and not outcome.sent:
            wait_until_payable(world, world.members.present_round())
    raise AssertionError(f"the timer pays nothing: {outcome.text}")


def pay_all(world):
    """Lets the timer run until it has nothing to do. The coin's time nearly stands still, so that this has an end."""
    plan, last = world.server.plan, world.find_newest_payable_round()
    # On a busy machine a payout can take longer than a period, and the run would fall ever further behind.
    if last - world.find_next_round() >= BACKLOG_PERIODS_MAX * plan.rounds:
        world.log(f"    the maintainer makes the period longer for once, so that it ends with round {last}")
        world.server.plan = replace(plan, rounds=last - plan.first_round + 1)

    run_until_idle(world)
    world.server.plan = plan


def run_until_idle(world):
    stops = 0
    for _ in range(10 * STEPS_MAX):
        world.coin.make_final()
        outcome = world.run_timer()
        if not follow_advice(world, outcome) and is_idle(outcome):
            return

        stops = 0 if outcome.payouts else stops + 1
        assert stops < STEPS_MAX, f"the timer gets nowhere: {outcome.text}"
    raise AssertionError("the timer never ends paying")
