//! Scripted runs that each test one situation and return measurements. The folders group them by
//! what goes wrong. `runner` and `honest_network` set up their networks.

#[cfg(test)]
mod agreement;
pub mod attack;
pub mod fault;
#[cfg(test)]
mod journal;
pub mod membership;
mod prebuilt_chain;
#[cfg(test)]
mod programs;
#[cfg(test)]
mod proposers;
#[cfg(test)]
mod public;
#[cfg(test)]
mod quick;
#[cfg(test)]
mod quiet;
#[cfg(test)]
mod reserve;
#[cfg(test)]
mod rules_2;
mod runner;
pub mod sealing;
pub mod stored;
#[cfg(test)]
mod urgent;

use std::rc::Rc;

use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::rng::Rng;
use hypernode_core::types::sign::ProtectionState;

use super::checks::Violation;
use super::faults::{Fault, FaultKind};
use super::participants::{NetworkKind, NetworkSpec, Participants};
use super::traffic::Traffic;
use super::world::World;
pub use crate::village::{OutageCause, Route, Village};
pub use attack::bodyless::{Bait, Bodyless, bodyless};
pub use attack::late::{LateBlocks, Moment, late_block};
pub use attack::past::{Newcomer, Past, old_keys};
pub use attack::private::{PrivateBlocks, private_block};
pub use attack::sabotage::{Sabotage, Trick, sabotage};
pub use attack::stalled::{PrivateChain, private_chain};
pub use attack::stallers::{Attackers, Stalled, Stalling, stallers};
pub use attack::unheard::{Unheard, unheard};
pub use fault::away::{Away, away};
pub use fault::restored::{Restored, restored};
pub use membership::changes::{Absences, Changes, changes};
pub use membership::decisions::{Decisions, decisions};
pub use membership::friends::Friends;
pub use membership::homes::Homes;
pub use membership::outages::ListedOutage;
pub use membership::outdated::{Outdated, outdated};
pub use membership::registry::{LateRegistry, late_registry};
pub use membership::vanish::{Vanished, vanish};
use prebuilt_chain::PrebuiltChain;
pub use sealing::{Sealing, Trial, sealing, sealing_with_loss};
pub use stored::stored;

/// How a newcomer caught up.
#[derive(Debug)]
pub struct Sync {
    /// The number of blocks in the best chain.
    pub blocks: u64,
    pub chain_bytes: u64,
    /// Whether the newcomer reached the tip of the best chain.
    pub reached: bool,
    pub took_ms: u64,
    /// All bytes that the newcomer received.
    pub bytes_received: u64,
    /// The most headers that the newcomer held ahead of their bodies.
    pub ahead_max: u64,
    pub violations: Vec<Violation>,
}

/// What gossip costs.
#[derive(Debug)]
pub struct Relay {
    pub nodes: u64,
    /// Distinct messages sent.
    pub messages: u64,
    /// Bodies of messages that all nodes together received.
    pub bodies_received: u64,
    /// The bytes that all nodes together received to announce, request and deliver messages.
    pub message_bytes: u64,
    pub bytes: u64,
    pub violations: Vec<Violation>,
}

/// The host that catches up in `sync`. The hosts after it are its peers.
const NEWCOMER: usize = 0;
const STALLER: usize = 1;
const LIAR: usize = 2;
const FORKED_HOST: usize = 3;
const DISCONNECTING_HOST: usize = 4;
const FULL_CHAIN_HOST: usize = 5;

