//! Candidates and verdicts for quick seals and late views (`docs/protocol.md` §10, §19).
//!
//! In early views a voter prepares only what is on its best chain, so a seal needs the forks to
//! converge. In late views it prepares any valid *step*, whatever its chain: a seal of one more
//! block, or of the final block's round. Then one honest proposer and one fetched block are enough.
//!
//! A proposer's block (§24) is a step in any view, since it is on nobody's best chain before its
//! seal.

#[cfg(test)]
mod tests;

use super::{ProposalCheck, ProposalCheckInputs, SealCandidate, VerdictCacheKey};
use crate::blocks::chain::Chain;
use crate::consensus::proposals::Verdict;
use crate::contract::tables::{self, DbView};
use crate::rules::pace::FIRST_SINGLE_BLOCK_VIEW;
use crate::rules::validity::CLOCK_SKEW_MS_MAX;
use crate::rules::written::record_number;
use crate::types::checkpoint::Checkpoint;
use crate::types::clock::{Height, Now, Timestamp};
use crate::types::key::PublicKey;
use crate::types::point::Point;

impl ProposalCheck {
    /// What we propose in a late view: the next block, or else the end of the final block's round.
    pub(super) fn late_view_candidate(
        &mut self,
        cache_key: &VerdictCacheKey,
        inputs: ProposalCheckInputs,
    ) -> Option<SealCandidate> {
        let ProposalCheckInputs { chain, db, .. } = inputs;
        if let Some(next) = chain.first_unsealed(db)
            && let Some(present) = chain.quick_seal_checkpoint(&next.point, None, db)
        {
            return Some(SealCandidate { present, with_new_registry: None });
        }
        self.round_end_candidate(cache_key, inputs)
    }

    /// The round seal of the final block, if it has only a quick seal and its round is finished.
    pub(super) fn round_end_candidate(
        &mut self,
        cache_key: &VerdictCacheKey,
        inputs: ProposalCheckInputs,
    ) -> Option<SealCandidate> {
        let adopted = inputs.chain.seals().adopted();
        let is_round_over = Some(adopted.round) <= cache_key.last_finished_round;
        if !adopted.is_quick() || !is_round_over {
            return None;
        }
        self.round_seal_candidate(adopted.round, adopted.point(), inputs)
    }

    /// What we think of a quick seal whose block is here. We prepare it only if we have computed
    /// every field ourselves.
    pub(super) fn quick_seal_verdict(
        &mut self,
        seal: &Checkpoint,
        proposer: Option<PublicKey>,
        cache_key: &VerdictCacheKey,
        inputs: ProposalCheckInputs,
    ) -> Verdict {
        let ProposalCheckInputs { now, chain, db, .. } = inputs;
        let point = seal.point();
        let Some(forged) = chain.store().timestamp_of(&point, db) else { return Verdict::Unknown };
        let slot_ms = chain.network().clock.slot_ms;
        if forged > now.wall.plus(CLOCK_SKEW_MS_MAX + slot_ms) {
            return Verdict::Unknown;
        }

        let is_time_asked = seal.vouched_time().is_some() && !cache_key.is_late_view;
        let vouches = is_time_asked && is_within(slot_ms, forged, now);
        let time = if vouches { Some(forged) } else { None };
        let is_right = chain.quick_seal_checkpoint(&point, time, db) == Some(*seal);

        if is_right && self.would_seal_block(point, proposer, cache_key, inputs) {
            Verdict::Acceptable
        } else if chain.has_work() {
            // The block may be about to join our chain.
            Verdict::Unknown
        } else {
            Verdict::Sound
        }
    }

    /// Whether we would give this block a quick seal in the present view.
    fn would_seal_block(
        &mut self,
        point: Point,
        proposer: Option<PublicKey>,
        cache_key: &VerdictCacheKey,
        inputs: ProposalCheckInputs,
    ) -> bool {
        let ProposalCheckInputs { chain, db, .. } = inputs;
        if chain.is_proposers_block(&point, db) {
            may_prepare_proposers_block(&point, proposer, cache_key, inputs)
                && self.is_valid_step(point, chain, db)
        } else if cache_key.is_late_view {
            self.is_valid_step(point, chain, db)
        } else {
            chain.seals().uses_quick_seals() && chain.is_main(&point, db)
        }
    }

