//! Scripted attacks that the protocol is designed against. Each test checks that the attack takes
//! place, and that it fails.

use hypernode_core::types::clock::Round;
use hypernode_core::types::sign::{ProtectionState, UnprovenReason};
use hypernode_seeds::seeds;
use hypernode_sim::scenario::attack::flood::flood;
use hypernode_sim::scenario::attack::silence::{Trick, silence};
use hypernode_sim::{NetworkKind, scenario};

use super::env_or;

/// Otherwise one turn to propose lets a private block be sealed, and the network be taken.
#[test]
fn private_block_proposed_by_its_forger_is_not_sealed() {
    for seed in 1..=6 {
        let run = scenario::private_block(
            &format!("private block {seed}"),
            NetworkKind::alternating(seed),
        );
        println!("{seed}: {run:?}");
        assert!(run.violations.is_empty(), "{run:?}");
        assert!(run.proposed_at_once > 0, "{run:?}");
        assert_eq!((run.heard, run.held), (run.honest, run.honest), "{run:?}");
        assert_eq!((run.prepared, run.prepared_nil), (0, run.honest), "{run:?}");
        assert_eq!((run.followed, run.in_chain), (0, 0), "{run:?}");
        assert_eq!(run.sealed, run.rounds, "{run:?}");
    }
}

/// A seal closes its round, or whoever forges last could wait, and have blocks leave the chain with
/// everybody blamed.
#[test]
fn block_withheld_until_after_the_seal_is_ignored_and_nobody_is_charged() {
    use scenario::Moment;
    for moment in [Moment::Sealed, Moment::Committed] {
        let (mut refused, mut followed) = (0, 0);
        for seed in 1..=6 {
            let run = scenario::late_block(
                &format!("late block {seed}"),
                NetworkKind::alternating(seed),
                moment,
            );
            println!("{seed}: {run:?}");
            assert!(run.violations.is_empty(), "{run:?}");
            assert!(run.shown > 0, "{run:?}");
            assert_eq!((run.charges, run.in_chain), (0, 0), "{run:?}");
            assert_eq!((run.went_on, run.sealed), (run.shown, run.rounds), "{run:?}");
            refused += run.refused;
            followed += run.followed;
        }
        assert!(refused > 0, "nobody had the seal before the block");
        assert!(moment == Moment::Sealed || followed > 0, "nobody had the block before the seal");
    }
}

/// The private chain is published after 200 unsealed rounds, and still has only the slots of its
/// own forgers.
#[test]
fn private_chain_of_a_fifth_is_never_followed() {
    for seed in 1..=2 {
        let run = scenario::private_chain(&format!("outage {seed}"), 5);
        println!("{seed}: {run:?}");
        assert!(run.violations.is_empty(), "{run:?}");
        assert!(run.stalled >= 200, "{run:?}");
        assert_eq!((run.private, run.fault), (run.slots, None), "{run:?}");
        assert!(run.private >= 100 && run.private * 2 < run.public, "{run:?}");
        assert_eq!((run.received, run.followed), (run.honest, 0), "{run:?}");
        assert!(run.same_anchor && run.asked > 0 && run.drawn_otherwise == 0, "{run:?}");
        assert!(run.resumed_within <= 2, "{run:?}");
    }
}

/// A third of the jurors show headers whose bodies never come: the others forge all the same, and
/// the round is sealed.
#[test]
fn headers_without_bodies_at_every_slot_do_not_stop_a_round() {
    use scenario::Bait;
    for bait in [Bait::InTime, Bait::Late, Bait::TwoPerSlot] {
        // With seed 1 an honest member has no connection to an attacker when the header is sent.
        for seed in 2..=5 {
            let run =
                scenario::bodyless(&format!("bait {seed}"), NetworkKind::alternating(seed), bait);
            println!("{bait:?} {seed}: {run:?}");
            assert!(run.violations.is_empty(), "{bait:?} {run:?}");
            let shown = if bait == Bait::TwoPerSlot { 6 } else { 3 };
            assert_eq!((run.shown, run.received), (shown, run.honest), "{bait:?} {run:?}");
            assert_eq!((run.filled, run.behind), (run.slots, 0), "{bait:?} {run:?}");
            assert_eq!((run.sealed_within, run.sealed), (1, run.rounds), "{bait:?} {run:?}");
        }
    }
}

/// Keys that once formed a quorum must neither halt nor mislead nodes that have newer seals.
#[test]
fn forged_history_certified_by_old_keys_is_ignored() {
    use scenario::Newcomer;
    for newcomer in [Newcomer::Nobody, Newcomer::Unlisted, Newcomer::Listed] {
        for seed in 1..=2 {
            let run = scenario::old_keys(
                &format!("old keys {seed}"),
                NetworkKind::alternating(seed),
                newcomer,
            );
            println!("{newcomer:?} {seed}: {run:?}");
            assert!(run.violations.is_empty(), "{newcomer:?} {run:?}");
            // All with newer seals were shown the false ones, hold none of them, and went on.
            assert!(run.answered >= run.answered_newcomer + 6, "{newcomer:?} {run:?}");
            assert_eq!((run.noticed, run.halted, run.deceived), (0, 0, 0), "{newcomer:?} {run:?}");
            assert_eq!(run.seals, run.seals_before + 6, "{newcomer:?} {run:?}");
            assert_eq!(newcomer != Newcomer::Nobody, run.answered_newcomer > 0, "{run:?}");
            match newcomer {
                Newcomer::Nobody => {}
                // The newcomer cannot tell which history is true, and halts when it sees both.
                Newcomer::Unlisted => {
                    assert_eq!(run.held, 5, "{run:?}");
                    assert!(run.newcomer_noticed && run.newcomer_halted, "{run:?}");
                }
                // The listed checkpoint shows the newcomer which history is true.
                Newcomer::Listed => {
                    assert_eq!(run.held, 0, "{run:?}");
                    assert!(run.newcomer_follows && !run.newcomer_halted, "{run:?}");
                }
            }
        }
    }
}

