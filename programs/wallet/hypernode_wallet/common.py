"""What all commands share: failures, messages, and reading text files."""

import re
import sys
from pathlib import Path
from typing import Any

Json = dict[str, Any]


class Failure(Exception):
    """Something that the user must put right. The text says how."""


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def read_text(path: Path) -> str:
    """Reads a file, also as Windows saves it."""
    data = path.read_bytes()
    text = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig", errors="replace")
    return re.sub("\r\n?", "\n", text).replace("\xa0", " ")
