"""One run of the timer, which pays the holders while the maintainer is away.

It goes through the open periods in order. It closes those that are paid, and sends what is owed for the next one.
A period that is in doubt becomes a question for a person, and holds up no later one. `plan.py` chooses the periods, and
`owed.py` what is owed, both anew in each run. So whatever has changed since the last run, there is nothing to repair.
"""

from dataclasses import replace

from .common import Failure, Json, log
from .entry import Entry, State, describe_account
from .history import History, Progress
from .notes import Beginning, Question, Report
from .owed import find_exceptions, is_old, is_paid_again, paid_in_all
from .own_node import NoFigures, describe_plan
from .payer import MustWait, Payer, send_owed
from .payout import Period
from .payout_options import TimerOptions
from .plan import choose_stretch, skip_closed
from .questions import NO_FIGURES, Unanswered, add_question, describe_question
from .reckoner import Payout, Reckoner
from .timer_files import TimerFiles

# The owner is warned when the wallet has less than this many payouts.
RESERVE_PERIODS = 2
# An announcement names at most this many transactions.
ANNOUNCED_MAX = 8


class Timer:
    def __init__(self, options: TimerOptions, payer: Payer) -> None:
        self.options, self.plan, self.node, self.payer = options, options.plan, options.node, payer
        self.network_id = self.node.network_id
        self.files = TimerFiles(options.directory, self.network_id)
        self.notes = payer.store.read_notes(self.network_id)
        self.sealed_round = self.node.sealed_round()
        self.reckoner = Reckoner(options, payer, self.notes, self.sealed_round)

        self.warnings: list[str] = []
        self.questions: list[Question] = []
        # The round after which the holders can expect their next payout.
        self.next_end: int | None = None

    @property
    def closed(self) -> list[Period]:
        return self.notes.closed + self.files.list_paid_by_hand()

    def run(self) -> Json:
        """Takes the next step. Raises `Unanswered` if the present payouts wait for a person."""
        self.payer.require_ready()
        try:
            result = self.advance()
        finally:
            self.notes.questions, self.notes.sealed_round = self.questions, self.sealed_round
            self.tell_holders()
            self.payer.store.write_notes(self.notes)

        present = [it for it in self.questions if not is_old(it.period, self.notes)]
        if present:
            raise Unanswered(describe_question(present[0]))
        self.warnings += [describe_question(it) for it in self.questions[:1]] + self.notes.warnings
        self.check_balance()
        return result

    def advance(self) -> Json:
        start = skip_closed(self.plan.first_round, self.closed)
        history = self.payer.observe(Period(self.network_id, start, start))
        self.note_beginning(history)

        while True:
            stretch = choose_stretch(self.network_id, start, self.plan, history, self.closed)
            try:
                span = self.reckoner.find_span(stretch)
            except NoFigures:
                self.expect_payout_after(self.plan.end_of_period_with(stretch.period.first))
                self.go_on_without_figures(stretch.period, history)
                start = stretch.period.last + 1
                continue

            self.expect_payout_after(span.due_round)
            if span.rounds_with_blocks is None:
                if span.period.last > stretch.period.last:
                    log(f"{stretch.period}: few of them have blocks, so they are paid after round {span.period.last}")
                return {"next_round": span.period.first}

            entry = self.take_step(self.reckoner.by_plan(span.period, history, span.rounds_with_blocks), history)
            log(f"{entry.period}: {entry.state}" + (f"; {entry.note}" if entry.note else ""))
            if not entry.is_final and entry.state != State.UNKNOWN:
                return entry.to_json()
            start = entry.period.last + 1

    def note_beginning(self, history: History) -> None:
        """Rounds before the plan's first one, and before the newest payout of any wallet, are old."""
        if self.notes.beginning:
            return
        own = history.own_periods(self.network_id, are_accepted=True)
        newest = max([self.plan.first_round, *(it.first for it in own)])
        if foreign := self.reckoner.find_payout_of_other_wallet(history, after=newest):
            newest = foreign.first

        self.notes.beginning = Beginning(newest, history.height)
        self.payer.store.write_notes(self.notes)

    def expect_payout_after(self, round_number: int) -> None:
        """The holders wait for the first period that is open, except for old ones."""
        if all(is_old(it.period, self.notes) for it in self.questions):
            self.next_end = round_number

    def go_on_without_figures(self, period: Period, history: History) -> None:
        """What is owed cannot be computed. Our payout of an old period counts as whole, since a later one followed."""
        ours = [it for it in history.transfers if it.is_ours and it.period == period and it.is_accepted]
        if is_old(period, self.notes) and ours and all(it.progress == Progress.FINAL for it in ours):
            self.notes.note_settled(period)
        else:
            self.ask(period, NO_FIGURES, evidence=[])

    def take_step(self, payout: Payout, history: History) -> Entry:
        account = payout.account
        if account.is_settled:
            self.close(payout, history)
            return describe_account(account)

        # Once something is signed, the files keep the amounts that it was signed with.
        is_begun = bool(account.ours or account.attempts) and self.files.read_amount(account.period)
        if payout.shares and not is_begun:
            self.files.write(account.period, payout.shares)
        self.warnings += list_left_out(payout)

        if account.doubts:
            self.ask(account.period, account.doubts[0].reason, account.doubts[0].evidence)
            return describe_account(account)

        try:
            sent, _ = send_owed(self.payer, account, self.notes)
        except MustWait as wait:
            return replace(describe_account(account), note=str(wait))
        if sent.txids:
            return Entry(account.period, State.SENT, [it.txid for it in account.ours] + sent.txids)

        self.payer.raise_fees(account, only_late=True)
        return describe_account(account)

    def ask(self, period: Period, reason: str, evidence: list[str]) -> None:
        self.questions = add_question(self.questions, Question(period, reason, evidence))

    def close(self, payout: Payout, history: History) -> None:
        period = payout.account.period
        if payout.shares and payout.account.payments:
            self.prepare_report(self.find_paid_amount(payout, history))

        if not is_old(period, self.notes):
            self.notes.warnings = list_left_out(payout)
            if is_paid_again(payout.account):
                self.notes.warnings.insert(0, f"{period} were paid twice; see whether another server pays too")
        self.notes.note_settled(period)
        self.payer.store.write_notes(self.notes)

    def find_paid_amount(self, payout: Payout, history: History) -> Payout:
        """The payout that fits the payments best. They may have been made by hand, or by an earlier plan."""
        period, best = payout.account.period, payout
        for amount in self.files.read_amount(period), paid_in_all(payout.account):
            if amount and find_exceptions(best.account):
                other = self.reckoner.with_amount(period, history, amount)
                best = min(best, other, key=lambda it: len(find_exceptions(it.account)))
        return best

    def prepare_report(self, payout: Payout) -> None:
        account = payout.account
        if self.files.is_announced(account.period) or not payout.shares:
            return
        self.files.write(account.period, payout.shares)

        # Whoever has gone on to pay a later period has told the holders of this one.
        begun_at = self.notes.beginning.height if self.notes.beginning else 0
        if is_old(account.period, self.notes) and all((it.height or 0) <= begun_at for it in account.payments):
            return

        transactions = [it.txid for it in account.payments[:ANNOUNCED_MAX]]
        exceptions = find_exceptions(account) + payout.unpayable
        self.notes.unannounced.append(Report(account.period, transactions, f"{account.bill.least:f}", exceptions))

    def tell_holders(self) -> None:
        """No guard for money rests on announcements, so a failure does not stop the payouts."""
        try:
            while self.notes.unannounced:
                report = self.notes.unannounced[0]
                published = self.files.path_of(report.period, ".json")
                if published.exists():
                    self.node.announce(published, report)
                    self.files.note_announced(report.period)
                del self.notes.unannounced[0]

            words = describe_plan(self.plan, self.next_end) if self.next_end is not None else self.notes.announced_plan
            if words != self.notes.announced_plan:
                self.node.announce_plan(words)
                self.notes.announced_plan = words
        except Failure as failure:
            self.warnings.append(f"the holders have not been told of them yet: {failure}")

    def check_balance(self) -> None:
        needed = RESERVE_PERIODS * (self.plan.coins_per_period + (self.options.payer.fees.limit or 0))
        if (balance := self.payer.balance()) < needed:
            self.warnings.insert(0, f"the wallet has {balance:f} coins, and the next two payouts may need {needed:f}")


def list_left_out(payout: Payout) -> list[str]:
    period, sold = payout.account.period, payout.shares.sold if payout.shares else []
    warnings = []
    if payout.unpayable:
        warnings.append(f"{period} leave out {', '.join(payout.unpayable[:3])}, which cannot be paid")
    if sold:
        warnings.append(f"{period} leave out {', '.join(sold[:3])}, whose collateral is spent")
    return warnings
