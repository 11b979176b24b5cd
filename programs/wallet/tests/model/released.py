"""The wallet tool of earlier releases, taken from the history, for stories with a rollback."""

import atexit
import shutil
import subprocess
import sys
import tempfile
from argparse import ArgumentParser, Namespace
from contextlib import ExitStack, suppress
from functools import cache
from importlib import import_module
from pathlib import Path
from unittest.mock import patch

from .world import SMALL_LIMITS

REPOSITORY = Path(__file__).resolve().parents[4]


@cache
def unpack(release):
    """Returns the name of its package."""
    commit = (REPOSITORY / "tests/released" / release / "commit").read_text().strip()
    package = f"wallet_of_{release.replace('.', '_')}"
    folder = Path(tempfile.mkdtemp())
    atexit.register(shutil.rmtree, folder)

    source = f"{commit}:programs/wallet/hypernode_wallet"
    archive = subprocess.check_output(["git", "-C", REPOSITORY, "archive", f"--prefix={package}/", source])
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    sys.path.append(str(folder))
    return package


def load(module, release="0.6.0"):
    return import_module(f"{unpack(release)}.{module}")


def pay(world, file):
    """Runs its `pay --send` with the timer's store. On Bismuth it would send more than the model's peers take."""
    if world.coin.key_file or not (world.state / "signed.db").exists():
        return
    world.coin.follow()
    (node := world.coin.connect()).failure = load("rpc").RpcFailure

    maintainer = load("maintainer")
    maintainer.add_pay_options(parser := ArgumentParser())
    words = [file.path, "--ledger", world.ledger_file, "--store", world.state / "signed.db", "--send"]
    options = parser.parse_args(list(map(str, words)), Namespace(json=True))

    with ExitStack() as patches, suppress(load("common").Failure):
        # That release draws an address for its change, also if it then sends nothing.
        patches.enter_context(patch.object(world.coin.wallet, "draw", return_value=world.coin.wallet.script))
        patches.enter_context(patch.object(maintainer, "connect", return_value=node))
        patches.enter_context(patch.object(load("payout"), "OUTPUTS_PER_PART", SMALL_LIMITS["payout.OUTPUTS_PER_PART"]))
        maintainer.pay(options, world.network)
