//! An admission in words. The newcomer and the members who vote on it read the same ones.

use super::Admission;
use crate::types::clock::{DAY_MS, Timestamp, words};

const MINUTE_MS: u64 = 60_000;

impl Admission {
    /// Who has said yes and no, and whose votes are missing, as in "anna said yes; waiting for 2 more of ben, cleo and dora".
    pub fn votes_in_words(&self) -> String {
        let said =
            |who: &[String], what| (!who.is_empty()).then(|| format!("{} said {what}", list(who)));
        let (needed, silent) = (usize::from(self.needed), list(&self.waits_for));
        let more = if self.yes.is_empty() { "" } else { " more" };
        let missing = match needed {
            0 => None,
            _ if needed == self.waits_for.len() => Some(format!("waiting for {silent}")),
            _ => Some(format!("waiting for {needed}{more} of {silent}")),
        };
        let parts = [said(&self.yes, "yes"), said(&self.no, "no"), missing];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }

    /// When the newcomer is in, as in "at about 14:05 UTC, in 40 s". Nothing while no seal is expected.
    pub fn time_in_words(&self, now: Timestamp) -> Option<String> {
        let at = self.expected_at?;
        let minutes = at.plus(MINUTE_MS / 2).0 % DAY_MS / MINUTE_MS;
        let wait = match at.since(now) {
            ..1_000 => "any moment now".to_owned(),
            ms @ ..120_000 => format!("in {}", words(ms)),
            // Longer times are given in whole minutes.
            ms => format!("in {}", words(ms.saturating_add(MINUTE_MS / 2))),
        };
        Some(format!("at about {:02}:{:02} UTC, {wait}", minutes / 60, minutes % 60))
    }
}

/// As in "anna, ben and cleo".
pub(crate) fn list(names: &[String]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}
