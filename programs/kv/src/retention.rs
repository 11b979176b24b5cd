//! Decides when the history is compacted by age. It has no IO: `compaction.rs` of the server drives
//! it.
//!
//! Revisions have no times, and a wall clock may be wrong by years. So a server notes now and then
//! which revision it sees, on its monotonic clock. Once a note is as old as the retention, all
//! versions that were replaced before it are at least that old. Notes are not stored, so after a
//! start nothing is compacted for one retention.

use std::collections::VecDeque;
use std::time::Duration;

use hypernode_runner::{Fault, State};

use crate::rows::{self, BEGUN_AFTER_SWITCH_KEY};

/// How many notes are taken in one retention, so history stays up to a fifth longer.
const NOTES_PER_RETENTION: u32 = 10;

/// For how long a key space keeps its history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retention {
    Forever,
    For(Duration),
    /// Like `For` if the space was first written after the switch, and otherwise `Forever`. A
    /// compaction holds for all members, and the users of an older space may rely on its history.
    ForNewSpaces(Duration),
}

/// The revisions that a server has seen, by time.
pub struct CompactionSchedule {
    age: Duration,
    is_only_for_new_spaces: bool,
    /// Times and the revisions at them, the oldest first. Invariant: all but the first are younger
    /// than `age`, as of the last poll.
    notes: VecDeque<(Duration, i64)>,
}

impl CompactionSchedule {
    /// Returns `None` if the history is kept for ever.
    pub fn new(retention: Retention) -> Option<CompactionSchedule> {
        let (Retention::For(age) | Retention::ForNewSpaces(age)) = retention else { return None };
        let is_only_for_new_spaces = matches!(retention, Retention::ForNewSpaces(_));
        Some(CompactionSchedule { age, is_only_for_new_spaces, notes: VecDeque::new() })
    }

    /// The pause between two calls of [`CompactionSchedule::poll`].
    pub fn interval(&self) -> Duration {
        self.age / NOTES_PER_RETENTION
    }

    /// Notes the present revision, and returns the one to compact to, if that would delete
    /// anything. `now` is the time on a monotonic clock.
    pub fn poll(&mut self, state: &State<'_>, now: Duration) -> Result<Option<i64>, Fault> {
        self.notes.push_back((now, rows::revision(state)?));
        while let Some(&(at, _)) = self.notes.get(1)
            && now.saturating_sub(at) >= self.age
        {
            self.notes.pop_front();
        }
        let applies =
            !self.is_only_for_new_spaces || state.get(&[BEGUN_AFTER_SWITCH_KEY])?.is_some();
        // The first write makes revision 2, and replaces nothing.
        let compacted = rows::compacted_revision(state)?.max(2);
        if applies
            && let Some(&(at, revision)) = self.notes.front()
            && now.saturating_sub(at) >= self.age
            && revision > compacted
        {
            return Ok(Some(revision));
        }
        Ok(None)
    }
}
