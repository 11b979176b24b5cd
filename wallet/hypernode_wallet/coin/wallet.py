"""A wallet's addresses, coins and signatures, by calls that Bitcoin, Litecoin, Dogecoin and Dash all understand."""

import base64
from collections.abc import Collection
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure, Json, log
from ..base.encoding import encode_compact_size
from ..base.registration import PAYABLE_SCRIPT
from .rpc import RPC_INVALID_ADDRESS_OR_KEY, RPC_KEYPOOL_RAN_OUT, RPC_WALLET_ERROR, Rpc, RpcFailure, Unavailable

# The transaction that made a coin, and the number of its output.
CoinId = tuple[str, int]
# How nodes of various ages refuse a fee above their own limit.
FEE_LIMIT_WORDS = ("absurdly-high-fee", "max-fee-exceeded", "Fee exceeds maximum")
# Coins that are not mined, or that a block has made or taken out of MWEB.
KEYS_OF_COMING_COINS = ("unconfirmed_balance", "immature_balance", "untrusted_pending", "immature")
# The highest sequence number of an input that still lets a lock time count.
FINAL_SEQUENCE = 2**32 - 2
# How a PSBT of version 0 begins: its magic bytes, and the key of the unsigned transaction.
PSBT_START = b"psbt\xff\x01\x00"


def coins_spent_by(transaction: Json) -> set[CoinId]:
    # Litecoin's confidential inputs name no transaction.
    return {(spent["txid"], spent["vout"]) for spent in transaction["vin"] if "txid" in spent}


def size_of(transaction: Json) -> int:
    """The bytes that its fee is for."""
    return int(transaction.get("vsize") or transaction["size"])


def outpoint_of(coin: CoinId) -> Json:
    return {"txid": coin[0], "vout": coin[1]}


def find_transaction(rpc: Rpc, txid: str) -> Json | None:
    """What the wallet knows of a transaction, if anything."""
    try:
        return dict(rpc.call("gettransaction", txid))
    except RpcFailure as failure:
        if failure.code == RPC_INVALID_ADDRESS_OR_KEY:
            return None
        raise


def is_sent(entry: Json) -> bool:
    """Whether an entry of the wallet's history is an output of a transaction that spends the wallet's coins."""
    # Dash says "coinjoin" if the coins were mixed.
    return entry["category"] in ("send", "coinjoin")


def address_of(rpc: Rpc, script: str) -> str | None:
    return address_in(rpc.call("decodescript", script))


def list_addresses(rpc: Rpc, scripts: list[str]) -> list[str | None]:
    return [address_in(it) for it in rpc.call_each("decodescript", [[it] for it in scripts])]


def address_in(decoded_script: Json) -> str | None:
    return decoded_script.get("address") or next(iter(decoded_script.get("addresses", [])), None)


def script_of(rpc: Rpc, address: str, option: str) -> str:
    facts = rpc.call("validateaddress", address)
    if facts.get("isvalid") is False:
        raise Failure(f"{option}: {address!r} is mistyped, or is not an address of this coin; copy it from your wallet")
    script = str(facts.get("scriptPubKey", ""))
    # Dash gives a script for a Platform address too, but a payment to that script does not reach Platform.
    if facts.get("isplatform") or not PAYABLE_SCRIPT.fullmatch(script):
        raise Failure(f"{address!r} is no ordinary address of this coin; give one with {option}")
    return script


def draw_address(rpc: Rpc, option: str, label: str | None) -> str:
    """The wallet's next address, which its backups cover. Without a label it is one for change. A wallet that only
    watches may have none, and the holder then names one with the option."""
    try:
        return str(rpc.call("getrawchangeaddress") if label is None else rpc.call("getnewaddress", label))
    except RpcFailure as failure:
        if failure.code in (RPC_WALLET_ERROR, RPC_KEYPOOL_RAN_OUT):
            raise Failure(f"{failure}; name an address with {option}") from None
        raise


def find_unused_address(rpc: Rpc, option: str, label: str, taken_scripts: Collection[str] = ()) -> str:
    """An address with this label that has never received coins. A restored backup looks only so many addresses ahead,
    so a command that has sent nothing leaves its address to the next."""
    for it in rpc.call("listreceivedbyaddress", 0, True, True):
        if it.get("label") == label and not it["txids"] and has_address(rpc, it["address"]):
            if script_of(rpc, it["address"], option) not in taken_scripts:
                return str(it["address"])
    return draw_address(rpc, option, label)


def has_address(rpc: Rpc, address: str) -> bool:
    """A wallet with keys may also watch the addresses of other people, so those do not count."""
    facts = rpc.call_optional("getaddressinfo", address) or rpc.call("validateaddress", address)
    return bool(facts.get("ismine") or (facts.get("iswatchonly") and not has_keys(rpc)))


def has_keys(rpc: Rpc) -> bool:
    return bool(rpc.call("getwalletinfo").get("private_keys_enabled", True))


def name_of(rpc: Rpc) -> str:
    return str(rpc.call("getwalletinfo").get("walletname", ""))


