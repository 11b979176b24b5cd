"""Damage to any of a board's files, drawn from a seed. `--size` is the number of cases for each seed.

The files are found by listing the board's directory, so the test covers those that a later version adds. It runs the
board as systemd would, and presses a button only if the page asks for one.
"""

import json
import os
import random
import shutil
import time
from pathlib import Path

import pytest
from lib.boards import kill
from lib.cards import DATABASE, JOURNAL, PASSWORD, SIGN_STATE, Card, lone_board
from lib.commands import run
from lib.namespaces import PORT
from lib.waiting import wait
from test_holder import Coin

CASES = 8
CONTACT = "http://127.0.0.1:9/anna"
KEY, CONFIGURATION, NETWORK_FILE = "key.pem", "hypernode.toml", "network.toml"
# What the page calls each file without which a node cannot start.
VITAL = {CONFIGURATION: "configuration", NETWORK_FILE: "network_file", KEY: "key"}
VITAL |= {SIGN_STATE: "sign_state", JOURNAL: "sign_state", DATABASE: "database"}
WEEK = 7 * 86_400


def garble(data, rng):
    """Garbles one page that is in use."""
    start = rng.choice([it for it in range(0, len(data), 4096) if any(data[it : it + 4096])] or [0])
    return data[:start] + rng.randbytes(len(data[start : start + 4096])) + data[start + 4096 :]


def flip(data, rng):
    at = rng.choice([at for at, byte in enumerate(data) if byte] or [0])
    return data[:at] + bytes(it ^ 1 << rng.randrange(8) for it in data[at : at + 1]) + data[at + 1 :]


HARMS = {
    "emptied": lambda data, rng: b"",
    "cut": lambda data, rng: data[: rng.randrange(len(data.rstrip(b"\0")) or 1)],
    "zeroed": lambda data, rng: bytes(len(data)),
    "garbled": garble,
    "flipped": flip,
    "deleted": None,
    "with a wrong mode": None,
}


def harm(path, how, rng):
    before = path.stat()
    if how == "deleted":
        path.unlink()
    elif how == "with a wrong mode":
        path.chmod(rng.choice([0o000, 0o200, 0o400, 0o644, 0o666]))
    else:
        with path.open("r+b") as file:
            data = HARMS[how](file.read(), rng)
            file.seek(0)
            file.write(data)
            file.truncate()
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def draw_files(card, rng):
    """One or two files. Each is one of the vital ones half of the time."""
    names = sorted(str(it.relative_to(card.directory)) for it in card.directory.rglob("*") if it.is_file())
    names = [it for it in names if "old/" not in it and "/." not in it]
    vital = [it for it in names if it in VITAL]
    return {rng.choice(rng.choice([vital, names])): rng.choice(list(HARMS)) for _ in range(rng.choice([1, 2]))}


class TrustingCoin(Coin):
    """A coin whose first restart key has been revoked."""

    def write_network_file(self):
        super().write_network_file()
        self.key_files = [self.network.directory / f"restart-{it}.pem" for it in range(2)]
        made = [run(self.network.program, "key", "new", it, "--json") for it in self.key_files]
        self.revoked, self.trusted = (json.loads(it)["public_key"] for it in made)
        self.file.write_text(f"# Restart key: {self.revoked}\n" + self.file.read_text())

    def revoke(self):
        keys = [word for file in self.key_files for word in ("--key", file)]
        change = ["--remove", self.revoked, "--add-key", self.trusted]
        # The command writes a network file into its working directory.
        program = ["env", "--chdir", self.network.directory, self.network.program]
        run(*program, "network", "trust", *keys, *change, "--config", self.founders[0].config)


def holders_board(network):
    coin = TrustingCoin(network, 4)
    *others, holder = coin.founders
    for node in others:
        node.start()
    # Like a card, this board has its own network file, and no ledger.
    shutil.copy(coin.file, holder.directory / NETWORK_FILE)
    text = holder.config.read_text().replace(str(coin.file), NETWORK_FILE)
    kept = [it for it in text.splitlines() if not it.startswith(("ledger", "listen"))]
    holder.config.write_text("\n".join([*kept, f'listen = "{holder.ip}:{PORT}"', f'http = "{holder.http}"', ""]))
    (holder.directory / "data/login.json").write_text('{"claim_ms_left": 3600000}')
    card = Card(network, holder.directory, holder.ip)
    card.claim()
    card.wait_for_health()
    coin.revoke()
    wait("the trust list", 30, lambda: coin.trusted in run(*card.command("network", "show")))
    return card, coin


