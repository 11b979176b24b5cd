//! The list of masternodes that anybody may see, if the node's owner allows it.
//!
//! The list is made only from the sealed chain and the PoW ledger. What the node knows from its own
//! connections stays out, and so do IP addresses, although registrations have them.
//!
//! Strangers can ask for the list as often as they like. So it is built once for each seal, and a
//! request only searches it and gets a few rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::leavers::Departures;
use hypernode_core::contract::tables::DbView;
use hypernode_core::node::Node;
use hypernode_core::rules::registry::WEIGHT_MAX;
use hypernode_core::types::checkpoint::{REGISTRY_MAX, Registered};
use hypernode_core::types::clock::{DAY_MS, Round, SealIndex, Slot, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_core::types::point::SealRef;
use hypernode_core::types::pow::{PowAddress, coins};
use hypernode_notices::document::ShownNotice;
use hypernode_rewards::estimate::was_heard_lately;
use hypernode_rewards::payout::parse_payee;
use hypernode_rewards::plan::ExpectedPayout;
use hypernode_rewards::public_payouts::{
    self, PayeeDocument, PublicPayout, PublicPayouts, RecentEarnings,
};
use hypernode_rewards::tracker::PayoutTracker;
use hypernode_units::short_form::ShortForm;
use serde::Serialize;

use super::masternode::read_days;
use super::names::MemberNames;
use super::wallet::{read_wallet_text, wallet_text};

/// The memory of a full list, with its texts.
pub(crate) const MEMORY_BYTES: usize =
    REGISTRY_MAX * (ROW_BYTES + public_payouts::BYTES_PER_MEMBER);
/// A [`Row`] with its longest texts.
const ROW_BYTES: usize = 384;
/// The longest search. The data of a registration, which people paste, is shorter.
pub(crate) const SEARCH_BYTES_MAX: usize = 256;
const DAYS: u64 = 7;
/// A seal is overdue once this part of the next round has passed without it.
const OVERDUE_PART_OF_ROUND: u64 = 4;

/// All masternodes as of one seal, those with the most shares first.
pub struct PublicList {
    pub seal: SealRef,
    summary: PublicSummary,
    rows: Vec<Row>,
    payouts: PublicPayouts,
}

/// The rows that a visitor asks for.
pub(crate) struct Selection {
    /// A part of an address or a name. It has at most [`SEARCH_BYTES_MAX`].
    pub search: String,
    /// The whole address of one node, or its name in the list.
    pub node: Option<String>,
    /// A whole reward address, or its hash.
    pub reward: Option<String>,
    pub offset: usize,
    pub limit: usize,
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
    masternodes: Vec<PublicMasternode>,
    /// Null if the maintainers have announced no plan, and have reported no payout.
    next_payout: Option<ExpectedPayout>,
    /// With `node` or `reward`: the last payouts to that reward address. Null if it is not known.
    payee: Option<PayeeDocument>,
    /// The maintainers' notices and polls, as `GET /overview/notices` has them.
    pub notices: Vec<ShownNotice>,
    /// Set while this node may not know all notices.
    pub why_notices_incomplete: Option<String>,
}

/// The network as a whole. Amounts are coins.
#[derive(Serialize)]
pub(crate) struct PublicSummary {
    network: String,
    /// What amounts are counted in, such as `LTC`.
    unit: String,
    /// When the first round begins, or began.
    begins_at: Timestamp,
    /// The round of the newest seal, and the end of its last slot. Null before the first seal.
    round: Option<Round>,
    sealed_at: Option<Timestamp>,
    total: usize,
    active: usize,
    /// The collateral of all registrations.
    locked: String,
    /// The collateral of a node of weight 1, and the highest weight.
    collateral: String,
    weight_max: u8,
    /// Null until a payout is reported.
    earnings: Option<RecentEarnings>,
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
pub(crate) struct PublicMasternode {
    /// The name of a founder, or else the start of the address.
    name: String,
    address: String,
    /// Null for a founder that is not registered, and where this node knows only a hash.
    owner: Option<String>,
    reward: Option<String>,
    /// The reward address as the registry holds it, which may be a hash. Null for such a founder.
    reward_id: Option<PowAddress>,
    weight: u8,
    standing: PublicStanding,
    votes: bool,
    shares: u64,
    /// What its reward address has got in the last payout, also for other nodes. Null if it has got
    /// nothing, or this node cannot tell.
    paid: Option<String>,
}

/// What is kept of a [`PublicMasternode`].
struct Row {
    name: Box<str>,
    address: Box<str>,
    owner: Option<Box<str>>,
    reward: Option<Box<str>>,
    /// The owner and the reward address as the registry holds them. `None` for a founder that is not
    /// registered.
    hashes: Option<[PowAddress; 2]>,
    weight: u8,
    standing: PublicStanding,
    votes: bool,
    shares: u64,
}

impl Row {
    fn reward_id(&self) -> Option<PowAddress> {
        self.hashes.map(|[_, reward]| reward)
    }

    fn describe(&self, payouts: &PublicPayouts) -> PublicMasternode {
        let paid = self.reward_id().and_then(|reward| payouts.last_paid_to(&reward));
        PublicMasternode {
            name: self.name.to_string(),
            address: self.address.to_string(),
            owner: self.owner.as_deref().map(str::to_owned),
            reward: self.reward.as_deref().map(str::to_owned),
            reward_id: self.reward_id(),
            weight: self.weight,
            standing: self.standing,
            votes: self.votes,
            shares: self.shares,
            paid: paid.map(|units| coins(units.into())),
        }
    }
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
    /// Builds the list as of the newest seal. `earlier` is the list of an older seal, whose payouts
    /// need not be worked out again.
    pub(crate) fn read(
        db: &dyn DbView,
        node: &Node,
        announced: &PayoutTracker,
        departures: &mut Departures,
        earlier: Option<PublicList>,
    ) -> PublicList {
        let network = node.network();
        let seal = node.newest_seal();
        let state = node.sealed_state();
        // Seal 0 is the genesis, which closes no round.
        let round = (seal.index > SealIndex::GENESIS).then_some(state.round);
        let sealed_at = round.map(|round| network.clock.end_of_forging(round));

        // Add up each member's shares over the last `DAYS` days, including the day of the seal.
        let days = sealed_at.map(|at| (at.0 / DAY_MS + 1).saturating_sub(DAYS)..=at.0 / DAY_MS);
        let week = days.and_then(|days| read_days(db, node, network, days, departures));
        let shares_from = week.as_ref().map(|(period, _)| period.from);
        let mut shares: BTreeMap<String, u64> = BTreeMap::new();
        for payee in week.into_iter().flat_map(|(period, _)| period.into_payees()) {
            *shares.entry(payee.address).or_default() += payee.shares;
        }

        let earlier = earlier.map(|list| list.payouts).unwrap_or_default();
        let payouts = PublicPayouts::read(db, node, announced.latest.all(), departures, earlier);

        let mut rows = list_members(node, network, &shares);
        rows.sort_by_key(|row| Reverse((row.shares, row.weight)));

        let heard_voters = state
            .voters
            .iter()
            .filter(|voter| was_heard_lately(node, &network.address_of(&voter.public_key)));
        // Founders have no registration in the ledger, and so have locked no collateral.
        let registered = state.registry.iter().filter(|entry| entry.since > 0);
        let registered_weight: u128 = registered.map(|entry| u128::from(entry.weight)).sum();

        let summary = PublicSummary {
            network: network.name.clone(),
            unit: announced.book.unit(network).to_owned(),
            begins_at: network.clock.start_of(network.first_round, Slot(0)),
            round,
            sealed_at,
            total: rows.len(),
            active: rows.iter().filter(|row| row.standing == PublicStanding::Active).count(),
            locked: (registered_weight * u128::from(network.collateral())).to_string(),
            collateral: network.collateral().to_string(),
            weight_max: WEIGHT_MAX,
            earnings: payouts.recent_earnings(network),
            weight: state.voters.iter().map(|voter| u64::from(voter.weight)).sum(),
            heard_weight: heard_voters.map(|voter| u64::from(voter.weight)).sum(),
            all_shares: shares.values().sum(),
            shares_from,
            payouts: payouts.list(network),
        };
        PublicList { seal, summary, rows, payouts }
    }

    pub(crate) fn select(
        &self,
        network: &Network,
        now: Timestamp,
        selection: &Selection,
        next_payout: Option<ExpectedPayout>,
    ) -> PublicListDocument<'_> {
        let search = Search::new(network, &selection.search);
        let mut found = Vec::from_iter(self.rows.iter().filter(|row| search.matches(row)));

        let mut payee = None;
        if let Some(node) = selection.node.as_deref().map(str::trim) {
            found.retain(|row| *row.address == *node || row.name.eq_ignore_ascii_case(node));
            // Most names are the start of an address, which several nodes may share.
            if let [only] = found[..] {
                payee = only.reward_id();
            }
        }
        if let Some(text) = selection.reward.as_deref().map(str::trim) {
            payee = parse_reward(network, text)
                .or_else(|| parse_reward(network, &text.to_ascii_lowercase()));
            found.retain(|row| payee.is_some() && row.reward_id() == payee);
        }

        let shown = found.iter().skip(selection.offset).take(selection.limit);
        PublicListDocument {
            summary: &self.summary,
            is_overdue: now >= self.overdue_at(network),
            matching: found.len(),
            masternodes: shown.map(|row| row.describe(&self.payouts)).collect(),
            next_payout,
            payee: payee.map(|address| self.payouts.describe_payee(&address)),
            notices: Vec::new(),
            why_notices_incomplete: None,
        }
    }

    /// When the seal after this list's own counts as missing.
    fn overdue_at(&self, network: &Network) -> Timestamp {
        let next_round = self.summary.round.map_or(network.first_round, Round::next);
        let end = network.clock.start_of(next_round.next(), Slot(0));
        end.plus((network.clock.round_ms() / OVERDUE_PART_OF_ROUND).max(network.clock.slot_ms))
    }
}

/// Reads a reward address, as the registry holds it or as a wallet writes it.
fn parse_reward(network: &Network, text: &str) -> Option<PowAddress> {
    parse_payee(text).or_else(|| read_wallet_text(network, text))
}

/// A visitor's text, taken apart once, so that each row costs only short comparisons.
struct Search<'a> {
    text: &'a str,
    lower_case: String,
    /// The owner or reward address that the whole text is.
    hash: Option<PowAddress>,
    short: Option<ShortForm>,
    /// The text may be the data of a registration, in which the node's address is one word.
    words: BTreeSet<&'a str>,
}

