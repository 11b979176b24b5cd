"""Watches closed payouts, since a deep reorganisation can take one out of the coin's chain again.

Each closed payout leaves a receipt with the block of its last payment. If the chain no longer has that block, the
period is open again, and `owed.py` decides as for any other.
"""

from decimal import Decimal

from ..base.common import log
from .history import Transfer
from .notes import Notes, Receipt
from .payer import Payer
from .payout import Period
from .timer_files import TimerFiles

# So many payouts are looked up if the notes have no receipts.
ADOPTED_MAX = 8


def read_checked_notes(payer: Payer, network_id: str) -> Notes:
    """The notes, without the settled periods whose payout may be undone."""
    notes = payer.store.read_notes(network_id)
    for receipt in list(notes.receipts or []):
        # A chain that is shorter says nothing. Its node may be catching up.
        block = payer.find_block(receipt.height)
        if block and block.hash != receipt.block_hash:
            log(f"{receipt.period}: a reorganisation has replaced the block with their payout")
            notes.reopen(receipt)
    return notes


def make_receipt(payer: Payer, period: Period, amount: Decimal | None, payments: list[Transfer]) -> Receipt | None:
    """None if nothing was paid."""
    height = max((it.height or 0 for it in payments), default=0)
    block = payer.find_block(height) if height else None
    return Receipt(period, amount, height, block.hash, block.time) if block else None


def adopt_closed_payouts(payer: Payer, notes: Notes, files: TimerFiles) -> None:
    """Release 0.7.0 keeps no receipts. A payout of its store gets one if it is final, and is looked at again if not."""
    if notes.receipts is not None:
        return
    notes.receipts = []

    signed: dict[Period, set[str]] = {}
    for txid, mark in payer.store.each_mark():
        if mark.period.network == notes.network_id and not mark.period.without_all(notes.settled):
            signed.setdefault(mark.period, set()).add(txid)

    for period in list(signed)[-ADOPTED_MAX:]:
        final, amount = payer.read_final(period).transfers, files.read_amount(period)
        receipt = make_receipt(payer, period, amount, final)
        if receipt and signed[period] <= {it.txid for it in final}:
            notes.keep_receipt(receipt)
        elif files.is_announced(period):
            notes.reopen(Receipt(period, amount, height=0, block_hash="unknown", mined_at=0))
