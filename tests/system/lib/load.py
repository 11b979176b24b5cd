"""Many keys and large reads for the store, and what they cost its process. `benches/store-limits` uses it, too."""

import json
import os
import resource
import subprocess
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .gateway import coded
from .hostile import field
from .spaces import ETCD_PORT, Etcd, found_together, prefix, store_process
from .waiting import wait

PUTS_IN_TRANSACTION = 125
LARGE_KEYS, LARGE_VALUE_BYTES = 250, 40_000
READERS = 40
STEP_SECONDS = 900


def fill(board, count):
    """Writes so many keys below small/, with values of 40 bytes."""
    value = coded("v" * 40)

    def write(first):
        numbers = range(first, min(count, first + PUTS_IN_TRANSACTION))
        steps = [{"request_put": {"key": coded(f"small/{it:07}"), "value": value}} for it in numbers]
        Etcd(board).ask("kv/txn", {"success": steps})

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(write, range(0, count, PUTS_IN_TRANSACTION)))


def cpu_seconds(pid):
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def wait_until_idle(pid, seconds):
    """Some work goes on after its answer, such as the last pieces of a compaction."""
    samples = []

    def is_idle():
        samples.append(cpu_seconds(pid))
        return len(samples) > 2 and samples[-1] - samples[-3] < 0.1

    wait("the store to be idle", seconds, is_idle)


class LimitedStore:
    """The store of a network with one member, in the memory class 512MB. Its process dies if it takes more memory."""

    def __init__(self, network, limit_bytes):
        self.board = network.add_home("anna")
        self.board.settings["memory"] = "512MB"
        found_together(network, "programs", self.board)
        self.etcd, self.pid = Etcd(self.board), store_process(self.board)
        resource.prlimit(self.pid, resource.RLIMIT_DATA, (limit_bytes, limit_bytes))

    def measure(self, step, *arguments):
        """Does a step, and returns its seconds, and the store's seconds of CPU and the peak of its heap in bytes.

        Afterwards `timed_out` says how many of its requests have timed out.
        """
        sizes, is_over, self.timed_out = [0], threading.Event(), 0
        sampler = threading.Thread(target=self._sample_memory, args=(sizes, is_over))
        sampler.start()
        began, cpu = time.monotonic(), cpu_seconds(self.pid)
        try:
            step(*arguments)
            seconds = time.monotonic() - began
            wait_until_idle(self.pid, STEP_SECONDS)
        finally:
            is_over.set()
            sampler.join()
            self._assert_alive()
        return seconds, cpu_seconds(self.pid) - cpu, max(sizes)

    def fill(self, count):
        fill(self.board, count)
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda it: self.etcd.put(f"large/{it:03}", "v" * LARGE_VALUE_BYTES), range(LARGE_KEYS)))

    def list_all(self, count):
        listed = self.board.run("kv", "list", "small/", seconds=STEP_SECONDS)
        assert listed.returncode == 0, listed.stderr
        assert [line.split()[0] for line in listed.stdout.splitlines()] == [f"small/{it:07}" for it in range(count)]

    def read_with_grpc(self):
        request = field(1, b"large/") + field(2, b"large0")
        headers = ["--http2-prior-knowledge", "--header", "Content-Type: application/grpc"]
        self._read_at_once("/etcdserverpb.KV/Range", headers, b"\0" + len(request).to_bytes(4, "big") + request)

    def read_with_json(self):
        self._read_at_once("/v3/kv/range", [], json.dumps(prefix("large/")).encode())

    def delete_all(self):
        deleted = self.board.run("kv", "delete", "--prefix", "small/", seconds=STEP_SECONDS)
        self._allow_timeout(deleted.stderr if deleted.returncode else None)
        wait("the delete", STEP_SECONDS, lambda: self.etcd.count("small/") == 0)
        assert self.etcd.count("large/") == LARGE_KEYS

    def compact(self):
        revision = self.etcd.put("last", "")
        try:
            self.etcd.ask("kv/compaction", {"revision": revision})
        except AssertionError as error:
            self._allow_timeout(str(error))
        wait("the compaction", STEP_SECONDS, lambda: self.etcd.count("last", revision=revision) == 1)
        try:
            self.etcd.count("last", revision=revision - 1)
        except AssertionError as error:
            assert "compacted" in str(error)
        else:
            raise AssertionError("a compacted revision can still be read")

    def _allow_timeout(self, error):
        """On a slow machine a request may time out. A write still happens then."""
        if error is not None:
            assert "timed" in error, error
            self.timed_out += 1

    def _read_at_once(self, path, options, body):
        with tempfile.TemporaryDirectory() as directory:
            request, answers = Path(directory, "request"), [Path(directory, str(it)) for it in range(READERS)]
            request.write_bytes(body)
            words = [*self.board.machine.prefix, "curl", "--silent", "--include", "--max-time", "300", *options]
            words += ["--data-binary", f"@{request}", f"http://127.0.0.1:{ETCD_PORT}{path}", "--output"]
            readers = [subprocess.Popen([*words, it], env=self.board.network.environment) for it in answers]
            assert [it.wait() for it in readers] == [0] * READERS
            errors = [it.read_bytes() for it in answers if it.stat().st_size < LARGE_KEYS * LARGE_VALUE_BYTES]
        for error in errors:
            self._allow_timeout(error[:500].decode(errors="replace"))
        assert len(errors) < READERS

    def _sample_memory(self, sizes, is_over):
        # The mapped database does not count, since the kernel can drop its pages.
        while not is_over.wait(0.02):
            try:
                lines = Path(f"/proc/{self.pid}/status").read_text().splitlines()
            except OSError:
                return
            sizes += [int(line.split()[1]) * 1024 for line in lines if line.startswith("RssAnon:")]

    def _assert_alive(self):
        assert store_process(self.board) == self.pid, "the store has died"
