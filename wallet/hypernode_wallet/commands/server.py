"""What the tool does on a server that `hypernode network serve` sets up.

That command has `find-node` look for the coin's node, and writes the result into the options of the service that runs
`follow`. The commands that pay read them from there, so that the maintainer need not type them again.
"""

import argparse
import shlex
import sqlite3
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

from ..base.common import Failure, Json, read_text
from ..base.network import Network
from ..base.timer_service import list_remote_addresses
from ..coin.coins import NodeAccess, ask_address_form, connect, explain_unknown_addresses, require_same_coin
from ..coin.sync import is_syncing
from ..ledger.ledger import describe_origin
from .check import PLANNED_NETWORK

FOLLOW_OPTIONS_FILE = Path("/etc/hypernode-follow.env")
FOLLOW_LEDGER = Path("/var/lib/hypernode-follow/ledger.db")


@dataclass(frozen=True)
class Followed:
    """The network and the coin's node of this server's ledger."""

    network: str
    rpc: str | None
    cookie: Path | None


def find_node(coin: str, network_source: str | None, access: NodeAccess) -> Json:
    """Say where the coin's node is, and how many blocks it has. `hypernode network serve` runs this."""
    network = replace(PLANNED_NETWORK, coin=coin)
    rpc = connect(access, network)
    chain = rpc.call("getblockchaininfo")
    require_same_coin(network, rpc)
    # A network that is made already cannot change its coin.
    if not network_source and not ask_address_form(rpc):
        raise Failure(explain_unknown_addresses(rpc))
    if is_syncing(chain):
        raise Failure(f"it is not in sync yet, and has block {chain['blocks']}; wait until it is")
    if network_source:
        refuse_other_ledger(describe_origin(Network.read(network_source), rpc))
    return {
        "rpc": rpc.url.netloc,
        "cookie": str(rpc.cookie.absolute()),
        "height": chain["blocks"],
        "addresses": list_remote_addresses(rpc.url.hostname or ""),
    }


def refuse_other_ledger(origin: str) -> None:
    """`follow` refuses it too, but only after its start. By then the old rows could have passed the launch's check."""
    if not FOLLOW_LEDGER.exists():
        return
    with closing(sqlite3.connect(f"{FOLLOW_LEDGER.as_uri()}?mode=ro", uri=True, timeout=60)) as ledger:
        try:
            stored = ledger.execute("SELECT description FROM origin").fetchone()
        except sqlite3.Error as error:
            raise Failure(f"{FOLLOW_LEDGER} cannot be read ({error}); delete it, and it is written anew") from None
    if stored and stored[0] != origin:
        raise Failure(f"{FOLLOW_LEDGER} is of an earlier line or another chain; delete it, and it is written anew")


def read_followed(otherwise: str = "give --network and --ledger") -> Followed:
    advice = f"{otherwise}, or first set this server up with `hypernode network serve --coin-user`"
    if not FOLLOW_OPTIONS_FILE.exists():
        raise Failure(f"no service writes a ledger here; {advice}")

    parser = argparse.ArgumentParser(add_help=False, exit_on_error=False)
    parser.add_argument("--network")
    parser.add_argument("--rpc")
    parser.add_argument("--cookie", type=Path)
    lines = [it for it in read_text(FOLLOW_OPTIONS_FILE).splitlines() if it.startswith("OPTIONS=")]
    try:
        given = parser.parse_known_args(shlex.split(lines[-1].removeprefix("OPTIONS=")))[0]
    except (IndexError, ValueError, argparse.ArgumentError):
        given = None
    if not given or not given.network:
        raise Failure(f"{FOLLOW_OPTIONS_FILE} names no network; {advice}")
    return Followed(given.network, given.rpc, given.cookie)
