"""Holders who do in their wallets what the page's steps say. Each line goes from the page to the wallet unchanged."""

from abc import ABC, abstractmethod
from decimal import Decimal

import pytest

from .electrum import Electrum
from .holder_page import HolderPage
from .holder_wallets import Console, WalletRefusal
from .litecoin import COLLATERAL, Litecoin

# What a holder adds to a collateral for fees. A slip must cost less.
FOR_FEES = Decimal("0.1")


class Holder(ABC):
    def __init__(self, coin: Litecoin, page: HolderPage, recipe: str) -> None:
        """`recipe` is what she chooses on the page."""
        self.coin = coin
        self.page = page
        self.recipe = recipe

    def show_steps(self) -> None:
        self.page.phone.choose_wallet(self.recipe)

    @abstractmethod
    def register(self) -> None: ...

    @abstractmethod
    def change(self, missing_coins: int) -> None: ...

    @abstractmethod
    def leave(self) -> None: ...

    @abstractmethod
    def restart_and_spend(self) -> None:
        """Restarts the wallet, and pays a stranger nearly all that it will spend. Then she earns new coins."""

    @abstractmethod
    def list_coins(self) -> dict[str, Decimal]:
        """The amounts in all her wallets, by TXID:VOUT."""

    def count_coins(self) -> Decimal:
        return sum(self.list_coins().values(), Decimal(0))


class ConsoleHolder(Holder):
    """Her desktop wallet forgets locks, so the collateral has a wallet of its own."""

    def __init__(self, page: HolderPage, recipe: str, console: Console) -> None:
        super().__init__(console.coin, page, recipe)
        self.console = console
        self.own_wallet = f"{console.daily_wallet}-collateral"
        self.coin.fund(console.daily_wallet, 4 * COLLATERAL)

    def register(self) -> None:
        self.send(self.prepare(COLLATERAL + FOR_FEES))

    def change(self, missing_coins: int) -> None:
        line = self.prepare(missing_coins + FOR_FEES if missing_coins else Decimal(0))
        self.console.enter(line)
        # Its input is spent, so a second paste does nothing.
        with pytest.raises(WalletRefusal):
            self.console.enter(line)
        self.put_own_wallet_away()

    def leave(self) -> None:
        self.page.phone.sees("#recipe", "pay its whole balance")
        daily_address = self.console.call("getnewaddress")
        self.console.choose(self.own_wallet)
        self.pay_whole_balance(daily_address)
        self.put_own_wallet_away()

    def restart_and_spend(self) -> None:
        self.console.restart()
        self.pay_whole_balance(self.coin.mining_address)
        self.coin.fund(self.console.daily_wallet, 4 * COLLATERAL)

    def list_coins(self) -> dict[str, Decimal]:
        self.console.choose(self.own_wallet)
        coins = self.console.list_coins()
        self.console.choose(self.console.daily_wallet)
        return coins | self.console.list_coins()

    def prepare(self, coins: Decimal) -> str:
        """Takes the steps before the line that sends, and returns it. `coins` go to the collateral's wallet."""
        self.console.choose(self.own_wallet)
        address = str(self.console.enter(self.page.copy("address")))
        self.page.paste_address(address)

        if coins:
            self.console.choose(self.console.daily_wallet)
            self.console.call("sendtoaddress", address, str(coins))
            self.coin.mine()
            self.console.choose(self.own_wallet)
        return self.page.copy("send")

    def send(self, line: str) -> None:
        self.console.choose(self.own_wallet)
        self.console.enter(line)
        self.put_own_wallet_away()

    def put_own_wallet_away(self) -> None:
        self.coin.mine()
        self.console.choose(self.console.daily_wallet)

    def pay_whole_balance(self, address: object) -> None:
        """As *Send* does with *Subtract fee from amount*."""
        self.console.call("sendtoaddress", address, self.console.call("getbalance"), "", "", True)


