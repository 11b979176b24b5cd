//! Tests of a newcomer among hosts that have pruned, one of which is Byzantine, and of tampered
//! exports.

use std::cell::RefCell;

use hypernode_core::contract::event::Output;
use hypernode_core::contract::note::Note;
use hypernode_core::contract::status::JumpState;
use hypernode_core::retention::item::ITEM_BYTES_MAX;
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::types::clock::{Round, SealIndex};
use hypernode_core::types::codec;
use hypernode_core::types::hash::hash;
use hypernode_core::types::message::past::{PastAnswer, PastQuestion};
use hypernode_core::types::message::{ByeReason, PeerMessage};
use hypernode_core::types::seal::{Quorum, Step, Vote};

use super::*;
use crate::honest_network::{adopted_seal_index, honest_network};
use crate::participants::NetworkSpec;
use crate::script::{Script, ScriptContext};

const NODES: usize = 7;
const NEWCOMER: usize = 0;
const LIAR: usize = 1;
/// The newcomer starts in this round.
const ROUNDS: u64 = 40;

/// The notes of all hosts, each with the host's number.
type Notes = Rc<RefCell<Vec<(usize, Note)>>>;

/// Tampers with a host's answers to `WantPast`.
struct Liar<F>(F);

impl<F: FnMut(&PastQuestion, &mut PastAnswer, &ScriptContext)> Script for Liar<F> {
    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        let Some((_, PeerMessage::WantPast { question, .. })) = context.received else { return };
        for output in outputs.iter_mut() {
            if let Output::Send { message, .. } = output
                && let PeerMessage::Past { answer, .. } = Rc::make_mut(message)
            {
                self.0(question, answer, context);
            }
        }
    }
}

/// Runs a network in which all hosts prune and sometimes write. The voters change, since hosts are
/// away in turn. `each_round` is called before each round.
fn pruned_network(mut each_round: impl FnMut(&mut World, u64)) -> (World, Notes) {
    let mut spec = NetworkSpec::new(NODES);
    (spec.slots, spec.slot_seconds, spec.activity_rounds, spec.voting_rounds) = (3, 10, 2, 3);
    let (mut world, notes) = (honest_network("pruned", &spec), Notes::default());
    let taken = notes.clone();
    world.event_observer = Some(Box::new(move |seen| {
        let note = |output: &Output| {
            if let Output::Note(it) = output { Some((seen.host, it.clone())) } else { None }
        };
        taken.borrow_mut().extend(seen.outputs.iter().filter_map(note));
    }));
    world.hosts.iter_mut().for_each(|host| host.retention.keep = Keep::For(0));
    // Otherwise the liar would relay for a host that is isolated.
    world.hosts[LIAR].is_metered = true;
    world.switch_off(NEWCOMER);
    for round in 0..ROUNDS {
        each_round(&mut world, round);
        world.run_until(world.round_start_time(round) + 5_000);
        let away = 2 + usize::try_from(round / 8).unwrap();
        match round % 8 {
            2 => world.switch_off(away),
            7 => world.start_at(away, world.now),
            1 | 4 => world.write_texts(2 + (away + 1) % 5, Round(round), 2),
            _ => {}
        }
    }
    run_rounds(&mut world, 1);
    assert!(Floor::of(&world.hosts[NODES - 2].disk).seal > SealIndex(20));
    (world, notes)
}

fn run_rounds(world: &mut World, rounds: u64) {
    world.run_until(world.now + rounds * (world.round_start_time(1) - world.round_start_time(0)));
}

/// Cuts or heals the paths between `host` and all hosts after `LIAR`.
fn isolate(world: &mut World, host: usize, is_cut: bool) {
    for (from, to) in (LIAR + 1..NODES).flat_map(|other| [(host, other), (other, host)]) {
        if is_cut {
            world.net.cut(from, to);
        } else {
            world.net.heal(from, to);
        }
    }
}

fn newcomer_noted(notes: &Notes, is_it: impl Fn(&Note) -> bool) -> bool {
    notes.borrow().iter().any(|(host, note)| *host == NEWCOMER && is_it(note))
}

