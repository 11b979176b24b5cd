//! Each member's uptime and outages in the last 30 days.
//!
//! The figures come from the node's record of outages. For the time before that record begins, they
//! come from the sealed counters, which know only whole rounds.

use std::ops::Range;

use hypernode_core::contract::tables::{self, DbView};
use hypernode_core::homes::line::{HomeLine, VerdictKind};
use hypernode_core::homes::outages::{self, OutageCause};
use hypernode_core::node::{Node, OutageView};
use hypernode_core::rules::sealed::SealedState;
use hypernode_core::types::address::Address;
use hypernode_core::types::checkpoint::Registered;
use hypernode_core::types::clock::{DAY_MS, Now, Round, Slot, Timestamp};
use hypernode_core::types::network::Network;
use hypernode_rewards::figures::{FiguresDocument, FiguresOfFew};
use serde::Serialize;

use super::names::MemberNames;
use super::outages::fraction;
use super::overview::SHOWN_MEMBERS_MAX;

const SHOWN_DAYS: u64 = 30;
/// The most outages that are shown for one member.
const OUTAGES_PER_MEMBER_MAX: usize = 10;
/// A shorter absence is not an outage, since a heartbeat may be one round late.
const OUTAGE_ROUNDS_MIN: u64 = 2;
/// The most per-member counters that one search for outages reads, which bounds its time.
const COUNTER_READS_PER_SEARCH_MAX: usize = 40_000;

/// Each member's uptime by day, and its recent outages (`hypernode.days/1`).
#[derive(Debug, Serialize)]
pub(crate) struct DaysDocument {
    /// When each day begins, the oldest first.
    days: Vec<Timestamp>,
    members: Vec<MemberDays>,
}

#[derive(Debug, Serialize)]
struct MemberDays {
    name: String,
    /// For each day, the fraction of the known time in which the member was online, or null.
    present: Vec<Option<f32>>,
    /// The fraction of all 30 days in which the member was online, as far as outages are recorded.
    present_month: Option<f32>,
    /// The member's outages, newest first.
    outages: Vec<Outage>,
    /// How often the member reached nobody, and it is not known whose fault that was.
    undecided: usize,
    median_latency_ms: Option<u16>,
}

#[derive(Debug, Serialize)]
struct Outage {
    from: Timestamp,
    /// When the outage ended, or the current time if it is ongoing.
    to: Timestamp,
    cause: OutageCause,
    /// What a board has found out beyond `cause`, if anything.
    verdict: Option<VerdictKind>,
    is_ongoing: bool,
    /// Whether both the start and the end of the outage were observed.
    is_exact: bool,
    /// False if only one other member reports the outage.
    confirmed: bool,
}

/// The counters of one member at the seal of a round.
#[derive(Debug, Clone, Copy)]
struct PresenceCounters {
    round: Round,
    total_rounds: u64,
    rounds_online: u64,
}

impl DaysDocument {
    /// Reads the 30 days that end with today.
    pub(crate) fn read(
        db: &dyn DbView,
        node: &Node,
        network: &Network,
        line: &HomeLine,
        now: Now,
    ) -> DaysDocument {
        let state = node.sealed_state();
        let own = node.address();
        let listed: Vec<&Registered> = state
            .members()
            .enumerate()
            .filter(|(at, member)| *at < SHOWN_MEMBERS_MAX || member.address == own)
            .map(|(_, member)| member)
            .collect();
        let db = &FiguresOfFew::new(db, listed.iter().map(|member| member.address).collect());

        let first_day = (now.wall.0 / DAY_MS + 1).saturating_sub(SHOWN_DAYS);
        let days: Vec<Timestamp> =
            (first_day..first_day + SHOWN_DAYS).map(|day| Timestamp(day * DAY_MS)).collect();
        let by_day: Vec<_> = days
            .iter()
            .map(|day| read_figures(db, network, state, *day..day.plus(DAY_MS)))
            .collect();
        let month = read_figures(db, network, state, days[0]..now.wall);

        // One lookup reads the counters of all members, and the shown members share the budget.
        let shown = state.figures.members.len().clamp(1, SHOWN_MEMBERS_MAX);
        let lookups = COUNTER_READS_PER_SEARCH_MAX / shown / state.figures.members.len().max(1);
        let view = OutageView::new(node, line);
        let names = MemberNames::of(network);

        let members = view.histories(now, listed.into_iter()).map(|(member, history)| {
            let address = member.address.to_string();
            let of_member = |figures: &Option<FiguresDocument>| {
                figures.as_ref()?.members.iter().find(|row| row.address == address).cloned()
            };

            // The record of outages begins at `known_since`. Before that, the sealed figures are used.
            let known_since = history.known_since().unwrap_or(now.wall);
            let present = days.iter().zip(&by_day).map(|(day, figures)| {
                if day.plus(DAY_MS) <= known_since {
                    of_member(figures).and_then(|row| uptime_fraction(row.rounds, row.of_rounds))
                } else {
                    history.tally(*day, day.plus(DAY_MS)).uptime_per_mille().map(fraction)
                }
            });

            let newer = history.outages().into_iter().rev().map(|outage| {
                Outage::new(outage, view.explain(&member.address, &outage), now.wall)
            });
            let older = sealed_outages(db, network, state, &member.address, days[0], lookups);
            let outages = newer.chain(older.filter(|outage| outage.to <= known_since));

            MemberDays {
                name: names.name_or_start(member.name, &address),
                present: present.collect(),
                present_month: history.tally(days[0], now.wall).uptime_per_mille().map(fraction),
                outages: outages
                    .filter(|outage| outage.to >= days[0])
                    .take(OUTAGES_PER_MEMBER_MAX)
                    .collect(),
                undecided: history
                    .unattributed_outages()
                    .iter()
                    .filter(|outage| outage.to.is_none_or(|to| to >= days[0]))
                    .count(),
                median_latency_ms: of_member(&month).and_then(|row| row.median_latency_ms),
            }
        });
        DaysDocument { members: members.collect(), days }
    }
}

