"""Seals go on when boards behind closed ports are killed in the middle of the voting.

    tests/system/run test_stalls.py [--size KILLS]

The variable SEED draws other moments and victims. `crates/core/src/consensus/tests/stalls.rs` tries far more cases;
this shows that real nodes do the same. The machine must do nothing else. A failure keeps the logs, and the status of
each node.
"""

import contextlib
import json
import os
import random
import signal
import time
from collections import Counter

from lib.boards import SHORT_SLOT_SECONDS
from lib.public import Stage
from lib.waiting import wait

# With the three servers, the heavy boards have a quorum without the light ones.
HEAVY, LIGHT = 4, 7
FIRST_TIMEOUT_SECONDS = SHORT_SLOT_SECONDS / 12


def launch(stage):
    """Returns the heavy boards and the light ones. No hole can be punched into their routers."""
    stage.found()
    boards = [stage.add_holder(f"board{number + 1}", random_ports=True) for number in range(HEAVY + LIGHT)]
    for number, board in enumerate(boards):
        stage.register(board, weight=3 if number < HEAVY else 1)

    wait("all to vote", stage.network.rounds(15), lambda: len(stage.voters()) == len(stage.facts))
    return boards[:HEAVY], boards[HEAVY:]


def read_seal(board):
    return board.get("/v1/status")["seal"]


def view_of(seal):
    return seal["open"]["view"] if seal["open"] else 0


def wait_for_moment(moment):
    wait("the moment", moment - time.time() + 5, lambda: time.time() >= moment, pause=0.002)


def send_signal(boards, number):
    for board in boards:
        board.node.send_signal(number)


def fail_first_view(stage, heavy, light, slot):
    """Returns when the first server has left view 0. The light boards stay frozen, so their views fail too."""
    server = stage.servers[0]
    index = read_seal(server)["index"]
    send_signal(heavy + light, signal.SIGSTOP)

    # By then the servers have voted against a board's proposal, and no quorum is left for it.
    wait_for_moment(slot + 2 * FIRST_TIMEOUT_SECONDS)
    send_signal(heavy, signal.SIGCONT)

    def has_left():
        seal = read_seal(server)
        return seal["index"] > index or view_of(seal) > 0

    wait("the first view to end", stage.network.rounds(1), has_left, pause=0.01)


def kill_while_voting(stage, heavy, light, victims, chance):
    """Kills nodes at a drawn moment of the next seal's slot. Returns its round, and the view that was open then."""
    sealed_round = stage.round_at(time.time() + SHORT_SLOT_SECONDS + 0.5)
    slot = stage.origin + (sealed_round + 1) * stage.network.round_seconds - SHORT_SLOT_SECONDS
    wait_for_moment(slot - 0.2)

    if chance.random() < 0.75:
        fail_first_view(stage, heavy, light, slot)
        wait_for_moment(time.time() + chance.uniform(0, chance.choice([0.02, 0.2, 1])))
    else:
        # An undisturbed seal takes a few hundredths of a second.
        wait_for_moment(slot + chance.uniform(0, 0.05))

    seal = read_seal(stage.servers[0])
    send_signal(victims, signal.SIGKILL)
    send_signal(light, signal.SIGCONT)
    return sealed_round, None if seal["round"] >= sealed_round else view_of(seal)


@contextlib.contextmanager
def keeping_statuses(stage):
    """If the block fails, each node's status is kept beside its log."""
    try:
        yield
    except AssertionError:
        for board in stage.facts:
            with contextlib.suppress(AssertionError):
                status = board.get("/v1/status")
                (stage.network.directory / f"{board}-status.json").write_text(json.dumps(status, indent=1))
                stage.log(f"{board}: {status['seal']}")
        raise


def test_seals_go_on_after_boards_are_killed_while_they_vote(network, size):
    stage, chance, moments = Stage(network), random.Random(os.environ.get("SEED", "1")), Counter()
    with contextlib.closing(stage.coin), keeping_statuses(stage):
        heavy, light = launch(stage)
        boards = heavy + light

        for number in range(size or 40):
            several = chance.sample([*stage.servers, *boards], chance.randint(3, len(boards)))
            victims = chance.choice([boards, boards, several])
            sealed_round, view = kill_while_voting(stage, heavy, light, victims, chance)
            killed_at = time.time()

            for board in victims:
                board.node.wait()
                board.node = network.spawn(board.machine, board.name, board.program, "run", "--config", board.directory)
            wait(
                f"the seal of round {sealed_round} on all nodes",
                network.rounds(5),
                lambda due=sealed_round: all(read_seal(it)["round"] >= due for it in stage.facts),
                pause=0.2,
            )

            moment = "after the seal" if view is None else f"in view {view}"
            moments[moment] += 1
            stage.log(f"{number + 1}: {len(victims)} killed {moment}, sealed {time.time() - killed_at:.1f} s later")

    stage.log(f"kills by moment: {dict(sorted(moments.items()))}")
