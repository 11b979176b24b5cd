"""Reads the history of payouts on a relative of Bitcoin: from the wallet, the store, and the marks on the chain."""

from ..coin.rpc import Rpc
from ..coin.wallet import find_transaction, is_sent
from ..payouts.history import History, Progress, Transfer
from ..payouts.payout import Period
from ..payouts.store import PayoutStore
from .chain_marks import ChainMarks, Sighting, by_payee
from .payout_history import CONFLICT_DEPTH, Attempt, PayoutHistory
from .wallet_reader import WalletReader


def find_own_final(rpc: Rpc, sightings: list[Sighting]) -> Sighting | None:
    """The first of these that this wallet has sent, and that is deep in the chain."""
    return next((it for it in sightings if it.confirmations >= CONFLICT_DEPTH and has_sent(rpc, it.txid)), None)


def has_sent(rpc: Rpc, txid: str) -> bool:
    known = find_transaction(rpc, txid)
    return bool(known and any(map(is_sent, known["details"])))


def read_final(rpc: Rpc, store: PayoutStore, chain: ChainMarks, period: Period) -> History:
    transfers = []
    for it in reversed(chain.newest_first(period.network, period.last, period.last)):
        if it.mark.period == period and it.confirmations >= CONFLICT_DEPTH:
            amounts, is_ours = by_payee(chain.amounts_of(it)), store.has(it.txid) or has_sent(rpc, it.txid)
            height = chain.height + 1 - it.confirmations
            transfers.append(Transfer(it.txid, period, amounts, Progress.FINAL, is_ours, height))
    return History(transfers, chain.height)


class BitcoinHistory:
    """The payouts of one network from the period `start` on."""

    def __init__(self, reader: WalletReader, store: PayoutStore, chain: ChainMarks, start: Period) -> None:
        rpc = reader.rpc
        self.rpc, self.decode, self.chain, self.start = rpc, reader.decode, chain, start

        # Nothing can matter that is older than both our last payout before `start`, and `start` itself.
        settled = find_own_final(rpc, chain.newest_first(start.network, last_round=start.first - 1))
        height = min(chain.height - settled.confirmations, chain.height_before(start)) if settled else 0
        since = rpc.call("getblockhash", height) if height else None

        self.wallet = PayoutHistory(reader, store, since, settled.mark.period if settled and since else None)
        self.wallet.learn(chain.newest_first(start.network))

    def read(self) -> History:
        transfers = [*self.list_own_marked(), *self.list_own_unmarked(), *self.list_foreign()]
        known_until = self.chain.time_of_block(self.chain.ledger_height) or 0
        return History(transfers, self.chain.height, self.find_unseen_blocks(), known_until, self.list_upkeep())

    def list_upkeep(self) -> tuple[Transfer, ...]:
        transfers = []
        for it in filter(self.wallet.is_accepted, self.wallet.upkeep.values()):
            progress, fee = progress_at(self.wallet.confirmations[it.txid]), self.wallet.fee_of(it.txid)
            transfers.append(Transfer(it.txid, it.mark.period, {}, progress, is_ours=True, fee=fee))
        return tuple(transfers)

    def list_own_marked(self) -> list[Transfer]:
        transfers = []
        for attempt in self.wallet.attempts.values():
            if attempt.mark.period.network == self.start.network and (progress := self.progress_of(attempt)):
                transfer = Transfer(
                    attempt.txid,
                    attempt.mark.period,
                    self.decode(attempt.signed).amounts,
                    progress,
                    is_ours=True,
                    height=self.height_at(self.wallet.confirmations.get(attempt.txid, 0)),
                    fee=self.wallet.fee_of(attempt.txid),
                    is_abandoned=attempt.is_abandoned,
                )
                transfers.append(transfer)
        return transfers

    def progress_of(self, attempt: Attempt) -> Progress | None:
        """None if it can never be mined."""
        if self.wallet.is_accepted(attempt):
            return progress_at(self.wallet.confirmations.get(attempt.txid, 0))
        if self.wallet.has_failed(attempt):
            return None
        return Progress.UNTRACEABLE if self.wallet.is_untraceable(attempt) else Progress.SIGNED

    def list_own_unmarked(self) -> list[Transfer]:
        transfers = []
        for txid in self.wallet.sent:
            depth = self.wallet.confirmations[txid]
            # One with a conflict may come back after a reorganisation.
            if txid not in self.wallet.attempts and txid not in self.wallet.upkeep and depth > -CONFLICT_DEPTH:
                amounts = self.decode(self.rpc.call("gettransaction", txid)["hex"]).amounts
                height, time = self.height_at(depth), self.wallet.sent[txid][0]["time"]
                transfers.append(
                    Transfer(txid, None, amounts, progress_at(depth), is_ours=True, height=height, time=time)
                )
        return transfers

    def list_foreign(self) -> list[Transfer]:
        transfers = []
        for it in self.chain.newest_first(self.start.network, self.start.first):
            if it.txid not in self.wallet.attempts:
                amounts, depth = by_payee(self.chain.amounts_of(it)), it.confirmations
                transfers.append(
                    Transfer(it.txid, it.mark.period, amounts, progress_at(depth), False, self.height_at(depth))
                )

        # A restored wallet takes its own unmined payout for a stranger's payment to its change address.
        for txid, depth in self.wallet.confirmations.items():
            if depth or txid in self.wallet.sent or txid in self.wallet.attempts or txid not in self.wallet.mempool:
                continue
            decoded = self.decode(self.rpc.call("gettransaction", txid)["hex"])
            if decoded.mark:
                transfers.append(Transfer(txid, decoded.mark.period, decoded.amounts, Progress.IN_MEMPOOL, False))
        return transfers

    def find_unseen_blocks(self) -> tuple[range, ...]:
        """A wallet has seen all blocks since its oldest transaction."""
        seen_from = self.chain.height + 1 - max(self.wallet.confirmations.values(), default=0)
        return tuple(it for it in self.chain.gaps if it.start < seen_from)

    def height_at(self, confirmations: int) -> int | None:
        return self.chain.height + 1 - confirmations if confirmations > 0 else None


def progress_at(confirmations: int) -> Progress:
    if confirmations >= CONFLICT_DEPTH:
        return Progress.FINAL
    return Progress.MINED if confirmations > 0 else Progress.IN_MEMPOOL
