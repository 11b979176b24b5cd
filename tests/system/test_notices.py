"""A maintainer posts the manual's notice and poll on a coin's devnet, and a holder answers on a phone."""

import os
import re
import shlex

from lib.commands import REPOSITORY, run
from lib.terminal import COLUMNS
from lib.waiting import wait
from test_openapi import SPEC, check_value
from test_screens import Holder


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

    pictures = ["--pictures", it] if (it := pytestconfig.getoption("pictures")) else []
    environment = os.environ | {"NODE_PATH": REPOSITORY / "target/page/node_modules", "TMPDIR": network.directory}
    words = ["node", "tests/page/notices.cjs", *pictures, link]
    assert network.spawn_here("browser", *words, cwd=REPOSITORY, env=environment).wait() == 0

    check_value(holder.asks("notice"), SPEC["components"]["schemas"]["Notices"], "notices")
    for command, expected in ("notice", "your answer"), ("status", "The coin forks on 1 March"):
        screen = holder.sees(command)[1]
        assert expected in screen and max(map(len, screen.splitlines())) <= COLUMNS, screen
