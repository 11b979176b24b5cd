//! The list of masternodes that anybody may see, if the node's owner allows it.
//!
//! It is made only from the sealed chain and the PoW ledger. What the node knows from its own
//! connections stays out, and so do IP addresses, although registrations have them.
//!
//! Strangers ask for it, as often as they like. So the list is made once for a seal, and a request
//! only searches it, and gets a few rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::tables::Reader;
use hypernode_core::internal::registry::leavers::Departures;
use hypernode_core::node::Node;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::{REGISTRY_MAX, Registered};
use hypernode_core::types::clock::{DAY_MS, Round, Timestamp};
use hypernode_core::types::compact::{CollectTree, CompactSort};
use hypernode_core::types::network::Network;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::pow::{PowAddress, coins};
use serde::Serialize;

use super::masternode::read_days;
use super::names::MemberNames;
use super::payout::PayoutReport;
use super::wallet::{read_wallet_text, unit_of, wallet_text};
use crate::units::short_form::ShortForm;

/// The memory of a full list, with its texts.
pub(crate) const MEMORY_BYTES: usize = REGISTRY_MAX * 512;
const DAYS: u64 = 7;
const PAYOUTS_SHOWN: usize = 4;
/// A seal is overdue once this many rounds have ended after its own.
const OVERDUE_ROUNDS: u64 = 2;

/// All masternodes as of one seal, those with the most shares first.
pub(crate) struct PublicList {
    pub seal: SealRef,
    summary: PublicSummary,
    rows: Vec<PublicMasternode>,
}

/// A part of the list (`hypernode.masternodes/1`).
#[derive(Serialize)]
pub(crate) struct PublicListDocument<'a> {
    #[serde(flatten)]
    summary: &'a PublicSummary,
    /// Whether this node lacks newer seals, so that the list may be out of date.
    is_overdue: bool,
    /// How many masternodes match the search.
    matching: usize,
    masternodes: Vec<&'a PublicMasternode>,
}

/// The network as a whole. Amounts are coins.
#[derive(Serialize)]
pub(crate) struct PublicSummary {
    network: String,
    /// What amounts are counted in, such as `LTC`.
    unit: &'static str,
    /// The round of the newest seal, and the end of its last slot. Null before the first seal.
    round: Option<Round>,
    sealed_at: Option<Timestamp>,
    total: usize,
    active: usize,
    /// The collateral of all registrations.
    locked: String,
    /// The weight of all voters, and of those that were heard in the last two sealed rounds.
    weight: u64,
    heard_weight: u64,
    /// The shares of all members in the last seven UTC days, from `shares_from` on.
    all_shares: u64,
    shares_from: Option<Round>,
    /// The last payouts that the maintainers have reported, the latest first.
    payouts: Vec<PublicPayout>,
}

#[derive(Serialize)]
pub(crate) struct PublicPayout {
    from: Round,
    to: Round,
    amount: String,
    reported_at: Option<Timestamp>,
    transaction: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct PublicMasternode {
    /// The name of a founder, or else the start of the address.
    name: String,
    address: String,
    /// Null for a founder that is not registered, and where this node knows only a hash.
    owner: Option<String>,
    reward: Option<String>,
    weight: u8,
    standing: PublicStanding,
    votes: bool,
    shares: u64,
    /// What its reward address has got in the last payout, also for other nodes. Null if it has got
    /// nothing, or this node cannot tell.
    paid: Option<String>,
    /// The owner and the reward address as the registry holds them.
    #[serde(skip)]
    hashes: [PowAddress; 2],
}

/// Where a member stands by the newest seal.
#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PublicStanding {
    /// It was heard in the last two sealed rounds, and so earns.
    Active,
    Away,
    /// It has not been heard since it became a member.
    New,
    /// It is not registered, but seals still need its vote.
    Leaving,
    /// The members have voted that its registration does not count.
    Void,
}

