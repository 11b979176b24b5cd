//! Finality: what the tree of blocks has to do when a seal is certified
//! (`docs/protocol.md` §8, §9).
//!
//! A certificate often comes before the block that it is about. The voters may have sealed a block
//! that we have never seen, while our best chain has another block at its height. If we went on
//! until the sealed block is here, we would build on a chain that can never win. So a seal binds us
//! before we have its block:
//!
//! 1. It is **certified** when `finality/certificates.rs` has verified its certificate. From now on
//!    the best chain must go through its block. Conflicting blocks leave the tree with all their
//!    descendants, and `advance` undoes those that are on the best chain (`enforce_seal`).
//! 2. Sync fetches the headers up to the sealed block. Its hash proves them, so nothing else of
//!    them is checked (`unproven`, `add_proven`).
//! 3. `advance` applies these blocks. When the sealed block is on the best chain, and our own state
//!    there is the one that was signed, the seal is **adopted** (§10). Nothing at or below its
//!    block is ever undone. Jurors, voters and the random seed now come from its state.
//!
//! Between certified and adopted the node forges nothing. No peer is blamed for a block that had to
//! leave: it broke no rule. Its messages return to the mempool.
//!
//! Blocks that left the tree stay in the database until the seal is adopted.
//!
//! A certificate that is not adopted yet can still be discarded (§2, §12): when the network file
//! contradicts it, or when it is below a listed checkpoint and a peer shows another one. Keys of
//! former voters may have signed it.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::rc::Rc;

use super::best::ForkPath;
use super::conflicts::SealConflicts;
use super::store::BlockStore;
use super::{Chain, ChainChange};
use crate::contract::tables::{self, DbView, Overlay, StoredHeader, StoredSeal, Table};
use crate::rules::refusal::Refusal;
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Monotonic, SealIndex};
use crate::types::hash::{BlockHash, Hash};
use crate::types::header::SignedHeader;
use crate::types::network::{Listed, Source};
use crate::types::point::{Point, SealRef};

/// How many final further blocks stay in memory, because peers may still announce them.
const FURTHER_BLOCKS_KEPT: u64 = 4;

/// Why this node must stop: two thirds of the voters have signed what its own rules contradict
/// (§10).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Breach {
    /// Our rules refuse a block that the seal of this index, or an earlier one, has made final.
    Refused { index: SealIndex, why: Refusal },
    /// Our own state at the sealed block is not the one that was signed: we get one with the digest
    /// `ours`.
    State { index: SealIndex, ours: Hash },
}

/// Certificates that do not count any more: those of all seals from an index on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Discarded {
    pub index: SealIndex,
    /// Whether the certificates are proven false, so their sender is faulty or on another chain.
    pub is_shown: bool,
}

/// What the certified seals above the newest adopted one still require of the tree.
pub(crate) struct Finality {
    /// The newest certified seal whose header we have had, with all its ancestors. It is never
    /// older than the adopted seal. `Chain::newest_seal_with_block` checks for the header.
    newest_seal_with_header: Checkpoint,
    /// The best chain is to be rolled back to this block: those above it conflict with a seal, or
    /// are of slots that are still to come (`early.rs`).
    pub pending_rollback_to: Option<Point>,
    /// Whether the records for the next adoption could not be read. Then nothing more is adopted
    /// before a restart.
    has_adoption_failed: bool,
    pub breach: Option<Breach>,
    /// The seals that were discarded last, until `take_discarded` reports them.
    discarded_seals: Option<Discarded>,
}

impl Finality {
    pub(crate) fn new(adopted: Checkpoint) -> Finality {
        Finality {
            newest_seal_with_header: adopted,
            pending_rollback_to: None,
            has_adoption_failed: false,
            breach: None,
            discarded_seals: None,
        }
    }

    /// Remembers a breach. The first one stays, because later ones may only be its consequences.
    fn record_breach(&mut self, breach: Breach) {
        self.breach.get_or_insert(breach);
    }

    /// Records that we have the header of this seal's block.
    fn mark_header_known(&mut self, seal: &Checkpoint) {
        if self.newest_seal_with_header.index < seal.index {
            self.newest_seal_with_header = *seal;
        }
    }

