"""Sends the same bytes to the store's JSON API and to etcd 3.5, and compares the bytes that come back.

The differences that the test allows are those in docs/programs/key-value.md.
"""

import http.client
import json
import re
import socket
from contextlib import contextmanager
from typing import NamedTuple

from lib.cluster import Cluster
from lib.commands import CACHE, run
from lib.gateway import Gateway, coded
from lib.waiting import wait

OUR_PORT, ETCD_PORT = 2479, 2379


class Request(NamedTuple):
    path: str
    # A list is sent in chunks.
    body: str | list[str] = ""
    headers: str = ""
    method: str = "POST"
    version: str = "1.1"
    # How many messages to read of a stream that does not end.
    messages: int | None = None


class Answer(NamedTuple):
    status: int
    media_type: str
    has_length: bool
    chunks: list[str]


def read(fields):
    return Request("kv/range", f'{{"key":"YQ==","range_end":"AA==",{fields}}}')


def put(value):
    """Puts a value, and reads it back."""
    steps = [{"requestPut": {"key": "dg==", "value": value}}, {"requestRange": {"key": "dg=="}}]
    return Request("kv/txn", json.dumps({"success": steps}))


def watch(messages, then="", key="YQ==", **fields):
    return Request("watch", json.dumps({"create_request": {"key": key, **fields}}) + then, messages=messages)


KEY, LEASE, ELECTION = '{"key":"YQ=="}', '{"ID":7}', '{"name":"ZQ=="}'
# Both servers get these in this order, and must give the same answers.
SAME_ANSWER = [
    Request("kv/put", '{"key":"YQ==","value":"MQ=="}'),
    *(Request("kv/put", json.dumps({"key": "QQ==", "value": coded(it * 45_000), "prevKv": True})) for it in "xy"),
    *(Request("lease/grant", f'{{"ID":{it},"TTL":"900"}}') for it in (7, 7, 9)),
    Request("kv/put", '{"key":"Yg==","lease":"7"}'),
    # Names and values
    *map(read, ['"keysOnly":true', '"keys_only":true', '"keys_only":null', '"limit":1,"limit":2', '"other":[{}]']),
    *(read(f'"limit":{it}') for it in [1, '"1"', '" 1 "', "null", -1, 2**63 - 1]),
    *(read(f'"sort_order":{it}') for it in ['"DESCEND"', 2, "null"]),
    *map(put, ["+/8=", "YR==", "YWJ=", "YWJj\r\nYQ==\n", "YQ=\n=", "", None, [1, 255], []]),
    Request("kv/txn", '{"compare":[{"key":"YQ==","target":2,"result":"GREATER","modRevision":"1"}]}'),
    # Bodies
    *(Request("kv/range", it) for it in ["", " \n", "null", KEY + KEY, KEY + "x", f"\r\n {KEY}\n", list(KEY), []]),
    *(Request("kv/txn", it) for it in ["", "null", '{"success":null}', '{"success":[{"request_txn":{}}]}']),
    # HTTP
    *(Request("kv/range", KEY, f"{it}\r\n") for it in [
        "Content-Type: text/plain", "Content-Type: application/x-www-form-urlencoded", "Accept: text/html",
        "Accept-Encoding: gzip", "Expect: 100-continue", "Connection: close", "Connection: Upgrade\r\nUpgrade: h2c",
        "Grpc-Timeout: 1H", "Grpc-Timeout: 0S",
    ]),
    *(Request("kv/range", KEY, it, version="1.0") for it in ["", "Connection: keep-alive\r\n"]),
    *(Request(it, KEY) for it in ["/v3beta/kv/range", "kv/range?limit=x"]),
    Request("/version", method="GET"),
    # Errors
    read('"revision":999'),
    *(Request(it, '{"ID":8}') for it in ["lease/revoke", "kv/lease/timetolive", "lease/keepalive"]),
    *(Request(it, ELECTION) for it in ["election/leader", "election/proclaim"]),
    Request("kv/put", json.dumps({"key": "QQ==", "value": coded("x" * 2_200_000)})),
    # Streams
    *(Request("lease/keepalive", it) for it in ["null", f"{LEASE}\n{LEASE}", f"{LEASE}x{LEASE}", LEASE + "{"]),
    Request("lease/keepalive", list(LEASE)),
    Request("lease/keepalive", LEASE, version="1.0"),
    watch(2, startRevision=1, filters=["NODELETE", 1], watch_id=5),
    watch(2, key="QQ==", start_revision=4, prev_kv=True),
    watch(1, range_end="QQ=="),
    watch(2, '{"cancel_request":{}}'),
    watch(2, '{}{"progress_request":{}}'),
    watch(2, "x", start_revision=1),
    # The other services
    Request("election/campaign", '{"name":"ZQ==","lease":7,"value":"MQ=="}'),
    Request("election/observe", ELECTION, messages=1),
    Request("lock/lock", '{"name":"bA==","lease":7}'),
    Request("lock/unlock", '{"key":"bC83"}'),
    Request("kv/compaction", '{"revision":4,"physical":true}'),
    Request("maintenance/alarm"),
]
# Each request has our status and etcd's. The bodies differ.
STATUSES = [
    *((Request("kv/range", it), 400, 400) for it in ["[]", "1", "{", "x", '{"key":"YQ==",}', "\xef\xbb\xbf" + KEY]),
    *((read(f'"limit":{it}'), 400, 400) for it in [1.0, '"1e0"', '""', "true", 2**63]),
    *((read(it), 400, 400) for it in ['"keys_only":"true"', '"keys_only":1', '"sort_order":"descend"']),
    *((put(it), 400, 400) for it in ["bar", "Y", "Y===", "Y Q==", "YQ==YQ==", "é==", [256], 1]),
    *((Request(it, method="GET"), 405, 405) for it in ["kv/range", "watch", "auth/user/list"]),
    *((Request(it, method="GET"), 404, 404) for it in ["/", "/v2/keys", "/livez/linearizable_read"]),
    *((Request(it), 404, 404) for it in ["kv/range/", "kv/other"]),
    *((Request(it), 405, 405) for it in ["/version", "/health"]),
    *((put(it), 200, 400) for it in ["-_8=", "+/8", "YQ="]),
    *((read(it), 200, 400) for it in ['"limit":"+01"', '"sort_order":"2"']),
    *((read(it), 400, 200) for it in ['"limit":"null"', '"limit":-0', '"other":"\xff"']),
    *((Request(it, "x"), 400, 500) for it in ["watch", "lease/keepalive"]),
    (Request("/v3alpha/kv/range", KEY), 200, 404),
    (Request("/health", method="HEAD"), 200, 405),
    (Request("kv/range", KEY, "Origin: http://example.org\r\n"), 403, 200),
    (Request("auth/user/list"), 501, 200),
]
# etcd 3.5.1 lacks these paths. The answers follow `etcdhttp/health.go` of later versions.
HEALTH_CHECKS = {
    "/readyz": "ok\n",
    "/readyz/linearizable_read": "ok\n",
    "/readyz/data_corruption": "ok\n",
    "/livez/serializable_read?verbose": "[+]serializable_read ok\nok\n",
    "/readyz?verbose&exclude=data_corruption": "[+]serializable_read ok\n[+]linearizable_read ok\nok\n",
}


