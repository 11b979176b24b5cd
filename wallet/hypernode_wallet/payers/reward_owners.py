"""Tells which of the scripts that blocks pay to are a wallet's own."""

import re
from collections.abc import Collection

from ..coin.rpc import RPC_INVALID_ADDRESS_OR_KEY, Rpc, RpcFailure
from ..coin.wallet import has_address, list_addresses

BARE_KEY = re.compile("(21.{66}|41.{130})ac")
BARE_MULTISIG = re.compile("(5.|60)(21.{66}|41.{130})+(5.|60)ae")


class RewardOwners:
    def __init__(self, rpc: Rpc) -> None:
        self.rpc = rpc
        self.is_own: dict[str, bool] = {}

    def select_own(self, scripts: Collection[str]) -> list[str]:
        new = [script for script in scripts if script not in self.is_own]
        for script, address in zip(new, list_addresses(self.rpc, new), strict=True):
            owner = self.find_owner(script, address)
            self.is_own[script] = bool(owner and has_address(self.rpc, owner))
        return [script for script in scripts if self.is_own[script]]

    def find_owner(self, script: str, address: str | None) -> str | None:
        """The address whose key can spend a script. `address` is what the node's `decodescript` says.

        For a bare public key, old nodes name its address, and new ones name none. For a bare script of several keys,
        old nodes name the address of the first, whose owner may not be able to spend it.
        """
        if BARE_MULTISIG.fullmatch(script):
            return None
        if address or not BARE_KEY.fullmatch(script):
            return address

        try:
            described = self.rpc.call_optional("getdescriptorinfo", f"pkh({script[2:-2]})")
        except RpcFailure as failure:
            # Any miner can write bytes that are no key.
            if failure.code == RPC_INVALID_ADDRESS_OR_KEY:
                return None
            raise
        return str(self.rpc.call("deriveaddresses", described["descriptor"])[0]) if described else None
