"""Locks a wallet's collaterals for as long as the coin's node allows. The commands `lock` and `relock` are here."""

import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from enum import StrEnum
from pathlib import Path

from .attempts import find_sent
from .collateral import label_for, lock_coins, lock_collaterals
from .common import Failure, Json, ask, has_terminal, log
from .holder_options import HolderOptions
from .holding import find_wallet
from .network import Network
from .rpc import Rpc, RpcFailure, Unavailable
from .start_lock import StartLock, read_jobs
from .vault import open_wallets
from .wallet import address_of, has_address, name_of

LOADING_POLL_SECONDS = 0.2
FORGETS = "this wallet forgets its locks when it stops, and a payment could then spend the collateral"


class Lock(StrEnum):
    # The wallet's file has it.
    STORED = "stored"
    # The coin's node runs `relock` when it starts.
    AT_START = "renewed at each start"
    UNTIL_RESTART = "until the wallet stops"


def lock(network: Network, rpc: Rpc, *, lock_at_start: bool) -> Json:
    """List your collaterals, and keep the wallet from spending them."""
    with open_wallets(rpc) as wallets:
        found = [it for wallet in wallets.both for it in lock_collaterals(network, wallet)]
    nodes = {it.txid: str(it.node) for it in found if it.network_name == network.name}

    log(f"locked collaterals: {len(nodes)}")
    if nodes or lock_at_start:
        if protect(network, rpc, is_agreed=lock_at_start) == Lock.UNTIL_RESTART and lock_at_start:
            raise Failure("the collaterals are locked only until the wallet stops")
    return nodes


def relock(jobs_file: Path) -> Json:
    """Lock the collaterals that a file lists. The coin's node runs this when it starts."""
    problems = []
    for job in read_jobs(jobs_file):
        rpc = Rpc(job.url, Path(job.cookie))
        try:
            load_wallet(rpc, job.wallet)
            names = rpc.call("listwallets")
        except Failure as failure:
            problems.append(str(failure))
            continue

        # A backup may have been restored under another name, so the other wallets follow.
        for name in sorted(names, key=lambda it: it != job.wallet):
            try:
                lock_all(job.network, rpc.for_wallet(name))
            except Failure as failure:
                problems.append(f"{name}: {failure}")

    if problems:
        raise Failure("; ".join(problems))
    return {}


def load_wallet(rpc: Rpc, name: str) -> None:
    """A wallet that is opened later would have no lock. One that is gone needs none."""
    while name not in rpc.call("listwallets"):
        try:
            rpc.call("loadwallet", name, timeout=None)
        except RpcFailure as failure:
            # The holder's own script or a desktop wallet may be opening it too.
            if not any(it in str(failure) for it in ("already loading", "already being load")):
                return
            time.sleep(LOADING_POLL_SECONDS)


def lock_all(network: Network, rpc: Rpc) -> None:
    """Also locks the collaterals of registrations that are outside the mempool, as they are just after a start."""
    collaterals = lock_collaterals(network, rpc)
    for it in find_sent(network, rpc):
        is_missed = not it.is_leaving and not it.is_mined and it.collateral not in collaterals
        if is_missed and has_address(rpc, address_of(rpc, it.collateral.script) or ""):
            # The wallet refuses if another unmined transaction spends this coin.
            with suppress(RpcFailure):
                lock_coins(rpc, [it.collateral.coin])


def protect(network: Network, rpc: Rpc, *, is_agreed: bool) -> Lock:
    """Locks and labels the collaterals, and makes the locks last. It only warns if it cannot, because an error would
    hide that a transaction was sent."""
    try:
        lock_all(network, rpc)
        restore_labels(network, rpc)
        if lock_coins(rpc, []):
            return Lock.STORED
        set_up_start_lock(network, rpc, is_agreed=is_agreed)
        return Lock.AT_START
    except Unavailable as failure:
        log(f"warning: {failure}. Run `lock` before you pay from this wallet.")
    except (Failure, OSError) as failure:
        log(f"warning: {FORGETS}; {failure}.")
        log("Without a lasting lock, run `lock` after each start of the wallet.")
    return Lock.UNTIL_RESTART


def restore_labels(network: Network, rpc: Rpc) -> None:
    """A backup from before the registration lacks them."""
    for it in lock_collaterals(network, rpc):
        address = address_of(rpc, it.script)
        facts = rpc.call_optional("getaddressinfo", address)
        if facts and not any(facts.get("labels", [])):
            rpc.call("setlabel", address, label_for(network))


def set_up_start_lock(network: Network, rpc: Rpc, *, is_agreed: bool) -> None:
    start_lock = StartLock.of_node(rpc)
    if not is_agreed and not start_lock.is_set_up and has_terminal():
        log(f"{FORGETS.capitalize()}.")
        log(f"A line in {start_lock.conf.file} lets the coin's node open the wallet and lock it at each start.")
        is_agreed = ask("Add that line?", by_default=True)

    if not is_agreed and not start_lock.is_set_up:
        raise Failure(f"to prevent that by a line in {start_lock.conf.file}, run `lock` with --lock-at-start")
    try:
        start_lock.add(network, rpc, name_of(rpc))
    except PermissionError:
        folder = start_lock.conf.file.parent
        raise Failure(f"to prevent that, run `lock` with --lock-at-start as the user who owns {folder}") from None


def protect_new_collateral(options: HolderOptions, network: Network, rpc: Rpc, address: str | None) -> Json:
    """After `register` or `change`. The address is None if an earlier command has chosen it."""
    try:
        wallet = find_wallet(address, rpc) if address else rpc
    except RpcFailure as failure:
        log(f"warning: {failure}. Run `lock` before you pay from this wallet.")
        return {}

    if not wallet:
        log(f"Only the wallet of {address} can lock the collateral. Run `lock` beside it, or freeze the coin there.")
        return {}

    protection = protect(network, wallet, is_agreed=options.lock_at_start)
    if options.psbt:
        log("A wallet can lock only a coin that it has seen. So run `lock` once the transaction is broadcast.")
        return {}
    return {"lock": protection}


@contextmanager
def relocking(network: Network, rpc: Rpc) -> Iterator[None]:
    """A wallet drops the lock of a coin that it spends. If that attempt is given up, the collateral is free again."""
    try:
        yield
    finally:
        with suppress(RpcFailure):
            lock_collaterals(network, rpc)
