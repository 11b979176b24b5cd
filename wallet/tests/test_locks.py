"""A lock outlasts a restart, the tool promises no more than it has seen, and the rest of the coin's .conf stays."""

import os
import unittest
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal
from itertools import product
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.coin.conf import Conf
from hypernode_wallet.commands.check import Trials
from hypernode_wallet.holder.lock import Lock, lock
from hypernode_wallet.holder.lock_runs import take_turn
from hypernode_wallet.main import main
from model.holder import FIRST, NETWORK, SECOND, CoinNode, Computer

# A holder who has given neither of the lock's options.
NO_OPTION = {"temporary_lock": False}


def restore(pc: Computer) -> None:
    """The manual's step after a restore is `holdings`."""
    pc.restore_backup()
    pc.holdings(lock_at_start=True)


def restart_with_closed_wallet(pc: Computer) -> None:
    pc.wallets["holder"].loads_at_start = False
    pc.restart()
    pc.connect().loadwallet("holder")


def restart_with_other_login(pc: Computer) -> None:
    text = pc.conf.read_text() if pc.conf.exists() else ""
    pc.conf.write_text(f"rpcport={pc.port + 1}\nrpcpassword={pc.port}\n{text}")
    restart_with_closed_wallet(pc)


# Each event, with the only node whose collateral it may spend.
EVENTS: dict[str, tuple[Callable[[Computer], object], str | None]] = {
    "restart": (restart_with_closed_wallet, None),
    "login": (restart_with_other_login, None),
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


class LockTest(unittest.TestCase):
    def setUp(self) -> None:
        self.pc = self.enterContext(Computer())
        self.pc.receive(101)

    def assert_locked(self, count: int = 1) -> None:
        coins = {collateral.coin for collateral in self.pc.list_registered()}
        self.assertEqual((len(coins), self.pc.wallets["holder"].locks), (count, coins))

    def assert_nothing_sent(self, cause: str, **options: object) -> None:
        self.assertRaisesRegex(Failure, cause, self.pc.register, **options)
        self.assertEqual(self.pc.list_registered(), [])

    def lock(self) -> None:
        lock(NETWORK, self.pc.connect(), lock_at_start=True)

    def make_files_older(self) -> None:
        """The log's times are whole seconds, and a test restarts the node within one."""
        for file in self.pc.conf, self.pc.folder / "hypernode-locks.json":
            os.utime(file, (0, 0))


class BeforeSending(LockTest):
    def test_script_is_told_the_options_and_nothing_is_sent_or_written(self) -> None:
        self.pc.type_answers("y\ny\n", at_terminal=False)
        self.assert_nothing_sent("add --lock-at-start .* or --temporary-lock", **NO_OPTION)
        self.assertFalse(self.pc.conf.exists())

    def test_person_who_declines_the_lines_must_say_yes_to_doing_without(self) -> None:
        for typed in "n\n\n", "":
            self.pc.type_answers(typed)
            self.assert_nothing_sent("nothing is sent", **NO_OPTION)
        self.pc.type_answers("n\ny\n")
        self.assertEqual(self.pc.register(**NO_OPTION)["lock"], Lock.UNTIL_RESTART)
        self.assertFalse(self.pc.conf.exists())

    def test_holder_is_asked_only_once(self) -> None:
        self.pc.type_answers("\n")
        self.assertEqual({self.pc.register(node, **NO_OPTION)["lock"] for node in (FIRST, SECOND)}, {Lock.AT_START})
        self.assertNotIn("warning", self.pc.said.getvalue())

    def test_node_that_stores_locks_needs_no_option_and_gets_no_line(self) -> None:
        self.pc.stores_locks = True
        self.assertEqual(self.pc.register(**NO_OPTION)["lock"], Lock.STORED)
        self.assertEqual(self.pc.register(SECOND, lock_at_start=True)["lock"], Lock.STORED)
        self.assertFalse(self.pc.conf.exists())

    def test_dry_run_says_what_the_real_one_would_need(self) -> None:
        self.pc.register(dry_run=True, **NO_OPTION)
        self.assertIn("For a script: add --lock-at-start", self.pc.said.getvalue())

    def test_command_that_does_not_work_is_not_written(self) -> None:
        with patch("hypernode_wallet.holder.start_lock.run_as_node", return_value="python3: not found"):
            self.assert_nothing_sent("add --temporary-lock", lock_at_start=True)
        self.assertIn("python3: not found", self.pc.said.getvalue())
        self.assertFalse(self.pc.conf.exists())

    def test_log_of_another_node_at_the_same_path_is_not_believed(self) -> None:
        self.pc.conf.write_text("rpcpassword=of the node on the other machine\n")
        with patch.object(CoinNode, "try_wrong_login"):
            self.assert_nothing_sent("add --temporary-lock", lock_at_start=True)
        self.assertIn("on the node's own machine", self.pc.said.getvalue())
        self.assertNotIn("notify", self.pc.conf.read_text())

    def test_peer_cannot_name_the_conf(self) -> None:
        self.pc.write_log(f"receive version message: /Config file: {self.pc.folder}/other.conf")
        self.lock()
        self.assertTrue(self.pc.conf.exists())

    def test_line_that_would_have_no_effect_is_not_promised(self) -> None:
        self.pc.conf.write_text("nostartupnotify=1\n")
        self.assert_nothing_sent("add --temporary-lock", lock_at_start=True)
        self.assertIn("turns `startupnotify` off", self.pc.said.getvalue())

        self.pc.write_log('Command-line arg: blocknotify="true"')
        self.assertRaisesRegex(Failure, "only until the wallet stops", self.lock)
        self.assertIn("command line of the coin's node has -blocknotify", self.pc.said.getvalue())


class OlderNodes(LockTest):
    def test_lock_that_is_open_after_each_start_needs_its_own_yes(self) -> None:
        self.pc.has_startupnotify = False
        self.assert_nothing_sent("add --temporary-lock", lock_at_start=True)
        self.assertEqual(self.pc.register(temporary_lock=True)["lock"], Lock.AFTER_BLOCK)

        self.pc.restart()
        self.assertEqual(self.pc.wallets["holder"].locks, set())
        self.pc.mine()
        self.assert_locked()

    def test_unknown_program_gets_no_key_that_might_keep_it_from_starting(self) -> None:
        self.pc.program = "/Bitcoin Cash Node:29.0.0(EB32.0)/"
        self.pc.conf.write_text("startupnotify=python3 tool relock hypernode-locks.json\n")
        self.lock()
        self.assertNotIn("startupnotify", self.pc.conf.read_text())

    def test_fork_gets_the_key_once_its_log_shows_that_it_knows_it(self) -> None:
        self.pc.program = "/ForkCore:1.0.0/"
        self.pc.conf.write_text("startupnotify=\n")
        self.pc.restart()
        self.assertEqual(self.pc.register(lock_at_start=True)["lock"], Lock.AT_START)


class LateCollateral(LockTest):
    def test_register_waits_until_the_wallet_has_seen_it(self) -> None:
        self.pc.held_back = []
        self.pc.meanwhile.side_effect = lambda _: self.pc.show_held_back()
        self.assertEqual(self.pc.register(lock_at_start=True)["lock"], Lock.AT_START)
        self.assert_locked()

    def test_one_that_never_shows_is_not_called_locked(self) -> None:
        self.pc.stores_locks, self.pc.held_back = True, []
        self.assertEqual(self.pc.register()["lock"], Lock.NOT_SEEN)
        self.assertIn("Run `lock` before you pay", self.pc.said.getvalue())

    def test_lock_that_the_wallet_ignores_is_not_reported(self) -> None:
        self.pc.ignores_locks = True
        self.assertEqual(self.pc.register(lock_at_start=True)["lock"], Lock.NOT_SEEN)
        self.assertEqual(self.pc.holdings()["lock"], Lock.NOT_SEEN)
        self.assertRaisesRegex(Failure, "not seen locked", self.lock)

    def test_next_block_locks_it_and_opens_no_wallet(self) -> None:
        self.pc.add_wallet("second")
        lock(NETWORK, self.pc.connect("second"), lock_at_start=True)
        self.pc.restart()
        self.pc.connect("second").unloadwallet()

        self.pc.held_back = []
        self.pc.register()
        self.pc.show_held_back()
        self.pc.mine()
        self.assert_locked()
        self.assertFalse(self.pc.wallets["second"].is_loaded)

    def test_run_goes_on_for_a_block_that_has_come_meanwhile(self) -> None:
        self.pc.register(lock_at_start=True)
        self.pc.restart()
        real = CoinNode.getbestblockhash
        calls = []

        def lose_lock_with_next_block(node: CoinNode) -> str:
            calls.append(node)
            if len(calls) == 2:
                self.pc.wallets["holder"].locks.clear()
                self.pc.height += 1
            return real(node)

        with patch.object(CoinNode, "getbestblockhash", lose_lock_with_next_block):
            self.pc.mine()
        self.assert_locked()

    def test_run_after_a_block_ends_at_once_beside_another(self) -> None:
        words = ["tool", "relock", "jobs.json", f"--folder={self.pc.folder}", "--after-block"]
        with patch("sys.argv", words), patch("hypernode_wallet.cli.main") as run:
            with take_turn(self.pc.folder):
                main()
            run.assert_not_called()
            main()
            run.assert_called_once()


class Syncing(LockTest):
    def test_lock_locks_what_it_finds_and_then_names_the_sync(self) -> None:
        self.pc.register()
        self.pc.restart()
        self.pc.is_syncing = True
        self.assertRaisesRegex(Failure, "not in sync.* cannot be locked yet", self.lock)
        self.assert_locked()

    def test_other_commands_refuse(self) -> None:
        self.pc.register(SECOND)
        self.pc.mine()
        self.pc.is_syncing = True
        for command in self.pc.register, self.pc.change, self.pc.leave, self.pc.holdings:
            self.assertRaisesRegex(Failure, "not in sync", command)

    def test_run_at_the_start_locks_what_the_wallet_finds_during_the_sync(self) -> None:
        txid = self.pc.register(lock_at_start=True)["transaction"]
        del self.pc.sent[txid]
        self.pc.is_syncing = True

        def find_registration() -> None:
            self.pc.sent[txid] = 1
            self.pc.evicted.clear()

        def end_sync() -> None:
            self.assert_locked()
            self.pc.is_syncing = False

        steps = [find_registration, end_sync]
        self.pc.meanwhile.side_effect = lambda _: steps.pop(0)()
        self.pc.restart()
        self.assertEqual(steps, [])


class Trace(LockTest):
    def setUp(self) -> None:
        super().setUp()
        self.pc.register(lock_at_start=True)
        self.make_files_older()

    def test_holdings_and_check_show_the_last_run(self) -> None:
        self.assertEqual(self.pc.holdings()["last_run"], "none by the coin's node yet")
        self.pc.restart()
        self.assertRegex(self.pc.holdings()["last_run"], "UTC, at the start; locked collaterals: 1")

        self.pc.mine()
        trials = Trials(NETWORK, self.pc.connect())
        self.assertRegex(trials.lasting_lock(), "^works .* renewed at each start")
        self.assertIn("after a block", trials.last_run)

    def test_holdings_and_check_mend_a_line_that_no_longer_works(self) -> None:
        whole = self.pc.conf.read_text()
        for command in self.pc.holdings, Trials(NETWORK, self.pc.connect()).lasting_lock:
            self.pc.conf.write_text(whole.replace("notify=", "notify=/moved"))
            command()
            self.assertEqual(self.pc.conf.read_text(), whole)

    def test_line_that_the_node_has_not_run_is_no_longer_promised(self) -> None:
        self.pc.shell_problem = "its sandbox has no Python"
        self.pc.restart()
        self.assertEqual(self.pc.holdings()["lock"], Lock.UNTIL_RESTART)
        self.assertRegex(self.pc.said.getvalue(), "(?s)had no lock.*has not run its `startupnotify`")
        self.assert_locked()

    def test_run_that_has_failed_is_shown_and_not_promised(self) -> None:
        with patch.object(CoinNode, "listunspent", side_effect=Failure("the wallet is damaged")):
            self.pc.restart()
        shown = self.pc.holdings()
        self.assertEqual(shown["lock"], Lock.UNTIL_RESTART)
        self.assertIn("failed: holder: the wallet is damaged", shown["last_run"])


class ConfFile(LockTest):
    def add_lines(self, conf: bytes) -> bytes:
        """Returns the file, with START and BLOCK in place of our commands."""
        self.pc.conf.write_bytes(conf)
        self.lock()
        text = self.pc.conf.read_bytes().replace(b"# Keeps the wallet from spending a hypernode collateral.", b"#")
        for key, name in ("blocknotify", b"BLOCK"), ("startupnotify", b"START"):
            ours = Conf.read(self.pc.conf).get(key).split(" & ")[0]
            self.assertIn("relock", ours)
            text = text.replace(ours.encode(), name)
        return text

    def test_all_other_bytes_stay(self) -> None:
        both = b"#\nstartupnotify=START\n#\nblocknotify=BLOCK\n"
        for before, after in (
            (b"", both),
            (b"rpcuser=p\xe4ss", b"rpcuser=p\xe4ss\n" + both),
            (b"\xef\xbb\xbfa=1\r\n[test]\r\n", b"\xef\xbb\xbfa=1\r\n" + both.replace(b"\n", b"\r\n") + b"[test]\r\n"),
            (b"startupnotify=\nblocknotify=pool %s\n", b"startupnotify=START\nblocknotify=BLOCK & pool %s\n"),
            (
                b"[main]\nstartupnotify=a & b # mine\n",
                b"#\nblocknotify=BLOCK\n[main]\nstartupnotify=START & a & b # mine\n",
            ),
        ):
            self.assertEqual(self.add_lines(before), after)
            self.assertEqual(self.add_lines(self.pc.conf.read_bytes()), after)

    def test_command_for_another_chain_stays(self) -> None:
        other = b"python3 tool relock hypernode-locks.json --chain=test"
        self.assertIn(b"startupnotify=START & " + other, self.add_lines(b"startupnotify=" + other))

    def test_file_keeps_its_mode_and_its_link(self) -> None:
        (target := self.pc.folder / "real.conf").touch(0o600)
        self.pc.conf.symlink_to(target)
        self.add_lines(b"rpcuser=anna\n")
        self.assertEqual((self.pc.conf.is_symlink(), target.stat().st_mode & 0o777), (True, 0o600))

    def test_each_wallet_is_opened_and_locked_at_the_start(self) -> None:
        self.pc.add_wallet("second")
        self.pc.receive(26, "second")
        self.pc.register(lock_at_start=True)
        self.pc.register(SECOND, wallet="second")
        for wallet in self.pc.wallets.values():
            wallet.loads_at_start = False

        self.pc.restart()
        self.assertEqual([len(wallet.locks) for wallet in self.pc.wallets.values()], [1, 1])