impl<'a> Search<'a> {
    fn new(network: &Network, text: &'a str) -> Search<'a> {
        let text = text.trim();
        Search {
            text,
            lower_case: text.to_lowercase(),
            hash: read_wallet_text(network, text),
            short: ShortForm::parse(text),
            words: text.split(|letter: char| !letter.is_ascii_alphanumeric()).collect(),
        }
    }

    fn matches(&self, row: &Row) -> bool {
        let mut texts = [&row.address, &row.name].into_iter().chain(&row.owner).chain(&row.reward);
        self.hash.zip(row.hashes).is_some_and(|(hash, own)| own.contains(&hash))
            || self.words.contains(&*row.address)
            || texts.any(|whole| self.is_part_of(whole))
    }

    fn is_part_of(&self, whole: &str) -> bool {
        let is_start =
            whole.get(..self.text.len()).is_some_and(|start| start.eq_ignore_ascii_case(self.text));
        is_start
            || whole.contains(self.text)
            || whole.contains(&self.lower_case)
            || self.short.as_ref().is_some_and(|short| short.matches(whole))
    }
}

/// `shares` is by the member's address.
fn list_members(node: &Node, network: &Network, shares: &BTreeMap<String, u64>) -> Vec<Row> {
    let state = node.sealed_state();
    let ledger = node.ledger().registry();
    let names = MemberNames::of(network);
    let voters: BTreeSet<_> =
        state.voters.iter().map(|voter| network.address_of(&voter.public_key)).collect();

    let rows = state.all_registered().map(|entry| {
        let address = entry.address.to_string();
        let hashes = (entry.since > 0).then_some([entry.owner, entry.reward]);
        let [owner, reward] = match hashes {
            Some(hashes) => hashes.map(|hash| wallet_text(network, ledger, &hash, &[])),
            None => [None, None],
        };
        Row {
            name: names.name_or_start(entry.name, &address).into(),
            owner: owner.map(Box::from),
            reward: reward.map(Box::from),
            weight: entry.weight,
            standing: find_standing(node, entry),
            votes: voters.contains(&entry.address),
            shares: shares.get(&address).copied().unwrap_or(0),
            hashes,
            address: address.into(),
        }
    });
    rows.collect()
}

fn find_standing(node: &Node, entry: &Registered) -> PublicStanding {
    let state = node.sealed_state();
    if state.is_void(&entry.address) {
        PublicStanding::Void
    } else if state.registered(&entry.address).is_none() {
        PublicStanding::Leaving
    } else if was_heard_lately(node, &entry.address) {
        PublicStanding::Active
    } else if state.figures.of(&entry.address).is_some_and(|figures| figures.rounds > 0) {
        PublicStanding::Away
    } else {
        PublicStanding::New
    }
}
