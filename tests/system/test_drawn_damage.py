"""Damage to any of a board's files, drawn from a seed. `--size` is the number of cases for each seed.

The files are found by listing the board's directory, so the test covers those that a later version adds. In a third of
the cases the card is also full or read-only at first. The test runs the board as systemd would, and presses a button
only if the page asks for one. The buttons must be those that the model needs, which `repair-outcomes.txt` lists.
"""

import itertools
import json
import os
import random
import shutil
import signal
import time
from pathlib import Path

import pytest
from lib.boards import kill
from lib.cards import CARD_MIB, DATABASE, JOURNAL, PASSWORD, SIGN_STATE, Card, lone_board
from lib.commands import run
from lib.namespaces import PORT
from lib.waiting import wait
from test_holder import Coin

CASES = 8
CONTACT = "http://127.0.0.1:9/anna"
KEY, KEY_COPY, CONFIGURATION, NETWORK_FILE = "key.pem", "sign/key.copy", "hypernode.toml", "network.toml"
# What the page calls each file without which a node cannot start.
VITAL = {CONFIGURATION: "configuration", NETWORK_FILE: "network_file", KEY: "key"}
VITAL |= {SIGN_STATE: "sign_state", JOURNAL: "sign_state", DATABASE: "database"}
WEEK = 7 * 86_400

# What the model calls files and harms. No other file may need a button.
MODEL_FILES = {CONFIGURATION: "Configuration", NETWORK_FILE: "Network", KEY: "Key", KEY_COPY: "KeyCopy"}
MODEL_FILES |= {SIGN_STATE: "SignState", DATABASE: "Database", JOURNAL: "Journal"}
MODEL_FILES |= {"hypernode.last-good": "LastGood", "hypernode.last-good.copy": "LastGoodCopy"}
MODEL_FILES |= {"data/way-back.json": "WayBack", "data/way-back.json.copy": "WayBackCopy"}
MODEL_HARMS = {"flipped": "Garbled", "deleted": "Missing", "with a wrong mode": "Exposed"}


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
    "unreadable": None,
    "with a wrong mode": None,
}


def harm(card, name, how, rng):
    before = (path := card.directory / name).stat()
    if how == "deleted":
        path.unlink()
    elif how == "unreadable":
        card.make_unreadable(name)
    elif how == "with a wrong mode":
        path.chmod(rng.choice([0o000, 0o200, 0o400, 0o644, 0o666]))
    else:
        with path.open("r+b") as file:
            data = HARMS[how](file.read(), rng)
            file.seek(0)
            file.write(data)
            file.truncate()
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def draw_files(card, ending, rng):
    """One or two files. Each is one of the vital ones half of the time."""
    names = sorted(str(it.relative_to(card.directory)) for it in card.directory.rglob("*") if it.is_file())
    names = [it for it in names if "old/" not in it and "/." not in it]
    if ending == "running":
        # This is LMDB's shared memory. A card cannot change it while it is in use, but a write to the file would.
        names.remove("data/chain/lock.mdb")
    vital = [it for it in names if it in VITAL]
    return {rng.choice(rng.choice([vital, names])): rng.choice(list(HARMS)) for _ in range(rng.choice([1, 2]))}


def read_outcomes():
    """The model's buttons, by board, ending and set of harms."""
    outcomes = {}
    for line in Path(__file__).with_name("repair-outcomes.txt").read_text().splitlines():
        if not line.startswith("#"):
            case, buttons = line.split("->")
            kind, ending, *first, last = case.split()
            file, harms = last.split(":")
            for how in harms.split(","):
                outcomes[kind, ending, frozenset([*first, f"{file}:{how}"])] = frozenset(buttons.split())
    return outcomes


def in_the_model(name, how, ending):
    """What a harm may amount to in the model. None stands for no harm."""
    is_partial = how in ("garbled", "flipped")
    # Each of these hits only one of the sign state's two pages.
    if name not in MODEL_FILES or (name == SIGN_STATE and is_partial):
        return [None]
    may_miss = name == JOURNAL or (name in (KEY, DATABASE) and (is_partial or how == "cut"))
    is_written_again = ending == "running" and name in (KEY, KEY_COPY, SIGN_STATE, DATABASE) and how != "unreadable"
    named = f"{MODEL_FILES[name]}:{MODEL_HARMS.get(how, how.capitalize())}"
    return [named, None] if may_miss or is_written_again else [named]


def expected_outcomes(kind, ending, harms):
    """Each set of buttons that the model needs for something that these harms may amount to."""
    outcomes, expected = read_outcomes(), set()
    # A node that is harmed while it runs may crash.
    for model_ending in ["stopped", "killed"] if ending == "running" else [ending]:
        for drawn in itertools.product(*(in_the_model(name, how, ending) for name, how in harms.items())):
            named = frozenset(filter(None, drawn))
            each = [outcomes.get((kind, model_ending, frozenset([it])), ()) for it in named]
            expected.add(outcomes.get((kind, model_ending, named), frozenset().union(*each)))
    return expected


