"""Ethereum's frameworks and libraries, with their default settings, on real nodes. Choose a test with -k:

  ignition  Hardhat Ignition deploys a module
  forge     forge script deploys with CREATE2, beside --size transactions a second (100)
  confirm   ethers, viem, web3.js, web3.py and cast wait for confirmations on an idle chain, by HTTP and by WebSocket
  schemas   every served method fits ethereum/execution-apis, of which EXECUTION_APIS must name a checkout

Needs node and npm.
"""

import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from lib import counter, ethereum
from lib.commands import run
from lib.ethereum import CAST, KEY, OWNER
from lib.ethereum_schemas import Specification
from lib.waiting import wait, wait_until

FRIEND = f"0x{0xAA:040x}"
# Tools take a chain with the id 31337 for their own, and behave differently there.
CHAIN_ID = 4242
SOLJSON = ethereum.TOOLS / "node_modules/solc/soljson.js"

COUNTER = """// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;
contract Counter {
  uint public count;
  uint public changedAt;
  function add(uint amount) public { count += amount; changedAt = block.timestamp; }
}
"""
IGNITION_MODULE = """import { buildModule } from "@nomicfoundation/hardhat-ignition/modules";
export default buildModule("Garden", (m) => {
  const counter = m.contract("Counter");
  const first = m.call(counter, "add", [3], { id: "first" });
  m.call(counter, "add", [4], { id: "second", after: [first] });
  return { counter };
});
"""
FORGE_SCRIPT = """// SPDX-License-Identifier: MIT
pragma solidity ^0.8.20;
import "./Counter.sol";
interface Vm { function startBroadcast() external; function sleep(uint milliseconds) external; }
contract Deploy {
  Vm constant vm = Vm(0x7109709ECfa91a80626fF3989D68f67F5b1DD12D);
  function run() public {
    // Hundreds of blocks pass meanwhile, and forge goes on reading the one at which it began.
    vm.sleep(5000);
    vm.startBroadcast();
    Counter counter = new Counter{salt: "garden"}();
    counter.add(3);
    counter.add(4);
  }
}
"""
# forge calls this in place of a solc that it would have to download.
SOLC = f"""#!/usr/bin/env node
const solc = require("{SOLJSON.parent}");
const version = solc.version().replace(".Emscripten.clang", ".Linux.g++");
if (process.argv.includes("--version")) console.log(`solc\\nVersion: ${{version}}`);
else console.log(solc.compile(require("fs").readFileSync(0, "utf8")));
"""
WEB3_PY = """import sys, time
from web3 import Web3
eth = Web3(Web3.HTTPProvider(sys.argv[2])).eth
account = eth.account.from_key(sys.argv[1])
fields = {"to": account.address, "gas": 21000, "gasPrice": 0, "chainId": eth.chain_id}
signed = account.sign_transaction(fields | {"nonce": eth.get_transaction_count(account.address)})
receipt = eth.wait_for_transaction_receipt(eth.send_raw_transaction(signed.raw_transaction))
while eth.block_number < receipt.blockNumber + 3:
    time.sleep(1)
"""


def begin(network):
    return ethereum.begin(network.start_cluster(4, "programs"), chain_id=CHAIN_ID)[0]


def write_files(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)
    return ["env", "-C", directory, f"HOME={directory}", f"XDG_CACHE_HOME={directory}/.cache"]


def count_at(server, address):
    return int(server.ask("eth_getStorageAt", address, "0x0", "latest"), 16)


def test_ignition_deploys_with_its_defaults(network):
    one, two, *_ = begin(network)
    project = network.directory / "hardhat"
    settings = {"solidity": {"version": "0.8.39", "path": str(SOLJSON), "settings": {"evmVersion": "cancun"}},
                "networks": {"garden": {"type": "http", "url": one.url, "accounts": [KEY]}}}
    inside = write_files(project, {
        "package.json": '{"name": "garden", "version": "1.0.0", "type": "module"}',
        "hardhat.config.js": 'import ignition from "@nomicfoundation/hardhat-ignition";\n'
                             f"export default {{ plugins: [ignition], ...{json.dumps(settings)} }};\n",
        "contracts/Counter.sol": COUNTER,
        "ignition/modules/Garden.js": IGNITION_MODULE,
    })
    (project / "node_modules").symlink_to(ethereum.FRAMEWORKS / "node_modules")
    deploy = ["ignition", "deploy", "ignition/modules/Garden.js", "--network", "garden"]
    print(run(*inside, "HARDHAT_IGNITION_CONFIRM_DEPLOYMENT=false", ethereum.HARDHAT, *deploy, seconds=240))
    deployed = json.loads((project / f"ignition/deployments/chain-{CHAIN_ID}/deployed_addresses.json").read_text())
    assert count_at(two, deployed["Garden#Counter"]) == 7


