"""`hypernode-wallet pay` on Bismuth: each payee is paid exactly once. Bismuth's own library makes the wallet,
and checks the signatures.

The troubles are drawn from a seed, which HYPERNODE_SEED can give.
"""

import json
import os
import random
import subprocess
from collections import Counter
from decimal import Decimal

from lib.bismuth import Bismuth
from lib.commands import REPOSITORY, run

PYTHON = REPOSITORY / "target/bismuthclient/bin/python"
NEW_WALLET = (
    "import sys; from bismuthclient.bismuthwallet import BismuthWallet as W; W().new(sys.argv[1]); "
    "print(W(sys.argv[1]).address)"
)
# Runs a program with the clock of the stand-in.
WITH_CLOCK = (
    "import runpy, sys, time; ahead, real = float(sys.argv[1]), time.time; time.time = lambda: real() + ahead; "
    "del sys.argv[:2]; runpy.run_path(sys.argv[0], run_name='__main__')"
)
CHECK_SIGNATURE = (
    "import json, sys; from polysign.signerfactory import SignerFactory as S; it = json.loads(sys.argv[1]); "
    "S.verify_bis_signature(it[4], it[5], str((*it[:4], *it[6:])).encode(), it[1])"
)
PAYEES, FINAL_DEPTH, HOUR = 300, 60, 3600


def test_300_payees_are_paid_once_despite_kills_and_a_lost_server(network):
    draw = random.Random(seed := int(os.environ.get("HYPERNODE_SEED", random.randrange(2**32))))
    print(f"HYPERNODE_SEED={seed}")
    folder, node = network.directory, Bismuth(network.directory / "ledger.db")
    node.mine(FINAL_DEPTH + 1, to=run(PYTHON, "-c", NEW_WALLET, folder / "wallet.der").split()[-1])
    owed = {f"{number + 1:056x}": Decimal(draw.randrange(1, 10**9)) / 10**8 for number in range(PAYEES)}
    file, store = folder / "payout-0123abcd-0-167.csv", folder / "store.db"
    file.write_text("reward_address,amount\n" + "".join(f"{to},{coins:.8f}\n" for to, coins in owed.items()))

    def command(name, *words):
        start = [PYTHON, "-c", WITH_CLOCK, node.ahead, REPOSITORY / "examples/bitcoin_ledger.py", name, "--json"]
        start += ["--network", REPOSITORY / "config/main.toml", "--rpc", f"127.0.0.1:{node.server_address[1]}"]
        start += ["--ledger", node.ledger, "--key", folder / "wallet.der", "--store", store]
        return list(map(str, [*start, *words]))

    def state():
        [entry] = json.loads(run(*command("books", folder)))["payouts"]
        return entry["state"]

    def kill_after_some_new_payments(*words):
        goal, is_late = len(node.mempool) + draw.randrange(1, 20), draw.random() < 0.5
        calls = iter([False] * is_late + [True])
        node.on_send = lambda: len(node.mempool) >= goal and next(calls) and not process.kill()
        process = subprocess.Popen(command("pay", file, "--send", *words))
        assert process.wait(120) == -9
        node.on_send = lambda: False

    def pay_while_blocks_come(**options):
        def mine_when_full():
            assert len(node.mempool) <= 100
            if len(node.mempool) == 100:
                node.mine()

        node.on_send = mine_when_full
        return run(*command("pay", file, "--send"), **options)

    assert state() == "owed"
    assert "--not-paid-before" in run(*command("pay", file, "--send"), fails=True)
    kill_after_some_new_payments("--not-paid-before")
    run(PYTHON, "-c", CHECK_SIGNATURE, json.dumps(next(iter(node.mempool.values()))))
    for _ in range(8):
        # With a full mempool, the command would wait for a block.
        draw.choice([node.mine, node.mempool.clear, lambda: None] if len(node.mempool) < 60 else [node.mine])()
        kill_after_some_new_payments()

    # The server is lost. A miner elsewhere still has its last payments, and takes half of them at the last moment.
    elsewhere = list(node.mempool.values())
    node.mempool.clear()
    store.unlink()
    for hours in 0, 23:
        node.ahead = hours * HOUR
        node.mine(FINAL_DEPTH + 1)
        assert "this machine is new" in run(*command("pay", file, "--send"), fails=True)
    node.mine(transactions=elsewhere[::2])
    node.ahead = 25 * HOUR
    node.mine(FINAL_DEPTH + 1)
    kill_after_some_new_payments()

    # Payments that are too old for the mempool hold up nobody else, and are signed anew once no block can take them.
    elsewhere += node.mempool.values()
    node.mempool.clear()
    node.ahead += 3 * HOUR
    assert "no block of the last hour" in run(*command("pay", file, "--send"), fails=True)
    node.mine()
    assert "not mined in time" in pay_while_blocks_come(fails=True)
    node.mine()
    node.ahead += 22 * HOUR
    node.mine(FINAL_DEPTH + 1)
    pay_while_blocks_come()
    assert state() == "sent"
    node.mine(transactions=elsewhere)
    assert state() == "mined"
    assert "paid already" in run(*command("pay", file, "--send"), fails=True)
    paid = node.query("SELECT recipient, amount FROM transactions WHERE reward = 0")
    assert Counter((to, round(Decimal(coins), 8)) for to, coins in paid) == Counter(owed.items())
