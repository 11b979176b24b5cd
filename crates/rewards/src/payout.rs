//! How a sum is shared among the members, and the record by which holders learn that it was paid.
//!
//! A board cannot see the coin's chain, so the record is only the maintainers' report. No guard for
//! money rests on it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::rules::registry::Registry;
use hypernode_core::search::record::NewRecord;
use hypernode_core::types::clock::{Round, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{AddressForms, PowAddress, coins, units_of_decimal};
use hypernode_units::number::format_count;
use serde::{Deserialize, Serialize};

use crate::figures::{FigureDocument, FiguresDocument};

/// The topic of the records that report a payout, or withdraw a report.
pub const TOPIC: &str = "payout";
/// How many hex digits of the network's id are in a payout's name.
pub const ID_DIGITS: usize = 8;
/// Bitcoin's ids have 64 characters, and Bismuth's 56.
const TRANSACTION_ID_CHARS_MAX: usize = 64;

/// The content of a record that says that a payout is mined. Amounts are coins.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutReport {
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
    /// The members that were paid for only some of their shares, since they had lost their
    /// registration. Their reward addresses are in `except` too, and this explains the exception.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paid_shares: Vec<PaidShares>,
    /// The time of the coin's block that has the payout, if the maintainers have given it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mined_at: Option<Timestamp>,
    /// When these rounds were first reported. A record has it if it corrects or repeats a report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_reported_at: Option<Timestamp>,
}

/// The shares for which a member was paid at one reward address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PaidShares {
    pub member: String,
    pub reward: String,
    pub shares: u64,
}

/// The shares of a member in one payout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberShares {
    pub member: String,
    pub shares: u64,
}

/// What a reader's record of this topic says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Statement {
    Report(PayoutReport),
    Withdrawal(Withdrawal),
}

/// The content of a record that takes back the reports about any of these rounds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Withdrawal {
    pub withdrawn_from: Round,
    pub withdrawn_to: Round,
}

/// The last payout, and this node's part of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PayoutDocument {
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
    /// The record by which a reader publishes this report.
    pub fn to_record(&self) -> NewRecord {
        let content = serde_json::to_string(self).expect("it is plain data");
        NewRecord { topic: TOPIC.to_owned(), content, number: None }
    }

    /// Whether a text can be the id of a transaction. Such a text is safe to show in a terminal.
    pub fn is_transaction_id(text: &str) -> bool {
        (1..=TRANSACTION_ID_CHARS_MAX).contains(&text.len())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=-".contains(&byte))
    }

    fn parse(text: &str) -> Option<PayoutReport> {
        let report: PayoutReport = serde_json::from_str(text).ok()?;
        let is_valid = report.from <= report.to
            && parse_units(&report.amount).is_some()
            && parse_units(&report.at_least).is_some()
            && report.transactions.iter().all(|id| PayoutReport::is_transaction_id(id));
        is_valid.then_some(report)
    }

    pub(crate) fn overlaps(&self, from: Round, to: Round) -> bool {
        self.from <= to && from <= self.to
    }

    /// Those among whom this payout was shared. `None` without exact figures of its rounds.
    pub(super) fn read_payees(
        &self,
        db: &dyn DbView,
        network: &Network,
        ledger: &Registry,
        departures: &mut Departures,
    ) -> Option<Vec<FigureDocument>> {
        let period = FiguresDocument::read_with_leavers(
            db, network, ledger, self.from, self.to, departures,
        )?;
        let is_exact = period.is_exact() && period.from == self.from && period.to == self.to;
        is_exact.then(|| period.into_payees())
    }

    /// What each reward address has got, unless the report makes an exception of it. `None` if these
    /// are not the report's figures.
    pub(super) fn amounts(&self, payees: &[FigureDocument]) -> Option<BTreeMap<PowAddress, u64>> {
        if payees.iter().map(|payee| payee.shares).sum::<u64>() != self.all_shares {
            return None;
        }

        let total = parse_units(&self.amount)?;
        let shares = Vec::from_iter(payees.iter().map(|payee| payee.shares));
        let mut amounts: BTreeMap<PowAddress, u64> = BTreeMap::new();
        for (payee, part) in payees.iter().zip(split_proportionally(total, &shares)) {
            let Some(address) = payee.reward.as_deref().and_then(parse_payee) else { continue };
            let part = match self.find_paid_shares(&payee.address, &address) {
                Some(paid) => part_of_seller(total, paid.min(payee.shares), self.all_shares),
                None => part,
            };
            if part > 0 {
                *amounts.entry(address).or_default() += part;
            }
        }

        for address in self.list_unexplained_exceptions() {
            amounts.remove(&address);
        }
        for units in amounts.values_mut() {
            *units = self.round_up(*units);
        }
        Some(amounts)
    }

    fn find_paid_shares(&self, member: &str, reward: &PowAddress) -> Option<u64> {
        let mut own = self.paid_shares.iter().filter(|paid| paid.member == member);
        own.find(|paid| parse_payee(&paid.reward) == Some(*reward)).map(|paid| paid.shares)
    }

    /// The reward addresses whose amount does not follow from the figures and this report.
    pub(super) fn list_unexplained_exceptions(&self) -> BTreeSet<PowAddress> {
        let mut addresses =
            BTreeSet::from_iter(self.except.iter().filter_map(|text| parse_payee(text)));
        for address in self.paid_shares.iter().filter_map(|paid| parse_payee(&paid.reward)) {
            addresses.remove(&address);
        }
        addresses
    }

    /// What is sent to a reward address whose members have earned this much.
    pub(super) fn round_up(&self, units: u64) -> u64 {
        units.max(parse_units(&self.at_least).unwrap_or(0))
    }

    pub(super) fn excepts(&self, address: &PowAddress) -> bool {
        self.except.iter().any(|text| parse_payee(text) == Some(*address))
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
        let is_rounded_up = rank(member, shares) <= rank(&last.member, last.shares);
        Some(rounded_down + u64::from(is_rounded_up))
    }

    /// What the reward addresses of a node have got. `None` if that cannot be told.
    fn received_by(&self, node: &str, payees: &[FigureDocument]) -> Option<u64> {
        let own = payees.iter().filter(|payee| payee.address == node);
        let own =
            BTreeSet::from_iter(own.filter_map(|payee| parse_payee(payee.reward.as_deref()?)));
        if !own.is_disjoint(&self.list_unexplained_exceptions()) {
            return None;
        }

        let amounts = self.amounts(payees)?;
        Some(own.iter().filter_map(|address| amounts.get(address)).sum())
    }
}

