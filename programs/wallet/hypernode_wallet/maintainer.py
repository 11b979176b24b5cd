"""A maintainer's commands `pay` and `books`, on any coin."""

import argparse
from contextlib import AbstractContextManager
from decimal import Decimal
from itertools import pairwise
from pathlib import Path

from .bismuth_pay import BismuthPayer, open_bismuth_payer
from .coins import connect
from .common import Failure, Json, log, parse_coins
from .entry import Entry, State
from .fees import add_fee_options
from .network import Network
from .pay import Payer, open_payer
from .payout import BY_HAND_EXTENSION, PayoutFile, Period

AnyPayer = Payer | BismuthPayer


def open_any_payer(options: argparse.Namespace, network: Network) -> AbstractContextManager[AnyPayer]:
    if options.key:
        return open_bismuth_payer(options, network)
    return open_payer(options, network, connect(options, network))


def pay(options: argparse.Namespace, network: Network) -> Json:
    """Pay a file of `hypernode rewards --payout`. The wallet pays the fee. It is safe to repeat."""
    file = PayoutFile.at(options.file)
    if file.is_paid_by_hand:
        raise Failure(f"{file.period} are paid already, by hand; if not, delete {file.beside(BY_HAND_EXTENSION)}")
    if file.path.suffix == ".json":
        raise Failure(f"give the .csv file, {file.path.with_suffix('.csv')}")
    file.read(is_edited=options.edited)
    if not options.edited and not (published := file.beside(".json")).exists():
        log(f"warning: there is no {published}, so it cannot be checked that no payee is missing")
    with open_any_payer(options, network) as payer:
        return payer.pay(file)


def books(options: argparse.Namespace, network: Network) -> Json:
    """List each payout of a directory as owed, sent, mined or unknown. Nothing is sent."""
    files = PayoutFile.find_all(options.payouts)
    if not files:
        raise Failure(f"{options.payouts} has no payouts; name the directory of `hypernode rewards --payout`")
    if options.paid_by_hand:
        period = PayoutFile.at(options.paid_by_hand).period
        if not (file := next((it for it in files if it.period == period), None)):
            raise Failure(f"{options.payouts} has no payout for {period}")
        file.beside(BY_HAND_EXTENSION).touch()
    entries = [Entry(it.period, State.BY_HAND) for it in files if it.is_paid_by_hand]
    with open_any_payer(options, network) as payer:
        entries += payer.describe([it for it in files if not it.is_paid_by_hand])
    for earlier, later in pairwise(it.period for it in files):
        if earlier.last + 1 < later.first:
            gap = Period(later.network, earlier.last + 1, later.first - 1)
            entries.append(Entry(gap, State.UNKNOWN, note="the directory has no file for these rounds", advice=""))
    entries.sort(key=lambda it: it.period.last)
    if options.json:
        return {"payouts": [it.to_json() for it in entries]}
    return {str(it.period): describe(it) for it in entries}


def describe(entry: Entry) -> str:
    shown = entry.transactions[:1] + [f"and {len(entry.transactions) - 1} more"] * (len(entry.transactions) > 1)
    advice = entry.advice if entry.state == State.UNKNOWN else ""
    return "  ".join([f"{entry.state:<7}", *shown, "; ".join(filter(None, [entry.note, advice]))]).rstrip()


def add_payer_options(command: argparse.ArgumentParser) -> None:
    """The options of every command that opens a payer. Those that a command does not take get their defaults."""
    add = command.add_argument
    add("--ledger", type=Path, required=True, help="the ledger file")
    add("--key", type=Path, metavar="FILE", help="on Bismuth: the paying wallet.der")
    add("--store", type=Path, help="the file for signed transactions; by default one in your home directory")
    add("--at-least", type=parse_coins, default=Decimal(0), help="round smaller amounts up to this")
    command.set_defaults(send=False, edited=False, not_paid_before=False, is_unattended=False)
    command.set_defaults(fee_rate=None, max_fee=None, raise_fee=False)


def add_pay_options(command: argparse.ArgumentParser) -> None:
    add_payer_options(command)
    add = command.add_argument
    add("file", type=Path, help="the payout's .csv file")
    add("--send", action="store_true", help="send the coins; otherwise only show the amounts and the fee")
    add("--not-paid-before", action="store_true", help="pay although the books call these rounds unknown")
    add("--edited", action="store_true", help="pay although the amounts differ from those of the .json file")
    add("--skip-unpayable", action="store_true", help="leave out the addresses that cannot be paid")
    add_fee_options(command)


def add_books_options(command: argparse.ArgumentParser) -> None:
    add_payer_options(command)
    command.add_argument("payouts", type=Path, help="the directory of `hypernode rewards --payout`")
    command.add_argument("--paid-by-hand", type=Path, metavar="FILE", help="note that you have paid this file yourself")