def require_coins(rpc: Rpc, needed: int | Decimal) -> None:
    """Says what is missing, where the wallet would only say "Insufficient funds" beside a large balance."""
    coins = [coin for coin in rpc.call("listunspent", 0) if coin.get("safe", True)]
    balance = Decimal(sum(coin["amount"] for coin in coins if "vout" in coin))
    if balance > needed:
        return

    facts = rpc.call("getwalletinfo")
    # Newer nodes have moved these sums to a call of their own.
    sums = facts if "immature_balance" in facts else (rpc.call_optional("getbalances") or {}).get("mine", {})
    coming = sum(sums.get(key, 0) for key in KEYS_OF_COMING_COINS)
    hidden = sum(coin["amount"] for coin in coins if "vout" not in coin)

    if balance + coming > needed:
        advice = f"{coming:f} more can be spent after further blocks, so wait for those"
    elif hidden:
        advice = f"{hidden:f} more are in MWEB: send them to an ordinary address of yours, and wait for six blocks"
    else:
        advice = "add coins first"
    raise Failure(f"apart from locked coins, the wallet can spend {balance:f}, and needs {needed} and a fee; {advice}")


def fund(rpc: Rpc, inputs: list[Json], outputs: Json, options: Json) -> Json:
    """Lets the wallet add inputs and change. Returns the decoded transaction, with its `hex` and its `fee`."""
    # Wallets before Bitcoin 0.17 take the outputs only as one object.
    funded = rpc.call("fundrawtransaction", rpc.call("createrawtransaction", inputs, outputs), options)
    return {**rpc.call("decoderawtransaction", funded["hex"]), **funded}


def refuse_replacement(inputs: list[Json]) -> list[Json]:
    """Marks inputs as final. A desktop wallet's "increase fee" would make a new collateral, which nothing locks."""
    return [outpoint | {"sequence": FINAL_SEQUENCE} for outpoint in inputs]


def ask_for_final_inputs(rpc: Rpc) -> Json:
    """The option of `fund` that does the same for the inputs that the wallet adds, if it knows such an option."""
    return {"replaceable": False} if "replaceable" in rpc.call("help", "fundrawtransaction") else {}


def sign(rpc: Rpc, unsigned: str) -> str:
    return sign_together([rpc], unsigned)


def sign_together(wallets: list[Rpc], unsigned: str) -> str:
    """Each wallet signs the inputs that are its own."""
    signed: Json = {"hex": unsigned, "complete": False}
    for rpc in wallets:
        so_far = signed["hex"]
        signed = rpc.call_optional("signrawtransactionwithwallet", so_far) or rpc.call("signrawtransaction", so_far)
    if not signed["complete"]:
        raise Failure("this wallet lacks a key for its coins, so nothing is sent; use the wallet that has the keys")
    return str(signed["hex"])


def broadcast(rpc: Rpc, signed: str) -> str:
    """Sends a transaction whose fee the user has approved, even if the node's own limit is lower."""
    try:
        return str(rpc.call("sendrawtransaction", signed))
    except RpcFailure as failure:
        if not any(it in str(failure) for it in FEE_LIMIT_WORDS):
            raise

    # The second argument is the highest rate since Bitcoin 0.19, where 0 means any. Before, it allows high fees.
    try:
        return str(rpc.call("sendrawtransaction", signed, 0))
    except Unavailable:
        raise
    except RpcFailure:
        return str(rpc.call("sendrawtransaction", signed, True))


def make_psbt(rpc: Rpc, unsigned: str) -> str:
    """Adds what an offline signer must know: the coins that are spent, and the paths of their keys."""
    # Newer nodes convert a transaction to version 2, which many signers refuse. They keep the version that they get.
    transaction = bytes.fromhex(unsigned)
    decoded = rpc.call("decoderawtransaction", unsigned)
    ends_of_maps = bytes(1 + len(decoded["vin"]) + len(decoded["vout"]))
    empty = PSBT_START + encode_compact_size(len(transaction)) + transaction + ends_of_maps

    filled = rpc.call_optional("walletprocesspsbt", base64.b64encode(empty).decode(), False)
    if not filled:
        raise Failure("this coin's node cannot write a PSBT; run this without --psbt, beside the wallet with the keys")
    return str(filled["psbt"])


def send_or_export(rpc: Rpc, owners: list[Rpc | None], unsigned: str, psbt_file: Path | None) -> Json:
    """`owners` are the wallets whose coins are spent. None stands for one that the coin's node does not have."""
    loaded = [it for it in owners if it]
    if not psbt_file:
        return {"transaction": rpc.call("sendrawtransaction", sign_together(loaded, unsigned))}

    # A cold wallet can add only its own signatures. If there is none, nothing is signed.
    is_partly_cold = not all(it and has_keys(it) for it in owners)
    psbt, binary_file = make_psbt(rpc, unsigned), binary_psbt_path(psbt_file)
    for it in loaded:
        psbt = it.call("walletprocesspsbt", psbt, is_partly_cold and has_keys(it))["psbt"]

    psbt_file.write_text(psbt)
    binary_file.write_bytes(base64.b64decode(psbt))
    log(f"Nothing is sent yet. Sign {psbt_file} with the wallet that has the keys, and broadcast the result.")
    log(f"A desktop wallet opens {binary_file}, which has the same content.")
    return {"psbt": str(psbt_file), "psbt_binary": str(binary_file)}


def binary_psbt_path(psbt_file: Path) -> Path:
    return psbt_file.with_name(f"{psbt_file.stem}-binary.psbt")
