"""Today's tools for etcd, against four members. Choose a test with -k:

  etcdctl      etcdctl 3.5 asks about health, hashes and alarms, also while the quorum is lost
  coredns      CoreDNS 1.8.4, whose client sends no valid `:authority`, answers from the store
  kubernetes   kube-apiserver stores a ConfigMap of 900 KB and CRDs (--size, 500) while a member is killed

etcdctl comes from PyPI, and the others from conda-forge, which needs micromamba.
"""

import json
import re
import ssl
import time
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import PIPE

import pytest
from lib.commands import CACHE, attempt, children, run
from lib.etcd import start_etcd_devnet
from lib.waiting import wait

PROGRAMS = CACHE / "kubernetes/bin"
needs_conda = pytest.mark.skipif(not PROGRAMS.exists(), reason="Kubernetes and CoreDNS are missing; install micromamba")


def etcdctl(hosts, *words):
    """A command with etcdctl's own timeouts."""
    return CACHE / "etcd-3.5/etcdctl", f"--endpoints={','.join(hosts)}", *words


def test_etcdctl_finds_all_healthy_and_learns_when_the_quorum_is_lost(network):
    net, hosts = start_etcd_devnet(network)
    run(*etcdctl(hosts[:1], "--command-timeout=40s", "put", "door", "open"))
    health = attempt(*etcdctl(hosts, "endpoint", "health"))
    assert (health.stdout + health.stderr).count("is healthy") == 4, health
    hashes = json.loads(run(*etcdctl(hosts, "endpoint", "hashkv", "-wjson")))
    assert len(hashes) == 4 and len({it["HashKV"]["hash"] for it in hashes}) == 1, hashes
    assert run(*etcdctl(hosts, "alarm", "list")) == run(*etcdctl(hosts, "alarm", "disarm")) == ""
    assert run(*etcdctl(hosts, "--command-timeout=40s", "defrag")).count("Finished defragmenting") == 4
    assert "Status: false" in run(*etcdctl(hosts, "auth", "status"))
    assert "hypernode db export" in run(*etcdctl(hosts[:1], "snapshot", "save", network.directory / "db"), fails=True)

    watch = network.spawn_here("etcdctl", *etcdctl(hosts[:1], "watch", "door", "--rev=1"), stdout=PIPE, stderr=PIPE)
    assert watch.stdout.readline() == "PUT\n"
    net[3].kill()
    net[4].kill()
    assert "no leader" in watch.communicate(timeout=60)[1]
    for words in ("get", "door"), ("put", "door", "shut"):
        assert "etcdserver: no leader" in run(*etcdctl(hosts[:1], *words), fails=True)
    assert run(*etcdctl(hosts[:1], "get", "door", "--consistency=s")) == "door\nopen\n"
    [status] = json.loads(run(*etcdctl(hosts[:1], "endpoint", "status", "-wjson")))
    assert "leader" not in status["Status"] and "voters" in status["Status"]["errors"][1], status

    net[3].start()
    wait("a write", 180, lambda: run(*etcdctl(hosts[:1], "put", "gate", "open")))
    assert run(*etcdctl(hosts[:2], "get", "door")) == "door\nopen\n", "a refused write has no effect"


@needs_conda
def test_coredns_answers_from_the_store(network):
    _, hosts = start_etcd_devnet(network)
    config = network.directory / "Corefile"
    endpoints = " ".join(f"http://{it}" for it in hosts)
    config.write_text(f"home.test:5353 {{\n  etcd {{\n    endpoint {endpoints}\n  }}\n}}\n")
    network.spawn_here("coredns", PROGRAMS / "coredns", "-conf", config)
    names = {f"host{number}": f"192.0.2.{number}" for number in range(1, 4)}
    for name, address in names.items():
        record = json.dumps({"host": address})
        run(*etcdctl(hosts, "--command-timeout=40s", "put", f"/skydns/test/home/{name}", record))

    def look_up(name):
        return attempt("dig", "+short", "+tries=1", "-p", "5353", "@127.0.0.1", f"{name}.home.test").stdout.strip()

    wait("CoreDNS", 60, lambda: look_up("host1") == names["host1"])
    # So many requests that the client forgets its authority, and sends it again.
    for _ in range(150):
        assert {name: look_up(name) for name in names} == names


