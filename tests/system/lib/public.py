"""The public stage: three servers with a PoW ledger, which are the readers, and strangers' boards without one.

    with Stage(network) as stage:
        stage.launch(boards=9)
        stage.sell(stage.holders[0])
        stage.settle("after a sale")

Whatever happens goes through the stage, so that it knows the truth. `public_views.py` and `public_alerts.py` hold the
nodes' words against that. As in the village, a fault does not end the story: the `with` block fails with all of them.
"""

import contextlib
import csv
import json
import time
import tomllib
from collections import Counter
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from . import public_views
from .boards import HTTP_PORT, SHORT_SLOTS
from .coin import Coin, Registration
from .coin_network import Founder, make_network, short_rounds
from .commands import run
from .ntfy import Ntfy
from .public_alerts import Alerts
from .waiting import wait

SERVERS = ("server1", "server2", "server3")
PAYOUT = 1000


@dataclass
class Facts:
    """What is true of one node."""

    address: str = ""
    # Where its registration comes to rest, in the words of `/v1/masternode`.
    stage: str = "not_sent"
    cause: str | None = None
    registration: Registration | None = None
    # The page registers no IP address unless the holder asks for it.
    registers_ip: bool = True
    weight: int = 1
    runs: bool = False
    # Whether it has ever run as a member.
    was_seen: bool = False
    # Whether a restart has taken its vote.
    was_left_out: bool = False
    is_forked: bool = False

    @property
    def is_member(self):
        return self.stage == "active"

    @property
    def votes(self):
        return self.is_member and self.was_seen and not self.was_left_out


