//! Decides which notices count: those behind which more than half of the present readers stand.
//!
//! So one stolen server can tell holders nothing, and what it has written ends with its removal.
//! Each reader's records are read apart, so none can crowd out those of another.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::tables::Reader;
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::search::record_search::RecordSearch;
use hypernode_core::search::scan::tip_height;
use hypernode_core::types::clock::{Clock, DAY_MS, Height, Timestamp};
use hypernode_core::types::key::PublicKey;

use crate::notice::{Notice, ReaderStatement, TOPIC};

/// How many of each reader's newest records count.
pub const RECORDS_PER_READER: usize = 64;
/// The most notices that are shown. Those that end last are chosen.
pub const SHOWN_MAX: usize = 8;
/// The most polls that are open at a time. The count of each takes memory for every member.
pub const OPEN_POLLS_MAX: usize = 2;
/// For so long after its end, a poll is shown with its result.
pub const RESULT_DAYS: u64 = 30;

/// All notices behind which any reader stands.
#[derive(Debug, Clone, Default)]
pub struct Postings {
    by_id: BTreeMap<String, Posting>,
    /// How many readers a notice needs.
    pub needed: usize,
}

/// A notice, and the readers that stand behind it.
#[derive(Debug, Clone)]
pub struct Posting {
    pub notice: Notice,
    pub readers: BTreeSet<PublicKey>,
    /// Those that have stood behind it, and have taken that back.
    pub withdrawn_by: BTreeSet<PublicKey>,
}

impl Postings {
    /// What the sealed chain says. Only this is shown to holders.
    pub fn read_sealed(db: &dyn Reader, node: &Node) -> Postings {
        Postings::read_up_to(db, node, node.sealed_height())
    }

    /// Also what is not sealed yet, so that a second reader need not wait a round to confirm it.
    pub fn read_newest(db: &dyn Reader, node: &Node, now: Timestamp) -> Postings {
        let mut postings = Postings::read_up_to(db, node, tip_height(db));
        let own = node.public_key();
        if node.network().readers().iter().any(|it| it.key == own) {
            for (_, _, content) in node.unsealed_records().filter(|it| it.1 == TOPIC) {
                postings.apply(own, content, now, &node.network().clock);
            }
        }
        postings
    }

    /// The notices that count and are not over at this time, the one that ends last first.
    pub fn shown(&self, now: Timestamp) -> Vec<&Notice> {
        let counting = self.current(now).into_iter().filter(|it| it.readers.len() >= self.needed);
        let mut open_polls = 0;
        let has_room = |notice: &&Notice| {
            open_polls += usize::from(notice.is_open_poll(now));
            !notice.is_open_poll(now) || open_polls <= OPEN_POLLS_MAX
        };
        counting.map(|it| &it.notice).filter(has_room).take(SHOWN_MAX).collect()
    }

    /// Like [`Self::shown`], with those that lack readers.
    pub fn current(&self, now: Timestamp) -> Vec<&Posting> {
        let is_current = |Posting { notice, readers, .. }: &&Posting| {
            let result_ms = if notice.poll.is_some() { RESULT_DAYS * DAY_MS } else { 0 };
            !readers.is_empty() && now < notice.ends_at.plus(result_ms)
        };
        let mut current = Vec::from_iter(self.by_id.values().filter(is_current));
        current.sort_by_key(|it| std::cmp::Reverse(it.notice.ends_at));
        current
    }

    /// Those that lack readers, and that nobody has withdrawn.
    pub fn waiting(&self, now: Timestamp) -> impl Iterator<Item = &Posting> {
        let is_waiting = move |it: &&Posting| {
            it.readers.len() < self.needed && it.withdrawn_by.is_empty() && now < it.notice.ends_at
        };
        self.current(now).into_iter().filter(is_waiting)
    }

    /// No notices. A network with one reader can have none, since that server alone must not speak.
    fn among(readers: usize) -> Postings {
        Postings { by_id: BTreeMap::new(), needed: (readers / 2 + 1).max(2) }
    }

    fn read_up_to(db: &dyn Reader, node: &Node, highest: Height) -> Postings {
        let network = node.network();
        let mut postings = Postings::among(network.readers().len());

        for reader in network.readers() {
            let sender = Some(network.address_of(&reader.key));
            let filter = Filter { topic: Some(TOPIC.to_owned()), prefix: None, sender };
            let search = RecordSearch::new(db, node, &filter);
            let (mut records, _) = search.read_newest(Height(1), highest, RECORDS_PER_READER);

            records.sort_by_key(|it| it.number);
            for record in records {
                let at = record.timestamp.unwrap_or_default();
                postings.apply(reader.key, &record.content, at, &network.clock);
            }
        }
        postings
    }