impl PublicList {
    pub(crate) fn read(
        db: &dyn Reader,
        (node, network): (&Node, &Network),
        departures: &mut Departures,
    ) -> PublicList {
        let (seal, state) = (node.newest_seal(), node.sealed_state());
        let round = Some(state.round).filter(|_| seal.index > 0);
        let sealed_at = round.map(|it| network.clock.end_of_forging(it));
        let days = sealed_at.map(|at| (at.0 / DAY_MS + 1).saturating_sub(DAYS)..=at.0 / DAY_MS);
        let week = days.and_then(|it| read_days(db, (node, network), it, departures));
        let shares_from = week.as_ref().map(|(period, _)| period.figures.from);
        let mut shares: BTreeMap<String, u64> = BTreeMap::new();
        for payee in week.into_iter().flat_map(|(period, _)| period.into_payees()) {
            *shares.entry(payee.address).or_default() += payee.shares;
        }
        let reports = PayoutReport::read_all(db, node);
        let last = reports.first().map(|(report, _)| report);
        let payees =
            last.and_then(|it| it.read_payees(db, (network, node.ledger().registry()), departures));
        let paid = last.zip(payees.as_ref()).and_then(|(report, payees)| report.amounts(payees));

        let mut rows = list_members((node, network), &shares, &paid.unwrap_or_default());
        rows.compact_sort_by_key(|it| Reverse((it.shares, it.weight)));
        let is_heard = |address| was_heard_lately(node, &address);
        let voters = state.voters.iter().map(|it| (network.address_of(&it.public_key), it.weight));
        let registered = state.registry.iter().filter(|it| it.since > 0);
        let summary = PublicSummary {
            network: network.name.clone(),
            unit: unit_of(network),
            round,
            sealed_at,
            total: rows.len(),
            active: rows.iter().filter(|it| it.standing == PublicStanding::Active).count(),
            locked: (registered.map(|it| u128::from(it.weight)).sum::<u128>()
                * u128::from(network.collateral()))
            .to_string(),
            weight: state.voters.iter().map(|it| u64::from(it.weight)).sum(),
            heard_weight: voters.filter(|it| is_heard(it.0)).map(|it| u64::from(it.1)).sum(),
            all_shares: shares.values().sum(),
            shares_from,
            payouts: reports.into_iter().take(PAYOUTS_SHOWN).map(PublicPayout::new).collect(),
        };
        PublicList { seal, summary, rows }
    }

    /// The rows of which an address or the name has the text `search`, from `offset` on.
    pub(crate) fn select(
        &self,
        network: &Network,
        now: Timestamp,
        search: &str,
        (offset, limit): (usize, usize),
    ) -> PublicListDocument<'_> {
        let search = search.trim();
        let (hash, short) = (read_wallet_text(network, search), ShortForm::parse(search));
        let lower_case = search.to_lowercase();
        let matches = |row: &&PublicMasternode| {
            let mut texts =
                [&row.address, &row.name].into_iter().chain(&row.owner).chain(&row.reward);
            hash.is_some_and(|it| row.hashes.contains(&it))
                // Such as the data of its registration.
                || search.contains(&row.address)
                || texts.any(|text| {
                    text.contains(search)
                        || text.contains(&lower_case)
                        || text.get(..search.len()).is_some_and(|it| it.eq_ignore_ascii_case(search))
                        || short.as_ref().is_some_and(|it| it.matches(text))
                })
        };
        let found: Vec<&PublicMasternode> = self.rows.iter().filter(matches).collect();
        let next = self.summary.round.map_or(network.first_round, Round::next);
        PublicListDocument {
            summary: &self.summary,
            is_overdue: network.clock.is_finished(Round(next.0 + OVERDUE_ROUNDS - 1), now),
            matching: found.len(),
            masternodes: found.into_iter().skip(offset).take(limit).collect(),
        }
    }
}

impl PublicPayout {
    fn new((report, reported_at): (PayoutReport, Option<Timestamp>)) -> PublicPayout {
        let PayoutReport { from, to, amount, transactions, .. } = report;
        PublicPayout { from, to, amount, reported_at, transaction: transactions.into_iter().next() }
    }
}

/// `shares` is by the member's address, and `paid` by the reward address.
fn list_members(
    (node, network): (&Node, &Network),
    shares: &BTreeMap<String, u64>,
    paid: &BTreeMap<&str, u64>,
) -> Vec<PublicMasternode> {
    let (state, ledger) = (node.sealed_state(), node.ledger().registry());
    let names = MemberNames::of(network);
    let voters: BTreeSet<_> =
        state.voters.iter().map(|it| network.address_of(&it.public_key)).collect_tree();
    let row = |entry: &Registered| {
        let (address, hashes) = (entry.address.to_string(), [entry.owner, entry.reward]);
        let [owner, reward] =
            hashes.map(|it| wallet_text((network, ledger), &it, &[]).filter(|_| entry.since > 0));
        let has_run = state.figures.of(&entry.address).is_some_and(|it| it.rounds > 0);
        PublicMasternode {
            name: names.name_or_start(entry.name, &address),
            owner,
            reward,
            weight: entry.weight,
            standing: match state.registered(&entry.address) {
                _ if state.is_void(&entry.address) => PublicStanding::Void,
                None => PublicStanding::Leaving,
                Some(_) if was_heard_lately(node, &entry.address) => PublicStanding::Active,
                Some(_) if has_run => PublicStanding::Away,
                Some(_) => PublicStanding::New,
            },
            votes: voters.contains(&entry.address),
            shares: shares.get(&address).copied().unwrap_or(0),
            paid: paid.get(&*ledger.text_of(&entry.reward)).map(|units| coins((*units).into())),
            hashes,
            address,
        }
    };
    state.all_registered().map(row).collect()
}

/// A heartbeat may slip into the next round, so two rounds count.
fn was_heard_lately(node: &Node, address: &Address) -> bool {
    let state = node.sealed_state();
    // Founders count as heard at genesis, whether or not they have ever run.
    let has_run = state.figures.of(address).is_some_and(|it| it.rounds > 0);
    has_run && state.active_at(address).is_some_and(|it| it.last_round >= state.round.previous())
}
