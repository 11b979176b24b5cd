//! What members did in a period before they left (`docs/protocol/16-figures.md`).
//!
//! The seal at which a member leaves has no figures of it. The reading before that seal has all but its last rounds, and those
//! are counted from the blocks.

mod by_days;

use std::collections::{BTreeMap, BTreeSet};

use crate::contract::tables::{self, Reader};
use crate::rules::figures::{Figures, MemberFigures};
use crate::rules::sealed::genesis_state;
use crate::types::address::Address;
use crate::types::checkpoint::{Checkpoint, Registered};
use crate::types::clock::{Height, Round};
use crate::types::network::Network;
use crate::types::point::Point;
use crate::types::tx::Tx;

pub use by_days::of_pruned_period;

/// The members of a period.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Period {
    /// The last entry in the registry of each that is a member at its end. A voter stays one for a while after it has left the registry.
    pub entries: BTreeMap<Address, Registered>,
    /// What these have done in it, under their last reward address.
    pub figures: Figures,
    /// Who left in it, or was registered anew with another reward address. One that did so twice is there twice.
    pub leavers: Vec<Leaver>,
}

/// A member that has left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leaver {
    /// Its last entry in the registry.
    pub entry: Registered,
    /// What it did in the period. Missed slots and tests in the rounds of its last seal are not counted.
    pub figures: MemberFigures,
    /// The last round in which it was a member.
    pub until: Round,
}

/// The members of the rounds from `from` to the seal of `to`, given the reading before them. Nothing if a seal or a block is missing.
pub fn of_period(
    db: &dyn Reader,
    network: &Network,
    (from, to): (Round, Round),
    before: &Figures,
) -> Option<Period> {
    let seals = Seals { db, network };
    let start = if from <= network.first_round { 0 } else { index_of(db, from.previous())? };
    let mut end = index_of(db, to)?;
    let mut after = seals.reading(end)?;
    let members = after.members.iter().map(|member| member.address).collect();
    let (entries, figures) = (seals.entries(end, members)?, after.since(before));
    let mut period = Period { entries, figures, leavers: Vec::new() };
    // Members come only with a new registry. So each is in the reading of such a seal, or in the first one.
    while end > start {
        let begin = seals.registry_index(end - 1)?.max(start);
        let earlier = seals.reading(begin)?;
        for member in earlier.members.iter().filter(|member| !has(&after, member, begin)) {
            let gone = first_index(begin + 1, end, |index| {
                Some(!has(&seals.reading(index)?, member, begin))
            })?;
            period.leavers.push(seals.leaver(member.address, gone, before)?);
        }
        period.leavers.extend(seals.handovers(end, (&after, before))?);
        (end, after) = (begin, earlier);
    }
    Some(period.in_parts())
}

impl Period {
    fn in_parts(mut self) -> Period {
        self.leavers.sort_by_key(|leaver| leaver.until);
        // Counters go on when the reward address changes. So each part is what was added since the part before.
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

/// Whether a reading goes on with the figures that a member had at an earlier seal. Who has left and come back has new ones.
fn has(reading: &Figures, member: &MemberFigures, earlier: u64) -> bool {
    reading.of(&member.address).is_some_and(|it| earlier == 0 || it.since == member.since)
}

/// The stored seals, with genesis as number 0.
struct Seals<'a> {
    db: &'a dyn Reader,
    network: &'a Network,
}

impl Seals<'_> {
    /// The member of which the seal `gone` is the first to have no figures.
    fn leaver(&self, address: Address, gone: u64, before: &Figures) -> Option<Leaver> {
        let entry = self.entries(gone - 1, BTreeSet::from([address]))?.remove(&address)?;
        let mut figures = *self.reading(gone - 1)?.since(before).of(&address)?;
        let above = if gone == 1 { Height(0) } else { checkpoint(self.db, gone - 1)?.height };
        let seal = checkpoint(self.db, gone)?;
        let mut rounds = BTreeSet::new();
        // Only beats count.
        let beats = self.reading(gone)?.rounds.saturating_sub(self.reading(gone - 1)?.rounds);
        for height in (above.0 + 1..=seal.height.0).map(Height).take_while(|_| beats > 0) {
            let point = Point { height, hash: tables::main_hash(self.db, height)? };
            let header = tables::header(self.db, &point)?.header.header;
            let has_forged = self.network.address_of(&header.forger) == address;
            let is_own = |message: &Tx| message.sender_address(self.network) == address;
            let is_new = !rounds.contains(&header.round);
            if has_forged || is_new && tables::body(self.db, &point)?.iter().any(is_own) {
                rounds.insert(header.round);
            }
            let counts = !header.is_further() && self.network.clock.is_forging(header.slot);
            figures.blocks += u64::from(has_forged && counts);
            figures.slots += u64::from(has_forged && counts);
        }
        let rounds = beats.min(rounds.len() as u64);
        figures.rounds += rounds;
        figures.shares += rounds * u64::from(entry.weight);
        Some(Leaver { entry, figures, until: seal.round })
    }

