"""The real tables of `.ci/full` and `.ci/paths` leave nothing out, and keep their budgets."""

import importlib
import re
import subprocess

import pytest
from conftest import REPOSITORY


@pytest.fixture
def plan(monkeypatch):
    monkeypatch.chdir(REPOSITORY)
    monkeypatch.syspath_prepend(REPOSITORY / ".ci")
    return importlib.import_module("plan").Plan(".ci/full")


def list_tracked_files():
    return subprocess.check_output(["git", "ls-files", "-z"], text=True).split("\0")[:-1]


def test_default_with_its_builds_has_a_budget_of_two_hours(plan):
    steps = plan.groups["default"]
    assert {step.group for step in steps} == {"seals", "money", "keys"}
    assert sum(step.minutes for step in plan.list_builds(steps) + steps) <= 120


def test_no_step_has_a_budget_of_more_than_half_an_hour(plan):
    assert [step.name for step in plan.steps.values() if step.minutes > 30] == []


def test_each_function_of_a_step_is_in_the_table_and_each_build_is_needed(plan):
    functions = re.findall(r"^step_(\S+)\(\)", (REPOSITORY / ".ci/full").read_text(), re.MULTILINE)
    steps = plan.list_builds(plan.checks) + plan.checks
    assert sorted(functions) == sorted(step.name for step in steps)
    assert not plan.groups.keys() & plan.steps.keys()


def test_each_tracked_file_has_a_row(plan):
    assert [path for path in list_tracked_files() if plan.find_row(path) is None] == []


def test_each_row_is_the_first_match_of_a_file(plan):
    used = [plan.find_row(path) for path in list_tracked_files()]
    assert [row for row in plan.rows if row not in used] == []


def test_rows_name_only_what_exists_and_leave_no_step_out(plan):
    needed = plan.expand(name for row in plan.rows for name in row.names)
    assert [step.name for step in plan.checks if step not in needed] == []


def test_each_file_of_system_tests_has_a_place(plan):
    commands = (REPOSITORY / ".ci/run").read_text() + "".join(step.commands for step in plan.checks)
    assert [file.name for file in REPOSITORY.glob("tests/system/test_*.py") if file.name not in commands] == []


def test_each_rust_test_that_cargo_test_leaves_out_has_a_place(plan):
    manifests = [path for path in list_tracked_files() if path.endswith("Cargo.toml")]
    texts = "".join((REPOSITORY / path).read_text() for path in manifests)
    left_out = re.findall(r'\[\[test]]\nname = "(.+)"\n(?:path = .+\n)?test = false', texts)
    scripts = (REPOSITORY / ".ci/full").read_text() + (REPOSITORY / "tests/rust/interop/run").read_text()
    assert left_out
    assert set(left_out) <= set(re.findall(r"--test ([\w-]+)", scripts))


def test_release_workflow_runs_all_of_the_card_and_names_only_what_exists(plan):
    listed = re.search(r"names: \[(.*)]", (REPOSITORY / ".github/workflows/release.yml").read_text())[1]
    steps = plan.expand(re.split("[, ]+", listed))
    assert [step.name for step in plan.groups["card"] if step not in steps] == []
