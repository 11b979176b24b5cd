"""A relative of Bitcoin in memory: a chain, a mempool and miners. `bitcoin_node.py` has the node and its wallets.

It has the limits that the tool meets on a real coin, only smaller: the size of a transaction, the size of those that
depend on each other in the mempool, the miners' least fee, and how far a backup looks for addresses.
"""

import itertools
import sqlite3
from contextlib import closing
from dataclasses import dataclass, field
from decimal import Decimal
from types import SimpleNamespace
from unittest.mock import patch

from hypernode_wallet.base.registration import Node as Member
from hypernode_wallet.base.registration import encode_payload, reward_address_of
from hypernode_wallet.ledger.ledger import Ledger
from hypernode_wallet.payouts.payout import Mark

from .bitcoin_node import Node

# In coins for 1,000 bytes.
USUAL_RATE = Decimal("0.001")
MATURITY, KEY_POOL = 2, 2
MEMBER = Member(0x7F, bytes(20), bytes([203, 0, 113, 1, 27, 57]))
MINER = "0014" + "dd" * 20
SCRIPTS = ["0014" + f"{number:02x}" * 20 for number in range(1, 6)]


@dataclass
class Transaction:
    """Its id also serves as its bytes."""

    txid: str
    inputs: list
    # Scripts and amounts.
    outputs: list
    # The name of the wallet that has signed it. None for a stranger.
    signer: str | None = None
    fee: Decimal = Decimal(0)
    time: float = 0
    is_coinbase: bool = False

    def __post_init__(self):
        self.size = 100 * len(self.inputs) + 50 * len(self.outputs)
        self.decoded = {
            "txid": self.txid,
            "size": self.size,
            "vin": [{"txid": txid, "vout": vout} for txid, vout in self.inputs],
            "vout": [{"value": coins, "scriptPubKey": {"hex": script}} for script, coins in self.outputs],
        }
        self.scripts = {script for script, _ in self.outputs}
        mark = Mark.find(self.decoded)
        self.period = mark and mark.period
        self.amounts = {reward_address_of(script): coins for script, coins in self.outputs if script in SCRIPTS}


@dataclass
class Wallet:
    name: str
    script: str
    # The transactions that it has seen outside a block, and those of them that it has given up.
    seen: set = field(default_factory=set)
    abandoned: set = field(default_factory=set)
    # It forgets them when it stops.
    locks: set = field(default_factory=set)
    # How many further addresses it has drawn, and the labels of those that have one.
    drawn: int = 0
    labels: dict = field(default_factory=dict)

    def script_at(self, number):
        return f"{self.script[:-4]}{number:04x}"

    def draw(self):
        self.drawn += 1
        return self.script_at(self.drawn)

    def has(self, script):
        return script[:-4] == self.script[:-4]


