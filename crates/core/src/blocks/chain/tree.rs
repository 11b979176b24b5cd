//! The blocks that are in memory, as a tree: headers of all forks with what the chain has found out
//! about them.
//!
//! In memory are the blocks of the last two rounds, the ends of all chains (*tips*), and the
//! headers that wait for bodies. Everything older is in the database only.
//!
//! A header comes first, its body later, and bodies come in any order. A block is **stored** when
//! its own body is in the database. It is **full** when all blocks below it are stored, too: only
//! then can it join the best chain, and only then is its header written to the database. All other
//! blocks are **incomplete**.
//!
//! Anybody can make headers, so their number is bounded in two ways. `trim` drops the tips of the
//! lightest chains when there are too many. `evict_old_blocks` forgets blocks that are old and
//! full: those can be read back at any time.
//!
//! `trim` drops the tips of connected members last. It never drops the fork of a prepare quorum,
//! the chain fetched last, or the latest child of our tip, so that heavier headers without bodies
//! cannot stop our chain.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::ChainTip;
use crate::rules::chain::ChainWeight;
use crate::types::clock::{Monotonic, Round, Slot};
use crate::types::hash::BlockHash;
use crate::types::header::SignedHeader;
use crate::types::key::PublicKey;
use crate::types::point::{Point, SealRef};

/// The most chain tips that the tree holds (§8).
const TIPS_MAX: usize = 64;
/// The most incomplete blocks that the tree holds. Sync asks for headers only until half as many
/// are ahead of our chain.
pub const INCOMPLETE_MAX: usize = 4096;
/// The memory for incomplete blocks: 300 bytes for a header, 300 for its entry, and five indices.
pub const INCOMPLETE_BYTES: usize = INCOMPLETE_MAX * 1024;

/// A header in memory.
#[derive(Debug, Clone)]
pub struct Entry {
    pub point: Point,
    pub header: Rc<SignedHeader>,
    /// Weight of the chain that ends here: for each round the number of different forgers, added
    /// up.
    pub weight: u64,
    /// The seal from which the block's round is planned on the block's own chain.
    pub anchor: SealRef,
    /// Whether it is a certified block or an ancestor of one. Its hash proves it then, and nothing
    /// else of it is checked.
    pub proven: bool,
    /// Whether the block's body is in the database.
    pub stored: bool,
    /// Whether the bodies of the block and of all its ancestors are stored. Implies `stored`.
    pub full: bool,
    /// When the header arrived.
    pub seen: Monotonic,
}

/// The blocks in memory, and indices to find them. Genesis is always there and is no entry.
pub(crate) struct BlockTree {
    genesis: ChainTip,
    entries: BTreeMap<BlockHash, Entry>,
    /// Children by their parent, which need not be in memory itself.
    children: BTreeMap<BlockHash, Vec<BlockHash>>,
    slots: BTreeMap<(Round, Slot), Vec<BlockHash>>,
    /// Exactly the entries that are not `full`.
    incomplete: BTreeSet<BlockHash>,
    /// Entries without children.
    tips: BTreeSet<BlockHash>,
    /// Whether `trim` has dropped a full block since `take_trimmed_flag` was last called.
    has_trimmed_full_block: bool,
}

impl Entry {
    /// Weight and height of the chain that ends here.
    pub fn chain_weight(&self) -> ChainWeight {
        ChainWeight::new(self.weight, &self.point)
    }

    /// The block as the tip of the chain that ends here.
    pub fn as_tip(&self) -> ChainTip {
        let header = &self.header.header;
        ChainTip {
            point: self.point,
            at: Some((header.round, header.slot)),
            weight: self.weight,
            seal: header.seal,
            anchor: self.anchor,
        }
    }
}

impl BlockTree {
    pub(crate) fn new(genesis: ChainTip) -> BlockTree {
        BlockTree {
            genesis,
            entries: BTreeMap::new(),
            children: BTreeMap::new(),
            slots: BTreeMap::new(),
            incomplete: BTreeSet::new(),
            tips: BTreeSet::new(),
            has_trimmed_full_block: false,
        }
    }

    pub(crate) fn genesis(&self) -> &ChainTip {
        &self.genesis
    }

    pub(crate) fn get(&self, hash: &BlockHash) -> Option<&Entry> {
        self.entries.get(hash)
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.entries.values()
    }

    /// The child of a block that was inserted last.
    pub(crate) fn newest_child(&self, parent: &BlockHash) -> Option<BlockHash> {
        self.children.get(parent)?.last().copied()
    }

    pub(crate) fn insert(&mut self, entry: Entry) {
        debug_assert!(entry.stored || !entry.full, "a full block has its body");
        let hash = entry.point.hash;
        let header = &entry.header.header;
        self.children.entry(header.previous).or_default().push(hash);
        self.tips.remove(&header.previous);
        if !self.children.contains_key(&hash) {
            self.tips.insert(hash);
        }
        self.slots.entry((header.round, header.slot)).or_default().push(hash);
        if !entry.full {
            self.incomplete.insert(hash);
        }
        self.entries.insert(hash, entry);
    }

    /// Marks a block as stored. It may be the one for which blocks above it have waited: returns
    /// all that are full now, parents first.
    pub(crate) fn mark_body_stored(
        &mut self,
        hash: &BlockHash,
        parent_is_full: bool,
    ) -> Vec<Entry> {
        if let Some(entry) = self.entries.get_mut(hash) {
            entry.stored = true;
        }

        let mut filled = Vec::new();
        let mut waiting = if parent_is_full { vec![*hash] } else { Vec::new() };
        while let Some(hash) = waiting.pop() {
            let Some(entry) = self.entries.get_mut(&hash) else { continue };
            if entry.full || !entry.stored {
                continue;
            }
            entry.full = true;
            self.incomplete.remove(&hash);
            filled.push(entry.clone());
            waiting.extend(self.children.get(&hash).into_iter().flatten());
        }
        filled
    }