class ApiServer:
    """A kube-apiserver that keeps its objects with these members."""

    def __init__(self, network, hosts):
        key, tokens = network.directory / "accounts.pem", network.directory / "tokens.csv"
        run("openssl", "genrsa", "-out", key, "2048")
        tokens.write_text("secret,admin,1,system:masters\n")
        options = {
            "etcd-servers": ",".join(f"http://{it}" for it in hosts),
            "bind-address": "127.0.0.1",
            "advertise-address": "192.0.2.1",
            "cert-dir": network.directory / "certificates",
            "token-auth-file": tokens,
            "service-account-key-file": key,
            "service-account-signing-key-file": key,
            "service-account-issuer": "https://kubernetes.default.svc",
            "service-cluster-ip-range": "10.0.0.0/24",
        }
        words = [f"--{name}={value}" for name, value in options.items()]
        network.spawn_here("kube-apiserver", PROGRAMS / "kube-apiserver", *words)
        self.tls = ssl.create_default_context()
        self.tls.check_hostname, self.tls.verify_mode = False, ssl.CERT_NONE
        wait("kube-apiserver", 300, lambda: attempt(*self.kubectl("get", "--raw=/readyz")).stdout == "ok")

    @staticmethod
    def kubectl(*words):
        options = "--server=https://127.0.0.1:6443", "--token=secret", "--insecure-skip-tls-verify", "--cache-dir="
        return PROGRAMS / "kubectl", *options, *words

    def open(self, path, body=None):
        headers = {"Authorization": "Bearer secret", "Content-Type": "application/json"}
        request = urllib.request.Request(f"https://127.0.0.1:6443{path}", body and json.dumps(body).encode(), headers)
        return urllib.request.urlopen(request, context=self.tls, timeout=120)

    def status(self, path, body=None):
        try:
            with self.open(path, body) as response:
                return response.status
        except urllib.error.HTTPError as error:
            return error.code


def custom_resource(number):
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"things{number}.home.test"},
        "spec": {
            "group": "home.test",
            "scope": "Cluster",
            "names": {"plural": f"things{number}", "kind": f"Thing{number}"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    }


def resident_mib(node):
    [store] = children(node.pid)
    return int(re.search(r"RssAnon:\s*(\d+)", Path(f"/proc/{store}/status").read_text())[1]) // 1024


@needs_conda
def test_kubernetes_stores_large_objects_and_many_kinds_while_a_member_dies(network, size):
    net, hosts = start_etcd_devnet(network)
    server, count, failures = ApiServer(network, hosts), size or 500, []
    maps = "/api/v1/namespaces/default/configmaps"

    def create(path, body):
        """A request that was under way at the killed member fails, as with etcd. Its sender repeats it."""

        def is_created():
            status = server.status(path, body)
            failures.extend([status] * (status >= 500))
            return status in (201, 409)

        wait(f"{body['metadata']['name']} to be created", 300, is_created)

    def add_kind(number):
        if number == count // 2:
            net[2].kill()
        create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", custom_resource(number))
        thing = {"apiVersion": "home.test/v1", "kind": f"Thing{number}", "metadata": {"name": "one"}}
        create(f"/apis/home.test/v1/things{number}", thing)

    def apply_large(name):
        data = {"text": f"{name:.<10}" * 90_000}
        manifest = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}
        run(*server.kubectl("apply", "--server-side", "--validate=false", "-f", "-"), given=json.dumps(manifest))
        assert json.load(server.open(f"{maps}/{name}"))["data"] == data

    apply_large("before")
    # The objects that exist come as events, a bookmark ends them, and then the changes follow.
    stream = server.open(f"{maps}?watch=1&sendInitialEvents=1&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=1")
    first, end = json.loads(stream.readline()), json.loads(stream.readline())
    assert (first["type"], first["object"]["metadata"].get("name")) == ("ADDED", "before"), str(first)[:500]
    assert end["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}

    began = time.monotonic()
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(add_kind, range(count)))
    print(f"{count} CRDs with an object each took {time.monotonic() - began:.0f} s; failed requests: {failures}")
    apply_large("after")
    changed = next(it for it in map(json.loads, stream) if it["type"] != "BOOKMARK")
    assert (changed["type"], changed["object"]["metadata"].get("name")) == ("ADDED", "after"), str(changed)[:500]
    for number in range(count):
        assert len(json.load(server.open(f"/apis/home.test/v1/things{number}"))["items"]) == 1
    connections = run("ss", "-Htn", "state", "established", "src", hosts[0]).count("\n")
    print(f"member 1 has {connections} connections, and its store holds {resident_mib(net[1])} MiB")
    assert connections > count
