"""A holder's wallet on `litecoind -regtest`.

Two holders register with nothing but the page of a board that has no ledger:

cold     has a watch-only wallet, a signer that never meets the coin's node, and the tool of the release
sorter   builds the transaction with a library that is not ours, which sorts the outputs

The other tests need the tool alone. If BITCOIN_PROGRAMS names a folder with `bitcoind` and `bitcoin-cli`, they also run
on Bitcoin Core or Knots.
"""

import contextlib
import hashlib
import json
import os
import random
import re
import shlex
import shutil
import subprocess
from decimal import Decimal

import pytest
from lib import holder
from lib.coin_confs import ConfTrial, draw_conf
from lib.coin_node import RPC_PORT
from lib.commands import REPOSITORY, attempt, run
from lib.litecoin import COLLATERAL, MWEB_HEIGHT, Litecoin, download_tool
from lib.phone import Phone
from lib.public import Stage
from lib.real_coins import Bitcoin
from lib.waiting import wait

PASSWORD, PAYMENTS, CONFS, NO_ENDPOINT = "correct horse", 200, 400, "0.0.0.0:0"
OUR_HASH = re.compile(r"(?<![0-9a-f])[0-9a-f]{56}(?![0-9a-f])")
BITCOIN_ADDRESS = "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"


class NamedLitecoin(Litecoin):
    options = ("--collateral", str(COLLATERAL), "--depth", "2", "--step", "1", "--first-height", str(MWEB_HEIGHT))
    options += ("--coin", "111,58,rltc")


class Holder:
    """Somebody with a board, a phone, keys in embit, and an everyday wallet for the rewards."""

    def __init__(self, stage, name, address_type, config):
        self.name, self.coin, self.board = name, stage.coin, stage.add_holder(name)
        self.everyday = self.coin.wallet(f"{name}-everyday")
        self.reward = self.coin.call("getnewaddress", "", address_type, wallet=self.everyday)
        self.phone = Phone(self.board, config.getoption("pictures"), config.getoption("from_disk"))
        self.phone.order("open", re.search(r"http://\S+#token=\S+", self.board.say("page"))[0])
        self.downloads, self.outpoint = stage.network.directory / f"{name}-downloads", None

    def embit(self, *words):
        python, wallet = REPOSITORY / "target/embit/bin/python", REPOSITORY / "tests/system/embit_wallet.py"
        return run(python, wallet, self.name, *map(str, words)).strip()

    def enter_reward(self, text):
        self.phone.type("#addresses [name=reward]", text)
        self.phone.tap("#addresses button")

    def look(self, name):
        holder.look(self.phone, name, may_be_well=True)
        steps = self.board.say("registry", "register", "--wallet", "tool")
        for text in (*self.phone.order("read", "#page"), steps):
            assert not OUR_HASH.search(text), text

    def send_by_tool(self):
        """Runs the page's command with --psbt, signs the file, and sends it. Returns the transaction's id."""
        coin, tool, file = self.coin, download_tool(self.downloads), self.downloads / "unsigned.psbt"
        self.phone.choose_wallet("tool")
        [command] = self.phone.sees("#command textarea")
        command = command.replace("RPC-PORT", f"{RPC_PORT}/wallet/{self.name}")
        python, _, *words = shlex.split(command.replace("COOKIE-FILE", str(coin.directory / "regtest/.cookie")))
        run(python, tool, *words, "--psbt", file)
        signed = self.embit("sign", file.read_text())
        file.unlink()
        return coin.call("sendrawtransaction", coin.call("finalizepsbt", signed)["hex"])

    def send_by_library(self, amount, payload):
        coins = 2 * COLLATERAL + 1
        with self.coin.lock:
            txid = self.coin.call("sendtoaddress", self.embit("address"), coins, wallet="miner")
            raw = self.embit("send", txid, find_output(self.coin, txid, coins), coins, amount, payload)
            return self.coin.call("sendrawtransaction", raw)


def find_output(coin, txid, coins):
    [index] = [it for it in range(3) if (coin.call("gettxout", txid, it) or {}).get("value") == coins]
    return index


def make_watch_only_wallet(coin, cold):
    coin.call("-named", "createwallet", f"wallet_name={cold.name}", "disable_private_keys=true", "load_on_startup=true")
    for branch in (0, 1):
        descriptor = coin.call("getdescriptorinfo", cold.embit("descriptor", branch))["descriptor"]
        keys = {"desc": descriptor, "range": 20, "timestamp": "now", "internal": branch == 1}
        [result] = coin.call("importmulti", [keys | {"watchonly": True, "keypool": True}], wallet=cold.name)
        assert result["success"], result
    coin.fund(cold.name, COLLATERAL + 1)


