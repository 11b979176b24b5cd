"""Who gets in, what they see, and that they stay out once the owner has shut them out."""

import http.client
import json
import re
import tomllib
from pathlib import Path

from lib.cluster import Cluster
from lib.commands import REPOSITORY, attempt, run
from lib.etcd import ETCDCTL, etcdctl, needs_etcd
from lib.gateway import coded
from lib.waiting import wait

HTTP, STORE, GATEWAY = "127.0.0.1:8080", "127.0.0.1:2379", "127.0.0.1:2479"
DOOR = {"key": coded("door")}
# No hash or address can contain this by chance.
SECRET = "topsecret"


def send(host, path, token=None, body=None):
    """Sends a request, and returns its connection."""
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
    # In one piece, since a server may refuse the head and hang up before the body has come.
    connection = http.client.HTTPConnection(host, timeout=60)
    pieces, send_bytes = [], connection.send
    connection.send = pieces.append
    connection.request("GET" if body is None else "POST", path, None if body is None else json.dumps(body), headers)
    send_bytes(b"".join(pieces))
    return connection


def ask(*request):
    """The status and the text of the answer."""
    try:
        answer = send(*request).getresponse()
        return answer.status, answer.read().decode()
    except ConnectionError as error:
        raise AssertionError(error) from error


def found_alone(network, **settings):
    net = Cluster(network, 1, **{"http": HTTP, "etcd": STORE} | settings)
    net.found("programs")
    return net[1]


def start(node):
    node.start()
    wait("the store", 180, lambda: node.run("kv", "put", "door", "open") is not None)
    return node


def new_token(node, *words):
    return node.ask("token", "new", *words)["token"]


def start_gateway(network, hosts, token):
    variables = [f"HYPERNODE_TOKEN={token}", "HYPERNODE_GATEWAY_TOKEN=own"]
    words = ["--dir", network.directory / "gateway", "--nodes", ",".join(hosts), "--listen", GATEWAY, "--require-token"]
    network.spawn_here("gateway", "env", *variables, network.program, "gateway", *words)
    wait("the gateway", 60, lambda: ask(GATEWAY, "/v3/kv/range", "own", DOOR)[0] == 200)


def reset_password(node):
    """Returns the token that may set a new one."""
    return json.loads(node.run("page", "--reset-password", "--json"))["link"].split("#token=")[1]


def test_no_route_shows_a_secret_to_a_reader(network):
    node = start(found_alone(network, log="debug", contact=f"http://127.0.0.1:9/{SECRET}"))
    sender = network.directory / "send"
    sender.write_text('#!/bin/sh\necho "cannot reach $HN_TO" >&2\nexit 1\n')
    sender.chmod(0o755)
    node.spawn("watch", *node.command("watch", "--on-change", sender))
    wait("the sender", 60, lambda: node.status()["alerts"]["is_sending"])
    node.request("/v1/watch", {"test": True})
    wait("the sender's error", 60, lambda: SECRET in (node.status()["alerts"]["error"] or ""))
    web = {"name": "web", "target": f"http://me:{SECRET}@{HTTP}/health", "headers": [f"X-Key: {SECRET}"]}
    assert "error" not in node.request("/v1/monitors", web)
    job = node.request("/v1/monitors", {"name": "job", "kind": "job", "every_seconds": 3600, "public": True})
    wait("the monitors' records", 60, lambda: node.request("/v1/monitors/job")["sealed"])
    invitation = node.request("/v1/invitations", {"action": "line", "address": "192.0.2.1:6969"})["invitation"]
    owner = new_token(node, "owner", "--write")
    secrets = [SECRET, coded(f"me:{SECRET}"), job["ping_path"].removeprefix("/ping/"), invitation, owner]

    routes = json.loads((REPOSITORY / "docs/reference/openapi.json").read_text())["paths"]
    paths = [path for path, methods in routes.items() if "get" in methods]
    paths = {re.sub("{.*}", name, path) for path in paths for name in ("1", "web", "job")}
    paths -= {"/v1/stream", "/v1/health/stream", "/v1/kv/changes"}
    for token in None, new_token(node, "reader"), new_token(node, "data", "--write-data"):
        for path in paths:
            text = ask(HTTP, path, token)[1]
            assert not [it for it in secrets if it in text], path
    assert not [it for it in secrets if it in node.log.read_text()]
    assert all(SECRET in ask(HTTP, path, owner)[1] for path in ("/v1/settings", "/v1/watch", "/v1/status"))
    status = attempt("env", f"HYPERNODE_TOKEN={token}", node.program, "status", "--api", f"http://{HTTP}")
    assert "only the node's owner may see why" in status.stdout, status


