//! Two ways to abuse records (`docs/protocol.md` §7): one member writes as much as it may, or a
//! third of the members tries to keep the records of another out of the chain.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::event::PeerId;
use hypernode_core::contract::limits::Limits;
use hypernode_core::contract::tables;
use hypernode_core::types::clock::{Round, SealIndex, Slot};
use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::CompactMessage;
use hypernode_core::types::tx::{Statement, TxKey};

use crate::checks::Violation;
use crate::honest_network::{all_sealed_round, honest_network, small_spec};
use crate::participants::NetworkKind;
use crate::script::{Script, ScriptContext};

/// The result of [`crowded`].
#[derive(Debug)]
pub struct Crowded {
    /// The number of records in the chain.
    pub records: usize,
    /// The writes that the node refused because its quota was used up.
    pub refused: usize,
    /// The slot in which each heartbeat, list of reports and ballot came into the chain.
    pub statements: BTreeMap<Statement, (Round, Slot)>,
    /// Whether all hosts had each seal within two seconds after the last slot of its round.
    pub are_seals_prompt: bool,
    pub violations: Vec<Violation>,
}

/// Runs five members, one of which writes `writes` records before each round. Its quota is larger
/// than all blocks of a round, and than a mempool.
pub fn crowded(seed: &str, kind: NetworkKind, writes: usize) -> Crowded {
    const NODES: usize = 5;
    let mut spec = small_spec(NODES).with_kind(kind);
    (spec.slots, spec.messages_max, spec.record_bytes) = (3, 16, 8_000);
    let mut world = honest_network(seed, &spec);
    world.net.set_latency(30);
    world.limits = Limits { messages: 40, ..Limits::default() };
    // Only long records use up the quota of friends, which is a mebibyte.
    let padded_bytes = if kind == NetworkKind::Friends { 16_000 } else { 0 };
    let rounds = 1..5;
    let mut are_seals_prompt = true;
    for round in rounds.clone() {
        world.run_until(world.now.max(world.round_start_time(round) - 10_000));
        for _ in 0..writes {
            world.write_padded(0, Round(round - 1), padded_bytes);
        }
        world.run_until(world.round_start_time(round) + 30_000);
        world.vote_on_a_detail(1, Round(round), 2);
        world.run_until(world.finish_time(round) + 2_000);
        are_seals_prompt &= all_sealed_round(&world, 0..NODES, round);
    }
    let chain = world.checks.oracle.chain(&world.checks.tips[1].hash);
    let statements = chain.iter().flat_map(|block| {
        block
            .keys
            .iter()
            .filter_map(TxKey::statement)
            .map(|statement| (statement, (block.round, block.slot)))
    });
    Crowded {
        records: chain.iter().map(|block| block.records.len()).sum(),
        refused: writes * rounds.count() - world.checks.acked_writes.len(),
        statements: statements.collect(),
        are_seals_prompt,
        violations: world.checks.violations,
    }
}

/// What became of the records of a member whom others want to silence.
#[derive(Debug)]
pub struct Censored {
    /// For each record, the round in which it was submitted, and the round of the block that
    /// finally includes it.
    pub records: Vec<(Round, Option<Round>)>,
    /// The rounds in which more of the jurors were honest than hostile. A juror with several slots
    /// counts once.
    pub honest_rounds: BTreeSet<Round>,
    pub violations: Vec<Violation>,
}

/// Takes no message and no block from honest members, unless a seal forces it to. So the attackers
/// build a fork of their own in each round, without the records. If that fork is the better one,
/// honest members follow it.
struct Censor {
    attacker_count: usize,
}

impl Script for Censor {
    fn hides(&mut self, from: PeerId, message: &PeerMessage, context: &ScriptContext) -> bool {
        if context.view.net.remote_host(from) < self.attacker_count {
            return false;
        }
        if let PeerMessage::Tip(tip) = message {
            let network = &context.view.participants.network;
            let disk = context.view.disk;
            let is_known = tip.seal.index == SealIndex::GENESIS
                || tables::seal(disk, tip.seal.index).is_some();
            return is_known && !network.clock.is_finished(tip.round, context.view.now.wall);
        }
        // A writer pushes its records unasked.
        matches!(
            message,
            PeerMessage::Have(_)
                | PeerMessage::Compact(CompactMessage::Have(..))
                | PeerMessage::Messages(_)
                | PeerMessage::Records(_)
                | PeerMessage::NewBlock { .. }
        )
    }
}

/// Runs a network in which just under a third of the members censor. The last member writes a
/// record in the middle of each round.
pub fn censored(seed: &str, kind: NetworkKind, nodes: usize, slots: u32, rounds: u64) -> Censored {
    let attacker_count = (nodes - 1) / 3;
    let victim = nodes - 1;
    let mut spec = small_spec(nodes).with_kind(kind);
    (spec.slots, spec.slot_seconds, spec.record_bytes) = (slots, 10, 65_536);
    let mut world = honest_network(seed, &spec);
    for host in 0..attacker_count {
        world.make_attacker(host, Box::new(Censor { attacker_count }));
    }
    for round in 1..rounds {
        world.run_until((world.round_start_time(round) + world.end_of_forging(round)) / 2);
        world.write_texts(victim, Round(round), 1);
    }
    world.run_until(world.round_start_time(rounds + 1));
    let network = &world.participants.network;
    let hostile: BTreeSet<_> = world.hosts[..attacker_count]
        .iter()
        .map(|host| network.address_of(&host.public_key()))
        .collect();
    let sealed = world.checks.seals.newest_adopted(victim).expect("rounds were sealed");
    let tip = sealed.block;
    let honest_rounds = (0..=sealed.round.0).map(Round).filter(|round| {
        let draw = world.checks.oracle.draw(&tip, *round).expect("its anchor is sealed");
        let jurors: BTreeSet<_> = draw.jurors.iter().copied().collect();
        2 * jurors.intersection(&hostile).count() < jurors.len()
    });
    let honest_rounds = honest_rounds.collect();
    let chain = world.checks.oracle.chain(&tip);
    let records = world.checks.acked_writes.iter().map(|(_, submitted_in, text)| {
        let block =
            chain.iter().find(|block| block.records.iter().any(|record| record.text == *text));
        (*submitted_in, block.map(|block| block.round))
    });
    Censored { records: records.collect(), honest_rounds, violations: world.checks.violations }
}