/// A restored sign state has forgotten the latest votes. The simulator's checks would see any
/// second vote or block.
#[test]
fn node_with_restored_sign_state_signs_nothing_twice() {
    let copied = ProtectionState::Unproven(UnprovenReason::Copied);
    for (put_back, kept) in [
        (copied, copied),
        (ProtectionState::Waiting, ProtectionState::Proven),
        (ProtectionState::Proven, ProtectionState::Unproven(UnprovenReason::Older)),
    ] {
        let mut times = 0;
        for outputs in 0..8 {
            let run = scenario::restored(
                &format!("restored {outputs}"),
                NetworkKind::alternating(outputs),
                outputs,
                put_back,
            );
            println!("{outputs}, {put_back:?}: {run:?}");
            assert!(run.violations.is_empty(), "{run:?}");
            times += u64::from(run.restored && run.older);
            assert!(run.sealed >= Some(Round(8)), "the others go on: {run:?}");
            assert!(run.protection == kept || !run.older, "{run:?}");
            match kept {
                ProtectionState::Proven => {
                    assert!(run.signs_after.is_some_and(|rounds| rounds >= 2), "{run:?}");
                }
                // A restored file that equals the current one is harmless.
                _ if put_back == ProtectionState::Proven && !run.older => {}
                _ => assert_eq!(run.signs_after, None, "{run:?}"),
            }
        }
        assert!(times >= 6, "it lost something {times} times");
    }
}

/// Whoever is not heard loses its vote in the end, so a few members must not be able to silence the
/// others. `TEST_SCALE=500 ROUNDS=20 NODES=25 ATTACKERS=8` tries it for longer.
#[test]
fn heartbeats_reach_everybody_while_a_third_withholds_announced_messages() {
    let nodes = usize::try_from(env_or("NODES", 16)).expect("small");
    let attackers = usize::try_from(env_or("ATTACKERS", 5)).expect("small");
    let all = u32::try_from(nodes).expect("small") - 1;
    for seed in seeds(1..2) {
        for (number, trick) in (0..).zip([Trick::MadeUp, Trick::Ahead, Trick::Empty]) {
            // Everybody is connected with everybody, or heartbeats go through others.
            for (case, dials) in (0..).zip([all, 3]) {
                let kind = NetworkKind::alternating(seed + number + case);
                let name = format!("silence {dials} {seed}");
                let run =
                    silence(&name, kind, trick, (nodes, attackers, dials), env_or("ROUNDS", 3));
                println!("{kind:?} {trick:?} {name}: {run:?}");
                assert!(run.violations.is_empty(), "{trick:?} {name}: {run:?}");
                assert!(run.heartbeats >= 20 && run.baited > 0, "{trick:?} {name}: {run:?}");
                assert_eq!(run.missed, 0, "{trick:?} {name}: {run:?}");
                assert!(run.votes[1].is_some() && run.votes[1] <= run.votes[0], "{run:?}");
            }
        }
    }
}

/// The late node picks peers at random, and remembers failures by key, so a minority cannot hold it
/// back.
#[test]
fn late_node_catches_up_although_four_of_nine_peers_stall_it() {
    use scenario::{Attackers, Stalling};
    let attackers = Attackers { members: 4, strangers: 0, returns: false };
    for way in [Stalling::Silent, Stalling::HangsUp, Stalling::OneInTwenty, Stalling::Crumbs] {
        let mut asked = 0;
        for seed in 2..=4 {
            let run = scenario::stallers(
                &format!("stallers {seed}"),
                NetworkKind::alternating(seed),
                way,
                attackers,
            );
            println!("{way:?} {seed}: {run:?}");
            assert!(run.violations.is_empty(), "{way:?} {run:?}");
            assert!(run.took_ms.is_some_and(|ms| ms <= 2 * run.round_ms), "{way:?} {run:?}");
            asked += run.asked_stallers;
        }
        assert!(asked > 0, "nobody who stalls was ever asked");
    }
}

/// Keys that nobody has registered cost nothing, so there may be any number of them.
#[test]
fn late_node_catches_up_although_two_members_and_many_strangers_stall_it() {
    use scenario::{Attackers, Stalling};
    let mut asked = 0;
    for (case, (way, returns)) in (0..).zip([
        (Stalling::Silent, false),
        (Stalling::OneInTwenty, false),
        (Stalling::HangsUp, true),
        (Stalling::Crumbs, true),
    ]) {
        let attackers = Attackers { members: 2, strangers: 20, returns };
        let run = scenario::stallers(
            &format!("strangers {way:?}"),
            NetworkKind::alternating(case),
            way,
            attackers,
        );
        println!("{way:?} {returns}: {run:?}");
        assert!(run.violations.is_empty(), "{way:?} {run:?}");
        assert!(run.took_ms.is_some_and(|ms| ms <= 2 * run.round_ms), "{way:?} {run:?}");
        asked += run.asked_stallers;
    }
    assert!(asked > 0, "nobody who stalls was ever asked");
}

/// Whoever is not heard loses its tickets.
#[test]
fn heartbeats_get_into_blocks_while_a_tenth_floods_mempools_with_evidence() {
    for kind in NetworkKind::BOTH {
        let run = flood("flood", kind, 20, 2);
        println!("{kind:?} {run:?}");
        assert!(run.violations.is_empty(), "{run:?}");
        assert!(run.evidence > 0 && run.flooded >= run.before, "{run:?}");
    }
}
