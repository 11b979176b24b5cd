"""What a holder's wallet has sent: registrations, and attempts to end them. The command `holdings` lists it.

A wallet's list of coins does not show all of this. A collateral may have gone to another wallet, and one that an
unmined transaction spends is hidden, also after that transaction has left the mempool.
"""

from collections import defaultdict
from dataclasses import dataclass
from decimal import Decimal

from .collateral import find_collaterals, list_vaults, open_wallets, vault_name
from .common import Json, log
from .fees import is_in_mempool
from .network import Network
from .registration import Node, find_registration
from .rpc import Rpc
from .wallet import CoinId, coins_spent_by, find_transaction, is_sent

# A registration has a collateral, a payload and change. Payouts have a payload too, and many more outputs.
REGISTRATION_OUTPUTS_MAX = 8


@dataclass(frozen=True)
class Sent:
    """A transaction of a wallet that registers a node or ends its registration."""

    wallet: Rpc
    node: Node
    is_leaving: bool
    txid: str
    signed: str
    inputs: set[CoinId]
    amount: Decimal
    is_mined: bool
    is_abandoned: bool

    def describe(self) -> str:
        if self.is_mined:
            return "mined"
        return "waits for a block" if is_in_mempool(self.wallet, self.txid) else "has left the mempool"


def find_sent(network: Network, wallet: Rpc) -> list[Sent]:
    """The registrations whose collateral is unspent, and all that is not mined but still could be. Oldest first."""
    outputs: dict[str, list[Json]] = defaultdict(list)
    for entry in sorted(filter(is_sent, wallet.call("listsinceblock")["transactions"]), key=lambda it: it["time"]):
        outputs[entry["txid"]].append(entry)
    found = []
    for txid, entries in outputs.items():
        depth, has_payload = entries[0]["confirmations"], not all(it["amount"] for it in entries)
        if depth < 0 or len(entries) > REGISTRATION_OUTPUTS_MAX or (depth > 0 and not has_payload):
            continue
        signed = wallet.call("gettransaction", txid)["hex"]
        transaction = wallet.call("decoderawtransaction", signed)
        inputs, state = coins_spent_by(transaction), (depth > 0, entries[0].get("abandoned", False))
        registration = find_registration(network, transaction)
        if registration and registration.vout is not None:
            if depth == 0 or wallet.call("gettxout", txid, registration.vout):
                amount = transaction["vout"][registration.vout]["value"]
                found.append(Sent(wallet, registration.node, False, txid, signed, inputs, amount, *state))
        elif depth == 0:
            for node, amount in filter(None, (find_collateral(network, wallet, it) for it in sorted(inputs))):
                found.append(Sent(wallet, node, True, txid, signed, inputs, amount, *state))
    return found


def find_collateral(network: Network, wallet: Rpc, coin: CoinId) -> tuple[Node, Decimal] | None:
    """The node and the amount, if this coin of the wallet is a collateral."""
    if not (known := find_transaction(wallet, coin[0])):
        return None
    transaction = wallet.call("decoderawtransaction", known["hex"])
    registration = find_registration(network, transaction)
    if not registration or registration.vout != coin[1]:
        return None
    return registration.node, transaction["vout"][coin[1]]["value"]


def advise_on_other_vaults(rpc: Rpc) -> str:
    others = [it for it in list_vaults(rpc) if it != vault_name(rpc)]
    return f"to look into another wallet of this tool, add --vault with one of: {', '.join(others)}" if others else ""


def holdings(network: Network, rpc: Rpc, vault: str | None, *, as_json: bool) -> Json:
    """List your collaterals, registrations and unmined transactions. Nothing is sent."""
    rows: list[Json] = []

    def add(kind: str, node: Node | None, txid: str | None, amount: Decimal, state: str) -> None:
        row = {"kind": kind, "node": node and str(node), "transaction": txid, "amount": f"{amount:.8f}"}
        rows.append(row | {"state": state})

    with open_wallets(network, rpc, name=vault) as wallets:
        for wallet in wallets:
            name, collaterals = wallet.call("getwalletinfo").get("walletname", ""), find_collaterals(network, wallet)
            for it in collaterals:
                add("collateral", it.node, it.txid, it.amount, f"in the wallet {name!r}")

            for sent in find_sent(network, wallet):
                if not sent.is_abandoned:
                    kind = "leave" if sent.is_leaving else "registration"
                    add(kind, sent.node, sent.txid, sent.amount, sent.describe())

            held = {(it.txid, it.vout) for it in collaterals}
            coins = wallet.call("listunspent", 0) if wallet is not wallets[0] else []
            if rest := sum(it["amount"] for it in coins if (it["txid"], it.get("vout")) not in held):
                add("other coins", None, None, rest, f"in the wallet {name!r}; `leave` brings them back")

    if advice := advise_on_other_vaults(rpc):
        log(f"This may not be all: {advice}")

    if as_json:
        return {"holdings": rows}
    lines = {f"{number}. {it['kind']}": describe_row(network, it) for number, it in enumerate(rows, 1)}
    return lines or {"holdings": "none"}


def describe_row(network: Network, row: Json) -> str:
    transaction = row["transaction"] and f"transaction {row['transaction']}"
    # A registration has no coins beside its collateral.
    amount = None if row["kind"] == "registration" else network.show(Decimal(row["amount"]))
    return ", ".join(filter(None, [amount, row["node"], row["state"], transaction]))
