#!/usr/bin/env python3
"""Checks a proof of `hypernode stamp` without hypernode: verify.py FILE PROOF NETWORK [CHECKPOINT]

The proof shows that FILE existed when a member of a hypernode network wrote its hash down. NETWORK is the id of that network, 64 digits that
`hypernode network show --network FILE` prints. Ask somebody for it whom you trust: the proof is worth as much as that. CHECKPOINT is needed only if
voters of the network were gone for good: the id of the listed checkpoint that has brought others.

Python 3.8 is enough, without any package. What a proof holds is described in docs/protocol.md, section 14. This program shares no code with
hypernode, so each of the two checks the other.
"""
import hashlib
import re
import sys
from datetime import datetime, timezone


# The longest proof that is read, and the most voters on a seal.
PROOF_MAX = 16 * 1024 * 1024
VOTERS_MAX = 4096


class Wrong(Exception):
    """Why the proof is not valid."""


def need(condition, why):
    if not condition:
        raise Wrong(why)


def digest(tag, *parts):
    """Hashes of the chain are BLAKE2b with 32 bytes, over the length of a tag, the tag, and the content."""
    return hashlib.blake2b(bytes([len(tag)]) + tag + b"".join(parts), digest_size=32).digest()


# Ed25519 (RFC 8032), as short as it can be. One signature takes some milliseconds. Points are (x, y, z, x·y), each divided by z.

P = 2**255 - 19
L = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, P - 2, P) % P
NOTHING = (0, 1, 1, 0)


