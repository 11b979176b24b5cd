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
//! [`Chain`] does what concerns several of its parts. Read those first: `BlockStore` (`store.rs`)
//! holds the blocks, `BestChain` (`best.rs`) the tip and its state, and `NewestSeals`
//! (`finality/newest.rs`) the seals and their rules. None of the three knows of `Chain`.
//!
//! The other files: `sealed.rs` computes sealed states; `early.rs` takes back blocks from the
//! future; `surplus.rs` limits the blocks of one slot; `proposed.rs` keeps proposers' blocks apart;
//! `load.rs` opens the chain. What to fetch is decided in `fetch`, which marks the headers that it
//! still needs (`pins.rs`).

mod advance;
mod best;
mod body_check;
mod conflicts;
mod declined;
mod demand;
mod draws;
mod early;
mod finality;
mod load;
mod pins;
mod placement;
mod proposed;
mod sealed;
mod store;
mod surplus;
#[cfg(test)]
mod tests;
mod tree;

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;

use crate::contract::tables::{self, DbView, Overlay};
use crate::finality::newest::NewestSeals;
use crate::rules::chain::ChainWeight;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::SealedState;
use crate::rules::state::ChainState;
use crate::rules::validity::{CLOCK_SKEW_MS_MAX, Parent, Rules, check_size};
use crate::types::block::BlockBody;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Monotonic, Now, Round, Slot};
use crate::types::evidence::Evidence;
use crate::types::hash::BlockHash;
use crate::types::header::SignedHeader;
use crate::types::key::Verifier;
use crate::types::message::reserve::RefusedAuthors;
use crate::types::network::Network;
use crate::types::point::{Point, SealRef};
use crate::types::tx::Tx;

use best::{BestChain, ForkPath};
use declined::DeclinedBlocks;
use early::FutureSlotBlocks;
use finality::Finality;
pub use finality::{Breach, Discarded};
use placement::Placement;
use sealed::CachedStateBuilder;
use store::BlockStore;
pub use store::previous_of;
use surplus::FirstHeadersPerSlot;
pub use surplus::Unvouched;
pub use tree::{Entry, INCOMPLETE_BYTES, INCOMPLETE_MAX};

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
    /// conflict is missing, or it needs a final parent (§22, §24). Or it is a proposer's block that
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
pub struct MovedBlock {
    pub point: Point,
    pub body: Rc<BlockBody>,
}

/// What one event did to the best chain.
#[derive(Debug, Default)]
pub struct ChainChange {
    pub undone: Vec<MovedBlock>,
    pub applied: Vec<MovedBlock>,
    pub refused: Vec<(Point, Refusal)>,
    /// Seals adopted: their blocks are on the best chain, and their state is ours.
    pub sealed: Vec<Checkpoint>,
}

