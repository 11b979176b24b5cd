"""The coins on which the stories of a treasury run: Litecoin, and each other one whose programs a variable names.

Dash is not among them. The test builds each block itself, and Python lacks the hashes of Dash's proof of work.
"""

from .blocks import BlockFormat, hash_twice
from .coin import FALLBACK_FEE, TreasuryCoin
from .dogecoin import TreasuryDogecoin


class TreasuryBitcoin(TreasuryCoin):
    """Bitcoin Core or Knots, from the folder that BITCOIN_PROGRAMS names."""

    name = "bitcoin"
    node_options = (FALLBACK_FEE,)
    block_format = BlockFormat(hash_twice)
    prefixes = "111,196,bcrt"
    lock_options = ()

    def set_wallet_rate(self, wallet, rate):
        """Bitcoin Core 31 has dropped `settxfee`."""
        options = [option for option in self.start_options if not option.startswith("-mintxfee=")]
        if rate:
            options.append(f"-mintxfee={rate}")
        self.restart_node(*options)


def list_coins_to_try():
    others = [family for family in (TreasuryDogecoin, TreasuryBitcoin) if family.programs_folder()]
    return {family.name: family for family in (TreasuryCoin, *others)}
