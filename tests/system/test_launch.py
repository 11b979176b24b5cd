"""The launch kit, as `docs/operate/launch-by-hand.md` uses it: `network new`, `network check` and payout files."""

import json
import os
import re
import shlex
import subprocess
import time
from collections import Counter
from decimal import Decimal

import pytest
from lib.coin_network import Founder, make_network
from lib.waiting import wait

FOUNDERS = ("one", "two", "three")
# One item of the lists `readers` and `restart_keys`.
READER = r'"\w{64}@[^"]*",? ?'
RESTART_KEY = r'"\w{64}"(, |(?=\]))'


class Launch:
    """A maintainer's directory, with a ledger whose blocks come every minute."""

    def __init__(self, network):
        self.network, self.file = network, network.directory / "one/network.toml"
        self.keys = {}
        for name in ("two", "three", "a", "b", "c"):
            (network.directory / name).mkdir(mode=0o700)
            self.keys[name] = self.ask("key", "new", f"{name}/key.pem")["public_key"]
        self.write_ledger("new", "--at", int(time.time()) - 7260)

    def run(self, *words):
        command = [self.network.program, *map(str, words)]

        def run_unless_ledger_is_behind():
            done = subprocess.run(command, cwd=self.network.directory, capture_output=True, text=True)
            if "--payout" in words and done.returncode == os.EX_TEMPFAIL:
                return self.write_ledger("mine")
            return done

        return wait("a block after the payout's period", 60, run_unless_ledger_is_behind)

    def ask(self, *words):
        done = self.run(*words, "--json")
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def refusal(self, *words):
        done = self.run(*words)
        assert done.returncode in (1, 2), done.stdout + done.stderr
        return done.stderr

    def status(self):
        return json.loads(self.run("status", "--config", "one", "--json").stdout)

    def write_ledger(self, *words):
        self.ask("pow-ledger", *words, "ledger.db")

    def found(self, subnet, *options):
        """Returns what the founders have to register."""
        founders = [Founder(name, f"{subnet}.{number}", self.keys.get(name)) for number, name in enumerate(FOUNDERS, 1)]
        options = ["--dir", "one", "--collateral", 50, "--ledger", "ledger.db", "--clock", "local", *options]
        return list(make_network(self.ask, founders, *options, restart_keys=[self.keys[it] for it in "abc"]).values())

    def register(self, owner, data, coins=51):
        self.write_ledger("pay", "--to", owner * 56, "--amount", coins)
        self.write_ledger("register", "--owner", owner * 56, "--data", data)

    def mine_until_now(self):
        self.write_ledger("mine", "--blocks", 120, "--at", int(time.time()) - 7200, "--spacing", "1m")

    def check(self, pattern="^$", replacement="", count=0, ledger=("--ledger", "ledger.db")):
        """The codes of the findings after an edit of the network file."""
        edited = self.network.directory / "edited.toml"
        text = self.file.read_text().replace('"local"', '"synchronised"')
        edited.write_text(re.sub(pattern, replacement, text, count=count))
        done = self.run("network", "check", edited, *ledger, "--strict", "--json")
        answer = json.loads(done.stdout)
        warnings = answer["errors"] + answer["warnings"]
        assert done.returncode == bool(warnings) and all(it["action"] for it in warnings), done.stdout
        return {it["code"] for it in warnings}


@pytest.fixture
def launch(network):
    return Launch(network)


def test_check_passes_the_defaults_and_names_each_mistake(launch):
    registrations = launch.found("203.0.113")
    assert launch.check(ledger=()) == {"ledger_unchecked"}
    assert launch.check(ledger=("--ledger", "missing.db")) == {"ledger_unreadable"}
    assert launch.check() == {"ledger_empty"}
    launch.write_ledger("mine", "--at", int(time.time()) - 7200)
    assert launch.check() >= {"ledger_stale", "founder_unregistered"}
    for owner, data in zip("abc", registrations, strict=True):
        launch.register(owner, data)
    launch.mine_until_now()
    assert launch.check() == set()
    for edit, codes in [
        (("collateral = 50", "collateral = 52"), "founder_unregistered"),
        ((r'(?s)\[\[founders\]\][^[]*"three".*', ""), "few_founders strangers_registered"),
        (("forge_peers_min = 1", "forge_peers_min = 4"), "forge_peers"),
        (("voting_rounds = 168", "voting_rounds = 20"), "votes_lost_soon"),
        (("endpoint = .*", ""), "endpoint_missing"),
        (("203.0.113.2", "192.168.1.2"), "endpoint_private reader_private founder_differs"),
        (("203.0.113.2", "[2001:db8::2]"), "endpoint_ipv6"),
        (("203.0.113.2:6969", "203.0.113.1:7000"), "founder_differs"),
        (("@203.0.113.2", "@203.0.113.3"), "reader_key"),
        ((READER, "", 1), "two_readers"),
        ((READER, "", 2), "one_reader"),
        ((READER, ""), "no_readers"),
        ((RESTART_KEY, "", 1), "two_restart_keys"),
        ((RESTART_KEY, "", 2), "one_restart_key"),
        ((RESTART_KEY, ""), "no_restart_keys"),
        ((launch.keys["a"], launch.keys["two"]), "restart_key_online"),
        (("first_height = 1", "first_height = 773801"), "first_height_ahead founder_unregistered"),
        (("origin = .*", "origin = 1534716000"), "origin_passed"),
        (("slot_seconds = 180", "slot_seconds = 30"), "round_short"),
        (("slot_seconds = 180", "slot_seconds = 86400"), "round_long"),
        (("depth = 30", "depth = 6"), "depth_shallow"),
        (("step = 10", "step = 2000"), "changes_slow founder_late"),
    ]:
        assert launch.check(*edit) == set(codes.split()), edit
    key = launch.ask("key", "new", "spare.pem")["public_key"]
    for comment in (f"Ledger raeder: {key}", f"Restart key: {key}", "Ledger reader: in the cellar"):
        assert launch.check("^", f"# {comment}\n") == {None}, comment
    launch.write_ledger("mine", "--at", int(time.time()) + 7200)
    assert "ledger_ahead" in launch.check()


