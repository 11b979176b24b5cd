"""Connects a hypernode network to a relative of Bitcoin, through the JSON-RPC of the coin's node.

A registration is a transaction with two outputs that matter: one holds the collateral, and an OP_RETURN names the node
and its reward address. It ends when the collateral is spent. docs/reference/wallet-tool.md is the manual.

Only the standard library of Python 3.11 is needed. Payouts work on Bismuth too, with the library PyCryptodome.

The program begins in `main.py` and `cli.py`. Each folder imports only from those above it in this list:

- `base`: failures, encodings, the network, and the rules of a registration.
- `coin`: the node and the wallets of a relative of Bitcoin.
- `holder`: registering a node, and locking its collateral. Of the folders, only `commands` imports it.
- `payouts`: what a payout is on any coin, and what is owed.
- `payers`: signing and sending payouts on each kind of coin.
- `ledger`: the ledger file that hypernode reads.
- `treasury`: paying by hand, the books, and backups of the paying wallet.
- `timer`: paying while the maintainer is away.
- `commands`: the flags, and the commands that join several folders.
"""
