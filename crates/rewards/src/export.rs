//! The list of payouts as a file for spreadsheets, and in the layouts that tax tools import.
//!
//! A payout whose amount the board cannot tell has a row without an amount. A tax tool stops at that
//! row, so that its user fills it in and does not file too little.

use std::str::FromStr;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::network::coin_profile::UNNAMED_UNIT;
use hypernode_units::csv;
use hypernode_units::date::{format_day, format_to_second};

use crate::list::{PayoutsDocument, ReceivedPayout};

const HEAD: &str =
    "date,amount,unit,reward_address,transaction,first_day,last_day,from_round,to_round,source";
/// Koinly's "simple template".
const KOINLY_HEAD: &str = "Koinly Date,Amount,Currency,Label,Description,TxHash";
/// BittyTax's "transaction records".
const BITTYTAX_HEAD: &str = "Type,Buy Quantity,Buy Asset,Buy Value,Sell Quantity,Sell Asset,\
    Sell Value,Fee Quantity,Fee Asset,Fee Value,Wallet,Timestamp,Note";

/// The tax tool for which a file is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaxLayout {
    Koinly,
    BittyTax,
}

impl FromStr for TaxLayout {
    type Err = String;

    fn from_str(text: &str) -> Result<TaxLayout, String> {
        match text.to_ascii_lowercase().as_str() {
            "koinly" => Ok(TaxLayout::Koinly),
            "bittytax" => Ok(TaxLayout::BittyTax),
            _ => Err("the layouts are koinly and bittytax".to_owned()),
        }
    }
}

impl PayoutsDocument {
    /// The file for spreadsheets, which ends with a newline. Days are in UTC.
    pub fn to_csv(&self) -> String {
        let unknown_past =
            self.income.known_since.map(|since| self.make_row_of_unknown_past(since));
        let rows = self.payouts.iter().rev().map(|payout| self.make_row(payout));
        csv::render(HEAD, unknown_past.into_iter().chain(rows)) + "\n"
    }

    fn make_row(&self, payout: &ReceivedPayout) -> [String; 10] {
        [
            format_day(payout.date()),
            payout.amount.clone().unwrap_or_default(),
            self.income.unit.clone(),
            payout.address.clone().unwrap_or_default(),
            payout.reference(),
            format_day(payout.begins_at),
            format_day(payout.ends_at),
            payout.from.to_string(),
            payout.to.to_string(),
            describe_source(payout).to_owned(),
        ]
    }

    fn make_row_of_unknown_past(&self, known_since: Timestamp) -> [String; 10] {
        let day = format_day(known_since);
        let unit = self.income.unit.as_str();
        let source = "earlier payouts unknown: see your wallet";
        [&day, "", unit, "", "", "", &day, "", "", source].map(str::to_owned)
    }

    /// The file for a tax tool, which ends with a newline. `None` if the coin has no ticker, since
    /// the tool finds its prices by that.
    pub fn to_tax_csv(&self, layout: TaxLayout) -> Option<String> {
        let unit = self.income.unit.as_str();
        if unit == UNNAMED_UNIT {
            return None;
        }

        let mut notes = Vec::from_iter(self.payouts.iter().rev().map(describe_payout));
        if let Some(first) = notes.first_mut()
            && let Some(doubt) = self.income.describe_known_time()
        {
            *first = format!("{first}. {doubt}");
        }
        let payouts = self.payouts.iter().rev().zip(&notes);

        let text = match layout {
            TaxLayout::Koinly => csv::render(
                KOINLY_HEAD,
                payouts.map(|(payout, note)| make_koinly_row(payout, unit, note)),
            ),
            TaxLayout::BittyTax => csv::render(
                BITTYTAX_HEAD,
                payouts.map(|(payout, note)| make_bittytax_row(payout, unit, note)),
            ),
        };
        Some(text + "\n")
    }
}

fn make_koinly_row(payout: &ReceivedPayout, unit: &str, note: &str) -> [String; 6] {
    let time = format_to_second(payout.date());
    let minute = format!("{} UTC", time.rsplit_once(':').unwrap_or_default().0);
    let amount = payout.amount.as_deref().unwrap_or_default();
    // Of a payout in several parts, the board does not know which one has its holder's coins.
    let transaction = if let [only] = &payout.transactions[..] { only } else { "" };
    [&minute, amount, unit, "reward", note, transaction].map(str::to_owned)
}

fn make_bittytax_row(payout: &ReceivedPayout, unit: &str, note: &str) -> [String; 13] {
    let time = format_to_second(payout.date()).replace('Z', " UTC");
    let amount = payout.amount.as_deref().unwrap_or_default();
    ["Staking", amount, unit, "", "", "", "", "", "", "", "Masternode", &time, note]
        .map(str::to_owned)
}

