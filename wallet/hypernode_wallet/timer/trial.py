"""Tries what the timer's first payout will need, and tells a person what it finds. Nothing is stored or sent."""

from contextlib import redirect_stderr, suppress
from dataclasses import replace
from decimal import Decimal
from io import StringIO

from ..base.common import Failure, log
from ..payers.block_rewards import LAG_BLOCKS
from ..payouts.history import History, Transfer, total_of
from ..payouts.notes import Answer
from ..payouts.owed import Account
from ..payouts.own_node import NoFigures
from ..payouts.payer import MustWait, Payer
from ..payouts.payout import Period
from ..payouts.plan import list_closed, skip_closed
from ..payouts.plan_text import describe_prices
from ..payouts.receipts import read_checked_notes
from ..treasury.payout_options import TimerOptions
from .reckoner import Reckoner, Span
from .unshared import check_unshared_rewards

# How many of the newest payouts on the chain are shown.
SHOWN_MAX = 10


class Trial:
    def __init__(
        self, options: TimerOptions, payer: Payer, present: int | None = None, paid: tuple[int, int] | None = None
    ) -> None:
        """`present` is the first round of a timer that is set up already, and `paid` the value of --paid."""
        self.options = options = replace(options, node=options.node.estimating())
        self.node, self.payer, self.plan, self.network = options.node, payer, options.plan, options.payer.network
        self.show, self.network_id, self.present = self.network.show, self.node.network_id, present

        self.paid = [Period(self.network_id, *paid)] if paid else []
        self.notes = read_checked_notes(payer, self.network_id)
        self.notes.paid_by_hand += self.paid

        payer.require_ready()
        sealed_round = self.node.sealed_round()
        if not options.accepts_changes:
            self.node.require_all_records()
        self.announced = self.node.read_announced()
        self.require_only_payer()

        if sealed_round is None:
            raise Failure("the network has no seal yet, so there are no figures to try; run this after its launch")
        self.sealed_round = sealed_round
        self.reckoner = Reckoner(options, payer, self.notes, sealed_round)

        # What the person has answered in `try_payout`.
        self.answers: list[Answer] = []
        # What it has found to be owed for periods that are over, and for the running one.
        self.owed_now = self.owed_next = Decimal(0)
        # What a whole period costs at present, and the first round that no payout on the chain has.
        self.usual_amount, self.first_open_round = Decimal(0), 0
        # The first round for which anything is owed, or else that of the running period.
        self.first_owed_round = 0

    def require_only_payer(self) -> None:
        announced = self.announced
        if announced.obstacle:
            raise Failure(announced.obstacle)

        is_settled = self.options.may_take_over or announced.record == self.notes.replaced_plan
        if announced.is_foreign and announced.is_by_reader and not is_settled:
            raise Failure(
                f"the reader {announced.reader} pays already, and two servers must never pay. Run `sudo "
                "hypernode-wallet timer-off` there if you can, and add --take-over here"
            )

    def propose_first_round(self) -> int:
        """Shows the payouts on the chain."""
        start = 0 if self.present is None else min(skip_closed(self.present, self.notes.closed), self.sealed_round)
        history = self.payer.observe(Period(self.network_id, start, start))
        payouts = self.list_payouts(history)
        if not payouts:
            log("paid before  nothing that the coin's chain shows")
        for period, transfers in list(payouts.items())[-SHOWN_MAX:]:
            coins = sum(self.total_to_members(it) for it in transfers)
            whose = "this wallet" if any(it.is_ours for it in transfers) else "another wallet"
            log(f"paid before  {period}: {self.show(coins)} from {whose}, as in {transfers[0].txid}")

        if self.plan.has_block_share and not self.notes.reward_scripts:
            self.warn_of_earlier_wallet(payouts)

        if self.present is not None:
            return self.present
        self.first_open_round = self.find_first_open_round(history)
        first_round = min([self.first_open_round, *self.list_unreported(history)])
        return max(first_round, self.announced.plan.first_round if self.announced.plan else 0)

    def warn_of_earlier_wallet(self, payouts: dict[Period, list[Transfer]]) -> None:
        """A new server cannot know the addresses of that wallet, so it cannot name a sum."""
        if not payouts:
            return
        period, transfers = list(payouts.items())[-1]
        if not any(transfer.is_ours for transfer in transfers):
            blocks = f"from {LAG_BLOCKS} blocks before round {period.last + 1} on"
            log(f"warning: another wallet has made the last payout. Its block rewards {blocks} are not shared")

    def list_unreported(self, history: History) -> list[int]:
        """The first rounds of our payouts whose reports were lost with a server. This one can still write them."""
        first_unpaid = self.announced.first_unpaid_round
        if first_unpaid is None:
            return []

        first_rounds = []
        for period in history.own_periods(self.network_id, are_accepted=True):
            if first_unpaid <= period.first and period.last <= self.sealed_round:
                with suppress(NoFigures):
                    self.node.count_rounds_with_blocks(period)
                    first_rounds.append(period.first)
        return first_rounds

    def list_payouts(self, history: History) -> dict[Period, list[Transfer]]:
        """The accepted transactions with a mark, by period, the oldest period first."""
        payouts: dict[Period, list[Transfer]] = {}
        for it in history.transfers:
            if it.is_accepted and it.period and it.period.network == self.network_id:
                payouts.setdefault(it.period, []).append(it)
        return dict(sorted(payouts.items(), key=lambda it: it[0].last))

    def total_to_members(self, transfer: Transfer) -> Decimal:
        """Without the change."""
        return total_of({it: transfer.amounts[it] for it in self.payer.find_addresses(transfer.amounts)})

    def find_first_open_round(self, history: History) -> int:
        """The round after the newest payout. If that is ours and not final, the timer has to finish it."""
        own = history.own_periods(self.network_id, are_accepted=True)
        newest = max((it for it in own if it.last <= self.sealed_round), key=lambda it: it.last, default=None)
        if foreign := self.reckoner.find_payout_of_other_wallet(history, after=newest.last if newest else -1):
            return foreign.last + 1
        if not newest:
            return 0

        try:
            return newest.last + 1 if self.reckoner.by_plan(newest, history).account.is_settled else newest.first
        except NoFigures:
            return newest.last + 1

    def try_payout(self, first_round: int, *, is_not_paid_before: bool) -> None:
        self.plan = replace(self.plan, first_round=first_round)
        self.reckoner = replace(self.reckoner, options=replace(self.options, plan=self.plan))
        self.check_first_round()
        if is_not_paid_before:
            self.payer.trust_new_store()

        closed = list_closed(self.plan, self.notes)
        start = skip_closed(0, closed)
        history = self.payer.observe(Period(self.network_id, min(start, self.sealed_round), start))
        try:
            spans = self.reckoner.list_spans(history, closed)
            accounts = [self.assess_sealed_part(it, history) for it in spans if it.period.first <= self.sealed_round]
        except NoFigures as failure:
            raise Failure(f"{failure}, and add --paid {failure.period.first}-{failure.period.last}") from None

        self.settle_doubts(accounts, is_not_paid_before=is_not_paid_before)
        self.try_wallet(accounts, history)
        self.show_plan(accounts[: len(spans) - 1], spans[-1])

    def check_first_round(self) -> None:
        """No change of the plan may drop a round that the holders expect to be paid for."""
        first_round, now = self.plan.first_round, self.network.show_round(self.sealed_round)
        if first_round > self.sealed_round + 2 * self.plan.rounds:
            raise Failure(f"the network is only at {now}; check --first-round, or give a later amount with --then")
        if any(it.last > max(self.sealed_round, first_round - 1) for it in self.paid):
            raise Failure(f"the network is only at {now}, so later rounds cannot be paid; check --paid")

        promised = self.present
        if promised is None and self.announced.plan:
            promised = max(self.first_open_round, self.announced.first_unpaid_round or 0)
        if promised is None or (first := skip_closed(promised, self.notes.closed)) >= first_round:
            return
        raise Failure(
            f"--first-round {first_round} would leave rounds {first} to {first_round - 1} unpaid. For a new amount "
            f"from a round on, give --first-round {promised}, the present amount, and --then {first_round}=COINS. "
            f"If those rounds were paid, or are not to be paid, add --paid {first}-{first_round - 1}"
        )

    def assess_sealed_part(self, span: Span, history: History) -> Account:
        period = replace(span.period, last=min(span.period.last, self.sealed_round))
        return self.reckoner.by_plan(period, history, span.rounds_with_blocks).account

    def settle_doubts(self, accounts: list[Account], *, is_not_paid_before: bool) -> None:
        for account in (it for it in accounts if it.doubts):
            if not is_not_paid_before:
                advice = f"If so, {self.way_to_leave_out}. If not, add --not-paid-before"
                raise Failure(f"{account.period} may be paid: {account.doubts[0].reason}. {advice}")
            evidence = [it for doubt in account.doubts for it in doubt.evidence]
            self.answers.append(Answer(account.period.first, evidence))

    def try_wallet(self, accounts: list[Account], history: History) -> None:
        """Tries a payout of a whole period to the newest members."""
        last_rounds = Period(self.network_id, max(0, self.sealed_round - self.plan.rounds + 1), self.sealed_round)
        recent = next((it.period for it in reversed(accounts) if it.bill.parts), last_rounds)
        amount, nothing_paid = self.choose_amount_to_try(last_rounds), History([], history.height)

        account = self.reckoner.with_amount(recent, nothing_paid, amount).account
        if not account.owed:
            raise Failure(f"no registered member has earned in {recent}; run this again when one has")
        if total_of(account.round_up(account.owed)) > 2 * self.usual_amount:
            raise Failure(f"rounding up to {account.bill.least:f} would more than double the payout; check --at-least")
        log(f"payees       {len(account.owed)} in {recent}")

        log(f"wallet       {self.show(self.payer.balance())}")
        # The payer would name the fee too, in other words.
        with redirect_stderr(StringIO()):
            fee = self.payer.try_out(account)
        log(f"fee          about {self.show(fee)} for a payout")
        try:
            self.payer.try_signing()
            log("signature    works")
        except MustWait as wait:
            log(f"signature    works, but {wait}")

    def choose_amount_to_try(self, last_rounds: Period) -> Decimal:
        """A wallet that blocks fill may have little just now, and enough when the period is over."""
        now = max(self.plan.first_round, self.sealed_round)
        fixed = self.plan.fixed_amount_at(now)
        income = self.payer.count_income(last_rounds, may_fetch=not fixed)
        if income or self.plan.has_block_share:
            log(f"income       {self.show(income)} of block rewards in {last_rounds}")

        half_of_balance = round(self.payer.balance() / 2, 8)
        if not fixed and not income:
            log(f"warning: no reward counts yet. One does {LAG_BLOCKS} blocks after its own, if it goes to this wallet")
            if not half_of_balance:
                raise Failure("the wallet has no coins to try a payout with; check --wallet, or wait for its rewards")

        self.usual_amount = fixed or round(self.plan.price_at(now).number * income / 100, 8) or half_of_balance
        return min(self.usual_amount, half_of_balance) if income and half_of_balance else self.usual_amount

    def show_plan(self, over: list[Account], running: Span) -> None:
        """Fails if the wallet cannot pay what is owed already, which a wrong first round would explain."""
        due = [account for account in over if account.owed]
        self.first_owed_round = due[0].period.first if due else running.period.first
        self.show_announced_plan()
        for line in describe_prices(self.plan, self.network):
            log(f"plan         {line}")
        if ticker := self.options.ticker or self.notes.ticker:
            log(f"ticker       {ticker}")
        for warning in check_unshared_rewards(self.plan, self.payer, self.notes, self.first_owed_round):
            log(f"warning: {warning}")

        self.owed_now = sum((total_of(it.round_up(it.owed)) for it in due), Decimal(0))
        if due:
            log(f"owed now     {self.show(self.owed_now)} for rounds {due[0].period.first} to {due[-1].period.last}")
        else:
            log("owed now     nothing")

        period = running.period
        self.owed_next = self.plan.amount_for(period, period.length, lambda _: Decimal(0))
        amount = "a payout" if self.plan.has_block_share else f"up to {self.show(self.owed_next)}"
        log(f"next         {amount} for {period}, in {self.network.show_round(period.last + 1)} at the earliest")

        if self.owed_now > self.payer.balance():
            raise Failure(f"the wallet has less than is owed now; add coins, or {self.way_to_leave_out}")

    def show_announced_plan(self) -> None:
        """It is one reader's word, and a thief could have written it."""
        announced = self.announced
        if not announced.plan:
            return
        for line in describe_prices(replace(announced.plan, first_round=self.first_owed_round), self.network):
            log(f"announced    {line}")

        writer = f"this server's key, {announced.reader}" if announced.is_own else announced.reader
        doubt = "" if announced.is_by_reader else ", which is no longer a reader"
        log(f"written by   {writer}{doubt}")

    @property
    def way_to_leave_out(self) -> str:
        is_promised = self.present is not None or self.announced.plan
        return "name the rounds that were paid with --paid FROM-TO" if is_promised else "give a later --first-round"

    @property
    def is_unusually_large(self) -> bool:
        return self.owed_now + self.owed_next > 3 * self.usual_amount
