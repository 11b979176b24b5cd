"""The process of a coin's node on this Linux machine.

No call says where a node keeps its wallets, and its options may come from anywhere. So we find the process that
listens on its port, and see in /proc which files it has open.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from ..base.common import Failure
from ..base.timer_service import list_remote_addresses, run_systemctl
from .conf import Conf
from .rpc import Rpc

PROC = Path("/proc")
TCP_LISTEN = "0A"
STOP_SECONDS_MAX, POLL_SECONDS = 600, 0.2
# They were meant for one start, and would repeat hours of work or change the wallet.
ONE_TIME_OPTIONS = ("reindex", "reindex-chainstate", "rescan", "salvagewallet", "zapwallettxes", "upgradewallet")


@dataclass(frozen=True)
class CoinProcess:
    pid: int
    uid: int
    gid: int
    groups: list[int]
    program: Path
    words: list[str]
    environment: dict[str, str]
    directory: Path
    # That of the chain which it runs.
    data_folder: Path
    # The service of systemd that it is, if any.
    unit: str | None

    @staticmethod
    def find(rpc: Rpc) -> "CoinProcess":
        if sys.platform != "linux" or list_remote_addresses(rpc.url.hostname or ""):
            raise Failure("this needs the files of the coin's node, so run it on that Linux machine")
        sockets = list_listening_sockets(rpc.url.port or 80)
        for pid in (int(entry.name) for entry in PROC.iterdir() if entry.name.isdigit()):
            files = list_open_files(pid)
            if sockets.isdisjoint(map(str, files)):
                continue
            for file in files:
                if file.name == ".lock" and (file.parent / "chainstate").is_dir():
                    return read_process(pid, file.parent)
        problem = f"no coin's node that you may look into listens on the port of {rpc.url.netloc}"
        raise Failure(f"{problem}; add sudo, and if it is behind a tunnel or in a container, run this there")

    def list_open_files(self) -> list[Path]:
        return list_open_files(self.pid)

    def read_option(self, key: str) -> str:
        """From the command line, or else from the .conf. It is empty if neither has it."""
        if typed := self.read_typed_option(key):
            return typed
        coin = self.program.name.removesuffix("-qt").removesuffix("d")
        name = self.read_typed_option("conf") or f"{coin}.conf"
        # The folder of a test chain is within that of the main one.
        for folder in self.data_folder, self.data_folder.parent:
            if (folder / name).is_file():
                return Conf.read(folder / name).get(key)
        return ""

    def read_typed_option(self, key: str) -> str:
        values = [word.partition("=")[2] for word in self.words[1:] if name_of_option(word) == key]
        return values[-1] if values else ""

    @contextmanager
    def acting_as_its_user(self) -> Iterator[None]:
        """New files then belong to that user, and no link in its folders leads to a file that only root may touch."""
        if os.geteuid() == self.uid:
            yield
            return

        groups, gid = os.getgroups(), os.getegid()
        os.setgroups(self.groups)
        os.setegid(self.gid)
        os.seteuid(self.uid)
        try:
            yield
        finally:
            os.seteuid(0)
            os.setegid(gid)
            os.setgroups(groups)

    def stop(self, rpc: Rpc) -> None:
        if self.unit:
            run_systemctl("stop", self.unit)
        else:
            rpc.call("stop")

        deadline = time.monotonic() + STOP_SECONDS_MAX
        while self.list_open_files():
            if time.monotonic() > deadline:
                raise Failure("the coin's node does not stop; no wallet is changed, so try again when it runs again")
            time.sleep(POLL_SECONDS)

    def start_again(self) -> None:
        if self.unit:
            run_systemctl("start", self.unit)
            return

        is_other_user = os.geteuid() != self.uid
        subprocess.Popen(
            [word for word in self.words if name_of_option(word) not in ONE_TIME_OPTIONS],
            executable=self.program,
            cwd=self.directory,
            env=self.environment,
            user=self.uid if is_other_user else None,
            group=self.gid if is_other_user else None,
            extra_groups=self.groups if is_other_user else None,
            start_new_session=True,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )


def name_of_option(word: str) -> str:
    return word.partition("=")[0].lstrip("-") if word.startswith("-") else ""


def list_listening_sockets(port: int) -> set[str]:
    """As the links in /proc name them."""
    sockets = set()
    for table in "tcp", "tcp6":
        with suppress(FileNotFoundError):
            for line in (PROC / "net" / table).read_text().splitlines()[1:]:
                _, address, _, state, _, _, _, _, _, inode, *_ = line.split()
                if state == TCP_LISTEN and address.endswith(f":{port:04X}"):
                    sockets.add(f"socket:[{inode}]")
    return sockets


def list_open_files(pid: int) -> list[Path]:
    """It is empty for a process that has ended, or that is not ours to see."""
    files = []
    with suppress(OSError):
        for link in (PROC / str(pid) / "fd").iterdir():
            with suppress(OSError):
                files.append(link.readlink())
    return files


def read_process(pid: int, data_folder: Path) -> CoinProcess:
    folder = PROC / str(pid)
    status = {}
    for line in (folder / "status").read_text(errors="replace").splitlines():
        name, _, values = line.partition(":")
        status[name] = values.split()

    variables = [entry.partition("=") for entry in read_strings(folder / "environ")]
    return CoinProcess(
        pid,
        uid=int(status["Uid"][1]),
        gid=int(status["Gid"][1]),
        groups=[int(group) for group in status["Groups"]],
        # An update of the coin's package may have replaced the file.
        program=Path(os.readlink(folder / "exe").removesuffix(" (deleted)")),
        words=read_strings(folder / "cmdline"),
        environment={name: value for name, _, value in variables},
        directory=(folder / "cwd").readlink(),
        data_folder=data_folder,
        unit=find_unit(pid),
    )


def read_strings(file: Path) -> list[str]:
    return [os.fsdecode(string) for string in file.read_bytes().split(b"\0") if string]


def find_unit(pid: int) -> str | None:
    """A node that was started by hand may be in the service of ssh or cron, which must not be stopped."""
    unit = (PROC / str(pid) / "cgroup").read_text().strip().rpartition("/")[2]
    if not unit.endswith(".service"):
        return None
    try:
        command = ["systemctl", "show", "--value", "--property=MainPID", "--", unit]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        return None
    return unit if done.stdout.strip() == str(pid) else None
