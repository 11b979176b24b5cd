"""The holder's command `change`: another node, weight or reward address, with the old collateral.

One transaction spends the old collateral and makes the new one. The ledger then ends the old registration and takes
the new one in the same block, so no seal can fall between them.

The old collateral may be in another wallet than the coins that are added. So each wallet prices its own part, and we
join the parts. If the change frees coins, they pay the fee, and nothing is added.
"""

from dataclasses import dataclass
from decimal import Decimal

from ..base.common import Failure, Json
from ..base.network import Network
from ..base.registration import WEIGHT_MAX, Node, encode_payload, show_node
from ..coin.collateral import label_for, lock_collaterals, refuse_to_spend
from ..coin.mempool import find_dust
from ..coin.rpc import Rpc
from ..coin.wallet import (
    CoinId,
    coins_spent_by,
    draw_address,
    find_unused_address,
    fund,
    outpoint_of,
    refuse_replacement,
    require_coins,
    script_of,
    send_or_export,
)
from .attempts import continue_attempts, find_sent
from .holding import (
    Holding,
    find_holding,
    find_wallet,
    find_wallet_of,
    locate_collaterals,
    price_holding,
    require_holders_signature,
)
from .lock import protect_new_collateral, relocking
from .options import HolderOptions, approve, approve_reward, check_options, require_signer
from .register import describe_registration, find_new_collateral, refuse_if_registered
from .vault import Wallets, open_wallets

# Wallets refuse to fund a tiny amount. At a usual rate, this many times the fee of a small transaction is enough.
DUST_IN_FEES = 5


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
    check_options(options, network, rpc)

    with open_wallets(rpc, options.vault) as wallets, relocking(network, wallets.own):
        sent = [it for it in find_sent(network, *wallets.both) if not it.is_leaving]
        unmined = [it for it in sent if not it.is_mined and it.collateral.node.address == node.address]
        if result := continue_attempts(options, network, unmined, wallets.own):
            wallet = find_wallet_of(unmined, result, wallets.own)
            return result | protect_new_collateral(options, network, wallet, result)
        return replace_collateral(options, network, wallets, old_node, node)


def replace_collateral(options: HolderOptions, network: Network, wallets: Wallets, old_node: Node, node: Node) -> Json:
    rpc, held = wallets.own, locate_collaterals(network, wallets)
    if old_node.address != node.address:
        registered = [it.node for it in held]
        if any(it.address == node.address for it in registered):
            raise Failure(f"this wallet has registered {show_node(node)} already; --from takes the old address")
        refuse_if_registered(network, node, registered)
    old = find_holding(network, wallets, held, old_node)
    wanted = choose_registration(options, network, wallets, old, node)
    require_holders_signature(options, rpc, old)

    address = options.to or choose_address(network, wallets, old)
    joined = build(options, network, rpc, old, wanted, address)
    vout = find_new_collateral(network, joined, wanted.node, wanted.reward_script)
    if preview := approve(options, network, rpc, joined, Decimal(wanted.weight * network.collateral)):
        return preview

    new_wallet = find_wallet(address, rpc)
    adds_coins = old.wallet is not rpc and coins_spent_by(joined) != old.coins.keys()
    result = send_or_export(rpc, [old.wallet, rpc] if adds_coins else [old.wallet], joined["hex"], options.psbt)
    result |= describe_registration(result, vout)
    result |= {"address": address, "weight": wanted.weight, "fee": f"{joined['fee']:.8f}"}
    return result | protect_new_collateral(options, network, new_wallet, result)


def choose_registration(options: HolderOptions, network: Network, wallets: Wallets, old: Holding, node: Node) -> Wanted:
    """What the options leave open stays as it is. Fails if nothing would change, so a second run costs no fee."""
    largest = max(old.collaterals, key=lambda it: it.amount)
    present = Wanted(largest.node, min(int(largest.amount // network.collateral), WEIGHT_MAX), largest.reward_script)
    script = script_of(wallets.own, options.reward, "--reward") if options.reward else present.reward_script
    wanted = Wanted(node, options.weight or present.weight, script)

    leaves_vault = bool(old.wallet) and old.wallet is wallets.vault
    moves = script_of(wallets.own, options.to, "--to") != largest.script if options.to else leaves_vault
    if wanted == present and len(old.collaterals) == 1 and not moves:
        raise Failure(f"{node.address} is registered like that already, so nothing is sent")
    if not script:
        raise Failure("the old registration names no reward address; add --reward")

    if script != present.reward_script:
        approve_reward(options, wallets.own)
    return wanted


def choose_address(network: Network, wallets: Wallets, old: Holding) -> str:
    """A collateral stays in the wallet that the holder has chosen for it, and one in the vault comes home."""
    if not old.wallet:
        return old.find_address(wallets.own)
    wallet = wallets.own if old.wallet is wallets.vault else old.wallet
    return find_unused_address(wallet, "--to", label_for(network))


def build(options: HolderOptions, network: Network, rpc: Rpc, old: Holding, wanted: Wanted, to: str) -> Json:
    """Returns the decoded transaction, with its `hex` and its `fee`."""
    coins = wanted.weight * network.collateral
    payload = encode_payload(network, wanted.node, wanted.weight, wanted.reward_script).hex()
    # A dry run uses up no address for its change.
    stand_in = old.find_address(rpc) if options.dry_run and old.find_address(rpc) != to else None
    change_address = options.change or stand_in or draw_address(rpc, "--change", None)
    if change_address == to:
        raise Failure("the collateral and the change would share an address; give two with --to and --change")

    fee = price_holding(options, rpc, old, {to: old.amount, "data": payload})
    freed = old.amount - coins
    dust = find_dust(network, rpc)
    least = max(DUST_IN_FEES * fee, dust)
    added: dict[CoinId, Decimal] = {}
    if freed > 2 * least:
        fee = price_holding(options, rpc, old, {to: coins, "data": payload, change_address: freed})
    else:
        added, adding_fee = pick_coins(options, network, rpc, {to: max(fee - freed, least)}, change_address)
        fee += adding_fee

    # What is not paid out goes to the miner, so the inputs are counted from the chain.
    total = old.amount + sum(added.values())
    rest = total - coins - fee
    if rest < 0:
        raise Failure("the wallet has picked coins in MWEB; send them to an ordinary address of yours first")

    outputs = {to: coins, "data": payload}
    if rest >= dust:
        outputs[change_address] = rest
    inputs = old.inputs + [outpoint_of(coin) for coin in added]
    unsigned = rpc.call("createrawtransaction", refuse_replacement(inputs), outputs)
    decoded = rpc.call("decoderawtransaction", unsigned)
    return {**decoded, "hex": unsigned, "fee": total - sum(it["value"] for it in decoded["vout"])}


def pick_coins(
    options: HolderOptions, network: Network, rpc: Rpc, payment: Json, change_address: str
) -> tuple[dict[CoinId, Decimal], Decimal]:
    """The wallet picks coins for a payment of what is missing, and so prices those inputs and the change."""
    require_signer(options, rpc)
    collaterals = lock_collaterals(network, rpc)
    require_coins(rpc, sum(payment.values()))

    funding = {"includeWatching": bool(options.psbt), "changeAddress": change_address, **options.fees.funding_options}
    funded = fund(rpc, [], payment, funding)
    refuse_to_spend(collaterals, funded)
    return {it: rpc.call("gettxout", *it)["value"] for it in sorted(coins_spent_by(funded))}, funded["fee"]
