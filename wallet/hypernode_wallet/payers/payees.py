"""The addresses of a payout on a relative of Bitcoin: those of its payees, and the one for its change."""

import sqlite3
from collections.abc import Collection, Iterator
from decimal import Decimal
from functools import cached_property

from ..base.registration import PAYABLE_SCRIPT, reward_address_of
from ..coin.rpc import Rpc
from ..coin.wallet import find_unused_address, has_address, list_addresses
from ..payouts.payout import Payment

CHANGE_LABEL = "change of payouts"


class Payees:
    """The ledger has each reward address's script, and the coin's node turns that into an address."""

    def __init__(self, rpc: Rpc, ledger: sqlite3.Connection) -> None:
        self.rpc, self.ledger = rpc, ledger
        # None for a payee whom this coin cannot pay.
        self.addresses: dict[str, str | None] = {}

    @cached_property
    def scripts(self) -> dict[str, str]:
        rows = self.ledger.execute("SELECT reward_address, script FROM reward_scripts")
        return {payee: script for payee, script in rows if reward_address_of(script) == payee}

    def find_addresses(self, payees: Collection[str]) -> dict[str, str]:
        new = [it for it in payees if it in self.scripts and it not in self.addresses]
        self.addresses |= zip(new, list_addresses(self.rpc, [self.scripts[it] for it in new]), strict=True)
        return {it: address for it in payees if (address := self.addresses.get(it))}

    def list_payments(self, owed: dict[str, Decimal]) -> list[Payment]:
        return [Payment(address, self.scripts[it], owed[it]) for it, address in self.find_addresses(owed).items()]

    @cached_property
    def change_address(self) -> str:
        """An address that the wallet has used, so that its first backup finds all coins.

        A restored wallet looks only so many addresses ahead, and a timer that waits would draw one in each run. The
        address is no payee's, or the change would count as a payment.
        """
        taken = set(self.scripts.values())
        for address in self.each_used_address():
            # An address in Litecoin's MWEB has no ordinary script.
            script = self.rpc.call("validateaddress", address).get("scriptPubKey", "")
            if PAYABLE_SCRIPT.fullmatch(script) and script not in taken and has_address(self.rpc, address):
                return address
        return find_unused_address(self.rpc, "--wallet", CHANGE_LABEL, taken)

    def each_used_address(self) -> Iterator[str]:
        """Those that were handed out come first. One that the wallet has drawn for change may lie beyond a backup."""
        coins = sorted(self.rpc.call("listunspent", 0), key=lambda it: -it["confirmations"])
        coins = [it for it in coins if "address" in it and it.get("spendable", True)]
        yield from dict.fromkeys(it["address"] for it in coins if "label" in it or "account" in it)
        yield from (it["address"] for it in self.rpc.call("listreceivedbyaddress"))
        yield from dict.fromkeys(it["address"] for it in coins)
