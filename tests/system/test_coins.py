"""The wallet tool on each real coin, judged by that coin's chain. No hypernode runs.

It runs on Litecoin, and on the coins whose folders DOGECOIN_PROGRAMS, BITCOIN_PROGRAMS and DASH_PROGRAMS name.
"""

import json
import socket
import sqlite3
import subprocess
import tempfile
import time
import tomllib
from contextlib import closing
from decimal import Decimal

import pytest
from lib.commands import REPOSITORY, run
from lib.litecoin import COLLATERAL, unpack_released_tool
from lib.payouts import stand_in
from lib.payouts.coin import FINAL_DEPTH
from lib.real_coins import Bitcoin, list_real_coins

HOUR = 3600
PIPES = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}


@pytest.fixture(params=list_real_coins())
def coin(request, network, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(network.directory / "state"))
    return list_real_coins()[request.param](network).with_network_file()


def follow(coin, name="reader"):
    """Returns the ledger, which has caught up."""
    ledger = coin.ledger(name)
    assert coin.ask("follow", "--ledger", ledger, "--once") == {"height": coin.call("getblockcount")}
    return ledger


def read_rows(ledger):
    with closing(sqlite3.connect(ledger)) as db:
        return db.execute("SELECT * FROM transactions").fetchall()


def list_weights(coin):
    """The weight of each reward address, as hypernode reads it in the ledger."""
    words = ["registry", "list", "--ledger", follow(coin), "--height", str(coin.call("getblockcount"))]
    return {member["reward"]: member["weight"] for member in coin.ask_hypernode(*words)["registry"]}


def find_collateral(coin, sent):
    """The coins in a registration's output, if that is mined and unspent."""
    txid, vout = sent["output"].split(":")
    output = coin.call("gettxout", txid, int(vout), False)
    return output["value"] if output else None


def list_payments(coin, address, first_height):
    """The amounts that the blocks from this one on pay to an address."""
    script = coin.call("validateaddress", address)["scriptPubKey"]
    amounts = []
    for height in range(first_height, coin.call("getblockcount") + 1):
        for transaction in coin.call("getblock", coin.call("getblockhash", height), 2)["tx"]:
            amounts += [output["value"] for output in transaction["vout"] if output["scriptPubKey"]["hex"] == script]
    return amounts


def test_full_blocks_give_the_rows_of_the_last_release(coin, monkeypatch):
    monkeypatch.syspath_prepend(REPOSITORY / "wallet")
    from hypernode_wallet.coin.block_sieve import TRANSACTIONS_MIN, BlockSieve
    from hypernode_wallet.coin.rpc import Rpc

    def fill_next_block():
        for _ in range(TRANSACTIONS_MIN):
            coin.call("sendtoaddress", coin.mining_address, 1, wallet="miner")
        full_heights.append(coin.call("getblockcount") + 1)

    full_heights = []
    coin.fund("holder", COLLATERAL + 5)
    fill_next_block()
    node = coin.make_node(1)
    coin.ask("register", node, *coin.lock_options, wallet="holder")
    if coin.name == "litecoin":
        coin.call("sendtoaddress", coin.call("getnewaddress", "", "mweb", wallet="hidden"), 2, wallet="miner")
        coin.call("sendtoaddress", coin.mining_address, "0.5", wallet="hidden")
    coin.mine()

    fill_next_block()
    coin.ask("leave", node, wallet="holder")
    unsigned = coin.call("createrawtransaction", [], {coin.mining_address: 1, "data": b"HNPY".hex() + "00" * 32})
    funded = coin.call("fundrawtransaction", unsigned, wallet="miner")["hex"]
    signing = "signrawtransaction" if coin.name == "dogecoin" else "signrawtransactionwithwallet"
    coin.call("sendrawtransaction", coin.call(signing, funded, wallet="miner")["hex"])
    coin.mine()

    ledgers = [follow(coin)]
    coin.tool = unpack_released_tool(coin.network.directory / "released")
    ledgers.append(follow(coin, "released"))
    today, released = (list(sqlite3.connect(ledger).iterdump()) for ledger in ledgers)
    assert today == released
    for kind in "'deposit',", "'spend',", 'INTO "payout_marks" ':
        assert any(kind in row for row in today), kind

    # Dash's transactions have a form of their own, so its blocks are read as JSON.
    sieve = BlockSieve(Rpc(f"127.0.0.1:{coin.rpc_port}", coin.cookie))
    assert coin.name == "dash" or [len(block["tx"]) for block in sieve.fetch_each(full_heights)] == [1, 1]


def test_check_finds_that_the_commands_work_and_spends_nothing(coin):
    coin.fund("holder", 10)
    report = coin.ask("check", wallet="holder")
    print(json.dumps(report, indent=2))

    for command in "follow", "register", "leave", "pay":
        assert report[command].startswith("works"), report
    coin.mine()
    assert [output["amount"] for output in coin.call("listunspent", wallet="holder")] == [10]


def test_holder_registers_changes_and_leaves(coin):
    node = coin.make_node(1)
    first = coin.register("holder", node)
    registered = coin.registered["holder"]
    assert find_collateral(coin, registered) == COLLATERAL
    assert list_weights(coin) == {first.reward: 1}

    coin.fund("holder", COLLATERAL)
    words = ["change", node, "--weight", 2, *coin.lock_options]
    changed = coin.ask(*words, wallet="holder")
    child = coin.ask(*words, "--raise-fee", wallet="holder")["raised_by"]
    assert coin.confirm(changed["transaction"], "holder") == coin.confirm(child, "holder")
    assert find_collateral(coin, registered) is None
    assert find_collateral(coin, changed) == 2 * COLLATERAL
    assert list_weights(coin) == {first.reward: 2}

    coin.confirm(coin.ask("leave", node, wallet="holder")["transaction"], "holder")
    assert find_collateral(coin, changed) is None
    assert list_weights(coin) == {}
    assert coin.spendable("holder") > 2 * COLLATERAL + Decimal("0.9")
    assert read_rows(follow(coin, "new")) == read_rows(follow(coin))