/// The tree, the best chain, and the state at its end.
pub struct Chain {
    network: Rc<Network>,
    verifier: Verifier,
    store: BlockStore,
    best: BestChain,
    /// The end of a full chain that is better than ours: `advance` goes there.
    reorg_target: Option<Point>,
    /// Which seals are certified and adopted.
    seals: NewestSeals,
    finality: Finality,
    /// The jurors of the newest sealed rounds, oldest first.
    draws: VecDeque<draws::SealedDraw>,
    /// Builds the state of the next seal, and keeps its progress between calls of `state_with`.
    cached_builder: RefCell<Option<CachedStateBuilder>>,
    /// A checkpoint that has just been decided here, with the state that the voting has computed.
    decided_state: Option<(Checkpoint, Rc<SealedState>)>,
    last_body_check: RefCell<Option<Rc<body_check::BodyCheck>>>,
    first_headers: FirstHeadersPerSlot,
    /// Counts the headers and bodies added, so that cached results can be invalidated.
    revision: u64,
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
        self.best.tip()
    }

    /// The state after the last block of the best chain.
    pub fn state(&self) -> &ChainState {
        self.best.state()
    }

    pub(crate) fn seals(&self) -> &NewestSeals {
        &self.seals
    }

    pub(crate) fn store(&self) -> &BlockStore {
        &self.store
    }

    /// The validity rules for headers and messages on this network.
    pub fn rules(&self) -> Rules<'_> {
        Rules { network: &self.network, plans: self.seals.plans(), verifier: &self.verifier }
    }

    /// The tree's entry for a block, if the block is in memory.
    pub fn entry(&self, hash: &BlockHash) -> Option<&Entry> {
        self.store.tree.get(hash)
    }

    /// Whether a block is known, in memory or in the database.
    pub fn knows(&self, point: &Point, db: &dyn DbView) -> bool {
        self.entry(&point.hash).is_some()
            || *point == self.store.tree.genesis().point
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
        self.store.tree.tip_count()
    }

    /// Whether `advance` has something to do.
    pub fn has_work(&self) -> bool {
        if self.is_rolling_back() {
            return true;
        }
        self.finality.breach.is_none() && (self.reorg_target.is_some() || self.is_adoption_due())
    }

    /// The tip of the heaviest chain that outweighs ours and still lacks bodies.
    pub fn best_incomplete(&self) -> Option<&Entry> {
        self.store
            .incomplete_tips()
            .filter(|entry| entry.chain_weight() > self.tip().chain_weight())
            .max_by_key(|entry| (entry.chain_weight(), std::cmp::Reverse(entry.point.hash)))
    }

    /// How many blocks up to this one are still to be fetched or applied. Full blocks count only
    /// while we are going over to a better chain: those of a lighter one may never be applied.
    pub fn ahead(&self, point: &Point) -> usize {
        let mut count = 0;
        let mut hash = point.hash;
        while let Some(entry) = self.entry(&hash) {
            let is_to_apply =
                self.reorg_target.is_some() && entry.point.height > self.tip().point.height;
            if entry.full && !is_to_apply {
                break;
            }
            count += 1;
            hash = entry.header.header.previous;
        }
        count
    }

    /// Whether a seal is not adopted yet, or we hold a better chain that we have not gone over to.
    /// Unsealed headers without their bodies do not count: see `expects_bodies`.
    pub fn is_behind(&self) -> bool {
        self.has_work() || self.awaits_seal()
    }

    /// Whether the chain has as many unsealed blocks as it may, so that nobody can forge.
    pub(crate) fn is_full(&self) -> bool {
        self.seals.exceeds_unsealed_limit(self.tip().point.height.next())
    }

    /// Whether a header that entered the tree less than a slot ago promises a better chain, whose
    /// bodies are still missing.
    ///
    /// Never wait for this without a deadline. A juror can keep the bodies back, and show a new
    /// header in every slot.
    pub fn expects_bodies(&self, now: Monotonic) -> bool {
        let weight = self.tip().chain_weight();
        self.store.incomplete_tips().any(|entry| {
            entry.chain_weight() > weight && now.since(entry.seen) < self.network.clock.slot_ms
        })
    }

    /// New evidence that jurors forged two blocks for one slot, since the last call.
    pub fn take_equivocations(&mut self) -> Vec<Evidence> {
        std::mem::take(&mut self.first_headers.equivocations)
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
        if self.store.why_invalid(&point.hash).is_some() {
            return HeaderVerdict::Invalid;
        }

        let fields = &header.header;
        let slot_start = self.network.clock.start_of(fields.round, fields.slot);
        if slot_start > now.wall.plus(CLOCK_SKEW_MS_MAX) {
            return HeaderVerdict::Future;
        }
        let Some(parent) = self.store.parent_of(fields, db) else {
            return HeaderVerdict::Orphan;
        };

        let place = Placement { chain: self, point: &point, header: fields, parent: &parent, db };
        if let Some(verdict) = place.check_seals() {
            return verdict;
        }
        if self.seals.exceeds_unsealed_limit(point.height)
            && !self.store.pins.is_last_ancestor(point.hash)
        {
            return HeaderVerdict::Surplus;
        }

        if let Err(why) = self.rules().check_header(&header, &parent.as_parent()) {
            return HeaderVerdict::Refused(why);
        }
        if let Some(verdict) = place.check_parent() {
            return verdict;
        }

        // Only jurors are limited in how many blocks they sign for a slot. A proposer may sign any
        // number without an offence (`proposed.rs`).
        let anchor = parent.as_parent().anchor_of(fields.round);
        let is_by_proposer = fields.is_further() && self.seals.is_by_proposers(&anchor);
        if !is_by_proposer {
            if self.is_surplus(&header) && !is_wanted {
                return HeaderVerdict::Surplus;
            }
            self.first_headers.note(fields, point.hash, self.rule_set());
            self.first_headers.find_equivocation(&header, &self.store.tree, self.rule_set());
        }

        let is_proven = false;
        self.insert(point, header, &parent, is_proven, now.mono, db);
        if self.awaits_seal() {
            self.enforce_if_sealed(&point, db);
        }
        HeaderVerdict::Added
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
        db: &dyn DbView,
    ) {
        let fields = &header.header;
        let anchor = parent.as_parent().anchor_of(fields.round);
        let is_duty = self.seals.beats_at(&anchor).has(fields.round)
            && self.network.clock.is_forging(fields.slot);
        let adds_weight = is_duty
            && !self.seals.is_marked(fields, &anchor)
            && !self.store.forger_has_block_in_round(parent, fields, &self.seals, db);
        let weight = parent.weight + u64::from(adds_weight);

        self.revision += 1;
        self.store.tree.insert(Entry {
            point,
            header,
            weight,
            anchor,
            proven,
            stored: false,
            full: false,
            seen,
        });
        self.store.trim(self.best.tip(), &self.seals);
    }

    /// Stores the messages of a block whose header is in the tree. An error means that they are not
    /// those of the header, or more than any block may have: whoever sent them is to blame.
    pub fn add_body(
        &mut self,
        hash: &BlockHash,
        messages: &[Tx],
        db: &mut Overlay,
    ) -> Result<(), Refusal> {
        if let Some(entry) = self.entry(hash)
            && !entry.stored
        {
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
        let Some(entry) = self.entry(hash) else { return };
        if entry.stored {
            return;
        }

        let point = entry.point;
        let sealed = self.seals.newest_required().height;
        self.declined.decline_if_writer_refused(point, &body.messages, sealed);
        self.revision += 1;
        for entry in self.store.put_body(&point, body, db) {
            self.consider_as_target(entry.point, db);
        }
        // This keeps the body decoded for the events that follow.
        self.body_check(point, || db.body(&point));
    }

    /// Whether a block is on the best chain.
    pub fn is_main(&self, point: &Point, db: &dyn DbView) -> bool {
        self.best.contains(point, db)
    }

    /// The block of the best chain at a height.
    pub fn main_at(&self, height: Height, db: &dyn DbView) -> Option<Point> {
        self.best.at(height, db)
    }

    /// Whether the chain that ends in this block is better than ours.
    pub fn is_better_than_ours(&self, entry: &Entry, db: &dyn DbView) -> bool {
        self.store.is_better(&entry.as_tip(), self.best.tip(), db)
    }

    /// The round of a block, if the block is here with all blocks below it down to the newest seal.
    pub fn round_of_full(&self, point: &Point, db: &dyn DbView) -> Option<Round> {
        if let Some(entry) = self.entry(&point.hash) {
            return (entry.full && entry.point == *point).then_some(entry.header.header.round);
        }

        // A header is written only when all blocks below it are there. But they may have been
        // dropped since, while this one was left over: `path_to` looks.
        let stored = tables::header(db, point)?;
        let is_connected = self.path_to(point, db).is_some();
        is_connected.then_some(stored.header.header.round)
    }

    /// How a block is connected with the best chain. `None` when it or an ancestor is not here, or
    /// when it leaves the best chain below the newest adopted seal.
    fn path_to(&self, point: &Point, db: &dyn DbView) -> Option<ForkPath> {
        let mut blocks = Vec::new();
        let mut fork = *point;
        while !self.is_main(&fork, db) {
            if fork.height <= self.seals.adopted().height {
                return None;
            }
            blocks.push(fork);
            fork = self.store.parent_point(&fork, db)?;
        }
        blocks.reverse();
        Some(ForkPath { fork, blocks })
    }

    /// Whether this block itself is declined.
    pub(crate) fn is_declined(&self, point: &Point) -> bool {
        self.declined.contains_any([*point])
    }

    /// Declines the blocks that come with records of these writers from now on.
    pub(crate) fn set_declined_writers(
        &mut self,
        writers: BTreeSet<RefusedAuthors>,
        db: &dyn DbView,
    ) {
        let has_released_blocks = self.declined.set_writers(writers);
        if has_released_blocks {
            self.revision += 1;
            self.choose_reorg_target(db);
        }
    }
}
