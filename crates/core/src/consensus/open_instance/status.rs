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
    /// The voters that take no part in this instance. `None` until all have had time to.
    pub(crate) fn absent_voters(&self, now: Monotonic) -> Option<Vec<PublicKey>> {
        let has_waited = |since| now.since(since) >= STANDSTILL_SLOTS * self.slot_ms;
        self.started.filter(|it| has_waited(*it))?;
        // Voters may have fallen mute after their first votes. The present step shows that, if more
        // than a third have done it, since all who run follow so many into their view.
        let votes = self.instance.votes();
        let of_step = Some(votes.turnout_of_step());
        let of_step = of_step.filter(|it| it.percent > 33 && has_waited(self.last_progress_at));
        let missing = of_step.unwrap_or_else(|| votes.turnout()).missing.into_iter();
        Some(missing.filter_map(|at| Some(self.electorate.voter(at)?.public_key)).collect())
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
        let stands_still = now.since(self.last_progress_at) >= STANDSTILL_SLOTS * self.slot_ms;
        let turnout = if stands_still { votes.turnout_of_step() } else { votes.turnout() };

        let key_at = |position: &u16| Some(&self.electorate.voter(*position)?.public_key);
        let (running, away): (Vec<u16>, Vec<u16>) =
            turnout.missing.iter().partition(|it| key_at(it).is_some_and(runs));
        let shown = away.iter().chain(&running).filter_map(key_at).take(MISSING_VOTERS_SHOWN_MAX);
        let (missing, missing_names) = shown.map(|key| names.of(key)).unzip();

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
            prepared_round: self
                .highest_prepare_quorum
                .as_ref()
                .map(|quorum| quorum.checkpoint)
                .filter(|it| !it.is_quick())
                .map(|it| it.round),
        })
    }
}
