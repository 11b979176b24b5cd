//! What members did in a period before they left (`docs/protocol/16-figures.md`).
//!
//! The seal at which a member leaves has no figures of it. The reading before that seal has all but
//! its last rounds, and those are counted from the blocks.

use std::collections::{BTreeMap, BTreeSet};

use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, Reader};
use crate::rules::figures::{Figures, MemberFigures};
use crate::rules::heard::{EarlierSeals, has_strict_shares};
use crate::rules::sealed::{Anchor, genesis_state};
use crate::types::address::Address;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{Height, Round};
use crate::types::compact::{CollectTree, CompactSort};
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::tx::Tx;

/// Who was a member in a period of rounds, and what each did in it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Period {
    /// The last registry entry of each member at the end of the period. That includes voters that
    /// have left the registry and still vote.
    pub entries: BTreeMap<Address, Registered>,
    /// What the remaining members did in the period, under their last reward addresses.
    pub figures: Figures,
    /// The members that left in the period or changed their reward address, once for each time.
    pub leavers: Vec<Leaver>,
}

/// A member that has left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaver {
    /// The member's last entry in the registry.
    pub entry: Registered,
    /// What the member did in the period. Missed slots and tests in the rounds of its last seal are
    /// not counted.
    pub figures: MemberFigures,
    /// The last round of the membership.
    pub until: Round,
}

/// The members of the rounds from `from` to the seal of `to`. `before` holds the counters at the
/// start. `None` if a seal or a block is missing.
pub fn of_period(
    db: &dyn Reader,
    network: &Network,
    (from, to): (Round, Round),
    before: &Figures,
) -> Option<Period> {
    let seals = StoredSeals { db, network };
    let start = if from <= network.first_round { 0 } else { seal_index_of(db, from.previous())? };
    let mut end = seal_index_of(db, to)?;
    let mut after = seals.counters_at(end)?;
    let members = after.members.iter().map(|member| member.address).collect_tree();
    let (entries, figures) = (seals.newest_registry_entries(end, members)?, after.since(before));
    let mut period = Period { entries, figures, leavers: Vec::new() };
    // Members join only when the registry changes. So the counters at those seals and at the start
    // name every member of the period.
    while end > start {
        let begin = seals.registry_seal_index(end - 1)?.max(start);
        let earlier = seals.counters_at(begin)?;
        for member in
            earlier.members.iter().filter(|member| !continues_counters(&after, member, begin))
        {
            let gone = first_index(begin + 1, end, |index| {
                Some(!continues_counters(&seals.counters_at(index)?, member, begin))
            })?;
            period.leavers.push(seals.final_figures_of_leaver(member.address, gone, before)?);
        }
        period.leavers.extend(seals.reward_address_changes(end, &after, before)?);
        (end, after) = (begin, earlier);
    }
    Some(period.split_repeated_members())
}

/// Whether `sealed` is known to be the first round from `round` on that has a seal. If not, a
/// reading between the two may be missing.
pub fn is_sealed_with(db: &dyn Reader, round: Round, sealed: Round) -> bool {
    let first_seal = || last_round_seal_up_to(db, seal_index_of(db, round)?);
    round == sealed || first_seal().is_some_and(|it| it.round == sealed)
}

/// The first registry that a seal has put in place of the founders', or the first daily one if that
/// seal is pruned. `None` while the founders' is in force.
pub fn first_sealed_registry(db: &dyn Reader) -> Option<Vec<Registered>> {
    let last = tables::last_seal(db).ok()??.checkpoint().index;
    let has_registry = |index| Some(tables::seal(db, index)?.registry_at > 0);
    let lowest = Some(Floor::of(db).seal).filter(|it| has_registry(*it) == Some(false));
    let first = first_index(lowest.unwrap_or(1), last, has_registry);
    match first.and_then(|index| tables::seal(db, index)) {
        Some(seal) => Some(tables::registry_at(db, seal.registry_at)?.1),
        None => pruned::registry_of_day(db, pruned::daily_figure_rounds(db, Round(0)).next()?),
    }
}

