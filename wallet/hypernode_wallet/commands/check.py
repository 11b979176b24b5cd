"""The command `check`, which tries the calls of all other commands before a launch.

It makes one new address, and signs transactions that pay the wallet itself. None is sent or stored. On forks of Bitcoin
0.14 to 0.16, such as Dogecoin, it cannot tell whether they would be relayed.
"""

import sqlite3
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from decimal import Decimal
from functools import cached_property

from ..base.common import Failure, Json
from ..base.network import Network
from ..base.registration import PAYLOAD_BYTES_MAX, SHORT_PAYLOAD_BYTES
from ..coin.blocks import fetch_block
from ..coin.coins import KNOWN_COINS, ask_address_form, explain_unknown_addresses, require_same_coin
from ..coin.collateral import find_collaterals, list_free_coins, lock_coins
from ..coin.fees import Fees, try_raising_fee
from ..coin.rpc import (
    RPC_DESERIALIZATION_ERROR,
    RPC_WALLET_NOT_FOUND,
    RPC_WALLET_NOT_SPECIFIED,
    Rpc,
    RpcFailure,
    Unavailable,
)
from ..coin.sync import require_in_sync
from ..coin.wallet import (
    address_of,
    ask_for_final_inputs,
    find_unused_address,
    fund,
    has_address,
    has_keys,
    make_psbt,
    outpoint_of,
    refuse_replacement,
    script_of,
    sign,
)
from ..holder.attempts import find_sent
from ..holder.holding import Holding, price_holding
from ..holder.lock import Lock
from ..holder.options import HolderOptions
from ..holder.start_lock import Key, StartLock
from ..holder.vault import list_vaults
from ..ledger.follow import try_following
from ..ledger.ledger import SCHEMA
from ..payers.block_rewards import read_rewards
from ..payers.payees import Payees
from ..payers.payout_funding import fund_part
from ..payers.payout_history import PayoutHistory
from ..payers.reward_owners import RewardOwners
from ..payers.wallet_reader import WalletReader
from ..payouts.payout import Payment, Period, split_payout
from ..payouts.store import default_store_path, open_store

# Stands in before a network is made, since `network new` needs the coin that `check` prints.
PLANNED_NETWORK = Network("check", prefix=0x7F, collateral=10**11, start_height=2**63, has_rules=True)
# A script that pays a bare public key, as the miners of older coins do.
SAMPLE_BARE_KEY = "210279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798ac"


class NotTried(Failure):
    """The wallet is in no state for a trial. That says nothing about the coin."""


class CheckFailure(Failure):
    def __init__(self, text: str, report: Json) -> None:
        super().__init__(text)
        self.report = report


def check(network: Network, rpc: Rpc, fees: Fees) -> Json:
    """Try every call on the coin's node, and say what will not work. Nothing is spent."""
    # A wrong address or login is said once, and not for each trial.
    rpc.call("getblockhash", 0)
    require_same_coin(network, rpc)
    trials = Trials(network, rpc, fees)
    commands = [trials.follow, trials.register, trials.change, trials.holdings, trials.lock, trials.leave]
    commands += [trials.pay, trials.raise_fee]
    extras = [trials.block_share, trials.save_wallet, trials.psbt, trials.lasting_lock, trials.console]
    report = {trial.__name__: run_trial(trial) for trial in [trials.coin, *commands, *extras]}
    if trials.last_run:
        report["last_run"] = trials.last_run

    doubtful = [trial.__name__ for trial in commands if not report[trial.__name__].startswith("works")]
    if doubtful:
        raise CheckFailure(f"these commands have not been seen to work: {', '.join(doubtful)}", report)
    return report


def run_trial(trial: Callable[[], str]) -> str:
    try:
        return trial()
    except (NotTried, Unavailable) as failure:
        return f"not tried: {failure}"
    except (Failure, OSError) as failure:
        if isinstance(failure, RpcFailure) and failure.code in (RPC_WALLET_NOT_FOUND, RPC_WALLET_NOT_SPECIFIED):
            return "not tried: name a wallet with --wallet; the node's `listwallets` shows those that are loaded"
        if "Fee estimation failed" in str(failure):
            return "not tried: the coin's node cannot estimate a fee yet; name one with --fee-rate"
        return f"will not work: {failure}"
    except (LookupError, TypeError) as error:
        return f"will not work: an answer of the coin's node has an unknown form ({error!r})"


