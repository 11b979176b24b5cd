"""The owners of some nodes of a `Cluster`, and the alerts that they get on their pages of `ntfy.py`."""

import json
import re
import subprocess
import time

from .boards import Network, kill
from .cluster import Node
from .ntfy import IP, PUBLIC_NAME, Ntfy
from .public_alerts import TEXTS
from .waiting import wait

ALARM, ALL_CLEAR = (it.replace("WHO", r".+") for it in TEXTS["off"])
# Tells the contacts that owners set later from their first ones.
NEW_SECRET = "tell-only-readers"
# The third watcher writes two minutes after the first.
ALARM_SECONDS_MAX = 300


class Owners:
    def __init__(self, network: Network, boards: list[Node]) -> None:
        self.network, self.boards = network, boards
        self.senders: dict[Node, subprocess.Popen[str]] = {}
        # When each board that has lost its power did so.
        self.cuts: dict[str, list[float]] = {}

    def set_first_contacts(self) -> None:
        for node in self.boards:
            node.run("watch", "--contact", Ntfy.contact(node.name))

    def start_senders(self, nodes: list[Node]) -> None:
        """Runs `hypernode watch` beside these nodes, as the package does."""
        for node in nodes:
            wait(f"the socket of {node}", 60, node.socket.exists, pause=0.1)
            words = node.command("watch", "--send", "--remember", node.directory / "watch.json")
            self.senders[node] = node.spawn("watch", *words)

    def stop_sender(self, node: Node) -> None:
        if node in self.senders:
            kill(self.senders.pop(node))

    def watchers_of(self, node: Node) -> list[str]:
        """The addresses of the members that would write for a board, in their order."""
        return list(node.request("/v1/status")["alerts"]["watchers"])

    def set_new_contacts(self) -> None:
        """They are at ntfy.sh, for which a reader counts its messages."""
        self.network.name_server.names[PUBLIC_NAME] = [IP]
        for node in self.boards:
            node.run("watch", "--contact", f"https://{PUBLIC_NAME}/{node.name}?tags={NEW_SECRET}.{node.name}.end")

    def find_keepers(self, nodes: list[Node]) -> list[Node]:
        """Those of the nodes that have another owner's new contact in any file."""
        pattern = rf"{NEW_SECRET}\.(.+?)\.end".encode()

        def keeps(node: Node) -> bool:
            files = (it for it in node.directory.rglob("*") if it.is_file())
            names = {name for it in files for name in re.findall(pattern, it.read_bytes())}
            return bool(names - {node.name.encode()})

        return [it for it in nodes if keeps(it)]

    def count_by_quota(self, readers: list[Node]) -> int:
        """How many messages to ntfy.sh the readers remember for today."""
        quotas = (json.loads((it.directory / "watch.json").read_text())["quota"] for it in readers)
        return sum(it["used"].get("ntfy_sh", {}).get("messages", 0) for it in quotas)

    def cut_power(self, node: Node) -> None:
        """Also for a node that has no owner, or no power."""
        if node.pid:
            self.cuts.setdefault(node.name, []).append(time.time())
            node.cut_power()
        self.stop_sender(node)

    def times_of(self, node: Node, text: str) -> list[float]:
        """The seconds from a board's last power cut until each such message to its owner."""
        cut_at = self.cuts[node.name][-1]
        later = [it for it in self.network.ntfy.messages if it.owner == node.name and it.at > cut_at]
        return [it.at - cut_at for it in later if re.search(text, it.text, re.MULTILINE)]

    def wait_for_alarm(self, node: Node) -> float:
        """Returns the seconds from the power cut until the owner was told."""
        seconds = self.cuts[node.name][-1] + ALARM_SECONDS_MAX - time.time()
        return float(wait(f"the alarm about {node}", seconds, lambda: self.times_of(node, ALARM))[0])

    def false_alerts(self) -> list[str]:
        """All messages to owners whose boards had not lost their power."""
        early = [it for it in self.network.ntfy.messages if it.at < self.cuts.get(it.owner, [time.time()])[0]]
        return [f"{it.owner}: {it.text}" for it in early]
