"""The real counterpart of the wallet tool's model in `wallet/tests/model`. Begin with `events.py`."""
