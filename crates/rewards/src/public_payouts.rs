//! The last payouts as the public list shows them: in all, for one node, and for each reward address.
//!
//! Working out a payout takes a pass over the seals of its period. That is done once for each
//! report, and never for a visitor.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::contract::tables::Reader;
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

/// The latest period first.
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
        db: &dyn Reader,
        node: &Node,
        reports: &[PayoutReport],
        departures: &mut Departures,
        mut earlier: PublicPayouts,
    ) -> PublicPayouts {
        let network = node.network();
        let mut payouts = Vec::new();
        for report in reports.iter().rev().take(LATEST_KEPT).cloned() {
            if let Some(at) = earlier.0.iter().position(|it| it.report == report) {
                payouts.push(earlier.0.swap_remove(at));
                continue;
            }

            let payees = report.read_payees(db, network, node.ledger().registry(), departures);
            let most_rounds = payees.iter().flatten().map(|it| it.rounds).max();
            payouts.push(WorkedOutPayout {
                rounds: most_rounds.unwrap_or(report.to.0 - report.from.0 + 1),
                amounts: payees.and_then(|it| report.amounts(&it)).map(|it| index_by_key(&it)),
                excepted: report.list_unexplained_exceptions(),
                report,
            });
        }
        PublicPayouts(payouts)
    }

    /// The payouts, the latest period first.
    pub fn list(&self, network: &Network) -> Vec<PublicPayout> {
        self.0.iter().map(|it| it.describe(network)).collect()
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
        let parts = Vec::from_iter(self.0.iter().map(|it| it.paid_to(address).map(i128::from)));
        PayeeDocument {
            id: *address,
            total: coins(parts.iter().flatten().sum()),
            amounts: parts.into_iter().map(|it| it.map(coins)).collect(),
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
        let has_many =
            !transactions.is_empty() && find_shared_transactions(transactions).is_empty();
        PublicPayout {
            from,
            to,
            begins_at: network.clock.start_of(from, Slot(0)),
            ends_at: network.clock.end_of_forging(to),
            amount: amount.clone(),
            per_weight: self.units_per_weight().map(|it| coins(round_roughly(it).into())),
            reported_at: self.report.first_reported_at,
            mined_at: self.report.mined_at,
            transaction: transactions.first().cloned(),
            data: has_many.then(|| format_mark(network, from, to)),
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
