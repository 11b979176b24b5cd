"""The command `autopay`, which the timer runs. Its result goes into a file, from which the node tells its owner."""

import json
import time
from contextlib import suppress
from pathlib import Path

from .common import Json, write_text
from .payer import LacksCoins
from .payout_options import TimerOptions, open_payer
from .questions import Unanswered
from .reserve import count_covered_periods
from .rpc import Unavailable
from .timer import Timer
from .timer_files import STATUS_FILE

# A node that is down or behind is no news for this long.
PATIENCE_SECONDS = 3600


def autopay(options: TimerOptions) -> Json:
    """Pay each period that is over. The timer runs this; it is safe to repeat."""
    options.directory.mkdir(parents=True, exist_ok=True)
    with open_payer(options.payer, may_write=True) as payer:
        timer = Timer(options, payer)
        try:
            result = timer.run()
        except (LacksCoins, Unanswered):
            # These may last for days, and the maintainer needs the balance most then.
            status = read_status(options.directory) | {"checked_at": int(time.time()), "wallet": read_wallet(timer)}
            write_text(options.directory / STATUS_FILE, json.dumps(status))
            raise
        wallet = read_wallet(timer)

    warning = "; ".join(timer.warnings) or None
    status = {"checked_at": int(time.time()), "stopped": None, "warning": warning, "wallet": wallet}
    write_text(options.directory / STATUS_FILE, json.dumps(status))
    return result | {"warning": warning} if warning else result


def read_wallet(timer: Timer) -> Json:
    """It has a time of its own, since a run that fails early leaves it as it is."""
    balance = timer.payer.balance()
    periods = count_covered_periods(timer.options, balance, timer.next_round)
    return {"balance": f"{balance:f}", "periods": periods, "read_at": int(time.time())}


def note_failure(directory: Path, text: str, error: BaseException | None) -> None:
    """Tells the node why a run has failed. If even that fails, the node notices that the file grows old."""
    now = int(time.time())
    status = read_status(directory) | {"checked_at": now}
    since = status.setdefault("failing_since", now)
    if not isinstance(error, Unavailable) or not isinstance(since, int) or now - since >= PATIENCE_SECONDS:
        status["stopped"] = text

    with suppress(OSError):
        directory.mkdir(parents=True, exist_ok=True)
        write_text(directory / STATUS_FILE, json.dumps(status))


def read_status(directory: Path) -> Json:
    try:
        return dict(json.loads((directory / STATUS_FILE).read_text()))
    except (OSError, TypeError, ValueError):
        return {}
