//! What a holder is shown of the book of payouts: the sum and the list.

use std::ops::Range;

use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::coins;
use hypernode_units::date::{format_day, format_in_words};
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use super::payout::{find_shared_transactions, format_mark};
use crate::book::{BookEntry, OwnPart, PayoutBook};
use crate::plan::ExpectedPayout;

/// The payouts to this board's reward addresses, as the maintainers have reported them
/// (`hypernode.payouts/1`).
#[derive(Debug, Serialize, Deserialize)]
pub struct PayoutsDocument {
    #[serde(flatten)]
    pub income: IncomeDocument,
    /// The latest first. A payout to two of the holder's addresses has two rows.
    pub payouts: Vec<ReceivedPayout>,
    /// How many payouts are so old that only their sum is kept. It is part of `total`.
    pub unlisted: u64,
    /// With `csv=1`: the list as a file for spreadsheets, the oldest first.
    pub csv: Option<String>,
}

/// What this board's reward addresses have received, also for other boards. Amounts are coins.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct IncomeDocument {
    /// What amounts are counted in, such as `LTC`.
    pub unit: String,
    pub total: String,
    /// False if payouts are missing, so that the holder has got at least `total`.
    pub is_complete: bool,
    /// How many payouts `total` is made of, and the time of the first.
    pub count: u64,
    pub since: Option<Timestamp>,
    /// When the time begins for which this board knows the payouts. `total` has none for earlier
    /// times, in which the address may have had another board. Null if it knows them all.
    #[serde(default)]
    pub known_since: Option<Timestamp>,
    /// For how many periods this board cannot tell what the holder has got.
    pub missing: u64,
    /// The latest payout, with the sum of its rows.
    pub last: Option<ReceivedPayout>,
    /// Null if the maintainers have announced no plan, and have reported no payout.
    pub next: Option<ExpectedPayout>,
    /// About what the holder will get of `next`. Null if that is nothing, or not known.
    pub estimate: Option<String>,
    pub message: String,
}

/// What one reward address has got for one period.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ReceivedPayout {
    /// Null if the maintainers have reported nothing about these rounds.
    pub reported_at: Option<Timestamp>,
    /// The time of the coin's block that has the payout. Null if the report does not say.
    #[serde(default)]
    pub mined_at: Option<Timestamp>,
    pub from: Round,
    pub to: Round,
    /// When the period began and ended.
    pub begins_at: Timestamp,
    pub ends_at: Timestamp,
    /// Null if this board cannot tell.
    pub amount: Option<String>,
    /// Null if this board does not know how a wallet writes it.
    pub address: Option<String>,
    /// The payment is in one of these. Empty where each payee has a transaction of its own.
    pub transactions: Vec<String>,
    /// The data of the payment, where each payee has a transaction of its own.
    pub data: Option<String>,
}

impl PayoutsDocument {
    /// Lists the payouts that were made in `times`. `is_catching_up` says that some parts are
    /// not worked out yet.
    pub fn new(
        book: &PayoutBook,
        network: &Network,
        times: Option<Range<Timestamp>>,
        is_catching_up: bool,
    ) -> PayoutsDocument {
        let mut older = book.older.clone().unwrap_or_default();
        let mut missing = older.missing;
        if let Some(times) = &times {
            // Of the oldest payouts the book keeps only a sum, which cannot be split by time. So they
            // are left out, and count as one missing period if `times` may include some of them.
            let first_listed = book.entries.first().map(BookEntry::date);
            let reaches_back =
                older.payouts > 0 && first_listed.is_none_or(|first| times.start < first);
            missing = u64::from(reaches_back);
            older = Default::default();
        }

        let mut units = i128::from(older.units);
        let mut count = older.payouts;
        let mut since = older.first_reported_at;
        let mut payouts = Vec::new();
        let mut last = None;
        for period in list_periods(book, network) {
            if times.as_ref().is_some_and(|times| !times.contains(&period.whole.date())) {
                continue;
            }
            match period.units {
                Some(part) => {
                    units += i128::from(part);
                    count += 1;
                    since = since.or(Some(period.whole.date()));
                }
                None => missing += 1,
            }
            payouts.extend(period.rows);
            last = Some(period.whole);
        }
        payouts.reverse();

        let mut income = IncomeDocument {
            unit: book.unit(network).to_owned(),
            total: coins(units),
            is_complete: missing == 0 && !is_catching_up,
            count,
            since,
            known_since: find_known_since(book, network, times),
            missing,
            last,
            next: None,
            estimate: None,
            message: String::new(),
        };
        income.message = income.describe();
        PayoutsDocument { income, payouts, unlisted: older.payouts, csv: None }
    }
}

