"""The file that keeps each signed transaction before it is sent, and the notes beside it.

The notes are in a file of their own, which the store's lock guards too. The two facts that say how far back a store
knows all transactions cannot go there, since they must be lost with the transactions.
"""

import json
import os
import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from ..base.common import Failure, Json, write_text
from ..coin.rpc import Rpc, Unavailable
from .notes import Notes
from .payout import Mark, Period

STORE_WAIT_SECONDS = 60
# Where `hypernode-pay@.service` keeps its files.
TIMER_DIRECTORY = Path("/var/lib/hypernode-pay")
# A row with this mark holds a `Fact`, and no transaction.
NO_MARK = Mark(Period("00000000", 0, 0), bytes(8))


class Fact(StrEnum):
    """What a store knows about itself. The values are stored."""

    MADE_AT = "made at"
    # The user's word that no other store has signed for this wallet.
    IS_FIRST = "is the first"


class PayoutStore:
    """Signed transactions. None is ever deleted, since whoever has seen one can still have it mined."""

    def __init__(self, db: sqlite3.Connection, path: Path, *, may_write: bool) -> None:
        self.db, self.path, self.may_write = db, path, may_write
        self.notes = read_notes_file(notes_path_of(path))

    def add(self, txid: str, mark: Mark, signed: str) -> None:
        """Returns once the transaction is on the disk."""
        with explaining_failures(self.path):
            self.db.execute("INSERT OR IGNORE INTO signed_payouts VALUES (?, ?, ?)", [txid, mark.encode(), signed])

    def read(self, first_round: int = 0) -> list[tuple[str, Mark, str]]:
        """The id, mark and text of each transaction for this round or a later one, oldest first."""
        wanted = [(txid, mark) for txid, mark in self.each_mark() if mark.period.last >= first_round]
        return [(txid, mark, self.find(txid) or "") for txid, mark in wanted]

    def each_mark(self) -> Iterator[tuple[str, Mark]]:
        query = "SELECT txid, mark FROM signed_payouts WHERE mark != ? ORDER BY rowid"
        with explaining_failures(self.path):
            for txid, mark in self.db.execute(query, [NO_MARK.encode()]):
                yield txid, Mark.decode(mark)

    def has(self, txid: str) -> bool:
        with explaining_failures(self.path):
            return bool(self.db.execute("SELECT 1 FROM signed_payouts WHERE txid = ?", [txid]).fetchone())

    def find(self, txid: str) -> str | None:
        """The text of a signed transaction."""
        with explaining_failures(self.path):
            row = self.db.execute("SELECT signed FROM signed_payouts WHERE txid = ?", [txid]).fetchone()
        return str(row[0]) if row else None

    def read_fact(self, fact: Fact) -> str | None:
        return self.find(fact.value)

    def note_once(self, fact: Fact, value: str) -> None:
        self.add(fact.value, NO_MARK, value)

    def read_notes(self, network_id: str) -> Notes:
        if network_id not in self.notes:
            return Notes(network_id)
        return Notes.from_json(network_id, self.notes[network_id])

    def read_all_notes(self) -> list[Notes]:
        return [self.read_notes(it) for it in self.notes]

    def write_notes(self, notes: Notes) -> None:
        changed = self.notes | {notes.network_id: json.loads(json.dumps(notes.to_json()))}
        if self.may_write and changed != self.notes:
            write_text(notes_path_of(self.path), json.dumps(changed))
        self.notes = changed

    def take_in(self, other: "PayoutStore", network_id: str | None = None) -> None:
        """Copies the transactions of another store, or those for one network, and what a person has said to it."""
        for txid, mark in other.each_mark():
            if not self.has(txid) and network_id in (None, mark.period.network):
                self.add(txid, mark, other.find(txid) or "")

        for theirs in other.read_all_notes():
            notes = self.read_notes(theirs.network_id)
            notes.answers += [it for it in theirs.answers if it not in notes.answers]
            # A person may have taken such a word back since it was first copied.
            words = [it for it in theirs.paid_by_hand if it not in notes.paid_by_hand + notes.taken_back]
            notes.paid_by_hand += words
            self.write_notes(notes)


@dataclass(frozen=True)
class StoreChoice:
    """What decides which store a command uses."""

    # The value of --store.
    named: Path | None
    # The store in the user's home.
    usual: Path
    may_write: bool
    # Whether two stores on one machine could pay twice. On Bitcoin's relatives the wallet prevents that.
    must_be_shared: bool


