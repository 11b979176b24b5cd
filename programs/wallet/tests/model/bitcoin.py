"""A relative of Bitcoin in memory: a chain, a mempool, and wallets that answer as Bitcoin Core's do."""

import itertools
import sqlite3
from contextlib import closing
from dataclasses import dataclass, field
from decimal import Decimal

from hypernode_wallet.ledger import Ledger
from hypernode_wallet.payout import Mark
from hypernode_wallet.registration import Node as Member
from hypernode_wallet.registration import encode_payload, reward_address_of
from hypernode_wallet.rpc import RPC_INVALID_ADDRESS_OR_KEY, Rpc, RpcFailure

FEE = Decimal("0.001")
MEMBER = Member(0x7F, bytes(20), bytes([203, 0, 113, 1, 27, 57]))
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

    def __post_init__(self):
        self.decoded = {
            "txid": self.txid,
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


class Bitcoin:
    payees = [reward_address_of(it) for it in SCRIPTS]
    final_depth, key_file = 6, None

    def __init__(self, world):
        self.world, self.numbers = world, itertools.count(1)
        self.known, self.blocks, self.mempool = {}, [{"hash": "genesis", "tx": []}], []
        # Transactions that our node has dropped, and that some miner still has.
        self.elsewhere, self.too_cheap, self.pruned_below = [], set(), 0
        self.heights, self.spent_by = {}, {}

        self.wallet = self.make_wallet()
        # The wallet's oldest coin is a collateral, so a payout would take that first.
        payload = encode_payload(world.network, MEMBER, 1, "")
        outputs = [(self.wallet.script, Decimal(world.network.collateral)), (f"6a1e{payload.hex()}", Decimal(0))]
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

    def mine(self, blocks=1, first=None):
        """Each block takes the mempool. With `first`, one block takes only those."""
        for _ in range(blocks):
            taken, height = self.select_valid(self.mempool if first is None else first), len(self.blocks)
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

    def mine_dropped(self):
        self.mine(first=self.elsewhere)

    def reorganise(self):
        """Two empty blocks replace the newest one, whose transactions our node forgets."""
        orphans = [self.known[it["txid"]] for it in self.blocks.pop()["tx"]]
        for it in orphans:
            del self.heights[it.txid]
            for coin in it.inputs:
                del self.spent_by[coin]
        self.elsewhere = orphans + self.elsewhere
        self.wallet.seen |= {it.txid for it in orphans}
        self.evict()
        self.mine(2, first=[])

    def make_wallet(self):
        number = next(self.numbers)
        return Wallet(f"wallet {number}", f"0014ff{number:038x}")

    def add_coins(self, coins):
        for _ in range(2):
            self.mempool.append(self.make([], [(self.wallet.script, coins / 2)]))
        self.mine(first=self.mempool[-2:])

    def list_confirmed_coins(self):
        outputs = ((it.txid, n, out) for it in self.list_mined() for n, out in enumerate(it.outputs))
        return {
            (t, n): coins
            for t, n, (script, coins) in outputs
            if script == self.wallet.script and (t, n) not in self.spent_by and (t, n) != self.collateral
        }

    def spend_all(self, outputs, change_to):
        """The maintainer sends a transaction without the tool. It is mined at once."""
        coins = self.list_confirmed_coins()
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

    def empty_wallet(self):
        self.spend_all([], "0014" + "ee" * 20)

    def move_to_new_wallet(self):
        new = self.make_wallet()
        self.spend_all([], new.script)
        self.wallet = new

    def restart_wallet(self):
        self.wallet.locks.clear()

    def restore_wallet(self):
        self.wallet = Wallet(self.wallet.name, self.wallet.script)

    def lose_marks(self, *, is_pruned):
        """The ledger is one that release 0.5.0 has written."""
        self.follow()
        with closing(sqlite3.connect(self.world.ledger_file)) as db, db:
            db.execute("DELETE FROM payout_marks")
            db.execute("DELETE FROM payout_marks_range")
        self.pruned_below = len(self.blocks) - 1 if is_pruned else self.pruned_below


class Node(Rpc):
    """The coin's node with one wallet. Each method answers the call of its name."""

    def __init__(self, coin, wallet):
        self.coin, self.wallet, self.failure = coin, wallet, RpcFailure

    def call(self, method, *params, timeout=None):
        return getattr(self, method)(*params)

    def getblockchaininfo(self):
        height = len(self.coin.blocks) - 1
        return {"blocks": height, "headers": height, "pruneheight": self.coin.pruned_below}

    def getblockcount(self):
        return len(self.coin.blocks) - 1

    def getblockhash(self, height):
        return self.coin.blocks[height]["hash"]

    def getblock(self, name, _verbosity):
        block = next(it for it in reversed(self.coin.blocks) if it["hash"] == name)
        assert block["height"] >= self.coin.pruned_below
        return block | {"tx": [{"txid": "coinbase", "vin": [], "vout": []}, *block["tx"]]}

    def getrawmempool(self):
        return [it.txid for it in self.coin.mempool]

    def getmempooldescendants(self, _txid):
        return []

    def getmempoolentry(self, _txid):
        """No fee is ever raised here. `test_autopay.py` tries that."""
        return {"height": self.getblockcount()}

    def gettxout(self, txid, vout):
        mempool = self.coin.mempool
        exists = txid in self.coin.heights or any(it.txid == txid for it in mempool)
        is_spent = (txid, vout) in self.coin.spent_by or any((txid, vout) in it.inputs for it in mempool)
        return {"value": 1} if exists and not is_spent else None

    def decoderawtransaction(self, txid):
        return self.coin.known[txid].decoded

    def decodescript(self, script):
        return {"address": script}

    def createrawtransaction(self, inputs, outputs):
        scripts = [("6a24" + it, Decimal(0)) if to == "data" else (to, it) for to, it in outputs.items()]
        return [(it["txid"], it["vout"]) for it in inputs], scripts

    def sendrawtransaction(self, txid):
        coin, it = self.coin, self.coin.known[txid]
        if txid in coin.too_cheap:
            raise self.failure("mempool min fee not met", -26)
        if it not in coin.mempool:
            if not coin.can_spend(it, coin.mempool):
                raise self.failure("bad-txns-inputs-missingorspent", -25)
            coin.world.send(lambda: self.accept(it), lambda: coin.elsewhere.append(it))
        return txid

    def accept(self, it):
        self.coin.mempool.append(it)
        self.wallet.seen.add(it.txid)
        self.wallet.abandoned.discard(it.txid)

    # The wallet

    def is_own(self, it):
        return it.signer == self.wallet.name or self.wallet.script in it.scripts

    def count_confirmations(self, it):
        return self.coin.depth(it.txid) or -self.coin.conflict_depth(it)

    def list_known(self):
        self.wallet.seen.update(self.getrawmempool())
        return self.coin.heights.keys() | self.wallet.seen

    def list_own(self):
        """Its transactions, each with its confirmations."""
        known = (self.coin.known[txid] for txid in sorted(self.list_known()))
        return [(it, self.count_confirmations(it)) for it in known if self.is_own(it)]

    def list_entries(self, it, depth):
        entry = {"txid": it.txid, "confirmations": depth, "time": it.time}
        if it.signer != self.wallet.name:
            return [entry | {"category": "receive", "amount": 1}]
        entry |= {"category": "send", "fee": -it.fee, "abandoned": it.txid in self.wallet.abandoned and not depth}
        return [entry | {"amount": -coins} for script, coins in it.outputs if script != self.wallet.script]

    def getwalletinfo(self):
        return {}

    def listlockunspent(self):
        return [{"txid": txid, "vout": vout} for txid, vout in self.wallet.locks]

    def lockunspent(self, _unlock, outpoints, is_persistent=False):
        if is_persistent:
            raise self.failure("lockunspent unlock ( [...] )", -1)
        self.wallet.locks |= {(it["txid"], it["vout"]) for it in outpoints}

    def listsinceblock(self, name=None):
        since = next(it["height"] for it in self.coin.blocks if it["hash"] == name) if name else 0
        own = [(it, depth) for it, depth in self.list_own() if depth <= 0 or self.coin.heights[it.txid] > since]
        return {"transactions": [entry for it, depth in own for entry in self.list_entries(it, depth)]}

    def gettransaction(self, txid, _watched=False):
        if txid not in self.list_known() or not self.is_own(it := self.coin.known[txid]):
            raise self.failure("Invalid or non-wallet transaction id", RPC_INVALID_ADDRESS_OR_KEY)
        return {"hex": txid, "details": self.list_entries(it, self.count_confirmations(it))}

    def listunspent(self, *_):
        own = self.list_own()
        holding = [it for it, depth in own if depth > 0 or (depth == 0 and it.txid not in self.wallet.abandoned)]
        hidden = {coin for it in holding for coin in it.inputs} | self.wallet.locks | {self.coin.locked}
        return [
            {"txid": it.txid, "vout": vout, "amount": coins, "confirmations": depth}
            for it, depth in own
            if depth > 0 or (it in self.coin.mempool and it.signer == self.wallet.name)
            for vout, (script, coins) in enumerate(it.outputs)
            if script == self.wallet.script and (it.txid, vout) not in hidden
        ]

    def abandontransaction(self, txid):
        assert txid not in self.getrawmempool()
        self.wallet.abandoned.add(txid)
        for child in [it for it, depth in self.list_own() if not depth and any(c[0] == txid for c in it.inputs)]:
            self.abandontransaction(child.txid)

    def fundrawtransaction(self, draft, _options):
        inputs, outputs = draft
        free = {(it["txid"], it["vout"]): it["amount"] for it in self.listunspent()}
        change = sum(free[it] for it in inputs) - sum(coins for _, coins in outputs) - FEE
        if change < 0:
            raise self.failure("Insufficient funds", -4)
        funded = self.coin.make(inputs, [*outputs, (self.wallet.script, change)], self.wallet.name, FEE)
        return {"hex": funded.txid, "fee": FEE}

    def signrawtransactionwithwallet(self, txid):
        assert self.coin.collateral not in self.coin.known[txid].inputs, "a payout spends the collateral"
        self.coin.world.note_signed(self.coin.known[txid])
        return {"complete": True, "hex": txid}