/// The value of [`IncomeDocument::known_since`]. It is null too if no payout in `times` can be one
/// of those that the board does not know.
fn find_known_since(
    book: &PayoutBook,
    network: &Network,
    times: Option<Range<Timestamp>>,
) -> Option<Timestamp> {
    let until = book.unknown_until()?;
    let last_unknown =
        book.entries.iter().filter(|entry| entry.to <= until).map(BookEntry::date).max();
    if let Some(times) = times
        && let Some(last_unknown) = last_unknown
        && last_unknown < times.start
    {
        return None;
    }
    Some(network.clock.start_of(until.next(), Slot(0)))
}

/// One period in which the holder has got something, or may have.
struct Period {
    /// `None` if the board cannot tell.
    units: Option<u64>,
    whole: ReceivedPayout,
    rows: Vec<ReceivedPayout>,
}

impl Period {
    fn unknown(whole: ReceivedPayout) -> Period {
        Period { units: None, rows: vec![whole.clone()], whole }
    }
}

/// The periods for which the holder was paid, or may have been, the oldest first.
fn list_periods(book: &PayoutBook, network: &Network) -> Vec<Period> {
    let mut periods = Vec::new();
    if let Some((from, to)) = book.find_unreported_start() {
        periods.push(Period::unknown(ReceivedPayout::unreported(from, to, network)));
    }

    let mut previous: Option<&BookEntry> = None;
    let unknown_until = book.unknown_until();
    for entry in book.entries.iter().filter(|entry| Some(entry.to) > unknown_until) {
        // No report covers the rounds between the previous payout and this one. If the holder earned
        // on either side of the gap, the maintainers may have paid for it too, and not said so.
        let before_gap = previous.filter(|previous| previous.to.next() < entry.from);
        if let Some(before) = before_gap
            && (before.may_have_paid() || entry.may_have_paid())
        {
            let gap = ReceivedPayout::unreported(before.to.next(), entry.from.previous(), network);
            periods.push(Period::unknown(gap));
        }
        previous = Some(entry);

        let reported = ReceivedPayout::reported(entry, network);
        match &entry.part {
            OwnPart::Open | OwnPart::Missing => periods.push(Period::unknown(reported)),
            OwnPart::Known(amounts) if entry.part.is_paid() => {
                let rows = amounts.iter().map(|(address, units)| ReceivedPayout {
                    amount: Some(coins((*units).into())),
                    address: book.address_texts.get(address).cloned(),
                    ..reported.clone()
                });
                let rows: Vec<ReceivedPayout> = rows.collect();

                let units = entry.part.units();
                let amount = units.map(|units| coins(units.into()));
                let address = if rows.len() == 1 { rows[0].address.clone() } else { None };
                periods.push(Period {
                    units,
                    whole: ReceivedPayout { amount, address, ..reported },
                    rows,
                });
            }
            OwnPart::Known(_) => {}
        }
    }
    periods
}

impl IncomeDocument {
    fn describe(&self) -> String {
        let sum = self.describe_sum();
        match self.describe_known_time() {
            Some(known_time) => format!("{sum} {known_time}"),
            None => sum,
        }
    }

    /// A sentence about the time that the total leaves out, if there is any.
    pub fn describe_known_time(&self) -> Option<String> {
        let day = format_day(self.known_since?);
        Some(format!("This board knows only the payouts for the time from {day} on."))
    }

