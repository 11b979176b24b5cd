"""The updater's trials on a coin's network with rounds of an hour, on the fast clock."""

import itertools
import json
import shutil
import time

from lib.commands import released_program
from lib.fast_clock import DAY, HOUR, MINUTE
from lib.installed import World
from lib.launch import Launch
from lib.paced_coins import PacedBismuth, address_of

# With four founders, the seals go on while one of them does not vote.
FOUNDERS = "one", "two", "three", "four"


def launch_coin(world, package, *, has_timers=False):
    """Returns when the first round is sealed. Without timers, the test starts the updater."""
    world.publish(package)
    founders = [world.add_server(name, package) for name in FOUNDERS]
    if not has_timers:
        for founder in founders:
            founder.timers.clear()

    launch = Launch(world, PacedBismuth(world), founders, "--start", "1h")
    world.clock.run_until(launch.start_of(1))
    return launch


def test_updater_of_the_release_keeps_this_version_and_nobody_is_alerted(network):
    world = World(network, int(time.time()) + MINUTE)
    old, new = world.make_package(released_program()), world.make_package(network.program)
    world.publish(old)
    readers = [world.add_server(name, old) for name in FOUNDERS[:2]]
    holders = [world.add_board(name, old) for name in ("anna", "ben", "cleo")]
    for machine in readers + holders:
        machine.timers.clear()
    launch = Launch(world, PacedBismuth(world), readers, "--start", "1h")
    for holder in holders:
        launch.join(holder, 1)
    world.clock.run_until(launch.start_of(7))
    assert [len(it.get("/v1/watch")["watchers"]) for it in holders] == [2] * 3

    world.publish(new)
    for machine in readers + holders:
        world.clock.finish(machine.update("hypernode", "update", "apply"))
        assert [code for _, code, _ in machine.trials] == [0], machine.trials
        # The real package restarts the sender of alerts too, and this one does not.
        world.clock.finish(machine.reboot())
    world.clock.run_until(world.clock.now + HOUR)

    assert [len(it.get("/v1/watch")["watchers"]) for it in holders] == [2] * 3
    assert network.ntfy.messages == []

    code, said = world.clock.finish(holders[0].execute("dpkg", "--install", old))
    assert code == 0, said
    world.clock.run_until(world.clock.now + HOUR)
    assert holders[0].get("/v1/status")["health"] == "healthy"


def test_version_that_never_votes_is_taken_back(network):
    world = World(network, int(time.time()) + MINUTE)
    launch = launch_coin(world, world.make_package(network.program))
    board, before = launch.founders[0], launch.founders[0].installed_version()

    # This version forges and is healthy. But its clock jumps just before each seal, so it then signs nothing.
    def jump_before_each_seal():
        for round_ in itertools.count(2):
            yield launch.start_of(round_) - launch.slot_seconds - MINUTE
            restless.synchronise(lag=round_ % 2)

    restless = world.clock.add_machine()
    restless.synchronise(lag=1)
    world.clock.start(jump_before_each_seal())
    world.publish(world.make_package(network.program, "99.0.0", wall_clock=restless))
    world.clock.finish(board.update("hypernode", "update", "apply"))

    [(ended_at, code, said)] = board.trials
    assert code == 1 and "99.0.0 was taken back: the node did not vote with it; tell its publishers" in said
    assert board.installed_version() == before
    assert ended_at < launch.start_of(5)

    world.clock.run_until(world.clock.now + 10 * MINUTE)
    assert board.get("/v1/status")["health"] == "healthy"
    assert {it.owner for it in network.ntfy.messages} == {board.name}
    assert any("99.0.0 did not work here" in it.text for it in network.ntfy.messages)


