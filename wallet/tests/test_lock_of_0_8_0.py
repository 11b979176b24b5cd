"""The lock's files as release 0.8.0 has written them: they go on working, and that release can read ours."""

import shutil
import unittest
from pathlib import Path

from hypernode_wallet.holder.lock import Lock
from hypernode_wallet.holder.lock_jobs import JOBS_FILE, read_jobs
from model.holder import Computer
from model.released import load_newest

RECORDED = Path(__file__).resolve().parents[2] / "tests/released/0.8.0/wallet/lock"


class LockOfRelease(unittest.TestCase):
    def setUp(self) -> None:
        self.pc = self.enterContext(Computer())
        self.pc.receive(26)
        self.pc.register()
        self.pc.mine()

        [first, _] = read_jobs(RECORDED / JOBS_FILE)
        old_folder = str(Path(first.cookie).parents[1])
        for file in RECORDED.iterdir():
            text = file.read_text().replace(f"{old_folder}/regtest", old_folder).replace("19443", "9332")
            (self.pc.folder / file.name).write_text(text.replace(old_folder, str(self.pc.folder)))
        self.pc.add_wallet("first")
        self.pc.add_wallet("second")

    def test_list_opens_whole(self) -> None:
        copy = Path(shutil.copy(RECORDED / JOBS_FILE, self.pc.folder))
        theirs = load_newest("start_lock").read_jobs(copy)
        self.assertEqual(repr(read_jobs(copy)), repr(theirs))
        self.assertEqual([job.wallet for job in theirs], ["first", "second"])

    def test_its_line_opens_and_locks_the_wallets_with_todays_tool(self) -> None:
        self.pc.wallets["second"].loads_at_start = False
        self.pc.restart()
        self.assertEqual(len(self.pc.wallets["holder"].locks), 1)
        self.assertTrue(self.pc.wallets["second"].is_loaded)

    def test_holdings_renews_the_line_without_a_question_and_keeps_the_rest(self) -> None:
        self.pc.restart()
        self.assertEqual(self.pc.holdings()["lock"], Lock.AT_START)
        text = self.pc.conf.read_text()
        self.assertEqual((text.count("relock"), text.count("--conf=")), (2, 2))
        self.assertTrue(text.startswith("# The holder has written this.\nserver=1\n"))

        theirs = load_newest("start_lock").read_jobs(self.pc.folder / JOBS_FILE)
        self.assertEqual([job.wallet for job in theirs], ["first", "second", "holder"])
