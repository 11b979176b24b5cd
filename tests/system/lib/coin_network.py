"""Makes a coin's network with `hypernode network new`, as `docs/operate/launch-by-hand.md` says.

A test that takes its network file from here gets the form that maintainers get today.
"""

import json
from dataclasses import dataclass
from pathlib import Path

from .commands import run


@dataclass(frozen=True)
class Founder:
    name: str
    # IP, or IP:PORT.
    address: str
    # The first founder gets its key from `network new`.
    public_key: str | None = None


@dataclass(frozen=True)
class Server:
    """A founder whose files are in a directory of this machine."""

    name: str
    address: str
    directory: Path
    ledger: Path


def short_rounds(slot_seconds, slots, start_seconds):
    """Options for real time. The default round takes an hour, and the machine of a test may have no time server."""
    return ["--slot", f"{slot_seconds}s", "--slots", str(slots), "--start", f"{start_seconds}s", "--clock", "local"]


def make_network(ask, founders, *options, restart_keys=()):
    """Returns the data that registers each founder, by name.

    `ask` runs a command of `hypernode` on the first founder's machine, and returns its JSON answer.
    """
    first, *others = founders
    words = ["network", "new", "--name", "coin", "--as", first.name, "--public", first.address, "--no-start"]
    for it in others:
        words += ["--member", f"{it.name}={it.public_key}@{it.address}"]
    for key in restart_keys:
        words += ["--restart-key", key]
    if not restart_keys and "--restart-key" not in options:
        words.append("--no-restart-keys")

    return {it["name"]: it["data"] for it in ask(*words, *options)["registrations"]}


def set_up_servers(program, servers, *options):
    """Makes the network and the files of each server. Returns the network file, and what `make_network` returns."""

    def ask(*words):
        return json.loads(run(program, *words, "--json"))

    for it in servers:
        it.directory.mkdir(parents=True, exist_ok=True)

    first, *others = servers
    founders = [Founder(first.name, first.address)]
    for it in others:
        founders.append(Founder(it.name, it.address, ask("key", "new", it.directory / "key.pem")["public_key"]))
    registrations = make_network(ask, founders, *options, "--ledger", first.ledger, "--dir", first.directory)

    file = first.directory / "network.toml"
    for it in others:
        ask("init", "--network", file, "--ledger", it.ledger, "--dir", it.directory)
    return file, registrations
