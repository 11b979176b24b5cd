"""Talks to the node of a relative of Bitcoin: its .conf and process, its JSON-RPC, its wallets, blocks and fees."""
