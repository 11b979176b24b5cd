"""The most expensive calls that a member can write into a space whose keys are below small/.

A hostile member need not run an honest server, so it can also encode the calls itself and write them as records.
"""

import base64
import os
import time

from .gateway import coded
from .spaces import STORE, Etcd, post, prefix

CALL_BYTES_MAX = 45 * 1024 - 64
# The tags of `Entry` in crates/spaces/src/batch.rs.
CALL, MARK = b"\0", b"\3"


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(tag, value):
    """A number, some bytes or a message, in protobuf."""
    if isinstance(value, int):
        return varint(tag << 3) + varint(value)
    return varint(tag << 3 | 2) + varint(len(value)) + value


def ask_server(board, reads, **fields):
    """A transaction with so many reads of all keys. Its put makes every member run it."""
    steps = [{"request_range": prefix("small/") | fields}] * reads + [{"request_put": {"key": coded("hostile")}}]
    Etcd(board).ask("kv/txn", {"success": steps})


def counts(number):
    """The steps of a `TxnRequest` that count all keys so many times."""
    return field(2, field(1, field(1, b"s") + field(2, b"t") + field(9, 1))) * number


def call(steps, padding=0):
    """An entry with a transaction of these steps and a put. A longer call may use more fuel, so it can be padded."""
    ignored = field(15, bytes(padding)) if padding else b""
    command = field(1, steps + field(2, field(2, field(1, b"hostile")))) + ignored
    return CALL + varint(len(command)) + command


def write_batch(board, entries, topic=STORE):
    """Writes one record that repeats these entries as often as they fit, and waits for its seal."""
    entries = entries * (CALL_BYTES_MAX // sum(map(len, entries)))
    batch = os.urandom(16) + varint(time.time_ns() // 10**6) + varint(len(entries)) + b"".join(entries)
    record = {"topic": topic, "content": base64.b64encode(batch).decode()}
    post(board, board.directory / "api.sock", "/v1/records?wait=sealed", record)


# Each is a function that writes once. A call above the store's cap is cut short, so there are smaller ones, too.
ATTACKS = {
    "no calls, only records of 60 KiB": lambda board: write_batch(board, [call(counts(127))], "noise"),
    "port: 1 count": lambda board: ask_server(board, 1, count_only=True),
    "port: 8 sorted reads": lambda board: ask_server(board, 8, sort_target="VALUE", sort_order="DESCEND", limit=1),
    "port: 8 reads at revision 2": lambda board: ask_server(board, 8, revision=2, limit=1),
    "port: 127 counts": lambda board: ask_server(board, 127, count_only=True),
    "port: puts of 44,000 bytes": lambda board: Etcd(board).put("hostile", "v" * 44_000),
    "raw: puts and marks": lambda board: write_batch(board, [call(b""), MARK]),
    "raw: calls of 1 count": lambda board: write_batch(board, [call(counts(1))]),
    "raw: 4 counts, padded to 45 KB": lambda board: write_batch(board, [call(counts(4), 45_000)]),
    "raw: calls of 127 counts": lambda board: write_batch(board, [call(counts(127))]),
    "raw: 3,600 nested counts": lambda board: write_batch(board, [call(field(2, field(4, counts(60))) * 60)]),
}
