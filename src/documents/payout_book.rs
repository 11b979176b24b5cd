//! What a holder has got of each payout, as the board keeps it for good.
//!
//! A report names only the whole sum. A board works out its own part from the members' figures, but
//! those are pruned after a month, and a new database never gets them. So each part is worked out
//! once, and kept here, outside the database.
//!
//! This file decides what the reports do to the book. `payout_tracker.rs` works out the parts.

use std::collections::BTreeMap;

use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::compact::CompactSort;
use hypernode_core::types::hash::{Hash, hash};
use serde::{Deserialize, Serialize};

use super::payout::{PayoutReport, Statement};

/// Nearly ten years of weekly payouts. The book must fit into a backup, so older ones are added up.
pub(super) const ENTRIES_MAX: usize = 500;
/// A payout to thousands has several parts, each in a transaction.
const TRANSACTIONS_MAX: usize = 5;
/// The start and the end of a period that is not reported yet, and one to spare.
const READINGS_MAX: usize = 3;
/// The counters of a reward address with more boards would make the backup too large.
const BOARDS_PER_READING_MAX: usize = 100;

/// Orders the records of all readers: the time of the block, and the sender's number.
pub(super) type RecordOrder = (Timestamp, u64);

/// The contents of `payouts.json`. Addresses are as the registry holds them, and amounts are in the
/// coin's smallest units.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct PayoutBook {
    pub network_id: Option<Hash>,
    /// Invariant: sorted by their rounds, which do not overlap and are later than `older`.
    pub(super) entries: Vec<BookEntry>,
    pub(super) older: Option<OlderPayouts>,
    /// Sorted by round.
    pub(super) readings: Vec<ShareReading>,
    /// How a wallet writes each address. A board learns that only while it is registered for it.
    pub(super) address_texts: BTreeMap<String, String>,
}

/// One reported payout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BookEntry {
    pub from: Round,
    pub to: Round,
    pub reported_at: Timestamp,
    /// The newest record that has reported it.
    pub record: RecordOrder,
    /// A digest of all in the report that the amounts depend on.
    pub terms: String,
    pub transactions: Vec<String>,
    pub part: OwnPart,
}

/// What the holder has got of one payout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum OwnPart {
    /// It is not worked out yet, or the board has no reward address to ask about.
    Open,
    /// The holder may have got something, but the board cannot tell how much.
    Missing,
    /// The amount for each reward address that has got any.
    Known(BTreeMap<String, u64>),
}

/// The sum of the payouts that no longer have an entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OlderPayouts {
    pub until: Round,
    pub first_reported_at: Option<Timestamp>,
    pub payouts: u64,
    pub units: u64,
    pub missing: u64,
}

/// The running counters of all boards of one reward address, at the end of a sealed round.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ShareReading {
    pub round: Round,
    pub reward: String,
    pub boards: Vec<BoardShares>,
}

/// The shares that a board has earned since its counter began.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BoardShares {
    pub address: String,
    pub since: Round,
    pub shares: u64,
}

impl PayoutBook {
    /// Applies one record of a reader. Records come the oldest first, and may come again.
    pub(super) fn apply(&mut self, statement: &Statement, record: RecordOrder) {
        let (from, to) = statement.rounds();
        let is_folded = self.older.as_ref().is_some_and(|older| from <= older.until);
        let is_outdated = self.entries.iter().any(|it| it.overlaps(from, to) && it.record > record);
        if is_folded || is_outdated {
            return;
        }

        let entry = match statement {
            Statement::Report(report) => Some(self.make_entry(report, record)),
            Statement::Withdrawal(_) => None,
        };
        self.entries.retain(|it| !it.overlaps(from, to));
        self.entries.extend(entry);
        self.entries.compact_sort_by_key(|it| it.from);
    }

    /// A report that only corrects its transactions keeps its date and the holder's part, since the
    /// figures may be gone by now.
    fn make_entry(&self, report: &PayoutReport, record: RecordOrder) -> BookEntry {
        let earlier = self.find_entry(report);
        BookEntry {
            from: report.from,
            to: report.to,
            reported_at: earlier.map_or(record.0, |it| it.reported_at),
            record,
            terms: digest_terms(report),
            transactions: report.transactions.iter().take(TRANSACTIONS_MAX).cloned().collect(),
            part: earlier.map_or(OwnPart::Open, |it| it.part.clone()),
        }
    }

