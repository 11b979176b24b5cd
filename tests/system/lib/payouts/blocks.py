"""Builds blocks for regtest, so that a test chooses their times, their transactions, and who gets their reward."""

import hashlib
import os
import struct
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal

UNITS = 10**8
VERSION, EASIEST_BITS = 0x20000000, 0x207FFFFF
HALVING_BLOCKS = 150
# The script OP_TRUE in P2SH.
ANYBODYS_SCRIPT = "a914da1745e9b549bd0bfa1a569971c77eba30cd5a4b87"


@dataclass(frozen=True)
class BlockFormat:
    proof_of_work: Callable
    version: int = VERSION
    has_witnesses: bool = True


@dataclass(frozen=True)
class Transaction:
    txid: str
    # The id that covers the signatures too.
    wtxid: str
    raw: str
    # Each is the id of a transaction and the number of its output.
    inputs: list
    # Each is a script in hex and its coins.
    outputs: list


@dataclass(frozen=True)
class Block:
    hash: str
    time: int
    median_time: int
    # The first one is the coinbase.
    transactions: list


def subsidy_at(height):
    return Decimal(50 * UNITS >> height // HALVING_BLOCKS) / UNITS


def hash_twice(data):
    return hashlib.sha256(hashlib.sha256(data).digest()).digest()


def scrypt(header):
    return hashlib.scrypt(header, salt=header, n=1024, r=1, p=1, dklen=32)


def build_block(chain, time, rewards, transactions, block_format):
    """Returns the block that follows a list of blocks, and its bytes in hex."""
    transactions = [build_coinbase(len(chain), rewards, transactions, block_format.has_witnesses), *transactions]
    root = merkle_root([decode_id(it.txid) for it in transactions])
    start = struct.pack("<I32s32sII", block_format.version, decode_id(chain[-1].hash), root, time, EASIEST_BITS)

    # The target lets almost every second hash pass.
    headers = (start + struct.pack("<I", nonce) for nonce in range(2**32))
    header = next(header for header in headers if block_format.proof_of_work(header)[-1] < 0x7F)

    times = sorted([*(it.time for it in chain[-10:]), time])
    block = Block(hash_twice(header)[::-1].hex(), time, times[len(times) // 2], transactions)
    return block, (header + encode_count(len(transactions))).hex() + "".join(it.raw for it in transactions)


def build_coinbase(height, rewards, others, has_witnesses):
    outputs = list(rewards)
    if has_witnesses:
        witness_root = merkle_root([bytes(32), *(decode_id(other.wtxid) for other in others)])
        outputs.append(("6a24aa21a9ed" + hash_twice(witness_root + bytes(32)).hex(), Decimal(0)))

    # It begins with the height. The random bytes make it differ from the one that a reorganisation replaces.
    number = height.to_bytes(height.bit_length() // 8 + 1, "little")
    script = (bytes([0x50 + height]) if height <= 16 else prefixed(number)) + prefixed(os.urandom(8))

    body = b"\x01" + bytes(32) + b"\xff" * 4 + prefixed(script) + b"\xff" * 4 + encode_outputs(outputs)
    version, witness, lock_time = struct.pack("<I", 2), b"\x01" + prefixed(bytes(32)), bytes(4)
    txid = hash_twice(version + body + lock_time)[::-1].hex()
    if has_witnesses:
        body = b"\x00\x01" + body + witness
    return Transaction(txid, "00" * 32, (version + body + lock_time).hex(), [], outputs)


def build_passing_on(source, coins):
    """Spends an output with ANYBODYS_SCRIPT, and leaves so many coins in another. The rest is the fee."""
    txid, vout = source
    outputs = [(ANYBODYS_SCRIPT, coins)]
    raw = struct.pack("<IB32sI", 2, 1, decode_id(txid), vout) + prefixed(prefixed(b"\x51")) + b"\xff" * 4
    raw += encode_outputs(outputs) + bytes(4)
    new_id = hash_twice(raw)[::-1].hex()
    return Transaction(new_id, new_id, raw.hex(), [source], outputs)


def build_wide_transaction(source, coins, output_count):
    """An unsigned transaction in hex, which divides so many coins among its outputs."""
    txid, vout = source
    raw = struct.pack("<IB32sI", 1, 1, decode_id(txid), vout) + prefixed(b"") + b"\xff" * 4
    raw += encode_outputs([(ANYBODYS_SCRIPT, coins / output_count)] * output_count) + bytes(4)
    return raw.hex()


def encode_outputs(outputs):
    encoded = (struct.pack("<q", int(coins * UNITS)) + prefixed(bytes.fromhex(script)) for script, coins in outputs)
    return encode_count(len(outputs)) + b"".join(encoded)


def merkle_root(hashes):
    while len(hashes) > 1:
        padded = hashes + hashes[-1:] * (len(hashes) % 2)
        hashes = [hash_twice(left + right) for left, right in zip(padded[::2], padded[1::2], strict=True)]
    return hashes[0]


def decode_id(text):
    return bytes.fromhex(text)[::-1]


def encode_count(count):
    return bytes([count]) if count < 0xFD else struct.pack("<BH", 0xFD, count)


def prefixed(data):
    return encode_count(len(data)) + data
