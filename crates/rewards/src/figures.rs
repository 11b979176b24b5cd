//! Statistics of each member over a period of rounds: presence, blocks and test results.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::coin::registry::leavers::{self, Departures, Leaver, Period};
use hypernode_core::contract::pruned;
use hypernode_core::contract::tables::{self, DbView, Table};
use hypernode_core::rules::figures::{Figures, MemberFigures};
use hypernode_core::rules::registry::Registry;
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::Round;
use hypernode_core::types::codec;
use hypernode_core::types::hash::Hash;
use hypernode_core::types::name::Name;
use hypernode_core::types::network::{Network, Source};
use hypernode_core::types::pow::{AddressForms, PowAddress};
use serde::{Deserialize, Serialize};

/// The members' statistics over a period of rounds (`hypernode.figures/1`).
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct FiguresDocument {
    /// The first round that is counted. `from` and `to` can differ from the request, because some
    /// rounds are sealed together with the next. Adjacent periods never count a round twice.
    pub from: Round,
    pub to: Round,
    /// How many rounds of the period have a block.
    pub rounds: u64,
    /// Those who are members at the end of the period, ordered by address.
    pub members: Vec<FigureDocument>,
    /// With `left`: members that left or changed their reward address in the period, with their
    /// figures until then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left: Option<Vec<FigureDocument>>,
    /// With `left`: whether the period is pruned, and so counted in whole days.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by_days: Option<bool>,
    /// With `left`: the id of the network.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub network_id: Option<Hash>,
    /// With `left`: whether every `reward` is an address, since the network has no `Bis1` ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_only_hex_addresses: Option<bool>,
    /// With `left`, if the network names its coin: the address for each `reward` that is known here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coin_addresses: Option<BTreeMap<String, String>>,
    /// With `left`: the first and the last round in which a node can have earned, unless those are
    /// the ends of the period.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub earning_rounds: BTreeMap<String, (Round, Round)>,
    /// For each node that was a member in the period: the rounds since it first was. That includes
    /// those between two registrations, and those after the last.
    #[serde(skip)]
    pub rounds_since_joining: BTreeMap<String, u64>,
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
        db: &dyn DbView,
        (network, state): (&Network, &SealedState),
        (from, to): (Round, Round),
    ) -> Option<FiguresDocument> {
        let (from, last, before, after) = read_counters(db, network, from, to)?;
        let Figures { rounds, members } = after.since(&before);
        let counted = CountedRounds::new(db, network, (from, last), rounds);
        let members = members.iter().map(|member| {
            let entry = state.registered(&member.address);
            let reward = entry
                .and_then(|entry| reward_address(network, entry))
                .map(|reward| reward.to_string());
            FigureDocument {
                name: state.name_of(&member.address),
                reward,
                ..FigureDocument::new(member, counted.of_member(member, last))
            }
        });
        Some(FiguresDocument {
            from,
            to: last,
            rounds,
            members: members.collect(),
            ..FiguresDocument::default()
        })
    }

    /// The figures of these rounds for a payout: with those who have left, and with the names and the
    /// reward addresses of that time. Whoever registers a member's address later gets nothing of its
    /// rewards. `ledger` knows the texts of addresses.
    pub fn read_with_leavers(
        db: &dyn DbView,
        network: &Network,
        ledger: &Registry,
        asked_from: Round,
        asked_to: Round,
        departures: &mut Departures,
    ) -> Option<FiguresDocument> {
        // Counters are stored only at seals, so `from` and `to` may be later than the rounds asked for.
        // If a seal in between may have been pruned, the period is not exact.
        let (from, to, before, _) = read_counters(db, network, asked_from, asked_to)?;
        let has_exact_ends = leavers::is_sealed_with(db, asked_to, to)
            && (asked_from <= network.first_round
                || leavers::is_sealed_with(db, asked_from.previous(), from.previous()));

        let exact = departures.read_period(db, network, from, to, &before);
        let by_days = exact.is_none() || !has_exact_ends || pruned::is_round_below(db, from);
        let period = match exact {
            Some(period) => period,
            None => leavers::read_pruned_period(db, network, (from, to), &before)?,
        };

        let rounds = period.figures.rounds;
        let counted = CountedRounds::new(db, network, (from, to), rounds);
        let rewards = RewardAddresses { db, network, ledger, first_registry: OnceCell::new() };

        let mut memberships = Vec::new();
        let mut members = Vec::new();
        for figures in &period.figures.members {
            let of_rounds = counted.of_member(figures, to);
            memberships.push((figures, of_rounds, 0));

            let mut member = FigureDocument::new(figures, of_rounds);
            if let Some(entry) = period.entries.get(&figures.address) {
                member.name = entry.name;
                member.reward = rewards.find(entry);
            }
            members.push(member);
        }

        let mut left = Vec::new();
        for Leaver { entry, figures, until } in &period.leavers {
            let of_rounds = counted.of_member(figures, *until);
            let rounds_after = counted.of_member(figures, to).saturating_sub(of_rounds);
            memberships.push((figures, of_rounds, rounds_after));
            left.push(FigureDocument {
                name: entry.name,
                reward: rewards.find(entry),
                ..FigureDocument::new(figures, of_rounds)
            });
        }

        Some(FiguresDocument {
            from,
            to,
            rounds,
            members,
            left: Some(left),
            by_days: Some(by_days),
            network_id: Some(network.id()),
            has_only_hex_addresses: Some(network.address_forms() == AddressForms::Hex),
            coin_addresses: None,
            earning_rounds: find_earning_rounds(&period, network, from, to),
            rounds_since_joining: count_since_joining(&memberships),
        })
    }

    /// Whether the node has counted the period round by round, and has looked for leavers.
    pub fn is_exact(&self) -> bool {
        self.by_days == Some(false)
    }

    /// The members at the end of the period, and then the entries of `left`.
    pub fn members_and_leavers(&self) -> impl Iterator<Item = &FigureDocument> {
        self.members.iter().chain(self.left.iter().flatten())
    }

    /// Adds the coin's addresses that `find` knows by their hash. `reward` stays a hash, since all
    /// nodes must write equal payouts.
    pub fn add_coin_addresses(&mut self, find: impl Fn(&str) -> Option<String>) {
        let hashes = self.members_and_leavers().flat_map(|member| &member.reward);
        let known = hashes.filter_map(|hash| Some((hash.clone(), find(hash)?)));
        self.coin_addresses = Some(known.collect());
    }

    /// Those among whom a reward is shared: one entry for each member and reward address. Former
    /// members that were never present are left out. Where rewards have addresses, rounds without
    /// one earn no shares, since nobody could be paid for them.
    pub fn into_payees(self) -> Vec<FigureDocument> {
        let mut payees: BTreeMap<(Vec<u8>, Option<String>), FigureDocument> = BTreeMap::new();
        let left = self.left.into_iter().flatten().filter(|leaver| leaver.rounds > 0);
        for part in self.members.into_iter().chain(left) {
            let bytes = bs58::decode(&part.address).into_vec().unwrap_or_default();
            let key = (bytes, part.reward.clone());
            if let Some(sum) = payees.get_mut(&key) {
                sum.rounds += part.rounds;
                sum.of_rounds = sum.of_rounds.max(sum.rounds);
                sum.shares += part.shares;
                sum.slots += part.slots;
                sum.blocks += part.blocks;
            } else {
                payees.insert(key, part);
            }
        }

        if payees.values().any(|payee| payee.reward.is_some() && payee.shares > 0) {
            for payee in payees.values_mut().filter(|payee| payee.reward.is_none()) {
                payee.shares = 0;
            }
        }
        payees.into_values().collect()
    }
}