def timer_store_path() -> Path:
    return TIMER_DIRECTORY / "signed.db"


def notes_path_of(store: Path) -> Path:
    return store.with_name(f"{store.name}.notes")


def default_store_path(rpc: Rpc) -> Path:
    """There is one store for each user and chain, so it is found wherever the payout file is, and from any wallet."""
    # Block 0 would not do: all chains in regtest mode share it.
    return store_path_for(rpc.call("getblockhash", 1)[-16:])


def store_path_for(name: str) -> Path:
    directory = os.environ.get("XDG_STATE_HOME") or os.environ.get("LOCALAPPDATA") or "~/.local/state"
    return Path(os.path.expanduser(directory), "hypernode", f"payouts-{name}.db")


@contextmanager
def open_chosen_store(choice: StoreChoice) -> Iterator[PayoutStore]:
    """On a server with the timer, all commands use its store. That takes in what the user's own one has signed."""
    timers = timer_store_path()
    if choice.named:
        path, other = choice.named, choice.usual if choice.named == timers else None
    elif not os.path.exists(timers):
        path, other = choice.usual, None
    elif not choice.may_write or os.access(timers, os.W_OK, effective_ids=True):
        path, other = timers, choice.usual
    elif choice.must_be_shared:
        raise Failure(f"this server has the timer, and only its store {timers} knows what is signed; add sudo")
    else:
        path, other = choice.usual, timers

    with open_store(path, create=choice.may_write) as store:
        if other and os.access(other, os.R_OK):
            with open_store(other, create=False) as earlier:
                store.take_in(earlier)
        yield store


@contextmanager
def open_store(path: Path, *, create: bool) -> Iterator[PayoutStore]:
    """Opens the store, and makes other commands wait. Without `create`, changes are made only to a temporary copy."""
    try:
        if create:
            path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise Failure(f"cannot store payouts in {path} ({error.strerror}); name another file with --store") from None

    with explaining_failures(path):
        # Without a name, SQLite keeps only its cache in memory. A store grows with each payout.
        db = sqlite3.connect(path if create else "", timeout=STORE_WAIT_SECONDS, isolation_level=None)
    with closing(db):
        with explaining_failures(path):
            if not create and os.path.exists(path):
                copy_store(path, db)
            lock_store(path, db)
        yield PayoutStore(db, path, may_write=create)


def copy_store(path: Path, copy: sqlite3.Connection) -> None:
    with closing(sqlite3.connect(path, timeout=STORE_WAIT_SECONDS, isolation_level=None)) as db:
        # A backup would wait for a lock without any limit.
        db.execute("BEGIN")
        db.execute("SELECT 1 FROM sqlite_master").fetchall()
        db.backup(copy)


def lock_store(path: Path, db: sqlite3.Connection) -> None:
    """SQLite's lock works on Windows, and ends with the process."""
    db.execute("BEGIN EXCLUSIVE")
    # This keeps the lock after each commit.
    db.execute("PRAGMA locking_mode = EXCLUSIVE")
    if db.execute("SELECT 1 FROM sqlite_master WHERE tbl_name != 'signed_payouts'").fetchone():
        raise Failure(f"{path} is no store of payouts; name another file with --store")
    db.execute("CREATE TABLE IF NOT EXISTS signed_payouts (txid TEXT PRIMARY KEY, mark BLOB, signed TEXT)")
    db.execute("COMMIT")


@contextmanager
def explaining_failures(path: Path) -> Iterator[None]:
    try:
        yield
    except sqlite3.Error as error:
        if error.sqlite_errorcode == sqlite3.SQLITE_BUSY:
            raise Unavailable(f"another `pay` is using {path}; try again when it has ended") from None
        if error.sqlite_errorcode in (sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_CORRUPT):
            advice = "check --store, or move the file away. The coin's chain shows what is paid, so that is safe"
            raise Failure(f"{path} is damaged, or no store of payouts; {advice}") from None
        raise Failure(f"cannot store payouts in {path} ({error}); name another file with --store") from None


def read_notes_file(path: Path) -> Json:
    try:
        stored = dict(json.loads(path.read_bytes()))
        for network_id, notes in stored.items():
            Notes.from_json(network_id, notes)
    except FileNotFoundError:
        return {}
    except (ArithmeticError, KeyError, RecursionError, TypeError, ValueError):
        advice = "delete it. The coin's chain shows what is paid, and the timer will ask about the rest"
        raise Failure(f"{path} is damaged; {advice}") from None
    return stored
