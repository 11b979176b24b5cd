"""What all commands share: failures, messages, questions, and reading text files."""

import os
import re
import sys
from decimal import Decimal
from pathlib import Path
from typing import Any

Json = dict[str, Any]
# The smallest amount of any coin.
UNIT = Decimal("1e-8")
# The largest network file.
TEXT_BYTES_MAX = 2 << 20


class Failure(Exception):
    """Something that the user must put right. The text says how."""


def log(text: str) -> None:
    print(printable(text), file=sys.stderr, flush=True)


def has_terminal() -> bool:
    """Whether a person sees our questions and can answer them."""
    return bool(sys.stdin and sys.stdin.isatty() and sys.stderr.isatty())


def ask(question: str, *, by_default: bool = False) -> bool:
    """An empty line gives the default, and the end of the input means no."""
    print(printable(f"{question} {'[Y/n]' if by_default else '[y/N]'} "), end="", file=sys.stderr, flush=True)
    line = sys.stdin.readline() if sys.stdin else ""
    if not line or not has_terminal():
        log("")
    return line.strip().lower() in ("y", "yes") or (by_default and line.isspace())


def printable(text: str) -> str:
    """Texts come from files and from other programs, and must not steer the terminal."""
    return "".join(it if it.isprintable() or it == "\n" else ascii(it)[1:-1] for it in text)


def read_bytes(path: Path, bytes_max: int = TEXT_BYTES_MAX) -> bytes:
    with path.open("rb") as file:
        data = file.read(bytes_max + 1)
    if len(data) > bytes_max:
        raise Failure(f"{path} has more than {bytes_max >> 20} MiB; check its name, since this is something else")
    return data


def read_text(path: Path, bytes_max: int = TEXT_BYTES_MAX) -> str:
    """Reads a file, also as Windows saves it."""
    data = read_bytes(path, bytes_max)
    text = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", errors="replace")
    return re.sub("\r\n?", "\n", text).replace("\xa0", " ")


def write_text(path: Path, text: str) -> None:
    """Replaces a file, so that no reader sees a part of it, even after a power cut."""
    draft = path.with_name(f".{path.name}.new")
    # A draft that root has left could not be written.
    draft.unlink(missing_ok=True)
    with draft.open("x", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    # The timer's user and the node must be able to read it, whoever has written it.
    draft.chmod(0o644)
    draft.replace(path)