def recover(card, harms, coin):
    """Waits until the board votes again, and returns the buttons that it has needed."""
    pressed = []

    def has_voted():
        if card.process.poll() is not None:
            card.start()
        if card.ask("/login").get("claim_seconds_left") is not None:
            pytest.fail("anybody may claim the board")
        if "error" in card.ask("/v1/settings") and not card.trouble():
            card.token = card.ask("/login", PASSWORD).get("token", card.token)
        if trouble := card.trouble():
            if trouble["damage"] not in [VITAL.get(it) for it in harms] + ["sign_state"] * (DATABASE in harms):
                pytest.fail(f"the page says: {trouble}")
            ways = [it["way"] for it in trouble["ways"] if it["way"] != "retry"]
            way = "new_network" if {"fetch_chain", "new_network"} <= set(ways) else ways[0]
            card.do("/rescue", PASSWORD | card.backup | {"way": way})
            pressed.append(way)
            wait("the restart", 30, lambda: card.trouble() != trouble, pause=0.1)
        status = card.do("/v1/status")
        if not coin and "database_damaged" in card.reasons():
            card.do("/v1/node", {"action": "restart"})
            wait("the buttons", 60, card.trouble, pause=0.2)
            return False
        assert status["health"] == "healthy", status["reasons"]
        # Some damage shows only when the board has run for a round.
        vote = status["sign_state"]["vote"]
        return status["sign_state"]["proven"] and vote and status["uptime_ms"] > 4_000

    wait("health", 120, has_voted, pause=0.3)
    return pressed


def prepare(card, *, is_alone):
    if is_alone:
        card.shorten_listening()
    card.do("/v1/settings", {"contact": CONTACT})
    card.back_up()


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("kind", ["holder", "lone"])
def test_board_works_again_or_says_what_is_lost(network, kind, seed, size):
    rng, taps = random.Random(f"{kind} {seed}"), []
    card, coin = holders_board(network) if kind == "holder" else (lone_board(network), None)
    prepare(card, is_alone=not coin)
    # Damage to a page that the node does not read shows only at the next check.
    unnoticed = set()
    for case in range(size or CASES):
        if not coin:
            run(*card.command("write", "--wait", record := f"record {case}"))
        before, texts = card.do("/v1/status"), {it: (card.directory / it).read_text() for it in (CONFIGURATION, KEY)}
        seal = json.loads(run(*card.command("seal", str(before["seal"]["index"]), "--json")))["id"]
        if is_killed := rng.random() < 0.5:
            kill(card.process)
        harms = draw_files(card, rng)
        network.log(f"case {case}, {'after a kill' if is_killed else 'while it runs'}: {harms}")
        for name, how in harms.items():
            harm(card.directory / name, how, rng)
        if not is_killed:
            time.sleep(rng.random() * 3)
            card.process.terminate()
            card.process.wait(60)
        card.start()
        pressed = recover(card, {*harms, *unnoticed}, coin)
        unnoticed = set() if "new_network" in pressed else unnoticed | ({DATABASE} & harms.keys())
        network.log(f"case {case} needed {pressed or 'no tap'}")
        taps += pressed[:1]

        after = card.do("/v1/status")
        assert card.do("/v1/settings")["contact"] == CONTACT
        if not (login := card.directory / "data/login.json").exists():
            assert "password is lost" in card.reasons()["file_damaged"]
            login.write_text('{"claim_ms_left": 3600000}')
            card.token = card.do("/claim", PASSWORD)["token"]
        if "new_network" in pressed:
            prepare(card, is_alone=True)
            continue
        assert after["address"] == before["address"]
        assert texts[CONFIGURATION] == (card.directory / CONFIGURATION).read_text()
        if coin:
            trusted = run(*card.command("network", "show"))
            assert coin.trusted in trusted
            assert coin.revoked not in trusted
            assert [it.status()["evidence_count"] for it in coin.founders[:-1]] == [0] * 3
            # The next case is a week later. Only the newest of these databases may be left.
            marks = list(card.directory.glob("data/old/*/chain/set-aside-by-itself"))
            assert len(marks) <= 1
            for mark in marks:
                os.utime(mark, (0, time.time() - WEEK - 60))
        elif "sign_alone" not in pressed:
            assert seal == json.loads(run(*card.command("seal", str(before["seal"]["index"]), "--json")))["id"]
            assert record in json.dumps(card.do("/v1/records"))
    print(f"{kind}, seed {seed}: {len(taps)} of {size or CASES} cases needed a tap: {sorted(taps)}")


def test_holders_board_fetches_its_chain_by_itself_only_when_that_cannot_hide_a_bad_release(network):
    card, _ = holders_board(network)
    updater = Path("/var/lib/hypernode-update")
    run("mount", "-t", "tmpfs", "none", updater.parent)
    updater.mkdir()

    def needs_tap():
        kill(card.process)
        card.zero(DATABASE)
        card.start()
        return recover(card, [DATABASE], coin=True) == ["fetch_chain"]

    (updater / "status.json").write_text('{"installing": "9.0.0"}')
    assert needs_tap()
    (updater / "status.json").write_text("{}")
    assert not needs_tap()
    assert "fetch its chain" in card.reasons()["file_damaged"]
    assert needs_tap()
    (mark,) = card.directory.glob("data/old/*/chain/set-aside-by-itself")
    os.utime(mark, (0, time.time() - WEEK - 60))
    config = card.directory / CONFIGURATION
    config.write_text('keep = "all"\n' + config.read_text())
    assert needs_tap()
    config.write_text(config.read_text().replace('"all"', '"auto"'))
    assert not needs_tap()
    assert not mark.exists()
    assert len(list(card.directory.glob("data/old/*/chain"))) == 4
