//! What members did in a period before they left (`docs/protocol/16-figures.md`).
//!
//! The seal at which a member leaves has no figures for that member. The reading before that seal
//! covers all but the member's last rounds, which are counted from the blocks.
//!
//! A reading, a registry and a round's blocks each grow with the network. So all members that leave
//! with one seal are counted in one pass. A large network also changes with almost every seal, so
//! [`Departures`] remembers what was found, and the next question reads only the newer seals.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, DbView, StoredSeal, Table};
use crate::rules::figures::{Figures, MemberFigures};
use crate::rules::heard::EarlierSeals;
use crate::rules::sealed::{Anchor, genesis_state};
use crate::types::address::Address;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{Height, Round, SealIndex};
use crate::types::codec;
use crate::types::network::Network;
use crate::types::point::Point;

/// The most spans and leavers together that are remembered.
const REMEMBERED_MAX: usize = 4_096;
/// The most memory of [`Departures`].
pub const DEPARTURES_BYTES: usize = REMEMBERED_MAX * size_of::<Leaver>();
/// How many decoded rows of each kind are kept. A span needs the seals at both ends of a change.
const RECENT_ROWS: usize = 3;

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

/// Who has left between one change of the registry and the next, as far as earlier questions have
/// found that out.
#[derive(Default)]
pub struct Departures {
    /// By the index of the seal that ends the span with a new registry.
    spans: BTreeMap<SealIndex, Span>,
    /// The seal that ends the newest span. While it is stored, no earlier seal was replaced.
    newest: Option<Checkpoint>,
}

/// The seals after `begin`, up to a later one. Only the last of them may change the registry.
#[derive(Clone)]
struct Span {
    begin: SealIndex,
    /// Their figures count from the start of the membership, and so fit every period.
    leavers: Vec<Leaver>,
}

/// The members of the rounds from `from` to the seal of `to`. `before` holds the counters at the
/// start. `None` if a seal or a block is missing.
pub fn of_period(
    db: &dyn DbView,
    network: &Network,
    (from, to): (Round, Round),
    before: &Figures,
) -> Option<Period> {
    Departures::default().read_period(db, network, from, to, before)
}

impl Departures {
    /// Like [`of_period`], but reads no span of seals that it remembers.
    pub fn read_period(
        &mut self,
        db: &dyn DbView,
        network: &Network,
        from: Round,
        to: Round,
        before: &Figures,
    ) -> Option<Period> {
        let seals = StoredSeals::new(db, network);
        let start = if from <= network.first_round {
            SealIndex::GENESIS
        } else {
            seal_index_of(db, from.previous())?
        };
        let mut end = seal_index_of(db, to)?;

        // Payouts must be equal on all nodes. So we forget the remembered spans if the period begins
        // in pruned rounds, or if the seals from which we read them have been replaced.
        let is_outdated = pruned::is_round_below(db, from)
            || self
                .newest
                .is_some_and(|newest| tables::checkpoint(db, newest.index) != Some(newest));
        if is_outdated {
            *self = Departures::default();
        }

        let after = seals.counters_at(end)?;
        let members = after.members.iter().map(|member| member.address).collect();
        let entries = seals.newest_registry_entries(end, members)?;
        let figures = after.since(before);
        let mut period = Period { entries, figures, leavers: Vec::new() };

        while end > start {
            let span = self.span_up_to(&seals, start, end)?;
            for leaver in span.leavers {
                let figures = done_since(leaver.figures, before);
                period.leavers.push(Leaver { figures, ..leaver });
            }
            end = span.begin;
        }
        Some(period.split_repeated_members())
    }

    /// The span that ends with the seal `end`, and begins at `start` or later.
    fn span_up_to(
        &mut self,
        seals: &StoredSeals,
        start: SealIndex,
        end: SealIndex,
    ) -> Option<Span> {
        if let Some(known) = self.spans.get(&end)
            && known.begin >= start
        {
            return Some(known.clone());
        }
        let changed_at = seals.registry_seal_index(end - 1)?;
        let begin = changed_at.max(start);
        let mut span = Span { begin, leavers: seals.leavers_between(begin, end)? };
        let last = seals.seal(end)?;
        if last.registry_at == end {
            span.leavers.extend(seals.reward_address_changes(end)?);
            if begin == changed_at {
                self.remember(*last.checkpoint(), span.clone());
            }
        }
        Some(span)
    }

