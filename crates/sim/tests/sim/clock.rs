//! Clocks that are wrong for a while.

use hypernode_sim::scenario::fault::ahead::{Ahead, Company, ahead};
use hypernode_sim::{Fault, FaultKind, Mix, NetworkKind, Options, run_plan_on};

fn runs(nodes: usize, company: Company) -> Vec<Ahead> {
    let run = |seed| {
        let run = ahead(&format!("ahead {seed}"), NetworkKind::alternating(seed), nodes, company);
        assert!(run.violations.is_empty(), "{nodes} nodes, {company:?}, {seed}: {run:?}");
        run
    };
    (1..=4).map(run).collect()
}

#[test]
fn host_with_clock_hours_ahead_of_its_peers_signs_nothing() {
    for run in runs(5, Company::Peers) {
        assert!(!run.signed_ahead && run.forged == run.slots, "{run:?}");
    }
}

/// A block of a slot that is hours away must not keep its forger, nor a small network, from going
/// on.
#[test]
fn host_that_signed_hours_ahead_forges_again_once_its_clock_is_right() {
    for nodes in [1, 2, 3, 5] {
        let runs = runs(nodes, Company::Nobody);
        assert!(runs.iter().any(|run| run.signed_ahead), "{nodes} nodes: {runs:?}");
        assert!(runs.iter().all(|run| run.slots > 0 && run.forged == run.slots), "{runs:?}");
    }
}

/// One follows the other ahead of time and leaves those blocks again when its clock is set right.
/// When their time comes it has to take them in once more: the other one shows no new tip, because
/// neither forges while their tips differ.
#[test]
fn two_members_whose_clocks_were_both_ahead_meet_on_one_chain() {
    let options = Options { seed: "15".to_owned(), nodes: 2, rounds: 16, faults: Mix::None };
    let ahead = |host, seconds: std::ops::Range<u64>, amount| Fault {
        kind: FaultKind::Ahead,
        at: seconds.start * 1000,
        until: seconds.end * 1000,
        host,
        amount,
        seed: 1,
    };
    let plan = vec![ahead(1, 14_872..18_472, 3_966_315), ahead(0, 16_463..17_003, 39_818_639)];
    for kind in [NetworkKind::Coin, NetworkKind::Friends, NetworkKind::Rules1] {
        let report = run_plan_on(kind, &options, plan.clone());
        assert_eq!(report.violations, [], "{report:?}");
        assert!(report.seals >= 14, "{report:?}");
    }
}
