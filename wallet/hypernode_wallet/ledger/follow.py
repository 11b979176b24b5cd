"""The command `follow`, which runs unattended. It waits where that can help, and otherwise fails with the cause."""

import sqlite3
import time
from contextlib import closing
from pathlib import Path

from ..base.common import Json, log
from ..base.network import Network
from ..coin.rpc import Rpc, RpcFailure, Unavailable
from ..coin.sync import is_syncing
from .ledger import Ledger

# A refusal can be a race, with a new cookie or with a reorganisation. So many in a row are not.
REFUSALS_MAX = 5
# A block counts only when many lie above it, so ten seconds do not matter, except in a rehearsal's short rounds.
POLLS_PER_ROUND, PAUSE_SECONDS_MIN, PAUSE_SECONDS_MAX = 360, 1, 10
FOLLOWING = "following the chain"


def follow(network: Network, rpc: Rpc, ledger_file: Path, *, once: bool) -> Json:
    """Keep a ledger file up to date with the coin's chain."""
    ledger = None
    last_state = ""
    refusals = 0
    pause_seconds = min(max(PAUSE_SECONDS_MIN, network.round_seconds // POLLS_PER_ROUND), PAUSE_SECONDS_MAX)
    while True:
        try:
            ledger = ledger or Ledger(ledger_file, network, rpc)
            while last_state == FOLLOWING and not ledger.has_node_moved_on():
                time.sleep(pause_seconds)
            while not ledger.advance():
                log(f"at block {ledger.tip()[0]}")

            height, newest_hash = ledger.tip()
            if newest_hash:
                state = FOLLOWING
            else:
                state = f"waiting: the chain has yet to reach block {network.start_height}, the network's first"
                height = rpc.call("getblockcount")
            if once:
                return {"height": height}
            refusals = 0
        except (RpcFailure, sqlite3.OperationalError) as failure:
            refusals = 0 if is_temporary(failure) else refusals + 1
            if once or refusals == REFUSALS_MAX:
                raise
            state = f"waiting: {failure}"

        if state != last_state:
            log(state)
        last_state = state
        time.sleep(1)


def is_temporary(failure: RpcFailure | sqlite3.OperationalError) -> bool:
    if isinstance(failure, sqlite3.OperationalError):
        return failure.sqlite_errorname.startswith(("SQLITE_BUSY", "SQLITE_FULL"))
    return isinstance(failure, Unavailable)


def try_following(network: Network, rpc: Rpc) -> str:
    """For `check`: writes the first and the newest block into a ledger in memory. Returns its verdict, or fails."""
    chain = rpc.call("getblockchaininfo")
    if is_syncing(chain):
        raise Unavailable("the coin's node is not in sync yet")

    ledger = Ledger(Path(":memory:"), network, rpc)
    with closing(ledger.db):
        ledger.check_origin()
        for block in ledger.sieve.fetch_each(sorted({min(network.start_height, chain["blocks"]), chain["blocks"]})):
            ledger.add_block(block)
    return "works, until the node prunes a block that is not read yet" if chain.get("pruned") else "works"
