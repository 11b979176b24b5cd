//! The last payouts as the public list shows them: in all, for one node, and for each reward address.
//!
//! Working out a payout takes a pass over the seals of its period. That is done once for each
//! report, and never for a visitor.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::hash::hash;
use hypernode_core::types::network::Network;
use hypernode_core::types::pow::{PowAddress, coins};
use serde::Serialize;

use super::payout::{PayoutReport, find_shared_transactions, format_mark, parse_units};
use crate::estimate::round_roughly;
use crate::records::LATEST_KEPT;

/// So many of the last payouts say what a node has earned lately.
const RECENT_PAYOUTS: usize = 4;
/// The memory of the amounts, for each member of the network.
pub const BYTES_PER_MEMBER: usize = LATEST_KEPT * size_of::<(PayeeKey, u64)>();

/// Stands for a reward address, whose whole bytes would take more memory than the amounts.
type PayeeKey = [u8; 8];

/// The last payouts with their amounts, the latest period first.
#[derive(Default)]
pub struct PublicPayouts(Vec<WorkedOutPayout>);

struct WorkedOutPayout {
    report: PayoutReport,
    /// In how many rounds the most present member was heard.
    rounds: u64,
    /// Sorted by key. `None` if this node has no exact figures of the period.
    amounts: Option<Vec<(PayeeKey, u64)>>,
    /// The addresses that the report makes an exception of.
    excepted: BTreeSet<PowAddress>,
}

/// A payout as the maintainers have reported it. Amounts are coins.
#[derive(Serialize)]
pub struct PublicPayout {
    from: Round,
    to: Round,
    /// When the period began and ended.
    begins_at: Timestamp,
    ends_at: Timestamp,
    amount: String,
    /// About what a node of weight 1 has got, if it ran all the time.
    per_weight: Option<String>,
    reported_at: Option<Timestamp>,
    /// The time of the coin's block that has it. Null if the report does not say.
    mined_at: Option<Timestamp>,
    transaction: Option<String>,
    /// The data of the payments, where each payee has a transaction of its own.
    data: Option<String>,
}

/// About what a node of weight 1 has got in the last payouts, if it ran all the time.
#[derive(Serialize)]
pub struct RecentEarnings {
    per_weight: String,
    /// For how long it ran for that.
    period_ms: u64,
}

/// What one reward address has got, for all its nodes together. Amounts are coins.
#[derive(Serialize)]
pub struct PayeeDocument {
    /// The address as the registry holds it, which may be a hash.
    id: PowAddress,
    /// Its part of each of the list's `payouts`. Null where this node cannot tell.
    amounts: Vec<Option<String>>,
    /// The sum of the known ones.
    total: String,
}

impl PublicPayouts {
    /// Works out the last of the `reports`, which come the earliest first. Those that `earlier`
    /// has worked out already are taken from it.
    pub fn read(
        db: &dyn DbView,
        node: &Node,
        reports: &[PayoutReport],
        departures: &mut Departures,
        mut earlier: PublicPayouts,
    ) -> PublicPayouts {
        let network = node.network();
        let mut payouts = Vec::new();
        for report in reports.iter().rev().take(LATEST_KEPT).cloned() {
            if let Some(at) = earlier.0.iter().position(|payout| payout.report == report) {
                payouts.push(earlier.0.swap_remove(at));
                continue;
            }

            let payees = report.read_payees(db, network, node.ledger().registry(), departures);
            let most_rounds = payees.iter().flatten().map(|payee| payee.rounds).max();
            payouts.push(WorkedOutPayout {
                rounds: most_rounds.unwrap_or(report.to.0 - report.from.0 + 1),
                amounts: payees
                    .and_then(|payees| report.amounts(&payees))
                    .map(|amounts| index_by_key(&amounts)),
                excepted: report.list_unexplained_exceptions(),
                report,
            });
        }
        PublicPayouts(payouts)
    }

    /// The payouts, the latest period first.
    pub fn list(&self, network: &Network) -> Vec<PublicPayout> {
        self.0.iter().map(|payout| payout.describe(network)).collect()
    }

