"""Reads the key of a Bismuth wallet, and signs with it. The command `new-key` makes one.

The library is PyCryptodome, which Bismuth itself uses, and which Debian ships. It has no curve for `Bis1` addresses.
"""

import base64
import hashlib
import json
import os
from decimal import Decimal
from importlib import import_module
from pathlib import Path
from types import ModuleType

from ..base.common import Failure, Json, log, read_text
from .bismuth_node import Transaction

KEY_BITS = 4096
NEW_KEY_ADVICE = "make a wallet for the payouts with `hypernode-wallet new-key FILE`, and send coins to its address"


class BismuthKey:
    def __init__(self, private_key: str) -> None:
        """Raises ValueError unless the text is an RSA key without a password."""
        self.key = load("PublicKey.RSA").import_key(private_key)
        if not self.key.has_private():
            raise ValueError("it is only a public key")
        self.public_key: bytes = self.key.public_key().export_key()
        self.address = hashlib.sha224(self.public_key).hexdigest()

    @staticmethod
    def read(path: Path) -> "BismuthKey":
        """Takes a `wallet.der` in either form, or a `wallet.json` with one address."""
        if path.is_dir():
            raise Failure(f"{path} is a directory; give --key the wallet's file")
        private_key = find_private_key(path, read_text(path).strip())
        if "-----BEGIN" not in private_key:
            raise Failure(f"{path} has a password, or the key of a Bis1 address; {NEW_KEY_ADVICE}")
        try:
            return BismuthKey(private_key)
        except (IndexError, TypeError, ValueError):
            raise Failure(f"{path} has no key of Bismuth that can be read; check --key, or {NEW_KEY_ADVICE}") from None

    def sign(self, time: float, recipient: str, coins: Decimal, operation: str, data: str) -> Transaction:
        head = f"{time:.2f}", self.address, recipient, f"{coins:.8f}"
        digest = load("Hash.SHA1").new(str((*head, operation, data)).encode())
        signature = load("Signature.pkcs1_15").new(self.key).sign(digest)
        return [
            *head,
            base64.b64encode(signature).decode(),
            base64.b64encode(self.public_key).decode(),
            operation,
            data,
        ]


def find_private_key(path: Path, text: str) -> str:
    if text.startswith("-----BEGIN"):
        return text
    try:
        wallet = json.loads(text)
        if "Private Key" in wallet:
            return str(wallet["Private Key"])
        if wallet["encrypted"]:
            return ""
        keys = [str(it["private_key"]) for it in wallet["addresses"]]
    except (KeyError, RecursionError, TypeError, ValueError):
        raise Failure(f"{path} is no wallet.der or wallet.json of Bismuth; check --key") from None

    if len(keys) != 1:
        raise Failure(f"{path} has {len(keys)} addresses, and only one can pay; {NEW_KEY_ADVICE}")
    return keys[0]


def write_new_wallet(path: Path) -> str:
    """Writes a `wallet.der` that Bismuth's wallets can import, and returns its address."""
    if os.path.lexists(path):
        raise Failure(f"{path} exists already, and may hold coins; name a new file")
    private_key = load("PublicKey.RSA").generate(KEY_BITS).export_key().decode()
    key = BismuthKey(private_key)

    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w") as file:
        json.dump({"Private Key": private_key, "Public Key": key.public_key.decode(), "Address": key.address}, file)
        file.flush()
        os.fsync(file.fileno())
    return key.address


def new_key(file: Path) -> Json:
    """On Bismuth: make a wallet for the payouts, and show its address. It has no password."""
    address = write_new_wallet(file)
    log(f"Back up {file}, and send the coins for the payouts to this address.")
    return {"address": address}


def load(module: str) -> ModuleType:
    """Holders on other coins need no library, so it is loaded late."""
    try:
        return import_module(f"Cryptodome.{module}")
    except ImportError:
        advice = "install it with `sudo apt install python3-pycryptodome`, or elsewhere as `pycryptodomex`"
        raise Failure(f"paying on Bismuth needs the library PyCryptodome; {advice}") from None
