//! Runs the scenarios of attacks: makes a network in which nothing goes wrong but the attack, notes
//! what its hosts do, and runs it until all honest hosts have sealed the last round.
//!
//! May import: no other scenario.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Input, Output};
use hypernode_core::contract::note::Note;
use hypernode_core::types::checkpoint::Checkpoint;
use hypernode_core::types::clock::{Round, SealIndex, Timestamp};
use hypernode_core::types::hash::{BlockHash, Hash};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::seal::Step;

use crate::checks::is_misbehaviour;
use crate::honest_network::small_spec;
use crate::participants::{NetworkSpec, Participants};
use crate::script::ObservedEvent;
use crate::world::{Task, World};

/// Virtual time before round 0, in which hosts find each other.
const WARM_UP_MS: u64 = 20_000;
/// The extra slots that the seal of the last round may take.
const LAST_SEAL_GRACE_SLOTS: u64 = 5;
/// How often participants are drawn at most, to find a network that suits the scenario.
const PARTICIPANT_DRAWS_MAX: u32 = 200;

/// What the hosts received and did during an attack.
#[derive(Default)]
pub(crate) struct Observations {
    /// The host behind each disconnect or ban for misbehaviour.
    pub punishing_hosts: Vec<usize>,
    /// For each block, the hosts that have stored it.
    pub stored: BTreeMap<BlockHash, BTreeSet<usize>>,
    /// For each block, the hosts that have had it as their tip.
    pub followed: BTreeMap<BlockHash, BTreeSet<usize>>,
    /// For each block and refusal code, the hosts that have refused it.
    pub refused: BTreeMap<(BlockHash, &'static str), BTreeSet<usize>>,
    /// Hosts that heard a proposal of a value.
    pub proposals: BTreeMap<Hash, BTreeSet<usize>>,
    /// For each block, the hosts to which it was announced.
    pub announced_to: BTreeMap<BlockHash, BTreeSet<usize>>,
    /// For each block, the hosts that received its header as the last one of an answer.
    pub headers: BTreeMap<BlockHash, BTreeSet<usize>>,
    /// Hosts that sent a prepare of their own, by index, view and value.
    pub prepares: BTreeMap<(SealIndex, u32, Option<Hash>), BTreeSet<usize>>,
    /// The hosts that have noticed two checkpoints for one index.
    pub conflicts: BTreeSet<usize>,
    /// When each host had each seal.
    pub sealed: BTreeMap<(usize, SealIndex), u64>,
    keys: Vec<PublicKey>,
}

impl Observations {
    fn record(&mut self, seen: &ObservedEvent) {
        if let Input::Received { message, .. } = seen.event {
            if let PeerMessage::Proposal(proposal) = &**message {
                let value = proposal.checkpoint.id();
                self.proposals.entry(value).or_default().insert(seen.host);
            } else if let PeerMessage::Headers { headers, .. } = &**message {
                if let Some(last) = headers.last() {
                    self.headers.entry(last.hash()).or_default().insert(seen.host);
                }
            } else if let PeerMessage::NewBlock { header, .. } = &**message {
                self.announced_to.entry(header.hash()).or_default().insert(seen.host);
            }
        }
        for output in seen.outputs {
            if let Output::Note(note) = output {
                self.record_note(seen, note);
            } else if let Output::Send { message, .. } = output {
                self.record_votes(seen.host, message);
            }
        }
    }

    fn record_votes(&mut self, host: usize, message: &PeerMessage) {
        let own = message.votes().iter().filter(|vote| vote.voter == self.keys[host]);
        for vote in own.filter(|vote| vote.step == Step::Prepare) {
            let key = (vote.index, vote.view, vote.value);
            self.prepares.entry(key).or_default().insert(host);
        }
    }

    fn record_note(&mut self, seen: &ObservedEvent, note: &Note) {
        let host = seen.host;
        if let Note::PeerClosed { reason, .. } | Note::PeerBanned { reason, .. } = note {
            if is_misbehaviour(*reason) {
                self.punishing_hosts.push(host);
            }
        } else if let Note::BlockStored { point, .. } | Note::Forged { point, .. } = note {
            self.stored.entry(point.hash).or_default().insert(host);
        } else if let Note::TipChanged { tip, .. } = note {
            self.followed.entry(tip.hash).or_default().insert(host);
        } else if let Note::BlockRefused { point, why } = note {
            self.refused.entry((point.hash, why.code())).or_default().insert(host);
        } else if let Note::SealConflict { .. } = note {
            self.conflicts.insert(host);
        } else if let Note::Sealed { seal, .. } = note {
            self.sealed.entry((host, seal.index)).or_insert(seen.time);
        }
    }

