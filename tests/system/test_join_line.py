"""The join line and the network file, as `join` and the card get them. `test_setup.py` tries the page.

`join_line/line.txt` is the line of `join_line/network.toml`. Published lines never expire, so it must never change.
"""

import json
import shutil
import textwrap
import tomllib
from pathlib import Path

from lib.commands import attempt, run
from lib.waiting import wait

FILE = Path(__file__).with_name("join_line") / "network.toml"
TEXT, LINE = FILE.read_text(), FILE.with_name("line.txt").read_text().strip()
WRAPPED = textwrap.wrap(LINE, 72)


def ask(network, *words, given=""):
    return json.loads(attempt(network.program, *words, "--json", given=given).stdout)


def line_of(network, text):
    return ask(network, "network", "line", "/dev/stdin", given=text)


def test_line_and_file_make_the_same_node(network):
    assert run(network.program, "network", "line", FILE) == f"{LINE}\n"
    expected = ask(network, "network", "show", "--network", FILE)["id"]
    for name, given in [("line", LINE), ("file", FILE)]:
        assert ask(network, "join", given, "--no-start", "--dir", network.directory / name)["id"] == expected
    written = (network.directory / "line/network.toml").read_text()
    assert written == (network.directory / "file/network.toml").read_text()
    assert set(TEXT.splitlines()) <= set(written.splitlines())
    said = run(network.program, "join", LINE, "--no-start", "--dir", network.directory / "third")
    assert f"--config {network.directory}/third/hypernode.toml" in said.split("Once it runs")[1].splitlines()[0]


def test_network_is_found_in_what_people_paste(network):
    expected = ask(network, "join", "--check", FILE)
    assert [it["who"] for it in expected["trust"]] == ["3 readers", "3 restart keys", "1 controller", "1 checkpoint"]
    for pasted in [
        f"john1: the line begins with hnet1. Here: **{LINE}** have fun",
        "> " + "\r\n> ".join(WRAPPED) + "\r\nthanks",
        "=\n".join(WRAPPED),
        "-\n".join(WRAPPED),
        "\u200b".join(WRAPPED).upper(),
        f"https://example.org/join#{LINE} {LINE}",
        f"Here is the file:\n```toml\n{TEXT}```\nHave fun",
        textwrap.indent(TEXT, "> ").replace(' "', "\u00a0\u201c").replace('"', "\u201d"),
    ]:
        assert ask(network, "join", "--check", given=pasted) == expected, pasted


def test_wrong_input_is_explained_and_makes_no_node(network):
    node, key = network.directory / "node", network.directory / "key.pem"
    ask(network, "key", "new", key)
    of_friends = TEXT[TEXT.index("name =") : TEXT.index("[ledger]")].replace('"ledger"', '"members"')
    other = line_of(network, TEXT.replace('"coin"', '"other"'))["line"]
    typos = [LINE[:at] + ("p" if LINE[at] == "q" else "q") + LINE[at + 1 :] for at in (8, 500, len(LINE) - 1)]
    for given, words in [
        (f"{LINE[:300]}… Read more", f"cut off: it has 300 of {len(LINE)} characters"),
        *((it, "missing or wrong") for it in ["hnet1", "hnet1qqq", *typos]),
        (f"{LINE} {other}", "several"),
        (LINE[1:], "no invitation, join line or network file"),
        ("https://example.org/network.toml", "a link"),
        ("missing.toml", "missing.toml cannot be read"),
        (f"<!DOCTYPE html><pre>\n{TEXT}</pre>", "a web page"),
        ("/dev/null", "is empty"),
        (key, "a secret key"),
        (TEXT[:-30], "the network file is wrong: line"),
        (TEXT[: TEXT.index("[[founders]]")], "no founders"),
        (of_friends, "not public"),
    ]:
        assert words in ask(network, "join", "--no-start", "--dir", node, given)["error"]["message"]
    assert not node.exists()


def test_network_that_is_too_large_for_a_line_is_joined_by_its_file(network):
    text = TEXT + "".join(f'[[founders]]\npublic_key = "{number:064x}"\n' for number in range(100))
    assert line_of(network, text)["error"]["code"] == "line_too_long"
    assert ask(network, "join", "--no-start", "--dir", network.directory / "node", given=text)["network"] == "coin"


