//! Switching to the best chain, a bounded number of steps in each event.
//!
//! A better chain may leave ours hundreds of blocks back. If we changed over at once, the node
//! could not answer or vote for all that time, and would write everything in one large batch. So
//! each event does some steps: one block undone, one block applied, or one seal adopted. After each
//! step the state is that of a whole chain. While there is more to do (`has_work`), the node calls
//! `advance` again at once.
//!
//! The messages of a block are checked here, and not when the block comes, because only the state
//! after its parent says whether they are valid. A block with an invalid message is dropped with
//! all that stands on it, and the best of the remaining chains is next.
//!
//! What comes first: a rollback that a seal demands, then the adoption of seals, then the better
//! chain.

use super::best::Reorg;
use super::{Chain, ChainChange};
use crate::contract::event_context::SignatureBudget;
use crate::contract::tables::{self, DbView, Overlay};
use crate::rules::refusal::Refusal;
use crate::types::checkpoint::MANY_MEMBERS;
use crate::types::header::Header;
use crate::types::point::Point;

/// The most blocks that one event undoes or applies. Adopting a seal counts as one block.
const BLOCKS_PER_EVENT_MAX: usize = 128;

impl Chain {
    /// Moves towards the best chain as far as one event may, and returns what has changed.
    pub fn advance(&mut self, db: &mut Overlay, budget: &mut SignatureBudget) -> ChainChange {
        let mut change = ChainChange::default();
        let mut reorg: Option<Reorg> = None;
        self.store.delete_orphan_bodies(db);

        for _ in 0..BLOCKS_PER_EVENT_MAX {
            if let Some(to) = self.finality.pending_rollback_to {
                let can_continue = self.roll_back(&to, db, &mut change);
                if !can_continue {
                    break;
                }
                continue;
            }

            if self.is_adoption_due() {
                let can_continue = self.adopt_next_seal(db, &mut change);
                // A second large state would add megabytes to this event's batch.
                let is_large = self.sealed().state.voters.len() > MANY_MEMBERS;
                if !can_continue || (is_large && !change.sealed.is_empty()) {
                    break;
                }
                continue;
            }

            if self.finality.breach.is_some() {
                break;
            }
            let Some(target) = self.reorg_target else { break };

            // The reorganisation is kept from step to step. To compute it each time would cost the
            // square of its length.
            let remaining = match reorg.take() {
                Some(kept) if kept.target == target => Some(kept),
                _ => self.best.reorg_to(&target, &self.store, db),
            };
            let Some(remaining) = remaining else {
                // A block on the way cannot be read, so the target cannot be reached. The next best
                // chain may be.
                self.reject_branch(target, None, db, &mut change);
                continue;
            };

            reorg = self.step_reorg(remaining, db, budget, &mut change);
            if reorg.is_none() {
                break;
            }
            if self.reorg_target == Some(self.tip().point) {
                self.reorg_target = None;
            }
        }

        self.store.tree.evict_old_blocks(self.best.tip());
        change
    }

    /// One step of a reorganisation: undoes a block or applies one. Returns what is left of it, or
    /// `None` when no more can be done in this event.
    fn step_reorg(
        &mut self,
        mut reorg: Reorg,
        db: &mut Overlay,
        budget: &mut SignatureBudget,
        change: &mut ChainChange,
    ) -> Option<Reorg> {
        if self.tip().point != reorg.fork {
            let Some(undone) = self.best.undo_tip_block(&self.store, &self.seals, db) else {
                // The database could not be read, which the driver notices after this event, or its
                // record is damaged, or the block is sealed and must stay.
                self.reorg_target = None;
                return None;
            };
            change.undone.push(undone);
            return Some(reorg);
        }

        if let Some(point) = reorg.to_apply.pop() {
            reorg.fork = point;
            let is_done = self.apply_or_reject(point, db, budget, change);
            if !is_done {
                return None;
            }
        }
        Some(reorg)
    }

