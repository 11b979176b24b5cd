"""The world's server with the package, where a maintainer types whole commands. Its systemd runs the service here."""

import shlex
from contextlib import nullcontext
from dataclasses import dataclass, replace
from io import StringIO
from unittest.mock import patch

from hypernode_wallet.base.common import Failure
from hypernode_wallet.base.timer_service import User
from hypernode_wallet.cli import parse_command_line, run_command
from hypernode_wallet.payouts.announced import Announced
from hypernode_wallet.treasury import payout_options

from .world import Hypernode


class Keyboard(StringIO):
    def isatty(self):
        return True


@dataclass(frozen=True)
class Outcome:
    # None if the command has failed.
    result: dict | None
    # All that it has told the person, with the failure last.
    said: str


class Client(Hypernode):
    """The world's node, as a command with some options reaches it."""

    def __init__(self, program, network, api=None, config=None, may_estimate=False):
        vars(self).update(vars(self.world.node), program=program, network=network, api=api, config=config)
        vars(self).update(may_estimate=may_estimate)

    def join_line(self):
        return self.network

    def read_announced(self):
        self.world.uses.append(("hypernode", self.program, self.network, self.api, self.config))
        return super().read_announced()

    def ask_node(self, *words):
        self.world.uses.append(words)


class Server:
    def __init__(self, world):
        self.world, self.options_file = world, world.folder / "pay.env"
        self.payouts, self.user = world.state / "payouts", None
        # What the commands have reached outside of the tool, and how.
        world.uses = []
        follow_file = world.folder / "follow.env"
        follow_file.write_text("OPTIONS=--network hnet1q --rpc 127.0.0.1:7 --cookie /cookie")

        stand_ins = {
            "base.network.Network.read": lambda _: world.network,
            "commands.server.FOLLOW_OPTIONS_FILE": follow_file,
            "commands.payout_commands.FOLLOW_OPTIONS_FILE": follow_file,
            "commands.payout_commands.FOLLOW_LEDGER": world.ledger_file,
            "commands.payout_commands.OwnNode": Client,
            "commands.payout_commands.require_package": lambda: None,
            "commands.payout_commands.find_present_user": lambda: self.user,
            "commands.payout_commands.PAYOUTS_DIRECTORY": self.payouts,
            "treasury.payout_options.connect": self.connect,
            "timer.options_file.OPTIONS_FILE": self.options_file,
            "timer.setup.OwnNode": Client,
            "timer.setup.PAYOUTS_DIRECTORY": self.payouts,
            "timer.setup.require_package": lambda: None,
            "timer.setup.find_user": lambda name, _: User(name or "coin", 0, 0, [], ""),
            "timer.setup.running_as": nullcontext,
            "timer.setup.give_to": lambda _, directory: directory.mkdir(exist_ok=True),
            "timer.setup.list_stores_in_homes": list,
            "timer.setup.find_coins_host": lambda _: "127.0.0.1",
            "timer.setup.allow_host": lambda _: None,
            "timer.setup.stop_timers": lambda: None,
            "timer.setup.run_systemctl": self.run_systemctl,
        }
        self.connect_coin = payout_options.connect
        for name, value in stand_ins.items():
            world.enter_context(patch(f"hypernode_wallet.{name}", value))
        world.enter_context(patch.object(Client, "world", world, create=True))

    def connect(self, access, network):
        self.world.uses.append(access)
        return self.connect_coin(access, network)

    def run_systemctl(self, verb, *words):
        if verb == "enable":
            self.user = words[-1].removeprefix("hypernode-pay@").removesuffix(".timer")
        if verb == "start":
            self.run_service()

    def run_service(self):
        self.world.coin.follow()
        own = ["autopay", "--payouts", str(self.payouts), "--store", str(self.world.state / "signed.db")]
        return run_command(parse_command_line(own + shlex.split(self.read_options())))

    def read_options(self):
        return self.options_file.read_text().removeprefix("OPTIONS=") if self.options_file.exists() else ""

    def type(self, command, answers=None):
        """With `answers`, it is typed at a terminal, and each letter answers one question."""
        self.world.coin.follow()
        keyboard = StringIO() if answers is None else Keyboard("".join(f"{letter}\n" for letter in answers))
        with patch("sys.stdin", keyboard), patch("sys.stderr", StringIO()) as said:
            try:
                result = run_command(parse_command_line(shlex.split(command)))
            except (Failure, SystemExit) as failure:
                return Outcome(None, f"{said.getvalue()}{failure}")
        return Outcome(result, said.getvalue())

    def announce(self, plan, **changes):
        """The record is this server's own, and is sealed."""
        record = f"record {len(self.world.node.announced)}"
        announced = Announced(plan, "tReader", record, True, True, first_unpaid_round=plan.first_round)
        self.world.node.announced.append(replace(announced, **changes))

    def replace(self):
        """The new server has the key and the wallet, and nothing else."""
        self.world.lose_server()
        self.options_file.unlink(missing_ok=True)
        self.user = None

    def list_paid(self):
        """The coins that the members have been sent, by the first and the last round."""
        paid = {}
        for payment in self.world.list_mined() + self.world.list_unmined():
            rounds = payment.period.first, payment.period.last
            paid[rounds] = paid.get(rounds, 0) + sum(payment.transaction.amounts.values())
        return paid
