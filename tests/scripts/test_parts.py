"""How `.ci/full` records its parts and resumes. The variable with a stand-in part's name says what that part does."""

import re

import pytest
from conftest import REPOSITORY

STAND_IN = r"""
source .ci/steps.sh
case ${1:-} in
--table) printf '%s\n' 'build full 20' 'one full 30 build' 'two full 10' 'arm release 5' 'slow long 60' ;;
--part) echo "ran $2"; eval "${!2:-}" ;;
*) exec env --default-signal=INT python3 .ci/parts.py ./full "$@" ;;
esac
"""
ALL = ["build", "one", "two"]


@pytest.fixture
def ran(checkout):
    """Runs a line of shell, and returns the names of the parts that it has run."""
    checkout.add_script("full", STAND_IN)
    checkout.commit()
    checkout.environment["RECORD"] = str(checkout.home / "record")
    return lambda line, code=0: re.findall(r"^ran (\w+)$", checkout.run(line, code), re.MULTILINE)


def results(checkout):
    return checkout.run("cut -f 3 $RECORD").split()


def test_second_run_does_only_what_is_missing(checkout, ran):
    assert ran("one='echo broken; false; true' ./full", 1) == ALL
    assert ran("./full") == ["build", "one"]
    assert ran("./full") == []
    assert results(checkout) == ["passed", "failed", "passed", "passed"]
    assert "broken" in checkout.run("""cat "$(awk -F '\t' '$3 == "failed" { print $6 }' $RECORD)" """)


def test_named_part_runs_again_and_its_newest_result_counts(ran):
    ran("./full two")
    assert ran("two=false ./full two", 1) == ["two"]
    ran("./full --record two", 1)


def test_record_fails_until_a_long_part_that_was_tried_has_passed(ran):
    ran("./full; ./full --record")
    ran("slow=false ./full slow", 1)
    ran("./full --record", 1)
    ran("./full slow; ./full --record")


def test_failed_build_holds_back_only_the_parts_that_need_it(ran):
    assert ran("build=false ./full", 1) == ["build", "two"]


def test_results_from_before_a_fix_count_only_with_since(checkout, ran):
    ran("two=false ./full", 1)
    checkout.commit()
    assert ran("./full --since HEAD~") == ["two"]
    assert "3 of 3" in checkout.run("./full --record --since HEAD~")
    assert "1 of 3" in checkout.run("./full --record", 1)


def test_uncommitted_changes_are_a_commit_of_their_own(ran):
    assert ran("echo 1 >new; ./full") == ALL
    assert ran("./full") == []
    ran("echo 2 >new; ./full --record two", 1)
    ran("rm new; ./full --record --since HEAD two", 1)


def test_change_during_a_part_ends_the_run(checkout, ran):
    assert ran("build='touch new' ./full", 1) == ["build"]
    assert results(checkout) == ["interrupted"]


def test_smaller_run_does_not_count_for_a_whole_one(checkout, ran):
    ran("PERCENT=10 ./full two; PERCENT=10 ./full --record two")
    assert "PERCENT=10  this run has no settings" in checkout.run("./full --record two", 1)


def test_skipped_part_is_done_only_while_skips_are_allowed(checkout, ran):
    checkout.environment["two"] = "needs_tools no-such-tool:its-package; false"
    ran("ALLOW_SKIP=1 ./full")
    assert ran("ALLOW_SKIP=1 ./full") == []
    assert "package its-package. To leave this check out, set ALLOW_SKIP=1" in checkout.run("./full", 1)
    assert results(checkout)[2:] == ["skipped", "failed"]


def test_ctrl_c_ends_all_lanes_and_keeps_their_output(checkout, ran):
    checkout.environment["one"] = 'side_by_side "exec 9>~/lock; flock 9; echo ran lane; kill -INT $PPID; sleep 100"'
    assert ran("./full", 1) == ["build", "one", "lane"]
    assert results(checkout) == ["passed", "interrupted"]
    checkout.run("flock --nonblock ~/lock true")


def test_part_that_hangs_is_ended(checkout, ran):
    ran("two='sleep 100' ./full --limit 0.002 two", 1)
    assert results(checkout) == ["timed-out"]


def test_half_a_line_in_the_record_spoils_no_later_one(ran):
    ran(r"printf 'abc\ttwo\tpas' >$RECORD; ./full two; ./full --record two")


def test_two_runs_cannot_share_a_record(checkout, ran):
    assert "another run" in checkout.run("two='./full arm' ./full two", 1)


def test_options_choose_the_parts(checkout, ran):
    assert "60 min, or 1.0 hours" in checkout.run("./full --list")
    assert ran("./full --release") == ["arm"]
    assert ran("./full two three", 2) == []
    assert ran("./full --all") == [*ALL, "slow"]


def test_default_has_a_budget_of_three_hours(checkout):
    minutes = re.findall(r"^[\w-]+ +full +(\d+)", checkout.run(".ci/full --table"), re.MULTILINE)
    assert 0 < sum(map(int, minutes)) <= 180


def test_each_file_of_system_tests_has_a_place():
    scripts = (REPOSITORY / ".ci/run").read_text() + (REPOSITORY / ".ci/full").read_text()
    assert [it.name for it in REPOSITORY.glob("tests/system/test_*.py") if it.name not in scripts] == []


def test_release_workflow_runs_each_of_its_parts(checkout):
    listed = re.search(r"parts: \[(.*)\]", (REPOSITORY / ".github/workflows/release.yml").read_text())[1]
    parts = re.findall(r"^(?!build-)([\w-]+) +release ", checkout.run(".ci/full --table"), re.MULTILINE)
    assert sorted(re.split("[, ]+", listed)) == sorted(parts)
