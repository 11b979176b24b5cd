"""A board's total against the holder's wallet, on Litecoin Core in regtest mode. --size is the number of payouts.

In the first story all nodes prune, so a new database has to jump, and never gets the figures of the period in which it
began. In the second, the holder's page and the public list follow a report that is corrected, and then withdrawn.
"""

import csv
import datetime
import io
import json
import re
import shutil
from decimal import Decimal
from pathlib import Path

from lib.phone import Phone
from lib.public import Stage
from lib.waiting import wait
from test_openapi import SPEC, check_value
from test_wallets import NamedLitecoin

# No number of members divides this, so each payout has units that are left over.
AMOUNT = "1.00000007"
KEEP = "80s"


class Maintainer:
    """Pays by hand, as the manual says."""

    def __init__(self, stage):
        self.stage, self.coin, self.server = stage, stage.coin, stage.servers[0]
        self.ledger = stage.network.directory / "payer-ledger.db"
        self.first_round = stage.sealed_round()
        self.paid_until, self.transactions = self.first_round - 1, []
        self.coin.fund("treasury", 100)

    def pay(self):
        directory = self.stage.network.directory
        wait("a new seal", self.stage.network.rounds(6), lambda: self.stage.sealed_round() > self.paid_until)
        start = [] if self.transactions else ["--from", str(self.first_round)]
        payout = self.server.write_payout("--amount", AMOUNT, "--payout", directory / "payouts", *start)

        words = [payout["file"], "--ledger", self.ledger, "--store", directory / "signed.db", "--send"]
        self.coin.ask("follow", "--ledger", self.ledger, "--once")
        self.coin.ask("pay", *words, wallet="treasury")
        self.coin.mine()

        sent = self.coin.call("listtransactions", "*", 1, wallet="treasury")[-1]["txid"]
        self.server.ask("rewards", "--announce", payout["file"].replace(".csv", ".json"), "--transaction", sent)
        self.paid_until = payout["to"]
        self.transactions.append(sent)
        self.stage.log(f"payout {len(self.transactions)}: rounds {payout['from']} to {payout['to']}")

    def pay_until(self, count):
        while len(self.transactions) < count:
            self.pay()

    def wait_for_board(self, board):
        def has_last_report():
            return (board.get("/v1/masternode")["shares"]["last_payout"] or {}).get("to") == self.paid_until

        wait("the board to have the last report", self.stage.network.rounds(12), has_last_report)


def wait_for_stage(network, board, stage):
    wait(stage, network.rounds(14), lambda: board.get("/v1/masternode")["registration"]["stage"] == stage)


def test_total_is_what_the_wallet_has_received(network, size):
    network.round_seconds, count = 8, size or 30
    stage = Stage(network, coin := NamedLitecoin(network))
    for server in stage.servers:
        server.settings["keep"] = KEEP
    stage.found()
    board = stage.add_holder("board")
    board.stop()
    board.settings["keep"] = KEEP
    board.write_settings()
    board.start()

    stage.register(board, weight=2)
    wait_for_stage(network, board, "active")
    maintainer = Maintainer(stage)
    maintainer.pay_until(count // 3)

    network.log("the holder changes the reward address")
    stage.sell(board)
    coin.register("second", stage.data(board), 1)
    maintainer.pay_until(2 * count // 3)
    maintainer.wait_for_board(board)

    network.log("the board gets a new database")
    board.stop()
    shutil.rmtree(board.directory / "data/chain")
    board.start()
    # A real period lasts a week, so it begins before the new database, and ends after it has caught up.
    newest = stage.sealed_round()
    wait("the board to catch up", network.rounds(30), lambda: stage.sealed_round(board) > newest + 1)
    maintainer.pay_until(count)
    maintainer.wait_for_board(board)
    coin.close()

    oldest = board.run("rewards", "--from", "0", "--amount", "1", "--payout", network.directory / "again")
    assert oldest.returncode != 0, "the board still has its old figures"
    received = {coin.registered[name]["rewards_to"]: coin.received(name) for name in ("board", "second")}
    assert all(received.values()), received
    listed = board.get("/v1/payouts")
    check_value(listed, SPEC["components"]["schemas"]["Payouts"], "payouts")
    print(f"the wallet has received {received}, and the board says: {listed['message']}")
    assert (Decimal(listed["total"]), listed["missing"]) == (sum(received.values()), 0), listed

    rows = list(csv.DictReader(io.StringIO(board.run("payouts", "--csv").stdout)))
    if listed["known_since"]:
        assert rows.pop(0)["source"].startswith("earlier payouts unknown")
    for address, amount in received.items():
        assert sum(Decimal(it["amount"]) for it in rows if it["reward_address"] == address) == amount
    for row in rows:
        assert datetime.date.fromisoformat(row["date"]) and row["transaction"] in maintainer.transactions
        assert all(cell[0].isalnum() for cell in row.values() if cell), row


def test_page_and_public_list_follow_a_corrected_and_a_withdrawn_report(network, pytestconfig):
    network.round_seconds = 8
    stage = Stage(network, coin := NamedLitecoin(network))
    server, patience = stage.servers[0], network.rounds(8)
    server.settings["public_list"] = "on"
    stage.found()
    board = stage.add_holder("board")
    stage.register(board, weight=2)
    wait_for_stage(network, board, "active")
    reward, first = coin.registered["board"]["rewards_to"], stage.sealed_round()
    wait("rounds to pay for", patience, lambda: stage.sealed_round() > first + 2)

    options = pytestconfig.getoption("pictures"), pytestconfig.getoption("from_disk")
    holder, visitor = Phone(board, *options), Phone(server, *options)
    holder.order("open", re.search(r"http://\S+#token=\S+", board.say("page"))[0])
    visitor.order("open", re.search(r"http://\S+/(?=#token)", server.say("page"))[0] + "masternodes")
    visitor.type("[type=search]", reward)
    visitor.sees("#directory tbody tr:only-child", "active")
    visitor.tap("#directory tbody a")
    visitor.sees("#directory .facts", reward)
    visitor.sees("#directory .facts", "Collateral")

    rounds = ["--from", str(first), "--to", str(first + 1)]
    for amount in "5", "7":
        words = ["rewards", *rounds, "--amount", amount, "--payout", network.directory / f"paid-{amount}"]
        report = Path(wait("the payout", patience, lambda words=words: server.ask(*words))["file"]).with_suffix(".json")
        [part] = [it["amount"] for it in json.loads(report.read_text())["rewards"] if it["coin_address"] == reward]
        part = f"{Decimal(part).normalize():f} "
        server.ask("rewards", "--announce", report, "--transaction", amount * 64)

        for phone in holder, visitor:
            phone.sees("#payouts li:only-child", part, patience)
            phone.sees("#payouts li:only-child", amount * 64)
            phone.look(f"reported-{amount}")
        holder.sees("#total", "in 1 payout")

    server.ask("rewards", "--withdraw", *rounds)
    holder.sees("#last-payout", "none yet", patience)
    assert holder.order("read", "#payouts li") == []
    visitor.sees("#payouts", "reported none", patience)
    coin.close()
