"""The flags of each command, and the parsers of their values. `cli.py` makes typed options from the result."""

import argparse
import re
from collections.abc import Callable
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path

from .autopay import autopay
from .bismuth_key import new_key
from .books import books
from .change import change
from .check import check
from .follow import follow
from .holdings import holdings
from .leave import leave
from .lock import lock, relock
from .pay import pay
from .questions import answer
from .register import register
from .registration import WEIGHT_MAX
from .server import find_node
from .timer_setup import timer, timer_off

# The node takes no round from this number on.
UNIX_TIME_MIN = 1_500_000_000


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
    add_command(relock).add_argument("file", type=Path, help="the list that `lock` has written")
    add_leave_flags(add_command(leave))

    add_follow_flags(add_command(follow))
    add_find_node_flags(add_command(find_node))
    add_pay_flags(add_command(pay))
    add_books_flags(add_command(books))
    add_timer_flags(add_command(timer))
    add_autopay_flags(add_command(autopay))
    add_answer_flags(add_command(answer))
    add_command(timer_off)
    add_new_key_flags(add_command(new_key))
    add_coin_flags(add_command(check), needs_network=False)


def find_directory(words: list[str]) -> Path | None:
    """The directory of a command line of `autopay`, even if its other options are wrong."""
    if words[:1] != ["autopay"]:
        return None
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--payouts", type=Path, nargs="?")
    directory: Path | None = parser.parse_known_args(words)[0].payouts
    return directory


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
    add_coin_flags(command)
    add_start_flag(command)


def add_leave_flags(command: argparse.ArgumentParser) -> None:
    add_holder_flags(command)
    add_vault_flag(command)
    meaning = "the node, as its page shows it; without one, only the other coins in a collateral wallet are moved"
    command.add_argument("node", type=str.strip, nargs="?", default="", help=meaning)


# A maintainer's commands


def add_follow_flags(command: argparse.ArgumentParser) -> None:
    add_coin_flags(command)
    command.add_argument("--ledger", type=Path, required=True, help="the ledger file")
    command.add_argument("--once", action="store_true", help="end when the ledger has caught up")


def add_find_node_flags(command: argparse.ArgumentParser) -> None:
    command.add_argument("--coin", required=True, help="the value of `hypernode network new --coin`")
    command.add_argument("--network", help="the join line; fail if this server's ledger was written for another")
    add_node_flags(command)


def add_pay_flags(command: argparse.ArgumentParser) -> None:
    add_payer_flags(command)
    add = command.add_argument
    add("file", type=Path, help="the payout's .csv file")
    add("--send", action="store_true", help="send the coins; otherwise only show the amounts and the fee")
    add("--not-paid-before", action="store_true", help="pay although the books call these rounds unknown")
    add("--edited", action="store_true", help="pay although the amounts differ from those of the .json file")
    add("--skip-unpayable", action="store_true", help="leave out the addresses that cannot be paid")
    add_fee_flags(command)


def add_books_flags(command: argparse.ArgumentParser) -> None:
    add_payer_flags(command)
    command.add_argument("payouts", type=Path, help="the directory of `hypernode rewards --payout`")
    command.add_argument("--paid-by-hand", type=Path, metavar="FILE", help="note that you have paid this file yourself")


def add_timer_flags(command: argparse.ArgumentParser) -> None:
    add_payer_flags(command)
    add_plan_flags(command, has_defaults=True)
    add = command.add_argument
    add("--user", help="whom the timer runs as; by default the owner of the ledger file")
    add("--not-paid-before", action="store_true", help="no other tool or machine has paid any of these rounds")
    add("--paid", type=parse_rounds, metavar="FROM-TO", help="these rounds were paid, or are not to be paid")
    add("--no-alert", action="store_true", help="go on although no message can reach you")
    add("--dry-run", action="store_true", help="try everything, and change nothing")


def add_autopay_flags(command: argparse.ArgumentParser) -> None:
    add_payer_flags(command, has_defaults=False)
    command.add_argument("--payouts", type=Path, required=True, metavar="DIRECTORY", help="where the payout files go")
    add_plan_flags(command, has_defaults=False)


