//! Members sign twice on purpose, for many rounds, and then publish all the evidence at once
//! (`docs/protocol.md` §7). This costs them only their tickets, and the flood could keep the
//! heartbeats of others out of the mempools and out of the blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Output, PeerId};
use hypernode_core::contract::limits::Limits;
use hypernode_core::types::block::messages_root;
use hypernode_core::types::clock::{Height, Round, Slot};
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::header::Header;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::{IDS_MAX, PeerMessage};
use hypernode_core::types::tx::{Body, Subject, Tx, TxKey};

use crate::checks::Violation;
use crate::honest_network::{honest_network, small_spec};
use crate::participants::NetworkKind;
use crate::script::{Script, ScriptContext};

/// For how many rounds after an offence blocks may include evidence of it.
const EVIDENCE_WINDOW_ROUNDS: u64 = 24;
/// The attackers send their evidence just before this round.
const FLOOD_ROUND: u64 = 26;
/// The capacity of a mempool. Relative to this network, it is as small as that of the smallest
/// board among six hundred members.
const MEMPOOL_CAPACITY: usize = 40;
const MESSAGES_PER_BLOCK_MAX: u32 = 5;

/// The result of [`flood`].
#[derive(Debug)]
pub struct Flood {
    /// The number of pieces of evidence in the chain.
    pub evidence: usize,
    /// The honest heartbeats that got into a block of their own round, in the round before the
    /// flood.
    pub before: usize,
    /// The honest heartbeats of the flooded round that got into a block of that round.
    pub flooded: usize,
    pub violations: Vec<Violation>,
}

struct Flooder {
    key: SecretKey,
    starts_at: u64,
    evidence_txs: BTreeMap<TxId, Tx>,
}

impl Flooder {
    /// Makes evidence against the attacker itself: two headers for one slot in each recent round.
    fn make_evidence(&mut self, context: &ScriptContext) {
        let network = &context.view.participants.network;
        let verifier = &context.view.participants.verifier;
        let round = Round(FLOOD_ROUND - 1);
        for offence in round.0 - EVIDENCE_WINDOW_ROUNDS..=round.0 {
            let [first, second] = [1, 2].map(|height| {
                let header = Header {
                    height: Height(height),
                    round: Round(offence),
                    slot: Slot(0),
                    timestamp: network.clock.start_of(Round(offence), Slot(0)),
                    previous: BlockHash(Hash([0; 32])),
                    messages_root: messages_root(&[]),
                    seal: context.view.participants.anchor.seal,
                    reveal: None,
                    forger: self.key.public(),
                };
                header.sign(&self.key, network, verifier)
            });
            let evidence = Evidence::of_blocks(&first, &second).expect("they differ");
            let body = Body::Equivocation(Box::new(evidence));
            let tx = Tx::sign(round, body, &self.key, network, verifier);
            self.evidence_txs.insert(tx.id(), tx);
        }
    }
}

impl Script for Flooder {
    fn hides(&mut self, _: PeerId, message: &PeerMessage, _: &ScriptContext) -> bool {
        let PeerMessage::Want(ids) = message else { return false };
        ids.iter().any(|id| self.evidence_txs.contains_key(id))
    }

    fn tamper(&mut self, outputs: &mut Vec<Output>, context: &ScriptContext) {
        if context.view.time >= self.starts_at && self.evidence_txs.is_empty() {
            self.make_evidence(context);
            let ids: Vec<TxId> = self.evidence_txs.keys().copied().collect();
            outputs.extend(ids.chunks(IDS_MAX).map(|ids| Output::Send {
                peers: context.ready.clone(),
                message: Rc::new(PeerMessage::Have(ids.to_vec())),
            }));
        }
        if let Some((peer, PeerMessage::Want(ids))) = context.received {
            let asked: Vec<Tx> =
                ids.iter().filter_map(|id| self.evidence_txs.get(id).cloned()).collect();
            if !asked.is_empty() {
                let message = Rc::new(PeerMessage::Messages(asked));
                outputs.push(Output::Send { peers: vec![peer], message });
            }
        }
    }
}

/// Runs a network in which the first `attackers` members send all their evidence in the seal slot
/// before a round.
pub fn flood(seed: &str, kind: NetworkKind, nodes: usize, attackers: usize) -> Flood {
    let mut spec = small_spec(nodes).with_kind(kind);
    (spec.slots, spec.slot_seconds, spec.messages_max) = (5, 20, MESSAGES_PER_BLOCK_MAX);
    let mut world = honest_network(seed, &spec);
    world.limits = Limits { messages: MEMPOOL_CAPACITY, ..Limits::default() };
    let starts_at = world.round_start_time(FLOOD_ROUND) - 10_000;
    for host in 0..attackers {
        let key = world.hosts[host].key.clone();
        world.make_attacker(
            host,
            Box::new(Flooder { key, starts_at, evidence_txs: BTreeMap::new() }),
        );
    }
    world.run_until(world.round_start_time(FLOOD_ROUND + 1));
    let honest: BTreeSet<PublicKey> =
        world.hosts[attackers..].iter().map(|host| host.public_key()).collect();
    let chain = world.checks.oracle.chain(&world.checks.tips[nodes - 1].hash);
    let [before, flooded] = [Round(FLOOD_ROUND - 1), Round(FLOOD_ROUND)].map(|round| {
        chain
            .iter()
            .filter(|block| block.round == round)
            .flat_map(|block| &block.keys)
            .filter_map(TxKey::statement)
            .filter(|statement| statement.round == round && statement.subject == Subject::Heartbeat)
            .filter(|heartbeat| honest.contains(&heartbeat.sender))
            .count()
    });
    let keys = chain.iter().flat_map(|block| &block.keys);
    let evidence = keys.filter(|key| key.statement().is_none()).count();
    Flood { evidence, before, flooded, violations: world.checks.violations }
}
