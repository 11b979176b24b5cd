//! Reads, checks and stores old sealed blocks. A node keeps such blocks, but does not apply them.

use std::collections::BTreeMap;

use crate::blocks::history;
use crate::contract::pruned;
use crate::contract::tables::{self, DbView, MainRecord, Overlay, RowKind, StoredHeader, Table};
use crate::rules::state::Undo;
use crate::rules::validity::check_size;
use crate::rules::written::record_number;
use crate::types::block::{BlockBody, messages_root};
use crate::types::checkpoint::{Checkpoint, registry_digest};
use crate::types::clock::{Height, SealIndex};
use crate::types::header::SignedHeader;
use crate::types::key::PublicKey;
use crate::types::message::past::OldBlock;
use crate::types::network::{Network, Source};
use crate::types::point::Point;
use crate::types::tx::Tx;

/// Reads blocks one after another, and sends no seal or registry twice in a row.
#[derive(Default)]
pub(crate) struct BlockReader {
    last_attached_seal: Option<Checkpoint>,
}

impl BlockReader {
    /// Reads a stored block, without its Merkle path or the registry of its writers.
    pub(crate) fn read(&mut self, db: &dyn DbView, point: &Point) -> Option<OldBlock> {
        let StoredHeader { header, weight, anchor } = tables::header(db, point)?;
        let messages = tables::body(db, point)?;
        Some(OldBlock { header, messages, weight, anchor, path: None, named: None, registry: None })
    }

    /// Adds what a proof needs to show the names of the block's writers.
    pub(crate) fn attach_seal_and_registry(
        &mut self,
        db: &dyn DbView,
        network: &Network,
        block: &mut OldBlock,
    ) -> Option<()> {
        let seal = block.header.header.seal;
        if needs_writer_registry(network, block)
            && self.last_attached_seal.is_none_or(|last| last.index != seal.index)
        {
            let (checkpoint, registry) = pruned::seal_and_registry(db, network, seal.index)?;
            let before = self.last_attached_seal.replace(checkpoint);
            block.named = Some(checkpoint);
            let is_new = before.is_none_or(|before| before.registry != checkpoint.registry);
            block.registry = is_new.then_some(registry);
        }
        Some(())
    }
}

pub(crate) fn has_records(messages: &[Tx]) -> bool {
    messages.iter().any(|message| record_number(message).is_some())
}

/// The lowest and the highest record number of each writer in a block.
pub(crate) fn record_number_ranges(messages: &[Tx]) -> BTreeMap<PublicKey, (u64, u64)> {
    let mut found = BTreeMap::new();
    for message in messages {
        let Some(number) = record_number(message) else { continue };
        let (low, high) = found.entry(message.sender).or_insert((number, number));
        *low = number.min(*low);
        *high = number.max(*high);
    }
    found
}

/// Whether the messages are those that the header names.
pub(crate) fn body_matches(header: &SignedHeader, messages: &[Tx]) -> bool {
    let ids: Vec<_> = messages.iter().map(Tx::id).collect();
    header.header.height > Height(0)
        && check_size(messages).is_ok()
        && messages_root(&ids) == header.header.messages_root
}

/// Stores the seal and the registry that come with a proven block. False if they are not the ones
/// that it names, or are missing.
pub(crate) fn store_seal_and_registry(
    db: &mut Overlay,
    network: &Network,
    block: &OldBlock,
) -> bool {
    if !needs_writer_registry(network, block) {
        return true;
    }
    let seal = block.header.header.seal;
    if let Some(named) = block.named
        && named.seal() == seal
    {
        pruned::put(db, RowKind::NamedCheckpoint, &seal.index.to_be_bytes(), &named);
        if let Some(registry) = &block.registry
            && registry_digest(registry) == named.registry
        {
            pruned::store_registry(db, &named.registry, registry);
        }
    }
    pruned::seal_and_registry(db, network, seal.index)
        .is_some_and(|(named, _)| named.seal() == seal)
}

/// Stores a proven block as one of the best chain, unless it is there.
pub(crate) fn store(db: &mut Overlay, point: &Point, block: &OldBlock) {
    if tables::main_hash(db, point.height).is_none() {
        let fields = &block.header.header;
        // Pruning goes by the anchor, and must not delete the seal that a block names.
        let anchor =
            if block.anchor.index < fields.seal.index { block.anchor } else { fields.seal };
        let stored = StoredHeader {
            header: block.header.clone(),
            weight: block.weight.min(point.height.0),
            anchor,
        };
        let record = MainRecord { hash: point.hash, undo: Undo::for_sealed_block(fields) };
        db.put(Table::Main, tables::height_key(point.height), &record);
        db.put(Table::Headers, tables::point_key(point), &stored);
        db.put_body(point, BlockBody::from(block.messages.clone()));
    }
    history::add(db, point.height);
}

fn needs_writer_registry(network: &Network, block: &OldBlock) -> bool {
    network.source == Source::Members
        && block.header.header.seal.index > SealIndex::GENESIS
        && has_records(&block.messages)
}
