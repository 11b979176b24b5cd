"""What can happen to the real timer. An event has the name that it has in the model, where the model knows it.

Real time cannot be stopped, so each event brings about what it needs, such as a payout in the mempool. It leaves the
rest of its trouble to the next one.
"""

import os
import shutil
from dataclasses import replace
from decimal import Decimal

from ..commands import attempt, run
from ..waiting import wait
from . import judge
from .coin import FINAL_DEPTH
from .maintainer import STEPS_MAX, follow_advice, pay_all, send_next_payout, wait_for_period, wait_until_payable
from .marks import encode_mark, show
from .node import KEY_POOL
from .plan import Plan
from .world import STATE, Gift, Server, Signing

WALLET_EVENTS, NODE_EVENTS = {}, {}


def wallet_event(function):
    WALLET_EVENTS[function.__name__] = function
    return function


def node_event(function):
    NODE_EVENTS[function.__name__] = function
    return function


# The coin


def evict_payout(world):
    payout = send_next_payout(world)
    world.dropped += world.coin.list_waiting()
    world.coin.evict_all()
    return payout


@wallet_event
def eviction(world):
    payout = evict_payout(world)
    assert payout in world.run_timer().sent, "the timer does not send its evicted payout again"


@wallet_event
def eviction_for_good(world):
    """Fees have risen, so the node no longer takes the payout."""
    payout = evict_payout(world)
    with world.coin.fees_above(payout, world.server.wallet):
        assert world.run_timer().payouts, "the timer does not sign its evicted payout anew"


@wallet_event
def late_miner(world):
    """A miner still had a payout that the timer has given up."""
    world.draw.choice([eviction_for_good, kill_while_sending])(world)
    world.run_timer()
    world.mine_dropped()


@wallet_event
def fees_rise_after_sending(world):
    payout = send_next_payout(world)
    world.coin.mine(FINAL_DEPTH, transactions=[], at=0)
    world.run_timer()
    assert world.coin.call("getmempooldescendants", payout.txid), "the timer does not raise a fee that is too low"


@wallet_event
def fees_above_the_limit(world):
    """It lasts for more runs than the wallet's backup has spare addresses."""
    pay_all(world)
    world.coin.set_wallet_rate(world.server.wallet, world.coin.scaled("0.09"))

    def is_refused():
        wait_until_payable(world, world.members.present_round())
        outcome = world.run_timer()
        assert outcome.sent == []
        return not follow_advice(world, outcome) and outcome.code == 1 and "fees have fallen" in outcome.text

    wait_for_period(world)
    assert any(is_refused() for _ in range(20)), "the timer does not say that the fee is too high"
    wait("the node to name the stop", 120, lambda: "fee" in judge.read_stop(world))
    for _ in range(KEY_POOL + 1):
        assert world.run_timer().sent == []
    world.coin.set_wallet_rate(world.server.wallet, 0)


@wallet_event
def coin_without_blocks(world):
    """Who has sold is not known while no block is dated after a period."""
    pay_all(world)
    members, last = world.members, world.members.present_round() + world.server.plan.rounds
    wait("a period without blocks", 300, lambda: members.sealed_round(world.server.node) > last)
    assert world.run_timer().code == 0


@wallet_event
def reorganisation(world):
    """It undoes a payout that is not final."""
    payout = send_next_payout(world)
    world.coin.mine(depth := world.draw.randrange(1, FINAL_DEPTH), at=0)
    world.run_timer()
    world.coin.reorganise(depth, {it.txid for _, it in judge.list_spends(world, world.coin.height - depth)})
    assert payout not in [it for _, it in world.list_payouts()]


