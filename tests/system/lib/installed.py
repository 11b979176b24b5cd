"""Machines on the fast clock that have the package installed, with its usual paths and services.

Each has a network namespace, and a root directory of its own that begins as a copy of this system. So the updater
really runs dpkg there. The test stands in for systemd: it takes the command lines from the units in `systemd/`, starts
the services at each boot, and runs the timers. Methods that take time are tasks of the clock (`fast_clock.py`).

A package of `boards/deb` takes half an hour to build for each version. Ours only have a script that starts the real
program, and changes the versions that it reports.
"""

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path
from types import SimpleNamespace

from . import internet
from .boards import DROP_UNSOLICITED, kill
from .commands import REPOSITORY, run
from .fast_clock import MINUTE, FastClock
from .ntfy import Ntfy
from .records import Api

PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# How long a board takes from its power to its node, and from there to the answer of a time server.
BOOT_SECONDS, TIME_SERVER_SECONDS = 90, 20
RESTART_SECONDS = 5
# The timers of each service expire only at multiples of so many seconds. Waking up less often makes a day several times
# as cheap, and can only make blocks and messages later.
GRAINS = {"hypernode": 4, "hypernode-watch": 20}
UPDATE_SETTINGS = "etc/hypernode-update.toml"

LAUNCHER = """#!/bin/sh
case $1 in
run) {crash}; echo $$ >/run/hypernode.pid; exec env {node_variables} {program} "$@" ;;
version | status) {program} "$@" | sed 's/"version":"{real_version}"/"version":"{version}"/' ;;
members) {program} "$@" |
    jq --slurpfile known {versions} '.members[] |= (.version = $known[0][.address] // .version)' ;;
*) exec {program} "$@" ;;
esac
"""
POSTINST = """#!/bin/sh
[ -s /run/hypernode.pid ] || exit 0
hypernode duties --wait --no-reboot >/dev/null 2>&1
kill "$(cat /run/hypernode.pid)" || true
"""


def read_command(unit):
    """The words of a unit's command line."""
    text = (REPOSITORY / "systemd" / unit).read_text().replace("\\\n", " ").replace("%S", "/var/lib")
    command = re.search("(?m)^ExecStart=(.*)", text)[1]
    return shlex.split(command.replace("${STATE_DIRECTORY}", "/var/lib/hypernode-watch"))


class World:
    """The clock, the machines, and the publisher of their packages."""

    def __init__(self, network, begin):
        self.network, self.machines = network, {}
        # All machines see this directory under the same path.
        self.shared = network.directory / "shared"
        network.mount_tmpfs(self.shared, 8192)
        self.clock = FastClock(self.shared, begin)
        network.now, network.began = lambda: self.clock.now, begin

        self.versions = self.shared / "versions.json"
        self.versions.write_text("{}")
        self.secret_key, self.releases = self.shared / "publisher", self.shared / "releases"
        run("minisign", "-G", "-W", "-p", f"{self.secret_key}.pub", "-s", self.secret_key)

    def make_package(self, program, version=None, *, wall_clock=None, crashes_with=None):
        """A package of this program. With a `wall_clock`, its node goes by that one in place of the machine's.

        The node crashes at each start while the file `crashes_with` exists.
        """
        real_version = json.loads(run(program, "version", "--json"))["version"]
        version = version or real_version
        copy = self.shared / f"hypernode-{version}"
        run("cp", program, copy)

        variables = " ".join(map("=".join, wall_clock.environment.items())) if wall_clock else ""
        values = {"real_version": real_version, "version": version, "versions": self.versions}
        values["crash"] = f"[ ! -e {crashes_with} ] || exit 70" if crashes_with else ":"
        architecture = run("dpkg", "--print-architecture").strip()
        files = {
            "usr/bin/hypernode": LAUNCHER.format(program=copy, node_variables=variables, **values),
            "usr/lib/systemd/system/hypernode-update.timer": "",
            "DEBIAN/postinst": POSTINST,
            "DEBIAN/control": f"Package: hypernode\nVersion: {version}-1\nArchitecture: {architecture}\n"
            "Maintainer: nobody\nDescription: stand-in\n",
        }
        folder = self.shared / f"package-{version}"
        for name, text in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text)
            (folder / name).chmod(0o755)

        package = self.shared / f"hypernode_{version}-1_{architecture}.deb"
        run("dpkg-deb", "--root-owner-group", "--build", folder, package)
        return package

    def publish(self, package, *variables):
        """Signs a release of this package, and serves it in place of the one before."""
        run("rm", "-rf", self.releases)
        tool = ["env", f"LD_PRELOAD={self.clock.library}", *variables, REPOSITORY / "boards/release"]
        run(*tool, "new", self.releases, package)
        run(*tool, "sign", self.releases, self.secret_key)
        self.network.log(f"{package.name} is released")

    def add_server(self, name, package):
        """A machine with a public address."""
        self.machines[name] = Installed(self, name, None, f"14.0.0.{len(self.machines) + 1}", package)
        return self.machines[name]

    def add_board(self, name, package):
        """A machine behind a home router that lets no connection in."""
        router = internet.Router(len(self.machines) + 1)
        router.sh("nft -f -", DROP_UNSOLICITED)
        self.machines[name] = Installed(self, name, router, "192.168.1.10", package)
        return self.machines[name]


