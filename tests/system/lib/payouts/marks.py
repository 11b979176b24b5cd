"""Reads and writes the marks of payouts as the manual describes them, without the tool's code."""

import struct

MARK = struct.Struct(">4s4sQQ8sHH")
# Upkeep is a merge of coins, or a child that raises a fee.
PAYOUT, UPKEEP = b"HNPY", b"HNUP"


def encode_mark(network_id, rounds):
    return MARK.pack(PAYOUT, bytes.fromhex(network_id), rounds[0], rounds[-1], bytes(8), 0, 1).hex()


def find_marked_rounds(transaction, network_id, kind=PAYOUT):
    """The range of rounds that a transaction names for this network, or None."""
    for script, _ in transaction.outputs:
        if script.startswith("6a") and script[4:].startswith(kind.hex() + network_id):
            first, last = MARK.unpack(bytes.fromhex(script[4:]))[2:4]
            return range(first, last + 1)
    return None


def show(rounds):
    return f"{rounds[0]}-{rounds[-1]}"
