"""Programs that were written for etcd, against `devnet --etcd`. Choose a test with -k:

  libraries   Python's etcd3gw and npm's etcd3
  patroni     two Patronis with PostgreSQL elect a leader, and fail over when it is killed with its node

They come from Debian and npm. The tests also need micromamba or etcd 3.4 on the PATH.
"""

import json
import os
import shutil
import signal
from pathlib import Path

from lib.commands import CACHE, attempt, run
from lib.etcd import etcdctl, needs_etcd, start_etcd_devnet
from lib.waiting import wait

pytestmark = needs_etcd

PYTHON = """
import sys
from etcd3gw.client import Etcd3Client

one, other = (Etcd3Client(host=it.split(":")[0], api_path="/v3/") for it in sys.argv[1:3])
events, cancel = other.watch_prefix("py/", start_revision=1)
assert one.create("py/a", "1") and not other.create("py/a", "2")
assert other.replace("py/a", "1", "3") and not one.replace("py/a", "1", "4")
assert one.get("py/a") == [b"3"]
assert [next(events)["kv"]["value"] for _ in range(2)] == [b"1", b"3"]
cancel()
lease = one.lease(100)
one.put("py/b", "x", lease=lease)
assert lease.refresh() == 100 and lease.keys() == [b"py/b"]
lease.revoke()
assert len(other.get_prefix("py/")) == 1
with one.lock("gate"):
    assert not other.lock("gate").acquire()
assert other.lock("gate").acquire()
"""

JAVASCRIPT = """
const assert = require("node:assert");
const {once} = require("node:events");
const {Etcd3} = require("etcd3");
(async () => {
  const [one, other] = process.argv.slice(1, 3).map((hosts) => new Etcd3({hosts}));
  const put = once(await other.watch().prefix("js/").create(), "put");
  await one.put("js/a").value("1");
  assert.equal((await put)[0].value.toString(), "1");
  await other.stm().transact(async (it) => it.put("js/a").value(await it.get("js/a").number() + 1));
  assert.deepEqual(await one.getAll().prefix("js/").strings(), {"js/a": "2"});
  const lease = one.lease(100);
  await lease.put("js/b").value("x");
  await lease.keepaliveOnce();
  await lease.revoke();
  assert.equal(await other.get("js/b").string(), null);
  await one.lock("gate").do(() => assert.rejects(other.lock("gate").acquire()));
  await other.lock("gate").acquire();
  process.exit(0);
})();
"""

# Both ends of HTTP/2 number the headers that they have seen. If a lost answer has a new one, such as the date of a
# new second, the client misreads all later answers.
LOST_ANSWER = """
const assert = require("node:assert");
const {once} = require("node:events");
const net = require("node:net");
const {setTimeout: after} = require("node:timers/promises");
const {Etcd3} = require("etcd3");
let drops = false;
const proxy = net.createServer((client) => {
  const server = net.connect(2379, process.argv[1].split(":")[0]);
  client.pipe(server);
  server.on("data", (bytes) => drops ? proxy.emit("dropped", bytes) : client.write(bytes));
});
(async () => {
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  const client = new Etcd3({hosts: `127.0.0.1:${proxy.address().port}`});
  await client.put("lost").value("marker");
  await after(1100);
  drops = true;
  client.get("lost").string().catch(() => {});
  while (!(await once(proxy, "dropped"))[0].includes("marker"));
  drops = false;
  assert.equal(await Promise.race([client.get("lost").string(), after(30000, "no answer")]), "marker");
  process.exit(0);
})();
"""


def test_libraries_use_keys_watches_leases_and_locks(network):
    _, hosts = start_etcd_devnet(network)
    run("/usr/bin/python3", "-c", PYTHON, *hosts)
    run("env", f"NODE_PATH={CACHE}/etcd3/node_modules", "node", "-e", JAVASCRIPT, *hosts)
    run("env", f"NODE_PATH={CACHE}/etcd3/node_modules", "node", "-e", LOST_ANSWER, *hosts)


def start_patroni(network, number, host):
    home = network.directory / f"patroni/{number}"
    home.mkdir(parents=True)
    shutil.chown(home, "postgres")
    rules = [f"host {it} all 127.0.0.0/8 trust" for it in ("all", "replication")]
    config = {
        "scope": "test",
        "name": f"pg{number}",
        "etcd3": {"host": host},
        "restapi": {key: f"127.0.0.1:800{number}" for key in ("listen", "connect_address")},
        "bootstrap": {"dcs": {"ttl": 20, "loop_wait": 2, "retry_timeout": 8}},
        "postgresql": {
            **{key: f"127.0.0.1:544{number}" for key in ("listen", "connect_address")},
            "data_dir": f"{home}/data",
            "bin_dir": str(max(Path("/usr/lib/postgresql").glob("*/bin"))),
            "pgpass": f"{home}/pgpass",
            "pg_hba": rules,
            "parameters": {"unix_socket_directories": str(home)},
            "authentication": {it: {"username": "postgres", "password": "x"} for it in ("superuser", "replication")},
        },
    }
    (home / "patroni.yml").write_text(json.dumps(config))
    return network.spawn_here(f"patroni-{number}", "/usr/bin/patroni", home / "patroni.yml", user="postgres", cwd=home)


def sql(number, query):
    words = ["psql", "-h", "127.0.0.1", "-p", f"544{number}", "-U", "postgres", "-Atc", query]
    return attempt(*words).stdout.strip()


def test_patroni_fails_over_when_its_leader_is_killed(network):
    net, hosts = start_etcd_devnet(network)
    network.directory.chmod(0o755)
    both = {number: start_patroni(network, number, hosts[number - 1]) for number in (1, 2)}

    def leader():
        return run(*etcdctl(hosts[3], "get", "--print-value-only", "/service/test/leader")).strip()

    def kill_database(number):
        postmaster = (network.directory / f"patroni/{number}/data/postmaster.pid").read_text().split()[0]
        both[number].kill()
        os.kill(int(postmaster), signal.SIGKILL)

    wait("a leader", 180, leader)
    first = int(leader()[2:])
    second = 3 - first
    wait("the leader to take a write", 180, lambda: sql(first, "create table kept as select 7") == "SELECT 1")
    wait("the other to follow", 180, lambda: sql(second, "select *, pg_is_in_recovery() from kept") == "7|t")
    kill_database(first)
    net[first].kill()
    wait("the other to take a write", 180, lambda: sql(second, "insert into kept values (8)") == "INSERT 0 1")
    assert leader() == f"pg{second}"
    print(f"pg{first} was elected; after it was killed with its node, pg{second} has taken over")
    # PostgreSQL has a session of its own, so the fixture would not end it.
    kill_database(second)
