"""A payout file, its parts, and the mark by which a transaction says which part it pays."""

import csv
import hashlib
import json
import re
import struct
from collections import defaultdict
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure, Json, read_text
from ..base.registration import output_script

PAYOUT_NAME = re.compile(r"payout-([0-9a-f]{8})-(\d+)-(\d+)", re.IGNORECASE)
# The prefix, and then the fields of `Mark` in their order. Older coins relay only 40 bytes.
MARK_LAYOUT = struct.Struct(">4s4sQQ8sHH")
MARK_PREFIX = b"HNPY"
# The prefix on a transaction that pays nobody, and serves a payout: it merges coins, or raises a fee.
UPKEEP_PREFIX = b"HNUP"
# Nodes relay transactions of up to 100 kB. These outputs take at most 43 kB, which leaves room for the inputs.
# Marks on the chain refer to parts of this size, so it must never change.
OUTPUTS_PER_PART = 1000
PUBLISHED_BYTES_MAX = 16 << 20
# A file with this extension beside a payout is the maintainer's word that it was paid without this program.
BY_HAND_EXTENSION = ".paid-by-hand"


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

    @property
    def length(self) -> int:
        return self.last - self.first + 1

    def precedes(self, other: "Period") -> bool:
        return self.network == other.network and self.last < other.first

    def without(self, other: "Period") -> list["Period"]:
        """What is left before and after the other rounds."""
        before = Period(self.network, self.first, min(self.last, other.first - 1))
        after = Period(self.network, max(self.first, other.last + 1), self.last)
        return [it for it in (before, after) if it.first <= it.last]

    def without_all(self, others: list["Period"]) -> list["Period"]:
        left = [self]
        for other in others:
            left = [rest for it in left for rest in it.without(other)]
        return left

    def overlaps(self, other: "Period") -> bool:
        return self.network == other.network and self.first <= other.last and other.first <= self.last


@dataclass(frozen=True)
class Mark:
    """What a transaction says in its OP_RETURN output about the payout that it belongs to."""

    period: Period
    # A hash of the payments that were split into parts together. A payout of release 0.4.0 has only a comment instead.
    digest: bytes = b""
    part: int = 0
    part_count: int = 1

    def encode(self, prefix: bytes = MARK_PREFIX) -> bytes:
        period = bytes.fromhex(self.period.network), self.period.first, self.period.last
        return MARK_LAYOUT.pack(prefix, *period, self.digest, self.part, self.part_count)

    @staticmethod
    def decode(data: bytes) -> "Mark":
        _, network, first, last, digest, part, part_count = MARK_LAYOUT.unpack(data)
        return Mark(Period(network.hex(), first, last), digest, part, part_count)

    @staticmethod
    def find(transaction: Json, prefix: bytes = MARK_PREFIX) -> "Mark | None":
        """The mark of a decoded transaction, wherever the wallet has put it."""
        start = (bytes([0x6A, MARK_LAYOUT.size]) + prefix).hex()
        for script in map(output_script, transaction["vout"]):
            if script.startswith(start) and len(script) == 2 * (2 + MARK_LAYOUT.size):
                return Mark.decode(bytes.fromhex(script)[2:])
        return None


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
    amounts: dict[str, Decimal] = defaultdict(Decimal)
    # Litecoin's confidential outputs have no script.
    for output in (it for it in transaction["vout"] if "scriptPubKey" in it):
        amounts[output["scriptPubKey"]["hex"]] += Decimal(output["value"])
    return dict(amounts)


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
        line = ",".join(cell.strip() for cell in row).strip(",")
        if line.lower() in ("", "reward_address,amount"):
            continue
        found = re.fullmatch(r"(?:([0-9a-fA-F]{56})|(Bis1\w{20,52})),(\d+(?:\.\d{1,8})?)", line, re.ASCII)
        if not found or (address := found[2] or found[1].lower()) in amounts:
            expected = "a reward address that no earlier line has, a comma and an amount such as 12.5"
            raise Failure(f"{path}, line {number}: expected {expected}, not {line[:80]!r}; use the file as written")
        amounts[address] = Decimal(found[3])
    if not amounts:
        raise Failure(f"{path} has no amounts; use the .csv file of `hypernode rewards --payout`")
    return amounts


@dataclass(frozen=True)
class PayoutFile:
    """A .csv file of `hypernode rewards --payout`."""

    path: Path
    period: Period

    @staticmethod
    def at(path: Path) -> "PayoutFile":
        period = Period.parse(path.name)
        if not period:
            raise Failure("the file must keep its name, payout-ID-FROM-TO.csv, which says what rounds it pays")
        return PayoutFile(path, period)

    @staticmethod
    def find_all(directory: Path) -> list["PayoutFile"]:
        """One file for each period in a directory and its folders, the oldest period first."""
        files = {it: PayoutFile(path, it) for path in directory.rglob("*.csv") if (it := Period.parse(path.name))}
        return sorted(files.values(), key=lambda it: (it.period.last, it.period.first))

    @staticmethod
    def find_in(directory: Path) -> list["PayoutFile"]:
        """The files at the top of a directory."""
        return [PayoutFile(path, it) for path in directory.glob("*.csv") if (it := Period.parse(path.name))]

    def beside(self, extension: str) -> Path:
        """Another file of this payout. The .csv may be a renamed copy."""
        same_name = self.path.with_suffix(extension)
        return same_name if same_name.exists() else self.path.with_name(self.period.file_name).with_suffix(extension)

    @property
    def is_paid_by_hand(self) -> bool:
        return self.beside(BY_HAND_EXTENSION).exists()

    def read(self, *, is_edited: bool = False) -> dict[str, Decimal]:
        """Fails if the amounts are not the published ones, since these rounds can be paid only once."""
        amounts, published = read_payout(self.path), self.beside(".json")
        advice = "copy both files again; if you have changed the amounts on purpose, add --edited"
        if is_edited:
            return amounts
        if not published.exists():
            # `hypernode rewards` writes eight decimals, and ends each line.
            if re.search(r",\d+(\.\d{1,7})?\Z", read_text(self.path)):
                raise Failure(f"{self.path} seems to be cut off, and there is no {published} to check it; {advice}")
            return amounts
        sums: dict[str, Decimal] = defaultdict(Decimal)
        try:
            for reward in json.loads(read_text(published, PUBLISHED_BYTES_MAX))["rewards"]:
                if coins := Decimal(reward["amount"]):
                    sums[reward["reward_address"]] += coins
        except (ArithmeticError, KeyError, RecursionError, TypeError, ValueError):
            raise Failure(f"{published} is damaged, so the amounts cannot be checked; {advice}") from None
        if sums != amounts:
            ours, theirs = (f"a total of {sum(it.values()):f} (payees: {len(it)})" for it in (amounts, sums))
            raise Failure(f"{self.path} has {ours}, and differs from {published} with {theirs}; {advice}")
        return amounts
