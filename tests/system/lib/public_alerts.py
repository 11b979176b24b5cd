"""Judges the messages on the phones of the public stage. A text that is not known here counts as false.

The stage's truth gives each owner a list of troubles, each with its beginning and its end. For a trouble, the owner may
get one alarm and then one all-clear. Nobody may get anything else.
"""

import math
import re
import time
from dataclasses import dataclass

from .waiting import wait

# For each trouble, what its alarm and its all-clear say. WHO stands for the member that it is about.
TEXTS = {
    "off": (r"^Your board WHO has not answered", r"^Your board WHO is back"),
    "followed": (r"^WHO's board has not answered", r"^WHO's board is back"),
    "stalled": (r"^No round (was|can be) sealed", r"^Rounds are sealed again"),
} | {
    kind: (f"^{text}", f"^This is over: {text}")
    for kind, text in {
        "refused": r"The registration in block \d+ was refused",
        "ended": r"The registration ended in block \d+",
        "thin": r"\d+ of \d+ voters were heard lately",
        "stuck": r"The list of members is stuck",
        "forked": r"The readers or the voters name other members than this node's ledger",
    }.items()
}
# A power cut for which no watcher has raised an alarm gets this one message in place of both.
REPORT = r"^The power was off from [^.]+\. Your board \S+ is back"
# This may follow once when a registration has ended.
RELEASED = "The network no longer needs your board"
MISSED_SLOTS = "Your board has missed"


def without_name(message):
    """A founder's alerts begin with the name of its server."""
    return message.text.removeprefix(f"{message.owner}: ")


@dataclass
class Trouble:
    kind: str
    owner: object
    about: object
    began: float
    ended: float = math.inf


class Alerts:
    def __init__(self, stage):
        self.stage, self.troubles = stage, []
        # Pairs of a board and a member that its owner has chosen to hear of.
        self.following = set()

    def note_change(self):
        """The stage calls this whenever the truth has changed."""
        present = set(self._present_troubles())
        known = {(it.kind, it.owner, it.about): it for it in self.troubles if it.ended == math.inf}
        self.troubles += [Trouble(*it, time.time()) for it in present - set(known)]
        for key in set(known) - present:
            known[key].ended = time.time()

    def expect(self, kind, *owners, seconds=180):
        """Waits for the alarm of each owner's newest trouble of this kind, or for its all-clear if it has ended."""
        for owner in owners:
            *_, trouble = (it for it in self.troubles if (it.kind, it.owner) == (kind, owner))
            is_over = trouble.ended < math.inf
            since, what = (trouble.ended, "all-clear") if is_over else (trouble.began, "alarm")

            def find(trouble=trouble, is_over=is_over):
                return next((it for it in self.stage.network.ntfy.messages if self._fits(it, trouble, is_over)), None)

            with self.stage.checking(f"the phone of {owner}"):
                message = wait(f'the {what} "{kind}"', since + seconds - time.time(), find)
                self.stage.figure(f'{owner} gets the {what} "{kind}" after {message.at - since:.0f} s')

    def faults(self):
        """Each message that is false, about a stranger, or a repetition."""
        found, unsent = [], [(it, False) for it in self.troubles]
        unreleased = [it.owner for it in self.troubles if it.kind == "ended"]
        for message in self.stage.network.ntfy.messages:
            owner = self.stage.network.boards[message.owner]
            text = without_name(message)
            if owner.program != self.stage.network.program and message.sender_ip == owner.router.ip:
                continue
            if fitting := [it for it in unsent if self._fits(message, *it)]:
                trouble, is_all_clear = fitting[0]
                unsent.remove(fitting[0])
                unsent += [] if is_all_clear else [(trouble, True)]
            elif re.search(REPORT, text) and (untold := self._untold_power_cuts(unsent, owner, message)):
                unsent.remove(untold[-1])
            elif text.startswith(RELEASED) and owner in unreleased:
                unreleased.remove(owner)
            elif not (text.startswith(MISSED_SLOTS) and self._has_missed_slots(owner)):
                found.append(f'false or repeated message to {owner}: "{message.text}"')
        return found

    def _untold_power_cuts(self, unsent, owner, message):
        ended = [it for it in self.troubles if (it.kind, it.owner) == ("off", owner) and it.ended <= message.at]
        return [(it, False) for it in ended if (it, False) in unsent]

    def _present_troubles(self):
        stage = self.stage
        for board, facts in stage.facts.items():
            # A holder can do nothing about these, and loses nothing unless a registration waits.
            is_reader = board in stage.servers
            kinds = {
                "off": facts.was_seen and not facts.runs,
                facts.stage: not facts.is_member,
                "stuck": stage.is_list_stuck() and (is_reader or not facts.is_member),
                "forked": facts.is_forked,
                "thin": stage.spare_weight() <= 1 and is_reader,
                "stalled": stage.spare_weight() < 0,
            }
            yield from ((kind, board, board) for kind, holds in kinds.items() if holds and kind in TEXTS)
        yield from (("followed", board, other) for board, other in self.following if not stage.facts[other].runs)

    def _fits(self, message, trouble, is_all_clear):
        # A node needs a few seals to learn that a trouble has ended.
        late = trouble.ended + self.stage.network.rounds(3)
        is_in_time = message.at >= trouble.ended if is_all_clear else trouble.began <= message.at <= late
        who = rf"({trouble.about}|{self.stage.facts[trouble.about].address[:8]}\S*)"
        pattern = TEXTS[trouble.kind][is_all_clear].replace("WHO", who)
        return message.owner == trouble.owner.name and is_in_time and re.search(pattern, without_name(message))

    def _has_missed_slots(self, board):
        """On a busy machine a node can miss a short slot without any help from the story."""
        figures = self.stage.honest_readers()[0].get("/v1/figures?left=1")
        own = [it for it in figures["members"] + figures["left"] if it["address"] == self.stage.facts[board].address]
        return any(it["blocks"] < it["slots"] for it in own)
