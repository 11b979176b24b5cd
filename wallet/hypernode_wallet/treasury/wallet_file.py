"""A wallet of one of Bitcoin's relatives as a file. It holds keys, so no other user may ever read a copy."""

import os
import struct
from pathlib import Path

from ..base.common import Failure

WALLET_BYTES_MAX = 2 << 30
SQLITE_MAGIC, BERKELEY_MAGIC = b"SQLite format 3\0", 0x053162
HEADER_BYTES = 36


def require_whole_wallet(data: bytes, source: str) -> None:
    """A node takes an empty file for a new wallet, and may salvage one that is cut off."""
    expected = find_expected_size(data)
    if expected is None:
        raise Failure(f"{source} is no wallet of Bitcoin's relatives; give the file that `save-wallet` has written")
    if len(data) < expected:
        raise Failure(f"{source} is cut off, and has {len(data)} of {expected} bytes; copy it again")


def find_expected_size(data: bytes) -> int | None:
    """By the header of a database of SQLite or Berkeley DB. None if it is neither."""
    if len(data) < HEADER_BYTES:
        return None
    if data.startswith(SQLITE_MAGIC):
        page_bytes, page_count = struct.unpack_from(">H10xI", data, 16)
        return int(page_count * (65_536 if page_bytes == 1 else page_bytes))

    for byte_order in "<>":
        magic, page_bytes, last_page = struct.unpack_from(f"{byte_order}I4xI8xI", data, 12)
        if magic == BERKELEY_MAGIC:
            return int((last_page + 1) * page_bytes)
    return None


def write_new_file(path: Path, data: bytes) -> None:
    """Fails if the file exists. It leaves no part of one behind."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    try:
        with open(descriptor, "wb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
    except BaseException:
        path.unlink()
        raise