/// Finds the address that gets the rewards of a member.
struct RewardAddresses<'a> {
    db: &'a dyn DbView,
    network: &'a Network,
    ledger: &'a Registry,
    /// It is read only if the period has a founder without a registration.
    first_registry: OnceCell<Vec<Registered>>,
}

impl RewardAddresses<'_> {
    fn find(&self, entry: &Registered) -> Option<String> {
        // Founders have no reward address until the first registry is sealed, however early they
        // have registered. Those rounds go to their address in that registry, and no later one.
        let is_founder = self.network.source == Source::Ledger && entry.since == 0;
        let entry = if is_founder {
            leavers::find_entry(self.first_registry(), &entry.address)?
        } else {
            entry
        };

        let address = reward_address(self.network, entry)?;
        Some(self.ledger.text_of(&address))
    }

    fn first_registry(&self) -> &[Registered] {
        self.first_registry
            .get_or_init(|| leavers::first_sealed_registry(self.db).unwrap_or_default())
    }
}

/// The value of [`FiguresDocument::earning_rounds`].
fn find_earning_rounds(
    period: &Period,
    network: &Network,
    from: Round,
    to: Round,
) -> BTreeMap<String, (Round, Round)> {
    let members = period.figures.members.iter().map(|member| (member, to));
    let leavers = period.leavers.iter().map(|leaver| (&leaver.figures, leaver.until));

    let mut ranges: BTreeMap<Address, (Round, Round)> = BTreeMap::new();
    for (member, last) in members.chain(leavers) {
        // A newcomer earns after the round of its admission, and a founder from the first round on.
        let first = if member.since > network.first_round { member.since.next() } else { from };
        let range = ranges.entry(member.address).or_insert((first, last));
        *range = (range.0.min(first), range.1.max(last));
    }

    ranges.retain(|_, (first, last)| *first > from || *last < to);
    ranges.into_iter().map(|(address, range)| (address.to_string(), range)).collect()
}