impl Period {
    /// Gives each entry of a member that appears several times only the figures of its own part of
    /// the period.
    fn split_repeated_members(mut self) -> Period {
        self.leavers.compact_sort_by_key(|leaver| leaver.until);
        // Counters go on when the reward address changes. So each part is what was added since the
        // part before.
        let mut paid: BTreeMap<(Address, Round), MemberFigures> = BTreeMap::new();
        let parts = self.leavers.iter_mut().map(|leaver| &mut leaver.figures);
        for part in parts.chain(&mut self.figures.members) {
            if let Some(earlier) = paid.insert((part.address, part.since), *part) {
                let [now, earlier] =
                    [*part, earlier].map(|it| Figures { rounds: 0, members: vec![it] });
                *part = now.since(&earlier).members[0];
            }
        }
        self
    }
}

/// Whether `reading` continues the counters that a member had at the seal `earlier`. A member that
/// has left and come back has new counters.
fn continues_counters(reading: &Figures, member: &MemberFigures, earlier: u64) -> bool {
    reading.of(&member.address).is_some_and(|it| earlier == 0 || it.since == member.since)
}

/// The stored seals, with genesis as number 0.
struct StoredSeals<'a> {
    db: &'a dyn Reader,
    network: &'a Network,
}

impl StoredSeals<'_> {
    /// Works out the final figures of a member that has left. `gone` is the first seal without it.
    fn final_figures_of_leaver(
        &self,
        address: Address,
        gone: u64,
        before: &Figures,
    ) -> Option<Leaver> {
        let entry =
            self.newest_registry_entries(gone - 1, BTreeSet::from([address]))?.remove(&address)?;
        let mut figures = *self.counters_at(gone - 1)?.since(before).of(&address)?;
        let above =
            if gone == 1 { Height(0) } else { last_round_seal_up_to(self.db, gone - 1)?.height };
        let seal = last_round_seal_up_to(self.db, gone)?;
        let is_strict = has_strict_shares(self.network);
        let (mut rounds, mut earlier_seals) = (BTreeSet::new(), None);
        // Only beats, the rounds in which every member must be heard, count for the figures.
        let beats =
            self.counters_at(gone)?.rounds.saturating_sub(self.counters_at(gone - 1)?.rounds);
        for height in (above.0 + 1..=seal.height.0).map(Height).take_while(|_| beats > 0) {
            let point = Point { height, hash: tables::main_hash(self.db, height)? };
            let header = tables::header(self.db, &point)?.header.header;
            let has_forged =
                !header.is_further() && self.network.address_of(&header.forger) == address;
            let earlier = match earlier_seals {
                Some((round, seals)) if round == header.round => seals,
                _ if is_strict => self.seals_of_block(Height(height.0 - 1))?,
                _ => EarlierSeals::only(header.seal),
            };
            earlier_seals = Some((header.round, earlier));
            let is_own = |message: &Tx| {
                message.sender_address(self.network) == address
                    && earlier.is_heard_by(message, header.seal, self.network)
            };
            let is_new = !rounds.contains(&header.round);
            if has_forged || is_new && tables::body(self.db, &point)?.iter().any(is_own) {
                rounds.insert(header.round);
            }
            let counts = self.network.clock.is_forging(header.slot);
            figures.blocks += u64::from(has_forged && counts);
            figures.slots += u64::from(has_forged && counts);
        }
        let rounds = beats.min(rounds.len() as u64);
        figures.rounds += rounds;
        if !is_strict || self.registry_of(self.registry_seal_index(gone - 1)?)?.contains(&entry) {
            figures.shares += rounds * u64::from(entry.weight);
        }
        Some(Leaver { entry, figures, until: seal.round })
    }

    /// The seals whose tags count in the round after the block at this height.
    fn seals_of_block(&self, height: Height) -> Option<EarlierSeals> {
        if height.0 == 0 {
            return Some(EarlierSeals::only(Anchor::genesis(self.network).seal));
        }
        let block = pruned::header_at(self.db, height)?;
        // Nothing proves the stored anchor of an old block that was fetched or imported. So we
        // take it from the block before its round, unless that is pruned.
        let mut below = (1..height.0).rev().map_while(|it| pruned::header_at(self.db, Height(it)));
        let before = below.find(|it| it.header.header.round < block.header.header.round);
        let anchor = before.map_or(block.anchor, |before| {
            let mut restarts = self.network.checkpoints.iter().filter(|it| it.voters.is_some());
            let restart = restarts.find(|it| it.checkpoint.point() == before.header.point());
            restart.map_or(before.header.header.seal, |it| it.checkpoint.seal())
        });
        Some(EarlierSeals { named: block.header.header.seal, anchor })
    }

    /// The registry that the seal of this index has brought.
    fn registry_of(&self, index: u64) -> Option<Vec<Registered>> {
        match index {
            0 => Some(genesis_state(self.network).registry),
            _ => Some(tables::registry_at(self.db, index)?.1),
        }
    }

    /// The members to whom a seal has given another reward address, with their old entries. Anybody
    /// can register a node that was unregistered, and must not get what it has earned before.
    fn reward_address_changes(
        &self,
        index: u64,
        reading: &Figures,
        before: &Figures,
    ) -> Option<Vec<Leaver>> {
        if self.registry_seal_index(index)? != index {
            return Some(Vec::new());
        }
        let earlier = self.counters_at(index - 1)?;
        let staying =
            earlier.members.iter().filter(|it| continues_counters(reading, it, index - 1));
        let staying: BTreeSet<Address> = staying.map(|it| it.address).collect_tree();
        let (old, new) = (
            self.newest_registry_entries(index - 1, staying.clone())?,
            self.newest_registry_entries(index, staying)?,
        );
        let changed = old
            .into_values()
            .filter(|it| new.get(&it.address).is_some_and(|new| new.reward != it.reward));
        let (done, until) = (reading.since(before), last_round_seal_up_to(self.db, index)?.round);
        changed
            .map(|entry| Some(Leaver { entry, figures: *done.of(&entry.address)?, until }))
            .collect()
    }

    /// The counters of all members at a seal.
    fn counters_at(&self, index: u64) -> Option<Figures> {
        if tables::round_seal_up_to(self.db, index) > 0 {
            // A node that has jumped may fetch the seals that it skipped, but never their readings.
            let round = last_round_seal_up_to(self.db, index)?.round;
            let (found, figures) = tables::figures_from(self.db, round)?;
            return (found == round).then_some(figures);
        }
        let founders = genesis_state(self.network).registry.into_iter();
        let zero = |hn: Registered| MemberFigures::new(hn.address, self.network.first_round);
        Some(Figures { rounds: 0, members: founders.map(zero).collect() })
    }

    /// The index of the seal that brought the registry which is in force at a seal.
    fn registry_seal_index(&self, index: u64) -> Option<u64> {
        if index == 0 { Some(0) } else { Some(tables::seal(self.db, index)?.registry_at) }
    }

    /// The newest entries of these members, up to a seal.
    fn newest_registry_entries(
        &self,
        mut index: u64,
        mut wanted: BTreeSet<Address>,
    ) -> Option<BTreeMap<Address, Registered>> {
        let mut found = BTreeMap::new();
        loop {
            let at = self.registry_seal_index(index)?;
            let registry = self.registry_of(at)?;
            let fitting = registry.into_iter().filter(|hn| wanted.remove(&hn.address));
            found.extend(fitting.map(|hn| (hn.address, hn)));
            if wanted.is_empty() || at == 0 {
                return Some(found);
            }
            index = at - 1;
        }
    }
}

