"""A holder's desktop wallet, which takes the lines of the page unchanged. No file of ours is on her side.

`console_window.py` types the same lines into the wallet's real window, and `electrum.py` has Electrum and its forks.
"""

import json
from decimal import Decimal

from . import console_line
from .coin_node import CoinNode
from .commands import attempt
from .dogecoin import Dogecoin
from .litecoin import Litecoin


class WalletRefusal(Exception):
    """The error that a wallet shows its holder."""


class Console:
    """The console of a node with several wallets. Each call of a line goes through the coin's own client."""

    def __init__(self, coin: Litecoin, wallet: str) -> None:
        """`wallet` is the holder's daily wallet, which is made if it is missing."""
        self.coin = coin
        self.daily_wallet = coin.wallet(wallet)
        # The wallet that is chosen in the console.
        self.wallet = self.daily_wallet

    @property
    def node(self) -> CoinNode:
        return self.coin.node_of(self.daily_wallet)

    def choose(self, wallet: str) -> None:
        """Turns to a wallet, which is made if it is missing."""
        self.wallet = self.coin.wallet(wallet)

    def enter(self, line: str) -> object:
        """Returns the answer to a line, or raises `WalletRefusal`."""
        return console_line.evaluate(console_line.parse(line), self.call)

    def call(self, method: str, *arguments: object) -> object:
        command = [self.node.client, "-regtest", f"-datadir={self.node.directory}", *self.wallet_options(), method]
        # An amount that came from the wallet goes back as text, which every call takes for a number.
        words = [word if isinstance(word, str) else json.dumps(word, default=str) for word in arguments]
        done = attempt(*command, *words)
        if done.returncode != 0:
            raise WalletRefusal(" ".join(done.stderr.split()))
        return read_answer(done.stdout)

    def wallet_options(self) -> list[str]:
        return [f"-rpcwallet={self.wallet}"]

    def restart(self) -> None:
        # No block can be mined while the node is away.
        with self.coin.lock:
            self.node.stop_node()
            self.node.start_node()

    def list_coins(self) -> dict[str, Decimal]:
        """The amounts that the chosen wallet can spend, by TXID:VOUT. Unconfirmed ones count, and locked ones not."""
        coins = self.call("listunspent", 0)
        assert isinstance(coins, list)
        return {f"{coin['txid']}:{coin['vout']}": coin["amount"] for coin in coins}


class OneWalletConsole(Console):
    """The console of a node with one wallet at a time. Another wallet is a file that `-wallet` names at the start."""

    def choose(self, wallet: str) -> None:
        if wallet != self.wallet:
            self.wallet = wallet
            self.restart()

    def wallet_options(self) -> list[str]:
        return []

    def restart(self) -> None:
        options = [] if self.wallet == self.daily_wallet else [f"-wallet={self.wallet}"]
        with self.coin.lock:
            # A holder waits for a confirmation before she closes her wallet.
            self.coin.mine()
            self.node.stop_node()
            self.node.start_node(*options)


def open_console(coin: Litecoin, wallet: str) -> Console:
    """The kind of console that this coin has."""
    if isinstance(coin, Dogecoin):
        return OneWalletConsole(coin, wallet)
    return Console(coin, wallet)


def read_answer(text: str) -> object:
    """Client and console write a text without quotes, and all else as JSON."""
    text = text.strip()
    if text.startswith(("{", "[")) or text in ("true", "false", "null"):
        return json.loads(text, parse_float=Decimal)
    # A number stays text, since a hash may look like one.
    return text
