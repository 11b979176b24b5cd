"""What really happened in a village. Everything that the boards say is held against this."""

import math
import time
from dataclasses import dataclass, field

# The causes, as `hypernode outages` names them.
OFF, CUT_OFF, STOPPED = "off", "cut_off", "stopped"


@dataclass
class Outage:
    """Times are Unix seconds, and infinite until they have come."""

    member: str
    cause: str
    # Whether the others reach each other only through this member.
    splits: bool
    # Whether it lasts so long that the owner must be told.
    alarms: bool
    began: float = field(default_factory=time.time)
    ended: float = math.inf
    # When all boards had noticed the end. The village limits how long that may take.
    settled: float = math.inf

    def __str__(self):
        return f"{self.member} {self.cause} at {time.strftime('%H:%M:%S', time.gmtime(self.began))}"

    def isolates(self, name):
        """Whether this board reaches too few others meanwhile to know how they are."""
        return self.splits or name == self.member


@dataclass
class Truth:
    # The boards that take part, each with the time since when it does.
    members: dict = field(default_factory=dict)
    # Members that run the released program. The others must tell the truth about them; they need not.
    old: set = field(default_factory=set)
    # All who have asked to join.
    applicants: set = field(default_factory=set)
    asked_for_test: set = field(default_factory=set)
    # They never overlap.
    outages: list = field(default_factory=list)

    def present_outage(self):
        return next((it for it in self.outages if it.ended == math.inf), None)

    def trouble_at(self, moment):
        """The outage that explains why things are not well at this time."""
        return next((it for it in self.outages if it.began <= moment <= it.settled), None)

    def may_miss_slot(self, viewer, juror, starts_at, slot_seconds):
        """Whether a board has a reason to show this slot as missed."""
        # One outage may begin in the slot in which the one before it has settled.
        near = [it for it in self.outages if it.began - slot_seconds <= starts_at <= it.settled]
        return any(it.member == juror or it.isolates(viewer) for it in near)