def test_owner_shuts_out_on_a_full_disk_and_for_good(network):
    disk = network.directory / "disk"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=64m,mode=700", "none", disk)
    try:
        node = found_alone(network)
        node.config.write_text(re.sub("(?m)^data_dir = .*", f'data_dir = "{disk}"', node.config.read_text()))
        check_full_disk(start(node), disk)
    finally:
        run("umount", "--lazy", disk)


def check_full_disk(node, disk):
    def log_in(path, token=None, **body):
        status, text = ask(HTTP, path, token, body)
        assert status == 200, text
        return json.loads(text)["token"]

    def works(token):
        return {200: True, 401: False}[ask(HTTP, "/v1/settings", token)[0]]

    phone, laptop = log_in("/claim", reset_password(node), password="the first"), log_in("/login", password="the first")
    lost, later, kept = (new_token(node, name, "--write") for name in ("lost", "later", "kept"))
    assert "No space" in run("dd", "if=/dev/zero", f"of={disk}/filler", "bs=4k", fails=True)
    node.run("token", "revoke", "lost")
    assert ask(HTTP, "/v1/logout", phone, {})[0] == 200
    assert [works(it) for it in (lost, phone, laptop)] == [False, False, True]
    second = log_in("/v1/password", laptop, old_password="the first", password="the second")
    assert not works(laptop)
    third = log_in("/claim", reset_password(node), password="the third")
    node.kill()
    node.run("token", "revoke", "later")

    (disk / "filler").unlink()
    start(node)
    for token in lost, later, phone, laptop, second:
        assert not works(token) and ask(STORE, "/v3/kv/put", token, DOOR)[0] == 401
    assert works(kept) and works(third)
    assert ask(HTTP, "/login", None, {"password": "the second"})[0] == 403


def test_revoked_token_sees_no_further_change(network):
    node = start(found_alone(network))
    token = new_token(node, "app", "--write-data")
    start_gateway(network, [HTTP], token)
    revision = node.request("/v1/kv/put", {"key": "door", "value": "open"})["revision"]
    polls = [send(host, f"/v1/kv/changes?key=door&from={revision + 1}", token) for host in (HTTP, STORE)]
    records = send(HTTP, "/v1/stream", token).getresponse()
    watches = [(STORE, token, DOOR), (STORE, token, {"key": coded("idle")}), (GATEWAY, "own", DOOR)]
    watches = [send(host, "/v3/watch", it, {"create_request": key}).getresponse() for host, it, key in watches]
    assert all(json.loads(it.readline())["result"]["created"] for it in watches)

    node.run("token", "revoke", "app")
    node.run("kv", "put", "door", SECRET)
    node.write(SECRET)
    for answer in *watches, records, *(it.getresponse() for it in polls):
        for line in answer:
            assert SECRET not in line.decode() and coded(SECRET) not in line.decode()


@needs_etcd
def test_token_works_at_each_member_that_accepts_it(network):
    net = Cluster(network, 4)
    net.found("programs")
    hosts = [f"{node.ip}:2379" for node in net]
    made = net[1].attempt("token", "new", "app", "--write-data")
    token, accept = made.stdout.strip(), re.search("hypernode (token accept .*)", made.stderr)[1].split()
    assert token not in made.stderr
    net[2].run(*accept)
    for node, host in zip(net, hosts, strict=True):
        net.settings["etcd"] = host
        node.start()
    wait("the store", 180, lambda: ask(hosts[0], "/v3/kv/put", token, DOOR)[0] == 200)
    for host in hosts:
        assert f"http://{host}" in run(*etcdctl(host, "member", "list"))
    assert "revision" not in ask(hosts[0], "/v3/cluster/member/list", "wrong", {})[1]
    assert [ask(host, "/v3/kv/put", token, DOOR)[0] for host in hosts] == [200, 200, 401, 401]

    net[3].run(*accept)
    net[3].run(*accept)  # A repeat succeeds, unless it would change the rights.
    assert "revoke it first" in net[3].run(*accept[:-1], fails=True)
    assert accept[3][:12] in net[3].run("token", "list")
    assert "neither" in net[4].run("token", "accept", "app", token[:-1], fails=True)
    net[4].run("token", "accept", "app", f' "{token}"\r\n', "--write-data")
    assert "already, as app" in net[4].run("token", "accept", "again", token, fails=True)
    assert ask(hosts[3], "/v3/kv/range", accept[3], DOOR)[0] == 401, "the hash must be no password"
    net[1].stop()
    for number in range(12):
        run(*etcdctl(",".join(hosts), f"--user=app:{token}", "put", "door", str(number)))
    start_gateway(network, [node.http for node in net], token)
    assert [ask(GATEWAY, "/v3/kv/put", it, DOOR)[0] for it in (None, token, "own")] == [400, 401, 200]


