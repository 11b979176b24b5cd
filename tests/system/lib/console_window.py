"""The console in the real window of Litecoin Core, on a screen that nobody sees.

The window's program takes the place of `litecoind`, on the same folder, so the rest of a story goes on as before. Lines
are typed into the console, and answers are copied out of it.
"""

import html
import os
import re
import shutil

from .commands import run
from .holder_wallets import Console, WalletRefusal, read_answer
from .litecoin import Litecoin
from .waiting import wait

# In pixels from the console's top left corner.
WALLET_BOX = ("110", "61")
MESSAGES = ("400", "200")
INPUT_LINE = ("400", "404")
# Only its icon tells an error from a result.
ANSWER = re.compile(r'<img src="cmd-(reply|error)".*?<td[^>]*>(.*?)</td>', re.DOTALL)


class ConsoleWindow(Console):
    """A coin can have one of these at a time."""

    def __init__(self, coin: Litecoin, wallet: str) -> None:
        super().__init__(coin, wallet)
        self.on_screen = ("env", f"DISPLAY=:{self.start_screen()}")
        self.window = ""
        self.answers_seen = 0
        # Debian calls the program `litecoin`.
        program = shutil.which("litecoin-qt") or "litecoin"
        self.node.window_command = (*self.on_screen, program, "-server", "-splash=0", "-lang=en")
        self.restart()

    def start_screen(self) -> int:
        """Returns the number of the display, which Xvfb reports when it is ready."""
        reader, writer = os.pipe()
        # Its only socket is an abstract one, which belongs to the test's network namespace.
        options = ["-displayfd", str(writer), "-nolisten", "tcp", "-nolisten", "unix", "-noreset"]
        self.coin.network.spawn_here("Xvfb", "Xvfb", *options, "-screen", "0", "1024x768x24", pass_fds=[writer])
        os.close(writer)
        with open(reader) as pipe:
            return int(pipe.readline())

    def restart(self) -> None:
        super().restart()
        main_window = self.find_window("^Litecoin Core.*regtest")
        # The shortcut of *Window*, *Console*.
        self.xdotool("windowfocus", "--sync", main_window, "key", "ctrl+t")
        self.window = self.find_window("^Node window")
        self.xdotool("windowraise", self.window, "windowfocus", "--sync", self.window)
        # The greeting looks like an answer.
        self.answers_seen = 1
        self.choose(self.wallet)

    def choose(self, wallet: str) -> None:
        super().choose(wallet)
        # The box begins with "(none)".
        steps = ["Down"] * (self.coin.call("listwallets").index(wallet) + 1)

        def is_chosen() -> bool:
            self.click(WALLET_BOX)
            self.xdotool("key", "Home", *steps, "Return")
            try:
                return self.enter("getwalletinfo()[walletname]") == wallet
            except WalletRefusal:
                return False

        # A new wallet appears in the box a moment after the node has made it.
        wait(f"the console to offer {wallet}", 120, is_chosen)

    def enter(self, line: str) -> object:
        self.click(INPUT_LINE)
        self.xdotool("type", "--delay", "1", line)
        self.xdotool("key", "Return")
        new_answers = wait("the console's answer", 120, lambda: self.copy_answers()[self.answers_seen :], pause=0.2)
        self.answers_seen += 1

        [(kind, markup)] = new_answers
        text = html.unescape(re.sub(r"<[^>]*>", "", markup.replace("<br />", "\n")))
        if kind == "error":
            raise WalletRefusal(text.strip())
        return read_answer(text)

    def copy_answers(self) -> list[tuple[str, str]]:
        """The kind and the HTML of each answer in the console."""
        self.click(MESSAGES)
        self.xdotool("key", "ctrl+a", "ctrl+c")
        return ANSWER.findall(run(*self.on_screen, "xclip", "-selection", "clipboard", "-out", "-target", "text/html"))

    def find_window(self, title: str) -> str:
        return wait(title, 120, lambda: self.xdotool("search", "--onlyvisible", "--name", title).strip(), pause=0.2)

    def click(self, place: tuple[str, str]) -> None:
        self.xdotool("mousemove", "--window", self.window, *place, "click", "1")

    def xdotool(self, *words: str) -> str:
        return run(*self.on_screen, "xdotool", *words)
