"""What must be true in the end. It is judged by the coin's chain, the wallet's first backup, and the holders' lists.

The sums come from the plan, the coinbases, and the figures of a node that does not pay. No code of the tool is used.
"""

from collections import Counter
from dataclasses import replace
from fractions import Fraction

from ..waiting import wait
from .maintainer import STEPS_MAX, pay_all, send_next_payout
from .marks import UPKEEP, find_marked_rounds, show
from .members import LEDGER_DEPTH
from .plan import sum_income

PAYOUTS_MIN = 10
# The amount, a member's part and each gift are rounded, each by less than the smallest unit.
ROUNDING = Fraction(5, 10**8)
# Smaller payments are rounded up, at most to this.
DUST_MAX = Fraction("0.00011")
# A seller keeps the shares of so many rounds after the first list that lacks it.
LEAVING_ROUNDS = 3


def check_way_out(world):
    """Once the troubles end, everybody is paid for every round, and the holders are told."""
    last_round = world.members.present_round()
    pay_all(world)
    while world.find_next_round() <= last_round or len(world.list_payouts()) < PAYOUTS_MIN:
        assert world.members.present_round() < last_round + 10 * STEPS_MAX, "the payouts do not reach the chain"
        send_next_payout(world)
        check_never(world)

    pay_all(world)
    world.members.wait_for_seal(world.find_next_round() - 1, world.members.witness)
    assert world.answer() == []

    # Whatever was ever signed must be harmless by now.
    world.mine_dropped()
    check_never(world)
    check_no_round_is_left(world)
    check_amounts(world)
    check_backup(world)
    check_lists(world)
    wait("the all-clear", 120, lambda: not read_stop(world))


def read_stop(world):
    reasons = world.server.node.request("/v1/status")["reasons"]
    return " ".join(it["text"] for it in reasons if it["code"] == "payouts_stopped")


# The coin's chain


def follow_coins(world):
    """Returns the treasury's unspent coins, and the transactions that have spent others, with height and fee."""
    coin, unspent, spends = world.coin, {}, []
    others = {coin.miner_script, *(it.script for it in world.members)}
    for height, block in enumerate(coin.chain):
        for it in block.transactions:
            spent = [unspent.pop(source) for source in it.inputs if source in unspent]
            if spent:
                spends.append((height, it, sum(spent) - sum(coins for _, coins in it.outputs)))
            for vout, (script, coins) in enumerate(it.outputs):
                if coins and (script == coin.treasury_script or (spent and script not in others)):
                    unspent[it.txid, vout] = coins
    return unspent, spends


def list_spends(world, above=0):
    return [(height, it) for height, it, _ in follow_coins(world)[1] if height > above]


def sum_payments(world, transaction):
    """What a transaction pays to each holder's script."""
    holders, paid = {it.script for it in world.members}, Counter()
    for script, coins in transaction.outputs:
        if script in holders:
            paid[script] += Fraction(coins)
    return paid


def check_never(world):
    paid_rounds = {it.script: set() for it in world.members}
    for rounds, it in world.list_payouts():
        for script in sum_payments(world, it):
            assert paid_rounds[script].isdisjoint(rounds), f"{script} is paid twice for some of {show(rounds)}"
            paid_rounds[script].update(rounds)

    for _, it, fee in follow_coins(world)[1]:
        if it.txid not in world.unmarked:
            assert fee <= world.max_fee, f"{it.txid} has a fee above the limit"
        if it.txid not in world.unmarked and not world.rounds_of(it):
            assert find_marked_rounds(it, world.members.network_id, UPKEEP), f"{it.txid} of the tool has no mark"
            assert not sum_payments(world, it), f"{it.txid} is no payout, but pays a holder"


def check_no_round_is_left(world):
    """A gap may only have rounds without blocks, or else it must be worth nothing."""
    paid = {number for rounds, _ in world.list_payouts() for number in rounds}
    plan, with_blocks = world.server.plan, world.members.list_rounds_with_blocks()
    left = [it for it in range(plan.first_round, world.find_next_round()) if it not in paid and it in with_blocks]
    left = [it for it in left if add_up(world, plan, [it], rounds_with_blocks=1)]
    assert not left, f"the rounds {left} are never paid"


# The independent sum


def add_up(world, plan, rounds, rounds_with_blocks):
    members = world.members

    def income_in(number):
        return sum_income(world.coin, members.start_of(number), members.start_of(number + 1))

    return plan.add_up(rounds, rounds_with_blocks, income_in)


def has_lost_shares(world, number):
    """Whether the board's sale is in each of the lists from three rounds before this one on (docs/protocol, §5)."""
    read_at = world.members.start_of(number - LEAVING_ROUNDS - 1)
    height = max(height for height, it in enumerate(world.coin.chain) if it.median_time <= read_at)
    return bool(world.sale_height) and world.sale_height <= height - LEDGER_DEPTH


