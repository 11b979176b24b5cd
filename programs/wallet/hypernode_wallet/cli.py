"""The command line."""

import argparse
import csv
import json
import sqlite3
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from .autopay import add_autopay_options, autopay, find_directory, note_failure
from .bismuth_key import add_new_key_options, new_key
from .books import add_books_options, books
from .change import change
from .check import PLANNED_NETWORK, CheckFailure, check
from .coins import NodeAccess, connect
from .common import Failure, Json, log, printable
from .fees import add_fee_options
from .follow import follow
from .holder import leave, lock, register
from .holdings import holdings
from .network import Network
from .pay import add_pay_options, pay
from .questions import add_answer_options, answer
from .registration import WEIGHT_MAX
from .timer_setup import add_timer_options, timer, timer_off

Command = Callable[..., Json]
AddOptions = Callable[[argparse.ArgumentParser], None]

DESCRIPTION = "Connects a hypernode network to a relative of Bitcoin, and pays its rewards there or on Bismuth."
# These commands work on Bismuth too, so they find the coin's node by themselves.
PAYING_COMMANDS: dict[Command, AddOptions] = {
    pay: add_pay_options,
    books: add_books_options,
    timer: add_timer_options,
    autopay: add_autopay_options,
}
# These need neither the network nor the coin's node.
LOCAL_COMMANDS: dict[Command, AddOptions] = {
    answer: add_answer_options,
    timer_off: lambda _: None,
    new_key: add_new_key_options,
}
# EX_CONFIG of sysexits.h. It tells a service manager that a restart will not help.
EXIT_NEEDS_OPERATOR = 78


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        tell_node(
            f"the options in /etc/hypernode-pay.env are wrong: {message}; run `sudo hypernode-wallet timer` again", None
        )
        super().error(message)


def parse_options() -> argparse.Namespace:
    parser = Parser(description=DESCRIPTION)
    commands = parser.add_subparsers(required=True)
    runs: list[Command] = [register, change, holdings, lock, leave, follow, *PAYING_COMMANDS, *LOCAL_COMMANDS, check]
    for run in runs:
        command = commands.add_parser(run.__name__.replace("_", "-"), help=run.__doc__, description=run.__doc__)
        command.set_defaults(run=run)
        command.add_argument("--json", action="store_true", help="print one JSON object")

        if run not in LOCAL_COMMANDS:
            add_coin_options(command, run)
        if add_options := (PAYING_COMMANDS | LOCAL_COMMANDS).get(run):
            add_options(command)
    return parser.parse_args()


def add_coin_options(command: argparse.ArgumentParser, run: Command) -> None:
    add = command.add_argument
    add("--network", required=run is not check, help="the join line, a file with it, or the network file")
    add("--rpc", help="the coin's node, as HOST:PORT; by default the usual port of the network's coin")
    add("--cookie", type=Path, help="its .cookie, its .conf, or a file with USER:PASSWORD")
    add("--wallet", help="the wallet's name, if the coin's node has several")

    if run is follow:
        add("--ledger", type=Path, required=True, help="the ledger file")
        add("--once", action="store_true", help="end when the ledger has caught up")
    if run in (register, change, leave):
        add("node", type=str.strip, help="IP:PORT:ADDRESS, as the node shows it")
        add("--to", type=str.strip, metavar="ADDRESS", help="where the collateral goes; a new address by default")
        add("--psbt", type=Path, metavar="FILE", help="send nothing, and write a PSBT for a cold wallet to sign")
        add("--dry-run", action="store_true", help="send nothing, and show the fee")
        add_fee_options(command)
    if run in (change, leave, holdings):
        add("--vault", metavar="WALLET", help="the wallet with the collaterals, if yours has another name by now")
    if run is change:
        add("--from", dest="old_node", type=str.strip, metavar="NODE", help="the old node, if it is another one")
    if run in (register, change):
        weight, meaning = (1, "1 by default") if run is register else (None, "the old one by default")
        add("--reward", type=str.strip, metavar="ADDRESS", help="where rewards go; not the collateral's wallet")
        add("--weight", type=int, choices=range(1, WEIGHT_MAX + 1), default=weight, help=meaning)
        add("--change", type=str.strip, metavar="ADDRESS", help="where change goes, if the wallet cannot say")


def main() -> None:
    options = parse_options()
    try:
        show(options, run_command(options))
    except KeyboardInterrupt:
        sys.exit(130)
    except Exception as error:
        text = explain(options, error)
        tell_node(text or f"the tool has crashed with {error!r}; see `journalctl -t hypernode-pay`", error)
        if text is None:
            raise

        if isinstance(error, CheckFailure):
            show(options, error.report)
        log(f"error: {text}")
        sys.exit(EXIT_NEEDS_OPERATOR if options.run is follow and not options.once else 1)


def run_command(options: argparse.Namespace) -> Json:
    run: Command = options.run
    if run in LOCAL_COMMANDS:
        return run(options)

    network = PLANNED_NETWORK if options.network is None else Network.read(options.network)
    if run in PAYING_COMMANDS:
        return run(options, network)
    return run(options, network, connect(NodeAccess(options.rpc, options.cookie, options.wallet), network))


def explain(options: argparse.Namespace, error: Exception) -> str | None:
    """None for an error that is a fault of this program."""
    if isinstance(error, FileNotFoundError):
        return f"{error.filename}: there is no such file or directory; check the path"
    if isinstance(error, Failure | OSError | csv.Error):
        return str(error)
    if isinstance(error, sqlite3.Error):
        return f"{options.ledger}: {error}; --ledger must name the file that the node reads as its ledger"
    if isinstance(error, KeyError):
        return f"an answer of the coin's node lacks {error}; `check` says what works with this coin"
    return None


def tell_node(text: str, error: Exception | None) -> None:
    """Nobody reads what the timer prints, so its node has to learn of each failure."""
    if directory := find_directory(sys.argv[1:]):
        note_failure(directory, text, error)


def show(options: argparse.Namespace, result: Json) -> None:
    values = {key: " ".join(map(str, it)) if isinstance(it, list) else it for key, it in result.items()}
    lines = (f"{key:12} {value}" for key, value in values.items() if value not in (None, ""))
    if options.json or result:
        print(json.dumps(result) if options.json else printable("\n".join(lines)), flush=True)
