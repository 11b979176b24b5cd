"""A holder's commands: `register`, `lock` and `leave`."""

import argparse

from .common import Failure, Json, log
from .network import PAYABLE_SCRIPT, Network, owner_of, reward_address_of
from .rpc import Rpc


def lock_collaterals(network: Network, rpc: Rpc) -> dict[str, str]:
    """Keeps the wallet from spending its collaterals like other coins. Returns their nodes by transaction id."""
    nodes, locked = {}, rpc.call("listlockunspent")
    large = [output for output in rpc.call("listunspent", 0) if output["amount"] >= network.collateral]
    for txid in (output["txid"] for output in locked + large if output.get("vout") == 0):
        node = network.find_registration(rpc.call("decoderawtransaction", rpc.call("gettransaction", txid)["hex"]))
        if node and rpc.call("gettxout", txid, 0):
            nodes[txid] = node
            if (outpoint := {"txid": txid, "vout": 0}) not in locked:
                rpc.call("lockunspent", False, [outpoint])
    return nodes


def send(rpc: Rpc, inputs: list[Json], outputs: list[Json], options: Json) -> str:
    """Lets the wallet fund, sign and send a transaction, and returns its id."""
    funded = rpc.call("fundrawtransaction", rpc.call("createrawtransaction", inputs, outputs), options)
    return str(rpc.call("sendrawtransaction", rpc.call("signrawtransactionwithwallet", funded["hex"])["hex"]))


def register(options: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """Register a node. The collateral stays in your wallet."""
    payload = network.encode(options.node)
    ip, _, node_address = options.node.split(":")
    for node in lock_collaterals(network, rpc).values():
        if node.startswith(f"{ip}:") or node.endswith(node_address):
            raise Failure(f"this wallet has registered {node} already; end that with `leave` first")
    address = options.to or rpc.call("getnewaddress", f"{network.name} collateral")
    script = rpc.call("validateaddress", address).get("scriptPubKey", "")
    if not PAYABLE_SCRIPT.fullmatch(script):
        raise Failure(f"{address!r} is no ordinary address of this coin; give one with --to")
    coins = options.weight * network.collateral
    # `getbalance` would count locked collaterals too.
    balance = sum(output["amount"] for output in rpc.call("listunspent", 0) if output.get("safe", True))
    if balance <= coins:
        raise Failure(f"the wallet can spend {balance:f} coins, and needs {coins} and a fee; add coins first")
    txid = send(rpc, [], [{address: coins}, {"data": payload.hex()}], {"changePosition": 2})
    if not options.to:
        rpc.call("lockunspent", False, [{"txid": txid, "vout": 0}])
    log("Sent. A wallet may spend the collateral like other coins, so run `lock` after each start of the wallet.")
    return {"transaction": txid, "address": address, "owner": owner_of(txid), "reward": reward_address_of(script)}


def lock(_: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """List the wallet's collaterals, and keep it from spending them until it stops."""
    nodes = lock_collaterals(network, rpc)
    log(f"locked collaterals: {len(nodes)}")
    return nodes


def leave(options: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """End a registration, by moving its collateral to a new address of your wallet."""
    txids = [txid for txid, node in lock_collaterals(network, rpc).items() if node == options.node]
    if not txids:
        raise Failure(f"this wallet has no collateral for {options.node!r}; `lock` lists those that it has")
    output = {rpc.call("getnewaddress"): sum(rpc.call("gettxout", txid, 0)["value"] for txid in txids)}
    inputs = [{"txid": txid, "vout": 0} for txid in txids]
    rpc.call("lockunspent", True, inputs)
    return {"transaction": send(rpc, inputs, [output], {"subtractFeeFromOutputs": [0]})}
