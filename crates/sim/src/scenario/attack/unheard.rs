//! Some members keep the messages of others out of all blocks, and wait for them to lose their
//! vote.
//!
//! How the attackers silence their victims does not matter here, so the victims' announcements are
//! simply dropped. Blocks and votes travel as usual, so rounds go on and are sealed. Only the rule
//! for who votes (`docs/protocol.md` §6) keeps the attackers from taking over the network. The
//! attackers take no messages of others into their own blocks.

use std::collections::BTreeSet;
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::CompactMessage;
use hypernode_core::types::tx::TxKey;

use crate::checks::Violation;
use crate::honest_network::{
    adopted_seal_index, honest_network, small_spec, state_of, vote_and_slot_percent,
};
use crate::participants::NetworkKind;
use crate::script::{Script, ScriptContext, drop_sends};
use crate::world::World;

/// Rounds after the attack, in which all are heard again.
const ROUNDS_AFTER_ATTACK: u64 = 3;

/// The result of [`unheard`].
#[derive(Debug)]
pub struct Unheard {
    /// The attackers' share of the votes in percent, before the attack and at its highest.
    pub votes: [u64; 2],
    /// The attackers' share of the tickets in percent, before the attack and at its highest.
    pub tickets: [u64; 2],
    /// Victims that vote at the end of the attack, and once they have been heard again.
    pub victims: [usize; 2],
    /// The victims' messages that others have put into a block during the attack.
    pub leaked: usize,
    /// Seals that an honest member has adopted.
    pub sealed: u64,
    pub violations: Vec<Violation>,
}

/// Announces no message.
struct Victim;

impl Script for Victim {
    fn tamper(&mut self, outputs: &mut Vec<Output>, _: &ScriptContext) {
        drop_sends(outputs, |message| {
            matches!(message, PeerMessage::Have(_) | PeerMessage::Compact(CompactMessage::Have(..)))
        });
    }
}

/// Ignores the message announcements of everybody but other attackers.
struct Attacker {
    coalition: Rc<BTreeSet<usize>>,
}

impl Script for Attacker {
    fn hides(&mut self, from: PeerId, message: &PeerMessage, context: &ScriptContext) -> bool {
        matches!(message, PeerMessage::Have(_) | PeerMessage::Compact(CompactMessage::Have(..)))
            && !self.coalition.contains(&context.view.net.remote_host(from))
    }
}

/// Runs a network in which the first `attackers` members silence the last `victims` members for
/// `rounds` rounds, from round 2 on.
pub fn unheard(
    seed: &str,
    kind: NetworkKind,
    nodes: usize,
    attackers: usize,
    victims: usize,
    rounds: u64,
) -> Unheard {
    let mut spec = small_spec(nodes).with_kind(kind);
    (spec.slots, spec.slot_seconds, spec.voting_rounds) = (3, 20, 20);
    let mut world = honest_network(seed, &spec);
    let coalition: Rc<BTreeSet<usize>> = Rc::new((0..attackers).collect());
    world.run_until(world.round_start_time(2) - 1_000);
    for host in 0..attackers {
        world.make_attacker(host, Box::new(Attacker { coalition: coalition.clone() }));
    }
    // The victims still count as honest. Their script stands for the attack on them.
    for host in &mut world.hosts[nodes - victims..] {
        host.script = Some(Box::new(Victim));
    }
    let mut votes = [0; 2];
    let mut tickets = [0; 2];
    for round in 2..2 + rounds {
        let Some([vote_percent, ticket_percent]) =
            vote_and_slot_percent(&world, nodes - 1, attackers)
        else {
            break;
        };
        if round == 2 {
            votes = [vote_percent; 2];
            tickets = [ticket_percent; 2];
        } else {
            votes[1] = votes[1].max(vote_percent);
            tickets[1] = tickets[1].max(ticket_percent);
        }
        world.run_until(world.round_start_time(round + 1) - 1_000);
    }
    let leaked = count_leaked(&world, nodes - victims);
    let sealed = adopted_seal_index(&world, nodes - 1).0;
    let silenced = count_voting_victims(&world, nodes - 1, nodes - victims);
    world.hosts.iter_mut().for_each(|host| host.script = None);
    world.run_until(world.round_start_time(2 + rounds + ROUNDS_AFTER_ATTACK) - 1_000);
    let victims = [silenced, count_voting_victims(&world, nodes - 1, nodes - victims)];
    Unheard { votes, tickets, victims, leaked, sealed, violations: world.checks.violations }
}

/// Counts the hosts from `first_victim` on that are voters in the state of `observer`.
fn count_voting_victims(world: &World, observer: usize, first_victim: usize) -> usize {
    let voters = state_of(world, observer).map_or(Vec::new(), |state| state.voters.to_vec());
    let hosts = voters.iter().filter_map(|voter| world.participants.host_of(&voter.public_key));
    hosts.filter(|host| *host >= first_victim).count()
}

/// Counts the messages that the hosts from `first_victim` on have signed in the attack, and that
/// another host has put into a block.
fn count_leaked(world: &World, first_victim: usize) -> usize {
    let chain = world.checks.oracle.chain(&world.checks.tips[first_victim].hash);
    let is_victim = |key| world.participants.host_of(&key).is_some_and(|host| host >= first_victim);

    let others = chain.iter().filter(|block| !is_victim(block.forger));
    let said = others.flat_map(|block| &block.keys).filter_map(TxKey::statement);
    said.filter(|statement| statement.round.0 >= 2 && is_victim(statement.sender)).count()
}
