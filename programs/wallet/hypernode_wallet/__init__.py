"""Connects a hypernode network to a relative of Bitcoin, through the JSON-RPC of the coin's node.

A registration is a transaction whose output 0 is the collateral, and whose OP_RETURN output names the node. It ends
when output 0 is spent. The address of output 0 gets the rewards. docs/use/other-coins.md is the manual.

Only the standard library of Python 3.11 is needed.
"""