def add_answer_flags(command: argparse.ArgumentParser) -> None:
    add = command.add_mutually_exclusive_group().add_argument
    add("--paid", type=parse_rounds, metavar="FROM-TO", help="these rounds were paid, or are not to be paid")
    add("--not-paid-from", type=int, metavar="ROUND", help="no other round from this one on was paid")
    add("--take-back", type=parse_rounds, metavar="FROM-TO", help="undo --paid for these rounds")
    command.add_argument("--store", type=Path, help="the timer's store, if it is not the package's")


def add_new_key_flags(command: argparse.ArgumentParser) -> None:
    command.add_argument("file", type=Path, help="the new wallet.der")


# Flags that several commands have


def add_coin_flags(command: argparse.ArgumentParser, *, needs_network: bool = True) -> None:
    command.add_argument("--network", required=needs_network, help="the join line, a file with it, or the network file")
    add_node_flags(command)
    command.add_argument("--wallet", help="the wallet's name, if the coin's node has several")


def add_node_flags(command: argparse.ArgumentParser) -> None:
    add = command.add_argument
    add("--rpc", help="the coin's node, as HOST:PORT; by default the usual port of the network's coin")
    add("--cookie", type=Path, help="its .cookie, its .conf, or a file with USER:PASSWORD")


def add_holder_flags(command: argparse.ArgumentParser) -> None:
    add_coin_flags(command)
    add = command.add_argument
    add("--to", type=str.strip, metavar="ADDRESS", help="where the collateral goes; a new address by default")
    add("--psbt", type=Path, metavar="FILE", help="send nothing, and write a PSBT for a cold wallet to sign")
    add("--dry-run", action="store_true", help="send nothing, and show the fee")
    add_fee_flags(command)


def add_registration_flags(command: argparse.ArgumentParser, weight_help: str) -> None:
    add = command.add_argument
    add("node", type=str.strip, help="the node, as its page shows it")
    add("--reward", type=str.strip, metavar="ADDRESS", help="where rewards go")
    add("--weight", type=int, choices=range(1, WEIGHT_MAX + 1), help=weight_help)
    add("--change", type=str.strip, metavar="ADDRESS", help="where change goes, if the wallet cannot say")
    add_start_flag(command)


def add_start_flag(command: argparse.ArgumentParser) -> None:
    meaning = "if the wallet forgets its locks, add a line to the coin's .conf without asking"
    command.add_argument("--lock-at-start", action="store_true", help=meaning)


def add_vault_flag(command: argparse.ArgumentParser) -> None:
    meaning = "the collateral wallet that an earlier release has made, if yours has another name by now"
    command.add_argument("--vault", metavar="WALLET", help=meaning)


def add_payer_flags(command: argparse.ArgumentParser, *, has_defaults: bool = True) -> None:
    """With `has_defaults`, the network, the coin's node and the ledger may be those of this server."""
    add_coin_flags(command, needs_network=not has_defaults)
    add = command.add_argument
    meaning = "the ledger file; without it and --network, both are those of this server"
    add("--ledger", type=Path, required=not has_defaults, help=meaning if has_defaults else "the ledger file")
    add("--key", type=Path, metavar="FILE", help="on Bismuth: the paying wallet.der or wallet.json")
    add("--store", type=Path, help="the file for signed transactions; by default the timer's, or one in your home")
    add("--at-least", type=parse_coins, default=Decimal(0), help="round smaller amounts up to this")


def add_plan_flags(command: argparse.ArgumentParser, *, has_defaults: bool) -> None:
    """With `has_defaults`, the command finds the first round and the length of a period by itself."""
    add = command.add_argument
    is_required = not has_defaults
    add("--first-round", type=parse_round, required=is_required, metavar="ROUND", help="where the first period begins")
    add("--rounds", type=parse_count, required=is_required, metavar="N", help="the rounds in a period; a week is usual")

    amount = command.add_mutually_exclusive_group(required=True).add_argument
    amount("--amount", type=parse_amount, metavar="COINS", help="what each period pays")
    amount("--per-round", type=parse_amount, metavar="COINS", help="or what each round with blocks pays")
    amount("--block-share", type=parse_percent, metavar="PERCENT", help="or this part of the wallet's block rewards")
    meaning = "the amount from a day or a round on, as in 2028-03-01=350 or 9000=90%%; may be repeated"
    add("--then", type=parse_change, action="append", default=[], metavar="WHEN=AMOUNT", help=meaning)

    add("--ticker", type=parse_ticker, help="the coin's short name for the holders' tax lists, such as LTC")
    add("--take-over", action="store_true", help="pay although another reader has announced a plan")
    add("--max-fee", type=parse_amount, metavar="COINS", help="the highest fee for a payout; by default 5 %% of it")
    add_rate_flag(command)
    add("--hypernode", default="hypernode", metavar="PROGRAM", help="the node's program, if it is not on the PATH")
    add("--config", metavar="FILE", help="the node's configuration, if it is not the installed one")
    add("--api", metavar="SOCKET", help="the node's socket, in place of its configuration")


