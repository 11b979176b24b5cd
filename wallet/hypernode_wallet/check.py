"""The command `check`, which tries the calls of all other commands before a launch.

It makes one new address, and signs transactions that pay the wallet itself. None is sent or stored. On forks of Bitcoin
0.14 to 0.16, such as Dogecoin, it cannot tell whether they would be relayed.
"""

from collections.abc import Callable
from decimal import Decimal
from functools import cached_property

from .bitcoin_history import require_whole_history
from .blocks import fetch_block
from .coins import KNOWN_COINS, ask_address_form, require_same_coin
from .collateral import find_collaterals, list_free_coins, lock_coins
from .common import Failure, Json
from .network import Network
from .payout import Payment, Period, split_payout
from .payout_funding import fund_part
from .payout_history import PayoutHistory
from .payout_store import default_store_path, open_store
from .registration import PAYLOAD_BYTES_MAX, SHORT_PAYLOAD_BYTES, find_registration
from .rpc import RPC_DESERIALIZATION_ERROR, RPC_WALLET_NOT_FOUND, RPC_WALLET_NOT_SPECIFIED, Rpc, RpcFailure, Unavailable
from .start_lock import StartLock
from .wallet import address_of, fund, has_address, has_keys, make_psbt, script_of, sign
from .wallet_reader import WalletReader

# Stands in before a network is made, since `network new` needs the coin that `check` prints.
PLANNED_NETWORK = Network("check", prefix=0x7F, collateral=10**11, start_height=2**63, has_rules=True)


class NotTried(Failure):
    """The wallet is in no state for a trial. That says nothing about the coin."""


class CheckFailure(Failure):
    def __init__(self, text: str, report: Json) -> None:
        super().__init__(text)
        self.report = report


def check(network: Network, rpc: Rpc) -> Json:
    """Try every call on the coin's node, and say what will not work. Nothing is spent."""
    # A wrong address or login is said once, and not for each trial.
    rpc.call("getblockhash", 0)
    require_same_coin(network, rpc)
    trials = Trials(network, rpc)
    commands = (trials.follow, trials.register, trials.lock, trials.leave, trials.pay)
    report = {it.__name__: run_trial(it) for it in (trials.coin, *commands, trials.psbt, trials.lasting_lock)}
    if doubtful := [it.__name__ for it in commands if not report[it.__name__].startswith("works")]:
        raise CheckFailure(f"these commands have not been seen to work: {', '.join(doubtful)}", report)
    return report


def run_trial(trial: Callable[[], str]) -> str:
    try:
        return trial()
    except (NotTried, Unavailable) as failure:
        return f"not tried: {failure}"
    except Failure as failure:
        if isinstance(failure, RpcFailure) and failure.code in (RPC_WALLET_NOT_FOUND, RPC_WALLET_NOT_SPECIFIED):
            return "not tried: load a wallet in the coin's node, and name it with --wallet"
        return f"will not work: {failure}"
    except (LookupError, TypeError) as error:
        return f"will not work: an answer of the coin's node has an unknown form ({error!r})"


class Trials:
    """Each trial returns its verdict, or raises the failure that the command would meet."""

    def __init__(self, network: Network, rpc: Rpc) -> None:
        self.network, self.rpc = network, rpc

    def coin(self) -> str:
        form = ask_address_form(self.rpc)
        return next((name for name, coin in KNOWN_COINS.items() if coin.address_form == form), form)

    def follow(self) -> str:
        chain = self.rpc.call("getblockchaininfo")
        if chain.get("initialblockdownload"):
            raise NotTried("the coin's node is not in sync yet")
        for height in min(self.network.start_height, chain["blocks"]), chain["blocks"]:
            for transaction in fetch_block(self.rpc, height)["tx"]:
                find_registration(self.network, transaction)
        return "works, until the node prunes a block that is not read yet" if chain.get("pruned") else "works"

    def register(self) -> str:
        script_of(self.rpc, self.address, "--to")
        if not has_address(self.rpc, self.address):
            raise Failure("the wallet does not say which addresses are its own")
        self.require_keys()
        return self.try_sending(sign(self.rpc, self.fund_registration()))

    def lock(self) -> str:
        outpoint = {key: self.spare_coin[key] for key in ("txid", "vout")}
        self.rpc.call("decoderawtransaction", self.rpc.call("gettransaction", outpoint["txid"], True)["hex"])
        self.rpc.call("gettxout", *outpoint.values())
        self.rpc.call("lockunspent", False, [outpoint])
        try:
            if outpoint not in self.rpc.call("listlockunspent"):
                raise Failure("the wallet ignores locks")
        finally:
            self.rpc.call("lockunspent", True, [outpoint])
        return "works"

    def leave(self) -> str:
        self.require_keys()
        self.lock()
        inputs = [{key: self.spare_coin[key] for key in ("txid", "vout")}]
        options = {"subtractFeeFromOutputs": [0], "changeAddress": self.address}
        funded = fund(self.rpc, inputs, {self.address: self.spare_coin["amount"]}, options)
        return self.try_sending(sign(self.rpc, funded["hex"]))

    def pay(self) -> str:
        self.require_keys()
        self.lock()
        require_whole_history(self.rpc)
        self.rpc.call("getrawmempool")
        with open_store(default_store_path(self.rpc), create=False) as store:
            PayoutHistory(WalletReader(self.rpc), store)
        script = script_of(self.rpc, self.address, "--to")
        if address_of(self.rpc, script) != self.address:
            raise Failure("the coin's node does not turn a reward script back into its address")
        [part] = split_payout(Period("00000000", 0, 0), [Payment(self.address, script, self.amount)], Decimal(0))
        funded = fund_part(self.rpc, part, list_free_coins(self.network, self.rpc), set(), {})
        return self.try_sending(sign(self.rpc, funded["hex"]))

    def psbt(self) -> str:
        make_psbt(self.rpc, self.fund_registration())
        return "works"

    def lasting_lock(self) -> str:
        if lock_coins(self.rpc, []):
            return "works: the wallet stores its locks"
        return f"works by a line in {StartLock.of_node(self.rpc).conf.file}; none was added"

    @cached_property
    def address(self) -> str:
        return str(self.rpc.call("getnewaddress", "hypernode check"))

    @cached_property
    def spare_coin(self) -> Json:
        """The wallet's largest confirmed coin that is no collateral."""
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

    def fund_registration(self) -> str:
        """Its payload has the largest size, and registers nothing."""
        size = PAYLOAD_BYTES_MAX if self.network.has_rules else SHORT_PAYLOAD_BYTES
        options = {"changePosition": 2, "includeWatching": not has_keys(self.rpc)}
        return str(fund(self.rpc, [], {self.address: self.amount, "data": "00" * size}, options)["hex"])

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
