//! The tree of blocks above the last seal, which of its chains is the best, and the state at the end of that one
//! (`docs/protocol.md` §8, §9).
//!
//! Jurors forge on what they have seen, so forks are normal. Headers and bodies come from any peer, in any order, and some of
//! them are made to cost us time. What a block goes through, in this order:
//!
//! 1. `add_header` checks what can be checked without its messages: parent, slot, juror, signature. The header joins the
//!    tree (`tree.rs`), and the weight of its chain is known.
//! 2. `add_body` stores its messages, if they are those that the header names. A block is *full* when it has its messages
//!    and so have all blocks below it. Only then is its header written to the database. So a header in the database always
//!    has its body there, and all its ancestors.
//! 3. If the full block ends a better chain than ours, it becomes the target, and `advance` (`advance.rs`) goes there step
//!    by step. Only now are the messages checked, because the state that decides whether they are valid exists only now.
//! 4. When voters have sealed a block, the best chain must go through it, and what conflicts with it leaves (`finality.rs`,
//!    then `adopt.rs`).
//!
//! Beside that: `path.rs` compares chains and finds ways between blocks; `sealed.rs` computes the state that a seal of a block
//! would have; `listed.rs` forgets certificates that lose against the network file; `early.rs` takes back blocks
//! from the future; `surplus.rs` limits the blocks of one slot; `quick.rs` has what quick seals need; `load.rs` reads all of it at start.

mod adopt;
mod advance;
mod conflicts;
mod declined;
mod demand;
mod early;
mod finality;
mod listed;
mod load;
mod path;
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
use crate::rules::validity::{FUTURE_MS, Parent, Rules, check_size};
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

use declined::Declined;
use early::Early;
pub use finality::Breach;
use finality::Finality;
pub use listed::Discarded;
pub use path::previous_of;
use sealed::CachedBuilder;
use surplus::FirstHeaders;
pub use surplus::Unvouched;
use tree::Tree;
pub use tree::{Entry, INCOMPLETE_BYTES, INCOMPLETE_MAX};

/// Invalid blocks that are remembered, so that the same one is not fetched twice in a round.
const INVALID_MAX: usize = 1024;

/// The tip of a chain, mostly of the best one: its last block, and what the next block depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChainTip {
    pub point: Point,
    /// Round and slot of the block. Nothing for genesis.
    pub at: Option<(Round, Slot)>,
    /// Weight of the chain: for each round the number of different forgers, added up.
    pub weight: u64,
    /// The seal that the block names.
    pub seal: SealRef,
    /// The anchor of the block's round.
    pub anchor: SealRef,
}

