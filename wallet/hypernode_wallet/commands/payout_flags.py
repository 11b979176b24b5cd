"""The flags of a maintainer's commands, and the parsers of their values."""

import argparse
import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime
from decimal import Decimal
from pathlib import Path
from typing import NoReturn

from ..base.common import Failure
from ..payers.bismuth_key import new_key
from ..payouts.announced import COINS_UNIT
from ..payouts.questions import answer
from ..timer.autopay import autopay
from ..timer.setup import PAYOUTS_DIRECTORY, timer, timer_off
from ..treasury.books import books
from ..treasury.pay import pay
from ..treasury.wallet_backup import restore_wallet, save_wallet
from .common_flags import AddCommand, add_coin_flags, add_fee_flags, add_node_flags, add_rate_flag, parse_coins
from .server import find_node

# The node takes no round from this number on.
UNIX_TIME_MIN = 1_500_000_000
PAID_HELP = "these rounds were paid, or are not to be paid"


@dataclass(frozen=True)
class LaterPrice:
    """The value of one --then."""

    start: int | date
    number: Decimal
    # "%", `COINS_UNIT`, or empty.
    unit: str


class Once(argparse.Action):
    """By default, the last value of an option that is repeated would silently replace the others."""

    def __call__(
        self,
        parser: argparse.ArgumentParser,
        namespace: argparse.Namespace,
        values: str | Sequence[object] | None,
        option_string: str | None = None,
    ) -> None:
        if getattr(namespace, self.dest) is not None:
            raise argparse.ArgumentError(self, "it can be given only once in a command")
        setattr(namespace, self.dest, values)


class QuietParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise Failure(message)


def parse_service_words(words: list[str]) -> argparse.Namespace:
    """Reads options as the timer's `autopay` would."""
    parser = QuietParser(add_help=False)
    add_autopay_flags(parser)
    return parser.parse_args(["--payouts", str(PAYOUTS_DIRECTORY), *words])


def add_payout_commands(add_command: AddCommand) -> None:
    add_find_node_flags(add_command(find_node))
    add_pay_flags(add_command(pay))
    add_books_flags(add_command(books))
    add_timer_flags(add_command(timer))
    add_autopay_flags(add_command(autopay))
    add_answer_flags(add_command(answer))
    add_command(timer_off)
    add_new_key_flags(add_command(new_key))
    add_backup_flags(add_command(save_wallet), "the new file")
    add_backup_flags(add_command(restore_wallet), "the backup, or - for standard input")


def find_directory(words: list[str]) -> Path | None:
    """The directory of a command line of `autopay`, even if its other options are wrong."""
    if words[:1] != ["autopay"]:
        return None
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--payouts", type=Path, nargs="?")
    directory: Path | None = parser.parse_known_args(words)[0].payouts
    return directory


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
    meaning = "note that you have paid this file yourself"
    command.add_argument("--paid-by-hand", type=Path, action=Once, metavar="FILE", help=meaning)


def add_timer_flags(command: argparse.ArgumentParser) -> None:
    add_payer_flags(command)
    add_plan_flags(command, has_defaults=True)
    add = command.add_argument
    add("--user", help="whom the timer runs as; by default as before, or the owner of the ledger file")
    add("--not-paid-before", action="store_true", help="no other tool or machine has paid any of these rounds")
    add("--paid", type=parse_rounds, action=Once, metavar="FROM-TO", help=PAID_HELP)
    add("--no-alert", action="store_true", help="go on although no message can reach you")
    add("--dry-run", action="store_true", help="try everything, and change nothing")


def add_autopay_flags(command: argparse.ArgumentParser) -> None:
    add_payer_flags(command, has_defaults=False)
    command.add_argument("--payouts", type=Path, required=True, metavar="DIRECTORY", help="where the payout files go")
    add_plan_flags(command, has_defaults=False)


def add_answer_flags(command: argparse.ArgumentParser) -> None:
    add = command.add_mutually_exclusive_group().add_argument
    add("--paid", type=parse_rounds, action=Once, metavar="FROM-TO", help=PAID_HELP)
    add("--not-paid-from", type=parse_round, action=Once, metavar="ROUND", help="no other round from this on was paid")
    add("--take-back", type=parse_rounds, action=Once, metavar="FROM-TO", help="undo --paid for these rounds")
    command.add_argument("--store", type=Path, help="the timer's store, if it is not the package's")


