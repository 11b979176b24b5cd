"""Asks a node what it relays, and how its transactions wait. Relatives of Bitcoin differ in the fields that they give.

Some nodes hide who has sent a transaction: DigiByte by default, and Bitcoin Core with `privatebroadcast`. They pass it
to a few peers, and take it into their own mempool only when it comes back. Until then neither the node nor its wallet
shows it, and its coins look unspent. So whoever goes on after sending waits for it first.
"""

import time
from collections.abc import Collection
from dataclasses import dataclass
from decimal import Decimal

from ..base.common import Json, log
from ..base.network import Network
from .coins import dust_of
from .rpc import Rpc
from .wallet import find_transaction, size_of

# DigiByte waits for 10 s and a random time of 20 s on average. Once in 5,000 times that is longer than this.
HELD_BACK_SECONDS_MAX = 180


@dataclass(frozen=True)
class Package:
    """A transaction and its ancestors in the mempool. A miner takes them together."""

    size: int
    fee: Decimal


def find_relay_rate(rpc: Rpc) -> Decimal:
    """The lowest rate that the node passes on, in coins for 1,000 bytes."""
    # Forks of Bitcoin before 0.16, such as Dogecoin, name it only in the second call.
    rate = rpc.call("getmempoolinfo").get("minrelaytxfee")
    if rate is None:
        rate = rpc.call("getnetworkinfo")["relayfee"]
    return Decimal(rate)


def find_dust(network: Network, rpc: Rpc) -> Decimal:
    """The smallest output that the coin's nodes pass on. Dogecoin and its forks say what that is."""
    facts = rpc.call_optional("getnetworkinfo") or {}
    return max(dust_of(network), Decimal(facts.get("softdustlimit", 0)))


def is_in_mempool(rpc: Rpc, txid: str) -> bool:
    return txid in rpc.call("getrawmempool")


def read_package(rpc: Rpc, txid: str) -> Package:
    """The node's own sums will not do. Bitcoin Cash Node has none, and they count what `prioritisetransaction` adds."""
    entries = [rpc.call("getmempoolentry", txid), *rpc.call("getmempoolancestors", txid, True).values()]
    return Package(sum(map(size_of, entries)), sum(map(fee_of, entries), Decimal(0)))


def fee_of(entry: Json) -> Decimal:
    return Decimal(entry["fees"]["base"] if "fees" in entry else entry["fee"])


def has_waited(rpc: Rpc, txid: str, blocks: int) -> bool:
    """Whether so many blocks have passed a transaction by, since it was sent or its fee was last raised."""
    family = [txid, *rpc.call("getmempooldescendants", txid)]
    entries = [rpc.call("getmempoolentry", member) for member in family]
    first_height = int(rpc.call("getblockcount")) - blocks + 1
    if all("height" in entry for entry in entries):
        return all(entry["height"] < first_height for entry in entries)

    # Bitcoin Cash Node gives only the time at which a transaction has arrived.
    first_block = rpc.call("getblockheader", rpc.call("getblockhash", max(first_height, 0)))
    return all(entry["time"] < first_block["time"] for entry in entries)


def wait_until_shown(rpc: Rpc, txids: Collection[str]) -> bool:
    """Waits for transactions that the node has just accepted. Returns whether all are in its mempool or mined."""
    hidden = set(txids).difference(rpc.call("getrawmempool"))
    if not hidden:
        return True

    log("The coin's node has taken the transaction, and does not show it yet. Some do that to hide its sender.")
    for _ in range(HELD_BACK_SECONDS_MAX):
        hidden = {txid for txid in hidden if not is_shown(rpc, txid)}
        if not hidden:
            return True
        time.sleep(1)
    return False


def is_shown(rpc: Rpc, txid: str) -> bool:
    """The wallet learns of a transaction a moment after the mempool, so it must know it too."""
    known = find_transaction(rpc, txid)
    if not known:
        return False
    return bool(known["confirmations"] > 0) or is_in_mempool(rpc, txid)
