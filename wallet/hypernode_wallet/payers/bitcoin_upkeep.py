"""Keeps a wallet on a relative of Bitcoin able to pay: it merges coins, raises late fees, and frees held coins.

These transactions pay only the wallet. Their marks name the payout that they serve, so that their fees count towards
its limit, also on another server.
"""

from dataclasses import dataclass, replace
from decimal import Decimal

from ..base.common import Json, log
from ..base.network import Network
from ..coin.collateral import list_free_coins
from ..coin.fees import Child, Fees, give_up, make_child
from ..coin.mempool import has_waited, wait_until_shown
from ..coin.rpc import Rpc
from ..coin.wallet import CoinId, broadcast
from ..payouts.history import Progress, total_of
from ..payouts.owed import Account
from ..payouts.payer import MustWait
from ..payouts.payout import UPKEEP_PREFIX, Mark
from .merging import CHILD, INPUTS_MAX, MERGE, MERGES_PER_RUN_MAX, Merger, Purse
from .payees import Payees
from .payout_funding import AFTER_NEXT_BLOCK, send_and_see
from .payout_history import Attempt, PayoutHistory

# An unattended transaction gets a higher fee when it has waited for this many blocks.
RAISE_AFTER_BLOCKS = 6


@dataclass(frozen=True)
class Merges:
    """What should come before a payout."""

    merger: Merger
    sample: Json
    groups: list[list[CoinId]]
    # About what they and the payout will cost.
    whole_fee: Decimal


@dataclass(frozen=True)
class Upkeep:
    """What a wallet needs for one payout, at one moment."""

    network: Network
    rpc: Rpc
    wallet: PayoutHistory
    payees: Payees
    account: Account
    fees: Fees

    @property
    def funding_options(self) -> Json:
        change = {"changeAddress": self.payees.change_address}
        return self.fees.above_mempool_minimum(self.rpc).funding_options | change

    def approve(self, further_fee: Decimal) -> None:
        """The limit is for the whole payout."""
        self.fees.approve(self.network, self.account.fees_paid + further_fee, total_of(self.account.bill.parts))

    def plan_merges(self, free: dict[CoinId, Decimal], shared: set[CoinId]) -> Merges | None:
        """None if the payout needs none. It must itself spend the `shared` coins."""
        if len(free) <= INPUTS_MAX:
            return None
        merger = Merger(self.rpc, self.account.period, self.funding_options)
        sample = merger.fund_sample(dict(sorted(free.items(), key=lambda it: -it[1])[:INPUTS_MAX]))

        signed_for = {coin for it in self.list_open_attempts() for coin in self.wallet.inputs_of(it.signed)}
        unmined = {it for it in free if it[0] in self.wallet.mempool}
        purse = Purse(free, shared | signed_for | unmined, sample["fee"] / INPUTS_MAX)

        # Merges that could wait leave half of the limit to the payout, whose fee may have to be raised.
        payout_fee = purse.estimate_payout_fee(len(self.account.owed), len(purse.list_groups()))
        spare_fee = self.fees.limit_for(total_of(self.account.bill.parts)) / 2 - self.account.fees_paid - payout_fee

        # A person who pays by hand does not wait for a merge that the payout can do without.
        total = total_of(self.account.round_up(self.account.owed))
        groups = purse.choose_merges(total, spare_fee if self.fees.is_unattended else Decimal(0))
        return Merges(merger, sample, groups, round(purse.fee_of(groups) + payout_fee, 8)) if groups else None

    def merge_coins(self, free: dict[CoinId, Decimal], shared: set[CoinId]) -> None:
        """Raises `MustWait` if it has sent any merge."""
        if not (merges := self.plan_merges(free, shared)):
            return
        self.approve(merges.whole_fee)

        groups = [{it: free[it] for it in group} for group in merges.groups[:MERGES_PER_RUN_MAX]]
        log(f"The wallet merges {sum(map(len, groups))} small coins into {len(groups)}.")
        merges.merger.send(groups, merges.sample)
        raise waiting_for_merges()

    def require_merges_mined(self) -> None:
        """A node would not hold both a payout and the merges whose coins it spends."""
        if self.list_waiting_merges():
            raise waiting_for_merges()

    def list_waiting_merges(self) -> list[str]:
        merges = (txid for txid, it in self.wallet.upkeep.items() if it.mark.digest == MERGE)
        return [it for it in merges if it in self.wallet.mempool]

    def list_open_attempts(self) -> list[Attempt]:
        return [it for it in self.wallet.attempts.values() if self.wallet.is_open(it)]

    def free_held_coins(self) -> bool:
        """Gives up the upkeep that has left the mempool, unless a payout needs it. Returns whether there was any."""
        held = [it for it in self.wallet.upkeep if self.wallet.holds_coins_for(it)]
        if held:
            needed = {txid for it in self.list_open_attempts() for txid in self.wallet.list_lineage(it)}
            held = [it for it in held if it not in needed]

        for txid in held:
            give_up(self.rpc, txid)
        return bool(held)

    def send_again_before(self, attempt: Attempt) -> None:
        """Sends the upkeep whose coins a payout spends, if that has left the mempool too."""
        for txid, _ in sorted(self.wallet.inputs_of(attempt.signed)):
            if txid in self.wallet.upkeep and self.wallet.is_dropped(txid):
                self.send_again_before(self.wallet.upkeep[txid])
                send_and_see(self.rpc, self.wallet.upkeep[txid].signed)

    def raise_fees(self, *, only_late: bool) -> list[str]:
        waiting = [it.txid for it in self.account.ours if it.progress == Progress.IN_MEMPOOL]
        # The wallet's only coin may be the change of a late payout that was made by hand, for other rounds.
        if only_late:
            waiting += [it for it in self.wallet.sent if it in self.wallet.attempts and it in self.wallet.mempool]
        paid = {it.txid: it.fee for it in self.account.ours + self.account.upkeep}

        children: list[str] = []
        for txid in waiting + self.list_waiting_merges():
            family = {txid, *self.rpc.call("getmempooldescendants", txid)}
            is_early = only_late and not has_waited(self.rpc, txid, RAISE_AFTER_BLOCKS)
            if is_early or not family.isdisjoint(children):
                continue

            # A child counts what its own ancestors in the mempool have paid.
            family |= set(self.rpc.call("getmempoolancestors", txid))
            spent = sum((paid[other] for other in paid.keys() - family), Decimal(0))
            child = self.make_child(txid, spent)
            children.append(broadcast(self.rpc, child.signed))
            paid[children[-1]] = child.fee

            # The next child could spend the same coin.
            if not wait_until_shown(self.rpc, children[-1:]):
                break
        return children

    def make_child(self, txid: str, spent: Decimal) -> Child:
        free = list_free_coins(self.network, self.rpc)
        fees = replace(self.fees, spent=spent)
        amount = total_of(self.account.bill.parts)
        mark = Mark(self.account.period, CHILD).encode(UPKEEP_PREFIX)
        address = self.payees.change_address
        return make_child(self.network, self.rpc, txid, free, fees, amount, address=address, mark=mark)


def waiting_for_merges() -> MustWait:
    return MustWait("the wallet's small coins are being merged", AFTER_NEXT_BLOCK)
