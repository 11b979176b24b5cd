"""boards/coin and boards/release refuse the slips that would leave cards without updates.

The scripts are the real ones, with real keys and a web server. Only the packages are stand-ins, which hold little more
than their publishers. Keys are named by one letter, so "abc" is a set of three.
"""

import functools
import http.server
import re
import shutil
import socket
import sys
import threading
import tomllib
from datetime import date, timedelta
from pathlib import Path

import pytest

PACK = r"""
tree=$(mktemp -d) && chmod 755 "$tree" && cd "$tree"
version=$(sed -n 's/^version = "\(.*\)"/\1/p' ~/checkout/Cargo.toml)
mkdir -p DEBIAN usr/bin usr/share/{doc/,}hypernode
printf '%s\n' 'Package: hypernode' "Version: $version-1" "Architecture: $1" >DEBIAN/control
printf '%s\n' 'Maintainer: nobody' 'Description: stand-in' >>DEBIAN/control
touch usr/bin/hypernode usr/share/doc/hypernode/copyright
echo "print('$version')" >usr/bin/hypernode-wallet
gzip </dev/null >usr/share/doc/hypernode/licenses.gz
echo "  * Built with rustc ${RUSTC_VERSION:-1.99.1}" | gzip -n >usr/share/doc/hypernode/changelog.Debian.gz
cp "$HYPERNODE_PUBLISHERS" usr/share/hypernode/publishers.toml
dpkg-deb -Znone --build . ~/"hypernode_${version}_$1.deb" >&2 && rm -r "$tree"
echo ~/"hypernode_${version}_$1.deb"
"""


class Handler(http.server.SimpleHTTPRequestHandler):
    def do_GET(self):
        if self.server.forced_status:
            self.send_response(self.server.forced_status)
            self.end_headers()
            self.wfile.write(b"<html>Welcome</html>")
        else:
            super().do_GET()

    def log_message(self, *_):
        pass


class Maintainer:
    """Version N is 1.0.N, and is made in ~/N. Address N is the directory www/N of the web server."""

    def __init__(self, checkout, server):
        self.checkout, self.home, self.server = checkout, checkout.home, server
        checkout.copy("boards/coin", "boards/dist", "boards/release", "boards/env.sh")
        checkout.copy("boards/guards.py", "boards/publishers.py", "boards/served.py")
        checkout.copy("crates/node/src/disk/lmdb.rs", "crates/node/src/disk/sign_state_file/page.rs")
        checkout.add_script("boards/deb", PACK)
        for unused in "bin/jq", "bin/xz", "bin/hypernode", "boards/toolchain":
            checkout.add_script(unused, "")
        (checkout.root / "bin/python3").symlink_to(sys.executable)
        checkout.run("touch README.md LICENSE-{MIT,APACHE}; printf '## [Unreleased]\\nFaster.\\n' >CHANGELOG.md")
        self.run("mkdir www; for name in {a..i}; do minisign -G -W -p $name.pub -s $name; done")

    def run(self, line, code=0):
        return self.checkout.run(f"cd; PATH=$PATH:~/checkout/boards; exec </dev/null; {line}", code)

    def address(self, number):
        return f"http://127.0.0.1:{self.server.server_port}/{number}"

    def keys(self, names):
        return [(self.home / f"{it}.pub").read_text().split()[-1] for it in names]

    def table(self, number, names):
        return {"source": self.address(number), "keys": self.keys(names), "names": list(names.upper())}

    def read(self, path):
        return tomllib.loads((self.home / path).read_text())

    def set_version(self, version):
        (self.checkout.root / "Cargo.toml").write_text(f'version = "1.0.{version}"\n')
        self.checkout.commit()

    def coin(self, version, number, names, options="", code=0, variables=""):
        self.set_version(version)
        publishers = " ".join(f"--publisher {it.upper()}={it}.pub" for it in names)
        fixed = "--join hnet1 --boards '' --architectures arm64"
        said = self.run(
            f"{variables} coin {version} --source {self.address(number)} {fixed} {publishers} {options}", code
        )
        assert "Traceback" not in said and (self.home / str(version)).exists() == (code == 0), said
        return said

    def serve(self, directory, number, signers):
        for name in signers:
            self.run(
                f"minisign -S -s {name} -m {directory}/release.toml -x one; cat one >>{directory}/release.toml.minisig"
            )
        self.run(f"rm -rf www/{number}; cp -r {directory} www/{number}")

    def release(self, version, number, names, options=""):
        said = self.coin(version, number, names, options)
        self.serve(version, number, names[:2])
        return said

    def bridge(self, packages="2/*.deb", code=0, variables=""):
        said = self.run(f"rm -rf last; {variables} release bridge last {packages}", code)
        assert "Traceback" not in said and (self.home / "last").exists() == (code == 0), said
        return said

    def pack(self, version, *sets, architecture="arm64"):
        """Makes a package without the checks of boards/coin. Each set is an address and keys, the present one first."""
        self.set_version(version)
        tables = ["".join(f"{name} = {value!r}\n" for name, value in self.table(*it).items()) for it in sets]
        (self.home / "packed.toml").write_text("[[replaces]]\n".join(tables))
        return self.run(f"HYPERNODE_PUBLISHERS=~/packed.toml deb {architecture}").split()[-1]

    def edit(self, path, pattern, replacement):
        text, count = re.subn(pattern, replacement, (self.home / path).read_text(), flags=re.MULTILINE)
        assert count > 0
        (self.home / path).write_text(text)


