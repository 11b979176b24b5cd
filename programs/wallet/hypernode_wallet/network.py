"""What this program needs to know of a network, from its file or its join line."""

import hashlib
import os
from dataclasses import dataclass
from pathlib import Path

import tomllib

from .common import Failure, Json, read_text
from .join_line import LINE_PREFIX, read_join_line

# `hypernode network check` measures the time between blocks over this many.
SAMPLE_BLOCKS = 100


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
        except (AttributeError, KeyError, TypeError, ValueError) as error:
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
        return Network(file["name"], prefix, collateral, max(1, start), "rules" in file, coin)

    @property
    def tag(self) -> bytes:
        """It follows the name and not the id, so that registrations stay valid when a launch is postponed."""
        return hashlib.sha256(f"hypernode {self.name}".encode()).digest()[:4]

    def describe(self) -> str:
        """All that decides the rows of a ledger. Ledger files store this text, so it must not change."""
        rules = f"prefix={self.prefix}, collateral={self.collateral}, start_height={self.start_height}"
        return f"Network(name={self.name!r}, {rules})" + (" with [rules]" if self.has_rules else "")
