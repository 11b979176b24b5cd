"""Bismuth's node. It takes JSON texts on a TCP connection, each after ten digits for its length."""

import json
import re
import socket
from decimal import Decimal
from typing import Any

from ..base.common import Failure
from ..coin.rpc import RpcFailure, Unavailable

DEFAULT_NODE = "127.0.0.1:5658"
LENGTH_DIGITS, ANSWER_BYTES_MAX, TIMEOUT_SECONDS = 10, 32 << 20, 120

# Time, sender, recipient, amount, signature, public key, operation and data.
Transaction = list[str]


class BismuthNode:
    def __init__(self, address: str | None) -> None:
        found = re.fullmatch(r"\[?(.+?)\]?:(\d{1,5})", (address or DEFAULT_NODE).strip())
        if not found or int(found[2]) >= 2**16:
            raise Failure(f"--rpc: expected HOST:PORT of Bismuth's node, such as {DEFAULT_NODE}")
        self.address = found[1], int(found[2])

    def call(self, *messages: object) -> Any:
        try:
            with socket.create_connection(self.address, TIMEOUT_SECONDS) as connection:
                for data in (json.dumps(it).encode() for it in messages):
                    connection.sendall(b"%0*d%s" % (LENGTH_DIGITS, len(data), data))
                with connection.makefile("rb") as answer:
                    return json.loads(answer.read(min(int(answer.read(LENGTH_DIGITS)), ANSWER_BYTES_MAX)))
        except (OSError, ValueError) as error:
            host, port = self.address
            advice = "see whether it runs, and check --rpc and the line `allowed` in its config.txt"
            raise Unavailable(f"no answer from Bismuth's node at {host}:{port} ({error}); {advice}") from None

    def balance(self, address: str) -> Decimal:
        """What the address can spend, after its transactions in the mempool."""
        return Decimal(self.call("balanceget", address)[0])

    def mempool(self) -> list[Transaction]:
        # Each row ends with the time at which the node has taken it.
        return [list(map(str, it[:8])) for it in self.call("mpget")]

    def send(self, transaction: Transaction) -> None:
        """It is no error if the node has the transaction already."""
        answer = self.call("mpinsert", [transaction])
        if not any(re.search("^Success$|already in our|deleted from our", str(line)) for line in answer):
            raise RpcFailure(f"Bismuth's node refuses it: {answer[-1] if answer else 'no reason'}")
