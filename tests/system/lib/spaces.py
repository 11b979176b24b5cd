"""The store on the boards of `boards.py`: a quick way to found a network, and a client for etcd's JSON API."""

import base64
import contextlib
import http.client
import json
import socket
from pathlib import Path

from .boards import SHORT_SLOT_SECONDS, SHORT_SLOTS, entered
from .cluster import has_switched
from .commands import children
from .gateway import coded
from .waiting import wait

STORE = "kv1:default"
ETCD_PORT = 2379


def found_together(network, profile, *boards):
    """Starts a network that has all these boards as founders, which saves the rounds that joining takes.

    Returns when each serves the store, and the switch is over if their program knows one.
    """
    first, *others = boards
    first.forward_port()
    options = ["--for", profile, "--name", "village", "--as", first.name, "--clock", "local", "--start", "10s"]
    if profile == "friends" and not network.has_defaults:
        options += ["--slot", f"{SHORT_SLOT_SECONDS}s", "--slots", str(SHORT_SLOTS)]
    first.write_settings()
    for board in others:
        board.settings = board.settings | {"peers": [first.public_address]}
        board.write_settings()
        key = board.ask("key", "new", board.directory / "key.pem")["public_key"]
        options += ["--member", f"{board.name}={key}"]
    first.ask("network", "new", *options, "--no-start", "--dir", first.directory)
    for board in others:
        board.ask("init", "--network", first.directory / "network.toml", "--dir", board.directory)
    for board in boards:
        board.start()

    def is_ready(board):
        status = board.ask("status")
        return status["rules"]["pace_ms"] and has_switched(status) and Etcd(board).count("") == 0

    for board in boards:
        wait(f"the store of {board}", network.rounds(12), lambda it=board: is_ready(it))
    # A round takes its pace from an earlier round's seal. Until then each write waits for the next slot.
    paced = first.ask("status")["seal"]["round"] + 2
    wait("the pace", network.rounds(3), lambda: (first.ask("status")["round"] or 0) >= paced)
    network.log(f"{len(boards)} members serve the store")


def post(board, port, path, body):
    """The JSON answer of a port on the board's loopback, or of a Unix socket. Asserts that its status is 200."""
    try:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1")) as connection:
            is_unix = isinstance(port, Path)
            with entered(board.machine):
                connection.sock = socket.socket(socket.AF_UNIX if is_unix else socket.AF_INET)
            connection.sock.settimeout(40)
            connection.sock.connect(str(port) if is_unix else ("127.0.0.1", port))
            connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
            answer = connection.getresponse()
            text = answer.read()
    except (OSError, http.client.HTTPException) as error:
        raise AssertionError(f"{board}: {path}: {error}") from None
    assert answer.status == 200, f"{board}: {path}: {answer.status} {text.decode()}"
    return json.loads(text)


def prefix(text):
    """The fields of a request that name all keys that begin with this text."""
    return {"key": coded(text or "\0"), "range_end": coded(text[:-1] + chr(ord(text[-1]) + 1) if text else "\0")}


class Etcd:
    def __init__(self, board, port=ETCD_PORT):
        self.board, self.port = board, port

    def ask(self, path, body):
        return post(self.board, self.port, f"/v3/{path}", body)

    def put(self, key, value, **fields):
        """Returns the new revision."""
        return int(self.ask("kv/put", {"key": coded(key), "value": coded(value), **fields})["header"]["revision"])

    def range(self, text, **fields):
        return self.ask("kv/range", prefix(text) | fields)

    def count(self, text, **fields):
        return int(self.range(text, count_only=True, **fields).get("count", 0))

    def values(self, text, **fields):
        """The keys that begin with a text, with their values."""
        pairs = ((it["key"], it.get("value", "")) for it in self.range(text, **fields).get("kvs", []))
        return {base64.b64decode(key).decode(): base64.b64decode(value).decode() for key, value in pairs}


def space(board, topic):
    """What the board's status says of a key space."""
    found = [it for it in board.ask("status")["spaces"] if it["topic"] == topic]
    assert found, f"{board} does not run {topic}"
    return found[0]


def store_process(board):
    """The id of the store's process, which is the node's only child."""
    found = children(board.node.pid)
    assert len(found) == 1, f"the node of {board} has the children {found}"
    return found[0]
