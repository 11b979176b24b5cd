//! The tree of blocks above the last seal, which of its chains is the best, and the state at the
//! end of that one (`docs/protocol.md` §8, §9).
//!
//! Jurors forge on what they have seen, so forks are normal. Headers and bodies come from any peer,
//! in any order, and some of them are made to cost us time. What a block goes through, in this
//! order:
//!
//! 1. `add_header` checks what can be checked without its messages: parent, slot, juror, signature.
//!    The header joins the tree (`tree.rs`), and the weight of its chain is known.
//! 2. `add_body` stores its messages, if they are those that the header names. A block is *full*
//!    when it has its messages and so have all blocks below it. Only then is its header written to
//!    the database. So a header in the database always has its body there, and all its ancestors.
//! 3. If the full block ends a better chain than ours, it becomes the target, and `advance`
//!    (`advance.rs`) goes there step by step. Only now are the messages checked, because the state
//!    that decides whether they are valid exists only now.
//! 4. When voters have sealed a block, the best chain must go through it, and what conflicts with
//!    it leaves (`finality.rs`).
//!
//! The other files: `path.rs` compares chains and walks between blocks; `sealed.rs` computes sealed
//! states; `early.rs` takes back blocks from the future; `surplus.rs` limits the blocks of one
//! slot; `quick.rs` supports quick seals; `proposed.rs` keeps proposers' blocks apart; `load.rs`
//! opens the chain. What to fetch is decided in `fetch`, which marks the headers that it still
//! needs (`pins.rs`).

mod advance;
mod declined;
mod demand;
mod early;
mod finality;
mod load;
mod path;
mod pins;
mod proposed;
mod quick;
mod sealed;
mod surplus;
#[cfg(test)]
mod tests;
mod tree;

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use crate::contract::tables::{self, Overlay, Reader, Table};
use crate::finality::newest::NewestSeals;
use crate::rules::chain::ChainWeight;
use crate::rules::plan::Plans;
use crate::rules::refusal::Refusal;
use crate::rules::state::ChainState;
use crate::rules::validity::{CLOCK_SKEW_MS_MAX, Parent, Rules, check_size};
use crate::types::block::BlockBody;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Monotonic, Now, Round, Slot};
use crate::types::evidence::Evidence;
use crate::types::hash::BlockHash;
use crate::types::header::SignedHeader;
use crate::types::key::Verifier;
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::tx::Tx;

use declined::DeclinedBlocks;
use early::FutureSlotBlocks;
use finality::Finality;
pub use finality::{Breach, Discarded};
pub use path::previous_of;
use pins::PinnedBlocks;
use sealed::CachedStateBuilder;
use surplus::FirstHeadersPerSlot;
pub use surplus::Unvouched;
use tree::BlockTree;
pub use tree::{Entry, INCOMPLETE_BYTES, INCOMPLETE_MAX};

/// How many invalid blocks are remembered, so that they are not fetched again.
const INVALID_BLOCKS_MAX: usize = 1024;

/// The tip of a chain, mostly of the best one: its last block, and what the next block depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChainTip {
    pub point: Point,
    /// Round and slot of the block. `None` for genesis.
    pub at: Option<(Round, Slot)>,
    /// Weight of the chain: for each round the number of different forgers, added up.
    pub weight: u64,
    /// The seal that the block names.
    pub seal: SealRef,
    /// The anchor of the block's round.
    pub anchor: SealRef,
}

/// The result of offering a header to the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderVerdict {
    /// The header is valid, and was added to the tree.
    Added,
    /// The header is already in the tree or in the database.
    Known,
    /// The header cannot be checked yet. Its parent is missing, or a sealed block with which it may
    /// conflict is missing, or it needs a final parent (§19, §24). Or it is a proposer's block that
    /// the voting does not name.
    Orphan,
    /// The header's slot has not begun by our clock.
    Future,
    /// We have taken two other blocks of this forger for this slot; or the chain is too long
    /// without a seal (§19).
    Surplus,
    /// We have rejected this block before, because it or an ancestor has an invalid message.
    Invalid,
    Refused(Refusal),
}

/// A block that joined or left the best chain, with its messages.
#[derive(Debug, Clone)]
pub struct Moved {
    pub point: Point,
    pub body: Rc<BlockBody>,
}

