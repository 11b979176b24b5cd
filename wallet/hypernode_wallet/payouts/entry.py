"""What the books say about one payout, on any coin."""

from dataclasses import dataclass, field
from enum import StrEnum

from ..base.common import Json
from .history import Progress
from .owed import Account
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

    def to_json(self) -> Json:
        rounds = {"from": self.period.first, "to": self.period.last}
        return rounds | {"state": self.state, "transactions": self.transactions, "note": self.note or None}


def describe_account(account: Account) -> Entry:
    period, txids = account.period, [it.txid for it in account.payments]
    if account.doubts:
        return Entry(period, State.UNKNOWN, txids, note=account.doubts[0].reason)

    if account.owed and (account.ours or account.attempts):
        count = f"{len(account.owed)} of {len(account.bill.parts)} payees"
        return Entry(
            period, State.OWED, txids, note=f"it is begun, and {count} are left; do not pay it without this tool"
        )
    if account.owed:
        note = f"other wallets have paid a part, in {txids[0]}" if txids else ""
        return Entry(period, State.OWED, note=note)

    relied_on = account.ours + (account.gifts if account.waiting else [])
    if any(it.progress == Progress.IN_MEMPOOL for it in relied_on):
        return Entry(period, State.SENT, txids)
    return Entry(period, State.MINED, txids, is_final=account.is_settled)
