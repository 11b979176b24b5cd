"""How a transaction registers a node. All readers of a network must agree on every rule in this file.

The payload is one push after OP_RETURN, in one of two layouts:

    short   tag (4), IPv4 (4), port (2), key's hash (20). The collateral's address gets the rewards.
    long    tag (4), key's hash (20), weight (1), script's length (1), reward script, and optionally IPv4 and port

A network without `[rules]` knows only the short one, and takes output 0 for the collateral. With `[rules]` the
collateral is found by its amount, because wallets sort and shuffle outputs. The short payload names no weight, so there
it is the only output with the exact amount for some weight, or else output 0.
"""

import hashlib
import re
from dataclasses import dataclass
from ipaddress import IPv4Address, ip_address

from .common import Failure, Json
from .encoding import decode_base58, encode_base58
from .network import Network

# P2PKH, P2SH, P2WPKH, P2WSH and P2TR. Other scripts have no address, so one of them would block a whole payout.
PAYABLE_SCRIPT = re.compile("76a914.{40}88ac|a914.{40}87|0014.{40}|0020.{64}|5120.{64}")
WEIGHT_MAX = 3
SHORT_PAYLOAD_BYTES, LONG_PAYLOAD_HEAD_BYTES, PAYLOAD_BYTES_MAX = 30, 26, 66
NO_ENDPOINT = bytes(6)


@dataclass(frozen=True)
class Node:
    prefix: int
    key_hash: bytes
    # The IPv4 address and the port, as a payload has them.
    endpoint: bytes

    @staticmethod
    def parse(network: Network, text: str) -> "Node":
        """Reads ADDRESS or IP:PORT:ADDRESS. The endpoint 0.0.0.0:0, none at all and IPv6 mean the same."""
        try:
            host, port, address = text.rsplit(":", 2) if ":" in text else ("", "", text)
            ip, endpoint = ip_address(host.strip("[]") or "0.0.0.0"), NO_ENDPOINT
            if ip.version == 4 and not ip.is_unspecified:
                if not 0 < int(port) < 2**16:
                    raise ValueError("the port is out of bounds")
                endpoint = IPv4Address(host).packed + int(port).to_bytes(2)
            node = Node(network.prefix, decode_base58(address)[1:21], endpoint)
            # This computes the prefix and the checksum again, so it finds typing errors.
            if node.address == address:
                return node
        except ValueError:
            pass
        raise Failure(f"{text!r} names no node of {network.name}; copy it from the node's page")

    @property
    def address(self) -> str:
        content = bytes([self.prefix]) + self.key_hash
        return encode_base58(content + hashlib.blake2b(content, digest_size=4).digest())

    @property
    def ip(self) -> IPv4Address:
        return IPv4Address(self.endpoint[:4])

    @property
    def is_without_endpoint(self) -> bool:
        return self.endpoint == NO_ENDPOINT

    def __str__(self) -> str:
        return f"{self.ip}:{int.from_bytes(self.endpoint[4:])}:{self.address}"


def show_node(node: Node | str) -> str:
    """A node for people, as its page shows it. JSON and the ledger have the endpoint even if there is none."""
    return str(node).removeprefix("0.0.0.0:0:")


@dataclass(frozen=True)
class Registration:
    """What a transaction asks for. It may be faulty: hypernode refuses it then, and tells the holder why."""

    node: Node
    # The number of the output that holds the collateral, if one does.
    vout: int | None
    # In hex. It is empty in a malformed payload, and None if a short payload has no collateral.
    reward_script: str | None


def encode_payload(network: Network, node: Node, weight: int, reward_script: str) -> bytes:
    if not network.has_rules:
        return network.tag + node.endpoint + node.key_hash
    script, endpoint = bytes.fromhex(reward_script), b"" if node.is_without_endpoint else node.endpoint
    return network.tag + node.key_hash + bytes([weight, len(script)]) + script + endpoint


def find_registration(network: Network, transaction: Json) -> Registration | None:
    """The registration in a transaction, if any. Only its first payload counts."""
    outputs, tag = transaction["vout"], network.tag.hex()
    # OP_RETURN, the length of the push, and the payload. Some libraries put OP_PUSHDATA1 before any length.
    pattern = re.compile(f"6a(?:4c)?(..)({tag}.*)" if network.has_rules else f"6a(1e)({tag}.*)")
    for output in outputs if network.has_rules else outputs[1:]:
        if found := pattern.fullmatch(output_script(output)):
            size, payload = int(found[1], 16), bytes.fromhex(found[2])
            if len(payload) == size >= LONG_PAYLOAD_HEAD_BYTES:
                decode = decode_short_payload if size == SHORT_PAYLOAD_BYTES else decode_long_payload
                return decode(network, payload, outputs)
    return None


def decode_short_payload(network: Network, payload: bytes, outputs: list[Json]) -> Registration:
    vout = find_only_output(outputs, [weight * network.collateral for weight in range(1, WEIGHT_MAX + 1)])
    if not network.has_rules or (vout is None and outputs[0]["value"] >= network.collateral):
        vout = 0
    script = None if vout is None else output_script(outputs[vout])
    return Registration(Node(network.prefix, payload[10:], payload[4:10]), vout, script)


def decode_long_payload(network: Network, payload: bytes, outputs: list[Json]) -> Registration:
    key_hash, weight, size, rest = payload[4:24], payload[24], payload[25], payload[LONG_PAYLOAD_HEAD_BYTES:]
    is_whole = len(rest) in (size, size + len(NO_ENDPOINT))
    script, endpoint = (rest[:size], rest[size:]) if is_whole else (b"", b"")
    vout = find_only_output(outputs, [weight * network.collateral]) if 1 <= weight <= WEIGHT_MAX else None
    return Registration(Node(network.prefix, key_hash, endpoint or NO_ENDPOINT), vout, script.hex())


def find_only_output(outputs: list[Json], amounts: list[int]) -> int | None:
    matches = [vout for vout, output in enumerate(outputs) if output.get("value") in amounts]
    return matches[0] if len(matches) == 1 else None


def output_script(output: Json) -> str:
    """Litecoin's confidential outputs have no script."""
    return str(output.get("scriptPubKey", {}).get("hex", ""))


def owner_of(txid: str, vout: int) -> str:
    """The owner is the output and not its address, so that another deposit cannot hide that it was spent."""
    return hashlib.sha224(f"{txid}:{vout}".encode()).hexdigest()


def reward_address_of(script: str) -> str:
    return hashlib.sha224(bytes.fromhex(script)).hexdigest()
