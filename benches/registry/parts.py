"""The parts of `benches/lightness`: what each runs at which scale, and the aims of its figures."""

import json
from dataclasses import dataclass
from pathlib import Path

from lib.commands import REPOSITORY

from .aims import Aim, Row, make_row
from .programs import RELEASED_VISITS_PER_HOUR

WEEK_ROUNDS, YEAR_ROUNDS = 168, 8760


@dataclass(frozen=True)
class Scale:
    """`slots` and `slot_seconds` are those of a live round. The alert service rests only after a lead of 250 s."""

    card_members: int = 400
    registry_members: int = 4096
    slots: int = 19
    slot_seconds: int = 40
    lead_seconds: int = 280
    catch_up_rounds: int = WEEK_ROUNDS
    start_rounds: int = YEAR_ROUNDS


QUICK = Scale(slots=7, start_rounds=YEAR_ROUNDS // 8)


@dataclass(frozen=True)
class Figure:
    """`key` is its name in the figures of `benches/full-registry`."""

    key: str
    name: str
    unit: str
    aim: Aim | None = None


@dataclass(frozen=True)
class RegistryPart:
    """A run of `benches/full-registry`. `notes` say what is scaled down, and what is assumed."""

    title: str
    options: str
    figures: list[Figure]
    notes: list[str]

    def command(self, seed: int, release: Path, results: Path) -> list[str]:
        words = [*self.options.split(), f"--seed={seed}", f"--beside={release}", f"--figures={results}"]
        return [str(REPOSITORY / "benches/full-registry"), *words]

    def read_rows(self, results: Path, output: str) -> list[Row]:
        columns = json.loads(results.read_text())
        rows = []
        for figure in self.figures:
            release, today = columns["beside"][figure.key], columns["this"][figure.key]
            rows.append(make_row(f"{self.title}: {figure.name}", figure.unit, release, today, figure.aim))
        return rows


WALLET_AIMS = {
    "the timer's idle run with 4,001 coins, in units of that with one: CPU time": Aim(2),
    "follow, for a block of 350 transactions: CPU time": Aim(0.2, is_relative=True),
    "follow, for a block of 3,000 transactions: CPU time": Aim(0.2, is_relative=True),
    "follow, idle: CPU time": Aim(0.1, is_relative=True),
}


@dataclass(frozen=True)
class WalletPart:
    """A run of `benches/wallet-tool`, which takes the release's tool from the history by itself."""

    notes: list[str]

    def command(self, seed: int, release: Path, results: Path) -> list[str]:
        return [str(REPOSITORY / "benches/wallet-tool"), f"--seed={seed}", "--json"]

    def read_rows(self, results: Path, output: str) -> list[Row]:
        rows = []
        for found in json.loads(output):
            aim = WALLET_AIMS.get(found["figure"])
            rows.append(make_row(found["figure"], found["unit"], found["release"], found["today"], aim))

        if missing := WALLET_AIMS.keys() - {row.figure for row in rows}:
            raise LookupError(f"benches/wallet-tool has not printed {sorted(missing)}")
        return rows


Part = RegistryPart | WalletPart


def list_parts(scale: Scale, visits_per_hour: float) -> dict[str, Part]:
    few, many = scale.card_members, scale.registry_members
    live = f"--slots={scale.slots} --slot={scale.slot_seconds} --lead={scale.lead_seconds}"
    days = scale.start_rounds / 24
    short_round, short_chain = [], []
    if scale.slots != Scale.slots:
        short_round.append(f"scaled down to a round of {scale.slots} blocks, in place of {Scale.slots}")
    if scale.start_rounds != YEAR_ROUNDS:
        short_chain.append(f"scaled down to a chain of {days:.0f} days, in place of a year")
    pace = f"each board visits it {visits_per_hour:.3g} times an hour, and {RELEASED_VISITS_PER_HOUR} with the release"
    peak = "private memory at its peak, MiB"

    card = [
        Figure("CPU time of the whole card, s", "CPU time", "s an hour", Aim(0.5, is_relative=True)),
        Figure("wake-ups of the whole card", "wake-ups", "an hour", Aim(9000)),
    ]
    board = [
        Figure("private memory between seals, MiB", "private memory between seals", "MiB", Aim(12)),
        Figure(peak, "private memory at its peak", "MiB", Aim(18)),
    ]
    reader = [Figure("CPU time, s", "CPU time", "s an hour", Aim(0.4, is_relative=True))]
    catch_up = [
        Figure("CPU time, s", "CPU time", "s", Aim(0.6, is_relative=True)),
        Figure("written, in units of the database", "bytes written", "databases", Aim(1.5)),
        Figure(peak, "private memory at its peak", "MiB", Aim(18)),
    ]
    start = [
        Figure("after a kill, in units of a clean start", "after a kill", "clean starts", Aim(2)),
        Figure("after a kill, s", "after a kill", "s"),
        Figure("after a clean stop, s", "after a clean stop", "s"),
    ]

    return {
        "card": RegistryPart(f"an idle card among {few:,}", f"--card --members={few} {live}", card, short_round),
        "board": RegistryPart(f"a board among {many:,}", f"--members={many} {live}", board, short_round),
        "reader": RegistryPart(
            f"a reader among {many:,}",
            f"--role=reader --members={many} --visits-per-hour={visits_per_hour} {live}",
            reader,
            [*short_round, pace],
        ),
        "catch-up": RegistryPart(
            f"catching up {scale.catch_up_rounds / 24:.0f} days among {many:,}",
            f"--catch-up --members={many} --rounds={scale.catch_up_rounds}",
            catch_up,
            [],
        ),
        "start": RegistryPart(
            f"a start with {days:.0f} days among {few:,}",
            f"--start --members={few} --rounds={scale.start_rounds}",
            start,
            short_chain,
        ),
        "wallet": WalletPart([]),
    }
