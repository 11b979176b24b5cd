"""One to four homes as their owners have them: a board with default settings, a router, and a phone with ntfy.

    def test_parents_lose_power(network):
        homes = Homes(network, 2)
        anna, ben = homes.gather()
        homes.cut_power(ben)
        wait("an alarm", 180, lambda: homes.phone(anna))

Only the founder's port is open.
"""

import time

from .boards import HTTP_PORT
from .namespaces import PORT
from .services import Services
from .third_parties import ThirdParties
from .waiting import wait, wait_until

NAMES = ("anna", "ben", "cleo", "dora")
# A router needs longer to get its line back than a board needs to boot.
ROUTER_BOOT_SECONDS = 30


class Homes:
    def __init__(self, network, count):
        """The boards are not set up yet, so a test can change their `settings` or set them up by the page."""
        self.network, self.log = network, network.log
        self.third_parties, self.services = ThirdParties(network), Services(network)
        self.boards = [network.add_home(name) for name in NAMES[:count]]
        self.founder = self.boards[0]
        self.founder.forward_port()
        for board in self.boards:
            board.settings = {"http": f"home:{HTTP_PORT}"}
            board.contact = self.third_parties.add_phone(board.name)

    def gather(self, *, by_name=False, mailbox="on"):
        """Returns the boards when all are healthy members.

        `by_name` invites with a name from dynamic DNS. `mailbox` answers the question of the set-up.
        """
        founder, *friends = self.boards
        address = f"{self.update_name(founder)}:{PORT}" if by_name else founder.public_address
        founder.found("--mailbox", mailbox)
        for board in friends:
            board.join(founder.invite("--address", address), "--mailbox", mailbox)
        if friends:
            founder.admit(*friends)
        for board in self.boards:
            wait(
                f"{board} to be a member", 120 + self.network.rounds(12), lambda it=board: self._is_settled(it), pause=3
            )
        wait("all to be connected", 120, self.are_connected)
        self.log("all are members")
        return self.boards

    # What happens to homes

    def cut_power(self, board):
        """The whole home goes dark. `Board.cut_power` pulls only the board's plug."""
        self.log(f"the home of {board} loses power")
        board.cut_line()
        board.cut_power()

    def restore_power(self, board, *, new_address=False):
        """Returns when the router is online, which is a while after the board has started."""
        self.log(f"the home of {board} has power again")
        online_at = time.time() + ROUTER_BOOT_SECONDS
        board.restore_power()
        wait_until(online_at)
        board.router.forget_connections()
        if new_address:
            self.change_addresses(board)
        board.restore_line()

    def change_addresses(self, *boards):
        """The routers get new addresses at the same moment. A name leads to the old one until `update_name`."""
        for board in boards:
            board.router.set_addresses()
        for board in boards:
            board.router.change_address()
            self.log(f"the home of {board} has the new address {board.router.ip}")

    def update_name(self, board):
        """Points the home's name from dynamic DNS at its present address, and returns the name."""
        name = f"{board}.dyndns.example.org"
        self.network.name_server.names[name] = [board.router.ip]
        return name

    # Asking

    def phone(self, board, since=0):
        """The texts that the board's owner has got since a Unix time."""
        return [it.text for it in self.third_parties.messages if it.owner == board.name and it.at >= since]

    def are_connected(self):
        """Whether each board lists all others as peers. It lists a dead connection too, until that times out."""
        for board in self.boards:
            peers = {it["name"] for it in board.get("/v1/peers")["peers"]}
            assert peers >= {it.name for it in self.boards} - {board.name}, f"{board} has only {peers}"
        return True

    def _is_settled(self, board):
        members = board.get("/v1/members")["members"]
        assert [it["state"] for it in members] == ["up"] * len(self.boards), members
        # The founder votes alone until there are four.
        assert len(members) < 4 or all(it["votes"] for it in members), members
        return board.fetch("/health")[0] == 200