/// What one event did to the best chain.
#[derive(Debug, Default)]
pub struct Change {
    pub undone: Vec<Moved>,
    pub applied: Vec<Moved>,
    pub refused: Vec<(Point, Refusal)>,
    /// Seals adopted: their blocks are on the best chain, and their state is ours.
    pub sealed: Vec<Checkpoint>,
}

/// The tree, the best chain, and the state at its end.
pub struct Chain {
    network: Rc<Network>,
    plans: Rc<Plans>,
    verifier: Verifier,
    tree: BlockTree,
    tip: ChainTip,
    state: ChainState,
    /// The end of a full chain that is better than ours: `advance` goes there.
    reorg_target: Option<Point>,
    /// The most recently rejected blocks, oldest first. There are at most `INVALID_BLOCKS_MAX`.
    invalid_blocks: VecDeque<(BlockHash, Refusal)>,
    /// Which seals are certified and adopted.
    seals: NewestSeals,
    finality: Finality,
    /// Builds the state of the next seal, and keeps its progress between calls of `state_with`.
    cached_builder: RefCell<CachedStateBuilder>,
    /// Evidence of jurors that forged two blocks for one slot. It waits here until the node takes
    /// it.
    equivocations: Vec<Evidence>,
    first_headers: FirstHeadersPerSlot,
    /// Counts the headers and bodies added, so that cached results can be invalidated.
    revision: u64,
    pins: PinnedBlocks,
    /// Bodies to be deleted from the database: they came before the blocks below them, and then
    /// their headers, which were in memory only, left the tree.
    orphan_bodies: BTreeSet<Point>,
    /// Blocks that we hold although their slots have not begun. They are in the database only, and
    /// come back in time (`early.rs`).
    early: Option<FutureSlotBlocks>,
    declined: DeclinedBlocks,
}

impl ChainTip {
    /// Weight and height, by which chains are compared first.
    pub fn chain_weight(&self) -> ChainWeight {
        ChainWeight::new(self.weight, &self.point)
    }

    /// What the checks of the next header need to know of its parent.
    pub fn as_parent(&self) -> Parent {
        Parent { point: self.point, at: self.at, seal: self.seal, anchor: self.anchor }
    }
}

impl Chain {
    /// The tip of the best chain.
    pub fn tip(&self) -> &ChainTip {
        &self.tip
    }

    /// The state after the last block of the best chain.
    pub fn state(&self) -> &ChainState {
        &self.state
    }

