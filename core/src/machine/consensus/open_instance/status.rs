//! The status of the open instance, for people: how far the voting is, and who has not voted.

use super::OpenInstance;
use crate::machine::status::OpenSeal;
use crate::rules::names::Names;
use crate::types::clock::Monotonic;

/// So many voters that have not voted are named.
const MISSING_MAX: usize = 16;

impl OpenInstance {
    /// For people: how far it is, and who has not voted.
    pub fn status(&self, now: Monotonic, names: Names<'_>) -> Option<OpenSeal> {
        let view = self.instance.view()?;
        let open_ms = now.since(self.started?);
        let turnout = self.instance.votes().turnout();
        let voter = |position: &u16| self.electorate.voter(*position);
        let missing = turnout.missing.iter().filter_map(voter).take(MISSING_MAX);
        let (missing, missing_names) = missing.map(|voter| names.of(&voter.public_key)).unzip();
        Some(OpenSeal {
            index: self.index,
            view,
            step: self.instance.stage(),
            open_ms,
            late: view > 0 || open_ms >= self.slot_ms,
            voted_percent: turnout.percent,
            needed_percent: 67,
            missing_count: u32::try_from(turnout.missing.len()).unwrap_or(u32::MAX),
            missing,
            missing_names,
            prepared_round: self.prepared.as_ref().map(|quorum| quorum.checkpoint.round),
        })
    }
}
