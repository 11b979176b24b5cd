"""Merges a wallet's small coins, so that a payout fits into a transaction.

A treasury that gets a part of each block has thousands of coins a week, and a transaction takes a few hundred. A merge
pays only the wallet itself, so it is not stored: if it is lost or made twice, nobody is paid too much or too little.
"""

from dataclasses import dataclass
from decimal import Decimal

from ..base.common import Json
from ..coin.rpc import Rpc, RpcFailure
from ..coin.wallet import CoinId, broadcast, fund, outpoint_of, sign, size_of
from ..payouts.payout import UPKEEP_PREFIX, Mark, Period
from .payout_funding import choose_coins, explain_refusal, require_shown

# So many inputs take at most 30 kB, which leaves room for the outputs of a payout's part.
INPUTS_MAX = 200
MERGES_PER_RUN_MAX = 50
# In the place of its digest, a mark of upkeep says what the transaction does.
MERGE, CHILD = b"merge\0\0\0", b"child\0\0\0"


@dataclass(frozen=True)
class Purse:
    """The coins of a wallet, as they matter for a merge. There is no IO."""

    # The oldest comes first.
    free: dict[CoinId, Decimal]
    # Those that are not mined, or that a signed payout spends.
    reserved: set[CoinId]
    # The fee for spending one coin.
    input_fee: Decimal

    def list_groups(self) -> list[list[CoinId]]:
        """The coins for each merge that is worth making, the largest first.

        The oldest coin stays, since the payout must share it with an attempt that we cannot see.
        """
        coins = [it for it in list(self.free)[1:] if it not in self.reserved and self.free[it] > 2 * self.input_fee]
        if len(coins) < INPUTS_MAX:
            return []

        coins.sort(key=lambda it: -self.free[it])
        groups = [coins[start : start + INPUTS_MAX] for start in range(0, len(coins), INPUTS_MAX)]
        return [it for it in groups if len(it) > 1]

    def count_needed(self, total: Decimal) -> int:
        """How many of the groups must be merged before this total can be paid."""
        needed = choose_coins(self.free, set(), total)
        if len(needed) <= INPUTS_MAX:
            return 0
        return sum(not needed.isdisjoint(it) for it in self.list_groups())

    def choose_merges(self, total: Decimal, spare_fee: Decimal) -> list[list[CoinId]]:
        """The needed groups, and further ones while all cost at most `spare_fee`. Otherwise coins would pile up."""
        groups, count = self.list_groups(), self.count_needed(total)
        while count < len(groups) and self.fee_of(groups[: count + 1]) <= spare_fee:
            count += 1
        return groups[:count]

    def fee_of(self, groups: list[list[CoinId]]) -> Decimal:
        return self.input_fee * sum(map(len, groups))

    def estimate_payout_fee(self, payee_count: int, merge_count: int) -> Decimal:
        """An output has about half the size of an input."""
        return self.input_fee * (payee_count // 2 + merge_count + 2)


@dataclass(frozen=True)
class Merger:
    """Makes the merges for one payout."""

    rpc: Rpc
    period: Period
    # The options of `fundrawtransaction`, with the wallet's address for change.
    options: Json

    def draft(self, coins: dict[CoinId, Decimal], fee: Decimal = Decimal(0)) -> tuple[list[Json], Json]:
        mark = Mark(self.period, MERGE).encode(UPKEEP_PREFIX).hex()
        return list(map(outpoint_of, coins)), {self.options["changeAddress"]: sum(coins.values()) - fee, "data": mark}

    def fund_sample(self, coins: dict[CoinId, Decimal]) -> Json:
        """A merge that is never sent. Its `fee` shows the wallet's rate, and what an input costs."""
        try:
            return fund(self.rpc, *self.draft(coins), self.options | {"subtractFeeFromOutputs": [0]})
        except RpcFailure as failure:
            raise explain_refusal(failure) from None

    def send(self, groups: list[dict[CoinId, Decimal]], sample: Json) -> None:
        """The wallet does not fund each merge, since it would go through all of its coins each time."""
        rate = sample["fee"] / self.measure(sample["hex"])
        txids = []
        for coins in groups:
            # A signature's size varies by a byte.
            size = self.measure(self.rpc.call("createrawtransaction", *self.draft(coins))) + 2
            unsigned = self.rpc.call("createrawtransaction", *self.draft(coins, round(rate * size, 8)))
            try:
                txids.append(broadcast(self.rpc, sign(self.rpc, unsigned)))
            except RpcFailure as failure:
                raise explain_refusal(failure) from None
        require_shown(self.rpc, txids)

    def measure(self, unsigned: str) -> int:
        return size_of(self.rpc.call("decoderawtransaction", sign(self.rpc, unsigned)))
