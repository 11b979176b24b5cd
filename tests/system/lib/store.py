"""What the tests of the key-value store share: etcd's programs, a devnet, and namespaces to run in."""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from .gateway import Gateway
from .namespaces import PORT, address, binary
from .network import Net

PROGRAM = binary()
CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "hypernode")
# An address of the test's own namespace that is not loopback.
OUTSIDE = "10.78.0.1"


def built(variable, path, *options):
    """The binary that a variable of the environment names, or else one that is built now."""
    if variable not in os.environ:
        subprocess.run(["cargo", "build", "--quiet", "--locked", "--release", *options], check=True)
    return os.path.abspath(os.environ.get(variable, f"target/release/{path}"))


def find_etcd():
    place = CACHE / "etcd"
    os.environ["PATH"] += f":{place}/bin"
    if not shutil.which("etcd"):
        if not shutil.which("micromamba"):
            print("skipped, there is neither etcd nor micromamba here")
            raise SystemExit(0)
        run("micromamba", "create", "--quiet", "--yes", "--prefix", place, "--channel", "conda-forge", "etcd=3.4")


def run(*words, given=None, fails=False):
    done = subprocess.run(words, input=given, capture_output=True, text=True, timeout=600)
    assert (done.returncode != 0) == fails, f"{words}: {done.stdout}{done.stderr}"
    return done.stderr if fails else done.stdout


def start(*words, **options):
    return subprocess.Popen(words, text=True, **{"stdout": subprocess.PIPE, **options})


def wait(what, condition):
    until = time.monotonic() + 180
    while not condition():
        assert time.monotonic() < until, f"{what}: not within 180 s"
        time.sleep(0.1)


def etcdctl(host, *words):
    return "etcdctl", f"--endpoints={host}", "--command-timeout=40s", "--dial-timeout=40s", *words


def devnet(directory):
    """Starts four nodes, and returns their endpoints when all answer."""
    words = ["devnet", "--etcd", "--nodes", "4", "--slot", "1s", "--no-records", "--dir", directory]
    log = directory.with_name("devnet.log")
    with open(log, "w") as file:
        start(PROGRAM, *words, stdout=file)
    wait("a line to try", lambda: "put a key: " in log.read_text())
    first = log.read_text().split("put a key: etcdctl --endpoints ")[1].split()[0]
    hosts = [first.replace(".1:2379", f".{node}:2379") for node in (1, 2, 3, 4)]
    wait("the store", lambda: all(Gateway(it.split(":")[0]).answers() for it in hosts))
    return hosts


class LocalNet(Net):
    """Members in this namespace, with short rounds and an HTTP port. It is made when they have rules 2."""

    def __init__(self, directory, nodes, profile, running=None):
        directory.mkdir()
        run("ip", "route", "add", "local", f"{address(0)}/24", "dev", "lo")
        named = [('name = "partitions"', f'# Rules 2 for: {profile}\nname = "local"')]
        super().__init__(PROGRAM, directory, None, nodes, 1, 2, named)
        for node in self.nodes[:running]:
            self.start(node)
        # Members switch once nearly all are known to run a version with rules 2.
        wait("rules 2", lambda: all((status := self.status(it)) and status["rules"]["pace_ms"] for it in self.children))

    def start(self, node, *options, log=None):
        places = [f"HYPERNODE_LISTEN={address(node)}:{PORT}", f"HYPERNODE_HTTP={address(node)}:6970"]
        words = ["env", *places, PROGRAM, "run", "--config", self.config(node), *options]
        with open(f"{self.directory}/{node}/log", "a") as file:
            self.children[node] = start(*words, stderr=log or file)

    def kill(self, node):
        child = self.children.pop(node)
        child.kill()
        child.wait()


def main(usage, *parts, install=lambda: None, needs_etcd=True):
    """Runs the part that the arguments name."""
    parts = {it.__name__: it for it in parts}
    if not sys.argv[1:] or sys.argv[1] not in [*parts, "install"]:
        raise SystemExit(usage)
    if needs_etcd:
        find_etcd()
    if os.getpid() != 1:
        install()
        if sys.argv[1] == "install":
            return
        # With a PID namespace, nothing outlives the test.
        os.environ["HYPERNODE"] = PROGRAM
        namespaces = ["--net", "--mount-proc", "--pid", "--fork", "--kill-child"]
        script = sys.modules["__main__"].__file__
        os.execvp("unshare", ["unshare", *namespaces, sys.executable, script, *sys.argv[1:]])
    run("sh", "-ec", f"ip link set lo up; ip address add {OUTSIDE} dev lo")
    directory = tempfile.mkdtemp()
    try:
        parts[sys.argv[1]](Path(directory, "net"), *map(int, sys.argv[2:]))
    except BaseException:
        for log in Path(directory).glob("*/*/*log"):
            print(f"-- {log}", *log.read_text().splitlines()[-8:], sep="\n")
        raise
    finally:
        shutil.rmtree(directory, ignore_errors=True)
