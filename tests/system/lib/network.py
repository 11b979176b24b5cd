"""A network of nodes, each a process in a namespace of its own, and what they say of themselves. `tests/system/partitions` and `tests/system/writers`
use it."""

import json
import os
import signal
import subprocess
import time

from .namespaces import PORT, address, spawn, stop

PARAMETERS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../parameters.toml")


class Net:
    """The nodes, their files, and what they say."""

    def __init__(self, binary, directory, links, nodes, slot, slots, parameters=()):
        """`parameters` are lines of the network file that take the place of others: `("record_bytes = 65536", "record_bytes = 1000")`."""
        self.binary, self.directory, self.links = binary, directory, links
        self.nodes = range(1, nodes + 1)
        self.slot_s, self.round_s = slot, slot * (slots + 1)
        self.slots = slots
        self.children = {}
        keys = []
        for node in self.nodes:
            os.mkdir(f"{directory}/{node}")
            keys.append(json.loads(self.run("key", "new", f"{directory}/{node}/key.pem", "--json"))["public_key"])
        self.origin = int(time.time()) + 8
        text = f'name = "partitions"\norigin = {self.origin}\nslot_seconds = {slot}\n'
        text += f'slots = {slots}\nseal_slots = 1\nsource = "members"\n'
        for node, key in enumerate(keys, 1):
            text += f'[[founders]]\npublic_key = "{key}"\nendpoint = "{address(node)}:{PORT}"\n'
        with open(f"{directory}/partitions.toml", "w") as file:
            text += open(PARAMETERS).read()
            for old, new in parameters:
                assert old in text, old
                text = text.replace(old, new)
            file.write(text)
        for node in self.nodes:
            self.run("init", "--network", f"{directory}/partitions.toml", "--dir", f"{directory}/{node}")

    def run(self, *words):
        done = subprocess.run([self.binary, *words], capture_output=True, text=True, timeout=30)
        if done.returncode != 0:
            raise SystemExit(f"{' '.join(words)}: {done.stderr}")
        return done.stdout

    def config(self, node):
        return f"{self.directory}/{node}/hypernode.toml"

    def start(self, node, ip=None):
        ip = ip or address(node)
        command = [self.binary, "run", "--config", self.config(node)]
        listen = {"HYPERNODE_LISTEN": f"{ip}:{PORT}"}
        self.children[node] = (spawn(command, ip, self.links, f"{self.directory}/{node}/log", listen), ip)

    def stop(self, node):
        child, ip = self.children.pop(node)
        stop(child, ip, self.links)

    def kill(self, node):
        """As if its power went."""
        child, ip = self.children.pop(node)
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        self.links.leave(ip)

    def ask(self, node, *words):
        """The JSON answer of a command; nothing while the node does not answer."""
        command = [self.binary, *words, "--json", "--config", self.config(node)]
        answer = subprocess.run(command, capture_output=True, text=True, timeout=30)
        # A node that is degraded answers, too, and its status ends with 1.
        found = json.loads(answer.stdout)
        return None if "error" in found else found

    def status(self, node):
        return self.ask(node, "status")

    def tips(self, nodes):
        found = [self.status(node) for node in nodes]
        return [(it["tip"]["height"], it["tip"]["hash"]) if it else None for it in found]

    def wait(self, what, seconds, condition):
        """How long it took until something is so."""
        start = time.monotonic()
        while time.monotonic() - start < seconds:
            if condition():
                return time.monotonic() - start
            time.sleep(0.1)
        raise SystemExit(f"{what}: not within {seconds:.0f} s; tips {self.tips(self.children)}")

    def agree(self, nodes):
        tips = self.tips(nodes)
        return None not in tips and len(set(tips)) == 1

    def round_begins(self):
        """Waits for the start of a round."""
        past = (time.time() - self.origin) % self.round_s
        time.sleep(self.round_s - past)
        return int((time.time() - self.origin + 0.5) // self.round_s)

    def blocks(self, node, low):
        """Blocks of the best chain from a height on, with their messages."""
        found = []
        while True:
            some = self.ask(node, "blocks", str(low), "--count", "64")["blocks"]
            if not some:
                return found
            found += some
            low += len(some)