class Installed:
    """One machine. It has power from the start, and its services wait for `start_services`."""

    def __init__(self, world, name, router, ip, package):
        self.world, self.network, self.clock = world, world.network, world.clock
        self.name, self.router, self.ip, self.contact = name, router, ip, Ntfy.contact(name)
        self.root, self.wall_clock = world.shared / name / "root", world.clock.add_machine()
        self.processes, self.tasks, self.address = [], [], None
        # What runs beside the node and the sender of alerts: functions that return tasks.
        self.timers = [self._run_updater]
        # The updater's runs that have tried a version: the time of the end, the exit code, and the last line.
        self.trials = []

        self._make_root()
        self._plug_in()
        self._start_kernel()
        self.install(package)
        public_key = Path(f"{world.secret_key}.pub").read_text().split()[-1]
        (self.root / UPDATE_SETTINGS).write_text(f'source = "{world.releases}"\nkeys = ["{public_key}"]\n')

    def __repr__(self):
        return self.name

    # Commands

    def spawn(self, log_name, *words, **options):
        uptime = self.clock.now - self.booted_at - int(float(Path("/proc/uptime").read_text().split()[0]))
        inside = ["nsenter", f"--net=/run/netns/{self.name}", "unshare", "--time", f"--boottime={uptime + 1}"]
        variables = self.wall_clock.environment | {"PATH": PATH, "PYTHONPYCACHEPREFIX": self.world.shared / "python"}
        inside += ["chroot", self.root, "env", *(f"{name}={value}" for name, value in variables.items())]
        process = self.network.spawn_here(log_name, *map(str, [*inside, *words]), **options)
        self.processes = [*(it for it in self.processes if it.returncode is None), process]
        return process

    def execute(self, *words):
        """Runs a command to its end. Returns its exit code and all that it has printed."""
        with tempfile.TemporaryFile("w+", dir=self.world.shared) as output:
            process = self.spawn(self.name, *words, stdout=output, stderr=subprocess.STDOUT)
            yield process
            output.seek(0)
            return process.returncode, output.read()

    def say(self, *words):
        """What a command of `hypernode` prints. It must succeed. This runs the clock, so no task may call it."""
        code, text = self.clock.finish(self.execute("hypernode", *words))
        assert code == 0, f"{self}: {words}: {text}"
        return text

    def ask(self, *words):
        return json.loads(next(it for it in self.say(*words, "--json").splitlines() if it.startswith("{")))

    def get(self, path):
        """The node's answer, or None if it does not run."""
        return Api(SimpleNamespace(directory=self.root / "run"), "hypernode").ask(path)

    def install(self, package):
        code, text = self.clock.finish(self.execute("dpkg", "--install", package))
        assert code == 0, text

    def installed_version(self):
        return re.search('"version":"([^"]+)"/. ;;', (self.root / "usr/bin/hypernode").read_text())[1]

    # What happens to a machine

    def start_services(self):
        services = map(self._supervise, GRAINS)
        self.tasks += map(self.clock.start, [*services, *(timer() for timer in self.timers)])

    def add_timer(self, timer):
        self.timers.append(timer)
        self.tasks.append(self.clock.start(timer()))

    def reboot(self):
        self.network.log(f"{self} reboots")
        self._cancel_tasks()
        for process in reversed(self.processes):
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGTERM)
                yield process
        yield from self._boot(self.clock.now)

    def crash_node(self):
        os.kill(int((self.root / "run/hypernode.pid").read_text()), signal.SIGKILL)

    def cut_power(self, seconds):
        """The cable goes first, so that no peer hears a connection close."""
        self.network.log(f"{self} has no power for {seconds // MINUTE} min")
        stopped_at = self.clock.now
        self._cancel_tasks()
        (self.router.sh if self.router else internet.sh)(f"ip link del {self.name}")
        for process in self.processes:
            kill(process)
        internet.sh(f"ip netns del {self.name}")

        yield stopped_at + seconds
        self._plug_in()
        yield from self._boot(stopped_at)

    def _boot(self, stopped_at):
        """Without a clock chip, a machine begins with the time at which it has stopped."""
        self._start_kernel()
        yield self.clock.now + BOOT_SECONDS
        self.wall_clock.set_back_to(stopped_at)
        self.start_services()

        yield self.clock.now + TIME_SERVER_SECONDS
        self.wall_clock.synchronise()

    def _cancel_tasks(self):
        while self.tasks:
            self.clock.cancel(self.tasks.pop())

    def _make_root(self):
        folder = self.root.parent
        for name in "upper", "work":
            (folder / name).mkdir(parents=True)
        layers = f"lowerdir=/,upperdir={folder}/upper,workdir={folder}/work"
        self.network.mount("overlay", self.root, "-t", "overlay", "-o", layers)

        for path in "/dev", self.network.directory, self.world.shared:
            self.network.mount(path, self.root / str(path)[1:], "--bind")
        self.network.mount("proc", self.root / "proc", "-t", "proc")
        self.network.mount("run", self.root / "run", "-t", "tmpfs")
        (folder / "boot_id").touch()
        run("mount", "--bind", folder / "boot_id", self.root / "proc/sys/kernel/random/boot_id")

        # The copy must not have a node or packages of this system, and its name server is the test's.
        internet.sh(f"cd {self.root}; rm -rf etc/hypernode* var/lib/hypernode* etc/resolv.conf var/lib/dpkg/triggers/*")
        internet.sh(f"cd {self.root}; cp /etc/resolv.conf etc; : >var/lib/dpkg/status; mkdir var/lib/hypernode-watch")

    def _plug_in(self):
        internet.Machine(self.name, self.router).set_addresses(self.ip)

    def _start_kernel(self):
        self.booted_at = self.clock.now
        (self.root.parent / "boot_id").write_text(f"{uuid.uuid4()}\n")
        internet.sh(f"cd {self.root}/run; rm -rf ./*; mkdir -m 750 hypernode")

    # The services

    def _supervise(self, service):
        command = ["env", f"FAST_CLOCK_GRAIN_SECONDS={GRAINS[service]}", *read_command(f"{service}.service")]
        while True:
            self._publish_version()
            yield self.spawn(f"{self}-{service}", *command)
            yield self.clock.now + RESTART_SECONDS

    def _publish_version(self):
        """Nodes tell each other their real version, so the script in the package gets the pretended ones from here."""
        known = json.loads(self.world.versions.read_text())
        self.world.versions.write_text(json.dumps(known | {str(self.address): self.installed_version()}))

    def _run_updater(self):
        own_seconds = 3 * self.wall_clock.number % 14 * MINUTE + self.wall_clock.number
        yield self.clock.now + MINUTE + own_seconds
        while True:
            yield from self.execute(*read_command("hypernode-update-fetch.service"))
            yield from self.update(*read_command("hypernode-update.service"))
            yield self.clock.now // (15 * MINUTE) * 15 * MINUTE + 15 * MINUTE + own_seconds

    def update(self, *command):
        """Runs the updater, and notes the result if it has tried a version."""
        code, text = yield from self.execute(*command)
        with open(self.network.directory / f"{self}-update.log", "a") as log:
            print(self.network.format_time(), text, end="", file=log)

        *_, result = text.strip().splitlines()
        if not re.search("is not installed now|there is no newer version", result):
            self.trials.append((self.clock.now, code, " ".join(text.split())))
            self.network.log(f"{self}: {self.trials[-1][2]}")

    def run_payer(self, options, python=sys.executable):
        """The timer of `docs/maintainer/payouts.md`, with these options."""
        words = read_command("hypernode-pay@.service")
        words = [*words[words.index("autopay") : words.index("$OPTIONS")], *options]
        yield self.clock.now + MINUTE
        while True:
            yield self.spawn(f"{self}-pay", *wallet_tool(python), *words)
            yield self.clock.now + 10 * MINUTE


def wallet_tool(python=sys.executable):
    """Starts `hypernode-wallet` in a way that lets Python keep its compiled files, since a story runs it so often."""
    folder = str(REPOSITORY / "wallet")
    return [python, "-c", f"import sys; sys.path.insert(0, {folder!r}); from hypernode_wallet.cli import main; main()"]
