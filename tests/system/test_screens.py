"""What a holder sees on a coin's devnet while a member is away: commands in a small terminal, the page and the list."""

import json
import os
import re
import signal
import subprocess
import urllib.request

from lib.commands import REPOSITORY, attempt, run
from lib.list_visitors import Visitors, get
from lib.terminal import COLUMNS, ROWS, on_screen
from lib.waiting import wait
from test_openapi import check_value

LEDGER = "--ledger devnet/ledger.db"
READING = f"""
status; status --all; status --history; check; duties; peers; peers --all; monitor list; members; members node-6
members me; members follow; members --search node-3; outages; outages node-6; rewards; rewards --from 0 --amount 5
registry list {LEDGER}; registry explain {LEDGER}; registry register; read; round; round 1; seal; seal 1; block latest
blocks; headers; heights; mempool; address node-1; clock; ping 127.0.0.1:1; config show; config check; key show
token list; sign-state show; halt show; db stat; network show; network check; network line; update status; version
maintainer --config devnet/node-2
payouts; notice; reconnect --config devnet/node-1; kv list; members nobody; help --all; watch --help; rewards --help
"""
# The other commands write, run until Ctrl-C, read the user's own files, or print a file for another program.
NOT_READING = """devnet invite join setup init run page replay write stamp verify gateway follow archive first-boot
repair sim pow-ledger man completions"""
# After a label at most, it is one word, or a command. The content of a record is never changed either.
VALUE_TO_COPY = re.compile(r"(\w+( \w+)? +| *)(\S+|`?hypernode .*)|.{1,50}  payout  \{\S+\}")
IP_ADDRESS = re.compile(r"\d+\.\d+\.\d+\.\d+")


class Holder:
    """Sits in the devnet's directory, where commands ask node-1."""

    def __init__(self, network, slot_seconds=1):
        self.network, self.log = network, network.directory / "devnet.log"
        words = [network.program, "devnet", "--coin", "--slot", f"{slot_seconds}s", "--slots", "3"]
        self.devnet = network.spawn_here("devnet", *words, cwd=network.directory)

    def finds(self, pattern):
        return wait(pattern, 120, lambda: re.search(pattern, self.log.read_text()))[1]

    def sees(self, command, columns=COLUMNS):
        words = [self.network.program, *command.split()]
        return on_screen(lambda **streams: subprocess.Popen(words, cwd=self.network.directory, **streams), columns)

    def asks(self, command, node="node-1"):
        config = self.network.directory / "devnet" / node
        return json.loads(attempt(self.network.program, *command.split(), "--json", "--config", config).stdout)


def check_widths(holder):
    commands = [it.strip() for it in re.split(r"[;\n]", READING) if it.strip()]
    commands.append(f"tx {holder.asks('block 4')['messages'][0]['id'][:8]}")
    known = re.findall(r"^.{13}([a-z-]+)  ", run(holder.network.program, "help", "--all"), re.MULTILINE)
    assert set(known) - {it.split()[0] for it in commands} == set(NOT_READING.split())
    faults = []
    for command in commands:
        code, screen = holder.sees(command)
        wide = [it for it in screen.splitlines() if len(it) > COLUMNS and not VALUE_TO_COPY.fullmatch(it)]
        if wide or (code in (2, 64, 70) and command != "check"):
            faults.append(f"{command} ends with {code}:\n{screen}")
    assert not faults, "\n".join(faults)
    for command in "status", "peers":
        assert holder.sees(command)[1].count("\n") < ROWS


def check_names(holder):
    """Each member has one row, and the name in it works in other commands."""
    table = holder.sees("members")[1].partition("name")[2].partition("name")[2].split("\n\n")[0]
    rows = [re.match(r"(node-\d)\D+? +(\w{8}…)", it) for it in table.splitlines()[1:]]
    assert [it and it[1] for it in rows] == [f"node-{number}" for number in range(1, 7)], table
    for row in rows:
        address = holder.asks("key show", row[1])["own"]["address"]
        for who in row.groups():
            assert holder.asks(f"members {who}")["address"] == holder.asks(f"address {who}")["address"] == address
    payees = re.findall(r"^(node-\d) .* (\w{8}…)$", holder.sees("rewards")[1], re.MULTILINE)
    assert len(payees) == 6
    for member, payee in payees:
        assert holder.asks(f"address {payee}")["address"] == holder.asks("key show", member)["own"]["address"]
    for command in "round 2", "blocks", "seal", "rewards", "peers":
        screen = holder.sees(command)[1].partition("\n")[2]
        assert "node-" in screen and not re.search(r"\bt\w{7}…", screen), screen
    piped = attempt(holder.network.program, "round", "2", "--config", holder.network.directory / "devnet/node-1")
    assert "node-" not in piped.stdout


