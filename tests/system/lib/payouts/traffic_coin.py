"""A treasury's coin whose first rewards anybody can spend, so that full blocks need no signatures."""

import hashlib
from decimal import Decimal

from ..coin_node import CoinNode
from ..litecoin import COLLATERAL
from .coin import TreasuryCoin

# Block 1 pays the small coins, and each of the next blocks enough for a collateral.
SMALL_COIN, SMALL_COINS, COLLATERALS = Decimal("0.01"), 4000, 20
# Two items of the sizes of a signature and a key satisfy this script: OP_2DROP OP_TRUE.
OPEN_SCRIPT = b"\x6d\x51"
SEGWIT_SCRIPT = f"0020{hashlib.sha256(OPEN_SCRIPT).hexdigest()}"


class TrafficCoin(TreasuryCoin):
    node_options = (*TreasuryCoin.node_options, "-listen=0", "-checkblockindex=0", "-maxtipage=1000000000", "-par=1")

    @property
    def pid(self):
        return self.node.pid

    def start_node(self, *options):
        """Without `nice`, which would add to a benchmark's time on the clock."""
        CoinNode.start_node(self, *options)

    def share_reward(self, height):
        if height == 1:
            return [(SEGWIT_SCRIPT, SMALL_COIN)] * SMALL_COINS
        if height <= 1 + COLLATERALS:
            return [(SEGWIT_SCRIPT, Decimal(COLLATERAL + 1))]
        return super().share_reward(height)
