//! How a sum is shared among the members, and the record by which holders learn that it was paid.
//!
//! A board cannot see the coin's chain, so the record is only the maintainers' report. No guard for
//! money rests on it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::tables::Reader;
use hypernode_core::internal::registry::leavers::Departures;
use hypernode_core::node::Node;
use hypernode_core::records::filter::Filter;
use hypernode_core::rules::registry::Registry;
use hypernode_core::types::clock::{Height, Round, Timestamp};
use hypernode_core::types::compact::CompactSort;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{AddressForms, PowAddress, coins, units_of_decimal};
use serde::{Deserialize, Serialize};

use super::record_search::{PageRequest, RecordSearch};
use super::wallet::unit_of;
use super::{FigureDocument, NewRecord, PeriodDocument, RecordDocument};
use crate::units::number::format_count;

pub(crate) const TOPIC: &str = "payout";
/// How many of each reader's newest records are compared, since an old period may be paid late.
pub(super) const RECORDS_PER_READER: usize = 6;
/// How many hex digits of the network's id are in a payout's name.
pub(crate) const ID_DIGITS: usize = 8;
/// Bitcoin's ids have 64 characters, and Bismuth's 56.
const TRANSACTION_ID_CHARS_MAX: usize = 64;

/// The content of a record that says that a payout is mined. Amounts are coins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PayoutReport {
    pub from: Round,
    pub to: Round,
    pub amount: String,
    /// Smaller amounts for a reward address were rounded up to this.
    pub at_least: String,
    /// The shares of all members, by which a board checks its own figures.
    pub all_shares: u64,
    /// A payout on Bismuth has one for each payee, and only some are named.
    pub transactions: Vec<String>,
    /// The reward addresses that have got nothing, or another amount than their shares give.
    #[serde(default)]
    pub except: Vec<String>,
    /// Of the members whose part was rounded up to the next unit, the one with the weakest claim.
    /// With it, a board needs only its own shares to know its part. Null if no part was rounded up.
    #[serde(default)]
    pub last_rounded_up: Option<MemberShares>,
}

/// The shares of a member in one payout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberShares {
    pub member: String,
    pub shares: u64,
}

/// What a reader's record of this topic says.
pub(super) enum Statement {
    Report(PayoutReport),
    Withdrawal(Withdrawal),
}

/// The content of a record that takes back the reports about any of these rounds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Withdrawal {
    pub withdrawn_from: Round,
    pub withdrawn_to: Round,
}

/// The last payout, and this node's part of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PayoutDocument {
    #[serde(flatten)]
    pub report: PayoutReport,
    pub reported_at: Option<Timestamp>,
    /// What our reward address has got, also for other nodes. Null without exact figures.
    pub received: Option<String>,
    /// Our shares in the rounds after the payout. Null if this node has no figures of them.
    pub shares_since: Option<u64>,
    pub message: String,
}

impl PayoutReport {
    pub(crate) fn to_record(&self) -> NewRecord {
        let content = serde_json::to_string(self).expect("it is plain data");
        NewRecord { topic: TOPIC.to_owned(), content, number: None }
    }

