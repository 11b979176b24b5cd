"""A board that `setup` runs as systemd would, with its owner's browser."""

import contextlib
import http.client
import json
import os
from pathlib import Path

from lib import internet
from lib.boards import kill, open_first_claim
from lib.commands import run
from lib.namespaces import PORT, address
from lib.waiting import wait

HTTP_PORT = 6970
PASSWORD = {"password": "correct horse"}
DATABASE, JOURNAL, SIGN_STATE = "data/chain/data.mdb", "data/chain/journal", "sign/sign-state"
# After these exit codes, systemd does not start the node again.
FINAL_EXITS = (0, 65, 66, 76, 77, 78)
CARD_MIB = 2048


class Card:
    """A board that `setup` runs, with its owner's browser."""

    def __init__(self, network, directory, ip, slot="1s"):
        self.network, self.directory, self.ip, self.slot = network, directory, ip, slot
        self.process, self.token, self.backup = None, None, {}
        self.bad_files = []

    def start(self):
        quiet = ["env", "HYPERNODE_PORT_MAPPING=off", "HYPERNODE_LOCAL_DISCOVERY=off"]
        if self.bad_files:
            quiet += [f"LD_PRELOAD={self.build_bad_sectors()}", f"BAD_FILES= {' '.join(self.bad_files)} "]
        places = ["--dir", self.directory, "--http", f"{self.ip}:{HTTP_PORT}", "--listen", f"{self.ip}:{PORT}"]
        pace = ["--clock", "local", "--slot", self.slot, "--slots", "2"]
        # Without these capabilities, the modes of files count for root too.
        user = ["setpriv", "--bounding-set", "-dac_override,-dac_read_search"]

        def spawn():
            self.process = self.network.spawn_here("card", *user, *quiet, self.network.program, "setup", *places, *pace)

        def answers():
            if (code := self.process.poll()) is not None:
                if code in FINAL_EXITS:
                    raise RuntimeError(f"there is no page: exit code {code}")
                kill(self.process)
                spawn()
            return self.ask("/login")

        spawn()
        wait("the page", 60, answers, pause=0.2)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(60) == 0

    def ask(self, path, body=None):
        login = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        try:
            with contextlib.closing(http.client.HTTPConnection(self.ip, HTTP_PORT, 60)) as port:
                headers = {"Content-Type": "application/json"} | login
                port.request("GET" if body is None else "POST", path, body and json.dumps(body), headers)
                return json.load(port.getresponse())
        except (OSError, http.client.HTTPException) as error:
            raise AssertionError(f"{path}: {error}") from None

    def do(self, path, body=None):
        answer = self.ask(path, body)
        assert "error" not in answer, answer
        return answer

    def command(self, *words):
        return [self.network.program, *words, "--config", self.directory]

    def claim(self):
        open_first_claim(self.directory)
        self.start()
        self.token = self.do("/claim", PASSWORD)["token"]

    def back_up(self):
        self.backup = PASSWORD | {"file": self.do("/v1/backup", PASSWORD)["file"]}

    def zero(self, name):
        (path := self.directory / name).write_bytes(bytes(path.stat().st_size))

    def make_unreadable(self, name):
        """It counts from the next start, until `bad_files` is cleared."""
        file = (self.directory / name).stat()
        self.bad_files.append(f"{file.st_dev}:{file.st_ino}")

    def build_bad_sectors(self):
        if not (library := self.network.directory / "bad-sectors.so").exists():
            source = Path(__file__).with_name("bad_sectors.c")
            run("cc", "-Wall", "-Werror", "-shared", "-fPIC", source, "-o", library)
        return library

    def set_disk(self, state):
        """Makes the card "full", "read-only" or "sound". It must be a tmpfs of its own."""
        disk = os.statvfs(self.directory)
        used = (disk.f_blocks - disk.f_bfree) * disk.f_frsize
        options = {"full": f"size={used}", "read-only": "ro", "sound": f"rw,size={CARD_MIB}m"}[state]
        # The children of a node that was killed keep their files open for a moment.
        wait(f"a {state} card", 30, lambda: run("mount", "-o", f"remount,{options}", self.directory) == "", pause=0.2)

    def trouble(self):
        return self.ask("/rescue").get("trouble")

    def ways(self):
        return [it["way"] for it in wait("the buttons", 60, self.trouble)["ways"]]

    def reasons(self):
        return {it["code"]: it["text"] for it in self.do("/v1/status")["reasons"]}

    def shorten_listening(self):
        """Listening lasts until the next beat, which among friends can take half an hour."""
        run(*self.command("members", "parameter", "beat_rounds=1"))
        seal = self.do("/v1/status")["seal"]["index"]
        wait("the new beat", 120, lambda: self.do("/v1/status")["seal"]["index"] > seal + 4)

    def wait_for_health(self):
        def is_healthy():
            status = self.do("/v1/status")
            assert status["health"] == "healthy", status["reasons"]
            return status["sign_state"]["proven"] and status["sign_state"]["vote"] and status["seal"]["index"] > 0

        wait("health", 180, is_healthy, pause=0.3)


def lone_board(network):
    internet.sh(f"ip route add local {address(0)}/24 dev lo")
    card = Card(network, network.directory / "anna", address(1))
    network.mount_tmpfs(card.directory, CARD_MIB)
    card.claim()
    card.do("/setup", {"network": "village", "name": "anna", "mailbox": False})
    card.wait_for_health()
    return card
