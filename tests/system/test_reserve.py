"""A member that writes without pause fills no disk, and can be voted out (`docs/operate/storage.md`)."""

import shutil
import time

from lib import internet
from lib.cluster import Cluster
from lib.waiting import wait

MIB = 1 << 20
DISK_MIB, RESERVE_MIB = 64, 8
# Runs `hypernode write` again and again, with a text of 60,000 bytes.
FLOOD = 'text=$(head -c 45000 /dev/urandom | base64 -w0); while :; do "$0" write --config "$1" "$text" || sleep 1; done'


def free_bytes(board):
    return shutil.disk_usage(board.directory).free


def codes(board):
    return {reason["code"] for reason in board.ask("status")["reasons"]}


def test_member_that_writes_without_pause_fills_no_disk(network):
    anna, ben, cleo, hog = boards = [network.add_home(name) for name in ("anna", "ben", "cleo", "hog")]
    small = [anna, ben]
    for board in small:
        network.mount_tmpfs(board.directory, DISK_MIB)
    anna.forward_port()
    anna.found()
    for board in boards[1:]:
        board.join(anna.invite("--address", anna.public_address))
    anna.admit(ben, cleo, hog)
    wait("four voters", 120 + network.rounds(12), lambda: [it["votes"] for it in hog.members().values()] == [True] * 4)
    for board in small:
        (board.directory / "photos").write_bytes(bytes(free_bytes(board) - (RESERVE_MIB + 2) * MIB))

    network.spawn(hog.machine, "flood", "sh", "-c", FLOOD, hog.program, hog.directory)
    wait("the refusal", network.rounds(10), lambda: "records_refused" in codes(hog) & codes(cleo))
    assert "refuses new records of hog" in anna.say("status")
    before, until = [free_bytes(it) for it in small], time.time() + 4 * network.round_seconds
    while time.time() < until:
        cleo.ask("write", "--wait", "the others still write")
    after = [free_bytes(it) for it in small]
    print(f"free bytes: {before}, and four rounds later {after}")
    # The hog may write a MiB in each round. The database file grows by whole MiB, which the others may cause once.
    assert all(old - new <= MIB and new > RESERVE_MIB * MIB / 2 for old, new in zip(before, after, strict=True))
    assert "disk space is short" in (network.directory / "flood.log").read_text()

    for board in (anna, ben, cleo):
        board.ask("members", "drop", "hog")
    wait("the drop", network.rounds(6), lambda: "dropped" in codes(hog))
    # `watch` tells of a condition when it has lasted for two minutes.
    wait("a message", 180, lambda: any(it.owner == "anna" and "nearly full" in it.text for it in network.ntfy.messages))
    assert not [it for it in network.ntfy.messages if it.owner == "hog" and "missed its turn" in it.text]


def test_one_small_disk_evicts_old_records_and_keeps_working(network):
    net = Cluster(network, 4)
    net.found("programs")
    small, disk = net[4], net[4].directory / "data/chain"
    network.mount_tmpfs(disk, 32)
    net.start()
    wait("the store", 120, lambda: small.run("kv", "put", "door", "open") is not None)
    batch, count = [{"topic": "bulk", "content": "x" * 60_000}] * 5, 120
    for number in range(count):
        # The writer leaves it to the small node to make room, however slow the machine is.
        wait("room", 90, lambda: net[1].write("tick") and small.request("/v1/status")["disk"]["room_bytes"] > 5 * MIB)
        assert net[1].request("/v1/records?wait=sealed", batch).get("sealed"), number

    assert "records_evicted" in codes(small)
    for path in "/v1/records?topic=bulk&from=1&limit=1", "/v1/stream?from=1":
        assert small.request(path)["error"]["code"] == "pruned"
    assert "evicted" in small.attempt("db", "export", network.directory / "export").stderr
    small.kill()
    assert small.ask("db", "check")["valid"]
    small.start()
    wait("the store after a restart", 60, lambda: small.run("kv", "get", "door") == "open")
    small.run("write", "--wait", "still here")
    assert "still here" in small.run("read", "--last", "1")

    small.stop()
    internet.sh(f"mount -o remount,size=384m {disk}")
    internet.sh(f"fallocate --length {shutil.disk_usage(disk).free - 3 * MIB} {disk}/other")
    net.settings["keep"] = "all"
    small.start()
    # Old records are not fetched into the last free space, so the node still follows the chain.
    began = wait("the node", 60, small.status)["round"]
    wait("three rounds", 90, lambda: net[1].write("tick") and small.status()["seal"]["round"] > began + 3)
    assert {"disk_reserve", "fetching_records"} <= set(codes(small))
    (disk / "other").unlink()
    first = "/v1/records?topic=bulk&from=1&limit=1"
    assert wait("the old records", 120, lambda: small.request(first).get("records")) == net[1].request(first)["records"]
