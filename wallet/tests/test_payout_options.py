"""Each option of each of a maintainer's commands that writes either changes the result, or is refused.

A row runs a command twice, in two equal worlds, the second time with the option. A new option needs a row.
"""

import argparse
import json
import unittest
from dataclasses import dataclass, replace
from decimal import Decimal
from unittest.mock import patch

from hypernode_wallet.commands.flags import add_commands
from hypernode_wallet.commands.payout_commands import PAYOUT_COMMANDS
from hypernode_wallet.payouts.payout import Period
from hypernode_wallet.payouts.plan import Price
from model import events
from model.bismuth import Bismuth
from model.bitcoin import Bitcoin
from model.installed import Server
from model.world import NETWORK_ID, World

FILE = f"payout-{NETWORK_ID}-0-3.csv"
# In the commands, {} stands for the world's folder.
OWN_NODE = "--network hnet1q --ledger {}/ledger.db"
COMMANDS = {
    "timer": "timer --rounds 4 --amount 40 --first-round 0",
    "autopay": f"autopay {OWN_NODE} --payouts {{}}/timer/payouts --rounds 4 --amount 40 --first-round 0",
    "pay": f"pay {{}}/{FILE} --send",
    "books": "books {}",
    "answer": "answer",
    "save-wallet": "save-wallet backup.dat",
    "restore-wallet": "restore-wallet backup.dat",
}
# They take no option but --json, or write nothing.
WITHOUT_ROWS = {"timer-off", "new-key", "find-node"}


# What a world needs, so that an option matters


def nothing(server):
    pass


def foreign_plan(server):
    server.world.run_timer()
    server.announce(server.world.plan, is_own=False)


def other_price(server):
    server.announce(replace(server.world.plan, price=Price(Decimal(20))))


def unmarked_payment(server):
    server.world.coin.pay_unmarked(server.world.split(Decimal(40)))


def question(server):
    events.payout_without_mark(server.world)
    server.world.run_timer()


def called_paid(server):
    question(server)
    server.world.answer(paid=(0, 1))


def waiting_payout(server):
    server.type(COMMANDS["pay"].format(server.world.folder))


def other_published_amounts(server):
    (server.world.folder / FILE).with_suffix(".json").write_text(json.dumps({"rewards": []}))


def unknown_payee(server):
    with (server.world.folder / FILE).open("a") as file:
        file.write(f"{'ab' * 28},1.00000000\n")


@dataclass(frozen=True)
class Row:
    commands: str
    option: str
    prepare: object = nothing
    # The words of the command that the option takes the place of.
    replaces: str = ""
    # The words of its refusal, if it is refused.
    refusal: str = ""


PAYERS = "timer autopay pay books"
ROWS = [
    Row("timer pay books", "--network hnet1q", refusal="give both"),
    Row("timer pay books", "--ledger other.db", refusal="give both"),
    Row("timer pay books", "--key wallet.der", refusal="give both"),
    Row("autopay", "--network hnet1other", replaces="--network hnet1q"),
    Row("autopay", "--ledger {}/bismuth.db", replaces="--ledger {}/ledger.db", refusal="not a ledger that `follow`"),
    Row("autopay", "--key wallet.der", refusal="only for Bismuth"),
    Row(PAYERS, "--rpc 127.0.0.1:8"),
    Row(PAYERS, "--cookie /other"),
    Row(PAYERS, "--wallet treasury"),
    Row("timer autopay pay", "--at-least 5"),
    Row("books", "--at-least 50", unmarked_payment),
    Row("timer autopay pay", "--fee-rate 300"),
    Row("timer autopay pay", "--max-fee 0.00001", refusal="--max-fee"),
    Row("autopay pay", "--store {}/other.db"),
    Row("books", "--store {}/ledger.db", refusal="no store of payouts"),
    Row("timer", "--store {}/other.db", refusal="leave out --store"),
    Row("answer", "--store {}/other.db", question, refusal="has not run with"),
    # The plan
    Row("timer autopay", "--first-round 4", replaces="--first-round 0"),
    Row("timer autopay", "--rounds 2", replaces="--rounds 4"),
    Row("timer autopay", "--amount 30", replaces="--amount 40"),
    Row("timer autopay", "--per-round 40", replaces="--amount 40"),
    Row("timer autopay", "--block-share 40", replaces="--amount 40"),
    Row("timer autopay", "--amount 30", refusal="only once"),
    Row("timer autopay", "--then 2=20"),
    Row("timer autopay", "--ticker LTC"),
    Row("timer autopay", "--take-over", foreign_plan),
    Row("timer autopay", "--accept-changes", other_price),
    Row("autopay", "--payouts {}/elsewhere", replaces="--payouts {}/timer/payouts"),
    Row("autopay", "--hypernode other"),
    Row("autopay", "--config other.toml"),
    Row("autopay", "--api other.sock"),
    Row("autopay", "--api other.sock --config other.toml", refusal="one of them"),
    Row("timer", "--hypernode other", refusal="leave out"),
    Row("timer", "--config other.toml", refusal="leave out"),
    Row("timer", "--api other.sock", refusal="leave out"),
    Row("timer", "--user payer"),
    Row("timer", "--no-alert"),
    Row("timer", "--dry-run"),
    Row("timer", "--paid 0-1"),
    Row("timer pay", "--not-paid-before", unmarked_payment),
    # By hand
    Row("pay", "--send", replaces="--send"),
    Row("pay", "--edited", other_published_amounts),
    Row("pay", "--skip-unpayable", unknown_payee),
    Row("pay", "--raise-fee", waiting_payout),
    Row("books", f"--paid-by-hand {FILE}"),
    Row("books", f"--paid-by-hand {FILE} --paid-by-hand {FILE}", refusal="only once"),
    Row("answer", "--paid 0-1", question),
    Row("answer", "--not-paid-from 0", question),
    Row("answer", "--take-back 0-1", called_paid),
    Row("timer answer", "--paid 0-1 --paid 2-3", question, refusal="only once"),
    # Backups
    Row("save-wallet restore-wallet", "--wallet treasury"),
    Row("save-wallet restore-wallet", "--rpc 127.0.0.1:8", refusal="give both"),
    Row("save-wallet restore-wallet", "--cookie /other", refusal="give both"),
    Row("save-wallet restore-wallet", "--rpc 127.0.0.1:8 --cookie /other"),
]