def register_cold(coin, cold):
    make_watch_only_wallet(coin, cold)
    phone, mweb = cold.phone, coin.call("getnewaddress", "", "mweb", wallet=cold.everyday)
    for wrong, why in ((BITCOIN_ADDRESS, "another coin"), (cold.reward[:-1], "mistyped"), (mweb, "MWEB")):
        cold.enter_reward(wrong)
        phone.sees("#addresses [role=alert]", why)
    cold.look("address")
    cold.enter_reward(f"litecoin:{cold.reward.upper()}?label=rewards")
    phone.sees("#transaction[data-verdict=ok]")
    phone.choose_wallet("other")
    [payload] = phone.sees("#payload textarea")
    phone.choose_wallet("tool")
    cold.look("transaction")
    txid = cold.send_by_tool()
    cold.outpoint = f"{txid}:{find_output(coin, txid, COLLATERAL)}"
    assert payload in coin.call("gettransaction", txid, wallet=cold.name)["hex"], "tool and page differ"


def register_sorter(sorter):
    phone = sorter.phone
    sorter.enter_reward(sorter.reward)
    phone.sees("#transaction[data-verdict=ok]")
    phone.tap("#transaction .switch :nth-child(2)")
    phone.choose_wallet("other")
    [amount], [payload] = phone.sees("#amount textarea", str(2 * COLLATERAL)), phone.sees("#payload textarea")
    assert payload in sorter.board.say("registry", "register", "--weight", "2", "--wallet", "other")
    # At first the holder takes the fee from the amount.
    sorter.send_by_library(Decimal(amount) - Decimal("0.0005"), payload)
    phone.sees("#page", "exactly one of its outputs")
    sorter.look("refused")
    sorter.outpoint = f"{sorter.send_by_library(amount, payload)}:2"


def check_can_be_found(it, server, stranger):
    node = it.board.get("/v1/status")["address"]
    for board in (it.board, server, stranger):
        [found] = board.get(f"/v1/members?search={it.reward}")["members"]
        assert (found["address"], found["reward"]) == (node, it.reward)
        assert board.ask("address", it.reward)["address"] == node
    for board in (it.board, server):
        said = board.say("rewards") + board.say("address", it.reward)
        # A board names its own reward address once more, in the line about what it has earned.
        assert said.count(it.reward) >= 2 and said.count(it.outpoint) == 1 and not OUR_HASH.search(said), said


def pay(coin, server, holders):
    payout = server.write_payout("--amount", "100", "--from", "0", "--payout", coin.network.directory / "payouts")
    coin.ask("pay", "--ledger", coin.ledger(server.name), payout["file"], "--send")
    coin.mine()
    owed = {it["reward_address"]: Decimal(it["amount"]) for it in payout["rewards"]}
    for it in holders:
        script = bytes.fromhex(coin.call("validateaddress", it.reward)["scriptPubKey"])
        assert coin.call("getbalance", wallet=it.everyday) == owed[hashlib.sha224(script).hexdigest()] > 0


def test_holders_register_from_their_own_wallets(network, pytestconfig):
    coin = NamedLitecoin(network)
    stage = Stage(network, coin)
    with contextlib.closing(coin):
        stage.found()
        server, patience = stage.servers[0], network.rounds(12)
        cold, sorter = Holder(stage, "cold", "bech32", pytestconfig), Holder(stage, "sorter", "legacy", pytestconfig)
        register_sorter(sorter)
        register_cold(coin, cold)
        for it, other in ((sorter, cold), (cold, sorter)):
            it.phone.sees("#share", seconds=patience)
            assert it.reward in it.phone.sees("#registered", it.outpoint)[0]
            it.look("active")
            check_can_be_found(it, server, other.board)

        pay(coin, server, (cold, sorter))
        reward = str(coin.call("getbalance", wallet=cold.everyday))
        coin.call("sendtoaddress", coin.mining_address, reward, "", "", True, wallet=cold.everyday)
        with coin.lock:
            coin.mine()
            coin.stop_node()
            coin.start_node()
        assert coin.call("getbalance", wallet=cold.everyday) == 0
        height = coin.call("getblockcount")
        wait("newer blocks", patience, lambda: (cold.board.get("/v1/masternode")["ledger"]["height"] or 0) > height)
        assert cold.board.get("/v1/masternode")["registration"]["stage"] == "active"
        network.log("cold has spent its reward, has restarted its wallet, and is still registered")

        cold.phone.tap("nav a[href='#/settings']")
        cold.phone.tap("a[href='#/settings/leave']")
        cold.phone.tap("#begin")
        # The page remembers the wallet.
        cold.phone.sees("#progress #command")
        cold.look("leave")
        cold.send_by_tool()
        cold.phone.sees("#progress [data-step=end].done", seconds=patience)
        assert not OUR_HASH.search(str(network.ntfy.messages))


