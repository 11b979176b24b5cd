"""A computer at which a reader types the manual's examples.

It has a network namespace, and a throwaway copy of this machine's files. So users, `sudo` and the rights in
`/etc/hypernode` are real. systemd does not run: `tests/package/booted-update` tests the units under it.
"""

import itertools
import os
import re
import shutil
import signal

from . import internet
from .commands import REPOSITORY, run
from .manual import Example
from .terminal import on_screen
from .waiting import wait

PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
COMMAND_SECONDS_MAX = 120
PACKAGE_FILES = {
    "systemd/hypernode.service": "usr/lib/systemd/system/hypernode.service",
    "systemd/sysusers.conf": "usr/lib/sysusers.d/hypernode.conf",
    "systemd/tmpfiles.conf": "usr/lib/tmpfiles.d/hypernode.conf",
}
# Starts the node as its unit does, and returns when it listens.
SYSTEMCTL = """#!/bin/sh -e
[ "$*" = "start hypernode" ] || { echo "the test's systemctl cannot $*" >&2; exit 1; }
install -d -o hypernode -g hypernode -m 750 /run/hypernode
umask 007
cd /
setpriv --reuid hypernode --regid hypernode --init-groups hypernode run >>/run/service.log 2>&1 &
until [ -S /run/hypernode/api.sock ]; do kill -0 $! || { cat /run/service.log; exit 1; }; sleep 0.1; done
echo $! >/run/service.pid
"""
FIRST_BOOT = """
useradd --create-home reader
echo 'reader ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/reader
echo "127.0.0.1 localhost $(uname -n)" >/etc/hosts
rm -rf /etc/hypernode /var/lib/hypernode* /usr/bin/hypernode /usr/local/bin/hypernode
# The manual assumes a time server. This is how systemd says that one has answered.
install -D /dev/null /run/systemd/timesync/synchronized
"""


class Computer:
    def __init__(self, network, name, ip):
        self.network, self.name = network, name
        self.assignments, self.terminal_numbers = [], itertools.count(1)
        self.machine = internet.Machine(name)
        self.machine.set_addresses(ip)
        self.root = self._copy_root()
        self.home = self.root / "home/reader"
        self.as_root(FIRST_BOOT)

    def _copy_root(self):
        disk = self.network.directory / self.name
        self.network.mount_tmpfs(disk, 16_384)
        root, upper, work = disk / "root", disk / "upper", disk / "work"
        upper.mkdir()
        work.mkdir()
        self.network.mount("overlay", root, "-t", "overlay", "-o", f"lowerdir=/,upperdir={upper},workdir={work}")
        for path, kind in ("proc", "proc"), ("run", "tmpfs"), ("dev", "tmpfs"):
            self.network.mount(kind, root / path, "-t", kind)
        run("cp", "-a", "/dev/null", "/dev/urandom", root / "dev")
        return root

    def as_root(self, script):
        run(*self.machine.prefix, "chroot", self.root, "sh", "-ec", script)

    def copy_program(self, directory):
        run("install", "-D", self.network.program, directory / "hypernode")

    def install_package(self):
        """Does what the package does for the node: its program, its user and its directories."""
        self.copy_program(self.root / "usr/bin")
        for source, target in PACKAGE_FILES.items():
            shutil.copy(REPOSITORY / source, self.root / target)
        self.as_root("systemd-sysusers hypernode.conf; systemd-tmpfiles --create hypernode.conf")
        (self.root / "usr/bin/systemctl").write_text(SYSTEMCTL)

    def stop_service(self):
        if (file := self.root / "run/service.pid").exists():
            os.kill(int(file.read_text()), signal.SIGKILL)
            file.unlink()
            shutil.copy(self.root / "run/service.log", self.network.directory / f"{self.name}-service.log")

    def start(self, example, *replacements, **options):
        """Types an example in a new terminal. Each replacement is a placeholder's pattern, and the reader's value."""
        command = example.command
        for placeholder, value in replacements:
            command, count = re.subn(placeholder, value, command, count=1)
            assert count, f"`{command}` has no {placeholder}"
        script = "\n".join(["cd", *self.assignments, command])
        if re.fullmatch(r"\w+=\S+", command):
            self.assignments.append(command)
        log_name = f"{self.name}-{next(self.terminal_numbers):03}"
        login = ["chroot", "--userspec=reader", self.root, "bash", "-eo", "pipefail", "-c", script]
        variables = {"PATH": PATH, "HOME": "/home/reader", "USER": "reader", "TZ": "UTC"}
        process = self.network.spawn(self.machine, log_name, *login, env=variables, **options)
        return Terminal(command, process, self.network.directory / f"{log_name}.log")

    def type(self, example, *replacements, exit_code=0):
        """Runs an example to its end, and returns its output. It must print what the page shows."""
        terminal = self.start(example, *replacements)
        code = terminal.process.wait(COMMAND_SECONDS_MAX)
        assert code == exit_code, f"`{terminal.command}` ends with {code} at {self.name}:\n{terminal.output()}"
        example.assert_output(terminal.output())
        return terminal.output()

    def type_on_screen(self, example, *replacements):
        """Like `type`, on a pseudo-terminal of 80 by 24, which the output must fit."""
        code, screen = on_screen(lambda **streams: self.start(example, *replacements, **streams).process)
        assert code == 0, screen
        assert screen.count("\n") < 24 and max(map(len, screen.splitlines())) <= 80, screen
        example.assert_screen(screen)
        return screen

    def sh(self, command):
        """Runs a command that is not from the page."""
        return self.type(Example(command))

    def wait_for(self, words, command, seconds=120):
        wait(f"`{command}` to say {words!r} at {self.name}", seconds, lambda: words in self.sh(command))


class Terminal:
    """A command that may still be running."""

    def __init__(self, command, process, log):
        self.command, self.process, self.output = command, process, log.read_text

    def wait_for(self, words, seconds=120):
        """Waits until the command has printed these words. It must go on running."""
        what = f"`{self.command}` to say {words!r}"
        wait(what, seconds, lambda: self.process.poll() is not None or words in self.output())
        assert self.process.poll() is None, f"`{self.command}` has ended:\n{self.output()}"

    def press_ctrl_c(self):
        os.killpg(self.process.pid, signal.SIGINT)
        self.process.wait(COMMAND_SECONDS_MAX)
