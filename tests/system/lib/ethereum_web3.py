"""The steps of ethereum.cjs with web3.py: KEY and three URLs as arguments, and the contract on standard input."""

import json
import sys

from web3 import HTTPProvider, Web3
from web3.exceptions import ContractLogicError
from web3.middleware import SignAndSendRawMiddlewareBuilder

FRIEND = Web3.to_checksum_address(f"0x{0xAA:040x}")


def client(url):
    web3 = Web3(HTTPProvider(url))
    account = web3.eth.account.from_key(sys.argv[1])
    web3.middleware_onion.inject(SignAndSendRawMiddlewareBuilder.build(account), layer=0)
    web3.eth.default_account = account.address
    return web3.eth


def reason(call):
    try:
        call.transact()
    except ContractLogicError as error:
        return error.message


one, two, three = map(client, sys.argv[2:])
built = json.load(sys.stdin)
contract = one.contract(abi=built["abi"], bytecode=built["code"])
deployed = one.wait_for_transaction_receipt(contract.constructor().transact())
token, read = (it.contract(address=deployed.contractAddress, abi=built["abi"]) for it in (two, three))
sent = two.wait_for_transaction_receipt(token.functions.transfer(FRIEND, 7).transact())
logs = read.events.Transfer.get_logs(from_block=0, argument_filters={"to": FRIEND})
json.dump({
    "address": deployed.contractAddress,
    "receipts": [[it.status, it.gasUsed] for it in (deployed, sent)],
    "balance": read.functions.balanceOf(FRIEND).call(),
    "logs": [[it.blockNumber - sent.blockNumber, dict(it.args)] for it in logs],
    "reasons": [reason(token.functions.never())],
}, sys.stdout)
