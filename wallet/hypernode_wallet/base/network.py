"""What this program needs to know of a network, from its file or its join line."""

import hashlib
import os
import time
import tomllib
from dataclasses import dataclass
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

from .common import Failure, Json, read_text
from .join_line import LINE_PREFIX, read_join_line

# `hypernode network check` measures the time between blocks over this many.
SAMPLE_BLOCKS = 100
# The end of the year 9999. A reader can announce any round, also one that has no date.
DATE_SECONDS_MAX = 253_402_300_799
UNITS = {"bitcoin": "BTC", "litecoin": "LTC", "dogecoin": "DOGE", "dash": "DASH"}


@dataclass(frozen=True)
class Network:
    name: str
    prefix: int
    collateral: int
    # The ledger begins here, so that it has each block that a round can refer to.
    start_height: int
    # Whether the file has the table `[rules]`. Only then can a registration name a reward address.
    has_rules: bool = False
    # The value of `hypernode network new --coin`, if it was given.
    coin: str = ""
    # When round 0 begins, in Unix seconds, and how long a round takes. Both are 0 if they are not known.
    origin: int = 0
    round_seconds: int = 0

    @staticmethod
    def read(source: str) -> "Network":
        """Takes a text with a join line, or the path of such a text or of a network file."""
        if os.path.exists(path := os.path.expanduser(source)):
            text = read_text(Path(path))
        elif LINE_PREFIX in source.lower():
            text = source
        else:
            raise Failure(f"--network: {source[:80]!r} is neither a file nor a join line, which begins with hnet1")
        try:
            return Network.from_keys(tomllib.loads(text))
        except (AttributeError, KeyError, RecursionError, TypeError, ValueError) as error:
            if LINE_PREFIX in text.lower():
                return Network.from_keys(read_join_line(text))
            cause = f"it lacks {error}" if isinstance(error, KeyError) else error
            problem = f"{source} has no join line, and is no network file of a coin ({cause})"
            raise Failure(f"{problem}; see `hypernode network check`") from None

    @staticmethod
    def from_keys(file: Json) -> "Network":
        rules, prefix = file["ledger"], int(file.get("constants", {}).get("prefix", 0x7F))
        first_height, depth, step = (int(str(rules[key])) for key in ("first_height", "depth", "step"))
        start = first_height - depth - step - SAMPLE_BLOCKS
        collateral = int(str(rules.get("collateral", 10_000)))
        if collateral < 1 or prefix not in range(256):
            raise ValueError("its collateral or prefix is out of bounds")
        coin = file.get("coin", "").strip().lower()
        if not file["name"].isprintable() or not coin.isprintable():
            raise ValueError("its name or coin has characters that cannot be shown")
        return Network(file["name"], prefix, collateral, max(1, start), "rules" in file, coin, *read_clock(file))

    def start_of(self, round_number: int) -> int:
        """When a round begins, in Unix seconds. No payout for it can be older."""
        return self.origin + round_number * self.round_seconds

    def first_round_on(self, day: date) -> int:
        """The first round that begins on this day in UTC, or later."""
        if not self.round_seconds:
            raise Failure(f"the times of the rounds are not known; give a round in place of {day}")
        midnight = int(datetime(day.year, day.month, day.day, tzinfo=UTC).timestamp())
        if midnight <= self.origin:
            raise Failure(f"{day} is not after the network's launch; check the year")
        return -((self.origin - midnight) // self.round_seconds)

    def show_round(self, round_number: int) -> str:
        """A round with its start, so that a wrong number stands out."""
        if not self.round_seconds or self.start_of(round_number) > DATE_SECONDS_MAX:
            return f"round {round_number}"
        start = time.strftime("%Y-%m-%d %H:%M", time.gmtime(self.start_of(round_number)))
        return f"round {round_number} ({start} UTC)"

    def show(self, coins: Decimal | int) -> str:
        """An amount with its unit, since wallets may count in thousandths."""
        return f"{Decimal(coins).normalize():f} {UNITS.get(self.coin, 'coins')}"

    @property
    def tag(self) -> bytes:
        """It follows the name and not the id, so that registrations stay valid when a launch is postponed."""
        return hashlib.sha256(f"hypernode {self.name}".encode()).digest()[:4]

    def describe(self) -> str:
        """All that decides the rows of a ledger. Ledger files store this text, so it must not change."""
        rules = f"prefix={self.prefix}, collateral={self.collateral}, start_height={self.start_height}"
        return f"Network(name={self.name!r}, {rules})" + (" with [rules]" if self.has_rules else "")


def read_clock(file: Json) -> tuple[int, int]:
    """The origin and the length of a round. They only save work, so a form that we do not know is no error."""
    try:
        text = str(file["origin"])
        origin = int(text) if text.isdigit() else int(datetime.fromisoformat(text).timestamp())
        return origin, int(file["slot_seconds"]) * (int(file["slots"]) + int(file["seal_slots"]))
    except (KeyError, TypeError, ValueError):
        return 0, 0
