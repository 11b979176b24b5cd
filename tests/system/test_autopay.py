"""Unattended payouts of a real network, on Litecoin Core in regtest mode. --size is the number of payouts.

Each payout meets a trouble that is drawn from a seed, which HYPERNODE_SEED can give. The coin's chain is the judge.
"""

import json
import os
import random
import re
import shutil
import struct
import subprocess
from collections import Counter
from decimal import Decimal
from pathlib import Path

from lib.commands import attempt, run
from lib.litecoin import MWEB_HEIGHT, RPC_PORT, Litecoin
from lib.public import Stage
from lib.rpc_proxy import rpc_proxy
from lib.waiting import wait

# The node looks for the result of the last run here, as the service has it.
STATE = Path("/var/lib/hypernode-pay")
PER_ROUND, MAX_FEE, GIFT, FINAL_DEPTH = "1.5", "0.01", "0.01", 6
MARK = struct.Struct(">4s4sQQ8sHH")


class Maintainer:
    """A server with the timer, whose wallet and surroundings the troubles change."""

    def __init__(self, stage, draw):
        self.coin, self.network, self.server, self.draw = stage.coin, stage.network, stage.servers[0], draw
        self.wallet, self.ledger = self.coin.wallet("treasury"), self.network.directory / "payer-ledger.db"
        self.first_round, self.gifts = stage.sealed_round(), 0
        self.network_id = self.server.ask("network", "show")["id"][:8]
        self.call("keypoolrefill", 300)
        self.backup = self.network.directory / "backup.dat"
        self.call("backupwallet", str(self.backup))

    def call(self, *words):
        return self.coin.call(*words, wallet=self.wallet)

    def send(self, wallet, outputs, **funding):
        raw = self.call("createrawtransaction", [], outputs)
        raw = self.coin.call("fundrawtransaction", raw, funding, wallet=wallet)["hex"]
        self.call("sendrawtransaction", self.coin.call("signrawtransactionwithwallet", raw, wallet=wallet)["hex"])
        self.coin.mine()

    def add_coins(self, coins):
        self.send("miner", {self.call("getnewaddress"): coins})

    def command(self, *more):
        self.coin.ask("follow", "--ledger", self.ledger, "--once")
        words = ["--ledger", self.ledger, "--payouts", STATE / "payouts", "--store", STATE / "signed.db"]
        words += ["--first-round", self.first_round, "--rounds", 1, "--per-round", PER_ROUND, "--max-fee", MAX_FEE]
        words += ["--hypernode", self.network.program, "--config", self.server.directory]
        return self.coin.command("autopay", *words, *more, wallet=self.wallet)

    def run(self):
        done = attempt(*self.command())
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)

    def reasons(self):
        return {it["code"]: it["text"] for it in self.server.get("/v1/status")["reasons"]}

    def expect_stop(self, advice):
        assert attempt(*self.command()).returncode == 1
        wait("the node to name the stop", 30, lambda: advice in self.reasons().get("payouts_stopped", ""))

    def hold_back(self, txid):
        """Miners take the transaction for one with too low a fee."""
        self.call("prioritisetransaction", txid, 0, -(10**8))

    def release(self, txid):
        self.call("prioritisetransaction", txid, 0, 10**8)

    # The troubles. Each begins when all earlier payouts are final, and the next one is due.

    def kills(self):
        for last_step in self.draw.sample(range(1, 90), 3):
            steps, running = [], []

            def on_step(step, steps=steps, running=running, last_step=last_step):
                steps.append(step)
                return len(steps) == last_step and not running[0].kill()

            with rpc_proxy(RPC_PORT, on_step) as address:
                running.append(subprocess.Popen(self.command("--rpc", f"{address}/wallet/{self.wallet}")))
                assert running[0].wait(120) in (0, -9)

    def empty_wallet(self):
        self.send(self.wallet, {self.coin.mining_address: str(self.call("getbalance"))}, subtractFeeFromOutputs=[0])
        self.expect_stop("add coins")
        self.add_coins(2)
        assert "the next two payouts may need" in self.run()["warning"]
        self.add_coins(60)

    def rising_fees(self):
        self.call("settxfee", 0.09)
        self.expect_stop("--max-fee")
        self.call("settxfee", 0)
        [txid] = self.run()["transactions"]
        self.hold_back(txid)
        self.coin.mine(FINAL_DEPTH)
        self.run()
        assert len(self.call("getmempooldescendants", txid)) == 1
        self.release(txid)

    def eviction(self):
        [txid] = self.run()["transactions"]
        self.coin.stop_node()
        self.coin.start_node("-persistmempool=0", "-walletbroadcast=0")
        if is_too_cheap := self.draw.random() < 0.5:
            self.hold_back(txid)
            self.call("settxfee", 0.002)
        assert (self.run()["transactions"] != [txid]) == is_too_cheap
        self.call("settxfee", 0)

    def reorganisation(self):
        [txid] = self.run()["transactions"]
        self.coin.mine(self.draw.randrange(1, FINAL_DEPTH))
        self.run()
        self.coin.reorganise(self.call("gettransaction", txid)["blockheight"])
        assert self.run()["state"] == "sent"
        for it in self.call("getrawmempool"):
            self.release(it)

    def strangers_mark(self):
        mark = MARK.pack(b"HNPY", bytes.fromhex(self.network_id), 0, 9999, bytes(8), 0, 1)
        self.send("miner", {self.call("getnewaddress"): 0.01, "data": mark.hex()})

    def payment_by_hand(self):
        """It is a gift, and the timer cannot know that."""
        self.send(self.wallet, {it["rewards_to"]: GIFT for it in self.coin.registered.values()})
        self.gifts += Decimal(GIFT)
        self.expect_stop("--not-paid-from")
        advice = re.search(r"--not-paid-from \d+", self.reasons()["payouts_stopped"])[0]
        run(*self.command()[:2], "answer", *advice.split())

    def lost_server(self):
        for step in [self.run, self.coin.mine][: self.draw.randrange(3)]:
            step()
        shutil.rmtree(STATE)
        self.coin.call("unloadwallet", self.wallet, "false")
        self.wallet = f"restored-{self.call('getblockcount')}"
        (folder := self.coin.directory / "regtest/wallets" / self.wallet).mkdir()
        shutil.copy(self.backup, folder / "wallet.dat")
        self.coin.call("loadwallet", self.wallet, "true")

    def read_chain(self):
        """The payouts on the chain: their rounds, their transaction, and what they pay to each holder."""
        holders = {it["rewards_to"]: it["reward"] for it in self.coin.registered.values()}
        for height in range(MWEB_HEIGHT, self.call("getblockcount") + 1):
            for it in self.call("getblock", self.call("getblockhash", height), 2)["tx"]:
                scripts = [(out["scriptPubKey"], out["value"]) for out in it["vout"] if "value" in out]
                paid = {holders[to]: coins for s, coins in scripts for to in s.get("addresses", []) if to in holders}
                marks = [bytes.fromhex(s["hex"][4:]) for s, _ in scripts if s["hex"][4:].startswith(b"HNPY".hex())]
                if paid and marks:
                    yield MARK.unpack(marks[0])[2:4], it["txid"], paid


