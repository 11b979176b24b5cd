//! Whether a new header may stand on its parent now. Unlike its validity, that depends on what this
//! node has seen of seals and votes (`finality.rs`, `proposed.rs`).

use super::{Chain, ChainTip, HeaderVerdict};
use crate::contract::tables::DbView;
use crate::rules::refusal::Refusal;
use crate::types::header::Header;
use crate::types::point::Point;

/// A header that is not in the tree yet, with its parent.
pub(super) struct Placement<'a> {
    pub chain: &'a Chain,
    pub point: &'a Point,
    pub header: &'a Header,
    pub parent: &'a ChainTip,
    pub db: &'a dyn DbView,
}

impl Placement<'_> {
    /// Checks a header against the seals, before its other checks. Returns a verdict when it cannot
    /// be taken, and nothing when no seal is against it.
    pub(super) fn check_seals(&self) -> Option<HeaderVerdict> {
        let Placement { chain, point, header, db, .. } = *self;
        let parent = &self.parent.point;
        let conflicting = Some(HeaderVerdict::Refused(Refusal::ConflictsWithSeal));

        if point.height <= chain.seals.adopted().height {
            return conflicting;
        }
        let is_rival_listed = chain.network.checkpoints.iter().any(|listed| {
            listed.checkpoint.height == point.height && listed.checkpoint.block != point.hash
        });
        if is_rival_listed {
            return conflicting;
        }

        // The rest concerns seals that are certified, but not adopted yet.
        if !chain.awaits_seal() {
            return None;
        }
        if chain.seals.at_height(point.height, db).is_some_and(|seal| seal.block != point.hash) {
            return conflicting;
        }
        let below = chain.seals.at_height(parent.height, db);
        if below.is_some_and(|seal| seal.point() == *parent && seal.closes(header.round)) {
            return Some(HeaderVerdict::Refused(Refusal::RoundSealed));
        }

        if chain.entry(&parent.hash).is_some() {
            return None;
        }
        // A parent in memory is good: whatever conflicts with a seal leaves the memory when the
        // seal is certified. A parent that is only in the database may be left over from a chain
        // that was dropped. It is good when it is on the best chain and is not about to be rolled
        // back.
        if !chain.is_main(parent, db) {
            return Some(HeaderVerdict::Orphan);
        }
        if chain.finality.keeps_height(parent.height) { None } else { conflicting }
    }

    /// Checks whether a valid header may stand on its parent now. `None` means no objection.
    pub(super) fn check_parent(&self) -> Option<HeaderVerdict> {
        let Placement { chain, point, header, parent, db } = *self;
        let is_parent_final = parent.point == chain.seals.adopted().point();
        let is_parent_proposed = chain.is_proposers_block(&parent.point, db);
        if is_parent_proposed && !is_parent_final {
            // No block is taken on a proposer's block before that one is final.
            return Some(HeaderVerdict::Orphan);
        }

        let anchor = parent.as_parent().anchor_of(header.round);
        if !chain.seals.is_by_proposers(&anchor) {
            return self.check_same_slot_block();
        }

        // The rest holds where proposers forge (§24).
        let parent_time = chain.store.timestamp_of(&parent.point, db);
        if parent_time.is_some_and(|time| header.timestamp < time) {
            return Some(HeaderVerdict::Refused(Refusal::Timestamp));
        }

        // A proposer can sign any number of blocks, so we take only one that the voting or a
        // certificate names.
        let is_proposed = header.is_further();
        if is_proposed {
            let is_named_by_voters =
                chain.wanted() == Some(*point) || chain.seals.is_certified(point, db);
            if is_parent_final && is_named_by_voters {
                return None;
            }
            return Some(HeaderVerdict::Orphan);
        }

        // A juror's block may share its slot only with a proposer's.
        let shares_slot = parent.at == Some((header.round, header.slot));
        if shares_slot && !is_parent_proposed {
            return Some(HeaderVerdict::Refused(Refusal::Slot));
        }
        None
    }

    /// Checks a further block, one in the same slot as its parent. `None` means no objection.
    fn check_same_slot_block(&self) -> Option<HeaderVerdict> {
        let Placement { chain, header, parent, db, .. } = *self;
        if parent.at != Some((header.round, header.slot)) {
            return None;
        }

        let anchor = chain.seals.plans().anchor(&parent.anchor)?;
        let pace_ms = anchor.state.min_block_interval_ms()?;
        let parent_time = chain.store.timestamp_of(&parent.point, db)?;
        if header.timestamp < parent_time.plus(pace_ms) {
            return Some(HeaderVerdict::Refused(Refusal::Timestamp));
        }
        if parent.point != chain.seals.adopted().point() {
            return Some(HeaderVerdict::Orphan);
        }
        None
    }
}
