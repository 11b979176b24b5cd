//! Small networks of a coin with all faults, and a part of the search for a way out of each restart.
//! `tests/campaign 1 200 --coin` runs larger networks for longer, and `../search.rs` has the whole search.

use std::collections::BTreeSet;

use hypernode_sim::{Mix, Options, Outcome, SEQUENCES, run_coin, try_sequence};

/// It has no factor in common with the number of sequences, so its multiples reach them all.
const STRIDE: u64 = 1_009;

#[test]
fn coins_networks_settle_and_pay_rightly() {
    let mut happened = BTreeSet::new();
    for seed in hypernode_seeds::seeds(1..31) {
        let options = Options { seed: seed.to_string(), nodes: 7, rounds: 6, faults: Mix::Default };
        let run = run_coin(&options);
        let found: Vec<String> = run.report.violations.iter().map(ToString::to_string).collect();
        let (story, command) = (run.story.join("\n"), run.command());
        assert!(found.is_empty(), "\n{story}\n{}\nreplay: {command}", found.join("\n"));
        assert!(run.counts["rounds_owed"] > 0, "{command}");
        happened.extend(run.counts.into_keys());
    }
    if hypernode_seeds::is_full_run() {
        for name in ["sellers_released", "rollbacks", "restarts", "late_restarts", "new_databases"]
        {
            assert!(happened.contains(name), "no seed has {name}");
        }
    }
}

#[test]
fn coins_networks_seal_after_crashes_in_the_middle_of_the_voting() {
    for seed in hypernode_seeds::seeds(0..10) {
        let faults = "vote_crash=3".parse().unwrap();
        let run = run_coin(&Options { seed: seed.to_string(), nodes: 18, rounds: 4, faults });
        assert_eq!(run.report.violations, [], "replay: {}", run.command());
    }
}

/// In these, nodes come to hold rival lists, refuse a restart's chain, and meet its certificates.
#[test]
fn coins_networks_settle_quietly_after_their_keepers_slips() {
    for (seed, nodes, rounds, percent) in [
        ("strait-10", 6, 6, 300),
        ("stress-211", 5, 12, 200),
        ("stress-299", 5, 12, 500),
        ("strain-43", 7, 6, 300),
        ("strain-255", 7, 12, 300),
    ] {
        let faults = Mix::Percent(percent);
        let run = run_coin(&Options { seed: seed.to_owned(), nodes, rounds, faults });
        assert_eq!(run.report.violations, [], "replay: {}", run.command());
        assert!(run.most_bytes_sent < 10_000_000, "replay: {}", run.command());
    }
}

#[test]
fn coins_networks_have_a_way_out_of_some_sequences() {
    for number in hypernode_seeds::seeds(0..500).map(|seed| seed % SEQUENCES * STRIDE % SEQUENCES) {
        if let Outcome::Failed(story) = try_sequence(number) {
            panic!("sequence {number}:\n{}", story.join("\n"));
        }
    }
}

#[test]
fn coins_network_without_an_honest_node_ends_with_a_verdict() {
    let faults = "byzantine=8".parse().unwrap();
    let run = run_coin(&Options { seed: "1".to_owned(), nodes: 4, rounds: 1, faults });
    let found = Vec::from_iter(run.report.violations.iter().map(|violation| &violation.what));
    assert_eq!(found, ["no node can compute a payout"]);
}
