"""Tells the holders what the timer has paid and plans, and sees that no other server pays beside it.

No guard against paying twice rests on announcements, so one that fails is a warning, and stops no payout.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from ..base.common import Failure
from ..payouts.announced import describe_plan
from ..payouts.notes import Notes
from ..payouts.own_node import Refusal
from ..payouts.payout import Period
from ..payouts.plan_text import describe_differences
from ..payouts.timer_files import TimerFiles
from ..treasury.payout_options import TimerOptions


class Announcer:
    def __init__(self, options: TimerOptions, notes: Notes, files: TimerFiles) -> None:
        self.options, self.node, self.notes, self.files = options, options.node, notes, files
        self.announced = self.node.read_announced()
        self.warnings: list[str] = []

    def require_agreed_prices(self) -> None:
        """A new server may have got options from before a change of the plan. `timer` has asked a person already."""
        is_set_up = self.notes.beginning or self.notes.first_round is not None
        if is_set_up or self.options.accepts_changes:
            return

        self.node.require_all_records()
        announced, plan = self.node.read_announced(), self.options.plan
        first_open_round = max(plan.first_round, announced.first_unpaid_round or 0)
        if differences := describe_differences(announced.plan, plan, first_open_round, self.options.payer.network):
            raise Failure(
                f"the options of this new server differ from the announced plan: {differences[0]}. Set the timer up "
                "with `sudo hypernode-wallet timer`, or give `autopay` the announced prices or --accept-changes"
            )

    def require_no_other_payer(self) -> None:
        """Fails if another reader has announced a plan since ours. A first run takes over from any that it finds."""
        announced, notes = self.announced, self.notes
        if announced.is_own or announced.record in (None, notes.replaced_plan):
            return

        if announced.plan and notes.beginning and not self.options.may_take_over:
            raise Failure(
                f"the reader {announced.reader} has announced a newer plan, and two servers must never pay. If that "
                "one pays now, run `sudo hypernode-wallet timer-off` here. If not, set this timer up with --take-over"
            )
        notes.replaced_plan, notes.announced_plan = announced.record, []

    def tell_holders(self, expected: Period | None) -> None:
        """`expected` has the rounds of the next payout, if this run has found them."""
        with self.warning_on_failure():
            self.withdraw_undone()
            self.send_reports()
            if self.announced.reports_to_repeat:
                self.node.repeat_reports()

        with self.warning_on_failure():
            ticker = self.options.ticker or self.notes.ticker
            words = expected and describe_plan(self.options.plan, expected.first, expected.last, ticker)
            if words and words != self.notes.announced_plan:
                self.node.announce_plan(words)
                self.notes.announced_plan = words

    def withdraw_undone(self) -> None:
        """A report stands while its payout can still be mined. The timer asks once it cannot."""
        for number, receipt in enumerate(self.notes.undone):
            is_lost = any(it.period.overlaps(receipt.period) for it in self.notes.questions)
            published = self.files.path_of(receipt.period, ".json")
            if is_lost and not receipt.is_withdrawn and published.exists():
                self.node.withdraw(published)
                self.notes.undone[number] = replace(receipt, is_withdrawn=True)

    def send_reports(self) -> None:
        for report in list(self.notes.unannounced):
            published = self.files.path_of(report.period, ".json")
            try:
                if published.exists():
                    self.node.announce(published, report)
                    self.files.note_announced(report.period)
            except Refusal as refusal:
                # Only a person can take the other report back, and later reports need not wait for that.
                if refusal.code != "overlaps":
                    raise
                self.warnings.append(f"the holders have not been told of {report.period} yet: {refusal}")
                continue
            self.notes.unannounced.remove(report)

    @contextmanager
    def warning_on_failure(self) -> Iterator[None]:
        try:
            yield
        except Failure as failure:
            warning = f"the holders have not been told of them yet: {failure}"
            self.warnings += [warning] if warning not in self.warnings else []
