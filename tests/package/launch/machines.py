"""The machines of a launch: servers that boot systemd, and the maintainer's computer, all on one bridge.

The computer is the namespace of this process. Its `ssh` and `scp` are stand-ins that enter a server's namespaces.
"""

import os
import shutil
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from lib.commands import REPOSITORY, run
from lib.waiting import wait

COMPUTER_IP, PHONE_IP = "203.0.113.9", "192.168.9.9"
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# `$HOSTS/IP` is a link to the server's first process in /proc.
STAND_INS = """
ssh() {
    nsenter --all --root --wd --target "$(basename "$(readlink "$HOSTS/${1#root@}")")" env HOME=/root bash -c "${*:2}"
}
scp() {
    local source host
    for source in "${@:1:$#-1}"; do
        host=${source%%:*}
        cp "$HOSTS/${host#root@}/root${source#*:}" "${!#}"
    done
}
"""
# What the manual asks of a server before its first command.
PREPARE = """
dpkg --install /opt/hypernode.deb
echo "127.0.0.1 localhost $(uname -n)" >/etc/hosts
install -D /dev/null /run/systemd/timesync/synchronized
useradd --create-home litecoin
install -d -o litecoin -m 700 /home/litecoin/.litecoin
install -o litecoin /opt/litecoin.conf /home/litecoin/.litecoin
systemd-run --quiet --uid litecoin --unit coin litecoind -keypool=20 -noprinttoconsole
sudo -u litecoin litecoin-cli -rpcwait getblockcount
"""


class Machine:
    def attempt(self, command, given=""):
        words, variables = self.shell(command)
        return subprocess.run(
            words, env=variables, input=given, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300
        )

    def sh(self, command, given="", exit_code=0):
        done = self.attempt(command, given)
        assert done.returncode == exit_code, f"`{command}` ends with {done.returncode} on {self.name}:\n{done.stdout}"
        return done.stdout


class Computer(Machine):
    """It has the wallet, and is the miner and the phone too."""

    name = "the computer"

    def __init__(self, work, coin_conf):
        self.work, self.home, self.processes, self.messages = work, work / "home", [], []
        run("sh", "-ec", "ip link set lo up; ip link add bridge0 type bridge; ip link set bridge0 up")
        for address in f"{COMPUTER_IP}/24", f"{PHONE_IP}/32":
            run("ip", "address", "add", address, "dev", "bridge0")

        run("dpkg-deb", "--extract", work / "hypernode.deb", work / "programs")
        (work / "hosts").mkdir()
        (self.home / ".litecoin").mkdir(parents=True)
        (self.home / ".litecoin/litecoin.conf").write_text(coin_conf)
        self.start("exec litecoind -keypool=20 -noprinttoconsole")
        self.sh("litecoin-cli -rpcwait getblockcount")
        self.contact = self.start_phone()

    def shell(self, command):
        variables = {"PATH": f"{self.work}/programs/usr/bin:{PATH}", "HOME": self.home, "HOSTS": self.work / "hosts"}
        return ["bash", "-eo", "pipefail", "-c", f"{STAND_INS}\ncd\n{command}"], variables

    def start(self, command):
        words, variables = self.shell(command)
        self.processes.append(subprocess.Popen(words, env=variables))

    def stop_last(self):
        process = self.processes.pop()
        process.kill()
        process.wait()

    def start_phone(self):
        messages = self.messages

        class Phone(BaseHTTPRequestHandler):
            def do_POST(self):
                messages.append(self.rfile.read(int(self.headers["Content-Length"])).decode())
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_):
                pass

        threading.Thread(target=HTTPServer((PHONE_IP, 8099), Phone).serve_forever, daemon=True).start()
        return f"http://{PHONE_IP}:8099/phone"

    def switch_off(self):
        for process in reversed(self.processes):
            process.kill()
            process.wait()


class Server(Machine):
    """A throwaway copy of this machine. It has its own control group, or its systemd would stop others' services."""

    def __init__(self, work, name, ip, coin_conf):
        self.work, self.name, self.ip = work, name, ip
        self.write_disk(work / name, coin_conf)
        self.cgroup = find_own_cgroup(work) / f"hypernode-test-{os.getpid()}-{name}"
        self.cgroup.mkdir()
        boot = f'echo $$ >"{self.cgroup}/cgroup.procs"; exec "$@"'
        self.process = subprocess.Popen(
            ["sh", "-ec", boot, "sh", REPOSITORY / "tests/package/boot", work / name, "sysinit.target"],
            stdin=subprocess.DEVNULL,
        )

    @staticmethod
    def write_disk(disk, coin_conf):
        root = disk / "upper"
        for folder in disk / "work", disk / "merged", root / "opt", root / "usr/sbin", root / "etc/systemd/system":
            folder.mkdir(parents=True)
        os.link(disk.parent / "hypernode.deb", root / "opt/hypernode.deb")
        (root / "opt/litecoin.conf").write_text(coin_conf)
        # Images for containers say with it that no package may start a service.
        (root / "usr/sbin/policy-rc.d").write_text("#!/bin/sh\nexit 0\n")
        (root / "usr/sbin/policy-rc.d").chmod(0o755)
        # These would change the kernel, which the copy shares with this machine.
        for unit in "sysctl", "binfmt":
            (root / f"etc/systemd/system/systemd-{unit}.service").symlink_to("/dev/null")

    def prepare(self):
        """Returns when the server has the package and the coin's node, and nothing else."""
        children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")
        self.pid = wait(f"{self.name} to start", 60, lambda: children.read_text().strip(), pause=0.1)
        # Until systemd runs, the process may still have this machine's root.
        first = Path("/proc", self.pid)
        wait(f"systemd on {self.name}", 60, lambda: (first / "comm").read_text() == "systemd\n", pause=0.1)
        wait("its socket", 60, (first / "root/run/systemd/private").exists, pause=0.1)
        self.sh("systemctl start sysinit.target")

        run("ip", "link", "add", self.name, "type", "veth", "peer", "name", "eth0", "netns", self.pid)
        run("ip", "link", "set", self.name, "master", "bridge0", "up")
        self.sh(f"ip address add {self.ip}/24 dev eth0; ip link set eth0 up; ip route add {PHONE_IP} dev eth0")
        # The others may remember another machine under this address.
        self.sh(f"ip link set eth0 address 02:00:00:00:00:0{self.ip[-1]}")
        (self.work / "hosts" / self.ip).symlink_to(f"/proc/{self.pid}")
        self.sh(PREPARE)

    def shell(self, command):
        enter = ["nsenter", "--all", "--root", "--wd", "--target", self.pid]
        return [*enter, "bash", "-eo", "pipefail", "-c", f"cd\n{command}"], {"PATH": PATH, "HOME": "/root"}

    def switch_off(self):
        """Cuts the power, and destroys the disk."""
        if not self.cgroup.exists():
            return
        self.process.kill()
        self.process.wait()
        wait(f"{self.name} to end", 60, lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text(), pause=0.1)
        for folder, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(folder)
        subprocess.run(["ip", "link", "delete", self.name], capture_output=True)
        (self.work / "hosts" / self.ip).unlink(missing_ok=True)
        shutil.rmtree(self.work / self.name)


def find_own_cgroup(work):
    mount = work / "cgroup"
    if not mount.exists():
        mount.mkdir()
        run("mount", "-t", "cgroup2", "cgroup2", mount)
    own = next(it for it in Path("/proc/self/cgroup").read_text().splitlines() if it.startswith("0::/"))
    return mount / own.removeprefix("0::/")