def start_nginx(network, servers):
    """Starts nginx as node.example.org, and returns its certificate."""
    here = network.directory
    names = ["-subj", "/CN=node.example.org", "-addext", "subjectAltName=DNS:node.example.org"]
    run("openssl", "req", "-x509", "-nodes", *names, "-keyout", here / "privkey.pem", "-out", here / "fullchain.pem")
    (here / "hosts").write_text("127.0.0.1 localhost node.example.org\n")
    run("mount", "--bind", here / "hosts", "/etc/hosts")
    servers = servers.replace("/etc/letsencrypt/live/node.example.org", str(here))
    # The mock of ntfy has port 443 of another address.
    servers = servers.replace("listen 443", "listen 127.0.0.1:443")
    paths = "".join(f"{it}_temp_path {it};" for it in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    main = "daemon off; master_process off; pid nginx.pid; events {}"
    (here / "nginx.conf").write_text(f"{main} http {{ access_log off; {paths}\n{servers} }}")
    network.spawn_here("nginx", REPOSITORY / "target/nginx/usr/sbin/nginx", "-p", here, "-c", "nginx.conf")
    return here / "fullchain.pem"


@needs_etcd
def test_nginx_serves_tls_as_the_manual_says(network):
    manual = dict(re.findall(r"(?s)```(\w+)\n(.*?)```", (REPOSITORY / "docs/programs/tls.md").read_text()))
    node = found_alone(network, **{key: tomllib.loads(manual["toml"])[key] for key in ("http", "etcd")})
    (node.directory / "conf.d").mkdir(exist_ok=True)
    (node.directory / "conf.d/tls.toml").write_text(manual["toml"])
    token = new_token(start(node), "app", "--write-data")
    bare = "127.0.0.1:81"
    routes = f"location /v3 {{ proxy_pass http://{STORE}; }} location / {{ proxy_pass http://{HTTP}; }}"
    certificate = start_nginx(network, manual["nginx"] + f"server {{ listen {bare}; {routes} }}")

    # With its defaults, nginx looks like a local client.
    wait("nginx", 60, lambda: ask(bare, "/v3/kv/put", token, DOOR)[0] == 200)
    assert all("user name is empty" in ask(host, "/v3/kv/put", None, DOOR)[1] for host in (bare, STORE))
    (node.directory / "data/login.json").write_text('{"claim_ms_left": 3600000}')
    password = {"password": "the first"}
    assert ask(bare, "/claim", None, password)[0] == 403
    assert ask(HTTP, "/claim", new_token(node, "owner", "--write"), password)[0] == 200

    client = ["env", "-i", f"PATH={Path(ETCDCTL).parent}:/usr/bin", f"HYPERNODE_TOKEN={token}"]
    client += [f"{name}={certificate}" for name in ("SSL_CERT_FILE", "CURL_CA_BUNDLE")]
    page, store = "https://node.example.org", "https://node.example.org:2443"
    curl = [*client, "curl", "-sfN", "-H", f"Authorization: Bearer {token}"]
    watch = json.dumps({"create_request": DOOR | {"start_revision": 1}})
    network.spawn_here("grpc", *client, *etcdctl(store, f"--user=me:{token}", "watch", "--rev=1", "door"))
    network.spawn_here("json", *curl, f"{store}/v3/watch", "-d", watch)
    network.spawn_here("records", *curl, f"{page}/v1/stream?from=1")
    run(*client, "ETCDCTL_DIAL_TIMEOUT=40s", "ETCDCTL_COMMAND_TIMEOUT=40s", "sh", "-ec", manual["sh"])
    run(*curl, f"{page}/v1/records", "-H", f"Origin: {page}", "-d", '{"content": "it rains"}')
    expected = {"grpc": "shut", "json": coded("shut"), "records": "it rains"}
    wait("events", 60, lambda: all(it in (network.directory / f"{to}.log").read_text() for to, it in expected.items()))
    assert "user name is empty" in run(*client, *etcdctl(store, "put", "door", "open"), fails=True)
    assert store in run(*client, *etcdctl(store, "member", "list"))
    assert store in run(*curl, f"{store}/v3/cluster/member/list", "-d", "{}")
