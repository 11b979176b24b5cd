"""The options of the commands that pay. They are parsed here, once, and the payer that they name is opened here."""

import argparse
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from .bismuth_key import BismuthKey
from .bismuth_node import BismuthNode
from .bismuth_payer import BismuthPayer
from .bitcoin_payer import BitcoinPayer
from .chain_marks import open_ledger
from .coins import NodeAccess, connect
from .common import Failure, parse_coins
from .fees import SMALL_FEE, Fees, add_rate_option, rate_of
from .network import Network
from .own_node import OwnNode
from .payer import Payer
from .payout_store import StoreChoice, default_store_path, open_chosen_store, store_path_for
from .plan import Plan

# Without --max-fee, the timer spends at most this part of a period's sum on fees.
UNATTENDED_FEE_SHARE = Decimal("0.05")


@dataclass(frozen=True)
class PayerOptions:
    """Which wallet pays, and how."""

    network: Network
    access: NodeAccess
    ledger: Path
    # The paying wallet on Bismuth. None on Bitcoin's relatives.
    key: Path | None = None
    store: Path | None = None
    at_least: Decimal = Decimal(0)
    fees: Fees = Fees()

    @staticmethod
    def of(options: argparse.Namespace, network: Network, fees: Fees) -> "PayerOptions":
        access = NodeAccess(options.rpc, options.cookie, options.wallet)
        return PayerOptions(network, access, options.ledger, options.key, options.store, options.at_least, fees)


@dataclass(frozen=True)
class TimerOptions:
    payer: PayerOptions
    plan: Plan
    node: OwnNode
    # Where the payout files go.
    directory: Path

    @staticmethod
    def of(options: argparse.Namespace, network: Network) -> "TimerOptions":
        plan = Plan(options.first_round, options.rounds, options.amount or options.per_round, not options.amount)

        limit = options.max_fee
        # Bismuth's fee is fixed, so it needs no limit.
        if limit is None and not options.key:
            limit = max(SMALL_FEE, round(UNATTENDED_FEE_SHARE * plan.coins_per_period, 8))
        payer = PayerOptions.of(options, network, Fees(rate_of(options.fee_rate), limit, may_raise=True))

        node = OwnNode(options.hypernode, options.network, options.api, options.config)
        return TimerOptions(payer, plan, node, options.payouts)


@contextmanager
def open_payer(options: PayerOptions, *, may_write: bool) -> Iterator[Payer]:
    """Without `may_write`, the store is not changed."""
    opened = (
        open_bismuth_payer(options, options.key, may_write) if options.key else open_bitcoin_payer(options, may_write)
    )
    with opened as payer:
        yield payer


@contextmanager
def open_bitcoin_payer(options: PayerOptions, may_write: bool) -> Iterator[Payer]:
    with open_ledger(options.ledger) as ledger:
        if not is_written_by_follow(ledger):
            raise Failure(f"{options.ledger} is not a ledger that `follow` has written; on Bismuth, add --key FILE")

        rpc = connect(options.access, options.network)
        choice = StoreChoice(options.store, default_store_path(rpc), may_write, must_be_shared=False)
        with open_chosen_store(choice) as store:
            yield BitcoinPayer(options.network, rpc, ledger, store, options.fees)


@contextmanager
def open_bismuth_payer(options: PayerOptions, key_file: Path, may_write: bool) -> Iterator[Payer]:
    key, node = BismuthKey.read(key_file), BismuthNode(options.access.url)
    with open_ledger(options.ledger) as ledger:
        if is_written_by_follow(ledger):
            raise Failure(f"--key is only for Bismuth, and {options.ledger} is the ledger of another coin")
        if ledger.execute("SELECT 1 FROM transactions WHERE address = 'Hyperblock'").fetchone():
            raise Failure(f"{options.ledger} has only the sums of old blocks; give --ledger the node's ledger.db")

        usual = store_path_for(f"bismuth-{key.address[:16]}")
        with open_chosen_store(StoreChoice(options.store, usual, may_write, must_be_shared=True)) as store:
            yield BismuthPayer(options.network, node, key, ledger, store, options.fees)


def is_written_by_follow(ledger: sqlite3.Connection) -> bool:
    return bool(ledger.execute("SELECT 1 FROM sqlite_master WHERE name = 'reward_scripts'").fetchone())


def add_payer_options(command: argparse.ArgumentParser) -> None:
    add = command.add_argument
    add("--ledger", type=Path, required=True, help="the ledger file")
    add("--key", type=Path, metavar="FILE", help="on Bismuth: the paying wallet.der or wallet.json")
    add("--store", type=Path, help="the file for signed transactions; by default the timer's, or one in your home")
    add("--at-least", type=parse_coins, default=Decimal(0), help="round smaller amounts up to this")


def add_plan_options(command: argparse.ArgumentParser, *, has_defaults: bool) -> None:
    """With `has_defaults`, the command finds the first round and the length of a period by itself."""
    add = command.add_argument
    is_required = not has_defaults
    add("--first-round", type=parse_round, required=is_required, metavar="ROUND", help="where the first period begins")
    add("--rounds", type=parse_count, required=is_required, metavar="N", help="the rounds in a period; a week is usual")

    amount = command.add_mutually_exclusive_group(required=True).add_argument
    amount("--amount", type=parse_amount, metavar="COINS", help="what each period pays")
    amount("--per-round", type=parse_amount, metavar="COINS", help="or what each round with blocks pays")

    add("--max-fee", type=parse_amount, metavar="COINS", help="the highest fee for a payout; by default 5 %% of it")
    add_rate_option(command)
    add("--hypernode", default="hypernode", metavar="PROGRAM", help="the node's program, if it is not on the PATH")
    add("--config", metavar="FILE", help="the node's configuration, if it is not the installed one")
    add("--api", metavar="SOCKET", help="the node's socket, in place of its configuration")


def parse_round(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 10 and int(text) < 2**32):
        raise argparse.ArgumentTypeError("expected the number of a round, such as 0")
    return int(text)


def parse_count(text: str) -> int:
    if not (text.isascii() and text.isdigit() and len(text) <= 10 and 0 < int(text) < 2**32):
        raise argparse.ArgumentTypeError("expected a number of rounds, such as 168")
    return int(text)


def parse_amount(text: str) -> Decimal:
    if not (coins := parse_coins(text)):
        raise argparse.ArgumentTypeError("expected more than 0 coins")
    return coins
