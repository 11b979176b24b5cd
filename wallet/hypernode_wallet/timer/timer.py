"""One run of the timer, which pays the holders while the maintainer is away.

It goes through the open periods in order. It closes those that are paid, and sends what is owed for the others.
A period that is in doubt becomes a question for a person, and holds up no later one. `plan.py` chooses the periods, and
`owed.py` what is owed, both anew in each run. So whatever has changed since the last run, there is nothing to repair.
"""

from contextlib import suppress
from dataclasses import replace
from decimal import Decimal
from functools import cached_property

from ..base.common import Failure, Json, log
from ..payouts.entry import Entry, State, describe_account
from ..payouts.history import History, Progress, total_of
from ..payouts.notes import OWN_PAYOUT, Beginning, Question, Receipt, Report
from ..payouts.owed import Account, assess, find_exceptions, is_old, is_paid_again, paid_in_all
from ..payouts.own_node import NoFigures
from ..payouts.payer import Balance, LacksCoins, MustWait, Payer, send_owed
from ..payouts.payout import Period
from ..payouts.plan import choose_stretch, list_closed, skip_closed
from ..payouts.questions import NO_FIGURES, Unanswered, add_question, describe_question
from ..payouts.receipts import adopt_closed_payouts, make_receipt, read_checked_notes
from ..payouts.timer_files import TimerFiles
from ..payouts.timer_status import read_status
from ..treasury.payout_options import TimerOptions
from .announcer import Announcer
from .earnings import Earned, check_rewards_are_kept, count_earnings
from .reckoner import Delay, Payout, Reckoner, Span
from .reserve import check_balance, check_coins_for_fees
from .unshared import check_unshared_rewards, note_reward_scripts

# An announcement names at most this many transactions.
ANNOUNCED_MAX = 8
# So many payouts may wait for a block. A mempool takes a chain of 25, and a child may have to raise their fees.
UNMINED_PAYOUTS_MAX = 12


