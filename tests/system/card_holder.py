"""The case `holder` of tests/boards/card: an emulated card gets from empty to a payout by its page alone.

    card_holder.py PROGRAM DIRECTORY URL SSH...

Then a page of its database is zeroed, with the command SSH, and the board repairs that by itself.

Three servers with a ledger run here, and are the card's readers. Call it only in a network namespace of its own.
"""

import contextlib
import csv
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from types import SimpleNamespace

from lib import holder
from lib.coin import COLLATERAL, Coin
from lib.coin_network import Server, set_up_servers, short_rounds
from lib.commands import REPOSITORY, run
from lib.phone import Phone
from lib.waiting import wait

PROGRAM, DIRECTORY, URL = sys.argv[1], Path(sys.argv[2]), sys.argv[3]
SERVERS = {f"server{number}": f"198.51.100.{number}" for number in (1, 2, 3)}
# The address from which the servers see the card connect. As in most homes, no connection gets in there.
HOME_IP = "203.0.113.9"
STEP_SECONDS = 900
# The node ends as in a power cut. The page with the names of the tables is one that each start needs.
DAMAGE = """
systemctl kill --signal=STOP hypernode
file=$(find /var/lib/hypernode* -path '*/chain/data.mdb')
newest=$(for at in 0 4096; do echo $(od -An -tu8 -j $((at + 144)) -N8 "$file") $at; done | sort -n | tail -n 1)
root=$(od -An -tu8 -j $((${newest#* } + 128)) -N8 "$file")
dd if=/dev/zero of="$file" bs=4096 seek=$((root)) count=1 conv=notrunc,fsync
systemctl kill --signal=KILL hypernode
"""
BEGAN = time.time()


class LocalPhone(Phone):
    """A phone on this machine, to which the emulator forwards the card's page."""

    def __init__(self, cleanup):
        self.name, self.taps, self.fields = "card", 0, 0
        words = ["node", REPOSITORY / "tests/page/phone.cjs", "--pictures", DIRECTORY]
        environment = os.environ | {"NODE_PATH": REPOSITORY / "target/page/node_modules"}
        browser = subprocess.Popen(words, env=environment, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.browser = cleanup.enter_context(browser)


def say(text):
    print(f"{time.time() - BEGAN:5.0f} s  {text}", flush=True)


def ask(*words):
    return json.loads(run(PROGRAM, *words, "--json"))


def launch(coin, cleanup):
    """Makes the network, registers and starts its servers, and returns its join line."""
    servers = [Server(name, ip, DIRECTORY / name, coin.ledger(name)) for name, ip in SERVERS.items()]
    rounds = short_rounds(slot_seconds=12, slots=4, start_seconds=30)
    file, registrations = set_up_servers(PROGRAM, servers, *coin.options, *rounds)

    coin.start(file)
    for name, data in registrations.items():
        coin.register(name, data)

    run("ip", "address", "add", f"{HOME_IP}/32", "dev", "lo")
    for name, ip in SERVERS.items():
        run("ip", "route", "add", "local", ip, "dev", "lo", "src", HOME_IP)
        with open(DIRECTORY / f"{name}.log", "w") as log:
            words, settings = [PROGRAM, "run", "--config", DIRECTORY / name], {"HYPERNODE_LISTEN": f"{ip}:6969"}
            cleanup.callback(subprocess.Popen(words, env=settings, stdout=log, stderr=log).terminate)
    return ask("network", "line", file)["line"]


def paid_amount(owner):
    """What the first payout would give this address now, if anything."""
    folder = tempfile.mkdtemp(dir=DIRECTORY)
    words = ["--config", DIRECTORY / "server1", "--amount", "100", "--from", "0", "--payout", folder]
    file = Path(ask("rewards", *words)["file"]).replace(DIRECTORY / "payout.csv")
    return dict(csv.reader(file.read_text().splitlines())).get(owner)


def repair_database(phone, address):
    subprocess.run([*sys.argv[4:], "sudo sh -e"], input=DAMAGE, text=True, check=True)
    say("a page of the database is zeroed")
    phone.sees("#health", "begun to fetch its chain again", STEP_SECONDS)
    say("the page says that the board has repaired it")
    server = ["--config", DIRECTORY / "server1"]
    height = ask("blocks", *server)["blocks"][-1]["height"]

    def has_forged():
        return any(it["height"] > height and it["forger_address"] == address for it in ask("blocks", *server)["blocks"])

    wait("a new block of the card", STEP_SECONDS, has_forged, pause=10)
    phone.look("repaired")
    say("the card has forged again")


def main(cleanup):
    DIRECTORY.mkdir()
    coin = cleanup.enter_context(contextlib.closing(Coin(SimpleNamespace(program=PROGRAM, directory=DIRECTORY))))
    line, owner, phone = launch(coin, cleanup), coin.address("holder"), LocalPhone(cleanup)
    coin.fund("holder", COLLATERAL + 1)
    phone.order("open", URL)
    phone.type("#login [name=password]", "correct horse")
    phone.tap("#login .primary")
    phone.sees("#wish:not([hidden])", seconds=STEP_SECONDS)
    holder.join_by_page(phone, line, STEP_SECONDS)
    say(f"the card has joined by a line of {len(line)} characters")
    holder.enter_owner(phone, owner, STEP_SECONDS)
    operation, data = holder.copy_transaction(phone, "ok", STEP_SECONDS)
    assert data.startswith("0.0.0.0:0:"), data
    coin.send("holder", operation, data)
    say("the holder has sent the transaction that the page shows")
    holder.see_first_block(phone, STEP_SECONDS)
    say(f"the page shows the first block, after {phone.taps} taps")
    amount = wait("a line in the payout file", STEP_SECONDS, lambda: paid_amount(owner), pause=10)
    assert float(amount) > 0
    say(f"the payout file gives the holder {amount} of 100 coins")
    repair_database(phone, data.split(":")[2].split(",")[0])


with contextlib.ExitStack() as stack:
    main(stack)
