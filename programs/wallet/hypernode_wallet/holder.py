"""A holder's commands: `register`, `lock` and `leave`."""

import argparse

from .coins import require_same_coin
from .collateral import Collateral, find_vault_obstacle, lock_collaterals, open_wallets, refuse_to_spend, vault_name
from .common import Failure, Json, log
from .network import Network
from .registration import Node, Registration, encode_payload, find_registration, owner_of, reward_address_of
from .rpc import Rpc, RpcFailure
from .wallet import fund, has_address, require_coins, require_signer, script_of, send_or_export


def register(options: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """Register a node. The collateral stays yours."""
    node, coins = Node.parse(network, options.node), options.weight * network.collateral
    check_register_options(options, network, rpc)
    with open_wallets(network, rpc) as wallets:
        collaterals = [it for wallet in wallets for it in lock_collaterals(network, wallet)]
    refuse_if_registered(network, node, collaterals)
    require_coins(rpc, coins)

    # Without `[rules]` the rewards follow the collateral, so a vault would not keep them apart.
    wants_vault = network.has_rules and not options.to and not options.psbt
    obstacle = find_vault_obstacle(rpc) if wants_vault else None
    vault = vault_name(rpc) if wants_vault and not obstacle else None
    address, reward = choose_addresses(options, network, rpc, use_vault=bool(vault))
    script = script_of(rpc, reward, "--reward" if network.has_rules else "--to")
    outputs = {address: coins, "data": encode_payload(network, node, options.weight, script).hex()}
    change = {"changeAddress": options.change} if options.change else {}
    funded = fund(rpc, [], outputs, {"changePosition": 2, "includeWatching": bool(options.psbt), **change})
    refuse_to_spend(collaterals, funded)
    # Read the transaction as the readers will. For example, the change may happen to equal the collateral.
    found = find_registration(network, funded)
    if not found or found.vout is None or found != Registration(node, found.vout, script):
        raise Failure("readers could not tell the collateral from the change, so nothing is sent; add some coins first")

    result = send_or_export(rpc, funded["hex"], options.psbt) | {"address": address, "rewards_to": reward}
    if txid := result.get("transaction"):
        result |= {"output": f"{txid}:{found.vout}", "owner": owner_of(txid, found.vout)}
        relock(network, rpc)
        log("Sent. The node's page shows the registration once it is mined.")
    advise_holder(vault, obstacle, shares_address=address == reward)
    return result | {"reward": reward_address_of(script)} | ({"wallet": vault} if vault else {})


def check_register_options(options: argparse.Namespace, network: Network, rpc: Rpc) -> None:
    if options.reward and not network.has_rules:
        raise Failure("this network pays rewards to the collateral's address; leave out --reward")
    if options.psbt and network.has_rules and not options.reward:
        raise Failure("add --reward with an address of another wallet, so that spending rewards spares the collateral")
    require_same_coin(network, rpc)
    for option, address in ("--to", options.to), ("--reward", options.reward), ("--change", options.change):
        if address is not None:
            script_of(rpc, address, option)
    require_signer(rpc, options.psbt)


def refuse_if_registered(network: Network, node: Node, collaterals: list[Collateral]) -> None:
    for it in collaterals:
        if it.node.address == node.address or (it.node.ip == node.ip and not network.has_rules):
            raise Failure(f"this wallet has registered {it.node} already; end that with `leave` first")


def choose_addresses(options: argparse.Namespace, network: Network, rpc: Rpc, use_vault: bool) -> tuple[str, str]:
    """The addresses for the collateral and for the rewards. Fails if --reward is in the collateral's wallet."""
    with open_wallets(network, rpc, create_vault=use_vault) as wallets:
        address = options.to or wallets[1 if use_vault else 0].call("getnewaddress", f"{network.name} collateral")
        if not options.reward:
            return address, wallets[0].call("getnewaddress", f"{network.name} rewards") if use_vault else address
        is_same = script_of(wallets[0], address, "--to") == script_of(wallets[0], options.reward, "--reward")
        if is_same or any(has_address(it, address) and has_address(it, options.reward) for it in wallets):
            raise Failure(
                f"{options.reward} is in the collateral's wallet, which could spend the collateral in place of a "
                "reward; give an address of another wallet, either for the rewards (--reward) or the collateral (--to)"
            )
        return address, options.reward


def advise_holder(vault: str | None, obstacle: str | None, shares_address: bool) -> None:
    if vault:
        log(f"The collateral is in a wallet of its own, {vault}, until you run `leave`.")
        log("BACK UP THAT WALLET NOW: the backup of your usual wallet does not have its keys.")
        return
    if obstacle:
        log(f"The collateral stays in this wallet, because {obstacle}.")
    if shares_address:
        log("warning: rewards go to the collateral's address, so spending a reward may spend the collateral.")
    log("Any payment from the collateral's wallet may end the registration. Run `lock` after each start of it.")


def relock(network: Network, rpc: Rpc) -> None:
    """Only warns if it fails, because an error would hide that a transaction was sent."""
    try:
        lock_collaterals(network, rpc)
    except RpcFailure as failure:
        log(f"warning: {failure}. Run `lock` before you pay from this wallet.")


def lock(_: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """List your collaterals, and keep the wallet from spending them until it stops."""
    with open_wallets(network, rpc) as wallets:
        nodes = {it.txid: str(it.node) for wallet in wallets for it in lock_collaterals(network, wallet)}
    log(f"locked collaterals: {len(nodes)}")
    return nodes


def leave(options: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """End a registration, by moving its collateral to a new address of your wallet."""
    node = Node.parse(network, options.node)
    if options.to is not None:
        script_of(rpc, options.to, "--to")
    with open_wallets(network, rpc) as wallets:
        for wallet in wallets:
            held = lock_collaterals(network, wallet)
            ending = [it for it in held if (it.node.address == node.address if network.has_rules else it.node == node)]
            if not ending:
                continue
            require_signer(wallet, options.psbt)
            address, inputs = options.to or wallets[0].call("getnewaddress"), [it.outpoint for it in ending]
            funding = {"subtractFeeFromOutputs": [0], "includeWatching": bool(options.psbt), "changeAddress": address}
            wallet.call("lockunspent", True, inputs)
            try:
                funded = fund(wallet, inputs, {address: sum(it.amount for it in ending)}, funding)
                refuse_to_spend([it for it in held if it not in ending], funded)
                result = send_or_export(wallet, funded["hex"], options.psbt)
                if "transaction" in result:
                    log("Sent. The node's vote may still be needed, so check its page before you switch it off.")
                return result | {"address": address}
            finally:
                relock(network, wallet)
    raise Failure(f"this wallet has no collateral for {options.node!r}; `lock` lists those that it has")
