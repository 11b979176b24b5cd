"""All boards are lost, and the network comes back from one archive, by the steps of `docs/friends/recovery.md`.

HYPERNODE_EVM names a `hypernode-evm` that is built already.
"""

import base64
import contextlib
import http.client
import json
import os
import shutil
import subprocess

from lib.boards import entered, kill
from lib.waiting import wait

TOPICS = {"kv1:default", "evm1:default"}
ETCD_PORT, EVM_PORT = 2379, 8545
# The first account of every anvil, and the address of its first contract.
OWNER, COUNTER = "0xf39Fd6e51aad88F6F4ce6aB8827279cffFb92266", "0x5FbDB2315678afecb367f032d93F642f64180aa3"
# Signed by `cast mktx --chain 4242 --legacy`. The first creates a contract that counts its calls in slot 0, and the
# others call it. A snapshot is made when the calls are a quarter of the state, so the first is padded with zeros.
TRANSACTIONS = [
    "0xf9045a80843b9aca0083030d408080b904066012600c60003960126000f36000546001018060005560005260206000f3"
    + "00" * 1000
    + "822148a0b63c9bc9d14524b9fe044a6ed2ce98f12a52d84410629e781b7b930ad30bcb28a002f3b0deb95a8459116a1c7281"
    + "df43f5eafd8ede045f795e5536ad99a93ac9e5",
    "0xf86601843b9aca0083030d40945fbdb2315678afecb367f032d93f642f64180aa38080822148a071587911f919a9c6afa1"
    + "8733056f5fc394177910e78f0cddb753f5c0b3461ff5a0369e67076305c153bbc1244995e3ab17e53ee8769339e02010373a"
    + "c73a6a4753",
    "0xf86602843b9aca0083030d40945fbdb2315678afecb367f032d93f642f64180aa38080822148a0c8b3a141833ab4af68cc"
    + "c572473e68f597366131c0427943594d41f01e8e3b58a04086169ba0936221ae047901595ab50cd983b34de6f082ba99a131"
    + "7c4a8b3838",
    "0xf86603843b9aca0083030d40945fbdb2315678afecb367f032d93f642f64180aa38080822148a09e1e7e90c39565257968"
    + "3830caac0d71b94e4c872f2a95bfcadc14f3683595b6a07d125321c58c843b2ac1e4a4efe68e544f83c84d646e40a74dbaca"
    + "6d677d90d3",
]


def post(board, port, path, body):
    try:
        with entered(board.machine), contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, 60)) as server:
            server.request("POST", path, json.dumps(body), {"Content-Type": "application/json"})
            answer = json.load(server.getresponse())
    except (OSError, http.client.HTTPException) as error:
        raise AssertionError(f"{board}: {path}: {error}") from None
    assert "error" not in answer, answer
    return answer


def etcd(board, path, **body):
    return post(board, ETCD_PORT, f"/v3/{path}", body)


def ethereum(board, method, *params):
    return post(board, EVM_PORT, "/", {"jsonrpc": "2.0", "id": 1, "method": method, "params": params})["result"]


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def contents(board):
    """Every key with its revisions, every lease with its keys, and the contract."""
    leases = [etcd(board, "lease/timetolive", ID=it["ID"], keys=True) for it in etcd(board, "lease/leases")["leases"]]
    return {
        "keys": etcd(board, "kv/range", key=encoded("\0"), range_end=encoded("\0"))["kvs"],
        "leases": sorted((it["ID"], it["grantedTTL"], it["keys"]) for it in leases),
        "code": ethereum(board, "eth_getCode", COUNTER, "latest"),
        "count": int(ethereum(board, "eth_getStorageAt", COUNTER, "0x0", "latest"), 16),
        "balance": ethereum(board, "eth_getBalance", OWNER, "latest"),
    }


def pruned_topics(board):
    return {it["topic"] for it in board.ask("status")["spaces"] if it["calls_gone_below"] > 0}


def start_evm(network, evm, board):
    return network.spawn(board.machine, f"{board}-evm", evm, "--api", board.directory / "api.sock")