def add_rate_flag(command: argparse.ArgumentParser) -> None:
    meaning = "satoshis for each byte; by default the wallet chooses"
    command.add_argument("--fee-rate", type=parse_rate, metavar="N", help=meaning)


def add_fee_flags(command: argparse.ArgumentParser) -> None:
    add_rate_flag(command)
    add = command.add_argument
    add("--max-fee", type=parse_coins, metavar="COINS", help="the highest fee to pay; by default 20 %% of the amount")
    add("--raise-fee", action="store_true", help="pay a higher fee for a transaction that is not mined")


# Values


def parse_coins(text: str) -> Decimal:
    if not re.fullmatch(r"\d{1,12}(\.\d{1,8})?", text):
        raise argparse.ArgumentTypeError(f"expected coins, such as 700 or 0.0001, and not {text[:40]!r}")
    return Decimal(text)


def parse_round(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 10 and int(text) < 2**32):
        raise argparse.ArgumentTypeError("expected the number of a round, such as 0")
    if int(text) >= UNIX_TIME_MIN:
        raise argparse.ArgumentTypeError(f"expected the number of a round, and {text} looks like a Unix time")
    return int(text)


def parse_count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 10 and 0 < int(text) < 2**32):
        raise argparse.ArgumentTypeError("expected a number of rounds, such as 168")
    return int(text)


def parse_amount(text: str) -> Decimal:
    if not (coins := parse_coins(text)):
        raise argparse.ArgumentTypeError("expected more than 0 coins")
    return coins


def parse_percent(text: str) -> Decimal:
    found = re.fullmatch(r"(\d{1,3}(?:\.\d{1,2})?) ?%?", text.strip(), re.ASCII)
    if not found or not 1 <= Decimal(found[1]) <= 100:
        raise argparse.ArgumentTypeError(f"expected a percentage from 1 to 100, such as 95, and not {text[:40]!r}")
    return Decimal(found[1])


def parse_change(text: str) -> tuple[int | date, Decimal, bool]:
    """Returns the round or the day, the number, and whether that is a percentage."""
    when, has_amount, amount = (it.strip() for it in text.partition("="))
    try:
        start = parse_round(when) if when.isdigit() else datetime.strptime(when, "%Y-%m-%d").date()
    except ValueError:
        has_amount = ""
    if not has_amount:
        expected = "a round or a day, and its amount, such as 9000=350 or 2028-03-01=350"
        raise argparse.ArgumentTypeError(f"expected {expected}, and not {text[:40]!r}")

    is_share = amount.endswith("%")
    return start, parse_percent(amount) if is_share else parse_amount(amount), is_share


def parse_ticker(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9]{1,10}", text):
        raise argparse.ArgumentTypeError(f"expected up to ten letters and digits, such as LTC, and not {text[:40]!r}")
    return text


def parse_rounds(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d{1,10})-(\d{1,10})", text.strip(), re.ASCII)
    if not found or int(found[1]) > int(found[2]):
        raise argparse.ArgumentTypeError(f"expected the first and the last round, such as 0-167, and not {text[:40]!r}")
    return int(found[1]), int(found[2])


def parse_rate(text: str) -> Decimal:
    if not re.fullmatch(r"\d{1,9}(\.\d{1,3})?", text) or Decimal(text) < 1:
        raise argparse.ArgumentTypeError("expected satoshis for each byte, such as 12.5; nodes relay nothing below 1")
    return Decimal(text)
