"""A system test that is skipped fails, unless the caller allows it."""

import sys

import pytest

PYTEST = f"cd tests/system; {sys.executable} -m pytest"


def add_test(checkout, text):
    checkout.copy(*(f"tests/system/{it}" for it in ("conftest.py", "pytest.ini", "lib/skips.py", "lib/commands.py")))
    (checkout.root / "tests/system/test_passes.py").write_text("def test_passes(): pass")
    (checkout.root / "tests/system/test_it.py").write_text(f"import pytest\n{text}")


@pytest.mark.parametrize(
    ("text", "code"),
    [
        ("@pytest.mark.skipif(True, reason='no tool')\ndef test_it(): pass", 1),
        ("def test_it(): pytest.skip('no tool')", 1),
        ("pytest.skip('no tool', allow_module_level=True)", 2),
    ],
)
def test_skip_fails_unless_it_is_allowed(checkout, text, code):
    add_test(checkout, text)
    assert "no tool. To leave this check out" in checkout.run(PYTEST, code)
    assert "1 skipped" in checkout.run(f"export ALLOW_SKIP=1 SKIP_LOG=~/skips; {PYTEST}; grep 'no tool' ~/skips")


def test_story_for_other_options_is_not_collected(checkout):
    add_test(checkout, "@pytest.mark.only_with_defaults\ndef test_it(): pass")
    assert "1 passed, 1 deselected" in checkout.run(PYTEST)
    assert "2 passed" in checkout.run(f"{PYTEST} --defaults")