/// The value of [`FiguresDocument::rounds_since_joining`]. Each membership comes with its own rounds,
/// and with those of the period after its end. A node's first membership has the most.
fn count_since_joining(memberships: &[(&MemberFigures, u64, u64)]) -> BTreeMap<String, u64> {
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    for &(figures, rounds, rounds_after) in memberships {
        let count = counts.entry(figures.address.to_string()).or_default();
        *count = (rounds.max(figures.rounds) + rounds_after).max(*count);
    }
    counts
}

/// Finds how many rounds of a period count for each member. Only rounds with a block do, and on a
/// quiet network only the beats.
struct CountedRounds<'a> {
    db: &'a dyn DbView,
    network: &'a Network,
    period: (Round, Round),
    /// How many rounds of the whole period count.
    rounds: u64,
    founders: OnceCell<BTreeSet<Address>>,
    /// The answers of [`tables::counted_rounds_from`]. Each takes a row that has all members.
    readings: RefCell<BTreeMap<Round, Option<(Round, u64)>>>,
}

impl<'a> CountedRounds<'a> {
    fn new(db: &'a dyn DbView, network: &'a Network, period: (Round, Round), rounds: u64) -> Self {
        CountedRounds {
            db,
            network,
            period,
            rounds,
            founders: OnceCell::new(),
            readings: RefCell::default(),
        }
    }

    /// How many rounds of the period count for this member, up to `until`.
    fn of_member(&self, member: &MemberFigures, until: Round) -> u64 {
        let (from, last) = self.period;
        let up_to_end =
            if until == last { self.rounds } else { self.between(from.previous(), from, until) };
        // An admission takes effect after its round, and the next round is already planned by then.
        let admitted = member.since.next().next();
        let first =
            if admitted > from && self.is_founder(member) { member.since } else { admitted };
        let since_start =
            if first <= from { self.rounds } else { self.between(member.since, first, until) };
        self.rounds.min(up_to_end).min(since_start)
    }

    /// A founder that has left and come back is admitted like anybody else, and does not count.
    fn is_founder(&self, member: &MemberFigures) -> bool {
        member.since <= self.network.first_round
            && self.founders.get_or_init(|| founders(self.network)).contains(&member.address)
    }

    /// How many rounds from the first to the last count. `sealed` is a sealed round before them.
    fn between(&self, sealed: Round, first: Round, last: Round) -> u64 {
        let all = count_rounds(first, last);
        let (period_from, period_to) = self.period;
        if self.rounds == count_rounds(period_from, period_to) {
            return all;
        }

        match (self.read_count(sealed), self.read_count(last)) {
            (Some((round, before)), Some((_, after))) if round < first => {
                after.saturating_sub(before).min(all)
            }
            _ => all,
        }
    }

