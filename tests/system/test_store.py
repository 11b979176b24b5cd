"""The store on real boards: leases on bad days, little memory, and the update from the newest release.

    tests/system/run test_store.py                        with short slots
    tests/system/run test_store.py --defaults -k leases   five minutes of leases, with the slots that users get

`benches/store-limits` has the figures for speed and memory.
"""

import os
import shutil
import signal
import subprocess
import time
from pathlib import Path

from lib.boards import HTTP_PORT, kill
from lib.commands import released_program
from lib.counter import EVM, Counter
from lib.load import LimitedStore
from lib.spaces import ETCD_PORT, STORE, Etcd, found_together, post, space
from lib.waiting import wait

NAMES = ("anna", "ben", "cleo", "dora")
LEASES, LEASE_SECONDS = 50, 10


class FakeClock:
    """`program` runs the node with a wall clock that `set` moves. The monotonic clock stays right."""

    def __init__(self, network):
        self.file, self.program = network.directory / "clock", network.directory / "with-fake-clock"
        [library] = Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        settings = f"FAKETIME_TIMESTAMP_FILE={self.file} FAKETIME_NO_CACHE=1 FAKETIME_DONT_FAKE_MONOTONIC=1"
        self.program.write_text(f'#!/bin/sh\nLD_PRELOAD={library} {settings} exec "{network.program}" "$@"\n')
        self.program.chmod(0o755)
        self.set("+0")

    def set(self, offset):
        draft = self.file.with_suffix(".new")
        draft.write_text(offset)
        draft.replace(self.file)


class Leases:
    """etcd's Go client on a board, which holds each lease with one key."""

    def __init__(self, board, program):
        self.network, self.etcd = board.network, Etcd(board)
        words = [program, f"127.0.0.1:{ETCD_PORT}", str(LEASES), str(LEASE_SECONDS)]
        self.client = self.network.spawn(board.machine, "client", *words)
        self.released = 0
        wait("the keys of all leases", 60, lambda: self._missing() == [])

    def hold(self, seconds, when):
        self.network.log(f"{seconds:.0f} s {when}")
        end = time.monotonic() + seconds
        ended = wait("time to pass", seconds + 5, lambda: self._missing() or time.monotonic() >= end)
        assert ended is True, f"{len(ended)} leases have ended {when}"

    def let_one_go(self):
        key, began = f"held/{self.released}", time.monotonic()
        self.released += 1
        self.client.send_signal(signal.SIGUSR1)
        wait(f"the end of {key}", 1.5 * LEASE_SECONDS, lambda: key not in self._keys())
        self.network.log(f"a lease has ended {time.monotonic() - began:.1f} s after it was let go")

    def expected(self):
        return {f"held/{it}" for it in range(self.released, LEASES)}

    def _keys(self):
        # A serializable read also works without a quorum.
        return set(self.etcd.values("held/", serializable=True))

    def _missing(self):
        return sorted(self.expected() - self._keys())


def build_go_client(directory):
    """Debian's package has the sources of etcd's client, so nothing is fetched."""
    environment = os.environ | {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "CGO_ENABLED": "0"}
    subprocess.run(["go", "build", "-o", directory, "lib/hold_leases.go"], env=environment, check=True)
    return directory / "hold_leases"


def test_leases_outlast_a_wrong_clock_and_an_outage(network):
    calm, outage, total = (40, 60, 300) if network.has_defaults else (12, 25, 0)
    client, clock = build_go_client(network.directory), FakeClock(network)
    anna, ben, cleo = (network.add_home(name) for name in NAMES[:3])
    dora = network.add_home("dora", program=clock.program)
    found_together(network, "friends", anna, ben, cleo, dora)

    leases, began = Leases(anna, client), time.monotonic()
    leases.hold(calm, "on a healthy network")
    leases.let_one_go()

    clock.set("+2d")
    leases.hold(calm, "while dora's clock is two days ahead")
    clock.set("+0")
    leases.hold(calm, "after dora's clock was set right")

    for board in (ben, cleo):
        board.cut_line()
    leases.hold(outage, "without a quorum")
    for board in (ben, cleo):
        board.restore_line()
    for board in (anna, ben, cleo, dora):
        wait(f"a write at {board}", network.rounds(5), lambda it=board: Etcd(it).put("back", it.name))
    leases.hold(max(calm, began + total - time.monotonic()), "after the outage")
    leases.let_one_go()

    for board in (anna, ben, cleo, dora):
        assert set(Etcd(board).values("held/")) == leases.expected(), board

    # Writes now wait whenever it is cleo's turn to make a block.
    cleo.cut_power()
    leases.hold(2 * network.round_seconds, "while cleo is off")


