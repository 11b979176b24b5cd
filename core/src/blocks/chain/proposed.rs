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

use super::{Chain, ChainTip, Entry, HeaderVerdict};
use crate::contract::tables::Reader;
use crate::rules::refusal::Refusal;
use crate::rules::sealed::Anchor;
use crate::types::clock::{Round, Slot, Timestamp};
use crate::types::header::Header;
use crate::types::key::PublicKey;
use crate::types::point::{Point, SealRef};

impl Chain {
    /// Whether proposers forge the blocks for records in this round of the best chain.
    pub(crate) fn proposers_forge_in(&self, round: Round) -> bool {
        self.uses_quick_seals() && self.anchor_of(round).state.proposers_forge()
    }

    /// Like `proposers_forge_in`, for the round of this time.
    pub(crate) fn proposers_forge_at(&self, time: Timestamp) -> bool {
        self.network.clock.at(time).is_some_and(|(round, _)| self.proposers_forge_in(round))
    }

    /// Whether a voter may sign two proposals for one view of the next seal without an offence.
    /// Each later block names a seal with the switch then, and cannot hold such evidence.
    pub(crate) fn allows_double_proposals(&self, db: &dyn Reader) -> bool {
        let block = self.tip_at(&self.newest_adopted_seal().point(), db);
        block
            .and_then(|it| self.plans.anchor(&it.seal))
            .is_some_and(|it| it.state.rule_set().allows_double_proposals())
    }

    /// Whether the best chain ends with the final block.
    pub(crate) fn is_tip_final(&self) -> bool {
        self.tip.point == self.newest_adopted_seal().point()
    }

    /// Whether this block is here, and is a proposer's.
    pub(crate) fn is_proposers_block(&self, point: &Point, db: &dyn Reader) -> bool {
        let block = self.header_at(point, db).filter(|it| it.header.is_further());
        block
            .and_then(|_| self.tip_at(point, db))
            .is_some_and(|it| self.is_by_proposers(&it.anchor))
    }

    /// The earliest time that a proposer's block on the final one can have, from `now` on. Our clock
    /// may be behind that of the last forger, or still be in the round that a seal has closed.
    pub(crate) fn next_block_time(&self, now: Timestamp, db: &dyn Reader) -> Timestamp {
        let seal = self.newest_adopted_seal();
        let next_round =
            (!seal.is_quick()).then(|| self.network.clock.start_of(seal.round.next(), Slot(0)));
        self.timestamp_of(&seal.point(), db).max(next_round).map_or(now, |it| it.max(now))
    }

    /// The juror whose block is expected next, with its slot: our tip is the first block of a
    /// beat's forging slot, and a proposer's. The juror forges at once, and the voters wait for it.
    pub(crate) fn awaited_juror(&self, db: &dyn Reader) -> Option<(PublicKey, (Round, Slot))> {
        let (round, slot) = self.tip.at?;
        let is_awaited = self.network.clock.is_forging(slot)
            && self.beats(round).has(round)
            && self.is_proposers_block(&self.tip.point, db)
            && self.parent_tip(&self.tip, db)?.at != self.tip.at;
        is_awaited.then_some(())?;
        let juror =
            self.anchor_of(round).state.active_at(self.plan(round).juror(slot)?)?.public_key;
        Some((juror, (round, slot)))
    }

    /// Whether a header has the mark, and the rules of its round's anchor give the mark a meaning.
    /// Such a block adds no weight, and reveals no secret.
    pub(super) fn is_marked(&self, header: &Header, anchor: &SealRef) -> bool {
        header.is_further()
            && self.anchor_or_newest(anchor).state.rule_set().allows_many_blocks_per_slot()
    }

    /// Whether this is a proposer's block that no certificate names yet.
    pub(super) fn awaits_certificate(&self, entry: &Entry, db: &dyn Reader) -> bool {
        !entry.proven
            && entry.header.header.is_further()
            && self.is_by_proposers(&entry.anchor)
            && !self.is_certified(&entry.point, db)
    }

    /// Checks whether a valid header may stand on its parent now. `None` means no objection.
    pub(super) fn check_place(
        &self,
        point: &Point,
        header: &Header,
        parent: &ChainTip,
        db: &dyn Reader,
    ) -> Option<HeaderVerdict> {
        let is_parent_final = parent.point == self.newest_adopted_seal().point();
        let is_parent_proposed = self.is_proposers_block(&parent.point, db);
        if is_parent_proposed && !is_parent_final {
            return Some(HeaderVerdict::Orphan);
        }
        if !self.is_by_proposers(&parent.as_parent().anchor_of(header.round)) {
            return self.check_same_slot_block(header, parent, db);
        }
        if Some(header.timestamp) < self.timestamp_of(&parent.point, db) {
            return Some(HeaderVerdict::Refused(Refusal::Timestamp));
        }
        if header.is_further() {
            let is_named = self.wanted() == Some(*point) || self.is_certified(point, db);
            return (!is_parent_final || !is_named).then_some(HeaderVerdict::Orphan);
        }
        let is_slot_taken = parent.at == Some((header.round, header.slot)) && !is_parent_proposed;
        is_slot_taken.then_some(HeaderVerdict::Refused(Refusal::Slot))
    }

    /// Lets a proposer's block enter fork choice, now that it has its certificate.
    pub(super) fn admit_certified(&mut self, point: Point, db: &dyn Reader) {
        if self.is_proposers_block(&point, db) && self.tree.mark_proven(&point.hash) {
            self.consider_as_target(point, db);
        }
    }

    /// Whether a seal above the adopted one names this block.
    fn is_certified(&self, point: &Point, db: &dyn Reader) -> bool {
        self.seals.at_height(point.height, db).is_some_and(|seal| seal.block == point.hash)
    }

    /// Whether marked blocks are proposers' blocks in a round with this anchor.
    pub(super) fn is_by_proposers(&self, anchor: &SealRef) -> bool {
        self.anchor_or_newest(anchor).state.proposers_forge()
    }

    /// The state of a seal, or the newest state if that seal is not adopted yet.
    pub(super) fn anchor_or_newest(&self, seal: &SealRef) -> Rc<Anchor> {
        self.plans.anchor(seal).unwrap_or_else(|| self.sealed().clone())
    }
}