    /// Has `advance` roll the best chain back to this block, unless it goes back further already.
    pub(crate) fn schedule_rollback(&mut self, to: Point) {
        if self.pending_rollback_to.is_none_or(|before| to.height < before.height) {
            self.pending_rollback_to = Some(to);
        }
    }

    /// Whether the best chain's block of this height is not about to be rolled back.
    pub(super) fn keeps_height(&self, height: Height) -> bool {
        self.pending_rollback_to.is_none_or(|to| height <= to.height)
    }

    /// Called for each block that our rules refuse. When it is an ancestor of a certified block, or
    /// that block itself, the voters have made final what we hold to be invalid, and the node
    /// cannot go on.
    pub(super) fn on_refused(
        &mut self,
        point: &Point,
        why: Refusal,
        store: &BlockStore,
        db: &dyn DbView,
    ) {
        let newest_known = self.newest_seal_with_header;
        let mut at = newest_known.point();
        while at.height > point.height {
            let Some(below) = store.parent_point(&at, db) else { return };
            at = below;
        }
        if at == *point {
            self.record_breach(Breach::Refused { index: newest_known.index, why });
        }
    }
}

impl Chain {
    /// Index of the newest certified seal that this chain has been told of.
    pub fn certified_index(&self) -> SealIndex {
        self.seals.certified().index
    }

    /// Index and identity of the newest certified seal that this chain has been told of.
    pub fn certified_seal(&self) -> SealRef {
        self.seals.certified().seal()
    }

    /// The newest seal that the best chain has to go through: certified, or listed in the network
    /// file.
    pub fn awaited_seal(&self) -> &Checkpoint {
        self.seals.newest_required()
    }

    /// Whether a certified or listed seal is not adopted yet. Until it is, this node does not
    /// forge, and it cannot check headers that name the seal.
    pub fn awaits_seal(&self) -> bool {
        self.seals.adopted().index < self.awaited_seal().index
    }

    /// Whether the best chain is being rolled back. Until that is done, our tip may not go through
    /// the newest certified seal.
    pub fn is_rolling_back(&self) -> bool {
        self.finality.pending_rollback_to.is_some()
    }

    /// Why this node must stop, if it must.
    pub fn breach(&self) -> Option<&Breach> {
        self.finality.breach.as_ref()
    }

    /// Adds a certified seal. From now on the best chain has to go through its block. Seals come in
    /// the order of their indices, without gaps; `advance` does the rollback and the adoption that
    /// follow.
    pub fn certified(&mut self, seal: &Checkpoint, db: &dyn DbView) {
        let is_added = self.seals.add_certified(seal);
        if !is_added {
            return;
        }
        if let Some(why) = self.store.why_invalid(&seal.block) {
            self.finality.record_breach(Breach::Refused { index: seal.index, why });
        }
        self.enforce_seal(seal, db);

        let has_released_blocks = self.declined.forget_up_to(self.seals.newest_required().height);
        if has_released_blocks && !self.is_rolling_back() {
            self.choose_reorg_target(db);
        }
    }

    /// Which headers sync has to fetch next: from the block of the first checkpoint, which is here,
    /// up to that of the second, which is not. The second is the next certified seal. `None` when
    /// no certified block is missing, or this version could not adopt it.
    pub fn unproven(&self, db: &dyn DbView) -> Option<(Checkpoint, Checkpoint)> {
        if self.needs_update() {
            return None;
        }
        let newest_known = self.newest_seal_with_block(db);
        Some((newest_known, self.seal_after(newest_known.index, db)?))
    }

    /// The newest certified seal whose block is here, and with it all headers below.
    fn newest_seal_with_block(&self, db: &dyn DbView) -> Checkpoint {
        let newest = self.finality.newest_seal_with_header;
        if self.knows(&newest.point(), db) {
            return newest;
        }
        // The block was dropped, so start again from the adopted seal, whose block stays.
        *self.seals.adopted()
    }

    /// The certified seal after an index, if there is one.
    pub fn seal_after(&self, index: SealIndex, db: &dyn DbView) -> Option<Checkpoint> {
        self.seals.certified_after(index, db)
    }

