"""The timer as systemd has it: its units, the user that it runs as, and the hosts that its sandbox may reach."""

import os
import re
import socket
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from importlib import import_module
from ipaddress import ip_address
from pathlib import Path

from .common import Failure, read_text, write_text

UNITS = Path("/etc/systemd/system")
ENABLED_TIMERS = UNITS / "timers.target.wants"
HOSTS_FILE = UNITS / "hypernode-pay@.service.d/coins-node.conf"
RESOLVER_FILE = Path("/etc/resolv.conf")
# Its members may ask the node.
NODE_GROUP = "hypernode"


@dataclass(frozen=True)
class User:
    name: str
    uid: int
    gid: int
    groups: list[int]
    home: str


def require_package() -> None:
    if sys.platform != "linux" or not Path("/run/systemd/system").exists():
        raise Failure("the timer needs systemd and the package; elsewhere, run `autopay` every ten minutes")
    if os.geteuid() != 0:
        raise Failure("only root can change the timer; add sudo")


def find_present_user() -> str | None:
    """The name of the user whose timer is on."""
    for link in ENABLED_TIMERS.glob("hypernode-pay@*.timer"):
        return link.stem.partition("@")[2]
    return None


def find_user(name: str | None, ledger: Path) -> User:
    """By default it is the owner of the ledger, whom the coin's node runs as."""
    # Windows has neither module, and holders run this tool there.
    pwd, grp = import_module("pwd"), import_module("grp")
    try:
        entry = pwd.getpwnam(name) if name else pwd.getpwuid(ledger.stat().st_uid)
        node_group = grp.getgrnam(NODE_GROUP).gr_gid
    except KeyError as missing:
        raise Failure(f"{missing.args[0]}; install the package, and give --user the user of the coin's node") from None
    groups = [*os.getgrouplist(entry.pw_name, entry.pw_gid), node_group]
    return User(entry.pw_name, entry.pw_uid, entry.pw_gid, groups, entry.pw_dir)


@contextmanager
def running_as(user: User) -> Iterator[None]:
    groups, environment = os.getgroups(), dict(os.environ)
    os.environ["HOME"] = user.home
    for name in "XDG_STATE_HOME", "TMPDIR":
        os.environ.pop(name, None)
    os.chdir("/")
    os.umask(0o022)
    os.setgroups(user.groups)
    os.setresgid(user.gid, user.gid, 0)
    os.setresuid(user.uid, user.uid, 0)
    try:
        yield
    except PermissionError as error:
        problem = f"the timer runs as {user.name}, who may not read {error.filename}"
        raise Failure(f"{problem}; move it to that user's home and give it to that user, or change --user") from None
    finally:
        os.setresuid(0, 0, 0)
        os.setresgid(0, 0, 0)
        os.setgroups(groups)
        os.environ.update(environment)


def give_to(user: User, directory: Path) -> None:
    """The timer may have run as another user before. No link is followed, since that user may have left one."""
    directory.mkdir(exist_ok=True)
    directory.chmod(0o755)
    os.chown(directory, user.uid, user.gid)
    for _, folders, files, parent in os.fwalk(directory):
        for name in folders + files:
            # The status stays in the node's group.
            os.chown(name, user.uid, -1, dir_fd=parent, follow_symlinks=False)


def list_remote_addresses(host: str) -> list[str]:
    """The other machines that a service must reach to talk to this host. For a name, those are its resolvers too."""
    addresses = list_other_machines([str(found[4][0]) for found in socket.getaddrinfo(host, None)])
    try:
        ip_address(host)
    except ValueError:
        if addresses:
            return sorted({*addresses, *list_other_machines(read_name_servers())})
    return addresses


def list_other_machines(texts: list[str]) -> list[str]:
    addresses = set()
    for text in texts:
        with suppress(ValueError):
            # systemd takes no zone, such as %eth0.
            addresses.add(ip_address(text.partition("%")[0]))
    return sorted(str(address) for address in addresses if not address.is_loopback)


def read_name_servers() -> list[str]:
    try:
        return re.findall(r"^nameserver[ \t]+([^\s#;]+)", read_text(RESOLVER_FILE), re.MULTILINE)
    except OSError:
        return []


def allow_host(host: str | None) -> None:
    """The service reaches only this machine, and the coin's node if that is on another."""
    addresses = list_remote_addresses(host) if host else []
    if not addresses and not HOSTS_FILE.exists():
        return

    if addresses:
        HOSTS_FILE.parent.mkdir(exist_ok=True)
        write_text(HOSTS_FILE, f"[Service]\nIPAddressAllow={' '.join(addresses)}\n")
    else:
        HOSTS_FILE.unlink()
    run_systemctl("daemon-reload")


def stop_timers() -> None:
    """A run may be stopped at any point, since it stores what it signs before it sends."""
    for link in ENABLED_TIMERS.glob("hypernode-pay@*.timer"):
        run_systemctl("disable", "--now", link.name)
        run_systemctl("stop", link.with_suffix(".service").name)


def run_systemctl(*words: str) -> None:
    done = subprocess.run(["systemctl", "--quiet", *words], capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failure(f"`systemctl {' '.join(words)}` has failed: {done.stderr.strip()}")
