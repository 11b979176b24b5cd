"""What a node has used between two moments of a round, and what that makes in an hour."""

import re
from collections import Counter
from dataclasses import asdict, dataclass
from typing import Any

from lib.commands import REPOSITORY

HOUR_SECONDS = 3600


def frame_names() -> dict[int, str]:
    """The names of the kinds of frames, from the table in the protocol."""
    names: dict[int, str] = {}
    table = (REPOSITORY / "docs/protocol/11-wire.md").read_text()
    for kinds, words in re.findall(r"^\| ([\d, ]+) \| ([^|]+) \|", table, re.MULTILINE):
        names |= dict(zip(map(int, kinds.split(",")), words.split(", "), strict=True))
    return names


@dataclass
class Usage:
    """CPU time, wake-ups and bytes. The bytes of visits to a reader count apart, and so do the headers of packets."""

    cpu_ms: float = 0
    wake_ups: float = 0
    received: float = 0
    sent: float = 0
    visits_received: float = 0
    visits_sent: float = 0
    headers_received: float = 0
    headers_sent: float = 0

    def plus(self, other: "Usage", times: float = 1) -> "Usage":
        theirs = asdict(other)
        return Usage(**{name: own + times * theirs[name] for name, own in asdict(self).items()})


@dataclass
class Counters:
    """What the node has used so far. `report` is that of the script."""

    cpu_ms: float
    wake_ups: int
    cable: tuple[int, int]
    report: Any

    def bytes_since(self, before: "Counters", way: str, traffic: str = "traffic") -> int:
        return int(self.report[traffic][way]["bytes"] - before.report[traffic][way]["bytes"])

    def usage_since(self, before: "Counters") -> Usage:
        usage = Usage(
            cpu_ms=self.cpu_ms - before.cpu_ms,
            wake_ups=self.wake_ups - before.wake_ups,
            received=self.bytes_since(before, "to_node"),
            sent=self.bytes_since(before, "from_node"),
            visits_received=self.bytes_since(before, "to_node", "visit_traffic"),
            visits_sent=self.bytes_since(before, "from_node", "visit_traffic"),
        )
        usage.headers_received = self.cable[0] - before.cable[0] - usage.received - usage.visits_received
        usage.headers_sent = self.cable[1] - before.cable[1] - usage.sent - usage.visits_sent
        return usage

    def frames_since(self, before: "Counters", way: str, traffic: str = "traffic") -> tuple[Counter[int], Counter[int]]:
        """The number of frames of each kind, and their bytes."""

        def column(of: Counters, index: int) -> Counter[int]:
            return Counter({int(kind): it[index] for kind, it in of.report[traffic][way]["frames"].items()})

        return column(self, 0) - column(before, 0), column(self, 1) - column(before, 1)


def figures_of_an_hour(round_: Usage, round_seconds: int, idle_second: Usage) -> dict[str, float]:
    hour = round_.plus(idle_second, times=HOUR_SECONDS - round_seconds)

    # A visit may cost more while messages wait for a block, so the visits of the whole round are scaled.
    received = hour.received + round_.visits_received * HOUR_SECONDS / round_seconds
    sent = hour.sent + round_.visits_sent * HOUR_SECONDS / round_seconds
    return {
        "received, MB": received / 1e6,
        "sent, MB": sent / 1e6,
        "received with the headers of packets, MB": (received + hour.headers_received) / 1e6,
        "sent with the headers of packets, MB": (sent + hour.headers_sent) / 1e6,
        "CPU time, s": hour.cpu_ms / 1000,
        "wake-ups": hour.wake_ups,
    }


def print_frames(before: Counters, after: Counters, traffic: str = "traffic") -> None:
    counts_in, bytes_in = after.frames_since(before, "to_node", traffic)
    counts_out, bytes_out = after.frames_since(before, "from_node", traffic)
    names = frame_names()
    print(f"  {'kind of frame':20} {'received':>9} {'bytes':>11} {'sent':>9} {'bytes':>11}")
    for kind, _ in (bytes_in + bytes_out).most_common():
        received, sent = f"{counts_in[kind]:9,} {bytes_in[kind]:11,}", f"{counts_out[kind]:9,} {bytes_out[kind]:11,}"
        print(f"  {kind:3} {names.get(kind, ''):16} {received} {sent}", flush=True)