def describe_backup(node, name, file):
    return {"rpc": node.url.netloc, "cookie": str(node.cookie), "wallet": name}


def run_in_new_world(command, prepare, family=Bitcoin):
    """Returns all that the command has said, and all that it has brought about."""
    with World(family) as world:
        server = Server(world)
        for name in "save_wallet", "restore_wallet":
            world.enter_context(patch(f"hypernode_wallet.commands.payout_commands.{name}", describe_backup))
        world.pass_rounds(4)
        world.write_file(Period(NETWORK_ID, 0, 3), Decimal(10))
        world.rate = None
        (world.folder / "bismuth.db").touch()
        prepare(server)
        world.uses.clear()

        outcome = server.type(command.replace("{}", str(world.folder)))
        files = sorted(path.name for path in world.folder.rglob("*"))
        notes = [path.read_text() for path in sorted(world.folder.rglob("*.notes"))]
        sent = [(payment.period, payment.transaction) for payment in world.payments.values()]
        effects = outcome.result, files, notes, sent, world.node.plans, world.uses, server.read_options(), server.user
        return outcome, repr(effects).replace(str(world.folder), "")


def list_flags(name):
    parser = argparse.ArgumentParser()
    add_commands(parser)
    [commands] = (action for action in parser._actions if isinstance(action, argparse._SubParsersAction))
    return {flag for action in commands.choices[name]._actions for flag in action.option_strings}


class Table(unittest.TestCase):
    def test_each_option_has_a_row(self):
        self.assertEqual(set(PAYOUT_COMMANDS), COMMANDS.keys() | WITHOUT_ROWS)
        for name in PAYOUT_COMMANDS:
            named = {row.option.split()[0] for row in ROWS if name in row.commands.split()}
            if name != "find-node":
                self.assertEqual(list_flags(name) - {"-h", "--help", "--json"}, named, name)

    def test_each_option_changes_the_result_or_is_refused(self):
        plain = {}
        for row in ROWS:
            for name in row.commands.split():
                with self.subTest(command=name, option=row.option):
                    self.check(row, name, plain)

    def check(self, row, name, plain):
        """`plain` keeps the effects of the commands without an option."""
        without = COMMANDS[name].replace(row.replaces, "") if row.replaces == row.option else COMMANDS[name]
        command = f"{COMMANDS[name].replace(row.replaces, '')} {row.option}"
        outcome, effects = run_in_new_world(command, row.prepare)
        if row.refusal:
            self.assertIsNone(outcome.result, outcome.said)
            self.assertIn(row.refusal, outcome.said)
            return

        if (without, row.prepare) not in plain:
            plain[without, row.prepare] = run_in_new_world(without, row.prepare)[1]
        self.assertIsNotNone(outcome.result, outcome.said)
        self.assertNotEqual(effects, plain[without, row.prepare])

    def test_same_command_has_the_same_effects_in_each_world(self):
        for command in COMMANDS.values():
            self.assertEqual(run_in_new_world(command, question)[1], run_in_new_world(command, question)[1], command)

    def test_options_that_bismuth_has_no_use_for_are_refused(self):
        everywhere = ["--wallet treasury", "--cookie /other"]
        unused = {"books": everywhere, "timer": [*everywhere, "--fee-rate 3"]}
        unused["pay"] = [*unused["timer"], "--raise-fee"]
        for name, options in unused.items():
            for option in options:
                command = f"{COMMANDS[name]} {OWN_NODE} --key wallet.der {option}"
                outcome, _ = run_in_new_world(command, nothing, Bismuth)
                self.assertRegex(outcome.said, f"leave out {option.split()[0]}$")
