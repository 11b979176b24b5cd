"""Debian's Prometheus scrapes a devnet, with the rules and the dashboard of examples/.

No alert is raised while all is well, and the unchanged rules fire when a node is killed. All queries name metrics that
exist, and docs/operate/monitoring.md lists the metrics and the alerts. Made-up series show that each rule can fire.
A monitor whose target fails raises its alert too.
"""

import json
import re
import shutil
import urllib.error
import urllib.parse
import urllib.request

from lib.commands import REPOSITORY, run
from lib.waiting import wait

TOOLS = REPOSITORY / "target/prometheus/usr/bin"
RULES = REPOSITORY / "examples/prometheus/rules.yml"
CONFIG = REPOSITORY / "examples/prometheus/prometheus.yml"
DASHBOARD = REPOSITORY / "examples/grafana/hypernode.json"
PROMETHEUS = "127.0.0.1:9090"
CERTIFICATE_END = "hypernode_monitor_certificate_end_timestamp_seconds"
DAY = 86400
# These have a series only while something is wrong, or for a monitor with a certificate.
EMPTY_WHEN_WELL = {"hypernode_health_reason", "hypernode_blocks_refused_total", CERTIFICATE_END}
# For each alert, series that raise it, with a value for each minute in the notation of promtool.
TROUBLES = [
    ("HypernodeDown", {'up{job="hypernode"}': "0x20"}),
    ("HypernodeNotHealthy", {"hypernode_healthy": "0x20"}),
    ("HypernodeMemberAway", {'hypernode_member_up{member="ben"}': "0x20", 'hypernode_members{state="away"}': "1x20"}),
    ("HypernodeSealsLate", {"hypernode_seal_age_rounds": "2+1x20", "hypernode_sync_behind": "0x20"}),
    ("HypernodeSlotsMissed", {"hypernode_slots_missed_total": "0 0 1 2 3x16"}),
    ("HypernodeDiskNearlyFull", {"hypernode_disk_free_bytes": "1000000000x20"}),
    ("HypernodeRecordsRefused", {'hypernode_health_reason{code="disk_reserve"}': "1x20"}),
    ("HypernodeKeySpaceFails", {'hypernode_health_reason{code="space_down"}': "1x20"}),
    ("HypernodeKeySpaceNearlyFull", {'hypernode_health_reason{code="space_nearly_full"}': "1x20"}),
    ("HypernodeArchiveFailing", {'hypernode_health_reason{code="archive_failing"}': "1x20"}),
    ("HypernodeClockWrong", {"hypernode_clock_trusted": "0x20"}),
    ("HypernodeClockWrong", {"hypernode_clock_offset_seconds": "-3x20"}),
    ("HypernodeUpdateNeeded", {"hypernode_update_needed": "1x20"}),
    ("HypernodeRegistrationFails", {'hypernode_health_reason{code="registration_ended"}': "1x20"}),
    ("HypernodeLedgerStale", {'hypernode_health_reason{code="ledger_stale"}': "1x20"}),
    ("HypernodeQuorumThin", {'hypernode_health_reason{code="quorum_thin"}': "1x20"}),
    ("HypernodePayoutsStopped", {'hypernode_health_reason{code="payouts_overdue"}': "1x20"}),
    ("HypernodePayoutsNeedAttention", {'hypernode_health_reason{code="payouts_warning"}': "1x20"}),
    ("HypernodeReaderFails", {
        'hypernode_reader_agrees{instance="a",reader="cleo"}': "0x20",
        'hypernode_reader_agrees{instance="b",reader="cleo"}': "0x20",
        'hypernode_reader_agrees{instance="a",reader="ben"}': "1x20",
    }),
    ("HypernodeCoinReorganised", {
        'hypernode_reorganisation_depth{instance="a"}': "20x20",
        'hypernode_health_reason{instance="a",code="coin_reorganised"}': "1x20",
    }),
    ("HypernodeReleaseExpiring", {"hypernode_release_end_timestamp_seconds": f"{29 * DAY}x20"}),
    ("HypernodeTrustDiffers", {'hypernode_health_reason{code="trust_divided"}': "1x20"}),
    ("HypernodeTrustDiffers", {'hypernode_health_reason{code="trust_differs"}': "1x20"}),
    ("HypernodeMonitorDown", {
        'hypernode_monitor_up{instance="a",monitor="cloud",member="anna"}': "0x20",
        'hypernode_monitor_up{instance="b",monitor="cloud",member="anna"}': "0x20",
        'hypernode_monitor_up{instance="a",monitor="nas",member="anna"}': "1x20",
        'hypernode_monitors{instance="a",state="down"}': "1x20",
        'hypernode_info{instance="a",name="anna"}': "1x20",
    }),
    ("HypernodeUnnamedMonitorDown", {
        'hypernode_monitors{instance="a",state="down"}': "1x20",
        'hypernode_monitors{instance="b",state="down"}': "0x20",
    }),
    ("HypernodeCertificateEnding", {
        CERTIFICATE_END + '{instance="a",monitor="ending"}': f"{13 * DAY}x20",
        CERTIFICATE_END + '{instance="a",monitor="renewed"}': f"{13 * DAY}x20",
        CERTIFICATE_END + '{instance="b",monitor="renewed"}': f"{15 * DAY}x20",
    }),
]
# What a node on a coin's network shows while it only waits for the launch or a slot, and while it listens.
WAITS = [
    {"hypernode_healthy": "1x20", "hypernode_clock_trusted": "0x20", 'hypernode_health_reason{code="clock"}': "1x20"},
    {
        "hypernode_healthy": "0x20",
        'hypernode_health{state="starting"}': "1x20",
        'hypernode_health_reason{code="listening"}': "1x20",
        'hypernode_registration{stage="counted"}': "1x20",
    },
]
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(host, path):
    """The status and the text of an answer. The status is 0 if there is none."""
    try:
        with OPENER.open(f"http://{host}{path}", timeout=10) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()
    except OSError as error:
        return 0, str(error)