    /// Counts the honest hosts in `set`.
    pub(crate) fn count_honest(set: Option<&BTreeSet<usize>>, world: &World) -> u64 {
        let hosts = set.into_iter().flatten();
        hosts.filter(|host| world.hosts[**host].honest).count() as u64
    }

    /// How often honest hosts have disconnected or banned a peer for misbehaviour.
    pub(crate) fn count_punishments(&self, world: &World) -> u64 {
        self.punishing_hosts.iter().filter(|host| world.hosts[**host].honest).count() as u64
    }
}

/// A network with short slots. With as many slots as nodes, every member is a juror in each round.
pub(crate) fn short_slot_spec(nodes: usize, slots: u32) -> NetworkSpec {
    NetworkSpec { slots, slot_seconds: 20, ..small_spec(nodes) }
}

/// Draws participants from the seed until `suits` accepts them.
pub(crate) fn find_participants(
    seed: &str,
    spec: &NetworkSpec,
    suits: impl Fn(&Participants) -> bool,
) -> Rc<Participants> {
    let mut rng = Rng::from_text(seed);
    let mut draws = (0..PARTICIPANT_DRAWS_MAX).map(|_| {
        let mut draw = Rng::from_text(&format!("{seed} {}", rng.next_u64()));
        Participants::new(spec, &mut draw)
    });
    Rc::new(draws.find(suits).expect("one of many draws suits"))
}

/// Creates a world without faults, and the observations that it fills. All hosts but the first
/// `absent` start shortly before round 0.
pub(crate) fn observed_world(
    seed: &str,
    participants: Rc<Participants>,
    absent: usize,
) -> (World, Rc<RefCell<Observations>>) {
    let start = Timestamp(participants.network.clock.origin.0 - WARM_UP_MS);
    let keys = participants.keys.iter().map(|key| key.public()).collect();
    let mut rng = Rng::from_text(seed).fork("world");
    let mut world = World::new(participants, Vec::new(), start, rng.fork("world"));
    world.start_ledger_of_founders();
    let notes = Rc::new(RefCell::new(Observations { keys, ..Observations::default() }));
    let observer_notes = notes.clone();
    world.event_observer = Some(Box::new(move |seen| observer_notes.borrow_mut().record(seen)));
    for host in absent..world.participants.nodes {
        let at = rng.below(WARM_UP_MS / 4);
        world.start_at(host, at);
    }
    world.schedule_task(WARM_UP_MS, Task::Inspect);
    (world, notes)
}

/// The host that proposes in the first view of the first instance.
pub(crate) fn first_proposer(participants: &Participants) -> usize {
    use hypernode_core::rules::quorum::Electorate;
    let state = &participants.anchor.state;
    let electorate = Electorate::new(&state.voters);
    let proposer = electorate.proposer(&participants.network, &state.beacon, SealIndex(1), 0);
    let voter = proposer.and_then(|at| electorate.voter(at));
    voter.and_then(|voter| participants.host_of(&voter.public_key)).expect("founders vote")
}

/// Runs until every honest host has sealed the last round, or a few slots longer at most, and then
/// checks seals and disks.
pub(crate) fn finish_and_check(world: &mut World, rounds: u64) {
    let clock = world.participants.network.clock;
    let last_round = Round(rounds - 1);
    world.run_until(world.round_start_time(rounds) - clock.slot_ms / 2);
    let deadline = world.round_start_time(rounds) + LAST_SEAL_GRACE_SLOTS * clock.slot_ms;
    while world.now < deadline && !world.checks.should_stop() && !world.all_have_sealed(last_round)
    {
        world.run_until(world.now + clock.slot_ms / 4);
    }
    if !world.checks.should_stop() {
        world.check_seals(last_round);
        world.check_disks();
    }
}

/// The seals of the first honest host, from genesis on.
pub(crate) fn honest_seals(world: &World) -> Vec<Checkpoint> {
    let honest = world.hosts.iter().position(|host| host.honest);
    let mut seal_id =
        honest.and_then(|host| world.checks.seals.newest_adopted(host)).map(Checkpoint::id);
    let mut seals = Vec::new();
    while let Some(sealed) = seal_id.and_then(|id| world.checks.oracle.seal_by_id(&id)) {
        seals.push(sealed.checkpoint);
        if sealed.checkpoint.index == SealIndex::GENESIS {
            break;
        }
        seal_id = Some(sealed.before);
    }
    seals.reverse();
    seals
}