    /// Adds up the last few payouts. `None` if none of them has any shares.
    pub fn recent_earnings(&self, network: &Network) -> Option<RecentEarnings> {
        let mut units: u64 = 0;
        let mut rounds = 0;
        for payout in self.0.iter().take(RECENT_PAYOUTS) {
            let Some(part) = payout.units_per_weight() else { continue };
            units = units.saturating_add(part);
            rounds += payout.report.to.0 - payout.report.from.0 + 1;
        }

        (rounds > 0).then(|| RecentEarnings {
            per_weight: coins(round_roughly(units).into()),
            period_ms: rounds.saturating_mul(network.clock.round_ms()),
        })
    }

    /// `None` if the address has got nothing of the last payout, or this node cannot tell.
    pub fn last_paid_to(&self, address: &PowAddress) -> Option<u64> {
        self.0.first()?.paid_to(address).filter(|units| *units > 0)
    }

    /// What a reward address has got of each payout in [`Self::list`].
    pub fn describe_payee(&self, address: &PowAddress) -> PayeeDocument {
        let parts =
            Vec::from_iter(self.0.iter().map(|payout| payout.paid_to(address).map(i128::from)));
        PayeeDocument {
            id: *address,
            total: coins(parts.iter().flatten().sum()),
            amounts: parts.into_iter().map(|part| part.map(coins)).collect(),
        }
    }
}

impl WorkedOutPayout {
    fn paid_to(&self, address: &PowAddress) -> Option<u64> {
        let amounts = self.amounts.as_ref()?;
        match amounts.binary_search_by_key(&key_of(address), |(key, _)| *key) {
            Ok(at) => Some(amounts[at].1),
            Err(_) if self.excepted.contains(address) => None,
            Err(_) => Some(0),
        }
    }

    fn units_per_weight(&self) -> Option<u64> {
        let total = u128::from(parse_units(&self.report.amount)?);
        let shares = u128::from(self.rounds.min(self.report.all_shares));
        (total * shares).checked_div(self.report.all_shares.into())?.try_into().ok()
    }

    fn describe(&self, network: &Network) -> PublicPayout {
        let PayoutReport { from, to, ref amount, ref transactions, .. } = self.report;
        let has_transaction_per_payee =
            !transactions.is_empty() && find_shared_transactions(transactions).is_empty();
        PublicPayout {
            from,
            to,
            begins_at: network.clock.start_of(from, Slot(0)),
            ends_at: network.clock.end_of_forging(to),
            amount: amount.clone(),
            per_weight: self.units_per_weight().map(|units| coins(round_roughly(units).into())),
            reported_at: self.report.first_reported_at,
            mined_at: self.report.mined_at,
            transaction: transactions.first().cloned(),
            data: has_transaction_per_payee.then(|| format_mark(network, from, to)),
        }
    }
}

fn index_by_key(amounts: &BTreeMap<PowAddress, u64>) -> Vec<(PayeeKey, u64)> {
    let mut indexed =
        Vec::from_iter(amounts.iter().map(|(address, units)| (key_of(address), *units)));
    indexed.sort_by_key(|(key, _)| *key);
    indexed
}

