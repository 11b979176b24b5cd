"""Chooses the coins for a part of a payout, sends it, and explains why a wallet or a node refuses one."""

from collections.abc import Collection
from decimal import Decimal

from ..base.common import Failure, Json
from ..coin.mempool import wait_until_shown
from ..coin.rpc import Rpc, RpcFailure
from ..coin.wallet import CoinId, broadcast, coins_spent_by, fund, outpoint_of
from ..payouts.payer import LacksCoins, MustWait
from ..payouts.payout import Part

AFTER_NEXT_BLOCK = "run the same command again after the next block"
# How nodes refuse a transaction that pays too little. The last is Dogecoin's.
LOW_FEE_WORDS = ("fee not met", "insufficient fee", "mempool full", "insufficient priority")


def choose_coins(free: dict[CoinId, Decimal], required: set[CoinId], total: Decimal) -> set[CoinId]:
    """The required coins, the oldest one, and as many of the largest as it takes to exceed the total."""
    chosen = required | set(list(free)[:1])
    missing = total - sum(free[it] for it in chosen)
    for coin in sorted((it for it in free if it not in chosen), key=lambda it: -free[it]):
        if missing < 0:
            break
        chosen.add(coin)
        missing -= free[coin]
    return chosen


def require_funds(free: dict[CoinId, Decimal], total: Decimal) -> None:
    if (balance := sum(free.values(), Decimal(0))) <= total:
        raise LacksCoins(
            f"Insufficient funds: the wallet can spend {balance:f} coins, and needs {total:f} and a fee; add coins "
            "first. Collaterals do not count, nor do coins that are locked, only watched, or in Litecoin's MWEB"
        )


def fund_part(rpc: Rpc, part: Part, free: dict[CoinId, Decimal], required: set[CoinId], options: Json) -> Json:
    """Makes an unsigned transaction that spends the required coins, and only free ones."""
    chosen = choose_coins(free, required, part.total)
    if not all(rpc.call_each("gettxout", list(chosen))):
        raise Failure(
            "the wallet lists coins that are spent, so it may have missed a payout; try again, "
            "and if this stays, let the wallet rescan the chain"
        )

    outputs = {it.address: it.coins for it in part.payments} | {"data": part.mark.encode().hex()}
    try:
        transaction = fund(rpc, list(map(outpoint_of, sorted(chosen))), outputs, options)
    except RpcFailure as failure:
        raise explain_refusal(failure) from None

    # The wallet adds the change, and further coins if the fee needs them.
    if not coins_spent_by(transaction) <= free.keys():
        raise Failure("the wallet would pay the fee from a collateral or another reserved coin; add coins first")
    if not chosen <= coins_spent_by(transaction) or not part.is_paid_by(transaction):
        raise Failure("the wallet has changed the payout's coins or payments, so it is not sent; use another wallet")
    return transaction


def send_and_see(rpc: Rpc, signed: str) -> None:
    """Returns once the wallet knows that the transaction's coins are spent."""
    require_shown(rpc, [broadcast(rpc, signed)])


def require_shown(rpc: Rpc, txids: Collection[str]) -> None:
    """Whatever was signed next would spend the same coins, and only one of the two could be mined."""
    if not wait_until_shown(rpc, txids):
        reason = "the coin's node has taken a transaction, and still holds it back from its mempool"
        raise MustWait(reason, "see whether the node has peers, and run the same command again")


def is_about_fee(failure: RpcFailure) -> bool:
    return any(words in str(failure) for words in LOW_FEE_WORDS)


def is_about_mempool_chain(failure: RpcFailure) -> bool:
    """A node holds only so many transactions that depend on each other."""
    return any(it in str(failure) for it in ("mempool chain", "too-long-mempool-chain", "too-large-cluster"))


def explain_refusal(failure: RpcFailure) -> Failure:
    """Adds what to do to the reason for which a transaction was not funded or not sent."""
    reason = str(failure)
    if "too small" in reason or "dust" in reason:
        advice = "round small amounts up with --at-least, such as --at-least 0.01"
    elif "too large" in reason or "tx-size" in reason:
        # These have their advice already.
        return failure
    elif is_about_mempool_chain(failure):
        return MustWait(reason, AFTER_NEXT_BLOCK)
    elif "Insufficient funds" in reason:
        return LacksCoins(f"{reason}; the wallet has too little for the fee, so add coins")
    elif "maxtxfee" in reason:
        advice = "set a higher maxtxfee in the .conf of the coin's node, and restart it; or wait until fees have fallen"
    elif is_about_fee(failure):
        advice = "give a higher --fee-rate, and by hand also --raise-fee"
    else:
        advice = "it is safe to try again"
    return type(failure)(f"{reason}; {advice}", failure.code)