impl Statement {
    pub(super) fn parse(text: &str) -> Option<Statement> {
        match serde_json::from_str(text) {
            Ok(withdrawal) => Some(Statement::Withdrawal(withdrawal)),
            Err(_) => PayoutReport::parse(text).map(Statement::Report),
        }
    }

    pub(super) fn to_record(&self) -> NewRecord {
        match self {
            Statement::Report(report) => report.to_record(),
            Statement::Withdrawal(withdrawal) => withdrawal.to_record(),
        }
    }

    /// The first and the last round that it is about.
    pub(super) fn rounds(&self) -> (Round, Round) {
        match self {
            Statement::Report(report) => (report.from, report.to),
            Statement::Withdrawal(withdrawal) => {
                (withdrawal.withdrawn_from, withdrawal.withdrawn_to)
            }
        }
    }
}

impl Withdrawal {
    /// The record by which a reader publishes this withdrawal.
    pub fn to_record(&self) -> NewRecord {
        let content = serde_json::to_string(self).expect("it is plain data");
        NewRecord { topic: TOPIC.to_owned(), content, number: None }
    }
}

impl PayoutDocument {
    /// Works out this node's part of a report. `unit` is what amounts are counted in.
    pub fn read(
        db: &dyn DbView,
        node: &Node,
        report: PayoutReport,
        unit: &str,
        departures: &mut Departures,
    ) -> PayoutDocument {
        let network = node.network();
        let payees = report.read_payees(db, network, node.ledger().registry(), departures);
        let units =
            payees.and_then(|payees| report.received_by(&node.address().to_string(), &payees));
        let received = units.map(|units| coins(units.into()));

        let shares_since = read_shares_after(db, node, network, report.to, departures);
        let message = describe(&report, received.as_deref(), shares_since, network, unit);
        let reported_at = report.first_reported_at;
        PayoutDocument { report, reported_at, received, shares_since, message }
    }

    /// Takes our part from the book of payouts, which needs no figures.
    pub fn set_received(&mut self, units: u64, network: &Network, unit: &str) {
        let received = self.received.insert(coins(units.into()));
        self.message = describe(&self.report, Some(received), self.shares_since, network, unit);
    }
}