    /// Takes a reader's next record. One that is malformed changes nothing.
    fn apply(&mut self, reader: PublicKey, content: &str, at: Timestamp, clock: &Clock) {
        match serde_json::from_str(content) {
            Ok(ReaderStatement::Post(notice)) if notice.check(at, clock).is_ok() => {
                let (readers, withdrawn_by) = Default::default();
                let new = || Posting { notice: notice.clone(), readers, withdrawn_by };
                let posting = self.by_id.entry(notice.id()).or_insert_with(new);
                // An id is short, so equal ids do not prove equal notices.
                if posting.notice == notice {
                    posting.readers.insert(reader);
                    posting.withdrawn_by.remove(&reader);
                }
            }
            Ok(ReaderStatement::Withdraw(id)) => {
                if let Some(posting) = self.by_id.get_mut(&id) {
                    posting.withdrawn_by.extend(posting.readers.take(&reader));
                }
            }
            Ok(ReaderStatement::Post(_)) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::key::SecretKey;

    use super::*;
    use crate::notice::tests::{clock, day, poll};

    fn write(postings: &mut Postings, reader: u8, statement: &ReaderStatement) {
        let (key, content) =
            (SecretKey::from_seed([reader + 1; 32]).public(), serde_json::to_string(statement));
        postings.apply(key, &content.unwrap(), day(10), &clock());
    }

    fn posted_by(signers: u8, readers: usize, notice: &Notice) -> Postings {
        let mut postings = Postings::among(readers);
        (0..signers)
            .for_each(|it| write(&mut postings, it, &ReaderStatement::Post(notice.clone())));
        postings
    }

    #[test]
    fn notice_needs_more_than_half_of_the_readers_and_never_only_one() {
        for (readers, needed) in [(1, 2), (2, 2), (3, 2), (4, 3), (5, 3)] {
            assert!(posted_by(needed - 1, readers, &poll()).shown(day(11)).is_empty());
            assert_eq!(posted_by(needed, readers, &poll()).shown(day(11)), [&poll()]);
        }
    }

    #[test]
    fn one_reader_gains_nothing_by_writing_twice_or_by_changing_a_notice_of_others() {
        let mut postings = posted_by(2, 3, &poll());
        let forged = ReaderStatement::Post(Notice { text: "Send coins".to_owned(), ..poll() });
        write(&mut postings, 2, &forged);
        write(&mut postings, 2, &forged);
        write(&mut postings, 2, &ReaderStatement::Withdraw(poll().id()));

        assert_eq!(postings.shown(day(11)), [&poll()]);
    }

    #[test]
    fn notice_ends_when_too_few_stand_behind_it() {
        let mut postings = posted_by(3, 3, &poll());
        write(&mut postings, 0, &ReaderStatement::Withdraw(poll().id()));
        assert_eq!(postings.shown(day(11)).len(), 1);

        write(&mut postings, 1, &ReaderStatement::Withdraw(poll().id()));
        assert!(postings.shown(day(11)).is_empty());
    }

    #[test]
    fn notice_waits_for_another_reader_only_until_somebody_withdraws_it() {
        assert_eq!(posted_by(1, 3, &poll()).waiting(day(11)).count(), 1);

        let mut postings = posted_by(2, 3, &poll());
        write(&mut postings, 0, &ReaderStatement::Withdraw(poll().id()));
        assert_eq!(postings.waiting(day(11)).count(), 0);
        assert_eq!(postings.current(day(11))[0].withdrawn_by.len(), 1);
    }

    #[test]
    fn notice_goes_at_its_end_and_a_poll_a_month_later() {
        let shown_on = |notice: &Notice, number| posted_by(2, 3, notice).shown(day(number)).len();
        let notice = Notice { poll: None, ..poll() };

        assert_eq!([shown_on(&notice, 19), shown_on(&notice, 20)], [1, 0]);
        assert_eq!([shown_on(&poll(), 49), shown_on(&poll(), 50)], [1, 0]);
    }

    #[test]
    fn third_open_poll_is_not_shown() {
        let mut postings = Postings::among(2);
        for (reader, end) in [0, 1].into_iter().flat_map(|it| [18, 19, 20].map(|end| (it, end))) {
            write(
                &mut postings,
                reader,
                &ReaderStatement::Post(Notice { ends_at: day(end), ..poll() }),
            );
        }
        assert_eq!([11, 18].map(|it| postings.shown(day(it)).len()), [2, 3]);
    }

    #[test]
    fn invalid_notice_does_not_count_although_all_readers_write_it() {
        let endless = Notice { ends_at: day(25), ..poll() };
        assert!(posted_by(3, 3, &endless).shown(day(11)).is_empty());
    }
}