def ask(path):
    status, text = get(PROMETHEUS, f"/api/v1/{path}")
    assert status == 200, f"{urllib.parse.unquote_plus(path)}: {text}"
    return json.loads(text)["data"]


def query(expression):
    return ask("query?" + urllib.parse.urlencode({"query": expression}))["result"]


def promtool(*words, text=None):
    run(TOOLS / "promtool", *words, given=text)


def loaded_rules():
    return [rule for group in ask("rules")["groups"] for rule in group["rules"]]


def metrics_in(expression):
    """What is left of a query without its labels, texts, ranges, functions and operators."""
    bare = re.sub(r'\{[^}]*\}|"[^"]*"|\[[^]]*\]|\b(?:by|without|on|ignoring) *\([^)]*\)', " ", expression)
    return set(re.findall(r"\b[a-zA-Z_]\w*\b(?! *\()", bare)) - {"and", "or", "unless", "bool"}


def dashboard_rows():
    """The panels of the holder's row, of the maintainer's, and of the row for all networks."""
    rows = []
    for panel in json.loads(DASHBOARD.read_text())["panels"]:
        if panel["type"] == "row":
            rows.append([])
        else:
            rows[-1].append(panel)
    return rows


def dashboard_queries():
    """With the variables filled in, as Grafana would. `test_dashboards.py` checks the rows for a coin."""
    holders, maintainers, general = dashboard_rows()
    source, node = json.loads(DASHBOARD.read_text())["templating"]["list"]
    assert (source["name"], source["type"]) == ("datasource", "datasource")
    for user in [node, *holders, *maintainers, *general]:
        assert user["datasource"]["uid"] == "${datasource}", f"a fixed data source: {user}"
    found = [re.fullmatch(r"label_values\((.*), instance\)", node["query"])[1]]
    found += [target["expr"] for panel in general for target in panel["targets"]]
    return [it.replace("$node", ".+").replace("$__rate_interval", "1m") for it in found]


