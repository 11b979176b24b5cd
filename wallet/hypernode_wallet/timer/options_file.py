"""The file from which the timer's service gives `autopay` its options."""

import re
import shlex
from decimal import Decimal
from pathlib import Path

from ..base.common import Failure, read_text, write_text
from ..coin.fees import SATOSHI_PER_BYTE
from ..payouts.announced import list_price_words
from ..treasury.payout_options import PayerOptions, TimerOptions

OPTIONS_FILE = Path("/etc/hypernode-pay.env")


def list_autopay_words(options: TimerOptions) -> list[str]:
    """The command line that gives `autopay` these options, except for its directory and the first round.

    The ticker goes into the notes.
    """
    words = ["--network", options.node.network, "--rounds", str(options.plan.rounds)]
    for flag, value in list_payer_values(options.payer).items():
        words += [flag, value]
    return words + list_price_words(options.plan, has_units=False)


def list_payer_values(payer: PayerOptions) -> dict[str, str]:
    """The options that are set, by their flags."""
    values = {
        "--rpc": payer.access.url,
        "--cookie": payer.access.cookie,
        "--wallet": payer.access.wallet,
        "--ledger": payer.ledger,
        "--key": payer.key,
        "--at-least": payer.at_least or None,
        "--max-fee": payer.fees.limit,
        "--fee-rate": payer.fees.rate and payer.fees.rate / SATOSHI_PER_BYTE,
    }
    return {flag: show_value(value) for flag, value in values.items() if value is not None}


def show_value(value: str | Path | Decimal) -> str:
    return f"{value.normalize():f}" if isinstance(value, Decimal) else str(value)


def join_words(words: list[str]) -> str:
    """As systemd splits them again."""
    for word in words:
        if re.search(r"""["'\\]""", word) or not word.isprintable():
            raise Failure(f"the timer cannot take {word!r}; choose a name without quotes and backslashes")
    return " ".join(f'"{word}"' if " " in word or not word else word for word in words)


def write_options(joined_words: str, first_round: int) -> None:
    write_text(OPTIONS_FILE, f"OPTIONS={joined_words} --first-round {first_round}\n")


def read_words() -> list[str] | None:
    """None if no timer is set up. A person may have edited the file, and written its line as systemd allows."""
    try:
        text = read_text(OPTIONS_FILE)
    except FileNotFoundError:
        return None

    values = re.findall(r"^[ \t]*OPTIONS[ \t]*=(.*)", text.replace("\\\n", ""), re.MULTILINE)
    try:
        words = shlex.split(values[-1])
        is_quoted_as_a_whole = len(words) == 1
        return shlex.split(words[0]) if is_quoted_as_a_whole else words
    except (IndexError, ValueError):
        raise Failure("it has no line that begins with OPTIONS=, or a quote is not closed") from None


def read_first_round() -> int | None:
    """That of the timer that is set up here, even if its other options are wrong."""
    try:
        found = re.findall(r"--first-round[ =]+(\d{1,10})\b", read_text(OPTIONS_FILE), re.ASCII)
    except FileNotFoundError:
        return None
    return int(found[-1]) if found else None


def remove_options() -> None:
    OPTIONS_FILE.unlink(missing_ok=True)
