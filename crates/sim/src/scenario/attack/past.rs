//! A long-range attack (`docs/protocol.md` §10): an attacker has obtained the keys of old voters,
//! and certifies other checkpoints for old seals. Hosts with newer seals must carry on.

use std::cell::Cell;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::tables::{self, StoredSeal, Table};
use hypernode_core::rules::quorum::Electorate;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Height, Round, SealIndex};
use hypernode_core::types::hash::{BlockHash, hash};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::network::Listed;
use hypernode_core::types::seal::{Quorum, Seal, Step, Vote};

use crate::checks::Violation;
use crate::participants::{NetworkKind, Participants};
use crate::scenario::runner;
use crate::script::{Script, ScriptContext};
use crate::world::World;

/// The number of rounds before the attack.
const ROUNDS_BEFORE_ATTACK: u64 = 30;
const ROUNDS: u64 = 36;
/// The attacker forges the seals up to this index, which is far below the newest one.
const FORGED_SEALS: u64 = 5;
/// Rounds in which a newcomer hears of nobody but the attacker.
const ISOLATED_ROUNDS: u64 = 2;
/// Index of the checkpoint that a newcomer's network file may list.
const LISTED_CHECKPOINT_INDEX: u64 = 20;
const ATTACKER: usize = 0;
const NEWCOMER: usize = 1;
/// The seal index that the attacker claims to have, so that every peer asks it for seals.
const CLAIMED_SEAL_INDEX: SealIndex = SealIndex(1_000);

/// Whether a node without seals joins, and meets the attacker first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Newcomer {
    Nobody,
    /// The newcomer knows only genesis.
    Unlisted,
    /// The newcomer's network file lists a checkpoint above the forged seals.
    Listed,
}

/// The result of [`old_keys`].
#[derive(Debug)]
pub struct Past {
    /// The number of requests that the attacker answered with false certificates.
    pub answered: u64,
    pub answered_newcomer: u64,
    /// The number of hosts with newer seals that noticed a conflict.
    pub noticed: u64,
    pub halted: u64,
    /// The false certificates that hosts with newer seals hold.
    pub deceived: u64,
    /// The index of the honest hosts' newest seal when the attack began.
    pub seals_before: u64,
    pub seals: u64,
    /// The number of false certificates that the newcomer holds.
    pub held: u64,
    pub newcomer_noticed: bool,
    pub newcomer_halted: bool,
    pub newcomer_follows: bool,
    pub violations: Vec<Violation>,
}

/// Serves the false certificates from a time on.
struct FalseSealServer {
    starts_at: u64,
    seals: Vec<Seal>,
    answers_total_and_newcomer: Rc<Cell<(u64, u64)>>,
}

impl FalseSealServer {
    fn seal_request(&self, context: &ScriptContext) -> Option<(PeerId, u32, SealIndex)> {
        let (peer, PeerMessage::WantSeals { request, after }) = context.received? else {
            return None;
        };
        if context.view.time < self.starts_at {
            return None;
        }
        Some((peer, *request, *after))
    }
}

impl Script for FalseSealServer {
    fn hides(&mut self, _: PeerId, _: &PeerMessage, context: &ScriptContext) -> bool {
        self.seal_request(context).is_some()
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        if context.view.time < self.starts_at {
            return;
        }
        for output in outputs.iter_mut() {
            let Output::Send { message, .. } = output else { continue };
            if let PeerMessage::Tip(tip) = &**message {
                let mut tip = *tip;
                tip.seal.index = CLAIMED_SEAL_INDEX;
                *message = Rc::new(PeerMessage::Tip(tip));
            }
        }
        if let Some((peer, request, after)) = self.seal_request(context) {
            // A peer with newer seals gets the old ones too, since the attacker has no others.
            let skipped = if after.0 < FORGED_SEALS { after.0 } else { 0 };
            let skipped = usize::try_from(skipped).unwrap_or(0);
            let seals = self.seals[skipped..].to_vec();
            let (all, newcomer) = self.answers_total_and_newcomer.get();
            let is_newcomer = context.view.net.remote_host(peer) == NEWCOMER;
            self.answers_total_and_newcomer.set((all + 1, newcomer + u64::from(is_newcomer)));
            let message = Rc::new(PeerMessage::Seals { request, seals });
            outputs.push(Output::Send { peers: vec![peer], message });
        }
    }
}