def test_store_stays_up_with_little_memory(network):
    store, keys = LimitedStore(network, 256 << 20), 20_000
    store.measure(store.fill, keys)
    store.measure(store.list_all, keys)
    for step in (store.read_with_grpc, store.read_with_json, store.delete_all, store.compact):
        store.measure(step)


class Gateway:
    """A gateway on a board, which writes through that board's node."""

    def __init__(self, board, name, port):
        self.board, self.name, self.port, self.texts = board, name, port, []
        self.token = board.run("token", "new", name, "--write").stdout.strip()

    def start(self, program):
        network = self.board.network
        words = ["env", f"HYPERNODE_TOKEN={self.token}", program, "gateway", "--dir", network.directory / self.name]
        words += ["--nodes", f"http://{self.board.ip}:{HTTP_PORT}", "--listen", str(self.port)]
        self.process = network.spawn(self.board.machine, self.name, *words)
        wait(f"the gateway {self.name}", 60, lambda: Etcd(self.board, self.port).range("", serializable=True))

    def append(self, until="sealed"):
        self.texts.append(f"text {len(self.texts)}")
        record = {"topic": self.name, "content": self.texts[-1], "wait": until}
        post(self.board, self.port, "/v1/kv/records", record)


class UpdatingNetwork:
    """Four members that begin with the newest release, each with the store and the EVM, and what they must contain."""

    def __init__(self, network):
        self.network, old, old_evm = network, released_program(), released_program("--evm")
        self.new_evm = os.environ["HYPERNODE_EVM"]
        self.boards = [network.add_home(name, program=old) for name in NAMES]
        for board in self.boards:
            # One member will replay every call.
            board.settings["keep"] = "all"
        found_together(network, "friends", *self.boards)
        for board in self.boards:
            # Members compare their roots once a beat.
            board.ask("members", "parameter", "beat_rounds=1")
        self.counter = Counter(self.boards, old_evm)
        self.keys, self.history, self.writes = {}, {}, 0

    def write(self, boards):
        """Each board writes, replaces and deletes keys, and calls the contract."""
        for board in boards:
            etcd, self.writes = Etcd(board), self.writes + 1
            new = {f"key/{self.writes}": board.name, f"key/{board}": str(self.writes)}
            for key, value in new.items():
                revision = etcd.put(key, value)
            self.keys |= new
            self.history[revision] = etcd.range("key/", revision=revision)["kvs"]
            if self.writes % 3 == 0:
                board.ask("kv", "delete", f"key/{self.writes - 1}")
                del self.keys[f"key/{self.writes - 1}"]
            self.counter.increment(board)

    def stop(self, board):
        self.counter.stop(board)
        board.stop()

    def start_new_release(self, board):
        board.program = self.network.program
        board.start()
        self.counter.start(board, self.new_evm)

    def wait_for_contents(self, board):
        def has_contents():
            etcd = Etcd(board)
            assert etcd.values("key/", serializable=True) == self.keys
            for revision, kvs in self.history.items():
                assert etcd.range("key/", revision=revision, serializable=True)["kvs"] == kvs, revision
            self.counter.check(board)
            return True

        wait(f"the contents at {board}", self.network.rounds(6), has_contents)

    def compare(self, when):
        """Everybody writes. Then all four have the contents, and the same roots at a new mark."""
        for board in self.boards:
            self.wait_for_contents(board)
            wait(f"a fresh read at {board}", self.network.rounds(6), lambda it=board: Etcd(it).range("key/"))
        heights = {topic: max(space(it, topic)["height"] for it in self.boards) for topic in (STORE, EVM)}
        self.write(self.boards)
        for board in self.boards:
            self.wait_for_contents(board)
        for topic, height in heights.items():
            wait(f"one root of {topic} {when}", self.network.rounds(8), lambda a=topic, b=height: self._agree(a, b))
        self.network.log(f"the same contents and roots {when}")

    def _agree(self, topic, height):
        spaces = [space(board, topic) for board in self.boards]
        # A state that differs would be replaced by the others', and then agree.
        assert [it["recovered_at"] for it in spaces] == [None] * 4
        roots = [it["root"] for it in spaces]
        assert all(it and it["height"] > height and len(it["agree"]) == 4 for it in roots), roots
        return True

    def log_of(self, name):
        return (self.network.directory / f"{name}.log").read_text()

    def lose_state(self, board):
        """Stops a board, and deletes the states and snapshots of its programs, and its logs."""
        self.stop(board)
        shutil.rmtree(board.directory / "data/programs")
        for name in (board.name, f"{board}-evm"):
            log = self.network.directory / f"{name}.log"
            log.rename(log.with_suffix(".before.log"))

    def has_loaded_snapshots(self, board):
        return ["starts from the snapshot" in self.log_of(name) for name in (board.name, f"{board}-evm")]