    /// Marks a block as proven. Returns whether it is full.
    pub(crate) fn mark_proven(&mut self, hash: &BlockHash) -> bool {
        let Some(entry) = self.entries.get_mut(hash) else { return false };
        entry.proven = true;
        entry.full
    }

    pub(crate) fn full_block_points(&self) -> Vec<Point> {
        self.entries.values().filter(|entry| entry.full).map(|entry| entry.point).collect()
    }

    pub(crate) fn forged_in_slot<'a>(
        &'a self,
        forger: &'a PublicKey,
        round: Round,
        slot: Slot,
    ) -> impl Iterator<Item = &'a Entry> {
        let hashes = self.slots.get(&(round, slot)).into_iter().flatten();
        let entries = hashes.filter_map(|hash| self.entries.get(hash));
        entries.filter(move |entry| entry.header.header.forger == *forger)
    }

    pub(crate) fn tip_count(&self) -> usize {
        self.tips.len()
    }

    pub(crate) fn tips(&self) -> impl Iterator<Item = &Entry> {
        self.tips.iter().filter_map(|hash| self.entries.get(hash))
    }

    /// Removes a block and all its descendants, and returns them.
    pub(crate) fn remove_branch(&mut self, hash: &BlockHash) -> Vec<Entry> {
        let mut gone = Vec::new();
        let mut waiting = vec![*hash];
        while let Some(hash) = waiting.pop() {
            waiting.extend(self.children.get(&hash).into_iter().flatten());
            gone.extend(self.remove(&hash));
        }
        gone
    }

    fn remove(&mut self, hash: &BlockHash) -> Option<Entry> {
        let entry = self.entries.remove(hash)?;
        self.incomplete.remove(hash);
        self.tips.remove(hash);

        let header = &entry.header.header;
        let parent = header.previous;
        remove_from_index(&mut self.children, &parent, hash);
        if !self.children.contains_key(&parent) && self.entries.contains_key(&parent) {
            self.tips.insert(parent);
        }
        remove_from_index(&mut self.slots, &(header.round, header.slot), hash);
        Some(entry)
    }

    /// Drops tips until there are no more tips and no more incomplete blocks than allowed. The
    /// lightest chains go first, but those in `preferred` only after all others. Proven blocks
    /// stay, and so do those in `kept`. Returns what was dropped.
    pub(crate) fn trim(
        &mut self,
        kept: &[Option<BlockHash>],
        preferred: &BTreeSet<BlockHash>,
    ) -> Vec<Entry> {
        let mut gone = Vec::new();
        while self.incomplete.len() > INCOMPLETE_MAX || self.tips.len() > TIPS_MAX {
            let has_too_many_incomplete = self.incomplete.len() > INCOMPLETE_MAX;
            let worst = self
                .tips()
                .filter(|entry| !kept.contains(&Some(entry.point.hash)))
                .filter(|entry| !entry.proven)
                .filter(|entry| !has_too_many_incomplete || !entry.full)
                .min_by_key(|entry| {
                    let hash = entry.point.hash;
                    (preferred.contains(&hash), entry.chain_weight(), hash)
                })
                .map(|entry| entry.point.hash);

            let Some(hash) = worst else { break };
            gone.extend(self.remove(&hash));
        }

        self.has_trimmed_full_block |= gone.iter().any(|entry| entry.full);
        gone
    }

    /// Whether `trim` has dropped a full block since the last call. Such a block is still in the
    /// database.
    pub(crate) fn take_trimmed_flag(&mut self) -> bool {
        std::mem::take(&mut self.has_trimmed_full_block)
    }

    /// Forgets blocks older than the last two rounds that can be read back from the database. Tips
    /// stay, and so do blocks that are not full or have a child that is not.
    pub(crate) fn evict_old_blocks(&mut self, tip: &ChainTip) {
        let Some((round, _)) = tip.at else { return };
        let first_kept = Round(round.0.saturating_sub(1));
        let oldest = self.slots.keys().next();
        if oldest.is_none_or(|(oldest_round, _)| *oldest_round >= first_kept) {
            return;
        }

        let candidates: Vec<BlockHash> = self
            .slots
            .range(..(first_kept, Slot(0)))
            .flat_map(|(_, hashes)| hashes)
            .copied()
            .collect();
        for hash in candidates {
            self.evict_one(hash, tip);
        }
    }

    /// Drops a block from memory if it is not the tip of a chain, and it and its children are full.
    pub(super) fn evict_one(&mut self, hash: BlockHash, tip: &ChainTip) {
        if hash == tip.point.hash || !self.is_full(&hash) {
            return;
        }
        let Some(children) = self.children.get(&hash) else { return };
        if !children.iter().all(|child| self.is_full(child)) {
            return;
        }

        // Its children stay, and name it as their parent: whoever needs it reads it back.
        let entry = self.entries.remove(&hash).expect("it is full");
        let header = &entry.header.header;
        remove_from_index(&mut self.slots, &(header.round, header.slot), &hash);
        remove_from_index(&mut self.children, &header.previous, &hash);
    }

    fn is_full(&self, hash: &BlockHash) -> bool {
        self.entries.get(hash).is_some_and(|entry| entry.full)
    }
}

fn remove_from_index<K: Ord>(map: &mut BTreeMap<K, Vec<BlockHash>>, key: &K, hash: &BlockHash) {
    if let Some(list) = map.get_mut(key) {
        list.retain(|other| other != hash);
        if list.is_empty() {
            map.remove(key);
        }
    }
}
