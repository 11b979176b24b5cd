//! A few seeds of the simulator, with its faults. `cargo sim` runs its other tests.

use hypernode_sim::{Mix, Options, run_coin, run_switch};

#[test]
fn small_networks_keep_every_rule_through_random_faults() {
    for seed in hypernode_seeds::seeds(1..11) {
        let options = Options { seed: seed.to_string(), nodes: 3, rounds: 4, faults: Mix::Default };
        let run = run_switch(&options);
        assert_eq!(run.report.violations, [], "replay: {}", run.command());
        assert!(run.report.seals > 0, "replay: {}", run.command());
    }
}

#[test]
fn small_networks_of_a_coin_settle_and_pay_rightly_after_random_faults() {
    for seed in hypernode_seeds::seeds(1..31) {
        let options =
            Options { seed: seed.to_string(), nodes: 5, rounds: 4, faults: Mix::Percent(50) };
        let run = run_coin(&options);
        assert_eq!(run.report.violations, [], "replay: {}", run.command());
        assert!(run.counts["rounds_owed"] > 0, "replay: {}", run.command());
    }
}
