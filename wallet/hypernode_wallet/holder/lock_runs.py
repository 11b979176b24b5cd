"""The trace that each run of `relock` leaves in the coin's folder, and the turns that those runs take.

Both are SQLite files, because SQLite's lock works on Windows, and ends with the process.
"""

import os
import sqlite3
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from enum import StrEnum
from pathlib import Path
from typing import NamedTuple

AFTER_BLOCK_FLAG = "--after-block"
FOLDER_FLAG = "--folder"
TRACE_FILE = "hypernode-locks.db"
TURN_FILE = "hypernode-locks.turn"
# It is set when a command of ours tries the line, so that the line itself can be the same.
TRIAL_VARIABLE = "HYPERNODE_LOCK_TRIAL"
TRACE_WAIT_SECONDS = 30
TRACE_SCHEMA = "CREATE TABLE IF NOT EXISTS runs (occasion TEXT PRIMARY KEY, time REAL, locked INTEGER, problem TEXT)"


class Occasion(StrEnum):
    """Why `relock` has run. The values are stored."""

    START = "at the start"
    BLOCK = "after a block"
    TRIAL = "as a trial"


class LockRun(NamedTuple):
    occasion: Occasion
    # In Unix seconds.
    time: float
    # How many collaterals it has seen locked. None until it has looked at all wallets.
    locked: int | None = None
    problem: str | None = None

    def describe(self) -> str:
        moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(self.time))
        if self.problem:
            outcome = f"failed: {self.problem}"
        elif self.locked is None:
            outcome = "has not finished"
        else:
            outcome = f"locked collaterals: {self.locked}"
        return f"{moment} UTC, {self.occasion}; {outcome}"


def is_trial() -> bool:
    return TRIAL_VARIABLE in os.environ


def note_run(folder: Path, run: LockRun) -> None:
    """Keeps the last run of each occasion. A full disk must not keep a collateral from being locked."""
    with suppress(sqlite3.Error):
        with closing(sqlite3.connect(folder / TRACE_FILE, timeout=TRACE_WAIT_SECONDS, isolation_level=None)) as db:
            db.execute(TRACE_SCHEMA)
            db.execute("INSERT OR REPLACE INTO runs VALUES (?, ?, ?, ?)", run)


def read_runs(folder: Path) -> dict[Occasion, LockRun]:
    """Raises `sqlite3.Error` if the trace is there and cannot be read."""
    file = folder / TRACE_FILE
    if not file.exists():
        return {}

    runs = {}
    with closing(sqlite3.connect(f"{file.as_uri()}?mode=ro", uri=True, timeout=TRACE_WAIT_SECONDS)) as db:
        for name, *facts in db.execute("SELECT occasion, time, locked, problem FROM runs"):
            runs[Occasion(name)] = LockRun(Occasion(name), *facts)
    return runs


@contextmanager
def take_turn(folder: Path) -> Iterator[bool]:
    """Gives False if another run has the turn. That run goes on until it has seen the newest block."""
    db = None
    is_taken = False
    try:
        db = sqlite3.connect(folder / TURN_FILE, timeout=TRACE_WAIT_SECONDS if is_trial() else 0)
        db.execute("BEGIN EXCLUSIVE")
    except sqlite3.Error as error:
        # After any other error it is better to run without a turn than not at all.
        is_taken = error.sqlite_errorcode == sqlite3.SQLITE_BUSY

    try:
        yield not is_taken
    finally:
        if db:
            db.close()
