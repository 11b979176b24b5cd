"""The holder's command `leave`."""

from ..base.common import Failure, Json, log
from ..base.network import Network
from ..base.registration import Node
from ..coin.collateral import list_free_coins
from ..coin.rpc import Rpc
from ..coin.wallet import draw_address, send_or_export
from .attempts import continue_attempts, find_sent
from .holding import Holding, find_holding, locate_collaterals, price_holding, require_holders_signature
from .lock import relocking
from .options import HolderOptions, approve, check_options
from .vault import Wallets, open_wallets


def leave(options: HolderOptions, network: Network, rpc: Rpc) -> Json:
    """End a registration, by moving its collateral to a new address of your wallet."""
    node = Node.parse(network, options.node) if options.node else None
    check_options(options, network, rpc)

    with open_wallets(rpc, options.vault) as wallets, relocking(network, wallets.own):
        if not node:
            if options.fees.may_raise:
                raise Failure("--raise-fee is for a transaction that ends a registration; name its node")
            return move(options, network, wallets.own, find_strays(network, wallets))

        leaving = [it for it in find_sent(network, *wallets.both) if it.is_leaving]
        unmined = [it for it in leaving if it.collateral.node.address == node.address]
        if result := continue_attempts(options, network, unmined, wallets.own):
            return result

        holding = find_holding(network, wallets, locate_collaterals(network, wallets), node)
        result = move(options, network, wallets.own, holding)
        if "transaction" in result:
            log("Sent. The node's vote may still be needed, so check its page before you switch it off.")
        return result


def find_strays(network: Network, wallets: Wallets) -> Holding:
    if not wallets.vault or not (strays := list_free_coins(network, wallets.vault)):
        raise Failure("name the node whose registration is to end; `holdings` lists them")
    return Holding(wallets.vault, [], strays)


def move(options: HolderOptions, network: Network, rpc: Rpc, holding: Holding) -> Json:
    """Sends the holding's coins and no others, and takes the fee from them."""
    require_holders_signature(options, rpc, holding)
    # A dry run uses up no address.
    stand_in = holding.find_address(rpc) if options.dry_run and holding.collaterals else None
    address = options.to or stand_in or draw_address(rpc, "--to", "")
    fee = price_holding(options, rpc, holding, {address: holding.amount})
    unsigned = rpc.call("createrawtransaction", holding.inputs, {address: holding.amount - fee})

    transaction = rpc.call("decoderawtransaction", unsigned) | {"fee": fee}
    if preview := approve(options, network, rpc, transaction, holding.amount):
        return preview
    return send_or_export(rpc, [holding.wallet], unsigned, options.psbt) | {"address": address, "fee": f"{fee:.8f}"}
