//! The members of a period whose seals are pruned. One reading of each day is left, so who has left loses up to a day.

use std::collections::BTreeMap;

use super::{Leaver, Period, Seals, checkpoint, has, index_of};
use crate::contract::pruned::{self, Floor};
use crate::contract::tables::{self, Reader};
use crate::rules::figures::Figures;
use crate::rules::sealed::genesis_state;
use crate::types::checkpoint::Registered;
use crate::types::clock::Round;
use crate::types::network::Network;

/// The same as [`of_period`](super::of_period), from daily readings. Nothing if some days are missing.
pub fn of_pruned_period(
    db: &dyn Reader,
    network: &Network,
    (from, to): (Round, Round),
    before: &Figures,
) -> Option<Period> {
    let (start, is_first, floor) = (from.previous(), from <= network.first_round, Floor::of(db));
    let stops = stops(db, (start, to));
    (stops.contains_key(&to) && (is_first || stops.contains_key(&start))).then_some(())?;
    let by_address = |registry: Vec<Registered>| registry.into_iter().map(|hn| (hn.address, hn));
    let (mut period, mut last) = (Period::default(), (start, Figures::default()));
    if is_first {
        period.entries.extend(by_address(genesis_state(network).registry));
        last.1 = Seals { db, network }.reading(0)?;
    }
    for (round, seal) in stops {
        let (until, earlier) = last;
        if seal.is_none_or(|it| it <= floor.seal) && pruned::are_days_apart(network, until, round) {
            return None;
        }
        let reading = tables::figures_from(db, round)?.1;
        let registry = match seal {
            Some(index) => pruned::registry_after(db, network, index)?.1,
            None => pruned::registry_of_day(db, round)?,
        };
        let entries: BTreeMap<_, _> = by_address(registry).collect();
        let (done_earlier, done) = (earlier.since(before), reading.since(before));
        for member in &earlier.members {
            let (old, new) = (period.entries.get(&member.address), entries.get(&member.address));
            let is_handed_over = old.zip(new).is_some_and(|(old, new)| old.reward != new.reward);
            // Only genesis has a reading without rounds.
            let (figures, until) = match has(&reading, member, earlier.rounds) {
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
    Some(period.in_parts())
}

/// The rounds at which to look: each day below the floor, and above it the seals around each new registry.
fn stops(db: &dyn Reader, (start, to): (Round, Round)) -> BTreeMap<Round, Option<u64>> {
    let days = pruned::days_from(db, start).take_while(|round| *round <= to);
    let mut stops: BTreeMap<_, _> = days.map(|round| (round, None)).collect();
    let lowest = Floor::of(db).seal.max(index_of(db, start).unwrap_or(1));
    let mut next = index_of(db, to).filter(|end| *end >= lowest);
    while let Some((index, stored)) = next.and_then(|it| Some((it, tables::seal(db, it)?))) {
        let first = stored.registry_at.max(lowest);
        let stop = |index: u64| Some((checkpoint(db, index)?.round, Some(index)));
        stops.extend([first, index].into_iter().filter_map(stop));
        next = (first > lowest).then(|| first - 1);
    }
    stops
}