def test_ledger_takes_back_an_orphaned_sale(coin):
    holder = coin.register("holder", coin.make_node(1))
    sold_at = coin.sell("holder")
    assert list_weights(coin) == {}

    coin.reorganise(sold_at)
    assert find_collateral(coin, coin.registered["holder"]) == COLLATERAL
    assert list_weights(coin) == {holder.reward: 1}


def prepare_payment(coin, coins):
    """Returns the words that pay a registered holder from the wallet `treasury`."""
    holder = coin.register("holder", coin.make_node(1))
    coin.fund("treasury", 10)
    file = coin.network.directory / "payout-0123abcd-0-9.csv"
    file.write_text(f"reward_address,amount\n{holder.reward},{coins}\n")
    return "pay", "--ledger", follow(coin), file, "--send"


def test_smallest_payment_is_rounded_up_so_that_it_is_mined(coin):
    sent = coin.ask(*prepare_payment(coin, "0.00000001"), "--max-fee", "0.1", wallet="treasury")
    height = coin.confirm(sent["transaction"], "treasury")
    assert list_payments(coin, coin.registered["holder"]["rewards_to"], height) == [Decimal(sent["total"])]
    assert Decimal(sent["total"]) <= Decimal("0.01")


def test_fee_that_the_node_would_not_relay_is_called_too_low(coin):
    words = prepare_payment(coin, 5)
    node = coin.node_of("treasury")
    node.stop_node()
    # That is Dogecoin's default, 100 satoshis for each byte.
    node.start_node("-minrelaytxfee=0.001")

    refusal = coin.refusal(*words, "--fee-rate", 99, wallet="treasury")
    assert "higher --fee-rate" in refusal and "merge" not in refusal, refusal
    sent = coin.ask(*words, "--fee-rate", 1000, wallet="treasury")
    height = coin.confirm(sent["transaction"], "treasury")
    assert list_payments(coin, coin.registered["holder"]["rewards_to"], height) == [5]


def has_private_broadcast():
    """Bitcoin Core has it from release 31 on."""
    folder = Bitcoin.programs_folder()
    if not folder:
        return False
    # Even the help makes a data directory.
    with tempfile.TemporaryDirectory() as data:
        return "-privatebroadcast" in run(f"{folder}/bitcoind", "-regtest", f"-datadir={data}", "-help")


@pytest.mark.parametrize("coin", ["bitcoin"], indirect=True)
def test_payout_that_is_broadcast_privately_is_sent_once(coin):
    """The node knows no peer, so it never uses its proxy. The test hands the payout back to it, as a peer would."""
    words = prepare_payment(coin, 5)
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        coin.stop_node()
        coin.isolation = "-maxconnections=0"
        coin.start_node("-privatebroadcast", f"-onion=127.0.0.1:{proxy.getsockname()[1]}")

        def start_paying():
            process = subprocess.Popen(coin.command(*words, wallet="treasury"), text=True, **PIPES)
            assert any("does not show it yet" in line for line in process.stderr)
            return process

        killed = start_paying()
        killed.kill()
        killed.wait()
        repeated = start_paying()
        [held] = coin.call("getprivatebroadcastinfo")["transactions"]
        assert coin.call("getrawmempool") == []

        assert coin.call("submitpackage", [held["hex"]])["package_msg"] == "success"
        assert json.loads(repeated.communicate(timeout=120)[0])["transaction"] == held["txid"]
        height = coin.confirm(held["txid"], "treasury")
        assert list_payments(coin, coin.registered["holder"]["rewards_to"], height) == [5]


# It applies to no other node, so it is not collected without one.
test_payout_that_is_broadcast_privately_is_sent_once.__test__ = has_private_broadcast()


def test_timer_pays_a_period_once(coin):
    weights = {"light": 1, "heavy": 3}
    rewards = {}
    for number, (name, weight) in enumerate(weights.items(), 1):
        rewards[coin.register(name, coin.make_node(number), weight).reward] = weight
    coin.fund("treasury", 100)
    first_height = coin.call("getblockcount") + 1

    folder = coin.network.directory
    origin = tomllib.loads(coin.file.read_text())["origin"]
    sealed = int(time.time() - origin) // HOUR - 2
    (folder / "node.json").write_text(json.dumps({"sealed": sealed, "weights": rewards}))
    options = ["--payouts", folder / "payouts", "--store", folder / "signed.db"]
    options += ["--hypernode", stand_in.__file__, "--config", folder / "node.json"]
    options += ["--first-round", sealed - 2, "--rounds", 3, "--amount", 8]

    def run_timer():
        return coin.ask("autopay", "--ledger", follow(coin), *options, wallet="treasury")

    assert run_timer()["state"] == "sent"
    assert run_timer()["state"] == "sent"
    coin.mine(FINAL_DEPTH)
    assert run_timer()["next_round"] == sealed + 1
    coin.mine()

    for name, weight in weights.items():
        assert list_payments(coin, coin.registered[name]["rewards_to"], first_height) == [2 * weight]
    assert (folder / "node.told").read_text().count("--announce") == 1
