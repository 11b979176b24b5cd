"""What the books say about one payout, on any coin."""

from dataclasses import dataclass, field
from enum import StrEnum

from .common import Json
from .payout import Period


class State(StrEnum):
    OWED = "owed"
    # It waits for a block.
    SENT = "sent"
    MINED = "mined"
    # It may have been paid in a way that leaves no mark, so only a person can say.
    UNKNOWN = "unknown"
    BY_HAND = "paid by hand"


@dataclass
class Entry:
    period: Period
    state: State
    transactions: list[str] = field(default_factory=list)
    # Whether the transactions are so deep in the chain that no reorganisation takes them out.
    is_final: bool = False
    # What a person should know or do.
    note: str = ""
    # How a person settles an unknown period.
    advice: str = "settle it with `books --paid-by-hand FILE`, or with `pay --send --not-paid-before`"
    # The reward addresses that cannot be paid.
    unpayable: list[str] = field(default_factory=list)

    def to_json(self) -> Json:
        rounds = {"from": self.period.first, "to": self.period.last}
        return rounds | {"state": self.state, "transactions": self.transactions, "note": self.note or None}