def test_new_line_changes_the_readers_of_a_node_and_keeps_its_checkpoints(network):
    def join(text):
        return ask(network, "join", line_of(network, text)["line"], "--no-start", "--dir", network.directory)

    first, file = join(TEXT), network.directory / "network.toml"
    before = file.read_text()
    assert join(TEXT) == first
    assert join(TEXT.replace('"coin"', '"other"'))["error"]["code"] == "exists"
    assert join(TEXT.replace("d1d1", "e1e1"))["error"]["code"] == "other_history"
    moved = TEXT[: TEXT.index("[[checkpoint]]")].replace("reader.example", "moved.example")
    assert join(moved) == first | {"updated": True}
    assert file.read_text() == before.replace("reader.example", "moved.example")
    assert file.with_suffix(".old.toml").read_text() == before


def test_line_of_a_node_has_the_readers_of_the_file_and_not_its_own(network):
    anna = network.add_home("anna")
    anna.settings["readers"] = f"{'ee' * 32}@own.example.org:6969"
    anna.join(LINE)
    made = anna.ask("invite", "--address", "[2001:db8::7]:7000")
    assert set(made["hosts"]) == {*line_of(network, TEXT)["hosts"], "[2001:db8::7]:7000"}
    assert anna.ask("join", "--check", made["line"]) == anna.ask("join", "--check", LINE)


def test_line_of_a_node_leads_to_a_network_whose_file_names_no_host(network):
    anna, ben = network.add_home("anna"), network.add_home("ben")
    anna.forward_port()
    anna.directory.mkdir()
    key = anna.ask("key", "new", "key.pem")["public_key"]
    text = TEXT[TEXT.index("name =") : TEXT.index("[[founders]]")].replace("peers =", "#")
    line = line_of(network, f'{text}[[founders]]\npublic_key = "{key}"\n')["line"]
    assert "may find nobody" in anna.say("join", "--check", line)
    anna.join(line)
    ben.join(anna.ask("invite", "--address", anna.public_address)["line"])
    wait("ben to find anna", 60, lambda: ben.ask("peers")["peers"])


def start_card(network, files):
    """Runs the first start of a new card with these files. Returns its report, and the network that it will join."""
    card = network.directory / "card"
    shutil.rmtree(card, ignore_errors=True)
    for folder in ("boot", "etc/systemd/system", "lib/hypernode"):
        (card / folder).mkdir(parents=True)
    (card / "etc/systemd/system/hypernode-setup.service").touch()
    for name, text in files.items():
        (card / "boot" / name).write_text(text, "utf-8-sig", newline="\r\n")
    script = 'mount --bind "$0/etc" /etc && mount --bind "$0/lib" /var/lib && exec "$@"'
    words = [network.program, "first-boot", "--file", card / "boot/rpi-preseed.toml"]
    attempt("unshare", "--mount", "sh", "-c", script, card, *words)
    wish = card / "lib/hypernode-first-boot/network.toml"
    line = line_of(network, tomllib.loads(wish.read_text())["join"])["line"] if wish.exists() else None
    return (card / "boot/hypernode-board.txt").read_text(), line


def test_card_takes_a_line_a_named_file_or_a_copied_file(network):
    def preseed(join):
        return {"rpi-preseed.toml": f'[hypernode]\njoin = "{join}"\n'}

    other = {"network.toml": TEXT.replace('"coin"', '"other"')}
    for files in [
        preseed("\n".join(WRAPPED)) | other,
        preseed("coin.toml") | {"coin.toml": TEXT},
        {"network.toml": TEXT, "rpi-preseed.toml": 'config_version = "1.0"'},
        {"network.toml.txt": TEXT},
    ]:
        report, line = start_card(network, files)
        assert line == LINE and "Correct this" not in report, report
    for files, words in [
        (preseed(LINE[:200]) | other, "cut off"),
        (preseed("coin.toml"), "coin.toml cannot be read"),
        ({"network.toml": "<html>"}, "network.toml: this is a web page"),
    ]:
        report, line = start_card(network, files)
        assert line is None and words in report, report
