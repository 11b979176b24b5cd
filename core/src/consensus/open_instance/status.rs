//! The status of the open instance, for people: how far the voting is, and who has not voted.

use super::OpenInstance;
use crate::contract::status::OpenSeal;
use crate::rules::names::Names;
use crate::rules::pace::LATE_VIEW;
use crate::types::clock::Monotonic;

/// So many voters that have not voted are named.
const MISSING_MAX: usize = 16;
/// The voting stands still when nothing has happened in it for so many slots. No time-out of a step is longer than one slot.
const STANDSTILL_SLOTS: u64 = 2;

impl OpenInstance {
    /// For people: how far it is, and who has not voted.
    pub fn status(&self, now: Monotonic, names: Names<'_>, has_rules_2: bool) -> Option<OpenSeal> {
        let view = self.instance.view()?;
        let open_ms = now.since(self.started?);
        // While the voting goes on, some votes are always on their way, so we name only voters that have been silent for a whole
        // view. But when too many have left in the middle of a view, that view never ends. Then we name those whose vote it lacks.
        let votes = self.instance.votes();
        let stands_still = now.since(self.last_output) >= STANDSTILL_SLOTS * self.slot_ms;
        let turnout = if stands_still { votes.turnout_of_step() } else { votes.turnout() };
        let voter = |position: &u16| self.electorate.voter(*position);
        let missing = turnout.missing.iter().filter_map(voter).take(MISSING_MAX);
        let (missing, missing_names) = missing.map(|voter| names.of(&voter.public_key)).unzip();
        // Under rules 2 the first views end at once if their proposer is away, which delays nobody.
        let late_view = if has_rules_2 { LATE_VIEW } else { 1 };
        Some(OpenSeal {
            index: self.index,
            view,
            step: self.instance.stage(),
            open_ms,
            late: view >= late_view || open_ms >= self.slot_ms,
            voted_percent: turnout.percent,
            needed_percent: 67,
            missing_count: u32::try_from(turnout.missing.len()).unwrap_or(u32::MAX),
            missing,
            missing_names,
            prepared_round: self
                .prepared
                .as_ref()
                .map(|quorum| quorum.checkpoint)
                .filter(|it| !it.is_quick())
                .map(|it| it.round),
        })
    }
}