/// A digest, since anybody can register an address that begins like another.
fn key_of(address: &PowAddress) -> PayeeKey {
    *hash("payee key", &[&address.0]).0.first_chunk().expect("a hash has 32 bytes")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::fixture::{
        self, ANNA, BEN, Board, CLEO, DORA, LAST_ROUND, UNITS, coin_per_share, reward,
    };

    fn read(board: &Board, reports: &[PayoutReport], earlier: PublicPayouts) -> PublicPayouts {
        PublicPayouts::read(&board.db, &board.node, reports, &mut Departures::default(), earlier)
    }

    fn work_out(reports: &[PayoutReport]) -> PublicPayouts {
        read(&Board::after(LAST_ROUND, ANNA), reports, PublicPayouts::default())
    }

    fn amounts_of(payouts: &PublicPayouts, member: u8) -> Value {
        json!(payouts.describe_payee(&reward(member)).amounts)
    }

    #[test]
    fn list_has_the_latest_payout_first_with_its_times_and_what_one_weight_has_got() {
        let network = fixture::network(&[]);
        let latest = PayoutReport {
            first_reported_at: Some(Timestamp(8)),
            mined_at: Some(Timestamp(7)),
            ..coin_per_share(7, 10, 26)
        };

        let list = work_out(&[coin_per_share(2, 6, 30), latest.clone()]).list(&network);
        let expected = json!({
            "from": 7, "to": 10, "amount": "26", "per_weight": "4", "reported_at": 8, "mined_at": 7,
            "begins_at": network.clock.origin.plus(280_000),
            "ends_at": network.clock.origin.plus(430_000),
            "transaction": latest.transactions[0], "data": null,
        });
        assert_eq!((list.len(), json!(list[0])), (2, expected));
    }

    #[test]
    fn payout_has_data_only_where_each_payee_has_a_transaction_of_its_own() {
        let network = fixture::network(&[]);
        let data = |transactions| {
            let report = PayoutReport { transactions, ..coin_per_share(2, 6, 30) };
            work_out(&[report]).list(&network).remove(0).data
        };

        assert_eq!(data(vec!["c".repeat(56)]), Some(format_mark(&network, Round(2), Round(6))));
        assert_eq!(data(Vec::new()), None);
    }

    #[test]
    fn address_is_shown_its_part_of_each_payout_and_their_sum() {
        let payouts = work_out(&[coin_per_share(7, 10, 26), coin_per_share(11, 16, 24)]);

        let ben = json!({"id": reward(BEN), "amounts": ["18", "10"], "total": "28"});
        assert_eq!(json!(payouts.describe_payee(&reward(BEN))), ben);
        assert_eq!(amounts_of(&payouts, CLEO), json!(["0", "12"]));

        let last_paid = [BEN, CLEO, DORA].map(|it| payouts.last_paid_to(&reward(it)));
        assert_eq!(last_paid, [Some(18 * UNITS), None, None]);
    }

    #[test]
    fn part_is_unknown_for_an_excepted_address_and_for_a_report_with_other_figures() {
        let except = vec![reward(BEN).to_string()];
        let with_exception = PayoutReport { except, ..coin_per_share(2, 6, 30) };
        let payouts = work_out(&[with_exception, coin_per_share(7, 10, 99)]);

        assert_eq!(amounts_of(&payouts, ANNA), json!([null, "5"]));
        assert_eq!(amounts_of(&payouts, BEN), json!([null, null]));
    }

    #[test]
    fn amounts_that_were_worked_out_outlive_the_figures_until_the_report_is_corrected() {
        let earlier = work_out(&[coin_per_share(2, 6, 30), coin_per_share(7, 10, 26)]);
        let mut board = Board::after(LAST_ROUND, ANNA);
        board.db.forget_figures(0..=10);

        let corrected = PayoutReport { amount: "52".to_owned(), ..coin_per_share(7, 10, 26) };
        let payouts = read(&board, &[coin_per_share(2, 6, 30), corrected], earlier);
        assert_eq!(amounts_of(&payouts, ANNA), json!([null, "5"]));
        assert_eq!(payouts.list(board.node.network())[0].per_weight.as_deref(), Some("8"));
    }

    #[test]
    fn list_has_the_last_eight_payouts_and_recent_earnings_the_last_four() {
        let network = fixture::network(&[]);
        let reports = (10..20).map(|it| coin_per_share(it * 3, it * 3 + 2, 50));
        let payouts = work_out(&Vec::from_iter(reports));

        assert_eq!(payouts.list(&network).len(), 8);
        let twelve_rounds = json!({"per_weight": "12", "period_ms": 480_000});
        assert_eq!(json!(payouts.recent_earnings(&network)), twelve_rounds);
    }

    #[test]
    fn payout_without_shares_gives_no_recent_earnings() {
        let payouts = work_out(&[coin_per_share(20, 29, 0)]);
        assert!(payouts.recent_earnings(&fixture::network(&[])).is_none());
    }

    #[test]
    fn memory_for_each_member_covers_its_amounts_in_a_full_list() {
        let payouts = work_out(&Vec::from_iter((2..10).map(|_| coin_per_share(2, 6, 30))));
        let amounts = payouts.0.iter().map(|it| size_of_val(&it.amounts.as_ref().unwrap()[..]));
        assert_eq!(amounts.sum::<usize>(), 3 * BYTES_PER_MEMBER);
    }
}