/// The index of the first round seal of this round or a later one. `None` if that may be pruned.
fn seal_index_of(db: &dyn Reader, round: Round) -> Option<u64> {
    let from = |index: u64| tables::first_seal_from(db, index).map(|stored| *stored.checkpoint());
    let last = tables::last_seal(db).ok()??.checkpoint().index;
    let first = first_index(1, last, |index| Some(from(index)?.round >= round))?;
    let found = from(first).filter(|it| it.index == first || it.round == round)?;
    tables::round_seals(db, found.index).next().map(|stored| stored.checkpoint().index)
}

/// Binary search for the first index at which `holds` is true. It must be true at `high`.
fn first_index(mut low: u64, mut high: u64, holds: impl Fn(u64) -> Option<bool>) -> Option<u64> {
    while low < high {
        let middle = low.midpoint(high);
        if holds(middle)? {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Some(low)
}

/// The last round seal up to an index. Quick seals change no figures.
fn last_round_seal_up_to(db: &dyn Reader, index: u64) -> Option<Checkpoint> {
    tables::seal(db, tables::round_seal_up_to(db, index)).map(|stored| *stored.checkpoint())
}

/// Like [`of_period`], for a period whose seals are pruned. Only one reading per day is left, so a
/// member that has left loses up to a day. `None` if some days are missing.
pub fn of_pruned_period(
    db: &dyn Reader,
    network: &Network,
    (from, to): (Round, Round),
    before: &Figures,
) -> Option<Period> {
    let (start, is_first, floor) = (from.previous(), from <= network.first_round, Floor::of(db));
    let stops = sample_rounds(db, start, to);
    (stops.contains_key(&to) && (is_first || stops.contains_key(&start))).then_some(())?;
    let by_address = |registry: Vec<Registered>| registry.into_iter().map(|hn| (hn.address, hn));
    let (mut period, mut last) = (Period::default(), (start, Figures::default()));
    if is_first {
        period.entries.extend(by_address(genesis_state(network).registry));
        last.1 = StoredSeals { db, network }.counters_at(0)?;
    }
    for (round, seal) in stops {
        let (until, earlier) = last;
        if seal.is_none_or(|it| it <= floor.seal) && pruned::are_days_apart(network, until, round) {
            return None;
        }
        let reading = tables::figures_from(db, round)?.1;
        let registry = match seal {
            Some(index) => pruned::seal_and_registry(db, network, index)?.1,
            None => pruned::registry_of_day(db, round)?,
        };
        let entries: BTreeMap<_, _> = by_address(registry).collect_tree();
        let (done_earlier, done) = (earlier.since(before), reading.since(before));
        for member in &earlier.members {
            let (old, new) = (period.entries.get(&member.address), entries.get(&member.address));
            let is_handed_over = old.zip(new).is_some_and(|(old, new)| old.reward != new.reward);
            // Only genesis has a reading without rounds.
            let (figures, until) = match continues_counters(&reading, member, earlier.rounds) {
                false => (&done_earlier, until),
                true if is_handed_over => (&done, round),
                true => continue,
            };
            let leaver = old.zip(figures.of(&member.address));
            period.leavers.extend(leaver.map(|(entry, it)| Leaver {
                entry: *entry,
                figures: *it,
                until,
            }));
        }
        period.entries.extend(entries);
        period.entries.retain(|address, _| reading.of(address).is_some());
        (period.figures, last) = (done, (round, reading));
    }
    Some(period.split_repeated_members())
}

/// The rounds whose counters are compared, with the seal's index if it is still stored: one per day
/// in the pruned part, and after that the seals around each change of the registry.
fn sample_rounds(db: &dyn Reader, start: Round, to: Round) -> BTreeMap<Round, Option<u64>> {
    let days = pruned::daily_figure_rounds(db, start).take_while(|round| *round <= to);
    let mut stops: BTreeMap<_, _> = days.map(|round| (round, None)).collect_tree();
    let lowest = Floor::of(db).seal.max(seal_index_of(db, start).unwrap_or(1));
    let mut next = seal_index_of(db, to).filter(|end| *end >= lowest);
    while let Some((index, stored)) = next.and_then(|it| Some((it, tables::seal(db, it)?))) {
        let first = stored.registry_at.max(lowest);
        let stop = |index: u64| Some((last_round_seal_up_to(db, index)?.round, Some(index)));
        stops.extend([first, index].into_iter().filter_map(stop));
        next = (first > lowest).then(|| first - 1);
    }
    stops
}
