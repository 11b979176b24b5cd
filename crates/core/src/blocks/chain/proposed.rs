//! Proposers' blocks: those that a proposer forges for its own proposal
//! (`docs/protocol/24-proposers-blocks.md`).
//!
//! Any voter can sign any number of them, and none is an offence. If they took part in fork choice
//! like the blocks of jurors, one voter could fill the tree and lead everybody's chain. So they are
//! kept apart by three rules:
//!
//! - One is taken only when the voting or a certificate names it, and only on the final block.
//! - It then waits in the tree and in the database, but cannot become our tip before it has its
//!   certificate.
//! - No block is taken on it before it is final.

use std::rc::Rc;

use super::{Chain, Entry};
use crate::contract::tables::{self, DbView};
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::key::PublicKey;
use crate::types::point::Point;

impl Chain {
    /// Whether proposers forge the blocks for records in this round of the best chain.
    pub(crate) fn proposers_forge_in(&self, round: Round) -> bool {
        self.seals.uses_quick_seals() && self.anchor_of(round).state.proposers_forge()
    }

    /// Like `proposers_forge_in`, for the round of this time.
    pub(crate) fn proposers_forge_at(&self, time: Timestamp) -> bool {
        self.network.clock.at(time).is_some_and(|(round, _)| self.proposers_forge_in(round))
    }

    /// Whether a voter may sign two proposals for one view of the next seal without an offence.
    /// That is so once the final block names a seal whose rules allow it. Every later block then
    /// names such a seal too, and cannot hold evidence of two proposals.
    pub(crate) fn allows_double_proposals(&self, db: &dyn DbView) -> bool {
        let Some(block) = self.store.tip_at(&self.seals.adopted().point(), db) else {
            return false;
        };
        let Some(named) = self.seals.plans().anchor(&block.seal) else { return false };
        named.state.rule_set().allows_double_proposals()
    }

    /// Whether the best chain ends with the final block.
    pub(crate) fn is_tip_final(&self) -> bool {
        self.tip().point == self.seals.adopted().point()
    }

    /// Whether this block is here, and is a proposer's.
    pub(crate) fn is_proposers_block(&self, point: &Point, db: &dyn DbView) -> bool {
        let Some(signed) = self.store.header_at(point, db) else { return false };
        if !signed.header.is_further() {
            return false;
        }
        self.store.tip_at(point, db).is_some_and(|block| self.seals.is_by_proposers(&block.anchor))
    }

    /// The earliest time that a proposer's block on the final one can have, from `now` on. Our
    /// clock may be behind that of the last forger, or still be in the round that a seal has
    /// closed.
    pub(crate) fn next_block_time(&self, now: Timestamp, db: &dyn DbView) -> Timestamp {
        let seal = self.seals.adopted();
        let next_round =
            (!seal.is_quick()).then(|| self.network.clock.start_of(seal.round.next(), Slot(0)));
        let final_block_time = self.store.timestamp_of(&seal.point(), db);
        [final_block_time, next_round].into_iter().flatten().fold(now, Timestamp::max)
    }

    /// The juror whose block is expected next, with its slot: our tip is the first block of a
    /// beat's forging slot, and a proposer's. The juror forges at once, and the voters wait for it.
    pub(crate) fn awaited_juror(&self, db: &dyn DbView) -> Option<(PublicKey, (Round, Slot))> {
        let (round, slot) = self.tip().at?;
        let is_awaited = self.network.clock.is_forging(slot)
            && self.beats(round).has(round)
            && self.is_proposers_block(&self.tip().point, db)
            && self.store.parent_tip(self.best.tip(), db)?.at != self.tip().at;
        if !is_awaited {
            return None;
        }

        let anchor = self.anchor_of(round);
        let juror = anchor.state.active_at(self.plan(round).juror(slot)?)?;
        Some((juror.public_key, (round, slot)))
    }

    /// Whether this is a proposer's block that no certificate names yet.
    pub(super) fn awaits_certificate(&self, entry: &Entry, db: &dyn DbView) -> bool {
        !entry.proven
            && entry.header.header.is_further()
            && self.seals.is_by_proposers(&entry.anchor)
            && !self.seals.is_certified(&entry.point, db)
    }

    /// Lets a proposer's block enter fork choice, now that it has its certificate.
    pub(super) fn admit_certified(&mut self, point: Point, db: &dyn DbView) {
        if !self.is_proposers_block(&point, db) {
            return;
        }
        let is_full = self.store.tree.mark_proven(&point.hash);
        if is_full {
            self.consider_as_target(point, db);
        }
    }

    /// Whether a child of the final block is valid. The messages of a block are otherwise checked
    /// only when it joins the best chain. `None` if something cannot be read.
    pub(crate) fn is_valid_child_of_final(&self, point: &Point, db: &dyn DbView) -> Option<bool> {
        if self.is_main(point, db) {
            return Some(true);
        }
        let header = self.store.header_at(point, db)?;
        let check = self.body_check(*point, || Some(Rc::new(tables::body(db, point)?.into())))?;
        let state = if self.is_tip_final() {
            self.best.state()
        } else {
            &self.best.state_at_final_block(&self.store, &self.seals, db)?
        };
        Some(check.is_valid(self.rules(), &header.header, state))
    }
}
