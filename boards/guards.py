"""Refuses releases and bridges that would leave cards without updates. boards/coin, release and publish call this.

A card keeps the address and the keys with which it was made, also while it lies in a drawer. So an address has one set
of keys for ever, and its last release is the bridge to the next address. Other keys at the same address may seem to
work while most of them are the old ones. But the next bridge would not name the early cards' keys, and those cards
would never follow it.
"""

import os
import subprocess
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from publishers import History, Publishers, Refusal, read_history, read_packages
from served import Served, Unreachable, fetch, fetch_package, find_missing_signers, look_at, parse_release

# With fewer, one lost key leaves no majority.
SAFE_KEY_COUNT = 3
MANUAL = 'docs/internals/releases.md, "Change the keys or the address"'
SKIPPING_MANUAL = 'docs/operate/upgrading.md, "Bring old boards along"'


def warn(message: str) -> None:
    print(f"warning: {message}", file=sys.stderr)


def describe_difference(served: Publishers, given: Publishers) -> str:
    dropped = [f"    missing: {served.describe_key(key)}" for key in served.listed_keys if key not in given.keys]
    added = [f"    new:     {given.describe_key(key)}" for key in given.listed_keys if key not in served.keys]
    return "\n".join(dropped + added)


def is_newer(version: str, other: str) -> bool:
    return subprocess.run(["dpkg", "--compare-versions", version, "gt", other], check=False).returncode == 0


def look_unless_excused(source: str, not_served: list[str]) -> Served | None:
    """`not_served` has the addresses of which the maintainer says that they have no release."""
    try:
        return look_at(source)
    except Unreachable as error:
        if source in not_served:
            return None
        raise Refusal(
            f"{error}\nSo it is unknown which keys the cards of that address trust. Try again when it answers. "
            f"If it is not set up yet, or gone for good, add --not-served {source}"
        ) from error


def check_address_is_new(history: History) -> None:
    """A board never returns to publishers that it has left."""
    new = history.present
    if new.source in [it.source for it in history.replaced]:
        raise Refusal(
            f"{new.source} is among the replaced addresses, and has to keep its bridge for ever: "
            "choose an address that you have never used. If nothing changes, replace nothing"
        )


def check_new_keys(history: History) -> None:
    """Refuses keys that are much weaker than the replaced ones."""
    new, (old, *earlier) = history.present, history.replaced
    if len(new.keys) < min(SAFE_KEY_COUNT, len(old.keys)) and os.environ.get("FEWER_KEYS") != "1":
        raise Refusal(
            f"the publishers would go from {len(old.keys)} keys to {len(new.keys)}, and one lost key would then end "
            f"all updates: name at least {SAFE_KEY_COUNT}. If you do want so few, set FEWER_KEYS=1"
        )

    retired = {key for it in earlier for key in it.keys} - old.keys
    returned = [new.name_of(key) for key in new.listed_keys if key in retired]
    if len(returned) >= new.majority:
        raise Refusal(f"retired keys could sign alone again: make new keys for {', '.join(returned)}")
    if returned:
        warn(f"these keys were retired, and count again: {', '.join(returned)}")


def check_same_publishers(served: Served, publishers: Publishers, how_to_move: str) -> None:
    """Refuses to put a release of these publishers in the place of what their address serves."""
    source, trusted = publishers.source, served.history.present
    if served.successor:
        raise Refusal(
            f"{source} has the bridge to {served.successor.source}, and must keep it for cards that have not moved "
            f"yet. Make this release for the new publishers:\n{served.successor.describe()}"
        )
    if trusted.source != source:
        raise Refusal(
            f"the release at {source} was made for {trusted.source}, and its cards know only that address. "
            "Write it in just that way. To move, choose an address that has no release"
        )
    if trusted != publishers:
        raise Refusal(
            f"the cards of {source} trust other keys:\n{describe_difference(trusted, publishers)}\n"
            f"Name the same keys as before, even a lost one. To change them, {how_to_move} ({MANUAL})"
        )


def check_can_update(served: Served, oldest: str) -> None:
    """Refuses a release or a bridge that the boards of an address are too old to install."""
    version = served.release["version"]
    if is_newer(oldest, version):
        raise Refusal(
            f"the boards of this address have {version}, and only {oldest} or later can update to this version. "
            f"First give them {oldest}, made in a checkout of that version. As a bridge, it also reaches the cards "
            f"that are switched off now ({SKIPPING_MANUAL})"
        )