/// Runs a newcomer that is 10,000 blocks behind and has five peers: one sends one byte a second,
/// one lies about its tip, one has a valid shorter fork, one drops the connection after each range
/// of bodies, and one serves the best chain without fault.
///
/// The network has rules 1, because today's rules allow no chain this long without a seal.
/// [`stallers`] hinders a newcomer under today's rules.
pub fn sync(seed: &str) -> Sync {
    const ROUNDS: u64 = 527;
    let mut rng = Rng::from_text(seed);
    let spec = NetworkSpec::new(6).with_kind(NetworkKind::Rules1);
    let participants = Rc::new(Participants::new(&spec, &mut rng.fork("cast")));
    let best = PrebuiltChain::default().extend(&participants, 0, 0..ROUNDS, |_, _| true);
    let shared_blocks = best.blocks.len() - 1_000;
    let fork_round = best.blocks[shared_blocks].header.header.round.0 + 1;
    let shorter =
        best.extend(&participants, shared_blocks, fork_round..ROUNDS, |_, slot| slot.0 % 3 != 1);
    let faults_end = 3_600_000;
    let stall = Fault {
        kind: FaultKind::Slow,
        at: 0,
        until: faults_end,
        host: STALLER,
        amount: 1,
        seed: 1,
    };
    let lie = Fault { kind: FaultKind::Lie, host: LIAR, amount: 0, ..stall };
    let plan = vec![stall, lie];
    // Start in a seal slot, so that the chain does not grow for a while.
    let seal_slot = Slot(participants.network.clock.slots);
    let start = participants.network.clock.start_of(Round(ROUNDS - 1), seal_slot);
    let mut world = World::new(participants.clone(), plan, start, rng.fork("world"));
    for host in [STALLER, LIAR, DISCONNECTING_HOST, FULL_CHAIN_HOST] {
        world.hosts[host].disk = best.to_disk(&participants);
    }
    world.hosts[FORKED_HOST].disk = shorter.to_disk(&participants);
    for host in &mut world.hosts {
        // The prebuilt chain has blocks of these keys that their sign states do not know.
        host.disk.signed.protection = ProtectionState::Waiting;
    }
    // The jurors of the fork have signed two blocks for their slots, and the newcomer may find that
    // out.
    participants.keys.iter().for_each(|key| world.checks.mark_dishonest(&key.public()));
    world.hosts[DISCONNECTING_HOST].disconnects_after_bodies = true;
    // The peers know of nobody but the newcomer, which relays for nobody: each keeps the chain that
    // it has.
    world.hosts[NEWCOMER].is_metered = true;
    for one in STALLER..=FULL_CHAIN_HOST {
        for other in STALLER..=FULL_CHAIN_HOST {
            world.net.cut(one, other);
        }
        world.start_at(one, 0);
    }
    world.start_at(NEWCOMER, 1_000);
    let tip = best.tip(&participants);
    let mut ahead_max = 0;
    while world.checks.tips[NEWCOMER] != tip && world.now < participants.network.clock.slot_ms {
        world.run_until(world.now + 200);
        if let Some(status) = world.status(NEWCOMER) {
            let height = status.tip.point.height.0;
            ahead_max = ahead_max.max(status.sync.target.map_or(0, |target| target - height));
        }
    }
    Sync {
        blocks: tip.height.0,
        chain_bytes: best.encoded_size(),
        reached: world.checks.tips[NEWCOMER] == tip,
        took_ms: world.now - 1_000,
        bytes_received: world.traffic[NEWCOMER].bytes_received(),
        ahead_max,
        violations: world.checks.violations,
    }
}

/// Measures the gossip traffic of a network without faults. Each node dials eight others, and
/// jurors also dial each other.
pub fn relay(seed: &str, kind: NetworkKind, nodes: usize, rounds: u64) -> Relay {
    let mut rng = Rng::from_text(seed);
    let spec = NetworkSpec::new(nodes).with_kind(kind);
    let participants = Rc::new(Participants::new(&spec, &mut rng.fork("cast")));
    let start = participants.network.clock.start_of(Round(0), Slot(0));
    let mut world = World::new(participants, Vec::new(), start, rng.fork("world"));
    world.start_ledger_of_founders();
    for host in 0..nodes {
        let start_time = rng.below(5_000);
        world.start_at(host, start_time);
    }
    world.run_until(world.round_start_time(rounds));
    let total = Traffic::sum(&world.traffic);
    let gossip =
        [PeerMessage::Have(vec![]), PeerMessage::Want(vec![]), PeerMessage::Messages(vec![])];
    let gossip_counts = gossip.iter().filter_map(|message| total.received.get(&message.kind()));
    let message_bytes = gossip_counts.map(|count| count.bytes).sum();
    Relay {
        nodes: nodes as u64,
        messages: world.checks.messages.len() as u64,
        bodies_received: total.bodies_received,
        message_bytes,
        bytes: total.bytes_received(),
        violations: world.checks.violations,
    }
}
