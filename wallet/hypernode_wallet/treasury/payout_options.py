"""The options of the commands that pay. The payer that they name is opened here."""

import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure
from ..base.network import Network
from ..coin.coins import NodeAccess, connect
from ..coin.fees import Fees
from ..payers.bismuth_key import BismuthKey
from ..payers.bismuth_node import BismuthNode
from ..payers.bismuth_payer import BismuthPayer
from ..payers.bitcoin_payer import BitcoinPayer
from ..payers.chain_marks import open_ledger
from ..payouts.own_node import OwnNode
from ..payouts.payer import Payer
from ..payouts.plan import Plan
from ..payouts.store import StoreChoice, default_store_path, open_chosen_store, store_path_for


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


@dataclass(frozen=True)
class TimerOptions:
    payer: PayerOptions
    plan: Plan
    node: OwnNode
    # Where the payout files go.
    directory: Path
    # The coin's short name, for the holders' lists.
    ticker: str | None = None
    # Whether to pay although another reader has announced a plan.
    may_take_over: bool = False
    # Whether the person agrees beforehand to what differs from the announced plan, and from the present timer.
    accepts_changes: bool = False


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
