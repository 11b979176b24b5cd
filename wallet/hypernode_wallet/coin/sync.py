"""Tells whether the coin's node has the whole chain. Until it has, what it does not show may still exist."""

import time

from ..base.common import Json
from .rpc import Rpc, Unavailable

# Bitcoin's nodes take themselves to be behind while their newest block is older than this.
TIP_SECONDS_MAX = 86_400


def is_syncing(chain: Json) -> bool:
    """Takes the answer of `getblockchaininfo`."""
    # Each block's header arrives a moment before the block.
    if chain.get("headers", 0) > chain["blocks"] + 1:
        return True
    if "initialblockdownload" in chain:
        return bool(chain["initialblockdownload"])

    # Ravencoin, and other forks of Bitcoin 0.15, do not say.
    return "mediantime" in chain and time.time() - chain["mediantime"] > TIP_SECONDS_MAX


def find_lag(rpc: Rpc) -> str | None:
    """Why the wallet may not know all of its coins yet. None if it does."""
    chain = rpc.call("getblockchaininfo")
    if is_syncing(chain):
        return f"the coin's node is not in sync, and has only reached block {chain['blocks']}"
    if rpc.call("getwalletinfo").get("scanning"):
        return "the wallet is not in sync, since it is rescanning the chain"
    return None


def require_in_sync(rpc: Rpc) -> None:
    """Asks both the node and its wallet."""
    if lag := find_lag(rpc):
        raise Unavailable(f"{lag}; try again when it has caught up")