@pytest.fixture
def maintainer(checkout):
    """Has served version 1 at address 1, with the keys abc."""
    assert shutil.which("minisign"), "install Debian's package minisign"
    handler = functools.partial(Handler, directory=checkout.home / "www")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        server.forced_status = None
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        maintainer = Maintainer(checkout, server)
        assert "taken for the first" in maintainer.release(1, 1, "abc")
        yield maintainer
        server.shutdown()


@pytest.fixture
def moving(maintainer):
    """Has also served version 2 at address 2, with the keys ade, and has no bridge yet."""
    maintainer.release(2, 2, "ade", "--replaces 1/publishers.toml")
    return maintainer


@pytest.fixture
def moved(moving):
    """Also serves the bridge at address 1."""
    moving.bridge()
    moving.serve("last", 1, "ab")
    return moving


def test_coin_takes_only_the_keys_that_its_address_serves(maintainer):
    said = maintainer.coin(2, 1, "abd", code=1)
    lost, new = maintainer.keys("cd")
    assert f"missing: {lost}  C" in said and f"new:     {new}  D" in said and "--replaces" in said
    for names in "ab", "abcd":
        assert "trust other keys" in maintainer.coin(2, 1, names, code=1)
    assert "trust other keys" in maintainer.coin(2, 1, "abd", f"--not-served {maintainer.address(1)}", code=1)
    assert "warning" not in maintainer.coin(2, "1/", "cab")


def test_holder_checks_the_wallet_tool_as_the_manual_says(maintainer):
    manual = (Path(__file__).parents[2] / "docs/holder/wallet.md").read_text()
    commands = re.findall(r"```sh\n(minisign.*?)```", manual, re.DOTALL)[0]
    signed = maintainer.read("www/1/release.toml")["wallet_sha256"]
    first, second, stranger = (f"set -e; cd www/1; {commands.replace('KEY', it)}" for it in maintainer.keys("abd"))
    assert maintainer.run(first).count(signed) == 2
    maintainer.run(stranger, code=1)
    maintainer.run("sed -i 1,4d www/1/release.toml.minisig")
    assert maintainer.run(second).count(signed) == 2


def test_release_is_signed_and_renewed_only_with_the_wallet_tool_of_its_packages(maintainer):
    maintainer.run("release renew again 1; cmp {1,again}/hypernode-wallet")
    maintainer.edit("again/release.toml", '^wallet_sha256 = "', 'wallet_sha256 = "0')
    assert "another wallet tool" in maintainer.run("release sign again a", code=1)


def test_coin_makes_nothing_while_the_check_of_the_launch_fails(maintainer):
    maintainer.checkout.add_script("bin/hypernode", '[ "$2" != check ] || [ "$5" = ledger.db ]')
    assert "before you make cards" in maintainer.coin(2, 1, "abc", code=1)
    maintainer.coin(2, 1, "abc", "--ledger ledger.db")


def test_coin_finds_the_keys_in_the_package_or_beside_it(maintainer):
    maintainer.edit("www/1/publishers.toml", re.escape(maintainer.keys("c")[0]), maintainer.keys("d")[0])
    assert "trust other keys" in maintainer.coin(2, 1, "abd", code=1)
    maintainer.run("rm www/1/publishers.toml")
    assert "trust other keys" in maintainer.coin(2, 1, "abd", code=1)
    maintainer.run("rm www/1/*.deb")
    assert "Serve the whole directory" in maintainer.coin(2, 1, "abd", code=1)
    maintainer.run("cp 1/publishers.toml www/1")
    assert "trust other keys" in maintainer.coin(2, 1, "abd", code=1)
    maintainer.run("rm www/1/release.toml")
    assert "no release.toml" in maintainer.coin(2, 1, "abd", code=1)


