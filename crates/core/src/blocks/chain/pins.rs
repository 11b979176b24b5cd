//! Pins the headers that fetching still needs. When the tree holds too many headers, it drops its
//! lightest chains. A chain that is being fetched is light while only its first headers are here,
//! so without a pin it would be dropped before it is complete.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::tree::BlockTree;
use super::{Chain, Entry, HeaderVerdict};
use crate::contract::tables::Overlay;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Now, SealIndex};
use crate::types::hash::BlockHash;
use crate::types::header::SignedHeader;
use crate::types::point::Point;

/// The blocks that are protected when the tree is trimmed. They need not be in the tree yet.
#[derive(Default)]
pub(super) struct PinnedBlocks {
    /// The block with the highest prepare quorum. It is fetched however light its chain is.
    prepared_block: Option<Point>,
    /// The header that was fetched last on the way up to the wanted block.
    last_fetched_ancestor: Option<BlockHash>,
    /// The header that was fetched last from a peer's best chain.
    last_fetched: Option<BlockHash>,
    /// The tips that connected members announce. They are trimmed only after all other tips.
    member_tips: BTreeSet<BlockHash>,
    /// The index of our newest certificate when one of `member_tips` was last trimmed.
    member_tip_trimmed_at_seal: Option<SealIndex>,
}

impl PinnedBlocks {
    pub(crate) fn pin_fetched(&mut self, hash: BlockHash) {
        self.last_fetched = Some(hash);
    }

    pub(crate) fn is_last_ancestor(&self, hash: BlockHash) -> bool {
        self.last_fetched_ancestor == Some(hash)
    }

    /// Trims the tree, sparing our `tip` and the pinned blocks. Returns the dropped entries.
    pub(crate) fn trim(
        &mut self,
        tree: &mut BlockTree,
        tip: BlockHash,
        certified: &Checkpoint,
    ) -> Vec<Entry> {
        let wanted = self.prepared_block.map(|point| point.hash);
        // A new block on our tip, even our own, comes as a header first. If heavier headers could
        // push it out before its body is stored, the best chain would never grow again.
        let child_of_tip = tree.newest_child(&tip);
        let kept = [Some(tip), child_of_tip, wanted, self.last_fetched_ancestor, self.last_fetched];
        let gone = tree.trim(&kept, &self.member_tips);
        if gone.iter().any(|entry| self.member_tips.contains(&entry.point.hash)) {
            self.member_tip_trimmed_at_seal = Some(certified.index);
        }
        gone
    }
}

impl Chain {
    /// Sets the block that has the highest prepare quorum: its body is fetched although it may be
    /// on no better chain. Returns whether it is another one than before.
    pub fn want(&mut self, point: Option<Point>) -> bool {
        let has_changed = self.store.pins.prepared_block != point;
        self.store.pins.prepared_block = point;
        has_changed
    }

    /// The block that has the highest prepare quorum, as set by `want`.
    pub fn wanted(&self) -> Option<Point> {
        self.store.pins.prepared_block
    }

    /// The wanted block in the tree. While its header is missing, the last of its ancestors that we
    /// have fetched.
    pub fn wanted_entry(&self) -> Option<&Entry> {
        self.entry(&self.store.pins.prepared_block?.hash)
            .or_else(|| self.entry(&self.store.pins.last_fetched_ancestor?))
    }

    /// Notes which tips the connected members show. These are the last to leave a tree that is too
    /// full. A hostile juror can make many heavy forks, but it can show only one at a time.
    pub fn set_member_tips(&mut self, tips: BTreeSet<BlockHash>) {
        self.store.pins.member_tips = tips;
    }

    /// Whether the chains that members show have not all fitted into the tree, at some time since
    /// our newest certificate came. It stays so when there is room again, because a hostile juror
    /// can fill the tree again within seconds.
    pub fn was_overfull(&self) -> bool {
        self.store.pins.member_tip_trimmed_at_seal == Some(self.certified_index())
    }

    /// Like `add_header`, for a block that has a prepare quorum or is an ancestor of such a block.
    /// It is taken however many blocks its slot has, and however many heavier forks there are.
    pub fn add_ancestor(
        &mut self,
        now: Now,
        header: Rc<SignedHeader>,
        db: &Overlay,
    ) -> HeaderVerdict {
        self.store.pins.last_fetched_ancestor = Some(header.hash());
        let is_wanted = true;
        self.add_header(now, header, is_wanted, db)
    }
}