def test_new_coin_has_the_ledger_profile_which_is_not_part_of_its_id(launch):
    launch.found("203.0.113")
    line, text = 'kind = "ledger"\n', launch.file.read_text()
    assert line in text
    show = ("network", "show", "--network", launch.file)
    network_id = launch.ask(*show)["id"]
    launch.file.write_text(text.replace(line, ""))
    assert launch.ask(*show)["id"] == network_id


def test_wrong_option_makes_no_files(launch):
    new = ("network", "new", "--name", "coin", "--as", "one", "--dir", "one", "--clock", "local", "--no-start")
    assert "--collateral" in launch.refusal(*new, "--restart-key", launch.keys["a"])
    for option, value, words in [
        ("--reader", "nobody", "founder's name"),
        ("--public", "coin.example", "IP address"),
        ("--controller", "me", "56"),
        ("--register-with", "a\n# Restart key: 1", "ASCII"),
    ]:
        assert words in launch.refusal(*new, "--collateral", 5, option, value)
    assert not launch.file.parent.exists()


@pytest.mark.parametrize("ledger", ["ledger.db", "nope.db"])
def test_new_and_init_warn_only_of_a_missing_ledger_and_steps_follow_the_manual(launch: Launch, ledger: str) -> None:
    words = "network new --name coin --as one --dir one --public 203.0.113.1 --collateral 50 --clock local --no-start"
    new = launch.run(*words.split(), "--no-restart-keys", "--ledger", ledger)
    init = launch.run("init", "--network", launch.file, "--dir", "two", "--ledger", ledger)
    for done in new, init:
        assert done.returncode == 0, done.stderr
        assert ("no ledger file is found" in done.stderr) == (ledger == "nope.db")
    assert re.findall(r"(?m)^\d\. (\w+)", new.stdout) == ["Register", "Check", "Set", "Publish"]
    assert "an address of its own that holds 50 coins plus the fee" in new.stdout
    assert "without a time server" in new.stdout


def test_check_prints_a_command_that_explains_a_refused_registration(launch: Launch) -> None:
    launch.register("a", launch.found("203.0.113")[0], coins=50)
    launch.mine_until_now()
    text = launch.run("network", "check", launch.file, "--ledger", "ledger.db").stdout
    assert "50 coins plus the fee" in text
    command = re.findall("`hypernode (registry explain.*?)`", text)[0]
    assert "no_collateral" in str(launch.ask(*shlex.split(command)))


def test_status_before_the_start_says_when_the_network_begins(launch: Launch) -> None:
    launch.found("127.0.0", "--listen", "127.0.0.1", "--http", "off")
    launch.file.write_text(re.sub("origin = .*", "origin = 4102444800", launch.file.read_text()))
    launch.network.spawn_here("one", launch.network.program, "run", "--config", launch.file.parent)
    wait("the node's status", 60, lambda: launch.status().get("clock", {}).get("distrust") == "before_origin")
    text = launch.run("status", "--config", "one").stdout
    assert "begins on 2100-01-01" in text and "not trusted" not in text, text


def restart_by_file(launch):
    """One key signs beside a node, and the other on a machine without one."""
    restart, path = ("network", "restart", "--file", "restart.json"), launch.network.directory / "restart.json"
    first = wait("a draft", 180, lambda: launch.ask(*restart, "--config", "one", "--key", "a/key.pem"))
    assert (first["missing_signatures"], first["network_file"]) == (1, None)
    assert "no restart key" in launch.refusal(*restart, "--key", "two/key.pem")
    text = path.read_text()
    path.write_text(re.sub(r'"weight":\d', '"weight":9', text, count=1))
    assert "was changed" in launch.run(*restart, "--key", "b/key.pem").stderr
    path.write_text(text)
    signed = launch.ask(*restart, "--api", "none.sock", "--key", "b/key.pem")
    assert signed == first | {"missing_signatures": 0, "votes": None}
    sent = launch.ask(*restart, "--config", "one")
    assert launch.ask(*restart, "--config", "one") == sent | {"votes": None}, "sending it again does no harm"
    assert launch.ask("network", "show", "--network", sent["network_file"])["checkpoints"][0]["id"] == first["id"]


