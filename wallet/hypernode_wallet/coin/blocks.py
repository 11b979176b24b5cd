"""Fetches a block with its transactions, from a node that needs no transaction index.

Forks of Bitcoin before 0.15 give only the ids of a block's transactions, or its raw bytes. We then decode the bytes,
and accept the result only if it has exactly those ids. So an unknown format is an error, and never a wrong row.
"""

import hashlib
from contextlib import suppress
from decimal import Decimal

from ..base.common import Failure, Json
from ..base.encoding import ByteReader
from .rpc import Rpc, RpcFailure, Unavailable

BLOCK_HEADER_BYTES = 80
WITNESS_FLAG, MWEB_FLAG = 1, 8


def fetch_block(rpc: Rpc, height: int) -> Json:
    return fetch_block_by_hash(rpc, rpc.call("getblockhash", height))


def fetch_block_by_hash(rpc: Rpc, block_hash: str) -> Json:
    try:
        block: Json = rpc.call("getblock", block_hash, 2)
    except Unavailable:
        raise
    except RpcFailure:
        block = rpc.call("getblock", block_hash, True)
    if "mediantime" not in block:
        raise Failure("the coin's node gives no median time of a block; use a newer release of it")
    if isinstance(block["tx"][0], str):
        block["tx"] = decode_block(bytes.fromhex(rpc.call("getblock", block_hash, False)), block["tx"])
    return block


def decode_block(data: bytes, txids: list[str]) -> list[Json]:
    # Merged mining puts a proof of any length after the header, so we search for the start of the transactions.
    for start in range(BLOCK_HEADER_BYTES, len(data)):
        reader = ByteReader(data, start)
        with suppress(ValueError):
            if reader.compact_size() == len(txids):
                return [decode_block_transaction(reader, txid) for txid in txids]
    raise Failure("this coin has its own format of transactions; use a node that answers `getblock HASH 2`")


def decode_block_transaction(reader: ByteReader, txid: str) -> Json:
    """Returns the keys of `decoderawtransaction` that the ledger needs."""
    version = reader.take(4)
    flags = reader.take(2)[1] if reader.data.startswith(b"\0", reader.position) else 0
    start, inputs, outputs = reader.position, [], []
    for _ in range(reader.compact_size()):
        inputs.append({"txid": reader.take(32)[::-1].hex(), "vout": reader.integer(4)})
        reader.take(reader.compact_size() + 4)  # The script and the sequence number.
    for _ in range(reader.compact_size()):
        value = Decimal(reader.integer(8)).scaleb(-8)
        outputs.append({"value": value, "scriptPubKey": {"hex": reader.take(reader.compact_size()).hex()}})
    body = reader.data[start : reader.position]
    if flags & WITNESS_FLAG:
        for _ in inputs:
            for _ in range(reader.compact_size()):
                reader.take(reader.compact_size())
    if flags & MWEB_FLAG:
        reader.take(1)  # Within a block, the confidential part is always empty.
    lock_time = reader.take(4)
    if hashlib.sha256(hashlib.sha256(version + body + lock_time).digest()).digest()[::-1].hex() != txid:
        raise ValueError("these bytes are not that transaction")
    return {"txid": txid, "vin": inputs, "vout": outputs}
