"""The result of the timer's last run, from which the node tells its owner.

It names the wallet's balance. So it lies beside the directory of the payouts, which is published, and only the
timer's user and the node's group may read it.
"""

import json
import os
import shutil
import time
from contextlib import suppress
from pathlib import Path

from ..base.common import Json
from ..base.timer_service import NODE_GROUP
from ..coin.rpc import Unavailable

# Releases up to 0.8.0 write the status into the directory, first as a draft. A server may come back from them.
OLD_FILE, OLD_DRAFT = ".status", "..status.new"
# A node that is down or behind is no news for this long.
PATIENCE_SECONDS = 3600


def status_path_of(directory: Path) -> Path:
    return Path(f"{os.path.abspath(directory)}.status")


def is_timers(directory: Path) -> bool:
    """Whether the timer writes its payouts there."""
    return os.path.exists(status_path_of(directory)) or os.path.exists(directory / OLD_FILE)


def read_status(directory: Path) -> Json:
    """Each write removes the old file, so that is the newer one if it exists."""
    for path in directory / OLD_FILE, status_path_of(directory):
        with suppress(OSError, TypeError, ValueError):
            return dict(json.loads(path.read_text()))
    return {}


def write_status(directory: Path, status: Json) -> None:
    path = status_path_of(directory)
    draft = path.with_name(f".{path.name}.new")
    draft.unlink(missing_ok=True)
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "w", encoding="utf-8") as file:
        json.dump(status, file)
        file.flush()
        os.fsync(file.fileno())

    # Without the package there is no such group, and the node runs as the same user.
    with suppress(LookupError, PermissionError):
        shutil.chown(draft, group=NODE_GROUP)
        draft.chmod(0o640)
    draft.replace(path)
    remove_old_status(directory)


def remove_status(directory: Path) -> None:
    status_path_of(directory).unlink(missing_ok=True)
    remove_old_status(directory)


def remove_old_status(directory: Path) -> None:
    for name in OLD_FILE, OLD_DRAFT:
        (directory / name).unlink(missing_ok=True)


def note_failure(directory: Path, text: str, error: BaseException | None) -> None:
    """Tells the node why a run has failed. If even that fails, the node notices that the file grows old."""
    now = int(time.time())
    status = read_status(directory) | {"checked_at": now}
    since = status.setdefault("failing_since", now)
    if not isinstance(error, Unavailable) or not isinstance(since, int) or now - since >= PATIENCE_SECONDS:
        status["stopped"] = text

    with suppress(OSError):
        directory.mkdir(parents=True, exist_ok=True)
        write_status(directory, status)
