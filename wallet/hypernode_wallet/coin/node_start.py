"""Finds out how the coin's node was started: which .conf it has read, and where its folder is.

No call tells that, and the node's command line may have named any file. Only its log knows. A log at the same path may
belong to another node, since ours may run on another machine. So we first make sure that this very node writes it.
"""

import json
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path

from ..base.common import Failure, read_text
from .conf import Conf, is_conf
from .process import CoinProcess
from .rpc import Rpc

LOG_FILE = "debug.log"
# What the node logs at each start, after the time and perhaps the names of a thread and a function.
START_LINE = re.compile(
    r"(?:(?P<time>\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d)\S* )?(?:\(mocktime: [^)]*\) )?(?:\[\S*\] )*"
    r"(?P<subject>(?:Default|Using) data directory|Using config file|Config file:|(?:Config file|Command-line) arg:) "
    r"(?P<text>.*?)\r?\n"
)
NEW_BLOCK_WORDS = "UpdateTip: new best="
WRONG_LOGIN_WORDS = b"incorrect password attempt"


@dataclass
class LoggedStart:
    """What the log says from the node's last start on."""

    # In Unix seconds. None if the log has no times.
    time: float | None = None
    default_folder: Path | None = None
    folder: Path | None = None
    conf_file: Path | None = None
    options: dict[str, str] = field(default_factory=dict)
    # The keys of its .conf that the node has understood. Older nodes do not log them.
    known_keys: set[str] = field(default_factory=set)
    has_new_block: bool = False


@dataclass(frozen=True)
class NodeStart:
    conf: Conf
    # The folder of the node's chain, in which it can write.
    folder: Path
    # The options of its command line, as far as they can be known.
    options: dict[str, str]
    logged: LoggedStart

    @staticmethod
    def of(rpc: Rpc) -> "NodeStart":
        chain = rpc.call("getblockchaininfo")["chain"]
        log_file = find_log(rpc, chain)
        logged = read_last_start(log_file)
        if not logged.conf_file or not logged.folder:
            raise Failure(f"{log_file} does not say which .conf the coin's node has read; restart it, and run `lock`")

        options = read_command_line(logged.folder) | logged.options
        conf = Conf.read(find_conf(logged, logged.conf_file, options), chain)
        return NodeStart(conf, logged.folder, options, logged)


def find_log(rpc: Rpc, chain: str) -> Path:
    for log_file in each_possible_log(rpc, chain):
        if os.access(log_file, os.R_OK) and is_log_of(rpc, log_file):
            return log_file
    raise Failure(
        "the log of the coin's node is not found here, so its .conf is not known. Run `lock` on the node's own "
        "machine, as the user that it runs as, and give --cookie that .conf"
    )


def each_possible_log(rpc: Rpc, chain: str) -> Iterator[Path]:
    facts = rpc.call_optional("getrpcinfo") or {}
    if "logpath" in facts:
        yield Path(facts["logpath"])
    elif is_conf(rpc.cookie) or not rpc.cookie.exists():
        yield Conf.read(rpc.cookie.absolute(), chain).chain_folder / LOG_FILE
    else:
        yield rpc.cookie.absolute().with_name(LOG_FILE)

    # An older node whose login is on its command line leaves no other clue.
    with suppress(Failure, OSError):
        yield CoinProcess.find(rpc).data_folder / LOG_FILE


def is_log_of(rpc: Rpc, log_file: Path) -> bool:
    # A cookie is drawn anew at each start, so only one node has it.
    with suppress(OSError):
        if read_text(log_file.with_name(".cookie")).strip() == rpc.read_login():
            return True

    # A password may be that of several nodes. A wrong one is the only call that all relatives log.
    with log_file.open("rb") as log:
        log.seek(0, os.SEEK_END)
        rpc.try_wrong_login()
        return WRONG_LOGIN_WORDS in log.read()


def read_last_start(log_file: Path) -> LoggedStart:
    logged = LoggedStart()
    with log_file.open(encoding="utf-8", errors="surrogateescape", newline="\n") as lines:
        for line in lines:
            # Nearly all lines are of this kind.
            if NEW_BLOCK_WORDS in line:
                logged.has_new_block = True
            elif found := START_LINE.fullmatch(line):
                logged = read_start_line(logged, found)
    return logged


def read_start_line(logged: LoggedStart, line: re.Match[str]) -> LoggedStart:
    text = line["text"]
    match line["subject"]:
        case "Default data directory":
            logged = LoggedStart(default_folder=Path(text))
            if line["time"]:
                logged.time = datetime.fromisoformat(line["time"]).replace(tzinfo=UTC).timestamp()
        case "Using data directory":
            logged.folder = Path(text)
        case "Command-line arg:":
            name, _, value = text.partition("=")
            with suppress(ValueError):
                logged.options[name] = str(json.loads(value))
        case "Config file arg:":
            # The name of a section may come first.
            logged.known_keys.add(text.partition("=")[0].rpartition(" ")[2])
        case _:
            logged.conf_file = Path(text.removesuffix(" (not found, skipping)"))
    return logged


def read_command_line(folder: Path) -> dict[str, str]:
    """The options of the node with this folder, where Linux shows them. Older nodes do not log theirs."""
    options = {}
    for pid_file in folder.glob("*.pid"):
        with suppress(OSError, ValueError):
            process = Path("/proc", str(int(pid_file.read_text())))
            for word in os.fsdecode((process / "cmdline").read_bytes()).split("\0")[1:]:
                name, _, value = word.lstrip("-").partition("=")
                options[name] = value
    return options


def find_conf(logged: LoggedStart, logged_file: Path, options: dict[str, str]) -> Path:
    """If the .conf has moved the data elsewhere, older nodes log a path in that new folder."""
    first_folder = options.get("datadir") or logged.default_folder or ""
    first = Path(first_folder, logged_file.name)
    if first.is_absolute() and first.exists():
        if Conf.read(first).data_folder.resolve() == logged_file.parent.resolve():
            return first
    if not logged_file.is_absolute() or not logged_file.parent.is_dir():
        raise Failure(f"the coin's node has read {logged_file}, which is not found here; run `lock` where it runs")
    return logged_file
