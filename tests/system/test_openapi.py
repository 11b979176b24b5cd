"""Holds docs/reference/openapi.json against a running node.

The file is valid, and has the paths, methods and options of the node. Each operation is asked with the file's examples:
its answers fit their schemas and have no other keys, and it needs the token that the file says.
"""

import http.client
import json
import re
import urllib.parse
from types import SimpleNamespace

from jsonschema import Draft202012Validator
from lib.commands import CACHE, REPOSITORY, run
from lib.waiting import wait
from openapi_spec_validator import OpenAPIV31SpecValidator

SPEC = json.loads((REPOSITORY / "docs/reference/openapi.json").read_text())
# These answer only when seals have stopped, so they are asked last.
RECOVERY = ["recover", "getCheckpoint"]
# Only gateways and programs can ask these rightly, which they do in test_spaces.py.
OF_PROGRAMS = ["runCalls", "renewLeases", "answerQuery", "getSnapshotPart", "holdSnapshot"]
# These need a PoW ledger, so the tests of public networks ask them.
OF_HOLDERS = ["getMasternode", "changeMasternode", "getLedger", "getJoinLine"]
OF_HOLDERS += ["restart", "checkRestart", "getTrust", "sendTrustList", "checkTrustList"]
OF_HOLDERS += ["previewChange", "chooseChange", "getNotices", "sendNoticeOrder", "getPublicNotices"]
OF_HOLDERS += ["getMaintainer"]
OF_HOLDERS += ["getMasternodesPage", "getPublicList", "getPayouts", "getAnnouncements", "getRegistrations"]
# This needs a board that comes from a backup, as in test_dead_card.py.
OF_RESTORED = ["confirmRestore"]
# Browsers and chat programs add options to links, so these need not refuse an unknown one.
FILES = {"getPage", "getStatusPage", "getMasternodesPage", "getPageFile"}
# Clients of Healthchecks add options of their own.
PINGS = {"reportJob", "postJobReport"}
# Examples that the node has to supply, by operation and name.
LIVE = {}
TOKENS = {None: None, "wrong": "hnt_" + "0" * 40}


class Operation:
    """A method and a path of the file, and the node that is asked."""

    def __init__(self, node, method, path, entry):
        self.node = node
        self.method, self.path, self.entry, self.name = method.upper(), path, entry, entry["operationId"]
        self.parameters = [resolved(it) for it in entry.get("parameters", [])]
        self.is_socket_only = "servers" in entry
        self.bodies = [None]
        for kind, content in entry.get("requestBody", {}).get("content", {}).items():
            # An operation that takes no JSON gets a malformed body.
            examples = [it["value"] for it in content["examples"].values()] if kind == "application/json" else []
            for example in examples:
                check_value(example, content["schema"], f"an example of {self.name}")
            self.bodies = [json.dumps(it) for it in examples] or ["0102"]

    def example(self, parameter):
        return LIVE.get((self.name, parameter["name"]), parameter["example"])

    def send(self, token="socket", more=(), body=None, method=None):
        """Asks with the required parameters and with `more`, which has pairs of a parameter and its value."""
        given = {"path": {}, "query": {}, "header": {}}
        required = [(it, self.example(it)) for it in self.parameters if it.get("required")]
        for parameter, value in [*required, *more]:
            given[parameter["in"]][parameter["name"]] = value
        if given["query"].get("expires"):
            given["header"]["Idempotency-Key"] = "expiring"
        target = self.path.format(**given["path"]) + "?" + urllib.parse.urlencode(given["query"])
        method, body = method or self.method, body or self.bodies[0]
        if self.name == "claim":
            # Each claim needs an opening of its own, and the socket cannot claim.
            open_claim(self.node)
            token = None if token == "socket" else token
        return request(self.node, token, method, target.rstrip("?"), given["header"], body)

    def ask(self, *arguments, **options):
        return self.check(self.send(*arguments, **options))

    def check(self, answer):
        """Asserts that the answer is one of the documented ones, and returns it."""
        responses = self.entry["responses"]
        assert str(answer.status) in responses or answer.status >= 400, f"{self.name}: undocumented {answer}"
        content = resolved(responses.get(str(answer.status), responses["default"]))["content"]
        assert answer.kind in content, f"{self.name} answers with {answer.kind}"
        if answer.kind == "application/json":
            check_value(json.loads(answer.text), content[answer.kind]["schema"], self.name)
        return answer

    def expect_success(self, **options):
        answer = self.ask(**options)
        # A test cannot sign a message.
        is_unsigned = self.name == "submitMessage" and error_of(answer).get("code") == "bad_tx"
        assert answer.status == 200 or is_unsigned, f"{self.name} with {options}: {answer}"


def make_token(node, role):
    rights = {} if role == "read" else {role: True}
    TOKENS[role] = node.request("/v1/tokens", {"action": "new", "name": role, **rights})["token"]


