"""The command `autopay`, which the timer runs. Its result goes into a file, from which the node tells its owner."""

import time

from ..base.common import Json
from ..payouts.payer import LacksCoins
from ..payouts.questions import Unanswered
from ..payouts.timer_status import read_status, write_status
from ..treasury.payout_options import TimerOptions, open_payer
from .reserve import count_covered_periods
from .timer import Timer


def autopay(options: TimerOptions) -> Json:
    """Pay each period that is over. The timer runs this; it is safe to repeat."""
    options.directory.mkdir(parents=True, exist_ok=True)
    with open_payer(options.payer, may_write=True) as payer:
        timer = Timer(options, payer)
        try:
            result = timer.run()
        except (LacksCoins, Unanswered):
            # These may last for days, and the maintainer needs the balance most then.
            write_status(options.directory, read_status(options.directory) | read_figures(timer))
            raise
        figures = read_figures(timer)

    warning = "; ".join(timer.warnings) or None
    write_status(options.directory, figures | {"stopped": None, "warning": warning})
    return result | {"warning": warning} if warning else result


def read_figures(timer: Timer) -> Json:
    """The figures have times of their own, since a run that fails early leaves them as they are."""
    balance = timer.balance
    periods = count_covered_periods(timer.options, balance.coins, timer.next_round)
    parts = [earned.to_json() for earned in timer.earnings]
    now = int(time.time())
    wallet = {"balance": f"{balance.coins:f}", "periods": periods, "read_at": now}
    earnings = {"parts": parts, "read_at": now}
    return {"checked_at": now, "wallet": wallet, "earnings": earnings, "listing": balance.listing}
