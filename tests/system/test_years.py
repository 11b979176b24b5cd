"""A coin's network over the years: its maintainers lose servers and keys, and its nodes are of two releases."""

import shutil

from lib.commands import released_program, run
from lib.public import Stage
from lib.waiting import wait


def put_copy_of_card_back(board):
    """The node then runs, and signs nothing."""
    board.stop()
    state = board.directory / "sign/sign-state"
    shutil.copy2(state, state.with_name("copy")).replace(state)
    board.start()


def wait_for_seals(stage, boards, count):
    goal, seconds = stage.sealed_round() + count, stage.network.rounds(count + 8)
    for board in boards:
        wait(f"round {goal} at {board}", seconds, lambda it=board: stage.sealed_round(it) >= goal)


def assert_same_payouts(stage, boards, first):
    last = min(stage.sealed_round(it) for it in boards)
    words = ("rewards", "--from", str(first), "--to", str(last), "--amount", "1000", "--csv")
    payouts = {it: it.say(*words) for it in boards}
    assert len(set(payouts.values())) == 1, payouts
    stage.figure(f"{len(boards)} nodes compute one payout for the rounds {first} to {last}")
    return payouts[boards[0]]


def test_three_years_pass_and_nobody_touches_a_board(network):
    stage = Stage(network)
    try:
        stage.launch(boards=7)
        sleeper, *boards = stage.holders
        stage.cut_power(sleeper)
        for year in range(3):
            stage.replace_server(year, f"reader{year + 1}")
            stage.replace_restart_key(year, f"later-{year + 1}.pem")
            wait_for_seals(stage, stage.running(), 1)

        mute = boards[:3]
        for board in mute:
            put_copy_of_card_back(board)
        stage.restart()
        wait_for_seals(stage, stage.running(), 4)
        assert not {stage.facts[it].address for it in mute} & stage.voters()

        # The last reader has never had the first network file.
        newcomer = stage.add_holder("newcomer", "--peer", stage.servers[2].public_address)
        stage.register(newcomer)
        stage.restore_power(sleeper)
        returned = {stage.facts[it].address for it in (sleeper, newcomer)}
        wait("their votes", network.rounds(14), lambda: returned <= stage.voters())
        wait_for_seals(stage, stage.running(), 2)
        assert {it.ask("network", "trust")["in_force"] for it in stage.running()} == {6}
        assert len({(it.directory / "network.toml").read_text() for it in stage.holders}) == 1
        payout = assert_same_payouts(stage, stage.running(), 0)
        assert all(address in payout for address in returned)
    finally:
        stage.coin.close()


def test_network_goes_on_beside_nodes_of_the_release(network):
    program = released_program()
    with Stage(network) as stage:
        stage.launch(boards=2)
        old = [stage.add_released_node(f"old{number}", program, has_ledger=number == 1) for number in (1, 2)]
        for board in old:
            stage.register(board)
        stage.settle("beside the release", rounds=12)
        assert len({it.ask("seal", "1")["id"] for it in stage.running()}) == 1

        stage.replace_restart_key(0, "later.pem")
        wait_for_seals(stage, stage.running(), 2)
        assert not [it for it in stage.running() if it.ask("peers")["banned"]]
        payout = assert_same_payouts(stage, stage.running(), 0)
        assert all(stage.facts[it].address in payout for it in old)

        # After a rollback, the release must not take the rows of the list for damage.
        rolled_back = stage.holders[0]
        assert rolled_back.ask("network", "trust")["in_force"] == 1
        stage.cut_power(rolled_back)
        rolled_back.program = program
        run(program, "db", "check", "--config", rolled_back.directory)
        stage.restore_power(rolled_back)
        wait_for_seals(stage, [rolled_back], 1)