# The tool alone


@pytest.fixture(params=[Litecoin, Bitcoin] if os.environ.get("BITCOIN_PROGRAMS") else [Litecoin])
def coin(request, network):
    return request.param(network).with_network_file()


@pytest.fixture
def draw():
    seed = run(REPOSITORY / ".ci/seed").strip()
    print(f"TEST_SEED={seed}")
    return random.Random(seed)


def unlock(coin, wallet):
    if "unlocked_until" in coin.call("getwalletinfo", wallet=wallet):
        coin.call("walletpassphrase", PASSWORD, 600, wallet=wallet)


def list_locked(coin, wallet):
    return {f"{it['txid']}:{it['vout']}" for it in coin.call("listlockunspent", wallet=wallet)}


def is_unspent(coin, sent):
    txid, vout = sent["output"].split(":")
    return bool(coin.call("gettxout", txid, int(vout)))


def at_terminal(command, typed):
    """Runs the tool for a person who types these answers. Returns its result, and what the person has seen."""
    ours, theirs = os.openpty()
    os.write(ours, typed.encode())
    done = subprocess.run(command, stdin=theirs, stdout=subprocess.PIPE, stderr=theirs, timeout=120)
    os.close(theirs)
    with open(ours, "rb", buffering=0) as screen:
        seen = screen.read(1 << 16).decode()
    return done.stdout and json.loads(done.stdout), seen


def restart(coin, wallet, locked):
    """Litecoin's line in the .conf opens the wallet. On Bitcoin the holder does that."""
    coin.stop_node()
    coin.start_node()
    if isinstance(coin, Bitcoin):
        coin.call("loadwallet", wallet)
    wait("the lock", 60, lambda: list_locked(coin, wallet) == locked, pause=0.1)
    unlock(coin, wallet)


def make_drawn_payments(coin, draw, wallet):
    """The collateral would fit many amounts best. Returns how many further payments were refused for lack of coins."""
    refused = 0
    for number in range(PAYMENTS):
        if number % 10 == 0:
            coin.mine()
        if (free := coin.spendable(wallet)) < 5:
            coin.fund(wallet, draw.randint(10, 40))
            free = coin.spendable(wallet)

        amount = draw.choice([draw.uniform(0.1, 3), draw.uniform(0.1, COLLATERAL), COLLATERAL - 0.01])
        if amount > free - Decimal("0.005"):
            with pytest.raises(AssertionError, match="Insufficient funds"):
                coin.call("sendtoaddress", coin.mining_address, f"{free + 1:.8f}", wallet=wallet)
            refused, amount = refused + 1, free / 2
        coin.call("sendtoaddress", coin.mining_address, f"{amount:.8f}", wallet=wallet)
    coin.mine()
    return refused


@pytest.mark.parametrize("has_password", [False, True])
def test_lock_outlasts_a_restart_and_drawn_payments(coin, draw, has_password):
    coin.call("createwallet", "holder")
    if has_password:
        coin.call("encryptwallet", PASSWORD, wallet="holder")
    coin.fund("holder", 60)
    unlock(coin, "holder")

    coin.tool = download_tool(coin.network.directory / "downloads")
    sent, seen = at_terminal(coin.command("register", coin.make_node(1, NO_ENDPOINT), wallet="holder"), "\n")
    assert "warning" not in seen and ("Add those lines?" in seen) == (not isinstance(coin, Bitcoin)), seen
    coin.tool.unlink()
    if isinstance(coin, Bitcoin):
        coin.mine()

    # On Litecoin the registration is not even mined yet.
    restart(coin, "holder", {sent["output"]})
    refused = make_drawn_payments(coin, draw, "holder")
    assert is_unspent(coin, sent)
    coin.network.log(f"{PAYMENTS} payments left the collateral alone, and {refused} that needed it were refused")

    coin.call("lockunspent", True, wallet="holder")
    coin.call("sendtoaddress", coin.mining_address, f"{coin.spendable('holder') - 1:.8f}", wallet="holder")
    assert not is_unspent(coin, sent), "without the lock, such a payment must spend it"


