"""What a person has told `register`, `change` or `leave`, and the checks that the three share."""

from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure, Json, ask, has_terminal, log
from ..base.network import Network
from ..base.registration import output_script
from ..coin.coins import require_same_coin
from ..coin.fees import Fees
from ..coin.rpc import Rpc
from ..coin.sync import require_in_sync
from ..coin.wallet import has_address, has_keys, name_of, script_of


@dataclass(frozen=True)
class HolderOptions:
    # As the node shows it. It is empty if `leave` is to end no registration.
    node: str
    fees: Fees = Fees()
    # Where the collateral goes.
    to: str | None = None
    psbt: Path | None = None
    dry_run: bool = False
    # The holder agrees to lines in the coin's .conf, and is not asked.
    lock_at_start: bool = False
    # The holder accepts a lock that does not last.
    temporary_lock: bool = False

    # For `register` and `change`. The last is the address for the transaction's change.
    weight: int | None = None
    reward: str | None = None
    change: str | None = None
    # For `change` and `leave`: the vault, if it is not named after the holder's wallet.
    vault: str | None = None
    # For `change`.
    old_node: str | None = None


def check_options(options: HolderOptions, network: Network, rpc: Rpc) -> None:
    """Fails unless the wallet is of the network's coin, knows all its coins, and takes the given addresses."""
    require_same_coin(network, rpc)
    require_in_sync(rpc)
    for option, address in ("--to", options.to), ("--reward", options.reward), ("--change", options.change):
        if address is not None:
            script_of(rpc, address, option)

    if options.psbt and options.psbt.exists():
        raise Failure(f"{options.psbt} exists already; give --psbt a new name")


def require_signer(options: HolderOptions, wallet: Rpc) -> None:
    if options.psbt:
        return
    name = f"the wallet {name_of(wallet)!r}" if name_of(wallet) else "the wallet"
    if not has_keys(wallet):
        raise Failure(f"{name} only watches, and cannot sign; add --psbt FILE, and sign that where the keys are")
    if wallet.call("getwalletinfo").get("unlocked_until") == 0 and not options.dry_run:
        advice = "open it, unlock it with `walletpassphrase PASSPHRASE 300` in its console, and try again"
        raise Failure(f"{name} needs its passphrase; {advice}")


def approve(options: HolderOptions, network: Network, rpc: Rpc, transaction: Json, amount: Decimal) -> Json | None:
    """The last step before a transaction is signed. Returns the result of a dry run, or None to go on."""
    options.fees.approve(network, transaction["fee"], amount)
    for address in options.to, options.change:
        if address and not has_address(rpc, address):
            script = script_of(rpc, address, "--to")
            coins = sum(it["value"] for it in transaction["vout"] if output_script(it) == script)
            confirm_foreign_address(options, f"{network.show(coins)} would go to {address}")

    if not options.dry_run:
        return None
    log("Nothing is sent. To send it, leave out --dry-run.")
    return {"amount": f"{amount:.8f}", "fee": f"{transaction['fee']:.8f}"}


def approve_reward(options: HolderOptions, rpc: Rpc) -> None:
    """Scripts are not asked, since no coin of the wallet goes to this address."""
    if options.reward and not has_address(rpc, options.reward) and has_terminal():
        confirm_foreign_address(options, f"The rewards would go to {options.reward}")


def confirm_foreign_address(options: HolderOptions, consequence: str) -> None:
    """Holders paste a command that a board has written. So no option answers this question."""
    log(f"{consequence}, which is not an address of this wallet.")
    if not options.dry_run and not ask("Compare it with the address that your other wallet shows. Is it yours?"):
        raise Failure("nothing is sent; give an address of your own, and answer yes. A script can pipe `yes` in")
