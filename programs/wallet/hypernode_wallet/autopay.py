"""The command `autopay`, which the timer runs. Its result goes into a file, from which the node tells its owner."""

import argparse
import json
import time
from contextlib import suppress
from pathlib import Path

from .common import Json, write_text
from .network import Network
from .payout_options import TimerOptions, add_payer_options, add_plan_options, open_payer
from .rpc import Unavailable
from .timer import Timer
from .timer_files import STATUS_FILE

# A node that is down or behind is no news for this long.
PATIENCE_SECONDS = 3600


def autopay(options: argparse.Namespace, network: Network) -> Json:
    """Pay each period that is over. The timer runs this; it is safe to repeat."""
    result = run_timer(TimerOptions.of(options, network))
    # On Bismuth, each run would write hundreds of ids into the journal.
    if options.key and not options.json and "transactions" in result:
        result["transactions"] = len(result["transactions"])
    return result


def run_timer(options: TimerOptions) -> Json:
    options.directory.mkdir(parents=True, exist_ok=True)
    with open_payer(options.payer, may_write=True) as payer:
        timer = Timer(options, payer)
        result = timer.run()

    warning = "; ".join(timer.warnings) or None
    status = {"checked_at": int(time.time()), "stopped": None, "warning": warning}
    write_text(options.directory / STATUS_FILE, json.dumps(status))
    return result | {"warning": warning} if warning else result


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


def find_directory(words: list[str]) -> Path | None:
    """The directory of a command line of `autopay`, even if its other options are wrong."""
    if words[:1] != ["autopay"]:
        return None
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--payouts", type=Path, nargs="?")
    directory: Path | None = parser.parse_known_args(words)[0].payouts
    return directory


def add_autopay_options(command: argparse.ArgumentParser) -> None:
    add_payer_options(command)
    command.add_argument("--payouts", type=Path, required=True, metavar="DIRECTORY", help="where the payout files go")
    add_plan_options(command, has_defaults=False)
