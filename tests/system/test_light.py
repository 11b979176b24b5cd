"""The card's light and the alert service follow a real node without polling it."""

import json
import signal
import subprocess
import time
from contextlib import closing
from pathlib import Path

from lib.card_services import Light
from lib.commands import children
from lib.waiting import wait
from test_openapi import SPEC, check_value

# The node's idle pace, and some time for a busy machine.
CHANGE_SECONDS = 15


def test_light_shows_a_node_that_hangs_or_dies_and_that_it_is_back(network):
    node = network.start_cluster(1, "friends")[1]
    light = Light(node)

    def shows(sign):
        wait(f"the sign {sign}", CHANGE_SECONDS, lambda: light.sign() == sign, pause=0.1)

    shows("well")
    node.send_signal(signal.SIGSTOP)
    shows("trouble")
    node.send_signal(signal.SIGCONT)
    wait("the light to recover", 2 * CHANGE_SECONDS, lambda: light.sign() == "well")
    node.kill()
    shows("trouble")


def test_follow_prints_documented_events_and_ends_with_the_node(network):
    node = network.start_cluster(1, "friends")[1]
    follow = node.spawn("follow", *node.command("status", "--follow", "--json"), stdout=subprocess.PIPE)

    event = json.loads(follow.stdout.readline())
    check_value(event, SPEC["components"]["schemas"]["HealthEvent"], "the event")
    assert event["masternode"]

    node.stop()
    assert follow.wait(CHANGE_SECONDS) == node.attempt("status").returncode != 0


def test_node_starts_no_alert_service_of_its_own_while_the_owners_listens(network):
    node = network.start_cluster(1, "friends")[1]

    def has_fallback():
        return any("--fallback" in Path(f"/proc/{it}/cmdline").read_text() for it in children(node.pid))

    node.request("/v1/watch", {"can_tell": True})
    with closing(node.connection()) as connection:
        connection.timeout = CHANGE_SECONDS
        connection.request("GET", "/v1/health/stream?every=5&sends=1")
        with connection.getresponse() as stream:
            node.run("watch", "--contact", "anna@example.org")
            # Without the stream, a service counts as gone after 12 s.
            end = time.time() + 20
            while time.time() < end:
                assert stream.readline() and not has_fallback()

    wait("the node's own service", 40, has_fallback)
