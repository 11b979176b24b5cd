"""A client of etcd's JSON gateway, and random requests for it. `test_etcd.py` uses it."""

import base64
import http.client
import json
import threading

# Go sorts so few in a stable way.
KEYS = ["a", "b", "b/1", "b/2", "c", "d\0"]
LEASES = [1, 2, -3]


def coded(text):
    return base64.b64encode(text.encode()).decode()


class Gateway:
    def __init__(self, host, port=2379, timeout=40):
        self.host, self.port = host, port
        self.connection = http.client.HTTPConnection(host, port, timeout=timeout)

    def ask(self, path, body, headers=None):
        """The status and the JSON of the answer."""
        self.connection.request("POST", f"/v3/{path}", json.dumps(body), headers or {})
        answer = self.connection.getresponse()
        return answer.status, json.loads(answer.read())

    def answers(self):
        try:
            return self.ask("kv/range", {"key": coded("a")})[0] == 200
        except OSError:
            self.connection.close()
            return False

    def watch(self, request):
        """A list that grows by the events of a watch."""
        connection, events = http.client.HTTPConnection(self.host, self.port), []
        connection.request("POST", "/v3/watch", json.dumps({"create_request": request}))
        lines = connection.getresponse()
        assert json.loads(lines.readline())["result"]["created"]

        def read():
            try:
                for line in lines:
                    events.extend(json.loads(line)["result"].get("events", []))
            except (OSError, http.client.HTTPException):
                pass

        threading.Thread(target=read, daemon=True).start()
        return events


class Requests:
    """Draws requests, wrong ones too. `revision` is the newest that the caller has seen."""

    def __init__(self, chance):
        self.chance, self.revision = chance, 1

    def draw(self):
        choice = self.chance.choice
        kinds = [
            (25, "kv/put", self.put),
            (25, "kv/range", self.range),
            (8, "kv/deleterange", self.delete),
            (28, "kv/txn", self.txn),
            (1, "kv/compaction", lambda: {"revision": self.near()}),
            (5, "lease/grant", lambda: {"ID": choice(LEASES), "TTL": choice([9_000, 9_000, 10**10])}),
            (3, "lease/revoke", lambda: {"ID": choice(LEASES)}),
            (2, "lease/keepalive", lambda: {"ID": choice(LEASES)}),
            (2, "lease/timetolive", lambda: {"ID": choice(LEASES), "keys": True}),
            (1, "lease/leases", dict),
        ]
        _, path, make = self.chance.choices(kinds, [it[0] for it in kinds])[0]
        return path, make()

    def some(self, **fields):
        """Each field with its probability."""
        return {name: value for name, (odds, value) in fields.items() if self.chance.random() < odds}

    def near(self):
        return max(1, self.revision - self.chance.randrange(-2, 30))

    def value(self):
        return coded(self.chance.choice(["", "x", "y", "zz", "ü" * 50]))

    def span(self):
        end = self.chance.choice([*KEYS, "\0", "\0", "b0", "z" * 600])
        return self.some(key=(0.99, coded(self.chance.choice(KEYS))), range_end=(0.5, coded(end)))

    def put(self):
        return self.some(
            key=(0.99, coded(self.chance.choice(KEYS))),
            value=(0.85, self.value()),
            lease=(0.25, self.chance.choice(LEASES)),
            prev_kv=(0.5, True),
            ignore_value=(0.08, True),
            ignore_lease=(0.08, True),
        )

    def range(self):
        bounds = {f"{a}_{b}_revision": (0.07, self.near()) for a in ("min", "max") for b in ("mod", "create")}
        return self.span() | self.some(
            limit=(0.3, self.chance.randrange(1, 4)),
            revision=(0.3, self.near()),
            sort_order=(0.3, self.chance.choice(["ASCEND", "DESCEND"])),
            sort_target=(0.3, self.chance.choice(["KEY", "VERSION", "CREATE", "MOD", "VALUE"])),
            serializable=(0.3, True),
            keys_only=(0.15, True),
            count_only=(0.1, True),
            **bounds,
        )

    def delete(self):
        return self.span() | self.some(prev_kv=(0.5, True))

    def compare(self):
        choice = self.chance.choice
        target, field, value = choice([
            ("VERSION", "version", choice([0, 1, 2])),
            ("CREATE", "create_revision", choice([0, self.near()])),
            ("MOD", "mod_revision", self.near()),
            ("VALUE", "value", self.value()),
            ("LEASE", "lease", choice([0, *LEASES])),
        ])
        result = choice(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])
        return self.span() | {"target": target, field: value, "result": result}

    def txn(self, may_nest=True):
        def step():
            kinds = {"put": self.put, "range": self.range, "delete_range": self.delete}
            kinds |= {"txn": lambda: self.txn(False)} if may_nest else {}
            kind = self.chance.choice(list(kinds))
            return {f"request_{kind}": kinds[kind]()}

        lists = {"compare": self.compare, "success": step, "failure": step}
        return {name: [make() for _ in range(self.chance.randrange(3))] for name, make in lists.items()}


def comparable(answer):
    """An answer without what is the server's own: its ids, the seconds left, and the order of sets."""
    answer = answer.get("result", answer)
    for name in "cluster_id", "member_id", "raft_term":
        answer.get("header", {}).pop(name, None)
    if "grantedTTL" in answer:
        del answer["TTL"]
    for name in "keys", "leases":
        answer.get(name, []).sort(key=str)
    return answer
