"""Locks a wallet's collaterals for as long as the coin's node allows, and says only what it has seen of that.

`arrange` decides how long a lock lasts. `register` asks it before it sends, and every report comes from it.
"""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from enum import Enum, StrEnum, auto

from ..base.common import Failure, Json, ask, has_terminal, log
from ..base.network import Network
from ..coin.coins import require_same_coin
from ..coin.collateral import label_for, lock_coins, lock_collaterals
from ..coin.mempool import wait_until_shown
from ..coin.rpc import Rpc, RpcFailure, Unavailable
from ..coin.sync import find_lag
from ..coin.wallet import CoinId, address_of, outpoint_of
from .options import HolderOptions
from .relock import lock_all
from .start_lock import Key, StartLock
from .vault import open_wallets

FORGETS = "this wallet forgets its locks when it stops, and a payment could then spend the collateral"
LOCK_BY_HAND = "Run `lock` before you pay from this wallet."


class Lock(StrEnum):
    # The wallet's file has it.
    STORED = "stored"
    # The coin's node runs `relock` when it starts.
    AT_START = "renewed at each start"
    # The coin's node runs `relock` only after a block.
    AFTER_BLOCK = "open from each start until the first block after the sync"
    UNTIL_RESTART = "until the wallet stops"
    NOT_SEEN = "not seen"

    @property
    def lasts(self) -> bool:
        return self in (Lock.STORED, Lock.AT_START)


class Consent(Enum):
    """Whether lines may be added to the coin's .conf. Those that are there already are always kept in order."""

    GIVEN = auto()
    # A person at a terminal is asked.
    OPEN = auto()
    REFUSED = auto()

    @staticmethod
    def of(*, lock_at_start: bool, temporary_lock: bool = False) -> "Consent":
        if lock_at_start:
            return Consent.GIVEN
        return Consent.REFUSED if temporary_lock else Consent.OPEN


@dataclass(frozen=True)
class Protection:
    lock: Lock
    # What the coin's node last did with our lines, if it has any.
    last_run: str | None = None
    # Whether the lock would last if the holder agreed to the lines.
    lacks_only_consent: bool = False

    def to_json(self) -> Json:
        return {"lock": self.lock, "last_run": self.last_run} if self.last_run else {"lock": self.lock}


def lock(network: Network, rpc: Rpc, *, lock_at_start: bool) -> Json:
    """List your collaterals, and keep the wallet from spending them."""
    require_same_coin(network, rpc)
    # If the sync ended while the wallet was read, the wallet may have been incomplete.
    lag = find_lag(rpc)
    with open_wallets(rpc) as wallets:
        found = [collateral for wallet in wallets.both for collateral in lock_collaterals(network, wallet)]
    nodes = {collateral.txid: str(collateral.node) for collateral in found if collateral.network_name == network.name}

    protection = None
    if nodes or lock_at_start or lag:
        protection = protect(network, rpc, Consent.of(lock_at_start=lock_at_start))
    if protection and protection.lock == Lock.NOT_SEEN:
        raise Failure("the collaterals were not seen locked")

    if lag:
        advice = "run this again when it has caught up, and pay nothing from this wallet until then"
        raise Failure(f"{lag}. So the wallet may have collaterals that cannot be locked yet; {advice}")
    log(f"locked collaterals: {len(nodes)}")
    if protection:
        log(f"lock: {protection.lock}")
    if protection and protection.lock == Lock.UNTIL_RESTART and lock_at_start:
        raise Failure("the collaterals are locked only until the wallet stops")
    return nodes


def protect(network: Network, wallet: Rpc, consent: Consent) -> Protection:
    """Locks the collaterals that a wallet has, and makes the locks last. It only warns if it cannot."""
    try:
        lock_and_label(network, wallet)
        return arrange(network, wallet, consent)
    except Failure as failure:
        log(f"warning: {failure}. {LOCK_BY_HAND}")
        return Protection(Lock.NOT_SEEN)


def lock_and_label(network: Network, wallet: Rpc) -> None:
    require_locked(wallet, lock_all(network, wallet))

    # A backup from before the registration lacks the labels.
    for collateral in lock_collaterals(network, wallet):
        address = address_of(wallet, collateral.script)
        facts = wallet.call_optional("getaddressinfo", address)
        if facts and not any(facts.get("labels", [])):
            wallet.call("setlabel", address, label_for(network))


def require_locked(wallet: Rpc, coins: set[CoinId]) -> None:
    listed = wallet.call("listlockunspent")
    for txid, vout in coins:
        if outpoint_of((txid, vout)) not in listed:
            raise Failure(f"the wallet has not locked the collateral {txid}:{vout}")


