"""Measures what grows with the chain: catching up, and a start.

The chain stands still meanwhile, so all programs find the same blocks. They take turns.
"""

import argparse
import json
import os
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lib.bench import CARD_OPTIONS
from lib.boards import Network, written_bytes
from lib.commands import run
from lib.waiting import wait

from .meters import PrivateMemory, cpu_ms
from .stage import Stage

# The file of this disk is sparse. A year among 4,096 fits.
CARD_MIB = 16 * 1024
FETCH_SECONDS_MAX, START_SECONDS_MAX = 4 * 3600, 1800
STARTS = 5
# Each question costs the node CPU time, so a long fetch is asked seldom.
FETCH_PAUSE_SECONDS, START_PAUSE_SECONDS = 0.5, 0.01


@dataclass(frozen=True)
class Start:
    seconds: float
    cpu_seconds: float


def can_forge(status: Any) -> bool:
    """Whether the status shows nothing for which the node would miss a slot that began now."""
    peers = status["peers"]
    may_sign = status["halt"] is None and status["sign_state"]["proven"] and status["clock"]["trusted"]
    is_tip_shared = peers["sharing_tip"] >= max(1, peers["needed"], peers["dial_list"] / 2)
    return bool(may_sign and is_tip_shared and not status["sync"]["behind"])


def wait_until_settled(node: Any) -> None:
    """Waits until the node counts its start as a success. Before that it may still check its database, and its next
    start would take a kill for a sign of damage.
    """
    mark = Path(f"{node.socket}.mark")
    wait("the start to succeed", START_SECONDS_MAX, lambda: not json.loads(mark.read_text())["early_deaths"], pause=0.1)


def read_database_bytes(node: Any) -> int:
    disk = wait("the size of the database", 60, lambda: node.request("/v1/status")["disk"])
    return int(disk["used_bytes"])


class History:
    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        began = time.monotonic()
        self.chain = stage.begin(stage.options.slots * stage.options.slot, is_history_only=True)
        print(
            f"The script has signed {self.chain['seal']:,} rounds with {self.chain['height']:,} blocks in "
            f"{time.monotonic() - began:.0f} s, with {cpu_ms(stage.script.pid) / 1000:.0f} s of CPU time.",
            flush=True,
        )

    def start_fetching(self, node: Any) -> None:
        # With any other setting, a node that is over 1,000 seals behind skips the blocks.
        self.stage.cluster.settings["keep"] = "all"
        self.stage.start(node, "--rescue")
        del self.stage.cluster.settings["keep"]

    def wait_for_chain(self, node: Any) -> Any:
        return self._wait_for("all rounds", node, lambda _: True, FETCH_SECONDS_MAX, FETCH_PAUSE_SECONDS)

    def time_start(self, node: Any) -> Start:
        """Starts the node as its unit does, and returns when it can forge on the whole chain."""
        began = time.monotonic()
        self.stage.start(node, "--rescue")
        self._wait_for("all that it needs to forge", node, can_forge, START_SECONDS_MAX, START_PAUSE_SECONDS)
        return Start(time.monotonic() - began, cpu_ms(node.pid) / 1000)

    def _wait_for(self, what: str, node: Any, condition: Callable[[Any], bool], seconds: int, pause: float) -> Any:
        """Returns the first status that has the whole chain and meets the condition."""

        def read_status() -> Any:
            self.stage.check_nodes_run()
            status = node.request("/v1/status")
            assert "seal" in status, status
            seal = status["seal"]
            assert (seal["adopted"], seal["height"]) == (self.chain["seal"], self.chain["height"]), seal
            assert condition(status), status
            return status

        return wait(f"{node.program} to have {what}", seconds, read_status, pause=pause)


def measure_catching_up(network: Network, options: argparse.Namespace, programs: list[Path]) -> list[dict[str, float]]:
    """Each program fetches the whole chain to an empty card, on which the journal of ext4 counts too."""
    stage = Stage(network, options, programs)
    for node in stage.nodes:
        network.mount_ext4(node.directory, CARD_MIB, "-N", "4096", options=CARD_OPTIONS)
        node.directory.chmod(0o700)
    history = History(stage)
    return [catch_up(history, node) for node in stage.nodes]


def catch_up(history: History, node: Any) -> dict[str, float]:
    run("sync", "--file-system", node.directory)
    written_before = written_bytes(node.directory)
    history.start_fetching(node)
    memory = PrivateMemory(node.pid)
    history.wait_for_chain(node)
    cpu_seconds = cpu_ms(node.pid) / 1000
    memory.close()

    # What the node has put off writing counts too.
    node.stop()
    run("sync", "--file-system", node.directory)
    written = written_bytes(node.directory) - written_before

    # The size is asked anew, since a running node measures it only now and then.
    history.time_start(node)
    database = read_database_bytes(node)
    node.stop()
    return {
        "CPU time, s": cpu_seconds,
        "private memory at its peak, MiB": memory.peak_mib,
        "database, MB": database / 1e6,
        "written, MB": written / 1e6,
        "written, in units of the database": written / database,
    }


def measure_starts(network: Network, options: argparse.Namespace, programs: list[Path]) -> list[dict[str, float]]:
    """All programs start on one directory, as after an update. Its files are in the page cache."""
    stage = Stage(network, options, programs[:1])
    history = History(stage)
    [node] = stage.nodes
    history.start_fetching(node)
    history.wait_for_chain(node)
    node.stop()
    os.sync()

    columns = []
    for program in programs:
        node.program = program
        columns.append(time_starts(history, node))
    return columns


def time_starts(history: History, node: Any) -> dict[str, float]:
    # The first start reads the program from the disk, and is not counted.
    history.time_start(node)
    database = read_database_bytes(node)
    node.stop()

    clean, killed = [], []
    for _ in range(STARTS):
        clean.append(history.time_start(node))
        wait_until_settled(node)
        node.kill()
        killed.append(history.time_start(node))
        wait_until_settled(node)
        node.stop()

    figures = {"database, MB": database / 1e6}
    for name, starts in ("after a clean stop", clean), ("after a kill", killed):
        print(f"{node.program}, {name}: {', '.join(f'{start.seconds:.2f}' for start in starts)} s", flush=True)
        figures[f"{name}, s"] = statistics.median(start.seconds for start in starts)
        figures[f"{name}: CPU time, s"] = statistics.median(start.cpu_seconds for start in starts)
    figures["after a kill, in units of a clean start"] = figures["after a kill, s"] / figures["after a clean stop, s"]
    return figures
