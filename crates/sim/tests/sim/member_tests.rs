//! Tests between members: what the figures show when somebody is broken or lies. `--nocapture`
//! prints them.

use std::collections::BTreeMap;

use hypernode_core::rules::figures::TestFigures;
use hypernode_sim::NetworkKind;
use hypernode_sim::scenario::membership::member_tests::{
    Answered, Behaviour, NODES, Tested, tested,
};
use hypernode_sim::scenario::{Trial, late_registry, sealing};

/// Runs the network. Also returns the test figures of each host.
#[allow(clippy::print_stdout, reason = "the figures are what the documents describe")]
fn run(kind: NetworkKind, behaviour: Behaviour) -> (Tested, Vec<TestFigures>) {
    let run = tested("tests", kind, behaviour, (5, 10));
    assert_eq!((&run.violations[..], run.figures.len()), (&[][..], NODES));
    let tests: Vec<TestFigures> = run.figures.iter().map(|member| member.tests).collect();
    let counts = tests.iter().map(|it| [it.passed, it.failed, it.disputed, it.disputed_as_tester]);
    println!(
        "{kind:?}, {behaviour:?}: passed, failed, disputed, as tester: {:?}",
        counts.collect::<Vec<_>>()
    );
    (run, tests)
}

fn has_passed_all(tests: &TestFigures) -> bool {
    tests.passed > 0 && tests.failed + tests.disputed == 0
}

/// How often the most frequent value occurs.
fn most_often<T: Ord>(values: impl Iterator<Item = T>) -> usize {
    let mut counts = BTreeMap::new();
    values.for_each(|value| *counts.entry(value).or_insert(0) += 1);
    counts.into_values().max().unwrap_or(0)
}

fn bandwidth_tests(run: &Tested) -> impl Iterator<Item = &Answered> {
    run.answers.iter().filter(|answer| answer.has_bandwidth_data)
}

#[test]
fn honest_members_pass_every_test_and_send_bandwidth_data_once_an_hour() {
    for kind in NetworkKind::BOTH {
        let (run, tests) = run(kind, Behaviour::Honest);
        assert!(tests.iter().all(has_passed_all));
        assert!(tests.iter().all(|it| it.median_latency_ms() == Some(100)), "60 to 72 ms");
        assert_eq!(most_often(bandwidth_tests(&run).map(|it| it.from)), 1);
        assert_eq!(most_often(bandwidth_tests(&run).map(|it| it.to)), 1);
        assert!(
            bandwidth_tests(&run).any(|it| it.from == 0 || it.to == 0),
            "unlike on a metered line"
        );
    }
}

#[test]
fn member_on_a_metered_line_has_no_bandwidth_test_and_fails_nothing() {
    for kind in NetworkKind::BOTH {
        let (run, tests) = run(kind, Behaviour::Metered);
        assert!(bandwidth_tests(&run).all(|it| it.from != 0 && it.to != 0));
        assert!(tests.iter().all(has_passed_all));
    }
}

#[test]
fn member_without_power_fails_its_tests_and_harms_nobody() {
    for kind in NetworkKind::BOTH {
        let (_, tests) = run(kind, Behaviour::Off);
        assert!(tests[0].failed > tests[0].passed && tests[0].disputed == 0);
        assert!(tests[1..].iter().all(has_passed_all));
    }
}

#[test]
fn member_that_answers_only_some_has_disputes_with_the_others() {
    for kind in NetworkKind::BOTH {
        let (_, tests) = run(kind, Behaviour::AnswersSome);
        assert!(tests[0].passed > 0 && tests[0].disputed > 0);
        let of_odd_hosts = tests[1..].iter().step_by(2).map(|it| it.disputed_as_tester);
        assert_eq!(of_odd_hosts.sum::<u64>(), tests[0].disputed);
        assert!(tests[1..].iter().all(has_passed_all));
    }
}

#[test]
fn member_that_guesses_or_declines_its_answers_passes_nothing() {
    for kind in NetworkKind::BOTH {
        for behaviour in [Behaviour::Guesses, Behaviour::Declines] {
            let (_, tests) = run(kind, behaviour);
            assert!(tests[0].passed == 0 && tests[0].disputed > 5, "{behaviour:?}");
        }
    }
}

