"""Reads the shell examples of the manual's pages."""

import re
import shlex
from dataclasses import dataclass, field

from .commands import REPOSITORY

FENCED_BLOCK = re.compile(r"^ *```(\w*)\n(.*?)^ *```$", re.DOTALL | re.MULTILINE)
# Any other block counts as commands, so that a new label hides no example.
NOT_SHELL = {"json", "text", "toml", "yaml"}
# `hypernode` as the program of a command, and not as the name of a user, a service or a container.
INVOCATION = re.compile(
    r"(?:^|[&|;(] *)(?:sudo (?:-u \w+ )?|docker compose (?:exec|run --rm) \w+ )?hypernode ([^&|;)#<>]+)"
)


@dataclass
class Example:
    """One command, with the lines that the page shows as its output."""

    command: str
    output: list[str] = field(default_factory=list)

    def assert_output(self, printed):
        """Each line that the page shows was printed. Numbers, dates and what `…` stands for may differ."""
        for line in self.output:
            parts = re.split(r"\d+ [A-Z]\w+ \d{4}|(?<!node-)\d+|…", " ".join(line.split()))
            pattern = ".+".join(map(re.escape, parts))
            assert re.search(pattern, " ".join(printed.split())), f"the page shows {line!r}, but got:\n{printed}"

    def assert_screen(self, screen):
        """Each line that the page shows begins a line of the screen, apart from what differs from run to run."""
        printed = [shape(line) for line in screen.splitlines()]
        for line in self.output:
            is_found = line == "…" or any(it.startswith(shape(line)) for it in printed)
            assert is_found, f"the page shows {line!r}, but got:\n{screen}"


def shape(line):
    """A line without its addresses, hashes, figures and plurals, and without the mark of the slots that we drew."""
    line = re.sub(r"\w{8}…|\bt\w{33}\b|\b[0-9a-f]{8}([0-9a-f]{48})?\b|[+-]?\d+(\.\d+)*", "#", line.removesuffix("ours"))
    line = re.sub(r"# (min # s|min|ms|s)\b", "#", " ".join(line.split()))
    return re.sub(r"(# \w+)s\b", r"\1", line)


class Page:
    """A page, which keeps track of the examples that no test has asked for yet."""

    def __init__(self, path):
        self.path, self.text = path, (REPOSITORY / path).read_text()
        self.examples = []
        for language, block in FENCED_BLOCK.findall(self.text):
            if language in NOT_SHELL:
                continue
            for line in filter(None, map(str.strip, re.split(r"(?<!\\)\n", block))):
                if language == "console" and not line.startswith("$ "):
                    self.examples[-1].output.append(line)
                else:
                    self.examples.append(Example(line.removeprefix("$ ")))
        self.remaining = list(self.examples)

    def take(self, words):
        """The first remaining example that contains these words."""
        example = next((it for it in self.remaining if words in it.command), None)
        assert example, f"{self.path} has no further example with `{words}`"
        self.remaining.remove(example)
        return example

    def quoted_in_prose(self):
        """All that stands between backticks outside the blocks."""
        return [" ".join(it.split()) for it in FENCED_BLOCK.sub("", self.text).split("`")[1::2]]


def hypernode_arguments(command):
    """The arguments of each call of `hypernode` in a line of shell."""
    return [shlex.split(it) for it in INVOCATION.findall(command.replace("\\\n", ""))]
