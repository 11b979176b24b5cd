"""Networks that are ready in seconds, since all members are founders and no router stands between them.

    def test_key_reaches_another_member(network):
        net = network.start_cluster(4, "programs")
        net[1].run("kv", "put", "door", "open")
        assert net[2].run("kv", "get", "door") == "open"

Whatever asks a node fails an assertion if it gets no answer, which `wait` takes for "not yet".
"""

import json
import os
import re
import select
import signal
import time
from pathlib import Path

from . import internet, records
from .commands import REPOSITORY, attempt, children, run
from .namespaces import PORT, address
from .waiting import wait

HTTP_PORT = 6970
# The time from writing the network file to its first round, in which the nodes start.
START_SECONDS = 8

DEAD_LINE = """
table inet {name} {{
    chain forward {{ type filter hook forward priority 0; iifname "{name}" drop; oifname "{name}" drop; }}
}}
"""
# As in a home router, an answer to the node's own SYN passes, also if it is the other side's SYN.
CLOSED_PORTS = """
table inet closed_ports {
    chain input {
        type filter hook input priority 0
        ct state established,related accept
        iifname eth0 meta l4proto { tcp, udp } drop
    }
}
"""


def has_switched(status):
    return (status["switch"] or {}).get("height") is not None


class Node:
    """A node with its directory. It runs on `machine`, or in the test's own namespace if that is None."""

    def __init__(self, cluster, number):
        self.cluster, self.network, self.number, self.name = cluster, cluster.network, number, f"node-{number}"
        self.program, self.ip = self.network.program, address(number)
        self.directory = cluster.directory / self.name
        self.config, self.socket = self.directory / "hypernode.toml", self.directory / "api.sock"
        self.log = self.directory / "node.log"
        self.machine = self.pid = self.process = None

    def __repr__(self):
        return self.name

    @property
    def http(self):
        return f"{self.ip}:{HTTP_PORT}"

    def add_machine(self):
        self.machine = internet.Machine(f"node{self.number}")
        self.machine.set_addresses(self.ip)

    def close_ports(self) -> None:
        """Nobody can dial the node, but by hole punching. It must have a machine of its own."""
        self.machine.sh("nft -f -", CLOSED_PORTS)

    def make_key(self):
        """Makes the node's directory and key, and returns the public key."""
        self.directory.mkdir(parents=True, exist_ok=True)
        return json.loads(run(self.program, "key", "new", self.directory / "key.pem", "--json"))["public_key"]

    # What happens to a node

    def start(self, *options, **streams):
        # No test needs the HTTP port of a node that has a machine of its own.
        settings = {"listen": f"{self.ip}:{PORT}"} | ({} if self.machine else {"http": self.http})
        variables = [f"HYPERNODE_{key.upper()}={value}" for key, value in (settings | self.cluster.settings).items()]
        words = ["env", *variables, self.program, "run", "--config", self.config, *options]
        self.process = self.spawn("node", *words, **streams)
        self.pid = self.process.pid

    def spawn(self, log_name, *command, **options):
        """Starts a program beside the node, with a log in the node's directory."""
        return self.network.spawn(self.machine, self.directory / log_name, *command, **options)

    def send_signal(self, number):
        os.kill(self.pid, number)

    def stop(self):
        self._end(signal.SIGTERM)

    def kill(self):
        self._end(signal.SIGKILL)

    def _end(self, signal_number):
        # A node of a devnet is not our child, so only such a descriptor tells when it has ended.
        process = os.pidfd_open(self.pid)
        self.send_signal(signal_number)
        assert select.select([process], [], [], 60)[0], f"{self} does not end"
        os.close(process)
        self.pid = None

    def cut_power(self):
        """Like `kill`, but no peer sees a connection end. The node must have a machine of its own."""
        self.machine.sh("ip link set eth0 down")
        self.kill()

    def plug_in(self):
        """Brings the machine back after `cut_power`, but does not start the node."""
        self.machine.sh("ip link set eth0 up")
        self.machine.set_addresses(self.ip)

    def cut_line(self):
        """Every packet between this node and the others is lost. The node must have a machine of its own."""
        internet.sh("nft -f -", text=DEAD_LINE.format(name=self.machine.name))

    def restore_line(self):
        internet.sh(f"nft delete table inet {self.machine.name}")

    # Asking

    def command(self, *words, program=None):
        """The words of a command of `hypernode` for this node."""
        return [program or self.program, *words, "--config", self.config]

    def run(self, *words, program=None, **options):
        """The output of a command. The options are those of `commands.run`."""
        return run(*self.command(*words, program=program), **options)

    def attempt(self, *words):
        return attempt(*self.command(*words))

    def ask(self, *words, program=None):
        """The JSON answer of a command. Its exit code is ignored, since that of `status` is 1 on a degraded node."""
        answer = json.loads(attempt(*self.command(*words, "--json", program=program), seconds=30).stdout)
        assert "error" not in answer, f"{self}: {words}: {answer}"
        return answer

    def status(self):
        return self.ask("status")

    def connection(self):
        """An HTTP connection to the node's socket. Its `ask` returns None if the node does not answer."""
        return records.Api(self.cluster, self.name)

    def request(self, path, body=None):
        """The JSON with which the node's socket answers, which may be an error."""
        answer = self.connection().ask(path, body)
        assert answer is not None, f"{self} does not answer {path}"
        return answer

    def write(self, text):
        """Writes a record, and returns the node's answer when the record is sealed."""
        words = ["--unix-socket", self.socket, "-d", json.dumps({"content": text})]
        return json.loads(run("curl", "-sf", *words, "http://node/v1/records?wait=sealed"))

    def blocks_from(self, height):
        while blocks := self.ask("blocks", str(height), "--count", "64")["blocks"]:
            yield from blocks
            height += len(blocks)

    def is_healthy(self):
        return self.request("/health").get("health") == "healthy"


