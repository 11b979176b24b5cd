"""Finds, signs and sends payouts on each kind of coin, and reads the block rewards that a plan shares.

Start at `bitcoin_payer.py` or `bismuth_payer.py`. Most files without a coin in their name serve Bitcoin's relatives.
"""
