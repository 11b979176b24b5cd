"""The node of a relative of Bitcoin: its process, its folder and its calls.

It runs in regtest mode, in the test's own network namespace.
"""

import json
import os
from decimal import Decimal
from pathlib import Path

from .commands import run
from .waiting import wait

RPC_PORT = 19443


class CoinNode:
    # The start of its programs' names, and of the name of its .conf file.
    name = "litecoin"
    # Regtest has no history from which a wallet could estimate fees.
    node_options = ("-listen=0", "-fallbackfee=0.001")
    # What keeps it from looking for peers.
    isolation = "-connect=0"

    def __init__(self, network, directory, rpc_port=RPC_PORT):
        self.network = network
        self.directory = directory
        self.rpc_port = rpc_port
        self.node = None
        # The program with a window and its screen, if that runs in place of the daemon: see `console_window.py`.
        self.window_command = ()

    @classmethod
    def programs_folder(cls):
        """The folder that a variable such as DOGECOIN_PROGRAMS names, if it is set."""
        return os.environ.get(f"{cls.name.upper()}_PROGRAMS")

    @property
    def daemon(self):
        return Path(self.programs_folder() or "", f"{self.name}d")

    @property
    def client(self):
        return Path(self.programs_folder() or "", f"{self.name}-cli")

    @property
    def conf(self):
        return self.directory / f"{self.name}.conf"

    @property
    def cookie(self):
        return self.directory / "regtest/.cookie"

    @property
    def is_running(self):
        return self.node is not None and self.node.poll() is None

    def start_node(self, *options):
        words = ["-regtest", f"-datadir={self.directory}", self.isolation, "-dnsseed=0", "-keypool=5", "-dbcache=16"]
        # Debian's wrapper writes into the home directory.
        environment = self.network.environment | {"HOME": str(self.directory)}
        program = self.window_command or [self.daemon]
        command = [*program, *words, *self.node_options, *options]
        self.node = self.network.spawn_here(self.daemon.name, *command, env=environment)
        wait(self.daemon.name, 120, lambda: self.call("getblockchaininfo"), pause=0.2)

    def stop_node(self):
        self.node.terminate()
        self.node.wait(120)

    def call(self, *words, wallet=None):
        command = [self.client, "-regtest", f"-datadir={self.directory}"]
        if wallet:
            command.append(f"-rpcwallet={wallet}")
        text = run(*command, *(word if isinstance(word, str) else json.dumps(word) for word in words))
        try:
            return json.loads(text, parse_float=Decimal)
        except (ValueError, ArithmeticError):
            # A text has no quotes here. A hash may begin like a number with a huge exponent.
            return text.strip()
