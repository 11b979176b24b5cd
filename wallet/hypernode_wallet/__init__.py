"""Connects a hypernode network to a relative of Bitcoin, through the JSON-RPC of the coin's node.

A registration is a transaction with two outputs that matter: one holds the collateral, and an OP_RETURN names the node
and its reward address. It ends when the collateral is spent. docs/holder/wallet.md is the manual.

Only the standard library of Python 3.11 is needed. Payouts work on Bismuth too, with the library PyCryptodome.
"""
