"""Whether a history of one register is linearizable, by the search of Wing and Gong. `test_etcd.py` uses it."""

import math
from typing import NamedTuple


class Operation(NamedTuple):
    """A read has `found`, a write `written`, and a swap both. Each value is written once; the first is "".

    A write without an answer ends at infinity: it may happen at any later time, or never."""

    begin: float
    end: float
    found: str | None
    written: str | None


def is_linearizable(history):
    # An unanswered write that nobody has seen might as well not have happened.
    seen = {it.found for it in history if it.end < math.inf}
    while more := {it.found for it in history if it.written in seen} - seen:
        seen |= more
    history = sorted((it for it in history if it.end < math.inf or it.written in seen - {None}), key=lambda it: it[0])
    todo, tried = [(0, "")], set()
    while todo:
        done, value = todo.pop()
        if done == (1 << len(history)) - 1:
            return True
        first_end = math.inf
        for at in range((~done & (done + 1)).bit_length() - 1, len(history)):
            operation = history[at]
            if operation.begin > first_end:
                break
            if done >> at & 1:
                continue
            first_end = min(first_end, operation.end)
            after = (done | 1 << at, operation.written or value)
            if operation.found in (None, value) and after not in tried:
                tried.add(after)
                todo.append(after)
    return False
