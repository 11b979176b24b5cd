"""Runs a command as a person would see it, in a terminal of 80 by 24."""

import contextlib
import os
import re
import subprocess
import termios
from collections.abc import Callable

COLUMNS, ROWS = 80, 24
COMMAND_SECONDS_MAX = 120


def on_screen(start: Callable[..., subprocess.Popen[bytes]], columns: int = COLUMNS) -> tuple[int, str]:
    """The exit code and the text, without colours. `start` gets the options `stdout` and `stderr`."""
    ours, theirs = os.openpty()
    termios.tcsetwinsize(theirs, (ROWS, columns))
    process = start(stdout=theirs, stderr=theirs)
    os.close(theirs)
    printed = b""
    # Reading fails when the command has closed its end.
    with open(ours, "rb", buffering=0) as file, contextlib.suppress(OSError):
        while part := file.read(4096):
            printed += part
    return process.wait(COMMAND_SECONDS_MAX), re.sub(r"\x1b\[[\d;]*m|\r", "", printed.decode())
