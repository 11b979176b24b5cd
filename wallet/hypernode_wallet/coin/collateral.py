"""Finds a wallet's collaterals, and keeps them from being spent like other coins.

A wallet picks coins from all its addresses, except those that are locked. Locks can get lost, and they only steer the
wallet's choice of coins. So each command locks the collaterals anew, and checks the inputs of its transaction before
that is signed. `start_lock.py` keeps the locks across a restart of the wallet.
"""

from dataclasses import dataclass, replace
from decimal import Decimal

from ..base.common import Failure, Json
from ..base.network import Network
from ..base.registration import WEIGHT_MAX, Node, find_registration, output_script, show_node
from .rpc import RPC_INVALID_ADDRESS_OR_KEY, Rpc, RpcFailure, Unavailable
from .wallet import CoinId, coins_spent_by, outpoint_of

# A collateral's address is labelled with the network's name and this.
LABEL_SUFFIX = " collateral"


@dataclass(frozen=True)
class Collateral:
    network_name: str
    node: Node
    txid: str
    vout: int
    amount: Decimal
    # Both in hex.
    script: str
    reward_script: str

    @property
    def coin(self) -> CoinId:
        return self.txid, self.vout


def label_for(network: Network) -> str:
    return network.name + LABEL_SUFFIX


def read_collateral(network: Network, txid: str, transaction: Json) -> Collateral | None:
    """The collateral that a decoded transaction makes, if any."""
    found = find_registration(network, transaction)
    if not found or found.vout is None:
        return None
    output, reward_script = transaction["vout"][found.vout], found.reward_script or ""
    return Collateral(network.name, found.node, txid, found.vout, output["value"], output_script(output), reward_script)


def find_collaterals(network: Network, rpc: Rpc) -> list[Collateral]:
    """The unspent ones of this network, and those that another network's label shows.

    It goes by the payloads, since a restored wallet has no labels, and a raised fee changes ids and positions.
    """
    candidates = {(it["txid"], it["vout"]): [network] for it in rpc.call("listlockunspent") if "vout" in it}
    for it in rpc.call("listunspent", 0):
        networks = [network] * (it["amount"] >= network.collateral) + guess_other_networks(network, it)
        if networks and "vout" in it:
            candidates[it["txid"], it["vout"]] = networks

    collaterals = []
    for (txid, vout), networks in sorted(candidates.items()):
        try:
            transaction = rpc.call("decoderawtransaction", rpc.call("gettransaction", txid, True)["hex"])
        except RpcFailure as failure:
            # Dogecoin lets a user lock any output, even of a transaction that the wallet does not have.
            if failure.code == RPC_INVALID_ADDRESS_OR_KEY:
                continue
            raise
        readings = (read_collateral(it, txid, transaction) for it in networks)
        found = next((it for it in readings if it and it.vout == vout), None)
        if found and rpc.call("gettxout", txid, vout):
            collaterals.append(found)
    return collaterals


def guess_other_networks(network: Network, coin: Json) -> list[Network]:
    """A label gives the name of a network, and the amount leaves one size of its collateral for each weight."""
    label = str(coin.get("label", coin.get("account", "")))
    if not label.endswith(LABEL_SUFFIX) or label == label_for(network):
        return []
    other = replace(network, name=label.removesuffix(LABEL_SUFFIX), has_rules=True)
    return [replace(other, collateral=int(coin["amount"] // weight)) for weight in range(1, WEIGHT_MAX + 1)]


def lock_collaterals(network: Network, rpc: Rpc) -> list[Collateral]:
    if collaterals := find_collaterals(network, rpc):
        lock_coins(rpc, [it.coin for it in collaterals])
    return collaterals


def lock_coins(rpc: Rpc, coins: list[CoinId]) -> bool:
    """Returns whether the wallet keeps its locks when it stops."""
    outpoints = [outpoint_of(it) for it in coins]
    try:
        # Bitcoin and Dash can store a lock, also one that was temporary. Other coins refuse the third argument.
        rpc.call("lockunspent", False, outpoints, True)
        return True
    except Unavailable:
        raise
    except RpcFailure:
        locked = rpc.call("listlockunspent")

    for outpoint in outpoints:
        if outpoint not in locked:
            lock_until_restart(rpc, outpoint)
    return False


def lock_until_restart(rpc: Rpc, outpoint: Json) -> None:
    try:
        rpc.call("lockunspent", False, [outpoint])
    except RpcFailure as failure:
        # A run of `relock` may have been quicker.
        if "already locked" not in str(failure):
            raise


def list_free_coins(network: Network, rpc: Rpc, *, from_strangers: bool = False) -> dict[CoinId, Decimal]:
    """The coins that may be spent, oldest first. No collateral is among them, even if its lock has no effect.
    Unmined coins that another wallet has sent count only `from_strangers`."""
    listed = rpc.call("listunspent", 0, 2**31 - 1, [], from_strangers)
    # Litecoin's confidential coins have no `vout`.
    coins = [it for it in listed if it.get("spendable", True) and "vout" in it]
    coins.sort(key=lambda it: (-it["confirmations"], it["txid"], it["vout"]))
    collaterals = {it.coin for it in lock_collaterals(network, rpc)}
    return {coin: it["amount"] for it in coins if (coin := (it["txid"], it["vout"])) not in collaterals}


def refuse_to_spend(collaterals: list[Collateral], transaction: Json) -> None:
    for it in collaterals:
        if it.coin in coins_spent_by(transaction):
            problem = f"the wallet ignores its lock, and would spend the collateral of {show_node(it.node)}"
            raise Failure(f"{problem}, so nothing is sent; use another wallet")
