"""The Python example of docs/programs/own-program.md, beside two members of a devnet."""

import json
import re
from subprocess import PIPE

from lib.commands import REPOSITORY
from lib.waiting import wait

EXAMPLE = REPOSITORY / "examples/names.py"


class Names:
    """The example beside a node, started as the page says."""

    def __init__(self, node):
        token = node.directory / "names-token"
        if not token.exists():
            token.write_text(node.run("token", "new", "names", "--write-data"))
        page = re.search("the page: (.*)", (node.network.directory / "devnet.log").read_text())[1]
        address = page.replace(".1:", f".{node.number}:")
        self.process = node.spawn("names", EXAMPLE, address, token, stdin=PIPE, stdout=PIPE)

    def type(self, line):
        print(line, file=self.process.stdin, flush=True)

    def read(self):
        return json.loads(self.process.stdout.readline())

    def ask(self, line=""):
        self.type(line)
        return self.read()


def test_page_shows_the_whole_file():
    assert f"```python\n{EXAMPLE.read_text()}```" in (REPOSITORY / "docs/programs/own-program.md").read_text()


def test_two_members_agree_on_who_has_claimed_a_name(network):
    net = network.start_devnet(4, "--no-records")
    wait("writes to be final at once", 120, lambda: all("sealed at once" in it.attempt("status").stdout for it in net))
    first, second = Names(net[1]), Names(net[2])
    anna, ben = (net[it].status()["address"] for it in (1, 2))
    assert first.ask() == {}
    assert first.ask("apple") == {"apple": anna}
    assert second.ask("apple") == {"apple": anna}
    assert second.ask("pear") == {"apple": anna, "pear": ben}
    assert first.ask() == {"apple": anna, "pear": ben}, "a read has what another member was told"

    net[4].kill()
    for name in (f"plum {number}" for number in range(10)):
        first.type(name)
        second.type(name)
        assert first.read()[name] == second.read()[name]
    owners = first.ask()
    assert len(owners) == 12 and second.ask() == owners
    assert Names(net[2]).ask() == owners, "a new start rebuilds the state"
