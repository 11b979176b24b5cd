"""A paying server is replaced by the manual's own lines, on each real coin.

The first story has a network, and is judged by the coin's chain. The others put a wallet back on a node of the main
chain, which has no peers. tests/package/booted-launch has `network serve` and a real systemd.
"""

import json
import os
import pwd
import shlex
import shutil
import subprocess
import time
from contextlib import suppress
from decimal import Decimal
from fractions import Fraction
from pathlib import Path

import pytest
from lib.coin_node import RPC_PORT, CoinNode
from lib.commands import REPOSITORY, run
from lib.installed import read_command
from lib.manual import Page
from lib.payouts.coin import FINAL_DEPTH
from lib.payouts.families import list_coins_to_try
from lib.payouts.marks import find_marked_rounds
from lib.payouts.members import Members
from lib.real_coins import list_real_coins
from lib.waiting import wait

TOOL = REPOSITORY / "examples/bitcoin_ledger.py"
TIMER_DIRECTORY, TIMER_OPTIONS = Path("/var/lib/hypernode-pay"), Path("/etc/hypernode-pay.env")
ROUNDS, AMOUNT, HALVED = 4, 700, 350
FIRST_BLOCKS = 170
COIN_USER = pwd.getpwnam("nobody")


def take_line(page, words):
    """An example of the manual, as it arrives on the server."""
    command = Page(f"docs/maintainer/{page}").take(words).command
    return command.removeprefix("ssh root@203.0.113.1 ").removeprefix("sudo ").replace("$PAY", "--wallet treasury")


class Server:
    """The test's own machine, with the package's paths. A script stands in for systemd, and runs the timer's unit."""

    def __init__(self, network, coin_name):
        self.network, self.home = network, network.directory / "home"
        self.has_one_wallet = coin_name == "dogecoin"
        for name in "upper", "work", "bin", "home":
            (network.directory / name).mkdir()
        layers = f"lowerdir=/etc,upperdir={network.directory}/upper,workdir={network.directory}/work"
        network.mount("overlay", Path("/etc"), "-t", "overlay", "-o", layers)

        self.environment = os.environ | {"PATH": f"{network.directory}/bin:{os.environ['PATH']}", "HOME": self.home}
        self.install("hypernode-wallet", f'exec python3 {TOOL} "$@"')

    def install(self, name, line):
        file = self.network.directory / "bin" / name
        file.write_text(f"#!/bin/sh\n{line}\n")
        file.chmod(0o755)

    def follow(self, network_file, cookie):
        """Leaves what `network serve` would."""
        options = f"--network {network_file} --rpc 127.0.0.1:{RPC_PORT} --cookie {cookie}"
        Path("/etc/hypernode-follow.env").write_text(f"OPTIONS={options}\n")

    def install_node(self, node, ledger, tool):
        self.network.mount_tmpfs(Path("/var/lib"), 16)
        self.network.mount_tmpfs(Path("/run"), 1)
        for folder in "/run/systemd/system", "/var/lib/hypernode-follow":
            Path(folder).mkdir(parents=True)
        Path("/var/lib/hypernode-follow/ledger.db").symlink_to(ledger)
        Path("/run/hypernode").symlink_to(node.directory)
        self.network.mount(node.directory, Path("/etc/hypernode"), "--bind")
        run("groupadd", "--force", "--system", "hypernode")

        self.install("hypernode-wallet", f'exec python3 {tool} "$@"')
        self.install("hypernode", f'exec {self.network.program} "$@"')
        words = read_command("hypernode-pay@.service")
        service = f"hypernode-wallet {shlex.join(words[words.index('autopay') : -1])}"
        options = f"$(sed s/^OPTIONS=// {TIMER_OPTIONS})"
        self.install("systemctl", f'case "$*" in *start*hypernode-pay*) exec {service} {options} ;; esac')

    def attempt(self, line, answers=None):
        """With `answers`, the line is typed at a terminal, and each letter answers one question."""
        line = line.replace("/root/", "")
        if self.has_one_wallet:
            line = line.replace(" --wallet treasury", "")

        keyboard, terminal = os.openpty()
        os.write(keyboard, "".join(f"{letter}\n" for letter in answers or "").encode() + b"\x04" * 3)
        streams = {"stdin": terminal if answers else subprocess.DEVNULL, "stdout": subprocess.PIPE}
        options = {"cwd": self.home, "env": self.environment, "stderr": subprocess.STDOUT, "text": True}
        done = subprocess.run(line, shell=True, timeout=600, **streams, **options)
        os.close(keyboard)
        os.close(terminal)

        self.network.log(f"$ {line}\n{done.stdout}")
        assert "Traceback" not in done.stdout
        return done

    def type(self, line, answers=None, *, fails=False):
        done = self.attempt(line, answers)
        assert bool(done.returncode) == fails, done.stdout
        return done.stdout

    def save_treasury(self):
        self.type(take_line("launch.md", "save-wallet"))
        assert (self.home / "treasury.dat").stat().st_mode & 0o777 == 0o600

    def restore_treasury(self, *, fails=False):
        return self.type(take_line("servers.md", "restore-wallet"), fails=fails)


