"""The real coins that a story can run on: Litecoin, and each other one whose programs a variable names."""

from .coin_node import RPC_PORT
from .dogecoin import Dogecoin
from .litecoin import Litecoin


class Bitcoin(Litecoin):
    """Bitcoin Core or Knots, from the folder that BITCOIN_PROGRAMS names. It stores its locks."""

    name = "bitcoin"
    first_height = 130
    lock_options = ()

    def write_conf(self):
        self.conf.write_text(f"regtest.rpcport={RPC_PORT}\n")

    def mine_first_blocks(self):
        self.mine_in_the_past(self.first_height)


class Dash(Bitcoin):
    """Dash Core, from the folder that DASH_PROGRAMS names. It stores its locks, and has a fee to fall back on."""

    name = "dash"
    node_options = ("-listen=0",)


def list_real_coins():
    """Each coin's class by its name."""
    others = [family for family in (Dogecoin, Bitcoin, Dash) if family.programs_folder()]
    return {family.name: family for family in (Litecoin, *others)}