def test_coin_stops_at_an_address_that_does_not_answer(maintainer):
    for status in 200, 403, 503:
        maintainer.server.forced_status = status
        assert f"--not-served {maintainer.address(1)}" in maintainer.coin(2, 1, "abd", code=1)

    # A port that is bound, and at which nobody listens, refuses connections.
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = f"http://127.0.0.1:{closed.getsockname()[1]}"
        assert "cannot be fetched" in maintainer.coin(2, 1, "abd", f"--source {address}", code=1)
        maintainer.coin(2, 1, "abd", f"--source {address} --not-served {address}/")


def test_coin_refuses_a_second_name_for_a_served_address(maintainer):
    maintainer.run("ln -s 1 www/2")
    for options in "", "--replaces 1/publishers.toml":
        assert f"was made for {maintainer.address(1)}" in maintainer.coin(2, 2, "abc", options, code=1)


def test_coin_replaces_only_what_the_old_address_serves(maintainer):
    replaces = "--replaces packed.toml"
    maintainer.pack(1, (1, "abd"))
    assert "would not follow" in maintainer.coin(2, 2, "def", replaces, code=1)
    maintainer.pack(1, (7, "abc"))
    assert "which has no release" in maintainer.coin(2, 2, "def", replaces, code=1)
    maintainer.pack(1, ("1/", "abc"))
    assert "never used" in maintainer.coin(2, 1, "def", replaces, code=1)
    assert "is not the publishers.toml" in maintainer.coin(2, 2, "def", "--replaces 1/release.toml", code=1)
    assert "No such file" in maintainer.coin(2, 2, "def", "--replaces nothing", code=1)
    assert "FEWER_KEYS=1" in maintainer.coin(2, 2, "ab", replaces, code=1)

    packed = maintainer.home / "packed.toml"
    packed.write_text(packed.read_text(), encoding="utf-16", newline="\r\n")
    maintainer.coin(2, 2, "ab", replaces, variables="FEWER_KEYS=1")
    assert maintainer.read("2/publishers.toml")["replaces"] == [maintainer.table(1, "abc")]

    maintainer.pack(1, (7, "abc"))
    maintainer.coin(3, 2, "def", f"{replaces} --not-served {maintainer.address(7)}")


def test_later_releases_keep_all_replaced_publishers(moving):
    assert "serves no bridge" in moving.coin(3, 2, "ade")
    moving.bridge()
    moving.serve("last", 1, "ab")
    assert "warning" not in moving.release(4, 2, "ade")
    assert moving.read("4/publishers.toml")["replaces"] == [moving.table(1, "abc")]

    moving.pack(4, (2, "ade"))
    moving.coin(5, 3, "fgh", "--replaces packed.toml")
    assert moving.read("5/publishers.toml")["replaces"] == [moving.table(2, "ade"), moving.table(1, "abc")]


@pytest.mark.parametrize("is_of_0_6_0", [False, True])
def test_coin_leaves_a_bridge_in_its_place(moved, is_of_0_6_0):
    if is_of_0_6_0:
        moved.edit("www/1/release.toml", r"\n\[moved.from\][\s\S]*", "")
    for names in "abc", "ade":
        assert f"has the bridge to {moved.address(2)}" in moved.coin(3, 1, names, code=1)
    assert "already has a bridge" in moved.coin(3, 3, "fgh", "--replaces 1/publishers.toml", code=1)
    moved.coin(3, 2, "ade", "--replaces 1/publishers.toml")
    assert moved.read("3/publishers.toml") == moved.read("2/publishers.toml")


def test_publishers_never_return_to_what_they_have_left(moved):
    replaces = "--replaces 2/publishers.toml"
    assert "never used" in moved.coin(3, 1, "abc", replaces, code=1)
    assert "make new keys for B, C" in moved.coin(3, 3, "abc", replaces, code=1)
    assert "count again: B" in moved.coin(3, 3, "abd", replaces)
    assert "never used" in moved.bridge(moved.pack(4, (1, "abc"), (2, "ade"), (1, "abc")), code=1)


