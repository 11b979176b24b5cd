"""Signs and sends payouts on a relative of Bitcoin.

Coins cannot be called back, so these rules keep a round from being paid twice.

1. A payout carries a mark with its rounds, by which `bitcoin_history.py` finds it again.
2. A signed transaction is stored before it is sent, and a repeat sends that same one.
3. A new transaction shares a coin with each earlier attempt that could still be mined, so the chain takes at most one.
   It also spends the wallet's oldest coin, as does an attempt that we cannot see, such as one on another machine.
4. A later part spends the change of the earlier ones, and a payout that of the payout before it. An unseen transaction
   that only our first one conflicts with could otherwise be mined beside our second.

Read `BitcoinPayer.send_some` first.
"""

import sqlite3
from collections.abc import Collection
from dataclasses import replace
from decimal import Decimal

from ..base.common import Failure, Json, log
from ..base.network import Network
from ..coin.collateral import list_free_coins
from ..coin.fees import Fees, give_up
from ..coin.mempool import find_dust
from ..coin.rpc import Rpc, RpcFailure, Unavailable
from ..coin.sync import require_in_sync
from ..coin.wallet import CoinId, coins_spent_by, has_keys, sign
from ..payouts.history import Amounts, Block, History, Progress, Transfer, total_of
from ..payouts.owed import Account, Batch
from ..payouts.payer import Balance, MustWait, Sent, require_block_after
from ..payouts.payout import Part, Period, split_payout
from ..payouts.store import NO_MARK, PayoutStore
from .balance import read_balance
from .bitcoin_history import BitcoinHistory, read_final
from .bitcoin_upkeep import Upkeep
from .block_rewards import BlockRewards
from .chain_marks import ChainMarks, by_payee
from .merging import Merger
from .payees import Payees
from .payout_funding import (
    explain_refusal,
    fund_part,
    is_about_fee,
    is_about_mempool_chain,
    require_funds,
    send_and_see,
)
from .payout_history import CONFLICT_DEPTH, PayoutHistory
from .wallet_reader import WalletReader


