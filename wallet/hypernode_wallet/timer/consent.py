"""Gets a person's yes before `timer` changes anything.

The announced plan and the present timer remember what was agreed, so that nobody else must. What differs from them
needs a yes of its own, which no other option gives.
"""

import sys
from dataclasses import dataclass

from ..base.common import Failure, ask, log
from ..payouts.announced import list_price_words
from ..payouts.plan_text import describe_differences
from ..treasury.payout_options import TimerOptions
from .options_file import OPTIONS_FILE, list_payer_values
from .trial import Trial


@dataclass(frozen=True)
class Precedent:
    """What was there before the command."""

    # The options of the timer that is set up here.
    timer: TimerOptions | None = None
    # Why they cannot be read, although their file exists.
    damage: str | None = None
    # Whether the person has typed no price, and the announced one stands in.
    gives_announced_price: bool = False


def list_differences(precedent: Precedent, trial: Trial) -> list[str]:
    """An option that is only added is no difference, since the person has just typed it."""
    lines = describe_differences(trial.announced.plan, trial.plan, trial.first_owed_round, trial.network)
    if precedent.damage:
        lines.append(f"the options in {OPTIONS_FILE} are replaced, and cannot be compared: {precedent.damage}")
    if not precedent.timer:
        return lines

    lines += describe_differences(precedent.timer.plan, trial.plan, trial.first_owed_round, trial.network)
    new_values = list_payer_values(trial.options.payer)
    for flag, value in list_payer_values(precedent.timer.payer).items():
        if flag not in new_values:
            lines.append(f"the timer has {flag} {value}, which is dropped")
        elif new_values[flag] != value:
            lines.append(f"the timer has {flag} {value}, which becomes {new_values[flag]}")
    return list(dict.fromkeys(lines))


def get_consent(precedent: Precedent, trial: Trial, differences: list[str], *, has_first_round: bool) -> None:
    """`has_first_round` says whether the person has typed it."""
    is_change = bool(differences) and not trial.options.accepts_changes
    first_round = trial.plan.first_round
    if not (sys.stdin and sys.stdin.isatty()):
        refuse_without_terminal(precedent, trial, differences if is_change else [], has_first_round=has_first_round)
        return

    if is_change and not ask("Change what differs?"):
        raise Failure("nothing is changed; without --amount, --per-round and --block-share, the plan stays as it is")

    is_new_server = precedent.timer is None and trial.announced.plan is not None
    must_ask = is_new_server or trial.is_unusually_large or not has_first_round
    if must_ask and not ask(f"Pay by this plan from round {first_round} on?"):
        raise Failure("nothing is changed; type your own prices, or the first round that is not paid as --first-round")


def refuse_without_terminal(
    precedent: Precedent, trial: Trial, differences: list[str], *, has_first_round: bool
) -> None:
    first_round = f"--first-round {trial.plan.first_round}"
    if precedent.gives_announced_price:
        words = " ".join(list_price_words(trial.plan))
        problem = "the announced plan is one reader's word, so it is taken only at a terminal"
        raise Failure(f"nothing is changed: {problem}. If it is yours, add {words} {first_round}")
    if differences:
        raise Failure(f"nothing is changed: {differences[0]}. If all that differs is meant, add --accept-changes")
    if not has_first_round:
        raise Failure(f"nothing is changed yet; to confirm this plan, run the command again with {first_round}")


def show_differences(differences: list[str]) -> None:
    for line in differences:
        log(f"differs      {line}")