    pub(crate) fn is_transaction_id(text: &str) -> bool {
        (1..=TRANSACTION_ID_CHARS_MAX).contains(&text.len())
            && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"+/=-".contains(&it))
    }

    fn parse(text: &str) -> Option<PayoutReport> {
        serde_json::from_str::<PayoutReport>(text).ok().filter(|it| {
            it.from <= it.to
                && [&it.amount, &it.at_least].into_iter().all(|it| parse_units(it).is_some())
                && it.transactions.iter().all(|it| PayoutReport::is_transaction_id(it))
        })
    }

    /// The sealed reports of the readers that still hold, each with its time. The first is about
    /// the latest period.
    pub(super) fn read_newest(
        db: &dyn Reader,
        node: &Node,
        records_per_reader: usize,
    ) -> Vec<(PayoutReport, Option<Timestamp>)> {
        let records = read_newest_records(db, node, TOPIC, records_per_reader);
        let mut reports =
            list_standing(records.iter().map(|it| (it.content.as_str(), it.timestamp)));
        reports.retain(|(report, _)| report.to <= node.sealed_state().round);
        reports
    }

    /// Those among whom this payout was shared. `None` without exact figures of its rounds.
    pub(super) fn read_payees(
        &self,
        db: &dyn Reader,
        network: &Network,
        ledger: &Registry,
        departures: &mut Departures,
    ) -> Option<Vec<FigureDocument>> {
        let period = PeriodDocument::read(db, network, ledger, self.from, self.to, departures)?;
        let is_exact =
            !period.by_days && period.figures.from == self.from && period.figures.to == self.to;
        is_exact.then(|| period.into_payees())
    }

    /// What each reward address has got, unless the report makes an exception of it. `None` if these
    /// are not the report's figures.
    pub(super) fn amounts(&self, payees: &[FigureDocument]) -> Option<BTreeMap<PowAddress, u64>> {
        if payees.iter().map(|it| it.shares).sum::<u64>() != self.all_shares {
            return None;
        }

        let mut amounts = BTreeMap::new();
        for (address, sum) in sum_by_address(parse_units(&self.amount)?, payees) {
            amounts.extend(parse_payee(address).map(|it| (it, self.round_up(sum))));
        }
        for address in self.except.iter().filter_map(|it| parse_payee(it)) {
            amounts.remove(&address);
        }
        Some(amounts)
    }

    /// What is sent to a reward address whose members have earned this much.
    pub(super) fn round_up(&self, units: u64) -> u64 {
        units.max(parse_units(&self.at_least).unwrap_or(0))
    }

    pub(super) fn excepts(&self, address: &PowAddress) -> bool {
        self.except.iter().any(|it| parse_payee(it) == Some(*address))
    }

    /// What [`split_proportionally`] gives a member with these shares. `None` if the report does not
    /// say how that was rounded.
    pub(super) fn part_of_member(&self, member: &str, shares: u64) -> Option<u64> {
        if self.all_shares == 0 || shares > self.all_shares {
            return None;
        }
        let total = u128::from(parse_units(&self.amount)?);
        let all = u128::from(self.all_shares);
        let remainder = |shares: u64| total * u128::from(shares) % all;

        let rounded_down = u64::try_from(total * u128::from(shares) / all).ok()?;
        if remainder(shares) == 0 {
            return Some(rounded_down);
        }

        // Payees are in the order of their addresses' bytes, which decides between equal claims.
        let rank = |member: &str, shares: u64| {
            (Reverse(remainder(shares)), bs58::decode(member).into_vec().unwrap_or_default())
        };
        let last = self.last_rounded_up.as_ref()?;
        Some(rounded_down + u64::from(rank(member, shares) <= rank(&last.member, last.shares)))
    }

    /// What the reward addresses of a node have got. `None` if that cannot be told.
    fn received_by(&self, node: &str, payees: &[FigureDocument]) -> Option<u64> {
        let own = payees.iter().filter(|it| it.address == node);
        let own = BTreeSet::from_iter(own.filter_map(|it| parse_payee(it.reward.as_deref()?)));
        if own.iter().any(|it| self.excepts(it)) {
            return None;
        }

        let amounts = self.amounts(payees)?;
        Some(own.iter().filter_map(|it| amounts.get(it)).sum())
    }
}

impl Statement {
    pub(super) fn parse(text: &str) -> Option<Statement> {
        match serde_json::from_str(text) {
            Ok(withdrawal) => Some(Statement::Withdrawal(withdrawal)),
            Err(_) => PayoutReport::parse(text).map(Statement::Report),
        }
    }

    /// The first and the last round that it is about.
    pub(super) fn rounds(&self) -> (Round, Round) {
        match self {
            Statement::Report(report) => (report.from, report.to),
            Statement::Withdrawal(it) => (it.withdrawn_from, it.withdrawn_to),
        }
    }
}

impl Withdrawal {
    pub(crate) fn to_record(&self) -> NewRecord {
        let content = serde_json::to_string(self).expect("it is plain data");
        NewRecord { topic: TOPIC.to_owned(), content, number: None }
    }
}

/// The readers' last sealed records of a topic, the newest first.
pub(super) fn read_newest_records(
    db: &dyn Reader,
    node: &Node,
    topic: &str,
    count_per_reader: usize,
) -> Vec<RecordDocument> {
    let network = node.network();
    let mut records = Vec::new();
    let mut complete_from = None;
    for reader in network.readers() {
        let sender = Some(network.address_of(&reader.key));
        let filter = Filter { topic: Some(topic.to_owned()), prefix: None, sender };
        let found = search_newest(&RecordSearch::new(db, node, &filter), node, count_per_reader);

        if found.len() == count_per_reader {
            complete_from = complete_from.max(found.iter().filter_map(|it| it.height).min());
        }
        records.extend(found);
    }

    // An older record of one reader may have been withdrawn by one that was not read.
    records.retain(|it| it.height >= complete_from);
    records.compact_sort_by_key(|it| Reverse((it.height, it.number)));
    records
}