class Cluster:
    """The nodes of one network, numbered from 1. `settings` are given to each node that starts."""

    def __init__(self, network, count, **settings):
        self.network, self.directory, self.settings = network, network.directory / "net", settings
        self.file, self.round_seconds = self.directory / "network.toml", None
        # The seconds that a change of the rules may take.
        self.patience = 900 if network.has_defaults else 180
        self.nodes = [Node(self, number) for number in range(1, count + 1)]

    def __getitem__(self, number):
        return self.nodes[number - 1]

    def __iter__(self):
        return iter(self.nodes)

    def found(self, profile, *, slot_seconds=1, slots=2, own_machines=False):
        """Makes the files of a network whose founders are all these nodes. Without a profile it keeps rules 1."""
        if not own_machines:
            internet.sh(f"ip route add local {address(0)}/24 dev lo")
        founders = ""
        for node in self:
            if own_machines:
                node.add_machine()
            founders += f'[[founders]]\npublic_key = "{node.make_key()}"\nendpoint = "{node.ip}:{PORT}"\n'
        text = f"# Rules 2 for: {profile}\n" if profile else ""
        text += f'name = "local"\norigin = {int(time.time()) + START_SECONDS}\nsource = "members"\n'
        text += f"slot_seconds = {slot_seconds}\nslots = {slots}\nseal_slots = 1\n"
        self.file.write_text(text + founders + (REPOSITORY / "tests/rust/parameters.toml").read_text())
        self.round_seconds = slot_seconds * (slots + 1)
        for node in self:
            run(node.program, "init", "--network", self.file, "--dir", node.directory)

    def found_with_defaults(self, profile):
        """Like `found`, but by `hypernode network new`, with the slots and limits that users get."""
        for node in self:
            node.ip = node.ip if node.machine else f"127.0.0.{node.number}"
        first, *others = self
        words = ["network", "new", "--for", profile, "--name", "local", "--as", first.name, "--clock", "local"]
        words += ["--start", "5s", "--no-start", "--dir", first.directory, "--listen", f"{first.ip}:{PORT}"]
        run(first.program, *words, *(f"--member={node}={node.make_key()}" for node in others))
        self.file = first.directory / "network.toml"
        for node in others:
            run(node.program, "init", "--network", self.file, "--dir", node.directory)

    def start(self, count=None):
        """Starts all nodes, or the first `count`, and returns when they have rules 2."""
        for node in self.nodes[:count]:
            node.start()
        # Members switch once nearly all are known to run a version with rules 2.
        wait("rules 2", self.patience, lambda: all(node.status()["rules"]["pace_ms"] for node in self.nodes[:count]))

    def wait_for_switch(self):
        wait("the switch", self.patience, lambda: all(has_switched(node.status()) for node in self))

    def start_as_devnet(self, *options, slot="1s"):
        """Lets `hypernode devnet` make the files and start the nodes, and returns when it is ready."""
        words = ["devnet", "--nodes", str(len(self.nodes)), "--slot", slot, "--dir", self.directory, *options]
        devnet = self.network.spawn_here("devnet", self.network.program, *words)
        wait("the devnet to be ready", 60, lambda: "\nready" in (self.network.directory / "devnet.log").read_text())
        for node in self:
            node.ip = re.search(r'listen = "(.*):', node.config.read_text())[1]
            [node.pid] = [it for it in children(devnet.pid) if f"/{node}/" in Path(f"/proc/{it}/cmdline").read_text()]