    fn describe_sum(&self) -> String {
        let IncomeDocument { unit, total, .. } = self;
        if self.last.is_none() && self.count == 0 {
            let text = if self.is_complete && self.known_since.is_none() {
                "The maintainers have reported no payout to your reward address."
            } else {
                "No payout to your reward address is known here."
            };
            return text.to_owned();
        }

        let at_least = if self.is_complete { "" } else { "at least " };
        let payouts = format_count(self.count, "payout");
        let sum = format!("The maintainers report {at_least}{total} {unit} for you, in {payouts}.");

        // Of the oldest payouts the book keeps only the sum.
        let Some(last) = &self.last else { return sum };
        let day = format_day(last.date());
        match &last.amount {
            Some(amount) => format!("{sum} The last was {amount} {unit}, on {day}."),
            None => format!("{sum} Only your wallet can tell what the last one paid, on {day}."),
        }
    }

    /// A sentence about the next payout, if one is expected.
    pub fn describe_next(&self) -> Option<String> {
        let next = self.next.as_ref()?;
        let due = format_in_words(next.due_at);
        let amount = match &self.estimate {
            Some(estimate) => format!("About {estimate} {}", self.unit),
            None => "A payout".to_owned(),
        };

        Some(match (next.is_overdue, next.is_planned) {
            (true, true) => format!("{amount}, overdue since {due}. Shares do not expire."),
            (true, false) => format!("{amount}. The maintainers have not said when."),
            (false, true) => format!("{amount}, expected after {due}."),
            (false, false) => format!("{amount} after {due}, if the maintainers pay as last time."),
        })
    }
}

impl ReceivedPayout {
    fn unreported(from: Round, to: Round, network: &Network) -> ReceivedPayout {
        ReceivedPayout {
            reported_at: None,
            mined_at: None,
            from,
            to,
            begins_at: network.clock.start_of(from, Slot(0)),
            ends_at: network.clock.end_of_forging(to),
            amount: None,
            address: None,
            transactions: Vec::new(),
            data: None,
        }
    }

    fn reported(entry: &BookEntry, network: &Network) -> ReceivedPayout {
        let transactions = find_shared_transactions(&entry.transactions).to_vec();
        let has_own_transaction = transactions.len() < entry.transactions.len();
        ReceivedPayout {
            reported_at: Some(entry.reported_at),
            mined_at: entry.mined_at,
            data: has_own_transaction.then(|| format_mark(network, entry.from, entry.to)),
            transactions,
            ..ReceivedPayout::unreported(entry.from, entry.to, network)
        }
    }

    /// When it was mined, or else when it was first reported, or else when its period ended.
    pub fn date(&self) -> Timestamp {
        self.mined_at.or(self.reported_at).unwrap_or(self.ends_at)
    }