def check_replaced(served: Served, old: Publishers, new: Publishers) -> None:
    """Refuses to replace `old` unless the cards of its address trust exactly those publishers."""
    trusted = served.history.present
    if trusted != old:
        raise Refusal(
            f"the cards of {old.source} would not follow, since they do not trust the publishers that are replaced. "
            f"Replace these, as in the publishers.toml of the last release there:\n{trusted.describe()}"
        )
    if served.successor and served.successor != new:
        raise Refusal(
            f"{old.source} already has a bridge, and boards have followed it. "
            f"Replace the publishers to which it leads:\n{served.successor.describe()}"
        )


def check_nothing_forgotten(history: History, earlier: tuple[Publishers, ...]) -> None:
    """A board that is updated by hand finds the new publishers only in the package's list."""
    for forgotten in earlier:
        if forgotten not in history.replaced:
            raise Refusal(
                f"the list of replaced publishers lacks an earlier set. Add this, and build the release again:\n"
                f"[[replaces]]\n{forgotten.to_toml()}"
            )


def check_destination(new: Publishers, bridge: dict[str, Any]) -> None:
    """Refuses a bridge unless boards would find a release behind it that they accept."""
    source = new.source
    description = fetch(source, "release.toml")
    if description is None:
        raise Refusal(f"{source} has no release.toml: publish the new release first")

    missing = find_missing_signers(new, description, fetch(source, "release.toml.minisig") or b"")
    signed = len(new.keys) - len(missing)
    if signed < new.majority:
        raise Refusal(
            f"the release at {source} is signed by only {signed} of the {len(new.keys)} new publishers, and it takes "
            f"{new.majority}. Serve it with more signatures. These have not signed: {', '.join(missing)}"
        )

    release = parse_release(description, f"{source}/release.toml")
    if release["expires"] < datetime.now(UTC).date():
        raise Refusal(f"the release at {source} has expired: renew it first")
    if release["channel"] != bridge["channel"]:
        raise Refusal(f"the release at {source} is of the channel {release['channel']}: set CHANNEL to that")
    if is_newer(release["oldest"], bridge["version"]):
        raise Refusal(f"the release at {source} needs version {release['oldest']}: make the bridge of that version")
    for package in release["packages"]:
        if fetch_package(source, package) is None:
            raise Refusal(f"{source} lacks {package['file']}, or has another file of that name: upload it")

    served = look_at(source)
    if served is None or served.history.present != new:
        raise Refusal(
            f"the release at {source} does not name the publishers to which the bridge leads: "
            "make the bridge from the packages of that release"
        )


def check_origin(served: Served, history: History, bridge: dict[str, Any]) -> None:
    """Refuses a bridge that the boards of the old address would not take."""
    old, last = history.replaced[0], served.release
    check_replaced(served, old, history.present)
    check_nothing_forgotten(history, served.history.replaced)
    check_can_update(served, bridge["oldest"])
    if last["channel"] != bridge["channel"]:
        raise Refusal(f"the boards of {old.source} follow the channel {last['channel']}: set CHANNEL to that")

    # An old card's updater moves only by installing the bridge's package.
    is_renewal = served.successor is not None and last["packages"] == bridge["packages"]
    if not is_renewal and not is_newer(bridge["version"], last["version"]):
        raise Refusal(
            f"boards have {last['version']} from {old.source}, and take only a newer version: "
            "update the checkout, or raise the version in Cargo.toml"
        )
    lacking = {it["architecture"] for it in last["packages"]} - {it["architecture"] for it in bridge["packages"]}
    if lacking:
        warn(f"the bridge has no package for {', '.join(sorted(lacking))}: add it, or those boards may stay behind")


def check_bridge(history: History, bridge: dict[str, Any]) -> None:
    """Nobody can call back a board that has followed a wrong bridge."""
    old = history.replaced[0]
    try:
        served = look_at(old.source)
        if served:
            check_origin(served, history, bridge)
        else:
            warn(f"{old.source} has no release, so it is not checked that its cards trust the replaced keys")
        check_destination(history.present, bridge)
    except Unreachable as error:
        raise Refusal(f"{error}\nBoards need both addresses of a bridge: try again when that one answers") from error


