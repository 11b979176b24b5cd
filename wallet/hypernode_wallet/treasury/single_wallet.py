"""Puts a backup in the place of a node's only wallet, as Dogecoin needs it. Such a node reads it only when it starts.

Importing the keys would need no restart. But the node would go on making addresses from its own seed, and the
backup would not cover them.
"""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from itertools import count
from pathlib import Path

from ..base.common import Failure, log
from ..coin.process import POLL_SECONDS, CoinProcess
from ..coin.rpc import RPC_IN_WARMUP, Rpc, RpcFailure, Unavailable
from .wallet_file import write_new_file

# A node that starts may be silent for this long. After that it answers that it is starting, perhaps for hours.
SILENT_SECONDS_MAX = 60
# So many of the wallet's addresses are looked for in the backup.
ADDRESSES_MAX = 20


def swap_wallet(node: Rpc, process: CoinProcess, data: bytes) -> None:
    if has_key_of(node, data):
        log("The coin's node has this wallet already, so nothing is changed.")
        return
    if node.call("getwalletinfo")["txcount"]:
        raise Failure(
            "the coin's node has only one wallet, and that has been used, so it stays. Stop the node, move its "
            "wallet.dat to a safe place, start it, and run this again"
        )

    wallet = process.data_folder / (process.read_option("wallet") or "wallet.dat")
    with process.acting_as_its_user():
        aside = choose_free_name(wallet, "unused")
        draft = choose_free_name(wallet, "restored")
        write_new_file(draft, data)
        written = draft.stat()

    log("The coin's node is restarted with the wallet, and looks for its coins. That can take a while.")
    try:
        process.stop(node)
        exchange(node, process, wallet, aside, draft)
    finally:
        with process.acting_as_its_user():
            draft.unlink(missing_ok=True)

    log(f"The node's unused wallet is kept as {aside}.")
    if not os.path.samestat(written, wallet.stat()):
        problem = "the coin's node has found the backup damaged, and runs with what it could salvage"
        raise Failure(f"{problem}; keys may be missing, so check its balance, or use another backup")
    if not has_key_of(node, data):
        raise Failure(f"the coin's node runs again, but does not use {wallet}; see whether its options name a wallet")


def exchange(node: Rpc, process: CoinProcess, wallet: Path, aside: Path, draft: Path) -> None:
    """The node is stopped before, and runs afterwards. If it cannot start with the draft, it gets its own again."""
    try:
        with holding_data_folder(process):
            wallet.rename(aside)
            draft.rename(wallet)
    except OSError as error:
        start(node, process)
        raise Failure(f"the wallet is not put back: {error}") from None
    if start(node, process):
        return

    with holding_data_folder(process):
        # This replaces the copy of the backup, unless the node has moved that away as damaged.
        aside.replace(wallet)
    outcome = "it runs with its own again" if start(node, process) else "it has its own again, but you must start it"
    cause = "the backup may be damaged, of another coin, or older than a pruned node's blocks. Its debug.log says which"
    raise Failure(f"the coin's node does not start with this wallet, and {outcome}; {cause}")


@contextmanager
def holding_data_folder(process: CoinProcess) -> Iterator[None]:
    """Takes the node's own lock, so that no watchdog can start it while its files change."""
    # Windows has no such module, and holders run this tool there.
    fcntl = import_module("fcntl")
    with process.acting_as_its_user(), (process.data_folder / ".lock").open("a") as lock:
        try:
            fcntl.lockf(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            raise Failure("something has started the coin's node again at once; turn that off, and try again") from None
        yield


def start(node: Rpc, process: CoinProcess) -> bool:
    """Returns whether the node answers."""
    try:
        process.start_again()
    except (Failure, OSError) as failure:
        log(f"warning: {failure}")
        return False

    heard_at = time.monotonic()
    while time.monotonic() - heard_at < SILENT_SECONDS_MAX:
        try:
            node.call("getwalletinfo")
            return True
        except Unavailable as failure:
            if failure.code == RPC_IN_WARMUP:
                heard_at = time.monotonic()
        except RpcFailure as failure:
            # The node listens a moment before it has written its new cookie.
            if failure.code is not None:
                raise
        time.sleep(POLL_SECONDS)
    return False


def has_key_of(node: Rpc, data: bytes) -> bool:
    """Whether the node can sign with a key that is in the backup. Each key is stored there under its public key."""
    for entry in node.call("listreceivedbyaddress", 0, True)[:ADDRESSES_MAX]:
        facts = node.call("validateaddress", entry["address"])
        if facts.get("ismine") and facts.get("pubkey") and bytes.fromhex(facts["pubkey"]) in data:
            return True
    return False


def choose_free_name(wallet: Path, word: str) -> Path:
    names = (wallet.with_name(f"{wallet.name}.{word}-{number}") for number in count(1))
    return next(name for name in names if not os.path.lexists(name))