class Trials:
    """Each trial returns its verdict, or raises the failure that the command would meet."""

    def __init__(self, network: Network, rpc: Rpc, fees: Fees | None = None) -> None:
        self.network = network
        self.fees = fees or Fees()
        self.rpc = rpc
        # What the coin's node last did with our lines in its .conf, if it has any.
        self.last_run: str | None = None

    def coin(self) -> str:
        form = ask_address_form(self.rpc)
        if not form:
            return f"none: {explain_unknown_addresses(self.rpc)}"
        return next((name for name, coin in KNOWN_COINS.items() if coin.address_form == form), form)

    def follow(self) -> str:
        return try_following(self.network, self.rpc)

    def register(self) -> str:
        self.holdings()
        script_of(self.rpc, self.address, "--to")
        if not has_address(self.rpc, self.address):
            raise Failure("the wallet does not say which addresses are its own")
        self.require_keys()
        return self.try_sending(sign(self.rpc, self.fund_registration()))

    def change(self) -> str:
        return self.try_moving_collateral({"data": self.payload})

    def holdings(self) -> str:
        require_in_sync(self.rpc)
        list_vaults(self.rpc)
        find_collaterals(self.network, self.rpc)
        find_sent(self.network, self.rpc)
        return "works"

    def lock(self) -> str:
        txid = self.spare_coin["txid"]
        self.rpc.call("decoderawtransaction", self.rpc.call("gettransaction", txid, True)["hex"])
        with self.locking_spare_coin() as outpoint:
            if not self.rpc.call("gettxout", txid, outpoint["vout"]):
                raise Failure("the coin's node does not show the wallet's coins")
            if any(outpoint.items() <= coin.items() for coin in self.rpc.call("listunspent", 0)):
                raise Failure("the wallet ignores locks")
        return "works"

    def leave(self) -> str:
        return self.try_moving_collateral({})

    def pay(self) -> str:
        self.require_keys()
        self.lock()
        require_in_sync(self.rpc)
        self.rpc.call("getrawmempool")
        if "time" not in self.rpc.call("getblockheader", self.rpc.call("getblockhash", 1)):
            raise Failure("the coin's node does not say when a block was mined")
        with open_store(default_store_path(self.rpc), create=False) as store:
            PayoutHistory(WalletReader(self.rpc), store)
        script = script_of(self.rpc, self.address, "--to")
        if address_of(self.rpc, script) != self.address:
            raise Failure("the coin's node does not turn a reward script back into its address")
        [part] = split_payout(Period("00000000", 0, 0), [Payment(self.address, script, self.amount)], Decimal(0))
        with closing(sqlite3.connect(":memory:")) as ledger:
            ledger.executescript(SCHEMA)
            options = {"changeAddress": Payees(self.rpc, ledger).change_address, **self.fees.funding_options}
        funded = fund_part(self.rpc, part, list_free_coins(self.network, self.rpc), set(), options)
        return self.try_sending(sign(self.rpc, funded["hex"]))

    def block_share(self) -> str:
        own_script = script_of(self.rpc, self.address, "--to")
        coinbase = read_rewards(fetch_block(self.rpc, self.rpc.call("getblockcount")))
        if own_script not in RewardOwners(self.rpc).select_own([own_script, SAMPLE_BARE_KEY, *coinbase]):
            raise Failure("the wallet does not say which rewards are its own")
        return "works"

    def save_wallet(self) -> str:
        """No copy of the keys is made for a trial."""
        if "unknown command" in self.rpc.call("help", "backupwallet"):
            raise Failure("the coin's node has no `backupwallet`")
        return "not tried: the coin's node has the call, and a trial would copy the wallet's keys"

    def raise_fee(self) -> str:
        return try_raising_fee(self.network, self.rpc)

    def psbt(self) -> str:
        make_psbt(self.rpc, self.fund_registration())
        return "works"

    def lasting_lock(self) -> str:
        if lock_coins(self.rpc, []):
            return "works: the wallet stores its locks"

        lines = StartLock.of_node(self.rpc)
        lines.require_possible()
        lock = Lock.AT_START if Key.START in lines.keys else Lock.AFTER_BLOCK
        if not lines.is_set_up:
            return f"not tried: lines in {lines.conf_file} would give a lock that is {lock}; none was added"

        self.last_run = lines.describe_last_run()
        lines.set_up(None)
        lines.require_obeyed()
        return f"works by lines in {lines.conf_file}: the lock is {lock}"

    def console(self) -> str:
        """The value of --console in the network's `register_with`."""
        if lock_coins(self.rpc, []):
            return "stored-locks"
        # Bitcoin 0.17 has brought this command together with `createwallet`.
        is_unknown = "unknown command" in self.rpc.call("help", "signrawtransactionwithwallet")
        return "one-wallet" if is_unknown else "many-wallets"

    @cached_property
    def address(self) -> str:
        """Each check has the same one, since a backup looks only so many addresses ahead."""
        return find_unused_address(self.rpc, "--to", "hypernode check")

    @cached_property
    def spare_coin(self) -> Json:
        """The wallet's largest confirmed coin that is no collateral."""
        require_in_sync(self.rpc)
        taken = {it.coin for it in find_collaterals(self.network, self.rpc)}
        coins: list[Json] = self.rpc.call("listunspent")
        coins = [it for it in coins if "vout" in it and (it["txid"], it["vout"]) not in taken]
        if has_keys(self.rpc):
            # An older wallet may also watch coins for which it cannot sign.
            coins = [it for it in coins if it.get("spendable", True)]
        if not coins:
            raise NotTried("the wallet has no confirmed coins to spare; send it a few, to an ordinary address")
        return max(coins, key=lambda it: it["amount"])

    @property
    def amount(self) -> Decimal:
        return round(Decimal(self.spare_coin["amount"]) / 2, 8)

    def require_keys(self) -> None:
        if not has_keys(self.rpc) or self.rpc.call("getwalletinfo").get("unlocked_until") == 0:
            raise NotTried("this wallet cannot sign; unlock it, or name one that has keys")

    @property
    def payload(self) -> str:
        """It has the largest size, and registers nothing."""
        return "00" * (PAYLOAD_BYTES_MAX if self.network.has_rules else SHORT_PAYLOAD_BYTES)

    def fund_registration(self) -> str:
        options = {"changePosition": 2, "includeWatching": not has_keys(self.rpc), **ask_for_final_inputs(self.rpc)}
        options |= self.fees.funding_options
        return str(fund(self.rpc, [], {self.address: self.amount, "data": self.payload}, options)["hex"])

    @contextmanager
    def locking_spare_coin(self) -> Iterator[Json]:
        outpoint = outpoint_of((self.spare_coin["txid"], self.spare_coin["vout"]))
        self.rpc.call("lockunspent", False, [outpoint])
        try:
            if outpoint not in self.rpc.call("listlockunspent"):
                raise Failure("the wallet ignores locks")
            yield outpoint
        finally:
            self.rpc.call("lockunspent", True, [outpoint])

    def try_moving_collateral(self, data: Json) -> str:
        """A locked coin stands in for it."""
        self.require_keys()
        amount = self.spare_coin["amount"]
        holding = Holding(self.rpc, [], {(self.spare_coin["txid"], self.spare_coin["vout"]): amount})
        with self.locking_spare_coin():
            fee = price_holding(HolderOptions("", self.fees), self.rpc, holding, {self.address: amount} | data)
            outputs = {self.address: amount - fee} | data
            unsigned = self.rpc.call("createrawtransaction", refuse_replacement(holding.inputs), outputs)
            return self.try_sending(sign(self.rpc, unsigned))

    def try_sending(self, signed: str) -> str:
        try:
            # A node that has this call complains that the byte is no transaction.
            self.rpc.call("sendrawtransaction", "00")
        except RpcFailure as failure:
            if failure.code != RPC_DESERIALIZATION_ERROR:
                raise
        verdicts = self.rpc.call_optional("testmempoolaccept", [signed])
        if not verdicts:
            return "works as far as signing; this node cannot say whether it would relay the transaction"
        if not verdicts[0]["allowed"]:
            reason = verdicts[0]["reject-reason"]
            raise Failure(f"the node would not relay the transaction ({reason}); check its datacarriersize and fees")
        return "works"
