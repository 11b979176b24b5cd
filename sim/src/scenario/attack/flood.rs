//! Members that sign twice on purpose, for many rounds, and show all the evidence at once (`docs/protocol.md` §7): it costs them
//! nothing more than their tickets, and could keep the heartbeats of others out of the mempools and out of the blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hypernode_core::contract::event::{Effect, Event};
use hypernode_core::contract::limits::Limits;
use hypernode_core::types::block::messages_root;
use hypernode_core::types::clock::{Height, Round, Slot};
use hypernode_core::types::evidence::Evidence;
use hypernode_core::types::hash::{BlockHash, Hash, TxId};
use hypernode_core::types::header::Header;
use hypernode_core::types::key::{PublicKey, SecretKey};
use hypernode_core::types::message::{IDS_MAX, Message};
use hypernode_core::types::tx::{Body, Subject, Tx, TxKey};

use crate::checks::Violation;
use crate::scenario::honest_network::{honest_network, small};
use crate::script::{Scene, Script};

/// Rounds after an offence in which blocks take evidence of it.
const ROUNDS: u64 = 24;
/// The round before which they show it.
const BEGINS: u64 = 26;
/// A pool and blocks that are as small for this network as those of the smallest board are for one of six hundred members.
const POOL: usize = 40;
const BLOCK: u32 = 5;

/// What came of it.
#[derive(Debug)]
pub struct Flood {
    /// Pieces of evidence.
    pub evidence: usize,
    /// Heartbeats of honest members in blocks of their own round: of the round before, and of the one that is flooded.
    pub before: usize,
    pub flooded: usize,
    pub violations: Vec<Violation>,
}

struct Flooder {
    key: SecretKey,
    from: u64,
    made: BTreeMap<TxId, Tx>,
}

impl Flooder {
    /// Two headers for a slot in each of the last rounds.
    fn make(&mut self, scene: &Scene) {
        let (network, verifier) =
            (&scene.view.participants.network, &scene.view.participants.verifier);
        let round = Round(BEGINS - 1);
        for offence in round.0 - ROUNDS..=round.0 {
            let signed = |height| {
                let header = Header {
                    height: Height(height),
                    round: Round(offence),
                    slot: Slot(0),
                    timestamp: network.clock.start_of(Round(offence), Slot(0)),
                    previous: BlockHash(Hash([0; 32])),
                    messages_root: messages_root(&[]),
                    seal: scene.view.participants.anchor.seal,
                    reveal: None,
                    forger: self.key.public(),
                };
                header.sign(&self.key, network, verifier)
            };
            let evidence = Evidence::of_blocks(&signed(1), &signed(2)).expect("they differ");
            let body = Body::Equivocation(Box::new(evidence));
            let tx = Tx::sign(round, body, &self.key, network, verifier);
            self.made.insert(tx.id(), tx);
        }
    }
}

impl Script for Flooder {
    fn hides(&mut self, event: &Event, _scene: &Scene) -> bool {
        let Event::Received { message, .. } = event else { return false };
        matches!(&**message, Message::Want(ids) if ids.iter().any(|id| self.made.contains_key(id)))
    }

    fn bend(&mut self, event: &Event, mut effects: Vec<Effect>, scene: &Scene) -> Vec<Effect> {
        if scene.view.time >= self.from && self.made.is_empty() {
            self.make(scene);
            let ids: Vec<TxId> = self.made.keys().copied().collect();
            effects.extend(ids.chunks(IDS_MAX).map(|ids| Effect::Send {
                peers: scene.ready.clone(),
                message: Rc::new(Message::Have(ids.to_vec())),
            }));
        }
        let Event::Received { peer, message, .. } = event else { return effects };
        if let Message::Want(ids) = &**message {
            let asked: Vec<Tx> = ids.iter().filter_map(|id| self.made.get(id).cloned()).collect();
            if !asked.is_empty() {
                let message = Rc::new(Message::Messages(asked));
                effects.push(Effect::Send { peers: vec![*peer], message });
            }
        }
        effects
    }
}

/// Of so many members the first `ring` do it, in the seal slot before a round.
pub fn flood(seed: &str, nodes: usize, ring: usize) -> Flood {
    let mut shape = small(nodes);
    (shape.slots, shape.slot_seconds, shape.messages_max) = (5, 20, BLOCK);
    let mut world = honest_network(seed, &shape);
    world.limits = Limits { messages: POOL, ..Limits::default() };
    let from = world.start_of(BEGINS) - 10_000;
    for host in 0..ring {
        let (key, made) = (world.hosts[host].key.clone(), BTreeMap::new());
        world.corrupt(host, Box::new(Flooder { key, from, made }));
    }
    world.run_until(world.start_of(BEGINS + 1));
    let honest: BTreeSet<PublicKey> =
        world.hosts[ring..].iter().map(|host| host.public()).collect();
    let chain = world.checks.oracle.chain(&world.checks.tips[nodes - 1].hash);
    let heard = |round: Round| {
        let blocks = chain.iter().filter(|block| block.round == round);
        let said = blocks.flat_map(|block| &block.keys).filter_map(TxKey::statement);
        let said = said.filter(|it| it.round == round && it.subject == Subject::Heartbeat);
        said.filter(|it| honest.contains(&it.sender)).count()
    };
    let (before, flooded) = (heard(Round(BEGINS - 1)), heard(Round(BEGINS)));
    let keys = chain.iter().flat_map(|block| &block.keys);
    let evidence = keys.filter(|key| key.statement().is_none()).count();
    Flood { evidence, before, flooded, violations: world.checks.violations }
}
