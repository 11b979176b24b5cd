"""`examples/verify.py` finds the founders in the definition of a network with its own collateral."""

import runpy
import tomllib
from pathlib import Path

ROOT = Path(__file__).parents[2]
BASE32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"


def test_founders_follow_a_custom_collateral():
    reader = runpy.run_path(str(ROOT / "examples/verify.py"))["Reader"]
    public = ROOT / "tests/released/0.4.0/public"
    bits = "".join(f"{BASE32.index(it):05b}" for it in (public / "network.line").read_text().strip()[8:-8])
    line = reader(bytes(int(bits[at : at + 8], 2) for at in range(0, len(bits) - 7, 8)))
    line.byte()
    founders = reader(line.bytes(line.number())).founders()
    network = tomllib.loads((public / "network.toml").read_text())
    assert network["ledger"]["collateral"] == 50
    assert founders == [(bytes.fromhex(it["public_key"]), it["weight"]) for it in network["founders"]]
