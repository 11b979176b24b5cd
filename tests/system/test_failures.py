"""What docs/internals/failures.md says, in running nodes. Choose a test with -k:

  tasks    lets the tasks beside the core fail, and come back; traces a message; sets a part's log level
  ledger   takes the PoW ledger away from a devnet, and gives it back
  replay   records a member through kills, a partition and writes (--size writes, 1000), and replays it

For `replay`, MUTANT may name a program with a patch of tests/mutants, whose replay must differ.
"""

import base64
import hashlib
import json
import os
import resource
import select
import signal
import socket
import struct
import time
from pathlib import Path

from lib.cluster import HTTP_PORT
from lib.commands import REPOSITORY, attempt, children, run
from lib.namespaces import PORT
from lib.waiting import wait


def task(node, name):
    return next((it for it in node.status().get("tasks", []) if it["name"] == name), {})


def is_back(node, name):
    return (found := task(node, name)) and found["restarts"] > 0 and found["down"] is None


def restart(node, *options):
    node.kill()
    node.start(*options)
    wait(f"{node} to answer", 180, node.status, pause=0.1)


def out_of_files(net):
    node = net[1]
    limits = resource.prlimit(node.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(node.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    clients = [socket.create_connection((node.ip, port)) for port in (PORT, HTTP_PORT)]
    clients.append(socket.socket(socket.AF_UNIX))
    clients[2].connect(str(node.socket))
    net[2].kill()

    def says_so():
        node.send_signal(signal.SIGUSR1)
        return all(f"status: {it} is down" in node.log.read_text() for it in ("listener", "api", "page", "dialler"))

    wait("four tasks to be down", 180, says_so)
    resource.prlimit(node.pid, resource.RLIMIT_NOFILE, limits)
    net[2].start()
    wait("the tasks to be back", 180, lambda: all(is_back(net[1], it) for it in ("listener", "api", "page")))
    wait("the dialler to be back", 180, lambda: task(net[1], "dialler")["down"] is None)
    assert "listener runs; restarts: " in node.attempt("status").stdout
    assert 'hypernode_task_up{task="page"} 1' in run("curl", "-s", f"http://{net[1].http}/metrics")


def port_is_taken(net):
    net[2].kill()
    with socket.socket(type=socket.SOCK_DGRAM) as other:
        net[1].kill()
        other.bind(("0.0.0.0", 6969))
        net[1].start()
        wait("the failure", 180, lambda: "UDP port 6969" in (task(net[1], "neighbours_ipv4").get("down") or ""))
        shown = json.loads(run("curl", "-s", f"http://{net[1].http}/overview"))["tasks"]
        assert [it["name"] for it in shown if it["down"]] == ["neighbours_ipv4"], shown
    wait("the task to be back", 180, lambda: is_back(net[1], "neighbours_ipv4"))
    net[2].start()


def store_is_killed(net):
    wait("a put", 180, lambda: net[1].run("kv", "put", "door", "open"))
    [store] = children(net[1].pid)
    os.kill(store, signal.SIGKILL)
    wait("the failure", 180, lambda: task(net[1], "store")["down"] or is_back(net[1], "store"), pause=0.05)
    # The read waits for the new process.
    assert net[1].run("kv", "get", "door").strip() == "open"
    wait("the task to be back", 180, lambda: is_back(net[1], "store"))


def log_is_not_read(net):
    net[2].kill()
    reader, writer = os.pipe2(os.O_NONBLOCK)
    while select.select([], [writer], [], 0)[1]:
        os.write(writer, bytes(4096))
    net[2].start(stderr=writer)
    wait("the failure", 180, lambda: task(net[2], "log").get("down"))
    os.read(reader, 1 << 20)
    wait("the task to be back", 180, lambda: task(net[2], "log")["down"] is None)
    assert b"lines are missing here" in os.read(reader, 1 << 20)


def recording_is_full(net):
    restart(net[2], "--record", net.directory / "full", "--record-limit", "0.3MiB")
    for _ in range(30):
        net[1].write("x" * 10_000)
    net[2].run("run", "--record", net.directory / "refused", fails=True)
    assert not list((net.directory / "refused").iterdir())
    assert "--record-limit" in task(net[2], "recorder")["down"]
    assert sum(it.stat().st_size for it in (net.directory / "full").iterdir()) <= 0.3 * 2**20
    assert "all effects are the same" in run(net[2].program, "replay", net.directory / "full")


def archive_is_blocked(net):
    (net.directory / "archive").touch()
    said = net[1].run("archive", "push", net.directory / "archive", fails=True)
    assert f"{net.directory}/archive" in said, said
    net[1].write("it goes on")


def message_is_traced(net):
    with open(net[1].config, "a") as config:
        config.write('\nlog = "warn,mempool=debug"\n')
    log = net[1].log
    net[1].send_signal(signal.SIGHUP)
    net[1].status()
    before = len(log.read_text())
    block = net[1].run("block", "--json", str(net[1].write("traced")["height"]))
    [message] = [it["id"] for it in json.loads(block)["messages"] if "traced" in json.dumps(it)]
    trace = json.loads(net[1].run("tx", "--json", "--trace", message))["trace"]
    assert [it["step"] for it in trace if it["step"] != "announced"] == ["accepted", "in_block", "sealed"], trace
    lines = log.read_text()[before:]
    assert f"accepted message {message}" in lines and " tip " not in lines and "INFO" not in lines, lines
    net[1].send_signal(signal.SIGUSR1)
    wait("the status in the log", 180, lambda: "status: height" in log.read_text()[before:])


def test_tasks_that_fail_are_shown_and_come_back(network):
    net = network.start_cluster(2, "programs")
    for step in (out_of_files, port_is_taken, store_is_killed, log_is_not_read, recording_is_full, archive_is_blocked,
                 message_is_traced):
        step(net)


def test_ledger_is_read_again_when_it_is_back(network):
    net = network.start_devnet(2, "--ledger")

    def is_read():
        return task(net[1], "ledger").get("down", "") is None

    wait("the ledger to be read", 180, is_read)
    [file] = net.directory.rglob("*.db")
    file.rename(net.directory / "elsewhere")
    wait("the failure", 180, lambda: task(net[1], "ledger").get("down"))
    (net.directory / "elsewhere").rename(file)
    wait("the ledger to be read again", 180, is_read)


def with_other_seed(data):
    """A file whose node would have made other choices."""
    at = data.index(b"\n") + 1
    while b'"seed":"' not in (body := data[at + 12 : at + 12 + struct.unpack_from(">I", data, at)[0]]):
        at += 12 + len(body)
    seed = body.index(b'"seed":"') + 8
    body = body[:seed] + b"0" * 64 + body[seed + 64 :]
    checksum = hashlib.blake2b(b"\5entry" + body, digest_size=32).digest()[:4]
    return data[: at + 8] + checksum + body + data[at + 12 + len(body) :]


def test_replay_has_the_recorded_effects(network, size):
    count, program, directory = size or 1_000, network.program, network.directory
    net, recording = network.start_cluster(4, "programs"), directory / "recording"
    restart(net[1], "--record", recording)
    wait("the pace", 180, lambda: net[1].status()["round"] > 5)

    def writes(number):
        for at in range(number):
            net[1 + at % 4].write("x")

    def cpu():
        return [int(Path(f"/proc/{it.pid}/schedstat").read_text().split()[0]) for it in net]

    before = cpu()
    writes(count * 9 // 10)
    recorded, *others = (after - it for it, after in zip(before, cpu(), strict=True))
    restart(net[1], "--record", recording)
    restart(net[2])
    # For the recorded member this is a partition.
    for sign in signal.SIGSTOP, signal.SIGCONT:
        for node in 2, 3, 4:
            net[node].send_signal(sign)
        time.sleep(2 * net.round_seconds)
    writes(count // 10)
    height = net[1].status()["tip"]["height"]
    for node in net:
        node.kill()

    begun = time.monotonic()
    whole = json.loads(run(program, "replay", "--json", recording))
    speed = whole["recorded_ms"] / 1000 / (time.monotonic() - begun)
    assert (whole["starts"], whole["difference"]) == (2, None) and whole["status"]["tip"]["height"] >= height, whole
    half = json.loads(run(program, "replay", "--json", "--until-event", str(whole["events"] // 2), recording))
    assert half["events"] == whole["events"] // 2 and half["status"]["tip"]["height"] < height
    until = time.strftime("%FT%TZ", time.gmtime(half["at"] // 1000))
    assert json.loads(run(program, "replay", "--json", "--until", until, recording))["at"] <= half["at"]

    data, changed = (recording / "000001.recording").read_bytes(), directory / "changed.recording"
    pem = (net[1].directory / "key.pem").read_text().split("\n")[1]
    seed = base64.b64decode(pem)[-32:]
    assert not any(it in data for it in (seed, seed.hex().encode(), pem.encode()))
    changed.write_bytes(with_other_seed(data))
    said = attempt(program, "replay", changed)
    assert said.returncode == 1 and " differs, first in effect " in said.stdout, said
    if mutant := os.environ.get("MUTANT"):
        said = attempt(REPOSITORY / mutant, "replay", recording)
        assert said.returncode == 1, said
        print(said.stdout[said.stdout.rindex("\nevent ") :])
    changed.write_bytes(data[:-3])
    assert "is cut off" in attempt(program, "replay", changed).stderr
    assert "begins later" in run(program, "replay", "--until", "2020-01-01T00:00:00Z", recording, fails=True)
    changed.write_bytes(data[:-100] + bytes([data[-100] ^ 1]) + data[-99:])
    assert "a checksum is wrong" in run(program, "replay", changed, fails=True)
    print(f"{whole['events']} events have the same effects, {speed:.1f} times as fast; "
          f"CPU beside the members that do not record: {recorded * len(others) / sum(others):.2f}")