/// This node's shares in the sealed rounds after `paid_until`. `None` without exact figures of them.
fn read_shares_after(
    db: &dyn DbView,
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
    let period = FiguresDocument::read_with_leavers(
        db,
        network,
        ledger,
        paid_until.next(),
        newest,
        departures,
    )?;
    if !period.is_exact() {
        return None;
    }

    let address = node.address().to_string();
    let own = period.into_payees().into_iter().filter(|payee| payee.address == address);
    Some(own.map(|payee| payee.shares).sum())
}

/// The transactions of a report, if they pay all payees together. On Bismuth each payee has a
/// transaction of its own, so those in the report are those of others.
pub(super) fn find_shared_transactions(transactions: &[String]) -> &[String] {
    let is_shared = transactions.first().is_some_and(|id| id.len() == TRANSACTION_ID_CHARS_MAX);
    if is_shared { transactions } else { &[] }
}

/// The data of a payment on Bismuth.
pub(super) fn format_mark(network: &Network, from: Round, to: Round) -> String {
    format!("payout-{}-{from}-{to}", &network.id().to_string()[..ID_DIGITS])
}

/// Reads a reward address of the figures or of a report. A reader has the text of a `Bis1` address,
/// where a board has only its digest.
pub fn parse_payee(text: &str) -> Option<PowAddress> {
    PowAddress::from_shown(text).or_else(|| AddressForms::All.read(text))
}

fn describe(
    report: &PayoutReport,
    received: Option<&str>,
    since: Option<u64>,
    network: &Network,
    unit: &str,
) -> String {
    let PayoutReport { from, to, amount, transactions, .. } = report;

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
    if let Some(shares) = since
        && (shares > 0 || received != Some("0"))
    {
        text += &format!(" Since then, this node has earned {}.", format_count(shares, "share"));
    }
    text
}

pub(super) fn parse_units(text: &str) -> Option<u64> {
    units_of_decimal(text)?.try_into().ok()
}

/// What each reward address gets of a total, in the smallest units. Addresses that get nothing are
/// left out.
pub fn sum_by_address(total: u64, payees: &[FigureDocument]) -> BTreeMap<&str, u64> {
    let shares = Vec::from_iter(payees.iter().map(|payee| payee.shares));
    let mut sums = BTreeMap::new();
    for (payee, part) in payees.iter().zip(split_proportionally(total, &shares)) {
        if part > 0
            && let Some(address) = payee.reward.as_deref()
        {
            *sums.entry(address).or_default() += part;
        }
    }
    sums
}

/// What a member gets of a total if only `paid_shares` of its shares are paid. It is rounded down, so
/// that it is never more than its whole part.
pub fn part_of_seller(total: u64, paid_shares: u64, all_shares: u64) -> u64 {
    let part = (u128::from(total) * u128::from(paid_shares)).checked_div(all_shares.into());
    part.and_then(|part| part.try_into().ok()).unwrap_or(0)
}

/// The value of [`PayoutReport::last_rounded_up`] for a total.
pub fn find_last_rounded_up(total: u64, payees: &[FigureDocument]) -> Option<MemberShares> {
    let shares = Vec::from_iter(payees.iter().map(|payee| payee.shares));
    let all: u128 = shares.iter().copied().map(u128::from).sum();

    let parts = split_proportionally(total, &shares);
    let rounded_up =
        (0..parts.len()).filter(|at| u128::from(parts[*at]) * all > multiply(total, shares[*at]));
    let weakest_claim =
        rounded_up.max_by_key(|at| (Reverse(multiply(total, shares[*at]) % all), *at))?;
    let last = &payees[weakest_claim];
    Some(MemberShares { member: last.address.clone(), shares: last.shares })
}

/// Splits a sum in these proportions so that the parts add up to it exactly. What is left over
/// after rounding down goes, one unit each, to those who lost most by it.
pub fn split_proportionally(total: u64, shares: &[u64]) -> Vec<u64> {
    let all: u128 = shares.iter().map(|share| u128::from(*share)).sum();
    if all == 0 {
        return vec![0; shares.len()];
    }

    let mut parts: Vec<u64> = shares
        .iter()
        .map(|share| u64::try_from(multiply(total, *share) / all).expect("a part of a u64"))
        .collect();

    let leftover = total - parts.iter().sum::<u64>();
    let mut by_claim: Vec<usize> = (0..shares.len()).collect();
    by_claim.sort_by_key(|at| (Reverse(multiply(total, shares[*at]) % all), *at));
    for at in by_claim.into_iter().take(usize::try_from(leftover).unwrap_or(usize::MAX)) {
        parts[at] += 1;
    }
    parts
}

