"""Follows the README and the pages that set something up, and types their shell examples as they stand there.

A page's story says who types which example, and does what the text between them asks for. It replaces only what a
reader has to replace, such as `KEY`. An example that is neither in its page's story nor in `EXEMPT` fails the test.
"""

import json
import os
import re
import time

import pytest
from lib.commands import REPOSITORY, attempt, run
from lib.computer import Computer
from lib.manual import Example, Page, hypernode_arguments
from lib.namespaces import PORT
from lib.waiting import wait

NEEDS_DOCKER = "needs Docker; tests/package/container runs the image's files"
NEEDS_APT = "needs Debian's servers and an arm64 board; tests/boards/boot installs the package"
# For each page, the examples that cannot run here, and why.
EXEMPT = {
    "README.md": {
        "cargo test": "is a step of .ci/run",
    },
    "docs/operate/container.md": {
        "docker load": NEEDS_DOCKER,
        "compose up": NEEDS_DOCKER,
        "hypernode status": NEEDS_DOCKER,
        "hypernode page": NEEDS_DOCKER,
        "hypernode invite": NEEDS_DOCKER,
        "page --url": NEEDS_DOCKER,
        "compose logs --follow": NEEDS_DOCKER,
        "compose logs": NEEDS_DOCKER,
        "compose stop": NEEDS_DOCKER,
        "hypernode db check": NEEDS_DOCKER,
        "compose start": NEEDS_DOCKER,
    },
    "docs/operate/install.md": {
        "cargo install": "builds for ten minutes; tests/package/install installs with cargo",
        "apt full-upgrade": NEEDS_APT,
        "apt install": NEEDS_APT,
        "update enable": "needs a package with publishers; .ci/full card-update runs it",
        "timedatectl  ": "needs systemd and a time server",
        "timedatectl set-ntp": "needs systemd and a time server",
    },
}
# tests/package/booted-launch and booted-payouts type the maintainers' pages, which need systemd and a coin.
MANUAL = sorted(
    f"docs/{part}/{it.name}"
    for part in ("holder", "maintainer", "operate")
    for it in REPOSITORY.glob(f"docs/{part}/*.md")
)
INVITATION, PUBLIC_KEY = r"hn1\S+", r"\b[0-9a-f]{64}\b"
NETWORK_FILE, LEDGER = "/etc/hypernode/network.toml", "/srv/coin/ledger.db"
OWNER, OLD_NODE = "b" * 56, "BrSKrY3mUyf9Cd9KYZqJmTgBnuT4Pt8xfn"
BISMUTH_PYTHON = REPOSITORY / "target/bismuthclient/bin/python"
DECODE_LINK = (
    "import json, sys; from bismuthclient.bismuthutil import BismuthUtil as B;"
    "print(json.dumps(B.read_url(sys.argv[1])))"
)


class Computers:
    """Hands out computers with the addresses that the manual uses: 203.0.113.1 and so on."""

    def __init__(self, network):
        self.network, self.all = network, []

    def bare(self, name):
        self.all.append(Computer(self.network, name, f"203.0.113.{len(self.all) + 1}"))
        return self.all[-1]

    def with_program(self, name):
        computer = self.bare(name)
        computer.copy_program(computer.root / "usr/local/bin")
        return computer

    def with_package(self, name):
        computer = self.bare(name)
        computer.install_package()
        computer.type(Page("docs/operate/install.md").take("usermod"))
        return computer


@pytest.fixture
def computers(network):
    computers = Computers(network)
    yield computers
    for computer in computers.all:
        computer.stop_service()


def readme(page, computers):
    pc = computers.bare("pc")
    pc.copy_program(pc.home / "target/debug")
    # The program is built already.
    nodes = pc.start(page.take("cargo run"), ("cargo run --", "target/debug/hypernode"))
    nodes.wait_for("ready")
    pc.type(page.take("PATH="))
    nodes.wait_for("forges its first block", 120)
    assert int(re.search(r"(?s)not registered.*\n(\d+) s  it is drawn", nodes.output())[1]) < 120
    assert "No outage" in pc.sh("hypernode outages")

    def see(words, *replacements):
        """A sample shows one moment of a round, so the reader may have to ask again."""
        example = page.take(words)
        wait(f"the sample of `{words}`", 60, lambda: pc.type_on_screen(example, *replacements), pause=0.5)

    def round_in_which_victim_will_forge():
        present = json.loads(pc.sh("hypernode round --json --config devnet/node-6"))
        return any(it["own"] and it["starts_at"] / 1000 > time.time() + 2 for it in present["slots"]) and present

    for words in "hypernode payouts", "hypernode status", "hypernode round", "hypernode peers":
        see(words)
    number = wait("a turn of node-6", 180, round_in_which_victim_will_forge)["round"]
    pc.type(page.take("kill"), ("4242", re.search(r"(\d+) +# node-6", nodes.output())[1]))
    see("hypernode round", (r"\d+", str(number)))
    see("hypernode rewards")
    pc.start(page.take("hypernode run"))
    pc.wait_for("standing  Active", "hypernode status --config devnet/node-6")
    nodes.press_ctrl_c()