    /// Whether a block is a valid child of the final one, and has no record that we refuse.
    fn is_valid_step(&mut self, child: Point, chain: &Chain, db: &dyn DbView) -> bool {
        if child.height != chain.seals().adopted().height.next() || chain.is_declined(&child) {
            return false;
        }
        if let Some((validated, is_valid)) = self.last_validated
            && validated == child
        {
            return is_valid;
        }

        let validity = chain.is_valid_child_of_final(&child, db);
        self.last_validated = validity.map(|is_valid| (child, is_valid));
        validity == Some(true)
    }
}

/// Whether a proposer's block has the right forger and time, and may take the place of our tip.
/// None of this counts once the block has a prepare quorum.
fn may_prepare_proposers_block(
    point: &Point,
    proposer: Option<PublicKey>,
    cache_key: &VerdictCacheKey,
    inputs: ProposalCheckInputs,
) -> bool {
    let ProposalCheckInputs { now, chain, db, .. } = inputs;
    let Some(block) = chain.store().header_at(point, db) else { return false };
    let forged = block.header.timestamp;
    let latest = chain.next_block_time(now.wall.plus(CLOCK_SKEW_MS_MAX), db);
    Some(block.header.forger) == proposer
        && forged <= latest
        && now.wall.since(forged) <= chain.network().clock.slot_ms
        // Otherwise any proposer could drop the jurors' blocks of a beat, with their secrets.
        && (cache_key.is_late_view || chain.is_tip_final())
}

/// The quick seal of jurors' blocks that we would propose in an early view.
pub(super) fn early_view_candidate(
    cache_key: &VerdictCacheKey,
    inputs: ProposalCheckInputs,
) -> Option<SealCandidate> {
    let ProposalCheckInputs { now, chain, db, .. } = inputs;
    if !chain.seals().uses_quick_seals() {
        return None;
    }
    let point = quick_seal_candidate(chain, cache_key.is_tip_in_the_way, db)?;
    let present = chain.quick_seal_checkpoint(&point, fresh_time(&point, now, chain, db), db)?;
    Some(SealCandidate { present, with_new_registry: None })
}

/// The quick seal that we propose for a block which we have forged for this view.
pub(in crate::consensus) fn proposers_block_checkpoint(
    point: &Point,
    view: u32,
    now: Now,
    chain: &Chain,
    db: &dyn DbView,
) -> Option<Checkpoint> {
    let fresh = fresh_time(point, now, chain, db);
    let time = if view < FIRST_SINGLE_BLOCK_VIEW { fresh } else { None };
    chain.quick_seal_checkpoint(point, time, db)
}

/// The time of a block, unless that is more than half a slot from now: the voters might refuse to
/// vouch for it then.
fn fresh_time(point: &Point, now: Now, chain: &Chain, db: &dyn DbView) -> Option<Timestamp> {
    let forged = chain.store().timestamp_of(point, db)?;
    is_within(chain.network().clock.slot_ms / 2, forged, now).then_some(forged)
}

fn is_within(ms: u64, time: Timestamp, now: Now) -> bool {
    time.0.abs_diff(now.wall.0) <= ms
}

/// The highest block that a quick seal can cover, if a record in the covered blocks or a
/// waiting record needs the seal. A juror forges again in its slot only on a final block.
fn quick_seal_candidate(chain: &Chain, record_waits: bool, db: &dyn DbView) -> Option<Point> {
    let (round, _) = chain.first_unsealed(db)?.at?;
    let last = chain.last_before(round.next(), db)?.point;
    if record_waits {
        return Some(last);
    }

    let covered = chain.seals().adopted().height.0 + 1..=last.height.0;
    let covers_record = covered.rev().any(|height| has_record(Height(height), chain, db));
    covers_record.then_some(last)
}

/// Whether the block of our best chain at this height has a record.
fn has_record(height: Height, chain: &Chain, db: &dyn DbView) -> bool {
    let Some(point) = chain.main_at(height, db) else { return false };
    let Some(body) = tables::body(db, &point) else { return false };
    body.iter().any(|message| record_number(message).is_some())
}