class Bitcoin:
    payees = [reward_address_of(it) for it in SCRIPTS]
    final_depth, key_file, maturity = 6, None, MATURITY

    def __init__(self, world):
        self.world, self.numbers = world, itertools.count(1)
        self.known, self.blocks, self.mempool = {}, [{"hash": "genesis", "tx": []}], []
        # Transactions that our node has dropped, and that some miner still has.
        self.elsewhere, self.too_cheap, self.pruned_below = [], set(), 0
        self.heights, self.spent_by = {}, {}
        # What the wallet offers, and the least that miners and our node's mempool take.
        self.wallet_rate, self.miners_rate, self.mempool_rate = USUAL_RATE, 0, 0
        # What the first block of each round pays to the wallet, and a reason for which the node refuses all payouts.
        self.reward, self.refusal = 0, None
        # Whose node this is, where relatives differ: "bitcoin", "dogecoin" or "bitcoin cash".
        self.dialect = "bitcoin"
        # For how many seconds the node keeps a new transaction out of its mempool, and each such one with its time.
        self.hold_seconds, self.held_back = 0, {}
        world.enter_context(patch("hypernode_wallet.coin.mempool.time", SimpleNamespace(sleep=self.pass_seconds)))

        self.wallet = self.make_wallet()
        # The wallet's oldest coin is a collateral, so a payout would take that first.
        payload = encode_payload(world.network, MEMBER, 1, "")
        outputs = [(self.wallet.draw(), Decimal(world.network.collateral)), (f"6a1e{payload.hex()}", Decimal(0))]
        self.mine(first=[registration := self.make([], outputs)])
        self.collateral = (registration.txid, 0)
        # The next one is locked by its owner, also after each start.
        self.mine(first=[oldest := self.make([], [(self.wallet.script, Decimal(5000))])])
        self.locked = (oldest.txid, 0)
        self.mine()

        self.ledger = Ledger(world.ledger_file, world.network, Node(self, None))
        self.ledger.db.execute("PRAGMA synchronous = OFF")
        with self.ledger.db:
            self.ledger.db.executemany(
                "INSERT INTO reward_scripts VALUES (?, ?)", zip(self.payees, SCRIPTS, strict=True)
            )

    @property
    def wallet_name(self):
        return self.wallet.name

    def close(self):
        self.ledger.db.close()

    def connect(self, *_):
        return Node(self, self.wallet)

    def follow(self):
        while not self.ledger.advance():
            pass

    # The chain

    def make(self, inputs, outputs, signer=None, fee=Decimal(0)):
        it = Transaction(f"{next(self.numbers):064x}", inputs, outputs, signer, fee, self.world.now)
        self.known[it.txid] = it
        return it

    def can_spend(self, it, beside):
        """Whether its inputs exist and are unspent, on the chain and after the transactions `beside`."""
        taken = {coin for other in beside for coin in other.inputs}
        exists = self.heights.keys() | {other.txid for other in beside}
        return it.txid not in exists and all(
            c[0] in exists and c not in self.spent_by and c not in taken for c in it.inputs
        )

    def select_valid(self, candidates):
        chosen = []
        for it in candidates:
            chosen += [it] if self.can_spend(it, chosen) else []
        return chosen

    def list_ancestors(self, it):
        """Those in the mempool."""
        parents = [other for other in self.mempool if any(txid == other.txid for txid, _ in it.inputs)]
        return {other.txid: other for parent in parents for other in [*self.list_ancestors(parent).values(), parent]}

    def select_worthwhile(self):
        """A miner takes a transaction with its ancestors, if together they pay enough."""
        chosen = set()
        for it in self.mempool:
            package = [other for other in [*self.list_ancestors(it).values(), it] if other.txid not in chosen]
            if not it.signer or 1000 * sum(x.fee for x in package) >= self.miners_rate * sum(x.size for x in package):
                chosen |= {other.txid for other in package}
        return [it for it in self.mempool if it.txid in chosen]

    def mine_rewards(self, count=1, coins=None):
        for _ in range(count if coins or self.reward else 0):
            coinbase = self.make([], [(self.wallet.script, coins or self.reward), (MINER, Decimal(50))])
            coinbase.is_coinbase = True
            self.mine(first=[coinbase])

    def count_rewards(self, start, end, lag):
        """What the blocks have paid to the wallet for which the one `lag` above is dated within these times."""
        heights = [it["height"] - lag for it in self.blocks[1:] if start <= it["mediantime"] < end]
        paid = [it for it in self.list_mined() if it.is_coinbase and self.heights[it.txid] in heights]
        return sum(coins for it in paid for script, coins in it.outputs if self.wallet.has(script))

    def mine(self, blocks=1, first=None):
        """Each block takes the mempool. With `first`, one block takes only those."""
        for _ in range(blocks):
            taken, height = self.select_valid(self.select_worthwhile() if first is None else first), len(self.blocks)
            header = {"hash": f"block {next(self.numbers)}", "previousblockhash": self.blocks[-1]["hash"]}
            self.blocks.append(
                header | {"height": height, "mediantime": self.world.now, "tx": [it.decoded for it in taken]}
            )
            for it in taken:
                self.heights[it.txid] = height
                self.spent_by |= dict.fromkeys(it.inputs, it.txid)
            self.mempool = self.select_valid(self.mempool)

    def list_mined(self):
        return [self.known[it] for it in self.heights]

    def list_unmined(self):
        return self.mempool + [
            it for it in self.elsewhere if it.txid not in self.heights and self.conflict_depth(it) < 6
        ]

    def depth(self, txid):
        return len(self.blocks) - self.heights[txid] if txid in self.heights else 0

    def is_mature(self, it):
        return not it.is_coinbase or self.depth(it.txid) > MATURITY

    def conflict_depth(self, it):
        rivals = [self.depth(self.spent_by[c]) for c in it.inputs if self.spent_by.get(c, it.txid) != it.txid]
        parents = [self.conflict_depth(self.known[txid]) for txid, _ in it.inputs if txid not in self.heights]
        return max(rivals + parents, default=0)

    # Troubles

    def evict(self, *, is_too_cheap=False):
        dropped = [it for it in self.mempool if it.signer]
        self.too_cheap |= {it.txid for it in dropped if is_too_cheap}
        self.elsewhere += dropped
        self.mempool = [it for it in self.mempool if not it.signer]

    def pass_seconds(self, seconds):
        """Transactions that were held back return to our node. The first of two rivals wins."""
        self.world.now += seconds
        for txid, due in list(self.held_back.items()):
            if due <= self.world.now:
                del self.held_back[txid]
                if self.can_spend(self.known[txid], self.mempool):
                    self.connect().enter_mempool(self.known[txid])

    def mine_dropped(self):
        self.mine(first=self.elsewhere)

    def take_back(self, height):
        """Removes the blocks from this one on, and returns their transactions."""
        orphans = [self.known[it["txid"]] for block in self.blocks[height:] for it in block["tx"]]
        del self.blocks[height:]
        for it in orphans:
            del self.heights[it.txid]
            for coin in it.inputs:
                del self.spent_by[coin]
        self.wallet.seen |= {it.txid for it in orphans}
        return orphans

    def reorganise(self):
        """Two empty blocks replace the newest one, whose transactions our node forgets."""
        self.elsewhere = [it for it in self.take_back(len(self.blocks) - 1) if not it.is_coinbase] + self.elsewhere
        self.evict()
        self.mine(2, first=[])

    def height_of(self, it):
        return self.heights[it.txid]

    def undo_own_since(self, height, *, has_conflict):
        """A longer chain has all but the wallet's own transactions. With a conflict, the first of these is void."""
        length, orphans = len(self.blocks), self.take_back(height)
        own = [it for it in orphans if it.signer]
        self.elsewhere = own + self.elsewhere
        self.evict()

        for it in orphans:
            self.mine(first=[it] * (not it.signer))
        if has_conflict:
            coins = sum(self.known[txid].outputs[vout][1] for txid, vout in own[0].inputs)
            self.mine(first=[self.make(own[0].inputs, [(MINER, 1), (self.wallet.script, coins - 1)], own[0].signer)])
        self.mine(max(self.final_depth, length + 1 - len(self.blocks)), first=[])

    def change_fees(self, factor):
        """The wallet's estimate lags behind what the miners want."""
        self.miners_rate = USUAL_RATE * factor

    def fill_mempool(self, factor):
        self.mempool_rate = self.miners_rate = USUAL_RATE * factor
        self.evict()

    def make_wallet(self):
        number = next(self.numbers)
        return Wallet(f"wallet {number}", script := f"0014ff{number:034x}0000", labels={script: ""})

    def list_hidden_coins(self):
        """Those that a backup of the first day would not find, since too many addresses before them are unused."""
        used = {int(script[-4:], 16) for it in self.list_mined() for script in it.scripts if self.wallet.has(script)}
        last_found = 0
        while later := [it for it in used if last_found < it <= last_found + KEY_POOL]:
            last_found = max(later)
        scripts = {coin: self.known[coin[0]].outputs[coin[1]][0] for coin in self.list_confirmed_coins()}
        return [coin for coin, script in scripts.items() if int(script[-4:], 16) > last_found]

    def add_coins(self, coins):
        for _ in range(2):
            self.mempool.append(self.make([], [(self.wallet.script, coins / 2)]))
        self.mine(first=self.mempool[-2:])

    def list_confirmed_coins(self):
        outputs = ((it.txid, n, out) for it in self.list_mined() for n, out in enumerate(it.outputs))
        return {
            (t, n): coins
            for t, n, (script, coins) in outputs
            if self.wallet.has(script) and (t, n) not in self.spent_by and (t, n) != self.collateral
        }

    def spend_all(self, outputs, change_to):
        """The maintainer sends a transaction without the tool. It is mined at once."""
        coins = {coin: it for coin, it in self.list_confirmed_coins().items() if self.is_mature(self.known[coin[0]])}
        change = sum(coins.values()) - sum(it for _, it in outputs)
        if change < 0:
            return None
        self.mine(first=[it := self.make(list(coins), [*outputs, (change_to, change)], self.wallet.name)])
        return it

    def pay_unmarked(self, amounts):
        it = self.spend_all(
            [(SCRIPTS[self.payees.index(to)], coins) for to, coins in amounts.items()], self.wallet.script
        )
        return [it] if it else []

    def send_as_stranger(self, period, amounts):
        mark = "6a24" + Mark(period, bytes(8)).encode().hex()
        outputs = [(SCRIPTS[self.payees.index(to)], coins) for to, coins in amounts.items()]
        self.mine(first=[self.make([], [*outputs, (mark, Decimal(0))])])

    def keep_one_coin(self):
        """Each part of a payout then spends the change of the one before."""
        self.spend_all([], self.wallet.script)

    def empty_wallet(self):
        self.spend_all([], "0014" + "ee" * 20)

    def move_to_new_wallet(self):
        new = self.make_wallet()
        self.spend_all([], new.script)
        self.wallet = new

    def restart_wallet(self):
        self.wallet.locks.clear()

    def restore_wallet(self):
        """It has no labels, and knows which addresses are used."""
        self.wallet = Wallet(self.wallet.name, self.wallet.script, drawn=self.wallet.drawn)

    def lose_marks(self, *, is_pruned):
        """The ledger is one that release 0.5.0 has written."""
        self.follow()
        with closing(sqlite3.connect(self.world.ledger_file)) as db, db:
            db.execute("DELETE FROM payout_marks")
            db.execute("DELETE FROM payout_marks_range")
        self.pruned_below = len(self.blocks) - 1 if is_pruned else self.pruned_below
