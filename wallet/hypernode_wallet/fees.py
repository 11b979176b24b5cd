"""Shows, sets and raises the fees of transactions.

We never replace a transaction that waits in the mempool. Litecoin 0.21 crashes in `bumpfee` if one has an OP_RETURN,
and Dash has no replacements. So a second transaction spends its change, and pays for both.
"""

from dataclasses import dataclass, replace
from decimal import Decimal

from .common import UNIT, Failure, Json, log
from .network import Network
from .rpc import Rpc
from .wallet import CoinId, broadcast, outpoint_of, sign, size_of

# A fee above both this part of the amount and this many coins is paid only if --max-fee allows it.
USUAL_SHARE_MAX, SMALL_FEE = Decimal("0.2"), Decimal("0.001")
# One satoshi for each byte, in coins for 1,000 bytes.
SATOSHI_PER_BYTE = 1000 * UNIT
RAISE_ADVICE = "to raise its fee, run this again with --raise-fee"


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
        mempool = rpc.call("getmempoolinfo")
        is_too_low = mempool.get("mempoolminfee", 0) > (self.rate or mempool.get("minrelaytxfee", 0))
        return replace(self, rate=estimate_rate(rpc)) if is_too_low else self

    def approve(self, network: Network, fee: Decimal, amount: Decimal) -> None:
        """Shows a fee before anything is sent, and refuses one that is too high."""
        fee += self.spent
        text = f"the fee would be {network.show(fee)}, which is {100 * fee / max(amount, UNIT):.1f} % of the amount"
        if fee > (limit := self.limit_for(amount)):
            advice = f"give a higher --max-fee than {network.show(limit)}, or else wait until fees have fallen"
            raise Failure(f"{text}; to pay that, {advice}")
        log(f"The fee is {network.show(fee)}, for an amount of {network.show(amount)}.")


def is_in_mempool(rpc: Rpc, txid: str) -> bool:
    return txid in rpc.call("getrawmempool")


def count_blocks_waited(rpc: Rpc, txid: str) -> int:
    """For how many blocks a transaction has been in the mempool since its fee was last raised."""
    family = [txid, *rpc.call("getmempooldescendants", txid)]
    return int(rpc.call("getblockcount") - max(rpc.call("getmempoolentry", it)["height"] for it in family))


def give_up(rpc: Rpc, txid: str) -> None:
    """Lets the wallet use the coins of a transaction that has left the mempool. It can still be mined, so the next
    one must spend one of them."""
    rpc.call("abandontransaction", txid)


def raise_fee(
    network: Network,
    rpc: Rpc,
    txid: str,
    free: dict[CoinId, Decimal],
    fees: Fees,
    amount: Decimal,
    *,
    address: str | None = None,
    mark: bytes = b"",
) -> str:
    """Sends a child for a transaction in the mempool, and returns its id. It spends only coins from `free`, and pays
    them to `address`, or to a new one."""
    family = {txid, *rpc.call("getmempooldescendants", txid)}
    by_size = sorted(free, key=lambda it: -free[it])
    change = next((it for it in by_size if it[0] in family), None)
    if not change:
        raise Failure(f"transaction {txid} has no change in this wallet, so its fee cannot be raised; wait for it")
    entry = rpc.call("getmempoolentry", change[0])
    # The node's own sum includes what `prioritisetransaction` has pretended.
    chain = [entry, *rpc.call("getmempoolancestors", change[0], True).values()]
    paid = sum(Decimal(it["fees"]["base"] if "fees" in it else it["fee"]) for it in chain)
    named_rate = None if fees.is_unattended else fees.rate
    rate = named_rate or max(2 * paid * 1000 / entry["ancestorsize"], estimate_rate(rpc))

    to, data = address or rpc.call("getrawchangeaddress"), {"data": mark.hex()} if mark else {}
    others = [it for it in by_size if it != change]

    def make_child(coins: list[CoinId], fee: Decimal) -> str:
        outputs = {to: sum(free[it] for it in coins) - fee} | data
        return sign(rpc, rpc.call("createrawtransaction", list(map(outpoint_of, coins)), outputs))

    for coins in [change], [change, *others[:1]]:
        size = size_of(rpc.call("decoderawtransaction", make_child(coins, Decimal(0))))
        fee = (rate * (entry["ancestorsize"] + size + 2) / 1000 - paid).quantize(UNIT)
        if fee < size * UNIT:
            raise Failure(f"transaction {txid} pays that much already; give a higher --fee-rate")
        # What is left must be worth more than it costs to spend.
        if sum(free[it] for it in coins) > fee + rate / 2:
            fees.approve(network, paid + fee, amount)
            return broadcast(rpc, make_child(coins, fee))
    raise Failure(f"the wallet lacks the {network.show(fee)} to raise the fee of transaction {txid}; add coins first")


def estimate_rate(rpc: Rpc) -> Decimal:
    """The highest of the rates that the wallet, the last blocks and the mempool suggest."""
    estimate = rpc.call_optional("estimatesmartfee", 2) or {}
    rates = estimate.get("feerate"), rpc.call("getwalletinfo").get("paytxfee")
    return Decimal(max(it or 0 for it in (*rates, rpc.call("getmempoolinfo").get("mempoolminfee"))))
