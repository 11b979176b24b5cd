"""Runs the services that a card runs beside its node all day, and says what each has used.

These are the alert service and the green light. The updater's timer is left out, since it needs a release to ask for.
"""

import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .commands import REPOSITORY

LIGHT = "boards/card.d/usr/lib/hypernode/light"
TICKS_PER_SECOND = 100
SIGNS = {"2800 200": "well", "900 900": "working", "100 1900": "asked", "100 100": "trouble"}


@dataclass
class ProcessUsage:
    """What a process and its children have used. The memory is what they hold now."""

    cpu_ms: float
    written_bytes: int
    own_memory_mib: float


def read_usage(pid: int) -> ProcessUsage:
    process = Path(f"/proc/{pid}")
    try:
        # This clock also counts the threads that have ended.
        cpu_ms = 1000 * time.clock_gettime(~pid << 3 | 2)
        ended_children = process.joinpath("stat").read_text().rpartition(")")[2].split()[13:15]
        written = int(process.joinpath("io").read_text().partition("\nwrite_bytes:")[2].split()[0])
        own_kib = int(process.joinpath("status").read_text().partition("RssAnon:")[2].split()[0])
        children = [int(it) for task in process.glob("task/*/children") for it in task.read_text().split()]
    except (OSError, IndexError):
        # It has just ended, and its parent will count it.
        return ProcessUsage(0, 0, 0)

    usage = ProcessUsage(cpu_ms + 1000 * sum(map(int, ended_children)) / TICKS_PER_SECOND, written, own_kib / 1024)
    for child in map(read_usage, children):
        usage.cpu_ms += child.cpu_ms
        usage.written_bytes += child.written_bytes
        usage.own_memory_mib += child.own_memory_mib
    return usage


class Light:
    """The card's script, with a directory for the light, and stand-ins for `systemctl` and `modprobe`."""

    def __init__(self, node: Any, script: str | None = None) -> None:
        root = node.directory / "card"
        self.led = root / "sys/class/leds/ACT"
        for directory in self.led, root / "bin":
            directory.mkdir(parents=True)
        (self.led / "trigger").write_text("[timer]")
        for name in "systemctl", "modprobe":
            (root / "bin" / name).symlink_to("/bin/false")

        script = script or (REPOSITORY / LIGHT).read_text()
        for path in "/boot/firmware", "/sys/class/leds", "/var/lib/":
            script = script.replace(path, f"{root}{path}")
        status = f"{node.program} status --config {node.config} --"
        (root / "light").write_text(script.replace("hypernode status --", status))

        self.process = node.spawn("light", "env", f"PATH={root}/bin:/usr/bin:/bin", "sh", root / "light")

    def sign(self) -> str | None:
        delays = [self.led / "delay_on", self.led / "delay_off"]
        return SIGNS.get(" ".join(it.read_text().strip() for it in delays if it.exists()))


def start_alert_service(node: Any) -> int:
    """Starts it as its unit does, and returns its process id."""
    words = node.command("watch", "--send", "--remember", node.directory / "memory.json")
    return int(node.spawn("watch", *words).pid)
