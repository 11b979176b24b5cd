"""Reads a line as the console of a desktop wallet does, from Bitcoin 0.14 on.

    getblock(getblockhash(0) 1)[tx][0]

Spaces and commas part the arguments, and quotes keep them together. An argument may be the result of another call, or a
member of that result. This takes less than the console does, so a line that passes here has no doubtful syntax.
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field

SEPARATORS = re.compile(r"[ ,]*")
WORD = re.compile(r"""'([^']*)'|"([^"\\]*)"|([^ ,()'"\\\n]+)""")
MEMBER = re.compile(r"\[(\w+)\]")


@dataclass
class Call:
    method: str
    arguments: list["str | Call"]
    # The keys in square brackets after the call.
    members: list[str] = field(default_factory=list)


def parse(line: str) -> Call:
    words, end = parse_words(line, 0)
    assert end == len(line), f"the console would not understand {line[end:]!r}"
    first, *arguments = words
    if isinstance(first, str):
        return Call(first, arguments)
    assert not arguments, f"the console would not understand what follows {first.method}(…)"
    return first


def parse_words(line: str, at: int) -> tuple[list[str | Call], int]:
    """Returns the words up to a closing bracket or the line's end, and that position."""
    words: list[str | Call] = []
    while True:
        start = skip_separators(line, at)
        found = WORD.match(line, start)
        if not found:
            return words, start
        assert start > at or not words, f"a space is missing before {line[start:]!r}"

        word = "".join(found.groups(""))
        at = found.end()
        if line.startswith("(", at):
            call, at = parse_call(word, line, at + 1)
            words.append(call)
        else:
            words.append(word)


def parse_call(method: str, line: str, at: int) -> tuple[Call, int]:
    arguments, at = parse_words(line, at)
    assert line.startswith(")", at), f"the bracket after {method} is not closed"
    call = Call(method, arguments)
    at += 1
    while member := MEMBER.match(line, at):
        call.members.append(member[1])
        at = member.end()
    return call, at


def skip_separators(line: str, at: int) -> int:
    found = SEPARATORS.match(line, at)
    assert found
    return found.end()


def evaluate(call: Call, execute: Callable[..., object]) -> object:
    """Makes the calls from the inside out. `execute` gets a method and its arguments."""
    arguments = [evaluate(word, execute) if isinstance(word, Call) else word for word in call.arguments]
    result = execute(call.method, *arguments)
    for member in call.members:
        if isinstance(result, list):
            result = result[int(member)]
        else:
            assert isinstance(result, dict), f"the result of {call.method} has no [{member}]"
            result = result[member]
    return result