def work_out_parts(world, signing):
    """What each holder's script has earned. A seller's lost shares go to nobody else."""
    members, shares, lost = world.members, Counter(), 0
    first = signing.rounds[0]
    while first in signing.rounds:
        figures = members.read_figures([first])
        of_seal = Counter()
        for it in figures["members"] + figures["left"]:
            of_seal[it["reward"]] += it["shares"]
        shares.update(of_seal)
        lost += of_seal[members.board.reward] * has_lost_shares(world, figures["to"])
        first = max(first, figures["to"]) + 1

    amount = add_up(world, signing.plan, signing.rounds, members.read_figures(signing.rounds)["rounds"])
    all_shares = shares.total()
    shares[members.board.reward] -= lost
    return {it.script: amount * shares[it.reward] / all_shares for it in members}


def credit_gifts(gifts, script, rounds):
    """A mark for other rounds counts in proportion to the common ones."""
    gifts = [it for it in gifts if it.script == script]
    return sum(Fraction(it.coins) * sum(number in it.rounds for number in rounds) / len(it.rounds) for it in gifts)


def find_mistakes(world, signing, paid):
    mistakes = []
    for script, part in work_out_parts(world, signing).items():
        owed = max(0, part - credit_gifts(signing.gifts, script, signing.rounds))
        if not owed - ROUNDING <= paid[script] <= max(owed + ROUNDING, DUST_MAX * world.coin.scale if owed else 0):
            mistakes.append(f"{script[-6:]} has got {float(paid[script]):.8f}, and not {float(owed):.8f}")
    return mistakes


def check_amounts(world):
    for rounds, it in world.list_payouts():
        # A payout that is signed anew may keep its amounts. One that was closed must.
        signings = [world.signings[it.txid], *(other for other in world.signings.values() if other.rounds == rounds)]
        if closed := world.undone.get(rounds):
            signings = [closed, replace(closed, gifts=signings[0].gifts)]

        mistakes = [find_mistakes(world, signing, sum_payments(world, it)) for signing in signings]
        assert not all(mistakes), f"for {show(rounds)}, by {signings[0].plan}: {mistakes[0]}"


# The backup


def check_backup(world):
    """A wallet lists a block's reward only once that is mature."""
    coin = world.coin
    immature = {block.transactions[0].txid for block in coin.chain[-coin.maturity :]}
    expected = {source: coins for source, coins in follow_coins(world)[0].items() if source[0] not in immature}
    seen = coin.list_coins(coin.restore_backup())
    assert seen == expected, f"the backup of day one sees {sum(seen.values())} of {sum(expected.values())} coins"


# The holders' lists


def check_withdrawn(world, void):
    """No list may count a payout that can never be mined."""

    def is_withdrawn(node):
        listed = {txid for row in node.request("/v1/payouts")["payouts"] for txid in row["transactions"]}
        return listed.isdisjoint(it.txid for it in void)

    wait("the reports of void payouts to be withdrawn", 120, lambda: all(map(is_withdrawn, world.members)))


def check_lists(world):
    for node in world.members:
        book = wait(f"a true list on {node}", 120, lambda node=node: check_list(world, node), pause=2)
        unknown = [f"{it['from']}-{it['to']}" for it in book["payouts"] if it["amount"] is None]
        total = book["total"] if book["is_complete"] else f"at least {book['total']}"
        world.log(f"{node} lists {total} in {book['count']} payouts; it cannot tell for {unknown}")


def check_list(world, node):
    payouts = [(rounds, sum_payments(world, it)[node.script]) for rounds, it in world.list_payouts()]
    paid = sum(coins for _, coins in payouts)
    presents = [it for _, it in world.coin.list_mined() if world.unmarked.get(it.txid) == range(0)]
    unasked = sum(sum_payments(world, it)[node.script] for it in presents)
    unasked += sum(Fraction(it.coins) for it in world.gifts if it.script == node.script)
    assert Fraction(world.coin.call("getreceivedbyaddress", node.address, wallet="holders")) == paid + unasked

    # What was taken off for a stranger's gift has arrived too, so a list may count it.
    credited = sum(credit_gifts(world.gifts, node.script, rounds) for rounds, _ in payouts)
    book = node.ask("payouts")
    total, rows = Fraction(book["total"]), [(it["from"], it["to"], it["amount"]) for it in book["payouts"]]
    shown = f"it shows {book['total']}, and the wallet has got {float(paid):.8f}. {book['message']} {rows}"
    assert total <= paid + credited + ROUNDING * len(payouts) * bool(credited), shown
    assert total >= paid or not book["is_complete"], shown

    # "At least" must not hide that reports no longer arrive.
    newest, coins = max(payouts, key=lambda it: it[0].stop)
    assert not coins or newest[-1] in [it["to"] for it in book["payouts"]], f"it lacks the payout for {show(newest)}"
    return book
