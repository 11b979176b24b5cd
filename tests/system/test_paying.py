"""`hypernode-wallet pay` on Litecoin Core in regtest mode: whatever goes wrong, each round is paid exactly once.

Each payout has an amount of its own, so the holder's coins show how often it has arrived.
"""

import hashlib
import itertools
import json
import shutil
import sqlite3
import struct
import subprocess
from contextlib import closing, contextmanager
from decimal import Decimal

import pytest
from lib.coin_node import RPC_PORT
from lib.commands import attempt, run
from lib.litecoin import COLLATERAL, Litecoin
from lib.rpc_proxy import rpc_proxy

NETWORK_ID = "0123abcd"


def amount_for(first_round):
    return Decimal(1000 + first_round) / 100_000


class Treasury:
    """A wallet with several coins, and a holder whom it pays."""

    def __init__(self, coin):
        self.coin, self.directory, self.wallet = coin, coin.network.directory, coin.wallet("payer")
        self.ledger, self.state = coin.ledger("server"), self.directory / "state"
        self.address = coin.call("getnewaddress", wallet=coin.wallet("holder"))
        coin.ask("follow", "--ledger", self.ledger, "--once")
        [self.reward] = self.add_scripts([coin.call("validateaddress", self.address)["scriptPubKey"]])
        for _ in range(4):
            coin.fund(self.wallet, 5)

    def call(self, *words):
        return self.coin.call(*words, wallet=self.wallet)

    def add_scripts(self, scripts):
        """Puts reward scripts into the ledger, as registrations do, and returns their reward addresses."""
        rows = {hashlib.sha224(bytes.fromhex(it)).hexdigest(): it for it in scripts}
        with closing(sqlite3.connect(self.ledger)) as db, db:
            db.executemany("INSERT INTO reward_scripts VALUES (?, ?)", rows.items())
        return list(rows)

    def write(self, first, last=None, amounts=None):
        file = self.directory / f"payout-{NETWORK_ID}-{first}-{last or first}.csv"
        lines = (f"{reward},{coins}\n" for reward, coins in (amounts or {self.reward: amount_for(first)}).items())
        file.write_text("reward_address,amount\n" + "".join(lines))
        return file

    def command(self, file, *words):
        return self.coin.command("pay", "--ledger", self.ledger, file, "--send", *words, wallet=self.wallet)

    def pay(self, file, *words):
        return json.loads(run(*self.command(file, *words)))["transaction"]

    def refusal(self, file, *words):
        return run(*self.command(file, *words), fails=True)

    @contextmanager
    def proxy(self, on_step=lambda step: False, **answers):
        with rpc_proxy(RPC_PORT, on_step, answers) as address:
            yield "--rpc", f"{address}/wallet/{self.wallet}"

    def kill(self, file, is_time):
        """Runs `pay`, and kills it as soon as its steps so far satisfy `is_time`. Returns these steps."""
        steps = []

        def on_step(step):
            steps.append(step)
            if is_time(steps):
                process.kill()
                return True

        with self.proxy(on_step) as options:
            process = subprocess.Popen(self.command(file, *options))
            assert process.wait(120) == -9
        return steps

    def sign_only(self, file):
        """Kills `pay` just before it sends, and returns the id and the hex of what it has stored."""
        self.kill(file, lambda steps: steps[-1] == "before sendrawtransaction")
        with closing(sqlite3.connect(next(self.state.rglob("*.db")))) as db:
            return db.execute("SELECT txid, signed FROM signed_payouts ORDER BY rowid DESC").fetchone()

    def lose_store(self):
        shutil.rmtree(self.state, ignore_errors=True)

    def back_up(self, name):
        (folder := self.coin.directory / "regtest/wallets" / name).mkdir()
        self.call("backupwallet", str(folder / "wallet.dat"))

    def restore(self, name):
        self.coin.call("unloadwallet", self.wallet)
        self.wallet = self.coin.call("loadwallet", name)["name"]
        self.lose_store()

    def empty_mempool(self):
        """Restarts the node without its mempool, and keeps the wallets from filling it again."""
        self.coin.stop_node()
        (self.coin.directory / "litecoin.conf").write_text("persistmempool=0\nwalletbroadcast=0\n")
        self.coin.start_node()
        assert self.call("getrawmempool") == []

    def send(self, inputs, outputs, wallet):
        raw = self.call("createrawtransaction", inputs, outputs)
        for method in ("fundrawtransaction", "signrawtransactionwithwallet"):
            raw = self.coin.call(method, raw, wallet=wallet)["hex"]
        return self.call("sendrawtransaction", raw)

    def spend_inputs_of(self, signed, outputs):
        inputs = [{"txid": it["txid"], "vout": it["vout"]} for it in self.call("decoderawtransaction", signed)["vin"]]
        return self.send(inputs, outputs, self.wallet)

    def assert_paid_once(self, *first_rounds, void=()):
        """The signed transactions in `void` must be impossible to mine by now."""
        self.coin.mine()
        received = sorted(it["amount"] for it in self.coin.call("listunspent", 1, wallet="holder"))
        assert received == sorted(map(amount_for, first_rounds))
        assert self.call("getrawmempool") == []
        for signed in void:
            assert self.call("testmempoolaccept", [signed])[0]["reject-reason"] == "missing-inputs"


