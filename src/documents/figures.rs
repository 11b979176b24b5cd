//! Statistics of each member over a period of rounds: presence, blocks and test results.

use super::wallet::AddressBook;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::contract::pruned;
use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::internal::registry::leavers::{self, Leaver};
use hypernode_core::rules::figures::{Figures, MemberFigures};
use hypernode_core::rules::registry::Registry;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Round;
use hypernode_core::types::compact::CollectTree;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::pow::PowAddress;
use serde::{Deserialize, Serialize};

/// The members' statistics over a period of rounds (`hypernode.figures/1`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FiguresDocument {
    /// The first round that is counted. `from` and `to` can differ from the request, because some
    /// rounds are sealed together with the next. Adjacent periods never count a round twice.
    pub from: Round,
    pub to: Round,
    /// How many rounds of the period have a block.
    pub rounds: u64,
    /// Those who are members at the end of the period, ordered by address.
    pub members: Vec<FigureDocument>,
}

/// `hypernode.figures/1` with those who have left, so that they can be paid.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PeriodDocument {
    #[serde(flatten)]
    pub figures: FiguresDocument,
    /// Members that left or changed their reward address in the period, with their figures until
    /// then.
    pub left: Vec<FigureDocument>,
    /// With `left`: whether the period is pruned, and so counted in whole days.
    #[serde(default)]
    pub by_days: bool,
    /// With `left`: the id of the network. Nodes up to release 0.3.0 do not send it.
    #[serde(default)]
    pub network_id: Option<Hash>,
    /// With `left`, if the network names its coin: the address for each `reward` that is known here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coin_addresses: Option<BTreeMap<String, String>>,
}

/// The statistics of one member over a period.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FigureDocument {
    pub name: Option<Name>,
    pub address: String,
    /// The member's reward address on the PoW ledger; null without a ledger, and for founders.
    pub reward: Option<String>,
    /// In how many rounds the member was heard, out of the `of_rounds` in which it was a member.
    pub rounds: u64,
    pub of_rounds: u64,
    /// In how many slots the member was entitled to forge a block.
    pub slots: u64,
    pub blocks: u64,
    /// The member's weight, summed over the rounds in which it was heard.
    pub shares: u64,
    /// How many tests by other members this member has passed.
    pub tests_passed: u64,
    pub tests_failed: u64,
    pub tests_disputed: u64,
    /// The tests that this member ran, and whose result the tested member contradicts.
    pub tests_disputed_as_tester: u64,
    /// At least half of its pings were answered within this time: 5, 10, 20, 50, 100, 200, 500
    /// or 65535. Null without a ping.
    pub median_latency_ms: Option<u16>,
}

impl FiguresDocument {
    /// Reads the figures of a period. Returns `None` if its end is not sealed yet, or it is pruned.
    pub fn read(
        db: &dyn Reader,
        (network, state): (&Network, &SealedState),
        (from, to): (Round, Round),
    ) -> Option<FiguresDocument> {
        let (from, last, before, after) = read_counters(db, network, from, to)?;
        let Figures { rounds, members } = after.since(&before);
        let founders = founders(network);
        let members = members.iter().map(|member| {
            let entry = state.registered(&member.address);
            let reward =
                entry.and_then(|entry| reward_address(network, entry)).map(|it| it.to_string());
            FigureDocument {
                name: state.name_of(&member.address),
                reward,
                ..FigureDocument::new(db, &founders, member, rounds, (from, last))
            }
        });
        Some(FiguresDocument { from, to: last, rounds, members: members.collect() })
    }
}

impl PeriodDocument {
    /// The figures of these rounds, with the names and the reward addresses of that time: whoever
    /// registers a member's address later gets nothing of its rewards. `ledger` knows the texts of
    /// addresses.
    pub(crate) fn read(
        db: &dyn Reader,
        (network, ledger): (&Network, &Registry),
        (asked_from, to): (Round, Round),
    ) -> Option<PeriodDocument> {
        let (from, last, before, _) = read_counters(db, network, asked_from, to)?;
        let has_both_ends = leavers::is_sealed_with(db, to, last)
            && (asked_from <= network.first_round
                || leavers::is_sealed_with(db, asked_from.previous(), from.previous()));
        let founders = founders(network);
        let exact = leavers::of_period(db, network, (from, last), &before);
        let by_days = exact.is_none() || !has_both_ends || pruned::is_round_below(db, from);
        let period =
            exact.or_else(|| leavers::of_pruned_period(db, network, (from, last), &before))?;
        let Figures { rounds, members } = period.figures;
        // Founders have no reward address until the first registry is sealed, however early they
        // have registered. Those rounds go to their address in that registry, and no later one.
        let first_registry =
            LazyCell::new(|| leavers::first_sealed_registry(db).unwrap_or_default());
        let find_reward = |entry: &Registered| {
            if network.source != Source::Ledger || entry.since > 0 {
                return reward_address(network, entry);
            }
            reward_address(network, first_registry.iter().find(|it| it.address == entry.address)?)
        };
        let document = |figures: &MemberFigures, entry: Option<&Registered>, until: Round| {
            let reward = entry.and_then(find_reward);
            let rounds = rounds.min(counted_rounds(db, from.previous(), from, until));
            FigureDocument {
                name: entry.and_then(|entry| entry.name),
                reward: reward.map(|reward| ledger.text_of(&reward)),
                ..FigureDocument::new(db, &founders, figures, rounds, (from, until))
            }
        };
        let members = members.iter().map(|it| document(it, period.entries.get(&it.address), last));
        let left = period.leavers.iter();
        let left =
            left.map(|Leaver { entry, figures, until }| document(figures, Some(entry), *until));
        let figures = FiguresDocument { from, to: last, rounds, members: members.collect() };
        Some(PeriodDocument {
            figures,
            left: left.collect(),
            by_days,
            network_id: Some(network.id()),
            coin_addresses: None,
        })
    }