    pub(super) fn find_entry(&self, report: &PayoutReport) -> Option<&BookEntry> {
        let entry = self.entries.iter().find(|it| it.from == report.from)?;
        (entry.terms == digest_terms(report)).then_some(entry)
    }

    /// What the holder has got of this payout, if that is known.
    pub(crate) fn find_received(&self, report: &PayoutReport) -> Option<u64> {
        self.find_entry(report)?.part.units()
    }

    pub(super) fn set_part(&mut self, from: Round, part: OwnPart) {
        if let Some(entry) = self.entries.iter_mut().find(|it| it.from == from) {
            entry.part = part;
        }
    }

    /// Whether the holder has got anything of the last payout before this round.
    pub(super) fn was_paid_before(&self, round: Round) -> bool {
        let previous = self.entries.iter().rfind(|it| it.to < round);
        previous.is_some_and(|it| it.part.is_paid())
    }

    pub(super) fn find_reading(&self, round: Round) -> Option<&ShareReading> {
        self.readings.iter().find(|it| it.round == round)
    }

    /// The first reading of a round stays, since later the boards may be others.
    pub(super) fn keep_reading(&mut self, reading: ShareReading) {
        let is_known = self.find_reading(reading.round).is_some();
        if is_known || reading.boards.len() > BOARDS_PER_READING_MAX {
            return;
        }

        self.readings.push(reading);
        self.readings.compact_sort_by_key(|it| it.round);
        self.readings.drain(..self.readings.len().saturating_sub(READINGS_MAX));
    }

    /// Adds up the oldest entries while there are too many.
    pub(super) fn fold_oldest(&mut self) {
        let excess = self.entries.len().saturating_sub(ENTRIES_MAX);
        for entry in self.entries.drain(..excess) {
            let older = self.older.get_or_insert_default();
            older.until = entry.to;
            older.missing += u64::from(entry.part == OwnPart::Missing);

            if entry.part.is_paid() {
                older.first_reported_at.get_or_insert(entry.reported_at);
                older.payouts += 1;
                older.units = older.units.saturating_add(entry.part.units().unwrap_or(0));
            }
        }
    }

    /// Adds what a backup knows. It may be older or newer than this book, so it only fills gaps.
    pub(crate) fn add_restored(&mut self, restored: PayoutBook) {
        let until = |book: &PayoutBook| book.older.as_ref().map(|it| it.until);
        if until(&restored) > until(self) {
            self.older = restored.older;
        }

        for entry in restored.entries {
            match self.entries.iter_mut().find(|it| it.overlaps(entry.from, entry.to)) {
                None => self.entries.push(entry),
                Some(own) if own.terms == entry.terms && !own.part.is_paid() => {
                    if entry.part.is_paid() || own.part == OwnPart::Open {
                        own.part = entry.part;
                    }
                }
                Some(_) => {}
            }
        }
        let folded_until = until(self);
        self.entries.retain(|it| Some(it.from) > folded_until);
        self.entries.compact_sort_by_key(|it| it.from);

        restored.readings.into_iter().for_each(|it| self.keep_reading(it));
        self.address_texts.extend(restored.address_texts);
    }
}

impl BookEntry {
    fn overlaps(&self, from: Round, to: Round) -> bool {
        self.from <= to && from <= self.to
    }
}

impl OwnPart {
    pub(super) fn units(&self) -> Option<u64> {
        match self {
            OwnPart::Known(amounts) => Some(amounts.values().fold(0, |a, b| a.saturating_add(*b))),
            OwnPart::Open | OwnPart::Missing => None,
        }
    }

    pub(super) fn is_paid(&self) -> bool {
        self.units().is_some_and(|units| units > 0)
    }
}

