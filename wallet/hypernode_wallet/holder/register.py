"""The holder's command `register`."""

from decimal import Decimal

from ..base.common import Failure, Json, log
from ..base.network import Network
from ..base.registration import Node, encode_payload, owner_of, reward_address_of, show_node
from ..coin.collateral import label_for, lock_collaterals, read_collateral, refuse_to_spend
from ..coin.rpc import Rpc
from ..coin.wallet import (
    ask_for_final_inputs,
    find_unused_address,
    fund,
    outpoint_of,
    refuse_replacement,
    require_coins,
    script_of,
    send_or_export,
)
from .attempts import continue_attempts, find_sent
from .holding import find_wallet, find_wallet_of
from .lock import protect_new_collateral, require_lasting_lock
from .options import HolderOptions, approve, approve_reward, check_options, require_signer
from .vault import open_wallets


def register(options: HolderOptions, network: Network, rpc: Rpc) -> Json:
    """Register a node. The collateral stays in your wallet, locked."""
    node, weight = Node.parse(network, options.node), options.weight or 1
    coins = weight * network.collateral
    if node.is_without_endpoint and not network.has_rules:
        raise Failure("this network's file has the older form, which tells nodes apart by IP; give IP:PORT:ADDRESS")
    if options.reward and not network.has_rules:
        raise Failure("this network pays rewards to the collateral's address; leave out --reward")
    check_options(options, network, rpc)

    with open_wallets(rpc) as wallets:
        collaterals = [it for wallet in wallets.both for it in lock_collaterals(network, wallet)]
    earlier = [it for it in find_sent(network, rpc) if not it.is_leaving]
    unmined = [it for it in earlier if not it.is_mined and it.collateral.node.address == node.address]
    if result := continue_attempts(options, network, unmined, rpc):
        return result | protect_new_collateral(options, network, find_wallet_of(unmined, result, rpc), result)

    registered = collaterals + [it.collateral for it in earlier if it.is_mined]
    refuse_if_registered(network, node, [it.node for it in registered if it.network_name == network.name])
    require_signer(options, rpc)
    # Giving up an attempt may have freed a collateral.
    collaterals = lock_collaterals(network, rpc) if unmined else collaterals
    require_coins(rpc, coins)
    approve_reward(options, rpc)

    address = options.to or find_unused_address(rpc, "--to", label_for(network))
    # Without `[rules]`, a registration cannot name another address for the rewards.
    reward = address
    if network.has_rules:
        named = {it.reward_script for it in collaterals + [sent.collateral for sent in earlier]}
        reward = options.reward or find_unused_address(rpc, "--reward", f"{network.name} rewards", named)
    script = script_of(rpc, reward, "--reward")

    # The chain takes only one of two transactions that spend the same coin.
    shared = [outpoint_of(it) for it in sorted({min(it.inputs) for it in unmined if it.inputs})]
    outputs = {address: coins, "data": encode_payload(network, node, weight, script).hex()}
    # A dry run uses up no address for its change.
    change = {"changeAddress": options.change or address} if options.change or options.dry_run else {}
    funding = {"changePosition": 2, "includeWatching": bool(options.psbt), **change, **options.fees.funding_options}
    funded = fund(rpc, refuse_replacement(shared), outputs, funding | ask_for_final_inputs(rpc))
    refuse_to_spend(collaterals, funded)
    vout = find_new_collateral(network, funded, node, script)

    wallet = find_wallet(address, rpc)
    if not wallet:
        log(f"No open wallet has {address}, so this command cannot lock the collateral.")
    preview = approve(options, network, rpc, funded, Decimal(coins))
    arranged = None
    if wallet and not options.psbt:
        arranged = require_lasting_lock(options, network, wallet)
    if preview:
        return preview

    result = send_or_export(rpc, [rpc], funded["hex"], options.psbt) | {"address": address, "rewards_to": reward}
    result |= describe_registration(result, vout) | {"reward": reward_address_of(script), "fee": f"{funded['fee']:.8f}"}
    return result | protect_new_collateral(options, network, wallet, result, arranged)


def refuse_if_registered(network: Network, node: Node, registered: list[Node]) -> None:
    for it in registered:
        if it.address == node.address or (it.ip == node.ip and not network.has_rules):
            commands = "`change` or `leave`" if network.has_rules else "`leave`"
            raise Failure(f"this wallet has registered {show_node(it)} already; to change that, use {commands}")


def find_new_collateral(network: Network, transaction: Json, node: Node, reward_script: str) -> int:
    """Reads the transaction as the readers will. For example, the change may happen to equal the collateral."""
    found = read_collateral(network, "", transaction)
    if not found or (found.node, found.reward_script) != (node, reward_script):
        raise Failure("readers could not tell the collateral from the change, so nothing is sent; add some coins first")
    return found.vout


def describe_registration(result: Json, vout: int) -> Json:
    if not (txid := result.get("transaction")):
        return {}
    log("Sent. The node's page shows the registration once it is mined.")
    log("If it is not mined, run this again with --raise-fee. A wallet's own way to raise a fee would lose the lock.")
    return {"output": f"{txid}:{vout}", "owner": owner_of(txid, vout)}