def open_claim(node):
    file = node.directory / "data/login.json"
    stored = json.loads(file.read_text()) if file.exists() else {}
    file.write_text(json.dumps(stored | {"claim_ms_left": 3_600_000}))


def open_answer(node, token, method, target, headers=None, body=None):
    """Asks on the socket, or on the port with one of TOKENS."""
    connection = node.connection() if token == "socket" else http.client.HTTPConnection(node.http, timeout=30)
    usual = {"Host": node.http, "Content-Length": len(body or ""), "Content-Type": "application/json"}
    headers = usual | (headers or {})
    if TOKENS.get(token):
        headers["Authorization"] = f"Bearer {TOKENS[token]}"
    lines = [f"{method} {target} HTTP/1.1", *(f"{name}: {value}" for name, value in headers.items()), "", body or ""]
    connection.connect()
    # In one piece. http.client sends the body by itself, which fails if the node has refused the head and hung up.
    connection.sock.sendall("\r\n".join(lines).encode())
    answer = http.client.HTTPResponse(connection.sock, method=method)
    answer.begin()
    return answer


def request(*arguments):
    with open_answer(*arguments) as answer:
        kind = answer.getheader("Content-Type").split(";")[0]
        text = "" if kind == "text/event-stream" else answer.read().decode(errors="replace")
        return SimpleNamespace(status=answer.status, kind=kind, text=text, allow=answer.getheader("Allow"))


def error_of(answer):
    return json.loads(answer.text).get("error", {}) if answer.status >= 400 else {}


def resolved(entry):
    if "$ref" not in entry:
        return entry
    _, _, kind, name = entry["$ref"].split("/")
    return SPEC["components"][kind][name]


def validator(schema):
    return Draft202012Validator(schema | {"components": SPEC["components"]})


def parts(value, schema):
    """The schemas that together describe a value."""
    schema = resolved(schema)
    chosen = [it for it in schema.get("oneOf", []) if validator(it).is_valid(value)]
    return [schema] + [part for it in schema.get("allOf", []) + chosen for part in parts(value, it)]


def check_keys(value, schema, where):
    """The file allows further keys, so that clients survive an update. This node must send none."""
    described = parts(value, schema)
    known = {key: of for part in described for key, of in part.get("properties", {}).items()}
    if isinstance(value, dict) and known:
        assert value.keys() <= known.keys(), f"{where}: undocumented keys {value.keys() - known.keys()}"
        for key, of in value.items():
            check_keys(of, known[key], f"{where}.{key}")
    for items in [part["items"] for part in described if "items" in part and isinstance(value, list)]:
        for item in value:
            check_keys(item, items, f"{where}[]")


def check_value(value, schema, where):
    errors = [f"{error.json_path}: {error.message}" for error in validator(schema).iter_errors(value)]
    assert not errors, f"{where}: {errors}"
    check_keys(value, schema, where)


def check_paths(operations):
    # The node names the methods of a path when it is asked with another.
    for operation in operations:
        methods = {method.upper() for method in SPEC["paths"][operation.path]}
        allowed = operation.send(method="PUT").allow
        assert set(allowed.split(", ")) - {"HEAD"} == methods, f"{operation.path} takes {allowed}"


def check_options(operation):
    for body in operation.bodies:
        operation.expect_success(body=body)
    if operation.method == "GET":
        assert operation.send(method="HEAD").status == 200, f"HEAD {operation.path}"
    for parameter in operation.parameters:
        check_value(parameter["example"], parameter["schema"], f"{operation.name}: the example of {parameter['name']}")
        operation.expect_success(more=[(parameter, operation.example(parameter))])
        schema = parameter["schema"]
        for limit, step in [(schema["minimum"], -1), (schema["maximum"], 1)] if "maximum" in schema else []:
            operation.expect_success(more=[(parameter, limit)])
            beyond = operation.ask(more=[(parameter, limit + step)])
            assert beyond.status == 400, f"{operation.name} takes {parameter['name']}={limit + step}"


def check_unknown_option(operation):
    error = error_of(operation.ask(more=[({"in": "query", "name": "nonsense"}, 1)]))
    assert error.get("code") == "bad_query", f"{operation.name} takes an unknown option"
    listed = re.search("this path takes none|the options are (.*)", error["message"])[1]
    documented = {it["name"] for it in operation.parameters if it["in"] == "query"}
    assert set(listed.split(", ") if listed else []) == documented, f"{operation.name}: {error['message']}"


def check_security(operation):
    choices = operation.entry.get("security", SPEC["security"]) or [{}]
    granted = {"read": {"read"}, "write_data": {"read", "write_data"}, "write": {"read", "write_data", "write"}}
    for token, roles in {None: set(), "wrong": set(), **granted}.items():
        is_allowed = not operation.is_socket_only and any(set(it.get("token", [])) <= roles for it in choices)
        status = operation.ask(token).status
        if operation.name == "logOut" and roles:
            make_token(operation.node, token)
        if token == "wrong" and is_allowed:
            # The file cannot say whether a needless token is looked at.
            continue
        refusal = status if status in (401, 403) else None
        expected = None if is_allowed else 403 if roles else 401
        assert refusal == expected, f"{operation.name} answers {status} to the token {token}"


