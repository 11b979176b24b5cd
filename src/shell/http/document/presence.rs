//! When each member was there in the last 30 days, from the sealed figures.

use hypernode_core::contract::tables::{self, Reader};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::clock::{Round, Slot, Timestamp};
use hypernode_core::types::network::Network;
use serde::Serialize;

use super::figures::FiguresDocument;
use super::overview::{MEMBERS_MAX, label};

const DAYS: u64 = 30;
const DAY_MS: u64 = 86_400_000;
/// Outages of one member that are shown.
const OUTAGES_MAX: usize = 10;
/// A single round is no outage: a heartbeat may be late.
const OUTAGE_ROUNDS_MIN: u64 = 2;
/// The search for all outages reads so many figures of single members at most.
const FIGURES_MAX: usize = 40_000;

/// `hypernode.days/1`.
#[derive(Debug, Serialize)]
pub(crate) struct DaysDocument {
    /// When each day begins, the oldest first.
    days: Vec<Timestamp>,
    members: Vec<MemberDays>,
}

#[derive(Debug, Serialize)]
struct MemberDays {
    name: String,
    /// For each day the part of the rounds in which it was heard; null where no round counts.
    present: Vec<Option<f32>>,
    /// The newest first.
    outages: Vec<Outage>,
    median_latency_ms: Option<u16>,
}

#[derive(Debug, Serialize)]
struct Outage {
    from: Timestamp,
    to: Timestamp,
}

/// The counters of one member at the seal of a round.
#[derive(Debug, Clone, Copy)]
struct Reading {
    round: Round,
    rounds: u64,
    heard: u64,
}

impl DaysDocument {
    /// Up to today.
    pub(crate) fn read(
        db: &dyn Reader,
        (network, state): (&Network, &SealedState),
        now: Timestamp,
    ) -> DaysDocument {
        let first_day = (now.0 / DAY_MS + 1).saturating_sub(DAYS);
        let days: Vec<Timestamp> =
            (first_day..first_day + DAYS).map(|day| Timestamp(day * DAY_MS)).collect();
        let first_of = |time: Timestamp| network.clock.first_round_from(time);
        let figures = |from: Timestamp, until: Timestamp| {
            let (from, next) = (first_of(from), first_of(until).min(state.round.next()));
            (from < next)
                .then(|| FiguresDocument::read(db, (network, state), (from, next.previous())))?
        };
        let by_day: Vec<_> = days.iter().map(|day| figures(*day, day.plus(DAY_MS))).collect();
        let month = figures(days[0], now);
        let shown = state.figures.members.len().clamp(1, MEMBERS_MAX);
        let lookups = FIGURES_MAX / shown / state.figures.members.len().max(1);
        let members = state.figures.members.iter().take(MEMBERS_MAX).map(|member| {
            let address = member.address.to_string();
            let of = |figures: &Option<FiguresDocument>| {
                figures.as_ref()?.members.iter().find(|it| it.address == address).cloned()
            };
            let present =
                by_day.iter().map(|day| of(day).and_then(|it| part(it.rounds, it.of_rounds)));
            // A new member cannot be heard at once.
            let from = first_of(days[0]).max(member.since.next());
            let read = |round: Round| reading(db, &member.address, round);
            let gaps = read(from).zip(read(state.round)).map(|ends| gaps(ends, lookups, read));
            let start = |round: Round| network.clock.start_of(round.next(), Slot(0));
            let outages = gaps
                .into_iter()
                .flatten()
                .map(|(before, last)| Outage { from: start(before), to: start(last) });
            MemberDays {
                name: label(state.name_of(&member.address), &address),
                present: present.collect(),
                outages: outages.collect(),
                median_latency_ms: of(&month).and_then(|it| it.median_latency_ms),
            }
        });
        DaysDocument { members: members.collect(), days }
    }
}

/// Rounded down to thousandths, so that only a whole day is 1.
fn part(heard: u64, all: u64) -> Option<f32> {
    Some(f32::from(u16::try_from((heard * 1000).checked_div(all)?).ok()?) / 1000.0)
}

fn reading(db: &dyn Reader, member: &Address, round: Round) -> Option<Reading> {
    let (round, figures) = tables::figures_from(db, round)?;
    Some(Reading { round, rounds: figures.rounds, heard: figures.of(member)?.rounds })
}

/// The times between two readings in which a member was never heard, the newest first: the round before each, and its last.
/// Counters only grow, so a time without a missed round needs no closer look, and neither does one without a heard round.
fn gaps(
    ends: (Reading, Reading),
    mut lookups: usize,
    read: impl Fn(Round) -> Option<Reading>,
) -> Vec<(Round, Round)> {
    let is_outage =
        |(first, last): &(Reading, Reading)| last.rounds - first.rounds >= OUTAGE_ROUNDS_MIN;
    let (mut found, mut open): (Vec<(Reading, Reading)>, _) = (Vec::new(), vec![ends]);
    while let Some((first, last)) = open.pop().filter(|_| found.len() <= OUTAGES_MAX) {
        let heard = last.heard.saturating_sub(first.heard);
        if heard >= last.rounds.saturating_sub(first.rounds) {
            continue;
        }
        if heard == 0 {
            match found.last_mut() {
                Some(later) if later.0.rounds == last.rounds => later.0 = first,
                Some(later) if !is_outage(later) => *later = (first, last),
                Some(_) | None => found.push((first, last)),
            }
        } else if let Some(left) = lookups.checked_sub(1) {
            lookups = left;
            // Some rounds have no seal of their own.
            let inside =
                |round| read(round).filter(|it| first.round < it.round && it.round < last.round);
            let middle = inside(Round(first.round.0.midpoint(last.round.0)))
                .or_else(|| inside(first.round.next()));
            open.extend(middle.into_iter().flat_map(|middle| [(first, middle), (middle, last)]));
        } else {
            break;
        }
    }
    let outages = found.into_iter().filter(is_outage).take(OUTAGES_MAX);
    outages.map(|(first, last)| (first.round, last.round)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outages_are_found_with_few_readings() {
        let away = [(1_000, 1_500), (20_000, 20_001), (30_000, 30_002), (39_990, 40_000)];
        let missed = |round: u64| {
            away.iter().map(|(before, last)| round.clamp(*before, *last) - before).sum::<u64>()
        };
        let read = |round: Round| {
            Some(Reading { round, rounds: round.0, heard: round.0 - missed(round.0) })
        };
        let ends = read(Round(0)).zip(read(Round(40_000))).unwrap();
        let found =
            |lookups| gaps(ends, lookups, read).iter().map(|(a, b)| (a.0, b.0)).collect::<Vec<_>>();
        assert_eq!(found(80), [away[3], away[2], away[0]]);
        assert_eq!(found(20), [away[3]], "the newest come first");
    }
}
