"""What can happen in the model. Each event is a function of the world, and its name is what a story shows."""

import shutil
from dataclasses import replace
from decimal import Decimal

from hypernode_wallet.payouts.plan import Basis, Change, Price

from .judge import follow_advice, pay_all
from .world import NETWORK_ID, Payment, Period

EVENTS = {}


def event(function):
    EVENTS[function.__name__] = function
    return function


# The usual course


@event
def timer(world):
    world.run_timer()


@event
def block(world):
    world.pass_minutes(1)


@event
def final_blocks(world):
    world.make_final()


@event
def two_rounds(world):
    world.pass_rounds(2)


@event
def period(world):
    world.pass_rounds(world.plan.rounds)


@event
def advice_followed(world):
    follow_advice(world, world.run_timer())


@event
def all_paid(world):
    pay_all(world)


# The network and the coin


@event
def standstill(world):
    world.pass_rounds(6, has_blocks=False, has_seals=False)


@event
def blocks_without_seals(world):
    world.pass_rounds(3, has_seals=False)


@event
def eviction(world):
    world.coin.evict()


@event
def eviction_for_good(world):
    world.coin.evict(is_too_cheap=True)


@event
def late_miner(world):
    world.coin.mine_dropped()


@event
def reorganisation(world):
    world.pass_minutes(1)
    world.run_timer()
    world.coin.reorganise()


def undo_last_payout(world, *, has_conflict):
    """Nobody could tell what is paid if it undid a payment without a mark, or one that only a lost wallet knows."""
    mined = world.list_mined()
    if not mined or world.has_new_wallet or world.gifts or not all(it.transaction.period for it in mined):
        return
    height = min(world.coin.height_of(it.transaction) for it in mined if it.period == mined[-1].period)
    undone = [it for it in mined if world.coin.height_of(it.transaction) >= height]

    reported = {report.period: amount / report.period.length for report, amount in world.node.reports}
    world.old_rates |= {it.period: reported.get(it.period, it.rate) for it in undone}
    world.paid_below = min(world.paid_below, *(it.period.first for it in undone))
    world.coin.undo_own_since(height, has_conflict=has_conflict)
    world.has_conflict |= has_conflict


@event
def deep_reorganisation(world):
    undo_last_payout(world, has_conflict=False)


@event
def deep_reorganisation_with_conflict(world):
    undo_last_payout(world, has_conflict=True)


@event
def small_coins(world):
    world.coin.mine_rewards(14, Decimal(4))


@event
def fees_rise(world):
    world.coin.change_fees(3)


@event
def fees_soar(world):
    """The wallet offers more than the limit allows."""
    world.coin.wallet_rate = Decimal(10)


@event
def mempool_full(world):
    world.coin.fill_mempool(2)


@event
def ledger_of_0_5_0(world):
    world.coin.lose_marks(is_pruned=False)


# The server


def run_killed(world, moment):
    world.kill_at = moment
    world.run_timer()
    world.kill_at = None


@event
def kill_before_sending(world):
    run_killed(world, "unsent")


@event
def kill_while_sending(world):
    run_killed(world, "unanswered")


@event
def kill_after_sending(world):
    run_killed(world, "sent")


@event
def directory_lost(world):
    shutil.rmtree(world.state / "payouts", ignore_errors=True)


def settle_other_wallets(world):
    """Two wallets without a shared store can pay twice before finality. That is a stated limit."""
    world.coin.mine_dropped()
    world.make_final()
    if world.list_unmined():
        world.pass_rounds(2)
        world.make_final()


@event
def server_lost(world):
    if world.has_new_wallet or world.has_unlocked or world.has_conflict:
        settle_other_wallets(world)
    world.lose_server()


@event
def new_wallet(world):
    """The store stays, unless it is too new to know all that the old wallet has signed."""
    # No other wallet can know of a payment without a mark, unless a later payout shows the gap.
    if any(not it.transaction.period for it in world.payments.values()):
        period(world)
        pay_all(world)
    if world.has_lost_attempts() or world.has_lost_server:
        settle_other_wallets(world)
    world.coin.move_to_new_wallet()
    world.has_new_wallet = True


