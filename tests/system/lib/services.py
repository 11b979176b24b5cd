"""Services on the backbone that members monitor, what really happened to them, and what their owners were told.

All are one HTTPS server, but each has a name and an address of its own. The backbone's firewall makes them fail.
"""

import json
import math
import re
import threading
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler

from .internet import sh
from .ntfy import SERVICES_DOMAIN

PORT, KEYWORD = 8443, "Welcome"
# The ways to fail, in the words of the messages.
REFUSES, DROPS, LATE = "it refuses the connection", "it does not answer in time", "the job has not reported in time"
# An owner is told within a monitor's interval and so many seconds more.
TOLD_WITHIN_SECONDS = 30

FIREWALL = """
table ip services {
    set refusing { type ipv4_addr; }
    set dropping { type ipv4_addr; }
    set homes_without_route { type ipv4_addr; }
    chain input {
        type filter hook input priority 0
        ip saddr @homes_without_route ip daddr 14.0.0.0/16 drop
        ip daddr @dropping drop
        ip daddr @refusing meta l4proto tcp reject with tcp reset
    }
}
"""
FIREWALL_SETS = {REFUSES: "refusing", DROPS: "dropping"}
# What a message says about one monitor.
STATEMENT = re.compile(
    r"(?P<name>[\w-]+) (?:\(\S+\) )?is (?:up again, after [^.]+"
    r"|down since (?P<since>[^.]+?) UTC: (?P<reason>[^.]+)\. Seen (?:only )?from (?P<homes>[^.]+))\. ?"
)


@dataclass
class Service:
    """Its monitor has the same name. A job has no address."""

    name: str
    owner: str
    every_seconds: int
    ip: str | None = None
    # The time and the sender's address of each request that it has answered.
    requests: list = field(default_factory=list, repr=False)

    @property
    def url(self):
        return f"https://{self.name}.{SERVICES_DOMAIN}:{PORT}/"


@dataclass
class Incident:
    """Times are Unix seconds, and infinite until they have come."""

    service: Service
    reason: str
    began: float
    ended: float = math.inf
    is_muted: bool = False

    def __str__(self):
        return f"{self.service.name} at {time.strftime('%H:%M:%S', time.gmtime(self.began))} ({self.reason})"

    @property
    def limit_seconds(self):
        return TOLD_WITHIN_SECONDS + (0 if self.reason == LATE else self.service.every_seconds)


def statements(message):
    """What a message says about monitors. Nothing if it has any other text, which `messages.py` then judges."""
    return [] if STATEMENT.sub("", message.text) else list(STATEMENT.finditer(message.text))


def call(board, path, body=None):
    """The JSON with which a board's socket answers. With a body, the request is a POST."""
    [socket] = board.directory.rglob("api.sock")
    data = ["--data", json.dumps(body)] if body else []
    done = board.execute("curl", "-sS", "--fail-with-body", "--unix-socket", socket, *data, f"http://node{path}")
    assert done.returncode == 0, f"{board}: {path}: {done.stdout}{done.stderr}"
    return json.loads(done.stdout)


def monitors(board):
    """The monitors of all members as a board shows them, by name."""
    return {it["name"]: it for it in call(board, "/v1/monitors?history=0")["monitors"]}