    fn remember(&mut self, end: Checkpoint, span: Span) {
        if self.newest.is_none_or(|newest| newest.index <= end.index) {
            self.newest = Some(end);
        }
        self.spans.insert(end.index, span);
        while self.spans.values().map(|span| 1 + span.leavers.len()).sum::<usize>() > REMEMBERED_MAX
        {
            self.spans.pop_first();
        }
    }
}

/// Whether `sealed` is known to be the first round from `round` on that has a seal. If not, a
/// reading between the two may be missing.
pub fn is_sealed_with(db: &dyn DbView, round: Round, sealed: Round) -> bool {
    if round == sealed {
        return true;
    }
    let Some(index) = seal_index_of(db, round) else { return false };
    last_round_seal_up_to(db, index).is_some_and(|seal| seal.round == sealed)
}

/// The first registry that a seal has put in place of the founders', or the first daily one if that
/// seal is pruned. `None` while the founders' is in force.
pub fn first_sealed_registry(db: &dyn DbView) -> Option<Vec<Registered>> {
    let last = last_seal_index(db)?;
    let has_registry = |index| Some(tables::seal(db, index)?.registry_at > SealIndex::GENESIS);
    let floor = Floor::of(db).seal;
    let lowest = if has_registry(floor) == Some(false) { floor } else { SealIndex(1) };
    let first = first_index(lowest, last, has_registry);
    match first.and_then(|index| tables::seal(db, index)) {
        Some(seal) => {
            let (_, registry) = tables::registry_at(db, seal.registry_at)?;
            Some(registry)
        }
        None => {
            let first_day = pruned::daily_figure_rounds(db, Round(0)).next()?;
            pruned::registry_of_day(db, first_day)
        }
    }
}

impl Period {
    /// Gives each entry of a member that appears several times only the figures of its own part of
    /// the period.
    fn split_repeated_members(mut self) -> Period {
        self.leavers.sort_by_key(|leaver| leaver.until);
        // Counters go on when the reward address changes. So each part is what was added since the
        // part before.
        let mut paid: BTreeMap<(Address, Round), MemberFigures> = BTreeMap::new();
        let parts = self.leavers.iter_mut().map(|leaver| &mut leaver.figures);
        for part in parts.chain(&mut self.figures.members) {
            if let Some(earlier) = paid.insert((part.address, part.since), *part) {
                *part = done_since(*part, &Figures { rounds: 0, members: vec![earlier] });
            }
        }
        self
    }
}

/// What a member's counters have gained since an earlier reading.
fn done_since(member: MemberFigures, earlier: &Figures) -> MemberFigures {
    Figures { rounds: 0, members: vec![member] }.since(earlier).members[0]
}

/// A member's entry in a registry, which is sorted by address.
pub fn find_entry<'a>(registry: &'a [Registered], address: &Address) -> Option<&'a Registered> {
    registry.get(registry.binary_search_by(|entry| entry.address.cmp(address)).ok()?)
}

/// Whether `reading` continues the counters that a member had at the seal `earlier`. A member that
/// has left and come back has new counters.
fn continues_counters(reading: &Figures, member: &MemberFigures, earlier: SealIndex) -> bool {
    let is_genesis = earlier == SealIndex::GENESIS;
    reading.of(&member.address).is_some_and(|later| is_genesis || later.since == member.since)
}

/// The rows of one kind that were used last, by the index of their seal.
struct Recent<T>(RefCell<Vec<(SealIndex, Rc<T>)>>);

impl<T> Recent<T> {
    fn new() -> Recent<T> {
        Recent(RefCell::default())
    }

