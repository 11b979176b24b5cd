"""Signs and sends payouts on a relative of Bitcoin.

Coins cannot be called back, so three rules keep a round from being paid twice.

1. A payout carries a mark with its rounds, by which `bitcoin_history.py` finds it again.
2. A signed transaction is stored before it is sent, and a repeat sends that same one.
3. A new transaction shares a coin with each earlier attempt that could still be mined, so the chain takes at most one.
   It also spends the wallet's oldest coin, as does an attempt that we cannot see, such as one on another machine.

Read `BitcoinPayer.send_some` first.
"""

import sqlite3
from dataclasses import replace
from decimal import Decimal

from .bitcoin_history import BitcoinHistory, require_whole_history
from .chain_marks import ChainMarks
from .coins import dust_of
from .collateral import list_free_coins
from .common import Failure, log
from .fees import Fees, count_blocks_waited, give_up, raise_fee
from .history import Amounts, History, Progress, Transfer, total_of
from .network import Network
from .owed import Account, Batch
from .payer import Sent
from .payout import Part, Payment, Period, split_payout
from .payout_funding import explain_refusal, fund_part, require_funds, sign_part
from .payout_history import CONFLICT_DEPTH, PayoutHistory
from .payout_store import NO_MARK, PayoutStore
from .registration import reward_address_of
from .rpc import Rpc, RpcFailure, Unavailable
from .wallet import CoinId, address_of, broadcast, has_keys, script_of

# An unattended payout gets a higher fee when it has waited for this many blocks.
RAISE_AFTER_BLOCKS = 6


