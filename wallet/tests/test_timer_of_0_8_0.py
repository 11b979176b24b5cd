"""A timer that release 0.8.0 has set up goes on after the update, and 0.8.0 can take it back."""

import json
import shlex
import shutil
import unittest
from decimal import Decimal
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.coin.rpc import Unavailable
from hypernode_wallet.commands.payout_commands import read_autopay
from hypernode_wallet.commands.payout_flags import parse_service_words
from hypernode_wallet.payouts.plan import Basis, Change, Plan, Price
from hypernode_wallet.payouts.timer_status import PATIENCE_SECONDS, is_timers, note_failure
from hypernode_wallet.timer.options_file import list_autopay_words
from model.bitcoin import Bitcoin
from model.installed import Server
from model.released import load_newest
from model.world import World

RECORDED = Path(__file__).resolve().parents[2] / "tests/released/0.8.0/timer"


def coins(number):
    return Price(Decimal(number))


def share(number):
    return Price(Decimal(number), Basis.BLOCK_SHARE)


PLANS = {
    "hypernode-pay.env": Plan(10, 2, coins(4)),
    "hypernode-pay-then.env": Plan(10, 2, coins(4), (Change(100, coins(2)), Change(200, share(90)))),
    "hypernode-pay-block-share.env": Plan(10, 2, share(95), (Change(100, coins(90)),)),
}


def read_words(text):
    return shlex.split(text.removeprefix("OPTIONS="))


class Recorded(unittest.TestCase):
    def setUp(self):
        self.world = self.enterContext(World(Bitcoin))
        self.server = Server(self.world)

    def install(self, name):
        """With the world's ledger in place of the recorded one."""
        text = (RECORDED / name).read_text().replace("/srv/ledger.db", str(self.world.ledger_file))
        self.server.options_file.write_text(text)
        return read_words(text)

    def test_options_give_the_plan_that_was_announced(self):
        for name, plan in PLANS.items():
            options = read_autopay(parse_service_words(self.install(name)), self.world.network)
            self.assertEqual(options.plan, plan, name)

    def test_release_reads_the_same_from_what_we_write_as_from_its_own(self):
        released = load_newest("cli")

        def read_as_release(words):
            given = released.parse_command_line(["autopay", "--payouts", "payouts", *words])
            return released.read_autopay(given, self.world.network)

        for name in PLANS:
            words = self.install(name)
            options = read_autopay(parse_service_words(words), self.world.network)
            ours = [*list_autopay_words(options), "--first-round", "10"]
            self.assertEqual(read_as_release(ours), read_as_release(words), name)

    def test_bare_number_beside_a_share_is_still_paid_as_coins_also_after_a_ticker_is_added(self):
        self.install("hypernode-pay-block-share.env")
        text = self.server.options_file.read_text()
        self.server.options_file.write_text(text.replace("100=90", "10=90"))
        self.world.pass_rounds(12)
        self.server.run_service()
        self.assertEqual(self.server.list_paid(), {(10, 11): 90})

        access = "--rpc 127.0.0.1:19443 --cookie /srv/coin/regtest/.cookie"
        self.world.make_final()
        self.assertIsNotNone(self.server.type(f"timer --ticker LTC --first-round 10 {access}").result)
        self.world.pass_rounds(2)
        self.server.run_service()
        self.assertEqual(self.server.list_paid(), {(10, 11): 90, (12, 13): 90})

    def copy_status(self):
        self.server.payouts.mkdir(parents=True)
        return Path(shutil.copy(RECORDED / "payouts/.status", self.server.payouts))

    def test_status_is_taken_over_and_removed_also_by_a_run_that_fails(self):
        old_file = self.copy_status()
        old = json.loads(old_file.read_text())
        self.assertTrue(is_timers(self.server.payouts))

        with patch("time.time", return_value=old["failing_since"] + PATIENCE_SECONDS):
            note_failure(self.server.payouts, "the node is down", Unavailable("down"))
        new = json.loads((self.world.state / "payouts.status").read_text())
        self.assertEqual((new["stopped"], new["wallet"]), ("the node is down", old["wallet"]))
        self.assertEqual(list(self.server.payouts.iterdir()), [])

    def test_status_is_removed_with_its_draft_by_a_run_that_works(self):
        self.copy_status().with_name("..status.new").touch()
        self.world.run_timer()
        self.assertEqual(list(self.server.payouts.iterdir()), [])
