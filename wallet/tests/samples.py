"""Networks, transactions and a coin's node in memory, for tests that need no real coin."""

import hashlib
import json
from dataclasses import replace
from pathlib import Path

from hypernode_wallet.base.network import Network
from hypernode_wallet.coin.rpc import RPC_METHOD_NOT_FOUND, Rpc

OLD_FORM = Network("coin", prefix=0x7F, collateral=25, start_height=1)
NEW_FORM = replace(OLD_FORM, has_rules=True)
ADDRESS = "tNkj8rbvSirfvMpyhPGMZTZsRGPMWaPzcU"
NODE = f"203.0.113.2:6969:{ADDRESS}"
SCRIPT, REWARD_SCRIPT, TXID = "0014" + "aa" * 20, "0014" + "bb" * 20, "cc" * 32


def transaction(*outputs, spends=()):
    """Each output is an amount, or the bytes of a payload."""
    pairs = [(0, f"6a{len(it):02x}{it.hex()}") if isinstance(it, bytes) else (it, SCRIPT) for it in outputs]
    vout = [{"value": value, "scriptPubKey": {"hex": script}} for value, script in pairs]
    return {"txid": TXID, "vin": [{"txid": TXID, "vout": it} for it in spends], "vout": vout}


def refusal(code, message):
    return 500, json.dumps({"result": None, "error": {"code": code, "message": message}}).encode()


class FakeNode(Rpc):
    """Answers from its `blocks`, after it has given all HTTP responses in `troubles`."""

    def __init__(self):
        super().__init__("127.0.0.1:1", Path("unused"))
        self.blocks, self.troubles, self.mined = [{"hash": "genesis"}], [], 0
        self.methods = {
            "getblockchaininfo": lambda: {"blocks": len(self.blocks) - 1},
            "getblockhash": lambda height: self.blocks[height]["hash"],
            "getblockheader": lambda name: {"hash": name, "time": 7},
            "getblock": lambda name, _: next(it for it in self.blocks if it["hash"] == name),
        }

    def mine(self, *transactions, count=1):
        for _ in range(count):
            self.mined += 1
            header = {"hash": f"block {self.mined}", "previousblockhash": self.blocks[-1]["hash"], "mediantime": 7}
            self.blocks.append(header | {"height": len(self.blocks), "tx": [transaction(50), *transactions]})

    def post(self, request, timeout):
        call = json.loads(request)
        if self.troubles:
            return self.troubles.pop(0)
        if isinstance(call, list):
            answers = [json.loads(self.post(json.dumps(it), timeout)[1]) | {"id": it["id"]} for it in call]
            return 200, json.dumps(answers).encode()
        if call["method"] not in self.methods:
            return refusal(RPC_METHOD_NOT_FOUND, "Method not found")
        result = self.methods[call["method"]](*call["params"])
        return result if isinstance(result, tuple) else (200, json.dumps({"result": result}).encode())


def sha224(data):
    return hashlib.sha224(data).hexdigest()
