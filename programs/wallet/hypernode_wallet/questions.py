"""What the timer asks a person when the coin's chain cannot tell whether rounds are paid, and the command `answer`."""

import argparse
import os
import re
from dataclasses import replace
from pathlib import Path

from .common import Failure, Json, log
from .notes import Answer, Notes, Question
from .payout import Period
from .payout_store import open_store, timer_store_path

NO_FIGURES = "this node has pruned or skipped them, and so lacks their figures"
COMMAND = "sudo hypernode-wallet answer"


class Unanswered(Failure):
    """The payouts wait for a person."""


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

    paid = f"Name all rounds that are paid, also later ones, with `{COMMAND} --paid FROM-TO`"
    not_paid = f"If no other round from {period.first} on is, run `{COMMAND} --not-paid-from {period.first}`"
    return f"{period} may be paid: {question.reason}. {paid}. {not_paid}"


def note_paid(notes: Notes, paid: Period) -> None:
    # A slip must not give up the pay of rounds that are yet to come.
    if notes.sealed_round is None or paid.last > notes.sealed_round:
        raise Failure(f"round {paid.last} was not over when the timer last ran, so it cannot be paid; check the rounds")
    notes.paid_by_hand.append(paid)

    questions, notes.questions = notes.questions, []
    for question in questions:
        period = question.period
        if period.first < paid.first:
            notes.questions.append(replace(question, period=replace(period, last=min(period.last, paid.first - 1))))
        if period.last > paid.last:
            notes.questions.append(replace(question, period=replace(period, first=max(period.first, paid.last + 1))))

    # What has raised the last doubt is explained now, and must not raise it again for the next period.
    if questions and paid.first <= questions[-1].period.last <= paid.last:
        notes.answers.append(Answer(paid.last + 1, questions[-1].evidence))


def note_not_paid(notes: Notes, first: int) -> None:
    question = next((it for it in notes.questions if it.period.first <= first <= it.period.last), None)
    if not question:
        asked = " and ".join(str(it.period) for it in notes.questions) or "nothing"
        raise Failure(f"the timer has not asked about round {first}, but about {asked}")
    if not question.evidence:
        raise Failure(describe_question(question))

    later = [it.period.first - 1 for it in notes.questions if it.period.first > first]
    notes.answers.append(Answer(first, question.evidence, min(later, default=None)))

    left = [replace(question, period=replace(question.period, last=first - 1))] if question.period.first < first else []
    at = notes.questions.index(question)
    notes.questions[at : at + 1] = left


def answer(options: argparse.Namespace) -> Json:
    """Tell the timer whether rounds are paid, where the coin's chain cannot. Without an option, show its questions."""
    path: Path = options.store or timer_store_path()
    is_answering = options.paid is not None or options.not_paid_from is not None
    if is_answering and os.path.exists(path) and not os.access(path, os.W_OK):
        raise Failure(f"you may not write {path}; add sudo")

    with open_store(path, create=is_answering and os.path.exists(path)) as store:
        timers = [it for it in store.read_all_notes() if it.beginning]
        if not timers:
            raise Failure(f"the timer has not run with {path}; if it has another store, name that with --store")

        # The server may have paid for a rehearsal first.
        notes = timers[-1]
        if options.paid is not None:
            note_paid(notes, Period(notes.network_id, *options.paid))
        elif options.not_paid_from is not None:
            note_not_paid(notes, options.not_paid_from)
        store.write_notes(notes)

    if is_answering:
        log("It is noted. The timer goes on with its next run, within ten minutes.")
    for text in [f"Open: {describe_question(it)}" for it in notes.questions] or ["The timer has no open question."]:
        log(text)
    return {"questions": [f"{it.period.first}-{it.period.last}" for it in notes.questions]}


def parse_rounds(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d{1,10})(?:-(\d{1,10}))?", text.strip(), re.ASCII)
    if not found or int(found[1]) > int(found[2] or found[1]):
        raise argparse.ArgumentTypeError("expected the first and the last round, such as 0-167")
    return int(found[1]), int(found[2] or found[1])


def add_answer_options(command: argparse.ArgumentParser) -> None:
    add = command.add_mutually_exclusive_group().add_argument
    add("--paid", type=parse_rounds, metavar="FROM-TO", help="these rounds are paid, or are not to be paid")
    add("--not-paid-from", type=int, metavar="ROUND", help="what the timer names has paid no round from this one on")
    command.add_argument("--store", type=Path, help="the timer's store, if it is not the package's")
