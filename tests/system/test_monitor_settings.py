"""What owners type: names, addresses, calendars and files of monitors, against real nodes."""

import json
from datetime import datetime
from zoneinfo import ZoneInfo

from lib.cluster import Cluster
from lib.commands import attempt, run
from lib.targets import PRIVATE, Targets, start_members
from lib.waiting import wait

NAMES = ["Plex (LAN)", "Modem / Wifi", 'Gran\'s "NAS"', "C:\\ 100% #1?", "Box+ & co", "सर्वर", "เซิร์ฟเวอร์", "☁️", "=1+1"]


def show(node, name):
    return node.ask("monitor", "show", name)


def wait_for_state(node, name, state):
    wait(f"{name} to be {state} at {node}", 90, lambda: show(node, name)["state"] == state)


def fetch(node, path):
    return run("curl", "-fsS", "--unix-socket", node.socket, f"http://node{path}")


def test_names_and_jobs_are_taken_as_people_bring_them(network):
    [node] = start_members(network, 1)
    for name in NAMES:
        path = node.ask("monitor", "add", name, "--job", "1 month")["ping_path"]
        fetch(node, path + "?status=up&msg=OK&ping=")
        wait_for_state(node, name, "up")
        assert f"monitor_up{{monitor={json.dumps(name, ensure_ascii=False)}," in fetch(node, "/metrics")
    assert "\n'=1+1," in node.run("monitor", "list", "--csv")
    job = show(node, "☁")
    assert job["deadline"] - job["last_report"] > 31 * 86_400_000
    for query, state in [("status=down", "down"), ("success=true", "up"), ("success=false", "down")]:
        fetch(node, f"{job['ping_path']}?{query}")
        wait_for_state(node, "☁", state)
    assert [is_up for _, is_up in show(node, "☁")["probes"]] == [True, False, True, False]

    node.run("monitor", "add", "cron", "--cron", "30 4 * * Mon", "--time-zone", "america/new york", "--grace", "5m")

    def deadline():
        return datetime.fromtimestamp(show(node, "cron")["deadline"] / 1000, ZoneInfo("America/New_York"))

    wait("the deadline", 10, lambda: f"{deadline():%a %H:%M}" == "Mon 04:35")


def test_only_the_first_address_of_a_name_puts_it_into_the_home(network):
    targets = Targets(network)
    [node] = start_members(network, 1)
    for name in ("later", "moving"):
        node.run("monitor", "add", name, f"http://{name}.example.org", "--every", "30s")
        targets.names[f"{name}.example.org"] = [PRIVATE]
    wait_for_state(node, "later", "up")
    wait_for_state(node, "moving", "down")
    assert "change moving --home" in node.run("monitor", "show", "moving")


def test_fifty_monitors_move_to_another_board_in_one_file(network):
    Targets(network)
    anna, ben = start_members(network, 2)
    file = network.directory / "monitors.toml"
    text = "".join(f'[[monitor]]\nname = "job {it}"\ncron = "{it} 3 * * *"\n' for it in range(49))
    text += '[[monitor]]\nname = "site"\ntarget = "http://inside.example.org"\n'
    for mistake in ('every = "5s"', "every = 5m"):
        file.write_text(text + mistake)
        assert "line 151: " in anna.run("monitor", "import", file, fails=True)
        assert anna.ask("monitor", "list")["monitors"] == []
    file.write_text(text)
    assert anna.run("monitor", "import", file).count(" is added") == 50
    wait_for_state(anna, "site", "up")
    assert anna.run("monitor", "import", "-", given=anna.run("monitor", "export")) == "50 monitors are unchanged.\n"
    exported = anna.run("monitor", "export", "--secrets")
    assert len({it for it in exported.splitlines() if it.startswith("secret = ")}) == 49
    ben.run("monitor", "import", "-", given=exported)
    assert ben.run("monitor", "export", "--secrets") == exported
    ben.run("monitor", "import", "-", "--remove-others", given=text.replace("job ", "task "))
    assert "job " not in ben.run("monitor", "export")


def test_import_that_exceeds_the_quota_takes_several_rounds(network):
    [node] = cluster = Cluster(network, 1)
    cluster.found(None, own_machines=True)
    for file in cluster.directory.rglob("network.toml"):
        file.write_text(file.read_text().replace("record_bytes = 65536", "record_bytes = 4096"))
    node.start()
    wait("a seal", 60, lambda: node.attempt("write", "--wait", "hello").returncode == 0)
    text = "".join(f'[[monitor]]\nname = "job {it}"\ncron = "@daily"\n' for it in range(50))
    done = attempt(*node.command("monitor", "import"), given=text)
    assert "quota" in done.stderr
    assert done.stdout.count(" is added") == 50
    assert node.run("monitor", "export", "--secrets").count("secret = ") == 50
