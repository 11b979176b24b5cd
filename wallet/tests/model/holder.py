"""A holder's computer in memory: a coin's node with wallets that lock coins, forget those locks, and restart.

Its wallets pick coins in the worst way. They take a collateral whenever it is not locked.
"""

import base64
import io
import os
import shlex
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from decimal import Decimal
from itertools import count
from pathlib import Path
from typing import Any
from unittest.mock import patch

from hypernode_wallet.base.common import Failure, Json
from hypernode_wallet.base.network import Network
from hypernode_wallet.base.registration import Node
from hypernode_wallet.cli import parse_command_line, run_command
from hypernode_wallet.coin.collateral import Collateral, read_collateral
from hypernode_wallet.coin.conf import Conf
from hypernode_wallet.coin.rpc import RPC_INVALID_ADDRESS_OR_KEY, RPC_METHOD_NOT_FOUND, Rpc, RpcFailure, Unavailable
from hypernode_wallet.coin.wallet import CoinId, outpoint_of
from hypernode_wallet.holder.change import change
from hypernode_wallet.holder.holdings import holdings
from hypernode_wallet.holder.leave import leave
from hypernode_wallet.holder.lock_runs import TRIAL_VARIABLE
from hypernode_wallet.holder.options import HolderOptions
from hypernode_wallet.holder.register import register

NETWORK = Network("coin", prefix=0x7F, collateral=25, start_height=1, has_rules=True)
FEE, STRANGER, VAULT = Decimal("0.001"), "0014" + "ee" * 20, "holder-hypernode-collateral"
FIRST, SECOND = (str(Node(NETWORK.prefix, bytes([it]) * 20, bytes(6))) for it in (1, 2))


@dataclass
class Transaction:
    """Its id also serves as its bytes, and an address is its script."""

    txid: str
    inputs: list[CoinId]
    outputs: list[tuple[str, Decimal]]
    signed: set[CoinId] = field(default_factory=set)
    # Whether a desktop wallet offers to increase its fee.
    is_replaceable: bool = False

    def decode(self) -> Json:
        outputs = [{"value": coins, "scriptPubKey": {"hex": script}} for script, coins in self.outputs]
        return {"txid": self.txid, "vin": [outpoint_of(it) for it in self.inputs], "vout": outputs}


@dataclass
class Wallet:
    # All its scripts begin with this, so it is all that a backup needs.
    seed: str
    # How many addresses it has given out.
    drawn: int = 0
    labels: dict[str, str] = field(default_factory=dict)
    locks: set[CoinId] = field(default_factory=set)
    # Its transactions that it has given up.
    abandoned: set[str] = field(default_factory=set)
    is_loaded: bool = True
    loads_at_start: bool = True
    has_keys: bool = True
    needs_passphrase: bool = False


def unpack_psbt(psbt: bytes) -> str:
    """The transaction in a PSBT of version 0."""
    assert psbt.startswith(b"psbt\xff\x01\x00\x20")
    return psbt[8:40].hex()


