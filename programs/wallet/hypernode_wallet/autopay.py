"""The command `autopay`, which a timer runs so that holders are paid while the maintainer is away.

Each run takes the next step: it writes the file of a period that is over, pays it, raises a fee, or announces a payout
that is final. Periods have fixed bounds, so a server that replaces a lost one writes the same files. It overrides no
guard of `pay`. In doubt it stops, and leaves the reason in a file, from which the node tells its owner.
"""

import argparse
import csv
import json
import sqlite3
import subprocess
import time
from decimal import Decimal
from pathlib import Path

from .common import Failure, Json, log, parse_coins, write_text
from .entry import Entry, State
from .maintainer import AnyPayer, add_payer_options, open_any_payer
from .network import Network
from .payout import PayoutFile
from .rpc import Unavailable

STATUS_FILE, ANNOUNCED_EXTENSION = ".status", ".announced"
# A node that is down or behind is no news for this long.
PATIENCE_SECONDS = 3600
# The owner is warned when the wallet has less than this many payouts.
RESERVE_PERIODS = 2
# An announcement names at most this many transactions, and unpaid addresses.
ANNOUNCED_MAX = 8
NODE_TIMEOUT_SECONDS = 300


class Refusal(Failure):
    """hypernode has refused a command."""

    def __init__(self, text: str, code: str) -> None:
        super().__init__(text)
        self.code = code


def autopay(options: argparse.Namespace, network: Network) -> Json:
    """Write and pay each period that is over. A timer runs this; it is safe to repeat."""
    options.payouts.mkdir(parents=True, exist_ok=True)
    path = options.payouts / STATUS_FILE
    status = read_status(path) | {"checked_at": (now := int(time.time()))}
    try:
        with open_any_payer(options, network) as payer:
            run = Run(options, payer)
            result = run.advance()
            run.check_balance()
        status = {"checked_at": now, "stopped": None, "warning": "; ".join(run.warnings) or None}
        return result | {"warning": status["warning"]} if run.warnings else result
    except (Failure, OSError, LookupError, csv.Error, sqlite3.Error) as error:
        since = status.setdefault("failing_since", now)
        if not isinstance(error, Unavailable) or now - since >= PATIENCE_SECONDS:
            status["stopped"] = str(error)
        raise
    finally:
        write_text(path, json.dumps(status))


def read_status(path: Path) -> Json:
    try:
        return dict(json.loads(path.read_text()))
    except (OSError, TypeError, ValueError):
        return {}


