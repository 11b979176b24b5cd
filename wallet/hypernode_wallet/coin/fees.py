"""Shows, sets and raises the fees of transactions.

We never replace a transaction that waits in the mempool. Litecoin 0.21 crashes in `bumpfee` if one has an OP_RETURN,
and Dash has no replacements. So a second transaction spends its change, and pays for both.
"""

from dataclasses import dataclass, replace
from decimal import Decimal

from ..base.common import UNIT, Failure, Json, log
from ..base.network import Network
from .mempool import find_dust, find_relay_rate, has_waited, read_package
from .rpc import RPC_INVALID_ADDRESS_OR_KEY, Rpc, RpcFailure
from .wallet import CoinId, broadcast, outpoint_of, sign, size_of

# A fee above both this part of the amount and this many coins is paid only if --max-fee allows it.
USUAL_SHARE_MAX, SMALL_FEE = Decimal("0.2"), Decimal("0.001")
# One satoshi for each byte, in coins for 1,000 bytes.
SATOSHI_PER_BYTE = 1000 * UNIT
RAISE_ADVICE = "to raise its fee, run this again with --raise-fee"
# The id of a transaction that no node has.
UNKNOWN_TXID = "00" * 32


@dataclass(frozen=True)
class Fees:
    """What the user has said about fees."""

    # In coins for 1,000 bytes. None leaves it to the wallet.
    rate: Decimal | None = None
    limit: Decimal | None = None
    may_raise: bool = False
    # What has been paid already, and counts towards the limit.
    spent: Decimal = Decimal(0)
    # Whether nobody is there to name a higher rate. `rate` is then only the first offer.
    is_unattended: bool = False

    @property
    def funding_options(self) -> Json:
        return {"feeRate": self.rate} if self.rate else {}

    def limit_for(self, amount: Decimal) -> Decimal:
        return max(USUAL_SHARE_MAX * amount, SMALL_FEE) if self.limit is None else self.limit

    def above_mempool_minimum(self, rpc: Rpc) -> "Fees":
        """The timer offers no rate that the node would refuse."""
        if not self.is_unattended:
            return self
        relay_rate = find_relay_rate(rpc)
        least_rate = max(relay_rate, rpc.call("getmempoolinfo").get("mempoolminfee", 0))
        # A wallet that chooses the rate offers at least the one for relaying.
        if (self.rate or relay_rate) < least_rate:
            return replace(self, rate=estimate_rate(rpc))
        return self

    def approve(self, network: Network, fee: Decimal, amount: Decimal) -> None:
        """Shows a fee before anything is sent, and refuses one that is too high."""
        fee += self.spent
        text = f"the fee would be {network.show(fee)}, which is {100 * fee / max(amount, UNIT):.1f} % of the amount"
        if fee > (limit := self.limit_for(amount)):
            advice = f"give a higher --max-fee than {network.show(limit)}, or else wait until fees have fallen"
            raise Failure(f"{text}; to pay that, {advice}")
        log(f"The fee is {network.show(fee)}, for an amount of {network.show(amount)}.")


@dataclass(frozen=True)
class Child:
    """A signed transaction that pays for its ancestors in the mempool."""

    signed: str
    fee: Decimal


def give_up(rpc: Rpc, txid: str) -> None:
    """Lets the wallet use the coins of a transaction that has left the mempool. It can still be mined, so the next
    one must spend one of them."""
    rpc.call("abandontransaction", txid)


def raise_fee(network: Network, rpc: Rpc, txid: str, free: dict[CoinId, Decimal], fees: Fees, amount: Decimal) -> str:
    """Sends a child for a transaction in the mempool, and returns its id."""
    return broadcast(rpc, make_child(network, rpc, txid, free, fees, amount).signed)


def make_child(
    network: Network,
    rpc: Rpc,
    txid: str,
    free: dict[CoinId, Decimal],
    fees: Fees,
    amount: Decimal,
    *,
    address: str | None = None,
    mark: bytes = b"",
) -> Child:
    """It spends only coins from `free`, and pays them to `address`, or to a new one."""
    family = {txid, *rpc.call("getmempooldescendants", txid)}
    by_size = sorted(free, key=lambda coin: -free[coin])
    change = next((coin for coin in by_size if coin[0] in family), None)
    if not change:
        raise Failure(f"transaction {txid} has no change in this wallet, so its fee cannot be raised; wait for it")

    package = read_package(rpc, change[0])
    if fees.rate and not fees.is_unattended:
        rate = fees.rate
    else:
        rate = max(2 * package.fee * 1000 / package.size, estimate_rate(rpc))
    relay_rate = find_relay_rate(rpc)
    # What is left must be relayed, and be worth more than it costs to spend.
    least_output = max(find_dust(network, rpc), rate / 2)

    to = address or rpc.call("getrawchangeaddress")
    data = {"data": mark.hex()} if mark else {}
    others = [coin for coin in by_size if coin != change]

    def sign_child(coins: list[CoinId], fee: Decimal) -> str:
        outputs = {to: sum(free[coin] for coin in coins) - fee} | data
        return sign(rpc, rpc.call("createrawtransaction", list(map(outpoint_of, coins)), outputs))

    for coins in [change], [change, *others[:1]]:
        # A signature's size varies by a byte.
        size = size_of(rpc.call("decoderawtransaction", sign_child(coins, Decimal(0)))) + 2
        fee = (rate * (package.size + size) / 1000 - package.fee).quantize(UNIT)
        # Dogecoin takes a cheaper child from its own user, but its peers do not.
        if fee < relay_rate * size / 1000:
            raise Failure(f"transaction {txid} pays that much already; give a higher --fee-rate")
        if sum(free[coin] for coin in coins) > fee + least_output:
            fees.approve(network, package.fee + fee, amount)
            return Child(sign_child(coins, fee), fee)
    raise Failure(f"the wallet lacks the {network.show(fee)} to raise the fee of transaction {txid}; add coins first")


def estimate_rate(rpc: Rpc) -> Decimal:
    """The highest of the rates that the wallet, the last blocks and the mempool suggest."""
    estimate = rpc.call_optional("estimatesmartfee", 2) or {}
    rates = [
        estimate.get("feerate", 0),
        rpc.call("getwalletinfo").get("paytxfee", 0),
        rpc.call("getmempoolinfo").get("mempoolminfee", 0),
        find_relay_rate(rpc),
    ]
    return Decimal(max(rates))


def try_raising_fee(network: Network, rpc: Rpc) -> str:
    """For `check`: makes the calls that raising a fee needs, and sends nothing. Returns its verdict, or fails."""
    estimate_rate(rpc)
    find_dust(network, rpc)
    for method in "getmempoolentry", "getmempoolancestors", "getmempooldescendants", "abandontransaction":
        try:
            rpc.call(method, UNKNOWN_TXID)
        except RpcFailure as failure:
            # A node that has the call complains about the id.
            if failure.code != RPC_INVALID_ADDRESS_OR_KEY:
                raise

    for txid in rpc.call("getrawmempool"):
        try:
            read_package(rpc, txid)
            has_waited(rpc, txid, 1)
            return "works"
        except RpcFailure as failure:
            # A block may have taken it meanwhile.
            if failure.code != RPC_INVALID_ADDRESS_OR_KEY:
                raise
    return "works as far as it was tried; the node has the calls, but its mempool has no transaction to read"
