"""Reads the coin's .conf file by the rules of Bitcoin Core, so that we reach the node wherever the coin's client does.

Some of those rules surprise, and we keep them all. The first value of a key counts, but the last one selects the
chain. `noKEY=1` gives a key the value 0. A byte-order mark is part of the first key, so the coin ignores that line.
"""

import re
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from ..base.common import Failure, read_bytes, read_text

# By coin and chain.
RPC_PORTS = {
    "bitcoin": {"main": 8332, "test": 18332, "testnet4": 48332, "signet": 38332, "regtest": 18443},
    "litecoin": {"main": 9332, "test": 19332, "regtest": 19443},
    "dogecoin": {"main": 22555, "test": 44555, "regtest": 18332},
    "dash": {"main": 9998, "test": 19998, "regtest": 19898},
}
# The key that selects a chain, and the name of that chain's section.
CHAIN_FLAGS = {"regtest": "regtest", "signet": "signet", "testnet": "test", "testnet4": "testnet4"}
# Only the coin's client reads these, and unlike the node it includes no files.
CLIENT_KEYS = ("rpcconnect", "rpcwallet")
# The coin trims only these, and no other white space.
BLANKS = " \t\r\n"


@dataclass(frozen=True)
class Setting:
    section: str
    key: str
    value: str
    # It cancels the earlier values of its key.
    is_negated: bool
    file: Path
    # From 0.
    line_index: int


@dataclass(frozen=True)
class Conf:
    """A .conf file and those that it includes, as a node on this chain sees them."""

    file: Path
    settings: list[Setting]
    chain: str

    @staticmethod
    def read(file: Path, chain: str | None = None) -> "Conf":
        """`chain` is one that the node's command line selects. A missing file has no settings."""
        settings = read_settings(file) if file.exists() else []
        # An included file cannot include others.
        for section in chain or select_chain(settings), "":
            for it in list_values([own for own in settings if own.file == file], section, "includeconf"):
                settings += [] if it.is_negated else read_settings(file.parent / it.value)
        return Conf(file, settings, chain or select_chain(settings))

    def find(self, key: str) -> Setting | None:
        """The line that counts for a key."""
        sections = [self.chain, ""]
        if self.file.name == "dogecoin.conf":
            # Dogecoin is older than sections.
            sections = [""]
        elif key == "rpcport" and self.chain != "main":
            sections = [self.chain]

        settings = [it for it in self.settings if it.file == self.file or key not in CLIENT_KEYS]
        return next((it for section in sections for it in list_values(settings, section, key)), None)

    def get(self, key: str) -> str:
        setting = self.find(key)
        return setting.value if setting else ""

    @property
    def data_folder(self) -> Path:
        return Path(self.get("datadir") or self.file.parent)

    @property
    def chain_folder(self) -> Path:
        if self.chain == "test":
            # Litecoin keeps this chain in testnet4, which on Bitcoin is another chain.
            usual = self.data_folder / "testnet3"
            return usual if usual.exists() else self.data_folder / "testnet4"
        return self.data_folder if self.chain == "main" else self.data_folder / self.chain

    def find_server(self) -> tuple[str, int | None]:
        """The node's host, and its port unless that is the chain's usual one."""
        host, port = self.get("rpcconnect") or "127.0.0.1", None
        if found := re.fullmatch(r"(\[.*\]|[^:]*):(\d+)", host, re.ASCII):
            host, port = found[1], int(found[2])
        if ":" in host and not host.startswith("["):
            host = f"[{host}]"
        return host, parse_integer(self.get("rpcport")) if self.find("rpcport") else port

    def read_login(self) -> str:
        """The node writes a new cookie at each start, or none if it has a password."""
        if password := self.get("rpcpassword"):
            return f"{self.get('rpcuser')}:{password}"
        return read_text(self.chain_folder / (self.get("rpccookiefile") or ".cookie")).strip()


def read_login(file: Path, port: int | None) -> str:
    """USER:PASSWORD for the node at this port, from a cookie, a file of that form, or a .conf."""
    # A node needs no .conf, and then has its cookie in the same folder.
    is_absent = file.suffix == ".conf" and not file.exists()
    return (not is_absent and find_login_line(file)) or read_conf_of_port(file, port).read_login()


def find_login_line(file: Path) -> str | None:
    found = re.fullmatch(r"[^=#\n]*:.*", read_text(file).strip())
    return found[0] if found else None


def is_conf(file: Path) -> bool:
    with suppress(OSError):
        return not find_login_line(file)
    return False


def read_conf_of_port(file: Path, port: int | None) -> Conf:
    """The node's command line may have selected another chain than the file does. The port tells which."""
    selected = Conf.read(file)
    if has_port(selected, port):
        return selected

    others = []
    for chain in "main", *CHAIN_FLAGS.values():
        # A chain that is not in use may include a file that does not exist.
        with suppress(OSError):
            others.append(Conf.read(file, chain))
    fitting = [it for it in others if has_port(it, port)] + [it for it in [selected, *others] if it.get("rpcpassword")]
    return fitting[0] if fitting else selected


def has_port(conf: Conf, port: int | None) -> bool:
    if named := conf.find_server()[1]:
        return port == named
    return any(ports.get(conf.chain) == port for ports in RPC_PORTS.values())


def read_lines(file: Path) -> list[str]:
    """Joined by line feeds and encoded in the same way, they give the file's bytes again."""
    return read_bytes(file).decode(errors="surrogateescape").split("\n")


def read_settings(file: Path) -> list[Setting]:
    settings, prefix = [], ""
    for index, whole_line in enumerate(read_lines(file)):
        line = whole_line.partition("#")[0].strip(BLANKS)
        if line.startswith("[") and line.endswith("]"):
            prefix = f"{line[1:-1]}."
        elif "=" in line and not line.startswith("-"):
            name, _, value = (it.strip(BLANKS) for it in line.partition("="))
            settings.append(parse_setting(prefix + name, value, file, index))
        elif line:
            # The line is not shown, since it may hold a password.
            advice = "write it as KEY=VALUE, and save the file as UTF-8 without a byte-order mark"
            raise Failure(f"{file}: the coin cannot read line {index + 1}; {advice}")
    return settings


def parse_setting(name: str, value: str, file: Path, index: int) -> Setting:
    section, key = name.split(".", 1) if "." in name else ("", name)
    if not key.startswith("no"):
        return Setting(section, key, value, False, file, index)
    return Setting(section, key[2:], "0" if is_true(value) else "1", is_true(value), file, index)


def list_values(settings: list[Setting], section: str, key: str) -> list[Setting]:
    """Those after the last negation, or else that negation."""
    values: list[Setting] = []
    for it in settings:
        if (it.section, it.key) == (section, key):
            values = [it] if it.is_negated or (values and values[-1].is_negated) else [*values, it]
    return values


def select_chain(settings: list[Setting]) -> str:
    for flag, chain in CHAIN_FLAGS.items():
        if (values := list_values(settings, "", flag)) and is_true(values[-1].value):
            return chain
    return next((it.value for it in list_values(settings, "", "chain")), "main")


def is_true(value: str) -> bool:
    return not value or parse_integer(value) != 0


def parse_integer(value: str) -> int:
    """As C's `atoi` does: what follows the digits is ignored, and no digits mean 0."""
    found = re.match(r"[+-]?\d{1,18}", value, re.ASCII)
    return int(found[0]) if found else 0
