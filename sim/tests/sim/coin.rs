//! Small networks of a coin with all faults. `tests/campaign 1 200 --coin` runs larger ones for longer.

use std::collections::BTreeSet;

use hypernode_sim::internal::run_coin;
use hypernode_sim::{Mix, Options};

#[test]
fn coins_networks_settle_and_pay_rightly() {
    let mut happened = BTreeSet::new();
    for seed in hypernode_seeds::seeds(1..31) {
        let options = Options { seed: seed.to_string(), nodes: 7, rounds: 6, faults: Mix::Default };
        let run = run_coin(&options);
        let found: Vec<String> = run.report.violations.iter().map(ToString::to_string).collect();
        assert!(found.is_empty(), "\n{}\nreplay: {}", found.join("\n"), run.command());
        assert!(run.counts["rounds_owed"] > 0, "{}", run.command());
        happened.extend(run.counts.into_keys());
    }
    if hypernode_seeds::is_full_run() {
        for name in
            ["sellers_released", "rollbacks", "restarts", "restarts_voided", "new_databases"]
        {
            assert!(happened.contains(name), "no seed has {name}");
        }
    }
}