def test_version_that_votes_and_then_earns_nothing_is_taken_back(network):
    world = World(network, int(time.time()) + MINUTE)
    launch = launch_coin(world, world.make_package(network.program))
    board, before = launch.founders[0], launch.founders[0].installed_version()

    # This version votes on its first seal. From then on its clock jumps all the time, so it signs nothing.
    def jump_after_the_first_vote():
        # While another founder is away, that seal has to wait for this vote.
        yield launch.start_of(2) - 10 * MINUTE
        world.clock.start(launch.founders[1].cut_power(12 * MINUTE))
        yield launch.start_of(2) - 20
        for jump in itertools.count(1):
            restless.synchronise(lag=jump % 2)
            yield world.clock.now + launch.slot_seconds // 3

    restless = world.clock.add_machine()
    restless.synchronise()
    world.clock.start(jump_after_the_first_vote())
    world.publish(world.make_package(network.program, "99.0.0", wall_clock=restless))
    world.clock.start(board.update("hypernode", "update", "apply"))

    # A board can go back to the last release at any time, which must then understand the updater's memory.
    world.clock.run_until(launch.start_of(3))
    last_release = shutil.copy(released_program(), world.shared)
    _, said = world.clock.finish(board.execute(last_release, "update", "status", "--json"))
    assert json.loads(said)["trial"]["version"] == "99.0.0", said

    world.clock.run_until(launch.start_of(7) + 5 * MINUTE)
    [(_, code, said)] = board.trials
    assert code == 1 and "99.0.0 was taken back: the board earned nothing with it; tell its publishers" in said
    assert board.installed_version() == before


def test_good_version_stays_through_a_standstill_and_through_a_sale(network):
    world = World(network, int(time.time()) + MINUTE)
    launch = launch_coin(world, world.make_package(network.program))
    clock, (first, seller, *others) = world.clock, launch.founders
    world.publish(world.make_package(network.program, "99.0.0"))

    clock.start(first.update("hypernode", "update", "apply"))
    clock.run_until(clock.now + 20 * MINUTE)
    for board in others:
        clock.start(board.cut_power(5 * HOUR))
    clock.run_until(launch.start_of(6))
    [(_, code, said)] = first.trials
    assert code == 0 and "could not tell whether the board earns" in said, said

    clock.run_until(launch.start_of(8))
    for board in seller, others[0]:
        clock.start(board.update("hypernode", "update", "apply"))
    clock.run_until(clock.now + 20 * MINUTE)
    launch.coin.send(address_of(seller.name), address_of("exchange"), launch.coin.collateral, "", "")
    clock.run_until(launch.start_of(11) + 5 * MINUTE)

    assert seller.get("/v1/status")["holder"]["registration"]["stage"] in ("ending", "ended")
    assert [[code for _, code, _ in it.trials] for it in (seller, others[0])] == [[0], [0]]
    assert "The board earns with it" in others[0].trials[0][2]
    assert [it.installed_version() for it in (first, seller, others[0])] == ["99.0.0"] * 3


def test_network_whose_release_crashes_after_a_day_seals_again_with_the_fix(network):
    world = World(network, int(time.time()) + MINUTE)
    launch = launch_coin(world, world.make_package(network.program), has_timers=True)
    clock, boards, next_day = world.clock, launch.founders, world.shared / "next-day"

    def newest_seals():
        return [status["seal"]["index"] for it in boards if (status := it.get("/v1/status"))]

    world.publish(world.make_package(network.program, "98.0.0", crashes_with=next_day))
    # The turns take a good part of that day.
    clock.run_until(clock.now + DAY + 10 * MINUTE)
    assert [[code for _, code, _ in it.trials] for it in boards] == [[0]] * 4
    last_seal = max(newest_seals())

    next_day.touch()
    for board in boards:
        board.crash_node()
    clock.run_until(clock.now + 2 * HOUR)
    assert newest_seals() == []

    world.publish(world.make_package(network.program, "99.0.0"), "SECURITY=1")
    fixed_at = clock.now
    while sum(it > last_seal for it in newest_seals()) < len(boards):
        assert clock.now - fixed_at < 3 * HOUR
        clock.run_until(clock.now + MINUTE)
    network.log(f"all have a new seal {(clock.now - fixed_at) // MINUTE} min after the fix")

    clock.run_until(clock.now + 2 * HOUR)
    assert [it.installed_version() for it in boards] == ["99.0.0"] * 4