def stop_by_call(node):
    """The tool may have restarted the node, which is then no child of the test."""
    with suppress(AssertionError):
        node.call("stop")
    folders = node.directory, node.directory / "regtest"
    wait("the coin's node to end", 120, lambda: not any(list(folder.glob("*.pid")) for folder in folders), pause=0.2)


def erase_wallets(coin):
    """A node of the main chain makes no folder `wallets` if its .conf was there before its first start."""
    coin.stop_node()
    chain_folder = coin.directory / "regtest"
    if coin.name == "dogecoin":
        (chain_folder / coin.open_wallet).unlink()
    else:
        shutil.rmtree(chain_folder / "wallets")
        (chain_folder / "settings.json").unlink()
    coin.start_node()
    assert not (chain_folder / "wallets").exists()


@pytest.mark.parametrize("name", list_coins_to_try())
def test_new_server_pays_the_announced_amounts_and_nothing_twice(network, name):
    coin = list_coins_to_try()[name](network)
    coin.mine(FIRST_BLOCKS, at=int(time.time()) - 600)
    members, server = Members(network, coin), Server(network, name)
    first_round = members.launch()
    coin.pay("miner", {coin.treasury_address: coin.scaled(1500)}, coin.mining_address)
    coin.make_final()
    server.install_node(members.payer, members.ledger, coin.tool)
    server.follow(coin.file, coin.cookie)
    server.save_treasury()

    # The story's periods are short, and its coins few.
    amount, halved = coin.scaled(AMOUNT) / 100, coin.scaled(HALVED) / 100

    def list_payouts():
        marked = [(find_marked_rounds(sent, members.network_id), sent) for _, sent in coin.list_mined()]
        return [(rounds, sent) for rounds, sent in marked if rounds]

    def run_timer():
        """Returns the payouts that wait for a block."""
        coin.mine(FINAL_DEPTH)
        members.wait_for_ledger()
        server.type("systemctl start hypernode-pay@root.service")
        return [sent for sent in coin.list_waiting() if find_marked_rounds(sent, members.network_id)]

    def pay_until(round_number):
        def is_paid():
            run_timer()
            coin.make_final()
            return any(round_number in rounds for rounds, _ in list_payouts())

        members.wait(f"the payout of round {round_number}", is_paid)

    def set_timer_up(line, answers=None, **expected):
        members.wait_for_ledger()
        return server.type(f"{line} --no-alert", answers, **expected)

    members.wait_for_seal(first_round + 1)
    launchs = take_line("launch.md", "timer").replace(str(AMOUNT), f"{amount} --rounds {ROUNDS}")
    launchs += f" --first-round {first_round}"
    set_timer_up(launchs)
    pay_until(first_round)

    # The halving is in the middle of a period that no server has paid yet.
    periods = (members.present_round() - first_round) // ROUNDS + 4
    halving = first_round + periods * ROUNDS + ROUNDS // 2
    set_timer_up(take_line("payouts.md", "--then").replace(f"2040-03-01={HALVED}", f"{halving}={halved}"), "yy")
    members.wait("the new plan", lambda: members.witness.ask("rewards", "--plan")["plan"]["then"])

    # The server dies with a payout that is not mined, and so not reported.
    waiting = wait("a further payout", 200, run_timer)
    members.stop_follower(members.ledger)
    shutil.rmtree(TIMER_DIRECTORY)
    TIMER_OPTIONS.unlink()
    erase_wallets(coin)
    coin.mine(transactions=waiting)

    try:
        assert "The wallet is back" in server.restore_treasury()
        members.start_follower(members.ledger)
        members.wait_for_seal(halving)

        paid_before = len(list_payouts())
        assert "the holders expect" in set_timer_up(launchs, fails=True)
        assert not coin.list_waiting()
        assert "written by" in set_timer_up(take_line("servers.md", "timer"), "y")
        pay_until(halving + ROUNDS)
    finally:
        stop_by_call(coin)

    assert len(list_payouts()) > paid_before
    next_round, scripts = first_round, {node.script for node in members}
    for rounds, sent in list_payouts():
        due = sum(Fraction(halved if number >= halving else amount) for number in rounds) / ROUNDS
        paid = sum(coins for script, coins in sent.outputs if script in scripts)
        network.log(f"rounds {rounds[0]} to {rounds[-1]}: {paid}")
        assert rounds.start == next_round and abs(Fraction(paid) - due) < Decimal("1e-6")
        next_round = rounds.stop


