"""Splits the bytes of a block into its transactions, on a coin that writes them as Bitcoin does.

Coins differ in the form of their blocks. So a result counts only if the ids of its transactions give the block's Merkle
root. This runs for every transaction of a chain, so it only finds borders, and decodes nothing.
"""

from collections.abc import Iterator
from contextlib import suppress
from hashlib import sha256
from typing import NamedTuple

from ..base.encoding import ByteReader
from .blocks import BLOCK_HEADER_BYTES, MWEB_FLAG, WITNESS_FLAG

OUTPOINT_BYTES = 36
# A coinbase has one input, which spends nothing.
COINBASE_INPUTS = b"\1" + bytes(32) + b"\xff" * 4
# Merged mining puts another chain's coinbase before the transactions, and a miner can write more that look like one.
COINBASES_MAX = 4


class RawTransaction(NamedTuple):
    # Its id, in the order of bytes that blocks have.
    digest: bytes
    # Without its witnesses.
    data: bytes
    # For each input, the digest of a transaction and the number of an output.
    outpoints: list[bytes]


def split_block(data: bytes, merkle_root: str) -> list[RawTransaction] | None:
    """None if the block has a form that we do not know."""
    for count, start in guess_starts(data):
        with suppress(IndexError, ValueError):
            transactions = []
            for _ in range(count):
                transaction, start = read_transaction(data, start)
                transactions.append(transaction)
            if compute_merkle_root([transaction.digest for transaction in transactions]) == merkle_root:
                return transactions
    return None


def guess_starts(data: bytes) -> Iterator[tuple[int, int]]:
    """How many transactions the block may have, and where the first would begin."""
    inputs_at = BLOCK_HEADER_BYTES
    for _ in range(COINBASES_MAX):
        inputs_at = data.find(COINBASE_INPUTS, inputs_at + 1)
        if inputs_at < 0:
            return

        # The version comes before the inputs, and may be followed by two bytes of flags.
        for start in inputs_at - 6, inputs_at - 4:
            if data[start - 3] == 0xFD:
                yield int.from_bytes(data[start - 2 : start], "little"), start
            yield data[start - 1], start


def read_transaction(data: bytes, start: int) -> tuple[RawTransaction, int]:
    """Returns it with the position of its end."""
    has_flags = data[start + 4] == 0
    flags = data[start + 5] if has_flags else 0
    body_start = start + (6 if has_flags else 4)

    input_count, position = read_count(data, body_start)
    outpoints = []
    for _ in range(input_count):
        outpoints.append(data[position : position + OUTPOINT_BYTES])
        position = skip_item(data, position + OUTPOINT_BYTES) + 4  # The script and the sequence number.
    output_count, position = read_count(data, position)
    for _ in range(output_count):
        position = skip_item(data, position + 8)  # The amount and the script.
    body_end = position

    if flags & WITNESS_FLAG:
        for _ in outpoints:
            item_count, position = read_count(data, position)
            for _ in range(item_count):
                position = skip_item(data, position)
    if flags & MWEB_FLAG:
        position += 1  # Within a block, the confidential part is always empty.

    end = position + 4
    stripped = data[start : start + 4] + data[body_start:body_end] + data[position:end]
    return RawTransaction(hash_twice(stripped), stripped, outpoints), end


def read_count(data: bytes, position: int) -> tuple[int, int]:
    """Bitcoin's integer of variable length, and the position after it."""
    first = data[position]
    if first < 0xFD:
        return first, position + 1
    reader = ByteReader(data, position)
    count = reader.compact_size()
    return count, reader.position


def skip_item(data: bytes, position: int) -> int:
    """Returns the position after some bytes that begin with their length."""
    first = data[position]
    if first < 0xFD:
        return position + 1 + first
    size, position = read_count(data, position)
    return position + size


def hash_twice(data: bytes) -> bytes:
    return sha256(sha256(data).digest()).digest()


def compute_merkle_root(digests: list[bytes]) -> str:
    while len(digests) > 1:
        # An odd one out is paired with itself.
        rights = [*digests[1::2], digests[-1]]
        digests = [hash_twice(left + right) for left, right in zip(digests[::2], rights, strict=False)]
    return digests[0][::-1].hex()
