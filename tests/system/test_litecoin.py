"""A public network on a real PoW coin: Litecoin Core in regtest mode, with `examples/bitcoin_ledger.py`.

ledger   the tool alone: registrations, spending, reorganisations, and a coin's node that restarts
payout   the tool alone: each file is paid exactly and once
holder   the tool alone: hot, encrypted and cold wallets, a raised fee, and coins in MWEB
reader   the tool alone: a node that has crashed, refuses the login, or gives only raw blocks
check    the tool alone: what a node can and cannot do
stage    three servers and boards without a ledger (--size boards, 9)
"""

import json
import sqlite3
import subprocess
from decimal import Decimal

import pytest
from lib.coin_node import RPC_PORT
from lib.commands import REPOSITORY
from lib.litecoin import COLLATERAL, MWEB_HEIGHT, Litecoin
from lib.public import Stage
from lib.public_alerts import TEXTS
from lib.waiting import wait


@pytest.fixture
def coin(network):
    """A coin and a network file of the older form, with no node and no miner."""
    return Litecoin(network).with_network_file(has_rules=False)


@pytest.fixture
def new_coin(network):
    return Litecoin(network).with_network_file()


def read_rows(ledger):
    return sqlite3.connect(ledger).execute("SELECT * FROM transactions").fetchall()


def mine_and_list_rewards(coin):
    """The reward addresses of all members, as hypernode reads them after one more block."""
    coin.mine()
    height = coin.ask("follow", "--ledger", coin.ledger("reader"), "--once")["height"]
    listed = coin.ask_hypernode("registry", "list", "--ledger", coin.ledger("reader"), "--height", str(height))
    return {it["reward"] for it in listed["registry"]}


def raise_fee(coin, txid, wallet):
    """Has a miner replace a registration by one with reordered outputs, as a wallet on a newer coin could."""
    old = coin.call("gettransaction", txid, True, True, wallet=wallet)["decoded"]
    collateral, payload, change = old["vout"]
    outputs = {
        change["scriptPubKey"]["addresses"][0]: str(change["value"] - Decimal("0.001")),
        "data": payload["scriptPubKey"]["hex"][4:],
        collateral["scriptPubKey"]["addresses"][0]: str(collateral["value"]),
    }
    unsigned = coin.call("createrawtransaction", old["vin"], outputs)
    signed = coin.call("signrawtransactionwithwallet", unsigned, wallet=wallet)["hex"]

    coin.stop_node()
    coin.start_node("-persistmempool=0", "-walletbroadcast=0")
    return coin.call("sendrawtransaction", signed)


def test_ledger_follows_the_chain(coin):
    ledger, nodes = coin.ledger("running"), [coin.make_node(number) for number in (1, 2)]
    coin.ask("follow", "--ledger", ledger, "--once")
    coin.network.spawn_here("follow", *coin.command("follow", "--ledger", ledger))

    def weights():
        tip = coin.call("getbestblockhash")
        wait("the follower", 60, lambda: tip in read_rows(ledger)[-1], pause=0.2)
        listed = coin.ask_hypernode("registry", "list", "--ledger", ledger, "--height", str(coin.call("getblockcount")))
        return {(it["owner"], it["reward"]): it["weight"] for it in listed["registry"]}

    first, second = coin.register("first", nodes[0]), coin.register("second", nodes[1], weight=3)
    both = {(first.owner, first.reward): 1, (second.owner, second.reward): 3}
    assert weights() == both
    assert "already" in coin.refusal("register", nodes[0], wallet="first")
    assert "copy it" in coin.refusal("register", nodes[0].swapcase(), wallet="first")
    assert "add coins" in coin.refusal("register", nodes[1], wallet="first"), "one collateral paid for another"

    sold_at = coin.sell("first")
    coin.call("sendtoaddress", coin.registered["first"]["address"], COLLATERAL, wallet="miner")
    coin.mine()
    assert weights() == {(second.owner, second.reward): 3}
    coin.reorganise(sold_at)
    assert weights() == both

    coin.stop_node()
    assert "see whether it runs" in coin.refusal("lock")
    coin.start_node()
    assert list(coin.ask("lock", wallet="second").values()) == [nodes[1]]
    coin.confirm(coin.ask("leave", nodes[1], wallet="second")["transaction"], "second")
    assert weights() == {(first.owner, first.reward): 1}

    coin.ask("follow", "--ledger", coin.ledger("new"), "--once")
    assert read_rows(coin.ledger("new")) == read_rows(ledger)
    coin.file.write_text(coin.file.read_text().replace('"coin"', '"other"'))
    assert "was made for" in coin.refusal("follow", "--ledger", ledger, "--once")


