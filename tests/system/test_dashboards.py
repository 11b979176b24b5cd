"""A holder's and a maintainer's own dashboards on a coin's devnet show what `payouts`, `status` and `maintainer` say.

Debian's Prometheus answers the queries of the first two rows of Grafana's dashboard, and Home Assistant reads the
example. The devnet pays every few seconds, so each figure is compared until both sides have seen the same seal.
--size is the length of a slot in seconds, for a slow machine.
"""

import json
import re
import urllib.request
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from lib.commands import REPOSITORY
from lib.waiting import wait
from test_maintainer import READER, write_status_files
from test_prometheus import CONFIG, OPENER, dashboard_rows, promtool, query, start_prometheus
from test_screens import Holder

EXAMPLE = REPOSITORY / "examples/home-assistant/hypernode.yaml"
HOME_ASSISTANT = REPOSITORY / "target/home-assistant/bin/python"
NEEDS_TOKEN = re.compile(r"^hypernode_(?:earning|unpaid_shares|income_\w+|wallet_\w+)\b", re.MULTILINE)
PATIENCE = 240

Figures = dict[str, Any]


def number(text: str | None) -> float | None:
    return None if text is None else float(text)


def wait_for_each(what: str, read_shown: Callable[[], Figures], read_expected: Callable[[], Figures]) -> None:
    """Waits until each figure was seen to be the expected one. An expected None is one that is not known yet."""
    confirmed: Figures = {}

    def compare() -> bool:
        shown = read_shown()
        expected = read_expected()
        assert shown.keys() == expected.keys()
        for name, value in expected.items():
            if value is not None and shown[name] == value:
                confirmed[name] = value
        differing = {name: (shown[name], expected[name]) for name in expected.keys() - confirmed.keys()}
        assert not differing, f"shown and expected: {differing}"
        return True

    wait(what, PATIENCE, compare)
    print(json.dumps(confirmed, indent=1, sort_keys=True))


def read_panels(board: str, reader: str) -> Figures:
    """What each query shows, by its legend. The holder has chosen her board, and the maintainer all nodes."""
    holders, maintainers, _ = dashboard_rows()
    shown = {}
    for panels, nodes in (holders, board), (maintainers, f"{board}|{reader}"):
        for panel in panels:
            for target in panel["targets"]:
                legend = target.get("legendFormat", "{{stage}}").replace("{{", "{").replace("}}", "}")
                series = query(target["expr"].replace("$node", nodes))
                values = {legend.format(**row["metric"]): float(row["value"][1]) for row in series}
                shown[f"{panel['title']} {target['refId']}"] = values
    return shown


def one(legend: str, value: float | None) -> dict[str, float] | None:
    return None if value is None else {legend: value}


def expect_holders_row(devnet: Holder, board: str) -> Figures:
    payouts = devnet.asks("payouts")
    holder = devnet.asks("status")["holder"]
    week, last = holder["shares"]["week"], payouts["last"]
    in_coins = f"{payouts['unit']}, {board}"
    return {
        "Registration A": {"active": 1},
        "Earning A": {board: 1},
        "Part of all shares, 7 days A": {board: week["percent"] / 100},
        "Rounds missed, 7 days A": {board: week["missed_rounds"]},
        # A zero would prove little.
        "Shares not paid yet A": one(board, holder["shares"]["last_payout"]["shares_since"] or None),
        "Received A": {in_coins: float(payouts["total"])},
        "Received B": {},
        "Last payout A": one(in_coins, number(last["amount"])),
        "Last paid A": {board: last["mined_at"] or last["reported_at"]},
        "Next payout, about A": one(in_coins, number(payouts["estimate"])),
        "Next payout due A": {board: payouts["next"]["due_at"]},
        "Next payout due B": {},
    }