def prepare_coin_release(new: Publishers, oldest: str, replaces: str, not_served: list[str]) -> History:
    """Checks the publishers of boards/coin, and adds all whom they have replaced."""
    given = read_history(Path(replaces)) if replaces else None
    replaced = [given.present, *given.replaced] if given else []
    check_address_is_new(History(new, tuple(replaced)))

    served = look_unless_excused(new.source, not_served)
    if served:
        how_to_move = "give a new --source, and --replaces with the publishers.toml of the last release"
        check_same_publishers(served, new, how_to_move)
        check_can_update(served, oldest)
    elif not given:
        warn(f"{new.source} has no release, so this is taken for the first. Cards with another address will not get it")

    if given:
        old = given.present
        served_before = look_unless_excused(old.source, not_served)
        if served_before:
            check_replaced(served_before, old, new)
            replaced += served_before.history.replaced
        elif old.source not in not_served:
            raise Refusal(
                f"{replaces} is for {old.source}, which has no release. Name the publishers.toml of the release that "
                f"cards get now. If that address is gone for good, add --not-served {old.source}"
            )
        check_new_keys(History(new, tuple(replaced)))
    elif served and served.history.replaced:
        remind_of_bridge(served.history.replaced[0].source)

    replaced += served.history.replaced if served else ()
    history = History(new, tuple(dict.fromkeys(replaced)))
    check_address_is_new(history)
    return history


def remind_of_bridge(source: str) -> None:
    """Only warns, since a missing bridge must not hold back a fix for the boards that have moved."""
    try:
        served = look_at(source)
    except Refusal:
        served = None
    if served is None or served.successor is None:
        warn(f"{source} serves no bridge, so its cards will not get this release: see {MANUAL}")


def read_bridge_packages(packages: list[Path]) -> History:
    history = read_packages(packages)
    if history is None or not history.replaced:
        raise Refusal(
            f"{packages[0].name} is no bridge: its publishers need a new source, and [[replaces]] with the old one. "
            "Build it with `boards/coin --replaces`, or add that table to config/publishers.toml"
        )
    check_address_is_new(history)
    return history


def check_tables(description: bytes, history: History) -> None:
    """Compares bytes, so that nobody can write tables in which a board reads something else than we do."""
    _, heading, rest = description.partition(b"\n[moved.from]\n")
    if heading + rest != f"\n{history.to_bridge_tables()}".encode():
        raise Refusal(
            "the `moved` tables of release.toml do not say what its packages say: do not sign it. "
            "Make it again with `boards/release bridge`"
        )


def describe_move(history: History, is_bridge: bool) -> str:
    old, new = history.replaced[0], history.present
    if is_bridge:
        heading = "This is a bridge. It moves boards for good, from these publishers:"
    else:
        heading = "A board that installs this package moves for good, if it still has these publishers:"
    lines = [heading, old.describe(), f"to these, of whom {new.majority} can then install anything:", new.describe()]

    changes = describe_difference(old, new)
    lines += ["The keys differ:", changes] if changes else ["The keys stay the same."]
    if len(history.replaced) > 1:
        lines.append(f"The package also replaces: {', '.join(it.source for it in history.replaced[1:])}")
    if is_bridge:
        lines.append("Ask the new publishers for their keys yourself, and compare them with these.")
    return "\n".join(lines)


def read_release(file: Path) -> tuple[dict[str, Any], list[Path]]:
    """Returns a release.toml, and the packages beside it."""
    release = parse_release(file.read_bytes(), str(file))
    return release, [file.with_name(it["file"]) for it in release["packages"]]


def main(arguments: list[str]) -> None:
    match arguments:
        # Prints the publishers.toml for the packages.
        case ["coin", publishers, oldest, replaces, *not_served]:
            present = read_history(Path(publishers)).present
            print(prepare_coin_release(present, oldest, replaces, not_served).to_toml(), end="")

        # Prints the tables for a description that lacks them, and writes who must sign it into a file.
        case ["bridge", description, signers, *packages]:
            history = read_bridge_packages([Path(it) for it in packages])
            check_new_keys(history)
            check_bridge(history, read_release(Path(description))[0])
            Path(signers).write_text(history.replaced[0].to_toml(), encoding="utf-8")
            print(history.to_bridge_tables(), end="")

        # Checks a bridge's tables, and writes who must sign it into a file.
        case ["tables", description, signers]:
            history = read_bridge_packages(read_release(Path(description))[1])
            check_tables(Path(description).read_bytes(), history)
            Path(signers).write_text(history.replaced[0].to_toml(), encoding="utf-8")

        # Prints where the packages of a release lead.
        case ["show", description]:
            release, files = read_release(Path(description))
            found = read_packages(files)
            if found and found.replaced:
                print(describe_move(found, is_bridge="moved" in release))

        case _:
            raise Refusal("this file is only called by boards/coin and boards/release")


if __name__ == "__main__":
    try:
        main(sys.argv[2:])
    except Refusal as refusal:
        sys.exit(f"{sys.argv[1]}: {refusal}")
