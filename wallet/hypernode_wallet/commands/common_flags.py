"""What the commands of holders and maintainers share: flags, their values, and the typed options made of them."""

import argparse
import re
from collections.abc import Callable
from decimal import Decimal
from pathlib import Path
from typing import TypeAlias

from ..coin.coins import NodeAccess, find_conf
from ..coin.fees import SATOSHI_PER_BYTE, Fees

AddCommand: TypeAlias = Callable[[Callable[..., object]], argparse.ArgumentParser]


def add_coin_flags(command: argparse.ArgumentParser, *, needs_network: bool = True) -> None:
    command.add_argument("--network", required=needs_network, help="the join line, a file with it, or the network file")
    add_node_flags(command)
    command.add_argument("--wallet", help="the wallet's name, if the coin's node has several")


def add_desktop_flags(command: argparse.ArgumentParser, *, needs_network: bool = True) -> None:
    """A board writes a holder's command without knowing her system, so it can name a folder but no path."""
    add_coin_flags(command, needs_network=needs_network)
    meaning = "in place of --cookie: the name of the coin's usual folder, such as Vertcoin"
    command.add_argument("--folder", type=parse_folder, metavar="NAME", help=meaning)


def add_node_flags(command: argparse.ArgumentParser) -> None:
    add = command.add_argument
    add("--rpc", help="the coin's node, as HOST:PORT; by default the usual port of the network's coin")
    add("--cookie", type=Path, help="its .cookie, its .conf, or a file with USER:PASSWORD")


def add_rate_flag(command: argparse.ArgumentParser) -> None:
    meaning = "satoshis for each byte; by default the wallet chooses"
    command.add_argument("--fee-rate", type=parse_rate, metavar="N", help=meaning)


def add_fee_flags(command: argparse.ArgumentParser) -> None:
    add_rate_flag(command)
    add = command.add_argument
    add("--max-fee", type=parse_coins, metavar="COINS", help="the highest fee to pay; by default 20 %% of the amount")
    add("--raise-fee", action="store_true", help="pay a higher fee for a transaction that is not mined")


def parse_coins(text: str) -> Decimal:
    if not re.fullmatch(r"\d{1,12}(\.\d{1,8})?", text):
        raise argparse.ArgumentTypeError(f"expected coins, such as 700 or 0.0001, and not {text[:40]!r}")
    return Decimal(text)


def parse_folder(text: str) -> str:
    if not re.fullmatch(r"[A-Za-z\d]+", text):
        raise argparse.ArgumentTypeError("expected a name such as Vertcoin; give a path with --cookie")
    return text


def parse_rate(text: str) -> Decimal:
    if not re.fullmatch(r"\d{1,9}(\.\d{1,3})?", text) or Decimal(text) < 1:
        raise argparse.ArgumentTypeError("expected satoshis for each byte, such as 12.5; nodes relay nothing below 1")
    return Decimal(text)


def read_access(given: argparse.Namespace) -> NodeAccess:
    return NodeAccess(given.rpc, given.cookie, given.wallet)


def read_desktop_access(given: argparse.Namespace) -> NodeAccess:
    if given.folder and not given.cookie:
        return NodeAccess(given.rpc, find_conf(given.folder), given.wallet)
    return read_access(given)


def read_fees(given: argparse.Namespace, *, may_raise: bool) -> Fees:
    satoshis_per_byte: Decimal | None = given.fee_rate
    return Fees(satoshis_per_byte and satoshis_per_byte * SATOSHI_PER_BYTE, given.max_fee, may_raise)