fn has_jumped(notes: &Notes) -> bool {
    newcomer_noted(notes, |note| matches!(note, Note::Jumped { .. }))
}

/// Asserts that the newcomer has caught up, and that every disk has all records with their proofs.
fn assert_caught_up(world: &mut World, notes: &Notes) {
    assert!(newcomer_noted(notes, |note| matches!(note, Note::RecordsFetched { count: 20 })));
    assert!(adopted_seal_index(world, NEWCOMER) + 1 >= adopted_seal_index(world, NODES - 1));
    world.check_disks();
    assert_eq!(world.checks.violations, []);
}

#[test]
fn newcomer_jumps_over_changed_voters_gets_all_records_and_forges() {
    let (mut world, notes) = pruned_network(|_, _| {});
    world.start_at(NEWCOMER, world.now);
    world.run_until(world.now + 5_000);
    assert!(has_jumped(&notes));
    run_rounds(&mut world, 12);
    assert!(newcomer_noted(&notes, |note| matches!(note, Note::Forged { .. })));
    assert_caught_up(&mut world, &notes);
}

#[test]
fn power_cuts_during_a_jump_and_during_pruning_lose_nothing() {
    let (mut world, notes) = pruned_network(|_, _| {});
    // The node runs a little longer each time before it loses power.
    for life_ms in (2_000..4_000).step_by(20) {
        world.start_at(NEWCOMER, world.now);
        world.run_until(world.now + life_ms);
        world.switch_off(NEWCOMER);
    }
    world.start_at(NEWCOMER, world.now);
    run_rounds(&mut world, 3);
    assert_caught_up(&mut world, &notes);
}

#[test]
fn peer_that_leaves_out_a_record_is_banned_and_others_send_it() {
    for left_out in [0, 4, 9] {
        let (mut world, notes) = pruned_network(|_, _| {});
        let leave_out = move |_: &PastQuestion, answer: &mut PastAnswer, _: &ScriptContext| {
            if let PastAnswer::Blocks { blocks, .. } = answer {
                blocks.remove(left_out.min(blocks.len() - 1));
            }
        };
        world.make_attacker(LIAR, Box::new(Liar(leave_out)));
        isolate(&mut world, NEWCOMER, true);
        world.start_at(NEWCOMER, world.now);
        run_rounds(&mut world, 2);
        assert!(newcomer_noted(&notes, |note| matches!(
            note,
            Note::PeerBanned { reason: ByeReason::Invalid, .. }
        )));
        assert!(pruned::missing_records(&world.hosts[NEWCOMER].disk).is_some());
        isolate(&mut world, NEWCOMER, false);
        run_rounds(&mut world, 6);
        assert_caught_up(&mut world, &notes);
    }
}

#[test]
fn newcomer_does_not_jump_to_seals_that_do_not_follow_from_its_own() {
    // One member makes itself the only voter, by a checkpoint in its own network file.
    let (mut world, notes) = pruned_network(|world, round| {
        if round == 0 {
            world.make_attacker(
                LIAR,
                Box::new(Liar(|_: &PastQuestion, _: &mut PastAnswer, _: &ScriptContext| {})),
            );
            world.checks.seals.may_break_agreement = true;
            isolate(world, LIAR, true);
        } else if round == 9 {
            let host = &world.hosts[LIAR];
            let listed = host.node().unwrap().listing(Round(7), Round(1), &[], &host.disk).unwrap();
            world.checks.oracle.add_listed_checkpoint(&listed);
            world.restart_with_checkpoint(LIAR, &listed);
        }
    });
    assert!(Floor::of(&world.hosts[LIAR].disk).seal > SealIndex(10), "{:?}", world.status(LIAR));
    isolate(&mut world, NEWCOMER, true);
    world.start_at(NEWCOMER, world.now);
    run_rounds(&mut world, 3);
    assert!(!has_jumped(&notes));
    assert_eq!(world.status(NEWCOMER).unwrap().kept.unwrap().jump, Some(JumpState::Unconnected));
}

