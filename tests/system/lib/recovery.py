"""Kills, freezes and cuts off members of a store under steady writes, and times their recovery."""

import contextlib
import http.client
import os
import random
import signal
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from .boards import entered
from .cluster import Node
from .gateway import Gateway, coded
from .waiting import wait

MEMBERS = 4
RECOVERY_SECONDS = 10
# Far less than a ban, and enough for a busy machine.
PATIENCE_SECONDS = 60
# How each kind of fault begins, and how it is repaired.
KINDS = {
    "kill": (Node.kill, lambda node: node.start()),
    "freeze": (lambda node: node.send_signal(signal.SIGSTOP), lambda node: node.send_signal(signal.SIGCONT)),
    "cut": (Node.cut_line, Node.restore_line),
}


class Outage(NamedTuple):
    """What a fault does to one member. All outages of a fault begin together."""

    seconds: int
    kind: str
    member: int


def draw_faults(count):
    """In half of the faults, all members that are hit have the same kind of outage for the same time."""
    chance, faults = random.Random(os.environ.get("SEED", "1")), []
    for _ in range(count):
        members = chance.sample(range(1, MEMBERS + 1), chance.choice([1, 2, MEMBERS]))
        outages = [Outage(chance.randint(1, 30), chance.choice(list(KINDS)), it) for it in members]
        faults.append(outages if chance.random() < 0.5 else [outages[0]._replace(member=it) for it in members])
    return faults


def run_faults(net, faults):
    """Returns the seconds from the last repair of each fault until all members have served."""
    wait("the store", 180, lambda: all(serves(node, RECOVERY_SECONDS) for node in net))
    times = []
    with steady_writes(net), ThreadPoolExecutor(MEMBERS) as pool:
        for fault in faults:
            list(pool.map(lambda outage: suffer(net[outage.member], outage), fault))
            repaired = time.monotonic()
            story = ", ".join(f"{it.kind} {it.member} for {it.seconds} s" for it in fault)
            net.network.log(f"repaired: {story}")
            times.append(max(pool.map(wait_until_served, net)) - repaired)
            net.network.log(f"recovered in {times[-1]:.1f} s: {story}")
    net.network.log(f"{len(times)} faults: median {statistics.median(times):.1f} s, longest {max(times):.1f} s")
    return times


def suffer(node, outage):
    begin, repair = KINDS[outage.kind]
    begin(node)
    time.sleep(outage.seconds)
    repair(node)


def serves(node, seconds):
    """Whether a client on the node's own machine can write a key, and then read it."""
    gateway, key = Gateway("127.0.0.1", timeout=seconds), {"key": coded(node.name)}
    try:
        with entered(node.machine), contextlib.closing(gateway.connection):
            return all(gateway.ask(path, key)[0] == 200 for path in ("kv/put", "kv/range"))
    except (OSError, ValueError, http.client.HTTPException):
        return False


def wait_until_served(node):
    """Returns when a client was first served. A new one comes twice a second, since a request may hang."""
    served_at = []

    def ask():
        if serves(node, RECOVERY_SECONDS):
            served_at.append(time.monotonic())

    def has_served():
        if not served_at:
            threading.Thread(target=ask, daemon=True).start()
        return served_at

    return wait(f"{node} to serve", PATIENCE_SECONDS, has_served, pause=0.5)[0]


@contextlib.contextmanager
def steady_writes(net):
    """Lets a client of each member write about once a second."""
    is_over = threading.Event()

    def write(node):
        while not is_over.wait(1):
            serves(node, 2)

    for node in net:
        threading.Thread(target=write, args=[node], daemon=True).start()
    try:
        yield
    finally:
        is_over.set()