def expect_maintainers_row(devnet: Holder) -> Figures:
    screen = devnet.asks("maintainer", READER)
    return {
        "Needs you A": one("things to do", len(screen["needs"]) or None),
        "Needs you B": None if screen["unknown"] else {},
        "Readers A": {reader["name"]: 1 for reader in screen["readers"]},
        "Weight that may still fail A": one("weight", screen["quorum"]["spare_weight"]),
        "Release expires A": one("expires", screen["release"]["expires_at"]),
        "Coins owed A": one("coins", number(screen["owed"]["amount"]) or None),
        "Coins of the next payout A": one("coins", number(screen["next_payout"]["amount"])),
        "Payout due A": one("due", screen["next_payout"]["due_at"]),
        "Payout due B": {},
        "Coins in the treasury A": one("coins", number(screen["wallet"]["balance"])),
        "Payouts that it covers A": one("payouts", screen["wallet"]["periods"]),
    }


def configure_tokens(folder: Path, tokens: dict[str, str]) -> str:
    """The shipped configuration with a job for each node, as its comment shows."""
    head, _, rest = CONFIG.read_text().partition("scrape_configs:\n")
    job = re.search(r"(?m)^  # - job_name.*\n(?:  #   .*\n)+", rest)
    assert job, "prometheus.yml shows no job with a token"
    jobs = []
    for index, (host, token) in enumerate(tokens.items()):
        (folder / f"{index}.token").write_text(f"{token}\n")
        text = re.sub(r"(?m)^  # ", "  ", job[0]).replace("192.168.1.11:80", host)
        text = text.replace("/etc/prometheus/board.token", str(folder / f"{index}.token"))
        jobs.append(text.replace("job_name: board", f"job_name: board-{index}"))
    return f"{head}scrape_configs:\n{''.join(jobs)}"


def scrape(host: str, token: str | None) -> str:
    request = urllib.request.Request(f"http://{host}/metrics")
    if token:
        request.add_header("Authorization", f"Bearer {token}")
    with OPENER.open(request, timeout=10) as answer:
        return str(answer.read().decode())


def start_home_assistant(network: Any, host: str, token: str) -> Callable[[], Figures]:
    """With the lines of the manual. Only the address and the interval differ. Returns what reads the sensors."""
    assert HOME_ASSISTANT.exists(), "Home Assistant is missing; tests/system/install needs micromamba for it"
    folder = network.directory / "home-assistant"
    folder.mkdir()
    manual = (REPOSITORY / "docs/operate/monitoring.md").read_text()
    for name, text in re.findall(r"```yaml\n# (\S+)\n(.*?)```", manual, re.DOTALL):
        (folder / name).write_text(text.replace("TOKEN", token))
    package = EXAMPLE.read_text().replace("127.0.0.1:8080", host).replace("scan_interval: 60", "scan_interval: 1")
    (folder / EXAMPLE.name).write_text(package)

    # Without -P, the modules beside the script would hide others of the same name.
    network.spawn_here("home-assistant", HOME_ASSISTANT, "-P", Path(__file__).parent / "lib/home_assistant.py", folder)
    states = folder / "states.json"
    wait("Home Assistant's sensors", PATIENCE, lambda: states.exists() and json.loads(states.read_text()))
    return lambda: json.loads(states.read_text())


def read_sensors(sensors: Figures) -> Figures:
    shown = {name.removeprefix("hypernode_"): sensor["state"] for name, sensor in sensors.items()}
    return shown | {"message": sensors["hypernode_received"].get("message")}


