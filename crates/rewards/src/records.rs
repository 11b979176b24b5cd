//! Reads what the readers have written about payouts, and decides which reports stand.
//!
//! Any member can write a record, so a node believes only readers. But readers get replaced, and the
//! payouts that they have reported stay paid. So a node remembers up to which block it has accepted
//! each reader's records, and goes on believing those. What a reader writes after its removal does
//! not count, since its key may be stolen.
//!
//! A node that is new never knew the former readers. It learns their reports when a present reader
//! repeats them (`announced.rs`).

use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::search::record::RecordDocument;
use hypernode_core::search::record_search::RecordSearch;
use hypernode_core::types::clock::{Clock, Height, Round, Timestamp};
use hypernode_core::types::key::PublicKey;
use serde::{Deserialize, Serialize};

use super::payout::{PayoutReport, Statement};

/// How many reports about the latest periods stay in memory, for the public list.
pub(super) const LATEST_KEPT: usize = 8;
/// The most readers that are remembered. Those who wrote last stay.
const KNOWN_READERS_MAX: usize = 32;

/// The readers whose records about payouts this node has accepted. Invariant: sorted by `until`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownReaders(Vec<KnownReader>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct KnownReader {
    key: PublicKey,
    /// The block with the newest record that was accepted while it was a reader.
    until: Height,
}

/// The reports that no later record has corrected or withdrawn. Invariant: they are sorted by their
/// rounds, which do not overlap, and each has its `first_reported_at`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StandingReports(Vec<PayoutReport>);

impl KnownReaders {
    /// Notes that these records, which [`Self::read_records`] has found, are accepted.
    pub(super) fn accept(&mut self, records: &[RecordDocument]) {
        for record in records {
            self.add(KnownReader { key: record.sender, until: record.height.unwrap_or_default() });
        }
    }

    /// Adds the readers that a backup knows.
    pub(super) fn merge(&mut self, other: KnownReaders) {
        for reader in other.0 {
            self.add(reader);
        }
    }

    fn add(&mut self, reader: KnownReader) {
        if self.0.iter().any(|known| known.key == reader.key && known.until >= reader.until) {
            return;
        }
        self.0.retain(|known| known.key != reader.key);
        self.0.insert(self.0.partition_point(|known| known.until <= reader.until), reader);
        self.0.drain(..self.0.len().saturating_sub(KNOWN_READERS_MAX));
    }

    /// The senders that are believed, each with the last block in which it is.
    fn list_believed(&self, present: &[PublicKey], sealed: Height) -> Vec<(PublicKey, Height)> {
        let former = self.0.iter().filter(|known| !present.contains(&known.key));
        let former = former.map(|known| (known.key, known.until.min(sealed)));
        present.iter().map(|key| (*key, sealed)).chain(former).collect()
    }

    /// The last sealed records of a topic that are believed, from the block `lowest` on. The oldest
    /// comes first.
    pub(super) fn read_records(
        &self,
        db: &dyn DbView,
        node: &Node,
        topic: &str,
        lowest: Height,
        count_per_reader: usize,
    ) -> Vec<RecordDocument> {
        let mut records = Vec::new();
        let mut complete_from = None;
        for (key, until) in self.list_believed(&list_readers(node), node.sealed_height()) {
            let sender = Some(node.network().address_of(&key));
            let filter = Filter { topic: Some(topic.to_owned()), prefix: None, sender };
            let search = RecordSearch::new(db, node, &filter);
            let (found, has_more) = search.read_newest(lowest, until, count_per_reader);

            if has_more {
                complete_from =
                    complete_from.max(found.iter().filter_map(|record| record.height).min());
            }
            records.extend(found);
        }

        // Where one reader's records are cut off, the others' older records are dropped too. A
        // record that was not read may have withdrawn them.
        records.retain(|record| record.height >= complete_from);
        records.sort_by_key(|record| (record.height, record.number));
        records
    }
}

/// The keys of the present readers.
pub(super) fn list_readers(node: &Node) -> Vec<PublicKey> {
    node.network().readers().iter().map(|reader| reader.key).collect()
}

/// What a record that was written at this time says. A report counts only for rounds before its
/// own, since later ones cannot have been paid.
pub(super) fn parse_statement(content: &str, at: Timestamp, clock: &Clock) -> Option<Statement> {
    let own_round = clock.at(at).map_or(Round(0), |(round, _)| round);
    Statement::parse(content).filter(|statement| match statement {
        Statement::Report(report) => report.to < own_round,
        Statement::Withdrawal(_) => true,
    })
}

