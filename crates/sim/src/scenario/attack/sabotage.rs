//! Just under a third of the voters hinder every second seal as much as they can
//! (`docs/protocol.md` §10). Each view with an attacker as its proposer is lost, so the seal has to
//! be decided in a later view.

use hypernode_core::contract::event::Output;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;

use crate::checks::Violation;
use crate::honest_network::{all_sealed_round, honest_network, run_while, small_spec};
use crate::participants::NetworkKind;
use crate::script::{Script, ScriptContext};

/// How the attackers sabotage every second seal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Trick {
    /// The attackers neither propose nor vote.
    Silent,
    /// Half of the hosts get only the attackers' proposals, and the other half only their votes.
    Halves,
}

/// The result of [`sabotage`].
#[derive(Debug)]
pub struct Sabotage {
    pub rounds: u64,
    /// Rounds that all honest members had sealed before the forging slots of the next one were half
    /// over.
    pub sealed: u64,
    /// The longest time from the moment at which a round is finished until all honest members had sealed
    /// it.
    pub slowest_ms: u64,
    pub slot_ms: u64,
    pub views: u64,
    pub violations: Vec<Violation>,
}

struct Saboteur {
    trick: Trick,
    own_key: PublicKey,
}

impl Script for Saboteur {
    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        for output in outputs {
            let Output::Send { peers, message } = output else { continue };
            let mut votes = message.votes().iter();
            if votes.any(|vote| vote.voter == self.own_key && vote.index.0 % 2 == 0) {
                // With `Trick::Halves`, odd hosts get the proposals and even hosts the votes.
                let is_proposal = matches!(**message, PeerMessage::Proposal(_));
                let parity = usize::from(is_proposal);
                peers.retain(|peer| {
                    self.trick == Trick::Halves && context.view.net.remote_host(*peer) % 2 == parity
                });
            }
        }
    }
}

/// Runs a network in which the first `attackers` members sabotage every second seal.
pub fn sabotage(
    seed: &str,
    kind: NetworkKind,
    trick: Trick,
    (nodes, attackers): (usize, usize),
    rounds: u64,
) -> Sabotage {
    let mut world = honest_network(seed, &small_spec(nodes).with_kind(kind));
    for host in 0..attackers {
        let own_key = world.hosts[host].public_key();
        world.make_attacker(host, Box::new(Saboteur { trick, own_key }));
    }
    let slot_ms = world.participants.network.clock.slot_ms;
    let mut sealed = 0;
    let mut slowest_ms = 0;
    for round in 0..rounds {
        let end = world.finish_time(round);
        world.run_until(end);
        let deadline = world.round_start_time(round + 1).midpoint(world.end_of_forging(round + 1));
        let is_sealed = run_while(&mut world, deadline, 500, |world| {
            !all_sealed_round(world, attackers..nodes, round)
        });
        sealed += u64::from(is_sealed);
        slowest_ms = slowest_ms.max(world.now - end);
    }
    let views = world.checks.seals.total_views();
    let violations = world.checks.violations;
    Sabotage { rounds, sealed, slowest_ms, slot_ms, views, violations }
}