class Timer:
    def __init__(self, options: TimerOptions, payer: Payer) -> None:
        self.options, self.plan, self.node, self.payer = options, options.plan, options.node, payer
        self.network_id = self.node.network_id
        self.files = TimerFiles(options.directory, self.network_id)
        self.notes = read_checked_notes(payer, self.network_id)
        self.sealed_round = self.node.sealed_round()
        self.reckoner = Reckoner(options, payer, self.notes, self.sealed_round)
        self.announcer = Announcer(options, self.notes, self.files)

        self.warnings: list[str] = []
        self.questions: list[Question] = []
        # The rounds for which the holders can expect their next payout.
        self.expected: Period | None = None
        # The payouts that this run has found or left not final, the oldest first.
        self.unfinished: list[Entry] = []

    @property
    def closed(self) -> list[Period]:
        return list_closed(self.plan, self.notes) + self.files.list_paid_by_hand()

    @property
    def next_round(self) -> int:
        return self.expected.first if self.expected else self.plan.first_round

    @cached_property
    def balance(self) -> Balance:
        """What the wallet has left. Ask only when this run sends no more."""
        return self.payer.read_balance(read_status(self.options.directory).get("listing"))

    @cached_property
    def earnings(self) -> list[Earned]:
        """Ask only when this run writes no more files."""
        if self.sealed_round is None or not self.plan.has_block_share:
            return []
        first_round = max(self.plan.first_round, self.announcer.announced.first_unpaid_round or 0)
        unreported = Period(self.network_id, first_round, self.sealed_round)
        try:
            return count_earnings(self.plan, self.payer, unreported, self.files.list_periods())
        except Failure as failure:
            # The sum is only shown, so this must not stop the payouts.
            log(f"what is owed cannot be counted: {failure}")
            return []

    def run(self) -> Json:
        """Takes the next step. Raises `Unanswered` if the present payouts wait for a person."""
        self.payer.require_ready()
        self.announcer.require_agreed_prices()
        self.announcer.require_no_other_payer()
        adopt_closed_payouts(self.payer, self.notes, self.files)
        note_reward_scripts(self.plan, self.payer, self.notes)
        self.reopen_lost_payouts()

        try:
            result = self.advance()
        finally:
            self.notes.questions, self.notes.sealed_round = self.questions, self.sealed_round
            self.notes.first_round = self.plan.first_round
            self.announcer.tell_holders(self.expected)
            self.payer.store.write_notes(self.notes)

        present = [it for it in self.questions if not self.is_old(it.period)]
        if present:
            raise Unanswered(describe_question(present[0]))

        self.warnings = self.check_reserve() + self.warnings
        self.warnings += check_unshared_rewards(self.plan, self.payer, self.notes, self.next_round)
        self.warnings += self.announcer.warnings
        self.warnings += [describe_question(it) for it in self.questions[:1]] + self.notes.warnings
        return result

    def check_reserve(self) -> list[str]:
        paid = self.closed + [entry.period for entry in self.unfinished]
        warnings = check_balance(self.options, self.payer, self.balance.coins, self.network_id, self.next_round)
        return warnings + check_rewards_are_kept(self.plan, self.earnings, paid, self.balance.coins)

    def advance(self) -> Json:
        start = skip_closed(0, self.closed)
        first_open = Period(self.network_id, start, start)
        # Most runs send nothing, and a list of the wallet's coins would take most of their time.
        history = self.payer.read_history(first_open)
        has_coins = False
        self.note_beginning(history)
        self.close_payouts_in_skipped_rounds()

        while True:
            stretch = choose_stretch(start, self.plan, history, self.notes, self.closed)
            try:
                span = self.reckoner.find_span(stretch, history)
            except NoFigures:
                self.expect_payout(stretch.period, self.plan.end_of_period_with(stretch.period.first))
                self.go_on_without_figures(stretch.period, history)
                start = stretch.period.last + 1
                continue

            self.expect_payout(span.period, span.due_round)
            if span.rounds_with_blocks is None:
                self.explain_delay(stretch.period, span)
                return self.unfinished[-1].to_json() if self.unfinished else {"next_round": span.period.first}

            payout = self.reckoner.by_plan(span.period, history, span.rounds_with_blocks)
            if payout.account.owed and not payout.account.doubts and not has_coins:
                # The coins must be read before the history, so the period is decided anew.
                history = self.payer.observe(first_open)
                has_coins = True
                continue

            entry = self.take_step(payout, history)
            log(f"{entry.period}: {entry.state}" + (f"; {entry.note}" if entry.note else ""))
            if not entry.is_final and entry.state != State.UNKNOWN:
                self.unfinished.append(entry)
                if payout.account.owed:
                    history = self.payer.observe(first_open)
                if not self.may_go_on(payout.account, history):
                    return entry.to_json()
            start = entry.period.last + 1

    def may_go_on(self, account: Account, history: History) -> bool:
        """Whether later periods may be paid before this one is final. It must be sent whole, and by ourselves."""
        unmined = [entry for entry in self.unfinished if entry.state == State.SENT]
        if self.unfinished[-1].note or len(unmined) >= UNMINED_PAYOUTS_MAX:
            return False
        present = assess(account.bill, history, self.notes)
        return not present.owed and not present.waiting

    def is_old(self, period: Period) -> bool:
        return is_old(period, self.notes) and not any(it.period.overlaps(period) for it in self.notes.undone)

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

    def reopen_lost_payouts(self) -> None:
        """A person may have called rounds paid because of a payout of ours, which was lost before it got a receipt."""
        for period in self.files.list_unannounced():
            with suppress(NoFigures):
                if self.may_be_paid_only_by_us(period) and self.lacks_payments(period):
                    # Each loss has a name of its own, so that no earlier answer covers it. It was never reported.
                    name = f"unknown {len(self.notes.taken_back)}"
                    self.notes.reopen(Receipt(period, None, height=0, block_hash=name, mined_at=0, is_withdrawn=True))

    def may_be_paid_only_by_us(self, period: Period) -> bool:
        """Whether a person has called these rounds paid without being asked, and we have signed a payout for them."""
        notes = self.notes
        if period.first < self.plan.first_round or not period.without_all(notes.settled):
            return False
        if not any(word.overlaps(period) for word in notes.paid_by_hand) or notes.is_answered(OWN_PAYOUT, period):
            return False
        return any(mark.period == period for _, mark in self.payer.store.each_mark())

    def lacks_payments(self, period: Period) -> bool:
        # The final payments are cheap to read, and mostly enough.
        if not self.reckoner.by_plan(period, self.payer.read_final(period)).account.owed:
            return False
        return bool(self.reckoner.by_plan(period, self.payer.read_history(period)).account.owed)

    def close_payouts_in_skipped_rounds(self) -> None:
        """A person may have the timer skip rounds whose payout still waits for blocks. It is reported all the same."""
        closed = self.closed
        for period in self.files.list_unannounced():
            is_skipped = period.without_all(self.notes.settled) and not period.without_all(closed)
            if is_skipped and (amount := self.files.read_amount(period)):
                with suppress(NoFigures):
                    self.close_if_final(period, amount)

    def close_if_final(self, period: Period, amount: Decimal) -> None:
        final = self.payer.read_final(period)
        if any(it.is_ours for it in final.transfers):
            payout = self.reckoner.with_amount(period, final, amount)
            if payout.account.is_settled:
                self.close(payout, final)

    def expect_payout(self, period: Period, due_round: int) -> None:
        """The holders wait for the first period that is open, except for old ones."""
        if not self.unfinished and all(self.is_old(it.period) for it in self.questions):
            self.expected = replace(period, last=due_round)

    def explain_delay(self, planned: Period, span: Span) -> None:
        if span.delay:
            log(f"{planned}: {span.delay}")
        # The next payout moves on with each such period, so it never becomes overdue.
        if span.delay == Delay.NO_INCOME:
            advice = "see whether the coin's blocks still pay to this wallet"
            self.warnings.append(f"the wallet has got no block rewards since round {planned.first}; {advice}")

    def go_on_without_figures(self, period: Period, history: History) -> None:
        """What is owed cannot be computed. Our payout counts as whole if a later one followed, or if it was closed."""
        marked = [it for it in history.transfers if it.is_ours and it.period == period]
        ours = [it for it in marked if it.is_accepted]
        is_whole = is_old(period, self.notes) or (self.notes.find_undone(period) and ours == marked)
        if is_whole and ours and all(it.progress == Progress.FINAL for it in ours):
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

        # Whatever is sent now would wait behind what is late.
        if self.payer.raise_fees(account, only_late=True):
            return replace(describe_account(account), note="its fee is raised")
        return self.send(account, history)

    def send(self, account: Account, history: History) -> Entry:
        try:
            sent, _ = send_owed(self.payer, account, self.notes)
        except MustWait as wait:
            return replace(describe_account(account), note=wait.reason)
        except LacksCoins as failure:
            raise self.explain_whole_debt(failure, account, history) from None

        if sent.txids:
            return Entry(account.period, State.SENT, [it.txid for it in account.ours] + sent.txids)
        return describe_account(account)

    def explain_whole_debt(self, failure: LacksCoins, account: Account, history: History) -> Failure:
        """Whoever adds only what one period needs would be alerted again for the next."""
        with suppress(Failure):
            spans = self.reckoner.list_spans(history, [*self.closed, replace(account.period, first=0)])[:-1]
            later = [self.reckoner.by_plan(it.period, history, it.rounds_with_blocks).account for it in spans]
            if later := [it for it in later if it.owed]:
                debt = sum((total_of(it.round_up(it.owed)) for it in [account, *later]), Decimal(0))
                rounds = replace(account.period, last=later[-1].period.last)
                return LacksCoins(f"{debt:f} coins are owed for {rounds}. For the first payout alone: {failure}")
        return failure

    def ask(self, period: Period, reason: str, evidence: list[str]) -> None:
        self.questions = add_question(self.questions, Question(period, reason, evidence))

    def close(self, payout: Payout, history: History) -> None:
        account = payout.account
        paid = self.find_paid_amount(payout, history) if payout.shares and account.payments else payout
        amount = paid.shares.amount if paid.shares else None
        if receipt := make_receipt(self.payer, account.period, amount, account.payments):
            self.notes.keep_receipt(receipt)
            self.prepare_report(paid, receipt)

        if not is_old(account.period, self.notes):
            self.notes.warnings = list_left_out(payout) + check_coins_for_fees(self.plan, self.payer, account)
            if is_paid_again(account):
                self.notes.warnings.insert(0, f"{account.period} were paid twice; see whether another server pays too")
        self.notes.note_settled(account.period)
        self.payer.store.write_notes(self.notes)

    def find_paid_amount(self, payout: Payout, history: History) -> Payout:
        """The payout that fits the payments best. They may have been made by hand, or by an earlier plan."""
        period, best = payout.account.period, payout
        for amount in self.files.read_amount(period), paid_in_all(payout.account):
            if amount and find_exceptions(best.account):
                other = self.reckoner.with_amount(period, history, amount)
                best = min(best, other, key=lambda it: len(find_exceptions(it.account)))
        return best

    def prepare_report(self, payout: Payout, receipt: Receipt) -> None:
        """After a reorganisation a payout has other transactions or another time, so it is reported again."""
        account = payout.account
        is_undone = self.notes.find_undone(account.period)
        if not payout.shares or (self.files.is_announced(account.period) and not is_undone):
            return
        self.files.write(account.period, payout.shares)

        begun_at = self.notes.beginning.height if self.notes.beginning else 0
        if self.is_old(account.period) and receipt.height <= begun_at and not self.is_report_missing(account):
            return

        transactions = [it.txid for it in account.payments[:ANNOUNCED_MAX]]
        exceptions = find_exceptions(account) + payout.unpayable
        report = Report(account.period, transactions, f"{account.bill.least:f}", exceptions, receipt.mined_at)
        self.notes.unannounced.append(report)

    def is_report_missing(self, account: Account) -> bool:
        """An earlier server has reported its payouts, unless it was lost or replaced before a report was sealed.

        A node that knows of no plan and no report cannot tell. A report that fits all payments then does no harm.
        """
        first_unpaid = self.announcer.announced.first_unpaid_round
        return not find_exceptions(account) if first_unpaid is None else account.period.last >= first_unpaid


def list_left_out(payout: Payout) -> list[str]:
    period, sold = payout.account.period, payout.shares.sold if payout.shares else []
    warnings = []
    if payout.unpayable:
        warnings.append(f"{period} leave out {', '.join(payout.unpayable[:3])}, which cannot be paid")
    if sold:
        warnings.append(f"{period} leave out {', '.join(sold[:3])} from when their collateral was spent")
    return warnings
