//! What a holder has got of each payout, as the board keeps it for good.
//!
//! A report names only the whole sum. A board works out its own part from the members' figures, but
//! those are pruned after a month, and a new database never gets them. So each part is worked out
//! once, and kept here, outside the database.
//!
//! This file decides what the reports do to the book. `tracker.rs` works out the parts.

use std::collections::BTreeMap;

use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::hash::{Hash, hash};
use hypernode_core::types::network::Network;
use serde::{Deserialize, Serialize};

use super::payout::{PayoutReport, Statement};
use crate::records::KnownReaders;

/// The most entries in the book, enough for ten years of daily payouts. Older ones are added up.
pub(super) const ENTRIES_MAX: usize = 3_700;
/// The largest book in a backup. A backup has two digits for each byte, and the API takes a file of
/// 512 KiB.
const BACKUP_BYTES_MAX: usize = 200_000;
/// The most transactions that an entry keeps. A payout to thousands of payees takes several.
const TRANSACTIONS_MAX: usize = 5;
/// The most readings of share counters: for the start and the end of a period that is not reported
/// yet, and one to spare.
const READINGS_MAX: usize = 3;
/// The counters of a reward address with more boards would make the backup too large.
const BOARDS_PER_READING_MAX: usize = 100;

/// Orders the records of all readers: the time of the block, and the sender's number.
pub(super) type RecordOrder = (Timestamp, u64);

/// The contents of `payouts.json`. Addresses are as the registry holds them, and amounts are in the
/// coin's smallest units.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PayoutBook {
    pub network_id: Option<Hash>,
    /// Invariant: sorted by their rounds, which do not overlap and are later than `older`.
    pub(super) entries: Vec<BookEntry>,
    pub(super) older: Option<OlderPayouts>,
    /// Sorted by round.
    pub(super) readings: Vec<ShareReading>,
    /// How a wallet writes each address. A board learns that only while it is registered for it.
    pub(super) address_texts: BTreeMap<String, String>,
    pub(super) readers: KnownReaders,
    /// The coin's symbol, as the maintainers have last named it.
    pub(super) ticker: Option<String>,
    /// The round after which this board first earned for its holder. `None` until it is registered.
    pub(super) member_since: Option<Round>,
    /// The earliest round from which any plan has promised payouts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) planned_from: Option<Round>,
}

/// One reported payout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BookEntry {
    pub from: Round,
    pub to: Round,
    pub reported_at: Timestamp,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mined_at: Option<Timestamp>,
    /// The newest record that has reported it.
    pub record: RecordOrder,
    /// A digest of all in the report that the amounts depend on, apart from the sellers' paid shares.
    pub terms: String,
    /// A digest of those, if the report has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seller_terms: Option<String>,
    pub transactions: Vec<String>,
    pub part: OwnPart,
}