def test_three_founders_start_and_each_round_is_paid_once(launch, network):
    options = ("--slot", "1s", "--slots", 3, "--listen", "127.0.0.1", "--http", "off")
    one, two, three = launch.found("127.0.0", *options)
    # Two founders share a reward address, and the third has forgotten to register.
    launch.register("a", one)
    launch.register("b", f"{two},reward={'a' * 56}", coins=101)
    launch.mine_until_now()
    launch.file.write_text(re.sub("origin = .*", f"origin = {int(time.time()) + 8}", launch.file.read_text()))
    for name in FOUNDERS:
        if name != "one":
            launch.ask("init", "--network", launch.file, "--ledger", "ledger.db", "--dir", name)
        last_node = network.spawn_here(name, network.program, "run", "--config", network.directory / name)

    def seal(round_number):
        def is_sealed():
            launch.write_ledger("mine")
            return launch.ask("rewards", "--config", "one", "--from", 0)["to"] >= round_number

        wait(f"the seal of round {round_number}", 180, is_sealed)

    def is_paid(owner):
        launch.write_ledger("mine")
        return owner * 56 in str(launch.ask("rewards", "--config", "one"))

    def has_switched():
        launch.write_ledger("mine")
        return (launch.status().get("switch") or {}).get("height") is not None

    pay = ("rewards", "--config", "one", "--amount", "0.7", "--payout", "payouts")
    wait("today's shares", 180, lambda: is_paid("a"))
    wait("today's rules, without a vote by hand", 180, has_switched)
    rules = launch.status()["rules"]
    assert (rules["version"], rules["private"], rules["pace_ms"]) == (2, False, None)
    assert "--from 0" in launch.refusal(*pay)
    first = launch.ask(*pay, "--from", 0)
    file = network.directory / first["file"]
    assert file.read_text() == f"reward_address,amount\n{'a' * 56},0.70000000\n"
    assert len(first["rewards"]) == 3, "a founder's first rounds go to its address too"
    file.unlink()
    text = launch.run(*pay[:-1], "other", "--from", 0).stdout
    assert (network.directory / re.findall(r"Wrote (\S+\.json)\. Publish", text)[0]).is_file()
    assert re.search(r"for (round 0|rounds 0 to [1-9]\d*) \(\d+ rounds? with blocks\)", text), text

    launch.register("c", three)
    launch.write_ledger("mine", "--blocks", 41, "--at", int(time.time()) - 41, "--spacing", "1s")
    wait("the third founder's address", 180, lambda: is_paid("c"))
    newest = launch.ask("rewards", "--config", "one", "--from", 0)["to"]
    seal(newest + 1)
    assert "already" in launch.refusal(*pay, "--from", 0)
    assert "never be paid" in launch.refusal(*pay, "--from", newest + 1)
    assert "and not 999999" in launch.refusal(*pay, "--to", 999999)
    assert "is sealed" in launch.refusal(*pay[:5], "--from", 0, "--to", "2999-01-01")
    assert launch.ask(*pay[:3], "--from", 0, "--to", "2999-01-01")["to"] > newest
    second = launch.ask(*pay)
    lines = (network.directory / second["file"]).read_text().split()[1:]
    assert [line[0] for line in lines] == ["a", "c"]
    assert sum(Decimal(line.split(",")[1]) for line in lines) == Decimal("0.7")

    def rounds(*answers):
        parts = (it for answer in answers for it in answer["rewards"])
        return sum((Counter({(it["address"], it["reward_address"]): it["rounds"]}) for it in parts), Counter())

    assert rounds(first, second) == rounds(launch.ask(*pay[:3], "--from", 0, "--to", second["to"]))
    assert "empty or not sealed" in launch.refusal(*pay, "--to", second["to"])

    # Without the third founder nothing is sealed, until one restart covers all the rounds since.
    last_node.kill()
    wait("rounds without a seal", 180, lambda: (it := launch.status())["round"] > it["seal"]["round"] + 4)
    stalled = launch.status()["seal"]["round"]
    restart_by_file(launch)
    seal(stalled + 1)
    third = launch.ask(*pay, "--to", stalled + 1)
    assert third["from"] == second["to"] + 1 and third["to"] >= stalled + 3
    headers = launch.ask("headers", "--config", "one", "--start", 1, "--count", 200)["headers"]
    for (address, _), count in rounds(third).items():
        forged = {it["round"] for it in headers if it["forger_address"] == address}
        assert count >= len(forged & set(range(third["from"], third["to"] + 1)))
    seal(third["to"] + 2)
    assert launch.ask(*pay)["from"] == third["to"] + 1
