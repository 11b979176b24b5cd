"""What a payout is on any coin, what is owed, and what is remembered: the plan, the store and the timer's files.

Start at `owed.py`. `payer.py` says what a coin must provide, and the folder `payers` provides it.
"""