class BitcoinPayer:
    """A wallet that pays, with the ledger and the store."""

    def __init__(self, network: Network, rpc: Rpc, ledger: sqlite3.Connection, store: PayoutStore, fees: Fees) -> None:
        self.network, self.rpc, self.ledger, self.store, self.fees = network, rpc, ledger, store, fees
        require_whole_history(rpc)
        self.chain = ChainMarks(network, rpc, ledger)
        self.addresses: dict[str, tuple[str, str] | None] = {}
        # What the last call of `observe` has read.
        self.free: dict[CoinId, Decimal] = {}
        self.wallet: PayoutHistory

    @property
    def dust(self) -> Decimal:
        return dust_of(self.network)

    def observe(self, start: Period) -> History:
        # The coins are read first. If a command with another store pays meanwhile, then either the history shows its
        # transaction, or ours spends the same oldest coin.
        self.free = list_free_coins(self.network, self.rpc)
        history = BitcoinHistory(self.rpc, self.store, self.chain, start)
        self.wallet = history.wallet
        return history.read()

    def address_of(self, payee: str) -> str | None:
        found = self.find_address_and_script(payee)
        return found[0] if found else None

    def balance(self) -> Decimal:
        return sum(list_free_coins(self.network, self.rpc).values(), Decimal(0))

    def require_ready(self) -> None:
        if self.chain.height - self.chain.ledger_height > CONFLICT_DEPTH:
            raise Unavailable("the ledger is behind the coin's node, so it may lack payees; see whether `follow` runs")
        if not has_keys(self.rpc):
            raise Failure("this wallet only watches, and cannot sign; name one that has its keys with --wallet")
        if self.rpc.call("getwalletinfo").get("unlocked_until") == 0:
            raise Failure(
                "the wallet is locked by a passphrase; for the timer, make one without, and name it with --wallet"
            )

    def try_out(self, account: Account) -> Decimal:
        require_funds(self.free, total_of(account.round_up(account.owed)))
        parts = self.split(account, account.owed)
        fee = sum((fund_part(self.rpc, part, self.free, set(), self.fees)["fee"] for part in parts), Decimal(0))
        self.fees.approve(self.network, account.fees_paid + fee, total_of(account.bill.parts))
        return fee

    def try_signing(self) -> None:
        address = self.rpc.call("getrawchangeaddress")
        part = Part(NO_MARK, [Payment(address, script_of(self.rpc, address, "--wallet"), self.dust)])
        sign_part(self.rpc, part, fund_part(self.rpc, part, self.free, set(), self.fees))

    def send_some(self, account: Account) -> Sent:
        """Gets one transaction into the node's mempool."""
        batch = account.list_batches()[0]
        for attempt in batch.repeatable:
            if not has_changed_amounts(account, attempt) and self.send_again(attempt):
                return Sent([attempt.txid], set(attempt.amounts))

        shared = self.find_shared_coins(batch)
        [part, *_] = self.split(account, batch.owed)
        # A payout that cannot be finished is not begun.
        require_funds(self.free, total_of(account.round_up(account.owed)))
        funded = fund_part(self.rpc, part, self.free, shared, self.fees)
        fee_of_the_rest = funded["fee"] * len(account.owed) / len(part.payments)
        self.fees.approve(self.network, account.fees_paid + round(fee_of_the_rest, 8), total_of(account.bill.parts))

        signed = sign_part(self.rpc, part, funded)
        self.store.add(signed.txid, signed.mark, signed.signed)
        try:
            broadcast(self.rpc, signed.signed)
        except RpcFailure as failure:
            raise explain_refusal(failure) from None
        return Sent([signed.txid], {reward_address_of(it.script) for it in part.payments}, funded["fee"])

    def raise_fees(self, account: Account, *, only_late: bool) -> list[str]:
        children = []
        for it in account.ours:
            if it.progress != Progress.IN_MEMPOOL:
                continue
            if only_late and count_blocks_waited(self.rpc, it.txid) < RAISE_AFTER_BLOCKS:
                continue

            # The limit is for the whole payout. A child pays for all of its ancestors in the mempool.
            mined_fees = sum((other.fee for other in account.ours if other.height), Decimal(0))
            fees, free = replace(self.fees, spent=mined_fees), list_free_coins(self.network, self.rpc)
            children.append(raise_fee(self.network, self.rpc, it.txid, free, fees, total_of(account.bill.parts)))
        return children

    def trust_new_store(self) -> None:
        """A new store needs no trust here, since the wallet's oldest coin is in any earlier attempt."""

    def send_again(self, attempt: Transfer) -> bool:
        """Returns whether the node has taken it."""
        try:
            broadcast(self.rpc, self.wallet.attempts[attempt.txid].signed)
        except Unavailable as failure:
            raise explain_refusal(failure) from None
        except RpcFailure as failure:
            log(f"The earlier transaction {attempt.txid} cannot be sent: {failure}")
            return False
        log("An earlier command had signed this transaction, and it is now sent.")
        return True

    def find_shared_coins(self, batch: Batch) -> set[CoinId]:
        """Coins that a new transaction must spend, so that it and a rival cannot both be mined."""
        lineages = {it.txid: self.wallet.list_lineage(self.wallet.attempts[it.txid]) for it in batch.rivals}
        held = {txid for lineage in lineages.values() for txid in lineage if self.wallet.holds_coins_for(txid)}
        if self.fees.may_raise and held:
            for txid in sorted(held):
                give_up(self.rpc, txid)
            self.free = list_free_coins(self.network, self.rpc)

        shared = set()
        for rival in batch.rivals:
            inputs = (self.wallet.inputs_of(signed) & self.free.keys() for signed in lineages[rival.txid].values())
            if not (coins := next(filter(None, inputs), None)):
                raise self.explain_missing_coins(rival)
            shared.add(min(coins))
        return shared

    def explain_missing_coins(self, rival: Transfer) -> Failure:
        wait = f"if another transaction has spent its coins, try again when that has {CONFLICT_DEPTH} confirmations"
        if rival.txid not in self.wallet.sent:
            advice = f"use the wallet that signed it, after a rescan if it was restored; {wait}"
        elif self.fees.may_raise:
            advice = wait
        else:
            free_them = f"--raise-fee, which runs the wallet's `abandontransaction {rival.txid}`"
            advice = f"{wait}; otherwise sign it anew with {free_them}"
        return Unavailable(f"{rival.period} may be paid by transaction {rival.txid}; {advice}")

    def split(self, account: Account, owed: Amounts) -> list[Part]:
        """The marks describe just these payments. With the digest of the whole file, release 0.6.0 would take the
        number of a part for other payees."""
        found = {payee: self.find_address_and_script(payee) for payee in owed}
        payments = [Payment(*it, owed[payee]) for payee, it in found.items() if it]
        return split_payout(account.period, payments, account.bill.least)

    def find_address_and_script(self, payee: str) -> tuple[str, str] | None:
        if payee not in self.addresses:
            row = self.ledger.execute("SELECT script FROM reward_scripts WHERE reward_address = ?", [payee]).fetchone()
            address = address_of(self.rpc, row[0]) if row and reward_address_of(row[0]) == payee else None
            self.addresses[payee] = (address, row[0]) if address else None
        return self.addresses[payee]


def has_changed_amounts(account: Account, attempt: Transfer) -> bool:
    """Whether a person has given other amounts since the attempt was signed. The timer's stay as they were signed."""
    payments = account.round_up(account.owed)
    differs = any(coins != payments[payee] for payee, coins in attempt.amounts.items() if payee in payments)
    return account.bill.is_by_hand and differs
