"""Uses the web page in Chromium. In tests/page, browse.cjs has the steps in a devnet, states.cjs the rare states, and
buttons.cjs checks that each button does what the screen shows.
truths.cjs checks that the screen says only what is so.

    tests/system/run test_page.py [--from-disk] [--pictures=DIRECTORY]

--from-disk takes the page's files from the checkout, so that a change to them needs no new build.
--pictures saves screenshots, at 390 and 1,280 pixels, light and dark. Needs node and npm.
"""

import os

import pytest
from lib.commands import REPOSITORY


@pytest.mark.parametrize("script", ["browse", "buttons", "maintainer-states", "notice-states", "states", "truths"])
def test_member_uses_the_page_in_a_browser(network, pytestconfig, script):
    words = ["node", f"tests/page/{script}.cjs"]
    if pytestconfig.getoption("from_disk"):
        words += ["--from-disk"]
    if pictures := pytestconfig.getoption("pictures"):
        words += ["--pictures", pictures]
    environment = os.environ | {"NODE_PATH": REPOSITORY / "target/page/node_modules", "TMPDIR": network.directory}
    browser = network.spawn_here("browser", *words, cwd=REPOSITORY, env=environment, stdout=None, stderr=None)
    assert browser.wait() == 0
