"""The command `pay`, which sends the rewards of a payout file."""

import argparse
import csv
import re
import sqlite3
from decimal import Decimal
from pathlib import Path

from .collateral import lock_collaterals
from .common import Failure, Json, log, read_text
from .network import Network
from .registration import reward_address_of
from .rpc import Rpc, RpcFailure

PAYOUT_NAME = re.compile(r"payout-([0-9a-f]{8})-(\d+)-(\d+)")


def read_payout(path: Path) -> dict[str, Decimal]:
    """The amounts of a payout file by reward address. It guesses nothing, since coins cannot be called back."""
    amounts: dict[str, Decimal] = {}
    lines = re.sub("[;\t]", ",", read_text(path)).splitlines()
    for number, row in enumerate(csv.reader(lines, skipinitialspace=True), 1):
        line = ",".join(cell.strip().lower() for cell in row).strip(",")
        if line in ("", "reward_address,amount"):
            continue
        found = re.fullmatch(r"([0-9a-f]{56}),(\d+(?:\.\d{1,8})?)", line)
        if not found or found[1] in amounts:
            expected = "a new reward address, a comma and an amount such as 12.5"
            raise Failure(f"{path}, line {number}: expected {expected}, not {line[:80]!r}; use the file as written")
        amounts[found[1]] = Decimal(found[2])
    if not amounts:
        raise Failure(f"{path} has no amounts; use the .csv file of `hypernode rewards --payout`")
    return amounts


def find_coin_address(ledger: sqlite3.Connection, rpc: Rpc, reward_address: str) -> str:
    row = ledger.execute("SELECT script FROM reward_scripts WHERE reward_address = ?", [reward_address]).fetchone()
    if not row or reward_address_of(row[0]) != reward_address:
        raise Failure(f"the ledger has no reward address {reward_address}; use that of a reader that ran at the time")
    script = rpc.call("decodescript", row[0])
    addresses = [script["address"]] if "address" in script else script.get("addresses")
    if not addresses:
        raise Failure(f"this coin has no address for {reward_address}; delete its line, and adapt PAYABLE_SCRIPT")
    return str(addresses[0])


def refuse_if_paid(rpc: Rpc, payout: re.Match[str]) -> None:
    """Looks for the payout's rounds in the wallet's comments, which the wallet stores before it sends."""
    for sent in rpc.call("listsinceblock")["transactions"]:
        paid = PAYOUT_NAME.fullmatch(sent.get("comment", ""))
        if not paid or paid[1] != payout[1] or sent.get("abandoned"):
            continue
        if int(paid[2]) <= int(payout[3]) and int(payout[2]) <= int(paid[3]):
            raise Failure(f"rounds {paid[2]} to {paid[3]} are paid already, in transaction {sent['txid']}")


def pay(options: argparse.Namespace, network: Network, rpc: Rpc) -> Json:
    """Pay a file of `hypernode rewards --payout` in one transaction. The wallet pays the fee."""
    payout = PAYOUT_NAME.search(options.file.name)
    if not payout:
        raise Failure("the file must keep its name, payout-ID-FROM-TO.csv, which says what rounds it pays")
    ledger = sqlite3.connect(f"{options.ledger.absolute().as_uri()}?mode=ro", uri=True, timeout=60)
    owed = read_payout(options.file).items()
    amounts = {find_coin_address(ledger, rpc, reward): max(coins, options.at_least) for reward, coins in owed}
    if not options.send:
        refuse_if_paid(rpc, payout)
        log(f"Nothing is sent. To pay these {sum(amounts.values()):f} coins, add --send.")
        return {address: f"{coins:.8f}" for address, coins in amounts.items()}
    # Windows lacks this module, and holders there need only the other commands.
    import fcntl

    with options.file.open() as file:
        # Two commands at once would both find the rounds unpaid.
        fcntl.flock(file, fcntl.LOCK_EX)
        refuse_if_paid(rpc, payout)
        lock_collaterals(network, rpc)
        try:
            txid = rpc.call("sendmany", "", amounts, 1, payout[0])
        except RpcFailure as failure:
            is_dust = "too small" in str(failure)
            advice = "round small amounts up with --at-least 0.0001" if is_dust else "it is safe to try again"
            raise Failure(f"{failure}; {advice}") from None
    return {"transaction": txid, "total": f"{sum(amounts.values()):.8f}"}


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