    /// Adds headers that sync has found to be proven: each is the parent of the next, and the last
    /// is a certified block or an ancestor of one. Nothing else of them is checked.
    pub fn add_proven(&mut self, now: Monotonic, headers: Vec<SignedHeader>, db: &dyn DbView) {
        self.finality.newest_seal_with_header = self.newest_seal_with_block(db);

        for header in headers {
            let point = header.point();
            if self.knows(&point, db) {
                let is_full = self.store.tree.mark_proven(&point.hash);
                if is_full {
                    self.consider_as_target(point, db);
                }
                continue;
            }

            if let Some(why) = self.store.why_invalid(&point.hash) {
                // The voters have sealed a chain with a block that we have found invalid.
                let Some((_, next_seal)) = self.unproven(db) else { return };
                self.finality.record_breach(Breach::Refused { index: next_seal.index, why });
                return;
            }

            let Some(parent) = self.store.parent_of(&header.header, db) else { return };
            let is_proven = true;
            self.insert(point, Rc::new(header), &parent, is_proven, now, db);
        }

        // Enforce, in their order, the certified seals whose headers are here now.
        while let Some(seal) = self.seal_after(self.finality.newest_seal_with_header.index, db) {
            if !self.knows(&seal.point(), db) {
                break;
            }
            self.enforce_seal(&seal, db);
            if self.finality.newest_seal_with_header.index < seal.index {
                // No path to its block was found, so the next pass would try the same seal again.
                break;
            }
        }
    }

    /// Called for each new header while a certified seal is not adopted: the header may be the
    /// sealed block that we lack.
    pub(super) fn enforce_if_sealed(&mut self, point: &Point, db: &dyn DbView) {
        if let Some(seal) = self.seals.at_height(point.height, db)
            && seal.block == point.hash
        {
            self.enforce_seal(&seal, db);
        }
    }

