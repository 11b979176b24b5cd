"""The commands, and the flags of a holder's. `cli.py` makes typed options from the result."""

import argparse
from collections.abc import Callable
from pathlib import Path

from ..base.registration import WEIGHT_MAX
from ..holder.change import change
from ..holder.holdings import holdings
from ..holder.leave import leave
from ..holder.lock import lock
from ..holder.lock_runs import AFTER_BLOCK_FLAG, FOLDER_FLAG
from ..holder.register import register
from ..holder.relock import relock
from ..ledger.follow import follow
from .check import check
from .common_flags import add_desktop_flags, add_fee_flags, add_rate_flag
from .payout_flags import add_payout_commands


def add_commands(parser: argparse.ArgumentParser) -> None:
    commands = parser.add_subparsers(required=True)

    def add_command(run: Callable[..., object]) -> argparse.ArgumentParser:
        """A command has the name of its function, and the docstring as its help."""
        name = run.__name__.replace("_", "-")
        command = commands.add_parser(name, help=run.__doc__, description=run.__doc__)
        command.set_defaults(command=name)
        command.add_argument("--json", action="store_true", help="print one JSON object")
        return command

    add_register_flags(add_command(register))
    add_change_flags(add_command(change))
    add_holdings_flags(add_command(holdings))
    add_lock_flags(add_command(lock))
    add_relock_flags(add_command(relock))
    add_leave_flags(add_command(leave))

    add_follow_flags(add_command(follow))
    add_payout_commands(add_command)
    add_check_flags(add_command(check))


# A holder's commands


def add_register_flags(command: argparse.ArgumentParser) -> None:
    add_holder_flags(command)
    add_registration_flags(command, weight_help="1 by default")


def add_change_flags(command: argparse.ArgumentParser) -> None:
    add_holder_flags(command)
    add_vault_flag(command)
    add = command.add_argument
    add("--from", dest="old_node", type=str.strip, metavar="NODE", help="the old node, if it is another one")
    add_registration_flags(command, weight_help="the old one by default")


def add_holdings_flags(command: argparse.ArgumentParser) -> None:
    add_lock_flags(command)
    add_vault_flag(command)


def add_lock_flags(command: argparse.ArgumentParser) -> None:
    add_desktop_flags(command)
    add_start_flag(command)


def add_relock_flags(command: argparse.ArgumentParser) -> None:
    add = command.add_argument
    add("file", type=Path, help="the list that `lock` has written")
    add("--conf", type=Path, help="the .conf that has the port and the login of the coin's node")
    add("--chain", help="the chain that the node runs, such as main")
    add(FOLDER_FLAG, type=Path, help="the folder of that chain, which gets the trace of this run")
    add(AFTER_BLOCK_FLAG, action="store_true", help="open no wallet, and end at once if another copy runs")


def add_leave_flags(command: argparse.ArgumentParser) -> None:
    add_holder_flags(command)
    add_vault_flag(command)
    meaning = "the node, as its page shows it; without one, only the other coins in a collateral wallet are moved"
    command.add_argument("node", type=str.strip, nargs="?", default="", help=meaning)


# The follower, and the check of a coin


def add_follow_flags(command: argparse.ArgumentParser) -> None:
    add_desktop_flags(command)
    command.add_argument("--ledger", type=Path, required=True, help="the ledger file")
    command.add_argument("--once", action="store_true", help="end when the ledger has caught up")


def add_check_flags(command: argparse.ArgumentParser) -> None:
    add_desktop_flags(command, needs_network=False)
    add_rate_flag(command)
    command.set_defaults(max_fee=None)


# Flags that several commands have


def add_holder_flags(command: argparse.ArgumentParser) -> None:
    add_desktop_flags(command)
    add = command.add_argument
    add("--to", type=str.strip, metavar="ADDRESS", help="where the collateral goes; a new address by default")
    add_one_of = command.add_mutually_exclusive_group().add_argument
    add_one_of("--psbt", type=Path, metavar="FILE", help="send nothing, and write a PSBT for a cold wallet to sign")
    add_one_of("--dry-run", action="store_true", help="send nothing, and show the fee")
    add_fee_flags(command)


def add_registration_flags(command: argparse.ArgumentParser, weight_help: str) -> None:
    add = command.add_argument
    add("node", type=str.strip, help="the node, as its page shows it")
    add("--reward", type=str.strip, metavar="ADDRESS", help="where rewards go")
    add("--weight", type=int, choices=range(1, WEIGHT_MAX + 1), help=weight_help)
    add("--change", type=str.strip, metavar="ADDRESS", help="where change goes, if the wallet cannot say")
    add_start_flag(command)
    add("--temporary-lock", action="store_true", help="go on although a restart of the wallet opens the lock")


def add_start_flag(command: argparse.ArgumentParser) -> None:
    meaning = "if the wallet forgets its locks, add lines to the coin's .conf without asking"
    command.add_argument("--lock-at-start", action="store_true", help=meaning)


def add_vault_flag(command: argparse.ArgumentParser) -> None:
    meaning = "the collateral wallet that an earlier release has made, if yours has another name by now"
    command.add_argument("--vault", metavar="WALLET", help=meaning)
