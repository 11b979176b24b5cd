"""The holder's command `change`: another node, weight or reward address, with the old collateral.

One transaction spends the old collateral and makes the new one. The ledger then ends the old registration and takes
the new one in the same block, so no seal can fall between them, and the coins never pass through the usual wallet.

The collateral is usually in the vault, while the fee and any further coins come from the usual wallet. Older wallets
cannot fund a transaction with an input that is not theirs. So each wallet prices its own part, and we join the parts.
"""

from dataclasses import dataclass
from decimal import Decimal

from .collateral import Collateral, lock_collaterals, open_wallets, refuse_to_spend
from .common import Failure, Json, log
from .holder import HolderOptions, check_wallet, continue_attempts, preview, refuse_if_registered, relock
from .holdings import advise_on_other_vaults, find_sent
from .network import Network
from .registration import Node, Registration, encode_payload, find_registration, owner_of
from .rpc import Rpc
from .wallet import coins_spent_by, fund, has_address, require_coins, script_of, send_or_export, sign_together

# Wallets refuse to fund a tiny amount. This many times the fee of a small transaction is above each coin's limit.
DUST_IN_FEES = 5


@dataclass(frozen=True)
class Holding:
    """The collaterals of one node, and the wallet that has them. There are several only after a refusal."""

    wallet: Rpc
    collaterals: list[Collateral]

    @property
    def amount(self) -> Decimal:
        return sum((it.amount for it in self.collaterals), Decimal(0))

    @property
    def inputs(self) -> list[Json]:
        return [it.outpoint for it in self.collaterals]


@dataclass(frozen=True)
class Wanted:
    """The new registration."""

    node: Node
    weight: int
    reward_script: str


def change(options: HolderOptions, network: Network, rpc: Rpc) -> Json:
    """Register another node, weight or reward address with the old collateral, in one transaction."""
    if not network.has_rules:
        raise Failure("this network's file has the older form; run `leave`, and then `register`")
    node = Node.parse(network, options.node)
    old_node = Node.parse(network, options.old_node) if options.old_node else node
    check_wallet(options, network, rpc)

    with open_wallets(network, rpc, name=options.vault) as wallets:
        sent = [it for wallet in wallets for it in find_sent(network, wallet) if not it.is_leaving]
        unmined = [it for it in sent if not it.is_mined and it.node.address == node.address]
        if result := continue_attempts(options, network, unmined, wallets[0]):
            return result

        held = [Holding(wallet, lock_collaterals(network, wallet)) for wallet in wallets]
        everything = [it for holding in held for it in holding.collaterals]
        if old_node.address != node.address:
            refuse_if_registered(network, node, [it.node for it in everything])
        old = find_holding(held, old_node, wallets[0])

        wanted = choose_registration(options, network, old, node)
        address = choose_address(options, network, old.wallet, wallets)
        joined = build(options, network, wallets[0], old, wanted, address)
        refuse_to_spend([it for it in everything if it not in old.collaterals], joined)
        vout = find_new_collateral(network, joined, wanted)

        coins = Decimal(wanted.weight * network.collateral)
        options.fees.approve(network, joined["fee"], coins)
        if options.dry_run:
            return preview(joined, coins)
        result = send(options, network, joined["hex"], wallets[0], old.wallet)

    if txid := result.get("transaction"):
        result |= {"output": f"{txid}:{vout}", "owner": owner_of(txid, vout)}
        log("Sent. The node's page shows the new registration once it is mined.")
    return result | {"address": address, "weight": wanted.weight, "fee": f"{joined['fee']:.8f}"}


def find_holding(held: list[Holding], node: Node, usual: Rpc) -> Holding:
    for holding in reversed(held):
        if collaterals := [it for it in holding.collaterals if it.node.address == node.address]:
            return Holding(holding.wallet, collaterals)

    advice = ["`holdings` lists those that it has", advise_on_other_vaults(usual), "if it is spent, use `register`"]
    raise Failure(f"this wallet has no collateral for {node.address}; {'; '.join(filter(None, advice))}")


