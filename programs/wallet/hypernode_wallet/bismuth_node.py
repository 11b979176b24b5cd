"""Bismuth's node and wallet. The node takes JSON texts on a TCP connection, each after ten digits for its length."""

import json
import re
import socket
from decimal import Decimal
from importlib import import_module
from pathlib import Path
from typing import Any

from .common import Failure
from .rpc import RpcFailure, Unavailable

DEFAULT_NODE = "127.0.0.1:5658"
LENGTH_DIGITS, ANSWER_BYTES_MAX, TIMEOUT_SECONDS = 10, 1 << 20, 120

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

    def send(self, transaction: Transaction) -> None:
        """It is no error if the node has the transaction already."""
        answer = self.call("mpinsert", [transaction])
        if not any(re.search("^Success$|already in our|deleted from our", str(line)) for line in answer):
            raise RpcFailure(f"Bismuth's node refuses it: {answer[-1] if answer else 'no reason'}")


class BismuthWallet:
    """A `wallet.der`. Bismuth's own library reads it and signs."""

    def __init__(self, path: Path) -> None:
        try:
            self.crypto = import_module("bismuthclient.bismuthcrypto")
            wallets = import_module("bismuthclient.bismuthwallet")
        except ImportError:
            raise Failure("paying on Bismuth needs its library; install it with `pip install bismuthclient`") from None
        try:
            self.wallet = wallets.BismuthWallet(str(path))
        except (KeyError, TypeError, ValueError):
            raise Failure(f"{path} is no wallet.der of Bismuth; check --key") from None
        if not self.wallet.key:
            raise Failure(f"{path} is missing or encrypted; give --key a wallet.der without a password")
        self.address = str(self.wallet.address)

    def sign(self, time: float, recipient: str, coins: Decimal, operation: str, data: str) -> Transaction:
        head = f"{time:.2f}", self.address, recipient, f"{coins:.8f}"
        signature = self.crypto.sign_message_with_key(str((*head, operation, data)), self.wallet.key)
        return [*head, signature, self.wallet.get_encoded_pubkey(), operation, data]