    /// [`tables::counted_rounds_from`], which is read only once for each round.
    fn read_count(&self, round: Round) -> Option<(Round, u64)> {
        let mut readings = self.readings.borrow_mut();
        *readings.entry(round).or_insert_with(|| tables::counted_rounds_from(self.db, round))
    }
}

/// The number of rounds from `first` to `last`, both included.
fn count_rounds(first: Round, last: Round) -> u64 {
    last.next().0.saturating_sub(first.0)
}

impl FigureDocument {
    /// A member's figures, without name and reward address, for `of_rounds` rounds of a period.
    fn new(member: &MemberFigures, of_rounds: u64) -> FigureDocument {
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
    db: &dyn DbView,
    network: &Network,
    from: Round,
    to: Round,
) -> Option<(Round, Round, Figures, Figures)> {
    if to < network.first_round {
        return None;
    }
    let (last, after) = tables::figures_from(db, to)?;
    let (first, before) = if from <= network.first_round {
        (network.first_round, Figures::default())
    } else {
        let (sealed, before) = tables::figures_from(db, Round(from.0 - 1))?;
        (sealed.next(), before)
    };

    for (asked, found) in [(to, last), (from.max(network.first_round), first)] {
        let is_in_gap =
            pruned::are_days_apart(network, asked, found) && pruned::may_lack_readings(db, asked);
        if is_in_gap {
            return None;
        }
    }
    Some((first, last, before, after))
}

fn founders(network: &Network) -> BTreeSet<Address> {
    network.founders.iter().map(|founder| network.address_of(&founder.public_key)).collect()
}

/// Where a member's rewards go. A founder's address is all zeros, and coins sent there would be
/// lost.
fn reward_address(network: &Network, entry: &Registered) -> Option<PowAddress> {
    if network.source != Source::Ledger || entry.reward == PowAddress([0; 28]) {
        return None;
    }
    Some(entry.reward)
}

/// A database whose figures have only some of the members. Each row is read and decoded once, so
/// many questions about a few members cost little more in a large network than in a small one.
pub struct FiguresOfFew<'a> {
    db: &'a dyn DbView,
    members: BTreeSet<Address>,
    /// The rows of figures, by the key from which they were looked for.
    rows: RefCell<BTreeMap<Vec<u8>, Option<Row>>>,
}

/// The key and the value of a row.
type Row = (Vec<u8>, Vec<u8>);

impl<'a> FiguresOfFew<'a> {
    /// Wraps `db`, so that its figures have only these members.
    pub fn new(db: &'a dyn DbView, members: BTreeSet<Address>) -> Self {
        FiguresOfFew { db, members, rows: RefCell::default() }
    }

    /// Reads the next row of figures, and leaves only our members in it.
    fn read_row(&self, from: &[u8]) -> Option<Row> {
        let (key, value) = self.db.next(Table::Figures, from)?;
        let mut figures: Figures = codec::decode_start(&value).ok()?;
        figures.members.retain(|member| self.members.contains(&member.address));
        Some((key, codec::encode(&figures)))
    }
}