def test_data_of_the_release_goes_through_the_update(network):
    village = UpdatingNetwork(network)
    anna, ben, cleo, dora = village.boards
    waiting, never_updated = Gateway(anna, "waiting", 3001), Gateway(ben, "never-updated", 3002)
    for gateway in (waiting, never_updated):
        gateway.start(gateway.board.program)
        gateway.append()
    Etcd(anna).ask("lease/grant", {"ID": 1, "TTL": 3600})
    Etcd(anna).put("leased/long", "", lease=1)
    village.write(village.boards)

    for board in (anna, ben, cleo):
        village.stop(board)
        if board is anna:
            for _ in range(3):
                waiting.append("stored")
            kill(waiting.process)
        village.start_new_release(board)
        village.wait_for_contents(board)
        wait(f"a fresh read at {board}", network.rounds(6), lambda it=board: Etcd(it).range("key/"))
        village.write([board, dora])
        network.log(f"{board} is updated")
    village.compare("while dora runs the release")

    Etcd(dora).ask("lease/grant", {"ID": 2, "TTL": 2 * network.round_seconds})
    Etcd(dora).put("leased/short", "", lease=2)
    village.stop(dora)
    village.start_new_release(dora)

    waiting.start(network.program)
    for gateway in (waiting, never_updated):
        gateway.append()
    wait("the short lease to end", network.rounds(4), lambda: list(Etcd(anna).values("leased/")) == ["leased/long"])
    village.compare("after the update of all")

    for topic in (STORE, EVM):
        wait(f"a snapshot of {topic}", network.rounds(8), lambda it=topic: space(ben, it)["snapshot"])
    village.lose_state(ben)
    village.start_new_release(ben)
    village.wait_for_contents(ben)
    assert village.has_loaded_snapshots(ben) == [True, True]

    # Without a line, cleo gets no snapshot.
    heights = {topic: space(cleo, topic)["height"] for topic in (STORE, EVM)}
    village.lose_state(cleo)
    cleo.cut_line()
    village.start_new_release(cleo)
    wait("the replay", network.rounds(8), lambda: all(space(cleo, it)["height"] >= heights[it] for it in heights))
    assert village.has_loaded_snapshots(cleo) == [False, False]
    cleo.restore_line()

    village.compare("after ben has started from snapshots, and cleo has replayed every call")
    assert Etcd(cleo).ask("lease/keepalive", {"ID": 1})["result"]["TTL"] == "3600"
    Etcd(ben).ask("lease/revoke", {"ID": 1})
    for board in village.boards:
        assert Etcd(board).values("leased/") == {}
        for gateway in (waiting, never_updated):
            assert list(Etcd(board).values(f"records/{gateway.name}#").values()) == gateway.texts