def undo_closed_payouts(world, *, has_conflict):
    """Returns the transactions that are undone. Payments without a mark stay, since no tool would send them again."""
    send_next_payout(world)
    pay_all(world)
    coin, spends = world.coin, judge.list_spends(world)
    newest = max(height for height, it in spends if world.rounds_of(it))
    # A deeper one would undo rewards that are spent already.
    depth = world.draw.choice([coin.maturity, world.draw.randint(1, coin.maturity)])
    depth = max(depth, coin.height - newest + 1)

    kept_up_to = max([coin.height - depth, *(height for height, it in spends if it.txid in world.unmarked)])
    undone = [it for height, it in spends if height > kept_up_to]
    payouts = [it for it in undone if world.rounds_of(it)]
    world.log(f"    {depth} blocks are replaced, with the payouts {[show(world.rounds_of(it)) for it in payouts]}")
    for it in payouts:
        world.undone.setdefault(world.rounds_of(it), world.signings[it.txid])

    conflict = None
    if has_conflict:
        # The wallet's own payment to itself takes a coin of the first payout, or of a merge before it.
        conflict = coin.sign_sweep(world.server.wallet, undone[0].inputs[:1], coin.treasury_address)
        world.unmarked[conflict.txid] = range(0)
    coin.reorganise(depth, {it.txid for it in undone}, conflict)
    world.dropped += undone
    world.members.wait_for_ledger(world.server.node)
    return undone


@wallet_event
def deep_reorganisation(world):
    payouts = list(filter(world.rounds_of, undo_closed_payouts(world, has_conflict=False)))
    world.coin.evict_all()
    pay_all(world)

    mined = [it for _, it in world.list_payouts()]
    missing = [show(world.rounds_of(it)) for it in payouts if it not in mined]
    assert not missing, f"the payouts {missing} are not sent again as they were signed"


@wallet_event
def deep_reorganisation_with_conflict(world):
    """The plan changes meanwhile, and the undone payouts must keep their amounts."""
    first, *later = undo_closed_payouts(world, has_conflict=True)
    void = {first.txid: first}
    for it in later:
        if any(txid in void for txid, _ in it.inputs):
            void[it.txid] = it

    # The others are back in the mempool.
    world.coin.make_final()
    amount_raised(world)
    outcome = world.run_timer()
    if void := list(filter(world.rounds_of, void.values())):
        assert "hypernode-wallet answer" in outcome.text, "the timer does not ask about a payout that has a conflict"
        judge.check_withdrawn(world, void)
    pay_all(world)


# The server


@wallet_event
def kill_before_sending(world):
    send_next_payout(world, kill_at="before")


@wallet_event
def kill_while_sending(world):
    """Only a miner has got the payout."""
    world.dropped.append(send_next_payout(world, kill_at="before"))


@wallet_event
def kill_after_sending(world):
    send_next_payout(world, kill_at="after")


@wallet_event
def directory_lost(world):
    send_next_payout(world)
    shutil.rmtree(STATE / "payouts")


def restore_wallet(world):
    world.coin.unload_wallet(world.server.wallet)
    return world.coin.restore_backup()


@wallet_event
def server_lost(world):
    """The new server has the reader's key, the command, and the wallet's backup of day one."""
    send_next_payout(world)
    world.coin.mine(world.draw.choice([0, 1, FINAL_DEPTH]), at=0)
    shutil.rmtree(STATE)
    world.server.wallet = restore_wallet(world)


@wallet_event
def wallet_restarted(world):
    send_next_payout(world)
    world.coin.restart_node()


@wallet_event
def wallet_emptied(world):
    coin, wallet = world.coin, world.server.wallet
    pay_all(world)
    sweep = coin.sign_sweep(wallet, coin.list_coins(wallet), coin.mining_address)
    world.unmarked[sweep.txid] = range(0)
    coin.mine(transactions=[sweep], at=0)


# The maintainer


def change_plan(world, **changes):
    world.server.plan = replace(world.server.plan, **changes)
    world.log(f"    the plan is now {' '.join(map(str, world.server.plan.list_options()))}")


def scale(value, factor):
    if "%" in value:
        return f"{min(Decimal(value.rstrip('%')) * factor, Decimal(95)):f}%"
    return f"{Decimal(value) * factor:f}"


@wallet_event
def amount_raised(world):
    change_plan(world, value=scale(world.server.plan.value, 2), dates=())


@wallet_event
def amount_lowered(world):
    change_plan(world, value=scale(world.server.plan.value, Decimal("0.5")), dates=())


@wallet_event
def length_changed(world):
    change_plan(world, rounds=7 - world.server.plan.rounds)


@wallet_event
def halving_entered(world):
    """It is entered ahead, and may also change between coins and a share of the rewards."""
    plan = world.server.plan
    first = max([world.members.present_round(), *(it for it, _ in plan.dates)]) + world.draw.randint(1, 4)
    values = [scale(plan.value, Decimal("0.5")), *["45%", str(world.coin.scaled(2))] * (not plan.is_per_round)]
    change_plan(world, dates=(*plan.dates, (first, world.draw.choice(values))))


