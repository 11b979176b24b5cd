"""Finds out what boards get from an address, and whom those boards trust.

"Nothing is there" and "it did not answer" are kept apart. The first is normal for a new address. The second proves
nothing, and must not let other keys pass.
"""

import hashlib
import subprocess
import tempfile
from dataclasses import dataclass
from datetime import date
from pathlib import Path
from typing import Any

from publishers import History, Publishers, Refusal, parse_history, parse_publishers, parse_toml, read_package

SIGNATURE_PREFIX = b"untrusted comment:"
# Boards take no larger package.
FILE_BYTES_MAX = 64 << 20
# The fields of a release.toml that the tools read.
RELEASE_FIELDS = {"channel": str, "version": str, "oldest": str, "expires": date, "packages": list}
PACKAGE_FIELDS = {"architecture": str, "file": str, "size": int, "blake2b": str}


class Unreachable(Refusal):
    """The address has given neither a release nor the answer that it has none."""


@dataclass(frozen=True)
class Served:
    """The release at an address."""

    # Its release.toml.
    release: dict[str, Any]
    # The publishers of the boards that it was made for, and the ones before those.
    history: History
    # Where it leads, if it is a bridge.
    successor: Publishers | None = None


def fetch(source: str, name: str) -> bytes | None:
    """Returns None only if the address says that it has no such file."""
    if source.startswith("/"):
        try:
            return Path(source, name).read_bytes()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise Unreachable(f"{source}/{name} cannot be read: {error.strerror}") from error

    with tempfile.NamedTemporaryFile() as file:
        limits = ["--connect-timeout", "15", "--max-time", "600", "--max-filesize", str(FILE_BYTES_MAX)]
        options = ["--silent", "--show-error", "--location", "--globoff", "--header", "Cache-Control: no-cache"]
        command = ["curl", *limits, *options, "--write-out", "%{http_code}", "--output", file.name, f"{source}/{name}"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            raise Unreachable(f"{source}/{name} cannot be fetched: {done.stderr.strip()}")
        if done.stdout in ("404", "410"):
            return None
        if done.stdout != "200":
            raise Unreachable(f"{source}/{name} cannot be fetched: the server answers with status {done.stdout}")
        return Path(file.name).read_bytes()


def is_described(data: bytes, package: dict[str, Any]) -> bool:
    """Whether these are the bytes of a package in a release.toml."""
    return (len(data), hashlib.blake2b(data, digest_size=32).hexdigest()) == (package["size"], package["blake2b"])


def fetch_package(source: str, package: dict[str, Any]) -> bytes | None:
    """Returns None if it is missing, or if another file has its name."""
    data = fetch(source, package["file"])
    return data if data is not None and is_described(data, package) else None


def has_fields(table: object, fields: dict[str, type]) -> bool:
    return isinstance(table, dict) and all(type(table.get(name)) is kind for name, kind in fields.items())


def parse_release(data: bytes, origin: str) -> dict[str, Any]:
    release = parse_toml(data, origin)
    packages = release["packages"] if has_fields(release, RELEASE_FIELDS) else []
    has_valid_tables = "moved" not in release or has_fields(release["moved"], {"from": dict, "to": dict})
    if not packages or not all(has_fields(it, PACKAGE_FIELDS) for it in packages) or not has_valid_tables:
        raise Refusal(f"{origin} is not as `boards/release` writes it")
    return release


def fetch_history(source: str, release: dict[str, Any]) -> History | None:
    """Cards get their keys from the package, so that counts first. The file beside it may be missing or left over."""
    for package in release["packages"]:
        data = fetch_package(source, package)
        if data is not None:
            with tempfile.TemporaryDirectory() as directory:
                file = Path(directory, Path(package["file"]).name)
                file.write_bytes(data)
                return read_package(file)

    data = fetch(source, "publishers.toml")
    if data is None:
        raise Refusal(
            f"{source} has a release, but neither its packages nor its publishers.toml, so its keys are unknown. "
            "Serve the whole directory of that release"
        )
    return parse_history(data, f"{source}/publishers.toml")


def look_at(source: str) -> Served | None:
    """Returns None if the address has no release, or one that names no publishers."""
    data = fetch(source, "release.toml")
    if data is None:
        if fetch(source, "publishers.toml") is not None:
            raise Refusal(f"{source} has a publishers.toml, but no release.toml: serve its whole last release again")
        return None
    try:
        release = parse_release(data, f"{source}/release.toml")
    except Refusal as error:
        # Some servers answer every request with a web page.
        raise Unreachable(f"{source}/release.toml is not the description of a release") from error

    history = fetch_history(source, release)
    if "moved" in release:
        old, new = (parse_publishers(release["moved"][it], f"{source}/release.toml") for it in ("from", "to"))
        replaced = history.replaced if history else ()
        return Served(release, History(old, tuple(it for it in replaced if it != old)), new)
    if history is None:
        return None

    # A bridge of 0.6.0 has no tables. Its package lists this very address as replaced.
    for at, old in enumerate(history.replaced):
        if old.source == source != history.present.source:
            return Served(release, History(old, history.replaced[at + 1 :]), history.present)
    return Served(release, history)


def has_signed(key: str, description: bytes, signatures: bytes) -> bool:
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "release").write_bytes(description)
        # minisign reads only the first signature of a file. With -H it refuses the legacy format, as boards do.
        for signature in signatures.split(SIGNATURE_PREFIX)[1:]:
            Path(directory, "release.minisig").write_bytes(SIGNATURE_PREFIX + signature)
            verify = ["minisign", "-V", "-H", "-P", key, "-m", "release"]
            if subprocess.run(verify, cwd=directory, capture_output=True, check=False).returncode == 0:
                return True
    return False


def find_missing_signers(publishers: Publishers, description: bytes, signatures: bytes) -> list[str]:
    """Returns their names."""
    return [publishers.name_of(key) for key in publishers.listed_keys if not has_signed(key, description, signatures)]
