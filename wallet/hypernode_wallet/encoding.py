"""Base58, and a reader for the binary formats of hypernode and of Bitcoin. Bad input raises `ValueError`."""

BASE58 = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"


def encode_base58(data: bytes) -> str:
    number, text = int.from_bytes(data), ""
    while number:
        number, digit = divmod(number, 58)
        text = BASE58[digit] + text
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + text


def decode_base58(text: str) -> bytes:
    number = parse_digits(text, BASE58)
    return bytes(len(text) - len(text.lstrip("1"))) + number.to_bytes((number.bit_length() + 7) // 8)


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
