"""Sets empty boards up with `hypernode setup`, through the requests that its page sends, and in a browser.

tests/system/run test_setup.py
"""

import re

from lib.boards import HTTP_PORT, kill
from lib.commands import REPOSITORY
from lib.phone import Phone
from lib.visitor import Visitor
from lib.waiting import wait

PASSWORD = {"password": "correct horse"}
NETWORK_FILE = (REPOSITORY / "tests/system/join_line/network.toml").read_text()
JOIN_LINE = (REPOSITORY / "tests/system/join_line/line.txt").read_text()


def power_on(board):
    """Starts the setup, also after cutting it off."""
    if board.node:
        kill(board.node)
    board.directory.mkdir(exist_ok=True)
    words = ["setup", "--dir", board.directory, "--clock", "local", "--slot", "1s", "--slots", "3"]
    board.node = board.network.spawn(board.machine, board.name, board.program, *words)
    visitor = Visitor(board)
    wait(f"the page of {board}", 60, lambda: visitor.ask("/login"), pause=0.2)
    return visitor


def printed_token(board):
    """The token in the newest link that the setup has printed."""
    log = (board.network.directory / f"{board.name}.log").read_text()
    return re.findall(r"set it up at http://\S+/#token=(\S+)", log)[-1]


def claim(board):
    owner = power_on(board)
    owner.token = printed_token(board)
    owner.token = owner.ask("/claim", PASSWORD)["token"]
    return owner


def test_only_the_visitor_with_the_printed_link_owns_a_board(network):
    anna = network.add_home("anna")
    first, second = power_on(anna), Visitor(anna)
    wish = {"network": "village", "name": "anna"}
    assert first.ask("/login", Host="anna.fritz.box")["claim_seconds_left"] is None
    assert first.refusal("/claim", PASSWORD) == "claim_closed"
    for path, body in [("/claim", PASSWORD), ("/setup", wish)]:
        assert first.refusal(path, body, Origin="http://example.org") == "foreign_origin"
        assert first.refusal(path, body, Host="example.org") == "foreign_host"
    assert first.refusal("/claim", PASSWORD, **{"Content-Type": "text/plain"}) == "foreign_origin"
    assert first.refusal("/claim", PASSWORD, **{"X-Forwarded-For": "203.0.113.9"}) == "foreign_client"
    assert first.refusal("/setup", wish) == "no_token"

    # A restart prints another link, and so does the owner's command.
    first.token = printed_token(anna)
    assert first.ask("/login")["has_claim_link"]
    power_on(anna)
    assert first.refusal("/claim", PASSWORD) == "claim_closed"
    second.token = anna.ask("page", "--read-only")["link"].split("#token=")[1]
    assert second.refusal("/setup", wish) == "no_token"
    first.token = anna.ask("page", "--config", anna.directory)["link"].split("#token=")[1]
    assert first.ask("/setup")["progress"] == {"state": "new"}
    assert first.refusal("/claim", PASSWORD) == "claim_closed"
    address, first.token = anna.ask("page", "--reset-password")["link"].split("#token=")
    assert address == f"http://{anna.ip}:{HTTP_PORT}/"
    assert first.ask("/claim", PASSWORD)["token"]

    assert second.refusal("/claim", {"password": "another one"}) == "claim_closed"
    assert second.refusal("/login", {"password": "another one"}) == "wrong_password"
    assert second.ask("/setup")["progress"] is None
    anna.node.terminate()
    assert anna.node.wait(30) == 0
    assert not (anna.directory / "key.pem").exists()


