//! Says how many readers were needed when one of them posted a notice.
//!
//! If only the present readers decided that, adding a reader would end notices that count, and
//! removing one would bring back notices that were withdrawn. But a trust list has no date, and a
//! board that joins late may never learn the first readers. So each reader notes on the chain which
//! list it follows, and its post is judged by that list.
//!
//! A note applies only to its writer's own posts, so one stolen reader gains nothing by a false
//! note. Two stolen readers could claim a list under which two were enough. The other readers'
//! notes refute that: they say how many readers each list needed, and when it was replaced.

use std::collections::BTreeMap;

use hypernode_core::types::clock::{DAY_MS, Timestamp};

use crate::history::{History, Log, Readers};
use crate::notice::ListNote;

/// A post may be on its way to a block while its list is replaced. It has this long to arrive.
pub const GRACE_MS: u64 = DAY_MS;

/// What the present readers have noted about the trust lists.
pub(crate) struct Quorums<'a> {
    readers: &'a Readers,
    /// For each earlier list, what at least two readers say that it needed.
    needed: BTreeMap<u32, usize>,
    /// For each earlier list, when two readers had noted a later one.
    replaced_at: BTreeMap<u32, Timestamp>,
}

impl<'a> Quorums<'a> {
    pub(crate) fn new(history: &History, readers: &'a Readers) -> Quorums<'a> {
        let logs = Vec::from_iter(readers.keys.iter().filter_map(|key| history.log_of(key)));
        let notes = logs.iter().flat_map(|log| log.notes());
        let mut lists = Vec::from_iter(notes.map(|(_, note, _)| note.list));
        lists.retain(|list| *list < readers.list);
        lists.sort_unstable();
        lists.dedup();

        let mut quorums =
            Quorums { readers, needed: BTreeMap::new(), replaced_at: BTreeMap::new() };
        for list in lists {
            let mut claims = Vec::from_iter(logs.iter().filter_map(|log| claim_for(log, list)));
            claims.sort_unstable();
            if let Some(second_highest) = claims.iter().rev().nth(1) {
                quorums.needed.insert(list, *second_highest);
            }

            let mut times = Vec::from_iter(logs.iter().filter_map(|log| left_at(log, list)));
            times.sort_unstable();
            if let Some(second_earliest) = times.get(1) {
                quorums.replaced_at.insert(list, *second_earliest);
            }
        }
        quorums
    }

    /// How many readers the post with this number needed, if it was made under an earlier list.
    /// `None` if the present list judges the post, as it does if the reader writes no notes.
    pub(crate) fn needed_earlier(&self, log: &Log, number: u64, at: Timestamp) -> Option<usize> {
        // A reader's first note also stands for what it had posted with release 0.8.0.
        let before = log.notes().take_while(|(noted, ..)| *noted < number).last();
        let (_, ListNote { list, needed }, _) = before.or_else(|| log.notes().next())?;

        if list >= self.readers.list {
            return None;
        }
        if self.was_replaced(list, at) {
            // The post has waited long for a block, so the list of that time judges it.
            let mut later = self.needed.range(list..);
            let (_, needed) = later.find(|(later, _)| !self.was_replaced(**later, at))?;
            return Some((*needed).max(2));
        }
        let agreed = self.needed.get(&list).copied().unwrap_or(0);
        Some(needed.max(agreed).max(2))
    }

    fn was_replaced(&self, list: u32, at: Timestamp) -> bool {
        self.replaced_at.get(&list).is_some_and(|end| at.since(*end) > GRACE_MS)
    }
}

/// The highest number of readers that this reader's notes say `list` needed.
fn claim_for(log: &Log, list: u32) -> Option<usize> {
    log.notes().filter(|(_, note, _)| note.list == list).map(|(_, note, _)| note.needed).max()
}

/// When this reader first noted a later list than `list`.
fn left_at(log: &Log, list: u32) -> Option<Timestamp> {
    log.notes().find(|(_, note, _)| note.list > list).map(|(.., at)| at)
}
