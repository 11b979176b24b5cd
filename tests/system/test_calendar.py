"""A coin's first days on the fast clock, with every default. --size is the number of days after the launch.

Three founders run servers, and three holders run boards behind closed ports. No machine has a clock chip. The times of
the troubles are drawn from a seed, which HYPERNODE_SEED can give. What is expected is computed from the story alone.
"""

import os
import random
import re
import time
import traceback
from collections import defaultdict
from dataclasses import dataclass
from decimal import Decimal

import pytest
from lib.fast_clock import DAY, HOUR, MINUTE
from lib.installed import BOOT_SECONDS, TIME_SERVER_SECONDS, World
from lib.launch import Launch
from lib.paced_coins import PacedBismuth, PacedBitcoin

RELEASE = "99.0.0"
PER_ROUND = Decimal(4)
LOOK_SECONDS = 3 * MINUTE
ALARM_SECONDS_MAX = 5 * MINUTE
# Two troubles are at least this far apart, so that each message has one cause.
GAP_SECONDS = 20 * MINUTE
# After a boot or a new address, a node is healthy again within this time.
RECOVERY_SECONDS = BOOT_SECONDS + TIME_SERVER_SECONDS + 2 * MINUTE
TRIAL_ROUNDS_MAX = 4
# A turn also has the trial's first half hour, and waits for the updater's timer and for machines that are off.
TURN_SLACK_SECONDS = 3 * HOUR


@dataclass
class Trouble:
    kind: str
    machine: object
    began: int
    seconds: int = 0

    @property
    def ended(self):
        return self.began + self.seconds

    def happen(self):
        yield self.began
        if self.kind == "reboot":
            yield from self.machine.reboot()
        elif self.kind == "power cut":
            yield from self.machine.cut_power(self.seconds)
        else:
            self.machine.network.log(f"{self.machine} gets a new address")
            self.machine.router.change_address()