def test_security_release_is_asked_for_by_option_or_by_the_changelog(maintainer):
    assert maintainer.read("1/release.toml")["urgency"] == "normal"
    maintainer.coin(2, 1, "abc", "--security")
    maintainer.edit("checkout/CHANGELOG.md", r"\Z", "## [1.0.4]\n### Security\nFixed.\n")
    maintainer.coin(3, 1, "abc")
    maintainer.coin(4, 1, "abc")
    assert [maintainer.read(f"{it}/release.toml")["urgency"] for it in (2, 3, 4)] == ["security", "normal", "security"]


def test_bridge_and_its_renewal_say_which_publishers_replace_which(moved):
    bridge = moved.read("last/release.toml")
    old = {"source": moved.address(1), "keys": moved.keys("abc")}
    assert bridge["moved"] == {"from": old, "to": moved.table(2, "ade")}
    assert bridge["expires"] > date.today() + timedelta(days=7000)

    moved.edit("last/release.toml", "^sequence = .*", "sequence = 1")
    moved.run("release renew renewed last; release sign renewed c")
    renewed = moved.read("renewed/release.toml")
    assert renewed["sequence"] > 1 and renewed | {"sequence": bridge["sequence"]} == bridge


def test_bridge_refuses_packages_that_the_old_cards_would_not_follow(moving):
    new, old = (2, "ade"), (1, "abc")
    for version, sets, words in [
        (3, [new], "is no bridge"),
        (3, [(1, "ade"), old], "never used"),
        (3, [new, (1, "abd")], "would not follow"),
        (1, [new, old], "take only a newer version"),
        (3, [(2, "ad"), old], "FEWER_KEYS=1"),
        (3, [(2, "add"), old], "a key twice"),
        (3, [(2, ""), old], "1 to 16 keys"),
        (3, [(2, "adf"), old], "does not name the publishers"),
        (3, [(3, "ade"), old], "publish the new release first"),
    ]:
        assert words in moving.bridge(moving.pack(version, *sets), code=1)

    other = moving.pack(2, (2, "adf"), old, architecture="armhf")
    assert "name different publishers" in moving.bridge(f"2/*.deb {other}", code=1)
    assert "follow the channel stable" in moving.bridge(variables="CHANNEL=beta", code=1)
    assert "no package for arm64" in moving.bridge(moving.pack(2, new, old, architecture="armhf"))
    moving.server.forced_status = 503
    assert "try again" in moving.bridge(code=1)


def test_bridge_of_0_6_0_gets_its_tables_when_it_is_made_again(moved):
    moved.edit("www/1/release.toml", r"\n\[moved.from\][\s\S]*", "")
    moved.bridge()
    assert moved.read("last/release.toml")["moved"]["to"] == moved.table(2, "ade")


def test_bridge_can_be_made_again_from_a_fix_but_leads_nowhere_else(moved):
    moved.release(3, 2, "ade")
    moved.bridge("3/*.deb")
    assert moved.read("last/release.toml")["moved"] == moved.read("www/1/release.toml")["moved"]
    assert "already has a bridge" in moved.bridge(moved.pack(4, (3, "fgh"), (1, "abc")), code=1)


def test_bridge_refuses_a_package_that_forgets_earlier_publishers(moved):
    assert f'source = "{moved.address(1)}"' in moved.bridge(moved.pack(3, (3, "fgh"), (2, "ade")), code=1)


def test_bridge_needs_a_release_behind_it_that_boards_accept(moving):
    def assert_refused(words, signers="ad", pattern=r"\Z", replacement=""):
        moving.run("rm -rf changed; cp -r 2 changed; rm changed/*.minisig")
        moving.edit("changed/release.toml", pattern, replacement)
        moving.serve("changed", 2, signers)
        assert words in moving.bridge(code=1)

    assert_refused("only 0 of the 3", "")
    assert_refused("have not signed: D, E", "aabc")
    assert_refused("renew it first", "ad", "^expires = .*", "expires = 2020-01-01")
    assert_refused("needs version 1.0.3", "ad", "^oldest = .*", 'oldest = "1.0.3"')
    assert_refused("of the channel beta", "ad", "stable", "beta")
    assert_refused("lacks hypernode_", "ad", "^size = ", "size = 1")


