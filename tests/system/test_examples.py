"""Runs the commands of the API's two pages and the programs in examples/ against a node.

Each answer must have just the fields that the page shows. With BLESS=1, the page's answers are written anew.
"""

import hashlib
import json
import os
import re
from unittest import mock

import append
import pytest
import verify
from lib.commands import REPOSITORY, attempt, run
from lib.waiting import wait

PAGE, EXAMPLES = REPOSITORY / "docs/reference/api.md", REPOSITORY / "examples"
DATA_PAGE = REPOSITORY / "docs/programs/api.md"
COMMAND_AND_ANSWER = re.compile(r"```sh\n(.*?)\n```\n(?:\n```json\n(.*?)\n```\n)?", re.DOTALL)


@pytest.fixture
def node(network):
    node = network.start_devnet(3, "--slots", "3", "--no-records")[1]
    wait("two seals", 120, lambda: node.status()["seal"]["index"] >= 2)
    return node


def has_same_shape(shown, found):
    """Whether two answers have the same fields and types. `null` and an empty list may stand for anything."""
    match shown, found:
        case dict(), dict():
            keys = shown.keys()
            return keys == found.keys() and all(has_same_shape(shown[it], found[it]) for it in keys)
        case [first, *_], [other, *_]:
            return has_same_shape(first, other)
    return None in (shown, found) or type(shown) is type(found)


def shorten(value):
    """Cuts lists to one entry, and long hashes to their start."""
    match value:
        case dict():
            return {key: shorten(it) for key, it in value.items()}
        case [first, *_]:
            return [shorten(first)]
        case str() if re.fullmatch("[0-9a-f]{40,}", value) or len(value) > 400:
            return value[:8] + "…"
    return value


def test_page_names_every_path():
    paths = json.loads((REPOSITORY / "docs/reference/openapi.json").read_text())["paths"]
    simple = [it for it in paths if re.fullmatch("/v1/[a-z]+(/recent)?|/health", it)]
    assert simple and not [it for it in simple if f" {it}" not in PAGE.read_text()]


def test_node_answers_as_the_page_shows(node):
    node.run("write", "--topic", "weather", "--wait", "rain")
    wait("the store", 120, lambda: node.run("kv", "put", "door", "shut"))
    is_blessing = "BLESS" in os.environ

    def renew(example):
        command, shown = example.groups()
        answer = shorten(json.loads(attempt("env", f"SOCKET={node.socket}", "sh", "-c", command).stdout))
        fields = ",\n".join(f'  "{key}": {json.dumps(it, ensure_ascii=False)}' for key, it in answer.items())
        assert is_blessing or shown and has_same_shape(json.loads(shown), answer), f"{command} answers\n{fields}"
        return f"```sh\n{command}\n```\n\n```json\n{{\n{fields}\n}}\n```\n"

    for page in PAGE, DATA_PAGE:
        text, count = COMMAND_AND_ANSWER.subn(renew, page.read_text())
        assert count
        if is_blessing:
            page.write_text(text)


def test_programs_append_records_and_verify_proofs(node):
    lines = [f'line {number} with "quotes", a \\ and ü' for number in range(1, 21)]
    client = append.Node(str(node.socket))
    for language, program in ("sh", "append.sh"), ("python3", "append.py"):
        done = attempt(language, EXAMPLES / program, language, node.socket, given="\n".join(lines) + "\n")
        assert (done.returncode, done.stderr) == (0, "")
        client.wait(client.write("end", "end"))
        assert [it["content"] for it in client.read(language)] == lines
    stream = client.follow("python3")
    assert [next(stream)["content"] for _ in lines] == lines

    # Two programs that share no code check the same proof.
    file, proof, network_file = node.directory / "file", node.directory / "file.proof", node.cluster.file
    file.write_text("something to prove\n")
    node.run("stamp", file)
    network_id = json.loads(run(node.program, "network", "show", "--network", network_file, "--json"))["id"]
    ours = run(node.program, "verify", file, proof, "--network", network_file)
    assert run("python3", EXAMPLES / "verify.py", file, proof, network_id).splitlines()[0] == ours.splitlines()[0]

    content, text = f"blake2b-256 {hashlib.blake2b(file.read_bytes(), digest_size=32).hexdigest()}", proof.read_text()
    for at in range(0, len(text), 7):
        changed = text[:at] + ("1" if text[at] == "0" else "0") + text[at + 1 :]
        with pytest.raises((verify.Wrong, ValueError)):
            verify.check(content, changed, bytes.fromhex(network_id), None)
    with mock.patch("verify.is_signed", return_value=True), pytest.raises(verify.Wrong, match="listed twice"):
        verify.check(content, list_one_founder_twice(text), bytes.fromhex(network_id), None)


def list_one_founder_twice(proof):
    """Changes the last seal of a proof, as if one founder of three had signed it alone, as two voters."""
    head, _, seal = proof.rpartition("seal ")
    reader = verify.Reader(bytes.fromhex(seal))
    reader.checkpoint()
    checkpoint, founder = reader.data[: reader.at], bytes.fromhex(proof.split("\n")[2].split(" ")[1])[1:33]
    voters = b"\2" + 2 * (founder + b"\1")
    checkpoint = checkpoint[:-64] + verify.digest(b"voters", voters) + checkpoint[-32:]
    view_and_signers, signatures = bytes([0, 1, 3, 2]), bytes(128)
    return f"{head}seal {(checkpoint + view_and_signers + signatures + voters).hex()}\n"