/// What the holder has got of one payout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum OwnPart {
    /// It is not worked out yet, or the board knows of no registration of its holder at that time.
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
    /// The last round of the time before the board knew its holder's payouts.
    #[serde(default)]
    pub unknown_until: Option<Round>,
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
        let is_outdated =
            self.entries.iter().any(|entry| entry.overlaps(from, to) && entry.record > record);
        if is_folded || is_outdated {
            return;
        }

        let entry = match statement {
            Statement::Report(report) => Some(self.make_entry(report, record)),
            Statement::Withdrawal(_) => None,
        };
        self.entries.retain(|entry| !entry.overlaps(from, to));
        if let Some(entry) = entry {
            self.entries.insert(self.entries.partition_point(|other| other.from < from), entry);
        }
    }

    /// A correction keeps the first date. If it changes no amount, it also keeps the holder's part,
    /// since the figures may be gone by now.
    fn make_entry(&self, report: &PayoutReport, record: RecordOrder) -> BookEntry {
        let earlier =
            self.entries.iter().find(|entry| (entry.from, entry.to) == (report.from, report.to));
        let dates = [earlier.map(|entry| entry.reported_at), report.first_reported_at];
        BookEntry {
            from: report.from,
            to: report.to,
            reported_at: dates.into_iter().flatten().fold(record.0, Timestamp::min),
            mined_at: report.mined_at.or(earlier.and_then(|entry| entry.mined_at)),
            record,
            terms: digest_terms(report),
            seller_terms: digest_seller_terms(report),
            transactions: report.transactions.iter().take(TRANSACTIONS_MAX).cloned().collect(),
            part: self.find_entry(report).map_or(OwnPart::Open, |entry| entry.part.clone()),
        }
    }

    /// The entry whose part holds for this report.
    pub(super) fn find_entry(&self, report: &PayoutReport) -> Option<&BookEntry> {
        let entry = self.entries.iter().find(|entry| entry.from == report.from)?;
        // A part that was known without the sellers' shares does not depend on them.
        let needs_no_sellers = entry.seller_terms.is_none() && entry.part != OwnPart::Missing;
        let fits_sellers = needs_no_sellers || entry.seller_terms == digest_seller_terms(report);
        (fits_sellers && entry.terms == digest_terms(report)).then_some(entry)
    }

    /// What amounts are counted in.
    pub fn unit<'a>(&'a self, network: &'a Network) -> &'a str {
        self.ticker.as_deref().unwrap_or_else(|| network.unit())
    }

    /// The reward address that was paid last before this round.
    pub(super) fn find_last_paid_address(&self, round: Round) -> Option<&String> {
        self.entries.iter().rev().filter(|entry| entry.to < round).find_map(|entry| {
            match &entry.part {
                OwnPart::Known(amounts) => amounts.keys().next_back(),
                OwnPart::Open | OwnPart::Missing => None,
            }
        })
    }

    /// The last round of the time before the holder's first payout, if the board could not work out
    /// all of that time. The address may have had another board then.
    pub(super) fn unknown_until(&self) -> Option<Round> {
        let older = self.older.clone().unwrap_or_default();
        let early = self.entries.iter().take_while(|entry| {
            older.payouts + older.missing == 0
                && !entry.may_have_paid()
                && self.member_since.is_none_or(|since| entry.to <= since)
        });
        let last_open = early.filter(|entry| entry.part == OwnPart::Open).last();
        last_open.map(|entry| entry.to).or(older.unknown_until)
    }

    /// The first and the last of the rounds that were planned before the first reported payout, if
    /// the holder was a member then. The report about them may be lost.
    pub(super) fn find_unreported_start(&self) -> Option<(Round, Round)> {
        if self.older.is_some() {
            return None;
        }
        let first_reported = self.entries.first()?.from;
        let from = self.planned_from?;
        let to = first_reported.previous();
        if from >= first_reported || self.member_since? >= to {
            return None;
        }
        Some((from, to))
    }

    /// A book without `member_since` may have assumed that its holder got nothing of the first
    /// payouts. So those are worked out again.
    pub(super) fn reopen_assumed_zeros(&mut self) {
        if self.member_since.is_none() {
            for entry in self.entries.iter_mut().take_while(|entry| !entry.may_have_paid()) {
                entry.part = OwnPart::Open;
            }
        }
    }

    /// What the holder has got of this payout, if that is known.
    pub fn find_received(&self, report: &PayoutReport) -> Option<u64> {
        self.find_entry(report)?.part.units()
    }

    pub(super) fn set_part(&mut self, from: Round, part: OwnPart) {
        if let Some(entry) = self.entries.iter_mut().find(|entry| entry.from == from) {
            entry.part = part;
        }
    }

    /// Whether the holder has got anything of the last payout before this round.
    pub(super) fn was_paid_before(&self, round: Round) -> bool {
        let previous = self.entries.iter().rfind(|entry| entry.to < round);
        previous.is_some_and(|entry| entry.part.is_paid())
    }

    pub(super) fn find_reading(&self, round: Round) -> Option<&ShareReading> {
        self.readings.iter().find(|reading| reading.round == round)
    }

    /// The first reading of a round stays, since later the boards may be others.
    pub(super) fn keep_reading(&mut self, reading: ShareReading) {
        let is_known = self.find_reading(reading.round).is_some();
        if is_known || reading.boards.len() > BOARDS_PER_READING_MAX {
            return;
        }

        self.readings.push(reading);
        self.readings.sort_by_key(|reading| reading.round);
        self.readings.drain(..self.readings.len().saturating_sub(READINGS_MAX));
    }

    /// Adds up the oldest entries while there are too many.
    pub(super) fn fold_oldest(&mut self) {
        self.fold(self.entries.len().saturating_sub(ENTRIES_MAX));
    }

    /// The book as it fits into a backup. The oldest entries first lose their transactions, which
    /// the chain has too. If that is not enough, they are added up.
    pub fn into_backup(mut self) -> PayoutBook {
        let mut excess = count_json_bytes(&self).saturating_sub(BACKUP_BYTES_MAX);
        for entry in &mut self.entries {
            if excess > 0 {
                let transactions = std::mem::take(&mut entry.transactions);
                excess = excess.saturating_sub(transactions.iter().map(String::len).sum());
            }
        }

        let mut count = 0;
        while excess > 0
            && let Some(entry) = self.entries.get(count)
        {
            excess = excess.saturating_sub(count_json_bytes(entry));
            count += 1;
        }
        self.fold(count);
        self
    }

    fn fold(&mut self, count: usize) {
        let unknown_until = self.unknown_until();
        for entry in self.entries.drain(..count) {
            let older = self.older.get_or_insert_default();
            older.until = entry.to;
            if Some(entry.to) <= unknown_until {
                older.unknown_until = Some(entry.to);
            } else if entry.part.units().is_none() {
                older.missing += 1;
            }

            if entry.part.is_paid() {
                older.first_reported_at.get_or_insert(entry.date());
                older.payouts += 1;
                older.units = older.units.saturating_add(entry.part.units().unwrap_or(0));
            }
        }
    }

    /// Adds what a backup knows. It may be older or newer than this book, so it only fills gaps.
    pub fn add_restored(&mut self, mut restored: PayoutBook) {
        self.reopen_assumed_zeros();
        restored.reopen_assumed_zeros();

        let knows_more = restored.older.as_ref().is_some_and(|older| {
            Some(older.until) > self.folded_until()
                && older.units > self.sum_units_until(older.until)
        });
        if knows_more {
            self.older = restored.older;
        }

        for entry in restored.entries {
            match self.entries.iter_mut().find(|own| own.overlaps(entry.from, entry.to)) {
                None => self.entries.push(entry),
                Some(own) if own.terms == entry.terms && !own.part.is_paid() => {
                    if entry.part.is_paid() || own.part == OwnPart::Open {
                        own.part = entry.part;
                        own.seller_terms = entry.seller_terms;
                    }
                }
                Some(_) => {}
            }
        }
        let folded_until = self.folded_until();
        self.entries.retain(|entry| Some(entry.from) > folded_until);
        self.entries.sort_by_key(|entry| entry.from);

        for reading in restored.readings {
            self.keep_reading(reading);
        }
        self.address_texts.extend(restored.address_texts);
        self.readers.merge(restored.readers);
        self.ticker = self.ticker.take().or(restored.ticker);
        self.member_since = self.member_since.into_iter().chain(restored.member_since).min();
        self.planned_from = self.planned_from.into_iter().chain(restored.planned_from).min();
    }

    /// The last round of the payouts that were added up.
    fn folded_until(&self) -> Option<Round> {
        self.older.as_ref().map(|older| older.until)
    }

    fn sum_units_until(&self, round: Round) -> u64 {
        let parts = self
            .entries
            .iter()
            .filter(|entry| entry.to <= round)
            .filter_map(|entry| entry.part.units());
        parts.fold(self.older.as_ref().map_or(0, |older| older.units), u64::saturating_add)
    }
}

