"""The node of the coin in `bitcoin.py`, with wallets that answer as Bitcoin Core's do.

The coin's `dialect` makes it answer as Dogecoin 1.14 or Bitcoin Cash Node does, where those differ.
"""

from decimal import Decimal

from hypernode_wallet.coin.rpc import RPC_INVALID_ADDRESS_OR_KEY, RPC_METHOD_NOT_FOUND, Rpc, RpcFailure

# A node relays no larger transaction, and holds no larger one together with its ancestors.
BYTES_MAX, CHAIN_BYTES_MAX = 1200, 1500
RELAY_RATE = Decimal("0.00001")
DOGECOIN_RELAY_RATE, DOGECOIN_DUST = Decimal("0.001"), Decimal("0.01")


class Node(Rpc):
    """The coin's node with one wallet. Each method answers the call of its name."""

    def __init__(self, coin, wallet):
        self.coin, self.wallet, self.failure = coin, wallet, RpcFailure

    def call(self, method, *params, timeout=None):
        return getattr(self, method)(*params)

    def call_each(self, method, calls):
        return [self.call(method, *it) for it in calls]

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
        has_coinbase = any(self.coin.known[it["txid"]].is_coinbase for it in block["tx"])
        return block if has_coinbase else block | {"tx": [{"txid": "coinbase", "vin": [], "vout": []}, *block["tx"]]}

    def getblockheader(self, name):
        block = next(it for it in reversed(self.coin.blocks) if it["hash"] == name)
        return {"hash": name, "time": block["mediantime"]}

    def getrawmempool(self):
        return [it.txid for it in self.coin.mempool]

    @property
    def is_dogecoin(self):
        return self.coin.dialect == "dogecoin"

    def getmempoolinfo(self):
        if self.is_dogecoin:
            return {"mempoolminfee": self.coin.mempool_rate}
        return {"mempoolminfee": max(RELAY_RATE, self.coin.mempool_rate), "minrelaytxfee": RELAY_RATE}

    def getnetworkinfo(self):
        if self.is_dogecoin:
            return {"relayfee": DOGECOIN_RELAY_RATE, "softdustlimit": DOGECOIN_DUST}
        return {"relayfee": RELAY_RATE}

    def estimatesmartfee(self, _blocks):
        if self.coin.dialect == "bitcoin cash":
            raise self.failure("Method not found", RPC_METHOD_NOT_FOUND)
        return {"feerate": -1} if self.is_dogecoin else {}

    def find_waiting(self, txid):
        if txid not in self.getrawmempool():
            raise self.failure("Transaction not in mempool", RPC_INVALID_ADDRESS_OR_KEY)
        return self.coin.known[txid]

    def getmempooldescendants(self, txid):
        self.find_waiting(txid)
        return [it.txid for it in self.coin.mempool if txid in self.coin.list_ancestors(it)]

    def getmempoolancestors(self, txid, is_verbose=False):
        ancestors = self.coin.list_ancestors(self.find_waiting(txid))
        return {it: self.getmempoolentry(it) for it in ancestors} if is_verbose else list(ancestors)

    def getmempoolentry(self, txid):
        waiting = self.find_waiting(txid)
        if self.coin.dialect == "bitcoin cash":
            return {"time": waiting.entry_time, "size": waiting.size, "fees": {"base": waiting.fee}}
        entry = {"time": waiting.entry_time, "height": waiting.entry_height}
        if self.is_dogecoin:
            return entry | {"size": waiting.size, "fee": waiting.fee}
        return entry | {"vsize": waiting.size, "fees": {"base": waiting.fee}}

    def size_with_ancestors(self, it):
        return it.size + sum(other.size for other in self.coin.list_ancestors(it).values())

    def gettxout(self, txid, vout):
        mempool = self.coin.mempool
        exists = txid in self.coin.heights or any(it.txid == txid for it in mempool)
        is_spent = (txid, vout) in self.coin.spent_by or any((txid, vout) in it.inputs for it in mempool)
        return {"value": 1} if exists and not is_spent else None

    def decoderawtransaction(self, txid):
        return self.coin.known[txid].decoded

    def validateaddress(self, address):
        return {"scriptPubKey": address}

    def decodescript(self, script):
        return {"address": script}

    def createrawtransaction(self, inputs, outputs):
        scripts = [("6a24" + it, Decimal(0)) if to == "data" else (to, it) for to, it in outputs.items()]
        return [(it["txid"], it["vout"]) for it in inputs], scripts

    def sendrawtransaction(self, txid):
        coin, it = self.coin, self.coin.known[txid]
        if it not in coin.mempool:
            if reason := self.find_objection(it):
                raise self.failure(reason, -26)
            coin.world.send(lambda: self.accept(it), lambda: coin.elsewhere.append(it))
        return txid

    def find_objection(self, it):
        coin = self.coin
        objections = {
            "bad-txns-inputs-missingorspent": not coin.can_spend(it, coin.mempool),
            "mempool min fee not met": it.txid in coin.too_cheap or 1000 * it.fee < coin.mempool_rate * it.size,
            "too-long-mempool-chain": self.size_with_ancestors(it) > CHAIN_BYTES_MAX + 400 * (not it.period),
            coin.refusal: it.period,
        }
        return next((reason for reason, applies in objections.items() if reason and applies), None)

    def accept(self, transaction):
        if self.is_dogecoin:
            # The node takes these from its own user, but no peer takes them from the node.
            assert 1000 * transaction.fee >= DOGECOIN_RELAY_RATE * transaction.size, "peers refuse its fee"
            assert all(coins >= DOGECOIN_DUST for _, coins in transaction.outputs if coins), "peers refuse its dust"

        if self.coin.hold_seconds:
            self.coin.held_back.setdefault(transaction.txid, self.coin.world.now + self.coin.hold_seconds)
        else:
            self.enter_mempool(transaction)

    def enter_mempool(self, transaction):
        transaction.entry_height = self.getblockcount()
        transaction.entry_time = self.coin.world.now
        self.coin.mempool.append(transaction)
        self.wallet.seen.add(transaction.txid)
        self.wallet.abandoned.discard(transaction.txid)

    # The wallet

    def is_own(self, it):
        return it.signer == self.wallet.name or any(map(self.wallet.has, it.scripts))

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
            return [entry | {"category": "generate" if it.is_coinbase else "receive", "amount": 1}]
        entry |= {"category": "send", "fee": -it.fee, "abandoned": it.txid in self.wallet.abandoned and not depth}
        return [entry | {"amount": -coins} for script, coins in it.outputs if not self.wallet.has(script)]

    def getwalletinfo(self):
        return {}

    def getaddressinfo(self, address):
        return {"ismine": self.wallet.has(address)}

    def getrawchangeaddress(self):
        return self.wallet.draw()

    def getnewaddress(self, label):
        self.wallet.labels[address := self.wallet.draw()] = label
        return address

    def listreceivedbyaddress(self, _confirmations=1, with_empty=False, _watched=False):
        own = [it for it, _ in self.list_own()]
        listed = [
            {"address": address, "label": label, "txids": [it.txid for it in own if address in it.scripts]}
            for address, label in self.wallet.labels.items()
        ]
        return [it for it in listed if it["txids"] or with_empty]

    def listlockunspent(self):
        return [{"txid": txid, "vout": vout} for txid, vout in self.wallet.locks]

    def lockunspent(self, unlock, outpoints, is_persistent=False):
        assert unlock is False
        if is_persistent:
            raise self.failure("lockunspent unlock ( [...] )", -1)
        self.wallet.locks |= {(it["txid"], it["vout"]) for it in outpoints}

    def listsinceblock(self, name=None):
        since = next(it["height"] for it in self.coin.blocks if it["hash"] == name) if name else 0
        own = [(it, depth) for it, depth in self.list_own() if depth <= 0 or self.coin.heights[it.txid] > since]
        entries = [entry for it, depth in own for entry in self.list_entries(it, depth)]
        return {"transactions": entries, "lastblock": self.coin.blocks[-1]["hash"]}

    def gettransaction(self, txid, _watched=False):
        if txid not in self.list_known() or not self.is_own(it := self.coin.known[txid]):
            raise self.failure("Invalid or non-wallet transaction id", RPC_INVALID_ADDRESS_OR_KEY)
        depth = self.count_confirmations(it)
        return {"hex": txid, "fee": -it.fee, "confirmations": depth, "details": self.list_entries(it, depth)}

    def getbalance(self):
        return sum(it["amount"] for it in self.list_coins(set(), with_unsafe=False))

    def listunspent(self, least=0, most=10**7, addresses=(), with_unsafe=True):
        assert least == 0 and most >= 10**7 and len(addresses) == 0
        return self.list_coins(self.wallet.locks | {self.coin.locked}, with_unsafe)

    def list_coins(self, locked, with_unsafe):
        own = self.list_own()
        holding = [it for it, depth in own if depth > 0 or (depth == 0 and it.txid not in self.wallet.abandoned)]
        hidden = {coin for it in holding for coin in it.inputs} | locked
        return [
            {"txid": it.txid, "vout": vout, "amount": coins, "confirmations": depth, "address": script}
            | ({"label": self.wallet.labels[script]} if script in self.wallet.labels else {})
            for it, depth in own
            if self.coin.is_mature(it)
            if depth > 0 or (it in self.coin.mempool and (with_unsafe or it.signer == self.wallet.name))
            for vout, (script, coins) in enumerate(it.outputs)
            if self.wallet.has(script) and (it.txid, vout) not in hidden
        ]

    def abandontransaction(self, txid):
        self.gettransaction(txid)
        assert txid not in self.getrawmempool() and txid not in self.coin.held_back
        self.wallet.abandoned.add(txid)
        for child in [it for it, depth in self.list_own() if not depth and any(c[0] == txid for c in it.inputs)]:
            self.abandontransaction(child.txid)

    def fundrawtransaction(self, draft, options):
        """It adds the largest other coins while the fee needs them."""
        inputs, outputs = draft
        free = {(it["txid"], it["vout"]): it["amount"] for it in self.listunspent()}
        others = sorted((it for it in free if it not in inputs), key=free.get)
        is_subtracted = options.get("subtractFeeFromOutputs") == [0]

        while True:
            size = 100 * len(inputs) + 50 * (len(outputs) + (not is_subtracted))
            fee = round(options.get("feeRate", self.coin.wallet_rate) * size / 1000, 8)
            change = sum(free[it] for it in inputs) - sum(coins for _, coins in outputs) - fee
            if self.is_dogecoin and 1000 * fee < DOGECOIN_RELAY_RATE * size:
                raise self.failure("Transaction too large for fee policy", -4)
            if size > BYTES_MAX:
                raise self.failure("Transaction too large", -4)
            if change > 0 or is_subtracted:
                break
            if not others:
                raise self.failure("Insufficient funds", -4)
            inputs = [*inputs, others.pop()]

        if is_subtracted and outputs[0][1] <= fee:
            raise self.failure("The transaction amount is too small to pay the fee", -4)
        if is_subtracted:
            outputs = [(outputs[0][0], outputs[0][1] - fee), *outputs[1:]]
        else:
            outputs = [*outputs, (options.get("changeAddress") or self.wallet.draw(), change)]
        return {"hex": self.coin.make(inputs, outputs, self.wallet.name, fee).txid, "fee": fee}

    def signrawtransactionwithwallet(self, unsigned):
        if isinstance(unsigned, str):
            it = self.coin.known[unsigned]
        else:
            inputs, outputs = unsigned
            fee = sum(self.coin.known[txid].outputs[vout][1] for txid, vout in inputs) - sum(it for _, it in outputs)
            it = self.coin.make(inputs, outputs, self.wallet.name, fee)

        assert self.coin.collateral not in it.inputs, "the tool spends the collateral"
        if it.period:
            self.coin.world.note_signed(it)
        else:
            assert all(self.wallet.has(script) for script, coins in it.outputs if coins), "upkeep gives coins away"
        return {"complete": True, "hex": it.txid}
