"""Chains of the EVM on real nodes, with real wallets. Choose a test with -k:

  clients   ethers, viem, web3.py and cast deploy and use an ERC-20 through different members, and get what anvil gives
  members   wrong and overtaken requests; web sites; one root; a newcomer with a snapshot; a node of another network
  port      WebSocket, the page, and who may use them; confirmations; a member without a quorum

Needs node and npm.
"""

import json
import os
import re
import time
from pathlib import Path

from lib import ethereum
from lib.commands import run
from lib.ethereum import CAST, KEY, OWNER, Rpc
from lib.waiting import wait, wait_until

FRIEND = f"0x{0xAA:040x}"


def with_cast(one, two, three):
    def send(url, *words):
        return json.loads(run(CAST, "send", "--json", "-r", url, "--private-key", KEY, *words))

    deployed = send(one, "--create", ethereum.token()["code"])
    address = deployed["contractAddress"]
    sent = send(two, address, "transfer(address,uint256)", FRIEND, "7")
    event = "Transfer(address indexed, address indexed, uint256)"
    query = ["--from-block=0", f"--address={address}", event, "", FRIEND]
    logs = json.loads(run(CAST, "logs", "--json", "-r", three, *query))
    refused = run(CAST, "send", "-r", two, "--private-key", KEY, address, "never()", fails=True)
    return json.dumps({
        "address": address,
        "receipts": [[it["status"], it["gasUsed"]] for it in (deployed, sent)],
        "balance": int(run(CAST, "call", "-r", three, address, "balanceOf(address)(uint256)", FRIEND)),
        "logs": [[it["blockNumber"] == sent["blockNumber"], it["topics"], it["data"]] for it in logs],
        "reasons": [re.search("execution reverted: [^,]*", refused)[0]],
    })


def test_clients_get_what_anvil_gives(network):
    servers, _ = ethereum.begin(network.start_cluster(4, "programs"))
    anvil, built = ethereum.anvil(network), json.dumps(ethereum.token())
    web3 = Path(ethereum.__file__).with_name("ethereum_web3.py")
    steps = {
        "ethers": lambda *urls: ethereum.script("ethers", KEY, *urls, given=built),
        "viem": lambda *urls: ethereum.script("viem", KEY, *urls, given=built),
        "web3.py": lambda *urls: run(ethereum.PYTHON, "-I", web3, KEY, *urls, given=built),
        "cast": with_cast,
    }
    for at, (name, step) in enumerate(steps.items()):
        ours = json.loads(step(*((servers * 2)[at + it].url for it in range(3))))
        theirs = json.loads(step(*[anvil.url] * 3))
        assert ours == theirs, f"{name}\nours:  {ours}\nanvil: {theirs}"
        assert ours["balance"] == 7 and ours["logs"] and ours["reasons"][0].endswith("not today"), ours
        print(f"{name}: as with anvil: {ours['receipts']}, {ours['reasons'][:2]}")
    # The same bytes give the same objects, but for the block's name and the price that was paid.
    for kind in 0, 1, 2:
        prices = {"gasPrice": 10**9, "maxFeePerGas": None, "maxPriorityFeePerGas": None}
        if kind == 2:
            prices = {"maxFeePerGas": 10**9, "maxPriorityFeePerGas": 1}
        fields = {"key": KEY, "type": kind, "nonce": 8 + kind, "to": ours["address"], "gasLimit": 99_000, **prices}
        [signed] = ethereum.sign([fields | {"data": f"0xa9059cbb{0xAA:064x}{1:064x}"}])
        found = []
        for server in servers[0], anvil:
            sent = server.ask("eth_sendRawTransaction", signed)
            wait("its receipt", 180, lambda server=server, sent=sent: server.ask("eth_getTransactionReceipt", sent))
            block = server.ask("eth_getBlockByHash", server.ask("eth_getTransactionReceipt", sent)["blockHash"], False)
            found.append([without_block(server.ask(f"eth_getTransaction{it}", sent)) for it in ("ByHash", "Receipt")]
                         + [block[it] for it in ("transactionsRoot", "receiptsRoot", "logsBloom", "transactions")])
        assert found[0] == found[1], f"type {kind}\nours:  {found[0]}\nanvil: {found[1]}"


