//! Prebuilt chains: valid blocks made without running a network, so that hosts can start with a
//! history.
//!
//! May import: no other scenario.

use std::collections::BTreeSet;

use hypernode_core::contract::tables::{self, Batch, MainRecord, StoredHeader, Table};
use hypernode_core::rules::state::ChainState;
use hypernode_core::rules::validity::{IdentifiedTx, Parent};
use hypernode_core::types::block::{Block, genesis};
use hypernode_core::types::clock::{Round, Slot};
use hypernode_core::types::codec;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::point::{Point, SealRef};
use hypernode_core::types::tx::{Body, Tx};

use crate::disk::Disk;
use crate::participants::Participants;

/// A valid chain from genesis up.
#[derive(Default)]
pub(crate) struct PrebuiltChain {
    pub blocks: Vec<Block>,
}

impl PrebuiltChain {
    /// Returns the first `kept` blocks of this chain, followed by a block for each slot of `rounds`
    /// that `forges` selects. The first block of a round has the heartbeats of all members.
    pub(crate) fn extend(
        &self,
        participants: &Participants,
        kept: usize,
        rounds: std::ops::Range<u64>,
        forges: impl Fn(Round, Slot) -> bool,
    ) -> PrebuiltChain {
        let mut blocks: Vec<Block> = self.blocks.iter().take(kept).cloned().collect();
        let (mut state, mut parent) = replay(participants, &blocks);
        let clock = &participants.network.clock;
        for round in rounds.map(Round) {
            let plan = participants.round_plan_from_genesis(round);
            let mut heartbeats = heartbeats(participants, round);
            for slot in (0..clock.slots).map(Slot).filter(|slot| forges(round, *slot)) {
                let juror = plan.juror(slot).expect("every forging slot has a juror");
                let key = participants.key_of(juror);
                let now = clock.start_of(round, slot).plus(clock.slot_ms / 5);
                let waiting = std::mem::take(&mut heartbeats).into_iter();
                let built = participants.rules().build_block(&parent, &state, waiting, now, key);
                let (block, _) = built.expect("empty blocks are allowed");
                state.apply(&block.header.header, &block.messages);
                parent = as_parent(&block, participants.anchor.seal);
                blocks.push(block);
            }
        }
        PrebuiltChain { blocks }
    }

    pub(crate) fn tip(&self, participants: &Participants) -> Point {
        match self.blocks.last() {
            Some(block) => block.header.point(),
            None => genesis(&participants.network),
        }
    }

    /// Bytes of all headers and bodies, encoded.
    pub(crate) fn encoded_size(&self) -> u64 {
        let sizes = self
            .blocks
            .iter()
            .map(|block| codec::encode(&block.header).len() + codec::encode(&block.messages).len());
        sizes.map(|size| size as u64).sum()
    }

    /// A disk with this chain, as a node that followed it would have left it.
    pub(crate) fn to_disk(&self, participants: &Participants) -> Disk {
        let mut batch = Batch::default();
        let (mut state, _) = replay(participants, &[]);
        let mut weight = 0;
        let mut forgers: BTreeSet<(Round, PublicKey)> = BTreeSet::new();
        for block in &self.blocks {
            let header = &block.header.header;
            // Each forger adds to the weight once in a round.
            let is_first_in_round = forgers.insert((header.round, header.forger));
            weight += u64::from(is_first_in_round);
            let point = block.header.point();
            let stored = StoredHeader {
                header: block.header.clone(),
                weight,
                anchor: participants.anchor.seal,
            };
            let undo = state.apply(header, &block.messages);
            let main = MainRecord { hash: point.hash, undo };
            batch.0.extend([
                ((Table::Headers, tables::point_key(&point)), Some(codec::encode(&stored))),
                ((Table::Bodies, tables::point_key(&point)), Some(codec::encode(&block.messages))),
                ((Table::Main, tables::height_key(point.height)), Some(codec::encode(&main))),
            ]);
        }
        let mut disk = Disk::default();
        disk.persist(&batch).expect("a new disk has room");
        disk
    }
}

fn heartbeats(participants: &Participants, round: Round) -> Vec<IdentifiedTx> {
    let mut heartbeats = Vec::new();
    for key in participants.keys.iter().take(participants.nodes) {
        let body = Body::Heartbeat { version: 1, commitment: Hash::default(), seal_tag: 1 };
        let tx = Tx::sign(round, body, key, &participants.network, &participants.verifier);
        heartbeats.push(IdentifiedTx { id: tx.id(), tx });
    }
    heartbeats
}

/// Describes `block` as the parent of the next block. The chain has no seals, so `anchor` is always
/// genesis.
fn as_parent(block: &Block, anchor: SealRef) -> Parent {
    let header = &block.header.header;
    let at = Some((header.round, header.slot));
    Parent { point: block.header.point(), at, seal: header.seal, anchor }
}

fn replay(participants: &Participants, blocks: &[Block]) -> (ChainState, Parent) {
    let seal = participants.anchor.seal;
    let mut state = ChainState::genesis(&participants.anchor);
    for block in blocks {
        state.apply(&block.header.header, &block.messages);
    }
    let start = Parent { point: genesis(&participants.network), at: None, seal, anchor: seal };
    (state, blocks.last().map_or(start, |block| as_parent(block, seal)))
}
