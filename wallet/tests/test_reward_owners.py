"""Which outputs of a coinbase count as the wallet's, on nodes that describe them differently."""

import unittest

from hypernode_wallet.coin.rpc import RPC_INVALID_ADDRESS_OR_KEY, RPC_METHOD_NOT_FOUND, Rpc, RpcFailure
from hypernode_wallet.payers.reward_owners import RewardOwners

OURS, OURS_LONG, THEIRS, NO_KEY = "02" + "11" * 32, "04" + "11" * 64, "03" + "22" * 32, "ff" * 33
TO_ADDRESS = "76a914" + "11" * 20 + "88ac"
TO_KEYS = [f"21{OURS}ac", f"41{OURS_LONG}ac"]
TO_BOTH_KEYS = f"5221{OURS}21{THEIRS}52ae"
SCRIPTS = [TO_ADDRESS, *TO_KEYS, TO_BOTH_KEYS, f"21{THEIRS}ac", f"21{NO_KEY}ac", "51"]


class NewNode(Rpc):
    """As Bitcoin Core and Litecoin 0.21, it names no address for a bare key. Here a key is its own address."""

    def __init__(self):
        pass

    def call(self, method, *params, timeout=None):
        if not hasattr(self, method):
            raise RpcFailure("Method not found", RPC_METHOD_NOT_FOUND)
        return getattr(self, method)(*params)

    def call_each(self, method, calls):
        return [self.call(method, *params) for params in calls]

    def decodescript(self, script):
        return {"address": OURS} if script == TO_ADDRESS else {}

    def getaddressinfo(self, address):
        return {"ismine": address in (OURS, OURS_LONG)}

    def getdescriptorinfo(self, descriptor):
        if NO_KEY in descriptor:
            raise RpcFailure("Pubkey is invalid", RPC_INVALID_ADDRESS_OR_KEY)
        return {"descriptor": f"{descriptor}#checksum"}

    def deriveaddresses(self, descriptor):
        return [descriptor.removeprefix("pkh(").removesuffix(")#checksum")]


class OldNode(NewNode):
    """As Dogecoin 1.14, it has no descriptors, and names the address of each key in a script."""

    def decodescript(self, script):
        keys = [key for key in (OURS, OURS_LONG, THEIRS) if key in script]
        return {"addresses": [OURS] if script == TO_ADDRESS else keys}

    def getdescriptorinfo(self, descriptor):
        raise RpcFailure("Method not found", RPC_METHOD_NOT_FOUND)


class Owners(unittest.TestCase):
    def test_address_and_bare_key_count_and_nothing_else(self):
        for node in NewNode(), OldNode():
            self.assertEqual(RewardOwners(node).select_own(SCRIPTS), [TO_ADDRESS, *TO_KEYS])
