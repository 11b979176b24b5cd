"""Friends' boards in their homes, set up with the commands of `docs/friends/start.md`.

Each board is a network namespace behind a home router of `internet.py`, which lets no connection in. It runs what the
package runs: the node, and `hypernode watch`, which sends its alerts. A test gets a `Network` from the fixture:

    def test_friend_joins(network):
        anna, ben = network.add_home("anna"), network.add_home("ben")
        anna.forward_port()
        anna.found()
        ben.join(anna.invite("--address", anna.public_address))
        anna.admit(ben)
        wait("ben to be up", network.rounds(10), lambda: anna.members()["ben"]["state"] == "up")

Whatever asks a node fails an assertion if it gets no answer, which `wait` takes for "not yet".

Joining takes minutes. A test that needs only a running network calls `start_cluster` or `start_devnet`.
"""

import contextlib
import ctypes
import http.client
import json
import os
import signal
import subprocess
import time
from pathlib import Path

from . import internet
from .cluster import Cluster
from .commands import REPOSITORY, attempt, run
from .namespaces import CLONE_NEWNET, LIBC, PORT
from .ntfy import Ntfy
from .records import Api
from .waiting import wait

CLONE_NEWNS = 0x00020000
HTTP_PORT = 8080
# Short slots save the most time, but on a busy machine a node may miss a slot that is shorter than this.
SHORT_SLOT_SECONDS, SHORT_SLOTS = 3, 3
DEFAULT_ROUND_SECONDS = 60
# Every feature that needs a setting. The time to keep blocks is short, so that pruning begins during a test.
SETTINGS = {"http": f"home:{HTTP_PORT}", "etcd": "127.0.0.1:2379", "keep": "1min"}

DROP_UNSOLICITED = "add rule inet filter input iifname eth0 ct state new drop"
RANDOM_PORTS = """
flush chain inet filter postrouting
add rule inet filter postrouting meta nfproto ipv4 oifname eth0 masquerade random
"""
DEAD_LINE = """
table inet dead_line {
    chain incoming { type filter hook prerouting priority -300; iifname eth0 drop; }
    chain outgoing { type filter hook postrouting priority 0; oifname eth0 drop; }
}
"""


def check_call(result, name):
    if result != 0:
        raise OSError(ctypes.get_errno(), name)


@contextlib.contextmanager
def entered(machine):
    """This thread is on the machine meanwhile. Sockets that it opens stay there."""
    with open("/proc/thread-self/ns/net") as before, open(f"/run/netns/{machine.name}") as inside:
        check_call(LIBC.setns(inside.fileno(), CLONE_NEWNET), "setns")
        try:
            yield
        finally:
            check_call(LIBC.setns(before.fileno(), CLONE_NEWNET), "setns")


class Network:
    """An internet with homes. Making one moves the calling thread into new namespaces, for good."""

    def __init__(self, program, directory, has_defaults):
        self.program, self.directory, self.has_defaults = program, directory, has_defaults
        self.round_seconds = DEFAULT_ROUND_SECONDS if has_defaults else SHORT_SLOT_SECONDS * (SHORT_SLOTS + 1)
        # A test on the fast clock replaces both.
        self.now, self.began = time.time, time.time()
        self.boards, self.processes, self.mounts = {}, [], []
        check_call(LIBC.unshare(CLONE_NEWNET | CLONE_NEWNS), "unshare")
        internet.sh("mount --make-rprivate /")
        self.name_server = internet.begin()
        self.ntfy = Ntfy(self.name_server, directory, self.log, lambda: self.now())
        # Nothing else is passed on, so that no proxy or setting of the caller reaches a board.
        self.environment = {"PATH": os.environ["PATH"], "TZ": "UTC", "CURL_CA_BUNDLE": str(self.ntfy.certificate)}
        self.environment["HN_PROGRAM"] = str(program)

    def add_home(self, name, *, random_ports=False, program=None):
        """A router and a board that is not set up yet. With `random_ports`, no hole can be punched into the router."""
        number = len(self.boards) + 1
        router = internet.Router(number)
        router.sh("nft -f -", DROP_UNSOLICITED + (RANDOM_PORTS if random_ports else "\n"))
        self.boards[name] = Board(self, name, router, f"192.168.1.{10 + number}", program or self.program)
        return self.boards[name]

    def start_cluster(self, count, profile):
        """So many members in the test's own namespace, with rules 2 and rounds of three seconds: see `cluster.py`."""
        cluster = Cluster(self, count)
        cluster.found(profile)
        cluster.start()
        return cluster

    def start_devnet(self, count, *options, slot="1s"):
        """The nodes of `hypernode devnet` in the test's own namespace."""
        cluster = Cluster(self, count)
        cluster.start_as_devnet(*options, slot=slot)
        return cluster

    def mount(self, source, path, *options):
        """Mounts a disk until the test ends, at the latest."""
        path.mkdir(parents=True, exist_ok=True)
        run("mount", *options, source, path)
        self.mounts.append(path)

    def mount_tmpfs(self, path, mib):
        self.mount("small", path, "-t", "tmpfs", "-o", f"size={mib}m,mode=700")

    def mount_ext4(self, path, mib, *mkfs_options, options="noatime"):
        """Mounts a new disk whose writes `written_bytes` can count, and returns its image."""
        image = self.directory / f"{path.name}.img"
        run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", *mkfs_options, image, f"{mib}M")
        self.mount(image, path, "-o", f"loop,{options}")
        return image

    def rounds(self, count):
        """A time limit in seconds for something that takes so many rounds, with room for a busy machine."""
        return count * self.round_seconds + 30

    def spawn(self, machine, log_name, *command, **options):
        """Starts a program on a machine, with these options of `Popen`. It ends with the test at the latest."""
        prefix = machine.prefix if machine else []
        with open(self.directory / f"{log_name}.log", "a") as log:
            defaults = {"env": self.environment, "stdin": subprocess.DEVNULL, "stdout": log, "stderr": log}
            process = subprocess.Popen([*prefix, *command], text=True, process_group=0, **defaults | options)
        self.processes.append(process)
        return process

    def spawn_here(self, log_name, *command, **options):
        """Starts a program in the test's own namespace."""
        return self.spawn(None, log_name, *command, **options)

    def format_time(self):
        return f"{time.strftime('%H:%M:%S', time.gmtime(self.now()))} {self.now() - self.began:5.0f} s"

    def log(self, text):
        """Prints a line of the test's story, and keeps it beside the logs."""
        line = f"{self.format_time()}  {text}"
        # In one piece, since several threads write.
        print(f"{line}\n", end="", flush=True)
        with open(self.directory / "story.log", "a") as file:
            print(line, file=file)

    def close(self):
        # All get the signal first, since the busy rest of a crowd would make each wait last a second.
        for process in self.processes:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)
        for process in self.processes:
            kill(process)
        self.ntfy.close()
        for path in self.mounts:
            attempt("umount", "--lazy", path)


