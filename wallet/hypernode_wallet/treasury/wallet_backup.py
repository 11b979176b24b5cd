"""The commands `save-wallet` and `restore-wallet`, which carry the treasury from one server to the next.

Neither ever writes over a file, and the only wallets that they delete are copies that they have just made.
"""

import os
import re
import secrets
import shutil
import sys
import tempfile
from contextlib import suppress
from pathlib import Path

from ..base.common import Failure, Json, log, read_bytes
from ..coin.process import CoinProcess
from ..coin.rpc import Rpc, RpcFailure, Unavailable
from ..coin.sync import find_lag
from ..coin.wallet import has_keys
from .single_wallet import swap_wallet
from .wallet_file import WALLET_BYTES_MAX, require_whole_wallet, write_new_file

# What a node answers to a call with more parameters than it knows.
RPC_MISC_ERROR = -1


def save_wallet(node: Rpc, name: str | None, file: Path) -> Json:
    """Copy the treasury's wallet into a new file that only you can read. Run it with sudo, beside the coin's node."""
    if str(file) == "-" or os.path.lexists(file):
        raise Failure(f"{file} exists already or is no file, and no backup is replaced; name a new file")
    check_name(node, name)
    rpc = node if name is None else node.for_wallet(name)
    if not has_keys(rpc):
        raise Failure("this wallet only watches, so a copy of it could not pay; name another with --wallet")

    process = CoinProcess.find(node)
    with process.acting_as_its_user():
        data = fetch_backup(rpc, process)
    require_whole_wallet(data, "the backup that the coin's node has written")
    write_new_file(file, data)
    log(f"Copy {file} to another computer. Whoever has it can spend the wallet's coins.")
    return {"file": str(file)}


def fetch_backup(rpc: Rpc, process: CoinProcess) -> bytes:
    """A service may be able to write only to its own folder, so the node writes there first."""
    name = f"hypernode-{secrets.token_hex(8)}.dat"
    with tempfile.TemporaryDirectory(dir=process.data_folder, prefix="hypernode-") as private:
        rpc.call("backupwallet", str(Path(private, name)), timeout=None)

        # Dogecoin takes only the name from a path, and has a folder of its own for backups.
        chosen = process.directory / process.read_option("backupdir")
        for folder in Path(private), process.data_folder / "backups", process.data_folder, chosen:
            if os.path.exists(folder / name):
                try:
                    return read_bytes(folder / name, WALLET_BYTES_MAX)
                finally:
                    (folder / name).unlink()
    raise Failure(f"the coin's node has written its backup {name} to an unknown folder; its debug.log names it")


def restore_wallet(node: Rpc, name: str | None, file: Path) -> Json:
    """Put the treasury back from a backup. No wallet is overwritten. Run it with sudo, beside the coin's node.

    A node that has only one wallet, as on Dogecoin, is restarted for that.
    """
    data = read_backup(file)
    check_name(node, name)
    process = CoinProcess.find(node)
    if name is None:
        swap_wallet(node, process, data)
    else:
        add_wallet(node, process, name, data)

    rpc = node if name is None else node.for_wallet(name)
    if not has_keys(rpc):
        raise Failure("the wallet is loaded, but only watches, and cannot pay; restore the backup that has the keys")
    if lag := find_lag(rpc):
        log(f"The wallet is back. Its balance is not known yet, since {lag}.")
        return {"wallet": name, "balance": None}
    log("The wallet is back.")
    return {"wallet": name, "balance": f"{rpc.call('getbalance'):.8f}"}


def read_backup(file: Path) -> bytes:
    if str(file) != "-":
        data = read_bytes(file, WALLET_BYTES_MAX)
    elif sys.stdin.isatty():
        raise Failure("- stands for standard input, so add < FILE")
    else:
        data = sys.stdin.buffer.read(WALLET_BYTES_MAX)
    require_whole_wallet(data, "standard input" if str(file) == "-" else str(file))
    return data


def check_name(node: Rpc, name: str | None) -> None:
    has_several = node.call_optional("listwalletdir") is not None
    if has_several and name is None:
        raise Failure("this coin's node can have several wallets, so name one, as in --wallet treasury")
    if name is not None and not has_several:
        raise Failure("this coin's node has only one wallet, so leave out --wallet")


def add_wallet(node: Rpc, process: CoinProcess, name: str, data: bytes) -> None:
    # A folder called `wallets` would make the node look for all wallets in there.
    if not re.fullmatch(r"\w[\w .-]{0,99}", name) or name == "wallets":
        raise Failure(f"--wallet: a new wallet cannot be called {name!r}; choose a plain name, such as treasury")
    folder = find_wallets_folder(node, process) / name

    with process.acting_as_its_user():
        try:
            folder.mkdir(mode=0o700)
        except FileExistsError:
            problem = f"the coin's node has something called {name} already, and it stays as it is"
            raise Failure(f"{problem}; if that is not the treasury, choose another name with --wallet") from None

        try:
            write_new_file(folder / "wallet.dat", data)
            log("The coin's node loads the wallet, and looks for its coins. That can take a while.")
            load_for_good(node, name)
        except Unavailable:
            # The node may still be reading it.
            raise
        except (OSError, RpcFailure) as failure:
            shutil.rmtree(folder)
            raise Failure(f"the wallet is not put back: {failure}") from None

    if name not in node.call("listwallets"):
        raise Failure(f"the coin's node does not list the wallet {name} after loading it; see its debug.log")


def find_wallets_folder(node: Rpc, process: CoinProcess) -> Path:
    """Lets the node make a wallet without keys, and sees where it puts that."""
    probe = f"hypernode-{secrets.token_hex(8)}"
    node.call("createwallet", probe, True)
    try:
        folders = [parent for file in process.list_open_files() for parent in file.parents if parent.name == probe]
    finally:
        node.call("unloadwallet", probe)
    if not folders:
        raise Failure(f"the folder of the node's wallets is not found; it now has an empty one called {probe}")

    with process.acting_as_its_user(), suppress(FileNotFoundError):
        shutil.rmtree(folders[0])
    return folders[0].parent


def load_for_good(node: Rpc, name: str) -> None:
    """So that the node has the wallet after a restart too."""
    try:
        loaded = node.call("loadwallet", name, True, timeout=None)
    except RpcFailure as failure:
        if failure.code != RPC_MISC_ERROR or 'loadwallet "filename"' not in str(failure):
            raise
        loaded = node.call("loadwallet", name, timeout=None)
        log(f"warning: this node forgets the wallet when it stops; add the line wallet={name} to its .conf")

    for warning in filter(None, [loaded.get("warning"), *loaded.get("warnings", [])]):
        log(f"warning: the coin's node says: {warning}")