class BitcoinPayer:
    """A wallet that pays, with the ledger and the store."""

    def __init__(self, network: Network, rpc: Rpc, ledger: sqlite3.Connection, store: PayoutStore, fees: Fees) -> None:
        self.network, self.rpc, self.store, self.fees = network, rpc, store, fees
        # A wallet that has not seen all blocks would take paid rounds for unpaid ones.
        require_in_sync(rpc)
        self.chain = ChainMarks(network, rpc, ledger)
        self.payees, self.rewards, self.reader = Payees(rpc, ledger), BlockRewards(rpc, self.chain), WalletReader(rpc)

        # What the last call of `observe` has read.
        self.free: dict[CoinId, Decimal] = {}
        self.wallet: PayoutHistory
        self.transfers: list[Transfer] = []

    @property
    def dust(self) -> Decimal:
        return find_dust(self.network, self.rpc)

    def observe(self, start: Period) -> History:
        # The coins are read first. If a command with another store pays meanwhile, then either the history shows its
        # transaction, or ours spends the same oldest coin.
        free = list_free_coins(self.network, self.rpc)
        history = self.read_history(start)
        self.free = free
        return history

    def read_history(self, start: Period) -> History:
        # Without coins, nothing can be funded by this history.
        self.free = {}
        source = BitcoinHistory(self.reader, self.store, self.chain, start)
        history = source.read()
        self.wallet, self.transfers = source.wallet, history.transfers
        return history

    def read_final(self, period: Period) -> History:
        return read_final(self.rpc, self.store, self.chain, period)

    def find_block(self, height: int) -> Block | None:
        if height > self.chain.height:
            return None
        header = self.rpc.call("getblockheader", self.rpc.call("getblockhash", height))
        return Block(header["hash"], header["time"])

    def find_addresses(self, payees: Collection[str]) -> dict[str, str]:
        return self.payees.find_addresses(payees)

    def count_income(self, period: Period, *, may_fetch: bool = True) -> Decimal:
        return self.rewards.count(period, may_fetch=may_fetch)

    def is_income_final(self, period: Period) -> bool:
        return self.rewards.is_final(period)

    def list_income_scripts(self) -> list[str]:
        return self.rewards.list_newest_own_scripts()

    def count_unshared_income(self, first_round: int, scripts: Collection[str]) -> Decimal:
        return self.rewards.count_unshared(first_round, scripts)

    def balance(self) -> Decimal:
        return sum(list_free_coins(self.network, self.rpc).values(), Decimal(0))

    def read_balance(self, listing: Json | None) -> Balance:
        return read_balance(self.network, self.rpc, listing)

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
        upkeep = self.upkeep_for(account)

        if merges := upkeep.plan_merges(self.free, set()):
            fee = merges.whole_fee
        else:
            parts, options = self.split(account, account.owed), upkeep.funding_options
            fee = sum((fund_part(self.rpc, it, self.free, set(), options)["fee"] for it in parts), Decimal(0))
        upkeep.approve(fee)
        return fee

    def try_signing(self) -> None:
        largest = dict([max(self.free.items(), key=lambda it: it[1])])
        options = self.fees.funding_options | {"changeAddress": self.payees.change_address}
        sign(self.rpc, Merger(self.rpc, NO_MARK.period, options).fund_sample(largest)["hex"])

    def send_some(self, account: Account) -> Sent:
        """Gets one transaction into the node's mempool."""
        batch, upkeep = account.list_batches()[0], self.upkeep_for(account)
        upkeep.require_merges_mined()

        refusals: dict[str, RpcFailure] = {}
        for attempt in (it for it in batch.repeatable if not has_changed_amounts(account, it)):
            if not (refusal := self.send_again(attempt, upkeep)):
                return Sent([attempt.txid], set(attempt.amounts))
            refusals[attempt.txid] = refusal

        require_block_after(account)
        part, funded = self.fund_next_part(account, batch, upkeep)
        self.refuse_to_sign_again(part, funded, refusals)
        upkeep.approve(round(funded["fee"] * len(account.owed) / len(part.payments), 8))

        signed = sign(self.rpc, funded["hex"])
        txid = self.reader.decode(signed).txid
        self.store.add(txid, part.mark, signed)
        try:
            send_and_see(self.rpc, signed)
        except RpcFailure as failure:
            raise explain_refusal(failure) from None
        return Sent([txid], set(amounts_of(part)), funded["fee"])

    def raise_fees(self, account: Account, *, only_late: bool) -> list[str]:
        return self.upkeep_for(account).raise_fees(only_late=only_late)

    def trust_new_store(self) -> None:
        """A new store needs no trust here, since the wallet's oldest coin is in any earlier attempt."""

    def upkeep_for(self, account: Account) -> Upkeep:
        limit = account.bill.usual_fee_limit if self.fees.limit is None else self.fees.limit
        return Upkeep(self.network, self.rpc, self.wallet, self.payees, account, replace(self.fees, limit=limit))

    def send_again(self, attempt: Transfer, upkeep: Upkeep) -> RpcFailure | None:
        """Returns why the node refuses it, if it does."""
        stored = self.wallet.attempts[attempt.txid]
        try:
            upkeep.send_again_before(stored)
            send_and_see(self.rpc, stored.signed)
        except RpcFailure as failure:
            if isinstance(failure, Unavailable) or is_about_mempool_chain(failure):
                raise explain_refusal(failure) from None
            log(f"The earlier transaction {attempt.txid} cannot be sent: {failure}")
            return failure

        log("An earlier command had signed this transaction, and it is now sent.")
        return None

    def fund_next_part(self, account: Account, batch: Batch, upkeep: Upkeep) -> tuple[Part, Json]:
        if upkeep.free_held_coins():
            self.free = list_free_coins(self.network, self.rpc)
        shared = self.find_shared_coins(batch)
        shared |= self.find_earlier_change(account)

        # A payout that cannot be finished is not begun.
        require_funds(self.free, total_of(account.round_up(account.owed)))
        upkeep.merge_coins(self.free, shared)

        [part, *_] = self.split(account, batch.owed)
        return part, fund_part(self.rpc, part, self.free, shared, upkeep.funding_options)

    def find_earlier_change(self, account: Account) -> set[CoinId]:
        """The change of this payout's earlier parts, or else of the payout before it."""
        earlier = account.ours or self.list_previous_payout(account.period)
        txids = {transfer.txid for transfer in earlier}
        change = {coin for coin in self.free if coin[0] in txids}

        is_open = any(transfer.progress != Progress.FINAL for transfer in earlier)
        if is_open and not change and not account.ours and self.fees.is_unattended:
            raise MustWait("the payout before it has left no change to spend, so that must be final first")
        return change

    def list_previous_payout(self, period: Period) -> list[Transfer]:
        """Our accepted transactions for the latest rounds before these."""
        by_last_round: dict[int, list[Transfer]] = {}
        for transfer in self.transfers:
            if transfer.is_ours and transfer.is_accepted and transfer.period and transfer.period.precedes(period):
                by_last_round.setdefault(transfer.period.last, []).append(transfer)
        return by_last_round[max(by_last_round)] if by_last_round else []

    def refuse_to_sign_again(self, part: Part, funded: Json, refusals: dict[str, RpcFailure]) -> None:
        """The same payments from the same coins would be refused again, unless the fee was the reason."""
        for txid, refusal in refusals.items():
            refused = self.reader.decode(self.wallet.attempts[txid].signed)
            is_same = refused.inputs == coins_spent_by(funded) and amounts_of(part).items() <= refused.amounts.items()
            if is_same and not is_about_fee(refusal):
                raise explain_refusal(refusal)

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
        """The marks describe just these payments. With the digest of the whole file, the number of a part could
        stand for other payees."""
        return split_payout(account.period, self.payees.list_payments(owed), account.bill.least)


def amounts_of(part: Part) -> Amounts:
    return by_payee({it.script: it.coins for it in part.payments})


def has_changed_amounts(account: Account, attempt: Transfer) -> bool:
    """Whether a person has given other amounts since the attempt was signed. The timer's stay as they were signed."""
    payments = account.round_up(account.owed)
    differs = any(coins != payments[payee] for payee, coins in attempt.amounts.items() if payee in payments)
    return account.bill.is_by_hand and differs
