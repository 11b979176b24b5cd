"""A coin's node for a story with thousands of calls and blocks."""

import base64
import http.client
import json
from contextlib import closing
from decimal import Decimal

from ..coin_node import CoinNode
from ..waiting import wait

# A backup knows only this many addresses beyond those that were used.
KEY_POOL = 3


class QuickNode(CoinNode):
    node_options = ()
    # The options of its last start.
    start_options = ()

    def start_node(self, *options):
        self.start_options = options
        words = ["-regtest", f"-datadir={self.directory}", f"-rpcport={self.rpc_port}", f"-keypool={KEY_POOL}"]
        words += ["-listen=0", "-connect=0", "-dnsseed=0", "-dbcache=16", "-par=1"]
        # Regtest would check its whole index again for each block.
        words += ["-checkblockindex=0", "-checkmempool=0", "-checkblocks=1"]
        # A story may lie in the past, and the node would then think that it is still downloading.
        words += [f"-maxtipage={10**9}", *self.node_options, *options]

        # Debian's wrapper writes into the home directory.
        environment = self.network.environment | {"HOME": str(self.directory)}
        self.node = self.network.spawn_here(self.directory.name, "nice", self.daemon, *words, env=environment)
        wait("the coin's node", 120, self.has_loaded_mempool, pause=0.2)

    def has_loaded_mempool(self):
        return self.call("getmempoolinfo")["loaded"]

    def restart_node(self, *options):
        self.stop_node()
        self.start_node(*options)

    def call(self, method, *params, wallet=None, **named):
        """It starts no process."""
        request = json.dumps({"id": 0, "method": method, "params": named or params}, default="{:.8f}".format)
        path = f"/wallet/{wallet}" if wallet else "/"
        try:
            login = base64.b64encode(self.cookie.read_bytes()).decode()
            with closing(http.client.HTTPConnection("127.0.0.1", self.rpc_port, timeout=600)) as node:
                node.request("POST", path, request, {"Authorization": f"Basic {login}"})
                answer = json.loads(node.getresponse().read(), parse_float=Decimal)
        except (OSError, ValueError) as error:
            raise AssertionError(f"{method}: {error}") from None

        assert not answer.get("error"), f"{method}: {answer['error']}"
        return answer["result"]
