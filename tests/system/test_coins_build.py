"""Boards of the release update to a coin's build, on the fast clock. HYPERNODE must name such a build."""

import json
import time

from lib.commands import released_program, run
from lib.fast_clock import HOUR, MINUTE
from lib.installed import World
from lib.launch import Launch
from lib.paced_coins import PacedBismuth


def test_owner_of_a_monitor_is_told_once_and_gets_it_back_with_the_release(network):
    assert not json.loads(run(network.program, "version", "--json"))["side_products"]
    world = World(network, int(time.time()) + MINUTE)
    old, new = world.make_package(released_program()), world.make_package(network.program)
    world.publish(old)
    readers = [world.add_server(name, old) for name in ("one", "two", "three")]
    anna, lazy = [world.add_board(name, old) for name in ("anna", "lazy")]
    for machine in (*readers, anna, lazy):
        machine.timers.clear()
    launch = Launch(world, PacedBismuth(world), readers, "--start", "1h")
    launch.join(anna, 1)
    launch.join(lazy, 1)
    world.clock.run_until(launch.start_of(6))
    anna.say("monitor", "add", "backup", "--cron", "30 2 1 1 *", "--time-zone", "UTC")
    world.clock.run_until(launch.start_of(8))
    [monitor] = anna.get("/v1/monitors")["monitors"]

    def told(text):
        return sorted(it.owner for it in network.ntfy.messages if text in it.text)

    world.publish(new)
    for machine in (*readers[:2], anna):
        world.clock.finish(machine.update("hypernode", "update", "apply"))
        assert [code for _, code, _ in machine.trials] == [0], machine.trials
        # The real package restarts the sender of alerts too, and this one does not.
        world.clock.finish(machine.reboot())
    assert "full build" in world.clock.finish(anna.execute("hypernode", "monitor", "list"))[1]

    # A board of the release shows a notice of updated readers, and goes on earning.
    shares = lazy.get("/v1/masternode")["shares"]["week"]["shares"]
    for reader in readers[:2]:
        reader.say("notice", "post", "The coin forks on Monday.")
        world.clock.run_until(world.clock.now + 10 * MINUTE)
    world.clock.run_until(world.clock.now + 2 * HOUR)
    world.clock.finish(anna.reboot())
    world.clock.run_until(world.clock.now + HOUR)

    assert told("have stopped") == ["anna"]
    assert told("forks on Monday") == ["anna", "lazy", "one", "three", "two"]
    assert [it.get("/v1/status")["health"] for it in (anna, lazy)] == ["healthy"] * 2
    assert lazy.get("/v1/masternode")["shares"]["week"]["shares"] >= shares + 3

    code, said = world.clock.finish(anna.execute("dpkg", "--install", old))
    assert code == 0, said
    world.clock.run_until(world.clock.now + HOUR)
    [again] = anna.get("/v1/monitors")["monitors"]
    assert (again["name"], again["ping_path"]) == ("backup", monitor["ping_path"]) and monitor["ping_path"]
    assert anna.get("/v1/status")["health"] == "healthy"