    fn get(&self, index: SealIndex, read: impl FnOnce() -> Option<T>) -> Option<Rc<T>> {
        let mut rows = self.0.borrow_mut();
        let row = match rows.iter().position(|(row_index, _)| *row_index == index) {
            Some(at) => rows.remove(at).1,
            None => Rc::new(read()?),
        };
        rows.truncate(RECENT_ROWS - 1);
        rows.insert(0, (index, Rc::clone(&row)));
        Some(row)
    }
}

/// The stored seals, with genesis as number 0.
struct StoredSeals<'a> {
    db: &'a dyn DbView,
    network: &'a Network,
    seals: Recent<StoredSeal>,
    readings: Recent<Figures>,
    registries: Recent<Vec<Registered>>,
}

impl<'a> StoredSeals<'a> {
    fn new(db: &'a dyn DbView, network: &'a Network) -> StoredSeals<'a> {
        StoredSeals {
            db,
            network,
            seals: Recent::new(),
            readings: Recent::new(),
            registries: Recent::new(),
        }
    }

    /// Those who have left with the seals after `begin`, up to `end`. Members join only when the
    /// registry changes, so the counters at `begin` name all of them.
    fn leavers_between(&self, begin: SealIndex, end: SealIndex) -> Option<Vec<Leaver>> {
        let after = self.counters_at(end)?;
        let earlier = self.counters_at(begin)?;
        // The members that have left, and whose last seal we have not found yet.
        let mut pending: Vec<&MemberFigures> = earlier
            .members
            .iter()
            .filter(|member| !continues_counters(&after, member, begin))
            .collect();

        let mut leavers = Vec::new();
        let mut gone = begin;
        while !pending.is_empty() {
            gone = first_index(gone + 1, end, |index| {
                let reading = self.counters_at(index)?;
                Some(pending.iter().any(|member| !continues_counters(&reading, member, begin)))
            })?;
            let reading = self.counters_at(gone)?;
            let (left, later): (Vec<&MemberFigures>, _) = pending
                .into_iter()
                .partition(|member| !continues_counters(&reading, member, begin));
            let addresses = left.iter().map(|member| member.address).collect();
            leavers.extend(self.final_figures(addresses, gone)?);
            pending = later;
        }
        Some(leavers)
    }

    /// Works out the final figures of members that have left. `gone` is the first seal without them.
    fn final_figures(&self, members: BTreeSet<Address>, gone: SealIndex) -> Option<Vec<Leaver>> {
        let entries = self.newest_registry_entries(gone - 1, members.clone())?;
        let reading = self.counters_at(gone - 1)?;
        let seal = last_round_seal_up_to(self.db, gone)?;
        let above = if gone == SealIndex(1) {
            Height(0)
        } else {
            last_round_seal_up_to(self.db, gone - 1)?.height
        };
        // Only beats, the rounds in which every member must be heard, count for the figures.
        let beats = self.counters_at(gone)?.rounds.saturating_sub(reading.rounds);
        let counted_up_to = if beats > 0 { seal.height } else { above };
        let work = self.count_work(&members, above, counted_up_to)?;
        let registry = self.registry_in_force(gone - 1)?;

        let mut leavers = Vec::new();
        for address in &members {
            let entry = *entries.get(address)?;
            let mut figures = *reading.of(address)?;
            let (rounds, blocks) =
                work.get(address).map_or((0, 0), |work| (work.rounds, work.blocks));
            let rounds = beats.min(rounds);
            figures.rounds += rounds;
            figures.blocks += blocks;
            figures.slots += blocks;
            if !self.network.has_strict_shares() || find_entry(&registry, address) == Some(&entry) {
                figures.shares += rounds * u64::from(entry.weight);
            }
            leavers.push(Leaver { entry, figures, until: seal.round });
        }
        Some(leavers)
    }

    /// In how many rounds these members were heard in the blocks from above one height up to
    /// another, and how many of the blocks they forged. Those who did neither are left out.
    fn count_work(
        &self,
        members: &BTreeSet<Address>,
        above: Height,
        last: Height,
    ) -> Option<BTreeMap<Address, Work>> {
        let mut work: BTreeMap<Address, Work> = BTreeMap::new();
        let mut earlier_seals = None;
        for height in (above.0 + 1..=last.0).map(Height) {
            let point = Point { height, hash: tables::main_hash(self.db, height)? };
            let header = tables::header(self.db, &point)?.header.header;

            // With strict shares, a heartbeat counts only if its tag fits a recent seal. The block
            // before a round says which seals those are, so they are read once for each round.
            let earlier = match earlier_seals {
                Some((round, seals)) if round == header.round => seals,
                _ if self.network.has_strict_shares() => {
                    self.seals_of_block(Height(height.0 - 1))?
                }
                _ => EarlierSeals::only(header.seal),
            };
            earlier_seals = Some((header.round, earlier));

            // Neither a juror's further blocks in its slot nor a proposer's blocks count as work.
            // `is_further` is true for both.
            let forger = self.network.address_of(&header.forger);
            if !header.is_further() && members.contains(&forger) {
                let work = work.entry(forger).or_default();
                work.mark_heard(header.round);
                if self.network.clock.is_forging(header.slot) {
                    work.blocks += 1;
                }
            }

            // The body is read only if it can add something.
            let are_all_heard = members.iter().all(|member| {
                work.get(member).is_some_and(|work| work.heard_in == Some(header.round))
            });
            if are_all_heard {
                continue;
            }
            for message in tables::body(self.db, &point)? {
                let sender = message.sender_address(self.network);
                if members.contains(&sender)
                    && earlier.is_heard_by(&message, header.seal, self.network)
                {
                    work.entry(sender).or_default().mark_heard(header.round);
                }
            }
        }
        Some(work)
    }

    /// The seals whose tags count in the round after the block at this height.
    fn seals_of_block(&self, height: Height) -> Option<EarlierSeals> {
        if height.0 == 0 {
            return Some(EarlierSeals::only(Anchor::genesis(self.network).seal));
        }
        let block = pruned::header_at(self.db, height)?;
        // Nothing proves the stored anchor of an old block that was fetched or imported. So we
        // take it from the block before its round, unless that is pruned.
        let mut below =
            (1..height.0).rev().map_while(|lower| pruned::header_at(self.db, Height(lower)));
        let before = below.find(|lower| lower.header.header.round < block.header.header.round);
        let anchor = match before {
            Some(before) => {
                let mut restarts =
                    self.network.checkpoints.iter().filter(|listed| listed.voters.is_some());
                match restarts.find(|restart| restart.checkpoint.point() == before.header.point()) {
                    Some(restart) => restart.checkpoint.seal(),
                    None => before.header.header.seal,
                }
            }
            None => block.anchor,
        };
        Some(EarlierSeals { named: block.header.header.seal, anchor })
    }

    fn seal(&self, index: SealIndex) -> Option<Rc<StoredSeal>> {
        // `tables::seal` would encode it again, to check a form that we wrote ourselves.
        self.seals.get(index, || {
            let bytes = self.db.get(Table::Seals, &tables::index_key(index))?;
            codec::decode_start(&bytes).ok()
        })
    }

    fn registry_in_force(&self, index: SealIndex) -> Option<Rc<Vec<Registered>>> {
        let at = self.registry_seal_index(index)?;
        self.registries.get(at, || match at {
            SealIndex::GENESIS => Some(genesis_state(self.network).registry.to_vec()),
            _ => self.seal(at)?.seal.registry.clone(),
        })
    }

    /// The members to whom a seal has given another reward address, with their old entries. Anybody
    /// can register a node that was unregistered, and must not get what it has earned before.
    fn reward_address_changes(&self, index: SealIndex) -> Option<Vec<Leaver>> {
        let reading = self.counters_at(index)?;
        let earlier = self.counters_at(index - 1)?;
        let old_registry = self.registry_in_force(index - 1)?;
        let new_registry = self.registry_in_force(index)?;
        // Quick seals may lie between genesis and the first round seal.
        let round_seal_before = tables::round_seal_up_to(self.db, index - 1);

        // The members that stay, and whose entries may have changed.
        let mut staying = BTreeSet::new();
        for member in &earlier.members {
            let old = find_entry(&old_registry, &member.address);
            let new = find_entry(&new_registry, &member.address);
            if (old.is_none() || old != new)
                && continues_counters(&reading, member, round_seal_before)
            {
                staying.insert(member.address);
            }
        }

        let old = self.newest_registry_entries(index - 1, staying.clone())?;
        let new = self.newest_registry_entries(index, staying)?;
        let changed = old
            .into_values()
            .filter(|old| new.get(&old.address).is_some_and(|new| new.reward != old.reward));
        let until = last_round_seal_up_to(self.db, index)?.round;
        changed
            .map(|entry| Some(Leaver { entry, figures: *reading.of(&entry.address)?, until }))
            .collect()
    }

    /// The counters of all members at a seal.
    fn counters_at(&self, index: SealIndex) -> Option<Rc<Figures>> {
        self.readings.get(index, || match last_round_seal_up_to(self.db, index) {
            // A node that has jumped may fetch the seals that it skipped, but never their readings.
            Some(Checkpoint { round, .. }) => {
                let (found, figures) = tables::figures_from(self.db, round)?;
                (found == round).then_some(figures)
            }
            None if tables::round_seal_up_to(self.db, index) == SealIndex::GENESIS => {
                Some(counters_at_genesis(self.network))
            }
            None => None,
        })
    }

    /// The index of the seal that brought the registry which is in force at a seal.
    fn registry_seal_index(&self, index: SealIndex) -> Option<SealIndex> {
        if index == SealIndex::GENESIS {
            Some(SealIndex::GENESIS)
        } else {
            Some(self.seal(index)?.registry_at)
        }
    }

    /// The newest entries of these members, up to a seal.
    fn newest_registry_entries(
        &self,
        mut index: SealIndex,
        mut wanted: BTreeSet<Address>,
    ) -> Option<BTreeMap<Address, Registered>> {
        let mut found = BTreeMap::new();
        loop {
            let at = self.registry_seal_index(index)?;
            let registry = self.registry_in_force(index)?;
            for address in &wanted {
                if let Some(entry) = find_entry(&registry, address) {
                    found.insert(*address, *entry);
                }
            }
            wanted.retain(|address| !found.contains_key(address));
            if wanted.is_empty() || at == SealIndex::GENESIS {
                return Some(found);
            }
            index = at - 1;
        }
    }
}

