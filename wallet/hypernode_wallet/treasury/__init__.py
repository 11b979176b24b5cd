"""What a maintainer does with the paying wallet by hand: pay a file, read the books, save and restore the wallet.

`payout_options.py` opens the right payer for the coin, also for the timer.
"""
