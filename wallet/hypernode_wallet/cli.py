"""The command line. Only this file reads what argparse returns, so mypy checks the options everywhere else."""

import argparse
import csv
import json
import sqlite3
import sys
from dataclasses import replace
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import NoReturn

from .autopay import autopay, note_failure
from .bismuth_key import new_key
from .books import books
from .change import change
from .check import PLANNED_NETWORK, CheckFailure, check
from .coins import NodeAccess, connect
from .common import Failure, Json, log, printable
from .fees import SATOSHI_PER_BYTE, Fees
from .flags import add_commands, find_directory
from .follow import follow
from .holder_options import HolderOptions
from .holdings import holdings
from .leave import leave
from .lock import lock, relock
from .network import Network
from .own_node import OwnNode
from .pay import Order, pay
from .payout import PayoutFile
from .payout_options import PayerOptions, TimerOptions
from .plan import Basis, Change, Plan, Price
from .questions import Reply, answer
from .register import register
from .rpc import Rpc
from .server import FOLLOW_LEDGER, find_node, read_followed
from .timer_setup import PAYOUTS_DIRECTORY, SetUp, count_rounds_in_week, timer, timer_off

DESCRIPTION = "Connects a hypernode network to a relative of Bitcoin, and pays its rewards there or on Bismuth."
# EX_CONFIG of sysexits.h. It tells a service manager that a restart will not help.
EXIT_NEEDS_OPERATOR = 78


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
    # These need no --network.
    match given.command:
        case "answer":
            return answer(Reply(given.paid, given.not_paid_from, given.take_back), given.store, as_json=given.json)
        case "timer-off":
            return timer_off()
        case "new-key":
            return new_key(given.file)
        case "relock":
            return relock(given.file)
        case "find-node":
            return find_node(given.coin, given.network, NodeAccess(given.rpc, given.cookie))
        case "pay" | "books" | "timer":
            fill_in_from_server(given)

    # These work on Bismuth too, so they find the coin's node by themselves.
    network = PLANNED_NETWORK if given.network is None else Network.read(given.network)
    match given.command:
        case "pay":
            return shorten_for_bismuth(given, pay(read_order(given, network)))
        case "books":
            return books(read_payer(given, network, Fees()), given.payouts, given.paid_by_hand, as_json=given.json)
        case "timer":
            return timer(read_set_up(given, network), as_json=given.json)
        case "autopay":
            return shorten_for_bismuth(given, autopay(read_autopay(given, network)))

    return run_on_bitcoin(given, network, connect(read_access(given), network))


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
            return check(network, rpc)
    raise AssertionError(f"nothing runs the command {given.command}")


# From flags to typed options


def fill_in_from_server(given: argparse.Namespace) -> None:
    """Takes all or nothing, so that a ledger is never used with another network than its own."""
    if given.network and given.ledger:
        return
    if given.network or given.ledger or given.key:
        raise Failure("give both --network and --ledger")

    followed = read_followed()
    given.network, given.ledger = followed.network, FOLLOW_LEDGER
    # The login of one node must not be sent to another.
    if not given.rpc and not given.cookie:
        given.rpc, given.cookie = followed.rpc, followed.cookie


def read_access(given: argparse.Namespace) -> NodeAccess:
    return NodeAccess(given.rpc, given.cookie, given.wallet)


def read_fees(given: argparse.Namespace, *, may_raise: bool) -> Fees:
    satoshis_per_byte: Decimal | None = given.fee_rate
    return Fees(satoshis_per_byte and satoshis_per_byte * SATOSHI_PER_BYTE, given.max_fee, may_raise)


def read_holder(given: argparse.Namespace) -> HolderOptions:
    fees = read_fees(given, may_raise=given.raise_fee)
    return HolderOptions(given.node, fees, to=given.to, psbt=given.psbt, dry_run=given.dry_run)


def read_registration(given: argparse.Namespace) -> HolderOptions:
    options = replace(read_holder(given), lock_at_start=given.lock_at_start)
    return replace(options, weight=given.weight, reward=given.reward, change=given.change)


def read_payer(given: argparse.Namespace, network: Network, fees: Fees) -> PayerOptions:
    return PayerOptions(network, read_access(given), given.ledger, given.key, given.store, given.at_least, fees)


def read_order(given: argparse.Namespace, network: Network) -> Order:
    return Order(
        read_payer(given, network, read_fees(given, may_raise=given.raise_fee)),
        PayoutFile.at(given.file),
        may_send=given.send,
        is_not_paid_before=given.not_paid_before,
        is_edited=given.edited,
        may_skip_unpayable=given.skip_unpayable,
    )


def read_timer(given: argparse.Namespace, network: Network, first_round: int, directory: Path) -> TimerOptions:
    payer = read_payer(given, network, replace(read_fees(given, may_raise=True), is_unattended=True))
    node = OwnNode(given.hypernode, given.network, given.api, given.config)
    return TimerOptions(payer, read_plan(given, network, first_round), node, directory, given.ticker, given.take_over)


def read_plan(given: argparse.Namespace, network: Network, first_round: int) -> Plan:
    numbers = {Basis.PERIOD: given.amount, Basis.ROUND: given.per_round, Basis.BLOCK_SHARE: given.block_share}
    [price] = (Price(number, basis) for basis, number in numbers.items() if number)
    plan = Plan(first_round, given.rounds or count_rounds_in_week(network), price)

    basis_of_coins = Basis.ROUND if given.per_round else Basis.PERIOD
    for when, number, is_share in given.then:
        start = network.first_round_on(when) if isinstance(when, date) else when
        plan = plan.with_change(Change(start, Price(number, Basis.BLOCK_SHARE if is_share else basis_of_coins)))

    if plan.has_block_share and given.key:
        raise Failure("Bismuth's blocks pay no part to a wallet of your choice; give --amount in place of a share")
    if plan.has_block_share and not network.round_seconds:
        raise Failure("the times of the rounds are not known, so no block counts in any; give --network the join line")
    return plan


def read_autopay(given: argparse.Namespace, network: Network) -> TimerOptions:
    return read_timer(given, network, given.first_round, given.payouts)


def read_set_up(given: argparse.Namespace, network: Network) -> SetUp:
    return SetUp(
        read_timer(given, network, first_round=0, directory=PAYOUTS_DIRECTORY),
        given.first_round,
        given.user,
        given.paid,
        is_not_paid_before=given.not_paid_before,
        needs_alert=not given.no_alert,
        is_dry_run=given.dry_run,
    )


# Results and failures


def shorten_for_bismuth(given: argparse.Namespace, result: Json) -> Json:
    """Each payee has a transaction there, and neither people nor the journal need hundreds of ids."""
    if given.key and not given.json and "transactions" in result:
        return result | {"transactions": len(result["transactions"])}
    return result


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


def tell_node(text: str, error: Exception | None) -> None:
    """Nobody reads what the timer prints, so its node has to learn of each failure."""
    if directory := find_directory(sys.argv[1:]):
        note_failure(directory, text, error)


def show(given: argparse.Namespace, result: Json) -> None:
    values = {key: " ".join(map(str, it)) if isinstance(it, list) else it for key, it in result.items()}
    lines = (f"{key:12} {value}" for key, value in values.items() if value not in (None, ""))
    if given.json or result:
        print(json.dumps(result) if given.json else printable("\n".join(lines)), flush=True)