class Services:
    def __init__(self, network):
        self.network, self.by_ip, self.incidents = network, {}, []
        self.lock = threading.Lock()
        sh("ip route add local 14.0.0.0/16 dev lo; nft -f -", text=FIREWALL)
        by_ip = self.by_ip

        class Page(BaseHTTPRequestHandler):
            def do_GET(self):
                by_ip[self.connection.getsockname()[0]].requests.append((time.time(), self.client_address[0]))
                self.send_response(200)
                self.send_header("Content-Length", str(len(KEYWORD)))
                self.end_headers()
                self.wfile.write(KEYWORD.encode())

            def log_message(self, *_):
                pass

        network.ntfy.serve(("0.0.0.0", PORT), Page)

    # Setting up

    def start(self, board, label, every_seconds):
        """A service of a board's owner that has no monitor yet."""
        with self.lock:
            ip = f"14.0.{len(self.by_ip)}.1"
            service = self.by_ip[ip] = Service(f"{board}-{label}", board.name, every_seconds, ip)
        self.network.name_server.names[f"{service.name}.{SERVICES_DOMAIN}"] = [ip]
        return service

    def add(self, board, label, every_seconds=30):
        """Starts a service, and adds its monitor with the command."""
        service = self.start(board, label, every_seconds)
        options = ["--every", f"{every_seconds}s", "--keyword", KEYWORD]
        text = board.say("monitor", "add", service.name, service.url, *options)
        assert f"{service.name} is up" in text, text
        return service

    def add_many(self, board, count, every_seconds, **settings):
        """Starts services, and adds their monitors through the API, which does not wait for the first probes."""
        for number in range(count):
            service = self.start(board, number, every_seconds)
            body = {"action": "add", "name": service.name, "target": service.url, "keyword": KEYWORD}
            call(board, "/v1/monitors", body | {"every_seconds": every_seconds} | settings)

    # What happens to them

    def fail(self, service, reason, *, is_muted=False):
        incident = Incident(service, reason, time.time(), is_muted=is_muted)
        self.incidents.append(incident)
        self._change_set("add", FIREWALL_SETS[reason], service.ip)
        self.network.log(f"{service.name} dies: {reason}")
        return incident

    def restore(self, *incidents):
        for incident in incidents:
            incident.ended = time.time()
            self._change_set("delete", FIREWALL_SETS[incident.reason], incident.service.ip)
            self.network.log(f"{incident.service.name} returns")

    def cut_route(self, board):
        """The board's home reaches everything but the services."""
        self._change_set("add", "homes_without_route", board.router.ip)

    def restore_route(self, board):
        self._change_set("delete", "homes_without_route", board.router.ip)

    def _change_set(self, verb, name, ip):
        sh(f"nft {verb} element ip services {name} '{{ {ip} }}'")

    # What must hold

    def told(self, incident, state):
        """The messages that have told the owner that the service is "down", or "up" again."""
        return [
            message
            for message, statement in self._statements()
            if self._incident_of(message, statement) is incident and bool(statement["reason"]) == (state == "down")
        ]

    def judge(self):
        """Returns figures and faults. Each beginning and end needs one true message in time, and nothing else does."""
        figures, faults = [], []
        for message, statement in self._statements():
            if why := self._why_false(message, statement):
                faults.append(f'false message to {message.owner} ({why}): "{statement[0]}"')
        for incident in (it for it in self.incidents if not it.is_muted):
            for state, since in (("down", incident.began), ("up", incident.ended)):
                delays = [it.at - since for it in self.told(incident, state)]
                when = " and ".join(f"after {it:.0f} s" for it in delays) or "never"
                is_right = len(delays) == 1 and delays[0] <= incident.limit_seconds
                text = f'{incident}: its owner is told "{state}" {when}; the limit is {incident.limit_seconds} s'
                (figures if is_right else faults).append(text)
        return figures, faults

    def _statements(self):
        return [(message, it) for message in self.network.ntfy.messages for it in statements(message)]

    def _incident_of(self, message, statement):
        earlier = [it for it in self.incidents if it.service.name == statement["name"] and it.began <= message.at]
        return earlier[-1] if earlier else None

    def _why_false(self, message, statement):
        """Nothing if the statement is true."""
        incident = self._incident_of(message, statement)
        if incident is None:
            return "the service worked"
        if message.owner != incident.service.owner:
            return "it is somebody else's"
        if incident.is_muted:
            return "the owner has muted messages"
        if not statement["reason"]:
            return None if message.at >= incident.ended else "it was still down"
        # The text leaves out the seconds.
        since = datetime.strptime(statement["since"], "%d %B %Y at %H:%M").replace(tzinfo=UTC).timestamp()
        is_true = statement["reason"] == incident.reason and incident.began - 60 <= since <= message.at
        return None if is_true else f"the truth was: {incident}"
