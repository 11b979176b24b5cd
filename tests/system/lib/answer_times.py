"""Times each reading route and command of a masternode, and prints the worst first."""

import gzip
import http.client
import json
import random
import re
import resource
import statistics
import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import Any

from .bench import cpu_ms
from .commands import REPOSITORY

# The streams never end. The others wait for a key-value store, which a coin's network does not have.
SKIPPED_ROUTES = ("/v1/stream", "/v1/health/stream", "/v1/fresh", "/v1/snapshots", "/v1/kv")
FOLLOWED = "/v1/members?followed=1&figures=0"
COMMANDS = """status; duties; peers; members; members --search {start}; outages; payouts; rewards; notice;
registry; read; round; seal; seal {index}; block {height}; blocks; headers; heights; tx {id}; mempool;
address {address}; db check"""
# How often an open page asks for each of these on a coin's network, in seconds: see `useFacts` in home.js.
PAGE_POLLS = {"/overview": 1, "/v1/status": 3, "/v1/backup": 10, "/v1/notices": 30, "/v1/update": 60, FOLLOWED: 60}
REPEATS = 5
ROWS_SHOWN = 14


@dataclass
class Timing:
    """CPU time of the node and of the command together."""

    name: str
    first_ms: float
    later_ms: float
    answer: str


def get(node: Any, path: str, headers: dict[str, str] | None = None) -> tuple[int, bytes]:
    with closing(node.connection()) as connection:
        connection.timeout = 300
        connection.request("GET", path, headers=headers or {})
        answer = connection.getresponse()
        try:
            return answer.status, answer.read()
        except http.client.IncompleteRead as cut:
            # A node cuts an answer that has taken it too long.
            return answer.status, cut.partial


def execute(*words: Any) -> tuple[int, bytes]:
    done = subprocess.run([str(it) for it in words], capture_output=True, check=False)
    return done.returncode, done.stdout


def measure(node: Any, name: str, ask: Callable[[], tuple[int, bytes]]) -> Timing:
    def used_ms() -> float:
        commands = resource.getrusage(resource.RUSAGE_CHILDREN)
        return float(cpu_ms(node.pid)) + 1000 * (commands.ru_utime + commands.ru_stime)

    costs = []
    for _ in range(1 + REPEATS):
        before = used_ms()
        status, body = ask()
        # The kernel updates the CPU time when the node goes to sleep.
        time.sleep(0.02)
        costs.append(used_ms() - before)
    return Timing(name, costs[0], statistics.median(costs[1:]), f"{status}, {len(body):,} bytes")


def draw_inputs(node: Any, report: Any, seed: int) -> dict[str, Any]:
    draw = random.Random(seed)
    address = draw.choice(json.loads(get(node, "/v1/members?figures=0")[1])["members"])["address"]
    inputs = {"height": draw.randrange(1, report["height"]), "index": draw.randint(1, report["seal"])}
    return inputs | {"address": address, "start": address[:6], "id": report["some_message"], "number": 1}


def time_routes(node: Any, inputs: dict[str, Any]) -> list[Timing]:
    """Routes share caches, so the first that needs one pays for it."""
    paths: dict[str, Any] = json.loads((REPOSITORY / "docs/reference/openapi.json").read_text())["paths"]
    routes = [it for it in paths if "get" in paths[it] and not it.startswith(SKIPPED_ROUTES)]

    def fill(route: str) -> str:
        return re.sub(r"\{(\w+)\}", lambda it: str(inputs.get(str(it[1]), "none")), route)

    return [measure(node, it, partial(get, node, fill(it))) for it in [*routes, FOLLOWED]]


def time_commands(node: Any, inputs: dict[str, Any]) -> list[Timing]:
    commands = [it.strip() for it in COMMANDS.split(";")]
    return [measure(node, it, partial(execute, *node.command(*it.format(**inputs).split()))) for it in commands]


def time_export(node: Any) -> list[Timing]:
    database = next(node.directory.rglob("data.mdb"))
    export = partial(execute, *node.command("db", "export"))
    return [measure(node, "db export", export), measure(node, "zstd -1", partial(execute, "zstd", "-1c", database))]


def count_page_files(node: Any) -> tuple[int, int]:
    """The requests and the bytes of a first visit. On a second one, a browser may keep some of them."""
    paths, size = ["/"], 0
    for path in paths:
        body = get(node, path, {"Accept-Encoding": "gzip"})[1]
        size += len(body)
        text = (gzip.decompress(body) if body.startswith(b"\x1f\x8b") else body).decode()
        found = [f"/{it}" for it in re.findall(r'(?:src|href)="(page/[^"]+\.(?:js|css|svg))"', text)]
        imported = re.findall(r'^(?:import .*|\}) from "\./([^"]+)"', text, re.MULTILINE)
        found += [f"{path.rpartition('/')[0]}/{it}" for it in imported]
        paths += [it for it in dict.fromkeys(found) if it not in paths]
    return len(paths), size


def print_worst(timings: list[Timing]) -> None:
    print(f"  {'first':>9} {'later':>9}  ms of CPU time")
    for it in sorted(timings, key=lambda it: -it.later_ms)[:ROWS_SHOWN]:
        print(f"  {it.first_ms:9.1f} {it.later_ms:9.1f}  {it.name} ({it.answer})", flush=True)


def measure_answers(node: Any, report: Any, seed: int) -> dict[str, float]:
    """Prints the worst of each kind, and returns the figures by which programs are compared."""
    inputs = draw_inputs(node, report, seed)
    routes, commands, export = time_routes(node, inputs), time_commands(node, inputs), time_export(node)
    for kind, timings in ("routes", routes), ("commands", commands + export):
        print(f"The slowest of {len(timings)} {kind}, with the seed {seed}:")
        print_worst(timings)

    later = {it.name: it.later_ms for it in routes + export}
    requests, size = count_page_files(node)
    return {
        "an open page, ms of each second": sum(later[path] / seconds for path, seconds in PAGE_POLLS.items()),
        **{f"{it}, ms": later[it] for it in ("/overview", "/v1/status", "/health", "/metrics", FOLLOWED)},
        "the page's files, requests": requests,
        "the page's files, kB": size / 1000,
        "db export, in times of zstd -1": later["db export"] / later["zstd -1"],
    }
