"""Finds the earlier attempts to pay, in the wallet and in the store, and what has become of each."""

from collections import defaultdict
from dataclasses import dataclass
from decimal import Decimal
from functools import cached_property

from ..base.common import Json
from ..coin.wallet import CoinId, find_transaction, is_sent
from ..payouts.payout import Mark, Period
from ..payouts.store import PayoutStore
from .chain_marks import Sighting
from .wallet_reader import WalletReader

# An attempt has failed for good once a transaction that conflicts with it has this many confirmations.
CONFLICT_DEPTH = 6


@dataclass(frozen=True)
class Attempt:
    """A signed transaction that pays a part of a payout, whether or not it was ever sent."""

    txid: str
    mark: Mark
    signed: str
    is_abandoned: bool = False


class PayoutHistory:
    """What the wallet and the store know at one moment.

    A wallet that has paid for years has millions of entries. So the history may begin at the block `since`. The store
    is then read only for the periods `after` one that is settled.
    """

    def __init__(
        self, reader: WalletReader, store: PayoutStore, since: str | None = None, after: Period | None = None
    ) -> None:
        self.rpc, self.decode = reader.rpc, reader.decode
        entries = sorted(reader.list_entries(since), key=lambda entry: entry["time"])
        # A negative number counts the confirmations of a conflicting transaction.
        self.confirmations: dict[str, int] = {entry["txid"]: entry["confirmations"] for entry in entries}
        # The outputs of each transaction that spends this wallet's coins. Anybody can write a mark into the others.
        self.sent: dict[str, list[Json]] = defaultdict(list)
        for entry in filter(is_sent, entries):
            self.sent[entry["txid"]].append(entry)

        stored = store.read(after.last + 1 if after else 0)
        self.attempts = {txid: Attempt(txid, mark, signed) for txid, mark, signed in stored}
        # The transactions that merge coins or raise a fee.
        self.upkeep: dict[str, Attempt] = {}
        for txid in self.sent:
            self.read_marked(txid)

    def learn(self, sightings: list[Sighting]) -> None:
        """Takes the depths of mined attempts from the chain as it was read.

        This wallet may not know a stored one. It may also have seen later blocks, which would give a wrong height.
        """
        for it in sightings:
            if it.txid in self.attempts and self.confirmations.get(it.txid, 1) > 0:
                self.confirmations[it.txid] = it.confirmations

    def read_marked(self, txid: str) -> None:
        outputs = self.sent[txid]
        commented = Period.parse(outputs[0].get("comment", ""))
        # A mark is an output without coins, so ordinary payments need not be fetched.
        if not commented and all(output["amount"] for output in outputs):
            return

        signed = self.attempts[txid].signed if txid in self.attempts else self.rpc.call("gettransaction", txid)["hex"]
        decoded = self.decode(signed)
        if mark := Mark(commented) if commented else decoded.mark:
            self.attempts[txid] = Attempt(txid, mark, signed, outputs[0].get("abandoned", False))
        elif decoded.upkeep_mark:
            self.upkeep[txid] = Attempt(txid, decoded.upkeep_mark, signed)

    @cached_property
    def mempool(self) -> set[str]:
        return set(self.rpc.call("getrawmempool"))

    @cached_property
    def coins_spent_for_good(self) -> set[CoinId]:
        """This reads all that the wallet has ever sent, so it is the last resort."""
        deep = (txid for txid in self.sent if self.confirmations[txid] >= CONFLICT_DEPTH)
        return {coin for txid in deep for coin in self.inputs_of(self.rpc.call("gettransaction", txid)["hex"])}

    def inputs_of(self, signed: str) -> set[CoinId]:
        return self.decode(signed).inputs

    def is_accepted(self, attempt: Attempt) -> bool:
        """Whether the attempt is in a block, or waits for one in the node's mempool."""
        return self.confirmations.get(attempt.txid, 0) > 0 or attempt.txid in self.mempool

    def is_open(self, attempt: Attempt) -> bool:
        """Whether the attempt is not accepted, and can still be mined."""
        return not self.is_accepted(attempt) and not self.has_failed(attempt)

    def has_failed(self, attempt: Attempt) -> bool:
        """Whether an attempt that is not accepted can never be mined. An evicted or abandoned one still can."""
        inputs = self.inputs_of(attempt.signed)
        itself_and_parents = [attempt.txid, *(txid for txid, _ in inputs)]
        if any(self.confirmations.get(txid, 0) <= -CONFLICT_DEPTH for txid in itself_and_parents):
            return True
        # The wallet reports no conflicts for a transaction that it has never seen.
        return not self.is_spendable(attempt) and bool(inputs & self.coins_spent_for_good)

    def list_lineage(self, attempt: Attempt) -> dict[str, str]:
        """An attempt, and those of its ancestors in this wallet that have left the mempool, by id. A transaction that
        spends a coin of any of them cannot be mined together with the attempt."""
        lineage, unvisited = {attempt.txid: attempt.signed}, [attempt.signed]
        while unvisited:
            for txid, _ in sorted(self.inputs_of(unvisited.pop())):
                if txid not in lineage and self.is_dropped(txid):
                    lineage[txid] = self.rpc.call("gettransaction", txid)["hex"]
                    unvisited.append(lineage[txid])
        return lineage

    def is_dropped(self, txid: str) -> bool:
        return txid in self.sent and self.confirmations[txid] == 0 and txid not in self.mempool

    def holds_coins_for(self, txid: str) -> bool:
        """Whether the wallet keeps coins for a transaction that has left the mempool."""
        return self.is_dropped(txid) and not self.sent[txid][0].get("abandoned", False)

    def is_untraceable(self, attempt: Attempt) -> bool:
        """Whether the coins of an attempt are gone, and were another wallet's. This one then never sees it fail."""
        parents = {txid for txid, _ in self.inputs_of(attempt.signed)}
        if attempt.txid in self.sent or self.is_spendable(attempt):
            return False
        return not any(find_transaction(self.rpc, it) for it in parents)

    def is_spendable(self, attempt: Attempt) -> bool:
        return all(self.rpc.call_each("gettxout", list(self.inputs_of(attempt.signed))))

    def fee_of(self, txid: str) -> Decimal:
        """0 if another wallet has sent it."""
        return -Decimal(self.sent[txid][0].get("fee", 0)) if txid in self.sent else Decimal(0)