class LockingHolder(Holder):
    """She takes the steps for a wallet that stores its locks.

    Litecoin has all of those calls, but for the last argument of the lock. So there the lock is made without it, and
    the wallet is not restarted.
    """

    def __init__(self, page: HolderPage, recipe: str, console: Console) -> None:
        super().__init__(console.coin, page, recipe)
        self.console = console
        self.stores_locks = "persistent" in str(console.call("help", "lockunspent"))
        self.coin.fund(console.daily_wallet, 4 * COLLATERAL)

    def register(self) -> None:
        self.paste_new_address()
        lock = self.page.copy("lock")
        txid = self.console.enter(self.page.copy("send"))

        if not self.stores_locks:
            # A wallet that is too old must not pretend to have stored the lock.
            with pytest.raises(WalletRefusal):
                self.console.enter(lock)
            lock = lock.removesuffix(" true")
        assert self.console.enter(lock) is True
        assert {"txid": txid, "vout": 0} in self.list_locks()

    def change(self, missing_coins: int) -> None:
        self.register()

    def leave(self) -> None:
        self.paste_new_address()
        self.console.enter(self.page.copy("send"))

    def restart_and_spend(self) -> None:
        if self.stores_locks:
            self.console.restart()
        free = sum(self.console.list_coins().values())
        with pytest.raises(WalletRefusal, match="Insufficient funds"):
            self.console.call("sendtoaddress", self.coin.mining_address, str(free + 1))
        self.console.call("sendtoaddress", self.coin.mining_address, str(free - FOR_FEES))
        self.coin.fund(self.console.daily_wallet, 4 * COLLATERAL)

    def list_coins(self) -> dict[str, Decimal]:
        coins = self.console.list_coins()
        for lock in self.list_locks():
            if output := self.coin.call("gettxout", lock["txid"], lock["vout"]):
                coins[f"{lock['txid']}:{lock['vout']}"] = output["value"]
        return coins

    def list_locks(self) -> list[dict]:
        locks = self.console.enter("listlockunspent")
        assert isinstance(locks, list)
        return locks

    def paste_new_address(self) -> None:
        self.page.paste_address(str(self.console.enter(self.page.copy("address"))))


class ElectrumHolder(Holder):
    """The collateral is at a frozen address."""

    def __init__(self, page: HolderPage, wallet: Electrum) -> None:
        super().__init__(wallet.coin, page, "electrum" if wallet.ask("is_newer_than_4_4") else "electrum-ltc")
        self.wallet = wallet
        self.frozen_address = ""
        wallet.fund(4 * COLLATERAL)

    def register(self) -> None:
        self.wallet.use_whole_coins()
        self.wallet.pay(self.prepare())

    def change(self, missing_coins: int) -> None:
        old_address = self.frozen_address
        self.wallet.pay(f"{old_address}, {missing_coins + FOR_FEES}")
        lines = self.prepare()
        self.wallet.unfreeze(old_address)
        self.wallet.pay(lines, spend_from=old_address)

    def leave(self) -> None:
        self.page.phone.sees("#recipe", "pay Max")
        self.wallet.unfreeze(self.frozen_address)
        self.wallet.pay(f"{self.wallet.new_address()}, !", spend_from=self.frozen_address)

    def restart_and_spend(self) -> None:
        # Electrum writes only the addresses of this kind as the coin does.
        stranger = self.coin.call("getnewaddress", "", "legacy", wallet="miner")
        self.wallet.pay(f"{stranger}, !")
        self.wallet.fund(4 * COLLATERAL)

    def list_coins(self) -> dict[str, Decimal]:
        return self.wallet.list_coins()

    def prepare(self) -> str:
        """Freezes a new address, and returns the lines that pay to it."""
        self.frozen_address = self.wallet.new_address()
        self.wallet.freeze(self.frozen_address)
        self.page.paste_address(self.frozen_address)
        return self.page.copy("lines")