class TrustingCoin(Coin):
    """A coin whose first restart key has been revoked."""

    def set_up_nodes(self):
        # The last founder becomes the holder's board.
        self.network.mount_tmpfs(self.founders[-1].directory, CARD_MIB)
        self.key_files = [self.network.directory / f"restart-{it}.pem" for it in range(2)]
        made = [run(self.network.program, "key", "new", it, "--json") for it in self.key_files]
        self.revoked, self.trusted = (json.loads(it)["public_key"] for it in made)
        super().set_up_nodes("--restart-key", self.revoked)

    def revoke(self):
        keys = [word for file in self.key_files for word in ("--key", file)]
        change = ["--remove", self.revoked, "--add-key", self.trusted]
        # The command writes a network file into its working directory.
        program = ["env", "--chdir", self.network.directory, self.network.program]
        run(*program, "network", "trust", *keys, *change, "--alone", "--config", self.founders[0].config)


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


def log_in_again(card):
    if card.ask("/login").get("claim_seconds_left") is not None:
        pytest.fail("anybody may claim the board")
    if "error" in card.ask("/v1/settings") and not card.trouble():
        card.token = card.ask("/login", PASSWORD).get("token", card.token)


def start_on_failing_disk(card, disk):
    """Starts the board, and then lets its disk recover. Returns the buttons of its page, and the backup from there."""
    card.set_disk(disk)
    card.start()
    log_in_again(card)
    trouble, backup = card.trouble(), {}
    # A node may run on a full disk, and an owner without password and login sees no trouble.
    ways = trouble and [it["way"] for it in trouble["ways"]]
    if trouble:
        assert trouble["damage"] == "disk", trouble
        if "download" in ways:
            backup = card.ask("/rescue", PASSWORD | {"way": "download"})
            assert "file" in backup or backup["error"]["code"] == "no_password", backup

    card.set_disk("sound")
    # A page that has read this signal starts again, as it would within a minute.
    card.process.send_signal(signal.SIGHUP)
    wait("the restart", 30, lambda: (card.trouble() or {}).get("damage") != "disk", pause=0.1)
    return ways, backup.get("file")


def recover(card, harms, coin):
    """Waits until the board votes again, and returns the buttons that it has needed."""
    pressed = []

    def has_voted():
        if card.process.poll() is not None:
            card.start()
        log_in_again(card)
        if trouble := card.trouble():
            if trouble["damage"] not in [VITAL.get(it) for it in harms] + ["sign_state"] * (DATABASE in harms):
                pytest.fail(f"the page says: {trouble}")
            # The owner of a lone board knows that there is nobody to wait for.
            ways = [it["way"] for it in trouble["ways"] if it["way"] not in ("retry", "listen")]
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


def strike(card, ending, rng):
    """Ends the board and harms its files, in one order or the other. Returns the harms."""
    if ending == "killed":
        kill(card.process)
    elif ending == "stopped":
        card.stop()
    harms = draw_files(card, ending, rng)
    for name, how in harms.items():
        harm(card, name, how, rng)
    if ending == "running":
        time.sleep(rng.random() * 3)
        card.process.terminate()
        card.process.wait(60)
    return harms


def play_case(card, coin, rng):
    """Draws a case, and compares its outcome with the model's. Returns the buttons that it has needed."""
    ending, disk = rng.choice(["killed", "stopped", "running"]), rng.choice(["sound"] * 4 + ["full", "read-only"])
    harms = strike(card, ending, rng)
    card.network.log(f"{ending}, on a {disk} card: {harms}")

    ways, backup = (card.start(), None) if disk == "sound" else start_on_failing_disk(card, disk)
    pressed = recover(card, harms, coin)
    card.bad_files.clear()
    if DATABASE in harms:
        # Damage to a page that the node does not read shows only in the check after a crash.
        kill(card.process)
        card.start()
        pressed += recover(card, harms, coin)

    expected = expected_outcomes("holder" if coin else "lone", ending, harms)
    if ways:
        assert {*pressed, *["no_download"] * ("download" not in ways)} in expected
    else:
        assert set(pressed) in [it - {"no_download"} for it in expected]
    if backup:
        assert card.do("/v1/node/preview", PASSWORD | {"file": backup})["is_public"] == bool(coin)
    return pressed


@pytest.mark.parametrize("seed", range(2))
@pytest.mark.parametrize("kind", ["holder", "lone"])
def test_board_works_again_or_says_what_is_lost(network, kind, seed, size):
    rng, taps = random.Random(f"{kind} {seed}"), []
    card, coin = holders_board(network) if kind == "holder" else (lone_board(network), None)
    prepare(card, is_alone=not coin)
    for case in range(size or CASES):
        if not coin:
            run(*card.command("write", "--wait", record := f"record {case}"))
        before, texts = card.do("/v1/status"), {it: (card.directory / it).read_text() for it in (CONFIGURATION, KEY)}
        seal = json.loads(run(*card.command("seal", str(before["seal"]["index"]), "--json")))["id"]

        pressed = play_case(card, coin, rng)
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