def check_queries(families):
    rules, panels = [rule["query"] for rule in loaded_rules()], dashboard_queries()
    # `lib/public_views.py` checks these.
    only_on_coins = {"hypernode_is_voter", "hypernode_registration"}
    # `test_maintainer.py` and `test_reorganisation.py` check these.
    only_on_coins |= {f"hypernode_{it}" for it in ("reader_agrees", "reorganisation_depth")}
    only_on_coins.add("hypernode_release_end_timestamp_seconds")
    known = set(ask("label/__name__/values")) | (EMPTY_WHEN_WELL & families) | only_on_coins
    for expression in rules + panels:
        names = metrics_in(expression)
        assert names and names <= known, f"{expression}: there is no {names - known}"
        # A wrong label would select nothing, without an error.
        for selector in re.findall(r"\w+\{[^}]*\}", expression):
            assert query(selector) or metrics_in(selector) <= EMPTY_WHEN_WELL, f"{selector} selects nothing"
        has_data = bool(query(expression))
        assert has_data or expression in rules or names <= EMPTY_WHEN_WELL, f"{expression} shows nothing"
    print(f"{len(rules)} queries of the rules and {len(panels)} of the dashboard")


def check_manual(text, families):
    manual = (REPOSITORY / "docs/operate/monitoring.md").read_text().partition("## Home Assistant")[0]
    cells = re.findall(r"^\| (`.*?) \|", manual, re.MULTILINE)
    listed = dict(re.findall(r"`(\w+)(?:\{(.*?)\})?`", " ".join(cells)))
    listed = {name if name[0].isupper() else f"hypernode_{name}": labels for name, labels in listed.items()}
    expected = families | {rule["name"] for rule in loaded_rules()}
    assert set(listed) == expected, f"monitoring.md and the node or the rules differ in {set(listed) ^ expected}"
    for name, labels in re.findall(r"^(\w+)(\{.*\})? ", text, re.MULTILINE):
        labels = ",".join(re.findall(r'(\w+)="', labels))
        assert name not in families or listed[name] == labels, f"{name} has the labels {labels}"
    print(f"monitoring.md lists all {len(families)} metrics")


def check_each_rule_can_fire(work):
    assert {name for name, _ in TROUBLES} == {rule["name"] for rule in loaded_rules()}
    tests = [
        {
            "interval": "1m",
            "input_series": [{"series": name, "values": values} for name, values in series.items()],
            "promql_expr_test": [{
                "expr": 'count by (alertname) (ALERTS{alertstate="firing"})',
                "eval_time": "20m",
                "exp_samples": [{"labels": f'{{alertname="{alert}"}}', "value": 1}],
            }],
        }
        for alert, series in TROUBLES
    ]
    for series in WAITS:
        tests.append({
            "interval": "1m",
            "input_series": [{"series": name, "values": values} for name, values in series.items()],
            "promql_expr_test": [{"expr": "ALERTS", "eval_time": "20m", "exp_samples": []}],
        })
    # One slot is missed each hour: of two on an idle network, and of sixty under rules 1.
    for forged, alerts in [("0+1x6", [{"labels": "{}", "value": 1}]), ("0+59x6", [])]:
        hourly = {"hypernode_slots_missed_total": "0+1x6", "hypernode_slots_forged_total": forged}
        tests.append({
            "interval": "1h",
            "input_series": [{"series": name, "values": values} for name, values in hourly.items()],
            "promql_expr_test": [
                {"expr": 'count(ALERTS{alertstate="firing"})', "eval_time": "6h", "exp_samples": alerts},
            ],
        })
    # JSON is YAML too.
    (work / "tests.yml").write_text(json.dumps({"rule_files": [str(RULES)], "tests": tests}))
    promtool("test", "rules", str(work / "tests.yml"))
    print("each rule fires on made-up series")


