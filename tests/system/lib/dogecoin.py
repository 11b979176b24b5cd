"""Dogecoin Core 1.14, from the folder that DOGECOIN_PROGRAMS names. It is a fork of Bitcoin 0.14.

A node has a single wallet, so each wallet of a story gets a node of its own, which `node_of` returns. The coin itself
is the miner's node, and the others are its peers. So a transaction is mined only if a peer's relay rules let it pass.
"""

from .coin_node import RPC_PORT, CoinNode
from .litecoin import COLLATERAL, Litecoin
from .waiting import wait

# A node's port for peers is this far above its first port for calls.
PEER_PORT_OFFSET = 1000
# Regtest alone would relay transactions that the main chain does not.
MAIN_CHAIN_RULES = ("-acceptnonstdtxn=0",)


class WalletNode(CoinNode):
    """The node of one wallet."""

    name = "dogecoin"

    def __init__(self, miner, directory, rpc_port):
        super().__init__(miner.network, directory, rpc_port)
        self.miner = miner
        self.peer_port = rpc_port + PEER_PORT_OFFSET
        self.is_connected = False

        # A node delays transactions by some seconds, except to a peer on its whitelist.
        self.node_options = (*MAIN_CHAIN_RULES, "-whitelist=127.0.0.1", "-whitelistforcerelay=0")
        self.node_options += ("-listen=1", f"-bind=127.0.0.1:{self.peer_port}", "-listenonion=0", "-discover=0")
        directory.mkdir()
        self.conf.write_text(f"rpcport={rpc_port}\n")

    def start_node(self, *options, alone=False):
        """A node that starts `alone` gets no blocks until `connect`."""
        self.is_connected = False
        super().start_node(*options)
        if not alone:
            self.connect()

    def connect(self):
        self.miner.call("addnode", f"127.0.0.1:{self.peer_port}", "onetry")
        wait("the miner to connect", 120, self.has_greeted_peer, pause=0.1)
        self.is_connected = True
        self.wait_for_blocks()

    def has_greeted_peer(self):
        return any("verack" in peer["bytesrecv_per_msg"] for peer in self.call("getpeerinfo"))

    def wait_for_blocks(self):
        def has_newest_block():
            return self.call("getbestblockhash") == self.miner.call("getbestblockhash")

        wait(f"{self.directory.name} to get the newest block", 120, has_newest_block, pause=0.1)

    def wait_for_relay(self):
        def is_relayed():
            return set(self.call("getrawmempool")) <= set(self.miner.call("getrawmempool"))

        wait(f"the miner to take the transactions of {self.directory.name}", 60, is_relayed, pause=0.1)


class Dogecoin(Litecoin):
    name = "dogecoin"
    # The miner goes by fees alone. By default, the first transaction of a block may pay anything.
    node_options = ("-listen=0", "-blockprioritysize=0", *MAIN_CHAIN_RULES)
    first_height = 70

    def __init__(self, network):
        self.wallet_nodes = {}
        super().__init__(network)

    def write_conf(self):
        self.conf.write_text(f"rpcport={RPC_PORT}\n")

    def mine_first_blocks(self):
        self.mine_in_the_past(self.first_height)

    def start_node(self, *options):
        super().start_node(*options)
        for peer in self.list_peers():
            peer.connect()

    def list_peers(self):
        return [node for node in self.wallet_nodes.values() if node.is_running and node.is_connected]

    def wallet(self, name):
        with self.lock:
            if name != "miner" and name not in self.wallet_nodes:
                rpc_port = RPC_PORT + 10 * (len(self.wallet_nodes) + 1)
                self.wallet_nodes[name] = WalletNode(self, self.network.directory / f"dogecoin-{name}", rpc_port)
                self.wallet_nodes[name].start_node()
        return name

    def node_of(self, wallet):
        return self if wallet in (None, "miner") else self.wallet_nodes[wallet]

    def url_of(self, wallet):
        return f"127.0.0.1:{self.node_of(wallet).rpc_port}"

    def call(self, *words, wallet=None):
        return CoinNode.call(self.node_of(wallet), *words)

    def mine(self, blocks=1):
        with self.lock:
            for peer in self.list_peers():
                peer.wait_for_relay()
            super().mine(blocks)
            for peer in self.list_peers():
                peer.wait_for_blocks()

    def sell(self, name):
        txid, vout = self.registered[name]["output"].split(":")
        inputs = [{"txid": txid, "vout": int(vout)}]
        unsigned = self.call("createrawtransaction", inputs, {self.mining_address: COLLATERAL - 1})
        signed = self.call("signrawtransaction", unsigned, wallet=name)["hex"]
        return self.confirm(self.call("sendrawtransaction", signed, wallet=name), name)