class Computer(ExitStack):
    def __init__(self, *, stores_locks: bool = False) -> None:
        super().__init__()
        self.stores_locks, self.ignores_locks, self.has_startupnotify = stores_locks, False, True
        self.program, self.port, self.is_syncing, self.height = "/LitecoinCore:0.21.4/", 9332, False, 1
        # Why a command that the node runs would fail before it begins.
        self.shell_problem: str | None = None
        # The transactions that the node has passed on and does not show yet. None if it shows each at once.
        self.held_back: list[str] | None = None
        self.numbers, self.network = count(1), NETWORK
        self.made: dict[str, Transaction] = {}
        # Each transaction that was sent, with its confirmations. Those in `evicted` have left the mempool.
        self.sent: dict[str, int] = {}
        self.evicted: set[str] = set()
        self.wallets: dict[str, Wallet] = {}

        memory = "/dev/shm" if Path("/dev/shm").is_dir() else None
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory(dir=memory)))
        self.conf = self.folder / "litecoin.conf"
        self.log = self.folder / "debug.log"
        self.start_node()
        self.said = self.enter_context(patch("sys.stderr", io.StringIO()))
        self.keyboard = self.enter_context(patch("sys.stdin", io.StringIO()))
        self.enter_context(patch("hypernode_wallet.holder.relock.Rpc", self.reach))
        self.enter_context(patch("hypernode_wallet.holder.start_lock.run_as_node", self.try_command))
        self.enter_context(patch("hypernode_wallet.holder.start_lock.FIRST_RUN_SECONDS_MAX", 0))
        # What happens while the tool waits.
        self.meanwhile = self.enter_context(patch("time.sleep"))
        self.add_wallet("holder")

    # The tool

    def connect(self, wallet: str = "holder") -> "CoinNode":
        return CoinNode(self, wallet)

    def reach(self, url: str, cookie: Path) -> "CoinNode":
        node = self.connect("")
        node.is_reached = url == f"127.0.0.1:{self.port}" and Rpc(url, cookie).read_login() == self.login
        return node

    def register(self, node: str = FIRST, wallet: str = "holder", **options: Any) -> Json:
        """Unless the test says otherwise, the holder does without a lasting lock."""
        options.setdefault("temporary_lock", "lock_at_start" not in options)
        return register(HolderOptions(node, **options), self.network, self.connect(wallet))

    def change(self, node: str = FIRST, **options: Any) -> Json:
        return change(HolderOptions(node, **options), self.network, self.connect())

    def leave(self, node: str = FIRST, **options: Any) -> Json:
        return leave(HolderOptions(node, **options), self.network, self.connect())

    def holdings(self, *, lock_at_start: bool = False) -> Json:
        return holdings(self.network, self.connect(), None, lock_at_start=lock_at_start, as_json=True)

    # The holder

    def type_answers(self, text: str, *, at_terminal: bool = True) -> None:
        self.keyboard.__init__(text)
        self.keyboard.isatty = self.said.isatty = lambda: at_terminal

    def add_wallet(self, name: str) -> str:
        """Returns one of its addresses."""
        self.wallets[name] = Wallet(f"0014{len(self.wallets):02x}")
        return self.connect(name).getrawchangeaddress()

    def receive(self, coins: int | str, wallet: str = "holder") -> None:
        self.sent[self.make([], [(self.connect(wallet).getrawchangeaddress(), Decimal(coins))]).txid] = 1

    def pay(self, coins: Decimal) -> None:
        """An ordinary payment, without the tool."""
        node = self.connect()
        funded = node.fundrawtransaction(self.make([], [(STRANGER, coins)]).txid, {})["hex"]
        node.sendrawtransaction(node.signrawtransactionwithwallet(funded)["hex"])

    def fill_vault(self, **options: Any) -> None:
        """Leaves what release 0.7.0 has left after a registration."""
        self.type_answers("yes\n", at_terminal=False)
        self.register(to=self.add_wallet(VAULT), **options)
        self.wallets[VAULT].is_loaded = self.wallets[VAULT].loads_at_start = False
        self.mine()

    def restart(self) -> None:
        for it in self.wallets.values():
            it.is_loaded, it.locks = it.loads_at_start, it.locks if self.stores_locks else set()
        self.start_node()

        # The node runs the command before it has read its mempool again.
        self.evicted, waiting = set(self.sent) - self.mined, self.evicted
        if self.has_startupnotify:
            self.notify("startupnotify")
        self.evicted = waiting

    def restore_backup(self) -> None:
        self.wallets["holder"] = Wallet(self.wallets["holder"].seed)

    # The node's process

    def start_node(self) -> None:
        """It reads its .conf only now."""
        self.read_conf = Conf.read(self.conf)
        self.port = int(self.read_conf.get("rpcport") or 9332)
        (cookie := self.folder / ".cookie").write_text(f"__cookie__:{next(self.numbers)}")
        self.login = f":{password}" if (password := self.read_conf.get("rpcpassword")) else cookie.read_text()
        if password:
            cookie.unlink()

        self.write_log(f"Default data directory {self.folder}", f"Using data directory {self.folder}")
        self.write_log(f"Config file: {self.conf}" + ("" if self.conf.exists() else " (not found, skipping)"))
        if self.has_startupnotify and self.read_conf.find("startupnotify"):
            self.write_log('Config file arg: startupnotify="…"')

    def write_log(self, *lines: str) -> None:
        with self.log.open("a") as log:
            log.writelines(f"{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())} {line}\n" for line in lines)

    def notify(self, key: str) -> None:
        """Nobody sees whether the command fails."""
        for command in self.read_conf.get(key).split(" & "):
            if "relock" in command and not self.shell_problem:
                with suppress(Failure):
                    self.run_relock(command)

    def run_relock(self, command: str) -> None:
        words = shlex.split(command)
        run_command(parse_command_line(words[words.index("relock") :]))

    def try_command(self, command: str, _folder: Path) -> str | None:
        with patch.dict(os.environ, {TRIAL_VARIABLE: "1"}):
            try:
                self.run_relock(command)
            except Failure as failure:
                return str(failure)
        return None

    # The chain

    def make(self, inputs: list[CoinId], outputs: list[tuple[str, Decimal]]) -> Transaction:
        it = Transaction(f"{next(self.numbers):064x}", inputs, outputs)
        self.made[it.txid] = it
        return it

    @property
    def mined(self) -> set[str]:
        return {txid for txid, depth in self.sent.items() if depth}

    def mine(self) -> None:
        self.sent |= {it: 1 for it in self.sent if it not in self.evicted}
        self.height += 1
        self.write_log("UpdateTip: new best=…")
        if not self.is_syncing:
            self.notify("blocknotify")

    def show_held_back(self) -> None:
        self.sent |= dict.fromkeys(self.held_back or [], 0)
        self.held_back = None

    def evict(self) -> None:
        self.evicted = set(self.sent) - self.mined

    def list_unspent(self, without: set[str] | None = None) -> dict[CoinId, tuple[str, Decimal]]:
        alive = [self.made[it] for it in self.sent if it not in (self.evicted if without is None else without)]
        spent = {coin for it in alive for coin in it.inputs}
        outputs = (((it.txid, vout), output) for it in alive for vout, output in enumerate(it.outputs))
        return {coin: output for coin, output in outputs if coin not in spent and output[1]}

    def list_registered(self) -> list[Collateral]:
        found = (read_collateral(self.network, it, self.made[it].decode()) for it in self.sent)
        unspent = self.list_unspent()
        return [it for it in found if it and it.coin in unspent]

    def balance(self, wallet: str = "holder") -> Decimal:
        seed = self.wallets[wallet].seed
        return sum((coins for script, coins in self.list_unspent().values() if script.startswith(seed)), Decimal(0))


