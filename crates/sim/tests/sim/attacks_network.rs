//! Simulated networks in which the network itself, or the power, is against agreement: each a
//! scenario of its own.

use std::collections::BTreeSet;

use hypernode_core::types::seal::Step;
use hypernode_seeds::seeds;
use hypernode_sim::NetworkKind;
use hypernode_sim::scenario::fault::cuts::{self, How};
use hypernode_sim::scenario::fault::halves::{self, halves};
use hypernode_sim::scenario::fault::power::{self, Cut, power};
use hypernode_sim::scenario::fault::{listing, recovery};
use hypernode_sim::scenario::{
    Absences, away, changes, decisions, late_registry, outdated, unheard,
};

use super::{env_or, seeds_and_kinds};

#[test]
fn lock_survives_power_cut_at_every_effect_of_the_commit() {
    let (mut without, mut with, mut all) = (0, 0, 0);
    for outputs_left in 0..12 {
        let kind = NetworkKind::alternating(outputs_left);
        let it = power(&format!("all {outputs_left}"), kind, Cut::All, outputs_left);
        println!("{kind:?} {outputs_left} {it:?}");
        assert!(it.violations.is_empty(), "{:?}", it.violations);
        assert!(3 * it.crashed > power::NODES, "the others cannot seal without them");
        assert!(it.locks_kept && it.went_on);
        assert_eq!(it.sealed_round, Some(1));
        without += usize::from(it.prepared > it.locked);
        with += usize::from(it.locked > 0);
        all += usize::from(3 * it.locked > 2 * power::NODES);
    }
    assert!(without > 0, "some had the quorum on disk and no lock yet");
    assert!(with > 0 && all > 0, "{with}, {all}");
}

#[test]
fn value_locked_by_a_third_is_sealed_although_chain_has_grown() {
    let mut locked = 0;
    for outputs_left in 0..8 {
        let kind = NetworkKind::alternating(outputs_left);
        let it = power(&format!("third {outputs_left}"), kind, Cut::Third, outputs_left);
        println!("{kind:?} {outputs_left} {it:?}");
        assert!(it.violations.is_empty(), "{:?}", it.violations);
        assert_eq!(it.crashed, power::NODES / 3 + 1);
        assert!(it.votes_lost > 0 && it.locks_kept && it.went_on);
        assert!(it.finished_round > 1, "the others would have proposed a later block");
        assert_eq!(it.sealed_round, Some(1));
        locked += usize::from(it.locked == it.crashed);
    }
    assert!(locked > 0);
}

#[test]
fn votes_lost_in_a_cut_are_sent_again() {
    for how in [How::Halves, How::Everyone, How::Silently] {
        for (number, step) in (0..).zip([Step::Prepare, Step::Commit]) {
            for (seed, voted) in (0..).zip([1, cuts::NODES / 2, cuts::NODES]) {
                let kind = NetworkKind::alternating(seed + number);
                let it = cuts::cut(&seed.to_string(), kind, how, step, voted);
                println!("{kind:?} {how:?} {step:?} {it:?}");
                assert!(it.violations.is_empty(), "{:?}", it.violations);
                assert!(it.voted >= voted && it.votes_lost > 0 && !it.sealed_before);
                assert!(it.same_round);
                let took = it.took_ms.expect("it is sealed");
                assert!(took <= 4 * it.base_ms, "{took}");
            }
        }
    }
}

#[test]
fn halves_that_learn_a_seal_at_different_times_meet_on_one_chain() {
    for (seed, slots) in [(1, 3), (2, 7), (3, 11), (4, 20), (5, 28)] {
        let it = halves(&seed.to_string(), NetworkKind::alternating(seed), slots);
        println!("{it:?}");
        assert!(it.violations.is_empty(), "{:?}", it.violations);
        let half = halves::NODES / 2;
        assert!(it.votes_lost > 0);
        assert_eq!((it.parted, it.met), ([half, 0], [half, 0]));
        assert!(it.learnt_ms.is_some() && it.agreed_ms.is_some());
        assert_eq!(it.banned, 0);
        if slots > 4 {
            assert_eq!(it.named, [BTreeSet::from([3]), BTreeSet::from([2])]);
            assert!(it.anchors_differ > 0);
        }
        assert_eq!(it.sealed_round, it.last_round);
    }
}

