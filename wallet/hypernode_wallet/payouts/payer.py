"""What `pay`, `books` and the timer need of a coin. A payer observes, signs and sends; `owed.py` decides."""

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from decimal import Decimal
from typing import Protocol

from ..base.common import Failure, Json
from .history import Block, History
from .notes import Notes
from .owed import Account, Bill, assess
from .payout import Period
from .store import PayoutStore


class MustWait(Failure):
    """Nothing may be signed yet. That ends by itself."""

    def __init__(self, reason: str, advice: str = "") -> None:
        """The advice is for a person who pays by hand."""
        super().__init__("; ".join(filter(None, [reason, advice])))
        self.reason = reason


class LacksCoins(Failure):
    """The wallet has less than a payout needs."""


@dataclass
class Sent:
    """What a command has got into the mempool."""

    txids: list[str] = field(default_factory=list)
    payees: set[str] = field(default_factory=set)
    fee: Decimal = Decimal(0)

    def add(self, more: "Sent") -> None:
        self.txids += more.txids
        self.payees |= more.payees
        self.fee += more.fee


@dataclass(frozen=True)
class Balance:
    """What a wallet may spend."""

    coins: Decimal
    # What saves the next reading from listing the wallet's coins, if anything does.
    listing: Json | None = None


class Payer(Protocol):
    store: PayoutStore

    @property
    def dust(self) -> Decimal:
        """The least amount that the coin can send."""

    def observe(self, start: Period) -> History:
        """Reads all that can matter for the rounds of `start`, and for later ones."""

    def read_history(self, start: Period) -> History:
        """Like `observe`, but it may leave out the wallet's coins. So nothing may be sent by this history."""

    def read_final(self, period: Period) -> History:
        """Only the final payments that the ledger has for just these rounds. That costs the same at any age."""

    def find_block(self, height: int) -> Block | None:
        """None if the coin's chain is not that long."""

    def find_addresses(self, payees: Collection[str]) -> dict[str, str]:
        """Reward addresses in the coin's own form. Those that cannot be paid are left out."""

    def count_income(self, period: Period, *, may_fetch: bool = True) -> Decimal:
        """The wallet's block rewards that count in these rounds. Without `may_fetch`, only those in the ledger."""

    def is_income_final(self, period: Period) -> bool:
        """Whether no reorganisation can change what `count_income` gives for these rounds."""

    def list_income_scripts(self) -> list[str]:
        """The scripts by which the newest blocks have paid to the wallet."""

    def count_unshared_income(self, first_round: int, scripts: Collection[str]) -> Decimal:
        """The block rewards from a round on that have gone to those of these scripts which the wallet does not own."""

    def balance(self) -> Decimal:
        """What the wallet may spend."""

    def read_balance(self, listing: Json | None) -> Balance:
        """The same sum. It may cost less with the `listing` of an earlier reading."""

    def require_ready(self) -> None:
        """Fails if the wallet could not pay unattended now, whatever is owed."""

    def try_out(self, account: Account) -> Decimal:
        """Returns the fee for what is owed, and fails where sending it would. Nothing is signed."""

    def try_signing(self) -> None:
        """Signs a payment to the wallet itself, which is neither stored nor sent."""

    def send_some(self, account: Account) -> Sent:
        """Sends as much of what is owed as one step allows. That is nothing if it has to wait for a block."""

    def raise_fees(self, account: Account, *, only_late: bool) -> list[str]:
        """Pays more for our transactions in the mempool, where the coin can. Returns the new transactions."""

    def trust_new_store(self) -> None:
        """Takes a person's word that no other store has signed a payout of this wallet."""


def make_bill(payer: Payer, earned: Bill) -> tuple[Bill, list[str]]:
    """Fits a bill to what the coin can send. Returns it with the payees who are left out."""
    addresses = payer.find_addresses(earned.parts)
    parts = {payee: coins for payee, coins in earned.parts.items() if coins and payee in addresses}
    unpayable = [payee for payee, coins in earned.parts.items() if coins and payee not in parts]
    if len(unpayable) > len(parts):
        raise Failure(f"the ledger has no reward address {unpayable[0]}; use that of a reader that ran at the time")
    return replace(earned, parts=parts, least=max(earned.least, payer.dust)), unpayable


def require_block_after(account: Account) -> None:
    """Each payer asks this before it signs. A server that was away must first see what others have paid meanwhile."""
    if account.is_early:
        wait = f"the ledger has no block yet that is dated after {account.period}, so it may lack their payout"
        raise MustWait(wait, "try again when it has one")


def send_owed(payer: Payer, account: Account, notes: Notes) -> tuple[Sent, Account]:
    """Sends until nothing is owed, or the coin has no room. Returns what was sent, and the account after that."""
    sent = Sent()
    while account.owed and not account.doubts:
        step = payer.send_some(account)
        if not step.txids:
            break
        sent.add(step)

        # Another command may have paid meanwhile, so each further step is decided anew.
        account = account.without(sent.payees)
        if account.owed:
            account = assess(account.bill, payer.observe(account.period), notes).without(sent.payees)
    return sent, account
