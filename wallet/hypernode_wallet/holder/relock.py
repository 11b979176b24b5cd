"""The command `relock`, which the coin's node runs at its start and after each block. `start_lock.py` sets that up.

Nobody reads what it prints, so each run leaves a trace, which `holdings` and `check` show.
"""

import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from ..base.common import Failure, Json
from ..base.network import Network
from ..coin.collateral import lock_coins, lock_collaterals
from ..coin.conf import RPC_PORTS, Conf, parse_integer
from ..coin.node_start import read_command_line
from ..coin.rpc import Rpc, RpcFailure
from ..coin.sync import is_syncing
from ..coin.wallet import CoinId, address_of, has_address
from .attempts import find_sent
from .lock_jobs import Job, read_jobs
from .lock_runs import LockRun, Occasion, is_trial, note_run

LOADING_POLL_SECONDS = 0.2
SYNC_POLL_SECONDS = 2


@dataclass(frozen=True)
class RelockOptions:
    jobs_file: Path
    # The node that runs the command: the .conf that it reads, its chain, and the folder of that chain.
    conf_file: Path | None = None
    chain: str | None = None
    folder: Path | None = None
    is_after_block: bool = False

    @property
    def occasion(self) -> Occasion:
        if is_trial():
            return Occasion.TRIAL
        return Occasion.BLOCK if self.is_after_block else Occasion.START


def relock(options: RelockOptions) -> Json:
    """Lock the collaterals that a file lists. The coin's node runs this at its start, and after each block."""
    folder = options.folder or options.jobs_file.parent
    if not options.is_after_block:
        # Opening a wallet can take minutes.
        note_run(folder, LockRun(options.occasion, time.time()))

    is_first_pass = True
    while True:
        this_pass = Pass(options, is_first=is_first_pass)
        this_pass.run()
        problem = "; ".join(this_pass.problems) or None
        # A node that stops in the middle of its sync does not undo what the first pass has done.
        if is_first_pass or not problem:
            note_run(folder, LockRun(options.occasion, time.time(), len(this_pass.locked), problem))

        if not this_pass.wait_for_next():
            break
        is_first_pass = False

    if problem:
        raise Failure(problem)
    return {}


class Pass:
    """One look at each wallet."""

    def __init__(self, options: RelockOptions, *, is_first: bool) -> None:
        self.options = options
        self.is_first = is_first
        self.locked: set[CoinId] = set()
        self.problems: list[str] = []
        # The coin's node, and what it said of its chain before the wallets were asked.
        self.node: Rpc | None = None
        self.chain: Json = {}

    def run(self) -> None:
        try:
            jobs = read_jobs(self.options.jobs_file)
        except (Failure, OSError) as failure:
            self.problems.append(str(failure))
            return

        for job in jobs:
            try:
                self.node, self.chain = reach_node(self.options, job)
                self.lock_wallets(self.node, job)
            except Failure as failure:
                self.problems.append(str(failure))

    def lock_wallets(self, node: Rpc, job: Job) -> None:
        # A holder who closes a wallet does not want it back with the next block.
        if self.is_first and self.options.occasion == Occasion.START:
            load_wallet(node, job.wallet)

        # Only just after a start can a registration be missing from the mempool. To look for one takes longer.
        is_thorough = self.is_first and not self.options.is_after_block
        for name, wallet in list_wallets(node, job.wallet).items():
            try:
                if is_thorough:
                    self.locked |= lock_all(job.network, wallet)
                else:
                    self.locked |= {collateral.coin for collateral in lock_collaterals(job.network, wallet)}
            except Failure as failure:
                self.problems.append(f"{name}: {failure}" if name else str(failure))

    def wait_for_next(self) -> bool:
        """Returns whether a wallet may have learned of a collateral for which no other run will come."""
        if not self.node or is_trial():
            return False

        # The runs for blocks that came meanwhile have left their work to this one.
        if self.options.is_after_block:
            with suppress(Failure):
                return bool(self.node.call("getbestblockhash") != self.chain["bestblockhash"])
            return False

        # A node runs nothing for the blocks of its sync, and a restored wallet finds its collateral in one of them.
        if not is_syncing(self.chain):
            return False
        time.sleep(SYNC_POLL_SECONDS)
        return True


def reach_node(options: RelockOptions, job: Job) -> tuple[Rpc, Json]:
    """Returns the node, and its answer to `getblockchaininfo`. Port and login may have changed since the set-up."""
    with suppress(Failure, OSError):
        if node := find_node_by_conf(options, job):
            return node, node.call("getblockchaininfo")

    node = Rpc(job.url, Path(job.cookie))
    return node, node.call("getblockchaininfo")


def find_node_by_conf(options: RelockOptions, job: Job) -> Rpc | None:
    if not options.conf_file or not options.folder:
        return None
    conf = Conf.read(options.conf_file, options.chain)
    last_known = urlsplit(f"http://{job.url}")

    named_port = read_command_line(options.folder).get("rpcport") or conf.get("rpcport")
    usual_ports = RPC_PORTS.get(conf.file.stem) or RPC_PORTS.get(job.network.coin, {})
    port = parse_integer(named_port) or usual_ports.get(conf.chain) or last_known.port
    host = last_known.netloc.rpartition(":")[0]

    if conf.get("rpcpassword"):
        return Rpc(f"{host}:{port}", conf.file)
    return Rpc(f"{host}:{port}", options.folder / (conf.get("rpccookiefile") or ".cookie"))


def load_wallet(node: Rpc, name: str) -> None:
    """A wallet that is opened later would have no lock. One that is gone needs none."""
    while name not in (node.call_optional("listwallets") or []):
        try:
            node.call("loadwallet", name, timeout=None)
        except RpcFailure as failure:
            # The holder's own script or a desktop wallet may be opening it too.
            if not any(words in str(failure) for words in ("already loading", "already being load")):
                return
            time.sleep(LOADING_POLL_SECONDS)


def list_wallets(node: Rpc, first_name: str) -> dict[str, Rpc]:
    """All that are open, since a backup may have been restored under another name."""
    names = node.call_optional("listwallets")
    if names is None:
        return {"": node}
    names.sort(key=lambda name: name != first_name)
    return {name: node.for_wallet(name) for name in names}


def lock_all(network: Network, wallet: Rpc) -> set[CoinId]:
    """Also locks the collaterals of registrations that are outside the mempool, or in blocks that the node has lost."""
    locked = {collateral.coin for collateral in lock_collaterals(network, wallet)}
    for sent in find_sent(network, wallet):
        if sent.is_leaving or sent.is_mined or sent.collateral.coin in locked:
            continue
        if has_address(wallet, address_of(wallet, sent.collateral.script) or ""):
            # The wallet refuses if another unmined transaction spends this coin.
            with suppress(RpcFailure):
                lock_coins(wallet, [sent.collateral.coin])
                locked.add(sent.collateral.coin)
    return locked