def test_payout_is_sent_once_and_spares_the_collateral(coin):
    ledger, holder = coin.ledger("server"), coin.register("holder", coin.make_node(1))
    coin.register("payer", coin.make_node(2))
    coin.call("lockunspent", True, wallet="payer")
    coin.ask("follow", "--ledger", ledger, "--once")

    def pay(rounds, amount, address=holder.reward):
        file = coin.network.directory / f"payout-0123abcd-{rounds}.csv"
        file.write_text(f"\ufeffreward_address,amount\r\n{address},{amount}\r\n")
        return "pay", "--ledger", ledger, file

    settings = coin.network.directory / "litecoin.conf"
    settings.write_text("rpcuser=" + (coin.directory / "regtest/.cookie").read_text().replace(":", "\nrpcpassword="))
    assert coin.ask("lock", "--cookie", settings) == {}
    assert "Insufficient" in coin.refusal(*pay("0-9", 5), "--send", wallet="payer")
    assert "line 2" in coin.refusal(*pay("0-9", "0,5"), "--send")
    assert "no reward address" in coin.refusal(*pay("0-9", 1, holder.owner), "--send")
    assert coin.ask(*pay("0-9", "0.12345678")) == {coin.registered["holder"]["address"]: "0.12345678"}
    coin.ask(*pay("0-9", "0.12345678"), "--send")
    for rounds in ("0-9", "9-12"):
        assert "paid already" in coin.refusal(*pay(rounds, 1), "--send")
    assert set(coin.ask(*pay("10-12", "0.00000001")).values()) == {"0.00010000"}
    coin.ask(*pay("10-12", "0.00000001"), "--send", "--at-least", "0.0001")
    coin.mine()
    assert coin.received("holder") == COLLATERAL + Decimal("0.12355678")


def test_holder_raises_the_fee_and_empties_the_wallet_and_stays_registered(new_coin):
    coin, nodes = new_coin, [new_coin.make_node(1), new_coin.make_node(2).replace(".2:", ".1:")]
    coin.stop_node()
    coin.start_node("-walletrbf", "-mempoolreplacement=1")
    first = coin.register("holder", nodes[0])
    coin.fund("holder", 60)
    second = coin.ask("register", nodes[1], "--weight", 2, "--lock-at-start", wallet="holder")
    assert coin.call("gettransaction", second["transaction"], wallet="holder")["bip125-replaceable"] == "no"
    raised = raise_fee(coin, second["transaction"], "holder")
    assert coin.ask("lock", wallet="holder")[raised] == nodes[1]
    assert "already" in coin.refusal("register", nodes[1], wallet="holder")
    coin.mine()

    coin.stop_node()
    coin.start_node()
    wait("the locks", 60, lambda: len(coin.call("listlockunspent", wallet="holder")) == 2, pause=0.1)
    coin.call("sendtoaddress", coin.mining_address, str(coin.spendable("holder")), "", "", True, wallet="holder")
    assert mine_and_list_rewards(coin) == {first.reward, second["reward"]}

    for other in "miner", "hidden":
        coin.call("unloadwallet", other)
    coin.ask("leave", nodes[1].split(":")[2], "--rpc", f"127.0.0.1:{RPC_PORT}")
    assert mine_and_list_rewards(coin) == {first.reward}
    assert 49 < coin.spendable("holder") < 50