    /// The validity rules for headers and messages on this network.
    pub fn rules(&self) -> Rules<'_> {
        Rules { network: &self.network, plans: &self.plans, verifier: &self.verifier }
    }

    /// The tree's entry for a block, if the block is in memory.
    pub fn entry(&self, hash: &BlockHash) -> Option<&Entry> {
        self.tree.get(hash)
    }

    /// Whether a block is known, in memory or in the database.
    pub fn knows(&self, point: &Point, db: &dyn Reader) -> bool {
        self.tree.get(&point.hash).is_some()
            || *point == self.tree.genesis().point
            || tables::header(db, point).is_some()
    }

    /// The network that this chain belongs to.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// A counter that grows whenever a header or body is added. A result that was computed from the
    /// chain stays valid while this counter and `tip()` are unchanged.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// How many chains are held: the best one and all forks.
    pub fn tip_count(&self) -> usize {
        self.tree.tip_count()
    }

    /// Whether `advance` has something to do.
    pub fn has_work(&self) -> bool {
        let has_breach = self.finality.breach.is_some();
        self.is_rolling_back()
            || !has_breach && (self.reorg_target.is_some() || self.is_adoption_due())
    }

    /// The tip of the heaviest chain that outweighs ours and still lacks bodies.
    pub fn best_incomplete(&self) -> Option<&Entry> {
        self.incomplete_tips()
            .filter(|entry| entry.chain_weight() > self.tip.chain_weight())
            .max_by_key(|entry| (entry.chain_weight(), std::cmp::Reverse(entry.point.hash)))
    }

    /// Ends of chains that lack bodies. Each is heavier and newer than the incomplete blocks below
    /// it, so questions that come with every event look only here. A peer can fill the tree with
    /// thousands of headers, but with few tips.
    pub(crate) fn incomplete_tips(&self) -> impl Iterator<Item = &Entry> {
        self.tree.tips().filter(|entry| !entry.full)
    }

    /// How many blocks up to this one are still to be fetched or applied. Full blocks count only
    /// while we are going over to a better chain: those of a lighter one may never be applied.
    pub fn ahead(&self, point: &Point) -> usize {
        let is_to_apply = |entry: &Entry| {
            self.reorg_target.is_some() && entry.point.height > self.tip.point.height
        };
        let mut count = 0;
        let mut at = self.tree.get(&point.hash);
        while let Some(entry) = at.filter(|entry| !entry.full || is_to_apply(entry)) {
            count += 1;
            at = self.tree.get(&entry.header.header.previous);
        }
        count
    }

    /// Whether a seal is not adopted yet, or we hold a better chain that we have not gone over to.
    /// Unsealed headers without their bodies do not count: see `expects_bodies`.
    pub fn is_behind(&self) -> bool {
        self.has_work() || self.awaits_seal()
    }

    /// Whether a header that entered the tree less than a slot ago promises a better chain, whose
    /// bodies are still missing.
    ///
    /// Never wait for this without a deadline. A juror can keep the bodies back, and show a new
    /// header in every slot.
    pub fn expects_bodies(&self, now: Monotonic) -> bool {
        let weight = self.tip.chain_weight();
        self.incomplete_tips().any(|entry| {
            entry.chain_weight() > weight && now.since(entry.seen) < self.network.clock.slot_ms
        })
    }

    /// New evidence that jurors forged two blocks for one slot, since the last call.
    pub fn take_equivocations(&mut self) -> Vec<Evidence> {
        std::mem::take(&mut self.equivocations)
    }

    /// Checks a header and takes it into the tree. A third block of one juror for one slot is taken
    /// only if it `is_wanted`: when a chain goes on through it (`surplus.rs`), or voters agree on
    /// it.
    pub fn add_header(
        &mut self,
        now: Now,
        header: Rc<SignedHeader>,
        is_wanted: bool,
        db: &Overlay,
    ) -> HeaderVerdict {
        let point = header.point();
        if self.knows(&point, db) {
            return HeaderVerdict::Known;
        }
        if self.why_invalid(&point.hash).is_some() {
            return HeaderVerdict::Invalid;
        }
        let fields = &header.header;
        if self.network.clock.start_of(fields.round, fields.slot) > now.wall.plus(CLOCK_SKEW_MS_MAX)
        {
            return HeaderVerdict::Future;
        }
        let Some(parent) = self.parent_of(fields, db) else {
            return HeaderVerdict::Orphan;
        };
        if let Some(verdict) = self.check_against_seals(&point, fields, &parent.point, db) {
            return verdict;
        }
        if self.exceeds_unsealed_limit(point.height) && !self.pins.is_last_ancestor(point.hash) {
            return HeaderVerdict::Surplus;
        }
        if let Err(why) = self.rules().check_header(&header, &parent.as_parent()) {
            return HeaderVerdict::Refused(why);
        }
        if let Some(verdict) = self.check_place(&point, fields, &parent, db) {
            return verdict;
        }
        let anchor = parent.as_parent().anchor_of(fields.round);
        if !(fields.is_further() && self.is_by_proposers(&anchor)) {
            if self.is_surplus(&header) && !is_wanted {
                return HeaderVerdict::Surplus;
            }
            self.note_jurors_header(&header, point.hash);
        }
        self.insert(point, header, &parent, false, now.mono, db);
        if self.awaits_seal() {
            self.enforce_if_sealed(&point, db);
        }
        HeaderVerdict::Added
    }

    /// Counts a header against its juror's slot. If it is the second there, the two are evidence.
    fn note_jurors_header(&mut self, header: &SignedHeader, hash: BlockHash) {
        let fields = &header.header;
        let slot = self.forged_slot(fields);
        self.first_headers.note(slot, hash);
        let same_slot = self.tree.forged_in_slot(&fields.forger, fields.round, fields.slot);
        let same_slot: Vec<&Entry> =
            same_slot.filter(|entry| self.forged_slot(&entry.header.header) == slot).collect();
        if let [first] = same_slot[..] {
            self.equivocations.extend(Evidence::of_blocks(&first.header, header));
        }
    }

    /// Takes a header into the tree. `proven` says that it is an ancestor of a certified block, or
    /// that block itself.
    fn insert(
        &mut self,
        point: Point,
        header: Rc<SignedHeader>,
        parent: &ChainTip,
        proven: bool,
        seen: Monotonic,
        db: &dyn Reader,
    ) {
        let fields = &header.header;
        let anchor = parent.as_parent().anchor_of(fields.round);
        let is_duty = self.beat_schedule_at_seal(&anchor).has(fields.round)
            && self.network.clock.is_forging(fields.slot);
        let counts = is_duty
            && !self.is_marked(fields, &anchor)
            && !self.forger_has_block_in_round(parent, fields, db);
        let weight = parent.weight + u64::from(counts);
        let (stored, full) = (false, false);
        self.revision += 1;
        self.tree.insert(Entry { point, header, weight, anchor, proven, stored, full, seen });
        self.trim_tree();
    }

    /// Drops headers when the tree holds too many. The wanted block and the chains that are being
    /// fetched stay, however light they are.
    fn trim_tree(&mut self) {
        let gone = self.pins.trim(&mut self.tree, self.tip.point.hash, self.seals.certified());
        self.note_orphan_bodies(gone);
    }

    /// Drops a block and all its descendants from memory.
    fn forget_branch(&mut self, hash: &BlockHash) {
        let gone = self.tree.remove_branch(hash);
        self.note_orphan_bodies(gone);
    }

    /// Schedules the deletion of bodies whose headers were only in memory and have been dropped.
    /// Full blocks stay in the database until the next seal is adopted: voters may have signed one
    /// of them, so it may still be sealed.
    fn note_orphan_bodies(&mut self, gone: Vec<Entry>) {
        let orphans = gone.into_iter().filter(|entry| entry.stored && !entry.full);
        self.orphan_bodies.extend(orphans.map(|entry| entry.point));
    }

    /// Why a block was refused, if we remember it as invalid.
    fn why_invalid(&self, hash: &BlockHash) -> Option<Refusal> {
        self.invalid_blocks.iter().find(|(other, _)| other == hash).map(|(_, why)| *why)
    }

    /// Stores the messages of a block whose header is in the tree. An error means that they are not
    /// those of the header, or more than any block may have: whoever sent them is to blame.
    pub fn add_body(
        &mut self,
        hash: &BlockHash,
        messages: &[Tx],
        db: &mut Overlay,
    ) -> Result<(), Refusal> {
        if let Some(entry) = self.tree.get(hash).filter(|entry| !entry.stored) {
            // Other faults show only when the block joins the best chain, and until then it takes
            // room on the disk.
            check_size(messages)?;
            let body = BlockBody::from(messages.to_vec());
            self.rules().check_root(&entry.header.header, &body)?;
            self.store_body(hash, body, db);
        }
        Ok(())
    }

    /// Like `add_body`, but unchecked: the caller assembled the body from the ids in the header.
    pub fn store_body(&mut self, hash: &BlockHash, body: BlockBody, db: &mut Overlay) {
        let Some(entry) = self.tree.get(hash).filter(|entry| !entry.stored) else { return };
        let (point, parent_is_full) = (entry.point, self.parent_is_full(&entry.header.header, db));
        self.declined.decline_if_writer_refused(
            point,
            &body.messages,
            self.seals.newest_required().height,
        );
        db.put_body(&point, body);
        self.orphan_bodies.remove(&point);
        self.revision += 1;
        for entry in self.tree.mark_body_stored(hash, parent_is_full) {
            // The header is written only now, because a header in the database promises that all
            // blocks below it are there.
            let Entry { header, weight, anchor, .. } = &entry;
            let (header, weight, anchor) = ((**header).clone(), *weight, *anchor);
            let stored = tables::StoredHeader { header, weight, anchor };
            db.put(Table::Headers, tables::point_key(&entry.point), &stored);
            self.consider_as_target(entry.point, db);
        }
    }
}
