//! Decides which notices count. A notice counts once more than half of the readers have posted it,
//! and for as long as that many of them have not withdrawn it.
//!
//! So one stolen server can tell holders nothing, and what it has written ends with its removal.
//! The readers can change, so `quorum` says how many were needed at the time of each post.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::key::PublicKey;

use crate::history::{History, Log, Readers, Statement};
use crate::notice::Notice;
use crate::quorum::Quorums;

/// A reader confirms no further notice while this many are open. Ended polls fill the places that
/// are left.
pub const SHOWN_MAX: usize = 8;
/// A reader confirms no poll beyond so many open ones, and a board counts no more at a time. Each
/// count takes memory for every member.
pub const OPEN_POLLS_MAX: usize = 2;
/// For so long after its end, a poll is shown with its result.
pub const RESULT_DAYS: u64 = 30;

/// All notices behind which any reader stands.
#[derive(Debug, Clone, Default)]
pub struct Postings {
    by_id: BTreeMap<String, Posting>,
    /// How many readers a new notice needs.
    pub needed: usize,
    reader_count: usize,
}

/// A notice, and the readers that stand behind it.
#[derive(Debug, Clone)]
pub struct Posting {
    pub id: String,
    pub notice: Notice,
    pub readers: BTreeMap<PublicKey, Support>,
    /// Those that have stood behind it, and have taken that back.
    pub withdrawn_by: BTreeSet<PublicKey>,
    /// Those that will not confirm it.
    pub declined_by: BTreeSet<PublicKey>,
}

/// How one reader stands behind a notice.
#[derive(Debug, Clone, Copy)]
pub struct Support {
    /// How many readers were needed when it posted the notice. Of several posts the lowest counts.
    pub needed: usize,
    /// When it first posted the notice.
    pub since: Timestamp,
    /// The number of its newest record that posts the notice.
    pub(crate) number: u64,
}

impl Posting {
    /// Whether the notice has enough readers: for some quorum of two or more, at least that many of
    /// its readers have posted it at a time when that quorum was enough.
    pub fn counts(&self) -> bool {
        (2..=self.readers.len()).any(|quorum| self.readers_content_with(quorum) >= quorum)
    }

    /// How many readers have to confirm it, if a new notice takes `needed`.
    pub fn missing(&self, needed: usize) -> usize {
        if self.counts() {
            return 0;
        }
        needed.saturating_sub(self.readers_content_with(needed))
    }

    /// Whether it would make a difference if this reader confirmed it.
    pub fn gains_from(&self, reader: &PublicKey, needed: usize) -> bool {
        self.readers.get(reader).is_none_or(|support| support.needed > needed)
    }

    fn readers_content_with(&self, quorum: usize) -> usize {
        self.readers.values().filter(|support| support.needed <= quorum).count()
    }
}

impl Postings {
    /// What the sealed chain says. Only this is shown to holders.
    pub fn read_sealed(db: &dyn DbView, node: &Node) -> Postings {
        let readers = Readers::of(node.network());
        Postings::new(&History::read_sealed(db, node, &readers), &readers)
    }

    /// What the records of these readers say.
    pub fn new(history: &History, readers: &Readers) -> Postings {
        let mut postings = Postings {
            by_id: BTreeMap::new(),
            needed: readers.needed(),
            reader_count: readers.keys.len(),
        };
        let quorums = Quorums::new(history, readers);
        let logs = readers.keys.iter().filter_map(|key| Some((*key, history.log_of(key)?)));

        for (reader, log) in logs.clone() {
            postings.apply_statements(reader, log, &quorums);
        }
        for (reader, log) in logs {
            postings.apply_declines(reader, log);
        }
        postings
    }

    /// The notices that count and are not over at this time, the one that ends last first.
    ///
    /// Each reader keeps to [`SHOWN_MAX`], but a stolen reader could confirm every notice that the
    /// others have posted. So there is room for all of those, and none can push out another.
    pub fn shown(&self, now: Timestamp) -> Vec<&Notice> {
        let mut shown = Vec::new();
        for posting in self.current(now).into_iter().filter(|posting| posting.counts()) {
            let is_open = now < posting.notice.ends_at;
            let places = if is_open { SHOWN_MAX * self.reader_count } else { SHOWN_MAX };
            if shown.len() < places {
                shown.push(&posting.notice);
            }
        }
        shown
    }

