"""The command line. It makes typed options of what argparse returns, so that mypy checks them everywhere else."""

import argparse
import csv
import json
import sqlite3
import sys
from dataclasses import replace
from typing import NoReturn

from .base.common import Failure, Json, log, printable
from .base.network import Network
from .base.registration import show_node
from .coin.coins import connect
from .coin.rpc import Rpc
from .commands.check import PLANNED_NETWORK, CheckFailure, check
from .commands.common_flags import read_desktop_access, read_fees
from .commands.flags import add_commands
from .commands.payout_commands import PAYOUT_COMMANDS, run_payout_command, tell_node
from .holder.change import change
from .holder.holdings import holdings
from .holder.leave import leave
from .holder.lock import lock
from .holder.options import HolderOptions
from .holder.register import register
from .holder.relock import RelockOptions, relock
from .ledger.follow import follow

DESCRIPTION = "Connects a hypernode network to a relative of Bitcoin, and pays its rewards there or on Bismuth."
# EX_CONFIG of sysexits.h. It tells a service manager that a restart will not help.
EXIT_NEEDS_OPERATOR = 78
# The hashes by which the ledger knows a collateral and a reward address. No wallet shows them.
LEDGER_HASH_KEYS = ("owner", "reward")


class Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        tell_node(
            f"the options in /etc/hypernode-pay.env are wrong: {message}; run `sudo hypernode-wallet timer` again", None
        )
        super().error(message)


def main() -> None:
    given = parse_command_line(sys.argv[1:])
    try:
        show(given, run_command(given))
    except KeyboardInterrupt:
        sys.exit(130)
    except Exception as error:
        text = explain(given, error)
        tell_node(text or f"the tool has crashed with {error!r}; see `journalctl -t hypernode-pay`", error)
        if text is None:
            raise

        if isinstance(error, CheckFailure):
            show(given, error.report)
        log(f"error: {text}")
        is_service = given.command == "follow" and not given.once
        sys.exit(EXIT_NEEDS_OPERATOR if is_service else 1)


def parse_command_line(words: list[str]) -> argparse.Namespace:
    parser = Parser(description=DESCRIPTION)
    add_commands(parser)
    return parser.parse_args(words)


def run_command(given: argparse.Namespace) -> Json:
    if given.command in PAYOUT_COMMANDS:
        return run_payout_command(given)
    if given.command == "relock":
        return relock(RelockOptions(given.file, given.conf, given.chain, given.folder, given.after_block))

    network = PLANNED_NETWORK if given.network is None else Network.read(given.network)
    return run_on_bitcoin(given, network, connect(read_desktop_access(given), network))


def run_on_bitcoin(given: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    match given.command:
        case "register":
            return register(read_registration(given), network, rpc)
        case "change":
            return change(replace(read_registration(given), vault=given.vault, old_node=given.old_node), network, rpc)
        case "leave":
            return leave(replace(read_holder(given), vault=given.vault), network, rpc)
        case "holdings":
            return holdings(network, rpc, given.vault, lock_at_start=given.lock_at_start, as_json=given.json)
        case "lock":
            return lock(network, rpc, lock_at_start=given.lock_at_start)
        case "follow":
            return follow(network, rpc, given.ledger, once=given.once)
        case "check":
            return check(network, rpc, read_fees(given, may_raise=False))
    raise AssertionError(f"nothing runs the command {given.command}")


# From flags to typed options


def read_holder(given: argparse.Namespace) -> HolderOptions:
    fees = read_fees(given, may_raise=given.raise_fee)
    return HolderOptions(given.node, fees, to=given.to, psbt=given.psbt, dry_run=given.dry_run)


def read_registration(given: argparse.Namespace) -> HolderOptions:
    options = replace(read_holder(given), lock_at_start=given.lock_at_start, temporary_lock=given.temporary_lock)
    return replace(options, weight=given.weight, reward=given.reward, change=given.change)


# Results and failures


def explain(given: argparse.Namespace, error: Exception) -> str | None:
    """None for an error that is a fault of this program."""
    if isinstance(error, FileNotFoundError):
        return f"{error.filename}: there is no such file or directory; check the path"
    if isinstance(error, Failure | OSError | csv.Error):
        return str(error)
    if isinstance(error, sqlite3.Error):
        return f"{given.ledger}: {error}; --ledger must name the file that the node reads as its ledger"
    if isinstance(error, KeyError):
        return f"an answer of the coin's node lacks {error}; `check` says what works with this coin"
    return None


def simplify_for_holder(command: str, result: Json) -> Json:
    """Leaves out what only scripts need."""
    if command in ("register", "change"):
        return {key: value for key, value in result.items() if key not in LEDGER_HASH_KEYS}
    if command == "lock":
        return {txid: show_node(node) for txid, node in result.items()}
    return result


def show(given: argparse.Namespace, result: Json) -> None:
    if not given.json:
        result = simplify_for_holder(given.command, result)
    values = {key: " ".join(map(str, it)) if isinstance(it, list) else it for key, it in result.items()}
    lines = (f"{key:12} {value}" for key, value in values.items() if value not in (None, ""))
    if given.json or result:
        print(json.dumps(result) if given.json else printable("\n".join(lines)), flush=True)
