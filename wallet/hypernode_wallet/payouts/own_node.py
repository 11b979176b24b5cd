"""The maintainer's own hypernode, which has the members' figures, and tells the holders."""

import json
import os
import subprocess
import tempfile
import time
from collections import defaultdict
from dataclasses import dataclass, replace
from decimal import Decimal
from functools import cached_property
from pathlib import Path

from ..base.common import Failure, Json, read_text
from ..base.join_line import LINE_PREFIX
from ..coin.rpc import Unavailable
from .announced import Announced
from .history import Amounts
from .notes import Report
from .payout import PayoutFile, Period, read_payout

NODE_TIMEOUT_SECONDS, ADOPTION_SECONDS = 300, 10
# The exit codes with which hypernode says that its node is down, unwell or busy.
TEMPORARY_EXIT_CODES = (3, 69, 75)
BLOCK_AHEAD_SECONDS_MAX = 7200
NOBODY_CODES = ("nobody", "sealed_together")


class Refusal(Failure):
    """hypernode has refused a command."""

    def __init__(self, text: str, code: str) -> None:
        super().__init__(text)
        self.code = code


class NoFigures(Failure):
    """The node has pruned or skipped rounds that are sealed."""

    def __init__(self, period: Period) -> None:
        advice = "pay them by hand on a reader that has them"
        super().__init__(f"this node lacks the figures of {period}; {advice}")
        self.period = period


class LedgerBehind(Unavailable):
    """The node's ledger has no block yet that is dated after the rounds, so it cannot say who has sold."""


@dataclass(frozen=True)
class Shares:
    """An amount, shared among the members as `hypernode rewards --payout` does."""

    # Periods end at seals, so this may be later than the round that was asked for.
    last_round: int
    amount: Decimal
    parts: Amounts
    # The members who lose rounds, because they had sold their collateral by then.
    sold: list[str]
    # The texts of the two files.
    csv: str
    published: str


@dataclass(frozen=True)
class OwnNode:
    program: str
    # The join line, or the path of the network file.
    network: str
    api: str | None = None
    config: str | None = None
    # Whether rounds that the ledger has not passed yet are shared all the same. The result must not be paid.
    may_estimate: bool = False

    @cached_property
    def network_id(self) -> str:
        """The start of the id, as marks have it."""
        return str(self.ask("join", "--check", self.network)["id"][:8])

    def estimating(self) -> "OwnNode":
        return replace(self, may_estimate=True)

    def join_line(self) -> str:
        if not os.path.exists(path := os.path.expanduser(self.network)):
            return self.network.strip()
        text = read_text(Path(path))
        if text.strip().startswith(LINE_PREFIX):
            return "".join(text.split())
        return str(self.ask("network", "line", path)["line"])

    def read_announced(self) -> Announced:
        return Announced.of(self.ask_node("rewards", "--plan"))

    def require_all_records(self) -> None:
        """Until then, the plan that the node knows may be an old one, or none."""
        status = self.ask_node("status")
        codes = [reason["code"] for reason in status.get("reasons", [])]
        if status.get("state") == "syncing" or "fetching_records" in codes:
            problem = "the node still fetches its network's chain, so it may not know the announced plan yet"
            raise Unavailable(f"{problem}; try again when `hypernode status` no longer says so")

    def sealed_round(self) -> int | None:
        """None before the first seal."""
        # A node knows of a seal a moment before it has its figures.
        for _ in range(ADOPTION_SECONDS):
            seal = self.ask_node("status").get("seal")
            if seal and seal["adopted"] == seal["index"]:
                return int(seal["round"]) if seal["index"] else None
            time.sleep(1)
        raise Unavailable("the node has not caught up with its network; see `hypernode status`")

    def count_rounds_with_blocks(self, period: Period) -> tuple[int, int]:
        """Returns the last round of the period, which must be sealed, and how many of its rounds have blocks."""
        shares = self.run_rewards(period, "--per-round", "1")
        return (shares.last_round, int(shares.amount)) if shares else (period.last, 0)

    def share(self, period: Period, amount: Decimal) -> Shares | None:
        """None if nobody was there."""
        return self.run_rewards(period, "--amount", f"{amount:f}")

    def announce(self, published: Path, report: Report) -> None:
        words = ["--announce", str(published), "--at-least", report.at_least]
        words += [word for it in report.transactions for word in ("--transaction", it)]
        words += [word for it in report.exceptions for word in ("--except", it)]
        # The node refuses a time that is far ahead, as blocks may have in a rehearsal.
        if report.mined_at and report.mined_at < time.time() + BLOCK_AHEAD_SECONDS_MAX:
            words += ["--mined-at", str(report.mined_at)]
        self.ask_node("rewards", *words)

    def withdraw(self, published: Path) -> None:
        self.ask_node("rewards", "--announce", str(published), "--withdraw")

    def repeat_reports(self) -> None:
        self.ask_node("rewards", "--repeat")

    def announce_plan(self, words: list[str]) -> None:
        self.ask_node("rewards", *words)

    def run_rewards(self, period: Period, *amount: str) -> Shares | None:
        # In a directory of its own, the command has no earlier payouts to continue.
        with tempfile.TemporaryDirectory() as directory:
            bounds = "--from", str(period.first), "--to", str(period.last)
            try:
                answer = self.ask_node("rewards", *bounds, *amount, "--payout", directory)
            except LedgerBehind:
                if self.may_estimate:
                    return self.estimate(*bounds, *amount)
                raise
            except Refusal as refusal:
                if refusal.code in NOBODY_CODES:
                    return None
                if refusal.code in ("pruned", "not_found"):
                    raise NoFigures(period) from None
                raise

            file = Path(answer["file"])
            if PayoutFile.at(file).period.network != self.network_id:
                raise Failure("the node runs another network than --network names; check that option")
            texts = file.read_text(), file.with_suffix(".json").read_text()
            return Shares(answer["to"], Decimal(answer["amount"]), read_payout(file), answer.get("sold", []), *texts)

    def estimate(self, *words: str) -> Shares | None:
        """Sellers are not left out, and there are no files."""
        try:
            answer = self.ask_node("rewards", *words)
        except Refusal as refusal:
            if refusal.code in NOBODY_CODES:
                return None
            raise

        parts: Amounts = defaultdict(Decimal)
        for it in (it for it in answer["rewards"] if it["reward_address"]):
            parts[it["reward_address"]] += Decimal(it["amount"])
        return Shares(answer["to"], Decimal(answer["amount"]), dict(parts), [], csv="", published="")

    def ask_node(self, *words: str) -> Json:
        node = ["--api", self.api] if self.api else ["--config", self.config] if self.config else []
        return self.ask(*words, *node)

    def ask(self, *words: str) -> Json:
        try:
            command = [self.program, *words, "--json"]
            done = subprocess.run(command, capture_output=True, text=True, timeout=NODE_TIMEOUT_SECONDS, check=False)
            answer = dict(json.loads(done.stdout or done.stderr.splitlines()[-1]))
        except FileNotFoundError:
            raise Failure(f"there is no program {self.program}; name it with --hypernode") from None
        except (IndexError, ValueError, subprocess.TimeoutExpired):
            raise Unavailable(f"`hypernode {words[0]}` gives no answer; see `hypernode status`") from None

        if error := answer.get("error"):
            text = "; ".join(filter(None, [error["message"], error.get("action")]))
            if error["code"] == "ledger_behind":
                raise LedgerBehind(text)
            raise Unavailable(text) if done.returncode in TEMPORARY_EXIT_CODES else Refusal(text, error["code"])
        return answer
