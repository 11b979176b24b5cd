"""`save-wallet` and `restore-wallet` lose no wallet, on nodes that keep theirs in a folder of the test.

tests/system/test_replaced_server.py has the real nodes.
"""

import shutil
import sqlite3
import struct
import tempfile
import unittest
from contextlib import closing, nullcontext
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.rpc import RPC_METHOD_NOT_FOUND, RPC_WALLET_ERROR, Rpc, RpcFailure, Unavailable
from hypernode_wallet.treasury.wallet_backup import restore_wallet, save_wallet
from hypernode_wallet.treasury.wallet_file import require_whole_wallet


def make_wallet(key):
    """Two pages of Berkeley DB, of which the second begins with a public key."""
    return struct.pack("<12xI4xI8xI", 0x053162, 512, 1).ljust(512, b"\0") + key.ljust(512, b"\0")


TREASURY, UNUSED = make_wallet(b"treasury"), make_wallet(b"unused")


class Node(Rpc):
    """A node with several wallets. It stands in for its own process too."""

    def __init__(self, folder):
        self.data_folder = self.directory = folder
        self.loaded, self.refusal = [], None

    def call(self, method, *params, timeout=None):
        if not getattr(self, method, None):
            raise RpcFailure("Method not found", RPC_METHOD_NOT_FOUND)
        return getattr(self, method)(*params)

    def for_wallet(self, name):
        return self

    def acting_as_its_user(self):
        return nullcontext()

    def read_option(self, key):
        return ""

    def list_open_files(self):
        return [self.data_folder / name / "wallet.dat" for name in self.loaded]

    def getblockchaininfo(self):
        return {"blocks": 1, "headers": 1}

    def getwalletinfo(self):
        return {}

    def getbalance(self):
        return 7

    def listwalletdir(self):
        return {}

    def listwallets(self):
        return self.loaded

    def createwallet(self, name, _has_no_keys):
        (self.data_folder / name).mkdir()
        self.loaded.append(name)

    def unloadwallet(self, name):
        self.loaded.remove(name)

    def loadwallet(self, name, _at_each_start):
        if self.refusal:
            raise self.refusal
        self.loaded.append(name)
        return {}

    def backupwallet(self, path):
        Path(path).write_bytes(TREASURY)


class SingleNode(Node):
    """As Dogecoin, it reads one wallet when it starts, and puts backups into a folder of its own."""

    listwalletdir = None

    def __init__(self, folder):
        super().__init__(folder)
        self.file, self.transactions, self.starts = folder / "wallet.dat", 0, 0
        self.file.write_bytes(UNUSED)
        self.wallet, self.on_start = UNUSED, lambda: None

    def stop(self, _rpc):
        self.wallet = None

    def start_again(self):
        self.starts += 1
        if self.file.read_bytes() == TREASURY:
            self.on_start()
        self.wallet = self.file.read_bytes() if self.file.exists() else None

    def getwalletinfo(self):
        if not self.wallet:
            raise Unavailable("no answer")
        return {"txcount": self.transactions}

    def listreceivedbyaddress(self, *_):
        return [{"address": "first"}]

    def validateaddress(self, _address):
        return {"ismine": True, "pubkey": self.wallet[512:].rstrip(b"\0").hex()}

    def backupwallet(self, path):
        (self.data_folder / "backups").mkdir()
        (self.data_folder / "backups" / Path(path).name).write_bytes(TREASURY)


class WithNode(unittest.TestCase):
    family, name = Node, "treasury"

    def setUp(self):
        home = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.folder, self.backup = home / "coin", home / "treasury.dat"
        self.folder.mkdir()
        self.backup.write_bytes(TREASURY)
        self.node = self.family(self.folder)
        self.enterContext(patch("hypernode_wallet.treasury.wallet_backup.CoinProcess.find", return_value=self.node))
        self.enterContext(patch("hypernode_wallet.treasury.single_wallet.SILENT_SECONDS_MAX", 0.1))
        self.enterContext(patch("sys.stderr"))

    def restore(self):
        return restore_wallet(self.node, self.name, self.backup)

    def read_files(self):
        files = (path for path in self.folder.rglob("*") if path.is_file() and path.name != ".lock")
        return {str(path.relative_to(self.folder)): path.read_bytes() for path in files}