def expect_sensors(devnet: Holder) -> Figures:
    payouts = devnet.asks("payouts")
    status = devnet.asks("status")
    return {
        "health": status["health"],
        "registration": "active",
        "standing": "earning",
        "share_of_the_week": str(status["holder"]["shares"]["week"]["percent"]),
        "received": payouts["total"],
        "message": payouts["message"],
        "last_payout": payouts["last"]["amount"],
        "next_payout": payouts["estimate"],
        "next_payout_due": datetime.fromtimestamp(payouts["next"]["due_at"] // 1000, UTC).isoformat(),
    }


def check_prometheus(devnet: Holder, board: str, reader: str) -> None:
    wait_for_each(
        "the panels to agree with the commands",
        lambda: read_panels(board, reader),
        lambda: expect_holders_row(devnet, board) | expect_maintainers_row(devnet),
    )
    # The dashboard's list of nodes, and the rules, look for this job.
    assert {series["metric"]["instance"] for series in query('up{job="hypernode"}')} == {board, reader}


def check_pay_needs_the_token(host: str, token: str) -> None:
    promtool("check", "metrics", text=scrape(host, token))
    wait("the pay", PATIENCE, lambda: NEEDS_TOKEN.search(scrape(host, token)))
    for no_valid_token in None, "wrong":
        text = scrape(host, no_valid_token)
        assert "\nhypernode_healthy " in text and not NEEDS_TOKEN.findall(text)


def check_home_assistant(devnet: Holder, sensors: Callable[[], Figures]) -> None:
    wait_for_each("the sensors to agree", lambda: read_sensors(sensors()), lambda: expect_sensors(devnet))

    devnet.asks("token revoke home-assistant")
    wait("all to be unavailable", 60, lambda: all(sensor["state"] == "unavailable" for sensor in sensors().values()))
    log = (devnet.network.directory / "home-assistant.log").read_text()
    assert not re.search(r"ERROR|Template", log), log


def test_prometheus_and_home_assistant_show_the_figures_of_the_commands(network: Any, size: int | None) -> None:
    write_status_files(network)
    devnet = Holder(network, slot_seconds=size or 2)
    subnet = devnet.finds(r"the page: http://([\d.]+)\.1:6970")
    board, reader = f"{subnet}.1:6970", f"{subnet}.2:6970"

    tokens = {
        board: devnet.asks("token new prometheus")["token"],
        reader: devnet.asks("token new prometheus --write", READER)["token"],
    }
    start_prometheus(network, configure_tokens(network.directory, tokens))
    sensors = start_home_assistant(network, board, devnet.asks("token new home-assistant")["token"])
    # After two, the sum differs from the last one.
    wait("two payouts", PATIENCE, lambda: devnet.asks("payouts")["count"] >= 2, pause=3)

    check_prometheus(devnet, board, reader)
    for host, token in tokens.items():
        check_pay_needs_the_token(host, token)
    check_home_assistant(devnet, sensors)


def test_panels_mark_a_partial_sum_an_overdue_payout_and_what_is_not_known(tmp_path: Path) -> None:
    """The devnet has none of these troubles, so the series are made up."""
    series = {
        "income_coins": 3,
        "income_complete": 0,
        "income_next_timestamp_seconds": 9,
        "income_next_overdue": 1,
        "next_payout_timestamp_seconds": 8,
        "next_payout_overdue": 1,
        "maintainer_needs": 0,
        "maintainer_unknowns": 2,
    }
    expected = {
        "Received": (None, 3),
        "Next payout due": (None, 9000),
        "Payout due": (None, 8000),
        "Needs you": (0, 2),
    }
    holders, maintainers, _ = dashboard_rows()
    panels = {panel["title"]: panel["targets"] for panel in holders + maintainers if len(panel["targets"]) > 1}
    assert panels.keys() == expected.keys()

    checks = []
    for title, targets in panels.items():
        for target, value in zip(targets, expected[title], strict=True):
            samples = [] if value is None else [{"labels": "{}", "value": value}]
            checks.append({"expr": f"sum({target['expr'].replace('$node', 'a')})", "exp_samples": samples})
    inputs = [{"series": f'hypernode_{name}{{instance="a"}}', "values": str(value)} for name, value in series.items()]
    test = {"interval": "1m", "input_series": inputs, "promql_expr_test": checks}
    (tmp_path / "tests.yml").write_text(json.dumps({"tests": [test]}))
    promtool("test", "rules", str(tmp_path / "tests.yml"))