fn digest_terms(report: &PayoutReport) -> String {
    let PayoutReport { from, to, amount, at_least, all_shares, except, .. } = report;
    let terms = serde_json::json!([from, to, amount, at_least, all_shares, except]).to_string();

    let mut digest = hash("payout terms", &[terms.as_bytes()]).to_string();
    digest.truncate(16);
    digest
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::documents::payout::Withdrawal;

    pub(crate) fn report(from: u64, to: u64, amount: &str) -> PayoutReport {
        PayoutReport {
            from: Round(from),
            to: Round(to),
            amount: amount.to_owned(),
            at_least: "0".to_owned(),
            all_shares: 100,
            transactions: vec![format!("{from:064x}")],
            except: Vec::new(),
            last_rounded_up: None,
        }
    }

    pub(crate) fn paid(units: u64) -> OwnPart {
        OwnPart::Known(BTreeMap::from([("ab".repeat(28), units)]))
    }

    /// A book in which each period is reported an hour after the one before.
    pub(crate) fn book(periods: impl IntoIterator<Item = (u64, u64, OwnPart)>) -> PayoutBook {
        let mut book = PayoutBook::default();
        for (number, (from, to, part)) in (1..).zip(periods) {
            book.apply(&Statement::Report(report(from, to, "10")), at(number));
            book.set_part(Round(from), part);
        }
        book
    }

    fn at(number: u64) -> RecordOrder {
        (Timestamp(number * 3_600_000), number)
    }

    fn parts(book: &PayoutBook) -> Vec<OwnPart> {
        book.entries.iter().map(|it| it.part.clone()).collect()
    }

    #[test]
    fn corrected_transaction_keeps_the_part_and_corrected_amount_does_not() {
        let mut book = book([(0, 9, paid(7))]);

        let other_id = PayoutReport { transactions: vec!["ff".to_owned()], ..report(0, 9, "10") };
        book.apply(&Statement::Report(other_id), at(5));
        assert_eq!(parts(&book), [paid(7)]);
        assert_eq!(book.entries[0].transactions, ["ff"]);
        assert_eq!(book.entries[0].reported_at, at(1).0);

        book.apply(&Statement::Report(report(0, 9, "11")), at(6));
        assert_eq!(parts(&book), [OwnPart::Open]);
    }

    #[test]
    fn withdrawal_removes_only_what_was_reported_before_it() {
        let withdrawal = Withdrawal { withdrawn_from: Round(5), withdrawn_to: Round(9) };
        let mut book = book([(0, 9, paid(7)), (10, 19, paid(8))]);

        book.apply(&Statement::Withdrawal(withdrawal.clone()), at(0));
        assert_eq!(parts(&book), [paid(7), paid(8)]);
        book.apply(&Statement::Withdrawal(withdrawal), at(3));
        assert_eq!(parts(&book), [paid(8)]);
    }

    #[test]
    fn old_records_that_a_new_database_fetches_change_nothing() {
        let mut book = book([(0, 9, paid(7))]);
        let before = book.clone();

        book.apply(&Statement::Report(report(0, 5, "3")), at(0));
        book.apply(&Statement::Report(report(0, 9, "10")), at(1));
        assert_eq!(book, before);
    }

    #[test]
    fn backup_fills_the_gaps_and_takes_nothing_away() {
        let mut own = book([(0, 9, OwnPart::Missing), (10, 19, paid(2)), (30, 39, paid(4))]);
        own.add_restored(book([(0, 9, paid(1)), (10, 19, OwnPart::Missing), (20, 29, paid(3))]));
        assert_eq!(parts(&own), [1, 2, 3, 4].map(paid));
    }

    #[test]
    fn full_book_keeps_its_sum_and_fits_into_a_backup() {
        let mut book = book((0..600).map(|it| (it * 168, it * 168 + 167, paid(1_000_000_000))));
        book.fold_oldest();
        book.apply(&Statement::Report(report(0, 167, "10")), at(1));

        let older = book.older.clone().unwrap();
        assert_eq!((book.entries.len(), older.payouts), (ENTRIES_MAX, 100));
        assert_eq!(older.units, 100_000_000_000);
        // A backup has two digits for each byte, and the API takes a file of 512 KiB.
        assert!(serde_json::to_vec(&book).unwrap().len() < 200_000);
    }
}