def devnet(page, computers):
    pc = computers.with_program("pc")
    nodes = pc.start(Example("hypernode devnet --coin"))
    nodes.wait_for("ready")
    own = pc.start(page.take("hypernode join"))
    pc.wait_for("Not registered", "hypernode status --config mine || true")
    pc.type(page.take("OWNER="))
    pc.type(page.take("pow-ledger pay"))
    wait("the coins", 60, lambda: "accepted" in pc.sh("hypernode registry register --config mine --owner $OWNER"))
    data = re.search(r"data +(\S+)", pc.type(page.take("registry register")))[1]
    pc.type(page.take("pow-ledger register"), ("DATA", data))
    pc.wait_for("Active", page.take("status --config mine").command)
    own.press_ctrl_c()
    nodes.press_ctrl_c()

    nodes = pc.start(Example("hypernode devnet"))
    nodes.wait_for("ready")
    pc.type(page.take("hypernode status"))
    pc.type(page.take("hypernode write"))
    pc.wait_for("hello", page.take("hypernode read").command)
    pid = pc.type(page.take("pgrep")).split()[0]
    pc.type(page.take("kill"), ("PID", pid))
    wait("node-2 to stop", 60, lambda: not os.path.exists(f"/proc/{pid}/exe"))
    pc.start(page.take("hypernode run"))
    pc.wait_for("healthy", "hypernode status --config devnet/node-2")
    nodes.press_ctrl_c()


def friends(page, computers):
    anna, ben = computers.with_package("anna"), computers.with_package("ben")
    anna.type(page.take("sudo hypernode network new"))
    invitation = re.search(INVITATION, anna.type(page.take("hypernode invite")))[0]
    ben.type(page.take("hypernode join"), (INVITATION, invitation))
    anna.wait_for(" ben", "hypernode members")
    anna.type(page.take("members admit"))
    assert re.search(INVITATION, anna.type(page.take("invite --address")))

    def is_ben_a_member():
        return "ben" in [it["name"] for it in json.loads(ben.sh("hypernode members --json"))["members"]]

    wait("ben to be in", 240, is_ben_a_member, pause=5)


def boards(page, computers):
    board = computers.with_package("board")
    # No node is set up yet. The check calls that critical, and writes the report all the same.
    board.type(page.take("check --report"), ("ssh anna@anna.local ", ""), exit_code=2)
    assert "hypernode" in board.sh("cat report.txt")


def holder(page, computers):
    server, board = computers.with_package("server"), computers.with_package("board")
    line = launch_lone_founder(server)

    assert "coin" in board.type(page.take("join --check"), ("LINE", line))
    board.type(page.take("sudo hypernode join"), ("LINE", line))
    register(page, server, board)


def install(page, computers):
    founder, pc, board = computers.with_package("founder"), computers.bare("pc"), computers.bare("board")
    founder.sh("sudo hypernode network new --name village --as anna --slot 2s --slots 2 --start 2s")
    for computer in pc, board:
        (computer.home / "network.toml").write_text(founder.sh(f"cat {NETWORK_FILE}"))

    # The download, as boards/dist lays it out.
    pc.copy_program(pc.root / "opt/hypernode-1.2.3-amd64")
    pc.sh("tar -c -C /opt hypernode-1.2.3-amd64 | gzip -1 >hypernode-1.2.3-amd64.tar.gz")
    for words in "tar -xf", "/usr/local/bin", "hypernode version", "hypernode version":
        pc.type(page.take(words))

    board.install_package()
    for words in "usermod", "install -m", "network check":
        board.type(page.take(words))
    admit = find_admit_command(board.type(page.take("hypernode init")), "board")
    board.type(page.take("systemctl start"))
    founder.sh(admit)
    status = board.start(page.take("status --watch"))
    status.wait_for("healthy")
    status.press_ctrl_c()
    # Once the board is a member, this also warns that the homes have no mailbox.
    assert "network village" in board.sh(f"{page.take('hypernode check').command} || true")

    admit = find_admit_command(pc.type(page.take("hypernode init")), "pc")
    pc.start(page.take("hypernode run"))
    for member in founder, board:
        member.sh(admit)
    pc.wait_for("healthy", page.take("hypernode status").command)


