"""Finds a join line in a text, and reads the network from it (docs/protocol/join-line.md)."""

import hashlib
import re

from .common import Failure, Json
from .encoding import ByteReader, parse_digits

LINE_PREFIX = "hnet1"
BECH32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
LINE_HEAD_CHARS = LINE_CHECKSUM_CHARS = 8
# What mail programs and web pages put into a long word.
LINE_GAPS = re.compile(r"[-\s>=\xad\u200b-\u200f\u2060\ufeff]")
LINE_VERSION_WITH_COIN = 2
SOURCE_WITH_COLLATERAL, SOURCE_WITH_RULES = 3, 4


def read_join_line(text: str) -> Json:
    """Returns what this program needs of the line, under the keys of a network file."""
    letters = LINE_GAPS.sub("", text.lower())
    contents = {unpack_line(letters[start.start() :]) for start in re.finditer(LINE_PREFIX, letters)} - {b""}
    if not contents:
        raise Failure("the join line is cut off or damaged; copy all of it again, or use the network file")
    if len(contents) > 1:
        raise Failure("this text holds several join lines; give only the one that you mean")
    content = ByteReader(contents.pop())
    try:
        version = content.integer(1)
        if version > LINE_VERSION_WITH_COIN:
            raise ValueError(f"it has version {version}")
        file = read_definition(ByteReader(content.take(content.varint())))
    except ValueError as error:
        raise Failure(f"cannot read that join line ({error}); get the newest version of this program") from None
    # The coin is the last field. It is a text after its length, which is too small to be one of its characters.
    if version == LINE_VERSION_WITH_COIN and (coin := re.search(rb"[a-z0-9,]+\Z", content.data)):
        file["coin"] = coin[0].decode()
    return file


def unpack_line(letters: str) -> bytes:
    """The content of the line with which the letters begin. It is empty if the checksum is wrong."""
    try:
        line = letters[: parse_digits(letters[len(LINE_PREFIX) : LINE_HEAD_CHARS], BECH32)]
        checked, checksum = line[:-LINE_CHECKSUM_CHARS], line[-LINE_CHECKSUM_CHARS:]
        expected = hashlib.blake2b(b"\x09join-line" + checked.encode(), digest_size=32).digest()[:5]
        return decode_base32(checked[LINE_HEAD_CHARS:]) if decode_base32(checksum) == expected else b""
    except ValueError:
        return b""


def decode_base32(text: str) -> bytes:
    size, padding = divmod(5 * len(text), 8)
    return (parse_digits(text, BECH32) >> padding).to_bytes(size)


def read_definition(definition: ByteReader) -> Json:
    """Reads a network's definition (docs/protocol/02-networks.md) as far as its ledger rules."""
    file: Json = {"name": definition.take(definition.varint()).decode(), "ledger": {}}
    file |= zip(("origin", "slot_seconds", "slots", "seal_slots", "first_round"), definition.varints(5), strict=True)
    source = definition.varint()
    if source == SOURCE_WITH_COLLATERAL:
        file["ledger"]["collateral"] = definition.varints(2)[-1]
    elif source == SOURCE_WITH_RULES:
        file["ledger"]["collateral"] = definition.varints(3)[-1]
        file["rules"] = definition.varints(2 * definition.varint())
    elif source > SOURCE_WITH_RULES:
        raise ValueError(f"it has the registry source {source}")
    file["constants"] = {"prefix": definition.integer(1)}
    definition.varints(3)  # The clock, and the two minimums of a block.
    definition.varints(definition.varint())  # The kinds of tests.
    definition.varints(7)  # The last constant, and the six parameters.
    if not definition.integer(1):
        raise ValueError("it has no ledger")
    file["ledger"] |= zip(("depth", "step", "first_height"), definition.varints(3), strict=True)
    return file
