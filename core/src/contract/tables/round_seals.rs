//! Finds the round seals among the quick ones (`docs/protocol/19-rules-2.md`).
//!
//! Thousands of quick seals can lie between two round seals. They are all of one round, and no others are, so a search finds the
//! ends of such a *run*.

use super::{Reader, StoredSeal, seal, seal_from};
use crate::types::checkpoint::Checkpoint;

/// The round seals from an index on.
pub(crate) fn round_seals(db: &dyn Reader, mut from: u64) -> impl Iterator<Item = StoredSeal> {
    std::iter::from_fn(move || {
        loop {
            let stored = seal_from(db, from)?;
            let found = stored.checkpoint();
            if !found.is_quick() {
                from = found.index.max(from).checked_add(1)?;
                return Some(stored);
            }
            from = end_of_run(db, found, u64::checked_add).max(from).checked_add(1)?;
        }
    })
}

/// The index of the last round seal up to this one. Where seals are missing, that of a missing one.
pub fn round_seal_up_to(db: &dyn Reader, index: u64) -> u64 {
    let quick = seal(db, index).filter(|it| it.checkpoint().is_quick());
    quick.map_or(index, |it| end_of_run(db, it.checkpoint(), u64::checked_sub).saturating_sub(1))
}

/// The index of the last seal of a quick seal's run, in one direction.
fn end_of_run(db: &dyn Reader, quick: &Checkpoint, go: fn(u64, u64) -> Option<u64>) -> u64 {
    let is_in_run = |index: &u64| {
        let found = seal(db, *index).map(|it| *it.checkpoint());
        found.is_some_and(|it| it.is_quick() && it.round == quick.round)
    };
    let (mut end, mut step) = (quick.index, 1);
    while step > 0 {
        (end, step) = match go(end, step).filter(is_in_run) {
            Some(further) => (further, step.saturating_mul(2)),
            None => (end, step / 2),
        };
    }
    end
}
