"""A chain of the EVM beside boards, with one contract that counts its calls. It needs no wallet."""

from .boards import kill
from .spaces import post
from .waiting import wait

EVM = "evm1:default"
RPC_PORT = 8545
# Adds one to storage slot 0.
CODE = bytes.fromhex("5f546001015f5500")
DEPLOY = b"\x67" + CODE + bytes.fromhex("5f5260086018f3")
# Any signature belongs to some account, and gas costs nothing. So each transaction is the first of a new account.
MADE_UP_SIGNATURE = [b"\x1b", b"\x22" * 32, b"\x22" * 32]


def transaction(to, data):
    """In RLP, which is this simple for fields of less than 56 bytes."""
    fields = [b"", b"", (200_000).to_bytes(3, "big"), to, b"", data, *MADE_UP_SIGNATURE]
    body = b"".join(it if len(it) == 1 and it[0] < 128 else bytes([128 + len(it)]) + it for it in fields)
    return "0x" + (bytes([0xF8, len(body)]) + body).hex()


def rpc(board, method, *params):
    answer = post(board, RPC_PORT, "/", {"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
    assert "result" in answer, f"{board}: {method}: {answer}"
    return answer["result"]


class Counter:
    def __init__(self, boards, program):
        self.processes, self.receipts = {}, []
        first = boards[0]
        made = first.execute(program, "new", "default", "--chain-id", "4242", "--api", first.directory / "api.sock")
        assert made.returncode == 0, made.stderr
        for board in boards:
            self.start(board, program)
        for board in boards:
            wait(f"the chain at {board}", 60, lambda it=board: rpc(it, "eth_chainId"))
        self._send(first, b"", DEPLOY)
        self.address = self.receipts[0]["contractAddress"]

    def start(self, board, program):
        words = [program, "--api", board.directory / "api.sock"]
        self.processes[board] = board.network.spawn(board.machine, f"{board}-evm", *words)

    def stop(self, board):
        kill(self.processes[board])

    def increment(self, board):
        self._send(board, bytes.fromhex(self.address[2:]), len(self.receipts).to_bytes(2, "big"))

    def check(self, board):
        """The board has the count, and each receipt as it was first given. A receipt has the hash of its block."""
        assert int(rpc(board, "eth_getStorageAt", self.address, "0x0", "latest"), 16) == len(self.receipts) - 1
        for receipt in self.receipts:
            assert rpc(board, "eth_getTransactionReceipt", receipt["transactionHash"]) == receipt

    def _send(self, board, to, data):
        sent = rpc(board, "eth_sendRawTransaction", transaction(to, data))
        self.receipts.append(rpc(board, "eth_getTransactionReceipt", sent))
        assert self.receipts[-1]["status"] == "0x1"