/// Certifies made-up checkpoints for the old seals, with the keys of all voters.
fn false_seals(participants: &Participants, real: &[Checkpoint]) -> Vec<Seal> {
    let electorate = Electorate::new(&participants.anchor.state.voters);
    let seals = (1..=FORGED_SEALS).map(|index| {
        let old = real[usize::try_from(index).expect("few")];
        let height = Height(2 * index);
        let block = BlockHash(hash("another past", &[&index.to_be_bytes()]));
        let state = hash("another state", &[&index.to_be_bytes()]);
        // The false past keeps the founders, so that no seal has to bring a coin's registry.
        let registry = real[0].registry;
        let checkpoint =
            Checkpoint { round: Round(index - 1), height, block, state, registry, ..old };
        let votes = (0..).zip(electorate.voters()).filter_map(|(at, voter)| {
            let key = &participants.keys[participants.host_of(&voter.public_key)?];
            let step = (SealIndex(index), 0, Step::Commit);
            let value = Some(checkpoint.id());
            let vote = Vote::sign(step, value, key, &participants.network, &participants.verifier);
            Some((at, vote.signature))
        });
        let votes: Vec<_> = votes.collect();
        let certificate = Quorum::new(checkpoint, 0, &votes);
        Seal { certificate, registry: None, voters: None }
    });
    seals.collect()
}

/// Counts how many of `seals` are on a host's disk.
fn count_stored_seals(world: &World, host: usize, seals: &[Seal]) -> u64 {
    let rows = world.hosts[host].disk.rows(Table::Seals);
    let stored = rows.filter_map(|(_, row)| tables::parse::<StoredSeal>(row));
    stored
        .filter(|stored| {
            seals.iter().any(|seal| seal.certificate.checkpoint == *stored.checkpoint())
        })
        .count() as u64
}

/// The index of the newest seal whose state is on a host's disk.
fn stored_state_index(world: &World, host: usize) -> SealIndex {
    let last = world.hosts[host].disk.rows(Table::States).last();
    last.and_then(|(key, _)| key.as_slice().try_into().ok())
        .map_or(SealIndex::GENESIS, SealIndex::from_be_bytes)
}

/// Cuts or heals the newcomer's paths to everybody but the attacker.
fn set_newcomer_isolated(world: &mut World, alone: bool) {
    for host in NEWCOMER + 1..world.participants.nodes {
        for (from, to) in [(NEWCOMER, host), (host, NEWCOMER)] {
            if alone {
                world.net.cut(from, to);
            } else {
                world.net.heal(from, to);
            }
        }
    }
}

/// Runs eight members, one of which has obtained the old keys of all.
pub fn old_keys(seed: &str, kind: NetworkKind, newcomer: Newcomer) -> Past {
    let mut spec = runner::short_slot_spec(8, 3).with_kind(kind);
    (spec.slot_seconds, spec.activity_rounds) = (6, 1_000);
    let participants = runner::find_participants(seed, &spec, |_| true);
    let (mut world, notes) = runner::observed_world(seed, participants.clone(), NEWCOMER + 1);
    world.start_at(ATTACKER, 0);
    world.hosts[NEWCOMER].honest = false;
    world.checks.mark_dishonest(&participants.keys[NEWCOMER].public());
    world.checks.seals.may_break_agreement = newcomer != Newcomer::Nobody;
    world.run_until(world.settled_start_time(ROUNDS_BEFORE_ATTACK));
    let past = runner::honest_seals(&world);
    let seals = false_seals(&participants, &past);
    let answered = Rc::new(Cell::new((0, 0)));
    let forger = FalseSealServer {
        starts_at: world.now,
        seals: seals.clone(),
        answers_total_and_newcomer: answered.clone(),
    };
    world.make_attacker(ATTACKER, Box::new(forger));
    if newcomer != Newcomer::Nobody {
        set_newcomer_isolated(&mut world, true);
        if newcomer == Newcomer::Listed {
            let checkpoint = past[usize::try_from(LISTED_CHECKPOINT_INDEX).expect("few")];
            let mut network = (*participants.network).clone();
            network.checkpoints.push(Listed::new(checkpoint));
            world.hosts[NEWCOMER].network = Some(Rc::new(network));
        }
        world.start_at(NEWCOMER, world.now);
        world.run_until(world.round_start_time(ROUNDS_BEFORE_ATTACK + ISOLATED_ROUNDS));
        set_newcomer_isolated(&mut world, false);
    }
    let seals_before = past.last().map_or(0, |seal| seal.index.0);
    runner::finish_and_check(&mut world, ROUNDS);

    let notes = notes.borrow();
    let honest_hosts = NEWCOMER + 1..world.participants.nodes;
    let halted = &world.checks.seals.halted;
    let tip = world.honest_tip();
    let (answered, answered_newcomer) = answered.get();
    Past {
        answered,
        answered_newcomer,
        noticed: honest_hosts.clone().filter(|host| notes.conflicts.contains(host)).count() as u64,
        halted: honest_hosts.clone().filter(|host| halted.contains(host)).count() as u64,
        deceived: honest_hosts.map(|host| count_stored_seals(&world, host, &seals)).sum(),
        seals_before,
        seals: world.common_seal_index().0,
        held: count_stored_seals(&world, NEWCOMER, &seals),
        newcomer_noticed: notes.conflicts.contains(&NEWCOMER),
        newcomer_halted: halted.contains(&NEWCOMER),
        newcomer_follows: Some(world.checks.tips[NEWCOMER]) == tip
            && stored_state_index(&world, NEWCOMER) == world.common_seal_index(),
        violations: world.checks.violations.clone(),
    }
}
