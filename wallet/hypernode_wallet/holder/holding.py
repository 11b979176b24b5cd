"""Finds the wallet that has a node's collateral, for `change`, `leave` and `holdings`.

It is usually the holder's own. But a collateral may also lie in the vault, or wherever `register --to` has sent it.
"""

from dataclasses import dataclass, field
from decimal import Decimal

from ..base.common import Failure, Json
from ..base.network import Network
from ..base.registration import Node
from ..coin.collateral import Collateral, list_free_coins, lock_collaterals
from ..coin.fees import estimate_rate
from ..coin.rpc import Rpc
from ..coin.wallet import CoinId, address_of, fund, has_address, outpoint_of
from .attempts import Sent, find_sent
from .options import HolderOptions, require_signer
from .vault import Wallets, advise_on_other_vaults

# For the signature of an input whose wallet we cannot ask. One key needs at most 108, and a multisig about this.
SIGNATURE_BYTES = 150


@dataclass(frozen=True)
class Holding:
    """The coins that one wallet gives up for a node. There are several collaterals only after a refusal."""

    # None if no loaded wallet has them.
    wallet: Rpc | None
    collaterals: list[Collateral]
    # Coins that were sent to the vault later. They would stay in a closed wallet.
    strays: dict[CoinId, Decimal] = field(default_factory=dict)

    @property
    def coins(self) -> dict[CoinId, Decimal]:
        return {it.coin: it.amount for it in self.collaterals} | self.strays

    @property
    def amount(self) -> Decimal:
        return sum(self.coins.values(), Decimal(0))

    @property
    def inputs(self) -> list[Json]:
        return [outpoint_of(it) for it in self.coins]

    def find_address(self, rpc: Rpc) -> str:
        return str(address_of(rpc, self.collaterals[0].script))


def locate_collaterals(network: Network, wallets: Wallets) -> dict[Collateral, Rpc | None]:
    """This network's unspent collaterals that these wallets have or have sent, each with its wallet. It locks them."""
    held: dict[Collateral, Rpc | None] = {
        it: wallet for wallet in wallets.both for it in lock_collaterals(network, wallet)
    }
    for it in (sent.collateral for sent in find_sent(network, wallets.own) if not sent.is_leaving):
        if it not in held and wallets.own.call("gettxout", *it.coin):
            held[it] = find_wallet(address_of(wallets.own, it.script) or "", *wallets.both)
    return {it: wallet for it, wallet in held.items() if it.network_name == network.name}


def find_wallet(address: str, *likely: Rpc) -> Rpc | None:
    """The loaded wallet that has an address."""
    if found := next((it for it in likely if has_address(it, address)), None):
        return found
    loaded = (likely[0].for_wallet(it) for it in likely[0].call_optional("listwallets") or [])
    return next((it for it in loaded if has_address(it, address)), None)


def find_wallet_of(attempts: list[Sent], continued: Json, rpc: Rpc) -> Rpc | None:
    """The loaded wallet with the collateral of the attempt that a command has continued."""
    attempt = next(sent for sent in attempts if sent.txid == continued["transaction"])
    return find_wallet(address_of(rpc, attempt.collateral.script) or "", rpc)


def find_holding(network: Network, wallets: Wallets, held: dict[Collateral, Rpc | None], node: Node) -> Holding:
    meant = [it for it in held if it.node.address == node.address]
    if not meant:
        advice = ["`holdings` lists those that it has", advise_on_other_vaults(wallets.own)]
        advice.append("if the collateral is spent, the registration has ended, and `register` makes a new one")
        raise Failure(f"this wallet has no collateral for {node.address}; {'; '.join(filter(None, advice))}")

    wallet = next((held[it] for it in meant if held[it]), None)
    strays = list_free_coins(network, wallet) if wallet and wallet is wallets.vault else {}
    return Holding(wallet, [it for it in meant if held[it] is wallet], strays)


def require_holders_signature(options: HolderOptions, rpc: Rpc, holding: Holding) -> None:
    if holding.wallet:
        require_signer(options, holding.wallet)
    elif not options.psbt:
        address = holding.find_address(rpc)
        advice = "load its wallet and run this again, or run this beside that wallet, or add --psbt FILE for it to sign"
        raise Failure(f"the collateral is on {address}, which is in no wallet that is loaded here; {advice}")


def price_holding(options: HolderOptions, rpc: Rpc, holding: Holding, outputs: Json) -> Decimal:
    """The fee for moving a holding to these outputs, which add up to its amount.

    Older wallets cannot fund a transaction with an input that is not theirs, so the holding's own wallet is asked.
    It takes the coins that we name although they are locked.
    """
    if not holding.wallet:
        size = len(rpc.call("createrawtransaction", holding.inputs, outputs)) // 2
        rate = options.fees.rate or estimate_rate(rpc)
        return round(rate * (size + SIGNATURE_BYTES * len(holding.inputs)) / 1000, 8)

    # There is no change, but the wallet would use up an address for it.
    funding = {"subtractFeeFromOutputs": [0], "changeAddress": next(iter(outputs)), **options.fees.funding_options}
    return Decimal(fund(holding.wallet, holding.inputs, outputs, funding | {"includeWatching": True})["fee"])