impl StandingReports {
    /// Applies the next statement, which was written at the time `at`. A report gets its first date,
    /// and keeps the time of mining of the one that it corrects.
    pub(super) fn apply(&mut self, statement: &mut Statement, at: Timestamp) {
        let (from, to) = statement.rounds();
        if let Statement::Report(report) = statement {
            let earlier = self.0.iter().find(|standing| (standing.from, standing.to) == (from, to));
            let dates =
                [earlier.and_then(|earlier| earlier.first_reported_at), report.first_reported_at];
            report.first_reported_at = dates.into_iter().flatten().chain([at]).min();
            report.mined_at = report.mined_at.or(earlier.and_then(|earlier| earlier.mined_at));
        }

        self.0.retain(|standing| !standing.overlaps(from, to));
        if let Statement::Report(report) = statement {
            self.0.insert(self.0.partition_point(|standing| standing.from < from), report.clone());
        }
    }

    /// The earliest period first.
    pub fn all(&self) -> &[PayoutReport] {
        &self.0
    }

    pub(super) fn keep_latest(&mut self) {
        self.0.drain(..self.0.len().saturating_sub(LATEST_KEPT));
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::search::record::NewRecord;

    use super::*;
    use crate::book::tests::report;
    use crate::fixture::{ANNA, BEN, Board, Mesh};
    use crate::payout::Withdrawal;

    /// The reports that stand after these statements, which are written at the times 1, 2 and so on.
    fn standing(statements: impl IntoIterator<Item = Statement>) -> Vec<PayoutReport> {
        let mut standing = StandingReports::default();
        for (at, mut statement) in (1..).zip(statements) {
            standing.apply(&mut statement, Timestamp(at));
        }
        standing.0
    }

    fn mined(from: u64, to: u64, at: Option<u64>) -> Statement {
        Statement::Report(PayoutReport { mined_at: at.map(Timestamp), ..report(from, to, "1") })
    }

    fn withdrawal(from: u64, to: u64) -> Statement {
        Statement::Withdrawal(Withdrawal { withdrawn_from: Round(from), withdrawn_to: Round(to) })
    }

    #[test]
    fn newer_record_replaces_or_withdraws_the_reports_about_its_rounds() {
        let rounds = |statements: Vec<Statement>| {
            Vec::from_iter(standing(statements).iter().map(|it| (it.from.0, it.to.0)))
        };

        let paid_late = rounds(vec![mined(10, 19, None), mined(0, 9, None)]);
        assert_eq!(paid_late, [(0, 9), (10, 19)]);
        assert_eq!(rounds(vec![mined(10, 19, None), mined(10, 15, None)]), [(10, 15)]);
        assert_eq!(
            rounds(vec![mined(0, 9, None), mined(10, 19, None), withdrawal(10, 19)]),
            [(0, 9)]
        );
        assert_eq!(rounds(vec![withdrawal(10, 19), mined(10, 19, None)]), [(10, 19)]);
    }

    #[test]
    fn correction_keeps_the_dates_and_a_report_after_a_withdrawal_does_not() {
        let dates = |statements: Vec<Statement>| {
            let report = standing(statements).remove(0);
            (report.first_reported_at.unwrap().0, report.mined_at.map(|it| it.0))
        };

        assert_eq!(dates(vec![mined(0, 9, Some(70)), mined(0, 9, None)]), (1, Some(70)));
        assert_eq!(dates(vec![mined(0, 9, Some(70)), mined(0, 9, Some(80))]), (1, Some(80)));
        assert_eq!(
            dates(vec![mined(0, 9, Some(70)), withdrawal(0, 9), mined(0, 9, None)]),
            (3, None)
        );
    }

    #[test]
    fn report_counts_only_for_rounds_before_its_own() {
        let clock = Clock { origin: Timestamp(0), slot_ms: 1, slots: 9, seal_slots: 1 };
        let content = report(0, 9, "1").to_record().content;

        assert!(parse_statement(&content, Timestamp(99), &clock).is_none());
        assert!(parse_statement(&content, Timestamp(100), &clock).is_some());
    }

    #[test]
    fn former_reader_is_believed_only_up_to_its_last_accepted_record() {
        let [former, present] = [1, 2].map(|it| PublicKey([it; 32]));
        let mut known = KnownReaders::default();
        for (key, until) in [(former, 7), (former, 5), (present, 6)] {
            known.add(KnownReader { key, until: Height(until) });
        }

        let believed = known.list_believed(&[present], Height(20));
        assert_eq!(believed, [(present, Height(20)), (former, Height(7))]);
    }

    #[test]
    fn only_the_eight_latest_reports_are_kept() {
        let mut reports = StandingReports(standing((0..10).map(|it| mined(it, it, None))));
        reports.keep_latest();
        assert_eq!(
            Vec::from_iter(reports.all().iter().map(|it| it.from.0)),
            [2, 3, 4, 5, 6, 7, 8, 9]
        );
    }

    fn reader(number: u8, until: u64) -> KnownReader {
        KnownReader { key: PublicKey([number; 32]), until: Height(until) }
    }

    #[test]
    fn backup_adds_its_readers_and_the_later_block_of_each_stays() {
        let mut known = KnownReaders(vec![reader(1, 3), reader(2, 9)]);
        known.merge(KnownReaders(vec![reader(2, 4), reader(3, 5), reader(1, 7)]));
        assert_eq!(known.0, [reader(3, 5), reader(1, 7), reader(2, 9)]);
    }

    #[test]
    fn readers_who_wrote_first_are_forgotten_when_there_are_too_many() {
        let mut known = KnownReaders::default();
        (0..40).rev().for_each(|it| known.add(reader(it, it.into())));
        assert_eq!(known.0, Vec::from_iter((8..40).map(|it| reader(it, it.into()))));
    }

    fn note(content: impl ToString) -> NewRecord {
        NewRecord { topic: "notes".to_owned(), content: content.to_string(), number: None }
    }

    fn read(known: &KnownReaders, board: &Board, lowest: Height, count: usize) -> Vec<String> {
        let records = known.read_records(&board.db, &board.node, "notes", lowest, count);
        records.into_iter().map(|it| it.content).collect()
    }

    #[test]
    fn newest_sealed_records_of_a_topic_are_read_across_pages_with_the_oldest_first() {
        let mut mesh = Mesh::lone(1);
        mesh.publish((0..20).map(note));
        let after_first_round = mesh.anna().node.sealed_height().next();
        mesh.publish(
            (20..40).map(note).chain([NewRecord { topic: "other".to_owned(), ..note(0) }]),
        );
        mesh.write(ANNA, note("unsealed"));

        let (known, board) = (KnownReaders::default(), mesh.anna());
        let from = |first: u32| Vec::from_iter((first..40).map(|it| it.to_string()));
        assert_eq!(read(&known, board, Height(1), 100), from(0));
        assert_eq!(read(&known, board, Height(1), 25), from(15));
        assert_eq!(read(&known, board, after_first_round, 100), from(20));
    }

    #[test]
    fn replaced_reader_is_believed_only_as_far_as_it_was_accepted() {
        let (mut mesh, mut known) = (Mesh::lone(1), KnownReaders::default());
        mesh.publish([note("as reader")]);
        let Board { db, node } = mesh.anna();
        known.accept(&known.read_records(db, node, "notes", Height(1), 9));
        mesh.publish([note("after the removal")]);

        let board = mesh.anna().copy_for(ANNA, &[BEN]);
        assert_eq!(read(&known, &board, Height(1), 9), ["as reader"]);
        assert_eq!(read(&KnownReaders::default(), &board, Height(1), 9), [""; 0], "a new board");
    }

    #[test]
    fn records_are_left_out_if_they_are_older_than_unread_ones_of_another_reader() {
        let mut mesh = Mesh::launch(&[(ANNA, 1), (BEN, 1)]);
        mesh.pass_rounds(2);
        mesh.write(BEN, note("ben"));
        mesh.pass_rounds(1);
        mesh.publish([note("first")]);
        mesh.publish([note("second")]);

        let (known, board) = (KnownReaders::default(), mesh.anna().copy_for(ANNA, &[ANNA, BEN]));
        assert_eq!(read(&known, &board, Height(1), 3), ["ben", "first", "second"]);
        assert_eq!(read(&known, &board, Height(1), 1), ["second"]);
    }
}