fn describe_payout(payout: &ReceivedPayout) -> String {
    let first = format_day(payout.begins_at);
    let last = format_day(payout.ends_at);
    let mut text = format!("Masternode reward for {first} to {last}");
    if let Some(address) = &payout.address {
        text += &format!(" to {address}");
    }
    let reference = payout.reference();
    if !reference.is_empty() {
        text += &format!(" in {reference}");
    }
    format!("{text} ({})", describe_source(payout))
}

fn describe_source(payout: &ReceivedPayout) -> &'static str {
    match (&payout.amount, payout.reported_at) {
        (Some(_), _) => "reported by the maintainers",
        (None, Some(_)) => "amount unknown: see your wallet",
        (None, None) => "not reported: see your wallet",
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::network::Network;

    use super::*;
    use crate::book::tests::{book, paid};
    use crate::book::{OwnPart, PayoutBook};

    fn list(book: &PayoutBook) -> PayoutsDocument {
        PayoutsDocument::new(book, &Network::main(), None, false)
    }

    #[test]
    fn csv_has_dates_and_numbers_and_no_formula() {
        let mut book = book([(0, 9, paid(150_000_000)), (10, 19, OwnPart::Missing)]);
        book.entries[0].transactions = vec![format!("=1+{}", "1".repeat(61))];
        book.address_texts.insert("ab".repeat(28), "@address".to_owned());

        let csv = list(&book).to_csv();
        let lines = Vec::from_iter(csv.lines());
        assert!(lines[1].starts_with("1970-01-01,1.5,coins,'@address,'=1+1"), "{csv}");
        assert!(lines[2].starts_with("1970-01-01,,coins,,"), "{csv}");
        assert!(lines.iter().all(|it| it.split(',').count() == 10), "{csv}");
    }

    #[test]
    fn each_file_names_the_day_from_which_the_board_knows() {
        let mut book = book([(0, 9, OwnPart::Open), (10, 19, paid(1))]);
        book.ticker = Some("BIS".to_owned());
        let list = list(&book);
        let day = format_day(list.income.known_since.unwrap());

        let row = format!("{day},,BIS,,,,{day},,,earlier payouts unknown: see your wallet");
        assert_eq!(list.to_csv().lines().nth(1), Some(row.as_str()));
        for layout in [TaxLayout::Koinly, TaxLayout::BittyTax] {
            assert!(list.to_tax_csv(layout).unwrap().contains(&format!("from {day} on")));
        }
    }

    #[test]
    fn tax_tools_get_the_ticker_and_the_time_of_the_block_and_no_zero_for_an_unknown_amount() {
        let mut book = book([(0, 9, paid(150_000_000)), (10, 19, OwnPart::Missing)]);
        book.entries[0].mined_at = Some(Timestamp::from_secs(1_799_159_711));
        assert_eq!(list(&book).to_tax_csv(TaxLayout::Koinly), None);

        book.ticker = Some("BIS".to_owned());
        let koinly = list(&book).to_tax_csv(TaxLayout::Koinly).unwrap();
        assert!(koinly.contains("\n2027-01-05 14:35 UTC,1.5,BIS,reward,Masternode"), "{koinly}");
        assert!(koinly.contains("\n1970-01-01 02:00 UTC,,BIS,"), "{koinly}");

        let bittytax = list(&book).to_tax_csv(TaxLayout::BittyTax).unwrap();
        let row = "\nStaking,1.5,BIS,,,,,,,,Masternode,2027-01-05 14:35:11 UTC,Masternode";
        assert!(bittytax.contains(row) && bittytax.contains("\nStaking,,BIS,"), "{bittytax}");
    }

    #[test]
    fn layout_is_named_in_any_case() {
        assert_eq!("Koinly".parse(), Ok(TaxLayout::Koinly));
        assert_eq!("BITTYTAX".parse(), Ok(TaxLayout::BittyTax));
        assert!("excel".parse::<TaxLayout>().is_err());
    }

    #[test]
    fn note_of_each_row_says_where_to_look_and_how_sure_the_amount_is() {
        let mut book = book([(0, 9, paid(1)), (20, 29, OwnPart::Missing)]);
        book.address_texts.insert("ab".repeat(28), "ltc1own".to_owned());
        let [first, last] = [0, 1].map(|it| book.entries[it].transactions[0].clone());

        let notes = Vec::from_iter(list(&book).payouts.iter().rev().map(describe_payout));
        let expected = [
            format!("2018-08-19 to 2018-08-20 to ltc1own in {first} (reported by the maintainers)"),
            "2018-08-20 to 2018-08-20 (not reported: see your wallet)".to_owned(),
            format!("2018-08-20 to 2018-08-21 in {last} (amount unknown: see your wallet)"),
        ];
        assert_eq!(notes, expected.map(|it| format!("Masternode reward for {it}")));
    }
}
