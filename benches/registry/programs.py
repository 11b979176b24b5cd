"""Builds the programs that are measured and the script, and knows how the last release differs from today's code."""

import argparse
import json
import os
import shutil
import subprocess
import tempfile
import tomllib
from pathlib import Path

from lib.card_services import LIGHT
from lib.commands import CACHE, REPOSITORY, run

RELEASE_COMMIT = (REPOSITORY / "tests/released/commit").read_text().strip()
COINS_BUILD = ["--release", "--no-default-features", "--package=hypernode", "--bin=hypernode"]

HOUR_MS = 3_600_000
# How often a board without news visits each of three readers. No constant of the node says so: it follows from two
# rules (docs/protocol/25-readers.md). Today's board makes five visits an hour, or six on a coin with slow blocks.
VISITS_PER_HOUR, RELEASED_VISITS_PER_HOUR = 5 / 3, 4
# After this time, a visit also renews the board's request to its watchers (docs/protocol/15-presence.md).
RENEWAL_MS, RELEASED_RENEWAL_MS = 16 * 60_000, 45 * 60_000


def build(directory: Path, name: str, options: list[str], variables: dict[str, str] | None = None) -> Path:
    """Builds with cargo, and returns the executable of that name."""
    words = ["cargo", "build", "--locked", "--message-format=json-render-diagnostics", *options]
    environment = os.environ | (variables or {})
    built = subprocess.run(words, cwd=directory, env=environment, check=True, stdout=subprocess.PIPE, text=True)
    artifacts = [message for message in map(json.loads, built.stdout.splitlines()) if message.get("executable")]
    return Path(next(artifact["executable"] for artifact in artifacts if artifact["target"]["name"] == name))


def build_script() -> Path:
    return build(REPOSITORY, "scripted-members", ["--profile=sim", "--bench=scripted-members"])


def build_today() -> Path:
    """A coin's release build of the working tree."""
    return build(REPOSITORY, "hypernode", COINS_BUILD)


def build_release() -> Path:
    """A coin's release build of the last release. It is built once, and kept in the user's cache directory."""
    program: Path = CACHE / "released" / f"coin-{RELEASE_COMMIT}"
    if program.exists():
        return program

    program.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as clone:
        run("git", "clone", "--quiet", "--no-checkout", REPOSITORY, clone)
        run("git", "-C", clone, "checkout", "--quiet", RELEASE_COMMIT)
        built = build(Path(clone), "hypernode", COINS_BUILD, {"CARGO_TARGET_DIR": "target"})
        part = Path(shutil.copy(built, f"{program}.part"))
    return part.rename(program)


def read_released_file(path: str) -> str:
    return str(run("git", "-C", REPOSITORY, "show", f"{RELEASE_COMMIT}:{path}"))


def read_version(program: Path) -> str:
    return str(run(program, "--version").split()[1])


def is_last_release(program: Path) -> bool:
    manifest = tomllib.loads(read_released_file("Cargo.toml"))
    return bool(read_version(program) == manifest["workspace"]["package"]["version"])


def read_light_script(program: Path) -> str:
    """The script of the green light that a card has beside this program."""
    return read_released_file(LIGHT) if is_last_release(program) else str((REPOSITORY / LIGHT).read_text())


def visit_pace(program: Path, visits_per_hour: float) -> dict[str, int]:
    """How boards that run this program visit a reader, for the script. `visits_per_hour` is for today's code."""
    if is_last_release(program):
        return {"pause_ms": HOUR_MS // RELEASED_VISITS_PER_HOUR, "renewal_ms": RELEASED_RENEWAL_MS}
    return {"pause_ms": round(HOUR_MS / visits_per_hour), "renewal_ms": RENEWAL_MS}


def parse_visits_per_hour(text: str) -> float:
    visits = float(text)
    if not 1 <= visits <= 60:
        raise argparse.ArgumentTypeError("a board visits each reader 1 to 60 times an hour")
    return visits


def add_visits_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--visits-per-hour",
        type=parse_visits_per_hour,
        default=VISITS_PER_HOUR,
        metavar="COUNT",
        help=f"how often a board visits each reader, unless it runs the last release ({VISITS_PER_HOUR:.3g})",
    )
