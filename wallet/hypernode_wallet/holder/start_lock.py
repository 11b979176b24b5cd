"""The lines in the coin's .conf that lock the collaterals again, on a node that cannot store locks.

Both lines run `relock`. `startupnotify` does so at each start, and only newer nodes have it. All nodes have
`blocknotify`, which runs after each block once the node is in sync. It catches a collateral that the wallet has learned
of later. The coin runs only the first line with a key, so a command that the holder has there already joins ours.

The list of wallets and a copy of this tool lie beside the .conf, since downloads get deleted.
"""

import os
import re
import shlex
import sqlite3
import subprocess
import sys
import time
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from ..base.common import Failure, log, read_text, write_text
from ..base.network import Network
from ..coin.conf import Conf
from ..coin.conf_editing import write_setting
from ..coin.node_start import NodeStart
from ..coin.rpc import Rpc
from ..coin.sync import is_syncing
from ..coin.wallet import name_of
from .lock_jobs import JOBS_FILE, Job, add_job
from .lock_runs import AFTER_BLOCK_FLAG, FOLDER_FLAG, TRACE_FILE, TRIAL_VARIABLE, LockRun, Occasion, read_runs

TOOL_FILE = "hypernode-wallet.py"
# A shell runs both commands at once, and Windows runs one after the other.
JOINT = " & "
# How the programs that take `startupnotify` name themselves. Bitcoin Cash Node refuses to start with that key.
PROGRAMS_WITH_START_KEY = ("/Satoshi:", "/LitecoinCore:")
TRIAL_SECONDS_MAX = 300
# How long a node may take to run a line, after it has begun to answer calls.
FIRST_RUN_SECONDS_MAX = 10
FIRST_RUN_POLL_SECONDS = 0.2


class Key(StrEnum):
    START = "startupnotify"
    BLOCK = "blocknotify"


@dataclass(frozen=True)
class StartLock:
    rpc: Rpc
    node: NodeStart
    # The keys that this node would obey. Invariant: there is one, and the one that locks soonest comes first.
    keys: list[Key]

    @staticmethod
    def of_node(rpc: Rpc) -> "StartLock":
        node = NodeStart.of(rpc)
        known = [Key.START, Key.BLOCK] if takes_start_key(rpc, node) else [Key.BLOCK]
        hindrances = {key: find_hindrance(node, key) for key in known}
        keys = [key for key in known if not hindrances[key]]

        problems = [problem for problem in hindrances.values() if problem]
        if not keys:
            raise Failure("; ".join(problems))
        for problem in problems:
            log(f"warning: {problem}")
        return StartLock(rpc, node, keys)

    @property
    def conf_file(self) -> Path:
        return self.node.conf.file

    @property
    def jobs_file(self) -> Path:
        return self.conf_file.with_name(JOBS_FILE)

    @property
    def tool_file(self) -> Path:
        """A checkout's script cannot be copied, since it needs the files around it."""
        is_one_file = hasattr(sys.modules["__main__"], "MODULES")
        return self.conf_file.with_name(TOOL_FILE) if is_one_file else Path(sys.argv[0]).absolute()

    @property
    def is_set_up(self) -> bool:
        return any(JOBS_FILE in self.node.conf.get(key) for key in Key)

    def require_possible(self) -> None:
        """Fails where `set_up` would, as far as that can be known without writing."""
        for key in self.keys:
            self.make_command(key)
        if sys.platform == "win32":
            return

        is_nodes_user = os.geteuid() in (0, self.node.folder.stat().st_uid)
        if not is_nodes_user:
            raise Failure(f"to prevent that, run `lock` with --lock-at-start as the user who owns {self.node.folder}")
        if not self.is_set_up and not os.access(self.conf_file.parent, os.W_OK):
            raise self.explain_missing_rights()

    def set_up(self, network: Network | None) -> None:
        """Makes the files and the lines cover this wallet, and tries each command. Only what differs is written.

        Without a network, it only mends what is there.
        """
        self.require_possible()
        if self.is_set_up and not self.jobs_file.exists():
            log(f"{self.jobs_file} was lost. Run `holdings` for each wallet with a collateral, which lists it again.")
        try:
            if network:
                job = Job(network, self.rpc.url.netloc, str(self.rpc.cookie.absolute()), name_of(self.rpc))
                add_job(self.jobs_file, job)
            self.install_tool()
            for key in self.keys:
                self.try_command(self.make_command(key))
            changed = [key for key in Key if self.write_line(key)]
        except PermissionError:
            raise self.explain_missing_rights() from None

        if changed:
            lines = " and ".join(f"`{key}`" for key in changed)
            log(f"{self.conf_file} now has our {lines}. The coin's node reads that file at its next start.")

    def explain_missing_rights(self) -> Failure:
        return Failure(f"to prevent that, run `lock` with --lock-at-start as the user who owns {self.conf_file.parent}")

    def make_command(self, key: Key) -> str:
        words = [sys.executable, "-I", str(self.tool_file), "relock", str(self.jobs_file)]
        words += [f"--conf={self.conf_file}", f"--chain={self.node.conf.chain}", f"{FOLDER_FLAG}={self.node.folder}"]
        if key == Key.BLOCK:
            words.append(AFTER_BLOCK_FLAG)
        return join_command(words)

    def install_tool(self) -> None:
        source = Path(sys.argv[0]).absolute()
        if self.tool_file == source:
            return
        text = read_text(source)
        if not self.tool_file.exists() or read_text(self.tool_file) != text:
            write_text(self.tool_file, text)
            if self.is_set_up:
                log(f"{self.tool_file} was missing, damaged or of another release, and is now a copy of this tool.")

    def try_command(self, command: str) -> None:
        begun_at = time.time()
        problem = run_as_node(command, self.node.folder)
        if problem:
            raise Failure(f"the command that is to lock it again does not work: {problem}")

        trial = self.read_trace().get(Occasion.TRIAL)
        if not trial or trial.time < begun_at:
            raise Failure(f"the command that is to lock it again cannot write {self.node.folder / TRACE_FILE}")

    def write_line(self, key: Key) -> bool:
        """Returns whether it had to add or change our command."""
        conf = Conf.read(self.conf_file, self.node.conf.chain)
        commands = [command for command in conf.get(key).split(JOINT) if command and not self.is_ours(command)]
        if key in self.keys:
            commands.insert(0, self.make_command(key))

        value = JOINT.join(commands)
        if value == conf.get(key):
            return False
        write_setting(conf, key, value)
        if key in self.keys and Conf.read(self.conf_file, conf.chain).get(key) != value:
            raise Failure(f"{self.conf_file} does not keep the line with `{key}` that was written there")
        return key in self.keys

    def is_ours(self, command: str) -> bool:
        """One .conf can serve several chains, and each has a command of its own."""
        chain = re.search(r"--chain=(\w+)", command)
        return JOBS_FILE in command and (not chain or chain[1] == self.node.conf.chain)

    def read_trace(self) -> dict[Occasion, LockRun]:
        try:
            return read_runs(self.node.folder)
        except (sqlite3.Error, ValueError) as error:
            file = self.node.folder / TRACE_FILE
            raise Failure(f"{file} cannot be read ({error}); delete it, and run this again") from None

    def describe_last_run(self) -> str:
        runs = [run for run in self.read_trace().values() if run.occasion != Occasion.TRIAL]
        if not runs:
            return "none by the coin's node yet"
        last = max(runs, key=lambda run: run.time)
        is_old = last.time < (self.node.logged.time or 0)
        return f"none since the node's start. Before: {last.describe()}" if is_old else last.describe()

    def require_obeyed(self) -> None:
        """Fails if the node should have run our line since its start, and has not. A sandbox can cause that."""
        started_at = self.node.logged.time
        if started_at is None or self.find_last_change() >= started_at:
            return
        key = self.keys[0]
        if key == Key.BLOCK:
            if not self.node.logged.has_new_block or is_syncing(self.rpc.call("getblockchaininfo")):
                return

        run = self.wait_for_run(Occasion.START if key == Key.START else Occasion.BLOCK, started_at)
        advice = "correct that, restart the node, and run `holdings`"
        if not run:
            problem = f"the coin's node has not run its `{key}` since its start, although that command works here"
            raise Failure(f"{problem}. A sandbox or an option of its command line may prevent it; {advice}")
        if run.problem:
            raise Failure(f"the coin's node has run its `{key}`, which has failed: {run.problem}; {advice}")

    def find_last_change(self) -> float:
        """When the files that the node's command needs were last written, in Unix seconds."""
        setting_files = {setting.file for setting in self.node.conf.settings}
        files = [self.conf_file, self.jobs_file, self.tool_file, *setting_files]
        return max(file.stat().st_mtime for file in files if file.exists())

    def wait_for_run(self, occasion: Occasion, since: float) -> LockRun | None:
        deadline = time.monotonic() + FIRST_RUN_SECONDS_MAX
        while True:
            run = self.read_trace().get(occasion)
            if run and run.time >= since:
                return run
            if time.monotonic() >= deadline:
                return None
            time.sleep(FIRST_RUN_POLL_SECONDS)