impl BookEntry {
    /// When the payout was mined, or else when it was first reported.
    pub(super) fn date(&self) -> Timestamp {
        self.mined_at.unwrap_or(self.reported_at)
    }

    /// Whether the holder has got something, or had a board that may have earned something.
    pub(super) fn may_have_paid(&self) -> bool {
        self.part.is_paid() || self.part == OwnPart::Missing
    }

    fn overlaps(&self, from: Round, to: Round) -> bool {
        self.from <= to && from <= self.to
    }
}

impl OwnPart {
    pub(super) fn units(&self) -> Option<u64> {
        match self {
            OwnPart::Known(amounts) => Some(amounts.values().copied().fold(0, u64::saturating_add)),
            OwnPart::Open | OwnPart::Missing => None,
        }
    }

    pub(super) fn is_paid(&self) -> bool {
        self.units().is_some_and(|units| units > 0)
    }
}

fn digest_terms(report: &PayoutReport) -> String {
    let PayoutReport { from, to, amount, at_least, all_shares, except, .. } = report;
    digest(&serde_json::json!([from, to, amount, at_least, all_shares, except]))
}

fn digest_seller_terms(report: &PayoutReport) -> Option<String> {
    if report.paid_shares.is_empty() {
        return None;
    }
    Some(digest(&serde_json::json!(report.paid_shares)))
}