#[test]
fn listed_checkpoint_brings_sealing_back_after_empty_rounds_and_forks() {
    let first_violation = |(seed, kind): (u64, NetworkKind)| {
        let violations = listing::after_mishaps(&seed.to_string(), kind);
        violations.first().map(|violation| format!("seed {seed}, {kind:?}: {violation}"))
    };
    let found: Vec<String> =
        seeds_and_kinds(1..13).into_iter().filter_map(first_violation).collect();
    assert!(found.is_empty(), "\n{}", found.join("\n"));
}

#[test]
fn listed_checkpoint_with_new_voters_brings_sealing_back() {
    for seed in 1..=3 {
        let it = recovery::recovery(&seed.to_string(), NetworkKind::alternating(seed));
        println!("{it:?}");
        assert!(it.violations.is_empty(), "{:?}", it.violations);
        assert_eq!(it.stalled, [3, 3], "nothing is sealed without them");
        assert!(it.is_right);
        let resumed = it.resumed_ms.expect("sealing goes on");
        assert!(resumed <= it.restarts_ms + 2 * it.round_ms, "{resumed}");
        assert_eq!((it.sealed_round, it.voters), (it.last_round, recovery::STAY));
        assert!(it.one_tip && it.last_blocks > 0, "and so do blocks");
    }
}

#[test]
fn certificate_that_conflicts_with_a_listed_checkpoint_is_ignored() {
    for (seed, kind) in seeds_and_kinds(1..3) {
        let it = recovery::old_voters(&seed.to_string(), kind);
        println!("{it:?}");
        assert!(it.end.violations.is_empty(), "{:?}", it.end.violations);
        assert!(it.is_certified, "the old voters seal on their own chain");
        assert!(it.is_ignored && !it.halted);
        assert!(it.sealed[2] > it.sealed[0], "sealing goes on, {:?}", it.sealed);
        assert_eq!(it.reason, Some("listed_checkpoint"));
        assert!(it.has_evidence && it.caught_up);
        assert_eq!((it.end.sealed_round, it.end.one_tip), (it.end.last_round, true));
        assert_eq!(it.end.voters, recovery::STAY + recovery::GONE, "who is back votes again");
    }
}

#[test]
fn every_round_is_sealed_whatever_share_of_voters_has_the_new_registry() {
    for percent in [10, 30, 40, 60, 80] {
        let run = late_registry(&format!("registry {percent}"), NetworkKind::Coin, percent, 1);
        println!("{percent} %: {run:?}");
        assert_eq!(run.violations, [], "{percent} %");
        assert_eq!(
            (run.sealed, run.agreed),
            (run.rounds, true),
            "{percent} % do not know it: {run:?}"
        );
        // More than two thirds of all members, counting the silent ones, have to know the registry.
        let know = run.nodes - run.silent - run.unknowing;
        assert_eq!(run.taken, 3 * know > 2 * run.nodes, "{percent} %");
    }
}

#[test]
fn unregistered_voters_keep_sealing_until_replaced() {
    // More than a third: without them the first seal that takes in the registry would be the last
    // one.
    let run = late_registry("dropped", NetworkKind::Coin, 0, 8);
    println!("{run:?}");
    assert_eq!(run.violations, []);
    assert_eq!((run.sealed, run.taken, run.agreed), (run.rounds, true, true), "{run:?}");
}

#[test]
fn silenced_members_keep_their_votes() {
    let rounds = env_or("ROUNDS", 8);
    for seed in seeds(1..2) {
        // The victims are all other members, or so many that just over two thirds are still heard.
        for (case, (attackers, victims)) in (0..).zip([(4, 21), (8, 17), (5, 8)]) {
            let kind = NetworkKind::alternating(seed + case);
            let it = unheard(&seed.to_string(), kind, 25, attackers, victims, rounds);
            println!("seed {seed}, {kind:?}, {attackers} silence {victims}: {it:?}");
            assert_eq!(it.violations, []);
            assert_eq!(it.leaked, 0, "the victims are not silenced");
            assert_eq!(it.votes[0], it.votes[1], "the attackers' share of the votes");
            // Tickets go within hours, and only while two thirds are heard: a fifth of them becomes
            // three tenths.
            assert!(2 * it.tickets[1] <= 3 * it.tickets[0], "their share of the tickets");
            assert!(it.sealed >= rounds, "rounds are sealed as ever");
        }
    }
}

#[test]
fn every_round_is_sealed_while_the_registry_changes_at_random() {
    let (mut registries, mut electorates, mut voids) = (0, 0, 0);
    for seed in seeds(0..8) {
        let it = changes(&format!("changes {seed}"), 16, Absences::None);
        println!("{it:?}");
        assert_eq!(it.violations, []);
        assert_eq!((it.with_blocks, it.sealed), (it.rounds, it.rounds));
        registries += it.registries;
        electorates += it.electorates;
        voids += it.voids;
    }
    if hypernode_seeds::is_full_run() {
        assert!(voids > 0, "nobody was voided");
        assert!(
            registries > 20 && electorates > 0,
            "{registries} registries, {electorates} electorates"
        );
    }
}

