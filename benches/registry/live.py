"""Measures a node that takes part in a live round, or times its answers."""

import argparse
import json
import os
import statistics
import time
from collections import Counter
from pathlib import Path
from typing import Any

from lib.answer_times import get, measure_answers
from lib.bench import cable_bytes, memory_mib
from lib.boards import Network
from lib.card_services import Light, ProcessUsage, read_usage, start_alert_service
from lib.commands import REPOSITORY
from lib.list_visitors import Visitors
from lib.waiting import wait

from .meters import PrivateMemory, WakeUps, cpu_ms
from .programs import read_light_script
from .stage import Stage
from .usage import HOUR_SECONDS, Counters, Usage, figures_of_an_hour, print_frames

# The main network's base time is 15 s, so a minute has four.
BASE_TIMES_PER_SLOT, BASE_TIMES_PER_MINUTE = 12, 4
# With any other reason the node blames a peer, so the script has broken a rule or has been too slow.
HARMLESS_BYES = {"rotation", "duplicate", "probe"}
MAINTAINER_REQUESTS = 21
PREPARE_QUORUM, ADDRESSES = 21, 26
# Summaries take less than this, and records more.
ADDRESS_BYTES_MAX = 2_000
# An idle node takes less than this in two seconds.
IDLE_CPU_MS_MAX = 50


def sleep_until(moment: float) -> None:
    time.sleep(max(0, moment - time.time()))