def without_block(value):
    if isinstance(value, list):
        return [without_block(it) for it in value]
    if isinstance(value, dict):
        left_out = {"blockHash", "blockNumber", "blockTimestamp", "blobGasPrice", "gasPrice", "effectiveGasPrice"}
        return {name: without_block(it) for name, it in value.items() if name not in left_out}
    return value


def test_members_refuse_wrong_requests_and_reach_one_root(network):
    net = network.start_cluster(4, "devnet")
    (one, two, *_), processes = ethereum.begin(net, "--allow-origin", "https://app.example.org", "--no-empty-blocks")
    processes[3].kill()
    run("rm", "-r", net[4].directory / "data/programs")
    new = [os.environ["HYPERNODE_EVM"], "new", "--api", net[2].socket, "default", "--chain-id"]
    assert "another chain default" in run(*new, "5", fails=True)
    assert "mistyped" in run(*new, "5", f"--fund={OWNER.replace('F', 'f', 1)}=1", fails=True)

    transfers = [{"key": KEY, "nonce": it, "to": FRIEND, "value": 1, "gasLimit": 21_000} for it in range(6)]
    *signed, late, other, large = ethereum.sign([*transfers, transfers[0] | {"nonce": 9}, transfers[0] | {"chainId": 1},
                                                 transfers[0] | {"nonce": 6, "gasLimit": 9_000_000}])
    blocks = two.ask("eth_newBlockFilter")
    hashes = one.batch([("eth_sendRawTransaction", it) for it in reversed(signed)])
    # Blocks 1 and 2 deploy the well-known contracts.
    assert [int(two.ask("eth_getTransactionReceipt", it)["blockNumber"], 16) for it in hashes] == [8, 7, 6, 5, 4, 3]
    assert two.ask("eth_sendRawTransaction", signed[0]) == hashes[-1]
    assert [two.ask("eth_getBalance", FRIEND, it) for it in ("0x4", "latest")] == ["0x2", "0x6"]
    assert [len(two.ask("eth_getFilterChanges", blocks)) for _ in range(2)] == [6, 0]
    refusals = one.batch([*(("eth_sendRawTransaction", it) for it in (late, other, large, "0x03c0", "0xzz")),
                          ("eth_getBalance", "0x12"), ("eth_subscribe", "newHeads")])
    reasons = ["nonce too high", "chain id", "block gas limit", "type 3", "expected bytes", "address", "ws://"]
    assert all(why in it["message"] for why, it in zip(reasons, refusals, strict=True)), refusals
    assert b"-32700" in one.post("{")[1] and b"-32600" in one.post("[1]")[1] and b"-32600" in one.post("7")[1]
    assert one.post("[]", {"Origin": "https://evil.example.org"})[0].status == 403
    site = "https://app.example.org"
    assert one.post("[]", {"Origin": site})[0].getheader("Access-Control-Allow-Origin") == site

    many = ethereum.sign([transfers[0] | {"nonce": 6 + it} for it in range(300)])
    assert all(isinstance(it, str) for it in one.batch([("eth_sendRawTransaction", it) for it in reversed(many)]))
    wait("a snapshot", 180, lambda: net[4].status()["spaces"][0]["snapshot"])
    ethereum.serve(net[4], "--no-empty-blocks")
    wait("the newcomer", 180, Rpc(8544).has_begun)
    assert "starts from the snapshot" in (net[4].directory / "evm.log").read_text()
    assert Rpc(8544).ask("eth_getBlockByNumber", "latest", True) == one.ask("eth_getBlockByNumber", "latest", True)
    one.ask("eth_sendRawTransaction", ethereum.sign([transfers[0] | {"nonce": 306}])[0])
    wait("one root", 180, lambda: len((net[4].status()["spaces"][0]["root"] or {}).get("agree", [])) == 4)

    net[2].kill()
    run("rm", "-r", net[2].socket)
    found = ["network", "new", "--for", "programs", "--name", "two", "--as", "ben", "--clock", "local", "--no-start"]
    directory, same_socket = network.directory / "other", f"HYPERNODE_API_SOCKET={net[2].socket}"
    run(network.program, *found, "--dir", directory, "--listen", "127.0.0.1:6969")
    network.spawn_here("other", "env", same_socket, network.program, "run", "--config", directory)
    assert processes[1].wait(60) == 1 and "another network" in (net[2].directory / "evm.log").read_text()