/// What a member did in the blocks of its last seal.
#[derive(Default)]
struct Work {
    rounds: u64,
    /// The last of those rounds.
    heard_in: Option<Round>,
    blocks: u64,
}

impl Work {
    fn mark_heard(&mut self, round: Round) {
        if self.heard_in != Some(round) {
            self.heard_in = Some(round);
            self.rounds += 1;
        }
    }
}

fn counters_at_genesis(network: &Network) -> Figures {
    let founders = genesis_state(network).registry;
    let members =
        founders.iter().map(|founder| MemberFigures::new(founder.address, network.first_round));
    Figures { rounds: 0, members: members.collect() }
}

fn last_seal_index(db: &dyn DbView) -> Option<SealIndex> {
    let (_, bytes) = db.last(Table::Seals)?;
    let checkpoint: Checkpoint = codec::decode_start(&bytes).ok()?;
    Some(checkpoint.index)
}

/// The index of the first round seal of this round or a later one. `None` if that may be pruned.
fn seal_index_of(db: &dyn DbView, round: Round) -> Option<SealIndex> {
    let first = first_index(SealIndex(1), last_seal_index(db)?, |index| {
        Some(tables::first_checkpoint_from(db, index)?.round >= round)
    })?;
    let found = tables::first_checkpoint_from(db, first)?;
    if found.index != first && found.round != round {
        return None;
    }
    if !found.is_quick() {
        return Some(found.index);
    }
    tables::round_seals(db, found.index).next().map(|stored| stored.checkpoint().index)
}

