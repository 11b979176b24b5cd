"""Calls to the coin's node. A failure says what to do, and whether waiting can help."""

import base64
import http.client
import json
import re
from collections.abc import Sequence
from contextlib import closing, suppress
from decimal import Decimal
from http import HTTPStatus
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlsplit

from ..base.common import Failure
from .conf import read_login

TIMEOUT_SECONDS = 120
# No user and no password.
EMPTY_LOGIN = "Basic Og=="
# Error codes, from Bitcoin's src/rpc/protocol.h.
RPC_METHOD_NOT_FOUND, RPC_DESERIALIZATION_ERROR, RPC_IN_WARMUP, RPC_INVALID_ADDRESS_OR_KEY = -32601, -22, -28, -5
RPC_WALLET_ERROR, RPC_KEYPOOL_RAN_OUT, RPC_WALLET_NOT_FOUND, RPC_WALLET_NOT_SPECIFIED = -4, -12, -18, -19
# Advice by a part of the node's message, since one code stands for many causes.
RPC_ADVICE = {
    "pruned data": "use a node without `prune`, or copy the ledger file of a reader that you trust",
    "wallet file not specified": "name one with --wallet",
    "multiple wallets are loaded": "name one with --wallet",
    "is not loaded": "load it with `loadwallet`, or name another with --wallet",
    "wallet passphrase": "unlock the wallet with `walletpassphrase PASSPHRASE 60` in its console, and try again",
    "method not found": "if this is a wallet's call, see whether the node has a wallet",
    "scriptpubkey": "the node relays no OP_RETURN of this size; set datacarriersize=83 in its .conf, and restart it",
    # Forks of Bitcoin 0.14, such as Dogecoin, say this of any fee that they would not relay.
    "too large for fee policy": "that means that the fee is too low; give a higher --fee-rate, or raise its maxtxfee",
    "transaction too large": "merge the wallet's small coins by sending some of them to yourself, and try again",
    "tx-size": "merge the wallet's small coins by sending some of them to yourself, and try again",
    "fee estimation failed": "name a fee with --fee-rate",
    "change-address key": "name an address for the change with --change",
    "needs a change address": "name an address for the change with --change",
}


class RpcFailure(Failure):
    """A call has failed. It has a code if the coin's node has read the call and refused it."""

    def __init__(self, text: str, code: int | None = None) -> None:
        super().__init__(text)
        self.code = code


class Unavailable(RpcFailure):
    """The coin's node is down, starting, busy or behind, so the same call may work later."""


