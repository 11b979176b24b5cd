"""A world in memory for the shipped payout code. `test_model.py` says what it checks."""
