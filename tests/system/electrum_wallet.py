"""Does in Electrum's own code what its window does, without a server. `lib/electrum.py` calls it.

electrum_wallet.py PACKAGE FOLDER

PACKAGE is `electrum` or `electrum_ltc`, and FOLDER has the wallet's file. Each request and each answer is a line of
JSON. A request reads wallet and settings anew from their files, as a restart does. Releases before 4.5 have their
parser in a widget, and some other arguments.
"""

import importlib
import importlib.util
import json
import sys
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest.mock import Mock

PACKAGE, FOLDER = sys.argv[1], Path(sys.argv[2])


class Refusal(Exception):
    """An error that the window would show."""


def load(module: str) -> ModuleType:
    return importlib.import_module(f"{PACKAGE}.{module}")


def has_module(module: str) -> bool:
    return importlib.util.find_spec(f"{PACKAGE}.{module}") is not None


class Window:
    def __init__(self) -> None:
        constants = load("constants")
        if hasattr(constants, "set_regtest"):
            constants.set_regtest()
        else:
            constants.BitcoinRegtest.set_as_network()

        self.config = load("simple_config").SimpleConfig({"electrum_path": str(FOLDER)})
        path = str(FOLDER / "wallet")
        if not Path(path).exists():
            # In regtest mode, Bitcoin's relatives all write the addresses of this kind alike.
            load("wallet").create_new_wallet(path=path, config=self.config, seed_type="standard")
        self.wallet = load("daemon").Daemon._load_wallet(path, None, config=self.config)

    def is_newer_than_4_4(self) -> bool:
        release = load("version").ELECTRUM_VERSION.split(".")
        return (int(release[0]), int(release[1])) > (4, 4)

    def use_whole_coins(self) -> None:
        self.config.set_base_unit(load("util").decimal_point_to_base_unit_name(8))

    def list_unused_addresses(self) -> list[str]:
        return self.wallet.get_unused_addresses()

    def set_frozen(self, address: str, is_frozen: bool) -> None:
        assert self.wallet.set_frozen_state_of_addresses([address], is_frozen), f"{address} is not of this wallet"

    def add_transaction(self, raw: str) -> None:
        self.wallet.adb.add_transaction(load("transaction").Transaction(raw))

    def list_coins(self) -> dict[str, int]:
        return {coin.prevout.to_str(): coin.value_sats() for coin in self.wallet.get_utxos()}

    def parse(self, lines: str) -> list[tuple[str, int | str]]:
        return [(output.scriptpubkey.hex(), output.value) for output in self.read_outputs(lines)]

    def sign_payment(self, lines: str, spend_from: str | None, fee_units: int) -> str:
        coins = self.wallet.get_spendable_coins([spend_from] if spend_from else None)
        if has_module("fee_policy"):
            fee = {"fee_policy": load("fee_policy").FixedFeePolicy(fee_units)}
        else:
            fee = {"fee": fee_units}
        try:
            transaction = self.wallet.make_unsigned_transaction(coins=coins, outputs=self.read_outputs(lines), **fee)
        except load("util").NotEnoughFunds as error:
            raise Refusal(str(error)) from error
        self.wallet.sign_transaction(transaction, None)
        return transaction.serialize()

    def read_outputs(self, lines: str) -> list[Any]:
        if not has_module("payment_identifier"):
            return self.read_outputs_in_widget(lines)
        payment = load("payment_identifier").PaymentIdentifier(self.wallet, lines)
        if payment.error or not payment.multiline_outputs:
            raise Refusal(payment.error or "the lines have no amounts")
        return payment.multiline_outputs

    def read_outputs_in_widget(self, lines: str) -> list[Any]:
        """Runs the methods of the field *Pay to*. Only the widgets around it are mocks."""
        field = load("gui.qt.paytoedit").PayToEdit
        methods = {name: method for name, method in vars(field).items() if name.lstrip("_").startswith("parse_")}
        parser = type("Parser", (), methods)()
        parser.errors = []
        parser.send_tab = Mock()
        parser.amount_edit = Mock(decimal_point=self.config.get_decimal_point)
        parser._parse_as_multiline([line for line in lines.split("\n") if line], raise_errors=False)
        if parser.errors:
            raise Refusal(str(parser.errors[0].exc))
        return parser.outputs


def serve(request: dict[str, Any]) -> dict[str, Any]:
    window = Window()
    try:
        result = getattr(window, request["method"])(*request["arguments"])
    except Refusal as refusal:
        return {"refusal": str(refusal)}
    window.wallet.save_db()
    return {"result": result}


def main() -> None:
    answers = sys.stdout
    # Electrum prints warnings.
    sys.stdout = sys.stderr
    loop, stop, thread = load("util").create_and_start_event_loop()
    try:
        for line in sys.stdin:
            print(json.dumps(serve(json.loads(line))), file=answers, flush=True)
    finally:
        loop.call_soon_threadsafe(stop.set_result, None)
        thread.join()


if __name__ == "__main__":
    main()
