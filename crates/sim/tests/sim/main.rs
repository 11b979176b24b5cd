//! Campaigns of simulated networks, and runs that are about one thing.
//! Run them with `cargo sim`. `tests/campaign` runs larger campaigns, with a process for each seed.

mod addresses;
mod attacks_network;
mod clock;
mod closed_ports;
mod coin;
mod environment;
mod member_tests;
mod outages;
mod records;
mod recovery;
mod retries;
mod switch;
mod watching;

use std::collections::BTreeSet;

use environment::{env_or, seeds_and_kinds};
use hypernode_sim::{FaultKind, Mix, NetworkKind, Options, run, run_on, scenario};

fn options(seed: u64) -> Options {
    Options { seed: seed.to_string(), nodes: 10, rounds: 6, faults: Mix::Default }
}

#[test]
fn drawn_networks_keep_every_rule() {
    for options in hypernode_seeds::seeds(1..7).map(|seed| Options::drawn(seed.to_string())) {
        let report = run(&options);
        let found: Vec<String> = report.violations.iter().map(ToString::to_string).collect();
        assert!(found.is_empty(), "\n{}\nreplay: {}", found.join("\n"), options.command());
    }
}

#[test]
fn same_seed_gives_same_run() {
    let [once, again, other] = [1, 1, 2].map(|seed| run(&Options { nodes: 5, ..options(seed) }));
    assert_eq!((once.trace_hash, once.events), (again.trace_hash, again.events));
    assert_ne!(once.trace_hash, other.trace_hash);
}

#[test]
fn every_slot_has_a_block_without_faults() {
    for (case, nodes) in (0..).zip([1, 2, 3, 7, 30]) {
        let options = Options { seed: "quiet".to_owned(), nodes, rounds: 3, faults: Mix::None };
        let kind = NetworkKind::alternating(case);
        let report = run_on(kind, &options);
        assert!(report.violations.is_empty(), "{nodes} nodes: {:?}", report.violations);
        // Among friends, the records get further blocks, each with a quick seal.
        assert_eq!(report.quick_seals > 0, kind == NetworkKind::Friends, "{nodes} nodes");
        assert!((57..=57 + report.quick_seals).contains(&report.blocks), "{report:?}");
        assert!((57..=report.blocks).contains(&report.forged), "{report:?}");
        assert!(report.missed.is_empty(), "{nodes} nodes: {:?}", report.missed);
    }
}

#[test]
fn drawn_networks_vary_in_size_and_can_be_replayed() {
    let drawn: Vec<Options> = (1..=500).map(|seed| Options::drawn(seed.to_string())).collect();
    let nodes: BTreeSet<u32> = drawn.iter().map(|options| options.nodes).collect();
    let rounds: BTreeSet<u32> = drawn.iter().map(|options| options.rounds).collect();
    assert!(nodes.first() == Some(&1) && nodes.len() > 15 && nodes.last() <= Some(&25));
    assert!(rounds.first() == Some(&4) && rounds.len() > 20 && rounds.last() <= Some(&40));
    for options in drawn {
        let command = options.command();
        let replayed = command.split_once(" --faults ").map_or("default", |(_, faults)| faults);
        assert_eq!(replayed.parse(), Ok(options.faults), "{command}");
    }
}

#[test]
fn a_tenth_of_the_drawn_networks_keeps_rules_1_and_the_others_are_coins_or_friends() {
    let kinds: Vec<_> = (1..=1_000).map(|seed| Options::drawn(seed.to_string()).kind()).collect();
    let count = |kind| kinds.iter().filter(|it| **it == kind).count();

    let counts = [NetworkKind::Rules1, NetworkKind::Coin, NetworkKind::Friends].map(count);
    println!("rules 1, coins, friends: {counts:?}");
    assert!((70..130).contains(&counts[0]) && counts[1] > 400 && counts[2] > 400, "{counts:?}");
}

#[test]
fn default_plan_has_faults_of_every_kind() {
    let faults = run(&options(1)).faults();
    assert_eq!(faults.len(), FaultKind::ALL.len(), "{faults:?}");
}

#[test]
fn newcomer_catches_up_although_peers_stall_lie_fork_and_drop() {
    let sync = scenario::sync("newcomer");
    println!("{sync:?}");
    assert!(sync.reached, "{sync:?}");
    assert!(sync.blocks >= 10_000);
    assert!(sync.bytes_received * 10 <= sync.chain_bytes * 11, "{sync:?}");
    // The window of headers whose bodies are still to come, and one more answer.
    assert!(sync.ahead_max <= 4_096 + 512, "{sync:?}");
    assert!(sync.violations.is_empty(), "{sync:?}");
}

/// Two honest nodes hold different seals, and neither can forge a block that would show this to the
/// other. Few seeds lead there, and this one does so with rules 1.
#[test]
fn honest_nodes_halt_although_no_block_follows_their_different_seals() {
    let faults = "byzantine=2".parse().unwrap();
    let report = run_on(
        NetworkKind::Rules1,
        &Options { seed: "179".to_owned(), nodes: 4, rounds: 4, faults },
    );
    assert!(report.violations.is_empty(), "{:?}", report.violations);
    assert!(report.conflicts > 0, "agreement holds: look for another seed");
    assert_eq!(report.halted, 2);
}
