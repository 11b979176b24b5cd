"""Writes the ledger file from which hypernode reads the coin's chain. The command `follow` keeps it up to date."""
