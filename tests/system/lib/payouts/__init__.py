"""The real counterpart of the wallet tool's model in `programs/wallet/tests/model`. Begin with `events.py`."""
