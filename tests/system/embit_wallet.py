"""A wallet for test_wallets.py, made of the library embit. It knows neither hypernode nor the coin's node.

embit_wallet.py NAME FUNCTION [ARGUMENT...]      NAME is the seed of its keys
"""

import hashlib
import sys
from decimal import Decimal

from embit import bip32, script
from embit.networks import NETWORKS
from embit.psbt import PSBT
from embit.transaction import Transaction, TransactionInput, TransactionOutput

COIN, FEE = 10**8, 50_000
OP_RETURN = 0x6A


def descriptor(root, branch):
    """What a watch-only wallet gets."""
    return f"wpkh([{root.my_fingerprint.hex()}]{root.to_public().to_base58()}/{branch}/*)"


def sign(root, text):
    psbt = PSBT.from_string(text)
    assert psbt.sign_with(root), "no input is ours"
    return psbt.to_string()


def address(root):
    return script.p2wpkh(root).address({"bech32": "rltc"})


def send(root, txid, index, coins, amount, payload):
    """Spends one output of `address` on an amount, a payload and change, sorted as BIP 69 says."""
    funds, units, data = int(Decimal(coins) * COIN), int(Decimal(amount) * COIN), bytes.fromhex(payload)
    outputs = [
        TransactionOutput(units, script.p2wpkh(root.child(0))),
        TransactionOutput(0, script.Script(bytes([OP_RETURN, len(data)]) + data)),
        TransactionOutput(funds - units - FEE, script.p2wpkh(root.child(1))),
    ]
    outputs.sort(key=lambda it: (it.value, it.script_pubkey.data))
    transaction = Transaction(vin=[TransactionInput(bytes.fromhex(txid), int(index))], vout=outputs)
    signature = root.sign(transaction.sighash_segwit(0, script.p2pkh(root), funds))
    transaction.vin[0].witness = script.witness_p2wpkh(signature, root)
    return transaction.serialize().hex()


if __name__ == "__main__":
    name, function, *arguments = sys.argv[1:]
    key = bip32.HDKey.from_seed(hashlib.sha256(name.encode()).digest(), NETWORKS["regtest"]["xprv"])
    print({it.__name__: it for it in (descriptor, sign, address, send)}[function](key, *arguments))