/// One search reads only so many blocks, and says where to go on.
fn search_newest(search: &RecordSearch<'_>, node: &Node, count: usize) -> Vec<RecordDocument> {
    let mut records = Vec::new();
    let mut before = Some(node.sealed_height().next());
    while let Some(limit) = before.filter(|_| records.len() < count) {
        let page = PageRequest { count: Some(count - records.len()), skip: 0 };
        let found = search.search_backward(Height(1), limit, page).document;

        before = found.older.filter(|older| *older < limit);
        records.extend(found.records);
    }
    records
}

/// The reports that no newer record has corrected or withdrawn, the latest period first. `records`
/// has the newest first.
fn list_standing<'a, T>(records: impl Iterator<Item = (&'a str, T)>) -> Vec<(PayoutReport, T)> {
    let mut decided: Vec<(Round, Round)> = Vec::new();
    let mut reports = Vec::new();
    for (content, extra) in records {
        let Some(statement) = Statement::parse(content) else { continue };
        let (from, to) = statement.rounds();
        let is_replaced = decided.iter().any(|(first, last)| *first <= to && from <= *last);

        match statement {
            Statement::Report(_) if is_replaced => continue,
            Statement::Report(report) => reports.push((report, extra)),
            Statement::Withdrawal(_) => {}
        }
        decided.push((from, to));
    }

    reports.compact_sort_by_key(|(report, _)| Reverse(report.to));
    reports
}

impl PayoutDocument {
    /// The newest sealed report of a reader about the latest period, if there is one.
    pub(crate) fn read(
        db: &dyn Reader,
        node: &Node,
        network: &Network,
        departures: &mut Departures,
    ) -> Option<PayoutDocument> {
        let reports = PayoutReport::read_newest(db, node, RECORDS_PER_READER);
        let (report, reported_at) = reports.into_iter().next()?;

        let payees = report.read_payees(db, network, node.ledger().registry(), departures);
        let units = payees.and_then(|it| report.received_by(&node.address().to_string(), &it));
        let received = units.map(|it| coins(it.into()));

        let shares_since = read_shares_after(db, node, network, report.to, departures);
        let message = describe(&report, received.as_deref(), shares_since, network);
        Some(PayoutDocument { report, reported_at, received, shares_since, message })
    }

    /// Takes our part from the book of payouts, which needs no figures.
    pub(crate) fn set_received(&mut self, units: u64, network: &Network) {
        let received = self.received.insert(coins(units.into()));
        self.message = describe(&self.report, Some(received), self.shares_since, network);
    }
}

/// This node's shares in the sealed rounds after `paid_until`. `None` without exact figures of them.
fn read_shares_after(
    db: &dyn Reader,
    node: &Node,
    network: &Network,
    paid_until: Round,
    departures: &mut Departures,
) -> Option<u64> {
    let newest = node.sealed_state().round;
    if paid_until >= newest {
        return Some(0);
    }

    let ledger = node.ledger().registry();
    let period = PeriodDocument::read(db, network, ledger, paid_until.next(), newest, departures)?;
    if period.by_days {
        return None;
    }

    let address = node.address().to_string();
    Some(period.into_payees().iter().filter(|it| it.address == address).map(|it| it.shares).sum())
}

/// The transactions of a report, if they pay all payees together. On Bismuth each payee has a
/// transaction of its own, so those in the report are those of others.
pub(super) fn find_shared_transactions(transactions: &[String]) -> &[String] {
    let is_shared = transactions.first().is_some_and(|it| it.len() == TRANSACTION_ID_CHARS_MAX);
    if is_shared { transactions } else { &[] }
}

/// The data of a payment on Bismuth.
pub(super) fn format_mark(network: &Network, from: Round, to: Round) -> String {
    format!("payout-{}-{from}-{to}", &network.id().to_string()[..ID_DIGITS])
}