def test_release_that_the_boards_of_an_address_cannot_install_is_refused(maintainer):
    maintainer.edit("checkout/boards/env.sh", "^oldest_release=.*", "oldest_release=1.0.2")
    assert "have 1.0.1, and only 1.0.2 or later" in maintainer.coin(3, 1, "abc", code=1)
    maintainer.release(3, 2, "abc", "--replaces 1/publishers.toml")
    assert "have 1.0.1, and only 1.0.2 or later" in maintainer.bridge("3/*.deb", code=1)

    # The checkout of the version between makes the bridge.
    maintainer.edit("checkout/boards/env.sh", "^oldest_release=.*", "oldest_release=1.0.1")
    maintainer.bridge(maintainer.pack(2, (2, "abc"), (1, "abc")))


def test_compare_names_other_compilers_only_if_they_differ(maintainer):
    def compare_rebuilt(variables):
        package = maintainer.run(f"{variables} deb arm64").split()[-1]
        return maintainer.run(f"release compare 1 {package}", code=1)

    assert "is the same" in maintainer.run("release compare 1 hypernode_*.deb")
    assert "own file" in maintainer.run("release compare 1 1/*.deb", code=1)
    assert "no difference of compilers" in compare_rebuilt("HYPERNODE_PUBLISHERS=/dev/null")

    said = compare_rebuilt("HYPERNODE_PUBLISHERS=~/1/publishers.toml RUSTC_VERSION=1.100.0")
    assert "the release was built with rustc 1.99.1" in said
    assert "yours was built with rustc 1.100.0" in said
    assert "toolchain --refresh" in said

    (downloaded,) = (maintainer.home / "1").glob("*.deb")
    downloaded.write_bytes(downloaded.read_bytes()[:-100])
    assert "download it again" in compare_rebuilt("HYPERNODE_PUBLISHERS=/dev/null")


def test_bridge_works_between_directories(maintainer):
    maintainer.address = lambda number: str(maintainer.home / "www" / str(number))
    package = maintainer.pack(3, (4, "def"), (3, "abc"))
    maintainer.run(f"release new www/4 {package}; release sign www/4 d; release sign www/4 e")
    assert "has no release, so it is not checked" in maintainer.bridge(package)
    maintainer.run(f"release new www/3 {maintainer.pack(2, (3, 'abd'))}")
    assert "would not follow" in maintainer.bridge(package, code=1)


def test_sign_shows_the_move_and_takes_only_a_replaced_key(moving):
    moving.bridge()
    # The file beside it is not signed, so it does not decide who signs a bridge.
    moving.run("cp 2/publishers.toml last")
    assert "Sign with your old key" in moving.run("release sign last d", code=1)
    assert not Path(moving.home, "last/release.toml.minisig").exists()

    said = moving.run("release sign last b")
    old, new = re.search(r"This is a bridge(.*)to these(.*)The keys differ", said, re.DOTALL).groups()
    for shown, number, names in (old, 1, "abc"), (new, 2, "ade"):
        lines = [moving.address(number), *(f"{moving.keys(it)[0]}  {it.upper()}" for it in names)]
        assert [it.strip() for it in shown.strip().splitlines()[1:]] == lines
    assert "signed by 1 of 3" in said

    moving.edit("last/release.toml", r"\n\[moved.from\][\s\S]*", "")
    assert moving.address(2) in moving.run("cp 1/publishers.toml last; release sign last b")


def test_tables_that_differ_from_the_package_are_neither_signed_nor_renewed(moving):
    moving.bridge()
    for pattern, replacement in [
        (re.escape(moving.keys("e")[0]), moving.keys("f")[0]),
        ('/2"', '/3"'),
        ('"E"', '"F"'),
        (r"\Z", "[[packages]]\n"),
        (r"\[moved.from\]", "[ moved.from ]"),
    ]:
        moving.run("rm -rf changed; cp -r last changed")
        moving.edit("changed/release.toml", pattern, replacement)
        assert "do not sign it" in moving.run("release sign changed a", code=1)
    moving.run("cp last/release.toml changed")
    moving.edit("changed/release.toml", '/2"', '/3"')
    assert "do not say what its packages say" in moving.run("release renew renewed changed", code=1)


def test_sign_objects_to_a_key_that_does_not_count(maintainer):
    assert "none of those in 1/publishers.toml" in maintainer.run("release sign 1 d", code=1)
    maintainer.run("rm 1/publishers.toml")
    assert "do not name this key" in maintainer.run("release sign 1 d")
    assert "warning" not in maintainer.run("release sign 1 c")