def written_bytes(path):
    """What the disk that holds this path has written, with its journal."""
    device = path.stat().st_dev
    return 512 * int(Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()[6])


def print_ends_of_logs(directory, most=None):
    for log in sorted(it for it in directory.rglob("*.log") if "chromium" not in it.parts)[:most]:
        print(f"-- {log}", *log.read_text(errors="replace").splitlines()[-8:], sep="\n")


def open_first_claim(directory):
    """Lets the first visitor set the password of an empty board, as a card's first boot does."""
    data = directory / "data"
    if not (directory / "hypernode.toml").exists() and not data.exists():
        data.mkdir(mode=0o700, parents=True)
        (data / "login.json").write_text('{"claim_ms_left": 3600000}')


def kill(process):
    """Ends a process of `spawn` and its children at once."""
    if process.returncode is None:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


class Board:
    """A member's machine. `settings` go into its configuration when it founds or joins."""

    def __init__(self, network, name, router, ip, program):
        self.network, self.name, self.router, self.ip, self.program = network, name, router, ip, program
        self.directory, self.settings = network.directory / name, dict(SETTINGS)
        self.contact = Ntfy.contact(name)
        self.node = self.watch = None
        self._plug_in()

    def __repr__(self):
        return self.name

    @property
    def public_address(self):
        return f"{self.router.ip}:{PORT}"

    # Setting up

    def forward_port(self):
        self.router.forward(PORT, self.ip)

    def insert_card(self):
        """Puts the board's files on a disk of their own, so that `costs` can count what is written there."""
        self.network.mount_ext4(self.directory, 4096)

    def found(self, *options):
        short = ["--slot", f"{SHORT_SLOT_SECONDS}s", "--slots", str(SHORT_SLOTS), "--start", "10s"]
        # The machine of a test may have no time server.
        words = ["network", "new", "--for", "friends", "--name", "village", "--as", self.name, "--clock", "local"]
        words += [*([] if self.network.has_defaults else short), *options]
        self._set_up(*words)

    def start_empty(self):
        """Starts as a new card does, and waits for its owner on its page. Call `start_watch` once it is set up."""
        short = [] if self.network.has_defaults else ["--slot", f"{SHORT_SLOT_SECONDS}s", "--slots", str(SHORT_SLOTS)]
        words = ["setup", "--dir", self.directory, "--http", f"home:{HTTP_PORT}", "--clock", "local", *short]
        open_first_claim(self.directory)
        self.node = self.network.spawn(self.machine, self.name, self.program, *words)
        wait(f"the page of {self}", 60, lambda: self.fetch("/")[0] == 200)

    def invite(self, *options):
        return self.ask("invite", *options)["invitation"]

    def join(self, invitation, *options):
        self._set_up("join", invitation, "--name", self.name, *options)

    def admit(self, *boards):
        """Votes for boards as soon as their requests have arrived here."""
        names = {board.name for board in boards}
        wait(f"requests at {self}", 60, lambda: names <= {it["name"] for it in self.ask("members")["requests"]})
        self.ask("members", "admit", *sorted(names))

    def write_settings(self):
        # Settings in conf.d count from the first start on, so that the node needs no restart for them.
        (self.directory / "conf.d").mkdir(parents=True, exist_ok=True)
        lines = [f"{key} = {json.dumps(value)}\n" for key, value in self.settings.items()]
        (self.directory / "conf.d/test.toml").write_text("".join(lines))

    def _set_up(self, *words):
        self.write_settings()
        self._start_node(*words, "--contact", self.contact, "--dir", self.directory)
        self.start_watch()

    # What happens to a board

    def stop(self):
        """Shuts the board's programs down cleanly."""
        for process in (self.watch, self.node):
            process.terminate()
            process.wait(60)

    def start(self, *, with_watch=True):
        self._start_node("run", "--config", self.directory)
        if with_watch:
            self.start_watch()

    def cut_power(self):
        """The cable goes first, so that no peer hears a connection close."""
        self.router.sh(f"ip link del {self.name}")
        kill(self.watch)
        kill(self.node)
        internet.sh(f"ip netns del {self.name}")

    def restore_power(self):
        """The board boots with a kernel that knows none of its old connections."""
        self._plug_in()
        self.start()

    def cut_line(self):
        """The board and its router run on, and every packet to or from the internet is lost."""
        self.router.sh("nft -f -", DEAD_LINE)

    def restore_line(self):
        self.router.sh("nft delete table inet dead_line")

    def cut_off_from(self, *others):
        """Every packet to or from these homes is lost, until `reconnect`. All else works."""
        homes = ", ".join(it.router.ip for it in others)
        rules = f"type filter hook forward priority -10; ip saddr {{ {homes} }} drop; ip daddr {{ {homes} }} drop;"
        self.router.sh("nft -f -", f"table inet cut {{ chain forward {{ {rules} }}; }}\n")

    def reconnect(self):
        self.router.sh("nft delete table inet cut")

    def _plug_in(self):
        self.machine = internet.Machine(self.name, self.router)
        self.machine.set_addresses(self.ip)
        self.machine.boot()

    def _start_node(self, *words):
        self.node = self.network.spawn(self.machine, self.name, self.program, *words)
        wait(f"the node of {self} to answer", 60, lambda: self.ask("status"))

    def start_watch(self):
        through_tell = ["--on-change", REPOSITORY / "systemd/tell", "--check-program"]
        options = ["--send"] if self.program == self.network.program else through_tell
        options += ["--remember", self.directory / "watch.json", "--config", self.directory]
        self.watch = self.network.spawn(self.machine, f"{self.name}-watch", self.program, "watch", *options)

    # Asking

    def run(self, *words, seconds=120):
        """Gives a command of `hypernode` on the board, and returns the finished process."""
        return self.execute(self.program, *words, seconds=seconds)

    def execute(self, *words, seconds=120):
        try:
            return subprocess.run(
                [*self.machine.prefix, *words],
                cwd=self.directory,
                env=self.network.environment,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=seconds,
            )
        except subprocess.TimeoutExpired:
            raise AssertionError(f"{self}: {words} took more than {seconds} s") from None

    def say(self, *words):
        """All that a command prints for people, as one line."""
        done = self.run(*words)
        return " ".join((done.stdout + done.stderr).split())

    def ask(self, *words):
        """The JSON answer of a command."""
        done = self.run(*words, "--json")
        answer = json.loads(done.stdout) if done.stdout else None
        if answer is None or "error" in answer:
            raise AssertionError(f"{self}: {words}: {done.stdout}{done.stderr}")
        return answer

    def write_payout(self, *words):
        """Runs `rewards` for a payout up to the newest seal, once the ledger has a block after that round."""
        last = self.get("/v1/status")["seal"]["round"]
        return wait("a payout", self.network.rounds(12), lambda: self.ask("rewards", *words, "--to", str(last)))

    def get(self, path):
        """The JSON with which the node's socket answers. This starts no process, so it suits many questions."""
        with contextlib.closing(Api(self.network, self.name)) as api:
            api.timeout = 60
            try:
                api.request("GET", path)
                answer = api.getresponse()
                text = answer.read()
            except (OSError, http.client.HTTPException) as error:
                raise AssertionError(f"{self}: GET {path}: {error}") from None
        assert answer.status == 200, f"{self}: GET {path}: {text}"
        return json.loads(text)

    def members(self):
        return {member["name"]: member for member in self.ask("members")["members"]}

    def costs(self):
        """The bytes that have passed the cable in both directions, and that the card has written, with its journal."""
        [cable] = [it for it in Path(f"/proc/{self.node.pid}/net/dev").read_text().splitlines() if "eth0:" in it]
        counters = cable.split(":")[1].split()
        return int(counters[0]) + int(counters[8]), self.card_bytes()

    def card_bytes(self):
        return written_bytes(self.directory)

    def fetch(self, path):
        """The status code and the text with which the board's HTTP port answers."""
        try:
            with entered(self.machine), contextlib.closing(http.client.HTTPConnection(self.ip, HTTP_PORT, 20)) as port:
                port.request("GET", path)
                answer = port.getresponse()
                return answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise AssertionError(f"{self}: GET {path}: {error}") from None