def configure_targets(hosts):
    """The shipped configuration with these targets."""
    config, count = re.subn(r"(?m)^( +- targets: ).*", rf"\1{json.dumps(hosts)}", CONFIG.read_text())
    assert count == 1
    return config


def start_prometheus(network, config):
    """With the shipped rules, and intervals of a second."""
    work = network.directory
    (work / "prometheus.yml").write_text(re.sub(r"(_interval: )\w+", r"\g<1>1s", config))
    shutil.copy(RULES, work)
    options = [f"--config.file={work}/prometheus.yml", f"--storage.tsdb.path={work}/tsdb", "--log.level=error"]
    network.spawn_here("prometheus", TOOLS / "prometheus", *options, f"--web.listen-address={PROMETHEUS}")
    wait("Prometheus to be ready", 60, lambda: get(PROMETHEUS, "/-/ready")[0] == 200)


def alerts(*states):
    """Each with the member or the node that it is about. The disk is that of this machine, so it may well be full."""
    found = [it["labels"] for it in ask("alerts")["alerts"] if it["state"] in states]
    found = [it for it in found if it["alertname"] != "HypernodeDiskNearlyFull"]
    # This monitor's target fails on purpose.
    found = [it for it in found if it.get("monitor") != "failing"]
    return {(it["alertname"], it.get("member") or it["instance"]) for it in found}


def check_failing_monitor():
    raised = wait("the monitor's alert", 120, lambda: query('ALERTS{alertname=~".*MonitorDown"}'))
    labels = [it["metric"] for it in raised]
    assert [(it["alertname"], it.get("monitor")) for it in labels] == [("HypernodeMonitorDown", "failing")]


def test_shipped_rules_fire_only_when_a_node_is_killed(network):
    net = network.start_devnet(4, "--slots", "3")
    promtool("check", "rules", "--lint-fatal", RULES)
    promtool("check", "config", CONFIG)
    hosts = [node.http for node in net]
    wait("all to be healthy", 60, lambda: all(get(host, "/health")[0] == 200 for host in hosts))
    start_prometheus(network, configure_targets(hosts))
    steady = {"action": "add", "name": "prometheus", "target": f"http://{PROMETHEUS}/-/ready", "public": True}
    assert net[1].request("/v1/monitors", steady)["name"] == "prometheus"
    failing = {**steady, "name": "failing", "target": f"http://{PROMETHEUS}/nowhere", "every_seconds": 30}
    assert net[1].request("/v1/monitors", failing)["name"] == "failing"
    wait("the first probe", 60, lambda: query('hypernode_monitor_response_seconds{monitor="prometheus"}'))

    text = get(hosts[0], "/metrics")[1]
    promtool("check", "metrics", text=text)
    families = set(re.findall(r"^# TYPE (\S+)", text, re.MULTILINE))
    sealing = "changes(hypernode_seal_index[1m]) > 0"
    wait("Prometheus to see all nodes seal", 60, lambda: len(query(sealing)) == len(hosts))
    check_queries(families)
    assert all(rule["health"] == "ok" for rule in loaded_rules()), loaded_rules()
    # Pending ones count too, since most rules would take minutes to fire.
    assert not alerts("pending", "firing"), f"all is well, yet there are alerts: {alerts('pending', 'firing')}"

    # A node that is asked to end says goodbye, and would be away only after five minutes.
    net[4].kill()
    check_manual(text, families)
    check_each_rule_can_fire(network.directory)
    expected = {("HypernodeDown", net[4].http), ("HypernodeMemberAway", net[4].name)}
    wait("the two alerts about the killed node", 120, lambda: alerts("firing") >= expected)
    blamed = {alert for alert in alerts("firing") if alert[0] in dict(expected)}
    assert blamed == expected, f"nodes that run are blamed too: {blamed}"
    for alert in ask("alerts")["alerts"]:
        words = alert["annotations"]
        assert words["description"] and not re.search(r"<no value>|<error|  |^ ", words["summary"]), alert
    promtool("check", "metrics", text=get(hosts[0], "/metrics")[1])
    check_failing_monitor()