class MainNode(CoinNode):
    """A node of the main chain without peers, which runs as a user of its own."""

    def __init__(self, network, name, folder):
        self.name = name
        super().__init__(network, network.directory / folder)
        network.directory.chmod(0o755)
        self.directory.mkdir(mode=0o755)
        self.conf.write_text(f"server=1\nrpcport={RPC_PORT}\nlisten=0\nconnect=0\ndnsseed=0\nkeypool=5\ndbcache=16\n")

    def programs_folder(self):
        return list_real_coins()[self.name].programs_folder()

    def start_node(self):
        run("chown", "-R", f"{COIN_USER.pw_uid}:{COIN_USER.pw_gid}", self.directory)
        user = {"user": COIN_USER.pw_uid, "group": COIN_USER.pw_gid, "extra_groups": [], "cwd": "/"}
        environment = self.network.environment | {"HOME": str(self.directory)}
        self.network.spawn_here(self.name, self.daemon, f"-datadir={self.directory}", env=environment, **user)
        wait(self.name, 120, lambda: self.call("getblockchaininfo"), pause=0.2)

    def call(self, *words, wallet=None):
        choice = [f"-rpcwallet={wallet}"] if wallet and self.name != "dogecoin" else []
        text = run(self.client, f"-datadir={self.directory}", *choice, *words)
        return json.loads(text) if text.startswith(("{", "[")) else text.strip()

    def owns(self, address):
        method = "validateaddress" if self.name == "dogecoin" else "getaddressinfo"
        return self.call(method, address, wallet="treasury")["ismine"]

    def list_wallet_files(self):
        files = (path for path in self.directory.rglob("*") if path.is_file())
        return {path for path in files if "wallet.dat" in path.name or path.name.startswith("hypernode-")}


class Move:
    """The treasury of an old node is saved, and a new node is ready to start."""

    def __init__(self, network, name):
        self.server, self.new = Server(network, name), MainNode(network, name, "new")
        old = MainNode(network, name, "old")
        old.start_node()
        if name != "dogecoin":
            old.call(*shlex.split(take_line("launch.md", "createwallet").partition("litecoin-cli")[2]))

        self.server.follow(REPOSITORY / "config/main.toml", old.conf)
        files = old.list_wallet_files()
        self.server.save_treasury()
        assert old.list_wallet_files() == files
        assert "exists already" in self.server.type(take_line("launch.md", "save-wallet"), fails=True)

        self.address = old.call("getnewaddress", wallet="treasury")
        stop_by_call(old)
        self.server.follow(REPOSITORY / "config/main.toml", self.new.conf)


def list_layouts():
    several = [name for name in list_real_coins() if name != "dogecoin"]
    plain = [(name, "plain") for name in list_real_coins()]
    return plain + [(name, layout) for name in several for layout in ("wallets", "walletdir")]


@pytest.mark.parametrize("name, layout", list_layouts())
def test_treasury_is_put_back_for_good_and_only_its_user_can_read_it(network, name, layout):
    move = Move(network, name)
    new = move.new
    if layout != "plain":
        (new.directory / layout).mkdir()
    if layout == "walletdir":
        new.conf.write_text(f"{new.conf.read_text()}walletdir={new.directory / layout}\n")
    new.start_node()
    before = {path: path.stat().st_ino for path in new.list_wallet_files()}

    try:
        assert "balance is not known yet" in move.server.restore_treasury()
        assert new.owns(move.address)
        files = new.list_wallet_files()
        assert set(before.values()) <= {path.stat().st_ino for path in files}
        assert {(path.stat().st_uid, path.stat().st_mode & 0o077) for path in files} == {(COIN_USER.pw_uid, 0)}
        assert not list(new.directory.rglob("hypernode-*"))

        assert "already" in move.server.attempt(take_line("servers.md", "restore-wallet")).stdout
        assert new.list_wallet_files() == files
    finally:
        stop_by_call(new)
    new.start_node()
    assert new.owns(move.address)


@pytest.mark.parametrize("name", list_real_coins())
def test_damaged_backup_changes_nothing(network, name):
    move = Move(network, name)
    new, backup = move.new, move.server.home / "treasury.dat"
    whole = backup.read_bytes()
    new.start_node()
    files = new.list_wallet_files()

    try:
        for damaged, words in (b"", "is no wallet"), (whole[:-4096], "is cut off"):
            backup.write_bytes(damaged)
            assert words in move.server.restore_treasury(fails=True)
        assert new.list_wallet_files() == files

        # Only the node can see this damage.
        backup.write_bytes(whole[:100] + bytes(len(whole) - 100))
        move.server.restore_treasury(fails=True)
        assert new.list_wallet_files() == files

        backup.write_bytes(whole)
        move.server.restore_treasury()
        assert new.owns(move.address)
    finally:
        stop_by_call(new)
