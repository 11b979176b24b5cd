"""Finds the coin's node on this machine, and tells which coin a node runs."""

import os
import sys
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure
from ..base.encoding import decode_base58, encode_address, encode_segwit_address
from ..base.network import Network
from .conf import RPC_PORTS, Conf, is_conf
from .rpc import Rpc
from .wallet import address_of


@dataclass(frozen=True)
class KnownCoin:
    folder: str
    # P2PKH-BYTE,P2SH-BYTE[,BECH32-PREFIX]
    address_form: str
    # Its nodes relay no smaller output.
    dust: Decimal


KNOWN_COINS = {
    "bitcoin": KnownCoin("Bitcoin", "0,5,bc", Decimal("0.00000546")),
    "litecoin": KnownCoin("Litecoin", "48,50,ltc", Decimal("0.0000546")),
    "dogecoin": KnownCoin("Dogecoin", "30,22", Decimal("0.01")),
    "dash": KnownCoin("DashCore", "76,16", Decimal("0.00000546")),
}
# This is above the dust of most forks. For the others there is --at-least.
USUAL_DUST = Decimal("0.0001")

SAMPLE_HASH = b"\x11" * 20
SAMPLE_P2PKH = f"76a914{SAMPLE_HASH.hex()}88ac"
SAMPLE_P2SH = f"a914{SAMPLE_HASH.hex()}87"
SAMPLE_SEGWIT = f"0014{SAMPLE_HASH.hex()}"


@dataclass(frozen=True)
class AddressForm:
    """The first byte of two kinds of addresses, and the prefix of the third. That is empty on a coin without it."""

    p2pkh: int
    p2sh: int
    prefix: str


@dataclass(frozen=True)
class NodeAccess:
    """The options --rpc, --cookie and --wallet."""

    url: str | None = None
    cookie: Path | None = None
    wallet: str | None = None


def connect(access: NodeAccess, network: Network) -> Rpc:
    """The coin's node, with the wallet that the options name."""
    rpc = locate_node(network, access.url, access.cookie)
    return rpc if access.wallet is None else rpc.for_wallet(access.wallet)


def dust_of(network: Network) -> Decimal:
    return KNOWN_COINS[network.coin].dust if network.coin in KNOWN_COINS else USUAL_DUST


def locate_node(network: Network, url: str | None, cookie: Path | None) -> Rpc:
    """Fills in --rpc and --cookie if the network names its coin. Any other wallet here could hold the wrong coin."""
    if url and cookie:
        return Rpc(url, cookie)
    coin = KNOWN_COINS.get(network.coin)
    if not coin:
        example = "--rpc 127.0.0.1:9332 --cookie ~/.litecoin/.cookie"
        raise Failure(f"say where the coin's node is, and where its login is. For Litecoin that is: {example}")

    cookie = cookie and cookie.expanduser()
    folder = cookie.parent if cookie else find_data_folder(coin.folder)
    conf = Conf.read(cookie if cookie and is_conf(cookie) else folder / f"{network.coin}.conf")
    host, port = conf.find_server()
    if port is None:
        port = RPC_PORTS[network.coin].get(conf.chain, 0)
    if not 0 < port < 2**16:
        raise Failure(f"{conf.file} gives no valid port for the chain {conf.chain!r}; set rpcport, without quotes")

    rpc = Rpc(url or f"{host}:{port}", cookie or conf.file)
    if not cookie and rpc.url.netloc not in (f"{it}:{port}" for it in (host, "127.0.0.1", "localhost", "[::1]")):
        raise Failure(f"give --cookie too: the login in {folder} is sent only to {host}:{port}")
    return rpc.for_wallet(conf.get("rpcwallet")) if conf.find("rpcwallet") and not rpc.url.path.strip("/") else rpc


def find_conf(folder_name: str) -> Path:
    """The .conf of a fork in its usual place. Dash has dash.conf in DashCore, and so do its forks."""
    return find_data_folder(folder_name) / f"{folder_name.lower().removesuffix('core')}.conf"


def find_data_folder(name: str) -> Path:
    if sys.platform == "win32":
        roaming, local = (Path(os.environ[place], name) for place in ("APPDATA", "LOCALAPPDATA"))
        return roaming if roaming.exists() else local
    if sys.platform == "darwin":
        return Path.home() / "Library/Application Support" / name
    return Path.home() / f".{name.lower()}"


def ask_address_form(rpc: Rpc) -> str | None:
    """Learns how the coin writes addresses, by letting its node write one of each kind.

    None unless hypernode would write each of them in just the same way.
    """
    p2pkh = read_first_byte(address_of(rpc, SAMPLE_P2PKH))
    p2sh = read_first_byte(address_of(rpc, SAMPLE_P2SH))
    if p2pkh is None or p2sh is None:
        return None

    segwit = address_of(rpc, SAMPLE_SEGWIT)
    if not segwit:
        return f"{p2pkh},{p2sh}"
    prefix = segwit.rpartition("1")[0]
    return f"{p2pkh},{p2sh},{prefix}" if segwit == encode_segwit_address(prefix, SAMPLE_HASH) else None


def read_first_byte(sample_address: str | None) -> int | None:
    """None unless the rest is the sample's hash and Bitcoin's checksum."""
    try:
        decoded = decode_base58(sample_address or "")
    except ValueError:
        return None
    return decoded[0] if sample_address == encode_address(decoded[:1] + SAMPLE_HASH) else None


def explain_unknown_addresses(rpc: Rpc) -> str:
    problem = f"hypernode cannot write this coin's addresses, such as {address_of(rpc, SAMPLE_P2PKH)}"
    return f"{problem}; make the network without --coin, and boards show none"


def require_same_coin(network: Network, rpc: Rpc) -> None:
    if not network.coin:
        return
    expected = KNOWN_COINS[network.coin].address_form if network.coin in KNOWN_COINS else network.coin
    found = ask_address_form(rpc)
    with suppress(IndexError, ValueError):
        if is_same_coin(rpc, split_form(expected), found):
            return

    problem = f"the network's coin is {network.coin}, but this node's is {found or 'another'}"
    raise Failure(f"the coin's node runs another chain: {problem}; check --rpc")


def split_form(form: str) -> AddressForm:
    p2pkh, p2sh, *prefix = form.split(",")
    return AddressForm(int(p2pkh), int(p2sh), "".join(prefix).strip())


def is_same_coin(rpc: Rpc, expected: AddressForm, found_form: str | None) -> bool:
    """Many coins share their first kind of address, and a coin's releases may differ in one of the other two."""
    if not found_form:
        return decode_base58(address_of(rpc, SAMPLE_P2PKH) or "")[0] == expected.p2pkh

    found = split_form(found_form)
    if found.p2pkh != expected.p2pkh:
        return False
    if found.p2sh == expected.p2sh:
        return True
    if found.prefix and expected.prefix:
        return found.prefix == expected.prefix

    # A coin that has changed its P2SH addresses still takes the old ones.
    old_address = encode_address(bytes([expected.p2sh]) + SAMPLE_HASH)
    return bool(rpc.call("validateaddress", old_address).get("isvalid"))
