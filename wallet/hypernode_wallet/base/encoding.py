"""The forms of addresses, and the binary formats of hypernode and of Bitcoin. Bad input raises `ValueError`."""

import hashlib

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
BECH32 = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
BECH32_GENERATORS = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)


def encode_base58(data: bytes) -> str:
    number, text = int.from_bytes(data), ""
    while number:
        number, digit = divmod(number, 58)
        text = BASE58[digit] + text
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + text


def decode_base58(text: str) -> bytes:
    number = parse_digits(text, BASE58)
    return bytes(len(text) - len(text.lstrip("1"))) + number.to_bytes((number.bit_length() + 7) // 8)


def encode_address(content: bytes) -> str:
    """With Bitcoin's checksum. Groestlcoin has a hash of its own."""
    return encode_base58(content + hashlib.sha256(hashlib.sha256(content).digest()).digest()[:4])


def encode_segwit_address(prefix: str, program: bytes) -> str:
    """An address of version 0, by BIP 173. The program must have a multiple of five bytes."""
    number = int.from_bytes(program)
    digits = [0] + [number >> shift & 31 for shift in range(8 * len(program) - 5, -1, -5)]
    head = [ord(letter) >> 5 for letter in prefix] + [0] + [ord(letter) & 31 for letter in prefix]

    remainder = 1
    for digit in head + digits + [0] * 6:
        top = remainder >> 25
        remainder = (remainder & 0x1FFFFFF) << 5 ^ digit
        for bit, generator in enumerate(BECH32_GENERATORS):
            if top >> bit & 1:
                remainder ^= generator

    digits += [(remainder ^ 1) >> shift & 31 for shift in range(25, -1, -5)]
    return prefix + "1" + "".join(BECH32[digit] for digit in digits)


def encode_compact_size(number: int) -> bytes:
    """Bitcoin's integer of variable length, for numbers below 2^32."""
    if number < 253:
        return bytes([number])
    if number < 2**16:
        return b"\xfd" + number.to_bytes(2, "little")
    return b"\xfe" + number.to_bytes(4, "little")


def parse_digits(text: str, alphabet: str) -> int:
    number = 0
    for digit in text:
        number = number * len(alphabet) + alphabet.index(digit)
    return number


class ByteReader:
    def __init__(self, data: bytes, position: int = 0) -> None:
        self.data, self.position = data, position

    def take(self, count: int) -> bytes:
        start, self.position = self.position, self.position + count
        if self.position > len(self.data):
            raise ValueError("the data ends too early")
        return self.data[start : self.position]

    def integer(self, size: int) -> int:
        return int.from_bytes(self.take(size), "little")

    def compact_size(self) -> int:
        """Bitcoin's integer of variable length."""
        first = self.integer(1)
        return first if first < 253 else self.integer({253: 2, 254: 4, 255: 8}[first])

    def varint(self) -> int:
        """Postcard's integer of variable length, which hypernode uses."""
        number = 0
        for shift in range(0, 64, 7):
            byte = self.integer(1)
            number |= (byte & 0x7F) << shift
            if byte < 0x80:
                return number
        raise ValueError("a number is too long")

    def varints(self, count: int) -> list[int]:
        return [self.varint() for _ in range(count)]
