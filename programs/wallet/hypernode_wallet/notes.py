"""What the store remembers beside signed transactions: closed periods, and the questions and answers of a person.

All of it may be lost with the server. The chain then still shows what is paid, and the timer asks again.
"""

from dataclasses import dataclass, field

from .common import Json
from .payout import Period


@dataclass(frozen=True)
class Answer:
    """A person's word that the things in `evidence` have paid no round from `first_round` on."""

    first_round: int
    evidence: list[str]
    # Set if the timer has asked about later rounds in a question of their own.
    last_round: int | None = None

    def covers(self, evidence: str, period: Period) -> bool:
        is_within = self.first_round <= period.first and (self.last_round is None or period.last <= self.last_round)
        return is_within and evidence in self.evidence


@dataclass(frozen=True)
class Question:
    """Rounds that the timer leaves unpaid until a person has answered."""

    period: Period
    reason: str
    # What has raised the doubt. It is empty if the rounds cannot be paid whatever the answer is.
    evidence: list[str]


@dataclass(frozen=True)
class Beginning:
    """What the timer has found when it first ran with this store."""

    # Earlier rounds may have been settled in a way that only a lost store knew of.
    first_new_round: int
    height: int


@dataclass(frozen=True)
class Report:
    """What the holders are told of a final payout, beside its file."""

    period: Period
    transactions: list[str]
    at_least: str
    exceptions: list[str]


@dataclass
class Notes:
    """The notes about one network."""

    network_id: str
    # Rounds for which final payments have left nothing owed. Neighbours are joined.
    settled: list[Period] = field(default_factory=list)
    paid_by_hand: list[Period] = field(default_factory=list)
    # Periods that a person has first called paid by hand, and then not paid.
    taken_back: list[Period] = field(default_factory=list)
    answers: list[Answer] = field(default_factory=list)
    questions: list[Question] = field(default_factory=list)
    beginning: Beginning | None = None
    # The newest seal at the timer's last run. Nobody can have paid a later round.
    sealed_round: int | None = None
    unannounced: list[Report] = field(default_factory=list)
    # The words with which the plan was last announced.
    announced_plan: list[str] = field(default_factory=list)
    # What was wrong with the period that was settled last.
    warnings: list[str] = field(default_factory=list)

    @property
    def closed(self) -> list[Period]:
        return self.settled + self.paid_by_hand

    def note_settled(self, period: Period) -> None:
        neighbours = [it for it in self.settled if it.first <= period.last + 1 and period.first <= it.last + 1]
        joined = [period, *neighbours]
        first, last = min(it.first for it in joined), max(it.last for it in joined)
        self.settled = [*(it for it in self.settled if it not in neighbours), Period(period.network, first, last)]

    def take_back(self, period: Period) -> bool:
        """Opens those of these rounds again that a person has called paid. Returns whether there were any."""
        words = [it for it in self.paid_by_hand if it.overlaps(period)]
        self.paid_by_hand = [it for it in self.paid_by_hand if it not in words]
        self.paid_by_hand += [rest for it in words for rest in it.without(period)]
        self.taken_back += words
        return bool(words)

    def is_answered(self, evidence: str, period: Period) -> bool:
        return any(it.covers(evidence, period) for it in self.answers)

    def to_json(self) -> Json:
        def bounds(period: Period) -> list[int]:
            return [period.first, period.last]

        return {
            "settled": [bounds(it) for it in self.settled],
            "paid_by_hand": [bounds(it) for it in self.paid_by_hand],
            "taken_back": [bounds(it) for it in self.taken_back],
            "answers": [vars(it) for it in self.answers],
            "questions": [vars(it) | {"period": bounds(it.period)} for it in self.questions],
            "beginning": vars(self.beginning) if self.beginning else None,
            "sealed_round": self.sealed_round,
            "unannounced": [vars(it) | {"period": bounds(it.period)} for it in self.unannounced],
            "announced_plan": self.announced_plan,
            "warnings": self.warnings,
        }

    @staticmethod
    def from_json(network_id: str, stored: Json) -> "Notes":
        """Raises KeyError, TypeError or ValueError if `stored` is damaged."""

        def period(bounds: list[int]) -> Period:
            first, last = bounds
            return Period(network_id, int(first), int(last))

        def optional_round(number: int | None) -> int | None:
            return None if number is None else int(number)

        def answer(it: Json) -> Answer:
            return Answer(int(it["first_round"]), list(it["evidence"]), optional_round(it["last_round"]))

        def question(it: Json) -> Question:
            return Question(period(it["period"]), str(it["reason"]), list(it["evidence"]))

        def report(it: Json) -> Report:
            return Report(period(it["period"]), list(it["transactions"]), str(it["at_least"]), list(it["exceptions"]))

        begun = stored["beginning"]
        return Notes(
            network_id,
            settled=[period(it) for it in stored["settled"]],
            paid_by_hand=[period(it) for it in stored["paid_by_hand"]],
            taken_back=[period(it) for it in stored["taken_back"]],
            answers=[answer(it) for it in stored["answers"]],
            questions=[question(it) for it in stored["questions"]],
            beginning=Beginning(int(begun["first_new_round"]), int(begun["height"])) if begun else None,
            sealed_round=optional_round(stored["sealed_round"]),
            unannounced=[report(it) for it in stored["unannounced"]],
            announced_plan=list(stored["announced_plan"]),
            warnings=list(stored["warnings"]),
        )