class Story:
    def __init__(self, network, coin_class, days, draw):
        self.network, self.draw = network, draw
        self.world = world = World(network, int(time.time()) + draw.randrange(DAY))
        self.clock, self.coin = world.clock, coin_class(world)
        world.publish(package := world.make_package(network.program))
        self.founders = [world.add_server(name, package) for name in ("one", "two", "three")]
        self.holders = [world.add_board(name, package) for name in ("anna", "ben", "cleo")]
        self.machines = self.founders + self.holders

        self.launch = Launch(world, self.coin, self.founders)
        self.end = self.launch.origin + days * DAY
        self.everybody_earns = self.launch.origin + 20 * HOUR
        # A week is the usual period of payouts.
        self.period_rounds = DAY // self.launch.round_seconds
        self.troubles = []
        # For each machine: the times of its looks with their status, and what its node has said about its first shares.
        self.looks, self.estimates = defaultdict(list), defaultdict(list)

    def tell(self):
        clock, launch, (anna, ben, cleo) = self.clock, self.launch, self.holders
        self.draw_troubles()
        for task in [self.keep_looking(), *(it.happen() for it in self.troubles)]:
            clock.start(task)

        clock.run_until(launch.origin - 12 * HOUR)
        launch.join(anna, 1)
        # The seal of this round will be held up, and must have no registration to take in.
        clock.run_until(launch.start_of(1) + self.draw.randrange(HOUR // 4))
        launch.join(ben, 1)
        launch.join(cleo, 2)
        self.start_payer()

        clock.run_until(launch.origin + 16 * HOUR + self.draw.randrange(HOUR))
        self.world.publish(self.world.make_package(self.network.program, RELEASE))
        self.released_at = clock.now
        clock.run_until(self.end)

    def start_payer(self):
        options = ["--network", self.launch.line, "--ledger", self.coin.ledger, *self.coin.payer_options()]
        options += ["--first-round", 0, "--rounds", self.period_rounds, "--per-round", PER_ROUND, "--max-fee", 0.1]
        self.founders[0].add_timer(lambda: self.founders[0].run_payer(options, self.coin.python))

    # The troubles

    def draw_troubles(self):
        launch, (anna, ben, _) = self.launch, self.holders
        # While only the founders vote, this one holds the second seal up.
        self.troubles.append(Trouble("power cut", self.founders[2], launch.start_of(2) - 8 * MINUTE, 10 * MINUTE))

        everybody_earns = self.everybody_earns
        self.add_trouble("power cut", ben, everybody_earns, everybody_earns + 8 * HOUR, 5 * HOUR)
        for board in anna, ben:
            self.add_trouble("power cut", board, everybody_earns, self.end - 2 * HOUR, 10 * MINUTE)

        for founder in self.founders:
            self.add_trouble("reboot", founder, launch.origin - 20 * HOUR, launch.origin)
        for day in range(launch.origin + 2 * HOUR, self.end - HOUR, DAY):
            last = min(day + DAY, self.end - HOUR)
            self.add_trouble("new address", anna, day, last)
            for machine in self.machines:
                self.add_trouble("reboot", machine, day, last)

    def add_trouble(self, kind, machine, earliest, latest, seconds=0):
        def is_mid_round(moment):
            return 0.15 < self.launch.round_at(moment) % 1 < 0.7

        while True:
            new = Trouble(kind, machine, self.draw.randrange(earliest, latest), seconds)
            is_apart = all(max(new.began - it.ended, it.began - new.ended) > GAP_SECONDS for it in self.troubles)
            # Near the end of a round, the story alone could not say whether a heartbeat has still made it. Nor
            # does it know whose turn it is to propose: without that voter, a seal may leave a registration out.
            can_cost_shares = seconds >= HOUR or new.began < self.everybody_earns
            is_countable = not can_cost_shares or is_mid_round(new.began) and is_mid_round(new.ended)
            if is_apart and is_countable:
                return self.troubles.append(new)

    def power_cuts_of(self, machine):
        cuts = [it for it in self.troubles if (it.kind, it.machine) == ("power cut", machine)]
        return sorted(cuts, key=lambda it: it.began)

    # What the owners see

    def keep_looking(self):
        while True:
            yield self.clock.now + LOOK_SECONDS
            for machine in self.machines:
                if status := machine.get("/v1/status"):
                    self.note_status(machine, status)

    def note_status(self, machine, status):
        registration = status["holder"]["registration"]
        state = status["health"], sorted(it["code"] for it in status["reasons"]), registration["stage"]
        if not self.looks[machine] or self.looks[machine][-1][1] != state:
            self.network.log(f"round {self.launch.round_at(self.clock.now):.2f}: {machine} is {state}")

        self.looks[machine].append((self.clock.now, state, status["uptime_ms"] // 1000))
        if registration["stage"] in ("seen", "counted") and registration["next_at"]:
            self.estimates[machine].append((self.clock.now, registration["next_at"] // 1000))

    # What is expected

    def first_paid_round(self, machine):
        """A seal has the registrations that were deep enough at its round's start. Newcomers earn two rounds later."""
        rules, height = self.launch.settings["ledger"], self.coin.height_of_registration(machine.address)
        for sealed in range(100):
            deep = self.coin.height_at(self.launch.start_of(sealed)) - rules["depth"]
            if deep // rules["step"] * rules["step"] >= height:
                return sealed if machine in self.founders else sealed + 2

    def shares(self, machine, rounds):
        def is_off(round_):
            start, end = self.launch.start_of(round_), self.launch.start_of(round_ + 1)
            return any(it.began < start and it.ended > end for it in self.power_cuts_of(machine))

        first = self.first_paid_round(machine)
        return sum(self.launch.weights[machine] for it in rounds if it >= first and not is_off(it))

    def check(self):
        """The story takes long, so one failure must not hide the others."""
        failures = []
        for name in "messages", "health", "estimates", "shares", "first_payout", "release":
            try:
                getattr(self, f"check_{name}")()
            except Exception:  # noqa: BLE001
                failures.append(traceback.format_exc())
        if failures:
            pytest.fail("\n".join(failures), pytrace=False)

    def check_messages(self):
        """An owner hears that the own board is away, and that it is back. Nobody gets anything else."""
        for machine in self.machines:
            messages = [it for it in self.network.ntfy.messages if it.owner == machine.name]
            cuts = self.power_cuts_of(machine)
            assert len(messages) == 2 * len(cuts), f"{machine}: {[it.text for it in messages]}"

            for cut, alarm, all_clear in zip(cuts, messages[::2], messages[1::2], strict=True):
                assert re.match(r"Your board \S+ has not answered since", alarm.text)
                assert re.match(r"Your board \S+ is back", all_clear.text)
                delays = alarm.at - cut.began, all_clear.at - cut.ended
                self.network.log(f"{machine}: alarm after {delays[0]} s, all-clear after {delays[1]} s")
                assert all(0 < it <= ALARM_SECONDS_MAX for it in delays)

    def check_health(self):
        """A node is healthy, except for some minutes after its own troubles, and while a needed voter is away."""
        stall = self.troubles[0]
        # While few members vote, the others truly lack a quorum for as long as a founder reboots.
        reboots = [it for it in self.troubles if it.machine in self.founders and it.kind == "reboot"]
        for machine in self.machines:
            own = [it for it in self.troubles if it.machine == machine]
            excused = [(it.began, it.ended + RECOVERY_SECONDS) for it in own]
            excused.append((stall.began, stall.ended + RECOVERY_SECONDS + self.launch.slot_seconds))
            for at, (health, codes, _), uptime in self.looks[machine]:
                is_excused = uptime < MINUTE or any(began <= at <= ended for began, ended in excused)
                is_excused |= "votes_missing" in codes and any(0 <= at - it.began <= 2 * BOOT_SECONDS for it in reboots)
                assert health == "healthy" or is_excused, f"{machine} in round {self.launch.round_at(at):.2f}: {codes}"

    def check_estimates(self):
        for machine in self.machines:
            active = [at for at, (_, _, stage), _ in self.looks[machine] if stage == "active"]
            errors = [abs(estimate - min(it for it in active if it > at)) for at, estimate in self.estimates[machine]]
            self.network.log(f"{machine}: {len(errors)} estimates, at most {max(errors) // MINUTE} min off")
            assert max(errors) <= self.launch.round_seconds

    def check_shares(self):
        last = int(self.launch.round_at(self.end)) - 1
        expected = {it.address: self.shares(it, range(last + 1)) for it in self.machines}
        self.network.log(f"the shares of rounds 0 to {last}: {list(expected.values())}")
        for machine in self.machines:
            rewards = machine.ask("rewards", "--from", 0, "--to", last, "--amount", sum(expected.values()))["rewards"]
            assert {it["address"]: Decimal(it["amount"]) for it in rewards} == expected, machine

    def check_first_payout(self):
        shares = {it: self.shares(it, range(self.period_rounds)) for it in self.machines}
        for machine in self.machines:
            owed = PER_ROUND * self.period_rounds * shares[machine] / sum(shares.values())
            assert abs(self.coin.received(machine.name)[0] - owed) <= Decimal("1e-8"), machine

        for holder in self.holders:
            shown = holder.get("/v1/masternode")["shares"]["last_payout"]
            assert Decimal(shown["received"]) in self.coin.received(holder.name)

    def check_release(self):
        """So few members update one after another, so a short story ends before the last one's turn."""
        turn_seconds = TRIAL_ROUNDS_MAX * self.launch.round_seconds + TURN_SLACK_SECONDS
        updated = [it for it in self.machines if it.trials]
        assert len(updated) >= min(len(self.machines), (self.end - self.released_at) // turn_seconds), updated

        for machine in updated:
            assert [code for _, code, _ in machine.trials] == [0], machine.trials
            assert machine.installed_version() == RELEASE


@pytest.mark.parametrize("coin_class", [PacedBismuth, PacedBitcoin], ids=["bismuth", "bitcoin"])
def test_ordinary_days_are_quiet(network, size, coin_class):
    print(f"HYPERNODE_SEED={(seed := int(os.environ.get('HYPERNODE_SEED', random.randrange(2**32))))}")
    story = Story(network, coin_class, size or 2, random.Random(seed))

    story.tell()

    story.check()