@pytest.fixture
def treasury(network, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(network.directory / "state"))
    return Treasury(Litecoin(network).with_network_file(has_rules=False))


def test_killed_before_and_after_each_call(treasury):
    for number in itertools.count(1):
        # Earlier payouts would add calls, so each run has a new wallet and a new store.
        treasury.coin.call("unloadwallet", treasury.wallet)
        treasury.wallet = f"payer-{number}"
        treasury.coin.fund(treasury.wallet, 1)
        treasury.lose_store()
        # So would blocks that the ledger lacks, and marks for earlier rounds.
        treasury.coin.ask("follow", "--ledger", treasury.ledger, "--once")
        file = treasury.write(1000 - number)
        if treasury.kill(file, lambda steps, number=number: len(steps) == number)[-1] == "after sendrawtransaction":
            break
        treasury.pay(file)
    assert "paid already" in treasury.refusal(file)

    # The command that finds a stored transaction is killed at each of its steps too.
    stored, _ = treasury.sign_only(file := treasury.write(0))
    for repeat in itertools.count(1):
        if treasury.kill(file, lambda steps, repeat=repeat: len(steps) == repeat)[-1] == "after sendrawtransaction":
            break
    assert f"paid already, in transaction {stored}" in treasury.refusal(file)
    treasury.assert_paid_once(0, *range(1000 - number, 1000))
    print(f"killed at {number} steps, and at {repeat} steps of a repeat")


def test_restored_wallet_finds_its_payouts_and_ignores_a_forged_mark(treasury):
    for name in ("first", "second", "third"):
        treasury.back_up(name)
    file = treasury.write(10, 19)
    mark = struct.pack(">4s4sQQ8sHH", b"HNPY", bytes.fromhex(NETWORK_ID), 0, 99, bytes(8), 0, 1).hex()
    treasury.send([], {treasury.call("getnewaddress"): 1, "data": mark}, "miner")
    treasury.coin.mine()

    # The transaction has left the machine, and then both the wallet and the store are lost.
    _, lost = treasury.sign_only(file)
    treasury.restore("first")
    treasury.call("settxfee", 0.002)
    txid = treasury.pay(file)
    treasury.restore("second")
    assert f"paid already, in transaction {txid}, which waits" in treasury.refusal(file)
    treasury.coin.mine()
    treasury.restore("third")
    for first, last in [(10, 19), (0, 10), (19, 30), (12, 13), (0, 30)]:
        assert "rounds 10 to 19 are paid already" in treasury.refusal(treasury.write(first, last))
    treasury.pay(treasury.write(20, 29))
    treasury.assert_paid_once(10, 20, void=[lost])

    # The forged mark was well-formed: it counts for the wallet that wrote it.
    treasury.wallet = "miner"
    assert "rounds 0 to 99 are paid already" in treasury.refusal(treasury.write(50))


def test_payouts_of_release_0_4_0_count(treasury):
    treasury.back_up("old")
    file = treasury.write(0, 9)
    treasury.call("sendmany", "", {treasury.address: str(amount_for(0))}, 1, file.stem)
    assert "paid already" in treasury.refusal(treasury.write(9, 12))
    treasury.coin.mine()
    treasury.restore("old")
    assert "--not-paid-before" in treasury.refusal(file)
    same = {treasury.reward: amount_for(0)}
    treasury.pay(treasury.write(10, 19, same), "--not-paid-before")
    treasury.pay(treasury.write(20, 29, same))
    assert "--not-paid-before" in treasury.refusal(file)
    treasury.assert_paid_once(0, 0, 0)


