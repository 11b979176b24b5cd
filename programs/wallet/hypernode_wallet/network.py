"""A network's rules, and how a transaction registers one of its nodes."""

import hashlib
import re
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

import tomllib

from .common import Failure, Json, read_text

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
# OP_RETURN and a push of 30 bytes: the network's tag (4), the IP (4), the port (2) and the hash of the node's key (20).
REGISTRATION_OPCODES = bytes([0x6A, 30])
# P2PKH, P2SH, P2WPKH, P2WSH and P2TR. Other scripts have no address, so one of them would block a whole payout.
PAYABLE_SCRIPT = re.compile("76a914.{40}88ac|a914.{40}87|0014.{40}|0020.{64}|5120.{64}")
WEIGHT_MAX = 3
# `hypernode network check` measures the time between blocks over this many.
SAMPLE_BLOCKS = 100


@dataclass(frozen=True)
class Network:
    """What this program needs of a network file."""

    name: str
    prefix: int
    collateral: int
    # The ledger begins here, so that it has each block that a round can refer to.
    start_height: int

    @staticmethod
    def read(path: Path) -> "Network":
        try:
            file = tomllib.loads(read_text(path))
            rules, prefix = file["ledger"], file.get("constants", {}).get("prefix", 0x7F)
            start = rules["first_height"] - rules["depth"] - rules["step"] - SAMPLE_BLOCKS
            return Network(file["name"], int(prefix), int(str(rules.get("collateral", 10_000))), max(1, start))
        except (KeyError, TypeError, ValueError) as error:
            raise Failure(f"{path} is no network file of a coin ({error}); see `hypernode network check`") from None

    @property
    def tag(self) -> bytes:
        """It follows the name and not the id, so that registrations stay valid when a launch is postponed."""
        return hashlib.sha256(f"hypernode {self.name}".encode()).digest()[:4]

    def encode(self, node: str) -> bytes:
        """Turns IP:PORT:ADDRESS into the 30 bytes of a registration."""
        try:
            ip, port, address = node.split(":")
            number = sum(BASE58.index(digit) * 58**place for place, digit in enumerate(reversed(address)))
            payload: bytes = self.tag + IPv4Address(ip).packed + int(port).to_bytes(2) + number.to_bytes(25)[1:21]
            # Decoding computes the prefix and the checksum again, so this finds typing errors.
            if self.decode(payload) == node and int(port) > 0:
                return payload
        except (ValueError, OverflowError):
            pass
        raise Failure(f"{node!r} is not IP:PORT:ADDRESS of a node of {self.name}; copy it from the node's page")

    def decode(self, payload: bytes) -> str:
        """Turns the 30 bytes of a registration into IP:PORT:ADDRESS."""
        content = bytes([self.prefix]) + payload[10:]
        address = encode_base58(content + hashlib.blake2b(content, digest_size=4).digest())
        return f"{IPv4Address(payload[4:8])}:{int.from_bytes(payload[8:10])}:{address}"

    def find_registration(self, transaction: Json) -> str | None:
        """The node that a transaction registers, if any."""
        start = (REGISTRATION_OPCODES + self.tag).hex()
        for output in transaction["vout"][1:]:
            # Litecoin's confidential outputs have no script.
            script = output.get("scriptPubKey", {}).get("hex", "")
            if len(script) == 64 and script.startswith(start):
                return self.decode(bytes.fromhex(script)[2:])
        return None


def encode_base58(data: bytes) -> str:
    number, text = int.from_bytes(data), ""
    while number:
        number, digit = divmod(number, 58)
        text = BASE58[digit] + text
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + text


def owner_of(txid: str) -> str:
    """The owner is the output and not its address, so that another deposit cannot hide that it was spent."""
    return hashlib.sha224(f"{txid}:0".encode()).hexdigest()


def reward_address_of(script: str) -> str:
    return hashlib.sha224(bytes.fromhex(script)).hexdigest()
