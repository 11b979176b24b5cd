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
            status = read_status(options.directory) | {"checked_at": int(time.time()), "wallet": read_wallet(timer)}
            write_status(options.directory, status)
            raise
        wallet = read_wallet(timer)

    warning = "; ".join(timer.warnings) or None
    status = {"checked_at": int(time.time()), "stopped": None, "warning": warning, "wallet": wallet}
    write_status(options.directory, status)
    return result | {"warning": warning} if warning else result


def read_wallet(timer: Timer) -> Json:
    """It has a time of its own, since a run that fails early leaves it as it is."""
    balance = timer.payer.balance()
    periods = count_covered_periods(timer.options, balance, timer.next_round)
    return {"balance": f"{balance:f}", "periods": periods, "read_at": int(time.time())}