def choose_registration(options: HolderOptions, network: Network, old: Holding, node: Node) -> Wanted:
    """What the options leave open stays as it is. Fails if nothing would change, so a second run costs no fee."""
    largest = max(old.collaterals, key=lambda it: it.amount)
    transaction = old.wallet.call("decoderawtransaction", old.wallet.call("gettransaction", largest.txid, True)["hex"])
    registration = find_registration(network, transaction)
    old_script = (registration and registration.reward_script) or ""
    old_weight = int(largest.amount // network.collateral)

    script = script_of(old.wallet, options.reward, "--reward") if options.reward else old_script
    wanted = Wanted(node, options.weight or old_weight, script)
    is_same = (largest.node.address, old_weight, old_script) == (node.address, wanted.weight, script)
    if is_same and len(old.collaterals) == 1:
        raise Failure(f"{node.address} is registered like that already, so nothing is sent")
    if not script:
        raise Failure("the old registration names no reward address; add --reward")
    return wanted


def choose_address(options: HolderOptions, network: Network, source: Rpc, wallets: list[Rpc]) -> str:
    """The new collateral stays in the wallet of the old one, so that the backup of that wallet still covers it."""
    address = str(options.to or source.call("getnewaddress", f"{network.name} collateral"))
    if not options.reward:
        return address

    is_shared = any(has_address(it, address) and has_address(it, options.reward) for it in wallets)
    if is_shared or address == options.reward:
        raise Failure(
            f"{options.reward} is in the collateral's wallet, which could spend the collateral in place of a reward; "
            "give an address of another wallet"
        )
    return address


def build(options: HolderOptions, network: Network, usual: Rpc, old: Holding, wanted: Wanted, to: str) -> Json:
    """Returns the decoded transaction, with its `hex` and its `fee`."""
    coins = wanted.weight * network.collateral
    payload = encode_payload(network, wanted.node, wanted.weight, wanted.reward_script).hex()
    funding = {"includeWatching": bool(options.psbt), **options.fees.funding_options}
    moving_fee = price_move(network, old, {to: old.amount, "data": payload}, funding | {"changeAddress": to})

    # The usual wallet picks coins for a payment of what is missing, and so prices its inputs and the change.
    missing = max(coins + moving_fee - old.amount, DUST_IN_FEES * moving_fee)
    require_coins(usual, missing)
    change_address = options.change or usual.call("getrawchangeaddress")
    if change_address == to:
        raise Failure("--to and --change name the same address; give two")
    funded = fund(usual, [], {to: missing}, funding | {"changeAddress": change_address})
    refuse_to_spend(old.collaterals, funded)

    # What is not paid out goes to the miner, so the inputs are counted from the chain.
    picked = sorted(coins_spent_by(funded))
    total = old.amount + sum(usual.call("gettxout", txid, vout)["value"] for txid, vout in picked)
    fee = moving_fee + funded["fee"]
    rest = total - coins - fee
    if rest < 0:
        raise Failure("the wallet has picked coins in MWEB; send them to an ordinary address of yours first")

    inputs = old.inputs + [{"txid": txid, "vout": vout} for txid, vout in picked]
    outputs = {to: coins, "data": payload} | ({change_address: rest} if rest else {})
    unsigned = usual.call("createrawtransaction", inputs, outputs)
    decoded = usual.call("decoderawtransaction", unsigned)
    return {**decoded, "hex": unsigned, "fee": total - sum(it["value"] for it in decoded["vout"])}


def price_move(network: Network, old: Holding, outputs: Json, funding: Json) -> Decimal:
    """The fee that the collateral's wallet would pay for these outputs, if it took the fee from the first."""
    old.wallet.call("lockunspent", True, old.inputs)
    try:
        return Decimal(fund(old.wallet, old.inputs, outputs, funding | {"subtractFeeFromOutputs": [0]})["fee"])
    finally:
        lock_collaterals(network, old.wallet)


def find_new_collateral(network: Network, transaction: Json, wanted: Wanted) -> int:
    """Reads the transaction as the readers will. For example, the change may happen to equal the collateral."""
    found = find_registration(network, transaction)
    if not found or found.vout is None or found != Registration(wanted.node, found.vout, wanted.reward_script):
        raise Failure("readers could not tell the collateral from the change, so nothing is sent; add some coins first")
    return found.vout


def send(options: HolderOptions, network: Network, unsigned: str, usual: Rpc, source: Rpc) -> Json:
    if source is usual:
        result = send_or_export(usual, unsigned, options.psbt)
    elif options.psbt:
        raise Failure("the collateral is in a wallet of this tool, which signs by itself; leave out --psbt")
    else:
        result = {"transaction": usual.call("sendrawtransaction", sign_together([source, usual], unsigned))}

    relock(network, source)
    return result
