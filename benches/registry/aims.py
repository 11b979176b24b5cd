"""The table of `benches/lightness`, which ranks the figures by how far they are from their aims."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Aim:
    """Today's figure should be at most `limit`. If the aim `is_relative`, that is a share of the release's figure."""

    limit: float
    is_relative: bool = False


@dataclass(frozen=True)
class Row:
    figure: str
    unit: str
    release: float
    today: float
    # In the unit of the figure. None if the figure only explains another one.
    aim: float | None

    @property
    def of_aim(self) -> float | None:
        """Above 1, the aim is missed."""
        return self.today / self.aim if self.aim else None


def make_row(figure: str, unit: str, release: float, today: float, aim: Aim | None) -> Row:
    if aim is None:
        return Row(figure, unit, release, today, None)
    return Row(figure, unit, release, today, aim.limit * release if aim.is_relative else aim.limit)


def sort_worst_first(rows: list[Row]) -> list[Row]:
    return sorted(rows, key=lambda row: -(row.of_aim or 0))


def format_number(number: float | None) -> str:
    if number is None:
        return "-"
    return f"{number:,.0f}" if number >= 100 else f"{number:.3g}"


def format_table(rows: list[Row], release_version: str) -> str:
    lines = [["figure", "unit", release_version, "today", "ratio", "aim", "of the aim", ""]]
    for row in rows:
        ratio = row.today / row.release if row.release else None
        numbers = map(format_number, (row.release, row.today, ratio, row.aim, row.of_aim))
        is_missed = row.aim is not None and row.today > row.aim
        lines.append([row.figure, row.unit, *numbers, "missed" if is_missed else ""])

    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    texts = []
    for line in lines:
        words = [cell.ljust(width) for cell, width in zip(line[:2], widths[:2], strict=True)]
        words += [cell.rjust(width) for cell, width in zip(line[2:], widths[2:], strict=True)]
        texts.append("  ".join(words).rstrip())
    return "\n".join(texts)