class CoinNode(Rpc):
    """The coin's node with one wallet. Each method answers the call of its name."""

    def __init__(self, computer: Computer, name: str) -> None:
        super().__init__(f"127.0.0.1:{computer.port}", computer.conf)
        self.computer, self.name, self.is_reached = computer, name, True

    def for_wallet(self, name: str) -> "CoinNode":
        return CoinNode(self.computer, name)

    def call(self, method: str, *params: object, timeout: float | None = None) -> Any:
        if not self.is_reached:
            raise Unavailable("no answer from the coin's node")
        return getattr(self, method)(*params)

    def try_wrong_login(self) -> None:
        self.computer.write_log("ThreadRPCServer incorrect password attempt from 127.0.0.1:50000")

    def help(self, method: str) -> str:
        return f"{method} ... replaceable ..."

    def getnetworkinfo(self) -> Json:
        return {"subversion": self.computer.program, "relayfee": FEE / 100}

    def getbestblockhash(self) -> str:
        return f"block {self.computer.height}"

    def getindexinfo(self) -> Json:
        if not self.computer.has_startupnotify:
            raise RpcFailure("Method not found", RPC_METHOD_NOT_FOUND)
        return {}

    def getrpcinfo(self) -> Json:
        return {"logpath": str(self.computer.log)}

    def getblockchaininfo(self) -> Json:
        tip = {"blocks": self.computer.height, "bestblockhash": self.getbestblockhash()}
        return {"chain": "main", "initialblockdownload": self.computer.is_syncing} | tip

    def estimatesmartfee(self, _blocks: int) -> Json:
        return {"feerate": FEE}

    def getmempoolinfo(self) -> Json:
        return {}

    def getrawmempool(self) -> list[str]:
        return list(set(self.computer.sent) - self.computer.mined - self.computer.evicted)

    def gettxout(self, txid: str, vout: int) -> Json | None:
        output = self.computer.list_unspent().get((txid, vout))
        return {"value": output[1]} if output else None

    def validateaddress(self, address: str) -> Json:
        return {"isvalid": address.startswith("0014"), "scriptPubKey": address}

    def decodescript(self, script: str) -> Json:
        return {"address": script}

    def decoderawtransaction(self, txid: str) -> Json:
        return self.computer.made[txid].decode()

    def createrawtransaction(self, inputs: list[Json], outputs: Json) -> str:
        scripts = [(f"6a{len(it) // 2:02x}{it}", 0) if to == "data" else (to, it) for to, it in outputs.items()]
        coins = [(it["txid"], it["vout"]) for it in inputs]
        made = self.computer.make(coins, [(script, Decimal(it)) for script, it in scripts])
        made.is_replaceable = any(it.get("sequence", 0) < 2**32 - 2 for it in inputs)
        return made.txid

    def sendrawtransaction(self, txid: str) -> str:
        computer, it = self.computer, self.computer.made[txid]
        unspent = computer.list_unspent()
        if not it.signed >= set(it.inputs) or not unspent.keys() >= set(it.inputs):
            raise RpcFailure("bad-txns-inputs-missingorspent", -25)
        assert 0 < sum(unspent[coin][1] for coin in it.inputs) - sum(coins for _, coins in it.outputs) < 10 * FEE

        if computer.held_back is not None:
            computer.held_back.append(txid)
            return txid
        computer.sent[txid] = 0
        computer.evicted.discard(txid)
        for wallet in computer.wallets.values():
            wallet.locks -= set(it.inputs)
        return txid

    def listwalletdir(self) -> Json:
        return {"wallets": [{"name": it} for it in self.computer.wallets]}

    def listwallets(self) -> list[str]:
        return [name for name, it in self.computer.wallets.items() if it.is_loaded]

    def loadwallet(self, name: str) -> None:
        self.computer.wallets[name].is_loaded = True

    # The wallet

    @property
    def wallet(self) -> Wallet:
        if not (it := self.computer.wallets[self.name]).is_loaded:
            raise RpcFailure("Requested wallet does not exist or is not loaded", -18)
        return it

    def owns(self, coin: CoinId) -> bool:
        return self.computer.made[coin[0]].outputs[coin[1]][0].startswith(self.wallet.seed)

    def unloadwallet(self) -> None:
        self.wallet.locks = self.wallet.locks if self.computer.stores_locks else set()
        self.wallet.is_loaded = False

    def getwalletinfo(self) -> Json:
        facts = {"walletname": self.name, "private_keys_enabled": self.wallet.has_keys, "immature_balance": 0}
        return facts | ({"unlocked_until": 0} if self.wallet.needs_passphrase else {})

    def getrawchangeaddress(self) -> str:
        self.wallet.drawn += 1
        return f"{self.wallet.seed}{next(self.computer.numbers):038x}"

    def getnewaddress(self, label: str) -> str:
        self.setlabel(address := self.getrawchangeaddress(), label)
        return address

    def setlabel(self, address: str, label: str) -> None:
        self.wallet.labels[address] = label

    def listreceivedbyaddress(self, confirmations: int, with_empty: bool, with_watched: bool) -> list[Json]:
        assert confirmations == 0 and with_empty and with_watched
        outputs = [(txid, script) for txid in self.computer.sent for script, _ in self.computer.made[txid].outputs]
        return [
            {"address": address, "label": label, "txids": [txid for txid, script in outputs if script == address]}
            for address, label in self.wallet.labels.items()
        ]

    def getaddressinfo(self, address: str) -> Json:
        return {"ismine": address.startswith(self.wallet.seed), "labels": [self.wallet.labels.get(address, "")]}

    def listlockunspent(self) -> list[Json]:
        return [outpoint_of(it) for it in self.wallet.locks]

    def lockunspent(self, unlock: bool, outpoints: list[Json], is_persistent: bool = False) -> None:
        assert unlock is False
        if is_persistent and not self.computer.stores_locks:
            raise RpcFailure("lockunspent unlock ( [...] )", -1)
        if not self.computer.ignores_locks:
            self.wallet.locks |= {(it["txid"], it["vout"]) for it in outpoints}

    def is_unsafe(self, txid: str) -> bool:
        """Whether a transaction is not mined, and spends coins of another wallet."""
        return not self.computer.sent[txid] and not all(map(self.owns, self.computer.made[txid].inputs))

    def listunspent(self, _least: int = 0, _most: int = 0, _only: object = (), with_unsafe: bool = True) -> list[Json]:
        """A transaction that has left the mempool still holds its inputs, until it is given up."""
        computer, wallet = self.computer, self.wallet
        return [
            outpoint_of(coin) | {"amount": coins, "confirmations": 1, "label": wallet.labels.get(script, "")}
            for coin, (script, coins) in computer.list_unspent(wallet.abandoned).items()
            if self.owns(coin) and coin not in wallet.locks and coin[0] not in computer.evicted
            if with_unsafe or not self.is_unsafe(coin[0])
        ]

    def list_entries(self, it: Transaction) -> Iterator[Json]:
        facts = {"txid": it.txid, "confirmations": self.computer.sent[it.txid], "time": int(it.txid, 16)}
        is_ours = any(map(self.owns, it.inputs))
        for vout, (_, coins) in enumerate(it.outputs):
            if is_ours:
                yield facts | {"category": "send", "amount": -coins, "abandoned": it.txid in self.wallet.abandoned}
            elif self.owns((it.txid, vout)):
                yield facts | {"category": "receive", "amount": coins}

    def listsinceblock(self) -> Json:
        sent = (self.computer.made[txid] for txid in self.computer.sent)
        return {"transactions": [entry for it in sent for entry in self.list_entries(it)]}

    def gettransaction(self, txid: str, _watched: bool = False) -> Json:
        if txid not in self.computer.sent or not any(self.list_entries(self.computer.made[txid])):
            raise RpcFailure("Invalid or non-wallet transaction id", RPC_INVALID_ADDRESS_OR_KEY)
        return {"hex": txid, "confirmations": self.computer.sent[txid]}

    def abandontransaction(self, txid: str) -> None:
        self.wallet.abandoned.add(txid)

    def fundrawtransaction(self, txid: str, options: Json) -> Json:
        made = self.computer.made
        inputs, outputs = made[txid].inputs.copy(), made[txid].outputs.copy()
        if not all(map(self.owns, inputs)) or not (self.wallet.has_keys or options.get("includeWatching")):
            raise RpcFailure("Insufficient funds", -4)
        if options.get("subtractFeeFromOutputs"):
            outputs[0] = outputs[0][0], outputs[0][1] - FEE

        listed = sorted(self.listunspent(), key=lambda it: it["amount"] % NETWORK.collateral != 0)
        free = [coin for it in listed if (coin := (it["txid"], it["vout"])) not in inputs]
        while (rest := sum(made[t].outputs[n][1] for t, n in inputs) - sum(it for _, it in outputs) - FEE) < 0:
            if not free:
                raise RpcFailure("Insufficient funds", -4)
            inputs.append(free.pop(0))

        outputs += [(options.get("changeAddress") or self.getrawchangeaddress(), rest)] if rest else []
        funded = self.computer.make(inputs, outputs)
        funded.is_replaceable = made[txid].is_replaceable or options.get("replaceable", True)
        return {"hex": funded.txid, "fee": FEE}

    def signrawtransactionwithwallet(self, txid: str) -> Json:
        if self.wallet.needs_passphrase:
            raise RpcFailure("Please enter the wallet passphrase with walletpassphrase first", -13)
        it = self.computer.made[txid]
        it.signed |= {coin for coin in it.inputs if self.owns(coin) and self.wallet.has_keys}
        return {"hex": txid, "complete": it.signed == set(it.inputs)}

    def walletprocesspsbt(self, psbt: str, sign: bool) -> Json:
        if sign:
            self.signrawtransactionwithwallet(unpack_psbt(base64.b64decode(psbt)))
        return {"psbt": psbt}
