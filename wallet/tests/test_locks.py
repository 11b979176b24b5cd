"""A lock outlasts a restart, and the line that renews it leaves the rest of the coin's .conf alone."""

import unittest
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal
from itertools import product

from hypernode_wallet.coin_conf import Conf
from hypernode_wallet.common import Failure
from hypernode_wallet.lock import Lock, lock
from model.holder import FIRST, NETWORK, SECOND, Computer


def restore(pc: Computer) -> None:
    """The manual's step after a restore is `holdings`."""
    pc.restore_backup()
    pc.holdings(lock_at_start=True)


def restart_with_closed_wallet(pc: Computer) -> None:
    pc.wallets["holder"].loads_at_start = False
    pc.restart()
    pc.connect().loadwallet("holder")


# Each event, with the only node whose collateral it may spend.
EVENTS: dict[str, tuple[Callable[[Computer], object], str | None]] = {
    "restart": (restart_with_closed_wallet, None),
    "block": (Computer.mine, None),
    "restore": (restore, None),
    "second_node": (lambda pc: pc.register(SECOND, lock_at_start=True), None),
    "change": (lambda pc: pc.change(weight=1, lock_at_start=True), FIRST),
    "leave": (Computer.leave, FIRST),
}


class Stories(unittest.TestCase):
    def test_no_payment_spends_a_collateral_after_any_two_events(self) -> None:
        for stores_locks, is_in_vault, *story in product([False, True], [False, True], EVENTS, EVENTS):
            with self.subTest((stores_locks, is_in_vault, story)), Computer(stores_locks=stores_locks) as pc:
                pc.receive(101)
                pc.fill_vault(weight=2) if is_in_vault else pc.register(weight=2, lock_at_start=True)

                for name in *story, "restart", "block":
                    event, may_end = EVENTS[name]
                    kept = {it for it in pc.list_registered() if str(it.node) != may_end}
                    with suppress(Failure):
                        event(pc)
                    kept |= set(pc.list_registered()) if may_end else set()

                    pc.pay(Decimal("0.5"))
                    self.assertLessEqual(kept, set(pc.list_registered()), name)


class StartLine(unittest.TestCase):
    def setUp(self) -> None:
        self.pc = self.enterContext(Computer())
        self.pc.receive(101)

    def add_line(self, conf: bytes) -> bytes:
        """Returns the file, with OURS in place of our command."""
        self.pc.conf.write_bytes(conf)
        lock(NETWORK, self.pc.connect(), lock_at_start=True)
        ours = Conf.read(self.pc.conf).get("startupnotify").split(" & ")[0]
        self.assertIn("relock", ours)
        comment = b"# Keeps the wallet from spending a hypernode collateral."
        return self.pc.conf.read_bytes().replace(ours.encode(), b"OURS").replace(comment, b"#")

    def test_conf_is_changed_only_if_the_holder_agrees(self) -> None:
        for typed, at_terminal in ("y\n", False), ("n\n", True), ("", True):
            with Computer() as pc:
                pc.receive(26)
                pc.type_answers(typed, at_terminal=at_terminal)
                self.assertEqual(pc.register()["lock"], Lock.UNTIL_RESTART)
                self.assertIn("run `lock` with --lock-at-start", pc.said.getvalue())
                self.assertEqual([it.name for it in pc.folder.iterdir()], ["debug.log"])

    def test_holder_is_asked_only_once(self) -> None:
        self.pc.type_answers("\n")
        self.assertEqual({self.pc.register(it)["lock"] for it in (FIRST, SECOND)}, {Lock.AT_START})
        self.assertNotIn("warning", self.pc.said.getvalue())

    def test_node_that_stores_locks_gets_no_line(self) -> None:
        self.pc.stores_locks = True
        self.assertEqual(self.pc.register(lock_at_start=True)["lock"], Lock.STORED)
        self.assertFalse(self.pc.conf.exists())

    def test_line_that_would_have_no_effect_is_not_promised(self) -> None:
        def assert_refused(cause: str) -> None:
            self.assertRaises(Failure, lock, NETWORK, self.pc.connect(), lock_at_start=True)
            self.assertIn(cause, self.pc.said.getvalue())

        self.pc.conf.write_text("nostartupnotify=1\n")
        assert_refused("turns `startupnotify` off")
        (self.pc.folder / "debug.log").write_text('12:00 Command-line arg: startupnotify="true"\n')
        assert_refused("command line")
        self.pc.has_startupnotify = False
        assert_refused("has no `startupnotify`")

    def test_all_other_bytes_stay(self) -> None:
        for before, after in (
            (b"", b"#\nstartupnotify=OURS\n"),
            (b"rpcpassword=p\xe4ss", b"rpcpassword=p\xe4ss\n#\nstartupnotify=OURS\n"),
            (b"\xef\xbb\xbfa=1\r\n[test]\r\n", b"\xef\xbb\xbfa=1\r\n#\r\nstartupnotify=OURS\r\n[test]\r\n"),
            (b"startupnotify=\n", b"startupnotify=OURS\n"),
            (b"[main]\nstartupnotify=a & b # mine\n", b"[main]\nstartupnotify=OURS & a & b # mine\n"),
        ):
            self.assertEqual(self.add_line(before), after)
            self.assertEqual(self.add_line(self.pc.conf.read_bytes()), after)

    def test_file_keeps_its_mode_and_its_link(self) -> None:
        (target := self.pc.folder / "real.conf").touch(0o600)
        self.pc.conf.symlink_to(target)
        self.add_line(b"rpcpassword=secret\n")
        self.assertEqual((self.pc.conf.is_symlink(), target.stat().st_mode & 0o777), (True, 0o600))

    def test_each_wallet_is_opened_and_locked_at_the_start(self) -> None:
        self.pc.add_wallet("second")
        self.pc.receive(26, "second")
        self.pc.register(lock_at_start=True)
        self.pc.register(SECOND, wallet="second")
        for it in self.pc.wallets.values():
            it.loads_at_start = False

        self.pc.restart()
        self.assertEqual([len(it.locks) for it in self.pc.wallets.values()], [1, 1])