#[test]
fn newcomer_does_not_jump_on_false_signatures_nor_between_two_histories() {
    for has_keys in [false, true] {
        let (mut world, notes) = pruned_network(|_, _| {});
        let participants = world.participants.clone();
        let forge = move |question: &PastQuestion, answer: &mut PastAnswer, _: &ScriptContext| {
            let PastAnswer::Link { certificate, voters, .. } = answer else { return };
            if *question != (PastQuestion::Link { from: SealIndex::MAX }) {
                return;
            }
            let mut checkpoint = certificate.checkpoint;
            if has_keys {
                checkpoint.state = hash("another state", &[]);
            }
            let electorate = Electorate::new(voters);
            let votes = (0..).zip(electorate.voters()).map(|(at, voter)| {
                let signer =
                    if has_keys { participants.host_of(&voter.public_key).unwrap() } else { LIAR };
                let (step, key) = ((checkpoint.index, 0, Step::Commit), &participants.keys[signer]);
                let (network, verifier) = (&participants.network, &participants.verifier);
                (at, Vote::sign(step, Some(checkpoint.id()), key, network, verifier).signature)
            });
            *certificate = Quorum::new(checkpoint, 0, &votes.collect::<Vec<_>>());
        };
        world.make_attacker(LIAR, Box::new(Liar(forge)));
        if has_keys {
            // Stop sealing, so that no newer seal can end the dispute.
            (4..NODES).for_each(|host| world.switch_off(host));
        } else {
            isolate(&mut world, NEWCOMER, true);
        }
        world.start_at(NEWCOMER, world.now);
        run_rounds(&mut world, 2);
        assert!(!has_jumped(&notes));
        assert_eq!(
            newcomer_noted(&notes, |note| matches!(note, Note::JumpDisputed { .. })),
            has_keys
        );
    }
}

#[test]
fn node_that_is_to_keep_all_fetches_what_it_has_pruned() {
    let (mut world, _) = pruned_network(|world, _| world.hosts[LIAR].retention.keep = Keep::All);
    world.hosts[2].retention.keep = Keep::All;
    world.restart(2, 1_000);
    run_rounds(&mut world, 3);
    let rows = |host: usize, table| {
        world.hosts[host].disk.rows(table).take(30).map(|it| it.0.clone()).collect::<Vec<_>>()
    };
    for table in [Table::Main, Table::Bodies, Table::Seals] {
        assert_eq!(rows(2, table), rows(LIAR, table));
    }
    assert_eq!(Floor::of(&world.hosts[2].disk), Floor::default());
    assert_eq!(
        world.check_pruned(2, &world.checks.oracle.chain(&world.checks.tips[2].hash)),
        Ok(())
    );
    assert_eq!(world.checks.violations, []);
}

#[test]
fn import_with_a_changed_or_missing_item_is_refused_or_has_all_records() {
    let (world, _) = pruned_network(|world, _| world.hosts[LIAR].retention.keep = Keep::All);
    let (network, mut rng) = (&world.participants.network, Rng::from_text("changes"));
    for host in [LIAR, 2] {
        let items = export(&world.hosts[host].disk, network).unwrap();
        let sealed = world.checks.seals.newest_adopted(host).unwrap();
        let chain = world.checks.oracle.chain(&sealed.block);
        let mut refused = 0;
        for turn in 0..300 {
            let (mut changed, at) = (items.clone(), rng.index(items.len()));
            let mut bytes = codec::encode(&changed.remove(at));
            let byte = rng.index(bytes.len());
            bytes[byte] ^= 1 << rng.below(8);
            codec::decode(&bytes, ITEM_BYTES_MAX)
                .into_iter()
                .filter(|_| turn % 3 > 0)
                .for_each(|it| changed.insert(at, it));
            match import(changed, network, world.hosts[host].clock.now(world.now)) {
                Ok(disk) => assert_eq!(
                    world.check_kept(&disk, network, sealed, &chain),
                    Ok(()),
                    "{:?}",
                    items[at]
                ),
                Err(_) => refused += 1,
            }
        }
        assert!(refused > 100, "{refused}");
    }
}
