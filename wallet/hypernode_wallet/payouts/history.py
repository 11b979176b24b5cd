"""What a coin's chain, its mempool, the wallet and the store show of payouts, in one form for all coins."""

from dataclasses import dataclass
from decimal import Decimal
from enum import Enum, auto

from .payout import Period

# Coins for each reward address.
Amounts = dict[str, Decimal]


class Progress(Enum):
    """How far a transaction has come. One that can never be mined is not in the history at all."""

    # It is in no mempool that we can see, but whoever has it can still have it mined.
    SIGNED = auto()
    # Another wallet has signed it with our store, and its coins are gone. Only that wallet knows whether for good.
    UNTRACEABLE = auto()
    IN_MEMPOOL = auto()
    MINED = auto()
    # It is so deep in the chain that no reorganisation takes it out.
    FINAL = auto()


@dataclass(frozen=True)
class Transfer:
    """A transaction that has a mark, or that this wallet has sent."""

    txid: str
    # The rounds that its mark names. None if it has no mark.
    period: Period | None
    amounts: Amounts
    progress: Progress
    # Whether this wallet has sent it, or the store has it. Anybody can write a mark into the others.
    is_ours: bool
    # None unless it is mined.
    height: int | None = None
    fee: Decimal = Decimal(0)
    # Whether the wallet was told to use its coins for something else.
    is_abandoned: bool = False
    # When it was made, in Unix seconds. Only those without a mark need it.
    time: float = 0

    @property
    def is_accepted(self) -> bool:
        return self.progress in (Progress.IN_MEMPOOL, Progress.MINED, Progress.FINAL)

    def names_any_of(self, period: Period) -> bool:
        return self.period is not None and self.period.overlaps(period)


@dataclass(frozen=True)
class Block:
    hash: str
    # In Unix seconds.
    time: int


@dataclass(frozen=True)
class History:
    """The transfers that can matter for the rounds from some round on, and our last payout before that round."""

    # Those that are not accepted are in the order in which they were signed.
    transfers: list[Transfer]
    # The newest block of the coin.
    height: int
    # Pruned blocks that may hold a payout, since neither the wallet nor the ledger has seen them.
    unseen_blocks: tuple[range, ...] = ()
    # The date of the ledger's newest block, in Unix seconds. Whatever was mined later may be missing here.
    known_until: float = 0
    # Our accepted transactions that merge coins or raise a fee, each with the rounds of the payout that it serves.
    upkeep: tuple[Transfer, ...] = ()

    def own_periods(self, network_id: str, *, are_accepted: bool) -> list[Period]:
        """The rounds that our marks name, each once."""
        ours = (it for it in self.transfers if it.is_ours and it.is_accepted == are_accepted)
        return list(dict.fromkeys(it.period for it in ours if it.period and it.period.network == network_id))

    def foreign_periods(self, network_id: str) -> list[Period]:
        """The rounds that the marks of others name, each once, the latest first."""
        periods = {
            it.period for it in self.transfers if not it.is_ours and it.period and it.period.network == network_id
        }
        return sorted(periods, key=lambda it: (it.last, it.first), reverse=True)


def total_of(amounts: Amounts) -> Decimal:
    return sum(amounts.values(), Decimal(0))
