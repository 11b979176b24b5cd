"""The command line."""

import argparse
import csv
import json
import sqlite3
import sys
from pathlib import Path
from typing import NoReturn

from .autopay import add_autopay_options, autopay
from .check import PLANNED_NETWORK, CheckFailure, check
from .coins import connect
from .common import Failure, Json, log, printable
from .fees import add_fee_options
from .follow import follow
from .holder import leave, lock, register
from .holdings import holdings
from .maintainer import add_books_options, add_pay_options, books, pay
from .network import Network
from .registration import WEIGHT_MAX

DESCRIPTION = "Connects a hypernode network to a relative of Bitcoin, and pays its rewards there or on Bismuth."
# These commands work on Bismuth too, so they find the coin's node by themselves.
PAYING_COMMANDS = {pay: add_pay_options, books: add_books_options, autopay: add_autopay_options}
# EX_CONFIG of sysexits.h. It tells a service manager that a restart will not help.
EXIT_NEEDS_OPERATOR = 78


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=DESCRIPTION)
    commands = parser.add_subparsers(required=True)
    for run in (register, holdings, lock, leave, follow, pay, books, autopay, check):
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
            add("--dry-run", action="store_true", help="send nothing, and show the fee")
            add_fee_options(command)
        if run in (leave, holdings):
            add("--vault", metavar="WALLET", help="the wallet with the collaterals, if yours has another name by now")
        if run is register:
            add("--reward", type=str.strip, metavar="ADDRESS", help="where rewards go; not the collateral's wallet")
            add("--weight", type=int, choices=range(1, WEIGHT_MAX + 1), default=1, help="1 by default")
            add("--change", type=str.strip, metavar="ADDRESS", help="where change goes, if the wallet cannot say")
    for paying, add_options in PAYING_COMMANDS.items():
        add_options(commands.choices[paying.__name__])
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    try:
        network = PLANNED_NETWORK if options.network is None else Network.read(options.network)
        node = [] if options.run in PAYING_COMMANDS else [connect(options, network)]
        show(options, options.run(options, network, *node))
    except CheckFailure as failure:
        show(options, failure.report)
        fail(options, str(failure))
    except FileNotFoundError as error:
        fail(options, f"{error.filename}: there is no such file or directory; check the path")
    except (Failure, OSError, csv.Error) as error:
        fail(options, str(error))
    except sqlite3.Error as error:
        fail(options, f"{options.ledger}: {error}; --ledger must name the file that the node reads as its ledger")
    except KeyError as error:
        fail(options, f"an answer of the coin's node lacks {error}; `check` says what works with this coin")
    except KeyboardInterrupt:
        sys.exit(130)


def show(options: argparse.Namespace, result: Json) -> None:
    values = {key: " ".join(map(str, it)) if isinstance(it, list) else it for key, it in result.items()}
    lines = (f"{key:12} {value}" for key, value in values.items() if value is not None)
    print(json.dumps(result) if options.json else printable("\n".join(lines)), flush=True)


def fail(options: argparse.Namespace, text: str) -> NoReturn:
    log(f"error: {text}")
    sys.exit(EXIT_NEEDS_OPERATOR if options.run is follow and not options.once else 1)
