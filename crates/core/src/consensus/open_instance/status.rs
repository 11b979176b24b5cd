//! Tells how far the voting is, and whose votes it lacks.

use super::OpenInstance;
use crate::contract::status::OpenSeal;
use crate::rules::names::Names;
use crate::rules::pace::FIRST_SINGLE_BLOCK_VIEW;
use crate::types::clock::Monotonic;
use crate::types::key::PublicKey;
use crate::types::network::RuleSet;

/// The most silent voters that the status lists.
const MISSING_VOTERS_SHOWN_MAX: usize = 16;
/// The voting stands still when nothing has happened in it for this many slots. No time-out of a
/// step is longer than one slot.
const STANDSTILL_SLOTS: u64 = 2;

impl OpenInstance {
    /// The voters that take no part in this instance. `None` until all have had time to vote.
    pub(crate) fn absent_voters(&self, now: Monotonic) -> Option<Vec<PublicKey>> {
        if !self.is_standstill_time_over(now, self.started?) {
            return None;
        }

        // A voter may have fallen mute after its first votes, which only the turnout of the present
        // step shows. That turnout can be trusted once more than a third have done the step, since
        // every running voter follows more than a third into their view.
        let votes = self.instance.votes();
        let of_step = votes.turnout_of_step();
        let stands_still = self.is_standstill_time_over(now, self.last_progress_at);
        let turnout = if of_step.percent > 33 && stands_still { of_step } else { votes.turnout() };
        let absent = turnout.missing.iter().filter_map(|position| self.voter_key(*position));
        Some(absent.copied().collect())
    }

    fn is_standstill_time_over(&self, now: Monotonic, since: Monotonic) -> bool {
        now.since(since) >= STANDSTILL_SLOTS * self.slot_ms
    }

    fn voter_key(&self, position: u16) -> Option<&PublicKey> {
        Some(&self.electorate.voter(position)?.public_key)
    }

    /// Reports how far the voting is, and who has not voted. `runs` says of such a voter whether it
    /// is known to be running.
    pub(crate) fn status(
        &self,
        now: Monotonic,
        names: Names<'_>,
        rules: RuleSet,
        runs: &dyn Fn(&PublicKey) -> bool,
    ) -> Option<OpenSeal> {
        let view = self.instance.view()?;
        let open_ms = now.since(self.started?);

        // While the voting goes on, some votes are always on their way, so we name only voters that
        // have been silent for a whole view. But when too many have left in the middle of a view,
        // that view never ends. Then we name those whose vote it lacks.
        let votes = self.instance.votes();
        let stands_still = self.is_standstill_time_over(now, self.last_progress_at);
        let turnout = if stands_still { votes.turnout_of_step() } else { votes.turnout() };

        let (running, away): (Vec<u16>, Vec<u16>) = turnout
            .missing
            .iter()
            .partition(|position| self.voter_key(**position).is_some_and(runs));
        let (missing, missing_names) = away
            .iter()
            .chain(&running)
            .filter_map(|position| self.voter_key(*position))
            .take(MISSING_VOTERS_SHOWN_MAX)
            .map(|key| names.of(key))
            .unzip();

        let prepared_round = match &self.highest_prepare_quorum {
            Some(quorum) if !quorum.checkpoint.is_quick() => Some(quorum.checkpoint.round),
            _ => None,
        };

        // Under rules 2 the first views end at once if their proposer is away, which delays nobody.
        let late_view = if rules.late_views_seal_one_block() { FIRST_SINGLE_BLOCK_VIEW } else { 1 };
        Some(OpenSeal {
            index: self.index,
            view,
            step: self.instance.stage(),
            open_ms,
            late: view >= late_view || open_ms >= self.slot_ms,
            voted_percent: turnout.percent,
            needed_percent: 67,
            missing_count: u32::try_from(turnout.missing.len()).unwrap_or(u32::MAX),
            running_count: u32::try_from(running.len()).unwrap_or(u32::MAX),
            present_percent: votes.percent_without(&away),
            missing,
            missing_names,
            prepared_round,
        })
    }
}
