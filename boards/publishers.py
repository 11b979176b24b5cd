"""Reads and writes the files that name publishers: a package's publishers.toml, and the `moved` tables of a bridge.

A board trusts one address and one set of keys. It changes them only for a bridge that names exactly these, so two sets
that differ in one key are different publishers.
"""

import base64
import codecs
import io
import json
import re
import subprocess
import tarfile
import tomllib
import unicodedata
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

PACKAGED_FILE = "usr/share/hypernode/publishers.toml"
KEYS_MAX = 16
# A key of minisign begins with its algorithm and an id, which its owner can change freely.
KEY_HEADER_BYTES = 10
SECRET_KEY_CHARS = 212


class Refusal(Exception):
    """Says what is wrong, and what to do about it."""


@dataclass(frozen=True)
class Publishers:
    """An address and its keys. As on a board, neither the names nor the order of the keys make a difference."""

    # Has no slash at its end.
    source: str
    keys: frozenset[str]
    listed_keys: tuple[str, ...] = field(compare=False)
    # Either empty, or one for each of `listed_keys`.
    names: tuple[str, ...] = field(compare=False)

    @property
    def majority(self) -> int:
        return len(self.keys) // 2 + 1

    def name_of(self, key: str) -> str:
        """Returns the key itself if it has no name."""
        return self.names[self.listed_keys.index(key)] if self.names else key

    def describe_key(self, key: str) -> str:
        # An invisible character could make a terminal show another name or key than the one that is signed.
        name = "".join(it if it.isprintable() else "?" for it in self.name_of(key))
        return f"{key}  {name}" if self.names else key

    def describe(self) -> str:
        return "\n".join([f"    {self.source}", *(f"    {self.describe_key(key)}" for key in self.listed_keys)])

    def to_toml(self, with_names: bool = True) -> str:
        values = {"source": self.source, "keys": self.listed_keys, "names": self.names if with_names else ()}
        return "".join(f"{name} = {json.dumps(it, ensure_ascii=False)}\n" for name, it in values.items() if it)


@dataclass(frozen=True)
class History:
    """The contents of a publishers.toml."""

    present: Publishers
    # The latest first.
    replaced: tuple[Publishers, ...] = ()

    def to_toml(self) -> str:
        return self.present.to_toml() + "".join(f"\n[[replaces]]\n{it.to_toml()}" for it in self.replaced)

    def to_bridge_tables(self) -> str:
        old, new = self.replaced[0].to_toml(with_names=False), self.present.to_toml()
        return f"[moved.from]\n{old}\n[moved.to]\n{new}"


def parse_toml(data: bytes, origin: str) -> dict[str, Any]:
    """Takes UTF-8 and UTF-16, as boards do."""
    is_utf16 = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        return tomllib.loads(data.decode("utf-16" if is_utf16 else "utf-8-sig"))
    except ValueError as error:
        raise Refusal(f"{origin} is not valid TOML: {error}") from error


def parse_keys(table: dict[str, Any], origin: str) -> list[str]:
    listed = table.get("keys")
    if not isinstance(listed, list) or not 1 <= len(listed) <= KEYS_MAX:
        raise Refusal(f"{origin}: `keys` must be a list of 1 to {KEYS_MAX} keys")

    keys = [str(key).strip() for key in listed]
    for key in keys:
        if len(key) >= SECRET_KEY_CHARS:
            raise Refusal(f"{origin} has a secret key: take the second line of minisign.pub")
        if not re.fullmatch(r"RW[A-Za-z0-9+/]{54}", key):
            raise Refusal(f"{origin}: {key!r} is not a public key of minisign: take the second line of minisign.pub")
    if len({base64.b64decode(key)[KEY_HEADER_BYTES:] for key in keys}) < len(keys):
        raise Refusal(f"{origin} lists a key twice, which boards refuse: remove it")
    return keys


def parse_publishers(table: dict[str, Any], origin: str) -> Publishers:
    """Refuses what a board would not take as its settings."""
    keys = parse_keys(table, origin)

    source = table.get("source")
    if not isinstance(source, str) or not re.fullmatch(r"https?://[^\s/]\S*|/.+", source) or not source.isprintable():
        raise Refusal(f"{origin}: `source` must be an address that begins with https://, http:// or /")

    names = table.get("names", [])
    has_wrong_count = not isinstance(names, list) or ("names" in table and len(names) != len(keys))
    if has_wrong_count or not all(map(is_name, names)):
        raise Refusal(f"{origin}: `names` must have one name for each key, and none may be empty")
    return Publishers(source.rstrip("/"), frozenset(keys), tuple(keys), tuple(names))


def is_name(name: object) -> bool:
    return isinstance(name, str) and bool(name.strip()) and all(unicodedata.category(it) != "Cc" for it in name)


def parse_history(data: bytes, origin: str) -> History | None:
    """Returns None for a file that names nobody."""
    table = parse_toml(data, origin)
    if not table.get("keys") and "replaces" not in table:
        return None

    replaced = table.get("replaces", [])
    if not isinstance(replaced, list) or not all(isinstance(it, dict) for it in replaced):
        raise Refusal(f"{origin}: begin each earlier set of publishers with the line [[replaces]]")
    present = parse_publishers(table, origin)
    return History(present, tuple(parse_publishers(it, f"[[replaces]] of {origin}") for it in replaced))


def read_history(file: Path) -> History:
    try:
        history = parse_history(file.read_bytes(), str(file))
    except OSError as error:
        raise Refusal(f"{file}: {error.strerror}. Name the publishers.toml of a release") from error
    if history is None:
        raise Refusal(f"{file} is not the publishers.toml of a release: it has no `keys`")
    return history


def read_package(package: Path) -> History | None:
    """Returns None for a package that names nobody."""
    unpacked = subprocess.run(["dpkg-deb", "--fsys-tarfile", package.absolute()], capture_output=True, check=False)
    if unpacked.returncode != 0:
        raise Refusal(f"{package} is missing, or is no Debian package: download or build it again")

    with tarfile.open(fileobj=io.BytesIO(unpacked.stdout)) as archive:
        # If the path is there twice, dpkg installs the last one.
        members = [it for it in archive if Path(it.name) == Path(PACKAGED_FILE) and it.isfile()]
        file = archive.extractfile(members[-1]) if members else None
        return parse_history(file.read(), f"publishers.toml in {package.name}") if file else None


def read_packages(packages: list[Path]) -> History | None:
    """Refuses packages that would lead boards of different kinds to different publishers."""
    first, *others = map(read_package, packages)
    for package, history in zip(packages[1:], others, strict=True):
        if history != first:
            raise Refusal(f"{packages[0].name} and {package.name} name different publishers: build them together")
    return first
