"""The command `pay`, which sends the rewards of a payout file exactly once.

Coins cannot be called back, and a note that says "paid" can be lost: the command is killed before it writes the note,
or the wallet is restored from a backup. So the chain is the record, and three rules keep a round from being paid twice.

1. A payout carries a mark with its rounds. The mark counts if the transaction spends this wallet's coins, which no
   stranger can forge and a restored wallet finds again.
2. A signed transaction is stored before it is sent, and a repeat sends that same one.
3. A new transaction shares a coin with each earlier attempt that could still be mined, so the chain takes at most one.
   It also spends the wallet's oldest coin, as does an attempt that we cannot see, such as one on another machine.

Read `pay_part` first.
"""

import argparse
import re
import sqlite3
from contextlib import closing
from decimal import Decimal
from pathlib import Path

from .common import Failure, Json, log
from .network import Network
from .payout import Part, Payment, Period, read_payout, split_payout
from .payout_funding import explain_refusal, list_free_coins, require_funds, sign_part
from .payout_history import CONFLICT_DEPTH, Attempt, CoinId, PayoutHistory
from .payout_store import PayoutStore, default_store_path, open_store
from .registration import reward_address_of
from .rpc import Rpc, RpcFailure, Unavailable
from .wallet import address_of


def pay(options: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """Pay a file of `hypernode rewards --payout`. The wallet pays the fee. It is safe to repeat."""
    parts = read_parts(options, rpc)
    require_whole_history(rpc)
    with open_store(options.store or default_store_path(rpc), create=options.send) as store:
        history = PayoutHistory(rpc, store)
        unpaid = find_unpaid_parts(history, parts)
        if not options.not_paid_before:
            refuse_unmarked_twin(history, unpaid[0])
        warn_of_unfinished_payouts(history, parts[0].mark.period)
        total = sum(part.total for part in unpaid)
        if not options.send:
            for attempt in (it for part in unpaid for it in find_open_attempts(history, part)):
                log(f"Transaction {attempt.txid} for these rounds can still be mined, so do not pay them by hand.")
            log(f"Nothing is sent. To pay these {total:f} coins, add --send.")
            return {it.address: f"{it.coins:.8f}" for part in unpaid for it in part.payments}
        txids = []
        for part in unpaid:
            txids.append(pay_part(network, rpc, store, part))
            if len(parts) > 1:
                log(f"Part {part.mark.part + 1} of {len(parts)} is sent, in transaction {txids[-1]}.")
    result: Json = {"transaction": txids[0], "total": f"{total:.8f}"}
    return result | {"transactions": txids} if len(parts) > 1 else result


def pay_part(network: Network, rpc: Rpc, store: PayoutStore, part: Part) -> str:
    """Gets a transaction for this part into the node's mempool, and returns its id."""
    # The coins are read first. If a command with another store pays meanwhile, then either the history shows its
    # transaction, or ours spends the same oldest coin.
    free = list_free_coins(network, rpc)
    history = PayoutHistory(rpc, store)
    if accepted := history.find_accepted(part.mark):
        raise paid_already(history, accepted)
    attempts = find_open_attempts(history, part)
    for attempt in reversed(attempts):
        if send_again(rpc, attempt, part):
            return attempt.txid
    shared = {find_shared_coin(history, attempt, free) for attempt in attempts}
    require_funds(free, part.total)
    attempt = sign_part(rpc, part, free, shared)
    store.add(attempt.txid, attempt.mark, attempt.signed)
    try:
        rpc.call("sendrawtransaction", attempt.signed)
    except RpcFailure as failure:
        raise explain_refusal(failure) from None
    return attempt.txid


def send_again(rpc: Rpc, attempt: Attempt, part: Part) -> bool:
    """Sends an earlier attempt, unless the user has given it up or changed the amounts. Returns whether it is sent."""
    if attempt.is_abandoned or not part.is_paid_by(rpc.call("decoderawtransaction", attempt.signed)):
        return False
    try:
        rpc.call("sendrawtransaction", attempt.signed)
    except Unavailable as failure:
        raise explain_refusal(failure) from None
    except RpcFailure as failure:
        log(f"The earlier transaction {attempt.txid} cannot be sent: {failure}")
        return False
    log("An earlier command had signed this transaction, and it is now sent.")
    return True


def find_open_attempts(history: PayoutHistory, part: Part) -> list[Attempt]:
    """The attempts at an unpaid part that could still be mined. Replacing one for other rounds would drop those."""
    attempts = [it for it in history.find_rivals(part.mark) if not history.has_failed(it)]
    for attempt in attempts:
        period = attempt.mark.period
        if period != part.mark.period and not attempt.is_abandoned:
            raise Failure(
                f"{period} are in transaction {attempt.txid}, which is signed and may be mined; "
                f"pay {period.file_name} first, and begin the next payout after it"
            )
    return attempts


def find_shared_coin(history: PayoutHistory, attempt: Attempt, free: dict[CoinId, Decimal]) -> CoinId:
    """A coin that a new transaction must spend, so that it and the attempt cannot both be mined."""
    if shared := history.inputs_of(attempt.signed) & free.keys():
        return min(shared)
    wait = f"if another transaction has spent its coins, try again when that has {CONFLICT_DEPTH} confirmations"
    if attempt.txid in history.sent:
        advice = f"{wait}; otherwise free them with the wallet's `abandontransaction {attempt.txid}`"
    else:
        advice = f"use the wallet that signed it, after a rescan if it was restored; {wait}"
    raise Failure(f"{attempt.mark.period} may be paid by transaction {attempt.txid}; {advice}")


def find_unpaid_parts(history: PayoutHistory, parts: list[Part]) -> list[Part]:
    """Fails if there are none. A payment of any of the rounds from another file counts for all parts."""
    accepted = [history.find_accepted(part.mark) for part in parts]
    if accepted[0] and all(accepted):
        raise paid_already(history, accepted[0])
    return [part for part, attempt in zip(parts, accepted, strict=True) if not attempt]


def paid_already(history: PayoutHistory, attempt: Attempt) -> Failure:
    state = "" if history.confirmations.get(attempt.txid, 0) > 0 else ", which waits for a block"
    return Failure(f"{attempt.mark.period} are paid already, in transaction {attempt.txid}{state}")


def refuse_unmarked_twin(history: PayoutHistory, part: Part) -> None:
    if txid := history.find_unmarked_twin(part):
        raise Failure(
            f"transaction {txid} has paid the same amounts to the same addresses, and does not name its rounds; "
            f"if it was not for {part.mark.period}, add --not-paid-before"
        )


def warn_of_unfinished_payouts(history: PayoutHistory, current: Period) -> None:
    """A payout can drop out of the mempool long after its command has ended, and nobody would notice."""
    for period in history.find_unfinished_periods():
        if period.network == current.network and not period.overlaps(current):
            log(f"warning: this wallet has not finished paying {period}; run `pay` on {period.file_name} again")


def require_whole_history(rpc: Rpc) -> None:
    """A wallet that has not seen all blocks would take paid rounds for unpaid ones."""
    chain = rpc.call("getblockchaininfo")
    # Each block's header arrives a moment before the block.
    if chain.get("initialblockdownload") or chain["headers"] > chain["blocks"] + 1:
        raise Failure("the coin's node is not in sync, so it may not know all payouts; try again when it is")
    if rpc.call("getwalletinfo").get("scanning"):
        raise Failure("the wallet is rescanning the chain, so it may not know all payouts; try again when it is done")


def read_parts(options: argparse.Namespace, rpc: Rpc) -> list[Part]:
    period = Period.parse(options.file.name)
    if not period:
        raise Failure("the file must keep its name, payout-ID-FROM-TO.csv, which says what rounds it pays")
    with closing(sqlite3.connect(f"{options.ledger.absolute().as_uri()}?mode=ro", uri=True, timeout=60)) as ledger:
        owed = [find_payment(ledger, rpc, reward, coins) for reward, coins in read_payout(options.file).items()]
    return split_payout(period, owed, options.at_least)


def find_payment(ledger: sqlite3.Connection, rpc: Rpc, reward_address: str, coins: Decimal) -> Payment:
    row = ledger.execute("SELECT script FROM reward_scripts WHERE reward_address = ?", [reward_address]).fetchone()
    if not row or reward_address_of(row[0]) != reward_address:
        raise Failure(f"the ledger has no reward address {reward_address}; use that of a reader that ran at the time")
    address = address_of(rpc, row[0])
    if not address:
        raise Failure(f"this coin has no address for {reward_address}, so it cannot be paid; delete its line")
    return Payment(address, row[0], coins)


def parse_coins(text: str) -> Decimal:
    if not re.fullmatch(r"\d+(\.\d{1,8})?", text):
        raise argparse.ArgumentTypeError("expected coins, such as 0.0001")
    return Decimal(text)


def add_pay_options(command: argparse.ArgumentParser) -> None:
    add = command.add_argument
    add("--ledger", type=Path, required=True, help="the ledger file")
    add("file", type=Path, help="the payout's .csv file")
    add("--send", action="store_true", help="send the coins; otherwise only show the amounts")
    add("--at-least", type=parse_coins, default=Decimal(0), help="round smaller amounts up to this")
    add("--store", type=Path, help="the file for signed transactions; by default one in your home directory")
    add("--not-paid-before", action="store_true", help="pay although a transaction without a mark has the same amounts")
