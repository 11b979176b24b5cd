"""A phone in a board's home: a Chromium of 390 by 844 pixels."""

import json
import os
import subprocess

from . import internet
from .boards import HTTP_PORT
from .commands import REPOSITORY
from .waiting import wait


class Phone:
    """Its orders are carried out by tests/page/phone.cjs."""

    def __init__(self, board, pictures, from_disk=False):
        self.board, self.name, self.taps, self.fields = board, board.name, 0, 0
        network, machine = board.network, internet.Machine(f"{board}-phone", board.router)
        machine.set_addresses("192.168.1.50")
        network.name_server.names[f"{board}.fritz.box"] = [board.ip]
        self._start_browser(network, machine, pictures, from_disk)

    def _start_browser(self, network, machine, pictures, from_disk):
        words = ["node", REPOSITORY / "tests/page/phone.cjs", *(["--pictures", pictures] if pictures else [])]
        words += ["--from-disk"] if from_disk else []
        environment = network.environment | {
            "NODE_PATH": REPOSITORY / "target/page/node_modules",
            "TMPDIR": network.directory,
            "HOME": os.environ["HOME"],
        }
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self.browser = network.spawn(machine, f"{self.name}-phone", *words, env=environment, **pipes)
        self.order("open", "about:blank")

    def order(self, *words):
        print(json.dumps(words), file=self.browser.stdin, flush=True)
        answer = self.browser.stdout.readline()
        if not answer:
            raise RuntimeError(f"the phone of {self.name} has failed at {words}: see its log")
        return json.loads(answer)

    def tap(self, selector):
        self.taps += 1
        self.order("tap", selector)

    def type(self, selector, text):
        self.taps, self.fields = self.taps + 1, self.fields + 1
        self.order("type", selector, text)

    def choose_wallet(self, name: str) -> None:
        """`name` is the wallet's for `registry register --wallet`."""
        self.taps += 2
        self.order("select", "select[name=wallet]", name)

    def sees(self, selector, text="", seconds=60):
        def has_text():
            shown = self.order("read", selector)
            assert any(text in it for it in shown), self.order("read", "main")
            return shown

        return wait(f'"{text}" in {selector} at {self.name}', seconds, has_text, pause=0.5)

    def look(self, name):
        self.order("look", f"{self.name}-{name}")


class LocalPhone(Phone):
    """A phone in the test's own namespace, for the nodes of `cluster.py`."""

    def __init__(self, network, name, config):
        self.name, self.taps, self.fields = name, 0, 0
        self._start_browser(network, None, config.getoption("pictures"), config.getoption("from_disk"))


def claim(phone):
    phone.order("open", f"http://{phone.name}.fritz.box:{HTTP_PORT}/")
    phone.type("#login [name=password]", f"the password of {phone.name}")
    phone.tap("#login .primary")
