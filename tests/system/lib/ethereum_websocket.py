"""Tries the WebSocket of a chain: its URL, an allowed origin and a signed transaction as arguments. Prints its hash."""

import json
import sys
from contextlib import ExitStack

from websockets.exceptions import ConnectionClosedError, InvalidStatus
from websockets.sync.client import connect

url, site, signed = sys.argv[1:]


def request(method, *params):
    return {"jsonrpc": "2.0", "id": method, "method": method, "params": params}


def receive(socket):
    return json.loads(socket.recv(120))


def ask(socket, method, *params):
    socket.send(json.dumps(request(method, *params)))
    return receive(socket)["result"]


def status(**options):
    try:
        with connect(url, **options):
            return 101
    except InvalidStatus as error:
        return error.response.status_code


assert status(origin=site) == 101 and status(origin="https://evil.example.org") == 403
assert status(additional_headers={"X-Forwarded-For": "203.0.113.9"}) == 403

with connect(url) as listener, connect(url, max_size=None) as sender:
    # This returns 1 MiB, which comes in many frames.
    overrides = {f"0x{0xEE:040x}": {"code": "0x621000005ff3"}}
    assert len(ask(sender, "eth_call", {"to": f"0x{0xEE:040x}"}, "latest", overrides)) == 2 + 2 * 2**20
    sender.send(json.dumps([request("eth_chainId"), request("net_version")]).encode())
    assert [it["id"] for it in receive(sender)] == ["eth_chainId", "net_version"]
    # The server holds only some of these at once.
    for _ in range(600):
        sender.send(json.dumps(request("eth_blockNumber")))
    [newest] = {int(receive(sender)["result"], 16) for _ in range(600)}

    heads, hashes = ask(listener, "eth_subscribe", "newHeads"), ask(sender, "eth_subscribe", "newPendingTransactions")
    sender.send(json.dumps(request("eth_sendRawTransaction", signed)))
    notification, answer = sorted([receive(sender), receive(sender)], key=lambda it: "id" in it)
    assert notification["params"] == {"subscription": hashes, "result": answer["result"]}
    # The transaction's block is followed by empty ones.
    seen = [receive(listener)["params"] for _ in range(4)]
    assert {it["subscription"] for it in seen} == {heads}
    assert [int(it["result"]["number"], 16) - newest for it in seen] == [1, 2, 3, 4]
    assert [int(it["result"]["gasUsed"], 16) for it in seen] == [21_000, 0, 0, 0]

    try:
        sender.send(" " * (2**20 + 1))
        raise AssertionError(receive(sender))
    except ConnectionClosedError as error:
        assert "1 MiB" in error.rcvd.reason

with ExitStack() as stack:
    for count in range(200):
        try:
            stack.enter_context(connect(url))
        except InvalidStatus as error:
            # A closed connection keeps its place for a moment.
            assert error.response.status_code == 503 and 120 <= count <= 128, count
            break
    else:
        raise AssertionError("there is no limit")
print(answer["result"])
