"""Each option of a holder's command changes what it does, or is refused."""

import argparse
import unittest
from contextlib import redirect_stdout
from io import StringIO
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.cli import parse_command_line, run_on_bitcoin, show
from hypernode_wallet.commands.flags import add_commands
from model.holder import FIRST, NETWORK, SECOND, STRANGER, CoinNode, Computer

# These choose the coin's node, the network and the form of the output, before a command begins.
SHARED = {"-h", "--help", "--json", "--network", "--rpc", "--cookie", "--folder", "--wallet"}
SENDING = {"--to": [STRANGER], "--psbt": ["FILE"], "--dry-run": [], "--fee-rate": ["7"], "--max-fee": ["0.0001"]}
SENDING |= {"--raise-fee": []}
REGISTERING = {"--reward": [STRANGER], "--weight": ["3"], "--change": [STRANGER]}
REGISTERING |= {"--lock-at-start": [], "--temporary-lock": []}
# For each command, its usual words, and a value for each option. FIRST is registered.
COMMANDS = {
    "register": ([SECOND], SENDING | REGISTERING),
    "change": ([FIRST, "--weight", "2"], SENDING | REGISTERING | {"--from": [SECOND], "--vault": ["other"]}),
    "leave": ([FIRST], SENDING | {"--vault": ["other"]}),
    "holdings": ([], {"--lock-at-start": [], "--vault": ["other"]}),
    "lock": ([], {"--lock-at-start": []}),
}


def observe(words):
    """What a command returns, offers as a fee, sends and writes, for a holder who declines only the lines."""
    with Computer() as pc:
        pc.receive(200)
        pc.register()
        pc.mine()

        def answer(question, **_):
            questions.append(question)
            return "lines" not in question

        questions = []
        pc.type_answers("")
        for module in "lock", "options":
            pc.enter_context(patch(f"hypernode_wallet.holder.{module}.ask", answer))
        real = CoinNode.fundrawtransaction
        funding = pc.enter_context(patch.object(CoinNode, "fundrawtransaction", autospec=True, side_effect=real))

        words = [str(pc.folder / "new.psbt") if word == "FILE" else word for word in words]
        try:
            result = run_on_bitcoin(parse_command_line([*words, "--network", "-"]), NETWORK, pc.connect())
        except Failure as failure:
            result = str(failure)
        rates = [call.args[2].get("feeRate") for call in funding.call_args_list]
        return result, rates, [pc.made[txid].outputs for txid in pc.sent], questions, pc.conf.exists()


class Options(unittest.TestCase):
    def test_table_names_each_option(self):
        parser = argparse.ArgumentParser()
        add_commands(parser)
        [commands] = parser._subparsers._group_actions
        for name, (_, options) in COMMANDS.items():
            self.assertEqual(commands.choices[name]._option_string_actions.keys() - SHARED, options.keys())

    def test_each_option_changes_the_outcome(self):
        for name, (words, options) in COMMANDS.items():
            usual = observe([name, *words])
            self.assertEqual(observe([name, *words]), usual)
            self.assertIsInstance(usual[0], dict)
            for option, value in options.items():
                with self.subTest((name, option)):
                    self.assertNotEqual(observe([name, *words, option, *value]), usual)

    def test_options_that_both_send_nothing_are_refused_together(self):
        with patch("sys.stderr"), self.assertRaises(SystemExit):
            parse_command_line(["leave", FIRST, "--network", "-", "--dry-run", "--psbt", "new.psbt"])


class Nodes(unittest.TestCase):
    def setUp(self):
        self.pc = self.enterContext(Computer())
        self.pc.receive(200)
        self.first, self.second = (node.removeprefix("0.0.0.0:0:") for node in (FIRST, SECOND))

    def print_result(self, *words):
        given = parse_command_line([*words, "--network", "-"])
        with redirect_stdout(StringIO()) as printed:
            show(given, run_on_bitcoin(given, NETWORK, self.pc.connect()))
        self.pc.mine()
        return printed.getvalue()

    def list_nodes(self):
        return [str(collateral.node) for collateral in self.pc.list_registered()]

    def test_bare_address_registers_changes_and_leaves(self):
        self.print_result("register", self.first, "--temporary-lock")
        self.assertEqual(self.list_nodes(), [FIRST])
        self.print_result("change", "--from", self.first, self.second, "--temporary-lock")
        self.assertEqual(self.list_nodes(), [SECOND])
        self.print_result("leave", self.second)
        self.assertEqual(self.list_nodes(), [])

    def test_only_json_has_the_empty_endpoint_and_the_hashes(self):
        self.assertNotRegex(self.print_result("register", FIRST, "--temporary-lock"), r"\b[0-9a-f]{56}\b")
        self.assertNotRegex(self.print_result("change", FIRST, "--weight", "2", "--temporary-lock"), "owner")
        self.assertRaisesRegex(Failure, f"registered {self.first} already", self.print_result, "register", FIRST)
        for command in "holdings", "lock":
            self.assertIn(f" {self.first}", self.print_result(command))
            self.assertIn(FIRST, self.print_result(command, "--json"))

        self.assertRegex(self.print_result("register", SECOND, "--temporary-lock", "--json"), '"owner": .*"reward": ')
