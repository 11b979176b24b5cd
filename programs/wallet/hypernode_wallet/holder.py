"""A holder's commands: `register`, `lock` and `leave`."""

from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from .coins import require_same_coin
from .collateral import (
    Collateral,
    find_vault_obstacle,
    list_free_coins,
    lock_collaterals,
    open_wallets,
    refuse_to_spend,
    vault_name,
)
from .common import Failure, Json, log
from .fees import RAISE_ADVICE, Fees, give_up, raise_fee
from .holdings import Sent, advise_on_other_vaults, find_sent
from .network import Network
from .registration import Node, Registration, encode_payload, find_registration, owner_of, reward_address_of
from .rpc import Rpc, RpcFailure, Unavailable
from .wallet import CoinId, fund, has_address, require_coins, require_signer, script_of, send_or_export


@dataclass(frozen=True)
class HolderOptions:
    """What a person has told `register`, `change` or `leave`."""

    # IP:PORT:ADDRESS, as the node shows it.
    node: str
    fees: Fees = Fees()
    # Where the collateral goes.
    to: str | None = None
    psbt: Path | None = None
    dry_run: bool = False

    # For `register` and `change`. The last is the address for the transaction's change.
    weight: int | None = None
    reward: str | None = None
    change: str | None = None
    # For `change` and `leave`: the wallet with the collaterals.
    vault: str | None = None
    # For `change`.
    old_node: str | None = None


def register(options: HolderOptions, network: Network, rpc: Rpc) -> Json:
    """Register a node. The collateral stays yours."""
    node = Node.parse(network, options.node)
    weight = options.weight or 1
    coins = weight * network.collateral
    check_register_options(options, network, rpc)

    earlier = [it for it in find_sent(network, rpc) if not it.is_leaving]
    unmined = [it for it in earlier if not it.is_mined and it.node.address == node.address]
    if result := continue_attempts(options, network, unmined, rpc):
        return result

    with open_wallets(network, rpc) as wallets:
        collaterals = [it for wallet in wallets for it in lock_collaterals(network, wallet)]
    refuse_if_registered(network, node, [it.node for it in collaterals] + [it.node for it in earlier if it.is_mined])
    # The chain takes only one of two transactions that spend the same coin.
    shared = {min(it.inputs) for it in unmined}
    require_coins(rpc, coins)

    # Without `[rules]` the rewards follow the collateral, so a vault would not keep them apart.
    wants_vault = network.has_rules and not options.to and not options.psbt
    obstacle = find_vault_obstacle(rpc) if wants_vault else None
    vault = vault_name(rpc) if wants_vault and not obstacle else None
    address, reward = choose_addresses(options, network, rpc, use_vault=bool(vault) and not options.dry_run)
    script = script_of(rpc, reward, "--reward" if network.has_rules else "--to")

    outputs = {address: coins, "data": encode_payload(network, node, weight, script).hex()}
    change = {"changeAddress": options.change} if options.change else {}
    funding = {"changePosition": 2, "includeWatching": bool(options.psbt), **change, **options.fees.funding_options}
    funded = fund(rpc, [{"txid": txid, "vout": vout} for txid, vout in sorted(shared)], outputs, funding)
    refuse_to_spend(collaterals, funded)

    # Read the transaction as the readers will. For example, the change may happen to equal the collateral.
    found = find_registration(network, funded)
    if not found or found.vout is None or found != Registration(node, found.vout, script):
        raise Failure("readers could not tell the collateral from the change, so nothing is sent; add some coins first")

    if not vault:
        warn_of_shared_wallet(obstacle, shares_address=address == reward)
    options.fees.approve(network, funded["fee"], Decimal(coins))
    if options.dry_run:
        return preview(funded, coins)

    result = send_or_export(rpc, funded["hex"], options.psbt) | {"address": address, "rewards_to": reward}
    if txid := result.get("transaction"):
        result |= {"output": f"{txid}:{found.vout}", "owner": owner_of(txid, found.vout)}
        relock(network, rpc)
        log("Sent. The node's page shows the registration once it is mined.")
    if vault:
        log(f"The collateral is in a wallet of its own, {vault}, until you run `leave`.")
        log("BACK UP THAT WALLET NOW: the backup of your usual wallet does not have its keys.")
    result |= {"reward": reward_address_of(script), "fee": f"{funded['fee']:.8f}"}
    return result | ({"wallet": vault} if vault else {})


def preview(funded: Json, amount: Decimal | int) -> Json:
    log("Nothing is sent. To send it, leave out --dry-run.")
    return {"amount": f"{amount:.8f}", "fee": f"{funded['fee']:.8f}"}


