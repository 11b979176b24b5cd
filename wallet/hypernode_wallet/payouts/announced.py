"""The plan as the holders are told it: the options that announce one, and what the node has read. There is no IO."""

from dataclasses import dataclass
from decimal import Decimal

from ..base.common import Json
from .plan import Basis, Change, Plan, Price

# The options that tell the holders that there is no plan any more.
NO_PLAN = ["--every", "0"]
# As in `--then 9000=350coins`.
COINS_UNIT = "coins"
KEYS_OF_PRICES = {"amount": Basis.PERIOD, "per_round": Basis.ROUND, "block_share": Basis.BLOCK_SHARE}


@dataclass(frozen=True)
class Announced:
    """What the readers' sealed records say."""

    # None if there is none, or if it has ended.
    plan: Plan | None = None
    # Who has written the newest record of a plan, and a name for that record.
    reader: str | None = None
    record: str | None = None
    is_own: bool = False
    # False once the keepers have replaced its writer.
    is_by_reader: bool = False
    first_unpaid_round: int | None = None
    # How many reports only a replaced reader has written.
    reports_to_repeat: int = 0
    # Why this node cannot pay, or cannot tell the holders.
    obstacle: str | None = None

    @staticmethod
    def of(answer: Json) -> "Announced":
        """Reads the answer of `hypernode rewards --plan`."""
        keys = "reader", "record", "is_own", "is_by_reader", "first_unpaid_round", "reports_to_repeat", "obstacle"
        return Announced(answer["plan"] and read_plan(answer["plan"]), *(answer[it] for it in keys))

    @property
    def is_foreign(self) -> bool:
        """Whether another server's plan runs."""
        return self.plan is not None and not self.is_own


def read_plan(announced: Json) -> Plan:
    changes = tuple(Change(it["from"], read_price(it)) for it in announced["then"])
    return Plan(announced["first_round"], announced["rounds"], read_price(announced), changes)


def read_price(step: Json) -> Price:
    prices = (Price(Decimal(step[key]), basis) for key, basis in KEYS_OF_PRICES.items() if step.get(key))
    return next(prices, Price(Decimal(0)))


def list_price_words(plan: Plan, *, has_units: bool = True) -> list[str]:
    """The options for a plan's prices. Beside a percentage, `timer` and `hypernode rewards` want coins to be named.

    The options of the service have no such units, since the `autopay` of release 0.8.0 must be able to read them.
    """
    words = [plan.price.basis.value, f"{plan.price.number:f}"]
    for change in plan.changes:
        is_unclear = plan.has_block_share and change.price.basis != Basis.BLOCK_SHARE
        unit = COINS_UNIT if has_units and is_unclear else ""
        words += ["--then", f"{change.first_round}={change.price}{unit}"]
    return words


def describe_plan(plan: Plan, next_start: int, next_end: int, ticker: str | None) -> list[str]:
    """The options of `hypernode rewards` that announce a plan, whose next payout is for these rounds."""
    words = ["--every", str(plan.rounds), "--from", str(plan.first_round), "--to", str(next_end)]
    return words + list_price_words(plan.as_from(next_start)) + (["--ticker", ticker] if ticker else [])
