//! Quick seals, and the limit on unsealed blocks (`docs/protocol/19-rules-2.md`).

use super::{Chain, ChainTip, HeaderVerdict};
use crate::blocks::history;
use crate::contract::tables::{self, Reader};
use crate::rules::pace::UNSEALED_ROUNDS_MAX;
use crate::rules::refusal::Refusal;
use crate::rules::state::ChainState;
use crate::rules::written::record_number;
use crate::types::block::BlockBody;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Round, Slot, Timestamp};
use crate::types::header::Header;
use crate::types::point::Point;

impl Chain {
    /// The newest adopted seal, quick or not. Its block is final.
    pub(crate) fn newest_adopted_seal(&self) -> &Checkpoint {
        self.seals.adopted()
    }

    /// Whether quick seals make records final at once, instead of at the end of the round.
    pub(crate) fn uses_quick_seals(&self) -> bool {
        self.sealed().state.min_block_interval_ms().is_some()
    }

    /// The earliest time to seal a round. With quick seals, blocks are forged until its very end.
    pub(crate) fn sealable_at(&self, round: Round) -> Timestamp {
        match self.uses_quick_seals() {
            true => self.network.clock.start_of(round.next(), Slot(0)),
            false => self.network.clock.end_of_forging(round),
        }
    }

    /// Whether a block of this height is too far above the newest certified seal to be forged or
    /// taken.
    pub(crate) fn exceeds_unsealed_limit(&self, height: Height) -> bool {
        let blocks = UNSEALED_ROUNDS_MAX * u64::from(self.network.clock.slots);
        self.rule_set().bounds_unsealed_blocks()
            && height.0 > self.newest_certified().height.0.saturating_add(blocks)
    }

    /// Checks a further block, one in the same slot as its parent. `None` means no objection.
    pub(super) fn check_same_slot_block(
        &self,
        header: &Header,
        parent: &ChainTip,
        db: &dyn Reader,
    ) -> Option<HeaderVerdict> {
        parent.at.filter(|at| *at == (header.round, header.slot))?;
        let pace_ms = self.plans.anchor(&parent.anchor)?.state.min_block_interval_ms()?;
        if header.timestamp < self.timestamp_of(&parent.point, db)?.plus(pace_ms) {
            return Some(HeaderVerdict::Refused(Refusal::Timestamp));
        }
        (parent.point != self.newest_adopted_seal().point()).then_some(HeaderVerdict::Orphan)
    }

    pub(crate) fn timestamp_of(&self, point: &Point, db: &dyn Reader) -> Option<Timestamp> {
        Some(self.header_at(point, db)?.header.timestamp)
    }

    /// The checkpoint that a quick seal of this block would have as the next seal, if the rules
    /// allow one. The block must be on the best chain, or a child of the last final block.
    pub(crate) fn quick_seal_checkpoint(
        &self,
        point: &Point,
        time: Option<Timestamp>,
        db: &dyn Reader,
    ) -> Option<Checkpoint> {
        let (last, header) = (self.newest_adopted_seal(), self.header_at(point, db)?);
        let round = header.header.round;
        let is_of_one_round = header.header.previous == last.block
            || self.is_main(point, db) && self.first_unsealed(db)?.at?.0 == round;
        let history = history::inclusion(db, point.height, point.height.0)?.root(point.hash.0)?;
        let seal = last.next_quick_seal(round, *point, history, time);
        (self.rule_set().has_quick_seals() && is_of_one_round && last.may_precede(&seal))
            .then_some(seal)
    }

    /// The first block of the best chain that is not final.
    pub(crate) fn first_unsealed(&self, db: &dyn Reader) -> Option<ChainTip> {
        self.tip_at(&self.main_at(self.newest_adopted_seal().height.next(), db)?, db)
    }

    /// The highest block that a quick seal can cover, if a record in the covered blocks or a
    /// waiting record needs the seal. A juror forges again in its slot only on a final block.
    pub(crate) fn quick_seal_candidate(
        &self,
        record_waits: bool,
        db: &dyn Reader,
    ) -> Option<Point> {
        let last = self.last_before(self.first_unsealed(db)?.at?.0.next(), db)?.point;
        let has_record = |height: u64| {
            let body = self.main_at(Height(height), db).and_then(|it| tables::body(db, &it));
            body.iter().flatten().any(|message| record_number(message).is_some())
        };
        (record_waits
            || (self.newest_adopted_seal().height.0 + 1..=last.height.0).rev().any(has_record))
        .then_some(last)
    }

    /// Whether a child of the final block is valid. The messages of a block are otherwise checked
    /// only when it joins the best chain. `None` if something cannot be read.
    pub(crate) fn is_valid_child_of_final(&self, point: &Point, db: &dyn Reader) -> Option<bool> {
        if self.is_main(point, db) {
            return Some(true);
        }
        let (header, messages) = self.read_block(point, db)?;
        let undone;
        let state = match self.is_tip_final() {
            true => &self.state,
            false => {
                undone = self.state_at_final_block(db)?;
                &undone
            }
        };
        Some(self.rules().check_body(&header.header, &BlockBody::from(messages), state).is_ok())
    }

    /// The state after the last final block, found by undoing the bounded number above it.
    fn state_at_final_block(&self, db: &dyn Reader) -> Option<ChainState> {
        let mut state = self.state.clone();
        for height in
            (self.newest_adopted_seal().height.0 + 1..=self.tip.point.height.0).rev().map(Height)
        {
            let record = tables::main_record(db, height)?;
            let (signed, messages) = self.read_block(&Point { height, hash: record.hash }, db)?;
            let beats = self.block_beats_on(&state, signed.header.round);
            state.undo_with_beats(beats, &signed.header, &messages, record.undo);
        }
        Some(state)
    }
}

#[cfg(test)]
impl Chain {
    /// Gives a chain without seals rules 2 and a pace.
    pub(crate) fn enable_quick_seals(&mut self, pace_ms: u64) {
        use crate::rules::sealed::Anchor;
        use crate::types::network::{BEAT_ROUNDS, PACE_MS, Setting};

        let mut anchor = Anchor::genesis(&self.network);
        let setting = |(parameter, value)| Setting { parameter, value };
        anchor.state.later_parameters = [(BEAT_ROUNDS, 1), (PACE_MS, pace_ms)].map(setting).into();
        let anchor = std::rc::Rc::new(anchor);
        self.plans.add(anchor.clone());
        self.seals = crate::finality::newest::NewestSeals::new(anchor, &self.network);
    }
}
