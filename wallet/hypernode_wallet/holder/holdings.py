"""The holder's command `holdings`."""

from decimal import Decimal

from ..base.common import Json, log
from ..base.network import Network
from ..base.registration import Node, show_node
from ..coin.coins import require_same_coin
from ..coin.collateral import Collateral, list_free_coins
from ..coin.rpc import Rpc
from ..coin.sync import require_in_sync
from ..coin.wallet import address_of, name_of, outpoint_of
from .attempts import find_sent
from .holding import locate_collaterals
from .lock import Consent, protect
from .vault import Wallets, advise_on_other_vaults, open_wallets


def holdings(network: Network, rpc: Rpc, vault: str | None, *, lock_at_start: bool, as_json: bool) -> Json:
    """List your collaterals, registrations and unmined transactions. It locks the collaterals, and sends nothing."""
    require_same_coin(network, rpc)
    require_in_sync(rpc)
    locked_before = rpc.call("listlockunspent")
    with open_wallets(rpc, vault) as wallets:
        held = locate_collaterals(network, wallets)
        rows = []
        for collateral, wallet in held.items():
            place = describe_place(wallets, collateral, wallet)
            if wallet is wallets.own and outpoint_of(collateral.coin) not in locked_before:
                node = show_node(collateral.node)
                log(f"warning: the collateral of {node} had no lock, so a payment could have spent it")
            rows.append(make_row("collateral", collateral.node, collateral.txid, collateral.amount, place))

        alive = (it for it in find_sent(network, *wallets.both) if not it.is_abandoned)
        for it in {(it.txid, it.collateral): it for it in alive}.values():
            kind = "leave" if it.is_leaving else "registration"
            rows.append(make_row(kind, it.collateral.node, it.txid, it.collateral.amount, it.describe()))

        if wallets.vault and (rest := sum(list_free_coins(network, wallets.vault).values(), Decimal(0))):
            state = f"in the wallet {name_of(wallets.vault)!r}; `leave` without a node brings them into yours"
            rows.append(make_row("other coins", None, None, rest, state))
        has_collateral = wallets.own in held.values()

    if advice := advise_on_other_vaults(rpc):
        log(f"This may not be all: {advice}")
    protection = {}
    if has_collateral or lock_at_start:
        protection = protect(network, rpc, Consent.of(lock_at_start=lock_at_start)).to_json()

    if as_json:
        return {"holdings": rows} | protection
    lines = {f"{number}. {it['kind']}": describe_row(network, it) for number, it in enumerate(rows, 1)}
    return (lines or {"holdings": "none"}) | protection


def describe_place(wallets: Wallets, collateral: Collateral, wallet: Rpc | None) -> str:
    if not wallet:
        return f"on {address_of(wallets.own, collateral.script)}, in no wallet that is loaded here"
    name = name_of(wallet)
    place = f"in the wallet {name!r}" if name else "in the default wallet"
    if wallet is wallets.vault:
        return f"{place}, which the backup of yours does not cover; `change` or `leave` brings it into yours"
    return place


def make_row(kind: str, node: Node | None, txid: str | None, amount: Decimal, state: str) -> Json:
    return {"kind": kind, "node": node and str(node), "transaction": txid, "amount": f"{amount:.8f}", "state": state}


def describe_row(network: Network, row: Json) -> str:
    transaction = row["transaction"] and f"transaction {row['transaction']}"
    # A registration has no coins beside its collateral.
    amount = None if row["kind"] == "registration" else network.show(Decimal(row["amount"]))
    node = row["node"] and show_node(row["node"])
    return ", ".join(filter(None, [amount, node, row["state"], transaction]))