/// Multiplies without overflow.
fn multiply(total: u64, shares: u64) -> u128 {
    u128::from(total) * u128::from(shares)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::book::tests::report;
    use crate::fixture::{
        self, ANNA, BEN, Board, CLEO, DORA, LAST_ROUND, UNITS, coin_per_share, payee,
    };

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
    fn address_of_a_seller_gets_its_paid_shares_and_those_of_its_other_boards() {
        let [shared, alone, other] = ["1", "2", "3"].map(|digit| digit.repeat(56));
        let payees = [("a", &shared, 4), ("b", &shared, 2), ("c", &alone, 3), ("d", &other, 1)]
            .map(|(node, reward, shares)| payee(node, reward, shares));
        let paid = |member: &str, reward: &str, shares| PaidShares {
            member: member.to_owned(),
            reward: reward.to_owned(),
            shares,
        };
        let text =
            r#"{"from":0,"to":9,"amount":"10","at_least":"0","all_shares":10,"transactions":[]}"#;
        let report = PayoutReport {
            except: vec![shared.clone(), alone.clone()],
            paid_shares: vec![paid("a", &shared, 1), paid("c", &alone, 0)],
            ..PayoutReport::parse(text).unwrap()
        };

        let got = ["a", "b", "c", "d"].map(|it| report.received_by(it, &payees));
        assert_eq!(got, [3, 3, 0, 1].map(|coins| Some(coins * 100_000_000)));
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

    #[test]
    fn transaction_id_has_1_to_64_characters_of_hex_or_base64() {
        for id in ["a", "MEUC+/=-9", &"f".repeat(64)] {
            assert!(PayoutReport::is_transaction_id(id), "{id:?}");
        }
        for text in ["", "a b", "<b>", &"f".repeat(65)] {
            assert!(!PayoutReport::is_transaction_id(text), "{text:?}");
        }
    }

    #[test]
    fn statement_is_read_back_from_its_record() {
        let withdrawal = Withdrawal { withdrawn_from: Round(3), withdrawn_to: Round(7) };

        for statement in [Statement::Report(report(3, 7, "1")), Statement::Withdrawal(withdrawal)] {
            let record = statement.to_record();
            assert_eq!(
                (record.topic.as_str(), statement.rounds()),
                ("payout", (Round(3), Round(7)))
            );
            assert_eq!(Statement::parse(&record.content), Some(statement));
        }
    }

    #[test]
    fn report_with_reversed_rounds_or_without_a_number_is_ignored() {
        let is_read =
            |report: PayoutReport| Statement::parse(&report.to_record().content).is_some();

        assert!(is_read(report(5, 5, "1")));
        assert!(!is_read(report(6, 5, "1")));
        assert!(!is_read(report(0, 5, "much")));
        assert!(!is_read(PayoutReport { at_least: "some".to_owned(), ..report(0, 5, "1") }));
    }

    #[test]
    fn report_overlaps_a_period_that_shares_one_round_with_it() {
        let periods = [(0, 9), (0, 10), (19, 30), (20, 30)];
        let overlaps =
            periods.map(|(from, to)| report(10, 19, "1").overlaps(Round(from), Round(to)));
        assert_eq!(overlaps, [false, true, true, false]);
    }

    #[test]
    fn member_cannot_tell_its_part_from_impossible_shares_or_an_unknown_rounding() {
        let report = |all_shares| PayoutReport { all_shares, ..report(0, 9, "1") };

        assert_eq!(report(3).part_of_member("a", 3), Some(UNITS));
        assert_eq!(report(3).part_of_member("a", 4), None);
        assert_eq!(report(0).part_of_member("a", 0), None);
        assert_eq!(report(3).part_of_member("a", 1), None);
    }

    #[test]
    fn last_rounded_up_is_the_weakest_claim_that_got_a_unit() {
        let payees = [payee("a", "x", 1), payee("b", "y", 2), payee("c", "z", 4)];
        let last = |total| find_last_rounded_up(total, &payees).map(|it| (it.member, it.shares));

        assert_eq!(split_proportionally(3, &[1, 2, 4]), [0, 1, 2]);
        assert_eq!(last(3), Some(("c".to_owned(), 4)));
        assert_eq!(last(5), Some(("a".to_owned(), 1)));
        assert_eq!(last(14), None);
    }

    #[test]
    fn boards_of_one_address_are_paid_together_and_an_address_without_shares_is_left_out() {
        let payees =
            [payee("a", "x", 1), payee("b", "x", 3), payee("c", "y", 6), payee("d", "z", 0)];
        assert_eq!(sum_by_address(100, &payees), BTreeMap::from([("x", 40), ("y", 60)]));
    }

    #[test]
    fn nobody_gets_anything_if_nobody_has_shares() {
        assert_eq!(split_proportionally(10, &[0, 0]), [0, 0]);
        assert_eq!(part_of_seller(10, 0, 0), 0);
    }

    #[test]
    fn part_of_a_seller_is_rounded_down() {
        assert_eq!(part_of_seller(100, 2, 3), 66);
    }

    #[test]
    fn message_says_how_to_find_the_payout_in_a_wallet() {
        let network = fixture::network(&[]);
        let (first, second) = ("a".repeat(64), "b".repeat(64));
        let mark = format!("payout-{:.8}-0-9", network.id().to_string());

        for (transactions, place) in [
            (vec![], String::new()),
            (vec![first.clone()], format!(", in transaction {first}")),
            (vec![first.clone(), second], format!(", in transaction {first} and others")),
            (vec!["c".repeat(56)], format!(", in transactions with the data {mark}")),
        ] {
            let report = PayoutReport { transactions, ..report(0, 9, "7") };
            let expected = format!(
                "The maintainers report 7 LTC paid for rounds 0 to 9{place}. \
                 This node cannot tell your part, so look into your wallet."
            );
            assert_eq!(describe(&report, None, None, &network, "LTC"), expected);
        }
    }

    #[test]
    fn message_names_the_shares_since_unless_the_node_has_never_earned() {
        let network = fixture::network(&[]);
        let own_part = |received, since| {
            let text = describe(&report(0, 9, "7"), Some(received), Some(since), &network, "LTC");
            text.split_once(". ").unwrap().1.to_owned()
        };

        assert_eq!(own_part("0", 0), "This node had no shares in them.");
        assert_eq!(
            own_part("0", 1),
            "This node had no shares in them. Since then, this node has earned 1 share."
        );
        assert_eq!(
            own_part("2", 0),
            "Of that, your reward address got 2 LTC. Since then, this node has earned 0 shares."
        );
    }

    fn read_document(board: &Board, report: PayoutReport) -> PayoutDocument {
        PayoutDocument::read(&board.db, &board.node, report, "LTC", &mut Departures::default())
    }

    #[test]
    fn node_is_shown_what_its_address_has_got_and_its_own_shares_since() {
        for (member, received, since) in
            [(ANNA, "4", 6), (BEN, "10", 12), (CLEO, "12", 0), (DORA, "10", 6)]
        {
            let document =
                read_document(&Board::after(LAST_ROUND, member), coin_per_share(7, 10, 26));
            assert_eq!(document.received.as_deref(), Some(received), "{member}");
            assert_eq!(document.shares_since, Some(since), "{member}");
        }
    }

    #[test]
    fn node_has_no_shares_since_a_payout_that_ends_with_the_newest_seal() {
        let document = read_document(&Board::after(6, BEN), coin_per_share(2, 6, 30));
        assert_eq!((document.received.as_deref(), document.shares_since), (Some("10"), Some(0)));
    }

    #[test]
    fn node_without_exact_figures_takes_its_part_from_the_book() {
        let mut board = Board::after(LAST_ROUND, BEN);
        board.db.forget_figures([6]);

        let mut document = read_document(&board, coin_per_share(2, 6, 30));
        assert_eq!((document.received.as_deref(), document.shares_since), (None, None));

        document.set_received(10 * UNITS, board.node.network(), "LTC");
        assert_eq!(document.received.as_deref(), Some("10"));
        assert!(
            document.message.ends_with("your reward address got 10 LTC."),
            "{}",
            document.message
        );
    }

    #[test]
    fn report_has_payees_only_if_its_rounds_are_sealed_and_not_pruned() {
        let mut board = Board::after(6, ANNA);
        let first_block_of_round_2 = 7;
        board.db.set_floor(first_block_of_round_2, false);
        let Board { db, node } = &board;
        let count = |(from, to)| {
            let (ledger, departures) = (node.ledger().registry(), &mut Departures::default());
            Some(report(from, to, "1").read_payees(db, node.network(), ledger, departures)?.len())
        };

        assert_eq!([(3, 6), (2, 6), (3, 7)].map(count), [Some(3), None, None]);
    }
}
