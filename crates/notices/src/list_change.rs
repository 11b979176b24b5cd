//! Says what a new trust list would change for the notices, before the keepers send it.

use hypernode_core::types::clock::Timestamp;

use crate::document::{ListEffect, NoticeChange, NoticeText};
use crate::history::{History, Readers};
use crate::standing::{Posting, Postings};

/// The notices that boards would stop or begin to show. `history` has the readers of both lists.
pub fn list_changes(
    history: &History,
    present: &Readers,
    next: &Readers,
    now: Timestamp,
) -> Vec<NoticeChange> {
    let before = Postings::new(history, present);
    let after = Postings::new(history, next);
    let mut all = before.current(now);
    all.extend(after.current(now).into_iter().filter(|new| before.find(&new.id, now).is_none()));

    let mut changes = Vec::new();
    for Posting { id, notice, .. } in all {
        let old = before.find(id, now);
        let new = after.find(id, now);
        let counted = old.is_some_and(Posting::counts);
        let counts = new.is_some_and(Posting::counts);
        // Boards of 0.8.0 ask only whether more than half of the present readers stand behind it.
        let had_majority = old.is_some_and(|old| old.readers.len() >= before.needed);
        let supporters = new.map_or(0, |new| new.readers.len());
        let has_majority = supporters >= after.needed;

        let (effect, missing) = if counted && !counts {
            (ListEffect::Ends, new.map_or(after.needed, |new| new.missing(after.needed)))
        } else if counts && !counted {
            (ListEffect::Appears, 0)
        } else if counts && had_majority && !has_majority {
            (ListEffect::EndsOnOldBoards, after.needed - supporters)
        } else if !counts && !had_majority && has_majority {
            (ListEffect::AppearsOnOldBoards, 0)
        } else {
            continue;
        };
        let can_confirm = supporters > 0 && next.keys.len() > 1;
        changes.push(NoticeChange { notice: NoticeText::of(notice), effect, missing, can_confirm });
    }
    changes
}
