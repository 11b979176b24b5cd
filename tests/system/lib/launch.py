"""Launches a coin on the fast clock, as `docs/operate/launch-by-hand.md` says and with every default."""

import json
import re
import shutil
import tomllib

from .coin_network import Founder, make_network
from .fast_clock import HOUR
from .internet import sh

NETWORK_FILE = "/etc/hypernode/network.toml"


class Launch:
    """When it is made, the founders' registrations are sent, and their nodes run. The network begins a day later."""

    def __init__(self, world, coin, founders, *options):
        self.world, self.clock, self.coin, self.founders = world, world.clock, coin, founders
        self.file, self.weights = world.shared / "coin.toml", {}
        self.clock.start(coin.keep_mining())

        registrations = self._make_network(options)
        shutil.copy(founders[0].root / NETWORK_FILE[1:], self.file)
        self.settings = tomllib.loads(self.file.read_text())
        self.origin, self.slot_seconds = self.settings["origin"], self.settings["slot_seconds"]
        self.round_seconds = self.slot_seconds * (self.settings["slots"] + self.settings["seal_slots"])
        self.line = founders[0].say("network", "line", NETWORK_FILE).strip()
        coin.follow(self.file)

        for founder in founders:
            coin.buy(founder.name, 1)
        self.clock.run_until(self.clock.now + coin.block_seconds)
        for founder in founders:
            self._register(founder, registrations[founder.name], 1)

        for founder in founders[1:]:
            founder.say("init", "--network", self.file, "--ledger", coin.ledger)
            sh(f"echo 'contact = \"{founder.contact}\"' >>{founder.root}/etc/hypernode/hypernode.toml")
        for founder in founders:
            founder.start_services()

    def start_of(self, round_):
        return int(self.origin + round_ * self.round_seconds)

    def round_at(self, moment):
        """With the part of the round that has passed."""
        return (moment - self.origin) / self.round_seconds

    def join(self, board, weight):
        """A holder buys coins, pastes the join line, and sends the registration that the node shows."""
        self.coin.buy(board.name, weight)
        board.say("join", self.line, "--contact", board.contact, "--no-start")
        board.start_services()
        self.clock.run_until(self.clock.now + HOUR // 4)

        holder = board.get("/v1/status")["holder"]
        self._register(board, "{ip}:{port}:".format(**holder["transaction"]) + holder["address"], weight)
        self.world.network.log(f"{board} sends its registration")

    def _register(self, machine, data, weight):
        machine.address, self.weights[machine] = data.split(":")[2], weight
        self.coin.register(machine.name, data, weight)

    def _make_network(self, options):
        first, *others = self.founders
        founders = [Founder(first.name, first.ip)]
        for other in others:
            sh(f"mkdir -m 750 {other.root}/etc/hypernode")
            key = other.ask("key", "new", "/etc/hypernode/key.pem")["public_key"]
            founders.append(Founder(other.name, other.ip, key))
        restart_keys = [first.ask("key", "new", f"/root/restart-{it}.pem")["public_key"] for it in range(3)]

        def ask(*words):
            return json.loads(re.search("(?m)^{.*", first.say(*words, "--json"))[0])

        options = ["--contact", first.contact, "--ledger", self.coin.ledger, *self.coin.options, *options]
        return make_network(ask, founders, *options, restart_keys=restart_keys)
