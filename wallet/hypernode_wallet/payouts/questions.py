"""What the timer asks a person when the coin's chain cannot tell whether rounds are paid, and the command `answer`."""

import os
from dataclasses import dataclass, replace
from pathlib import Path

from ..base.common import Failure, Json, log
from .notes import OWN_PAYOUT, Answer, Notes, Question
from .payout import Period
from .store import open_store, timer_store_path

NO_FIGURES = "this node has pruned or skipped them, and so lacks their figures"
COMMAND = "sudo hypernode-wallet answer"


class Unanswered(Failure):
    """The payouts wait for a person."""


@dataclass(frozen=True)
class Reply:
    """What a person has told `answer`: one of these, or nothing. A pair is the first and the last round."""

    paid: tuple[int, int] | None = None
    not_paid_from: int | None = None
    take_back: tuple[int, int] | None = None


def add_question(questions: list[Question], new: Question) -> list[Question]:
    """Neighbouring periods with the same doubt make one question."""
    last = questions[-1] if questions else None
    if not last or last.period.last + 1 != new.period.first or last.reason != new.reason:
        return [*questions, new]
    period = replace(last.period, last=new.period.last)
    return [*questions[:-1], replace(new, period=period, evidence=list(dict.fromkeys(last.evidence + new.evidence)))]


def describe_question(question: Question) -> str:
    period = question.period
    if not question.evidence:
        by_hand = "If they are owed, pay them by hand on a reader that has their figures"
        paid = f"`{COMMAND} --paid {period.first}-{period.last}`"
        return f"{period} are not paid, since {question.reason}. {by_hand}. Then run {paid}"

    paid = f"If any rounds were, also later ones, name them with `{COMMAND} --paid FROM-TO`"
    not_paid = f"If others are left, run `{COMMAND} --not-paid-from {period.first}`"
    return f"{period} may have been paid already, since {question.reason}. {paid}. {not_paid}"


def note_paid(notes: Notes, paid: Period) -> None:
    # A slip must not give up the pay of rounds that are yet to come.
    if notes.sealed_round is None or paid.last > notes.sealed_round:
        raise Failure(f"round {paid.last} was not over when the timer last ran, so it cannot be paid; check the rounds")
    notes.paid_by_hand.append(paid)

    questions = notes.questions
    notes.questions = [replace(it, period=rest) for it in questions for rest in it.period.without(paid)]
    asked = [it.period for it in questions if it.period.overlaps(paid)]
    notes.answers += [Answer(period.first, [OWN_PAYOUT], period.last) for period in asked]

    # What has raised the last doubt is explained now, and must not raise it again for the next period.
    if questions and paid.first <= questions[-1].period.last <= paid.last:
        notes.answers.append(Answer(paid.last + 1, questions[-1].evidence))


def note_not_paid(notes: Notes, first: int) -> None:
    """It is about the first question that reaches this round, since a person may just have named its start as paid."""
    question = next((it for it in notes.questions if first <= it.period.last), None)
    if not question:
        advice = "to take back an answer, use --take-back FROM-TO"
        raise Failure(f"the timer has no open question about round {first} or a later one; {advice}")
    if not question.evidence:
        raise Failure(describe_question(question))

    later = [it.period.first - 1 for it in notes.questions if it.period.first > question.period.last]
    notes.answers.append(Answer(first, question.evidence, min(later, default=None)))

    left = [replace(question, period=replace(question.period, last=first - 1))] if question.period.first < first else []
    at = notes.questions.index(question)
    notes.questions[at : at + 1] = left


def answer(reply: Reply, store_file: Path | None = None, *, as_json: bool = False) -> Json:
    """Tell the timer whether rounds are paid, where the coin's chain cannot. Without an option, show its questions."""
    path = store_file or timer_store_path()
    is_answering = reply != Reply()
    if is_answering and os.path.exists(path) and not os.access(path, os.W_OK):
        raise Failure(f"you may not write {path}; add sudo")

    with open_store(path, create=is_answering and os.path.exists(path)) as store:
        timers = [it for it in store.read_all_notes() if it.beginning]
        if not timers:
            raise Failure(f"the timer has not run with {path}; if it has another store, name that with --store")

        # The server may have paid for a rehearsal first.
        notes = timers[-1]
        effect = apply_answer(notes, reply)
        store.write_notes(notes)

    if effect and notes.first_round is None:
        log(f"The timer is off, and this counts once it is set up again. {effect}")
    elif effect:
        log(f"{effect} Its next run is within ten minutes.")
    for text in [f"Open: {describe_question(it)}" for it in notes.questions] or ["The timer has no open question."]:
        log(text)

    questions = [{"from": it.period.first, "to": it.period.last} for it in notes.questions]
    return {"questions": questions} if as_json else {}


def apply_answer(notes: Notes, reply: Reply) -> str | None:
    """Returns what the timer will do now."""
    if reply.paid:
        note_paid(notes, period := Period(notes.network_id, *reply.paid))
        return (
            f"The timer will not pay {period}. If that is wrong, undo it with --take-back {period.first}-{period.last}."
        )

    if reply.take_back:
        if not notes.take_back(period := Period(notes.network_id, *reply.take_back)):
            raise Failure(f"nobody has called any of {period} paid")
        if notes.first_round is not None and period.first < notes.first_round:
            advice = f"set it up with --first-round {period.first}"
            return f"The timer pays only from round {notes.first_round} on. To have all of {period} paid, {advice}."
        return f"The timer will look at {period} again, and pay what is owed or ask about it."

    if reply.not_paid_from is not None:
        note_not_paid(notes, reply.not_paid_from)
        return f"The timer will pay what is owed from round {reply.not_paid_from} on."
    return None