    /// What to look for in a wallet.
    pub fn reference(&self) -> String {
        self.data.clone().unwrap_or_else(|| self.transactions.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::book::OlderPayouts;
    use crate::book::tests::{book, paid};

    fn list(book: &PayoutBook) -> PayoutsDocument {
        PayoutsDocument::new(book, &Network::main(), None, false)
    }

    #[test]
    fn total_is_the_sum_of_all_addresses_and_leaves_out_the_payouts_of_others() {
        let both = OwnPart::Known(BTreeMap::from([("a".to_owned(), 1), ("b".to_owned(), 2)]));
        let nothing = OwnPart::Known(BTreeMap::new());
        let list = list(&book([(0, 9, nothing), (10, 19, paid(150_000_000)), (20, 29, both)]));

        assert_eq!((list.income.total.as_str(), list.income.count), ("1.50000003", 2));
        assert!(list.income.is_complete && !list.income.message.contains("at least"));
        assert_eq!(list.income.last.unwrap().amount.unwrap(), "0.00000003");
        assert_eq!(list.payouts.len(), 3);
    }

    #[test]
    fn total_says_at_least_if_a_part_or_a_report_is_missing() {
        let without_part = book([(0, 9, paid(1)), (10, 19, OwnPart::Missing)]);
        let without_report = book([(0, 9, paid(1)), (20, 29, paid(1))]);

        for income in [without_part, without_report].map(|it| list(&it).income) {
            assert_eq!((income.is_complete, income.missing), (false, 1));
            assert!(income.message.contains("at least"));
        }
    }

    #[test]
    fn total_says_at_least_if_the_very_first_report_is_missing() {
        for (planned_from, member_since, missing) in [(0, 3, 1), (10, 3, 0), (0, 9, 0)] {
            let mut book = book([(10, 19, paid(1))]);
            book.planned_from = Some(Round(planned_from));
            book.member_since = Some(Round(member_since));

            let income = list(&book).income;
            assert_eq!(income.missing, missing, "{planned_from}, {member_since}");
            assert_eq!(income.message.contains("at least"), missing > 0);
        }
    }

    #[test]
    fn list_of_some_time_has_its_own_total() {
        let book = book([(0, 9, OwnPart::Missing), (10, 19, paid(2)), (20, 29, paid(4))]);
        let second_hour = Timestamp(7_200_000)..Timestamp(10_800_000);

        let income = PayoutsDocument::new(&book, &Network::main(), Some(second_hour), false).income;
        assert_eq!((income.total.as_str(), income.is_complete), ("0.00000002", true));
    }

    #[test]
    fn payout_counts_at_the_time_of_its_block() {
        let mut book = book([(0, 9, paid(2))]);
        book.entries[0].mined_at = Some(Timestamp(5));
        let first_second = Timestamp(0)..Timestamp(1_000);

        let income =
            PayoutsDocument::new(&book, &Network::main(), Some(first_second), false).income;
        assert_eq!((income.count, income.since), (1, Some(Timestamp(5))));
    }

    #[test]
    fn new_board_names_the_day_from_which_it_knows_and_has_a_row_for_each_later_doubt() {
        let list =
            list(&book([(0, 47, OwnPart::Open), (48, 95, paid(1)), (96, 99, OwnPart::Open)]));
        let known_since = Network::main().clock.start_of(Round(48), Slot(0));

        assert_eq!(list.income.known_since, Some(known_since));
        assert!(list.income.message.contains(&format_day(known_since)));
        assert_eq!((list.payouts.len(), list.income.missing), (2, 1));
    }

    #[test]
    fn first_payout_of_a_board_that_has_left_since_is_unknown_and_not_zero() {
        let mut book = book([(0, 9, OwnPart::Open), (10, 19, OwnPart::Open)]);
        book.member_since = Some(Round(12));

        let list = list(&book);
        assert_eq!((list.payouts[0].from, list.income.is_complete), (Round(10), false));
    }

    fn nothing() -> OwnPart {
        OwnPart::Known(BTreeMap::new())
    }

    fn list_from(book: &PayoutBook, start_ms: u64) -> PayoutsDocument {
        let times = Timestamp(start_ms)..Timestamp(u64::MAX);
        PayoutsDocument::new(book, &Network::main(), Some(times), false)
    }

    #[test]
    fn message_has_the_sum_and_the_last_payout() {
        let message =
            |last| list(&book([(0, 9, paid(100_000_000)), (10, 19, last)])).income.message;

        assert_eq!(
            message(paid(50_000_000)),
            "The maintainers report 1.5 coins for you, in 2 payouts. \
             The last was 0.5 coins, on 1970-01-01."
        );
        assert_eq!(
            message(OwnPart::Missing),
            "The maintainers report at least 1 coins for you, in 1 payout. \
             Only your wallet can tell what the last one paid, on 1970-01-01."
        );
    }

    #[test]
    fn board_says_that_nothing_was_reported_only_if_it_knows_all_payouts() {
        let message = |part, is_catching_up| {
            let book = book([(0, 9, part)]);
            PayoutsDocument::new(&book, &Network::main(), None, is_catching_up).income.message
        };

        assert!(message(nothing(), false).starts_with("The maintainers have reported no payout"));
        assert!(message(nothing(), true).starts_with("No payout to your reward address is known"));
        assert!(
            message(OwnPart::Open, false).starts_with("No payout to your reward address is known")
        );
    }

    #[test]
    fn gap_between_reports_is_missing_only_if_the_holder_earned_on_one_side() {
        let missing = |before, after| list(&book([(0, 9, before), (20, 29, after)])).income.missing;

        assert_eq!(missing(paid(1), nothing()), 1);
        assert_eq!(missing(nothing(), paid(1)), 1);
        assert_eq!(missing(nothing(), nothing()), 0);
    }

    #[test]
    fn oldest_payouts_count_in_the_total_and_are_missing_from_a_time_that_may_include_them() {
        let mut book = book([(10, 19, paid(1))]);
        let first_listed = book.entries[0].date().0;
        assert_eq!(list_from(&book, 0).income.missing, 0);

        book.older = Some(OlderPayouts { payouts: 3, units: 30, missing: 2, ..Default::default() });
        let summary = |list: PayoutsDocument| {
            (list.income.total, list.income.count, list.income.missing, list.unlisted)
        };
        assert_eq!(summary(list(&book)), ("0.00000031".to_owned(), 4, 2, 3));
        assert_eq!(summary(list_from(&book, first_listed - 1)), ("0.00000001".to_owned(), 1, 1, 0));
        assert_eq!(summary(list_from(&book, first_listed)), ("0.00000001".to_owned(), 1, 0, 0));
    }

    #[test]
    fn time_after_the_unknown_payouts_has_no_doubt_about_them() {
        let book = book([(0, 9, OwnPart::Open), (10, 19, paid(1))]);
        let last_unknown = book.entries[0].date().0;

        assert!(list_from(&book, last_unknown).income.known_since.is_some());
        assert_eq!(list_from(&book, last_unknown + 1).income.known_since, None);
    }

    #[test]
    fn last_payout_names_its_address_only_if_it_has_one() {
        let address = |amounts: &[&str]| {
            let part = OwnPart::Known(amounts.iter().map(|it| (it.to_string(), 1)).collect());
            let mut book = book([(0, 9, part)]);
            book.address_texts.insert("a".to_owned(), "ltc1a".to_owned());
            list(&book).income.last.unwrap().address
        };

        assert_eq!(address(&["a"]).as_deref(), Some("ltc1a"));
        assert_eq!(address(&["a", "b"]), None);
    }

    #[test]
    fn row_refers_to_the_shared_transaction_or_else_to_the_data_of_the_payment() {
        let mut book = book([(0, 9, paid(1)), (10, 19, paid(1))]);
        book.entries[1].transactions = vec!["c".repeat(56)];

        let references = Vec::from_iter(list(&book).payouts.iter().map(ReceivedPayout::reference));
        assert_eq!(
            references,
            [format_mark(&Network::main(), Round(10), Round(19)), "0".repeat(64)]
        );
    }

    #[test]
    fn sentence_about_the_next_payout_says_how_sure_its_time_is() {
        let mut income = list(&PayoutBook::default()).income;
        assert_eq!(income.describe_next(), None);

        income.estimate = Some("5".to_owned());
        let (due_at, due) = (Timestamp(0), format_in_words(Timestamp(0)));
        for (is_overdue, is_planned, rest) in [
            (false, true, format!(", expected after {due}.")),
            (false, false, format!(" after {due}, if the maintainers pay as last time.")),
            (true, true, format!(", overdue since {due}. Shares do not expire.")),
            (true, false, ". The maintainers have not said when.".to_owned()),
        ] {
            income.next = Some(ExpectedPayout { due_at, is_overdue, is_planned, amount: None });
            assert_eq!(income.describe_next(), Some(format!("About 5 coins{rest}")));
        }
    }

    #[test]
    fn message_has_the_sum_also_if_all_payouts_are_too_old_to_be_listed() {
        let mut book = book([(10, 19, nothing())]);
        book.older = Some(OlderPayouts { payouts: 3, units: 700_000_000, ..Default::default() });

        assert_eq!(
            list(&book).income.message,
            "The maintainers report 7 coins for you, in 3 payouts."
        );
    }
}
