"""Runs a maintainer's commands, after making typed options of their flags."""

import argparse
import sys
from dataclasses import replace
from datetime import date
from pathlib import Path

from .autopay import autopay, note_failure
from .bismuth_key import new_key
from .books import books
from .coins import NodeAccess
from .common import Failure, Json
from .common_flags import read_access, read_fees
from .fees import Fees
from .network import Network
from .own_node import OwnNode
from .pay import Order, pay
from .payout import PayoutFile
from .payout_flags import find_directory
from .payout_options import PayerOptions, TimerOptions
from .plan import Basis, Change, Plan, Price
from .questions import Reply, answer
from .server import FOLLOW_LEDGER, find_node, read_followed
from .timer_setup import PAYOUTS_DIRECTORY, SetUp, count_rounds_in_week, timer, timer_off

PAYOUT_COMMANDS = ("answer", "autopay", "books", "find-node", "new-key", "pay", "timer", "timer-off")


def run_payout_command(given: argparse.Namespace) -> Json:
    # These need no --network.
    match given.command:
        case "answer":
            return answer(Reply(given.paid, given.not_paid_from, given.take_back), given.store, as_json=given.json)
        case "timer-off":
            return timer_off()
        case "new-key":
            return new_key(given.file)
        case "find-node":
            return find_node(given.coin, given.network, NodeAccess(given.rpc, given.cookie))
        case "pay" | "books" | "timer":
            fill_in_from_server(given)

    # These work on Bismuth too, so they find the coin's node by themselves.
    network = Network.read(given.network)
    match given.command:
        case "pay":
            return shorten_for_bismuth(given, pay(read_order(given, network)))
        case "books":
            return books(read_payer(given, network, Fees()), given.payouts, given.paid_by_hand, as_json=given.json)
        case "timer":
            return timer(read_set_up(given, network), as_json=given.json)
        case "autopay":
            return shorten_for_bismuth(given, autopay(read_autopay(given, network)))
    raise AssertionError(f"nothing runs the command {given.command}")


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


def shorten_for_bismuth(given: argparse.Namespace, result: Json) -> Json:
    """Each payee has a transaction there, and neither people nor the journal need hundreds of ids."""
    if given.key and not given.json and "transactions" in result:
        return result | {"transactions": len(result["transactions"])}
    return result


def tell_node(text: str, error: Exception | None) -> None:
    """Nobody reads what the timer prints, so its node has to learn of each failure."""
    if directory := find_directory(sys.argv[1:]):
        note_failure(directory, text, error)