def test_port_serves_websockets_and_its_page_and_says_when_it_has_no_quorum(network):
    net, site = network.start_cluster(4, "programs"), "https://app.example.org"
    (one, two, *_), _ = ethereum.begin(net, "--allow-origin", site)
    signed = ethereum.sign([{"key": KEY, "nonce": it, "to": FRIEND, "value": 1, "gasLimit": 21_000} for it in range(2)])

    # A wallet that only polls makes nobody write.
    end = time.time() + 6
    wait("six seconds of polls", 60, lambda: one.newest() != 2 or time.time() > end)
    assert one.newest() == 2

    extension = "moz-extension://3f2b-11aa"
    for origin in extension, "moz-extension://$(reboot)":
        assert one.post("[]", {"Origin": origin})[0].status == 403
    answer, page = one.request("GET", headers={"User-Agent": "Mozilla/5.0", "Host": "<b>board"})
    assert answer.status == 403
    # A port that is not on loopback takes any proxy's word for its name. This one has no chain yet.
    words = ["--api", net[1].socket, "--chain", "open", "--listen", "0.0.0.0:8550"]
    net[1].spawn("open", os.environ["HYPERNODE_EVM"], *words)
    wait("the open port", 60, lambda: "answers JSON-RPC" in (net[1].directory / "open.log").read_text())
    page = Rpc(8550).request("GET", headers={"X-Forwarded-Host": "<b>"})[1]
    assert b"http://&lt;b&gt;" in page and b"has not begun" in page
    answer, page = one.request("GET", headers={"User-Agent": "Mozilla/5.0"})
    assert answer.status == 200 and "default-src 'none'" in answer.getheader("Content-Security-Policy")
    for words in one.url, str(ethereum.CHAIN_ID), extension, "--allow-origin", "Multicall3", "CREATE2":
        assert words in page.decode(), words
    assert b"reboot" not in page

    script = Path(ethereum.__file__).with_name("ethereum_websocket.py")
    sent = run(ethereum.PYTHON, "-I", script, two.ws_url, site, signed[0]).strip()

    # The subscriber has gone, and so the blocks end.
    wait_until(time.time() + 3)
    newest = one.newest()
    wait_until(time.time() + 4)
    assert one.newest() == newest

    receipt = one.ask("eth_getTransactionReceipt", sent)
    net[3].kill()
    net[4].kill()
    wait("the loss of the quorum", 60, lambda: isinstance(one.ask("eth_blockNumber"), dict))
    begun = time.monotonic()
    assert one.ask("eth_chainId") == hex(ethereum.CHAIN_ID) and one.ask("eth_getTransactionReceipt", sent) == receipt
    assert one.ask("eth_getBalance", FRIEND, receipt["blockNumber"]) == "0x1"
    refusals = [one.ask("eth_getBalance", FRIEND, "latest"), one.ask("eth_sendRawTransaction", signed[1])]
    assert all("voters" in it["message"] for it in refusals) and time.monotonic() - begun < 15, refusals
