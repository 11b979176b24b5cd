"""Tells what a wallet may spend, without listing its coins each time.

A wallet that blocks fill has thousands of coins, and its node takes seconds to list them. It gives their total at once,
but that includes what no payout may spend: collaterals, locked coins, and those in Litecoin's MWEB. A block reward
changes none of these. So we list the coins once, and keep the difference until anything else happens in the wallet.

This sum is only shown. A payout is funded from a new list.
"""

import hashlib
import time
from contextlib import suppress
from decimal import Decimal

from ..base.common import Json
from ..base.network import Network
from ..coin.collateral import list_free_coins
from ..coin.rpc import Rpc, RpcFailure
from ..coin.wallet import name_of
from ..payouts.payer import Balance

REWARD_CATEGORIES = ("generate", "immature", "orphan")
# An imported key can add coins without an entry in the wallet's recent history.
LISTING_SECONDS_MAX = 86_400


def read_balance(network: Network, rpc: Rpc, listing: Json | None) -> Balance:
    """`listing` is that of an earlier balance. It comes from a file, so it may be anything."""
    if listing:
        with suppress(ArithmeticError, KeyError, RpcFailure, TypeError, ValueError):
            coins = rpc.call("getbalance") - Decimal(listing["withheld"])
            is_recent = 0 <= time.time() - listing["listed_at"] < LISTING_SECONDS_MAX
            if is_recent and coins >= 0 and digest_state(rpc, listing["height"]) == listing["state"]:
                return Balance(coins, listing)
    return list_anew(network, rpc)


def list_anew(network: Network, rpc: Rpc) -> Balance:
    height = rpc.call("getblockcount")
    state = digest_state(rpc, height)
    total = rpc.call("getbalance")
    coins = sum(list_free_coins(network, rpc).values(), Decimal(0))

    # The two sums must be of the same moment. If the listing has locked a collateral, the next run lists again.
    if rpc.call("getbalance") != total or digest_state(rpc, height) != state:
        return Balance(coins)
    listing = {"withheld": f"{total - coins:.8f}", "height": height, "state": state, "listed_at": int(time.time())}
    return Balance(coins, listing)


def digest_state(rpc: Rpc, height: int) -> str:
    """Covers a block, the wallet's name and locks, and its later or unmined transactions other than rewards."""
    block = rpc.call("getblockhash", height)
    facts = {f"block {block}", f"wallet {name_of(rpc)}"}
    facts |= {f"lock {sorted(lock.items())}" for lock in rpc.call("listlockunspent")}
    for entry in rpc.call("listsinceblock", block)["transactions"]:
        if entry["category"] not in REWARD_CATEGORIES:
            is_mined = entry["confirmations"] > 0
            facts.add(f"{entry['txid']} {is_mined} {entry.get('trusted')} {entry.get('abandoned')}")
    return hashlib.sha256("\n".join(sorted(facts)).encode(errors="replace")).hexdigest()
