"""What --network takes, where the coin's node is looked for, and how `timer` hands its options to `autopay`."""

import tempfile
import textwrap
import unittest
from dataclasses import replace
from decimal import Decimal
from io import StringIO
from pathlib import Path
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.base.network import Network
from hypernode_wallet.cli import parse_command_line
from hypernode_wallet.coin.coins import locate_node, require_same_coin
from hypernode_wallet.coin.fees import Fees
from hypernode_wallet.commands.common_flags import read_desktop_access
from hypernode_wallet.commands.payout_commands import read_autopay, read_set_up
from hypernode_wallet.payouts.plan import Basis, Change, Plan, Price
from hypernode_wallet.timer.options_file import list_autopay_words
from hypernode_wallet.timer.setup import PAYOUTS_DIRECTORY, adapt_to_service
from samples import NEW_FORM, FakeNode

SAMPLE = Path(__file__).parents[2] / "tests/system/join_line"
# From `hypernode network line`.
LINE = (
    "hnet1qtuq2tqzprrda5ka4xnulvsddqpzvqsqpqpqyvs2pspquqqsqqfqy9qqlcpqqqq2qqpqgpsgq0gqup6sqg2pzqzqqgzqyqnsvpsxqcrqv"
    "psxqcrqvpsxqcrqvpsxqcrqvpsxqcrqvpsxqcrqvpsxqcrqvpsxqcrqvpsxqcrqvpsxqcrqvpsxqcrqvqpkfqv89a0yelk8kp6ad9anljrlahr"
    "d9r6srnxy4psv7jn0az8skpszqm0dejszqgpqr9squgphymqqqgxd3jkgem9wgqmysxrj7hjvlmrmqawkj7elepl7m3kj3agpenz2scx0ffh73"
    "rctqcqevq8zqdexcqqqqqqpvcnzvfvx5uzcunvw33se8m7l2sg"
)
LITECOIN = replace(NEW_FORM, coin="litecoin")


class JoinLine(unittest.TestCase):
    def test_line_gives_the_network_of_its_file(self):
        self.assertEqual(Network.read(str(SAMPLE / "line.txt")), Network.read(str(SAMPLE / "network.toml")))

    def test_line_is_found_in_a_message(self):
        quoted = "\r\n> ".join(textwrap.wrap(LINE, 60))
        for text in LINE, LINE.upper(), f"It begins with hnet1:\n> {quoted}\nBye", f'"{LINE}", again: {LINE}':
            expected = replace(NEW_FORM, coin="111,58,rltc", origin=1798957524, round_seconds=3600)
            self.assertEqual(Network.read(text), expected)

    def test_bad_line_is_refused_with_the_cause(self):
        two, typo = LINE + (SAMPLE / "line.txt").read_text(), LINE.replace("qq", "qp", 1)
        for text, cause in (LINE[:-1], "cut off"), (typo, "damaged"), (two, "several"), ("coin.tmol", "neither"):
            self.assertRaisesRegex(Failure, cause, Network.read, text)


