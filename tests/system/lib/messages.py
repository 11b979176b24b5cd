"""Judges the messages that owners have got. A text that is not known here counts as false."""

import re
from collections import Counter

from .truth import CUT_OFF, OFF, STOPPED

# What a text says, by its beginning. The group is the member that it is about.
KINDS = {
    "your board is away": r"Your board (\w+) (?:has not answered|was switched off)",
    "your board is back": r"Your board (\w+) is back",
    "your board was away": r"(?:The power was off|Your internet was down) from [^.]+\. Your board (\w+) is back",
    "a member is away": r"(\w+)'s board (?:has not answered|was switched off)",
    "a member is back": r"(\w+)'s board is back",
    "somebody wants to join": r"(?:[\w, ]+ would like to admit )?(\w+)(?: wants to join|\. Your board's page)",
    "test": r"This is a test that was asked for on (\w+)",
    "second test": r"This is the second test\. The alerts that your board (\w+)",
    "alone": r"Your board cannot reach the other boards",
    "not alone any more": r"Your board reaches the other boards again",
    "missed slots": r"Your board has missed",
}
ENDS = {"a member is away": "a member is back", "alone": "not alone any more"}
CAUSES = {"power": "power was off", "line": "internet was down", "stopped": "was switched off|was not running"}
TRUE_CAUSES = {"power": OFF, "line": CUT_OFF, "stopped": STOPPED}
# A message may be on its way while the outage ends.
IN_FLIGHT_SECONDS = 15


def classify(message):
    """The kind of a message, and the member that it is about."""
    for kind, pattern in KINDS.items():
        if match := re.match(pattern, message.text):
            return kind, match.group(1) if match.groups() else None
    return None, None


def cause(message):
    """The cause that a message gives for an outage, if it gives one."""
    return next((name for name, words in CAUSES.items() if re.search(words, message.text)), None)


def find(messages, outage, kind, owner):
    """The messages of one kind about an outage that an owner has got."""
    during = [it for it in messages if outage.began <= it.at <= outage.settled]
    return [it for it in during if it.owner == owner and classify(it) == (kind, outage.member)]


def open_alarms(messages, outage):
    """The alarms during an outage for which no message has come that they are over."""
    got = {(it.owner, classify(it)[0]) for it in messages if it.at >= outage.began}
    return [(owner, kind) for owner, kind in got if kind in ENDS and (owner, ENDS[kind]) not in got]


def why_false(message, truth):
    """Nothing if the message is true."""
    kind, member = classify(message)
    if kind == "somebody wants to join":
        return None if member in truth.applicants else "nobody of that name has asked"
    if kind in ("test", "second test"):
        return None if member in truth.asked_for_test else "nobody has asked for it"
    outage = truth.trouble_at(message.at)
    if kind == "your board was away":
        # The report waits for what the watchers have written, and so may come during the next outage.
        outage = next((it for it in reversed(truth.outages) if it.member == member and it.ended <= message.at), None)
    if outage is None:
        return "all boards ran"
    if TRUE_CAUSES.get(cause(message), outage.cause) != outage.cause:
        return f"the cause was: {outage.cause}"
    if not outage.alarms and kind != "your board was away":
        return "a restart alarms nobody"
    if member not in (None, outage.member):
        return f"{member} ran"
    is_own = message.owner == outage.member
    is_on, is_over = message.at <= outage.ended + IN_FLIGHT_SECONDS, message.at >= outage.ended
    says_stopped = "switched off" in message.text
    is_true = {
        "your board is away": is_own and is_on and says_stopped == (outage.cause == STOPPED),
        "your board is back": is_own and is_over,
        "your board was away": is_own and not outage.alarms,
        "a member is away": not is_own and is_on and says_stopped == (outage.cause == STOPPED),
        "a member is back": not is_own and is_over,
    }
    return None if is_true.get(kind) else f"the truth was: {outage}"


def faults(messages, truth, address_of):
    """Each false message, and each that was sent twice. `address_of` has the public address of each board."""
    found, counts = [], Counter()
    for message in messages:
        if message.owner in truth.old and message.sender_ip == address_of[message.owner]:
            continue
        if why := why_false(message, truth):
            found.append(f'false message to {message.owner} ({why}): "{message.text}"')
        elif outage := truth.trouble_at(message.at):
            kind, member = classify(message)
            counts[message.owner, kind, member, str(outage)] += 1
    for (owner, kind, _, outage), count in counts.items():
        if count > 1:
            found.append(f'{owner} was told {count} times "{kind}" ({outage})')
    return found