def add_new_key_flags(command: argparse.ArgumentParser) -> None:
    command.add_argument("file", type=Path, help="the new wallet.der")


def add_backup_flags(command: argparse.ArgumentParser, file_help: str) -> None:
    add = command.add_argument
    add("file", type=Path, help=file_help)
    add("--wallet", help="the wallet's name, unless the coin's node has only one")
    add("--rpc", help="the coin's node, as HOST:PORT; by default the one whose ledger this server writes")
    add("--cookie", type=Path, help="with --rpc: its .cookie, its .conf, or a file with USER:PASSWORD")


def add_payer_flags(command: argparse.ArgumentParser, *, has_defaults: bool = True) -> None:
    """With `has_defaults`, the network, the coin's node and the ledger may be those of this server."""
    add_coin_flags(command, needs_network=not has_defaults)
    add = command.add_argument
    meaning = "the ledger file; without it and --network, both are those of this server"
    add("--ledger", type=Path, required=not has_defaults, help=meaning if has_defaults else "the ledger file")
    add("--key", type=Path, metavar="FILE", help="on Bismuth: the paying wallet.der or wallet.json")
    add("--store", type=Path, help="the file for signed transactions; by default the timer's, or one in your home")
    add("--at-least", type=parse_coins, metavar="COINS", help="round smaller amounts up to this")


def add_plan_flags(command: argparse.ArgumentParser, *, has_defaults: bool) -> None:
    """With `has_defaults`, the command finds the first round, the length of a period and the price by itself."""
    add = command.add_argument
    is_required = not has_defaults
    add("--first-round", type=parse_round, required=is_required, metavar="ROUND", help="where the first period begins")
    add("--rounds", type=parse_count, required=is_required, metavar="N", help="the rounds in a period; a week is usual")

    amount = command.add_mutually_exclusive_group(required=is_required).add_argument
    amount("--amount", type=parse_amount, action=Once, metavar="COINS", help="what each period pays")
    amount("--per-round", type=parse_amount, action=Once, metavar="COINS", help="or what each round with blocks pays")
    meaning = "or this part of the wallet's block rewards"
    amount("--block-share", type=parse_percent, action=Once, metavar="PERCENT", help=meaning)
    meaning = "the price from a day or a round on, as in 2028-03-01=350coins or 9000=90%%; may be repeated"
    add("--then", type=parse_change, action="append", default=[], metavar="WHEN=PRICE", help=meaning)
    add("--accept-changes", action="store_true", help="go on although the announced plan or the present timer differs")

    add("--ticker", type=parse_ticker, help="the coin's short name for the holders' tax lists, such as LTC")
    add("--take-over", action="store_true", help="pay although another reader has announced a plan")
    add("--max-fee", type=parse_amount, metavar="COINS", help="the highest fee for a payout; by default 5 %% of it")
    add_rate_flag(command)
    add("--hypernode", default="hypernode", metavar="PROGRAM", help="the node's program, if it is not on the PATH")
    add("--config", metavar="FILE", help="the node's configuration, if it is not the installed one")
    add("--api", metavar="SOCKET", help="the node's socket, in place of its configuration")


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


def parse_change(text: str) -> LaterPrice:
    when, has_amount, amount = (it.strip() for it in text.partition("="))
    try:
        start = parse_round(when) if when.isdigit() else datetime.strptime(when, "%Y-%m-%d").date()
    except ValueError:
        has_amount = ""
    if not has_amount:
        expected = "a round or a day, and its amount, such as 9000=350 or 2028-03-01=350"
        raise argparse.ArgumentTypeError(f"expected {expected}, and not {text[:40]!r}")

    if amount.endswith("%"):
        return LaterPrice(start, parse_percent(amount), "%")
    unit = COINS_UNIT if amount.endswith(COINS_UNIT) else ""
    return LaterPrice(start, parse_amount(amount.removesuffix(unit).rstrip()), unit)


def parse_ticker(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z0-9]{1,10}", text):
        raise argparse.ArgumentTypeError(f"expected up to ten letters and digits, such as LTC, and not {text[:40]!r}")
    return text


def parse_rounds(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d{1,10})-(\d{1,10})", text.strip(), re.ASCII)
    if not found or int(found[1]) > int(found[2]):
        raise argparse.ArgumentTypeError(f"expected the first and the last round, such as 0-167, and not {text[:40]!r}")
    return int(found[1]), int(found[2])