def test_stored_transaction_is_sent_again_or_replaced(treasury):
    stored, first = treasury.sign_only(file := treasury.write(0, 1))
    assert f"pay {file.name} first" in treasury.refusal(treasury.write(1, 5))
    (folder := treasury.directory / "moved").mkdir()
    assert treasury.pay(file := file.rename(folder / f"Copy of {file.name}")) == stored
    # Litecoin's `bumpfee` cannot copy an OP_RETURN, so the fee is raised by hand, with the outputs in another order.
    treasury.empty_mempool()
    treasury.call("settxfee", 0.002)
    mark = first[first.index(b"HNPY".hex()) :][:72]
    bumped = treasury.spend_inputs_of(first, {"data": mark, treasury.address: str(amount_for(0))})
    assert bumped in treasury.refusal(file)
    treasury.coin.mine(6)
    assert bumped in treasury.refusal(file)
    assert "paid already" in treasury.refusal(file, "--rpc", f"127.0.0.1:{RPC_PORT}/wallet/miner")

    _, conflicted = treasury.sign_only(file := treasury.write(2))
    treasury.spend_inputs_of(conflicted, {treasury.coin.mining_address: 0.1})
    treasury.coin.mine(5)
    assert "6 confirmations" in treasury.refusal(file)
    treasury.coin.mine()
    treasury.pay(file)
    treasury.coin.mine()

    evicted, cheap = treasury.pay(treasury.write(3)), treasury.pay(treasury.write(4))
    abandoned = treasury.call("gettransaction", cheap)["hex"]
    treasury.empty_mempool()
    treasury.lose_store()
    again = attempt(*treasury.command(treasury.write(3)))
    assert evicted in again.stdout and "not finished paying rounds 4 to 4" in again.stderr
    treasury.call("prioritisetransaction", cheap, 0, -(10**8))
    assert "abandontransaction" in treasury.refusal(treasury.write(4))
    treasury.call("abandontransaction", cheap)
    assert treasury.pay(treasury.write(4)) != cheap
    treasury.assert_paid_once(0, 2, 3, 4, void=[first, conflicted, abandoned])


def test_commands_at_once_pay_once(treasury):
    command = treasury.command(treasury.write(0))
    processes = [subprocess.Popen(command) for _ in range(4)]
    assert sorted(it.wait(120) for it in processes) == [0, 1, 1, 1]

    # A command with another store is not held back by the lock. It pays while the first one is at this step.
    moments = ["before listunspent", "after listunspent", "before createrawtransaction", "before sendrawtransaction"]
    for number, moment in enumerate(moments, 1):
        file, paid = treasury.write(number), []

        def overtake(step, file=file, moment=moment, paid=paid):
            if step == moment and not paid:
                paid.append(treasury.pay(file, "--store", treasury.directory / "other.db"))

        with treasury.proxy(overtake) as options:
            attempt(*treasury.command(file, *options))
        assert paid
        treasury.assert_paid_once(*range(number + 1))


def test_collateral_stays_although_locks_have_no_effect(treasury):
    treasury.wallet = treasury.coin.wallet("member")
    payload = hashlib.sha256(b"hypernode coin").digest()[:4] + bytes([203, 0, 113, 1, 27, 57]) + bytes(20)
    outputs = [{treasury.call("getnewaddress"): COLLATERAL}, {"data": payload.hex()}]
    txid = treasury.coin.call("send", outputs, None, "unset", None, {"change_position": 2}, wallet="miner")["txid"]
    treasury.coin.mine()
    treasury.coin.fund("member", 1)
    with treasury.proxy(lockunspent={"result": True}) as options:
        assert "Insufficient" in treasury.refusal(treasury.write(0, 0, {treasury.reward: 2}), *options)
        assert "from a collateral" in treasury.refusal(treasury.write(0, 0, {treasury.reward: "0.99999999"}), *options)
        treasury.pay(treasury.write(0), *options)
    treasury.assert_paid_once(0)
    assert treasury.call("gettxout", txid, 0)["value"] == COLLATERAL


def test_large_payout_continues_after_its_last_sent_part(treasury):
    scripts = [f"0020{number:064x}" for number in range(2500)]
    rewards = treasury.add_scripts(scripts)
    file = treasury.write(0, 9, dict.fromkeys(rewards, "0.001") | {rewards[-1]: "0.00000001"})
    assert "rounded up" in attempt(*(it for it in treasury.command(file) if it != "--send")).stderr
    assert treasury.call("getrawmempool") == []
    with treasury.proxy(lambda step: step == "after sendrawtransaction") as options:
        assert "safe to try again" in treasury.refusal(file, "--at-least", "0.001", *options)
    treasury.lose_store()

    # Each part spends the change of the one before, and a mempool takes only two such parts.
    assert "again after the next block" in treasury.refusal(file, "--at-least", "0.001")
    sent = [treasury.call("getrawtransaction", txid, True) for txid in treasury.call("getrawmempool")]
    treasury.coin.mine()
    treasury.pay(file, "--at-least", "0.001")
    sent += [treasury.call("getrawtransaction", txid, True) for txid in treasury.call("getrawmempool")]
    paid = [it["scriptPubKey"]["hex"] for part in sent for it in part["vout"] if it["value"] == Decimal("0.001")]
    assert (len(sent), sorted(paid)) == (3, scripts)


def test_file_that_is_cut_off_is_not_paid(treasury):
    (file := treasury.write(0)).write_text(f"reward_address,amount\n{treasury.reward},0.0")
    assert "cut off" in treasury.refusal(file)
    treasury.assert_paid_once()
