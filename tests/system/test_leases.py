"""A lease is renewed while other writes want more than its member's quota (`docs/use/key-value.md`)."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

from lib.cluster import Cluster
from lib.gateway import Gateway, coded
from lib.waiting import wait


def ask(path, body):
    with contextlib.closing((client := Gateway("127.0.0.1", timeout=60)).connection):
        return client.ask(path, body)


def test_puts_and_records_leave_quota_for_renewals(network):
    [node] = net = Cluster(network, 1, etcd="127.0.0.1:2379")
    net.found("friends", slots=4)
    net.start()
    wait("the switch", 180, lambda: (node.status()["switch"] or {}).get("height"))
    wait("a lease", 60, lambda: ask("lease/grant", {"TTL": 60, "ID": 7})[0] == 200)

    def renew():
        # With room in the quota, the renewal does not have to wait for the next round.
        assert node.request("/v1/spaces")["quota"]["bytes_left"] > 50_000
        assert ask("lease/keepalive", {"ID": 7})[1]["result"]["TTL"] == "60"

    with ThreadPoolExecutor(60) as pool:
        put = {"key": coded("k"), "value": coded("v" * 30_000)}
        puts = [pool.submit(ask, "kv/put", put) for _ in range(60)]
        while not all(it.done() for it in puts):
            renew()
        assert {it.result()[0] for it in puts} == {200}

    renew()
    records = [{"content": "x" * 30_000}] * 10
    refusal = wait("a refusal", 60, lambda: node.request("/v1/records", records).get("error"), pause=0)
    assert refusal["code"] == "quota"
    renew()
