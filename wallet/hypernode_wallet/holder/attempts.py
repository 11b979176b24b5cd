"""What a holder's wallet has sent: registrations, and attempts to end them. A repeated command goes on with those.

A wallet's list of coins does not show all of this. A collateral may have gone to another wallet, and one that an
unmined transaction spends is hidden, also after that transaction has left the mempool.
"""

from collections import defaultdict
from dataclasses import dataclass

from ..base.common import Failure, Json, log
from ..base.network import Network
from ..base.registration import Node, output_script, show_node
from ..coin.collateral import Collateral, list_free_coins, read_collateral
from ..coin.fees import RAISE_ADVICE, give_up, raise_fee
from ..coin.mempool import is_in_mempool
from ..coin.rpc import Rpc, RpcFailure, Unavailable
from ..coin.wallet import CoinId, coins_spent_by, find_transaction, is_sent, script_of
from .options import HolderOptions

# A registration has a collateral, a payload and change. Payouts have a payload too, and many more outputs.
REGISTRATION_OUTPUTS_MAX = 8


@dataclass(frozen=True)
class Sent:
    """A transaction of a wallet that makes a collateral or, if it `is_leaving`, spends it."""

    wallet: Rpc
    collateral: Collateral
    is_leaving: bool
    txid: str
    signed: str
    # Empty if the wallet has only received coins from it.
    inputs: set[CoinId]
    is_mined: bool
    is_abandoned: bool

    def describe(self) -> str:
        if self.is_mined:
            return "mined"
        return "waits for a block" if is_in_mempool(self.wallet, self.txid) else "is not in the mempool"


def find_sent(network: Network, *wallets: Rpc) -> list[Sent]:
    """The registrations whose collateral is unspent, and all that is not mined but still could be. Each wallet's are
    oldest first. Two wallets may know the same transaction, and both must give it up before it is replaced."""
    found = []
    for wallet in wallets:
        for txid, entry in list_candidates(network, wallet).items():
            signed = wallet.call("gettransaction", txid)["hex"]
            transaction = wallet.call("decoderawtransaction", signed)
            inputs, is_mined = coins_spent_by(transaction), entry["confirmations"] > 0
            # Only the wallet that has sent a transaction can repeat it, or give it up.
            is_lost = not is_sent(entry) and not is_mined and not is_in_mempool(wallet, txid)
            own_inputs = inputs if is_sent(entry) else set()
            facts = txid, signed, own_inputs, is_mined, is_lost or entry.get("abandoned", False)

            if made := read_collateral(network, txid, transaction):
                if not is_mined or wallet.call("gettxout", *made.coin):
                    found.append(Sent(wallet, made, False, *facts))
            elif not is_mined:
                spent = (find_collateral(network, wallet, it) for it in sorted(inputs))
                found += [Sent(wallet, it, True, *facts) for it in spent if it]
    return found


def list_candidates(network: Network, wallet: Rpc) -> dict[str, Json]:
    """One entry of the wallet's history for each transaction that is worth decoding, oldest first."""
    entries: dict[str, list[Json]] = defaultdict(list)
    for it in sorted(wallet.call("listsinceblock")["transactions"], key=lambda it: it["time"]):
        if it["confirmations"] >= 0:
            entries[it["txid"]].append(it)

    candidates = {}
    for txid, listed in entries.items():
        if sent := [it for it in listed if is_sent(it)]:
            has_payload = not all(it["amount"] for it in sent)
            if len(sent) <= REGISTRATION_OUTPUTS_MAX and (has_payload or not sent[0]["confirmations"]):
                candidates[txid] = sent[0]
        # If a collateral in another wallet pays its own fee, this wallet only receives the coins that are freed.
        elif any(it["category"] == "receive" and 2 * it["amount"] > network.collateral for it in listed):
            candidates[txid] = listed[0]
    return candidates


def find_collateral(network: Network, wallet: Rpc, coin: CoinId) -> Collateral | None:
    if not (known := find_transaction(wallet, coin[0])):
        return None
    found = read_collateral(network, coin[0], wallet.call("decoderawtransaction", known["hex"]))
    return found if found and found.coin == coin else None


def continue_attempts(options: HolderOptions, network: Network, attempts: list[Sent], payer: Rpc) -> Json | None:
    """Sends an unmined attempt again, or has `payer` raise its fee. Returns None if a new transaction is to be made,
    which must share a coin with each of them."""
    if options.fees.may_raise and not attempts:
        problem = "no such transaction waits for a block, so there is no fee to raise"
        raise Failure(f"{problem}; `holdings` says what is mined. For a new transaction, leave out --raise-fee")

    newest_first = [it for it in reversed(attempts) if not it.is_abandoned]
    mempool = payer.call("getrawmempool") if newest_first else []
    # One in the mempool has replaced the others. A wallet's times are whole seconds, and may not show that.
    for it in sorted(newest_first, key=lambda it: it.txid not in mempool):
        deed = "ends the registration of" if it.is_leaving else "has registered"
        what = f"transaction {it.txid} {deed} {show_node(it.collateral.node)}"
        if options.dry_run or options.psbt:
            advice = f"run this again without {'--psbt' if options.psbt else '--dry-run'}; --max-fee limits the cost"
            raise Failure(f"{what} already, and {it.describe()}; {advice}")

        is_replaced = options.fees.may_raise and it.txid not in mempool
        if not is_replaced and (option := find_unmet_option(options, network, it)):
            advice = "leave that option out, or give the same as before. Once it is mined, you can change it"
            if it.is_leaving:
                advice = "leave that option out, or give the same as before"
            raise Failure(f"{what} already, with another {option}, and {it.describe()}; {advice}")

        if it.txid in mempool:
            if not options.fees.may_raise:
                raise Failure(f"{what} already, and waits for a block; {RAISE_ADVICE}")
            free = list_free_coins(network, payer, from_strangers=True)
            child = raise_fee(network, payer, it.txid, free, options.fees, it.collateral.amount)
            return {"transaction": it.txid, "raised_by": child}

        if options.fees.may_raise:
            give_up(it.wallet, it.txid)
            continue
        try:
            it.wallet.call("sendrawtransaction", it.signed)
        except Unavailable:
            raise
        except RpcFailure as failure:
            raise Failure(f"{what}, but is not mined, and cannot be sent again: {failure}; {RAISE_ADVICE}") from None
        log("An earlier command had signed this transaction, and it is now sent again, with the fee that it has.")
        return {"transaction": it.txid}
    return None


def find_unmet_option(options: HolderOptions, network: Network, attempt: Sent) -> str | None:
    """An option that asks for something else than an earlier transaction does."""
    wallet, collateral = attempt.wallet, attempt.collateral
    scripts = [output_script(output) for output in wallet.call("decoderawtransaction", attempt.signed)["vout"]]
    if options.to and script_of(wallet, options.to, "--to") not in scripts:
        return "--to"
    if attempt.is_leaving:
        return None

    if options.change and script_of(wallet, options.change, "--change") not in scripts:
        return "--change"
    if options.reward and script_of(wallet, options.reward, "--reward") != collateral.reward_script:
        return "--reward"
    if options.weight and options.weight * network.collateral != collateral.amount:
        return "--weight"
    if Node.parse(network, options.node) != collateral.node:
        return "IP address or port"
    return None