/// Reads a reward address of the figures or of a report. A reader has the text of a `Bis1` address,
/// where a board has only its digest.
pub(crate) fn parse_payee(text: &str) -> Option<PowAddress> {
    PowAddress::from_shown(text).or_else(|| AddressForms::All.read(text))
}

fn describe(
    report: &PayoutReport,
    received: Option<&str>,
    since: Option<u64>,
    network: &Network,
) -> String {
    let PayoutReport { from, to, amount, transactions, .. } = report;
    let unit = unit_of(network);

    let mut text = format!("The maintainers report {amount} {unit} paid for rounds {from} to {to}");
    text += &match find_shared_transactions(transactions) {
        [] if transactions.is_empty() => ".".to_owned(),
        [] => format!(", in transactions with the data {}.", format_mark(network, *from, *to)),
        [only] => format!(", in transaction {only}."),
        [first, ..] => format!(", in transaction {first} and others."),
    };
    text += &match received {
        Some("0") => " This node had no shares in them.".to_owned(),
        Some(part) => format!(" Of that, your reward address got {part} {unit}."),
        None => " This node cannot tell your part, so look into your wallet.".to_owned(),
    };
    let since = since.filter(|it| *it > 0 || received != Some("0"));
    let since = since.map(|it| format_count(it, "share"));
    text.extend(since.map(|it| format!(" Since then, this node has earned {it}.")));
    text
}

pub(super) fn parse_units(text: &str) -> Option<u64> {
    units_of_decimal(text)?.try_into().ok()
}

/// What each reward address gets of a total, in the smallest units. None gets zero.
pub(crate) fn sum_by_address(total: u64, payees: &[FigureDocument]) -> BTreeMap<&str, u64> {
    let (shares, mut sums) = (Vec::from_iter(payees.iter().map(|it| it.shares)), BTreeMap::new());
    for (payee, part) in payees.iter().zip(split_proportionally(total, &shares)) {
        if let Some(address) = payee.reward.as_deref().filter(|_| part > 0) {
            *sums.entry(address).or_default() += part;
        }
    }
    sums
}

/// The value of [`PayoutReport::last_rounded_up`] for a total.
pub(crate) fn find_last_rounded_up(total: u64, payees: &[FigureDocument]) -> Option<MemberShares> {
    let shares = Vec::from_iter(payees.iter().map(|it| it.shares));
    let all: u128 = shares.iter().map(|it| u128::from(*it)).sum();
    let product = |at: usize| u128::from(total) * u128::from(shares[at]);

    let parts = split_proportionally(total, &shares);
    let rounded_up = (0..parts.len()).filter(|at| u128::from(parts[*at]) * all > product(*at));
    let last = &payees[rounded_up.max_by_key(|at| (Reverse(product(*at) % all), *at))?];
    Some(MemberShares { member: last.address.clone(), shares: last.shares })
}

