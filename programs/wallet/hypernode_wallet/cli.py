"""The command line."""

import argparse
import csv
import json
import sqlite3
import sys
from pathlib import Path

from .collateral import leave, lock, register
from .common import Failure
from .ledger import follow
from .network import WEIGHT_MAX, Network
from .pay import add_pay_options, pay
from .rpc import Rpc

DESCRIPTION = "Connects a hypernode network to a relative of Bitcoin, through the JSON-RPC of the coin's node."


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=DESCRIPTION)
    commands = parser.add_subparsers(required=True)
    for run in (follow, register, lock, leave, pay):
        command = commands.add_parser(run.__name__, help=run.__doc__, description=run.__doc__)
        command.set_defaults(run=run)
        add = command.add_argument
        add("--network", type=Path, required=True, help="the network file")
        add("--rpc", required=True, help="the coin's node, as http://HOST:PORT[/wallet/NAME]")
        add("--cookie", type=Path, required=True, help="its .cookie, its .conf, or a file with USER:PASSWORD")
        add("--json", action="store_true", help="print one JSON object")
        if run is follow:
            add("--ledger", type=Path, required=True, help="the ledger file")
        if run in (register, leave):
            add("node", type=str.strip, help="IP:PORT:ADDRESS, as the node shows it")
        if run is follow:
            add("--once", action="store_true", help="end when the ledger has caught up")
        if run is register:
            add("--weight", type=int, choices=range(1, WEIGHT_MAX + 1), default=1, help="1 by default")
            add("--to", type=str.strip, help="the address for collateral and rewards; a new one by default")
        if run is pay:
            add_pay_options(command)
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    try:
        result = options.run(options, Network.read(options.network), Rpc(options.rpc, options.cookie))
    except (Failure, OSError, csv.Error) as error:
        sys.exit(f"error: {error}")
    except sqlite3.Error as error:
        sys.exit(f"error: {options.ledger}: {error}; --ledger must name the file that `follow` writes")
    except KeyboardInterrupt:
        sys.exit(130)
    print(json.dumps(result) if options.json else "\n".join(f"{key:12} {value}" for key, value in result.items()))
