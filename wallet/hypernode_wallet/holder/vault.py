"""Opens the vault: the second wallet in which releases up to 0.7.0 have put a holder's collaterals.

Nothing goes into a vault any more. It stays closed, except while one of our commands looks into it or empties it.
"""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from ..base.common import Failure, log
from ..coin.rpc import Rpc, RpcFailure, Unavailable
from ..coin.wallet import name_of

VAULT_SUFFIX = "hypernode-collateral"


@dataclass(frozen=True)
class Wallets:
    # The one that the holder has named.
    own: Rpc
    vault: Rpc | None = None

    @property
    def both(self) -> list[Rpc]:
        return [self.own, self.vault] if self.vault else [self.own]


def vault_name(rpc: Rpc) -> str:
    # A wallet's name may be empty, or a path.
    name = re.sub(r"[/\\:]", "_", name_of(rpc))
    return f"{name}-{VAULT_SUFFIX}".lstrip("-")


def list_vaults(rpc: Rpc) -> list[str]:
    """The vaults of all wallets on this node. A wallet that was restored under another name has not its own."""
    listed = rpc.call_optional("listwalletdir") or {"wallets": []}
    return sorted(it["name"] for it in listed["wallets"] if it["name"].endswith(VAULT_SUFFIX))


def advise_on_other_vaults(rpc: Rpc) -> str:
    others = [it for it in list_vaults(rpc) if it != vault_name(rpc)]
    return f"to look into another collateral wallet, add --vault with one of: {', '.join(others)}" if others else ""


@contextmanager
def open_wallets(rpc: Rpc, named_vault: str | None = None) -> Iterator[Wallets]:
    """Gives the holder's wallet, and its vault if it has one. `named_vault` is another vault in place of that."""
    vaults = list_vaults(rpc)
    if named_vault is not None and named_vault not in vaults:
        raise Failure(f"--vault: the coin's node has no collateral wallet {named_vault!r}; `holdings` lists them")
    if not vaults or (name := named_vault or vault_name(rpc)) not in vaults:
        yield Wallets(rpc)
        return

    # A node has no default wallet while the vault is loaded too.
    wallets = Wallets(rpc.for_wallet(name_of(rpc)), rpc.for_wallet(name))
    if name in rpc.call("listwallets"):
        yield wallets
    elif load_vault(rpc, name):
        try:
            yield wallets
        finally:
            unload_vault(rpc, name)
    else:
        yield Wallets(rpc)


def load_vault(rpc: Rpc, name: str) -> bool:
    """A node that prunes cannot load a wallet that was closed for long. An empty vault must not stop all commands."""
    try:
        # A wallet that was closed for months has many blocks to read.
        rpc.call("loadwallet", name, timeout=None)
        return True
    except Unavailable:
        raise
    except RpcFailure as failure:
        log(f"warning: the wallet {name} cannot be opened, so any coins in it are left out: {failure}")
        return False


def unload_vault(rpc: Rpc, name: str) -> None:
    try:
        rpc.for_wallet(name).call("unloadwallet")
    except RpcFailure as failure:
        # An error here would hide that a transaction was sent.
        log(f"warning: the wallet {name} is still loaded: {failure}")
