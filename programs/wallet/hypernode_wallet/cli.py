"""The command line."""

import argparse
import csv
import json
import sqlite3
import sys
from pathlib import Path
from typing import NoReturn

from .check import PLANNED_NETWORK, CheckFailure, check
from .coins import locate_node
from .common import Failure, Json, log
from .follow import follow
from .holder import leave, lock, register
from .network import Network
from .pay import add_pay_options, pay
from .registration import WEIGHT_MAX

DESCRIPTION = "Connects a hypernode network to a relative of Bitcoin, through the JSON-RPC of the coin's node."
# EX_CONFIG of sysexits.h. It tells a service manager that a restart will not help.
EXIT_NEEDS_OPERATOR = 78


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=DESCRIPTION)
    commands = parser.add_subparsers(required=True)
    for run in (register, lock, leave, follow, pay, check):
        command = commands.add_parser(run.__name__, help=run.__doc__, description=run.__doc__)
        command.set_defaults(run=run)
        add = command.add_argument
        add("--network", required=run is not check, help="the join line, a file with it, or the network file")
        add("--rpc", help="the coin's node, as HOST:PORT; by default the usual port of the network's coin")
        add("--cookie", type=Path, help="its .cookie, its .conf, or a file with USER:PASSWORD")
        add("--wallet", help="the wallet's name, if the coin's node has several")
        add("--json", action="store_true", help="print one JSON object")
        if run is follow:
            add("--ledger", type=Path, required=True, help="the ledger file")
            add("--once", action="store_true", help="end when the ledger has caught up")
        if run in (register, leave):
            add("node", type=str.strip, help="IP:PORT:ADDRESS, as the node shows it")
            add("--to", type=str.strip, metavar="ADDRESS", help="where the collateral goes; a new address by default")
            add("--psbt", type=Path, metavar="FILE", help="send nothing, and write a PSBT for a cold wallet to sign")
        if run is register:
            add("--reward", type=str.strip, metavar="ADDRESS", help="where rewards go; not the collateral's wallet")
            add("--weight", type=int, choices=range(1, WEIGHT_MAX + 1), default=1, help="1 by default")
            add("--change", type=str.strip, metavar="ADDRESS", help="where change goes, if the wallet cannot say")
        if run is pay:
            add_pay_options(command)
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    try:
        network = PLANNED_NETWORK if options.network is None else Network.read(options.network)
        rpc = locate_node(network, options.rpc, options.cookie)
        show(options, options.run(options, network, rpc if options.wallet is None else rpc.for_wallet(options.wallet)))
    except CheckFailure as failure:
        show(options, failure.report)
        fail(options, str(failure))
    except (Failure, OSError, csv.Error) as error:
        fail(options, str(error))
    except sqlite3.Error as error:
        fail(options, f"{options.ledger}: {error}; --ledger must name the file that `follow` writes")
    except KeyError as error:
        fail(options, f"an answer of the coin's node lacks {error}; `check` says what works with this coin")
    except KeyboardInterrupt:
        sys.exit(130)


def show(options: argparse.Namespace, result: Json) -> None:
    lines = (f"{key:12} {value}" for key, value in result.items())
    print(json.dumps(result) if options.json else "\n".join(lines), flush=True)


def fail(options: argparse.Namespace, text: str) -> NoReturn:
    log(f"error: {text}")
    sys.exit(EXIT_NEEDS_OPERATOR if options.run is follow and not options.once else 1)
