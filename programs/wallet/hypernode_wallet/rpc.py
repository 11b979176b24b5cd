"""Calls to the coin's node."""

import base64
import http.client
import json
import re
from decimal import Decimal
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from .common import Failure, read_text


class RpcFailure(Failure):
    """The coin's node did not answer, or refused a call."""


class Rpc:
    """The coin's node, and one of its wallets."""

    def __init__(self, url: str, cookie: Path) -> None:
        self.url, self.cookie = urlsplit(url if "://" in url else f"http://{url}"), cookie.expanduser()
        if self.url.scheme != "http" or not re.fullmatch(r"[^@]+:\d{1,5}", self.url.netloc):
            raise Failure("--rpc: expected http://HOST:PORT; a user and password go into the file of --cookie")

    def read_login(self) -> str:
        """The node writes a new cookie at each start, or none if its configuration has a password."""
        text = read_text(self.cookie)
        settings = dict(re.findall(r"(?m)^ *rpc(user|password) *=(.*)", text))
        if "password" in settings:
            return f"{settings.get('user', '').strip()}:{settings['password'].strip()}"
        return text.strip()

    def call(self, method: str, *params: object) -> Any:
        connection = http.client.HTTPConnection(self.url.netloc, timeout=120)
        try:
            login = base64.b64encode(self.read_login().encode()).decode()
            body = json.dumps({"id": 0, "method": method, "params": params}, default=lambda coins: f"{coins:.8f}")
            connection.request("POST", self.url.path or "/", body, {"Authorization": f"Basic {login}"})
            response = connection.getresponse()
            if response.status == http.HTTPStatus.UNAUTHORIZED:
                raise RpcFailure(f"the coin's node refuses the login in {self.cookie}; check --cookie")
            answer = json.loads(response.read(), parse_float=Decimal)
        except (OSError, ValueError, http.client.HTTPException) as error:
            advice = "see whether it runs, and check --rpc; without a cookie, give its .conf file as --cookie"
            raise RpcFailure(f"no answer from the coin's node ({error}); {advice}") from None
        finally:
            connection.close()
        if answer.get("error"):
            raise RpcFailure(f"the coin's node refuses {method}: {answer['error']['message']}")
        return answer["result"]