def test_holder_changes_weight_reward_and_node_with_the_old_collateral(new_coin):
    coin, old, new = new_coin, new_coin.make_node(1), new_coin.make_node(2)
    first = coin.register("holder", old)
    assert "like that already" in coin.refusal("change", old, wallet="holder")
    assert "add coins" in coin.refusal("change", old, "--weight", 2, wallet="holder")
    assert "no collateral" in coin.refusal("change", new, wallet="holder")
    coin.fund("holder", COLLATERAL)
    before = coin.call("getbalance", wallet="holder")

    preview = coin.ask("change", old, "--weight", 2, "--dry-run", wallet="holder")
    assert coin.call("getrawmempool") == []
    heavier = coin.ask("change", old, "--weight", 2, wallet="holder")
    paid = coin.call("getmempoolentry", heavier["transaction"])["fees"]["base"]
    assert Decimal(preview["fee"]) == Decimal(heavier["fee"]) == paid < Decimal("0.001")
    assert "waits for a block" in coin.refusal("change", old, "--weight", 2, wallet="holder")
    assert "raised_by" in coin.ask("change", old, "--weight", 2, "--raise-fee", wallet="holder")
    assert mine_and_list_rewards(coin) == {first.reward}

    coin.ask("change", new, "--from", old, "--weight", 1, "--reward", coin.mining_address, wallet="holder")
    assert len(mine_and_list_rewards(coin) - {first.reward}) == 1
    assert list(coin.ask("lock", wallet="holder").values()) == [new]
    assert "already" in coin.refusal("change", new, "--from", old, wallet="holder")
    assert before - Decimal("0.005") < coin.call("getbalance", wallet="holder") < before


def test_holder_with_a_passphrase_keeps_the_collateral_behind_it(new_coin):
    coin, node = new_coin, new_coin.make_node(1)
    coin.fund("holder", 26)
    coin.call("encryptwallet", "secret", wallet="holder")
    own = coin.call("getnewaddress", wallet="holder")
    assert "passphrase" in coin.refusal("register", node, "--reward", own, wallet="holder")
    coin.call("walletpassphrase", "secret", 600, wallet="holder")
    sent = coin.ask("register", node, "--reward", own, "--temporary-lock", wallet="holder")
    assert mine_and_list_rewards(coin) == {sent["reward"]}
    coin.call("walletlock", wallet="holder")
    assert "passphrase" in coin.refusal("leave", node, wallet="holder")
    assert coin.call("listlockunspent", wallet="holder") == [{"txid": sent["transaction"], "vout": 0}]


@pytest.mark.parametrize("kind", ["bech32", "legacy"])
def test_holder_registers_and_leaves_with_a_cold_wallet(new_coin, kind):
    coin, node, file = new_coin, new_coin.make_node(1), new_coin.network.directory / "unsigned.psbt"
    address = coin.call("getnewaddress", "", kind, wallet=coin.wallet("cold"))
    descriptor = coin.call("getaddressinfo", address, wallet="cold")["desc"]
    coin.call("unloadwallet", "cold")
    coin.call("createwallet", "watch", True)
    coin.call("importmulti", [{"desc": descriptor, "timestamp": "now", "watchonly": True}], wallet="watch")
    coin.confirm(coin.call("sendtoaddress", address, 26, wallet="miner"), "miner")

    def sign_and_send():
        assert coin.call("getrawmempool") == []
        assert all("bip32_derivs" in it for it in coin.call("decodepsbt", file.read_text())["inputs"])
        coin.call("loadwallet", "cold")
        signed = coin.call("walletprocesspsbt", file.read_text(), wallet="cold")["psbt"]
        coin.call("unloadwallet", "cold")
        coin.call("sendrawtransaction", coin.call("finalizepsbt", signed)["hex"])

    words = ["register", node]
    for option in ("--psbt", file), ("--to", address), ("--reward", coin.mining_address), ("--change", address):
        assert option[0] in coin.refusal(*words, wallet="watch")
        words += option
    written = coin.ask(*words, wallet="watch")
    sign_and_send()
    assert mine_and_list_rewards(coin) == {written["reward"]}

    file.unlink()
    old, node = node, coin.make_node(2)
    words = ["change", node, "--from", old, "--psbt", file, "--to", address, "--change"]
    assert "give two" in coin.refusal(*words, address, wallet="watch")
    coin.ask(*words, coin.mining_address, wallet="watch", answer="yes")
    sign_and_send()
    assert mine_and_list_rewards(coin) == {written["reward"]}

    assert "exists already" in coin.refusal("leave", node, "--psbt", file, wallet="watch")
    file.unlink()
    coin.ask("leave", node, "--psbt", file, "--to", address, wallet="watch")
    sign_and_send()
    assert mine_and_list_rewards(coin) == set()


