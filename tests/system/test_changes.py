"""A holder with a phone walks each change of a registration, and does only what the screen says.

One server is heavy enough to seal alone. The holder's boards have no ledger.

bismuth    the wallet sends the operation and the data that the page shows
litecoin   the holder runs the page's command with the tool from the page, on `litecoind -regtest`
"""

import json
import shlex

from lib import internet
from lib.cluster import Cluster
from lib.coin import Coin
from lib.coin_network import Server, set_up_servers, short_rounds
from lib.coin_node import RPC_PORT
from lib.commands import run
from lib.litecoin import COLLATERAL, Litecoin, download_tool
from lib.namespaces import PORT, address
from lib.phone import LocalPhone
from lib.waiting import wait
from test_holder import answers
from test_openapi import SPEC, check_value

PATIENCE = 120
RESTART_KEY = "ca2f5c5ca0a25b4d69f42fdfa7c2670c0a72aaf496e6adf200cd6d5bf583fa82"


class BismuthWallet:
    """The holder's wallet. It holds hardly more than the collateral, so each change needs coins for its fees."""

    slot_seconds, options = 1, Coin.options

    def __init__(self, network):
        self.coin = Coin(network)
        self.given, self.new_reward = {"owner": Coin.address("holder")}, Coin.address("savings")

    def register(self, data):
        self.coin.fund("holder", "10000.011")
        self.coin.send("holder", "hypernode:register", data)

    def carry_out(self, step, fields):
        if step == "add_coins":
            assert fields("recipient") == self.given["owner"]
            self.coin.fund("holder", fields("amount"))
        else:
            assert fields("sender") == self.given["owner"]
            self.coin.send("holder", fields("operation"), fields("data"))


class LitecoinWallet:
    slot_seconds = 2
    options = ("--coin", "111,58,rltc", *Litecoin.ledger_options)

    def __init__(self, network):
        self.coin, self.tool = Litecoin(network), download_tool(network.directory)
        everyday = self.coin.wallet("everyday")
        self.given = {"reward": self.coin.call("getnewaddress", wallet=everyday)}
        self.new_reward = self.coin.call("getnewaddress", "", "legacy", wallet=everyday)

    def register(self, data):
        self.coin.fund("holder", 2 * COLLATERAL + 1)
        self.coin.ask("register", data, "--reward", self.given["reward"], "--temporary-lock", wallet="holder")

    def carry_out(self, _step, fields):
        command = fields("command").replace("RPC-PORT", f"{RPC_PORT}/wallet/holder")
        command = command.replace("COOKIE-FILE", str(self.coin.directory / "regtest/.cookie"))
        python, _, *rest = shlex.split(command)
        words = [python, self.tool, *rest]
        run(*words)
        run(*words, fails=True)


class Story:
    def __init__(self, network, wallet, config):
        self.network, self.wallet = network, wallet
        self.nodes = Cluster(network, 4, port_mapping="off", local_discovery="off", mailbox="off")
        self.phone = LocalPhone(network, type(wallet).__name__.removesuffix("Wallet").lower(), config)
        internet.sh(f"ip route add local {address(0)}/24 dev lo")

        server, coin = self.nodes[1], wallet.coin
        servers = [Server(server.name, server.ip, server.directory, coin.ledger("server"))]
        rounds = short_rounds(wallet.slot_seconds, slots=3, start_seconds=8)
        options = (*wallet.options, *rounds, "--restart-key", RESTART_KEY)
        self.nodes.file, registrations = set_up_servers(network.program, servers, *options)
        coin.start(self.nodes.file)
        coin.register("server", registrations[server.name], weight=3)
        server.start()

    def set_up(self, node):
        words = ["init", "--network", self.nodes.file, "--dir", node.directory, "--json"]
        node.address = json.loads(run(node.program, *words))["address"]

    def start_board(self, number):
        """Starts a board and its alerts, which go into the file `messages`."""
        board = self.nodes[number]
        self.set_up(board)
        board.start()
        wait("the board", PATIENCE, lambda: answers(board)["ledger"]["fresh"])

        program, board.messages = board.directory / "tell", board.directory / "messages"
        program.write_text(f'#!/bin/sh\necho "$HN_TEXT" >>{board.messages}\n')
        program.chmod(0o700)
        board.messages.touch()
        board.spawn("watch", *board.command("watch", "--on-change", program))
        return board

    def open(self, board):
        token = board.ask("token", "new", "phone", "--write")["token"]
        self.phone.order("open", f"http://{board.http}/#token={token}")

    def choose(self, link, kind):
        self.phone.tap(link)
        self.phone.tap(f"#changes a[href$={kind}]")

    def walk(self, name):
        """Begins the change whose costs are on the screen, and carries out each step that is shown."""
        phone, taken = self.phone, []
        phone.sees("#costs", "Lost shares")
        phone.look(f"{name}-costs")
        phone.tap("#begin")

        def find_next():
            if phone.order("read", "#close"):
                return "done"
            steps = (it for it in ("add_coins", "end", "register", "replace") if it not in taken)
            return next((it for it in steps if phone.order("read", f"[data-open={it}] :is(textarea, select)")), None)

        while (step := wait(f"the step of {name} after {taken}", PATIENCE, find_next, pause=0.3)) != "done":
            if isinstance(self.wallet, BismuthWallet):
                phone.sees("#open-step svg.qr")
            else:
                phone.choose_wallet("tool")
            if name in ("top-up", "new-board"):
                phone.look(f"{name}-{step}")
            self.wallet.carry_out(step, lambda field: phone.sees(f"#open-step #{field} textarea")[0])
            taken.append(step)

        phone.look(f"{name}-done")
        self.network.log(f"{name}: {taken}")

    def close(self):
        self.phone.tap("#close")