def found(network):
    anna, *friends = boards = [network.add_home(name) for name in ("anna", "ben", "cleo", "dora")]
    anna.forward_port()
    anna.found()
    for board in friends:
        board.join(anna.invite("--address", anna.public_address))
    anna.admit(*friends)
    wait("four votes", network.rounds(22), lambda: [it["votes"] for it in anna.members().values()] == [True] * 4)
    for board in boards:
        wait(f"{board} to be healthy", network.rounds(5), lambda it=board: it.fetch("/health")[0] == 200)
        # Snapshots are made a beat after a write, and a beat among friends takes half an hour.
        board.ask("members", "parameter", "beat_rounds=1")
    return boards


def write(board, part):
    lease = etcd(board, "lease/grant", TTL=86_400)["ID"]
    etcd(board, "kv/put", key=encoded(f"lock-{part}"), value=encoded(board.name), lease=lease)
    for number in range(3):
        board.ask("kv", "put", f"door-{part}-{number}", "open")
    ethereum(board, "eth_sendRawTransaction", TRANSACTIONS[part])


def replace_board(board, key, archive, peer):
    """Sets up an empty board from the key's backup and the archive."""
    settings = (board.directory / "conf.d/test.toml").read_text()
    shutil.rmtree(board.directory)
    (board.directory / "conf.d").mkdir(parents=True)
    (board.directory / "conf.d/test.toml").write_text(f'{settings}peers = "{peer}"\n')
    shutil.copy(archive / "network.toml", board.directory)
    words = [board.program, "key", "import", "key.pem"]
    subprocess.run(words, input=key, text=True, cwd=board.directory, check=True, capture_output=True)
    board._plug_in()
    board.ask("init", "--network", "network.toml", "--dir", ".")
    assert board.ask("archive", "restore", archive)["missing_snapshots"] == []
    board.ask("sign-state", "wait")


def test_every_key_lease_and_contract_comes_back_from_the_archive(network):
    evm, archive = os.environ["HYPERNODE_EVM"], network.directory / "archive"
    anna, ben, cleo, dora = boards = found(network)
    keys = {board: board.run("key", "export", "--secret").stdout for board in boards}
    begun = anna.execute(evm, "new", "default", "--api", "api.sock", "--chain-id", "4242", "--fund", f"{OWNER}=1ether")
    assert begun.returncode == 0, begun.stderr
    # Dora keeps the archive and does not run the EVM, so her push has to fetch its snapshot.
    chains = [start_evm(network, evm, board) for board in (anna, ben, cleo)]
    for board in (anna, ben, cleo):
        wait(f"the chain at {board}", 60, lambda it=board: ethereum(it, "eth_chainId"))
    ethereum(anna, "eth_sendRawTransaction", TRANSACTIONS[0])
    write(ben, 1)
    network.log("written")
    wait("old calls to be pruned", network.rounds(40), lambda: pruned_topics(anna) == TOPICS)
    floor = anna.ask("status")["kept"]["first_height"]
    wait("dora to prune further", network.rounds(10), lambda: dora.ask("status")["kept"]["first_height"] > floor)
    write(cleo, 2)
    before = contents(anna)
    assert (len(before["keys"]), len(before["leases"]), before["count"]) == (8, 2, 2)
    dora.ask("write", "--wait", "dora has all that")
    dora.ask("archive", "push", archive)
    assert "is whole" in dora.say("archive", "check", archive)
    network.log("pushed")
    anna.ask("kv", "put", "door-1-0", "this is lost")

    for process in chains:
        kill(process)
    for board in boards:
        board.cut_power()
    for board in boards:
        replace_board(board, keys[board], archive, anna.public_address)
    for board in boards:
        board.start()
        start_evm(network, evm, board)
    network.log("restored")
    for board in boards:
        assert wait(f"the programs of {board}", network.rounds(15), lambda it=board: contents(it)) == before
        assert pruned_topics(board) == TOPICS, "it could have run all calls again"
    wait("a seal", network.rounds(10), lambda: dora.run("write", "--wait", "we are back").returncode == 0)
    write(dora, 3)
    after = contents(ben)
    assert (len(after["keys"]), len(after["leases"]), after["count"]) == (12, 3, 3)