fn digest(terms: &serde_json::Value) -> String {
    let mut digest = hash("payout terms", &[terms.to_string().as_bytes()]).to_string();
    digest.truncate(16);
    digest
}

fn count_json_bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).expect("it is plain data").len()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::payout::{PaidShares, Withdrawal};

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
            paid_shares: Vec::new(),
            mined_at: None,
            first_reported_at: None,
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
        assert_eq!(book.entries[0].reported_at, at(1).0);
    }

    #[test]
    fn repeated_report_has_its_first_date_on_a_new_board() {
        let repeated = PayoutReport { first_reported_at: Some(at(1).0), ..report(0, 9, "10") };
        let mut book = PayoutBook::default();

        book.apply(&Statement::Report(repeated), at(9));
        assert_eq!(book.entries[0].date(), at(1).0);
    }

    #[test]
    fn part_is_worked_out_again_if_the_paid_shares_of_a_seller_may_change_it() {
        let with_seller = |shares| {
            let seller = PaidShares { member: "a".to_owned(), reward: "b".to_owned(), shares };
            Statement::Report(PayoutReport { paid_shares: vec![seller], ..report(0, 9, "10") })
        };

        let mut unknown = book([(0, 9, OwnPart::Missing)]);
        unknown.apply(&with_seller(1), at(2));
        assert_eq!(parts(&unknown), [OwnPart::Open]);

        let mut known = book([(0, 9, paid(7))]);
        known.apply(&with_seller(1), at(2));
        assert_eq!(parts(&known), [paid(7)]);
        known.apply(&with_seller(2), at(3));
        assert_eq!(parts(&known), [OwnPart::Open]);
    }

    #[test]
    fn zeros_before_the_first_payout_are_doubted_only_in_a_book_that_may_have_assumed_them() {
        let zero = || OwnPart::Known(BTreeMap::new());
        let mut assumed = book([(0, 9, zero()), (10, 19, paid(1)), (20, 29, zero())]);
        let mut checked = PayoutBook { member_since: Some(Round(12)), ..assumed.clone() };

        assumed.reopen_assumed_zeros();
        checked.reopen_assumed_zeros();
        assert_eq!(parts(&assumed), [OwnPart::Open, paid(1), zero()]);
        assert_eq!(parts(&checked), [zero(), paid(1), zero()]);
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

    pub(crate) fn daily_payouts(days: u64) -> PayoutBook {
        let entry = book([(0, 23, paid(1_000_000_000))]).entries.remove(0);
        let entries = (0..days).map(|day| BookEntry {
            from: Round(day * 24),
            to: Round(day * 24 + 23),
            reported_at: Timestamp(1_800_000_000_000),
            ..entry.clone()
        });
        PayoutBook { entries: entries.collect(), ..PayoutBook::default() }
    }

    #[test]
    fn full_book_has_ten_years_of_daily_payouts_and_keeps_its_sum() {
        let mut book = daily_payouts(3_800);
        book.fold_oldest();
        book.apply(&Statement::Report(report(0, 23, "10")), at(1));

        let older = book.older.clone().unwrap();
        assert_eq!((book.entries.len(), older.payouts), (ENTRIES_MAX, 100));
        assert_eq!(older.units, 100_000_000_000);
    }

    #[test]
    fn backup_of_a_full_book_has_its_sum_and_takes_no_row_from_it() {
        let mut book = daily_payouts(3_700);
        let backup = book.clone().into_backup();

        assert!(count_json_bytes(&backup) <= BACKUP_BYTES_MAX);
        assert!(backup.entries.len() > 2 * 365);
        assert_eq!(backup.sum_units_until(Round(u64::MAX)), 3_700_000_000_000);
        book.add_restored(backup);
        assert_eq!(book, daily_payouts(3_700));
    }

    fn nothing() -> OwnPart {
        OwnPart::Known(BTreeMap::new())
    }

    #[test]
    fn correction_in_the_same_block_wins_by_its_number_and_a_repeated_record_applies_again() {
        let mut book = book([(0, 9, paid(7))]);
        let mut apply = |amount, number| {
            book.apply(&Statement::Report(report(0, 9, amount)), (at(1).0, number));
            book.find_entry(&report(0, 9, amount)).is_some()
        };

        assert_eq!([apply("11", 0), apply("12", 1), apply("13", 2)], [false, true, true]);
    }

    #[test]
    fn received_amount_is_found_only_for_the_report_that_it_was_worked_out_from() {
        let book = book([(0, 9, paid(7)), (10, 19, OwnPart::Missing)]);
        let reports = [report(0, 9, "10"), report(0, 9, "11"), report(10, 19, "10")];
        assert_eq!(reports.map(|it| book.find_received(&it)), [Some(7), None, None]);
    }

    #[test]
    fn only_payouts_that_ended_before_a_round_tell_what_was_paid_before_it() {
        let book = book([(0, 9, paid(7)), (10, 19, nothing())]);

        let was_paid = [9, 10, 19, 20].map(|it| book.was_paid_before(Round(it)));
        assert_eq!(was_paid, [false, true, true, false]);
        let addresses = [9, 10, 20].map(|it| book.find_last_paid_address(Round(it)).cloned());
        assert_eq!(addresses, [None, Some("ab".repeat(28)), Some("ab".repeat(28))]);
    }

    fn reading(round: u64, boards: usize) -> ShareReading {
        let board = BoardShares { address: "a".to_owned(), since: Round(0), shares: 1 };
        ShareReading { round: Round(round), reward: "b".to_owned(), boards: vec![board; boards] }
    }

    #[test]
    fn book_keeps_the_first_reading_of_its_three_latest_rounds_unless_it_is_too_large() {
        let mut book = PayoutBook::default();
        for (round, boards) in [(3, 1), (1, 1), (4, 100), (2, 1), (3, 2), (5, 101)] {
            book.keep_reading(reading(round, boards));
        }

        assert_eq!(book.readings, [reading(2, 1), reading(3, 1), reading(4, 100)]);
        assert_eq!(book.find_reading(Round(3)), Some(&reading(3, 1)));
    }

    #[test]
    fn sum_of_old_entries_keeps_the_unknown_start_apart_from_later_missing_parts() {
        let parts = [OwnPart::Open, paid(3), OwnPart::Missing, nothing(), paid(4), OwnPart::Open];
        let mut book = book((0..).zip(parts).map(|(at, part)| (at * 10, at * 10 + 9, part)));
        book.fold(5);

        let expected = OlderPayouts {
            until: Round(49),
            first_reported_at: Some(at(2).0),
            payouts: 2,
            units: 7,
            missing: 1,
            unknown_until: Some(Round(9)),
        };
        assert_eq!((book.unknown_until(), book.older), (Some(Round(9)), Some(expected)));
    }

    #[test]
    fn open_entry_is_no_unknown_start_after_a_payout_or_a_missing_part_was_added_up() {
        for (first, until) in
            [(nothing(), Some(Round(19))), (paid(1), None), (OwnPart::Missing, None)]
        {
            let mut book = book([(0, 9, first), (10, 19, OwnPart::Open)]);
            book.fold(1);
            assert_eq!(book.unknown_until(), until);
        }
    }

    #[test]
    fn backup_drops_only_the_oldest_transactions_if_that_makes_it_fit() {
        assert_eq!(daily_payouts(10).into_backup(), daily_payouts(10));

        let backup = daily_payouts(800).into_backup();
        let has_transaction = |at: usize| !backup.entries[at].transactions.is_empty();
        assert_eq!(
            (backup.entries.len(), has_transaction(0), has_transaction(799)),
            (800, false, true)
        );
        assert!(count_json_bytes(&backup) <= BACKUP_BYTES_MAX);
    }

    #[test]
    fn restored_part_replaces_only_a_less_certain_one_of_the_same_report() {
        let restore = |own, restored, amount| {
            let mut own = book([(0, 0, paid(1)), (1, 9, own)]);
            let mut backup = book([(0, 0, paid(1))]);
            backup.apply(&Statement::Report(report(1, 9, amount)), at(2));
            backup.set_part(Round(1), restored);
            own.add_restored(backup);
            own.entries.remove(1).part
        };

        assert_eq!(restore(OwnPart::Open, nothing(), "10"), nothing());
        assert_eq!(restore(nothing(), paid(2), "10"), paid(2));
        assert_eq!(restore(nothing(), OwnPart::Missing, "10"), nothing());
        assert_eq!(restore(paid(1), paid(2), "10"), paid(1));
        assert_eq!(restore(OwnPart::Open, paid(2), "11"), OwnPart::Open);
    }

    #[test]
    fn restored_sum_replaces_the_entries_that_it_covers_only_if_it_is_larger() {
        let restore = |first| {
            let mut backup = book([(0, 9, paid(1)), (10, 10, paid(2))]);
            backup.fold(2);
            let mut own = book([(0, 9, first), (10, 10, paid(2)), (11, 19, paid(4))]);
            own.add_restored(backup);
            (own.older.as_ref().map(|it| it.units), parts(&own))
        };

        assert_eq!(restore(OwnPart::Missing), (Some(3), vec![paid(4)]));
        assert_eq!(restore(paid(1)), (None, vec![paid(1), paid(2), paid(4)]));
    }

    #[test]
    fn restored_sum_does_not_replace_one_that_reaches_as_far() {
        let [mut own, mut backup] = [1, 2].map(|it| book([(0, 9, paid(it))]));
        own.fold(1);
        backup.fold(1);

        own.add_restored(backup);
        assert_eq!(own.sum_units_until(Round(9)), 1);
    }

    #[test]
    fn empty_book_takes_all_from_a_backup_and_keeps_its_own_ticker() {
        let backup = PayoutBook {
            readings: vec![reading(9, 1)],
            address_texts: BTreeMap::from([("a".to_owned(), "ltc1a".to_owned())]),
            ticker: Some("OLD".to_owned()),
            member_since: Some(Round(3)),
            ..book([(0, 9, paid(1))])
        };
        let ticker = Some("NEW".to_owned());
        let mut own = PayoutBook {
            ticker: ticker.clone(),
            member_since: Some(Round(20)),
            ..PayoutBook::default()
        };

        own.add_restored(backup.clone());
        assert_eq!(own, PayoutBook { ticker, ..backup });
    }
}
