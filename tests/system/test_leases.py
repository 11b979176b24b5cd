"""A lease is renewed while other writes want more than its member's quota (`docs/programs/key-value.md`)."""

import contextlib
from concurrent.futures import ThreadPoolExecutor

import pytest
from lib.cluster import Cluster
from lib.gateway import Gateway, coded
from lib.waiting import wait

GATEWAY_PORT = 2479


def ask(path, body, port=2379):
    with contextlib.closing((client := Gateway("127.0.0.1", port, timeout=120)).connection):
        return client.ask(path, body)


@pytest.fixture
def node(network):
    """The only member of a network with a quota of 1 MiB. Its store has lease 7."""
    [node] = net = Cluster(network, 1, etcd="127.0.0.1:2379")
    net.found("friends", slots=4)
    net.start()
    net.wait_for_switch()
    wait("a lease", 60, lambda: ask("lease/grant", {"TTL": 60, "ID": 7})[0] == 200)
    return node


def test_puts_and_records_leave_quota_for_renewals(node):
    def renew():
        # With room in the quota, the renewal does not have to wait for the next round.
        quota = node.request("/v1/spaces")["quota"]
        assert quota["bytes_left"] - quota["bytes_waiting"] > 50_000
        assert ask("lease/keepalive", {"ID": 7})[1]["result"]["TTL"] == "60"

    def renew_during(count, *write):
        renew()
        with ThreadPoolExecutor(count) as pool:
            writes = [pool.submit(*write) for _ in range(count)]
            while not all(it.done() for it in writes):
                renew()
        return [it.result() for it in writes]

    # These lists fit the quota of two rounds, so none is refused.
    answers = renew_during(6, node.request, "/v1/records", [{"content": "x" * 30_000}] * 10)
    assert all("numbers" in it for it in answers), answers
    answers = renew_during(60, ask, "kv/put", {"key": coded("k"), "value": coded("v" * 30_000)})
    assert {status for status, _ in answers} == {200}


def test_renewal_overtakes_the_writes_of_its_gateway_but_not_its_grant(network, node):
    token = node.run("token", "new", "gateway", "--write-data").strip()
    words = ["--dir", network.directory / "gateway", "--nodes", f"http://{node.http}", "--listen", str(GATEWAY_PORT)]
    network.spawn_here("gateway", "env", f"HYPERNODE_TOKEN={token}", network.program, "gateway", *words)
    wait("the gateway", 60, Gateway("127.0.0.1", GATEWAY_PORT).answers)
    with ThreadPoolExecutor() as pool:
        put = pool.submit(ask, "kv/put", {"key": coded("k"), "value": coded("v" * 1_500_000)}, GATEWAY_PORT)
        wait("the first parts", 60, lambda: node.request("/v1/spaces")["quota"]["bytes_left"] < 900_000, pause=0.05)
        # The grant of an unknown lease may be among the writes that wait.
        unknown = pool.submit(ask, "lease/keepalive", {"ID": 8}, GATEWAY_PORT)
        renewed = ask("lease/keepalive", {"ID": 7}, GATEWAY_PORT)[1]["result"]
    revision = int(put.result()[1]["header"]["revision"])
    assert renewed["TTL"] == "60"
    assert int(renewed["header"]["revision"]) < revision
    assert int(unknown.result()[1]["result"]["header"]["revision"]) == revision
