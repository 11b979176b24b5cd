"""Draws .conf files, and shows where `litecoin-cli` and the wallet tool go with each, and with which login.

No file includes another, since only the node follows `includeconf`.
"""

import base64
import random
import subprocess
import threading
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from itertools import product
from pathlib import Path

import pytest

from .commands import REPOSITORY

# The address and port that were called, the login, and the wallet.
Call = tuple[tuple[str, int], bytes, str]
PORTS = (9332, 19332, 19443, 9340, 9341)
VALUES = {
    "rpcuser": ["anna", "", "a b", "ännä"],
    "rpcpassword": ["secret", "", "a=b:c", '"quoted"', "two words", "p\xa0w\xa0", "p\udce4ss"],
    "rpcport": ["9340", "9341", "+9340", "9341x", "09340"],
    "rpcconnect": ["127.0.0.2", "127.0.0.2:9341", "localhost", "127.0.0.1:9340"],
    "rpccookiefile": ["other.cookie", "{top}/whole.cookie"],
    "rpcwallet": ["holder", "my wallet"],
    "datadir": ["{top}/elsewhere", ""],
    "regtest": ["1", "0", "", "true", "2"],
    "testnet": ["1", "0"],
    "chain": ["regtest", "main", "test"],
    "server": ["1"],
}


def draw_line(draw: random.Random, top: Path) -> str:
    if draw.random() < 0.2:
        return draw.choice(["", "# rpcport=1", "[main]", "[regtest]", "[test] # a comment", " [main] ", "[other]"])

    key = draw.choice([*VALUES, "rpcpassword", "rpcport"])
    value = draw.choice(VALUES[key]).format(top=top)
    if key in ("rpcpassword", "rpcuser", "regtest", "testnet") and draw.random() < 0.1:
        key, value = f"no{key}", draw.choice(["1", "0", ""])
    prefix = draw.choice(["main.", "regtest.", "test.", "Main.", *[""] * 12])
    comment = draw.choice(["#RPC", " # mine", "\t ", *[""] * 8])
    return f"{draw.choice(['', '', '  '])}{prefix}{key}{draw.choice(['=', '=', ' = '])}{value}{comment}"


def draw_conf(draw: random.Random, top: Path) -> bytes:
    end = draw.choice(["\n", "\n", "\r\n"])
    text = end.join(draw_line(draw, top) for _ in range(draw.randint(1, 8))) + draw.choice([end, ""])
    return (draw.choice(["\ufeff", *[""] * 7]) + text).encode(errors="surrogateescape")


class ConfTrial(ExitStack):
    """A home with a cookie in every place that a drawn file can name, and a listener at each of its ports."""

    def __init__(self, top: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__()
        self.top, self.calls = top, list[Call]()
        monkeypatch.syspath_prepend(REPOSITORY / "wallet")
        monkeypatch.setenv("HOME", str(top))

        (top / "whole.cookie").write_text("__cookie__:whole")
        for data, chain in product((".litecoin", "elsewhere"), ("", "regtest", "testnet4")):
            (folder := top / data / chain).mkdir(exist_ok=True)
            for name in ".cookie", "other.cookie":
                (folder / name).write_text(f"__cookie__:{folder / name}")

        for port in PORTS:
            server = self.enter_context(HTTPServer(("0.0.0.0", port), self.make_handler()))
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.callback(server.shutdown)

    def make_handler(self) -> type[BaseHTTPRequestHandler]:
        calls = self.calls

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                login = base64.b64decode(self.headers["Authorization"].split()[-1])
                calls.append((self.connection.getsockname(), login, self.path))
                self.wfile.write(b'HTTP/1.0 200 OK\r\n\r\n{"result": 1, "error": null}')

        return Handler

    def compare(self, conf: bytes) -> tuple[list[Call], list[Call]]:
        """The calls of the coin's client, and those of the tool."""
        from hypernode_wallet.base.common import Failure
        from hypernode_wallet.base.network import Network
        from hypernode_wallet.coin.coins import locate_node

        (self.top / ".litecoin/litecoin.conf").write_bytes(conf)
        self.calls.clear()
        subprocess.run(["litecoin-cli", "getblockcount"], capture_output=True, timeout=60)
        theirs = self.calls.copy()

        self.calls.clear()
        with suppress(Failure, OSError):
            locate_node(Network("coin", 0, 1, 1, coin="litecoin"), None, None).call("getblockcount")
        return theirs, self.calls.copy()
