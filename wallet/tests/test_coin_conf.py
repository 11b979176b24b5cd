"""Where the tool goes with a .conf, and with which login. `test_wallets.py` compares that with the coin's client."""

import tempfile
import unittest
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.coins import locate_node
from hypernode_wallet.coin.rpc import Rpc
from samples import NEW_FORM

# A file, and the server and login that follow from it. Each cookie holds the name of its folder.
FORMS = [
    ("rpcuser=\nrpcpassword=\n", "127.0.0.1:9332 main:"),
    ("rpcport=9340#RPC\r\n rpcuser = a\r\nrpcpassword=b=c\xa0\r\n", "127.0.0.1:9340 a:b=c\xa0"),
    ("rpcport=1\nrpcport=2\n[test]\nrpcpassword=b\n", "127.0.0.1:1 main:"),
    ("rpcport=1\n[main]\nrpcport=2\n", "127.0.0.1:2 main:"),
    ("regtest=0\nregtest=\nrpcport=1\n", "127.0.0.1:19443 regtest:"),
    ("chain=regtest\nregtest.rpcport=3\n", "127.0.0.1:3 regtest:"),
    ("testnet=1\n", "127.0.0.1:19332 testnet4:"),
    ("regtest=1\nnoregtest=1\n", "127.0.0.1:9332 main:"),
    ("rpcpassword=a\nnorpcpassword=1\nrpcpassword=b\n", "127.0.0.1:9332 :b"),
    ("\ufeffrpcpassword=ignored\n", "127.0.0.1:9332 main:"),
    ("rpcconnect=[::1]:4\n", "[::1]:4 main:"),
    ("rpcconnect=localhost:4\nrpcport=5\nrpcwallet=a b\n", "localhost:5/wallet/a%20b main:"),
    ("rpccookiefile=regtest/.cookie\n", "127.0.0.1:9332 regtest:"),
    ("datadir={folder}/testnet4\nincludeconf=more.conf\n", "127.0.0.1:6 testnet4:"),
]


class Reading(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(patch("hypernode_wallet.coin.coins.find_data_folder", return_value=self.folder))
        for chain in "", "regtest", "testnet4":
            (self.folder / chain).mkdir(exist_ok=True)
            (self.folder / chain / ".cookie").write_text(f"{chain or 'main'}:")
        (self.folder / "more.conf").write_text("rpcport=6\nrpcconnect=ignored\nincludeconf=missing.conf\n")

    def reach(self, text: str | None, coin: str = "litecoin") -> str:
        if text is not None:
            (self.folder / f"{coin}.conf").write_bytes(text.format(folder=self.folder).encode())
        rpc = locate_node(replace(NEW_FORM, coin=coin), None, None)
        return f"{rpc.url.netloc}{rpc.url.path} {rpc.read_login()}"

    def test_node_without_a_conf_has_its_usual_port_and_cookie(self) -> None:
        self.assertEqual(self.reach(None), "127.0.0.1:9332 main:")

    def test_each_form_is_read_as_the_coin_reads_it(self) -> None:
        for text, expected in FORMS:
            self.assertEqual(self.reach(text), expected, text)

    def test_dogecoin_has_no_sections(self) -> None:
        self.assertEqual(self.reach("[main]\nrpcport=2\n", "dogecoin"), "127.0.0.1:22555 main:")

    def test_line_that_the_coin_refuses_is_named_but_not_shown(self) -> None:
        self.assertRaisesRegex(Failure, "cannot read line 2; write", self.reach, "server=1\nrpcpassword secret\n")

    def test_port_tells_the_chain_that_the_nodes_command_line_has_selected(self) -> None:
        (file := self.folder / "named.conf").write_text("[test]\nrpcpassword=test\n[regtest]\nrpcpassword=regtest\n")
        logins = [Rpc(f"localhost:{port}", file).read_login() for port in (9332, 19443, 7)]
        self.assertEqual(logins, ["main:", ":regtest", ":regtest"])

    def test_file_with_user_and_password_may_come_from_windows(self) -> None:
        (file := self.folder / "login.txt").write_text("anna:a=b#c\r\n", encoding="utf-16")
        self.assertEqual(Rpc("localhost:1", file).read_login(), "anna:a=b#c")