class Defaults(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(patch("hypernode_wallet.coin.coins.find_data_folder", return_value=self.folder))

    def test_coin_is_never_guessed(self):
        self.assertRaisesRegex(Failure, "--rpc", locate_node, NEW_FORM, None, None)

    def test_folder_names_the_conf_of_a_fork(self):
        for folder, conf in ("Vertcoin", "vertcoin.conf"), ("DashCore", "dash.conf"):
            given = parse_command_line(["holdings", "--network", LINE, "--folder", folder])
            self.assertEqual(read_desktop_access(given).cookie, self.folder / conf)

    def test_default_login_is_for_no_other_server(self):
        for url in "127.0.0.2:9332", "127.0.0.1:7":
            self.assertRaisesRegex(Failure, "--cookie", locate_node, LITECOIN, url, None)

    def test_node_of_another_coin_is_refused(self):
        node = FakeNode()
        node.methods["decodescript"] = lambda _: {"address": "1A1zP1eP5QGefi2DMPTfTL5SLmv7DivfNa"}
        require_same_coin(replace(NEW_FORM, coin="bitcoin"), node)
        self.assertRaisesRegex(Failure, "another chain", require_same_coin, LITECOIN, node)


class TimerFlags(unittest.TestCase):
    def read_timer(self, flags):
        given = parse_command_line(["timer", "--network", LINE, "--ledger", "ledger.db", *flags.split()])
        self.enterContext(patch("hypernode_wallet.commands.payout_commands.read_words", return_value=None))
        return adapt_to_service(read_set_up(given).timer)

    def test_service_gets_the_options_that_were_tried(self):
        on_bitcoin = "--amount 700 --rpc host:1 --cookie ~/cookie --wallet a --fee-rate 12.5 --max-fee 0.00000001"
        on_bismuth = "--per-round 0.5 --rounds 24 --key wallet.der --at-least 1"
        mixed = "--block-share 99.5 --then 2028-01-01=10coins --then 9=5%"
        for flags in on_bitcoin, on_bismuth + " --then 9=0.25", mixed:
            tried = self.read_timer(flags)
            words = ["autopay", *list_autopay_words(tried), "--first-round", "0", "--payouts", str(PAYOUTS_DIRECTORY)]
            self.assertEqual(read_autopay(parse_command_line(words), Network.read(LINE)), tried)

    def test_service_gets_whole_paths(self):
        payer = self.read_timer("--amount 700 --key wallet.der").payer
        self.assertEqual((payer.ledger, payer.key), (Path.cwd() / "ledger.db", Path.cwd() / "wallet.der"))
        self.assertEqual(self.read_timer("--amount 700 --cookie ~/cookie").payer.access.cookie, Path.home() / "cookie")

    def test_options_that_the_service_cannot_have_are_refused(self):
        for flag in "--store", "--config", "--api", "--hypernode":
            self.assertRaisesRegex(Failure, f"leave out .*{flag}", self.read_timer, f"--amount 700 {flag} /other")

    def test_default_is_a_week_and_a_rate_is_only_the_first_offer(self):
        options = self.read_timer("--amount 700 --fee-rate 12.5")
        self.assertEqual(options.plan, Plan(0, 168, Price(Decimal(700))))
        self.assertEqual(options.payer.fees, Fees(Decimal("0.000125"), may_raise=True, is_unattended=True))

    def test_day_is_the_first_round_that_begins_on_it(self):
        plan = self.read_timer("--block-share 95% --then 2027-01-04=350coins --then 7=12.5%").plan
        changes = Change(7, Price(Decimal("12.5"), Basis.BLOCK_SHARE)), Change(18, Price(Decimal(350)))
        self.assertEqual(plan, Plan(0, 168, Price(Decimal(95), Basis.BLOCK_SHARE), changes))
        self.assertEqual(Network.read(LINE).show_round(18), "round 18 (2027-01-04 00:25 UTC)")

    def test_plan_that_cannot_work_is_refused_with_the_cause(self):
        many = " ".join(f"--then {it}=1" for it in range(1, 42))
        for flags, cause in [
            ("--amount 7 --then 9=1 --then 9=2", "round 9 twice"),
            ("--amount 7 --then 2026-01-04=1", "check the year"),
            ("--per-round 7 --then 9=50%", "cannot follow --per-round"),
            ("--amount 7 --then 9=50% --key wallet.der", "Bismuth"),
            (f"--amount 7 {many}", "at most 40"),
        ]:
            self.assertRaisesRegex(Failure, cause, self.read_timer, flags)

    def test_mistyped_value_is_refused_with_an_example(self):
        changes = "9", "1.3.2028=5", "9=0,5", "9=101%", "9=0.95%", "9=0", "1799159711=5"
        for flags in "--ticker =A1", *(f"--then {it}" for it in changes):
            with patch("sys.stderr", StringIO()) as stderr, self.assertRaises(SystemExit):
                self.read_timer(f"--amount 7 {flags}")
            self.assertRegex(stderr.getvalue(), "error: .* expected")
