"""Two friends do their tasks on the page, in Chromium on a phone's screen: tests/page/tools.cjs has the steps.

    tests/system/run test_page_tools.py [--from-disk] [--pictures=DIRECTORY]

The options are those of test_page.py. The page is opened by its address in the home, so it is no secure context.
"""

import os

from lib import internet
from lib.boards import HTTP_PORT
from lib.commands import REPOSITORY
from lib.waiting import wait


def open_page(network, board, config):
    words = ["node", "tests/page/tools.cjs", board.name, f"http://{board.ip}:{HTTP_PORT}/", network.directory]
    if config.getoption("from_disk"):
        words += ["--from-disk"]
    if pictures := config.getoption("pictures"):
        words += ["--pictures", pictures]
    environment = network.environment | {"HYPERNODE": board.program, "TMPDIR": network.directory, "LANG": "C.UTF-8"}
    environment |= {"NODE_PATH": REPOSITORY / "target/page/node_modules", "PUBLIC_IP": board.router.ip}
    environment |= {key: os.environ[key] for key in ("HOME", "CHROMIUM") if key in os.environ}
    # The page would give the board any other zone before the step that tests this.
    environment["TZ"] = "UTC"
    return network.spawn(board.machine, "browser", *words, cwd=REPOSITORY, env=environment, stdout=None, stderr=None)


def test_friends_do_their_tasks_on_the_page(network, pytestconfig):
    # The test plays the updater, whose files are there. Only this test's namespace sees the mounts.
    internet.sh("mount -t tmpfs tmpfs /var/lib && mkdir /var/lib/hypernode-update")
    # An overlay does not show what is mounted below it, such as the test's name server.
    internet.sh("mkdir /var/lib/upper /var/lib/work && cp /etc/resolv.conf /var/lib/upper")
    internet.sh("mount -t overlay overlay -o lowerdir=/etc,upperdir=/var/lib/upper,workdir=/var/lib/work /etc")
    anna, ben = network.add_home("anna"), network.add_home("ben")
    anna.forward_port()
    # Not `found`, which gives a contact that the page could not change.
    (anna.directory / "conf.d").mkdir(parents=True)
    (anna.directory / "conf.d/test.toml").write_text(f'http = "home:{HTTP_PORT}"\n')
    words = "network new --for friends --name village --as anna --clock local --slot 2s --slots 2 --start 2s"
    network.spawn(anna.machine, "anna", anna.program, *words.split(), "--dir", anna.directory)
    wait("anna's node to answer", 60, lambda: anna.ask("status"))
    options = ["--on-change", REPOSITORY / "systemd/tell", "--check-program", "--config", anna.directory]
    network.spawn(anna.machine, "anna-watch", anna.program, "watch", *options)

    browser, invitation = open_page(network, anna, pytestconfig), network.directory / "invitation"
    wait("the page's invitation", 180, lambda: browser.poll() is not None or invitation.exists())
    assert browser.poll() is None
    ben.join(invitation.read_text())
    assert browser.wait() == 0
    assert any(it.owner == "anna" and "test" in it.text for it in network.ntfy.messages)

    assert open_page(network, ben, pytestconfig).wait() == 0
