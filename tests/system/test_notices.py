"""A maintainer posts the manual's notice and poll on a coin's devnet, and a holder answers on a phone.
A visitor sees both behind nginx, with the manual's lines."""

import os
import re
import shlex
import signal
from pathlib import Path

from lib.commands import REPOSITORY, attempt, children, run
from lib.terminal import COLUMNS
from lib.waiting import wait
from test_access import start_nginx
from test_openapi import SPEC, check_value
from test_screens import Holder

SITE = "https://node.example.org"


def read_block(page, language):
    return re.search(rf"(?s)```{language}\n(.*?)```", (REPOSITORY / page).read_text())[1]


def publish_list(network, devnet, node):
    """Restarts a reader with the manual's settings, behind a proxy that passes on only the public list."""
    directory = network.directory / "devnet" / node
    (directory / "conf.d").mkdir()
    settings = read_block("docs/programs/tls.md", "toml")
    (directory / "conf.d/tls.toml").write_text(re.sub(r"(?m)^etcd.*", "", settings))
    [pid] = [pid for pid in children(devnet.pid) if f"{node}/" in Path(f"/proc/{pid}/cmdline").read_text()]
    os.kill(pid, signal.SIGTERM)
    wait("the reader's end", 60, lambda: pid not in children(devnet.pid))
    network.spawn_here(node, network.program, "run", "--config", directory)

    server = read_block("docs/programs/tls.md", "nginx").split("\n\nserver {")[0]
    location = read_block("docs/maintainer/look-after.md", "nginx")
    certificate = start_nginx(network, server[: server.index("location / {")] + location + "}")

    def status_of(path):
        return attempt("curl", "-so/dev/null", "-w%{http_code}", "--cacert", certificate, SITE + path).stdout

    wait("the list", 60, lambda: status_of("/overview/masternodes") == "200")
    assert [status_of(path) for path in ("/overview", "/overview/notices", "/v1/status")] == ["404"] * 3


def test_holder_answers_the_poll_of_the_manual_and_the_public_list_shows_it(network, pytestconfig):
    holder = Holder(network)
    link = holder.finds(r"the page: (\S+)")
    holder.finds(r"(forges its first block)")
    wait("a share", 60, lambda: (holder.asks("status")["holder"]["shares"]["week"] or {}).get("shares"))

    def on(node, *words):
        return run(network.program, *words, "--config", network.directory / "devnet" / node)

    manual = (REPOSITORY / "docs/maintainer/look-after.md").read_text()
    for command in re.findall(r"^hypernode (notice post .*)", manual, re.MULTILINE):
        confirm = re.search(r"notice confirm \w+", on("node-2", *shlex.split(command)))[0]
        wait("the other reader", 60, lambda confirm=confirm: confirm in on("node-3", "notice"))
        assert len(holder.asks("status")["notices"]) == ("--answer" in command), "one reader is not enough"
        on("node-3", *confirm.split())
        wait("the seal", 60, lambda confirm=confirm: confirm.split()[-1] in on("node-1", "notice"))
    on("node-4", "notice", "answer", "no")
    wait("the answer's seal", 60, lambda: "Your answer is counted" in on("node-4", "notice"))
    publish_list(network, holder.devnet, "node-4")

    pictures = ["--pictures", it] if (it := pytestconfig.getoption("pictures")) else []
    environment = os.environ | {"NODE_PATH": REPOSITORY / "target/page/node_modules", "TMPDIR": network.directory}
    words = ["node", "tests/page/notices.cjs", *pictures, link, f"{SITE}/masternodes"]
    assert network.spawn_here("browser", *words, cwd=REPOSITORY, env=environment).wait() == 0

    check_value(holder.asks("notice"), SPEC["components"]["schemas"]["Notices"], "notices")
    for command, expected in ("notice", "your answer"), ("status", "The coin forks on 1 March"):
        screen = holder.sees(command)[1]
        assert expected in screen and max(map(len, screen.splitlines())) <= COLUMNS, screen
    assert holder.sees("status")[1].splitlines()[1].startswith("notice ")
