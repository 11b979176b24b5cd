"""A plugin of pytest that puts each skip before `.ci/skip`, which makes it a failure unless the caller allows it.

A test that does not apply to the given options lacks nothing, so it is not collected in the first place.
"""

import pytest

from .commands import SKIP, attempt


def pytest_collection_modifyitems(config, items):
    if not config.getoption("defaults"):
        left_out = [it for it in items if it.get_closest_marker("only_with_defaults")]
        config.hook.pytest_deselected(items=left_out)
        items[:] = [it for it in items if it not in left_out]


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport():
    return fail_if_skipped((yield))


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report():
    return fail_if_skipped((yield))


def fail_if_skipped(report):
    if report.skipped and not hasattr(report, "wasxfail"):
        _file, _line, reason = report.longrepr
        verdict = attempt(SKIP, f"{report.nodeid}: {reason.removeprefix('Skipped: ')}")
        if verdict.returncode != 0:
            report.outcome, report.longrepr = "failed", verdict.stderr.strip()
    return report
