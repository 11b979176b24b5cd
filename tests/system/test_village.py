"""The product as it is shipped: four friends in four homes, and only the founder's port is open.

    tests/system/run test_village.py -k open_port             one story with short slots, about nine minutes
    tests/system/run test_village.py --defaults -k five       with the slots that users get, about 35 minutes

`lib/village.py` says what must hold after each step.

The village leaves out delay and loss on the lines, IPv6, mail, systemd, and two outages at once. It founds its
network with `--clock local`, and keeps blocks for only a minute, so that pruning begins.

A new text of `hypernode watch` counts as false until `lib/messages.py` says when it is true.
"""

import time

from lib.commands import released_program
from lib.services import REFUSES
from lib.truth import CUT_OFF, OFF, STOPPED
from lib.village import Village
from lib.waiting import wait, wait_until


def open_port_dies(network):
    village = Village(network, random_ports=False)
    village.found()
    incident = village.services.fail(village.clouds["ben"], REFUSES)
    village.idle(75)
    village.outage("anna", OFF, with_browser=True)
    village.services.restore(incident)
    # Longer than it takes to call a member away that has not said goodbye.
    village.restart("ben", STOPPED, 75)
    return village


def line_dies_and_friends_join(network):
    village = Village(network, random_ports=False)
    village.found()
    village.test_message("cleo")
    village.outage("cleo", CUT_OFF)
    village.decline("eve")
    village.admit("fred")
    village.restart("dora", OFF, 5)
    return village


def random_ports(network):
    village = Village(network, random_ports=True)
    village.found()
    village.idle(75)
    village.outage("anna", OFF)
    village.restart("ben", STOPPED, 5)
    return village


def five_outages(network):
    village = Village(network, random_ports=False)
    village.found()
    village.measure_idle_costs(3)
    village.outage("anna", OFF, with_browser=True)
    village.outage("cleo", CUT_OFF)
    village.outage("ben", OFF)
    village.outage("anna", CUT_OFF)
    village.outage("dora", OFF)
    wait_until(village.truth.members["anna"] + 25 * 60)
    return village


def random_ports_and_long_stop(network):
    village = Village(network, random_ports=True)
    village.found()
    village.measure_idle_costs(3)
    village.outage("anna", OFF)
    village.outage("ben", CUT_OFF)
    village.outage("cleo", STOPPED)
    return village


def beside_the_release(network):
    village = Village(network, random_ports=False, old_program=released_program())
    village.found()
    village.measure_idle_costs(3)
    village.outage("dora", OFF)
    village.outage("ben", OFF)
    village.outage("cleo", CUT_OFF)
    village.restart("dora", STOPPED, 75)
    return village


def pytest_generate_tests(metafunc):
    short = [open_port_dies, line_dies_and_friends_join, random_ports]
    long = [five_outages, random_ports_and_long_stop, beside_the_release]
    if "story" in metafunc.fixturenames:
        metafunc.parametrize("story", long if metafunc.config.getoption("defaults") else short)


def test_village_tells_the_truth(network, story):
    story(network).finish()


def test_board_that_restarts_without_a_relay_finds_the_others(network):
    village = Village(network, random_ports=False)
    village.found()
    # The witness knows only one outage at a time.
    village.is_over.set()
    anna, ben = network.boards["anna"], network.boards["ben"]
    anna.cut_power()
    ben.cut_power()
    # By then the others have given the connections up, and the routers still remember them.
    wait_until(time.time() + 40)
    ben.restore_power()
    wait("ben to find the others", 150, lambda: sorted(ben.ask("peers")["reach"]["direct"]) == ["cleo", "dora"])
    wait("a write at ben", 60, lambda: ben.run("write", "--wait", "rain").returncode == 0)