@contextmanager
def send(port, request):
    """Yields the response, of which only the head is read."""
    path, body, headers, method, version, _ = request
    if isinstance(body, list):
        headers, pieces = headers + "Transfer-Encoding: chunked", [f"{len(it):x}\r\n{it}\r\n" for it in [*body, ""]]
    else:
        headers, pieces = headers + f"Content-Length: {len(body)}", [body]
    path = path if path.startswith("/") else f"/v3/{path}"
    with socket.create_connection(("127.0.0.1", port), timeout=60) as line:
        line.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for piece in f"{method} {path} HTTP/{version}\r\nHost: localhost\r\n{headers}\r\n\r\n", *pieces:
            line.sendall(piece.encode("latin-1"))
        with http.client.HTTPResponse(line, method=method) as response:
            response.begin()
            yield response


def ask(port, request):
    with send(port, request) as response:
        chunks = [] if response.chunked else [response.read().decode()]
        while response.chunked and len(chunks) != request.messages and (size := int(response.fp.readline(), 16)):
            chunks.append(response.fp.read(size + 2)[:-2].decode())
        return Answer(response.status, response.headers["Content-Type"], "Content-Length" in response.headers, chunks)


def comparable(answer):
    """An answer without the server's ids and version, and without what we add to etcd's."""
    chunks = [re.sub(r'("(cluster_id|member_id|raft_term|etcdserver)":")[\d.]+', r"\1", it) for it in answer.chunks]
    chunks = [re.sub(r'\},"code":\d+,"message":"[^"]*"', "}", it).removesuffix("\n") for it in chunks]
    # etcd states the length only of short answers.
    return answer._replace(chunks=chunks, has_length=answer.has_length and len(chunks[0]) < 2_000)


def test_json_api_answers_with_the_bytes_of_etcd(network):
    net = Cluster(network, 1, etcd=OUR_PORT)
    net.found_with_defaults("programs")
    net.start()
    network.spawn_here("etcd", CACHE / "etcd-3.5/etcd", "--data-dir", network.directory / "etcd")
    wait("both to answer", 180, lambda: all(Gateway("127.0.0.1", it).answers() for it in (OUR_PORT, ETCD_PORT)))
    for request in SAME_ANSWER:
        ours = ask(OUR_PORT, request)
        assert comparable(ours) == comparable(ask(ETCD_PORT, request)), request
        assert all(it.endswith("}\n") for it in ours.chunks), request
    for request, *statuses in STATUSES:
        assert [ask(it, request).status for it in (OUR_PORT, ETCD_PORT)] == statuses, request
    for path, report in HEALTH_CHECKS.items():
        assert ask(OUR_PORT, Request(path, method="GET")) == (200, "text/plain; charset=utf-8", True, [report])
    check_calls_end_when_their_time_is_up()
    check_clients_that_do_not_read_lose_their_connections()


def check_calls_end_when_their_time_is_up():
    # etcd ends a watch with these bytes. It is not asked here, since a slow etcd would not begin the stream in time.
    error = '{"grpc_code":4,"http_code":504,"message":"context deadline exceeded","http_status":"Gateway Timeout"}'
    ended = ask(OUR_PORT, watch(None)._replace(headers="Grpc-Timeout: 300m\r\n"))
    assert ended.chunks[-1] == f'{{"error":{error},"code":4,"message":"context deadline exceeded"}}\n'
    campaign = Request("election/campaign", '{"name":"ZQ==","lease":9}', "Grpc-Timeout: 100m\r\n")
    assert ask(OUR_PORT, campaign).status == 504
    assert "kvs" not in Gateway("127.0.0.1", OUR_PORT).ask("kv/range", {"key": coded("e/9")})[1]


def check_clients_that_do_not_read_lose_their_connections():
    # The answer has more than 7 MB, which the kernel's buffers cannot hold.
    large = Request("kv/txn", json.dumps({"success": [{"request_range": {"key": "QQ=="}}] * 128}))
    with send(OUR_PORT, large) as response:
        assert response.status == 200
        wait("the store to hang up", 60, lambda: not run("ss", "-Ht", "state", "established", f"sport = {OUR_PORT}"))
    assert len(json.loads(ask(OUR_PORT, large).chunks[0])["responses"]) == 128