#[test]
fn question_that_is_sent_to_all_again_and_again_is_answered_twice() {
    for kind in NetworkKind::BOTH {
        let (run, _) = run(kind, Behaviour::Pesters);
        assert_eq!(most_often(run.answers.iter().map(|answer| answer.nonce)), 2);
    }
}

#[test]
fn slanderer_makes_nobody_fail_gains_no_share_and_has_most_disputes() {
    for kind in NetworkKind::BOTH {
        let (run, tests) = run(kind, Behaviour::Slanders);
        assert!(tests.iter().all(|it| it.failed == 0));
        let disputes = |it: &TestFigures| it.disputed + it.disputed_as_tester;
        assert!(tests[1..].iter().all(|victim| 2 * disputes(victim) < disputes(&tests[0])));
        assert!(run.figures.iter().all(|member| member.shares == run.figures[0].shares));
    }
}

#[test]
fn slanderer_makes_nobody_fail_who_has_more_reports_than_a_message_holds() {
    for kind in NetworkKind::BOTH {
        let run = tested("many", kind, Behaviour::Slanders, (11, 90));
        assert!(run.figures[0].tests.disputed_as_tester > 0);
        assert!(run.figures.iter().all(|member| member.tests.failed == 0));
    }
}

#[test]
fn member_whose_clock_is_behind_is_asked_again_and_passes() {
    for kind in NetworkKind::BOTH {
        let (_, tests) = run(kind, Behaviour::ClockBehind);
        assert!(tests[0].passed > 2 * (tests[0].failed + tests[0].disputed));
    }
}

#[test]
fn two_that_praise_each_other_pass_only_the_tests_that_they_share() {
    for kind in NetworkKind::BOTH {
        let (run, tests) = run(kind, Behaviour::PraiseEachOther);
        assert!(tests[0].passed + tests[1].passed > 0);
        assert!(tests[..2].iter().all(|it| 2 * it.passed < it.disputed));
        assert!(run.figures.iter().all(|member| member.shares == run.figures[0].shares));
    }
}

#[test]
fn members_without_a_ledger_decline_ledger_samples_and_fail_nothing() {
    let run = late_registry("samples", NetworkKind::Coin, 20, 0);
    assert_eq!(run.tests_not_passed, [0, 0], "{run:?}");
}

#[test]
fn only_members_without_a_ledger_fail_ledger_samples_under_rules_1() {
    let run = late_registry("samples", NetworkKind::CoinOfRules1, 20, 0);
    let [with_ledger, without] = run.tests_not_passed;
    assert!(with_ledger == 0 && without > 0, "{run:?}");
}

/// A round of three slots gets as many tests as an hour of the main network has in 19. `NODES=500`
/// is the long form.
#[test]
fn tests_delay_no_seal() {
    for kind in NetworkKind::BOTH {
        const LINK_MS: u64 = 100;
        let nodes = crate::env_or("NODES", 20).try_into().unwrap();
        let [without, with] = [0, 64].map(|tests_per_slot| {
            let trial = Trial {
                nodes,
                rounds: 1,
                slots: 3,
                link_ms: LINK_MS,
                tests_per_slot,
                has_exact_clocks: true,
            };
            let run = sealing("delay", kind, trial, &mut |_| ());
            assert_eq!((&run.violations[..], run.views), (&[][..], run.seals), "{run:?}");
            (run.last_ms[0].expect("all have the seal"), run.bytes)
        });
        println!(
            "{nodes} members have the seal after {} ms with tests, {} ms without",
            with.0, without.0
        );
        let (of_tests, all) = (24 * (with.1 - without.1) / 1000, 24 * with.1 / 1000);
        println!(
            "in 24 rounds a member receives {all} kB, {of_tests} kB of them because of tests and reports"
        );
        // Virtual time. The links differ a little from run to run.
        assert!(with.0 <= without.0 + LINK_MS);
    }
}