def takes_start_key(rpc: Rpc, node: NodeStart) -> bool:
    # A fork may have any name, but this one has the key in its .conf already, and has understood it.
    if Key.START in node.logged.known_keys:
        return True

    # Bitcoin 0.21 has brought both this call and the key.
    has_age = rpc.call_optional("getindexinfo") is not None
    return has_age and rpc.call("getnetworkinfo")["subversion"].startswith(PROGRAMS_WITH_START_KEY)


def find_hindrance(node: NodeStart, key: Key) -> str | None:
    """Why the node would ignore a line with this key."""
    if key in node.options or f"no{key}" in node.options:
        return f"the command line of the coin's node has -{key}, which hides ours; move it into the .conf"
    setting = node.conf.find(key)
    if setting and setting.is_negated:
        return f"line {setting.line_index + 1} of {setting.file} turns `{key}` off; delete it, and run `lock`"
    return None


def join_command(words: list[str]) -> str:
    for word in words:
        if re.search('[#&"%]', word) or not word.isprintable():
            problem = f"the coin's .conf cannot hold {word!r}, which has one of the characters # & \" %"
            raise Failure(f"{problem}; rename that folder, and run `lock`")
    if sys.platform == "win32":
        # Without `call`, the shell of Windows would drop the first and the last quote.
        return "call " + " ".join(f'"{word}"' for word in words)
    return shlex.join(words)


def run_as_node(command: str, folder: Path) -> str | None:
    """Runs a command as the node would: in a shell, and as the owner of its folder. Returns why it has failed."""
    user = group = other_groups = None
    if sys.platform != "win32" and os.geteuid() == 0:
        user = folder.stat().st_uid
        group = folder.stat().st_gid
        other_groups = [group]

    try:
        done = subprocess.run(
            command,
            shell=True,
            cwd=folder,
            env=os.environ | {TRIAL_VARIABLE: "1"},
            user=user,
            group=group,
            extra_groups=other_groups,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            timeout=TRIAL_SECONDS_MAX,
        )
    except subprocess.TimeoutExpired:
        return f"it has not ended in {TRIAL_SECONDS_MAX} s"
    if not done.returncode:
        return None
    said = done.stderr.decode(errors="replace").strip()
    return said.rpartition("\n")[2].removeprefix("error: ") or f"it has ended with {done.returncode}"