def find_admit_command(said_by_init, name):
    return re.search("hypernode members admit .*", said_by_init)[0].replace("NAME", name)


def launch_by_hand(page, computers):
    servers = one, *others = [computers.with_package(name) for name in ("one", "two", "three")]
    keeper = computers.with_program("keeper")
    server_key, restart_key = page.take("key new"), page.take("key new restart.pem")
    printed = [server.type(server_key) for server in others]
    for _ in range(3):
        printed.append(keeper.type(restart_key))
        keeper.sh("rm restart.pem")
    now = int(time.time())
    write_ledgers(servers, f"new --at {now - 7260}")
    keys = [("KEY", re.search(PUBLIC_KEY, it)[0]) for it in printed]
    # The page asks for the coin's present height.
    made = one.type(page.take("network new"), *keys, ("2900000", "1"))
    for letter, data in zip("abc", re.findall(r"hypernode:register, data (\S+)", made), strict=True):
        write_ledgers(servers, f"pay --to {letter * 56} --amount 1001")
        write_ledgers(servers, f"register --owner {letter * 56} --data {data}")
    write_ledgers(servers, f"mine --blocks 120 --at {now - 7200} --spacing 1m")
    assert "warning" not in one.type(page.take("network check")).lower()

    # The file may be edited until a node has run on it. The first payout would otherwise take 25 hours.
    for key, value in {"origin": int(time.time()) + 10, "slot_seconds": 2, "slots": 3}.items():
        one.sh(f"sudo sed -i 's/^{key} = .*/{key} = {value}/' {NETWORK_FILE}")
    init, start = page.take("hypernode init"), page.take("systemctl start")
    for server in others:
        (server.root / "etc/hypernode/coin.toml").write_text(one.sh(f"cat {NETWORK_FILE}"))
        server.type(init)
    for server in servers:
        server.type(start)

    def sealed_round():
        write_ledgers(servers, "mine")
        rewards = one.sh("hypernode rewards --from 0 --json")
        assert "a" * 56 in rewards, "the registrations do not count yet"
        return json.loads(rewards)["to"]

    wait("rewards", 180, sealed_round, pause=3)
    pay = Page("docs/maintainer/payouts.md").take("--from 0")
    one.type(pay)
    paid = sealed_round()
    wait("further seals", 180, lambda: sealed_round() > paid + 2, pause=3)
    one.type(pay, (" --from 0", ""))
    assert len(list(one.home.glob("payouts/payout-*.csv"))) == 2


def launch_lone_founder(server, *old_registrations):
    """Starts a coin's network on whose ledger OWNER has the collateral, and returns its join line."""
    founder, now = "a" * 56, int(time.time())
    for words in (
        f"new --at {now - 700}",
        *(f"pay --to {it} --amount 10001" for it in (founder, OWNER)),
        f"mine --at {now - 650}",
        *(f"register --owner {OWNER} --data {it}" for it in old_registrations),
        f"mine --blocks 20 --at {now - 600} --spacing 1s",
    ):
        write_ledgers([server], words)
    options = f"--ledger {LEDGER} --first-height 20 --depth 1 --step 1 --slot 1s --slots 3 --start 3s"
    options += " --no-restart-keys"
    made = server.sh(f"sudo hypernode network new --name coin --as one --public 203.0.113.1 {options}")
    write_ledgers([server], f"register --owner {founder} --data {re.search(r'register, data (.+)', made)[1]}")
    server.start(Example(f"while sleep 1; do sudo hypernode pow-ledger mine {LEDGER}; done"))
    server.sh("test -e /run/service.pid || sudo systemctl start hypernode")
    return re.search(r"hnet1\w+", server.sh("hypernode network line"))[0]


def register(page, server, board):
    """Registers a board that has joined, and waits until it earns."""
    board.wait_for("Not registered", "hypernode status || true")
    command = page.take("registry register")
    # The old dates make the ledger stale until a new block has come.
    wait("a fresh ledger", 60, lambda: "would be accepted" in board.type(command, ("POW-ADDRESS", OWNER)))
    shown = board.type(command, ("POW-ADDRESS", OWNER))
    assert "refused" not in board.sh("hypernode status || true").lower()

    sent = json.loads(run(BISMUTH_PYTHON, "-c", DECODE_LINK, re.search(r"bis://\S+", shown)[0]))
    data = re.search(r"data +(\S+)", shown)[1]
    assert sent == {"recipient": OWNER, "amount": "0", "operation": "hypernode:register", "openfield": data}
    write_ledgers([server], f"register --owner {OWNER} --data {data}")
    board.wait_for("Active", "hypernode status || true")