def point(data):
    y = int.from_bytes(data, "little")
    is_odd, y = y >> 255, y & (1 << 255) - 1
    square = (y * y - 1) * pow(D * y * y + 1, P - 2, P) % P
    x = pow(square, (P + 3) // 8, P)
    if x * x % P != square:
        x = x * pow(2, (P - 1) // 4, P) % P
    need(y < P and x * x % P == square and (x or not is_odd), "32 bytes are not a point of the curve")
    x = x if x & 1 == is_odd else P - x
    return x, y, 1, x * y % P


def add(one, other):
    a, b = (one[1] - one[0]) * (other[1] - other[0]), (one[1] + one[0]) * (other[1] + other[0])
    c, d = 2 * one[3] * other[3] * D, 2 * one[2] * other[2]
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % P, g * h % P, f * g % P, e * h % P


def times(number, of):
    total = NOTHING
    while number:
        total = add(total, of) if number & 1 else total
        of, number = add(of, of), number >> 1
    return total


def are_equal(one, other):
    return all((one[at] * other[2] - other[at] * one[2]) % P == 0 for at in (0, 1))


BASE = point((4 * pow(5, P - 2, P) % P).to_bytes(32, "little"))


def is_signed(key, purpose, network, content, signature):
    text = b"hypernode" + digest(purpose, network, content)
    number = int.from_bytes(signature[32:], "little")
    owner, chosen = point(key), point(signature[:32])
    if number >= L or any(are_equal(times(8, it), NOTHING) for it in (owner, chosen)):
        return False
    wanted = int.from_bytes(hashlib.sha512(signature[:32] + key + text).digest(), "little") % L
    return are_equal(times(8 * number, BASE), times(8, add(chosen, times(wanted, owner))))


class Reader:
    """Reads values from the bytes of a line. A number has 7 bits in each byte, the lowest first; lists and texts begin with their length;
    before a value that may be missing stands 0 or 1."""

    def __init__(self, data):
        self.data, self.at = data, 0

    def bytes(self, count):
        self.at += count
        need(self.at <= len(self.data), "a line ends too early")
        return self.data[self.at - count:self.at]

    def byte(self):
        return self.bytes(1)[0]

    def hash(self):
        return self.bytes(32)

    def number(self):
        value, shift, byte = 0, 0, 128
        while byte > 127:
            byte = self.byte()
            value |= (byte & 127) << shift
            shift += 7
            need(value < 1 << 64 and shift <= 70, "a number is too large")
        need(byte or shift == 7, "a number has zeros in front")
        return value

    def list(self, item):
        return [item() for _ in range(self.number())]

    def text(self):
        return self.bytes(self.number()).decode()

    def option(self, item):
        is_there = self.byte()
        need(is_there < 2, "a value is neither there nor missing")
        return item() if is_there else None

    def checkpoint(self):
        start = self.at
        seal = {name: self.number() for name in ("index", "round", "height")}
        seal.update({name: self.hash() for name in ("block", "history", "state", "registry", "signers", "voters")})
        return dict(seal, id=digest(b"checkpoint", self.data[start:self.at]))

    def voters(self):
        start = self.at
        voters = self.list(lambda: (self.hash(), self.byte()))
        # Or one voter could count as many.
        need(len(dict(voters)) == len(voters) <= VOTERS_MAX, "a voter is listed twice, or there are too many")
        return voters, digest(b"voters", self.data[start:self.at])

    def founders(self):
        """The voters on the first seal: they stand at the end of the definition of a network."""
        self.text()  # name
        [self.number() for _ in range(5)]  # origin, slot, slots, seal slots, first round
        form = self.number()
        need(form <= 4, "the network is newer than this script")
        if form == 4:
            self.number()  # source of the registry
        if form >= 3:
            [self.number() for _ in range(2)]  # forms of addresses, collateral
        if form == 4:
            self.list(lambda: (self.number(), self.number()))  # later parameters
        self.byte()  # prefix of addresses
        [self.number() for _ in range(3)]  # clock, fewest messages, fewest senders
        self.list(self.number)  # kinds of tests
        [self.number() for _ in range(7)]  # peers that a forger needs, six parameters
        self.option(lambda: ([self.number() for _ in range(3)], self.text()))  # PoW ledger
        return [(key, weight) for key, _, weight in self.list(lambda: (self.hash(), self.option(self.text), self.byte()))]

    def root(self, leaf):
        """The root of a Merkle tree (RFC 6962, 2.1) to which the path in this line leads from a leaf, and where the leaf stands."""
        at, size, path = place = self.number(), self.number(), self.list(self.hash)
        need(at < size, "a position is outside of its tree")
        lefts = []
        while size > 1:
            left = 1 << (size - 1).bit_length() - 1
            lefts.append(at < left)
            at, size = (at, left) if at < left else (at - left, size - left)
        need(len(lefts) == len(path), "a path has the wrong length")
        for is_left, other in zip(reversed(lefts), path):
            leaf = digest(b"node", leaf, other) if is_left else digest(b"node", other, leaf)
        return leaf, place[:2]


PARTS = ("network", "listed", "message", "in-block", "block", "writer", "in-history", "seal")


def lines_of(text):
    """The name and the bytes of each part. A mail may have broken the lines, quoted them, and put a greeting around them."""
    words = re.split("[\\s>=\xad\u200b-\u200f\u2060\ufeff]+", text)
    need("hypernode-proof/1" in words, "this is no proof: no line says hypernode-proof/1")
    lines = []
    for word in words[words.index("hypernode-proof/1") + 1:]:
        if word in PARTS:
            lines.append((word, []))
        elif lines and re.fullmatch("[0-9a-fA-F]+", word):
            lines[-1][1].append(word)
        else:
            break
    for name, pieces in lines:
        digits = "".join(pieces)
        line = Reader(bytes.fromhex(digits[:len(digits) // 2 * 2]))
        # A word after the proof may look like a piece of it, such as "Ada". So the last part may end where one of its last pieces does.
        strays = range(5) if pieces is lines[-1][1] else [0]
        line.ends = [len("".join(pieces[:len(pieces) - count])) / 2 for count in strays]
        yield name, line


def plain(text):
    """A text that does nothing to a terminal."""
    return "".join(it if it.isprintable() else f"\\u{{{ord(it):x}}}" for it in text)


def check(content, text, network, listed):
    """What the proof says, if it is valid."""
    lines = list(lines_of(text))

    def take(name, read):
        need(lines and lines[0][0] == name, f"the line {name!r} is not where it belongs")
        line = lines.pop(0)[1]
        value = read(line)
        need(line.at in line.ends, f"the line {name!r} is too long")
        return value

    def has(name):
        return bool(lines) and lines[0][0] == name

    # Where the trust starts: the founders, or the voters that a listed checkpoint has brought.
    need(lines and digest(b"network", lines[0][1].data) == network, "the proof is of another network")
    known, last = take("network", Reader.founders), {"index": 0, "height": 0, "voters": None}
    need(has("listed") == (listed is not None), "a listed checkpoint is due, or was not expected")
    if listed:
        last, (known, brought) = take("listed", lambda line: (line.checkpoint(), line.voters()))
        need(last["id"] == listed and last["voters"] == brought, "the proof starts from another checkpoint")

    # The record is signed by its writer, and holds the hash of the file.
    def message(line):
        line.number()  # round
        writer, kind = line.hash(), line.number()
        need(kind == 4, "the proof shows no record")
        line.number()  # number of the record
        record = line.text(), line.text()
        signed = line.data[:line.at]
        return writer, record, signed, line.bytes(64)

    writer, record, signed, signature = take("message", message)
    need(record == ("stamp", content), "the proof is of another file, or the file was changed")
    need(is_signed(writer, b"message", network, signed, signature), "the writer has not signed the record")

    # The record is in a block.
    messages, _ = take("in-block", lambda line: line.root(digest(b"leaf", digest(b"message", signed, signature))))

    def header(line):
        height, _, _, time = [line.number() for _ in range(4)]
        line.hash()  # block before
        root, _, seal = line.hash(), line.number(), line.hash()
        line.option(line.hash)  # secret of the forger
        line.hash(), line.bytes(64)  # forger, signature
        return height, time, root, seal, digest(b"block", line.data)

    height, time, root, named, block = take("block", header)
    need(root == messages, "the record is not in the block")

    # What the members call the writer: the seal that the block names has the writer's entry in its registry.
    def entry(line):
        seal, start = line.checkpoint(), line.at
        address, name = line.bytes(25), line.option(line.text)
        line.bytes(4), line.number(), line.byte(), line.bytes(56), line.number()
        return seal, address, name, line.root(digest(b"registered", line.data[start:line.at]))[0]

    name = writer.hex()
    if has("writer"):
        seal, address, found, registry = take("writer", entry)
        name = found or name
        owner = hashlib.blake2b(writer, digest_size=20).digest()
        need((seal["id"], seal["registry"], address[1:21]) == (named, registry, owner), "the name is not that of the writer")

    # The block is below the last seal, and each seal follows from what was known before.
    history, place = take("in-history", lambda line: line.root(block))
    sealed_by = "a checkpoint that you trust"
    while lines:
        def certificate(line):
            seal, view, bitmap = line.checkpoint(), line.number(), line.bytes(line.number())
            need(len(bitmap) <= VOTERS_MAX // 8, "there are too many voters")
            return seal, view, bitmap, line.list(lambda: line.bytes(64)), line.voters()

        seal, view, bitmap, signatures, (voters, voters_digest) = take("seal", certificate)
        signers = [at for at in range(8 * len(bitmap)) if bitmap[at // 8] >> at % 8 & 1]
        need(not bitmap or bitmap[-1], "the list of signers has zeros at its end")
        need(len(signers) == len(signatures) and all(at < len(voters) for at in signers), "signatures without voters")
        weight = sum(voters[at][1] for at in signers)
        need(3 * weight > 2 * sum(weight for _, weight in voters), "a seal has too few signatures")
        weights = dict(known)
        third = 3 * sum(weights.get(voters[at][0], 0) for at in signers) > sum(weights.values())
        need(seal["signers"] == voters_digest and (third or last["voters"] == voters_digest), "a seal does not follow from the one before")
        need(seal["index"] > last["index"] and seal["height"] > last["height"], "the seals are not in their order")
        numbers = (seal["index"], view, 2)
        vote = b"".join(number.to_bytes(8, "big") for number in numbers) + seal["id"]
        # Those who are known first: strangers could sign without end, to keep us busy.
        for at, signature in sorted(zip(signers, signatures), key=lambda it: voters[it[0]][0] not in weights):
            need(is_signed(voters[at][0], b"vote", network, vote, signature), "a vote for a seal is not signed")
        known, last = voters, seal
        sealed_by = f"{len(signers)} of {len(voters)} members"
    need(place == (height - 1, last["height"]) and history == last.get("history"), "the block is not below the seal")
    date = datetime.fromtimestamp(time // 1000, timezone.utc)
    return f"existed on {date:%Y-%m-%d %H:%M:%S}Z, written by {name}, sealed by {sealed_by}", last


def main():
    if len(sys.argv) not in (4, 5):
        sys.exit(__doc__)
    file, proof, *ids = sys.argv[1:]
    ids = [it.strip().lower() for it in ids]
    hasher = hashlib.blake2b(digest_size=32)
    try:
        with open(file, "rb") as data:
            while piece := data.read(1 << 20):
                hasher.update(piece)
        with open(proof, "rb") as text:
            text = text.read(PROOF_MAX)
        # Only the ASCII matters. Without its zeros, UTF-16 from Windows is that, too.
        text = text.decode("utf-16") if text[:2] in (b"\xff\xfe", b"\xfe\xff") else text.replace(b"\0", b"").decode(errors="replace")
    except (OSError, ValueError) as why:
        sys.exit(f"cannot read: {why}")
    if not all(re.fullmatch("[0-9a-f]{64}", it) for it in ids):
        sys.exit("NETWORK and CHECKPOINT are ids of 64 digits, not files: `hypernode network show --network FILE` prints that of a network")
    network, listed = [bytes.fromhex(it) for it in ids] + [None] * (2 - len(ids))
    try:
        said, seal = check("blake2b-256 " + hasher.hexdigest(), text, network, listed)
    except (Wrong, ValueError) as why:
        sys.exit(f"not proven: {why}")
    print(plain(f"{file} {said}"))
    print(f"Old keys may have been stolen since. To be sure, ask a member whom you trust what `hypernode seal {seal['index']}` shows:"
          f" the id must be {seal['id'].hex()}")


if __name__ == "__main__":
    main()
