//! Whatever the registry does, and whoever is away for a while: as long as enough machines run,
//! there are blocks, and the voters that are there can seal them (`docs/protocol.md` §6).
//!
//! Only the rules run here, on many histories in little time. The simulator plays some of them with
//! whole nodes.

use std::collections::BTreeSet;

use hypernode_core::rules::quorum::exceeds_two_thirds;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::pow::PowAddress;
use hypernode_core::types::rng::Rng;

use crate::harness::sample::{BY_LEDGER, Sample};
use crate::history::{History, committed};

/// Plays a round without the members in `away`. Seals it if the others are a quorum, and returns
/// whether they were.
fn round(history: &mut History, number: u64, away: &BTreeSet<usize>, next: &[Registered]) -> bool {
    let sample = history.sample;
    let is_away = |key: PublicKey| away.iter().any(|at| sample.keys()[*at].public() == key);
    let plan = history.plan(number);
    let anchor = history.parent.anchor_of(Round(number));
    let anchor = sample.plans.anchor(&anchor).expect("its state is known");
    let members = sample.keys().iter().filter(|key| {
        let address = sample.network.address_of(&key.public());
        anchor.state.member(&address).is_some() && !is_away(key.public())
    });
    let mut messages: Vec<_> = members.map(|key| committed(sample, key, number)).collect();
    let mut blocks = 0;
    for slot in 0..5 {
        let juror = plan.juror(Slot(slot)).expect("somebody is active");
        if !is_away(sample.key_of(juror).public()) {
            history.forge(number, slot, &std::mem::take(&mut messages));
            blocks += 1;
        }
    }
    let voters = &history.newest().state.voters;
    let all = voters.iter().map(|it| u64::from(it.weight)).sum();
    let there = voters.iter().filter(|it| !is_away(it.public_key));
    let sealed = blocks > 0 && exceeds_two_thirds(there.map(|it| u64::from(it.weight)).sum(), all);
    if sealed {
        history.seal_with(next);
    }
    sealed
}

fn entry(sample: &Sample, at: usize, weight: u8) -> Registered {
    let address = sample.network.address_of(&sample.keys()[at].public());
    let (ip, port) = ([10, 0, 0, u8::try_from(at).expect("few")].into(), 1);
    let (owner, reward) = (PowAddress([0; 28]), PowAddress([0; 28]));
    Registered { address, name: None, ip, port, weight, owner, reward, since: 0 }
}

#[test]
fn no_change_of_the_registry_stops_a_network_whose_machines_run() {
    for seed in hypernode_seeds::seeds(0..100) {
        let mut rng = Rng::from_text(&format!("registry {seed}"));
        let founders = 1 + rng.index(6);
        let weights: Vec<u8> = (0..founders).map(|_| [1, 1, 2, 3][rng.index(4)]).collect();
        let [source, rules] = BY_LEDGER;
        let edits = [("voting_rounds = 20", "voting_rounds = 3"), source, rules];
        let sample = Sample::edited(&weights, &edits).with_others(6);
        let mut history = History::new(&sample);
        // On a ledger network nobody is registered at first: whoever comes first drops all
        // founders.
        let mut registry: Vec<Registered> = Vec::new();
        let pace = 1 + rng.below(4);
        for number in 1..40 {
            for _ in 0..rng.below(pace) {
                let new = entry(&sample, rng.index(founders + 6), [1, 1, 2, 3][rng.index(4)]);
                let held = registry.len();
                registry.retain(|hn| hn.address != new.address);
                if registry.len() == held {
                    registry.push(new);
                } else if rng.one_in(10) {
                    registry.clear();
                }
            }
            registry.sort_by_key(|hn| hn.address);
            // A late ledger: the registry stays as it was.
            let present = history.newest().state.registry.clone();
            let next = if rng.one_in(4) { &present } else { &registry };
            let sealed = round(&mut history, number, &BTreeSet::new(), next);
            assert!(sealed, "seed {seed}, round {number}");
        }
    }
}

#[test]
fn every_round_is_sealed_in_which_three_of_four_members_run() {
    for seed in hypernode_seeds::seeds(0..10) {
        let mut rng = Rng::from_text(&format!("away {seed}"));
        let sample = Sample::new(&[1; 4]);
        let mut history = History::new(&sample);
        // Of each member, the round in which its 20 rounds of absence begin.
        let starts: Vec<u64> = (0..4).map(|_| 1 + rng.below(300)).collect();
        for number in 1..=320 {
            let is_away = |at: &usize| (starts[*at]..starts[*at] + 20).contains(&number);
            let away: BTreeSet<usize> = (0..4).filter(is_away).collect();
            let registry = sample.anchor.state.registry.clone();
            let sealed = round(&mut history, number, &away, &registry);
            assert_eq!(sealed, away.len() <= 1, "seed {seed}, round {number}, away: {away:?}");
        }
    }
}
