"""The list of networks and wallets whose collaterals `relock` locks. It lies beside the coin's .conf.

It names no coins. So it stays right after a `change`, a raised fee or a restored backup.
"""

import json
from dataclasses import asdict, dataclass
from pathlib import Path

from ..base.common import Failure, read_text, write_text
from ..base.network import Network

JOBS_FILE = "hypernode-locks.json"


@dataclass(frozen=True)
class Job:
    network: Network
    # How the holder has last reached the coin's node. `relock` tries this after what the .conf says.
    url: str
    cookie: str
    wallet: str


def read_jobs(file: Path) -> list[Job]:
    try:
        return [Job(**job | {"network": Network(**job["network"])}) for job in json.loads(read_text(file))]
    except (KeyError, TypeError, ValueError):
        raise Failure(f"{file} is damaged; delete it, and run `lock` for each wallet with a collateral") from None


def add_job(file: Path, new: Job) -> None:
    """Replaces the job for the same network and wallet. The file is written only if it would differ."""
    jobs = read_jobs(file) if file.exists() else []
    if new in jobs:
        return
    others = [job for job in jobs if job.network.name != new.network.name or job.wallet != new.wallet]
    write_text(file, json.dumps([asdict(job) for job in [*others, new]], indent=2) + "\n")
