"""A small network on a real coin, and the page of each holder's board, from which she copies her wallet's lines."""

import json

import pytest

from . import internet
from .boards import Network
from .cluster import Cluster, Node
from .coin_network import Server, set_up_servers, short_rounds
from .commands import run
from .litecoin import COLLATERAL, Litecoin
from .namespaces import address
from .phone import LocalPhone
from .waiting import wait

PATIENCE = 240
ADDRESS_FIELD = "#recipe [name=YOUR-ADDRESS]"


class SmallNetwork:
    """One server with a ledger, and boards without one. All holders share a phone, since a browser is costly."""

    def __init__(self, network: Network, coin: Litecoin, config: pytest.Config, *options: str) -> None:
        """`options` describe the coin to `network new`."""
        self.coin = coin
        self.nodes = Cluster(network, 1, port_mapping="off", local_discovery="off", mailbox="off")
        self.server = self.nodes[1]
        self.phone = LocalPhone(network, coin.name, config)
        internet.sh(f"ip route add local {address(0)}/24 dev lo")

        server = Server(self.server.name, self.server.ip, self.server.directory, coin.ledger("server"))
        ledger = ("--collateral", COLLATERAL, "--depth", 2, "--step", 1, "--first-height", coin.first_height)
        # The ledger's times lag by six blocks, which must fit into a round's slots also on a busy machine.
        rounds = short_rounds(slot_seconds=2, slots=6, start_seconds=15)
        self.nodes.file, registrations = set_up_servers(network.program, [server], *map(str, ledger), *rounds, *options)
        coin.start(self.nodes.file)
        coin.register("server", registrations[server.name], weight=3)
        self.server.start()

    def add_board(self) -> "HolderPage":
        board = Node(self.nodes, len(self.nodes.nodes) + 1)
        self.nodes.nodes.append(board)
        made = run(board.program, "init", "--network", self.nodes.file, "--dir", board.directory, "--json")
        board.start()
        return HolderPage(self.phone, board, json.loads(made)["address"])

    def newest_sealed_round(self) -> int:
        return self.server.request("/v1/status")["seal"]["round"]


class HolderPage:
    """A board, and its page on the phone."""

    def __init__(self, phone: LocalPhone, board: Node, node_address: str) -> None:
        self.phone = phone
        self.board = board
        self.node_address = node_address

    def log_in(self) -> None:
        wait(f"{self.board} to hear of the ledger", PATIENCE, lambda: self.ask()["ledger"]["fresh"])
        token = self.board.ask("token", "new", "phone", "--write")["token"]
        self.open(f"token={token}")
        self.phone.sees("#registering")

    def open(self, fragment: str) -> None:
        self.phone.order("open", f"http://{self.board.http}/#{fragment}")

    def ask(self) -> dict:
        return self.board.request("/v1/masternode")

    def wait_for_registration(self, **expected: object) -> dict:
        """Waits until the registration, or its entry, has these values."""

        def find() -> dict:
            registration = self.ask()["registration"]
            values = registration | (registration["entry"] or {})
            assert {key: values.get(key) for key in expected} == expected, values
            return values

        return wait(f"{self.board} to show {expected}", PATIENCE, find)

    def enter_reward(self, reward: str) -> None:
        self.phone.type("#addresses [name=reward]", reward)
        self.phone.tap("#addresses button")
        self.phone.sees("#transaction[data-verdict=ok]")

    def begin_change(self, kind: str, *, reward: str | None = None) -> None:
        self.open(f"/change/{kind}")
        if reward:
            self.phone.type("#question [name=reward]", reward)
            self.phone.sees("[data-cost=reward]", reward)
        self.phone.tap("#begin")
        self.phone.sees("#open-step")

    def close_change(self) -> None:
        """Waits until the guide calls the change complete."""
        self.open("/change")
        self.phone.sees("#close", seconds=PATIENCE)
        self.phone.tap("#close")
        self.phone.sees("#to-guide")

    def paste_address(self, own_address: str) -> None:
        self.phone.type(ADDRESS_FIELD, own_address)
        self.phone.sees("#recipe textarea", own_address)

    def copy(self, line_id: str) -> str:
        [line] = self.phone.sees(f"#recipe #{line_id} textarea")
        return line

    def check_refuses_address(self, reward: str) -> None:
        """A reward address may be an exchange's, so it must never get the collateral."""
        self.phone.type(ADDRESS_FIELD, reward)
        self.phone.sees("#recipe .warn", "your address for rewards")
        lines = self.phone.order("read", "#recipe textarea")
        assert any("YOUR-ADDRESS" in line for line in lines), lines
        assert not any(reward in line for line in lines), lines

    def check_names_cause(self, words: str) -> None:
        if not self.phone.order("read", "#causes[open]"):
            self.phone.tap("#causes summary")
        self.phone.sees("#causes[open]", words)