def check_list(holder, host, owner):
    own = holder.asks("status")["address"]
    text = get(host, "/overview/masternodes")[1]
    answer = json.loads(text)
    check_value(answer, {"$ref": "#/components/schemas/PublicList"}, "the list")
    assert (answer["total"], answer["active"], answer["locked"]) == (6, 5, "100000") and answer["payouts"]
    assert answer["weight"] - answer["heard_weight"] == 2 and not IP_ADDRESS.search(text)
    period = f"rewards --from 0 --to {answer['round']} --amount {answer['all_shares']}"
    shares = {it["address"]: float(it["amount"]) for it in holder.asks(period)["rewards"]}
    assert {it["address"]: it["shares"] for it in answer["masternodes"]} == shares
    for search in own, own[:8].lower(), owner, owner.upper(), f"%20{owner[:10]}":
        found = json.loads(get(host, f"/overview/masternodes?search={search}")[1])["masternodes"]
        assert [it["address"] for it in found] == [own], search
    paid = json.loads(get(host, f"/overview/masternodes?reward={owner.upper()}")[1])
    assert [it["address"] for it in paid["masternodes"]] == [own] and None not in paid["payee"]["amounts"]
    for option in "search", "node", "reward":
        assert get(host, f"/overview/masternodes?{option}={'t' * 257}")[0] == 400
    assert get(host, "/v1/payouts")[0] == 401
    assert get(host, "/v1/members")[0] == get(host, "/v1/masternode")[0] == 401

    before = holder.asks("status")
    with Visitors(host, 50) as visitors:
        wait("two turns", 120, lambda: holder.asks("status")["duties"]["forged"] >= before["duties"]["forged"] + 2)
    assert holder.asks("status")["duties"]["missed"] == before["duties"]["missed"]
    assert set(visitors.answers) == {200}, visitors.answers


def check_backup_after_first_password(holder, host):
    """The holder types the command that the page names, and follows its link."""

    def post(path, token):
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
        request = urllib.request.Request(f"http://{host}{path}", b'{"password": "correct horse"}', headers)
        with urllib.request.urlopen(request) as answer:
            return json.load(answer)

    token = re.search(r"#token=(\w+)", holder.sees("page --reset-password")[1])[1]
    assert "END-HYPERNODE-BACKUP" in post("/v1/backup", post("/claim", token)["token"])["file"]


def test_holder_sees_what_was_earned_and_for_whom(network, pytestconfig):
    holder = Holder(network)
    link = holder.finds(r"the page: (\S+)")
    host, token = re.fullmatch(r"http://(.+)/#token=(\w+)", link).groups()
    assert holder.sees("status")[1].partition("\n")[2].startswith(("earning   nothing", "health    starting"))
    holder.finds(r"(forges its first block)")
    os.kill(int(holder.finds(r"kill -9 (\d+)")), signal.SIGKILL)
    request = urllib.request.Request(f"http://{host}/v1/masternode", headers={"Authorization": f"Bearer {token}"})
    with urllib.request.urlopen(request) as answer:
        owner = json.load(answer)["given"]["owner"]
    wait("node-6 to be away", 60, lambda: '"away"' in get(host, "/overview/masternodes")[1])
    glance = holder.sees("status")[1]
    assert re.search(rf"(?s)\npaid .*\nnext pay .*\nearned .*\nreward to {owner}\nboard .*\nround ", glance), glance
    narrow = holder.sees("status", columns=40)[1].partition("--config\n")[2].splitlines()
    assert 0 < len(narrow) < ROWS and all(len(line) <= 40 or line == owner for line in narrow), narrow
    assert owner in holder.sees("rewards")[1]

    check_widths(holder)
    check_names(holder)
    check_list(holder, host, owner)
    pictures = ["--pictures", it] if (it := pytestconfig.getoption("pictures")) else []
    environment = os.environ | {"NODE_PATH": REPOSITORY / "target/page/node_modules", "TMPDIR": network.directory}
    words = ["node", "tests/page/holder.cjs", *pictures, f"http://{host}/", owner, link]
    assert network.spawn_here("browser", *words, cwd=REPOSITORY, env=environment).wait() == 0

    check_backup_after_first_password(holder, host)

    holder.devnet.send_signal(signal.SIGINT)
    holder.devnet.wait()
    assert "hypernode devnet --coin --keep" in " ".join(holder.sees("status")[1].split())