    /// Replays at start the stored seals that are certified but not adopted.
    pub(super) fn load_finality(&mut self, db: &dyn DbView) -> Result<(), &'static str> {
        let adopted = *self.seals.adopted();
        let last_index =
            tables::last_seal(db)?.map_or(SealIndex::GENESIS, |stored| stored.checkpoint().index);
        for index in (adopted.index + 1).through(last_index) {
            let seal = tables::seal(db, index).ok_or("a record of table seals")?;
            self.certified(seal.checkpoint(), db);
        }
        Ok(())
    }

    /// Drops the blocks that conflict with a certified seal, and sets how far the best chain is
    /// rolled back.
    fn enforce_seal(&mut self, seal: &Checkpoint, db: &dyn DbView) {
        let path = self.path_to(&seal.point(), db);
        let is_followed = path.as_ref().is_some_and(|path| path.fork == seal.point());
        if is_followed {
            // The sealed block is on the best chain and has to stay there. A rollback may be about
            // to undo it, because its slot has not begun by our clock (`early.rs`).
            self.finality.pending_rollback_to.take_if(|to| to.height < seal.height);
        }

        let conflicts = SealConflicts { chain: self, seal, path: path.as_ref(), db };
        if let Some(to) = conflicts.rollback_target() {
            self.finality.schedule_rollback(to);
        }

        if let Some(path) = &path {
            self.finality.mark_header_known(seal);
            let was_trimmed = self.store.tree.take_trimmed_flag();
            let has_left_memory = self.entry(&seal.block).is_none() && !is_followed;
            let is_cut_short = is_followed && self.is_rolling_back();
            if was_trimmed || has_left_memory || is_cut_short {
                // The sealed block, or blocks above it, may be in the database only: they left the
                // memory while other chains were better, or were too old to be read at the last
                // start. They are candidates for the best chain now.
                self.load_tree(path.fork.height.next(), db);
            }
        }

        self.drop_conflicting(seal, path.as_ref(), db);
        if !is_followed {
            self.admit_certified(seal.point(), db);
        }

        // Trim only after the conflicting blocks are gone: the sealed block's chain may have been
        // the lightest of all.
        self.store.trim(self.best.tip(), &self.seals);
    }

    /// Drops the blocks in memory that conflict with a seal, and all their descendants.
    fn drop_conflicting(&mut self, seal: &Checkpoint, path: Option<&ForkPath>, db: &dyn DbView) {
        let conflicts = SealConflicts { chain: self, seal, path, db };
        let conflicting = self.store.tree.entries().filter(|entry| conflicts.contains(entry));
        let roots: Vec<BlockHash> = conflicting.map(|entry| entry.point.hash).collect();
        if roots.is_empty() {
            return;
        }
        for root in roots {
            self.store.forget_branch(&root);
        }
        self.reorg_target = None;
        if self.finality.pending_rollback_to.is_none() {
            self.choose_reorg_target(db);
        }
    }

    /// Whether the best chain, which holds a sealed block, goes on from it with a block that may
    /// not follow the seal.
    pub(super) fn has_forbidden_child(&self, seal: &Checkpoint, db: &dyn DbView) -> bool {
        let Some(child) = self.main_at(seal.height.next(), db) else { return false };
        let Some(signed) = self.store.header_at(&child, db) else { return false };
        self.seals.is_forbidden_child(seal, &signed.header)
    }

    /// Whether we have all headers up to the block of the newest listed checkpoint. Also true
    /// without such a checkpoint.
    pub fn is_trusted_path_known(&self) -> bool {
        self.seals
            .unadopted_listed_seal()
            .is_none_or(|listed| self.finality.newest_seal_with_header.index >= listed.index)
    }

    /// Whether a seal is below the newest listed checkpoint, not adopted, and not listed itself.
    pub fn is_unconfirmed(&self, index: SealIndex) -> bool {
        let is_below_listed =
            self.seals.unadopted_listed_seal().is_some_and(|listed| index < listed.index);
        is_below_listed
            && index > self.seals.adopted().index
            && self.network.listed(index).is_none()
    }

    /// Forgets all certified seals above the adopted one. `is_shown` marks them as proven false.
    pub fn discard(&mut self, is_shown: bool) {
        self.seals.forget_unadopted();
        let adopted = *self.seals.adopted();
        self.finality.newest_seal_with_header = adopted;
        self.finality.discarded_seals = Some(Discarded { index: adopted.index + 1, is_shown });
    }

    /// A peer shows another certificate than we hold. If ours have not led to the listed checkpoint
    /// yet, they may be the false ones, and are discarded.
    pub fn distrust_certificates(&mut self) {
        if self.is_unconfirmed(self.certified_index()) {
            let is_shown = false;
            self.discard(is_shown);
        }
    }

    /// The seals that were discarded since the last call. The caller forgets them, too, and fetches
    /// others.
    pub fn take_discarded(&mut self) -> Option<Discarded> {
        self.finality.discarded_seals.take()
    }

    /// Whether the best chain has reached the block of the next seal, and nothing keeps us from
    /// adopting it.
    pub(super) fn is_adoption_due(&self) -> bool {
        let finality = &self.finality;
        let height = self.tip().point.height;
        let held_up = finality.has_adoption_failed
            || finality.breach.is_some()
            || self.is_rolling_back()
            || self.needs_update();
        !held_up && self.seals.next_to_adopt().is_some_and(|next| next.height <= height)
    }

    /// Adopts the next seal. False when nothing more can be done in this event: the state takes
    /// more events to compute, cannot be computed, or is not the one that was signed.
    pub(super) fn adopt_next_seal(&mut self, db: &mut Overlay, change: &mut ChainChange) -> bool {
        let Some(seal) = self.seals.next_to_adopt().copied() else { return false };
        let Some(stored) = self.read_followed_seal(&seal, db) else {
            self.finality.has_adoption_failed = true;
            return false;
        };
        if seal.is_quick() {
            return self.adopt_quick_seal(&seal, db);
        }

        // If the seal was decided here, the voting has computed its state already.
        let decided = self.decided_state.take().filter(|(checkpoint, _)| *checkpoint == seal);
        let state = match decided {
            Some((_, state)) => Some(Rc::unwrap_or_clone(state)),
            None => self.compute_matching_state(&seal, &stored, db),
        };
        let Some(state) = state else { return false };
        // The builder cannot go on from a new seal, and takes megabytes among thousands of members.
        self.cached_builder.take();

        let height_before = self.seals.adopted().height;
        self.keep_draws(&seal, db);
        self.set_sealed(Anchor::new(seal, state), db);
        self.delete_conflicting_blocks(height_before, db);
        change.sealed.push(seal);
        true
    }

    /// Reads a certified seal, if the best chain agrees with it. It should, because it has gone
    /// back to the block of every certified seal.
    fn read_followed_seal(&self, seal: &Checkpoint, db: &dyn DbView) -> Option<StoredSeal> {
        if !self.is_main(&seal.point(), db) || self.has_forbidden_child(seal, db) {
            return None;
        }
        tables::seal(db, seal.index)
    }

    /// The state of the next round seal, if our blocks lead to it. If they lead to another one or
    /// cannot be read, that is noted.
    fn compute_matching_state(
        &mut self,
        seal: &Checkpoint,
        stored: &StoredSeal,
        db: &dyn DbView,
    ) -> Option<SealedState> {
        let progress_before = self.state_progress();
        let Some(state) = self.compute_state_of(seal, stored, db) else {
            // Either there are more blocks than one event may read, or one cannot be read.
            self.finality.has_adoption_failed = self.state_progress() == progress_before;
            return None;
        };

        let ours = state.checkpoint(seal.index, seal.height, seal.block);
        if ours != *seal {
            self.finality.record_breach(Breach::State { index: seal.index, ours: ours.state });
            return None;
        }
        Some(state)
    }

    /// The state that follows from our blocks for the next round seal. `None` while that takes more
    /// events, or if a block cannot be read.
    fn compute_state_of(
        &self,
        seal: &Checkpoint,
        stored: &StoredSeal,
        db: &dyn DbView,
    ) -> Option<SealedState> {
        // A seal brings its registry if that is new. On a ledger network we take it as it is, and
        // elsewhere it must follow from the blocks.
        let new_registry = match self.network.source {
            Source::Ledger => stored.seal.registry.as_deref(),
            Source::Members => None,
        };
        let mut state = self.state_with(&seal.point(), new_registry, db)?;

        let listed = self.network.listed(seal.index);
        if let Some(Listed { voters: Some(voters), parameters, .. }) = listed {
            state.bring((voters, *parameters), &self.sealed().state, &self.network);
        }
        Some(state)
    }

    /// Adopts a quick seal. No state is stored for it, so it is adopted again after a restart.
    fn adopt_quick_seal(&mut self, seal: &Checkpoint, db: &mut Overlay) -> bool {
        if self.quick_seal_checkpoint(&seal.point(), seal.vouched_time(), db) != Some(*seal) {
            let ours = self.sealed().checkpoint.state;
            self.finality.record_breach(Breach::State { index: seal.index, ours });
            return false;
        }

        let height_before = self.seals.adopted().height;
        self.seals.adopt(*seal, None, db);
        self.finality.mark_header_known(seal);
        self.delete_conflicting_blocks(height_before, db);
        self.first_headers.forget_up_to(seal);

        // A round can have thousands of further blocks, and each seal looks at all blocks in
        // memory. So an old one is evicted with each seal.
        let old_height = Height(seal.height.0.saturating_sub(FURTHER_BLOCKS_KEPT));
        if let Some(hash) = tables::main_hash(db, old_height)
            && self.entry(&hash).is_some_and(|entry| entry.header.header.is_further())
        {
            self.store.tree.evict_one(hash, self.best.tip());
        }
        true
    }

    /// Makes a seal and its state the new base: of plans, of the chain's state, and of the next
    /// seal.
    fn set_sealed(&mut self, anchor: Anchor, db: &mut Overlay) {
        let seal = anchor.checkpoint;
        let anchor = Rc::new(anchor);
        db.put(Table::States, tables::index_key(seal.index), &anchor.state);
        db.put(Table::Figures, seal.round.0.to_be_bytes().to_vec(), &anchor.state.figures);
        self.seals.adopt(seal, Some(anchor), db);
        self.first_headers.forget_before(seal.round);

        if let Some(block) = self.store.tip_at(&seal.point(), db) {
            // No later block may name an older seal than this one does. The oldest state still
            // needed is that of the seal on which the round of this block stands: its messages are
            // judged by it.
            self.seals.forget_states(block.anchor.index, db);
            if block.point == self.tip().point {
                self.best.reset_to_sealed(block, &self.seals.anchor().state);
            }
        }
        self.finality.mark_header_known(&seal);
    }

    /// Deletes the blocks that conflict with the seal just adopted: up to its height all that are
    /// not on the best chain. If no later seal is certified, also those above that do not descend
    /// from its block. Otherwise the adoption of the later seals deletes them. `from` is the height
    /// of the seal before, below which this has been done already.
    fn delete_conflicting_blocks(&mut self, from: Height, db: &mut Overlay) {
        let up_to = if self.awaits_seal() { self.seals.adopted().height } else { Height(u64::MAX) };
        self.delete_conflicting_blocks_between(from, up_to, db);
    }

    /// Deletes the conflicting blocks that were left to a later seal, which will not be adopted.
    pub(crate) fn delete_leftover_blocks(&mut self, db: &mut Overlay) {
        // If the network file lists a restart in the place of our seal, our own best chain would
        // count as conflicting.
        let seal = *self.seals.adopted();
        let is_ours_listed =
            self.network.listed(seal.index).is_none_or(|listed| listed.checkpoint == seal);
        // The restart may have led the best chain onto such blocks. The next seal rolls them back.
        if is_ours_listed && !self.has_forbidden_child(&seal, db) {
            self.delete_conflicting_blocks_between(seal.height, Height(u64::MAX), db);
        }
    }

    /// Deletes the blocks above `from`, and no higher than `up_to`, that conflict with the adopted
    /// seal. Chooses another target for the best chain if the present one is among them.
    fn delete_conflicting_blocks_between(&mut self, from: Height, up_to: Height, db: &mut Overlay) {
        let seal = *self.seals.adopted();
        let mut survivors = BlocksSurvivingSeal {
            height: from,
            at_previous_height: BTreeSet::new(),
            at_height: BTreeSet::new(),
        };
        // A round seal can be of the block of the quick seal before it.
        if from == seal.height {
            survivors.at_height.insert(seal.block);
        }

        let mut key = tables::height_key(from.next());
        while let Some((found, value)) = db.next(Table::Headers, &key) {
            let Some(point) = tables::parse_point_key(&found) else { break };
            if point.height > up_to {
                break;
            }

            survivors.advance_to(point.height);
            let stays = if point.height <= seal.height {
                self.main_at(point.height, db) == Some(point)
            } else {
                self.stays_above_seal(&value, &survivors)
            };
            if stays {
                survivors.at_height.insert(point.hash);
            } else {
                self.store.delete_branch(point, None, db);
            }

            // Go on with the smallest key after this one.
            key = found;
            key.push(0);
        }

        let is_target_deleted = self.reorg_target.is_some_and(|target| !self.knows(&target, db));
        if is_target_deleted {
            self.reorg_target = None;
            self.choose_reorg_target(db);
        }
    }

    /// Whether a block above the adopted seal descends from its block, and the seal allows that.
    /// `row` is the block's row in the table of headers.
    fn stays_above_seal(&self, row: &[u8], survivors: &BlocksSurvivingSeal) -> bool {
        let Some(stored) = tables::parse::<StoredHeader>(row) else { return false };
        let header = &stored.header.header;
        let seal = self.seals.adopted();
        if header.previous == seal.block && self.seals.is_forbidden_child(seal, header) {
            return false;
        }
        survivors.at_previous_height.contains(&header.previous)
    }
}

/// The blocks that survive a seal at one height and at the height below. A block above the sealed
/// one survives only if its parent does.
struct BlocksSurvivingSeal {
    height: Height,
    at_previous_height: BTreeSet<BlockHash>,
    at_height: BTreeSet<BlockHash>,
}

impl BlocksSurvivingSeal {
    fn advance_to(&mut self, to: Height) {
        while self.height < to {
            self.height = self.height.next();
            self.at_previous_height = std::mem::take(&mut self.at_height);
            if self.at_previous_height.is_empty() {
                // No block survives at this height, so none above it can.
                self.height = to;
            }
        }
    }
}