def check_event(operation):
    with open_answer(operation.node, "read", "GET", "/v1/stream?from=1") as answer:
        data = next(line for line in answer if line.startswith(b"data: ")).removeprefix(b"data: ")
    schema = operation.entry["responses"]["200"]["content"]["text/event-stream"]["x-data-schema"]
    check_value(json.loads(data), schema, "an event")


def prepare(node):
    """Gives the node something to show."""
    wait("the node to be healthy", 60, node.is_healthy)
    assert node.request("/v1/tokens")["http"] == node.http
    for role in "read", "write_data", "write":
        make_token(node, role)
    record = node.request("/v1/records?wait=sealed", {"topic": "weather", "content": "rain"})
    first = node.request("/v1/round?round=0")
    LIVE["getProof", "id"] = LIVE["findMessage", "id"] = record["id"]
    LIVE["getProof", "height"] = record["height"]
    LIVE["getFigures", "since"], LIVE["getFigures", "until"] = first["starts_at"] // 1000, first["ends_at"] // 1000
    wait("the store to run", 60, lambda: "revision" in node.request("/v1/kv/put", {"key": "door", "value": "shut"}))
    wait("a row in the history", 60, lambda: node.request("/v1/history")["hours"])
    prepare_monitors(node)


def prepare_password_and_proof(node, operations):
    operations["claim"].expect_success()
    digest = json.loads(operations["stamp"].bodies[0])
    wait("a proof", 60, lambda: node.request("/v1/stamps", digest).get("sealed"))
    operations["verify"].bodies = [json.dumps(digest | {"proof": node.request("/v1/stamps", digest)["proof"]})]
    node.request("/v1/invitations", {"action": "line"})


def prepare_monitors(node):
    """Adds a job with an incident, and monitors of the node's own port."""
    wait("the monitors to be read", 60, lambda: "monitors" in node.request("/v1/monitors"))
    job = node.request("/v1/monitors", {"name": "backup", "kind": "job", "every_seconds": 86400, "public": True})
    LIVE["reportJob", "secret"] = LIVE["postJobReport", "secret"] = job["ping_path"].removeprefix("/ping/")
    assert request(node, None, "GET", job["ping_path"] + "/fail").status == 200
    for kind in ("tcp", "http"):
        node.request("/v1/monitors", {"name": kind, "target": f"{kind}://{node.http}"})
    wait("an incident", 60, lambda: node.request("/v1/monitors/backup")["incidents"])
    wait("a probe", 60, lambda: node.request("/v1/monitors/tcp")["times"])


def lose_the_others(net, recover):
    net[2].kill()
    net[3].kill()
    answers = []

    def has_checkpoint():
        answers.append(recover.send())
        return answers[-1].status == 200

    wait("a checkpoint to go on alone", 60, has_checkpoint, pause=0.2)
    # They are checked only now, since `wait` would take a wrong answer for "not yet".
    for answer in answers:
        recover.check(answer)
    LIVE["getCheckpoint", "round"] = json.loads(recover.ask().text)["round"]
    LIVE["getCheckpoint", "seen_since"] = 0


def test_node_answers_as_the_file_says(network):
    net = network.start_devnet(3, "--slots", "2", "--no-records")
    OpenAPIV31SpecValidator(SPEC).validate()
    paths = SPEC["paths"].items()
    found = [Operation(net[1], method, path, it) for path, item in paths for method, it in item.items()]
    operations = {operation.name: operation for operation in found}
    prepare(net[1])
    prepare_password_and_proof(net[1], operations)
    check_paths(found)
    check_event(operations["streamRecords"])
    for operation in found:
        if operation.name not in RECOVERY + OF_PROGRAMS + OF_HOLDERS + OF_RESTORED:
            check_options(operation)
        check_security(operation)
    lose_the_others(net, operations["recover"])
    for name in RECOVERY:
        check_options(operations[name])
    # Some lists have entries only when something is wrong.
    for name in ("getHealth", "getStatus", "getPeers", "getOverview", "getMembers", "getMempool"):
        operations[name].ask()
    for operation in found:
        if operation.name not in FILES | PINGS:
            check_unknown_option(operation)
    print(f"{len(found)} operations with {sum(len(it.parameters) for it in found)} parameters are as the file says")


def test_client_is_generated_without_a_warning(tmp_path):
    # With a warning, the generator leaves an operation or a schema out.
    words = ["generate", "--fail-on-warning", "--overwrite", "--path", REPOSITORY / "docs/reference/openapi.json"]
    run("env", f"PATH={CACHE}/openapi-client/bin", "openapi-python-client", *words, "--output-path", tmp_path)
    assert (tmp_path / "hypernode_client/api/chain/submit_message.py").is_file()
