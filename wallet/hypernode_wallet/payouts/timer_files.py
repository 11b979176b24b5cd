"""The timer's directory. Its files are output, for the maintainer to publish, and say nothing about what is paid.

Nothing private belongs here. A person may pay from these files, so they have each period once, and none that
overlap.
"""

import json
from contextlib import suppress
from decimal import Decimal
from pathlib import Path

from ..base.common import write_text
from .own_node import Shares
from .payout import BY_HAND_EXTENSION, PayoutFile, Period

ANNOUNCED_EXTENSION = ".announced"
# `hypernode rewards --payout` lists its payouts in it, and does without it.
RECORD_FILE = ".paid-rounds"


class TimerFiles:
    def __init__(self, directory: Path, network_id: str) -> None:
        self.directory, self.network_id = directory, network_id

    def path_of(self, period: Period, extension: str) -> Path:
        return (self.directory / period.file_name).with_suffix(extension)

    def list_paid_by_hand(self) -> list[Period]:
        """The only files that count: a person has left them."""
        periods = (Period.parse(it.name) for it in self.directory.rglob(f"*{BY_HAND_EXTENSION}"))
        return [it for it in periods if it and it.network == self.network_id]

    def read_amount(self, period: Period) -> Decimal | None:
        """The amount that was last written for a period."""
        with suppress(ArithmeticError, KeyError, OSError, TypeError, ValueError):
            amount = Decimal(json.loads(self.path_of(period, ".json").read_bytes())["amount"])
            return amount if amount > 0 else None
        return None

    def write(self, period: Period, shares: Shares) -> None:
        self.remove_overlapping(period)
        for extension, text in (".csv", shares.csv), (".json", shares.published):
            path = self.path_of(period, extension)
            if not path.exists() or path.read_bytes() != text.encode():
                write_text(path, text)

    def remove_overlapping(self, period: Period) -> None:
        for file in PayoutFile.find_in(self.directory):
            if file.period != period and file.period.overlaps(period) and not file.is_paid_by_hand:
                (self.directory / RECORD_FILE).unlink(missing_ok=True)
                file.beside(".json").unlink(missing_ok=True)
                file.path.unlink()

    def is_announced(self, period: Period) -> bool:
        return self.path_of(period, ANNOUNCED_EXTENSION).exists()

    def list_periods(self) -> list[Period]:
        return [file.period for file in PayoutFile.find_in(self.directory) if file.period.network == self.network_id]

    def list_unannounced(self) -> list[Period]:
        return sorted((it for it in self.list_periods() if not self.is_announced(it)), key=lambda it: it.first)

    def note_announced(self, period: Period) -> None:
        self.path_of(period, ANNOUNCED_EXTENSION).touch()
