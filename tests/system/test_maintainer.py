"""The maintainer's screen on a reader of a coin's devnet: in a terminal, as metrics and in a browser.

The test writes the status files of the timer and of the updater. `wallet/test` checks what the timer puts into its own.
"""

import json
import os
import re
import time
import urllib.error
import urllib.request
from pathlib import Path

from lib.commands import REPOSITORY
from lib.terminal import COLUMNS
from lib.waiting import wait
from test_openapi import check_value
from test_screens import Holder

READER, BALANCE, DAY = "node-2", "31.25", 86400


def write_status_files(network):
    """Only this test's mount namespace has them. Returns when the release expires."""
    network.mount_tmpfs(Path("/var/lib"), 1)
    now = int(time.time())
    wallet = {"balance": BALANCE, "periods": 1, "read_at": now}
    warning = f"the wallet has {BALANCE} coins, and the next two payouts may need 42"
    files = {
        "hypernode-pay/payouts.status": {"checked_at": now, "warning": warning, "wallet": wallet},
        "hypernode-update/status.json": {"checked_at": 1000 * now, "expires_at": 1000 * (now + 90 * DAY)},
    }
    for name, content in files.items():
        Path("/var/lib", name).parent.mkdir(parents=True)
        Path("/var/lib", name).write_text(json.dumps(content))
    return now + 90 * DAY


def test_screen_shows_the_coin_and_only_the_owner_gets_the_balance(network, request):
    expires_at = write_status_files(network)
    devnet = Holder(network)
    host = devnet.finds(r"the page: http://([\d.]+)\.1:6970") + ".2:6970"
    devnet.finds(r"(a seal makes it a member)")

    def ask():
        return devnet.asks("maintainer", READER)

    wait("the plan and the readers", 60, lambda: not ask()["unknown"], pause=1)
    screen = ask()
    check_value(screen, {"$ref": "#/components/schemas/Maintainer"}, "the screen")
    assert (screen["wallet"]["balance"], screen["wallet"]["periods"]) == (BALANCE, 1)
    assert [it["name"] for it in screen["readers"]] == ["node-2", "node-3", "node-4"]

    code, shown = devnet.sees(f"maintainer --config devnet/{READER}")
    print(shown)
    assert code == 0 and all(len(it) <= COLUMNS for it in shown.splitlines())
    assert shown.index("The payouts need attention") < shown.index("owed")

    def get(path, token=None):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        query = urllib.request.Request(f"http://{host}{path}", headers=headers)
        try:
            return opener.open(query, timeout=10).read().decode()
        except urllib.error.HTTPError as error:
            return error.read().decode()

    owner, guest = (devnet.asks(f"token new {it}", READER)["token"] for it in ("owner --write", "guest"))
    for path in "/v1/maintainer", "/v1/status", "/overview", "/health", "/metrics":
        is_told = [bool(re.search(f"{BALANCE} coins|coins {BALANCE}", get(path, it))) for it in (owner, guest, None)]
        assert is_told == [True, False, False], path
    assert json.loads(get("/v1/maintainer", guest))["wallet"]["balance"] is None

    metrics = get("/metrics")
    for line in (
        'reader_agrees{reader="node-3"} 1',
        'member_up{member="node-3"} 1',
        'health_reason{code="payouts_warning"} 1',
        f"release_end_timestamp_seconds {expires_at}",
        "next_payout_coins 20",
    ):
        assert f"\nhypernode_{line}\n" in metrics

    pictures = request.config.getoption("pictures")
    words = ["node", "tests/page/maintainer.cjs", *(["--pictures", pictures] if pictures else [])]
    variables = os.environ | {"NODE_PATH": str(REPOSITORY / "target/page/node_modules")}
    options = {"cwd": REPOSITORY, "env": variables, "stdout": None, "stderr": None}
    assert network.spawn_here("browser", *words, f"http://{host}/", owner, guest, **options).wait() == 0