def send_steadily(server, rate, stop):
    """Sends `rate` transactions a second until `stop` is set, and returns how many became final in a second."""
    begun, batches, size = time.monotonic(), [], max(1, rate // 10)
    with ThreadPoolExecutor(64) as pool:
        while not stop.wait(max(0, begun + len(batches) * size / rate - time.monotonic())):
            numbers = range(len(batches) * size, (len(batches) + 1) * size)
            signed = [counter.transaction(bytes.fromhex(FRIEND[2:]), it.to_bytes(4, "big")) for it in numbers]
            batches.append(pool.submit(server.batch, [("eth_sendRawTransaction", it) for it in signed]))
    hashes = [it for batch in batches for it in batch.result()]
    assert all(isinstance(it, str) for it in hashes), [it for it in hashes if not isinstance(it, str)][:3]
    return len(hashes) / (time.monotonic() - begun)


def test_forge_script_deploys_while_others_use_the_chain(network, size):
    one, two, *_ = begin(network)
    project, stop = network.directory / "forge", threading.Event()
    inside = write_files(project, {
        "foundry.toml": f'[profile.default]\nsolc = "{project}/solc"\nevm_version = "cancun"\n',
        "solc": SOLC,
        "src/Counter.sol": COUNTER,
        "src/Deploy.sol": FORGE_SCRIPT,
    })
    (project / "solc").chmod(0o755)
    run(*inside, ethereum.FORGE, "build")
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(send_steadily, two, size or 100, stop)
        try:
            wait("the load", 60, lambda: one.newest() > 100)
            first = one.newest()
            script = ["script", "src/Deploy.sol:Deploy", "--broadcast", "--rpc-url", one.url, "--private-key", KEY]
            print(run(*inside, ethereum.FORGE, *script, seconds=240))
        finally:
            stop.set()
    print(f"beside {load.result():.0f} transactions a second, and {one.newest() - first} blocks")
    done = json.loads((project / f"broadcast/Deploy.sol/{CHAIN_ID}/run-latest.json").read_text())
    assert count_at(two, done["transactions"][0]["contractAddress"]) == 7 and one.newest() - first > 64


def test_libraries_get_their_confirmations(network):
    one, two, *_ = begin(network)
    built = json.dumps(ethereum.token())
    clients = [(name, url) for name in ("ethers", "viem") for url in (one.url, two.ws_url)] + [("web3js", one.ws_url)]
    for name, url in clients:
        seen = json.loads(ethereum.script(f"{name}-waits", KEY, url, given=built))
        assert seen["event"] == 7 and seen["confirmations"] >= 4, (name, url, seen)
        network.log(f"{name} at {url}: {seen}")
    # cast waits only if the first request finds no receipt. So it returns at once, as it does with anvil.
    for url in one.url, two.ws_url:
        run(CAST, "send", "--confirmations", "4", "-r", url, "--private-key", KEY, FRIEND, "--value", "1")
    assert "gas used: 21000" in run(CAST, "access-list", "-r", one.url, FRIEND)
    run(ethereum.PYTHON, "-I", "-c", WEB3_PY, KEY, one.url)

    # A client that waits for the time gets it, long after the last transaction.
    wait_until(time.time() + 45)
    assert int(two.ask("eth_getBlockByNumber", "latest", False)["timestamp"], 16) > time.time() - 30


@pytest.mark.skipif(
    not os.environ.get("EXECUTION_APIS"),
    reason="the schemas are missing; set EXECUTION_APIS to a checkout of ethereum/execution-apis",
)
def test_served_methods_fit_the_schemas(network):
    server, specification, checked = begin(network)[0], Specification(os.environ["EXECUTION_APIS"]), set()

    def ask(method, *params):
        result = server.ask(method, *params)
        specification.check(method, params, result)
        checked.add(method)
        return result

    filters = [ask("eth_newFilter", {"fromBlock": "0x0"})]
    filters += [ask("eth_newBlockFilter"), ask("eth_newPendingTransactionFilter")]
    common = {"key": KEY, "chainId": CHAIN_ID, "gasLimit": 2_000_000}
    priced = {"gasPrice": 1, "maxFeePerGas": None, "maxPriorityFeePerGas": None}
    listed = {"to": FRIEND, "accessList": [{"address": FRIEND, "storageKeys": [f"0x{1:064x}"]}]}
    kinds = [{"data": ethereum.token()["code"]}, {"type": 1, **priced, **listed}, {"type": 0, **priced, "to": FRIEND}]
    signed = ethereum.sign([common | it | {"nonce": at} for at, it in enumerate(kinds)])
    hashes = [ask("eth_sendRawTransaction", it) for it in signed]
    token, unknown = ask("eth_getTransactionReceipt", hashes[0])["contractAddress"], "0x" + "11" * 32
    first = int(ask("eth_blockNumber"), 16)
    wait("an empty block", 180, lambda: server.newest() > first)
    for number in map(hex, range(first + 2)):
        block = ask("eth_getBlockByNumber", number, False)
        for kind, name in ("Number", number), ("Hash", block["hash"]):
            ask(f"eth_getBlockBy{kind}", name, True)
            ask(f"eth_getBlockTransactionCountBy{kind}", name)
            ask(f"eth_getTransactionByBlock{kind}AndIndex", name, "0x0")
            ask("eth_getBlockReceipts", name)
        for sent in [*block["transactions"], unknown]:
            ask("eth_getTransactionByHash", sent)
            ask("eth_getTransactionReceipt", sent)
    assert ask("eth_getBlockByHash", unknown, False) is None
    assert all(ask("eth_getFilterChanges", it) for it in filters) and ask("eth_getFilterLogs", filters[0])
    assert ask("eth_getLogs", {"fromBlock": "earliest", "address": token}) and ask("eth_uninstallFilter", filters[0])
    for method in "eth_getBalance", "eth_getCode", "eth_getTransactionCount":
        ask(method, token, "latest")
    ask("eth_getStorageAt", token, f"0x{2:064x}", "latest")
    for method in "eth_call", "eth_estimateGas", "eth_createAccessList":
        ask(method, {"from": OWNER, "to": token, "input": f"0xa9059cbb{0xAA:064x}{1:064x}"}, "latest")
    ask("eth_feeHistory", "0x4", "latest", [25, 75])
    for name in "chainId", "syncing", "accounts", "gasPrice", "maxPriorityFeePerGas", "blobBaseFee":
        ask(f"eth_{name}")
    ask("net_version")
    # No served method has been forgotten.
    for method in specification.methods.keys() - checked:
        assert server.ask(method)["code"] == -32601, method
    print(f"{len(checked)} methods fit")
