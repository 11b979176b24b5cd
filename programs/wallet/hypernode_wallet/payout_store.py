"""The file in which `pay` keeps each signed transaction before it sends it."""

import os
import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from .common import Failure
from .payout import Mark
from .rpc import Rpc

STORE_WAIT_SECONDS = 60


class PayoutStore:
    """Signed transactions. None is ever deleted, since whoever has seen one can still have it mined."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self.db = db

    def add(self, txid: str, mark: Mark, signed: str) -> None:
        """Returns once the transaction is on the disk."""
        self.db.execute("INSERT OR IGNORE INTO signed_payouts VALUES (?, ?, ?)", [txid, mark.encode(), signed])

    def read(self, is_wanted: Callable[[Mark], bool] = lambda _: True) -> list[tuple[str, Mark, str]]:
        """The id, mark and hex of each wanted transaction, oldest first."""
        rows = self.db.execute("SELECT txid, mark FROM signed_payouts ORDER BY rowid")
        wanted = [(txid, mark) for txid, data in rows if is_wanted(mark := Mark.decode(data))]
        return [(txid, mark, self.find(txid) or "") for txid, mark in wanted]

    def find(self, txid: str) -> str | None:
        row = self.db.execute("SELECT signed FROM signed_payouts WHERE txid = ?", [txid]).fetchone()
        return str(row[0]) if row else None


def default_store_path(rpc: Rpc) -> Path:
    """There is one store for each user and chain, so it is found wherever the payout file is, and from any wallet."""
    # Block 0 would not do: all chains in regtest mode share it.
    return store_path_for(rpc.call("getblockhash", 1)[-16:])


def store_path_for(name: str) -> Path:
    directory = os.environ.get("XDG_STATE_HOME") or os.environ.get("LOCALAPPDATA") or "~/.local/state"
    return Path(os.path.expanduser(directory), "hypernode", f"payouts-{name}.db")


@contextmanager
def open_store(path: Path, *, create: bool) -> Iterator[PayoutStore]:
    """Opens the store, and makes other commands wait. SQLite's lock works on Windows, and ends with the process."""
    try:
        if create:
            path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise Failure(f"cannot store payouts in {path} ({error.strerror}); name another file with --store") from None
    try:
        name = path if create or os.path.exists(path) else ":memory:"
        with closing(sqlite3.connect(name, timeout=STORE_WAIT_SECONDS, isolation_level=None)) as db:
            db.execute("BEGIN EXCLUSIVE")
            # This keeps the lock after each commit.
            db.execute("PRAGMA locking_mode = EXCLUSIVE")
            if db.execute("SELECT 1 FROM sqlite_master WHERE tbl_name != 'signed_payouts'").fetchone():
                raise Failure(f"{path} is no store of payouts; name another file with --store")
            db.execute("CREATE TABLE IF NOT EXISTS signed_payouts (txid TEXT PRIMARY KEY, mark BLOB, signed TEXT)")
            db.execute("COMMIT")
            yield PayoutStore(db)
    except sqlite3.Error as error:
        if error.sqlite_errorcode == sqlite3.SQLITE_BUSY:
            raise Failure(f"another `pay` is using {path}; try again when it has ended") from None
        raise Failure(f"cannot store payouts in {path} ({error}); name another file with --store") from None