    /// Adds the coin's addresses. `reward` stays a hash, since all nodes must write equal payouts.
    pub(crate) fn add_coin_addresses(&mut self, book: &AddressBook) {
        let hashes = self.figures.members.iter().chain(&self.left).flat_map(|it| &it.reward);
        let known = hashes.filter_map(|hash| Some((hash.clone(), book.find(hash)?)));
        self.coin_addresses = Some(known.collect_tree());
    }

    /// Those among whom a reward is shared: one entry for each member and reward address. Former
    /// members that were never present are left out. Where rewards have addresses, rounds without
    /// one earn no shares, since nobody could be paid for them.
    pub(crate) fn into_payees(self) -> Vec<FigureDocument> {
        let mut payees: BTreeMap<_, FigureDocument> = BTreeMap::new();
        let left = self.left.into_iter().filter(|it| it.rounds > 0);
        for part in self.figures.members.into_iter().chain(left) {
            let bytes = bs58::decode(&part.address).into_vec().unwrap_or_default();
            let add = |sum: &mut FigureDocument| {
                sum.rounds += part.rounds;
                sum.of_rounds = sum.of_rounds.max(sum.rounds);
                sum.shares += part.shares;
                sum.slots += part.slots;
                sum.blocks += part.blocks;
            };
            payees.entry((bytes, part.reward.clone())).and_modify(add).or_insert(part);
        }
        if payees.values().any(|it| it.reward.is_some() && it.shares > 0) {
            payees.values_mut().filter(|it| it.reward.is_none()).for_each(|it| it.shares = 0);
        }
        payees.into_values().collect()
    }
}

/// How many rounds from the first to the last count in the figures: on a quiet network only the
/// beats do. `sealed` is a sealed round just before them.
fn counted_rounds(db: &dyn Reader, sealed: Round, first: Round, last: Round) -> u64 {
    let all = last.next().0.saturating_sub(first.0);
    let before = tables::counted_rounds_from(db, sealed).filter(|(round, _)| *round < first);
    let readings = before.zip(tables::counted_rounds_from(db, last));
    readings.map_or(all, |((_, before), (_, after))| after.saturating_sub(before)).min(all)
}

impl FigureDocument {
    /// A member's figures, without name and reward address, for `rounds` rounds of a period.
    fn new(
        db: &dyn Reader,
        founders: &BTreeSet<Address>,
        member: &MemberFigures,
        rounds: u64,
        (from, last): (Round, Round),
    ) -> FigureDocument {
        // An admission takes effect after its round, and the next round is already planned by then.
        let first = member.since.0 + 2 * u64::from(!founders.contains(&member.address));
        // Most members have joined before the period, and need no look-up.
        let of_rounds = match Round(first) <= from {
            true => rounds,
            false => rounds.min(counted_rounds(db, member.since, Round(first), last)),
        };
        FigureDocument {
            name: None,
            address: member.address.to_string(),
            reward: None,
            rounds: member.rounds,
            of_rounds: of_rounds.max(member.rounds),
            slots: member.slots,
            blocks: member.blocks,
            shares: member.shares,
            tests_passed: member.tests.passed,
            tests_failed: member.tests.failed,
            tests_disputed: member.tests.disputed,
            tests_disputed_as_tester: member.tests.disputed_as_tester,
            median_latency_ms: member.tests.median_latency_ms(),
        }
    }
}

/// The first and last round that are counted, and the cumulative counters before and after them.
fn read_counters(
    db: &dyn Reader,
    network: &Network,
    from: Round,
    to: Round,
) -> Option<(Round, Round, Figures, Figures)> {
    if to < network.first_round {
        return None;
    }
    let (last, after) = tables::figures_from(db, to)?;
    let (first, before) = match from <= network.first_round {
        true => (network.first_round, Figures::default()),
        false => {
            tables::figures_from(db, Round(from.0 - 1)).map(|(sealed, it)| (sealed.next(), it))?
        }
    };
    let is_in_gap = |asked: Round, found: Round| {
        pruned::are_days_apart(network, asked, found) && pruned::may_lack_readings(db, asked)
    };
    (!is_in_gap(to, last) && !is_in_gap(from.max(network.first_round), first))
        .then_some((first, last, before, after))
}

fn founders(network: &Network) -> BTreeSet<Address> {
    network.founders.iter().map(|it| network.address_of(&it.public_key)).collect_tree()
}

/// Where a member's rewards go. A founder's address is all zeros, and coins sent there would be
/// lost.
fn reward_address(network: &Network, entry: &Registered) -> Option<PowAddress> {
    Some(entry.reward).filter(|it| network.source == Source::Ledger && *it != PowAddress([0; 28]))
}