def write_payout(world, rounds, coins):
    """Returns the file, and the rounds as the seals have made them."""
    folder = world.network.directory / f"by-hand-{os.urandom(4).hex()}"
    words = ["rewards", "--from", str(rounds[0]), "--to", str(rounds[-1]), "--amount", coins, "--payout", folder]
    world.members.wait_for_ledger()
    answer = wait("the payout file", 120, lambda: world.server.node.ask(*words))
    return answer["file"], range(answer["from"], answer["to"] + 1)


def pay_with_tool(world, rounds, coins):
    coins = str(world.coin.scaled(coins))
    file, rounds = write_payout(world, rounds, coins)
    words = ["pay", "--ledger", world.members.ledger, "--max-fee", world.max_fee, "--send", file]

    for _ in range(STEPS_MAX):
        outcome = world.run_tool(words, world.server.wallet, Plan(rounds[0], len(rounds), coins))
        if outcome.payouts or not ("add coins" in outcome.text or "again after the next block" in outcome.text):
            return outcome
        follow_advice(world, outcome)
        world.coin.mine(at=0)
    raise AssertionError(f"`pay` gets nowhere: {outcome.text}")


def wait_for_unpaid_rounds(world):
    """Returns sealed rounds that follow all payouts, and in which somebody has earned."""
    first = world.find_next_round()
    last = wait_until_payable(world, max(first, world.members.present_round() - 1))
    # The judge reads their figures there.
    world.members.wait_for_seal(last, world.members.witness)
    return range(first, last + 1)


@wallet_event
def early_payout(world):
    pay_all(world)
    pay_with_tool(world, wait_for_unpaid_rounds(world), "7")


@wallet_event
def payout_out_of_order(world):
    """It leaves a gap before it."""
    pay_all(world)
    gap = wait_for_unpaid_rounds(world)
    pay_with_tool(world, range(gap.stop, wait_until_payable(world, gap.stop) + 1), "7")


@wallet_event
def payout_repeated(world):
    """A slip: the rounds of the last payout again, with another amount."""
    rounds = world.rounds_of(send_next_payout(world))
    assert pay_with_tool(world, rounds, "9").payouts == []


@wallet_event
def payout_overlapping(world):
    """A slip: everything from the first round on."""
    last = world.rounds_of(send_next_payout(world))[-1]
    rounds = range(world.server.plan.first_round, wait_until_payable(world, last + 1) + 1)
    assert pay_with_tool(world, rounds, "9").payouts == []


def pay_without_mark(world, amounts, rounds):
    txid = world.coin.pay(world.server.wallet, amounts, world.coin.treasury_address)
    world.unmarked[txid] = rounds
    world.coin.make_final()
    return txid


@wallet_event
def payout_without_mark(world):
    """The maintainer pays the next rounds with the wallet alone, and tells nobody."""
    send_next_payout(world)
    pay_all(world)
    rounds = wait_for_unpaid_rounds(world)
    signing = Signing(rounds, Plan(rounds[0], len(rounds), str(world.coin.scaled(2))), gifts=())

    parts = judge.work_out_parts(world, signing)
    amounts = {it.address: f"{float(parts[it.script]):.8f}" for it in world.members if parts[it.script]}
    world.signings[pay_without_mark(world, amounts, rounds)] = signing


@wallet_event
def present_without_mark(world):
    """It pays no round, and the timer cannot know that."""
    pay_all(world)
    pay_without_mark(world, {node.address: world.coin.scaled("0.01") for node in world.members}, range(0))


# A stranger


def give(world, rounds, coins):
    coin, node = world.coin, world.draw.choice(list(world.members))
    coins = coin.scaled(coins)
    outputs = {node.address: coins, "data": encode_mark(world.members.network_id, rounds)}
    world.gifts.append(Gift(coin.pay("miner", outputs, coin.mining_address), rounds, node.script, coins))
    coin.make_final()


def find_next_period(world):
    return range(world.find_next_round(), world.find_next_round() + world.server.plan.rounds)


@wallet_event
def strangers_dust(world):
    give(world, range(10_000), Decimal("0.01"))


@wallet_event
def strangers_part(world):
    give(world, find_next_period(world), Decimal("0.1"))