class OnEachNode:
    def test_backup_is_private_replaces_no_file_and_leaves_no_copy(self):
        before = self.read_files()
        self.assertRaisesRegex(Failure, "exists already", save_wallet, self.node, self.name, self.backup)
        self.backup.unlink()

        save_wallet(self.node, self.name, self.backup)
        self.assertEqual((self.backup.read_bytes(), self.backup.stat().st_mode & 0o777), (TREASURY, 0o600))
        self.assertEqual(self.read_files(), before)

    def test_name_is_needed_or_refused(self):
        self.name = None if self.name else "treasury"
        self.assertRaisesRegex(Failure, "--wallet", self.restore)


class SeveralWallets(OnEachNode, WithNode):
    def test_wallet_goes_where_the_node_makes_its_own(self):
        self.assertEqual(self.restore(), {"wallet": "treasury", "balance": "7.00000000"})
        self.assertEqual(self.read_files(), {"treasury/wallet.dat": TREASURY})
        self.assertEqual([path.stat().st_mode & 0o077 for path in self.folder.rglob("*")], [0, 0])

    def test_wallet_of_that_name_stays(self):
        (self.folder / "treasury").mkdir()
        (self.folder / "treasury/wallet.dat").write_bytes(UNUSED)
        self.assertRaisesRegex(Failure, "stays as it is", self.restore)
        self.assertEqual(self.read_files(), {"treasury/wallet.dat": UNUSED})

    def test_name_cannot_lead_elsewhere_or_hide_the_other_wallets(self):
        for self.name in "../treasury", "/tmp/treasury", "", "wallets":
            self.assertRaisesRegex(Failure, "plain name", self.restore)

    def test_copy_is_removed_only_if_the_node_has_refused_it(self):
        self.node.refusal = RpcFailure("beyond pruned data", RPC_WALLET_ERROR)
        self.assertRaisesRegex(Failure, "not put back: beyond pruned", self.restore)
        self.assertEqual(list(self.folder.iterdir()), [])

        self.node.refusal = Unavailable("no answer")
        self.assertRaises(Unavailable, self.restore)
        self.assertEqual(self.read_files(), {"treasury/wallet.dat": TREASURY})


class SingleWallet(OnEachNode, WithNode):
    family, name = SingleNode, None

    def test_unused_wallet_is_kept_and_a_repeat_changes_nothing(self):
        (self.folder / "wallet.dat.unused-1").write_bytes(b"older")
        for _ in range(2):
            self.restore()
        expected = {"wallet.dat": TREASURY, "wallet.dat.unused-1": b"older", "wallet.dat.unused-2": UNUSED}
        self.assertEqual((self.read_files(), self.node.starts), (expected, 1))

    def test_used_wallet_stays(self):
        self.node.transactions = 1
        self.assertRaisesRegex(Failure, "has been used", self.restore)
        self.assertEqual((self.read_files(), self.node.starts), ({"wallet.dat": UNUSED}, 0))

    def test_node_that_moves_the_backup_away_and_ends_gets_its_own_wallet_again(self):
        self.node.on_start = self.node.file.unlink
        self.assertRaisesRegex(Failure, "runs with its own again", self.restore)
        self.assertEqual((self.read_files(), self.node.wallet), ({"wallet.dat": UNUSED}, UNUSED))

    def test_salvaged_wallet_is_no_success(self):
        self.node.on_start = lambda: shutil.copy(self.node.file.rename(self.folder / "wallet.bak"), self.node.file)
        self.assertRaisesRegex(Failure, "salvage", self.restore)

    def test_node_that_uses_another_file_is_no_success(self):
        self.node.start_again = lambda: setattr(self.node, "wallet", UNUSED)
        self.assertRaisesRegex(Failure, "does not use", self.restore)


class Files(unittest.TestCase):
    def test_only_a_whole_database_is_taken(self):
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), "wallet.dat")
        with closing(sqlite3.connect(path)) as db:
            db.execute("CREATE TABLE main (key, value)")

        for whole in TREASURY, path.read_bytes():
            require_whole_wallet(whole, "it")
            self.assertRaisesRegex(Failure, "cut off", require_whole_wallet, whole[:-1], "it")
        for other in b"", b"# Wallet dump created by Dogecoin v1.14.9", TREASURY.decode("latin-1").encode("utf-16"):
            self.assertRaisesRegex(Failure, "is no wallet", require_whole_wallet, other, "it")