/// Binary search for the first index at which `holds` is true. It must be true at `high`.
fn first_index(
    mut low: SealIndex,
    mut high: SealIndex,
    holds: impl Fn(SealIndex) -> Option<bool>,
) -> Option<SealIndex> {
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
fn last_round_seal_up_to(db: &dyn DbView, index: SealIndex) -> Option<Checkpoint> {
    let own = tables::checkpoint(db, index).filter(|checkpoint| !checkpoint.is_quick());
    own.or_else(|| tables::checkpoint(db, tables::round_seal_up_to(db, index)))
}

/// Like [`of_period`], for a period whose seals are pruned. Only one reading per day is left, so a
/// member that has left loses up to a day. `None` if some days are missing.
pub fn read_pruned_period(
    db: &dyn DbView,
    network: &Network,
    (from, to): (Round, Round),
    before: &Figures,
) -> Option<Period> {
    let start = from.previous();
    let begins_at_genesis = from <= network.first_round;
    let floor = Floor::of(db);

    // A period needs a reading at both of its ends.
    let samples = sample_rounds(db, start, to);
    if !samples.contains_key(&to) || !(begins_at_genesis || samples.contains_key(&start)) {
        return None;
    }

    let mut period = Period::default();
    let mut earlier_round = start;
    let mut earlier = Figures::default();
    if begins_at_genesis {
        period.entries = by_address(&genesis_state(network).registry);
        earlier = counters_at_genesis(network);
    }

    // Each reading is compared with the one before it, to find who has left between the two.
    for (round, seal) in samples {
        let follows_pruned_seals = seal.is_none_or(|index| index <= floor.seal);
        if follows_pruned_seals && pruned::are_days_apart(network, earlier_round, round) {
            return None;
        }

        let (_, reading) = tables::figures_from(db, round)?;
        let registry = match seal {
            Some(index) => pruned::seal_and_registry(db, network, index)?.1,
            None => pruned::registry_of_day(db, round)?,
        };
        let entries = by_address(&registry);

        let done_earlier = earlier.since(before);
        let done = reading.since(before);
        for member in &earlier.members {
            let old = period.entries.get(&member.address);
            let new = entries.get(&member.address);
            let has_new_reward_address =
                old.zip(new).is_some_and(|(old, new)| old.reward != new.reward);
            // The count of rounds stands in for the index of the seal: both are 0 only at genesis.
            let has_left = !continues_counters(&reading, member, SealIndex(earlier.rounds));

            let (figures, until) = if has_left {
                // What it did after the earlier reading is lost.
                (&done_earlier, earlier_round)
            } else if has_new_reward_address {
                // The old address gets all up to this reading.
                (&done, round)
            } else {
                continue;
            };
            if let Some(entry) = old
                && let Some(figures) = figures.of(&member.address)
            {
                period.leavers.push(Leaver { entry: *entry, figures: *figures, until });
            }
        }

        period.entries.extend(entries);
        period.entries.retain(|address, _| reading.of(address).is_some());
        period.figures = done;
        earlier_round = round;
        earlier = reading;
    }
    Some(period.split_repeated_members())
}

fn by_address(registry: &[Registered]) -> BTreeMap<Address, Registered> {
    registry.iter().map(|entry| (entry.address, *entry)).collect()
}

/// The rounds whose counters are compared, with the seal's index if it is still stored: one per day
/// in the pruned part, and after that the seals around each change of the registry.
fn sample_rounds(db: &dyn DbView, start: Round, to: Round) -> BTreeMap<Round, Option<SealIndex>> {
    let days = pruned::daily_figure_rounds(db, start).take_while(|round| *round <= to);
    let mut stops: BTreeMap<_, _> = days.map(|round| (round, None)).collect();
    let lowest = Floor::of(db).seal.max(seal_index_of(db, start).unwrap_or(SealIndex(1)));
    let mut span_end = seal_index_of(db, to).filter(|end| *end >= lowest);
    while let Some(index) = span_end
        && let Some(stored) = tables::seal(db, index)
    {
        let first = stored.registry_at.max(lowest);
        for stop in [first, index] {
            if let Some(seal) = last_round_seal_up_to(db, stop) {
                stops.insert(seal.round, Some(stop));
            }
        }
        span_end = (first > lowest).then(|| first - 1);
    }
    stops
}

#[cfg(test)]
mod tests;