/// What became of a header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HeaderVerdict {
    /// New, valid, in the tree.
    Added,
    /// In the tree already.
    Known,
    /// Its parent is missing here; or a sealed block is, and we cannot tell yet whether this one conflicts with it; or it is a
    /// further block (§19), and its parent is not sealed here.
    Orphan,
    /// Its slot has not begun by our clock.
    Future,
    /// We have taken two other blocks of this forger for this slot; or the chain is too long without a seal (§19).
    Surplus,
    /// We had it before, and its messages were not valid.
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
    tree: Tree,
    tip: ChainTip,
    state: ChainState,
    /// The end of a full chain that is better than ours: `advance` goes there.
    target: Option<Point>,
    /// The last blocks whose messages were not valid, and why.
    invalid: VecDeque<(BlockHash, Refusal)>,
    /// Which seals are certified and adopted.
    seals: NewestSeals,
    /// What they still require of the tree.
    finality: Finality,
    /// Builds the state that the next seal would have. It has taken in the blocks about which somebody has asked.
    cached_builder: RefCell<CachedBuilder>,
    /// Evidence of jurors that forged two blocks for one slot. It waits here until the node takes it.
    equivocations: Vec<Evidence>,
    /// Tells which further blocks of a slot are too many (`surplus.rs`).
    first_headers: FirstHeaders,
    /// See `revision()`.
    revision: u64,
    /// The block that has the highest prepare quorum. It is kept and fetched, however light its chain is.
    wanted: Option<Point>,
    /// The header that `add_ancestor` was given last. It is kept, too, because the way to the wanted block goes on from it.
    last_ancestor: Option<BlockHash>,
    /// The header that `add_fetched` tried to add last. It is kept, because a better chain is light while only its first headers are here.
    last_fetched: Option<BlockHash>,
    /// See `set_member_tips`.
    member_tips: BTreeSet<BlockHash>,
    /// The index of our newest certificate when `trim` last had to drop one of these.
    overfull_at: Option<u64>,
    /// Bodies to be deleted from the database: they came before the blocks below them, and then their headers, which were in
    /// memory only, left the tree.
    orphan_bodies: BTreeSet<Point>,
    /// Blocks that we hold although their slots have not begun. They are in the database only, and come back in time (`early.rs`).
    early: Option<Early>,
    declined: Declined,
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

    /// The state at its end.
    pub fn state(&self) -> &ChainState {
        &self.state
    }

    /// The checks of headers and messages, with what they read.
    pub fn rules(&self) -> Rules<'_> {
        Rules { network: &self.network, plans: &self.plans, verifier: &self.verifier }
    }

    /// A block in memory.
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

    /// Grows whenever a header or a body is taken in. With `tip()` it tells whether anything has changed that an answer was
    /// made of.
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
        self.is_rolling_back() || !has_breach && (self.target.is_some() || self.is_adoption_due())
    }

    /// The header that promises the best chain, better than ours, and still waits for bodies.
    pub fn best_incomplete(&self) -> Option<&Entry> {
        self.tree.best_incomplete(self.tip.chain_weight())
    }

    /// How many blocks up to this one are still to be fetched or applied. Full blocks count only while we are going over to a better
    /// chain: those of a lighter one may never be applied.
    pub fn ahead(&self, point: &Point) -> usize {
        let is_to_apply =
            |entry: &Entry| self.target.is_some() && entry.point.height > self.tip.point.height;
        let mut count = 0;
        let mut at = self.tree.get(&point.hash);
        while let Some(entry) = at.filter(|entry| !entry.full || is_to_apply(entry)) {
            count += 1;
            at = self.tree.get(&entry.header.header.previous);
        }
        count
    }

    /// Whether a seal is not adopted yet, or we hold a better chain that we have not gone over to. Unsealed headers without
    /// their bodies do not count: see `expects_bodies`.
    pub fn is_behind(&self) -> bool {
        self.has_work() || self.awaits_seal()
    }

    /// Whether a header that entered the tree less than a slot ago promises a better chain, whose bodies are still missing.
    ///
    /// Never wait for this without a deadline. A juror can keep the bodies back, and show a new header in every slot.
    pub fn expects_bodies(&self, now: Monotonic) -> bool {
        let weight = self.tip.chain_weight();
        self.tree.incomplete_tips().any(|entry| {
            entry.chain_weight() > weight && now.since(entry.seen) < self.network.clock.slot_ms
        })
    }

    /// New evidence that jurors forged two blocks for one slot, since the last call.
    pub fn take_equivocations(&mut self) -> Vec<Evidence> {
        std::mem::take(&mut self.equivocations)
    }

    /// Checks a header and takes it into the tree. A third block of one juror for one slot is taken only if it `is_wanted`: when a
    /// chain goes on through it (`surplus.rs`), or voters agree on it.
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
        if self.network.clock.start_of(fields.round, fields.slot) > now.wall.plus(FUTURE_MS) {
            return HeaderVerdict::Future;
        }
        let Some(parent) = self.parent_of(fields, db) else {
            return HeaderVerdict::Orphan;
        };
        if let Some(verdict) = self.check_final(&point, fields, &parent.point, db) {
            return verdict;
        }
        if self.is_beyond_bound(point.height) && self.last_ancestor != Some(point.hash) {
            return HeaderVerdict::Surplus;
        }
        if let Err(why) = self.rules().check_header(&header, &parent.as_parent()) {
            return HeaderVerdict::Refused(why);
        }
        if let Some(verdict) = self.check_further(fields, &parent, db) {
            return verdict;
        }
        if self.is_surplus(&header) && !is_wanted {
            return HeaderVerdict::Surplus;
        }
        let slot = self.forged_slot(fields);
        self.first_headers.note(slot, point.hash);
        let same_slot = self.tree.of_slot(&fields.forger, fields.round, fields.slot);
        let same_slot: Vec<&Entry> =
            same_slot.filter(|entry| self.forged_slot(&entry.header.header) == slot).collect();
        if let [first] = same_slot[..] {
            self.equivocations.extend(Evidence::of_blocks(&first.header, &header));
        }
        self.insert(point, header, &parent, false, now.mono, db);
        if self.awaits_seal() {
            self.show(&point, db);
        }
        HeaderVerdict::Added
    }

    /// Like `add_header`, for a block that has a prepare quorum or is an ancestor of such a block. It is taken however many blocks
    /// its slot has, and however many heavier forks there are.
    pub fn add_ancestor(
        &mut self,
        now: Now,
        header: Rc<SignedHeader>,
        db: &Overlay,
    ) -> HeaderVerdict {
        self.last_ancestor = Some(header.hash());
        self.add_header(now, header, true, db)
    }

    /// Takes a header into the tree. `proven` says that it is an ancestor of a certified block, or that block itself.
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
        let is_duty =
            self.beats_by(&anchor).has(fields.round) && self.network.clock.is_forging(fields.slot);
        let counts = is_duty && !self.has_forged(parent, fields, db);
        let weight = parent.weight + u64::from(counts);
        let (stored, full) = (false, false);
        self.revision += 1;
        self.tree.insert(Entry { point, header, weight, anchor, proven, stored, full, seen });
        self.trim();
    }

    /// Notes which tips the connected members show. These are the last to leave a tree that is too full. A hostile juror can make many
    /// heavy forks, but it can show only one at a time.
    pub fn set_member_tips(&mut self, tips: BTreeSet<BlockHash>) {
        self.member_tips = tips;
    }

    /// Drops headers when the tree holds too many. The wanted block and the chains that are being fetched stay, however light they are.
    pub(in crate::blocks::chain) fn trim(&mut self) {
        let wanted = self.wanted.map(|point| point.hash);
        let tip = self.tip.point.hash;
        // A new block on our tip, even our own, comes as a header first. If heavier headers could push it out before its body is
        // stored, the best chain would never grow again.
        let next = self.tree.newest_child(&tip);
        let kept = [Some(tip), next, wanted, self.last_ancestor, self.last_fetched];
        let gone = self.tree.trim(&kept, &self.member_tips);
        if gone.iter().any(|entry| self.member_tips.contains(&entry.point.hash)) {
            self.overfull_at = Some(self.certified_index());
        }
        self.left_memory(gone);
    }

    /// Whether the chains that members show have not all fitted into the tree, at some time since our newest certificate came. It stays
    /// so when there is room again, because a hostile juror can fill the tree again within seconds.
    pub fn was_overfull(&self) -> bool {
        self.overfull_at == Some(self.certified_index())
    }

    /// Drops a block and all its descendants from memory.
    fn forget_branch(&mut self, hash: &BlockHash) {
        let gone = self.tree.remove_branch(hash);
        self.left_memory(gone);
    }

    /// Full blocks that leave the memory stay in the database, header and body, until the next seal is adopted: voters may have
    /// signed one of them, and when others show these votes later, it may be sealed after all. Of other blocks only the body is
    /// there, and `advance` deletes it.
    fn left_memory(&mut self, gone: Vec<Entry>) {
        let orphans = gone.into_iter().filter(|entry| entry.stored && !entry.full);
        self.orphan_bodies.extend(orphans.map(|entry| entry.point));
    }

    /// Why a block was refused, if we remember it as invalid.
    fn why_invalid(&self, hash: &BlockHash) -> Option<Refusal> {
        self.invalid.iter().find(|(other, _)| other == hash).map(|(_, why)| *why)
    }

    /// Stores the messages of a block whose header is in the tree. An error means that they are not those of the header, or
    /// more than any block may have: whoever sent them is to blame.
    pub fn add_body(
        &mut self,
        hash: &BlockHash,
        messages: &[Tx],
        db: &mut Overlay,
    ) -> Result<(), Refusal> {
        if let Some(entry) = self.tree.get(hash).filter(|entry| !entry.stored) {
            // Other faults show only when the block joins the best chain, and until then it takes room on the disk.
            check_size(messages)?;
            let body = BlockBody::from(messages.to_vec());
            self.rules().check_root(&entry.header.header, &body)?;
            self.store_body(hash, body, db);
        }
        Ok(())
    }

    /// The same for messages that need no check, because they were put together by the ids that the header names.
    pub fn store_body(&mut self, hash: &BlockHash, body: BlockBody, db: &mut Overlay) {
        let Some(entry) = self.tree.get(hash).filter(|entry| !entry.stored) else { return };
        let (point, parent_is_full) = (entry.point, self.parent_is_full(&entry.header.header, db));
        self.screen(point, &body.messages);
        db.put_body(&point, body);
        self.orphan_bodies.remove(&point);
        self.revision += 1;
        for entry in self.tree.store(hash, parent_is_full) {
            // The header is written only now, because a header in the database promises that all blocks below it are there.
            let Entry { header, weight, anchor, .. } = &entry;
            let (header, weight, anchor) = ((**header).clone(), *weight, *anchor);
            let stored = tables::StoredHeader { header, weight, anchor };
            db.put(Table::Headers, tables::point_key(&entry.point), &stored);
            self.consider(entry.point, db);
        }
    }
}
