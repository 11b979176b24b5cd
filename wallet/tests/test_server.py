"""What the tool finds by itself on a server that `hypernode network serve` sets up."""

import tempfile
import unittest
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.base.encoding import encode_address, encode_base58
from hypernode_wallet.base.network import Network
from hypernode_wallet.cli import parse_command_line
from hypernode_wallet.coin.coins import SAMPLE_HASH, SAMPLE_P2PKH, SAMPLE_P2SH, NodeAccess
from hypernode_wallet.commands.payout_commands import fill_in_from_server
from hypernode_wallet.commands.server import FOLLOW_LEDGER, find_node
from hypernode_wallet.ledger.ledger import Ledger
from samples import FakeNode

NETWORK_FILE = Path(__file__).parents[2] / "tests/system/join_line/network.toml"


class Defaults(unittest.TestCase):
    def setUp(self):
        self.file = Path(self.enterContext(tempfile.TemporaryDirectory()), "follow.env")
        self.enterContext(patch("hypernode_wallet.commands.server.FOLLOW_OPTIONS_FILE", self.file))
        self.file.write_text('# A comment\nOPTIONS=--network hnet1q --rpc 127.0.0.1:7 --cookie "/my coin/.cookie"\n')

    def filled(self, *words):
        given = parse_command_line(["timer", "--amount", "7", *words])
        fill_in_from_server(given)
        return given.network, given.ledger, given.rpc, given.cookie

    def test_options_are_those_of_the_service_that_writes_the_ledger(self):
        self.assertEqual(self.filled(), ("hnet1q", FOLLOW_LEDGER, "127.0.0.1:7", Path("/my coin/.cookie")))

    def test_login_of_the_service_goes_to_no_other_node(self):
        self.assertEqual(self.filled("--rpc", "127.0.0.2:7")[2:], ("127.0.0.2:7", None))

    def test_own_network_gets_nothing_from_the_service(self):
        self.assertEqual(self.filled("--network", "other", "--ledger", "own.db"), ("other", Path("own.db"), None, None))
        for option in "--network", "--ledger", "--key":
            self.assertRaisesRegex(Failure, "give both", self.filled, option, "other")

    def test_missing_or_damaged_file_is_explained(self):
        for text in "", "OPTIONS=--rpc 127.0.0.1:7", "OPTIONS=--network", 'OPTIONS=--network "hnet1q':
            self.file.write_text(text)
            self.assertRaisesRegex(Failure, "names no network", self.filled)
        self.file.unlink()
        self.assertRaisesRegex(Failure, "network serve", self.filled)


def write_address(first_byte):
    return encode_address(bytes([first_byte]) + SAMPLE_HASH)


class FindNode(unittest.TestCase):
    def setUp(self):
        self.node = FakeNode()
        self.enterContext(patch("hypernode_wallet.commands.server.connect", return_value=self.node))
        self.addresses = {SAMPLE_P2PKH: write_address(48), SAMPLE_P2SH: write_address(50)}
        self.node.methods["decodescript"] = lambda script: {"address": self.addresses.get(script)}

    def test_coin_whose_addresses_boards_would_misspell_is_refused_only_for_a_new_network(self):
        self.addresses[SAMPLE_P2PKH] = encode_base58(bytes([48]) + SAMPLE_HASH + b"else")
        self.assertRaisesRegex(Failure, "without --coin", find_node, "litecoin", None, NodeAccess())
        find_node("litecoin", str(NETWORK_FILE), NodeAccess())

    def test_height_is_given_only_for_the_right_chain(self):
        self.node.mine(count=3)
        self.assertEqual(find_node("litecoin", None, NodeAccess())["height"], 3)
        self.assertRaisesRegex(Failure, "another chain", find_node, "bitcoin", None, NodeAccess())

    def test_node_that_is_not_in_sync_gives_no_height(self):
        self.node.methods["getblockchaininfo"] = lambda: {"blocks": 5, "initialblockdownload": True}
        self.assertRaisesRegex(Failure, "not in sync", find_node, "litecoin", None, NodeAccess())

    def test_ledger_of_another_network_is_refused(self):
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "ledger.db")
        self.enterContext(patch("hypernode_wallet.commands.server.FOLLOW_LEDGER", path))
        find_node("litecoin", str(NETWORK_FILE), NodeAccess())

        network = Network.read(str(NETWORK_FILE))
        ledger = Ledger(path, network, self.node)
        self.addCleanup(ledger.db.close)
        ledger.advance()
        find_node("litecoin", str(NETWORK_FILE), NodeAccess())

        renamed = path.with_name("renamed.toml")
        renamed.write_text(NETWORK_FILE.read_text().replace(f'"{network.name}"', '"other"', 1))
        self.assertRaisesRegex(Failure, "earlier line", find_node, "litecoin", str(renamed), NodeAccess())
