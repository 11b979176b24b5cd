"""Finds out whether a payout is owed, sent or mined, on a relative of Bitcoin.

Nothing is written down: a note that says "paid" can be lost, or be wrong after a reorganisation. The books are made
anew each time, from the wallet, the store of signed transactions, and the marks on the chain.

A mark of this wallet always counts. Any other may be a stranger's, or ours from before the wallet was restored. It
counts if it pays each payee in full, since then it does not matter who has sent it. If it pays a good part, a person
has to decide. If it pays less, it stops nothing, or a stranger could stop all payouts for a fee.
"""

from collections import defaultdict
from decimal import Decimal
from functools import cached_property

from .chain_marks import ChainMarks, Sighting, read_amounts
from .entry import Entry, State
from .payout import Mark, Part, Period
from .payout_history import CONFLICT_DEPTH, PayoutHistory
from .payout_store import PayoutStore
from .rpc import Rpc, Unavailable
from .wallet import find_transaction, is_sent

# Marks of others are in doubt if they pay this part of what their rounds were owed.
SUBSTANTIAL_SHARE = Decimal("0.25")


def require_whole_history(rpc: Rpc) -> None:
    """A wallet that has not seen all blocks would take paid rounds for unpaid ones."""
    chain = rpc.call("getblockchaininfo")
    # Each block's header arrives a moment before the block.
    if chain.get("initialblockdownload") or chain["headers"] > chain["blocks"] + 1:
        raise Unavailable("the coin's node is not in sync, so it may not know all payouts; try again when it is")
    if rpc.call("getwalletinfo").get("scanning"):
        raise Unavailable("the wallet is rescanning the chain, so it may not know all payouts; try again later")


def find_own_final(rpc: Rpc, sightings: list[Sighting]) -> Sighting | None:
    """The first of these that this wallet has sent, and that is deep in the chain."""
    for it in sightings:
        known = find_transaction(rpc, it.txid) if it.confirmations >= CONFLICT_DEPTH else None
        if known and any(map(is_sent, known["details"])):
            return it
    return None


