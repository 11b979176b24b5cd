"""Changes one setting in the coin's .conf, and leaves all other bytes as they are."""

import os
import shutil
import sys
from pathlib import Path

from ..base.common import write_text
from .conf import BLANKS, Conf, read_lines

COMMENT = "# Keeps the wallet from spending a hypernode collateral."


def write_setting(conf: Conf, key: str, value: str) -> None:
    """Changes the line that counts, or adds one before the first section. An empty value removes the line."""
    setting = conf.find(key)
    file = setting.file if setting else conf.file
    lines = read_lines(file) if file.exists() else [""]
    end = "\r" if lines[0].endswith("\r") else ""

    if not setting:
        if lines[-1]:
            lines.append("")
        index = find_first_section(lines)
        lines[index:index] = [COMMENT + end, f"{key}={value}{end}"]
    elif value:
        lines[setting.line_index] = replace_value(lines[setting.line_index].removesuffix("\r"), value) + end
    else:
        del lines[setting.line_index]
    replace_conf(file.resolve(), "\n".join(lines))


def find_first_section(lines: list[str]) -> int:
    """The index of its line, or else that of the last line."""
    for index, line in enumerate(lines):
        if line.lstrip(BLANKS).startswith("["):
            return index
    return len(lines) - 1


def replace_value(line: str, value: str) -> str:
    setting, has_comment, comment = line.partition("#")
    name = setting.partition("=")[0]
    return f"{name}={value} #{comment}" if has_comment else f"{name}={value}"


def replace_conf(file: Path, text: str) -> None:
    """The file may hold a password, so it keeps its mode and its owner. A power cut leaves the old or the new one."""
    if not file.exists():
        write_text(file, text)
        return

    draft = file.with_name(f".{file.name}.new")
    old = file.stat()
    draft.unlink(missing_ok=True)
    try:
        with open(draft, "xb", opener=lambda path, flags: os.open(path, flags, 0o600)) as opened:
            opened.write(text.encode(errors="surrogateescape"))
            opened.flush()
            os.fsync(opened.fileno())
        if sys.platform != "win32":
            os.chown(draft, old.st_uid, old.st_gid)
        shutil.copymode(file, draft)
        draft.replace(file)
    finally:
        draft.unlink(missing_ok=True)
