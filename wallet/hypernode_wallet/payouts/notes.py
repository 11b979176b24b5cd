"""What the store remembers beside signed transactions: closed periods, and the questions and answers of a person.

All of it may be lost with the server. The chain then still shows what is paid, and the timer asks again.
"""

from dataclasses import dataclass, field
from decimal import Decimal

from ..base.common import Json
from .payout import Period

# So many of the newest payouts are watched for reorganisations.
RECEIPTS_MAX = 50
# As evidence in an answer: the person has called rounds paid while the timer asked about them, so not on its account.
OWN_PAYOUT = "our own payout"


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
    # The time of the block with its last payment, in Unix seconds.
    mined_at: int | None = None


@dataclass(frozen=True)
class Receipt:
    """Where a closed payout was mined. While the coin's chain has that block, it has all of the payments."""

    period: Period
    # The sum that was shared. None if that is not known.
    amount: Decimal | None
    # The block with its last payment.
    height: int
    block_hash: str
    # In Unix seconds.
    mined_at: int
    # Whether the holders were told that it is undone.
    is_withdrawn: bool = False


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
    # Those of the newest settled periods. None until the timer has looked for payouts that were closed without one.
    receipts: list[Receipt] | None = None
    # The payouts that were closed, and that a reorganisation has taken out of the chain.
    undone: list[Receipt] = field(default_factory=list)
    # Where the timer's plan begins. None if no timer runs with this store.
    first_round: int | None = None
    # The coin's short name, if the maintainer has given one.
    ticker: str | None = None
    # The record of another reader's plan that this timer has taken over from.
    replaced_plan: str | None = None
    # The scripts by which blocks have lately paid to the timer's wallet, also to an earlier one. The newest is last.
    reward_scripts: list[str] = field(default_factory=list)

    @property
    def closed(self) -> list[Period]:
        return self.settled + self.paid_by_hand

    def note_settled(self, period: Period) -> None:
        neighbours = [it for it in self.settled if it.first <= period.last + 1 and period.first <= it.last + 1]
        joined = [period, *neighbours]
        first, last = min(it.first for it in joined), max(it.last for it in joined)
        self.settled = [*(it for it in self.settled if it not in neighbours), Period(period.network, first, last)]
        self.undone = [it for it in self.undone if it.period.without_all(self.closed)]

    def keep_receipt(self, receipt: Receipt) -> None:
        self.receipts = [*(self.receipts or []), receipt][-RECEIPTS_MAX:]

    def reopen(self, receipt: Receipt) -> None:
        """Whoever has called these rounds paid may have meant this payout, and so is asked again."""
        period = receipt.period
        self.take_back(period)
        self.settled = [rest for it in self.settled for rest in it.without(period)]
        self.receipts = [it for it in self.receipts or [] if it != receipt]
        self.unannounced = [it for it in self.unannounced if it.period != period]
        self.undone = [*(it for it in self.undone if it.period != period), receipt]

    def find_undone(self, period: Period) -> Receipt | None:
        return next((it for it in self.undone if it.period == period), None)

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

        def receipt(it: Receipt) -> Json:
            return vars(it) | {"period": bounds(it.period), "amount": f"{it.amount:f}" if it.amount else None}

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
            "receipts": None if self.receipts is None else [receipt(it) for it in self.receipts],
            "undone": [receipt(it) for it in self.undone],
            "first_round": self.first_round,
            "ticker": self.ticker,
            "replaced_plan": self.replaced_plan,
            "reward_scripts": self.reward_scripts,
        }

    @staticmethod
    def from_json(network_id: str, stored: Json) -> "Notes":
        """Raises ArithmeticError, KeyError, TypeError or ValueError if `stored` is damaged."""

        def period(bounds: list[int]) -> Period:
            first, last = bounds
            return Period(network_id, int(first), int(last))

        def optional_number(number: int | None) -> int | None:
            return None if number is None else int(number)

        def answer(it: Json) -> Answer:
            return Answer(int(it["first_round"]), list(it["evidence"]), optional_number(it["last_round"]))

        def question(it: Json) -> Question:
            return Question(period(it["period"]), str(it["reason"]), list(it["evidence"]))

        def report(it: Json) -> Report:
            terms = list(it["transactions"]), str(it["at_least"]), list(it["exceptions"])
            return Report(period(it["period"]), *terms, optional_number(it.get("mined_at")))

        def receipt(it: Json) -> Receipt:
            amount = Decimal(it["amount"]) if it["amount"] else None
            block = int(it["height"]), str(it["block_hash"]), int(it["mined_at"])
            return Receipt(period(it["period"]), amount, *block, bool(it["is_withdrawn"]))

        # Notes of release 0.7.0 end with the warnings.
        begun, receipts = stored["beginning"], stored.get("receipts")
        return Notes(
            network_id,
            settled=[period(it) for it in stored["settled"]],
            paid_by_hand=[period(it) for it in stored["paid_by_hand"]],
            taken_back=[period(it) for it in stored["taken_back"]],
            answers=[answer(it) for it in stored["answers"]],
            questions=[question(it) for it in stored["questions"]],
            beginning=Beginning(int(begun["first_new_round"]), int(begun["height"])) if begun else None,
            sealed_round=optional_number(stored["sealed_round"]),
            unannounced=[report(it) for it in stored["unannounced"]],
            announced_plan=list(stored["announced_plan"]),
            warnings=list(stored["warnings"]),
            receipts=None if receipts is None else [receipt(it) for it in receipts],
            undone=[receipt(it) for it in stored.get("undone", [])],
            first_round=optional_number(stored.get("first_round")),
            ticker=stored.get("ticker"),
            replaced_plan=stored.get("replaced_plan"),
            reward_scripts=[str(script) for script in stored.get("reward_scripts", [])],
        )