class Rpc:
    """The coin's node, and one of its wallets."""

    def __init__(self, url: str, cookie: Path) -> None:
        found = re.fullmatch(r"(?ai)(?:http://)?((?:[\w.-]+|\[[\da-f:.]+\]):(\d{1,5})(?:/.*)?)", url.strip())
        if not found or int(found[2]) >= 2**16:
            if "@" in url:
                raise Failure("--rpc: expected http://HOST:PORT; a user and password go into the file of --cookie")
            raise Failure("--rpc: expected http://HOST:PORT with the coin's RPC port, such as 9332 for Litecoin")
        self.url, self.cookie = urlsplit(f"http://{found[1]}"), cookie.expanduser()

    def for_wallet(self, name: str) -> "Rpc":
        return Rpc(f"{self.url.netloc}/wallet/{quote(name, safe='')}", self.cookie)

    def read_login(self) -> str:
        return read_login(self.cookie, self.url.port)

    def call(self, method: str, *params: object, timeout: float | None = TIMEOUT_SECONDS) -> Any:
        request = json.dumps({"id": 0, "method": method, "params": params}, default=lambda coins: f"{coins:.8f}")
        status, body = self.post(request, timeout)
        try:
            answer = json.loads(body, parse_float=Decimal)
            if not answer.get("error"):
                return answer["result"]
            code, message = answer["error"].get("code"), str(answer["error"]["message"])
        except (AttributeError, KeyError, ValueError):
            raise explain_http_failure(status, body) from None
        # Other servers answer in JSON too, such as a node's page.
        if status == HTTPStatus.METHOD_NOT_ALLOWED:
            raise explain_http_failure(status, body)
        if code == RPC_IN_WARMUP:
            raise Unavailable(f"the coin's node is starting: {message}", code)
        # A Bitcoin node that starts from a snapshot reports that it is in sync before it has the older blocks.
        if "not fully downloaded" in message:
            raise Unavailable("the coin's node is still downloading older blocks", code)
        advice = next((f"; {advice}" for part, advice in RPC_ADVICE.items() if part in message.lower()), "")
        raise RpcFailure(f"the coin's node refuses {method}: {message.rstrip('.')}{advice}", code)

    def call_each(self, method: str, calls: Sequence[Sequence[str | int]]) -> list[Any]:
        """Makes many calls in one request. `calls` has the parameters of each."""
        if not calls:
            return []
        request = json.dumps([{"id": number, "method": method, "params": it} for number, it in enumerate(calls)])
        status, body = self.post(request, TIMEOUT_SECONDS)
        try:
            results = {it["id"]: it["result"] for it in json.loads(body, parse_float=Decimal) if not it.get("error")}
        except (AttributeError, KeyError, TypeError, ValueError):
            raise explain_http_failure(status, body) from None

        # A call that has failed is made again by itself, which explains the failure.
        return [results[number] if number in results else self.call(method, *it) for number, it in enumerate(calls)]

    def call_optional(self, method: str, *params: object) -> Any:
        """Returns None if this coin has no such call."""
        try:
            return self.call(method, *params)
        except RpcFailure as failure:
            if failure.code == RPC_METHOD_NOT_FOUND:
                return None
            raise

    def try_wrong_login(self) -> None:
        """Makes the node write a line into its log."""
        connection = http.client.HTTPConnection(self.url.netloc, timeout=TIMEOUT_SECONDS)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("POST", "/", '{"method": "getblockcount"}', {"Authorization": EMPTY_LOGIN})
            connection.getresponse()

    def post(self, request: str, timeout: float | None) -> tuple[int, bytes]:
        try:
            login, problem = self.read_login(), f"the coin's node refuses the login in {self.cookie}"
        except OSError as error:
            # A node that is down has no cookie. So the path is wrong only if the node answers.
            login, problem = "", f"the coin's node runs, but its login cannot be read ({error})"
        headers = {"Authorization": f"Basic {base64.b64encode(login.encode(errors='surrogateescape')).decode()}"}
        connection = http.client.HTTPConnection(self.url.netloc, timeout=timeout)
        try:
            connection.request("POST", quote(self.url.path or "/", safe="/%"), request, headers)
            response = connection.getresponse()
            if response.status == HTTPStatus.UNAUTHORIZED:
                raise RpcFailure(f"{problem}; check --cookie, and give the .conf file if that has a password")
            body = response.read()
            if response.status == HTTPStatus.NOT_FOUND and not body and self.url.path.startswith("/wallet/"):
                raise RpcFailure("the coin's node has only one wallet; leave out --wallet, and check --rpc")
            return response.status, body
        except (OSError, ValueError, http.client.HTTPException) as error:
            # The text of this error is whatever the other side has sent, which may be binary.
            cause = "what listens there does not speak HTTP" if type(error) is http.client.BadStatusLine else error
            advice = "see whether it runs, and check --rpc; a desktop wallet needs server=1 in its .conf file"
            raise Unavailable(f"no answer from the coin's node at {self.url.netloc} ({cause}); {advice}") from None
        finally:
            connection.close()


def explain_http_failure(status: int, body: bytes) -> RpcFailure:
    if b"Work queue" in body:
        return Unavailable("the coin's node is busy: its work queue is full; try again, or raise its rpcworkqueue")
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR or status == HTTPStatus.TOO_MANY_REQUESTS:
        return Unavailable(f"the coin's node is busy or stopping (HTTP {status}); try again")
    if status == HTTPStatus.FORBIDDEN:
        return RpcFailure("the coin's node takes no calls from this machine; check its rpcallowip")
    return RpcFailure(f"the answer is no JSON-RPC (HTTP {status}); check the port and the path of --rpc")