class Books:
    """The payouts of one network from the period `start` on, or all of them.

    The timer's periods and amounts differ from those that were paid by hand, so it doubts a payment of any amount.
    """

    def __init__(
        self, rpc: Rpc, store: PayoutStore, chain: ChainMarks, start: Period | None, *, doubts_any_amount: bool
    ) -> None:
        self.rpc, self.chain, self.doubts_any_amount = rpc, chain, doubts_any_amount
        # The newest payout before `start`. Nothing that is older than both it and `start` itself can matter.
        earlier = chain.newest_first(start.network, last_round=start.first - 1) if start else []
        self.last_settled = settled = find_own_final(rpc, earlier)
        height = min(chain.height - settled.confirmations, chain.height_before(start)) if start and settled else 0
        since = rpc.call("getblockhash", height) if height else None
        self.history = PayoutHistory(rpc, store, since, settled.mark.period if settled and since else None)
        for network_id in {it.mark.period.network for it in self.history.attempts.values()}:
            self.history.learn(chain.newest_first(network_id))

    def find_payment(self, part: Part) -> Sighting | None:
        """The transaction that has paid this part, or some of its rounds. It may still wait for a block."""
        if attempt := self.history.find_accepted(part.mark):
            return Sighting(attempt.txid, attempt.mark, max(self.history.confirmations.get(attempt.txid, 0), 0))
        for sighting, amounts in self.find_foreign(part.mark.period):
            is_paid = all(amounts.get(it.script, 0) >= (it.owed or it.coins) for it in part.payments)
            if is_paid and sighting.mark.excludes(part.mark):
                return sighting
        return None

    def find_doubt(self, unpaid: list[Part], parts: list[Part]) -> str | None:
        """Why these parts of a payout may have been paid all the same."""
        period, payments = parts[0].mark.period, [it for part in unpaid for it in part.payments]
        if txid := self.history.find_unmarked_twin(unpaid[0], any_amount=self.doubts_any_amount):
            amounts_too = "" if self.doubts_any_amount else "the same amounts to "
            return f"transaction {txid} has paid {amounts_too}the same addresses, and does not name its rounds"
        paid: dict[Period, Decimal] = defaultdict(Decimal)
        for sighting, amounts in self.find_foreign(period):
            other = sighting.mark.period
            paid[other] += sum(amounts.get(it.script, Decimal(0)) for it in payments)
            if paid[other] * period.length >= SUBSTANTIAL_SHARE * sum(it.coins for it in payments) * other.length:
                return f"transaction {sighting.txid} of another wallet has paid a good part of {other}"
        if gap := self.find_unseen_blocks():
            return f"blocks {gap[0]} to {gap[-1]} are pruned, and neither this wallet nor the ledger has seen them"
        return None

    def describe(self, parts: list[Part]) -> Entry:
        period, payments = parts[0].mark.period, [self.find_payment(it) for it in parts]
        found = [it for it in payments if it]
        entry = Entry(period, State.OWED, list(dict.fromkeys(it.txid for it in found)))
        if other := next((it.mark.period for it in found if it.mark.period != period), None):
            entry.state, entry.note = State.UNKNOWN, f"a payout of {other} has paid some or all of these rounds"
            entry.advice = "mark this file with `books --paid-by-hand FILE`, and write one for any rounds that are left"
        elif len(found) == len(parts):
            depth = min(it.confirmations for it in found)
            entry.state, entry.is_final = State.MINED if depth else State.SENT, depth >= CONFLICT_DEPTH
        elif doubt := self.find_doubt([it for it, paid in zip(parts, payments, strict=True) if not paid], parts):
            entry.state, entry.note = State.UNKNOWN, doubt
        elif found or any(self.history.find_rivals(it.mark) for it in parts):
            entry.note = "it is begun, and not finished; run `pay` on it again, and do not pay it by hand"
        return entry

    def find_last_paid_before(self, period: Period) -> Period | None:
        own = [it.mark.period for it in self.history.attempts.values() if self.history.is_accepted(it)]
        own += [self.last_settled.mark.period] if self.last_settled else []
        return max((it for it in own if it.precedes(period)), key=lambda it: it.last, default=None)

    def find_foreign(self, period: Period) -> list[tuple[Sighting, dict[str, Decimal]]]:
        """The marks for any of these rounds that are not known to be ours, each with what it pays."""
        mined = [it for it in self.chain.overlapping(period) if it.txid not in self.history.attempts]
        unmined = [it for it in self.unmined_foreign if it[0].mark.period.overlaps(period)]
        return [(it, self.chain.amounts_of(it)) for it in mined] + unmined

    @cached_property
    def unmined_foreign(self) -> list[tuple[Sighting, dict[str, Decimal]]]:
        """A restored wallet takes its own unmined payout for a stranger's payment to its change address."""
        history, found = self.history, []
        for txid in (it for it, depth in history.confirmations.items() if depth == 0 and it not in history.sent):
            transaction = self.rpc.call("decoderawtransaction", self.rpc.call("gettransaction", txid)["hex"])
            if txid not in history.attempts and (mark := Mark.find(transaction)) and txid in history.mempool:
                found.append((Sighting(txid, mark, 0), read_amounts(transaction)))
        return found

    def find_unseen_blocks(self) -> range | None:
        """Pruned blocks that may hold a payout. A wallet has seen all blocks since its oldest transaction, and rounds
        are paid in order."""
        history = self.history
        seen_from = self.chain.height + 1 - max(history.confirmations.values(), default=0)
        own = [history.confirmations.get(it, 0) for it in history.attempts]
        paid_at = self.chain.height + 1 - min((it for it in own if it > 0), default=self.chain.height + 1)
        return next((gap for gap in self.chain.gaps if gap.start < seen_from and paid_at < gap.stop), None)
