"""A stand-in for Bismuth's node, with its ledger file. It answers as the real one does in regnet mode.

Its clock can be put forward, since a payment may be signed anew only after a day.
"""

import json
import socketserver
import sqlite3
import threading
import time
from contextlib import closing, suppress
from decimal import Decimal

SCHEMA = """CREATE TABLE transactions (block_height INTEGER, timestamp NUMERIC, address TEXT, recipient TEXT,
    amount NUMERIC, signature TEXT, public_key TEXT, block_hash TEXT, fee NUMERIC, reward NUMERIC, operation TEXT,
    openfield TEXT)"""
MEMPOOL_SECONDS, BLOCK_SECONDS_MAX = 7200, 86_400
MINER, FEE = "0" * 56, Decimal("0.01021")


class Bismuth(socketserver.TCPServer):
    """`on_send` is called before and after a transaction is taken. If it returns True, the call ends there."""

    def __init__(self, ledger, ip="127.0.0.1"):
        super().__init__((ip, 0), Handler)
        self.ledger, self.mempool, self.ahead, self.height, self.on_send = ledger, {}, 0, 0, lambda: False
        self.query(SCHEMA)
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def query(self, text, *rows):
        with closing(sqlite3.connect(self.ledger)) as db, db:
            return [found for row in rows or [()] for found in db.execute(text, row)]

    def now(self):
        return time.time() + self.ahead

    def mine(self, blocks=1, *, to=MINER, transactions=()):
        """A miner may also take transactions that this node has dropped, for as long as a block may hold them."""
        for _ in range(blocks):
            self.height += 1
            known = {it for [it] in self.query("SELECT signature FROM transactions")}
            taken = {it[4]: it for it in [*list(self.mempool.values()), *transactions] if it[4] not in known}.values()
            taken = [it for it in taken if float(it[0]) > self.now() - BLOCK_SECONDS_MAX]
            rows = [[self.height, *it[:6], "hash", str(FEE), 0, *it[6:]] for it in taken]
            rows.append([self.height, f"{self.now():.2f}", to, to, 0, "mined", "key", "hash", 0, 1000, "0", "nonce"])
            self.query(f"INSERT INTO transactions VALUES ({', '.join('?' * 12)})", *rows)
            for signature in known | {it[4] for it in taken}:
                self.mempool.pop(signature, None)

    def balanceget(self, address):
        gained = self.query("SELECT total(amount + reward) FROM transactions WHERE recipient = ?", [address])
        spent = self.query("SELECT total(amount + fee) FROM transactions WHERE address = ?", [address])
        waiting = sum(Decimal(it[3]) + FEE for it in self.mempool.values())
        return [f"{gained[0][0] - spent[0][0] - float(waiting):.8f}", "0", "0", "0", "0", "0"]

    def mpget(self):
        return [[*it, int(self.now())] for it in list(self.mempool.values())]

    def mpinsert(self, transactions):
        [it], said = transactions, "Mempool merging started from 127.0.0.1"
        if self.on_send():
            return None
        if float(it[0]) < self.now() - MEMPOOL_SECONDS:
            return [said, "Mempool: Too old a transaction"]
        if it[4] in self.mempool:
            return [said, "That transaction is already in our mempool"]
        if self.query("SELECT 1 FROM transactions WHERE signature = ?", [it[4]]):
            return [said, "That transaction is already in our ledger"]
        self.mempool[it[4]] = it
        updated = "Mempool updated with a received transaction from 127.0.0.1"
        return None if self.on_send() else [said, f"Mempool: Received address: {it[1]}", updated, "Success"]


class Handler(socketserver.StreamRequestHandler):
    def read(self):
        return json.loads(self.rfile.read(int(self.rfile.read(10))))

    def handle(self):
        with suppress(ConnectionError, ValueError):
            command = self.read()
            answer = getattr(self.server, command)(*[] if command == "mpget" else [self.read()])
            if answer is not None:
                data = json.dumps(answer).encode()
                self.wfile.write(b"%010d%s" % (len(data), data))