    /// Makes a child of our tip the new tip, or drops its branch if it is invalid or unreadable.
    /// False if it has more signatures than this event may verify.
    fn apply_or_reject(
        &mut self,
        point: Point,
        db: &mut Overlay,
        budget: &mut SignatureBudget,
        change: &mut ChainChange,
    ) -> bool {
        let check = self.body_check(point, || db.body(&point));
        let tip = self.store.tip_at(&point, db);
        let signed = self.store.header_at(&point, db);
        let (Some(check), Some(tip), Some(signed)) = (check, tip, signed) else {
            self.reject_branch(point, None, db, change);
            return true;
        };
        let header = &signed.header;

        // A block that a certified seal proves by its hash is not validated again (§12).
        let is_proven = self.entry(&point.hash).is_some_and(|entry| entry.proven);
        let is_checked = if !is_proven {
            check.advance(self.rules(), header, self.best.state(), budget)
        } else if self.names_other_seal(header, db) {
            Err(Refusal::Seal)
        } else {
            Ok(true)
        };

        match is_checked {
            Ok(false) => return false,
            Ok(true) => {
                let moved = self.best.apply_block(tip, header, check.body.clone(), &self.seals, db);
                change.applied.push(moved);
            }
            Err(why) => self.reject_branch(point, Some(why), db, change),
        }
        true
    }

    /// Whether a block names another seal than we have adopted for that index. A restart on another
    /// chain can prove such a block, and we could compute no state after it.
    fn names_other_seal(&self, header: &Header, db: &dyn DbView) -> bool {
        let named = header.seal;
        let adopted = self.seals.adopted();
        if named.index > adopted.index || named == adopted.seal() {
            return false;
        }
        tables::checkpoint(db, named.index).is_some_and(|held| held.seal() != named)
    }

    /// One step of a rollback (`Finality::pending_rollback_to`): undoes the last block. False when
    /// the event must end, because the block cannot be read or is sealed.
    fn roll_back(&mut self, to: &Point, db: &mut Overlay, change: &mut ChainChange) -> bool {
        if self.tip().point == *to {
            self.finality.pending_rollback_to = None;
            self.reorg_target = None;
            self.choose_reorg_target(db);
            return true;
        }
        let Some(undone) = self.best.undo_tip_block(&self.store, &self.seals, db) else {
            return false;
        };
        change.undone.push(undone);
        true
    }

    /// Drops a block and all its descendants, and turns to the best chain that is left. `why` is
    /// `None` when the block is not invalid, but cannot be read: then it may be fetched again.
    fn reject_branch(
        &mut self,
        point: Point,
        why: Option<Refusal>,
        db: &mut Overlay,
        change: &mut ChainChange,
    ) {
        if let Some(why) = why {
            self.finality.on_refused(&point, why, &self.store, db);
            change.refused.push((point, why));
        }
        self.store.delete_branch(point, why, db);
        self.reorg_target = None;
        self.choose_reorg_target(db);
    }

    /// Looks for the best chain among all full blocks in memory.
    pub(super) fn choose_reorg_target(&mut self, db: &dyn DbView) {
        for full in self.store.tree.full_block_points() {
            self.consider_as_target(full, db);
        }
    }

    /// Makes a full block the target if its chain is better than the present target's, or than ours
    /// when there is none.
    pub(super) fn consider_as_target(&mut self, point: Point, db: &dyn DbView) {
        let Some(entry) = self.entry(&point.hash) else { return };
        if self.awaits_certificate(entry, db) {
            return;
        }
        let candidate = entry.as_tip();
        let best_so_far = match &self.reorg_target {
            Some(target) => self.store.tip_at(target, db).unwrap_or(*self.tip()),
            None => *self.tip(),
        };
        if !self.store.is_better(&candidate, &best_so_far, db) {
            return;
        }

        let fork = std::iter::successors(Some(candidate), |block| self.store.parent_tip(block, db))
            .map(|block| block.point)
            .take_while(|point| !self.is_main(point, db));
        if !self.declined.contains_any(fork) {
            self.reorg_target = Some(point);
        }
    }
}