@pytest.mark.parametrize("has_password", [False, True])
def test_backup_from_before_the_registration_has_every_coin(coin, has_password):
    node, backup = coin.make_node(1, NO_ENDPOINT), coin.network.directory / "backup.dat"
    coin.fund("holder", 51)
    if has_password:
        coin.call("encryptwallet", PASSWORD, wallet="holder")
    coin.call("backupwallet", str(backup), wallet="holder")
    # The backup looks only five addresses ahead.
    for _ in range(6):
        coin.ask("register", node, "--dry-run", wallet="holder")
    unlock(coin, "holder")
    sent = coin.ask("register", node, "--weight", 2, "--temporary-lock", wallet="holder")
    coin.mine()
    assert [it for it in coin.call("listwallets") if "holder" in it] == ["holder"]

    def restore(name):
        folder = next(coin.directory.glob("regtest/**/miner")).with_name(name)
        folder.mkdir()
        shutil.copy(backup, folder / "wallet.dat")
        coin.call("loadwallet", name)
        assert list_locked(coin, name) == set()
        unlock(coin, name)

    coin.call("unloadwallet", "holder", False)
    restore("restored")
    balance = coin.call("getbalance", wallet="restored")
    assert balance == 51 - Decimal(sent["fee"])
    coin.network.log(f"the restored wallet has {balance} of 51 coins, and the rest was the fee")
    rows = coin.ask("holdings", "--lock-at-start", wallet="restored")["holdings"]
    assert (rows[0]["kind"], rows[0]["node"], rows[0]["amount"]) == ("collateral", node, "50.00000000")
    assert coin.call("getaddressinfo", sent["address"], wallet="restored")["labels"] == ["coin collateral"]
    restart(coin, "restored", {sent["output"]})

    restore("to-change")
    changed = coin.ask("change", node, "--weight", 1, wallet="to-change")
    assert list_locked(coin, "to-change") == {changed["output"]}
    coin.mine()

    restore("to-leave")
    left = coin.ask("leave", node, wallet="to-leave")
    coin.mine()
    assert coin.spendable("to-leave") == 51 - sum(Decimal(it["fee"]) for it in (sent, changed, left))


@pytest.mark.parametrize("has_password", [False, True])
def test_collaterals_of_release_0_7_0_come_home(coin, has_password):
    commit, folder = (REPOSITORY / "tests/released/0.7.0/commit").read_text().strip(), coin.network.directory
    run("git", "-C", REPOSITORY, "archive", "-o", folder / "old.tar", commit, "examples", "programs/wallet")
    run("tar", "-xf", folder / "old.tar", "-C", folder)
    todays, coin.tool = coin.tool, folder / "examples/bitcoin_ledger.py"

    nodes, vault = [coin.make_node(number) for number in (1, 2, 3)], "holder-hypernode-collateral"
    coin.fund("holder", 101)
    sent = [coin.ask("register", it, "--weight", 1 + (it == nodes[0]), wallet="holder") for it in nodes]
    assert {it["wallet"] for it in sent} == {vault}
    coin.tool = todays
    coin.mine()
    if has_password:
        coin.call("encryptwallet", PASSWORD, wallet="holder")

    rows = coin.ask("holdings", wallet="holder")["holdings"]
    assert {it["node"] for it in rows if vault in it["state"]} == set(nodes)
    assert "use `change` or `leave`" in coin.refusal("register", nodes[0], wallet="holder")

    # The freed coins pay these two fees, so the holder's wallet signs nothing.
    lighter = coin.ask("change", nodes[0], "--weight", 1, wallet="holder")
    left = coin.ask("leave", nodes[1], wallet="holder")
    if has_password:
        assert "walletpassphrase" in coin.refusal("change", nodes[2], wallet="holder")
    unlock(coin, "holder")
    same = coin.ask("change", nodes[2], wallet="holder")
    coin.mine()
    assert "like that already" in coin.refusal("change", nodes[2], wallet="holder")
    assert list_locked(coin, "holder") == {lighter["output"], same["output"]}

    coin.confirm(coin.call("sendtoaddress", sent[0]["address"], 2, wallet="miner"), "miner")
    assert "`leave` without a node" in str(coin.ask("holdings", wallet="holder"))
    swept = coin.ask("leave", wallet="holder")
    coin.mine()
    fees = sum(Decimal(it["fee"]) for it in (*sent, lighter, left, same, swept))
    balance = coin.call("getbalance", wallet="holder")
    assert balance == 103 - fees
    assert vault not in coin.call("listwallets")
    coin.network.log(f"the holder's wallet has {balance} of 103 coins, and the rest were fees")


