"""Starts the script that plays all other members, and sets up the measured node on a machine of its own."""

import argparse
import json
import os
import subprocess
from pathlib import Path
from typing import Any

from lib import internet
from lib.boards import Network
from lib.cluster import HTTP_PORT, Cluster
from lib.commands import run

from .programs import visit_pace

NODE_IP, SCRIPTED_IPS = "12.0.0.1", "32.0.0.0/4"
# If other work on the machine delayed the votes, the node would repeat them.
PRIORITY = -15


class Stage:
    """There is one node for each program. All have the same key and address, so only one may run at a time."""

    def __init__(self, network: Network, options: argparse.Namespace, programs: list[Path]) -> None:
        self.network, self.options = network, options
        # A reader runs beside a PoW node, which no small board can.
        memory = options.memory or ("1GB" if options.role == "reader" else "512MB")
        shown = {"http": f"{NODE_IP}:{HTTP_PORT}"} if options.visitors else {}
        self.cluster = Cluster(network, len(programs), memory=memory, public_list="on", **shown)
        self.nodes: list[Any] = list(self.cluster)

        machine = internet.Machine("node")
        machine.set_addresses(NODE_IP)
        internet.sh(f"ip route add local {SCRIPTED_IPS} dev lo")
        for node, program in zip(self.nodes, programs, strict=True):
            node.ip, node.machine, node.program = NODE_IP, machine, program
            node.directory.mkdir(parents=True, mode=0o700)

    def begin(self, lead_seconds: int, *, is_history_only: bool = False) -> Any:
        """Returns the script's first report, when it has signed the earlier rounds. Its commits are kept back."""
        options = self.options
        asked = {
            "directories": [str(node.directory) for node in self.nodes],
            "node_ip": NODE_IP,
            "role": options.role,
            "seed": options.seed,
            "members": options.members,
            "slots": options.slots,
            "slot_seconds": options.slot,
            # The node starts within the round on which it votes first.
            "lead_seconds": min(lead_seconds, options.slots * options.slot),
            "first_live_round": options.rounds,
            "is_history_only": is_history_only,
            "visit_pace": visit_pace(self.nodes[0].program, options.visits_per_hour),
        }
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.script = self.network.spawn_here("script", os.environ["SCRIPTED_MEMBERS"], json.dumps(asked), **pipes)
        first = self.ask("stall")
        # Signing the past can take minutes, and must not hold up other runs.
        os.setpriority(os.PRIO_PROCESS, self.script.pid, PRIORITY)

        for node in self.nodes:
            ledger = ["--ledger", node.directory / "ledger.db"] if options.role == "reader" else []
            run(node.program, "init", "--network", node.directory / "network.toml", *ledger, "--dir", node.directory)
        return first

    def start(self, node: Any, *words: str) -> None:
        """Starts a node ahead of the machine's other work. All its threads inherit that priority."""
        own = os.getpriority(os.PRIO_PROCESS, 0)
        os.setpriority(os.PRIO_PROCESS, 0, PRIORITY)
        node.start(*words)
        os.setpriority(os.PRIO_PROCESS, 0, own)

    def ask(self, command: str = "report") -> Any:
        print(command, file=self.script.stdin, flush=True)
        line = self.script.stdout.readline()
        if not line:
            raise RuntimeError("the script has ended")
        self.check_nodes_run()
        return json.loads(line)

    def check_nodes_run(self) -> None:
        for node in self.nodes:
            if node.pid and node.process.poll() is not None:
                raise RuntimeError(f"{node.program} has ended with the code {node.process.returncode}")
