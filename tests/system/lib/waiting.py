"""The one way in which system tests wait."""

import time


def wait(what, seconds, condition, *, pause=1):
    """Calls `condition` until it returns something true, and returns that. Fails after `seconds`.

    A condition may also say "not yet" with a failed assertion. The last one is then part of the failure.
    `pause` is the time between two calls. Shorten it to catch a state that does not last.
    """
    end = time.monotonic() + seconds
    while True:
        is_last_try = time.monotonic() >= end
        try:
            if found := condition():
                return found
            reason = ""
        except AssertionError as error:
            reason = f": {error}"
        if is_last_try:
            raise AssertionError(f"waited {seconds:.0f} s for {what}{reason}")
        time.sleep(pause)


def wait_until(moment):
    """Lets time pass up to a Unix time, for tests of how long something lasts."""
    wait("time to pass", moment - time.time() + 5, lambda: time.time() >= moment)