def arrange(network: Network, wallet: Rpc, consent: Consent, *, is_dry_run: bool = False) -> Protection:
    """Makes this wallet's locks last as long as they can. It warns if they will not last."""
    if lock_coins(wallet, []):
        return Protection(Lock.STORED)

    last_run = None
    try:
        lines = StartLock.of_node(wallet)
        lines.require_possible()
        if not lines.is_set_up and not agrees(lines, consent, is_dry_run=is_dry_run):
            log(f"warning: {FORGETS}.")
            log(f"With --lock-at-start, {lines.conf_file} gets lines that lock it again {describe_timing(lines)}.")
            return Protection(Lock.UNTIL_RESTART, lacks_only_consent=Key.START in lines.keys)

        if lines.is_set_up:
            last_run = lines.describe_last_run()
        if not is_dry_run:
            lines.set_up(network)
            lines.require_obeyed()
    except Unavailable:
        raise
    except (Failure, OSError) as failure:
        log(f"warning: {FORGETS}; {failure}.")
        log("Without a lasting lock, run `lock` after each start of the wallet.")
        return Protection(Lock.UNTIL_RESTART, last_run)

    if Key.START in lines.keys:
        return Protection(Lock.AT_START, last_run)
    log(f"warning: the lock is {Lock.AFTER_BLOCK}. To pay sooner than that, first run `lock`.")
    return Protection(Lock.AFTER_BLOCK, last_run)


def agrees(lines: StartLock, consent: Consent, *, is_dry_run: bool) -> bool:
    if consent != Consent.OPEN or is_dry_run or not has_terminal():
        return consent == Consent.GIVEN
    log(f"{FORGETS.capitalize()}.")
    log(f"Lines in {lines.conf_file} can make the coin's node lock it again {describe_timing(lines)}.")
    return ask("Add those lines?", by_default=True)


def describe_timing(lines: StartLock) -> str:
    return "at each start, and open the wallet for that" if Key.START in lines.keys else "after each block"


def read_consent(options: HolderOptions) -> Consent:
    return Consent.of(lock_at_start=options.lock_at_start, temporary_lock=options.temporary_lock)


def require_lasting_lock(options: HolderOptions, network: Network, wallet: Rpc) -> Protection:
    """Before a registration is sent. Fails unless its lock will last, or the holder says that it need not."""
    protection = arrange(network, wallet, read_consent(options), is_dry_run=options.dry_run)
    if protection.lock.lasts or options.temporary_lock:
        return protection

    advice = "to register all the same, add --temporary-lock"
    if protection.lacks_only_consent:
        advice = "add --lock-at-start to make it last, or --temporary-lock to do without"
    if options.dry_run:
        log(f"Without --dry-run, you would be asked about that. For a script: {advice}.")
    elif not has_terminal() or not ask("The lock would not outlast a restart. Register all the same?"):
        raise Failure(f"nothing is sent, since the lock would not outlast a restart; {advice}")
    return protection


def lock_new_collateral(network: Network, wallet: Rpc, txid: str) -> bool:
    """Returns whether the collateral that a transaction makes was seen locked.

    It only warns if it was not, because an error would hide that the transaction is sent.
    """
    try:
        # A wallet can lock only a coin that it has seen.
        if not wait_until_shown(wallet, [txid]):
            raise Failure("the wallet has not seen the transaction yet, so it cannot lock the new collateral")
        lock_and_label(network, wallet)
        if any(locked.get("txid") == txid for locked in wallet.call("listlockunspent")):
            return True
        log(f"warning: the wallet has not locked the new collateral. {LOCK_BY_HAND}")
    except Failure as failure:
        log(f"warning: {failure}. {LOCK_BY_HAND}")
    return False


def protect_new_collateral(
    options: HolderOptions, network: Network, wallet: Rpc | None, sent: Json, arranged: Protection | None = None
) -> Json:
    """After `register` or `change`. `wallet` has the new collateral, and is None if no open wallet has it."""
    if not wallet:
        log("Only the wallet that has the collateral can lock it. Run `lock` beside it, or freeze the coin there.")
        return {}

    is_locked = not options.psbt and lock_new_collateral(network, wallet, sent["transaction"])
    protection = arranged or protect(network, wallet, read_consent(options))
    if options.psbt:
        log("A wallet can lock only a coin that it has seen. So run `lock` once the transaction is broadcast.")
        return {}
    return {"lock": protection.lock if is_locked else Lock.NOT_SEEN}


@contextmanager
def relocking(network: Network, rpc: Rpc) -> Iterator[None]:
    """A wallet drops the lock of a coin that it spends. If that attempt is given up, the collateral is free again."""
    try:
        yield
    finally:
        with suppress(RpcFailure):
            lock_collaterals(network, rpc)