class Stage:
    def __init__(self, network, coin=None):
        self.network, self.log, self.coin = network, network.log, coin or Coin(network)
        self.facts, self.holders, self.faults, self.figures = {}, [], [], []
        # The ledger's heights at which the list of members has changed.
        self.changes = []
        self.alerts = Alerts(self)
        self.servers = [self._add_home(name, is_open=True) for name in SERVERS]
        self.restart_keys = [network.directory / f"restart-{number}.pem" for number in (1, 2, 3)]
        # The network file and its join line, as they were published.
        self.file, self.line = network.directory / "coin.toml", None
        self.newest_file = self.file
        self.paid_until, self.sealed_blocks, self.known_seals = -1, [], []

    def __enter__(self):
        return self

    def __exit__(self, _kind, error, _traceback):
        self.coin.close()
        if error is None:
            self.faults += self.alerts.faults()
        print(f"\n{len(self.network.ntfy.messages)} messages", *self.figures, sep="\n")
        if self.faults:
            raise AssertionError("\n".join([f"{len(self.faults)} faults", *(it[:400] for it in self.faults)]))

    # The truth

    def running(self):
        return [board for board, facts in self.facts.items() if facts.runs]

    def viewers(self):
        """The nodes that must tell the truth. Those of the released program need not."""
        return [it for it in self.running() if it.program == self.network.program]

    def honest_readers(self):
        return [it for it in self.servers if self.facts[it].runs and not self.facts[it].is_forked]

    def is_list_stuck(self):
        return 2 * len(self.honest_readers()) <= len(self.servers)

    def voting_weight(self):
        """That of all voters, and that of those that run."""
        voters = [it for it in self.facts.values() if it.votes]
        return sum(it.weight for it in voters), sum(it.weight for it in voters if it.runs)

    def spare_weight(self):
        """How much more weight may fail. Below 0, seals stand still."""
        total, running = self.voting_weight()
        return running - (2 * total // 3 + 1)

    def round_at(self, moment):
        return int((moment - self.origin) // self.network.round_seconds)

    # What happens

    def launch(self, boards=9):
        """From nothing to three servers and so many boards, all registered and with a vote."""
        self.found()
        for board in [self.add_holder(f"board{number + 1}", is_open=number % 3 == 0) for number in range(boards)]:
            self.register(board)
        self.settle("after the launch", rounds=12)

    def found(self):
        """The coin's maintainer makes the network, and registers and starts the three servers."""
        first, *others = self.servers
        ledgers = {it: self.coin.ledger(it.name) for it in self.servers}
        founders = [Founder(first.name, first.public_address)]
        founders += [Founder(it.name, it.public_address, self._make_key(it.directory / "key.pem")) for it in others]
        restart_keys = [self._make_key(it) for it in self.restart_keys]

        def ask(*words):
            return self._set_up(first, *words)

        rounds = short_rounds(self.network.round_seconds // (SHORT_SLOTS + 1), SHORT_SLOTS, start_seconds=25)
        options = [*rounds, *self.coin.options, "--ledger", ledgers[first]]
        data = make_network(ask, founders, *options, restart_keys=restart_keys)
        self.file.write_text((first.directory / "network.toml").read_text())
        self.origin = tomllib.loads(self.file.read_text())["origin"]
        self.line = first.ask("network", "line", self.file)["line"]

        self.coin.start(self.file)
        for server in self.servers:
            self.note_registered(server, self.coin.register(server.name, data[server.name]))
        for server in others:
            self._set_up(server, "init", "--network", self.file, "--ledger", ledgers[server])
        for server in self.servers:
            self._start(server)

    def add_holder(self, name, *options, is_open=False, random_ports=False):
        """A board joins by the published line. It is not registered yet."""
        board = self.add_empty_board(name, is_open=is_open, random_ports=random_ports)
        self._set_up(board, "join", self.line, "--no-start", *options)
        self._start(board)
        return board

    def add_released_node(self, name, program, *, has_ledger):
        board = self.add_empty_board(name, is_open=True, program=program)
        if has_ledger:
            board.settings["ledger"] = str(self.coin.ledger(SERVERS[0]))
        self._set_up(board, "init", "--network", self.file)
        self._start(board)
        return board

    def add_empty_board(self, name, **options):
        """Call `note_running` once its owner has set it up."""
        self.holders.append(self._add_home(name, **options))
        return self.holders[-1]

    def add_absent_holder(self, name):
        """A board is set up, and never switched on."""
        board = self.add_empty_board(name)
        self.facts[board].address = self._set_up(board, "join", self.line, "--no-start")["address"]
        return board

    def note_running(self, board):
        facts = self.facts[board]
        facts.address, facts.runs, facts.was_left_out = board.get("/v1/status")["address"], True, False
        facts.was_seen |= facts.is_member

    def data(self, board):
        """The text that registers this board."""
        return f"{board.public_address}:{self.facts[board].address}"

    def register(self, board, weight=1):
        self.note_registered(board, self.coin.register(board.name, self.data(board), weight), weight)

    def note_registered(self, board, registration, weight=1):
        facts = self.facts[board]
        facts.stage, facts.cause, facts.registration, facts.weight = "active", None, registration, weight
        facts.was_seen = facts.runs
        self.changes.append(registration.height)
        self._happened(f"{board} registers in block {registration.height}")

    def note_refused(self, board, cause):
        self.facts[board].stage, self.facts[board].cause = "refused", cause
        self._happened(f"the registration of {board} is refused: {cause}")

    def sell(self, board):
        self.note_ended(board, "sold", self.coin.sell(board.name))

    def note_ended(self, board, cause, height):
        self.facts[board].stage, self.facts[board].cause = "ended", cause
        self.changes.append(height)
        self._happened(f"the registration of {board} ends in block {height}: {cause}")

    def cut_power(self, *boards):
        for board in boards:
            self.facts[board].runs = False
            board.cut_power()
        self._happened(f"power cut at {list(boards)}")

    def restore_power(self, *boards):
        for board in boards:
            self.facts[board].runs = True
        self._happened(f"the power is back at {list(boards)}")
        for board in boards:
            board.restore_power()
            self.note_running(board)

    def fork(self, server, impostor):
        """The server's ledger says that `impostor` is registered, and misses all that really happens."""
        self.facts[server].is_forked = True
        self.coin.fork(server.name, self.data(impostor))
        self._happened(f"the ledger of {server} forks")

    def end_fork(self, server):
        self.facts[server].is_forked = False
        self._happened(f"the ledger of {server} returns to the true chain")
        self.coin.end_fork(server.name)

    def restart(self, *options):
        """Two of the three restart keys sign, on a server. Returns the round in which the command succeeded."""
        words = ["network", "restart", "--key", self.restart_keys[0], "--key", self.restart_keys[2]]
        words += ["--out", self.network.directory / "restarted.toml", *options]
        wait("the restart", self.network.rounds(6), lambda: self.honest_readers()[0].ask(*words), pause=3)
        for facts in self.facts.values():
            facts.was_left_out = not facts.runs
        self._happened("the network is restarted")
        return self.round_at(time.time())

    def replace_server(self, position, name):
        """A new server takes the place of an old one, as a member and as a reader."""
        old, new = self.servers[position], self._add_home(name, is_open=True)
        self._set_up(new, "init", "--network", self.newest_file, "--ledger", self.coin.ledger(old.name))
        self._start(new)
        self.register(new)
        reader = f"{new.get('/v1/status')['public_key']}@{new.public_address}"
        keeper, other, *_ = self.honest_readers()
        mistyped = reader.replace(new.public_address, other.public_address)
        assert "has another key" in keeper.run("network", "trust", "--add-reader", mistyped).stderr
        self.sign_list(self.restart_keys[:2], "--remove", old.public_address, "--add-reader", reader)
        self.servers[position] = new
        self.sell(old)
        both = {self.facts[old].address, self.facts[new].address}
        wait("the new voter", self.network.rounds(14), lambda: both & self.voters() == {self.facts[new].address})
        self.cut_power(old)

    def replace_restart_key(self, position, name):
        """A key is lost, and the other two name its successor."""
        lost, new = self.restart_keys.pop(position), self.network.directory / name
        public = json.loads(run(self.network.program, "key", "show", lost, "--json"))["public_key"]
        lost.unlink()
        self.sign_list(self.restart_keys, "--remove", public, "--add-key", self._make_key(new), "--key", new)
        self.restart_keys.insert(position, new)

    def sign_list(self, keys, *changes):
        """Two keepers sign a trust list, each beside another server."""
        first, second, *_ = self.honest_readers()
        number = first.ask("network", "trust")["in_force"] + 1
        self.newest_file = self.network.directory / f"list-{number}.toml"
        words = ["network", "trust", "--file", self.newest_file.with_suffix(".json"), "--out", self.newest_file]
        first.ask(*words, *changes, "--key", keys[0])
        assert second.ask(*words, "--key", keys[1])["network_file"]
        self._happened(f"trust list {number} is sent")

    # What must hold

    def voters(self):
        return {it["address"] for it in self.honest_readers()[0].ask("members")["members"] if it["votes"]}

    def settle(self, when, rounds=8):
        """Each view of each node has so many rounds to show the truth."""
        end, seconds = time.time() + self.network.rounds(rounds), Counter()
        # One node after the other, so that the questions do not keep a small machine from running the nodes.
        for view in public_views.ALL:
            began = time.time()
            # A slow view must not leave the next one without time.
            end = max(end, began + self.network.rounds(1))
            for board in self.viewers():
                with self.checking(f"{view.__name__} of {board} {when}"):
                    wait("the truth", max(0, end - time.time()), lambda it=board, view=view: view(it, self) or True)
            seconds[view.__name__] = round(time.time() - began)
        self.log(f"looked at all nodes {when}; the slowest views, in seconds: {dict(seconds.most_common(2))}")

    def sealed_round(self, board=None):
        return (board or self.honest_readers()[0]).get("/v1/status")["seal"]["round"]

    def seals(self, since_round):
        """The seals of this round and the later ones, the oldest first."""
        server = self.honest_readers()[0]
        for index in range(len(self.known_seals), server.get("/v1/status")["seal"]["index"]):
            self.known_seals.append(server.get(f"/v1/seals/{index + 1}"))
        return [it for it in self.known_seals if it["round"] >= since_round]

    @contextlib.contextmanager
    def on_time(self, what):
        """The changes that are made and settled in this block must be in the very seals that the ledger dictates.

        The protocol makes one exception, also with a ledger on each node: when a round's first proposer is dead, on a
        fork or too slow, the second one proposes the old list.
        """
        first_round, first_change = self.round_at(time.time()), len(self.changes)
        yield
        pending, late = self.changes[first_change:], 0
        with self.checking(what):
            for seal in self.seals(first_round):
                counted = self.coin.counted_height(self.origin + seal["round"] * self.network.round_seconds)
                due = [it for it in pending if it <= counted]
                if seal["registry_changed"]:
                    assert due, f"the seal of round {seal['round']} changes the list without a reason"
                    pending = pending[len(due) :]
                elif due:
                    assert seal["certificate"]["view"] % 2, f"the seal of round {seal['round']} lacks the blocks {due}"
                    late += 1
            assert not pending, f"no seal has the blocks {pending}"
            self.figure(f"{what}: {late} seals later than the ledger dictates")

    def read_chain(self, last_round):
        """For each round with blocks: the addresses that were heard in it, each with its number of blocks."""
        rounds, blocks = {}, list(self.sealed_blocks)
        if not blocks or blocks[-1]["round"] < last_round:
            server = self.honest_readers()[0]
            sealed_height = server.get("/v1/status")["seal"]["height"]
            while more := server.get(f"/v1/blocks?start={len(blocks) + 1}&count=64")["blocks"]:
                blocks += more
            self.sealed_blocks = blocks[:sealed_height]
        for block in blocks:
            counted = [it for it in block["messages"] if it["kind"] == "heartbeat"]
            heard = rounds.setdefault(block["round"], Counter())
            heard.update({it["sender_address"]: 0 for it in counted} | {block["forger_address"]: 1})
        return {number: heard for number, heard in rounds.items() if number <= last_round}

    def read_credited(self, last_round):
        """Like `read_chain`, but with only what counts in the figures."""
        rounds = self.read_chain(last_round)
        # The round after a leaver's last seal is planned already, so it may be heard there. That earns nothing (§16).
        ended = {it.address for it in self.facts.values() if it.stage == "ended"}
        voted_in = {it["address"]: seal["round"] for seal in self.seals(0) for it in seal["voters"]}
        for number, heard in rounds.items():
            for address in ended:
                if number > voted_in.get(address, last_round):
                    del heard[address]
        return rounds

    def count_shares(self, first_round, last_round):
        """The shares of each board, counted from the blocks themselves."""
        rounds = [heard for number, heard in self.read_credited(last_round).items() if number >= first_round]
        return {board: it.weight * sum(it.address in heard for heard in rounds) for board, it in self.facts.items()}

    def payout(self):
        """Writes the next payout file, holds it against the blocks, and returns the amount for each reward address."""
        server, first = self.honest_readers()[0], self.paid_until + 1
        words = ["--amount", str(PAYOUT), "--payout", self.network.directory / "payouts"]
        answer = server.write_payout(*words, *(["--from", "0"] if first == 0 else []))
        rows = csv.DictReader(Path(answer["file"]).read_text().splitlines())
        paid, self.paid_until = {it["reward_address"]: Decimal(it["amount"]) for it in rows}, answer["to"]
        shares = Counter()
        for board, count in self.count_shares(first, answer["to"]).items():
            if count:
                shares[self.facts[board].registration.reward] += count
        with self.checking(f"the payout for the rounds {first} to {answer['to']}"):
            assert (set(paid), sum(paid.values())) == (set(shares), PAYOUT)
            for address, count in shares.items():
                assert abs(paid[address] - Decimal(PAYOUT * count) / shares.total()) <= Decimal("1e-8"), (paid, shares)
        return paid

    @contextlib.contextmanager
    def checking(self, what):
        try:
            yield
        except AssertionError as error:
            self.faults.append(f"{what}: {' '.join(str(error).split())}")
            self.log(f"FAULT {self.faults[-1][:2000]}")

    def figure(self, text):
        self.figures.append(text)
        self.log(text)

    def _happened(self, text):
        self.log(text)
        self.alerts.note_change()

    def _add_home(self, name, *, is_open=False, **options):
        board = self.network.add_home(name, **options)
        board.settings = {"http": f"home:{HTTP_PORT}"}
        board.directory.mkdir(mode=0o700)
        if is_open:
            board.forward_port()
        self.facts[board] = Facts()
        return board

    def _make_key(self, file):
        return json.loads(run(self.network.program, "key", "new", file, "--json"))["public_key"]

    def _set_up(self, board, *words):
        board.write_settings()
        return board.ask(*words, "--contact", Ntfy.contact(board.name), "--dir", board.directory)

    def _start(self, board):
        board.start()
        self.note_running(board)
        self.alerts.note_change()
