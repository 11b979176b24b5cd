"""Finds a wallet's collaterals, and keeps them from being spent like other coins.

A wallet picks coins from all its addresses, and most wallets forget their locks when they stop. So a collateral goes
to a second wallet where possible, the vault, which is loaded only while one of our commands needs it. Locks only steer
the wallet's choice of coins: we check the inputs of each transaction ourselves before it is signed.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal

from .common import Failure, Json, log
from .network import Network
from .registration import Node, find_registration
from .rpc import RPC_INVALID_ADDRESS_OR_KEY, Rpc, RpcFailure, Unavailable
from .wallet import CoinId, has_keys, is_encrypted

VAULT_SUFFIX = "hypernode-collateral"


@dataclass(frozen=True)
class Collateral:
    node: Node
    txid: str
    vout: int
    amount: Decimal

    @property
    def outpoint(self) -> Json:
        return {"txid": self.txid, "vout": self.vout}


def find_collaterals(network: Network, rpc: Rpc) -> list[Collateral]:
    """Goes by the payloads, since a restored wallet has no labels, and a raised fee changes ids and positions."""
    large = [coin for coin in rpc.call("listunspent", 0) if coin["amount"] >= network.collateral]
    outpoints = {(coin["txid"], coin["vout"]) for coin in rpc.call("listlockunspent") + large if "vout" in coin}
    collaterals = []
    for txid, vout in sorted(outpoints):
        try:
            transaction = rpc.call("decoderawtransaction", rpc.call("gettransaction", txid, True)["hex"])
        except RpcFailure as failure:
            # Dogecoin lets a user lock any output, even of a transaction that the wallet does not have.
            if failure.code == RPC_INVALID_ADDRESS_OR_KEY:
                continue
            raise
        registration = find_registration(network, transaction)
        if registration and registration.vout == vout and (unspent := rpc.call("gettxout", txid, vout)):
            collaterals.append(Collateral(registration.node, txid, vout, unspent["value"]))
    return collaterals


def lock_collaterals(network: Network, rpc: Rpc) -> list[Collateral]:
    collaterals, locked = find_collaterals(network, rpc), rpc.call("listlockunspent")
    if outpoints := [it.outpoint for it in collaterals]:
        try:
            # Bitcoin and Dash can store a lock, also one that was temporary. Other coins refuse the third argument.
            rpc.call("lockunspent", False, outpoints, True)
        except Unavailable:
            raise
        except RpcFailure:
            if unlocked := [it for it in outpoints if it not in locked]:
                rpc.call("lockunspent", False, unlocked)
    return collaterals


def list_free_coins(network: Network, rpc: Rpc, *, from_strangers: bool = False) -> dict[CoinId, Decimal]:
    """The coins that may be spent, oldest first. No collateral is among them, even if its lock has no effect.
    Unmined coins that another wallet has sent count only `from_strangers`."""
    listed = rpc.call("listunspent", 0, 2**31 - 1, [], from_strangers)
    # Litecoin's confidential coins have no `vout`.
    coins = [it for it in listed if it.get("spendable", True) and "vout" in it]
    coins.sort(key=lambda it: (-it["confirmations"], it["txid"], it["vout"]))
    collaterals = {(it.txid, it.vout) for it in lock_collaterals(network, rpc)}
    return {coin: it["amount"] for it in coins if (coin := (it["txid"], it["vout"])) not in collaterals}


def refuse_to_spend(collaterals: list[Collateral], transaction: Json) -> None:
    inputs = {(spent.get("txid"), spent.get("vout")) for spent in transaction["vin"]}
    for it in collaterals:
        if (it.txid, it.vout) in inputs:
            raise Failure(f"the wallet would spend the collateral of {it.node}, so nothing is sent; use another wallet")


def vault_name(rpc: Rpc) -> str:
    # A wallet's name may be empty, or a path.
    name = re.sub(r"[/\\:]", "_", rpc.call("getwalletinfo").get("walletname", ""))
    return f"{name}-{VAULT_SUFFIX}".lstrip("-")


def list_vaults(rpc: Rpc) -> list[str]:
    """The vaults of all wallets on this node. A wallet that was restored under another name has not its own."""
    listed = rpc.call_optional("listwalletdir") or {"wallets": []}
    return sorted(it["name"] for it in listed["wallets"] if it["name"].endswith(VAULT_SUFFIX))


def find_vault_obstacle(rpc: Rpc) -> str | None:
    """Why no vault can be created for this wallet, or why coins would be less safe in it."""
    if not rpc.call_optional("listwalletdir"):
        return "this coin's node cannot manage several wallets"
    if not has_keys(rpc):
        return "this wallet's keys are kept elsewhere"
    if is_encrypted(rpc):
        return "this wallet is encrypted, and a new one would not be"
    if rpc.call("getblockchaininfo").get("pruned"):
        return "a node that prunes cannot load a wallet that was closed for long"
    return None


def pin_wallet(rpc: Rpc) -> Rpc:
    """Names the wallet in the URL, since a node has no default wallet while the vault is loaded too."""
    return rpc.for_wallet(rpc.call("getwalletinfo")["walletname"])


@contextmanager
def open_wallets(
    network: Network, rpc: Rpc, create_vault: bool = False, name: str | None = None
) -> Iterator[list[Rpc]]:
    """Gives the holder's wallet, and then its vault if it has one. `name` is another vault in place of that."""
    vaults = list_vaults(rpc) if network.has_rules else []
    if name is not None and name not in vaults:
        raise Failure(f"--vault: the coin's node has no wallet {name!r} with collaterals; `holdings` lists them")
    exists = bool(vaults) and (name or vault_name(rpc)) in vaults
    if not exists and not create_vault:
        yield [rpc]
        return
    wallet, name = pin_wallet(rpc), name or vault_name(rpc)
    vault, was_loaded = rpc.for_wallet(name), name in rpc.call("listwallets")
    if not was_loaded:
        # A wallet that was closed for months has many blocks to read.
        rpc.call("loadwallet" if exists else "createwallet", name, timeout=None)
    try:
        yield [wallet, vault]
    finally:
        try:
            if not was_loaded:
                vault.call("unloadwallet")
        except RpcFailure as failure:
            # An error here would hide that a transaction was sent.
            log(f"warning: the wallet {name} is still loaded: {failure}")
