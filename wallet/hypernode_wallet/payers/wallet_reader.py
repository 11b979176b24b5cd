"""Reads a wallet's transactions, and keeps what cannot have changed.

A payout is looked at anew before each of its parts, and a wallet lists each of its thousands of payments.
"""

from dataclasses import dataclass

from ..base.common import Json
from ..coin.rpc import Rpc
from ..coin.wallet import CoinId, coins_spent_by
from ..payouts.history import Amounts
from ..payouts.payout import UPKEEP_PREFIX, Mark
from .chain_marks import by_payee, read_amounts


@dataclass(frozen=True)
class Decoded:
    """What matters of a transaction."""

    txid: str
    inputs: set[CoinId]
    amounts: Amounts
    mark: Mark | None
    upkeep_mark: Mark | None


class WalletReader:
    def __init__(self, rpc: Rpc) -> None:
        self.rpc = rpc
        self.decoded: dict[str, Decoded] = {}
        # For the block after which a list began: the newest block at that time, and the list's mined entries.
        self.mined: dict[str | None, tuple[str | None, list[Json]]] = {}

    def decode(self, signed: str) -> Decoded:
        if signed not in self.decoded:
            it = self.rpc.call("decoderawtransaction", signed)
            marks = Mark.find(it), Mark.find(it, UPKEEP_PREFIX)
            self.decoded[signed] = Decoded(it["txid"], coins_spent_by(it), by_payee(read_amounts(it)), *marks)
        return self.decoded[signed]

    def list_entries(self, since: str | None) -> list[Json]:
        """The entries of all transactions that are not mined, or are in a block after `since`."""
        tip, mined = self.mined.get(since, (None, []))
        if tip and (unmined := self.rpc.call("listsinceblock", tip))["lastblock"] == tip:
            return [*mined, *unmined["transactions"]]

        listed = self.rpc.call("listsinceblock", *([since] if since else []))
        entries: list[Json] = listed["transactions"]
        self.mined = {since: (listed.get("lastblock"), [it for it in entries if it["confirmations"] > 0])}
        return entries
