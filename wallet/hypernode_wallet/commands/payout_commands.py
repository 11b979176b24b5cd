"""Runs a maintainer's commands, after making typed options of their flags."""

import argparse
import sys
from dataclasses import replace
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure, Json
from ..base.network import Network
from ..base.timer_service import find_present_user, require_package
from ..coin.coins import NodeAccess, locate_node
from ..coin.fees import SATOSHI_PER_BYTE, Fees
from ..coin.rpc import Rpc
from ..payers.bismuth_key import new_key
from ..payouts.own_node import OwnNode
from ..payouts.payout import PayoutFile
from ..payouts.plan import Plan
from ..payouts.questions import Reply, answer
from ..payouts.timer_status import note_failure
from ..timer.autopay import autopay
from ..timer.consent import Precedent
from ..timer.options_file import read_words
from ..timer.setup import PAYOUTS_DIRECTORY, SetUp, timer, timer_off
from ..treasury.books import books
from ..treasury.pay import Order, pay
from ..treasury.payout_options import PayerOptions, TimerOptions
from ..treasury.wallet_backup import restore_wallet, save_wallet
from .common_flags import read_access, read_fees
from .payout_flags import find_directory, parse_service_words
from .plan_flags import amend_plan, check_announced_plan, has_price, read_plan, require_units
from .server import FOLLOW_LEDGER, FOLLOW_OPTIONS_FILE, find_node, read_followed

PAYOUT_COMMANDS = (
    "answer",
    "autopay",
    "books",
    "find-node",
    "new-key",
    "pay",
    "restore-wallet",
    "save-wallet",
    "timer",
    "timer-off",
)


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
        case "save-wallet":
            return save_wallet(read_local_node(given), given.wallet, given.file)
        case "restore-wallet":
            return restore_wallet(read_local_node(given), given.wallet, given.file)
        case "timer":
            require_package()
            return timer(read_set_up(given), as_json=given.json)
        case "pay" | "books":
            refuse_unused_on_bismuth(given, given.key)
            fill_in_from_server(given)

    # These work on Bismuth too, so they find the coin's node by themselves.
    network = Network.read(given.network)
    match given.command:
        case "pay":
            return shorten_for_bismuth(given, pay(read_order(given, network)))
        case "books":
            return books(read_payer(given, network, Fees()), given.payouts, given.paid_by_hand, as_json=given.json)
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


def refuse_unused_on_bismuth(given: argparse.Namespace, key: Path | None) -> None:
    for name in "wallet", "cookie", "fee_rate", "raise_fee":
        if key and getattr(given, name, None) not in (None, False):
            flag = name.replace("_", "-")
            raise Failure(f"Bismuth's node has no wallets, no login and a fixed fee; with --key, leave out --{flag}")


def read_local_node(given: argparse.Namespace) -> Rpc:
    if given.rpc and given.cookie:
        return Rpc(given.rpc, given.cookie)
    if given.rpc or given.cookie:
        raise Failure("give both --rpc and --cookie, or neither")
    followed = read_followed(otherwise="give --rpc and --cookie")
    return locate_node(Network.read(followed.network), followed.rpc, followed.cookie)


def read_payer(given: argparse.Namespace, network: Network, fees: Fees) -> PayerOptions:
    at_least = given.at_least or Decimal(0)
    return PayerOptions(network, read_access(given), given.ledger, given.key, given.store, at_least, fees)


def read_order(given: argparse.Namespace, network: Network) -> Order:
    return Order(
        read_payer(given, network, read_fees(given, may_raise=given.raise_fee)),
        PayoutFile.at(given.file),
        may_send=given.send,
        is_not_paid_before=given.not_paid_before,
        is_edited=given.edited,
        may_skip_unpayable=given.skip_unpayable,
    )