def test_advice_leads_to_a_collateral_that_was_sent_elsewhere(coin):
    node, file = coin.make_node(1, NO_ENDPOINT), coin.network.directory / "unsigned.psbt"
    coin.fund("holder", 76)
    address = coin.call("getnewaddress", wallet=coin.wallet("savings"))
    words = ["register", node, "--weight", 2, "--to", address, "--temporary-lock"]
    result, seen = at_terminal(coin.command(*words, wallet="holder"), "\n")
    assert not result and f"50 coins would go to {address}" in seen
    assert "pipe `yes`" in coin.refusal(*words, wallet="holder") and coin.call("getrawmempool") == []
    sent = coin.ask(*words, wallet="holder", answer="yes\n")
    assert list_locked(coin, "savings") == {sent["output"]}
    coin.mine()

    def change_weight(weight):
        changed = coin.ask("change", node, "--weight", weight, wallet="holder")
        coin.mine()
        assert list_locked(coin, "savings") == {changed["output"]}

    def sign_elsewhere(*words):
        coin.call("unloadwallet", "savings")
        assert "--psbt" in coin.refusal(*words, wallet="holder")
        coin.ask(*words, "--psbt", file, wallet="holder")
        coin.call("loadwallet", "savings")
        signed = coin.call("walletprocesspsbt", file.read_text(), wallet="savings")["psbt"]
        coin.call("sendrawtransaction", coin.call("finalizepsbt", signed)["hex"])
        file.unlink()
        coin.mine()

    assert "use `change` or `leave`" in coin.refusal("register", node, wallet="holder")
    change_weight(3)
    change_weight(1)
    sign_elsewhere("change", node, "--weight", 2)
    assert coin.call("getbalance", wallet="savings") == 2 * COLLATERAL
    sign_elsewhere("change", node, "--weight", 1)
    sign_elsewhere("leave", node)
    assert coin.call("getbalance", wallet="savings") == 0 and 75.99 < coin.spendable("holder") < 76

    coin.ask(*words, wallet="holder", answer="yes\n")
    coin.mine()
    coin.ask("leave", node, wallet="holder")
    assert coin.call("getbalance", wallet="savings") == 0


def test_line_goes_into_the_conf_that_the_node_has_read(network):
    """The .conf moves the data elsewhere, and includes a file with a password and a command of the holder's."""
    coin, home = Litecoin(network).with_network_file(), network.directory / "my home"
    coin.fund("holder", COLLATERAL + 1)
    sent = coin.ask("register", coin.make_node(1, NO_ENDPOINT), "--temporary-lock", wallet="holder")
    assert sent["lock"] == "until the wallet stops" and not (coin.directory / "litecoin.conf").exists()

    (conf := home / ".litecoin/litecoin.conf").parent.mkdir(parents=True)
    conf.write_text(f"regtest=1\ndatadir={coin.directory}\nincludeconf=more.conf\n")
    conf.with_name("more.conf").write_text(f"rpcpassword=secret\n[regtest]\nstartupnotify=touch '{home}/ran' # mine\n")

    def restart_by_conf():
        coin.stop_node()
        (home / "ran").unlink(missing_ok=True)
        environment = network.environment | {"HOME": str(home)}
        coin.node = network.spawn_here("litecoind", "litecoind", "-listen=0", "-connect=0", env=environment)
        wait("the holder's command", 120, (home / "ran").exists, pause=0.1)

    def count_locks():
        words = ["-regtest", "-rpcpassword=secret", "-rpcwallet=holder", f"-datadir={coin.directory}"]
        return len(json.loads(run(coin.client, *words, "listlockunspent")))

    restart_by_conf()
    assert count_locks() == 0
    assert str(conf) in attempt(*coin.command("lock", "--cookie", conf, wallet="holder")).stderr
    coin.ask("lock", "--cookie", conf, "--lock-at-start", wallet="holder")
    restart_by_conf()
    wait("the lock", 60, count_locks, pause=0.1)


def test_tool_reads_drawn_confs_as_the_coins_client_does(network, draw, size, monkeypatch):
    """--size is the number of files."""
    count, reached = size or CONFS, 0
    with ConfTrial(network.directory, monkeypatch) as trial:
        for _ in range(count):
            conf = draw_conf(draw, network.directory)
            theirs, ours = trial.compare(conf)
            assert ours == theirs or not theirs, str(conf)
            reached += bool(theirs)

    network.log(f"litecoin-cli reached a node with {reached} of {count} files, and the tool the same one")
    assert reached > count / 3
