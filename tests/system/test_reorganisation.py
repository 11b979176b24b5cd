"""Whose phone rings when the coin's chain changes: three readers and two holders on `litecoind -regtest`."""

import time

from lib.litecoin import Litecoin
from lib.public import Stage
from lib.waiting import wait

DEPTH, BLOCK_SECONDS = 20, 150
# The median time of a block is that of the fifth block before it.
MEDIAN_LAG = 6
REASON = "coin_reorganised"


def mine_at_litecoins_pace(coin, blocks):
    """The blocks are dated ahead, but by less than the two hours that a coin's node accepts."""
    begin = int(time.time())
    for number in range(1, blocks + 1):
        coin.call("setmocktime", begin + number * BLOCK_SECONDS)
        coin.mine()


def test_deep_reorganisation_rings_each_reader_once_and_a_reindex_rings_nobody(network):
    coin = Litecoin(network)
    stage = Stage(network, coin)
    try:
        stage.found()
        holders = [stage.add_holder("plain"), stage.add_released_node("careful", network.program, has_ledger=True)]
        for board in holders:
            stage.register(board)
        wait("the holders' votes", network.rounds(12), lambda: len(stage.voters()) == 5, pause=2)
    finally:
        coin.close()
    boards = stage.servers + holders

    def wait_for_ledgers():
        height = coin.call("getblockcount")
        for board in *stage.servers, holders[1]:
            wait(f"{board} to read {height}", 90, lambda it=board: it.get("/v1/status")["ledger"]["height"] == height)
        return height

    def reindex():
        height = coin.call("getblockcount")
        coin.stop_node()
        coin.start_node("-reindex")
        wait("the new index", 120, lambda: coin.call("getblockcount") == height)
        coin.mine()
        return wait_for_ledgers()

    def warned():
        return [it for it in boards if any(reason["code"] == REASON for reason in it.get("/v1/status")["reasons"])]

    def alarms():
        return [it for it in network.ntfy.messages if "have replaced" in it.text]

    mine_at_litecoins_pace(coin, DEPTH + MEDIAN_LAG)
    wait_for_ledgers()
    last = reindex()
    assert not warned()

    first, began = last - DEPTH + 1, time.time()
    coin.reorganise(first)
    wait_for_ledgers()
    assert warned() == stage.servers
    wait("the readers' phones", 120, lambda: len(alarms()) >= len(stage.servers))
    network.log(f"all readers' phones have rung after {alarms()[-1].at - began:.0f} s: {alarms()[-1].text}")

    screen = stage.servers[1].ask("maintainer")
    network.log(f"the maintainer's screen: {screen['headline']}; {screen['ports']['message']}")
    assert (screen["reorganisation"]["first_height"], screen["reorganisation"]["depth"]) == (first, DEPTH)
    assert REASON in [it["code"] for it in screen["needs"]] and screen["ports"]["open"] > 0
    assert f"\nhypernode_reorganisation_depth {DEPTH}\n" in stage.servers[1].fetch("/metrics")[1]

    # The coin's node now has both branches on its disk. A restarted node has forgotten the reorganisation.
    reindex()
    stage.servers[0].stop()
    stage.servers[0].start()
    wait_for_ledgers()
    assert warned() == stage.servers[1:]

    # A silent phone proves something only if it works.
    for board in boards:
        wait(f"a watcher of {board}", 120, lambda it=board: it.get("/v1/watch")["watchers"], pause=2)
        board.ask("watch", "--test")
    tested = {it.name for it in boards}
    wait("the tests", 120, lambda: tested == {it.owner for it in network.ntfy.messages if "is a test" in it.text})
    assert sorted(it.owner for it in alarms()) == [it.name for it in stage.servers]
    assert all(f"{DEPTH} blocks of the coin, at the heights {first} to {last}." in it.text for it in alarms())