impl Outage {
    fn new(outage: outages::Outage, verdict: Option<VerdictKind>, now: Timestamp) -> Outage {
        Outage {
            from: outage.from,
            to: outage.to.unwrap_or(now),
            cause: outage.cause,
            verdict,
            is_ongoing: outage.to.is_none(),
            is_exact: outage.from_known && outage.to_known,
            confirmed: outage.confirmed,
        }
    }
}

/// The sealed figures of the rounds that begin in this period. `None` if none of them is sealed.
fn read_figures(
    db: &dyn DbView,
    network: &Network,
    state: &SealedState,
    period: Range<Timestamp>,
) -> Option<FiguresDocument> {
    let first = network.clock.first_round_from(period.start);
    let end = network.clock.first_round_from(period.end).min(state.round.next());
    if first >= end {
        return None;
    }
    FiguresDocument::read(db, (network, state), (first, end.previous()))
}

/// The outages since a time that the sealed figures show, the newest first. They begin and end with
/// whole rounds.
fn sealed_outages(
    db: &dyn DbView,
    network: &Network,
    state: &SealedState,
    member: &Address,
    since: Timestamp,
    lookups: usize,
) -> impl Iterator<Item = Outage> {
    // A new member cannot be heard at once.
    let joined = state.figures.of(member).map_or(state.round, |figures| figures.since).next();
    let oldest = read_counters(db, member, network.clock.first_round_from(since).max(joined));
    let newest = read_counters(db, member, state.round);
    let gaps = match oldest.zip(newest) {
        Some(ends) => find_offline_periods(ends, lookups, |round| read_counters(db, member, round)),
        None => Vec::new(),
    };
    gaps.into_iter().map(move |(before, last)| Outage {
        from: network.clock.start_of(before.next(), Slot(0)),
        to: network.clock.start_of(last.next(), Slot(0)),
        cause: OutageCause::Unknown,
        verdict: None,
        is_ongoing: false,
        is_exact: false,
        confirmed: true,
    })
}

/// `heard / all`, rounded down to thousandths so that only a day without a gap gives 1.
pub(super) fn uptime_fraction(heard: u64, all: u64) -> Option<f32> {
    let per_mille = (heard * 1000).checked_div(all)?;
    u16::try_from(per_mille).ok().map(fraction)
}

fn read_counters(db: &dyn DbView, member: &Address, round: Round) -> Option<PresenceCounters> {
    let (round, figures) = tables::figures_from(db, round)?;
    Some(PresenceCounters {
        round,
        total_rounds: figures.rounds,
        rounds_online: figures.of(member)?.rounds,
    })
}

/// Bisects between two readings for periods in which a member was never heard. Returns the round
/// before each and its last round, newest first. Counters only grow, so an interval in which the
/// member was always or never heard need not be split.
fn find_offline_periods(
    ends: (PresenceCounters, PresenceCounters),
    mut lookups_left: usize,
    read: impl Fn(Round) -> Option<PresenceCounters>,
) -> Vec<(Round, Round)> {
    // The later half of an interval is searched first, so `found` is ordered newest first. Its last
    // period may still grow backwards, so the search goes on until there is one more than is shown.
    let mut found: Vec<(PresenceCounters, PresenceCounters)> = Vec::new();
    let mut unsearched = vec![ends];
    while found.len() <= OUTAGES_PER_MEMBER_MAX
        && let Some((first, last)) = unsearched.pop()
    {
        let heard = last.rounds_online.saturating_sub(first.rounds_online);
        if heard >= last.total_rounds.saturating_sub(first.total_rounds) {
            continue;
        }

        if heard == 0 {
            match found.last_mut() {
                // The interval ends where the period found last begins, so they are one.
                Some((later_start, _)) if later_start.total_rounds == last.total_rounds => {
                    *later_start = first;
                }
                // The period found last is complete, and too short to be an outage.
                Some(later) if !is_outage(later) => *later = (first, last),
                Some(_) | None => found.push((first, last)),
            }
        } else if lookups_left > 0 {
            lookups_left -= 1;
            // Some rounds have no seal of their own, so the reading for the middle may be `last` itself.
            // The interval is then split at its first seal, if it has one.
            let candidates = [Round(first.round.0.midpoint(last.round.0)), first.round.next()];
            let mut readings = candidates.into_iter().filter_map(&read);
            if let Some(middle) =
                readings.find(|reading| first.round < reading.round && reading.round < last.round)
            {
                unsearched.push((first, middle));
                unsearched.push((middle, last));
            }
        } else {
            break;
        }
    }

    let outages = found.into_iter().filter(is_outage).take(OUTAGES_PER_MEMBER_MAX);
    outages.map(|(first, last)| (first.round, last.round)).collect()
}

/// Whether an absence between these two readings is long enough to count as an outage.
fn is_outage((first, last): &(PresenceCounters, PresenceCounters)) -> bool {
    last.total_rounds - first.total_rounds >= OUTAGE_ROUNDS_MIN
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
            Some(PresenceCounters {
                round,
                total_rounds: round.0,
                rounds_online: round.0 - missed(round.0),
            })
        };
        let ends = read(Round(0)).zip(read(Round(40_000))).unwrap();
        let found = |lookups| {
            find_offline_periods(ends, lookups, read)
                .iter()
                .map(|(a, b)| (a.0, b.0))
                .collect::<Vec<_>>()
        };
        assert_eq!(found(80), [away[3], away[2], away[0]]);
        assert_eq!(found(20), [away[3]], "the newest come first");
    }
}