class Run:
    """One run of the timer."""

    def __init__(self, options: argparse.Namespace, payer: AnyPayer) -> None:
        self.options, self.payer = options, payer
        self.warnings: list[str] = []
        self.network_id = self.ask("join", "--check", options.network)["id"][:8]

    def advance(self) -> Json:
        start = self.find_start()
        while file := self.find_file(start) or self.write_file(start):
            entry = Entry(file.period, State.BY_HAND) if file.is_paid_by_hand else self.payer.advance(file)
            log(f"{entry.period}: {entry.state} {entry.note}".rstrip())
            if entry.state == State.UNKNOWN:
                raise Failure(f"{entry.period} may be paid: {entry.note}; {entry.advice}")
            self.note_troubles(file, entry)
            if entry.state != State.BY_HAND and not entry.is_final:
                return entry.to_json()
            self.announce(file, entry)
            start = file.period.last + 1
        return {"next_round": start}

    def find_start(self) -> int:
        """The first round of the oldest period that may need something. Earlier ones were final before it was paid."""
        start, files = int(self.options.first_round), self.list_files()
        if settled := self.payer.find_last_settled(self.network_id, start):
            period, is_whole = settled
            is_done = is_whole and all(it.period != period for it in files)
            start = period.last + 1 if is_done else period.first
        # A directory from a backup lacks the newest files, and takes no gap.
        next_in_directory = files[-1].period.last + 1 if files else start
        return min(start, next_in_directory) if next_in_directory >= self.options.first_round else start

    def list_files(self) -> list[PayoutFile]:
        return [it for it in PayoutFile.find_all(self.options.payouts) if it.period.network == self.network_id]

    def find_file(self, start: int) -> PayoutFile | None:
        file = next((it for it in self.list_files() if it.period.last >= start), None)
        if file and file.period.first != start and start != self.options.first_round:
            raise Failure(f"the next payout begins with round {start}, but the next file is {file.path}; move it away")
        return file

    def write_file(self, start: int) -> PayoutFile | None:
        """Returns None if the period is not over. One without any blocks is paid together with the next."""
        first, rounds = self.options.first_round, self.options.rounds
        end = first + ((start - first) // rounds + 1) * rounds - 1
        while True:
            try:
                period = ["--from", str(start), "--to", str(end), "--per-round", f"{self.options.per_round:f}"]
                file = PayoutFile.at(Path(self.ask_node("rewards", *period, "--payout", self.options.payouts)["file"]))
            except Refusal as refusal:
                if refusal.code == "not_found":
                    return None
                if refusal.code not in ("nobody", "sealed_together"):
                    raise
                end += rounds
                continue
            if file.period.network != self.network_id:
                raise Failure(f"{file.path} is of another network than --network names; check that option")
            return file

    def note_troubles(self, file: PayoutFile, entry: Entry) -> None:
        if entry.unpayable:
            self.warnings.append(f"{entry.period} leave out {', '.join(entry.unpayable[:3])}, which cannot be paid")
        published = file.beside(".json")
        if published.exists() and (sold := json.loads(published.read_text()).get("sold")):
            self.warnings.append(f"{entry.period} pay for {', '.join(sold[:3])}, whose collateral is spent")

    def announce(self, file: PayoutFile, entry: Entry) -> None:
        """No guard for money rests on the announcement, so a failure does not stop the payouts."""
        if not entry.transactions or (note := file.beside(ANNOUNCED_EXTENSION)).exists():
            return
        words = ["--announce", str(file.beside(".json"))]
        words += ["--at-least", f"{self.options.at_least:f}"] if self.options.at_least else []
        words += [word for it in entry.transactions[:ANNOUNCED_MAX] for word in ("--transaction", it)]
        words += [word for it in entry.unpayable for word in ("--except", it)]
        try:
            self.ask_node("rewards", *words)
            note.touch()
        except Failure as failure:
            self.warnings.append(f"holders have not been told of {entry.period}: {failure}")

    def check_balance(self) -> None:
        needed = RESERVE_PERIODS * (self.options.per_round * self.options.rounds + self.options.max_fee)
        if (balance := self.payer.balance()) < needed:
            self.warnings.insert(0, f"the wallet has {balance:f} coins, and the next two payouts may need {needed:f}")

    def ask_node(self, *words: str | Path) -> Json:
        options = self.options
        node = ["--api", options.api] if options.api else ["--config", options.config] if options.config else []
        return self.ask(*words, *node)

    def ask(self, *words: str | Path) -> Json:
        options = self.options
        try:
            command = [options.hypernode, *words, "--json"]
            done = subprocess.run(command, capture_output=True, text=True, timeout=NODE_TIMEOUT_SECONDS, check=False)
            answer = dict(json.loads(done.stdout or done.stderr.splitlines()[-1]))
        except FileNotFoundError:
            raise Failure(f"there is no program {options.hypernode}; name it with --hypernode") from None
        except (IndexError, ValueError, subprocess.TimeoutExpired):
            raise Unavailable(f"`hypernode {words[0]}` gives no answer; see `hypernode status`") from None
        if error := answer.get("error"):
            text = "; ".join(filter(None, [error["message"], error.get("action")]))
            raise Unavailable(text) if done.returncode in (3, 69, 75) else Refusal(text, error["code"])
        return answer


def parse_count(text: str) -> int:
    if not text.isdigit() or not 0 < int(text) < 2**32:
        raise argparse.ArgumentTypeError("expected a number of rounds, such as 168")
    return int(text)


def parse_round(text: str) -> int:
    return 0 if text == "0" else parse_count(text)


def parse_amount(text: str) -> Decimal:
    if not (coins := parse_coins(text)):
        raise argparse.ArgumentTypeError("expected more than 0 coins")
    return coins


def add_autopay_options(command: argparse.ArgumentParser) -> None:
    add_payer_options(command)
    add = command.add_argument
    add("--payouts", type=Path, required=True, metavar="DIRECTORY", help="where the payout files go")
    add("--first-round", type=parse_round, required=True, metavar="ROUND", help="where the first period begins")
    add("--rounds", type=parse_count, required=True, metavar="N", help="the rounds in a period, such as 168")
    add("--per-round", type=parse_amount, required=True, metavar="COINS", help="what each round with blocks pays")
    add("--max-fee", type=parse_amount, required=True, metavar="COINS", help="the highest fee for a payout")
    add("--hypernode", default="hypernode", metavar="PROGRAM", help="the node's program, if it is not on the PATH")
    add("--config", metavar="FILE", help="the node's configuration, if it is not the installed one")
    add("--api", metavar="SOCKET", help="the node's socket, in place of its configuration")
    command.set_defaults(send=True, raise_fee=True, is_unattended=True)
