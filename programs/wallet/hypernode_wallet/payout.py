"""A payout file, its parts, and the mark by which a transaction says which part it pays."""

import csv
import hashlib
import re
import struct
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from .common import Failure, Json, read_text

PAYOUT_NAME = re.compile(r"payout-([0-9a-f]{8})-(\d+)-(\d+)", re.IGNORECASE)
# The prefix, and then the fields of `Mark` in their order. Older coins relay only 40 bytes.
MARK_LAYOUT = struct.Struct(">4s4sQQ8sHH")
MARK_PREFIX = b"HNPY"
# Nodes relay transactions of up to 100 kB. These outputs take at most 43 kB, which leaves room for the inputs.
# Marks on the chain refer to parts of this size, so it must never change.
OUTPUTS_PER_PART = 1000


@dataclass(frozen=True)
class Period:
    """The rounds that a payout covers, including the last."""

    # The first eight hex digits of the network's id.
    network: str
    first: int
    last: int

    def __str__(self) -> str:
        return f"rounds {self.first} to {self.last}"

    @staticmethod
    def parse(name: str) -> "Period | None":
        """Finds the period in a file's name, or in the comment that release 0.4.0 gave a transaction."""
        found = PAYOUT_NAME.search(name)
        if not found or not int(found[2]) <= int(found[3]) < 2**64:
            return None
        return Period(found[1].lower(), int(found[2]), int(found[3]))

    @property
    def file_name(self) -> str:
        return f"payout-{self.network}-{self.first}-{self.last}.csv"

    def precedes(self, other: "Period") -> bool:
        return self.network == other.network and self.last < other.first

    def overlaps(self, other: "Period") -> bool:
        return self.network == other.network and self.first <= other.last and other.first <= self.last


@dataclass(frozen=True)
class Mark:
    """What a transaction says in its OP_RETURN output about the payout that it belongs to."""

    period: Period
    # A hash of the file's amounts. It is empty for a payout of release 0.4.0, which has only a comment.
    digest: bytes = b""
    part: int = 0
    part_count: int = 1

    def encode(self) -> bytes:
        period = bytes.fromhex(self.period.network), self.period.first, self.period.last
        return MARK_LAYOUT.pack(MARK_PREFIX, *period, self.digest, self.part, self.part_count)

    @staticmethod
    def decode(data: bytes) -> "Mark":
        _, network, first, last, digest, part, part_count = MARK_LAYOUT.unpack(data)
        return Mark(Period(network.hex(), first, last), digest, part, part_count)

    @staticmethod
    def find(transaction: Json) -> "Mark | None":
        """The mark of a decoded transaction, wherever the wallet has put it."""
        start = bytes([0x6A, MARK_LAYOUT.size]) + MARK_PREFIX
        for script in map(bytes.fromhex, amounts_by_script(transaction)):
            if script.startswith(start) and len(script) == 2 + MARK_LAYOUT.size:
                return Mark.decode(script[2:])
        return None

    def excludes(self, other: "Mark") -> bool:
        """Whether somebody could be paid twice if transactions with both marks were mined."""
        is_same_file = (self.period, self.digest) == (other.period, other.digest)
        return self.part == other.part if is_same_file else self.period.overlaps(other.period)


@dataclass(frozen=True)
class Payment:
    """What one holder gets, with the address in the coin's own form."""

    address: str
    script: str
    coins: Decimal


@dataclass(frozen=True)
class Part:
    """The payments that go into one transaction."""

    mark: Mark
    payments: list[Payment]

    @property
    def total(self) -> Decimal:
        return sum((payment.coins for payment in self.payments), Decimal(0))

    def is_paid_by(self, transaction: Json) -> bool:
        """Whether a decoded transaction has this part's mark and all of its payments."""
        amounts = amounts_by_script(transaction)
        return Mark.find(transaction) == self.mark and all(amounts.get(it.script) == it.coins for it in self.payments)


def amounts_by_script(transaction: Json) -> dict[str, Decimal]:
    # Litecoin's confidential outputs have no script.
    return {it["scriptPubKey"]["hex"]: it["value"] for it in transaction["vout"] if "scriptPubKey" in it}


def split_payout(period: Period, owed: list[Payment], at_least: Decimal) -> list[Part]:
    """Splits a payout into parts. Their marks depend neither on the order of the file's lines nor on `at_least`."""
    # The smallest amounts come first, so that the wallet refuses dust before any part is sent.
    owed = sorted(owed, key=lambda it: (it.coins, it.script))
    digest = hashlib.sha256("".join(f"{it.script},{it.coins:.8f}\n" for it in owed).encode()).digest()[:8]
    payments = [Payment(it.address, it.script, max(it.coins, at_least)) for it in owed]
    groups = [payments[start : start + OUTPUTS_PER_PART] for start in range(0, len(payments), OUTPUTS_PER_PART)]
    return [Part(Mark(period, digest, number, len(groups)), group) for number, group in enumerate(groups)]


def read_payout(path: Path) -> dict[str, Decimal]:
    """The amounts of a payout file by reward address. It guesses nothing, since coins cannot be called back."""
    amounts: dict[str, Decimal] = {}
    lines = re.sub("[;\t]", ",", read_text(path)).splitlines()
    for number, row in enumerate(csv.reader(lines, skipinitialspace=True), 1):
        line = ",".join(cell.strip().lower() for cell in row).strip(",")
        if line in ("", "reward_address,amount"):
            continue
        found = re.fullmatch(r"([0-9a-f]{56}),(\d+(?:\.\d{1,8})?)", line)
        if not found or found[1] in amounts:
            expected = "a new reward address, a comma and an amount such as 12.5"
            raise Failure(f"{path}, line {number}: expected {expected}, not {line[:80]!r}; use the file as written")
        amounts[found[1]] = Decimal(found[2])
    if not amounts:
        raise Failure(f"{path} has no amounts; use the .csv file of `hypernode rewards --payout`")
    return amounts