def test_one_board_founds_a_network_and_another_joins_it(network):
    anna, ben, carl = (network.add_home(name) for name in ["anna", "ben", "carl"])
    founder, friend, late = claim(anna), claim(ben), claim(carl)
    assert founder.refusal("/setup", {"network": "my village", "name": "anna"}) == "bad_network"
    assert founder.refusal("/setup", {"network": "village", "name": "Anna B."}) == "bad_name"
    founder.ask("/setup", {"network": "village", "name": "Anna", "contact": "https://ntfy.sh/anna-at-home"})
    founder.wait_for_node()
    settings = founder.ask("/v1/settings")
    assert (settings["contact"], settings["configured"]) == ("https://ntfy.sh/anna-at-home", [])
    wait("the first seal", 30, lambda: anna.ask("seal"), pause=0.5)
    invitation = wait("an invitation", 30, lambda: anna.invite("--address", anna.public_address))
    another = anna.invite("--address", anna.public_address)

    for text in ["", "see you at eight", invitation[:-1], f"{invitation} {another}"]:
        assert friend.refusal("/setup", {"join": text, "name": "ben"}) == "bad_invitation"
    chat = f"[21:04] Anna: Hi Ben, here it is: {invitation[:90]}\n{invitation[90:]}. See you! 🙂"
    anna.router.sh("nft insert rule inet filter input iifname eth0 meta l4proto tcp reject with tcp reset")
    friend.ask("/setup", {"join": chat, "name": "ben"})
    friend.wait_for("waiting", "unreachable")
    # The wish and the login outlast a power cut, and the board goes on by itself.
    power_on(ben)
    friend.wait_for("waiting", "unreachable")
    anna.forward_port()
    friend.wait_for_node()
    wait("ben's request", 30, lambda: [it["name"] for it in anna.ask("members")["requests"]] == ["ben"])

    late.ask("/setup", {"join": invitation, "name": "carl"})
    late.wait_for("failed", "used")
    late.ask("/setup", {"join": another, "name": "carl"})
    late.wait_for_node()

    # The same command now runs the node, which has the password and cannot be claimed.
    stranger = power_on(ben)
    assert stranger.refusal("/v1/status") == "no_token"
    assert stranger.refusal("/claim", PASSWORD) == "claim_closed"
    stranger.token = stranger.ask("/login", PASSWORD)["token"]
    assert stranger.wait_for_node() and friend.wait_for_node()
    assert not list((ben.directory / "data").glob("setup*"))


def test_board_joins_a_public_network_by_a_large_file(network):
    anna = network.add_home("anna")
    owner = claim(anna)
    text = NETWORK_FILE + "".join(f'[[founders]]\npublic_key = "{number:064x}"\n' for number in range(1000))
    assert Visitor(anna).refusal("/setup/preview", {"join": JOIN_LINE}) == "no_token"
    assert owner.refusal("/setup", {"join": JOIN_LINE[:300]}) == "bad_invitation"
    shown = owner.ask("/setup/preview", {"join": text})["public"]
    assert owner.ask("/setup")["progress"] == {"state": "new"}
    owner.ask("/setup", {"join": text})
    owner.wait_for_node()
    assert anna.ask("network", "show", "--network", "network.toml")["id"] == shown["id"]
    assert "publish the network file" in anna.say("invite")


def test_page_shows_whom_a_public_network_trusts_and_then_joins_it(network, pytestconfig):
    anna = network.add_home("anna")
    power_on(anna)
    phone = Phone(anna, pytestconfig.getoption("pictures"))
    phone.order("open", f"http://{anna.ip}:{HTTP_PORT}/#token={printed_token(anna)}")
    phone.type("#login [name=password]", PASSWORD["password"])
    phone.tap("#login .primary")
    phone.type("#invitation", JOIN_LINE[:300])
    phone.sees("[role=alert]", "The join line is cut off: it has 300 of")
    phone.look("cut-line")
    phone.type("#invitation", f"Welcome! {JOIN_LINE}")
    phone.sees("#send", "Join coin")
    for words in ["3 readers", "@reader.example.org", "3 restart keys", "1,000 coins"]:
        phone.sees("#preview", words)
    phone.tap("#preview summary")
    phone.look("preview")

    def choose(text):
        file = network.directory / "chosen.toml"
        file.write_text(text, "utf-16", newline="\r\n")
        phone.order("choose", "#choose-file", str(file))

    choose("<!doctype html><title>network.toml</title>")
    phone.sees("[role=alert]", "This is a web page")
    assert not phone.order("read", "#preview")
    choose(NETWORK_FILE.replace('"coin"', '"other"'))
    phone.sees("#send", "Join other")
    phone.tap("#send")
    phone.sees("h1", "on other")
    assert anna.ask("status")["network"] == "other"


def test_new_nodes_on_one_machine_have_pages_on_loopback_if_the_port_is_free(network):
    anna = network.add_home("anna")
    anna.directory.mkdir()

    def start(name, port, more=""):
        words = ["--name", name, "--as", "anna", "--clock", "local", "--listen", f":{port}", "--no-start"]
        anna.ask("network", "new", "--dir", name, *words)
        with open(anna.directory / name / "hypernode.toml", "a") as file:
            file.write(more)
        network.spawn(anna.machine, name, anna.program, "run", "--config", anna.directory / name)
        wait(f"the node {name}", 60, lambda: anna.ask("status", "--config", name), pause=0.2)
        return anna.say("page", "--config", name)

    said = start("first", 6969)
    assert "http://127.0.0.1:16969/#token=" in said and 'set http = "home:8080" in first/hypernode.toml' in said
    assert "http://127.0.0.1:16970/#token=" in start("second", 6970)
    assert "#token=" not in start("taken", 26969)
    # As scripts did when the file had no page.
    assert "http://127.0.0.1:8080/#token=" in start("appended", 6971, 'http = "8080"\n')
