"""Chooses the coins for a part of a payout, and has the wallet sign its transaction."""

from decimal import Decimal

from .collateral import lock_collaterals
from .common import Failure, Json
from .network import Network
from .payout import Part
from .payout_history import Attempt, CoinId, coins_spent_by
from .rpc import Rpc, RpcFailure
from .wallet import fund, sign


def list_wallet_coins(rpc: Rpc) -> list[Json]:
    # The last argument leaves out unconfirmed coins from strangers. Litecoin's confidential coins have no `vout`.
    return [it for it in rpc.call("listunspent", 0, 2**31 - 1, [], False) if it["spendable"] and "vout" in it]


def list_free_coins(network: Network, rpc: Rpc) -> dict[CoinId, Decimal]:
    """The coins that a payout may spend, oldest first. No collateral is among them, even if its lock has no effect."""
    coins = sorted(list_wallet_coins(rpc), key=lambda it: (-it["confirmations"], it["txid"], it["vout"]))
    collaterals = {(it.txid, it.vout) for it in lock_collaterals(network, rpc)}
    return {coin: it["amount"] for it in coins if (coin := (it["txid"], it["vout"])) not in collaterals}


def choose_coins(free: dict[CoinId, Decimal], required: set[CoinId], total: Decimal) -> set[CoinId]:
    """The required coins, the oldest one, and as many of the largest as it takes to exceed the total."""
    chosen = required | set(list(free)[:1])
    for coin in sorted(free, key=lambda it: -free[it]):
        if sum(free[it] for it in chosen) > total:
            break
        chosen.add(coin)
    return chosen


def require_funds(free: dict[CoinId, Decimal], total: Decimal) -> None:
    if (balance := sum(free.values(), Decimal(0))) <= total:
        raise Failure(
            f"Insufficient funds: the wallet can spend {balance:f} coins, and needs {total:f} and a fee; add coins "
            "first. Collaterals do not count, nor do coins that are locked, only watched, or in Litecoin's MWEB"
        )


def sign_part(rpc: Rpc, part: Part, free: dict[CoinId, Decimal], required: set[CoinId]) -> Attempt:
    """Makes a transaction that spends the required coins, and only free ones. Nothing is sent."""
    chosen = choose_coins(free, required, part.total)
    if not all(rpc.call("gettxout", *coin) for coin in chosen):
        raise Failure(
            "the wallet lists coins that are spent, so it may have missed a payout; try again, "
            "and if this stays, let the wallet rescan the chain"
        )
    # We do not ask for a replaceable transaction: Litecoin 0.21 crashes in `bumpfee` if one has an OP_RETURN.
    inputs = [{"txid": txid, "vout": vout} for txid, vout in sorted(chosen)]
    outputs = {it.address: it.coins for it in part.payments} | {"data": part.mark.encode().hex()}
    try:
        transaction = fund(rpc, inputs, outputs, {})
    except RpcFailure as failure:
        raise explain_refusal(failure) from None
    # The wallet adds the change, and further coins if the fee needs them.
    if not coins_spent_by(transaction) <= free.keys():
        raise Failure("the wallet would pay the fee from a collateral or another reserved coin; add coins first")
    if not chosen <= coins_spent_by(transaction) or not part.is_paid_by(transaction):
        raise Failure("the wallet has changed the payout's coins or payments, so it is not sent; use another wallet")
    signed = sign(rpc, transaction["hex"])
    return Attempt(rpc.call("decoderawtransaction", signed)["txid"], part.mark, signed)


def explain_refusal(failure: RpcFailure) -> Failure:
    """Adds what to do to the reason for which a transaction was not funded or not sent."""
    reason = str(failure)
    if "too small" in reason or "dust" in reason:
        advice = "round small amounts up with --at-least 0.0001, or 0.01 on Dogecoin"
    elif "too large" in reason or "tx-size" in reason:
        advice = "merge the wallet's small coins by sending them to yourself, and try again"
    elif "mempool chain" in reason or "too-long-mempool-chain" in reason:
        advice = "run the same command again after the next block"
    else:
        advice = "it is safe to try again"
    return Failure(f"{reason}; {advice}")
