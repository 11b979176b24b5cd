"""The line in the coin's .conf that locks the collaterals at each start of a node that cannot store locks.

The line is `startupnotify=PYTHON TOOL relock JOBS`. The coin runs only the first such line, so a command that the
holder has there already joins ours. JOBS lists networks and wallets, and no coins. So the line stays right after a
`change`, a raised fee or a restored backup. JOBS and a copy of this tool lie beside the .conf, since downloads get
deleted.
"""

import json
import os
import re
import shlex
import shutil
import sys
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from .coin_conf import BLANKS, Conf, is_conf, read_lines
from .common import Failure, log, read_text, write_text
from .network import Network
from .rpc import Rpc

KEY = "startupnotify"
JOBS_FILE, TOOL_FILE = "hypernode-locks.json", "hypernode-wallet.py"
# A shell runs both commands at once, and Windows runs one after the other.
JOINT = " & "
# What the node logs at each start, after the time and perhaps the names of a thread and a function.
LOG_LINE = re.compile(r"\S+ (?:\[\S*\] )*(Default data directory|Config file:|Command-line arg:) (.*?)\r?\n")


@dataclass(frozen=True)
class Job:
    network: Network
    url: str
    cookie: str
    wallet: str


def read_jobs(file: Path) -> list[Job]:
    try:
        return [Job(**it | {"network": Network(**it["network"])}) for it in json.loads(read_text(file))]
    except (KeyError, TypeError, ValueError):
        raise Failure(f"{file} is damaged; delete it, and run `lock` for each wallet with a collateral") from None


@dataclass(frozen=True)
class StartLock:
    conf: Conf

    @staticmethod
    def of_node(rpc: Rpc) -> "StartLock":
        # Bitcoin 0.21 has brought both this call and the setting.
        if rpc.call_optional("getindexinfo") is None:
            raise Failure(f"this release of the coin's node has no `{KEY}`, by which it could lock them again")
        return StartLock(Conf.read(find_conf(rpc), rpc.call("getblockchaininfo")["chain"]))

    @property
    def jobs_file(self) -> Path:
        return self.conf.file.with_name(JOBS_FILE)

    @property
    def is_set_up(self) -> bool:
        return JOBS_FILE in self.conf.get(KEY)

    def add(self, network: Network, rpc: Rpc, wallet: str) -> None:
        """Makes sure that the files and the line cover this wallet. Only what differs is written."""
        job = Job(network, rpc.url.netloc, str(rpc.cookie.absolute()), wallet)
        jobs = read_jobs(self.jobs_file) if self.jobs_file.exists() else []
        if job not in jobs:
            others = [it for it in jobs if (it.network.name, it.wallet) != (network.name, wallet)]
            write_text(self.jobs_file, json.dumps([asdict(it) for it in [*others, job]], indent=2) + "\n")

        ours = join_command([sys.executable, "-I", str(self.install_tool()), "relock", str(self.jobs_file)])
        theirs = [it for it in self.conf.get(KEY).split(JOINT) if it and JOBS_FILE not in it]
        if (command := JOINT.join([ours, *theirs])) != self.conf.get(KEY):
            write_setting(self.conf, command)
            log(f"The coin's node now locks the collateral at each start, by `{KEY}` in {self.conf.file}.")

    def install_tool(self) -> Path:
        """A checkout's script cannot be copied, since it needs the files around it."""
        program = sys.modules["__main__"]
        source, copy = Path(sys.argv[0]).absolute(), self.conf.file.with_name(TOOL_FILE)
        if not hasattr(program, "MODULES"):
            return source
        if not copy.exists() or read_text(copy) != read_text(source):
            write_text(copy, read_text(source))
        return copy


def find_conf(rpc: Rpc) -> Path:
    """The file that the node has read. Only its log knows, since its command line may have named any."""
    logged = read_start_of_log(Path(rpc.call("getrpcinfo")["logpath"]))
    if KEY in logged:
        raise Failure(f"the command line of the coin's node has -{KEY}, which hides ours; move it into the .conf")

    if "Config file:" in logged:
        file = Path(logged["Config file:"].removesuffix(" (not found, skipping)"))
        # If the file has moved the data elsewhere, older nodes log a path in that new folder.
        first = Path(logged.get("datadir") or logged.get("Default data directory", ""), file.name)
        return first if first.exists() and Conf.read(first).data_folder.resolve() == file.parent.resolve() else file

    if is_conf(rpc.cookie):
        return rpc.cookie.absolute()
    raise Failure("the node's .conf is not found; on the node's machine, run `lock` and give --cookie that file")


def read_start_of_log(log_file: Path) -> dict[str, str]:
    """The paths and the command line's options that the node has logged at its last start."""
    logged: dict[str, str] = {}
    with suppress(OSError), log_file.open(encoding="utf-8", errors="surrogateescape", newline="\n") as lines:
        for what, text in (it.groups() for it in map(LOG_LINE.fullmatch, lines) if it):
            if what == "Default data directory":
                logged.clear()
            if what != "Command-line arg:":
                logged[what] = text
            elif found := re.fullmatch(r'(\w+)=(".*")', text):
                with suppress(ValueError):
                    logged[found[1]] = json.loads(found[2])
    return logged


def join_command(words: list[str]) -> str:
    if bad := next((it for it in words if re.search('[#&"%]', it) or not it.isprintable()), None):
        raise Failure(f"the coin's .conf cannot hold the path {bad!r}, which has one of the characters # & \" %")
    # Without `call`, the shell of Windows would drop the first and the last quote.
    return "call " + " ".join(f'"{it}"' for it in words) if sys.platform == "win32" else shlex.join(words)


def write_setting(conf: Conf, command: str) -> None:
    """Changes the line that counts, or adds one before the first section. All other bytes stay."""
    setting = conf.find(KEY)
    if setting and setting.is_negated:
        raise Failure(f"line {setting.line_index + 1} of {setting.file} turns `{KEY}` off; delete it, and run `lock`")
    file = setting.file if setting else conf.file
    lines = read_lines(file) if file.exists() else [""]
    end = "\r" if lines[0].endswith("\r") else ""

    if setting:
        old, sign, comment = lines[setting.line_index].removesuffix("\r").partition("#")
        lines[setting.line_index] = f"{old.partition('=')[0]}={command}{' ' * bool(sign)}{sign}{comment}{end}"
    else:
        if lines[-1]:
            lines.append("")
        index = next((at for at, it in enumerate(lines) if it.lstrip(BLANKS).startswith("[")), len(lines) - 1)
        lines[index:index] = [f"# Keeps the wallet from spending a hypernode collateral.{end}", f"{KEY}={command}{end}"]
    replace_conf(file.resolve(), "\n".join(lines))


def replace_conf(file: Path, text: str) -> None:
    """The file may hold a password, so it keeps its mode and its owner. A power cut leaves the old or the new one."""
    if not file.exists():
        write_text(file, text)
        return

    draft, old = file.with_name(f".{file.name}.new"), file.stat()
    draft.unlink(missing_ok=True)
    try:
        with open(draft, "xb", opener=lambda path, flags: os.open(path, flags, 0o600)) as opened:
            opened.write(text.encode(errors="surrogateescape"))
            opened.flush()
            os.fsync(opened.fileno())
        if sys.platform != "win32":
            os.chown(draft, old.st_uid, old.st_gid)
        shutil.copymode(file, draft)
        draft.replace(file)
    finally:
        draft.unlink(missing_ok=True)