impl DbView for FiguresOfFew<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.db.get(table, key)
    }

    fn next(&self, table: Table, from: &[u8]) -> Option<Row> {
        if table != Table::Figures {
            return self.db.next(table, from);
        }
        self.rows.borrow_mut().entry(from.to_vec()).or_insert_with(|| self.read_row(from)).clone()
    }

    fn last(&self, table: Table) -> Option<Row> {
        self.db.last(table)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use crate::fixture::{
        self, ANNA, BEN, Board, CLEO, DORA, Disk, LAST_ROUND, address, payee, reward,
    };

    /// A reading in each round, with a block in every second one. It counts how often it is read.
    #[derive(Default)]
    struct Readings(Cell<u32>);

    impl DbView for Readings {
        fn get(&self, _: Table, _: &[u8]) -> Option<Vec<u8>> {
            None
        }

        fn next(&self, _: Table, from: &[u8]) -> Option<Row> {
            self.0.set(self.0.get() + 1);
            let rounds = u64::from_be_bytes(from.try_into().ok()?) / 2;
            Some((from.to_vec(), codec::encode(&Figures { rounds, members: members() })))
        }

        fn last(&self, _: Table) -> Option<Row> {
            None
        }
    }

    fn members() -> Vec<MemberFigures> {
        (0..50).map(|it| MemberFigures::new(Address([it; 25]), Round(20))).collect()
    }

    #[test]
    fn members_that_joined_together_share_their_reads() {
        let (network, period) = (Network::main(), (Round(11), Round(30)));
        for (rounds, of_member, reads) in [(10, 5, 2), (20, 9, 0)] {
            let db = Readings::default();
            let counted = CountedRounds::new(&db, &network, period, rounds);
            assert!(members().iter().all(|it| counted.of_member(it, Round(30)) == of_member));
            assert_eq!(db.0.get(), reads);
        }
    }

    #[test]
    fn rounds_between_two_registrations_count() {
        let [first, second] = [0, 44].map(|it| MemberFigures::new(Address([1; 25]), Round(it)));

        let counts = count_since_joining(&[(&second, 30, 0), (&first, 40, 34)]);

        assert_eq!(Vec::from_iter(counts.into_values()), [74]);
    }

    #[test]
    fn figures_of_few_members_are_read_once() {
        let (db, member) = (Readings::default(), members()[7]);
        let few = FiguresOfFew::new(&db, BTreeSet::from([member.address]));
        for _ in 0..3 {
            assert_eq!(tables::figures_from(&few, Round(8)).unwrap().1.members, [member]);
        }
        assert_eq!(db.0.get(), 1);
    }

    fn read_for_payout(board: &Board, from: u64, to: u64) -> Option<FiguresDocument> {
        let Board { db, node } = board;
        FiguresDocument::read_with_leavers(
            db,
            node.network(),
            node.ledger().registry(),
            Round(from),
            Round(to),
            &mut Departures::default(),
        )
    }

    fn find(members: &[FigureDocument], member: u8) -> &FigureDocument {
        members.iter().find(|it| it.address == address(member).to_string()).unwrap()
    }

    /// The rounds in which it was heard, those in which it was a member, and its shares.
    fn presence(member: &FigureDocument) -> (u64, u64, u64) {
        (member.rounds, member.of_rounds, member.shares)
    }

    #[test]
    fn period_has_the_presence_of_each_member_with_its_present_name_and_address() {
        let Board { db, node } = Board::after(13, ANNA);
        let mut state = node.sealed_state().clone();
        let name = "named".parse().ok();
        state.registry.iter_mut().for_each(|it| it.name = name);

        let period =
            FiguresDocument::read(&db, (node.network(), &state), (Round(5), Round(12))).unwrap();
        assert_eq!((period.from, period.to, period.rounds), (Round(5), Round(12), 8));

        let members = [ANNA, BEN, CLEO, DORA].map(|it| find(&period.members, it));
        assert_eq!(members.map(presence), [(8, 8, 8), (8, 8, 16), (6, 8, 18), (4, 4, 4)]);
        assert_eq!(
            (members[3].name, members[3].reward.clone()),
            (name, Some(reward(BEN).to_string()))
        );
        assert!(!period.is_exact(), "nobody has looked for leavers");
    }

    #[test]
    fn period_whose_end_is_not_sealed_has_no_figures() {
        assert!(read_for_payout(&Board::after(5, ANNA), 2, 6).is_none());
    }

    #[test]
    fn figures_for_a_payout_name_their_network_and_are_exact() {
        let board = Board::after(LAST_ROUND, ANNA);
        let period = read_for_payout(&board, 2, 6).unwrap();

        assert_eq!((period.from, period.to, period.rounds), (Round(2), Round(6), 5));
        assert_eq!(period.network_id, Some(board.node.network().id()));
        assert_eq!(period.has_only_hex_addresses, Some(true));
        assert_eq!((period.is_exact(), period.left), (true, Some(Vec::new())));
        assert_eq!(period.earning_rounds, BTreeMap::new());
    }

    #[test]
    fn member_that_has_left_keeps_its_shares_and_its_reward_address() {
        let period = read_for_payout(&Board::after(LAST_ROUND, ANNA), 5, LAST_ROUND).unwrap();

        let cleo = find(period.left.as_ref().unwrap(), CLEO);
        assert_eq!(presence(cleo), (6, 10, 18));
        assert_eq!(cleo.reward, Some(reward(CLEO).to_string()));
        assert_eq!((period.members.len(), period.members_and_leavers().count()), (3, 4));
    }

    #[test]
    fn newcomer_and_leaver_are_members_for_only_a_part_of_the_period() {
        let period = read_for_payout(&Board::after(LAST_ROUND, ANNA), 5, LAST_ROUND).unwrap();
        let [anna, ben, cleo, dora] = [ANNA, BEN, CLEO, DORA].map(|it| address(it).to_string());

        let earning =
            [(cleo.clone(), (Round(5), Round(14))), (dora.clone(), (Round(8), Round(16)))];
        assert_eq!(period.earning_rounds, BTreeMap::from(earning));
        let rounds = [(anna, 12), (ben, 12), (cleo, 12), (dora, 8)];
        assert_eq!(period.rounds_since_joining, BTreeMap::from(rounds));
    }

    #[test]
    fn rounds_of_a_founder_before_the_first_registry_go_to_its_address_in_that_registry() {
        let period = read_for_payout(&Board::after(4, ANNA), 0, 4).unwrap();
        let as_founder = find(period.left.as_ref().unwrap(), ANNA);
        assert_eq!((as_founder.name, as_founder.shares), ("anna".parse().ok(), 1));
        assert!(period.is_exact() && period.earning_rounds.is_empty());

        let payees = period.into_payees();
        let anna = find(&payees, ANNA);
        assert_eq!(
            (presence(anna), anna.reward.clone()),
            ((5, 5, 5), Some(reward(ANNA).to_string()))
        );
    }

    #[test]
    fn founder_and_member_among_friends_have_no_reward_address() {
        let board = Board::after(2, ANNA);
        let entry = board.node.sealed_state().registry[0];
        let mut network = fixture::network(&[]);
        assert_eq!(reward_address(&network, &entry), Some(entry.reward));

        let founder = Registered { reward: PowAddress([0; 28]), ..entry };
        assert_eq!(reward_address(&network, &founder), None);
        network.source = Source::Members;
        assert_eq!(reward_address(&network, &entry), None);
    }

    #[test]
    fn period_that_lacks_the_counters_at_one_end_moves_to_the_next_seal_and_is_not_exact() {
        for (lacking, from, to) in [(1, 3, 5), (5, 2, 6)] {
            let mut board = Board::after(6, ANNA);
            board.db.forget_figures([lacking]);

            let period = read_for_payout(&board, 2, 5).unwrap();
            assert_eq!((period.from, period.to), (Round(from), Round(to)));
            assert_eq!(period.by_days, Some(true));
        }
    }

    #[test]
    fn period_that_begins_in_pruned_rounds_is_not_exact() {
        let mut board = Board::after(6, ANNA);
        let first_block_of_round_2 = 7;
        board.db.set_floor(first_block_of_round_2, false);

        let is_exact = |from| read_for_payout(&board, from, 6).unwrap().is_exact();
        assert_eq!([2, 3].map(is_exact), [false, true]);
    }

    #[test]
    fn period_is_not_exact_without_the_last_blocks_of_a_leaver() {
        let mut board = Board::after(LAST_ROUND, ANNA);
        board.db.clear(Table::Bodies);

        assert_eq!(read_for_payout(&board, 9, LAST_ROUND).unwrap().by_days, Some(true));
    }

    #[test]
    fn period_with_an_end_in_the_days_that_a_node_has_skipped_has_no_figures() {
        let (network, mut db) = (fixture::network(&[]), Disk::default());
        [9, 19, 10_000, 10_010].into_iter().for_each(|it| db.add_empty_figures(it));
        let has_figures = |db: &Disk| {
            let periods = [(10, 19), (10, 30), (30, 10_010), (10_001, 10_010)];
            periods.map(|(from, to)| read_counters(db, &network, Round(from), Round(to)).is_some())
        };
        assert_eq!(has_figures(&db), [true; 4], "the network has only stood still");

        db.set_floor(0, true);
        assert_eq!(has_figures(&db), [true, false, false, true]);
    }

    #[test]
    fn rounds_before_the_first_of_the_network_are_not_counted() {
        let (mut network, mut db) = (fixture::network(&[]), Disk::default());
        network.first_round = Round(10);
        db.add_empty_figures(10);
        let counted = |to| {
            let (first, last, ..) = read_counters(&db, &network, Round(0), Round(to))?;
            Some((first.0, last.0))
        };

        assert_eq!([9, 10].map(counted), [None, Some((10, 10))]);
    }

    #[test]
    fn founder_counts_from_its_first_round_and_a_newcomer_two_rounds_after_its_admission() {
        let (network, db) = (fixture::network(&[]), Readings::default());
        let counted = CountedRounds::new(&db, &network, (Round(0), Round(9)), 10);
        let rounds =
            |member| counted.of_member(&MemberFigures::new(address(member), Round(0)), Round(9));

        assert_eq!([ANNA, BEN].map(rounds), [10, 8]);

        let returned = MemberFigures::new(address(ANNA), Round(3));
        assert_eq!(counted.of_member(&returned, Round(9)), 5);
    }

    #[test]
    fn leaver_counts_only_the_rounds_with_blocks_until_it_left() {
        let (network, db) = (fixture::network(&[]), Readings::default());
        let rounds = |with_blocks, since| {
            let counted = CountedRounds::new(&db, &network, (Round(11), Round(30)), with_blocks);
            counted.of_member(&MemberFigures::new(address(BEN), Round(since)), Round(25))
        };

        assert_eq!([rounds(20, 0), rounds(20, 20)], [15, 4]);
        assert_eq!([rounds(10, 0), rounds(10, 20)], [7, 2]);
    }

    #[test]
    fn all_rounds_count_if_the_counters_before_them_are_gone() {
        let Board { mut db, node } = Board::after(LAST_ROUND, ANNA);
        db.forget_figures([7, 8]);

        let counted = CountedRounds::new(&db, node.network(), (Round(5), Round(16)), 11);
        assert_eq!(counted.between(Round(7), Round(9), Round(16)), 8);
    }

    #[test]
    fn payee_is_the_sum_of_its_memberships_and_an_absent_leaver_is_none() {
        let entry = |node, rounds: u64| FigureDocument {
            rounds,
            of_rounds: rounds,
            slots: 2 * rounds,
            blocks: 3 * rounds,
            ..payee(node, "x", 4 * rounds)
        };
        let period = FiguresDocument {
            members: vec![entry("a", 5), entry("c", 0)],
            left: Some(vec![entry("a", 3), entry("b", 0)]),
            ..FiguresDocument::default()
        };

        assert_eq!(period.into_payees(), [entry("a", 8), entry("c", 0)]);
    }

    #[test]
    fn member_without_a_reward_address_earns_only_if_nobody_with_one_does() {
        let shares = |of_registered| {
            let founder = FigureDocument { reward: None, ..payee("a", "", 5) };
            let members = vec![founder, payee("b", "x", of_registered)];
            let payees = FiguresDocument { members, ..FiguresDocument::default() }.into_payees();
            Vec::from_iter(payees.iter().map(|it| it.shares))
        };

        assert_eq!(shares(2), [0, 2]);
        assert_eq!(shares(0), [5, 0]);
    }

    #[test]
    fn figures_of_few_members_leave_the_other_tables_as_they_are() {
        let db = Board::after(2, ANNA).db;
        let few = FiguresOfFew::new(&db, BTreeSet::new());
        let (key, value) = db.last(Table::Seals).unwrap();

        assert_eq!(few.get(Table::Seals, &key), Some(value.clone()));
        assert_eq!(few.next(Table::Seals, &key), Some((key.clone(), value.clone())));
        assert_eq!(few.last(Table::Seals), Some((key, value)));
    }
}