def assert_earns(board, weight, reward):
    answer = answers(board)
    entry = answer["registration"]["entry"]
    assert (answer["registration"]["stage"], entry["weight"], entry["reward"]) == ("active", weight, reward)
    assert answer["warnings"] == []


def wait_for_message(board, text):
    wait(f'"{text}" on the phone', PATIENCE, lambda: text in board.messages.read_text())


def ask_for_reward(story, address):
    story.choose("#to-guide", "reward")
    story.phone.type("#question [name=reward]", address)
    story.phone.tap("#question button")


def call_off_new_reward(story, board):
    given = answers(board)["given"]
    ask_for_reward(story, story.wallet.new_reward)
    story.phone.tap("#begin")
    story.phone.sees("#progress")
    assert answers(board)["warnings"] == []

    story.phone.tap("#progress .asks")
    story.phone.tap("#progress .danger")
    story.phone.sees("#to-guide")
    assert answers(board)["given"] == given


def replace_board(story, number, kind, old_state):
    board, wallet, phone = story.start_board(number), story.wallet, story.phone
    story.open(board)
    story.choose("#replaces", kind)
    [(name, text)] = (wallet.given | ({"reward": wallet.new_reward} if "reward" in wallet.given else {})).items()
    phone.type(f"#addresses [name={name}]", text)
    phone.tap("#addresses .primary")
    phone.sees("[data-cost=old_board]", old_state)
    story.walk(kind.replace("_", "-"))
    assert_earns(board, 2, wallet.new_reward)
    return board


def walk_all_changes(story):
    wallet, phone = story.wallet, story.phone
    first = story.start_board(2)
    first.request("/v1/masternode", wallet.given)
    wallet.register(f"{first.ip}:{PORT}:{first.address}")
    wait("the first registration", PATIENCE, lambda: answers(first)["registration"]["stage"] == "active")
    preview = first.request("/v1/masternode/change?kind=leave")
    check_value(preview, SPEC["components"]["schemas"]["ChangePreview"], "the preview")

    story.open(first)
    story.choose("#to-guide", "top_up")
    story.walk("top-up")
    assert_earns(first, 2, *wallet.given.values())
    story.close()

    ask_for_reward(story, wallet.new_reward[:-1])
    phone.sees("#preview [role=alert]", "Copy it from your wallet")
    phone.tap("nav a[href='#/home']")
    call_off_new_reward(story, first)
    ask_for_reward(story, wallet.new_reward)
    story.walk("reward")
    assert_earns(first, 2, wallet.new_reward)
    assert "The rewards of this node go to" not in first.messages.read_text()
    assert isinstance(wallet, BismuthWallet) or "registration ended" not in first.messages.read_text()

    second = replace_board(story, 3, "new_board", "still earns")
    wait_for_message(second, f"The old one, {first.address}, may be switched off")
    wait_for_message(first, "may be switched off")
    assert answers(first)["change"] is None
    first.kill()

    second.kill()
    third = replace_board(story, 4, "stolen", "earns nothing")
    wait_for_message(third, f"The stolen one, {second.address}, is shut out")
    story.close()

    story.choose("#to-guide", "leave")
    story.walk("leave")
    assert answers(third)["registration"]["stage"] == "ended"
    wait_for_message(third, "may be switched off")
    assert third.messages.read_text().count("may be switched off") == 1


def test_holder_is_guided_on_bismuth(network, pytestconfig):
    wallet = BismuthWallet(network)
    try:
        walk_all_changes(Story(network, wallet, pytestconfig))
    finally:
        wallet.coin.close()


def test_holder_is_guided_on_litecoin(network, pytestconfig):
    wallet = LitecoinWallet(network)
    try:
        walk_all_changes(Story(network, wallet, pytestconfig))
    finally:
        wallet.coin.close()
    assert 2 * COLLATERAL + 0.9 < wallet.coin.call("getbalance", wallet="holder"), "the holder has paid only fees"
