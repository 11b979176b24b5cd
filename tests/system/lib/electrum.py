"""Electrum and its forks, as a holder's wallet. Their own code reads her lines, chooses the coins, and signs.

No Electrum server runs. The coin's node broadcasts, and the wallet is given the transactions of `fund` and `pay`.
"""

import json
import os
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path
from subprocess import PIPE
from typing import Any

from .commands import REPOSITORY
from .holder_wallets import WalletRefusal
from .litecoin import Litecoin

COIN = 10**8
# What each payment costs. Regtest has no estimates.
FEE = Decimal("0.0005")
DEBIAN_PYTHON = Path("/usr/bin/python3")


@dataclass(frozen=True)
class Release:
    package: str
    python: Path
    # The folder of its source, unless Debian has installed it.
    source: str = ""


def list_electrums() -> dict[str, Release]:
    """Debian's Electrum, and each other one whose source a variable names."""
    releases = {"debian": Release("electrum", DEBIAN_PYTHON)}
    if source := os.environ.get("ELECTRUM_SOURCE"):
        releases["electrum"] = Release("electrum", REPOSITORY / "target/electrum/bin/python", source)
    if source := os.environ.get("ELECTRUM_LTC_SOURCE"):
        releases["electrum-ltc"] = Release("electrum_ltc", DEBIAN_PYTHON, source)
    return releases


class Electrum:
    """A new wallet with the settings of a new installation. Each call reads it from its file, as a restart does."""

    def __init__(self, coin: Litecoin, name: str, release: Release) -> None:
        self.coin = coin
        self.directory = coin.network.directory / f"electrum-{name}"
        self.directory.mkdir()
        self.given_addresses: set[str] = set()

        # Electrum-LTC looks for this library under an older name.
        library = max(Path("/usr/lib").glob("*/libsecp256k1.so.?"))
        (self.directory / "libsecp256k1.so.0").symlink_to(library)

        variables = [f"PYTHONPATH={release.source}", f"LD_LIBRARY_PATH={self.directory}", f"HOME={self.directory}"]
        script = REPOSITORY / "tests/system/electrum_wallet.py"
        command = ["env", *variables, release.python, script, release.package, self.directory]
        self.process = coin.network.spawn_here(self.directory.name, *command, stdin=PIPE, stdout=PIPE)

    def use_whole_coins(self) -> None:
        """*Preferences*, *Base unit*."""
        self.ask("use_whole_coins")

    def new_address(self) -> str:
        unused = self.ask("list_unused_addresses")
        address = next(address for address in unused if address not in self.given_addresses)
        self.given_addresses.add(address)
        return address

    def freeze(self, address: str) -> None:
        self.ask("set_frozen", address, True)

    def unfreeze(self, address: str) -> None:
        self.ask("set_frozen", address, False)

    def parse(self, lines: str) -> list[tuple[str, Decimal]]:
        """The script in hex and the amount of each output that *Pay to* reads. Raises `WalletRefusal`."""
        return [(script, Decimal(value) / COIN) for script, value in self.ask("parse", lines)]

    def pay(self, lines: str, *, spend_from: str | None = None) -> str:
        """Sends what *Pay to* reads, and returns the id. `spend_from` is an address in coin control. `!` is *Max*."""
        raw = self.ask("sign_payment", lines, spend_from, int(FEE * COIN))
        txid = self.coin.call("sendrawtransaction", raw)
        self.ask("add_transaction", raw)
        return txid

    def fund(self, coins: int) -> None:
        txid = self.coin.call("sendtoaddress", self.new_address(), coins, wallet="miner")
        self.coin.mine()
        self.ask("add_transaction", self.coin.call("gettransaction", txid, wallet="miner")["hex"])

    def list_coins(self) -> dict[str, Decimal]:
        """All its amounts by TXID:VOUT, also the frozen ones."""
        return {outpoint: Decimal(value) / COIN for outpoint, value in self.ask("list_coins").items()}

    def ask(self, method: str, *arguments: object) -> Any:
        print(json.dumps({"method": method, "arguments": arguments}), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        assert line, f"Electrum has ended; see {self.directory}.log"
        answer = json.loads(line)
        if "refusal" in answer:
            raise WalletRefusal(answer["refusal"])
        return answer["result"]
