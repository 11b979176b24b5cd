"""Commands and routes get the input that people really give them, and say what is true when they refuse."""

import gzip
import json
import re
import shutil
import subprocess

from lib.cluster import Node
from lib.commands import attempt, run
from lib.waiting import wait


def piped(data, *words):
    return subprocess.run(words, input=data, capture_output=True, timeout=60)


def post(node, path, data, *options):
    words = ["curl", "-s", "--unix-socket", node.socket, *options, "--data-binary", "@-", f"http://node{path}"]
    return json.loads(piped(data, *words).stdout)


def make_listen(node):
    """Restarts a node so that it refuses all writes until the next beat."""
    node.stop()
    node.run("sign-state", "wait")
    node.start()
    wait("the node to listen", 60, lambda: "first listens" in node.attempt("status").stdout)


def check_revoking(node):
    def revoke(data, *options):
        return json.loads(piped(data, *node.command("invite", "--revoke", "--json", *options)).stdout)

    lines = [node.ask("invite", "--address", f"{node.ip}:6969")["invitation"] for _ in range(4)]
    assert revoke(b"no invitation\n")["error"]["code"] == "invitation"
    assert revoke(f"Hi,\r\n> {lines[0][:70]}\r\n> {lines[0][70:]}\r\n".encode())["revoked"] == 1
    assert revoke(lines[1].encode(), "--all")["revoked"] == 3
    node.ask("invite", "--address", f"{node.ip}:6969")
    assert revoke(b"")["revoked"] == 1


def check_compressed_input(node):
    packed = gzip.compress(b'[{"content": "one"}]')
    for path in ["/v1/records", "/v1/kv/txn"]:
        assert post(node, path, packed, "-H", "Content-Encoding: gzip")["error"]["code"] == "compressed"
    assert "compressed" in post(node, "/v1/records", packed)["error"]["message"]
    assert b"is compressed" in piped(packed, *node.command("write")).stderr
    assert "numbers" in post(node, "/v1/records", b'[{"content": "one"}]', "-H", "Content-Encoding: utf-8")


def check_import_of_pzstd(net, node):
    export = piped(b"", *node.command("db", "export")).stdout
    file, other = net.directory / "export.zst", net.directory / "other"
    file.write_bytes(piped(export, "pzstd", "-c").stdout)
    run(node.program, "init", "--network", net.file, "--dir", other)
    run(node.program, "db", "import", file, "--config", other / "hypernode.toml")


def check_low_port(net, node):
    home = net.directory / "nobody"
    run(node.program, "init", "--network", net.file, "--dir", home)
    program = shutil.copy(node.program, home)
    run("chown", "-R", "nobody", home)
    run("chmod", "a+rX", net.network.directory, net.directory, net.file)
    words = ["setpriv", "--reuid", "nobody", program, "run", "--config", home / "hypernode.toml"]
    process = net.network.spawn_here("nobody", "env", "HYPERNODE_HTTP=home", "HYPERNODE_LISTEN=127.0.0.1:7000", *words)
    log = net.network.directory / "nobody.log"
    wait("the advice", 30, lambda: "net.ipv4.ip_unprivileged_port_start=80" in log.read_text())
    process.terminate()


def check_refused_change_of_headers(node):
    def saved_headers():
        return attempt("grep", "-rhoaE", "(old|new)-secret", node.directory / "data").stdout.split()

    node.run("monitor", "add", "shop", "http://127.0.0.1:9/", "--header", "X-Key: old-secret")
    make_listen(node)
    change = {"action": "change", "name": "shop", "headers": ["X-Key: new-secret"]}
    assert node.request("/v1/monitors", change)["error"]["code"] == "not_ready"
    assert set(saved_headers()) == {"old-secret"}


def test_one_member_with_untidy_input(network):
    net = network.start_cluster(1, "programs")
    node = net[1]
    assert node.attempt("run").returncode == 75
    check_revoking(node)
    check_compressed_input(node)
    check_import_of_pzstd(net, node)
    check_low_port(net, node)
    check_refused_change_of_headers(node)


def test_commands_that_a_devnet_prints_work_at_the_first_try(network):
    net, log = network.start_devnet(4, "--no-records"), network.directory / "devnet.log"
    status = net[1].request("/v1/status")
    assert status["rules"]["pace_ms"] and status["switch"]["height"] == 0, "no vote is left to wait for"
    hints = dict(re.findall(r"^([a-z ]+): (.*)", log.read_text(), re.MULTILINE))
    for name in ("store a value", "write something", "log in there"):
        run("sh", "-c", hints[name])
    assert net[3].run("kv", "get", "door").strip() == "open"
    assert hints["end a node"] == f"kill -9 {net[2].pid}  # node-2"


def test_refusals_are_true_while_a_node_listens_and_without_a_quorum(network):
    net = network.start_cluster(4, "programs")
    wait("an idle round", 60, lambda: "idle: nothing" in net[1].run("round"))
    make_listen(net[4])
    said = net[4].attempt("kv", "put", "door", "open").stderr
    assert "nothing was written" in said and "may still" not in said, said

    for node in (net[2], net[3]):
        node.stop()
    said = wait("the loss of the quorum", 30, lambda: "no write could be sealed" in (it := net[1].run("round")) and it)
    assert "idle: nothing" not in said
    assert net[1].run("members").split().count("up") == 2
    said = net[1].attempt("kv", "get", "door").stderr
    assert "--stale" in said and "nothing was changed" not in said and "if this was a write" not in said, said


def test_key_from_key_new_writes_soon_after_its_start_with_one_member_off(network):
    net = network.start_cluster(4, "programs")
    emil = Node(net, 5)
    key = emil.make_key()
    run(emil.program, "init", "--network", net.file, "--dir", emil.directory)
    for node in net:
        node.run("members", "admit", "emil", key)
    wait("the admission", 60, lambda: re.search("^emil ", net[1].run("members"), re.MULTILINE))
    wait("an idle round", 60, lambda: "idle: nothing" in net[1].run("round"))
    net[4].stop()
    emil.start()
    wait("the newcomer's write", 30, lambda: emil.attempt("write", "--wait", "hello").returncode == 0)