/// Splits a sum in these proportions so that the parts add up to it exactly. What is left over
/// after rounding down goes, one unit each, to those who lost most by it.
pub(crate) fn split_proportionally(total: u64, shares: &[u64]) -> Vec<u64> {
    let all: u128 = shares.iter().map(|share| u128::from(*share)).sum();
    if all == 0 {
        return vec![0; shares.len()];
    }
    let product = |share: &u64| u128::from(total) * u128::from(*share);
    let small = |number: u128| u64::try_from(number).expect("a part of a u64");
    let mut parts: Vec<u64> = shares.iter().map(|share| small(product(share) / all)).collect();
    let left = total - parts.iter().sum::<u64>();
    let mut order: Vec<usize> = (0..shares.len()).collect();
    order.compact_sort_by_key(|at| (Reverse(product(&shares[*at]) % all), *at));
    for at in order.into_iter().take(usize::try_from(left).unwrap_or(usize::MAX)) {
        parts[at] += 1;
    }
    parts
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn payee(node: &str, reward: &str, shares: u64) -> FigureDocument {
        serde_json::from_value(serde_json::json!({
            "name": null, "address": node, "reward": reward, "shares": shares, "rounds": 1,
            "of_rounds": 1, "slots": 0, "blocks": 0, "tests_passed": 0, "tests_failed": 0,
            "tests_disputed": 0, "tests_disputed_as_tester": 0, "median_latency_ms": null,
        }))
        .unwrap()
    }

    #[test]
    fn member_knows_its_part_to_the_last_unit_from_its_own_shares() {
        let text =
            r#"{"from":0,"to":9,"amount":"1","at_least":"0","all_shares":1,"transactions":[]}"#;
        let shares = Vec::from_iter((0..40).map(|it| [168, 504, 168, 167, 0, 336][it % 6]));
        let member = |number: u8| bs58::encode([number + 1; 25]).into_string();
        let payees = Vec::from_iter((0..).zip(&shares).map(|(at, it)| payee(&member(at), "", *it)));

        for total in [1, 39, 70_000_000_000, 12_345_678_901] {
            let report = PayoutReport {
                amount: coins(total.into()),
                all_shares: shares.iter().sum(),
                last_rounded_up: find_last_rounded_up(total, &payees),
                ..PayoutReport::parse(text).unwrap()
            };
            let parts =
                payees.iter().map(|it| report.part_of_member(&it.address, it.shares).unwrap());
            assert_eq!(Vec::from_iter(parts), split_proportionally(total, &shares), "{total}");
        }
    }

    #[test]
    fn board_knows_a_bis1_address_that_a_reader_has_excepted() {
        let text = "Bis1X9VbC9cPGy4i3kyUHCLyg27aZRmbdpKiA";
        let digest = AddressForms::All.read(text).unwrap().to_string();
        let report = format!(
            r#"{{"from":0,"to":9,"amount":"1","at_least":"0","all_shares":1,"transactions":[],"except":["{text}"]}}"#
        );

        let report = PayoutReport::parse(&report).unwrap();
        assert_eq!(report.received_by("a", &[payee("a", &digest, 1)]), None);
    }

    #[test]
    fn parts_add_up_to_the_sum() {
        assert_eq!(split_proportionally(100, &[1, 1, 1]), [34, 33, 33]);
        assert_eq!(split_proportionally(10, &[0, 3, 1]), [0, 8, 2]);
        for total in [1, 7, 10_000_000_000, u64::MAX] {
            for shares in
                [vec![1], vec![1, 2, 3, 5, 7, 11], vec![u64::MAX, 1, u64::MAX / 3], vec![5; 499]]
            {
                let parts = split_proportionally(total, &shares);
                assert_eq!(parts.iter().sum::<u64>(), total, "{shares:?}");
            }
        }
    }

    #[test]
    fn newer_record_corrects_or_withdraws_the_reports_about_its_rounds() {
        let report = |from: u64, to: u64| {
            format!(
                r#"{{"from":{from},"to":{to},"amount":"1","at_least":"0","all_shares":1,"transactions":[]}}"#
            )
        };
        let standing = |newest_first: &[&str]| {
            let reports = list_standing(newest_first.iter().map(|it| (*it, ())));
            Vec::from_iter(reports.iter().map(|(it, ())| (it.from.0, it.to.0)))
        };

        let paid_late = standing(&[&report(0, 9), &report(10, 19)]);
        assert_eq!(paid_late, [(10, 19), (0, 9)]);
        let corrected = standing(&[&report(10, 15), &report(10, 19), &report(0, 9)]);
        assert_eq!(corrected, [(10, 15), (0, 9)]);

        let withdrawal =
            Withdrawal { withdrawn_from: Round(10), withdrawn_to: Round(19) }.to_record();
        assert_eq!(standing(&[&withdrawal.content, &report(10, 19), &report(0, 9)]), [(0, 9)]);
        assert_eq!(standing(&[&report(10, 19), &withdrawal.content]), [(10, 19)]);
    }

    #[test]
    fn holder_is_shown_what_the_wallet_got_and_nothing_if_the_figures_differ() {
        let payees = [("a", "1", 4), ("b", "1", 5), ("c", "2", 1), ("d", "3", 0)]
            .map(|(node, digit, shares)| payee(node, &digit.repeat(56), shares));
        let text = r#"{"from":0,"to":9,"amount":"10","at_least":"2","all_shares":10,"transactions":["ab"]}"#;
        let report = PayoutReport::parse(text).unwrap();
        let got =
            ["a", "c", "d"].map(|it| report.received_by(it, &payees).map(|it| it / 100_000_000));
        assert_eq!(got, [Some(9), Some(2), Some(0)]);
        assert_eq!(report.received_by("a", &payees[..2]), None);
        let except = vec!["1".repeat(56)];
        assert_eq!(PayoutReport { except, ..report }.received_by("a", &payees), None);
        assert!(PayoutReport::parse(&text.replace("ab", "\\u001b[2J")).is_none());
    }
}