    /// The members to whom a seal has given another reward address, with their old entries. Anybody can register a node that was
    /// unregistered, and must not get what it has earned before.
    fn handovers(
        &self,
        index: u64,
        (reading, before): (&Figures, &Figures),
    ) -> Option<Vec<Leaver>> {
        if self.registry_index(index)? != index {
            return Some(Vec::new());
        }
        let earlier = self.reading(index - 1)?;
        let staying = earlier.members.iter().filter(|it| has(reading, it, index - 1));
        let staying: BTreeSet<Address> = staying.map(|it| it.address).collect();
        let (old, new) = (self.entries(index - 1, staying.clone())?, self.entries(index, staying)?);
        let changed = old
            .into_values()
            .filter(|it| new.get(&it.address).is_some_and(|new| new.reward != it.reward));
        let (done, until) = (reading.since(before), checkpoint(self.db, index)?.round);
        changed
            .map(|entry| Some(Leaver { entry, figures: *done.of(&entry.address)?, until }))
            .collect()
    }

    fn reading(&self, index: u64) -> Option<Figures> {
        if tables::round_seal_up_to(self.db, index) > 0 {
            return Some(tables::figures_from(self.db, checkpoint(self.db, index)?.round)?.1);
        }
        let founders = genesis_state(self.network).registry.into_iter();
        let zero = |hn: Registered| MemberFigures::new(hn.address, self.network.first_round);
        Some(Figures { rounds: 0, members: founders.map(zero).collect() })
    }

    /// The index of the seal that brought the registry which is in force at a seal.
    fn registry_index(&self, index: u64) -> Option<u64> {
        if index == 0 { Some(0) } else { Some(tables::seal(self.db, index)?.registry_at) }
    }

    /// The newest entries of these members, up to a seal.
    fn entries(
        &self,
        mut index: u64,
        mut wanted: BTreeSet<Address>,
    ) -> Option<BTreeMap<Address, Registered>> {
        let mut found = BTreeMap::new();
        loop {
            let at = self.registry_index(index)?;
            let registry = match at {
                0 => genesis_state(self.network).registry,
                _ => tables::registry_at(self.db, at)?.1,
            };
            let fitting = registry.into_iter().filter(|hn| wanted.remove(&hn.address));
            found.extend(fitting.map(|hn| (hn.address, hn)));
            if wanted.is_empty() || at == 0 {
                return Some(found);
            }
            index = at - 1;
        }
    }
}

/// The index of the first round seal of this round or a later one. Nothing if that may be pruned.
fn index_of(db: &dyn Reader, round: Round) -> Option<u64> {
    let from = |index: u64| tables::seal_from(db, index).map(|stored| *stored.checkpoint());
    let last = tables::last_seal(db).ok()??.checkpoint().index;
    let first = first_index(1, last, |index| Some(from(index)?.round >= round))?;
    let found = from(first).filter(|it| it.index == first || it.round == round)?;
    tables::round_seals(db, found.index).next().map(|stored| stored.checkpoint().index)
}

/// The first index from which on something holds that holds at `high`.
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
fn checkpoint(db: &dyn Reader, index: u64) -> Option<Checkpoint> {
    tables::seal(db, tables::round_seal_up_to(db, index)).map(|stored| *stored.checkpoint())
}