#[test]
fn every_round_is_sealed_while_the_registry_changes_and_one_member_is_away() {
    for seed in seeds(0..6) {
        let it = changes(&format!("away {seed}"), 24, Absences::OneAtATime);
        println!("{seed} {it:?}");
        assert_eq!(it.violations, []);
        assert_eq!((it.with_blocks, it.sealed), (it.rounds, it.rounds));
    }
}

/// The attack lasts longer than `voting_rounds`.
#[test]
fn silenced_members_regain_their_votes_when_heard_again() {
    let mut silenced = [0; 2];
    // With some seeds the victims forge in that time, and so are heard. With this one none of them
    // does.
    for (seed, kind) in seeds_and_kinds(8..9) {
        let it = unheard(&seed.to_string(), kind, 10, 2, 3, 24);
        println!("seed {seed}: {it:?}");
        assert_eq!(it.violations, []);
        assert_eq!(it.victims[1], 3);
        assert!(it.votes[1] < 33, "the attackers' share of the votes");
        silenced[usize::from(kind == NetworkKind::Coin)] += 3 - it.victims[0];
    }
    assert!(!silenced.contains(&0), "nobody has lost the vote: look for another seed");
}

#[test]
fn every_round_is_sealed_in_time_while_a_third_lets_every_second_seal_fail() {
    use hypernode_sim::scenario::{Trick, sabotage};
    let mut lost = 0;
    for trick in [Trick::Silent, Trick::Halves] {
        for (seed, kind) in seeds_and_kinds(1..3) {
            let it = sabotage(&seed.to_string(), kind, trick, (10, 3), 12);
            println!("{kind:?} {trick:?} {seed}: {it:?}");
            assert_eq!(it.violations, []);
            assert_eq!(it.sealed, it.rounds);
            lost += it.views - it.rounds;
        }
    }
    assert!(lost > 0, "no view was lost");
}

#[test]
fn every_round_is_sealed_while_three_of_four_members_run() {
    // The long form: ROUNDS=320.
    let rounds = env_or("ROUNDS", 60);
    for kind in NetworkKind::BOTH {
        let it = away("1", kind, rounds, if rounds < 100 { 8 } else { 20 });
        println!("{kind:?} {it:?}");
        assert_eq!(it.violations, []);
        assert_eq!(it.sealed, it.rounds);
    }
}

#[test]
fn every_round_is_sealed_while_members_drop_and_admit_each_other() {
    let (drawn, seeds) = (seeds(0..12), hypernode_seeds::scaled(12));
    let (mut registries, mut electorates, mut parameters) = (0, 0, 0);
    let mut incomplete = 0;
    for seed in drawn {
        // A devnet stands in for the coin, as a network whose dropped members can still read.
        let kind = if seed % 2 == 0 { NetworkKind::Friends } else { NetworkKind::Devnet };
        let run = decisions(&format!("decisions {seed}"), kind, 12);
        println!("{seed}: {run:?}");
        assert_eq!(run.violations, [], "seed {seed}");
        assert_eq!((run.sealed, run.agreed), (run.rounds, true), "seed {seed}: {run:?}");
        incomplete += u64::from(run.empty_slots > 0);
        registries += run.registries;
        electorates += run.electorates;
        parameters += run.parameters;
    }
    // Dropped members forge until their round is over. In one network of some hundreds a block of
    // theirs still comes too late.
    assert!(100 * incomplete <= seeds, "{incomplete} networks with empty slots");
    println!("{incomplete} of {seeds} networks with empty slots");
    let changes = [registries, electorates, parameters];
    if hypernode_seeds::is_full_run() {
        assert!(changes.iter().all(|count| *count > 0), "{changes:?}");
    }
}

#[test]
fn old_program_stops_before_a_parameter_that_it_does_not_know_and_goes_on_when_updated() {
    for seed in 1..=3 {
        let run = outdated(&seed.to_string(), NetworkKind::alternating(seed));
        println!("{run:?}");
        assert_eq!(run.violations, [], "seed {seed}");
        assert_eq!((run.warned, run.signed, run.sealed), (true, 0, true), "seed {seed}");
        assert!(run.connected > 0, "it has banned all others, or they have banned it");
        assert!(run.went_on, "seed {seed}");
    }
}