def read_shares(board):
    return board.get("/v1/masternode")["shares"]


def test_each_round_is_paid_once_under_drawn_troubles(network, size):
    draw = random.Random(seed := int(os.environ.get("HYPERNODE_SEED", random.randrange(2**32))))
    print(f"HYPERNODE_SEED={seed}")
    network.mount_tmpfs(STATE.parent, 16)
    stage = Stage(network, coin := Litecoin(network))
    stage.found()
    stage.register(board := stage.add_holder("board"), weight=2)
    wait("the board's shares", network.rounds(12), lambda: (read_shares(board)["today"] or {}).get("shares"))
    # From here on, blocks come when the story needs them.
    coin.close()
    it = Maintainer(stage, draw)

    it.expect_stop("add coins")
    wait("the alert", 240, lambda: any("payouts have stopped" in m.text for m in network.ntfy.messages))
    it.add_coins(60)
    kinds = [it.kills, it.empty_wallet, it.rising_fees, it.eviction, it.reorganisation, it.strangers_mark]
    count, due = size or 30, it.first_round
    troubles = ([*kinds, it.payment_by_hand, it.lost_server] * count)[:count]
    # A new server would ask about a gift again, and pay later rounds meanwhile. The tool's model tries that.
    for trouble in sorted(draw.sample(troubles, count), key=lambda trouble: trouble == it.payment_by_hand):
        wait("the round", network.rounds(3), lambda due=due: stage.sealed_round() >= due)
        network.log(f"round {due}: {trouble.__name__}")
        trouble()
        wait("the payout", 60, lambda: it.run()["state"] == "mined" or coin.mine(), pause=0)
        assert (entry := it.run())["from"] == due
        wait("the all-clear", 30, lambda: "payouts_stopped" not in it.reasons())
        due = entry["to"] + 1
        coin.mine(FINAL_DEPTH)
    it.run()

    payouts, next_round, owed = list(it.read_chain()), it.first_round, Counter()
    for (first, last), _, paid in payouts:
        rewards = it.server.ask("rewards", "--from", str(first), "--to", str(last), "--per-round", PER_ROUND)["rewards"]
        assert first == next_round
        assert paid == {r["reward_address"]: Decimal(r["amount"]) for r in rewards if Decimal(r["amount"])}
        next_round = last + 1
        owed.update(paid)
    assert (len(payouts), next_round) == (count, due)
    assert {holder["reward"]: coin.received(name) - it.gifts for name, holder in coin.registered.items()} == owed

    def last_payout():
        shown = read_shares(board)["last_payout"]
        return shown and shown["to"] == due - 1 and shown

    shown, (_, txid, paid) = wait("the board to show the payout", network.rounds(4), last_payout), payouts[-1]
    assert (shown["transactions"], Decimal(shown["received"])) == ([txid], paid[coin.registered["board"]["reward"]])
    assert all(shown["received"] in board.say(command) for command in ("status", "rewards"))
