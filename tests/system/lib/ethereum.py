"""Ethereum's tools, and chains beside nodes. The tests of the EVM and `benches/beside-anvil` use it."""

import http.client
import json
import os
import platform
from pathlib import Path

from .commands import CACHE, run
from .waiting import wait

TOOLS = CACHE / "ethereum"
MACHINE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine())
NPM_INSTALL = ["npm", "install", "--ignore-scripts", "--no-audit", "--no-fund"]
FROM_NPM = [f"@foundry-rs/{it}-linux-{MACHINE}@1.7.1" for it in ("cast", "anvil")]
FROM_NPM += ["ethers@6.18", "viem@2.58", "solc@0.8.39", "@openzeppelin/contracts@5"]
CAST, ANVIL = (str(TOOLS / f"node_modules/@foundry-rs/{it}-linux-{MACHINE}/bin/{it}") for it in ("cast", "anvil"))
PYTHON = str(TOOLS / "python/bin/python")
# Only `test_evm_tools.py` needs these.
FRAMEWORKS = CACHE / "ethereum-frameworks"
FRAMEWORKS_FROM_NPM = [f"@foundry-rs/forge-linux-{MACHINE}@1.7.1", "web3@4.16"]
FRAMEWORKS_FROM_NPM += ["hardhat@3.18.0", "@nomicfoundation/hardhat-ignition@3.1"]
FORGE = str(FRAMEWORKS / f"node_modules/@foundry-rs/forge-linux-{MACHINE}/bin/forge")
HARDHAT = FRAMEWORKS / "node_modules/.bin/hardhat"
CHAIN_ID, ANVIL_PORT = 31337, 8600
# The first account of every anvil. Everybody knows its key.
KEY = "0xac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80"
OWNER = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266"


def install():
    ready = TOOLS / "ready"
    if not ready.exists() or ready.read_text().split() != FROM_NPM:
        TOOLS.mkdir(parents=True, exist_ok=True)
        run(*NPM_INSTALL, "--prefix", TOOLS, *FROM_NPM)
        run("chmod", "+x", CAST, ANVIL)
        run("python3", "-m", "venv", TOOLS / "python")
        run(PYTHON, "-m", "pip", "install", "--quiet", "web3==8.0.*")
        (TOOLS / "token.json").write_text(script("compile"))
        ready.write_text(" ".join(FROM_NPM))


def install_frameworks():
    install()
    ready = FRAMEWORKS / "ready"
    if not ready.exists() or ready.read_text().split() != FRAMEWORKS_FROM_NPM:
        FRAMEWORKS.mkdir(parents=True, exist_ok=True)
        run(*NPM_INSTALL, "--prefix", FRAMEWORKS, *FRAMEWORKS_FROM_NPM)
        run("chmod", "+x", FORGE)
        ready.write_text(" ".join(FRAMEWORKS_FROM_NPM))


def script(*words, given=None):
    """Runs a part of ethereum.cjs."""
    file = Path(__file__).with_suffix(".cjs")
    return run("env", f"NODE_PATH={TOOLS}/node_modules:{FRAMEWORKS}/node_modules", "node", file, *words, given=given)


def token():
    return json.loads((TOOLS / "token.json").read_text())


def sign(transactions):
    """Each has a `key`, and what ethers takes."""
    return json.loads(script("sign", given=json.dumps([{"chainId": CHAIN_ID, **it} for it in transactions])))


class Rpc:
    def __init__(self, port):
        self.port, self.url = port, f"http://127.0.0.1:{port}"
        self.ws_url = f"ws://127.0.0.1:{port}"

    def post(self, body, headers=None):
        return self.request("POST", body, {"Content-Type": "application/json"} | (headers or {}))

    def request(self, method, body=None, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=120)
        connection.request(method, "/", body, headers or {})
        answer = connection.getresponse()
        return answer, answer.read()

    def batch(self, calls):
        """The result or the error of each."""
        body = [{"jsonrpc": "2.0", "id": at, "method": it[0], "params": it[1:]} for at, it in enumerate(calls)]
        answers = sorted(json.loads(self.post(json.dumps(body))[1]), key=lambda it: it["id"])
        return [it.get("result", it.get("error")) for it in answers]

    def ask(self, *call):
        return self.batch([call])[0]

    def newest(self):
        return int(self.ask("eth_blockNumber"), 16)

    def has_begun(self):
        try:
            return isinstance(self.ask("eth_chainId"), str)
        except OSError:
            return False


def serve(node, *options):
    """Runs the chain beside a node."""
    words = ["--api", node.socket, "--listen", str(8540 + node.number), *options]
    return node.spawn("evm", os.environ["HYPERNODE_EVM"], *words)


def begin(net, *options, chain_id=CHAIN_ID):
    """Begins a chain on a cluster, and returns its servers and their processes."""
    new = ["new", "default", "--chain-id", str(chain_id), "--fund", f"{OWNER}=10000ether"]
    run(os.environ["HYPERNODE_EVM"], *new, "--api", net[1].socket)
    processes = [serve(it, *options) for it in net]
    servers = [Rpc(8540 + it.number) for it in net]
    wait("the chain", 180, lambda: all(it.has_begun() for it in servers))
    return servers, processes


def anvil(network, *options):
    network.spawn_here("anvil", ANVIL, "--silent", "--port", str(ANVIL_PORT), "--hardfork", "cancun", *options)
    wait("anvil", 180, Rpc(ANVIL_PORT).has_begun)
    return Rpc(ANVIL_PORT)