def from_python(page, computers):
    """The old node keeps its port and its registration, which is from before the network began."""
    server, old = computers.with_package("server"), computers.with_package("old")
    old.start(Example(f"exec python3 -m http.server {PORT}"))
    line = launch_lone_founder(server, f"203.0.113.2:{PORT}:{OLD_NODE},source={OWNER}")

    (old.home / "config.txt").write_text("POW_LEDGER_DB=../../Bismuth/static/ledger.db\n")
    (old.home / "poswallet.json").write_text(json.dumps({"address": OLD_NODE, "privkey": "c2VjcmV0", "pubkey": "AA=="}))
    for words in "join FILE", "run --config FILE", "init --dir new --network FILE", "key show FILE":
        for file in "config.txt", "poswallet.json":
            said = old.type(Example(f"! hypernode {words}"), ("FILE", file))
            assert page.path in said and "c2VjcmV0" not in said, said
    assert "--listen" in old.sh(f"! sudo hypernode join {line}")

    old.type(page.take("hypernode join"), ("LINE", line))
    register(page, server, old)
    type_tables(page, server, old)


def type_tables(page, server, board):
    """Types each command in the right-hand columns. Those that need a ledger run on the server."""
    status = json.loads(board.sh("hypernode status --json"))
    blocks = json.loads(board.sh("hypernode blocks --json"))["blocks"]
    values = {"HOST": "203.0.113.1", "ROUND": "2", "HEIGHT": "1", "ADDRESS": status["address"], "TEXT": "hello"}
    values["ID"] = next(message["id"] for block in blocks for message in block["messages"])
    cells = re.findall(r"^\|[^|]+\|(.+)\|$", page.text, re.MULTILINE)
    quoted = [it.removeprefix("hypernode ") for cell in cells for it in re.findall(r"`([^`]+)`", cell)]
    commands = [it for it in quoted if it not in ("hypernode", "hypernode.toml", "ledger", "key.pem")]
    assert len(commands) > 15
    for command in commands:
        words = re.sub("|".join(values), lambda it: values[it[0]], command)
        computer = server if command.startswith("registry") else board
        expected = {"run": "in use", "update apply": "no publisher", "check": "registration"}.get(command)
        if expected:
            assert expected in computer.sh(f"sudo hypernode {words} || true")
        elif command.startswith("registry feed"):
            feed = computer.start(Example(f"hypernode {words}"))
            feed.wait_for("block")
            feed.press_ctrl_c()
        else:
            computer.sh(f"hypernode {words}")


def write_ledgers(servers, words):
    """Stands in for the coin's node on each server."""
    for server in servers:
        server.as_root(f"mkdir -p {os.path.dirname(LEDGER)}; hypernode pow-ledger {words} {LEDGER}")


STORIES = {
    "README.md": readme,
    "docs/holder/boards.md": boards,
    "docs/holder/start.md": holder,
    "docs/devnet.md": devnet,
    "docs/friends/start.md": friends,
    "docs/holder/from-python.md": from_python,
    "docs/operate/install.md": install,
    "docs/operate/launch-by-hand.md": launch_by_hand,
}
PAGES = sorted({*STORIES, *EXEMPT})


@pytest.mark.parametrize("path", PAGES)
def test_each_example_runs_or_is_exempt(path, computers):
    page = Page(path)
    for words in EXEMPT.get(path, {}):
        page.take(words)
    if story := STORIES.get(path):
        story(page, computers)
    assert not page.remaining, f"add these to the story of {path}, or to EXEMPT: {page.remaining}"


def test_program_knows_all_commands_and_flags():
    """This covers the exempt examples too, and the commands that a sentence quotes."""

    def refusal(*arguments):
        # The program parses all that stands before --help, and then does nothing.
        done = attempt(os.environ["HYPERNODE"], *arguments, "--help")
        return done.stderr if done.returncode else None

    assert refusal("status", "--wach") and refusal("db", "chek") and refusal("staus")
    refused = []
    for page in map(Page, {*PAGES, *MANUAL}):
        commands = [it.command for it in page.examples] + page.quoted_in_prose()
        calls = [call for it in commands for call in hypernode_arguments(re.sub(r"(\w+-)?KEY", "11" * 32, it))]
        refused += [f"{page.path}: {why}" for call in calls if (why := refusal(*call))]
    assert not refused, "".join(refused)