@wallet_event
def strangers_gift(world):
    give(world, find_next_period(world), Decimal(30))


# The nodes


def sell(world):
    """The board's holder spends its collateral, unless it has done so before."""
    if not world.sale_height:
        coin = world.coin
        coin.mine(transactions=[coin.sign_sweep("holders", world.members.board.collateral, coin.mining_address)])
        world.sale_height = coin.height


@node_event
def sale(world):
    sell(world)


@node_event
def stuck_list(world):
    """The readers no longer agree, so a seller stays listed for longer than it has a right to shares."""
    members = world.members
    members.stop_follower(members.witness_ledger)
    members.wait_for_seal(members.present_round() + 1)
    sell(world)

    last = members.present_round() + 8
    while members.present_round() < last:
        send_next_payout(world)
    members.start_follower(members.witness_ledger)


@node_event
def node_restarted(world):
    send_next_payout(world)
    node = world.draw.choice([world.server.node, world.members.board])
    world.draw.choice([node.stop, node.kill])()
    world.coin.make_final()
    world.run_timer()
    world.members.start(node)


@node_event
def full_disk(world):
    """Another program fills the disks of the payer's node and of its timer, while a period is unpaid."""
    members, spare_bytes = world.members, world.draw.choice([0, 30_000_000])
    world.coin.make_final()
    wait_for_period(world)
    fillers = [fill_disk(world.server.node.directory, spare_bytes), fill_disk(STATE.parent, 0)]

    world.run_timer()
    last = members.present_round() + 4
    members.wait("the shortage to last", lambda: members.present_round() > last)
    for it in fillers:
        it.unlink()


def fill_disk(folder, spare_bytes):
    """The node may write meanwhile, so the file grows until the disk refuses, and then gives the spare room back."""
    file = folder / "other-program"
    assert "No space left" in attempt("dd", "if=/dev/zero", f"of={file}", "bs=1M").stderr
    os.truncate(file, file.stat().st_size - spare_bytes)
    return file


@node_event
def reader_replaced(world):
    """The paying server dies. The keepers name the spare one, which pays from the wallet's backup. It happens once."""
    if world.old_server:
        return
    members, old = world.members, world.server
    send_next_payout(world)
    old.node.kill()
    old.state = STATE.rename(STATE.with_name("old-server"))
    world.old_server, world.server = old, Server(members.spare, restore_wallet(world), old.plan)

    new = members.spare
    words = ["network", "trust", "--file", world.network.directory / "list.json", "--key", members.restart_key]
    words += ["--out", world.network.directory / "listed.toml"]
    members.witness.ask(*words, "--remove", old.node.public_key, "--add-reader", f"{new.public_key}@{new.ip}")
    members.wait("the new list", lambda: new.ask("network", "trust")["in_force"])

    send_next_payout(world)
    pay_all(world)
    members.start(old.node)


@node_event
def server_returns(world):
    """Nobody has turned the timer of the replaced server off. Its store knows nothing of later payouts."""
    reader_replaced(world)
    members, old = world.members, world.old_server
    pay_all(world)
    world.coin.load_wallet(old.wallet)
    world.run_timer(old)
    world.coin.make_final()

    members.wait_for_seal(wait_for_period(world) + 2, old.node)
    outcome = world.run_timer(old)
    assert (outcome.code, outcome.sent) == (1, []), "the old server goes on paying beside the new one"
    assert "timer-off" in outcome.text and "--take-over" in outcome.text
    world.coin.unload_wallet(old.wallet)


def lose_quorum(world):
    """Returns the two nodes that are stopped, once blocks have stopped too."""
    members = world.members
    stopped = [it for it in members if it not in (world.server.node, members.witness)]
    for it in stopped:
        it.kill()
    members.wait("the standstill", lambda: members.present_round() > members.sealed_round() + 5)

    world.coin.make_final()
    world.run_timer()
    return stopped


@node_event
def standstill(world):
    for it in lose_quorum(world):
        world.members.start(it)


@node_event
def keepers_restart(world):
    members, stopped = world.members, lose_quorum(world)
    words = ["network", "restart", "--key", members.restart_key, "--out", world.network.directory / "restarted.toml"]
    members.wait("the restart", lambda: run(*members.witness.command(*words)))
    members.wait_for_seal(members.present_round())
    for it in stopped:
        members.start(it)