@event
def new_wallet_on_pruned_node(world):
    """Nobody could say which parts of a half-paid period are in pruned blocks, so all is paid first."""
    pay_all(world)
    settle_other_wallets(world)
    world.coin.lose_marks(is_pruned=True)
    world.final_gifts.clear()
    world.lose_server()
    world.make_final()
    new_wallet(world)


@event
def wallet_restarted(world):
    world.coin.restart_wallet()


@event
def wallet_emptied(world):
    world.coin.empty_wallet()


@event
def coins_added(world):
    world.coin.add_coins(Decimal(300_000))


@event
def older_coin_unlocked(world):
    """That changes which coin is the oldest. So it does not help against an attempt that no store knows."""
    if not world.has_lost_attempts():
        world.coin.locked = None
        world.has_unlocked = True


# The maintainer


@event
def amount_raised(world):
    world.plan = replace(world.plan, price=Price(min(world.plan.price.number * 3, Decimal(1000))))


@event
def amount_lowered(world):
    world.plan = replace(world.plan, price=Price(max(world.plan.price.number / 10, Decimal(1))))


def change_price_soon(world, price):
    """The date is seldom the start of a period."""
    if all(it.first_round < world.round + 3 for it in world.plan.changes):
        world.plan = world.plan.with_change(Change(world.round + 3, price))


@event
def halving_entered(world):
    change_price_soon(world, Price(world.plan.price.number / 2))


@event
def share_of_blocks(world):
    """From now on the wallet gets a part of the block rewards, and the plan will share that."""
    if not world.coin.key_file:
        world.coin.reward = Decimal(11)
        change_price_soon(world, Price(Decimal(90), Basis.BLOCK_SHARE))


@event
def length_changed(world):
    world.plan = replace(world.plan, rounds=7 - world.plan.rounds)


@event
def early_payout(world):
    if rounds := world.find_unpaid_sealed_rounds(2):
        world.pay_with_tool(rounds, Decimal(7))


@event
def payout_out_of_order(world):
    """It leaves a gap before it."""
    if (rounds := world.find_unpaid_sealed_rounds(3)) and rounds.last - 1 in world.node.seals and rounds.length > 1:
        world.pay_with_tool(replace(rounds, first=rounds.last), Decimal(7))


@event
def payout_repeated(world):
    """A slip: the rounds of the last payout again, with another amount."""
    if world.payments and list(world.payments.values())[-1].transaction.period:
        world.pay_with_tool(list(world.payments.values())[-1].period, Decimal(9))


@event
def payout_overlapping(world):
    """A slip: everything from the first round on. `pay` knows a payment without a mark only by equal amounts."""
    if world.node.seals and all(it.transaction.period for it in world.payments.values()):
        world.pay_with_tool(Period(NETWORK_ID, 0, world.node.seals[-1]), Decimal(9))


@event
def payout_without_mark(world):
    """The maintainer pays the next rounds with the wallet alone, and tells nobody."""
    rounds = world.find_unpaid_sealed_rounds(3)
    if rounds and not world.list_unmined():
        for it in world.coin.pay_unmarked(world.split(Decimal(5) * rounds.length)):
            world.payments[it.txid] = Payment(it, rounds, Decimal(5))
        world.make_final()


# A stranger


def give(world, rounds, amounts):
    world.gifts.append((rounds, amounts))
    world.coin.send_as_stranger(rounds, amounts)


@event
def strangers_dust(world):
    give(world, Period(NETWORK_ID, 0, 9999), {world.coin.payees[0]: Decimal("0.01")})


def find_newest_period(world):
    last = world.plan.end_of_period_with(max(0, world.round - world.plan.rounds))
    return Period(NETWORK_ID, max(0, last - world.plan.rounds + 1), last)


@event
def strangers_gift(world):
    give(world, find_newest_period(world), {world.coin.payees[1]: Decimal(500)})


@event
def strangers_part(world):
    give(world, find_newest_period(world), {world.coin.payees[3]: Decimal(2)})
    world.make_final()
    world.final_gifts.append(world.gifts[-1])


@event
def strangers_payout_taken_back(world):
    world.coin.send_as_stranger(find_newest_period(world), dict.fromkeys(world.coin.payees, Decimal(500)))
    world.run_timer()
    world.coin.reorganise()
    world.coin.elsewhere = [it for it in world.coin.elsewhere if it.signer]