    /// Like [`Self::shown`], but also with the notices that lack readers.
    pub fn current(&self, now: Timestamp) -> Vec<&Posting> {
        let mut current = Vec::new();
        for posting in self.by_id.values() {
            let result_ms = if posting.notice.poll.is_some() { RESULT_DAYS * DAY_MS } else { 0 };
            if !posting.readers.is_empty() && now < posting.notice.ends_at.plus(result_ms) {
                current.push(posting);
            }
        }
        current.sort_by_key(|posting| Reverse(posting.notice.ends_at));
        current
    }

    /// The one of [`Self::current`] that has this id.
    pub fn find(&self, id: &str, now: Timestamp) -> Option<&Posting> {
        self.current(now).into_iter().find(|posting| posting.id == id)
    }

    /// The notices that wait for this reader: they do not count yet, nobody has withdrawn them,
    /// and this reader has not declined them.
    pub fn waiting_for(&self, reader: &PublicKey, now: Timestamp) -> Vec<&Posting> {
        let mut waiting = self.current(now);
        waiting.retain(|posting| self.is_waiting_for(posting, reader, now));
        waiting
    }

    pub(crate) fn is_waiting_for(
        &self,
        posting: &Posting,
        reader: &PublicKey,
        now: Timestamp,
    ) -> bool {
        now < posting.notice.ends_at
            && !posting.counts()
            && posting.gains_from(reader, self.needed)
            && posting.withdrawn_by.is_empty()
            && !posting.declined_by.contains(reader)
    }

    fn apply_statements(&mut self, reader: PublicKey, log: &Log, quorums: &Quorums<'_>) {
        let oldest_in_force = log.next_to_lapse().unwrap_or(0);
        let mut supports: BTreeMap<&str, (&Notice, Support)> = BTreeMap::new();
        let mut withdrawn: BTreeMap<&str, (&Notice, u64)> = BTreeMap::new();

        for (&number, statement) in &log.statements {
            match statement {
                Some(Statement::Post { id, notice, at }) => {
                    let needed = quorums.needed_earlier(log, number, *at).unwrap_or(self.needed);
                    let first = (notice, Support { needed, since: *at, number });
                    let (posted, support) = supports.entry(id).or_insert(first);
                    if *posted == notice {
                        support.needed = support.needed.min(needed);
                        support.number = number;
                        withdrawn.remove(id.as_str());
                    }
                }
                Some(Statement::Withdraw { id }) => {
                    if let Some((notice, support)) = supports.remove(id.as_str()) {
                        withdrawn.insert(id, (notice, support.number));
                    }
                }
                None => {}
            }
        }

        supports.retain(|_, (_, support)| support.number >= oldest_in_force);
        withdrawn.retain(|_, (_, number)| *number >= oldest_in_force);
        for (id, (notice, support)) in supports {
            if let Some(posting) = self.posting_of(id, notice) {
                posting.readers.insert(reader, support);
            }
        }
        for (id, (notice, _)) in withdrawn {
            if let Some(posting) = self.posting_of(id, notice) {
                posting.withdrawn_by.insert(reader);
            }
        }
    }

    fn apply_declines(&mut self, reader: PublicKey, log: &Log) {
        for (number, id) in &log.declines {
            let Some(posting) = self.by_id.get_mut(id) else { continue };
            if posting.readers.get(&reader).is_none_or(|support| support.number < *number) {
                posting.declined_by.insert(reader);
            }
        }
    }

    /// `None` if another notice has this id. An id is short, so equal ids prove nothing.
    fn posting_of(&mut self, id: &str, notice: &Notice) -> Option<&mut Posting> {
        let posting = self.by_id.entry(id.to_owned()).or_insert_with(|| Posting {
            id: id.to_owned(),
            notice: notice.clone(),
            readers: BTreeMap::new(),
            withdrawn_by: BTreeSet::new(),
            declined_by: BTreeSet::new(),
        });
        (posting.notice == *notice).then_some(posting)
    }
}

#[cfg(test)]
pub(crate) mod tests;
