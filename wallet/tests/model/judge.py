"""What must never happen in the model, and what must be true in the end. Both are judged by the coin's chain."""

from dataclasses import replace
from decimal import Decimal
from itertools import groupby

from hypernode_wallet.base.common import Failure

from .world import WEIGHTS, Killed

# Amounts are rounded up to the coin's dust.
SLACK = Decimal("0.00011")
STEPS_MAX = 60


def check_never(world):
    assert not world.faults, world.faults[0]
    assert not world.coin.list_hidden_coins(), "the wallet's first backup would miss coins"

    mined = sorted(world.list_mined(), key=lambda it: it.transaction.txid)
    for number, payment in enumerate(mined):
        earlier = [it for it in mined[:number] if it.period.overlaps(payment.period)]
        for payee, coins in payment.transaction.amounts.items():
            others = [it for it in earlier if payee in it.transaction.amounts]
            twice = f"{payee[-6:]} is paid twice for {payment.period}"
            assert all(it.transaction.signer != payment.transaction.signer for it in others), twice
            assert all(it.transaction.period for it in others), twice

            # Another wallet may only add what is missing at its own rate.
            given = sum(share_in(it.transaction.amounts[payee], it.period, payment.period) for it in others)
            given += sum(share_in(to.get(payee, Decimal(0)), rounds, payment.period) for rounds, to in payment.gifts)
            part = max(list_parts(world, payee, payment))
            assert coins + given <= part + SLACK, f"{payee[-6:]} gets {coins + given} for {payment.period}, not {part}"


def list_parts(world, payee, payment):
    """What the payment may have been meant to give."""
    share = Decimal(WEIGHTS[world.coin.payees.index(payee)]) / sum(WEIGHTS)
    return [rate * payment.period.length * share for rate in (payment.rate, payment.old_rate) if rate is not None]


def share_in(coins, named, period):
    common_rounds = min(named.last, period.last) - max(named.first, period.first) + 1
    return coins * max(0, common_rounds) / named.length


def follow_advice(world, outcome):
    """Does what the timer's stop or warning says, and answers its questions truly."""
    text = str(outcome) if isinstance(outcome, Failure | Killed) else outcome.get("warning", "")
    if "add coins" in text or "the wallet has" in text:
        world.coin.add_coins(Decimal(100_000))
    if "try again when that has 6 confirmations" in text:
        # A real wallet sends its dropped transactions again within two days, and frees or spends their coins by that.
        world.coin.mine_dropped()
    if "higher --max-fee" in text and world.coin.wallet_rate <= Decimal("0.001"):
        world.fees = replace(world.fees, limit=10 * (world.fees.limit or 1))
    if "wait until fees have fallen" in text or "cannot be raised; wait" in text:
        world.coin.wallet_rate = world.coin.mempool_rate = world.coin.miners_rate = Decimal("0.001")
    if "hypernode-wallet answer" not in text:
        return

    # Nobody can say whether rounds are paid while their payments may still come or go.
    world.coin.mine_dropped()
    world.make_final()
    notes, paid = world.read_notes(), world.list_paid_rounds()
    asked_from = notes.questions[0].period.first
    named = [it for it in range(asked_from, notes.sealed_round + 1) if it in paid]
    named = [it for it in named if not any(closed.first <= it <= closed.last for closed in notes.closed)]
    for _, run in groupby(enumerate(named), key=lambda it: it[1] - it[0]):
        rounds = [number for _, number in run]
        world.answer(paid=(rounds[0], rounds[-1]))

    if any(it.period.first == asked_from for it in world.read_notes().questions):
        world.answer(not_paid_from=asked_from)


def pay_all(world):
    """Lets the timer run, and follows its advice, until it has nothing to do. Returns the first open round."""
    for step in range(STEPS_MAX):
        outcome = world.run_timer()
        if isinstance(outcome, dict) and "next_round" in outcome and "answer" not in outcome.get("warning", ""):
            world.paid_below = outcome["next_round"]
            return world.paid_below
        follow_advice(world, outcome)

        # A payment that cannot be sent any more is void after a day.
        must_wait = not isinstance(outcome, dict) or outcome.get("state") == "owed"
        world.now += 27 * 3600 * (must_wait and step % 2)
        world.make_final()
    raise AssertionError(f"the timer gets nowhere: {outcome}")


def check_way_out(world):
    """Once the troubles end, everybody is paid for every round, and the holders are told."""
    world.pass_rounds(world.plan.rounds)
    while (next_round := pay_all(world)) <= world.round - 3 * world.plan.rounds:
        world.pass_rounds(world.plan.rounds)
        assert world.round < 500, "the last rounds are never paid"
    assert not world.read_notes().questions
    check_never(world)

    mined = world.list_mined()
    for payee in world.coin.payees:
        payments = [it for it in mined if payee in it.transaction.amounts]
        gifts = [(rounds, amounts[payee]) for rounds, amounts in world.gifts if payee in amounts]
        covered = [it.period for it in payments]
        for number in sorted(world.node.with_blocks):
            if number < next_round and not is_excused(world, payee, number):
                is_covered = any(it.first <= number <= it.last for it in covered)
                assert is_covered or is_in_worthless_gap(world, covered, number), f"{payee[-6:]} lacks round {number}"

        for it in payments:
            others = [(other.period, other.transaction.amounts[payee]) for other in payments if other is not it]
            given = sum(share_in(coins, rounds, it.period) for rounds, coins in others + gifts)
            part = min(list_parts(world, payee, it))
            assert it.transaction.amounts[payee] + given >= part - SLACK, f"{payee[-6:]} is short"


def is_in_worthless_gap(world, covered, number):
    """Rounds between two payouts cannot be joined with later ones. Without block rewards, nothing is owed for them."""
    later = [period for period in covered if period.first > number]
    if not later:
        return False
    first = max((period.last + 1 for period in covered if period.last < number), default=0)
    last = min(period.first - 1 for period in later)
    return not world.work_out_rate(replace(later[0], first=first, last=last))


def is_excused(world, payee, number):
    """A large payment of another wallet can cover a payee's part of a period with other bounds."""
    if any(amounts.get(payee, 0) > 1 for _, amounts in world.gifts):
        return True
    earlier = [it.period for it in world.list_mined() if it.transaction.signer != world.coin.wallet_name]
    return any(it.first - 7 <= number <= it.last + 7 for it in earlier)
