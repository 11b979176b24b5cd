//! The simulations that take longest. `.ci/full` runs them, and so does
//! `cargo sim --test long-sim`.

mod attacks_scripted;
#[allow(dead_code, reason = "the other tests use the rest")]
mod environment;

use std::collections::BTreeSet;

use environment::env_or;
use hypernode_seeds::{is_full_run, seeds};
use hypernode_sim::scenario::fault::outage::{Away, outage};
use hypernode_sim::{ByzantineVotes, Mix, NetworkKind, Options, run, run_on, scenario};

#[test]
fn three_members_alone_in_an_outage_do_not_become_the_committee() {
    for (seed, away) in [(1, Away::Off), (2, Away::Alone)] {
        let it = outage(&seed.to_string(), NetworkKind::alternating(seed), 30, away);
        println!("{it:?}");
        assert!(it.violations.is_empty(), "{:?}", it.violations);
        assert!(it.blocks.iter().sum::<u64>() >= 3, "the three go on");
        assert!(it.blocks.iter().all(|blocks| 2 * blocks < it.slots), "and no round is full");
        assert_eq!(it.sealed, [4, 4], "they seal nothing");
        assert!(it.resumed_ms.is_some_and(|ms| ms <= 2 * it.round_ms), "sealing goes on");
        // The voting that was open in the outage has reached a late view, which seals only one block.
        assert!(it.rounds.get(1) >= Some(&it.last_round), "and then takes in all that was missed");
        assert_eq!(it.voters, [30; 3]);
        assert!(it.voters_kept);
    }
}

#[test]
fn byzantine_votes_are_noticed_and_harmless() {
    let faults: Mix = "byzantine=3".parse().unwrap();
    let mut said = ByzantineVotes::default();
    let (mut seals, mut views, mut two_blocks) = (0, 0, 0);
    for seed in seeds(1..21) {
        let rounds = 4 + (seed % 3) as u32;
        let options = Options {
            seed: format!("byzantine {seed}"),
            nodes: 10,
            rounds,
            faults: faults.clone(),
        };
        let report = run(&options);
        let found: Vec<String> = report.violations.iter().map(ToString::to_string).collect();
        assert!(found.is_empty(), "\n{}\nreplay: {}", found.join("\n"), options.command());
        assert_eq!((report.conflicts, report.halted), (0, 0), "{}", options.command());
        let of = report.byzantine_votes;
        said.equivocations += of.equivocations;
        said.two_values += of.two_values;
        said.misnamed += of.misnamed;
        said.not_open += of.not_open;
        seals += report.seals;
        views += report.views;
        two_blocks += report.two_blocks;
    }
    println!("{said:?}, {seals} seals in {views} views");
    assert_eq!(two_blocks, 0, "they lie about seals alone, so that this counts votes");
    if !is_full_run() {
        return;
    }
    assert!(said.equivocations > 0, "nobody votes twice: {said:?}");
    assert!(said.two_values > 0, "nobody proposes two values: {said:?}");
    // That nobody passes them on is a check of every run.
    assert!(said.misnamed > 0, "nobody votes for others: {said:?}");
    assert!(said.not_open > 0, "nobody votes for what is not open: {said:?}");
    assert!(views > seals, "{seals} seals in {views} views");
}

/// A fault that does nothing would keep every check quiet.
#[test]
fn invalid_blocks_of_bad_masternodes_are_refused_for_every_reason() {
    let mut missing = BTreeSet::from([
        "timestamp",
        "seal",
        "wrong_juror",
        "reveal",
        "order",
        "signature",
        "duplicate_key",
        "expired",
        "too_early",
        "unregistered",
    ]);
    let mut two_blocks = 0;
    let faults: Mix = "bad_block=3,two_blocks=1,withhold=1".parse().unwrap();
    for seed in seeds(1..31) {
        let report =
            run(&Options { seed: seed.to_string(), faults: faults.clone(), ..Options::default() });
        assert!(report.violations.is_empty(), "{:?}", report.violations);
        missing.retain(|code| !report.refused.contains_key(*code));
        two_blocks += report.two_blocks;
        if missing.is_empty() && two_blocks > 0 {
            return;
        }
    }
    panic!("refused for none of these reasons: {missing:?}; {two_blocks} times two blocks");
}

#[test]
fn each_message_reaches_each_node_about_once() {
    for kind in NetworkKind::BOTH {
        let relay = scenario::relay("gossip", kind, 60, 2);
        let copies = relay.nodes * relay.messages;
        println!("{relay:?}");
        println!("{} bytes per message and node", relay.message_bytes / copies);
        assert!(relay.messages >= 120, "{relay:?}");
        assert!(relay.bodies_received * 10 <= copies * 12, "{relay:?}");
        assert!(relay.violations.is_empty(), "{relay:?}");
    }
}

#[test]
fn hundred_voters_seal_each_round_within_two_seconds() {
    let trial = scenario::Trial {
        nodes: 100,
        rounds: 1,
        slots: 19,
        link_ms: 100,
        tests_per_slot: 10,
        has_exact_clocks: false,
    };
    let sealing = scenario::sealing("delay", NetworkKind::Coin, trial, &mut |_| ());
    println!("{sealing:?}");
    assert!(sealing.violations.is_empty(), "{sealing:?}");
    // Virtual time: the same on every machine.
    let half = scenario::Sealing::median(&sealing.half_ms);
    assert!(half.is_some_and(|ms| ms <= 2_000), "{sealing:?}");
    assert!(
        sealing.votes <= 4 * 2 * 100,
        "four copies of each prepare and each commit: {sealing:?}"
    );
    // Genesis closes no round, so that its own is sealed with the first of these.
    assert_eq!(sealing.views, sealing.seals, "each in its first view: {sealing:?}");
}

/// More than half of the voters are Byzantine, and two checkpoints are certified for one index.
/// Nodes cannot prevent that, but must notice it. This is the first seed with which it happens
/// under rules 1, so a change may require another.
#[test]
fn honest_nodes_halt_with_proof_when_ten_of_sixteen_break_agreement() {
    let options = Options {
        seed: "8".to_owned(),
        nodes: 16,
        rounds: 6,
        faults: "byzantine=10".parse().unwrap(),
    };
    let report = run_on(NetworkKind::Rules1, &options);
    println!("{} conflicts, {} of 6 honest halted", report.conflicts, report.halted);
    assert!(report.violations.is_empty(), "{:?}", report.violations);
    assert!(report.conflicts > 0, "agreement holds: look for another seed");
    assert!(report.halted >= 3, "{} halted", report.halted);
}

/// In this run one of two founders starts hours late, and a record waits for the first block.
#[test]
fn proposer_may_forge_on_genesis() {
    let faults = "200%".parse().unwrap();
    let report = run_on(
        NetworkKind::Devnet,
        &Options { seed: "219412212".to_owned(), nodes: 2, rounds: 12, faults },
    );
    assert!(report.violations.is_empty(), "{:?}", report.violations);
}
