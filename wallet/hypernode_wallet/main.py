"""Where the program begins. It imports little, since the coin's node starts it for each block, also in bursts."""

import os
import sys
from contextlib import ExitStack
from io import TextIOWrapper
from pathlib import Path

from .holder.lock_runs import AFTER_BLOCK_FLAG, FOLDER_FLAG, take_turn


def main() -> None:
    # The coin's node writes paths in UTF-8, whatever the locale of this terminal is.
    if sys.getfilesystemencoding() != "utf-8":
        os.execv(sys.executable, [sys.executable, "-X", "utf8", *sys.orig_argv[1:]])
    # A pipe on Windows cannot take every letter, and a result must not be lost for that.
    if isinstance(sys.stdout, TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")

    with ExitStack() as until_the_end:
        folder = find_folder_of_block_run(sys.argv[1:])
        if folder:
            has_turn = until_the_end.enter_context(take_turn(folder))
            if not has_turn:
                return

        from . import cli

        cli.main()


def find_folder_of_block_run(words: list[str]) -> Path | None:
    """The coin's folder, if these are the words with which its node runs `relock` after a block."""
    if words[:1] != ["relock"] or AFTER_BLOCK_FLAG not in words:
        return None
    for word in words:
        flag, _, value = word.partition("=")
        if flag == FOLDER_FLAG:
            return Path(value)
    return None
