//! Drawn networks that make the switch while things go wrong. `tests/campaign 1 1000 --switch` runs
//! more of them.

use std::collections::BTreeMap;

use hypernode_seeds::seeds;
use hypernode_sim::{Mix, Options, SwitchReport, run_switch};

fn run_without_violations(options: &Options) -> SwitchReport {
    let run = run_switch(options);
    let found: Vec<String> = run.report.violations.iter().map(ToString::to_string).collect();
    assert!(found.is_empty(), "\n{}\nreplay: {}", found.join("\n"), run.command());
    run
}

#[test]
fn networks_keep_every_rule_through_the_switch() {
    let options = seeds(1..11).map(|it: u64| Options::drawn_for_switch(it.to_string()));
    let runs: Vec<SwitchReport> = options.map(|it| run_without_violations(&it)).collect();
    if hypernode_seeds::is_full_run() {
        assert!(runs.iter().map(|run| run.proposers_blocks).sum::<u64>() > 100);
        assert!(runs.iter().any(|run| run.closed_ports > 0));
        assert!(runs.iter().any(|run| run.blackouts > 0));
    }
}

#[test]
fn hostile_proposers_make_every_attack_and_break_no_rule() {
    let faults: Mix = "withhold=1".parse().unwrap();
    let mut made: BTreeMap<&str, u64> = BTreeMap::new();
    for seed in 1..=30 {
        let (seed, faults) = (seed.to_string(), faults.clone());
        let run = run_without_violations(&Options { seed, nodes: 4, rounds: 6, faults });
        run.attacks.iter().for_each(|(name, count)| *made.entry(name).or_default() += count);
        if made.values().all(|count| *count > 0) {
            return;
        }
    }
    panic!("some attacks never took place: {made:?}");
}