def test_holder_with_coins_in_mweb_is_told_how_to_use_them(new_coin):
    coin, node = new_coin, new_coin.make_node(1)
    coin.call("sendtoaddress", coin.call("getnewaddress", "", "mweb", wallet="hidden"), 70, wallet="miner")
    coin.mine()
    assert "in MWEB" in coin.refusal("register", node, wallet="hidden")
    coin.call("sendtoaddress", coin.call("getnewaddress", wallet="hidden"), 40, wallet="hidden")
    coin.mine()
    assert "after further blocks" in coin.refusal("register", node, wallet="hidden")
    coin.mine(6)
    sent = coin.ask("register", node, "--temporary-lock", wallet="hidden")
    assert mine_and_list_rewards(coin) == {sent["reward"]}


def test_reader_keeps_its_rows_after_a_crash_and_stops_on_a_wrong_login(new_coin):
    coin, ledger = new_coin, new_coin.ledger("reader")
    coin.stop_node()
    coin.start_node()
    mine_and_list_rewards(coin)
    rows, lost = read_rows(ledger), coin.call("getblock", coin.call("getbestblockhash"), 0)
    coin.node.kill()
    coin.node.wait()
    coin.start_node()
    assert "behind the ledger" in coin.refusal("follow", "--ledger", ledger, "--once")
    assert read_rows(ledger) == rows
    coin.call("submitblock", lost)
    coin.ask("follow", "--ledger", ledger, "--once")

    command = coin.command("follow", "--ledger", ledger, "--cookie", coin.directory / "missing")
    assert [subprocess.run(command + once, timeout=60).returncode for once in ([], ["--once"])] == [78, 1]


def test_reader_decodes_raw_blocks_as_the_node_does(new_coin, monkeypatch):
    monkeypatch.syspath_prepend(REPOSITORY / "wallet")
    from hypernode_wallet.coin.blocks import decode_block

    def outputs(transactions):
        return [(output["value"], output["scriptPubKey"]["hex"]) for it in transactions for output in it["vout"]]

    for height in range(MWEB_HEIGHT - 1, new_coin.register("holder", new_coin.make_node(1)).height + 1):
        raw, short, full = (new_coin.call("getblock", new_coin.call("getblockhash", height), it) for it in range(3))
        assert outputs(decode_block(bytes.fromhex(raw), short["tx"])) == outputs(full["tx"])


def test_check_spends_nothing_and_names_what_will_not_work(new_coin):
    def failed_report(wallet):
        done = subprocess.run(coin.command("check", wallet=wallet), capture_output=True)
        assert done.returncode == 1
        return json.loads(done.stdout)

    coin = new_coin
    coin.fund("payer", 2)
    report = coin.ask("check", wallet="payer")
    assert (report["coin"], report["console"]) == ("111,58,rltc", "many-wallets")
    commands = "follow", "register", "change", "holdings", "lock", "leave", "pay", "psbt"
    assert {report[command] for command in commands} == {"works"}
    assert coin.call("getrawmempool") == coin.call("listlockunspent", wallet="payer") == []
    assert failed_report(coin.wallet("empty"))["pay"].startswith("not tried")

    coin.stop_node()
    coin.start_node("-datacarriersize=42")
    report = failed_report("payer")
    assert "would not relay" in report["register"] and report["pay"] == "works"


def test_stage_runs_on_litecoin(network, size, monkeypatch):
    alarm, all_clear = TEXTS["ended"]
    monkeypatch.setitem(TEXTS, "ended", (f"{alarm}|^The ledger has rolled back", all_clear))
    coin = Litecoin(network)
    with Stage(network, coin) as stage:
        stage.launch(boards=(size or 9) - 1)
        stage.sell(stage.holders[0])
        late = stage.add_holder("late")
        stage.register(late, weight=2)
        stage.settle("after a sale and a registration")

        height = stage.facts[late].registration.height
        coin.reorganise(height)
        stage.note_ended(late, "rolled_back", height)
        stage.settle("after a reorganisation")

        before, owed = {name: coin.received(name) for name in coin.registered}, stage.payout()
        [file] = (network.directory / "payouts").glob("*.csv")
        coin.ask("pay", "--ledger", coin.ledger(stage.servers[0].name), file, "--send")
        coin.mine()
        assert {it["reward"]: coin.received(name) - before[name] for name, it in coin.registered.items()} == owed
