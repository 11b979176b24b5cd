"""The command `follow`, which runs unattended. It waits where that can help, and otherwise fails with the cause."""

import sqlite3
import time
from pathlib import Path

from .common import Json, log
from .ledger import Ledger
from .network import Network
from .rpc import Rpc, RpcFailure, Unavailable

# A refusal can be a race, with a new cookie or with a reorganisation. So many in a row are not.
REFUSALS_MAX = 5


def follow(network: Network, rpc: Rpc, ledger_file: Path, *, once: bool) -> Json:
    """Keep a ledger file up to date with the coin's chain."""
    ledger, last_state, refusals = None, "", 0
    while True:
        try:
            ledger = ledger or Ledger(ledger_file, network, rpc)
            while not ledger.advance():
                log(f"at block {ledger.tip()[0]}")
            if once:
                return {"height": ledger.tip()[0]}
            state, refusals = "following the chain", 0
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