def continue_attempts(options: HolderOptions, network: Network, attempts: list[Sent], payer: Rpc) -> Json | None:
    """Sends an unmined attempt again, or has `payer` raise its fee. Returns None if a new transaction is to be made,
    which must share a coin with each of them."""
    newest_first = [it for it in reversed(attempts) if not it.is_abandoned]
    mempool = payer.call("getrawmempool") if newest_first else []
    # One in the mempool has replaced the others. A wallet's times are whole seconds, and may not show that.
    for it in sorted(newest_first, key=lambda it: it.txid not in mempool):
        what = f"transaction {it.txid} {'ends the registration of' if it.is_leaving else 'has registered'} {it.node}"
        if options.dry_run or options.psbt:
            advice = f"run this again without {'--psbt' if options.psbt else '--dry-run'}; --max-fee limits the cost"
            raise Failure(f"{what} already, and {it.describe()}; {advice}")

        if it.txid in mempool:
            if not options.fees.may_raise:
                raise Failure(f"{what} already, and waits for a block; {RAISE_ADVICE}")
            free = list_free_coins(network, payer, from_strangers=True)
            child = raise_fee(network, payer, it.txid, free, options.fees, it.amount)
            return {"transaction": it.txid, "raised_by": child}

        if options.fees.may_raise:
            give_up(it.wallet, it.txid)
            continue
        try:
            it.wallet.call("sendrawtransaction", it.signed)
        except Unavailable:
            raise
        except RpcFailure as failure:
            raise Failure(f"{what}, but is not mined, and cannot be sent again: {failure}; {RAISE_ADVICE}") from None
        log("An earlier command had signed this transaction, and it is now sent again.")
        return {"transaction": it.txid}
    return None


def check_register_options(options: HolderOptions, network: Network, rpc: Rpc) -> None:
    if options.reward and not network.has_rules:
        raise Failure("this network pays rewards to the collateral's address; leave out --reward")
    if options.psbt and network.has_rules and not options.reward:
        raise Failure("add --reward with an address of another wallet, so that spending rewards spares the collateral")
    check_wallet(options, network, rpc)


def check_wallet(options: HolderOptions, network: Network, rpc: Rpc) -> None:
    """Fails unless the wallet is of the network's coin, takes the given addresses, and can sign or export."""
    require_same_coin(network, rpc)
    for option, address in ("--to", options.to), ("--reward", options.reward), ("--change", options.change):
        if address is not None:
            script_of(rpc, address, option)
    require_signer(rpc, options.psbt)


def refuse_if_registered(network: Network, node: Node, registered: list[Node]) -> None:
    for it in registered:
        if it.address == node.address or (it.ip == node.ip and not network.has_rules):
            raise Failure(f"this wallet has registered {it} already; to change that, use `change` or `leave`")


def choose_addresses(options: HolderOptions, network: Network, rpc: Rpc, use_vault: bool) -> tuple[str, str]:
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


def warn_of_shared_wallet(obstacle: str | None, shares_address: bool) -> None:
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


def lock(network: Network, rpc: Rpc) -> Json:
    """List your collaterals, and keep the wallet from spending them until it stops."""
    with open_wallets(network, rpc) as wallets:
        nodes = {it.txid: str(it.node) for wallet in wallets for it in lock_collaterals(network, wallet)}
    log(f"locked collaterals: {len(nodes)}")
    return nodes


def leave(options: HolderOptions, network: Network, rpc: Rpc) -> Json:
    """End a registration, by moving its collateral to a new address of your wallet."""
    node = Node.parse(network, options.node)
    if options.to is not None:
        script_of(rpc, options.to, "--to")

    def is_meant(other: Node) -> bool:
        return other.address == node.address if network.has_rules else other == node

    with open_wallets(network, rpc, name=options.vault) as wallets:
        # The vault comes first, since the other wallet may be large.
        for wallet in reversed(wallets):
            unmined = [it for it in find_sent(network, wallet) if it.is_leaving and is_meant(it.node)]
            if result := continue_attempts(options, network, unmined, wallets[0]):
                return result

            held = lock_collaterals(network, wallet)
            ending = [it for it in held if is_meant(it.node)]
            # Coins that were sent to the vault later would stay in a closed wallet.
            strays = list_free_coins(network, wallet) if wallet is not wallets[0] else {}
            if ending or (strays and not any(is_meant(it.node) for it in lock_collaterals(network, wallets[0]))):
                coins = {(it.txid, it.vout): it.amount for it in ending} | strays
                require_signer(wallet, options.psbt)
                address = options.to or wallets[0].call("getnewaddress")
                return move_coins(options, network, wallet, coins, address, held)

    advice = "; ".join(filter(None, ["`holdings` lists those that it has", advise_on_other_vaults(rpc)]))
    raise Failure(f"this wallet has no collateral for {options.node!r}; {advice}")


def move_coins(
    options: HolderOptions,
    network: Network,
    wallet: Rpc,
    coins: dict[CoinId, Decimal],
    address: str,
    held: list[Collateral],
) -> Json:
    """Sends coins to an address, and takes the fee from them. No other collateral is spent."""
    funding = {"subtractFeeFromOutputs": [0], "includeWatching": bool(options.psbt), "changeAddress": address}
    total = sum(coins.values(), Decimal(0))
    inputs = [{"txid": txid, "vout": vout} for txid, vout in coins]
    if ending := [it.outpoint for it in held if (it.txid, it.vout) in coins]:
        wallet.call("lockunspent", True, ending)

    try:
        funded = fund(wallet, inputs, {address: total}, funding | options.fees.funding_options)
        refuse_to_spend([it for it in held if (it.txid, it.vout) not in coins], funded)
        options.fees.approve(network, funded["fee"], total)
        if options.dry_run:
            return preview(funded, total)

        result = send_or_export(wallet, funded["hex"], options.psbt)
        if "transaction" in result:
            log("Sent. The node's vote may still be needed, so check its page before you switch it off.")
        return result | {"address": address, "fee": f"{funded['fee']:.8f}"}
    finally:
        relock(network, wallet)
