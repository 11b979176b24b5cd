"""Tries what the timer's first payout will need, and tells a person what it finds. Nothing is stored or sent."""

from collections.abc import Iterator
from contextlib import contextmanager, redirect_stderr
from dataclasses import replace
from datetime import UTC, datetime
from decimal import Decimal
from io import StringIO

from .common import Failure, log
from .history import History, Transfer, total_of
from .notes import Answer
from .owed import Account
from .own_node import NoFigures
from .payer import MustWait, Payer
from .payout import Period
from .payout_options import TimerOptions
from .plan import choose_stretch, skip_closed
from .reckoner import Reckoner, Span

# How many of the newest payouts on the chain are shown.
SHOWN_MAX = 10


class Trial:
    def __init__(self, options: TimerOptions, payer: Payer) -> None:
        self.options, self.node, self.payer, self.plan = options, options.node, payer, options.plan
        self.show = options.payer.network.show
        self.network_id = self.node.network_id
        self.notes = payer.store.read_notes(self.network_id)

        payer.require_ready()
        self.node.require_reader()
        sealed_round = self.node.sealed_round()
        if sealed_round is None:
            raise Failure("the network has no seal yet, so there are no figures to try; run this after its launch")
        self.sealed_round = sealed_round
        self.reckoner = Reckoner(options, payer, self.notes, sealed_round)

        # What the person has answered in `try_payout`.
        self.answers: list[Answer] = []
        # What it has found to be owed for periods that are over, and for the running one.
        self.owed_now = self.owed_next = Decimal(0)

    def propose_first_round(self, present: int | None) -> int:
        """Shows the payouts on the chain. `present` is the first round of a timer that is set up already."""
        history = self.payer.observe(Period(self.network_id, 0, 0))
        payouts = self.list_payouts(history)
        if not payouts:
            log("paid before  nothing that the coin's chain shows")
        for period, transfers in list(payouts.items())[-SHOWN_MAX:]:
            coins = sum(self.total_to_members(it) for it in transfers)
            whose = "this wallet" if any(it.is_ours for it in transfers) else "another wallet"
            log(f"paid before  {period}: {self.show(coins)} from {whose}, as in {transfers[0].txid}")

        if present is not None:
            return present
        return self.find_first_open_round(history)

    def list_payouts(self, history: History) -> dict[Period, list[Transfer]]:
        """The accepted transactions with a mark, by period, the oldest period first."""
        payouts: dict[Period, list[Transfer]] = {}
        for it in history.transfers:
            if it.is_accepted and it.period and it.period.network == self.network_id:
                payouts.setdefault(it.period, []).append(it)
        return dict(sorted(payouts.items(), key=lambda it: it[0].last))

    def total_to_members(self, transfer: Transfer) -> Decimal:
        """Without the change."""
        return total_of({payee: coins for payee, coins in transfer.amounts.items() if self.payer.address_of(payee)})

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
        if first_round > self.sealed_round + 2 * self.plan.rounds:
            raise Failure(f"the network is only at round {self.sealed_round}; check --first-round")
        start = skip_closed(first_round, self.notes.closed)
        history = self.payer.observe(Period(self.network_id, min(start, self.sealed_round), start))
        if is_not_paid_before:
            self.payer.trust_new_store()

        spans = self.list_spans(start, history)
        accounts = [self.assess_sealed_part(it, history) for it in spans if it.period.first <= self.sealed_round]
        self.settle_doubts(accounts, is_not_paid_before=is_not_paid_before)
        self.try_wallet(accounts, history)
        self.show_plan(accounts[: len(spans) - 1], spans[-1])

    def list_spans(self, start: int, history: History) -> list[Span]:
        """The open periods. All but the last are over."""
        spans: list[Span] = []
        while not spans or spans[-1].rounds_with_blocks is not None:
            stretch = choose_stretch(self.network_id, start, self.plan, history, self.notes.closed)
            with explaining_missing_figures(stretch.period):
                spans.append(self.reckoner.find_span(stretch))
            start = spans[-1].period.last + 1
        return spans

    def assess_sealed_part(self, span: Span, history: History) -> Account:
        period = replace(span.period, last=min(span.period.last, self.sealed_round))
        with explaining_missing_figures(period):
            return self.reckoner.by_plan(period, history, span.rounds_with_blocks).account

    def settle_doubts(self, accounts: list[Account], *, is_not_paid_before: bool) -> None:
        for account in (it for it in accounts if it.doubts):
            if not is_not_paid_before:
                advice = "If so, give a later --first-round. If not, add --not-paid-before"
                raise Failure(f"{account.period} may be paid: {account.doubts[0].reason}. {advice}")
            evidence = [it for doubt in account.doubts for it in doubt.evidence]
            self.answers.append(Answer(account.period.first, evidence))

    def try_wallet(self, accounts: list[Account], history: History) -> None:
        """Tries a payout of a whole period to the newest members."""
        recent = Period(self.network_id, max(0, self.sealed_round - self.plan.rounds + 1), self.sealed_round)
        recent = next((it.period for it in reversed(accounts) if it.bill.parts), recent)
        nothing_paid = History([], history.height)
        account = self.reckoner.with_amount(recent, nothing_paid, self.plan.coins_per_period).account
        if not account.owed:
            raise Failure(f"nobody has earned anything in {recent}; run this again when members are active")
        if total_of(account.round_up(account.owed)) > 2 * self.plan.coins_per_period:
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

    def show_plan(self, over: list[Account], running: Span) -> None:
        """Fails if the wallet cannot pay what is owed already, which a wrong first round would explain."""
        plan, network = self.plan, self.options.payer.network
        amount = self.show(plan.coins) + (" for each round with blocks," if plan.is_per_round else "")
        log(f"plan         {amount} every {plan.rounds} rounds, from round {plan.first_round} on")

        due = [it for it in over if it.owed]
        self.owed_now = sum((total_of(it.round_up(it.owed)) for it in due), Decimal(0))
        if due:
            log(f"owed now     {self.show(self.owed_now)} for rounds {due[0].period.first} to {due[-1].period.last}")

        self.owed_next = plan.amount_for(running.period, running.period.length)
        end = datetime.fromtimestamp(network.start_of(running.period.last + 1), UTC)
        when = f", after {end:%Y-%m-%d %H:%M} UTC" if network.origin else ""
        log(f"next         up to {self.show(self.owed_next)} for {running.period}{when}")

        if self.owed_now > self.payer.balance():
            raise Failure("the wallet has less than is owed now; add coins, or give a later --first-round")

    @property
    def is_unusually_large(self) -> bool:
        return self.owed_now + self.owed_next > 3 * self.plan.coins_per_period


@contextmanager
def explaining_missing_figures(period: Period) -> Iterator[None]:
    try:
        yield
    except NoFigures:
        advice = "pay them by hand on a reader that has them, and give a later --first-round"
        raise Failure(f"this node lacks the figures of {period}; {advice}") from None
