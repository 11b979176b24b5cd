//! Drawn networks whose clients retry. `tests/campaign 1 600 --retries` runs more of them.

use std::collections::BTreeSet;

use hypernode_seeds::seeds;
use hypernode_sim::{Options, run_retries};

#[test]
fn writes_happen_once_although_databases_are_lost_and_clocks_are_set() {
    let (mut sizes, mut seen) = (BTreeSet::new(), BTreeSet::new());
    for seed in seeds(1..31) {
        let run = run_retries(&Options::drawn_for_retries(seed.to_string()));
        assert_eq!(run.report.violations, [], "replay: {}", run.command());
        sizes.insert(run.report.options.nodes);
        seen.extend(run.counts.into_iter().filter(|it| it.1 > 0).map(|it| it.0));
    }
    if hypernode_seeds::is_full_run() {
        assert_eq!(sizes, [1, 2, 4].into());
        for name in ["lost_databases", "older_databases", "clock_steps", "expired_calls"] {
            assert!(seen.contains(name), "no run had {name}");
        }
    }
}