class Bench:
    def __init__(self, network: Network, options: argparse.Namespace) -> None:
        self.options, self.network = options, network
        self.figures: dict[str, float] = {}
        self.seen_before: Any = None
        self.stage = Stage(network, options, [Path(network.program)])
        self.node = node = self.stage.nodes[0]
        first = self.stage.begin(HOUR_SECONDS if options.answers else options.lead)
        self.round_begins, self.round_seconds = first["last_round_begins"], first["round_seconds"]
        self.stalled_seal = first["seal"] + 1
        self.stage.start(node)
        self.memory = PrivateMemory(node.pid)
        self.wake_ups = WakeUps(node.pid)

        self.services: dict[str, int] = {}
        if options.card:
            wait("the node's socket", 60, node.socket.exists, pause=0.1)
            if options.warning:
                # The node warns of a key that others may read for as long as that lasts.
                (node.directory / "key.pem").chmod(0o644)
            light = Light(node, read_light_script(node.program))
            self.services = {"the alert service": start_alert_service(node), "the light": light.process.pid}

    def count(self) -> Counters:
        report = self.stage.ask()
        return Counters(cpu_ms(self.node.pid), self.wake_ups.count(), cable_bytes(self.node.pid), report)

    def measure_stall(self) -> None:
        """A node repeats itself once in a base time, so four of them stand for a minute on the main network."""

        def is_stalled() -> bool:
            report = self.stage.ask()
            return bool(report["are_prepares_cast"] and report["node"]["committed"] == self.stalled_seal)

        what = "the node's commit; on a busy machine try a longer --lead"
        wait(what, self.round_begins - self.options.slot / 2 - time.time(), is_stalled, pause=0.05)
        base_seconds = self.options.slot / BASE_TIMES_PER_SLOT
        # Beginning between two repetitions keeps the last prepares out, and the count of repetitions exact.
        time.sleep(base_seconds / 2)
        before = self.count()
        time.sleep(BASE_TIMES_PER_MINUTE * base_seconds)
        after = self.count()
        peers = self.stage.ask("resume")["peers"]
        print(
            f"While voting stalls, the node sends {after.bytes_since(before, 'from_node') / 1e6:.2f} MB a minute to "
            f"{peers} peers, and takes {after.cpu_ms - before.cpu_ms:.0f} ms of CPU time. On the main network it "
            f"repeats itself four times a minute; here those took {BASE_TIMES_PER_MINUTE * base_seconds:.0f} s."
        )
        print_frames(before, after)
        if after.frames_since(before, "to_node")[1][ADDRESSES] > ADDRESS_BYTES_MAX:
            print("  That is too high: the node was late, and still passed on the members' addresses.")

    def measure_round(self) -> None:
        # The measured time begins and ends when the voting is over, just before a round begins.
        begin, slot = self.round_begins - 1, self.options.slot
        sleep_until(begin)
        seal = self.stage.ask()["seal"]
        assert seal == self.stalled_seal, "the stall has lasted into the next round; try longer slots"
        peak_before = memory_mib(self.node.pid, "VmHWM")
        Path(f"/proc/{self.node.pid}/clear_refs").write_text("5")

        before, peers, second_halves = self.count(), [], []
        self.seen_before = before.report["node"]
        services_before = {name: read_usage(pid) for name, pid in self.services.items()}
        services_wake_ups = {name: WakeUps(pid) for name, pid in self.services.items()}
        private_mib = []
        for end in range(begin + slot, begin + self.round_seconds + 1, slot):
            sleep_until(end - slot / 2)
            half_way = self.count()
            sleep_until(end)
            after = self.count()
            second_halves.append(after.usage_since(half_way))
            peers.append(after.report["peers"])
            private_mib.append(self.memory.read_mib())

        # Nothing but pings and visits comes in the second half of a slot. The first and last may be busy for longer.
        # One more is left out, since the new registry may have come in it.
        idle = sorted(second_halves[1:-1], key=lambda it: it.received)[:-1]
        idle_second = Usage()
        for half in idle:
            idle_second = idle_second.plus(half, times=1 / (len(idle) * slot / 2))

        used = after.usage_since(before)
        self.figures = figures_of_an_hour(used, self.round_seconds, idle_second)
        self.figures["most resident memory, MiB"] = max(peak_before, memory_mib(self.node.pid, "VmHWM"))
        self.figures["private memory between seals, MiB"] = statistics.median(private_mib)
        self.figures["private memory at its peak, MiB"] = self.memory.peak_mib
        self.add_services(services_before, services_wake_ups)
        print(
            f"A round with {after.report['last_round_messages']:,} messages, {after.report['voters']:,} voters, and "
            f"{min(peers)} to {max(peers)} peers:\n"
            f"  CPU time: {used.cpu_ms / 1000:.2f} s. Between blocks it is {idle_second.cpu_ms:.2f} ms a second\n"
            f"  wake-ups: {used.wake_ups:,.0f}. Between blocks there are {idle_second.wake_ups:.2f} a second\n"
            f"  received {used.received / 1e6:.2f} MB, and sent {used.sent / 1e6:.2f} MB\n"
            f"  peak resident memory: {memory_mib(self.node.pid, 'VmHWM'):.1f} MiB; {peak_before:.1f} MiB while it "
            f"caught up and stalled\n"
            f"  private memory at the end of each slot: {', '.join(f'{mib:.1f}' for mib in private_mib)} MiB"
        )
        print_frames(before, after)
        if repeated := after.frames_since(before, "from_node")[1][PREPARE_QUORUM]:
            print(f"  A step was slow, so the node sent {repeated / 1e6:.2f} MB of prepare quorums. Try longer slots.")

        if self.options.role == "reader":
            first, last = before.report["node"], after.report["node"]
            print(f"The reader had confirmed {first['contacts_confirmed']:,} contacts before this round.")
            visits = last["visits_answered"] - first["visits_answered"]
            print(f"{visits:,} visits, of which {last['registries_served']} took the new registry:")
            print_frames(before, after, "visit_traffic")

    def add_services(self, before: dict[str, ProcessUsage], wake_ups: dict[str, WakeUps]) -> None:
        """They do the same all day, so what they have used in the round is scaled to an hour."""
        scale, figures = HOUR_SECONDS / self.round_seconds, self.figures
        figures["CPU time of the whole card, s"] = figures["CPU time, s"]
        figures["wake-ups of the whole card"] = figures["wake-ups"]
        for name, pid in self.services.items():
            usage = read_usage(pid)
            seconds = scale * (usage.cpu_ms - before[name].cpu_ms) / 1000
            figures["CPU time of the whole card, s"] += seconds
            figures[f"{name}: CPU time, s"] = seconds
            figures[f"{name}: wake-ups"] = scale * wake_ups[name].count()
            figures["wake-ups of the whole card"] += figures[f"{name}: wake-ups"]
            figures[f"{name}: private memory, MiB"] = usage.own_memory_mib
            # The light writes only to the kernel, for which files stand in here.
            if name != "the light":
                figures[f"{name}: written, kB"] = scale * (usage.written_bytes - before[name].written_bytes) / 1000

    def measure_answers(self) -> None:
        report = self.stage.ask()
        wait("the node's socket", 60, self.node.socket.exists, pause=0.1)
        wait("the node to fetch all rounds", 900, lambda: self.node.status()["seal"]["adopted"] >= report["seal"])
        # It may still be checking heartbeats and addresses, which the first routes would seem to cost.
        wait("the node to be idle", 300, self.is_node_idle)
        self.figures = measure_answers(self.node, report, self.options.seed)

    def is_node_idle(self) -> bool:
        before = cpu_ms(self.node.pid)
        time.sleep(2)
        return cpu_ms(self.node.pid) - before < IDLE_CPU_MS_MAX

    def measure_round_with_visitors(self) -> None:
        before = self.node.status()["duties"]
        with Visitors(self.node.http, self.options.visitors) as visitors:
            self.measure_round()
        after = self.node.status()["duties"]
        forged, missed = (after[it] - before[it] for it in ("forged", "missed"))
        print(f"Visitors got {dict(visitors.answers)}. The node forged {forged} blocks, and missed {missed} slots.")
        assert not missed

    def find_in_browser(self) -> None:
        answer = json.loads(get(self.node, "/overview/masternodes?offset=30&limit=1")[1])
        assert answer["total"] == self.options.members, answer
        pictures = ["--pictures", self.options.pictures] if self.options.pictures else []
        owner = answer["masternodes"][0]["owner"]
        words = ["node", "tests/page/holder.cjs", *pictures, f"http://{self.node.http}/", owner]
        variables = os.environ | {"NODE_PATH": str(REPOSITORY / "target/page/node_modules")}
        browser = self.network.spawn_here("browser", *words, cwd=REPOSITORY, env=variables, stdout=None, stderr=None)
        assert browser.wait() == 0

    def measure_maintainer(self) -> None:
        """Each time also has what the node does anyway in the pause, and the checks of health that are due."""
        costs = []
        for _ in range(MAINTAINER_REQUESTS):
            before = cpu_ms(self.node.pid)
            status, body = get(self.node, "/v1/maintainer")
            time.sleep(0.02)
            costs.append(cpu_ms(self.node.pid) - before)
            assert status == 200, body

        screen = json.loads(body)
        assert sum(screen["ports"][it] for it in ("open", "closed", "unknown")) == self.options.members, screen
        print(
            f"The maintainer's screen takes {statistics.median(costs):.1f} ms of CPU time in the median of "
            f"{len(costs)} requests, {costs[0]:.1f} ms the first time, and {max(costs):.1f} ms at most. "
            f"Its versions: {screen['versions']}"
        )

    def check(self, report: Any) -> None:
        """Fails unless the node has taken part as one of all members, and has adopted both seals."""
        index, seen = self.stalled_seal + 1, report["node"]
        members = self.options.members
        is_scripted = (report["seal"], report["registered"], report["voters"]) == (index, members, members - 1)
        assert is_scripted, f"the script has failed: {report}"
        if self.options.role == "reader":
            # The visits that bring the contacts before the round come as fast as the reader can take them, or faster.
            answered, begun = (seen[it] - self.seen_before[it] for it in ("visits_answered", "visits_begun"))
            is_served = answered >= 0.98 * begun - 1 and seen["registries_served"] > 0
            assert is_served, f"the reader has left visits unanswered: {seen}"
        assert seen["committed"] == index, f"the node has not committed seal {index}: {seen}"
        # An open port has all the connections that a small board can take, so new peers displace old ones.
        harmless = HARMLESS_BYES | {"full"} if self.options.role == "open-port" else HARMLESS_BYES
        excused = Counter(full=self.seen_before["byes"].get("full", 0) if self.options.role == "reader" else 0)
        assert set(Counter(seen["byes"]) - excused) <= harmless, f"the node has closed connections: {seen}"
        seal = json.loads(get(self.node, "/v1/status")[1])["seal"]
        assert (seal["adopted"], seal["height"]) == (index, report["height"]), f"seal {index} is not adopted: {seal}"
        delay = "" if seal["delay_ms"] is None else f" It decided the last one in {seal['delay_ms']} ms."
        late = "" if seen["prepared"] == index else " It was too slow to prepare the last one."
        print(f"The node has committed and adopted both seals.{delay}{late}")


def measure_a_round(bench: Bench, options: argparse.Namespace) -> None:
    bench.measure_stall()
    if options.visitors:
        bench.measure_round_with_visitors()
    else:
        bench.measure_round()

    report = bench.stage.ask()
    if options.role == "reader" and not options.is_compared:
        bench.measure_maintainer()
    bench.check(report)
    if options.visitors:
        bench.find_in_browser()
