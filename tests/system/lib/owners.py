"""The owners of some nodes of a `Cluster`, and the alerts that they get on their pages of `ntfy.py`."""

import re
import subprocess
import time

from .boards import Network, kill
from .cluster import Node
from .ntfy import Ntfy
from .public_alerts import TEXTS
from .waiting import wait

ALARM = TEXTS["off"][0].replace("WHO", r".+")
# The third watcher writes two minutes after the first.
ALARM_SECONDS_MAX = 300


class Owners:
    def __init__(self, network: Network, boards: list[Node]) -> None:
        self.network, self.boards = network, boards
        self.senders: dict[Node, subprocess.Popen[str]] = {}
        # When each board that has lost its power first did so.
        self.cut_at: dict[str, float] = {}

    def join_options(self, node: Node) -> list[str]:
        return ["--contact", Ntfy.contact(node.name)] if node in self.boards else []

    def start_senders(self, nodes: list[Node]) -> None:
        """Runs `hypernode watch` beside these nodes, as the package does."""
        for node in nodes:
            wait(f"the socket of {node}", 60, node.socket.exists, pause=0.1)
            self.senders[node] = node.spawn("watch", *node.command("watch", "--send"))

    def find_watched(self) -> list[Node]:
        """The boards for which another member would write."""
        return [it for it in self.boards if it.request("/v1/watch")["watchers"]]

    def cut_power(self, node: Node) -> None:
        """Also for a node that has no owner, or no power."""
        if node.pid:
            self.cut_at.setdefault(node.name, time.time())
            node.cut_power()
        if node in self.senders:
            kill(self.senders.pop(node))

    def wait_for_alarm(self, node: Node) -> float:
        """Returns the seconds from the power cut until the owner was told."""
        cut_at = self.cut_at[node.name]

        def find() -> list[float]:
            later = [it for it in self.network.ntfy.messages if it.owner == node.name and it.at > cut_at]
            return [it.at for it in later if re.match(ALARM, it.text)]

        return wait(f"the alarm about {node}", cut_at + ALARM_SECONDS_MAX - time.time(), find)[0] - cut_at

    def false_alerts(self) -> list[str]:
        """All messages to owners whose boards had not lost their power."""
        messages = self.network.ntfy.messages
        return [f"{it.owner}: {it.text}" for it in messages if it.at < self.cut_at.get(it.owner, time.time())]
