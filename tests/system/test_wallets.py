"""Two holders register on `litecoind -regtest` with nothing but the page of a board that has no ledger.

cold     has a watch-only wallet, a signer that never meets the coin's node, and the tool from the page
sorter   builds the transaction with a library that is not ours, which sorts the outputs
"""

import contextlib
import hashlib
import re
import shlex
from decimal import Decimal

from lib import holder
from lib.commands import REPOSITORY, run
from lib.litecoin import COLLATERAL, MWEB_HEIGHT, RPC_PORT, Litecoin
from lib.phone import Phone
from lib.public import Stage
from lib.waiting import wait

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
        self.phone.order("downloadTo", str(self.downloads))

    def embit(self, *words):
        python, wallet = REPOSITORY / "target/embit/bin/python", REPOSITORY / "tests/system/embit_wallet.py"
        return run(python, wallet, self.name, *map(str, words)).strip()

    def enter_reward(self, text):
        self.phone.type("#addresses [name=reward]", text)
        self.phone.tap("#addresses button")

    def look(self, name):
        holder.look(self.phone, name, may_be_well=True)
        for text in (*self.phone.order("read", "#page"), self.board.say("registry", "register")):
            assert not OUR_HASH.search(text), text

    def send_by_tool(self):
        """Runs the page's command with --psbt, signs the file, and sends it. Returns the transaction's id."""
        coin, tool, file = self.coin, self.downloads / "bitcoin_ledger.py", self.downloads / "unsigned.psbt"
        wait("the download", 60, tool.exists)
        [command] = self.phone.sees("#command textarea")
        command = command.replace("RPC-PORT", f"{RPC_PORT}/wallet/{self.name}").replace(tool.name, str(tool))
        run(*shlex.split(command.replace("COOKIE-FILE", str(coin.directory / "regtest/.cookie"))), "--psbt", file)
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
    phone.tap("#tool summary")
    phone.tap("#tool a[download]")
    cold.look("transaction")
    [payload] = phone.sees("#payload textarea")
    txid = cold.send_by_tool()
    cold.outpoint = f"{txid}:{find_output(coin, txid, COLLATERAL)}"
    assert payload in coin.call("gettransaction", txid, wallet=cold.name)["hex"], "tool and page differ"


def register_sorter(sorter):
    phone = sorter.phone
    sorter.enter_reward(sorter.reward)
    phone.sees("#transaction[data-verdict=ok]")
    phone.tap("#transaction .switch :nth-child(2)")
    [amount], [payload] = phone.sees("#amount textarea", str(2 * COLLATERAL)), phone.sees("#payload textarea")
    assert payload in sorter.board.say("registry", "register", "--weight", "2")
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
    payout = server.ask("rewards", "--amount", "100", "--from", "0", "--payout", coin.network.directory / "payouts")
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
        cold.phone.sees("#progress #command")
        cold.look("leave")
        cold.send_by_tool()
        cold.phone.sees("#progress [data-step=end].done", seconds=patience)
        assert not OUR_HASH.search(str(network.ntfy.messages))
