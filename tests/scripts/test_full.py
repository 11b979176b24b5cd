"""How `.ci/full` chooses, records and resumes its steps. The variable with a stand-in step's name says what it does."""

import re

import pytest

STAND_IN = r"""
source .ci/steps.sh
step_build() { eval "${build:-}"; }
step_one() { eval "${one:-}"; }
step_two() { eval "${two:-}"; : test_two.py; }
step_arm() { :; }
step_slow() { eval "${slow:-}"; }
case ${1:-} in
--table) printf '%s\n' 'seals one 30 build' 'money two 10' 'card arm 5' 'card slow 60' 'builds build 20' ;;
--functions) declare -f ;;
--step) echo "ran $2"; "step_$2" ;;
*) exec env --default-signal=INT python3 -B .ci/runner.py ./full "$@" ;;
esac
"""
PATHS = """
coin/notes:
coin/*: money
board: card one
full .ci/*:
"""
DEFAULT = ["build", "one", "two"]


@pytest.fixture
def ran(checkout):
    """Runs a line of shell, and returns the names of the steps that it has run."""
    checkout.add_script("full", STAND_IN)
    (checkout.root / ".ci/paths").write_text(PATHS)
    checkout.run("mkdir -p coin tests/system; echo 1 >coin/fee")
    checkout.commit()
    checkout.environment["RECORD"] = str(checkout.home / "record")
    return lambda line, code=0: re.findall(r"^ran (\w+)$", checkout.run(line, code), re.MULTILINE)


def results(checkout):
    return checkout.run("cut -f 3 $RECORD").split()


def test_second_run_does_only_what_is_missing(checkout, ran):
    assert ran("one='echo broken; false; true' ./full", 1) == DEFAULT
    assert ran("./full") == ["build", "one"]
    assert ran("./full") == []
    assert results(checkout) == ["passed", "failed", "passed", "passed"]
    assert "broken" in checkout.run("""cat "$(awk -F '\t' '$3 == "failed" { print $6 }' $RECORD)" """)


def test_named_step_runs_again_and_its_newest_result_counts(ran):
    ran("./full two")
    assert ran("two=false ./full two", 1) == ["two"]
    ran("./full --record two", 1)


def test_record_fails_until_a_further_step_that_was_tried_has_passed(ran):
    ran("./full; ./full --record")
    ran("slow=false ./full slow", 1)
    ran("./full --record", 1)
    ran("touch board; ./full; ./full --record", 1)
    ran("./full slow; ./full --record")


def test_failed_build_holds_back_only_the_steps_that_need_it(ran):
    assert ran("build=false ./full", 1) == ["build", "two"]


def test_named_group_runs_only_what_is_missing(ran):
    assert ran("slow=false ./full card", 1) == ["arm", "slow"]
    assert ran("./full card") == ["slow"]


def test_fix_repeats_only_the_steps_that_it_can_affect(checkout, ran):
    ran("./full; echo 2 >coin/fee")
    checkout.commit()
    assert "does not count: coin/fee has changed" in checkout.run("./full --record", 1)
    assert ran("./full") == ["two"]
    assert "2 of 2" in checkout.run("./full --record")


def test_failure_counts_until_its_step_has_passed_again(checkout, ran):
    ran("./full; touch coin/notes")
    ran("two=false ./full two", 1)
    checkout.commit()
    ran("./full --record", 1)


def test_step_whose_commands_have_changed_runs_again(ran):
    assert ran("./full >/dev/null; sed -i 's/; : test_two/; true test_two/' full; ./full") == ["two"]


def test_result_of_an_unknown_commit_does_not_count(checkout, ran):
    ran("./full two; sed -i 's/^[0-9a-f]*/123456789abc/' $RECORD")
    assert "this clone lacks that commit" in checkout.run("./full --record two", 1)


def test_uncommitted_changes_count_like_committed_ones(checkout, ran):
    assert ran("echo 1 >coin/new; ./full") == DEFAULT
    assert ran("echo 2 >coin/new; ./full") == ["two"]
    checkout.commit()
    assert ran("./full") == []


@pytest.mark.parametrize(
    ("change", "steps"),
    [
        ("touch coin/notes", []),
        ("rm coin/fee", ["two"]),
        ("mv coin/fee coin/notes", ["two"]),
        ("touch board", ["build", "one", "arm", "slow"]),
        ("touch no-row-names-this", [*DEFAULT, "arm", "slow"]),
        ("touch tests/system/test_two.py", ["two"]),
    ],
)
def test_since_runs_what_the_changes_need(checkout, ran, change, steps):
    checkout.run(change)
    checkout.commit()
    assert ran("./full --since HEAD~") == steps


def test_system_test_needs_the_steps_of_the_tests_that_import_it(checkout, ran):
    checkout.run(r"printf '\nfrom test_shared import it' >tests/system/test_two.py")
    checkout.commit()
    assert ran("touch tests/system/test_shared.py; ./full --since HEAD") == ["two"]


def test_change_during_a_step_ends_the_run(checkout, ran):
    assert ran("build='touch new' ./full", 1) == ["build"]
    assert results(checkout) == ["interrupted"]


def test_smaller_run_does_not_count_for_a_whole_one(checkout, ran):
    ran("PERCENT=10 ./full two; PERCENT=10 ./full --record two")
    assert "PERCENT=10  does not count: this run has no settings" in checkout.run("./full --record two", 1)


def test_skipped_step_is_done_only_while_skips_are_allowed(checkout, ran):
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


def test_step_that_hangs_is_ended(checkout, ran):
    ran("two='sleep 100' ./full --limit 0.002 two", 1)
    assert results(checkout) == ["timed-out"]


def test_half_a_line_in_the_record_spoils_no_later_one(ran):
    ran(r"printf 'abc\ttwo\tpas' >$RECORD; ./full two; ./full --record two")


def test_two_runs_cannot_share_a_record(checkout, ran):
    assert "another run" in checkout.run("two='./full arm' ./full two", 1)


def test_options_choose_the_steps(checkout, ran):
    assert "60 min, or 1.0 hours" in checkout.run("./full --list")
    assert ran("./full two three", 2) == []
    assert ran("./full --since no-such-commit", 2) == []
    assert ran("./full --all") == [*DEFAULT, "arm", "slow"]
