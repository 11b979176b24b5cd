"""Fetches blocks with only the transactions that may matter.

A node takes many times longer to write a block as JSON than to give its bytes, and few transactions concern us. So we
choose those from the bytes, and let the node decode them. They then look as they do in its JSON of the whole block,
which we still ask for if we do not know the block's form.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from ..base.common import Json
from ..base.registration import owner_of
from .blocks import fetch_block, fetch_block_by_hash
from .raw_block import RawTransaction, split_block
from .rpc import Rpc, RpcFailure, Unavailable

HEADERS_PER_REQUEST = 100
# What the callers read of a block, and what proves that we have split it rightly.
HEADER_KEYS = {"hash", "height", "previousblockhash", "mediantime", "merkleroot"}
# A block with fewer costs less as JSON than with a second call.
TRANSACTIONS_MIN = 8
# After so many blocks in a row of an unknown form, the coin's bytes are not asked for again.
MISSES_MAX = 5


@dataclass
class BlockSieve:
    """Keeps the coinbase, each transaction that has one of the `markers`, and each that spends a watched output.

    The caller may add outputs to watch between two blocks. Within its own block, all of a marked transaction's are.
    """

    rpc: Rpc
    markers: Sequence[bytes] = ()
    outpoints: set[bytes] = field(default_factory=set)
    # The watched outputs of which only a hash is known. With any of them, each input must be hashed.
    owners: set[str] = field(default_factory=set)
    miss_count: int = 0

    def watch(self, txid: str, vout: int) -> None:
        self.outpoints.add(bytes.fromhex(txid)[::-1] + vout.to_bytes(4, "little"))

    def fetch_each(self, heights: Sequence[int]) -> Iterator[Json]:
        for start in range(0, len(heights), HEADERS_PER_REQUEST):
            batch = heights[start : start + HEADERS_PER_REQUEST]
            if headers := self.fetch_headers(batch):
                yield from (self.sift(header) or fetch_block_by_hash(self.rpc, header["hash"]) for header in headers)
            else:
                yield from (fetch_block(self.rpc, height) for height in batch)

    def fetch_headers(self, heights: Sequence[int]) -> list[Json] | None:
        """None if the node refuses. The call for the whole block then works, or says why not."""
        try:
            hashes = self.rpc.call_each("getblockhash", [[height] for height in heights])
            return self.rpc.call_each("getblockheader", [[block_hash] for block_hash in hashes])
        except Unavailable:
            raise
        except RpcFailure:
            return None

    def sift(self, header: Json) -> Json | None:
        """None if the block must be fetched whole."""
        is_small = header.get("nTx", TRANSACTIONS_MIN) < TRANSACTIONS_MIN
        if is_small or not header.keys() >= HEADER_KEYS or self.miss_count >= MISSES_MAX:
            return None

        transactions = self.fetch_chosen(header)
        if not transactions:
            self.miss_count += 1
            return None
        self.miss_count = 0
        return header | {"tx": transactions}

    def fetch_chosen(self, header: Json) -> list[Json] | None:
        try:
            data = bytes.fromhex(self.rpc.call("getblock", header["hash"], False))
            transactions = split_block(data, header["merkleroot"])
            if not transactions:
                return None
            chosen = self.choose(transactions, [marker for marker in self.markers if marker in data])
            decoded = self.rpc.call_each("decoderawtransaction", [[transaction.data.hex()] for transaction in chosen])
        except Unavailable:
            raise
        except (RpcFailure, TypeError, ValueError):
            return None

        txids = [transaction.digest[::-1].hex() for transaction in chosen]
        return decoded if [transaction["txid"] for transaction in decoded] == txids else None

    def choose(self, transactions: list[RawTransaction], markers: list[bytes]) -> list[RawTransaction]:
        coinbase, *others = transactions
        chosen = [coinbase]
        marked: set[bytes] = set()
        for transaction in others:
            if markers and any(marker in transaction.data for marker in markers):
                marked.add(transaction.digest)
                chosen.append(transaction)
            elif self.spends_watched(transaction, marked):
                chosen.append(transaction)
        return chosen

    def spends_watched(self, transaction: RawTransaction, marked: set[bytes]) -> bool:
        for outpoint in transaction.outpoints:
            digest = outpoint[:32]
            if outpoint in self.outpoints or digest in marked:
                return True
            if self.owners and owner_of(digest[::-1].hex(), int.from_bytes(outpoint[32:], "little")) in self.owners:
                return True
        return False