def read_timer(given: argparse.Namespace, network: Network, plan: Plan, directory: Path) -> TimerOptions:
    if plan.has_block_share and given.key:
        raise Failure("Bismuth's blocks pay no part to a wallet of your choice; give --amount in place of a share")
    if plan.has_block_share and not network.round_seconds:
        raise Failure("the times of the rounds are not known, so no block counts in any; give --network the join line")

    payer = read_payer(given, network, replace(read_fees(given, may_raise=True), is_unattended=True))
    node = OwnNode(given.hypernode, given.network, given.api, given.config)
    return TimerOptions(payer, plan, node, directory, given.ticker, given.take_over, given.accept_changes)


def read_autopay(given: argparse.Namespace, network: Network) -> TimerOptions:
    """A bare number of --then means coins here, as in the options that `timer` has always written."""
    if given.api and given.config:
        raise Failure("--api stands in place of --config; give one of them")
    return read_timer(given, network, read_plan(given, network, given.first_round), given.payouts)


def read_set_up(given: argparse.Namespace) -> SetUp:
    """With a price, the command is whole. Without one it amends the present timer, or else the announced plan."""
    precedent = read_precedent()
    present = None if has_price(given) else precedent.timer
    refuse_unused_on_bismuth(given, given.key or (present.payer.key if present else None))
    if present:
        fill_in_from_timer(given, present)
    fill_in_from_server(given)
    network = Network.read(given.network)

    if has_price(given):
        plan = read_plan(given, network, first_round=0)
    elif present:
        plan = amend_plan(present.plan, given, network)
    else:
        plan = amend_plan(read_announced_plan(), given, network)
        precedent = replace(precedent, gives_announced_price=True)
    require_units(plan, given.then)

    return SetUp(
        read_timer(given, network, plan, PAYOUTS_DIRECTORY),
        given.first_round,
        given.user or find_present_user(),
        given.paid,
        is_not_paid_before=given.not_paid_before,
        needs_alert=not given.no_alert,
        is_dry_run=given.dry_run,
        precedent=precedent,
    )


def read_precedent() -> Precedent:
    try:
        words = read_words()
        if words is None:
            return Precedent()
        present = parse_service_words(words)
        return Precedent(read_autopay(present, Network.read(present.network)))
    except Failure as failure:
        return Precedent(damage=str(failure))


def fill_in_from_timer(given: argparse.Namespace, present: TimerOptions) -> None:
    payer = present.payer
    kept: dict[str, object] = {
        "wallet": payer.access.wallet,
        "key": payer.key,
        "at_least": payer.at_least,
        "max_fee": payer.fees.limit,
        "fee_rate": payer.fees.rate and payer.fees.rate / SATOSHI_PER_BYTE,
    }
    # With the ledger of this server, the timer follows `network serve` to another node of the coin.
    if payer.ledger != FOLLOW_LEDGER or not FOLLOW_OPTIONS_FILE.exists():
        if not given.network and not given.ledger:
            kept |= {"network": present.node.network, "ledger": payer.ledger}
        if not given.rpc and not given.cookie:
            kept |= {"rpc": payer.access.url, "cookie": payer.access.cookie}

    for name, value in kept.items():
        if getattr(given, name) is None:
            setattr(given, name, value)


def read_announced_plan() -> Plan:
    node = OwnNode("hypernode", network="")
    node.sealed_round()
    node.require_all_records()
    plan = node.read_announced().plan
    if not plan:
        raise Failure("no plan is announced, so give a price with --amount, --per-round or --block-share")
    check_announced_plan(plan)
    return plan


def shorten_for_bismuth(given: argparse.Namespace, result: Json) -> Json:
    """Each payee has a transaction there, and neither people nor the journal need hundreds of ids."""
    if given.key and not given.json and "transactions" in result:
        return result | {"transactions": len(result["transactions"])}
    return result


def tell_node(text: str, error: Exception | None) -> None:
    """Nobody reads what the timer prints, so its node has to learn of each failure."""
    if directory := find_directory(sys.argv[1:]):
        note_failure(directory, text, error)
