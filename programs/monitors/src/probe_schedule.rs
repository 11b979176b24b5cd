//! Decides when this board probes, and checks each failure against our own line.
//!
//! Time is cut into *turns* of one interval, and each turn belongs to one home, so the target sees
//! one request in each. All monitors of an owner share their turns' beginnings. Then targets that
//! fail together are noticed together, and their results share frames. Outside its turn a home
//! probes when another's result contradicts the monitor's state.
//!
//! Turns follow the wall clock. Boards whose clocks differ by more than a second hold needless roll
//! calls, and with larger differences a turn can be probed twice.

use std::collections::BTreeMap;
use std::mem::take;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;

use crate::allowance::{HOST_INTERVAL_MS, HostAllowances};
use crate::definition::{MonitorId, Secrets};
use crate::homes::Homes;
use crate::probe::{Outcome, Probe, ProbeError, RUNNING_PROBES_MAX, Scope};
use crate::surroundings::Surroundings;
use crate::tracker::Tracker;
use crate::verdict::Observation;
use crate::wire::MonitorNews;

/// The longest turn while a target is down, so that its return is noticed soon.
const TURN_WHILE_DOWN_MS_MAX: u64 = 60_000;
/// A result that takes longer than this starts a roll call, since a home or a line may be dead.
const SLOW_RESULT_MS: u64 = 1_000;
/// The least time between two probes of one monitor by this board.
const PROBE_GAP_MS: u64 = 3_000;
/// The only home that is left waits this long after a failure, and then tries once more.
const LONE_RETRY_MS: u64 = 4_000;
/// A home that answers roll calls gets the probe's time limit and this, before the next steps in.
const STAND_IN_SLACK_MS: u64 = 4_000;
/// A probe is given up if the worker has not reported it this long after its time limit.
const LOST_PROBE_MS: u64 = 30_000;
/// For this long after a monitor was added or changed, all its homes probe without waiting.
pub(crate) const FIRST_CHECK_MS: u64 = 30_000;
/// How often one home can have its results checked ahead of its average, which is once in each
/// round of turns. An honest home has no more results than that.
const CHECK_BURST: u64 = 2;

/// The probes that this board is making.
#[derive(Default)]
pub(crate) struct ProbeSchedule {
    running: BTreeMap<MonitorId, RunningProbe>,
    hosts: HostAllowances,
    /// For each owner: when one of its targets has last changed state, and whether it went down.
    last_transition: BTreeMap<PublicKey, (Timestamp, bool)>,
    last_ticket: u64,
    /// The start of our newest successful probe of a public target.
    pub answered_at: Option<Timestamp>,
}

struct RunningProbe {
    ticket: u64,
    started_at: Timestamp,
    is_lone_retry: bool,
    /// What the worker has reported, and when. A failure waits here until our line is checked.
    finished: Option<(Outcome, Timestamp)>,
}

/// Why this board should probe.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProbeCause {
    Routine,
    /// A verdict waits for the result, because of what this home has seen.
    Confirm(PublicKey),
}

impl ProbeSchedule {
    /// Stores what the worker has reported. A ticket that was given up is ignored.
    pub(crate) fn finish(&mut self, now: Timestamp, ticket: u64, outcome: Outcome) {
        if let Some(probe) = self.running.values_mut().find(|probe| probe.ticket == ticket) {
            probe.finished.get_or_insert((outcome, now));
        }
    }

    /// Gives up the probe of a monitor that was changed or removed.
    pub(crate) fn cancel(&mut self, id: &MonitorId) {
        self.running.remove(id);
    }

    /// Gives up all probes after a gap between two steps. The hosts' allowances stay unless the
    /// clock has gone back: a member can cause a gap, by removing the network's only monitors.
    pub(crate) fn restart(&mut self, has_clock_gone_back: bool) {
        let hosts = if has_clock_gone_back { Default::default() } else { take(&mut self.hosts) };
        *self = ProbeSchedule { hosts, ..ProbeSchedule::default() };
    }

    pub(crate) fn is_probing(&self, id: &MonitorId) -> bool {
        self.running.contains_key(id)
    }

    /// Has the owner's other targets checked, in case they have failed or returned with this one.
    pub(crate) fn on_transition(&mut self, now: Timestamp, owner: PublicKey, is_down: bool) {
        self.last_transition.retain(|_, (at, _)| now.since(*at) < HOST_INTERVAL_MS);
        self.last_transition.entry(owner).or_insert((now, is_down));
    }

    /// Publishes the result of a finished probe, unless our own line may have caused its failure.
    pub(crate) fn collect(&mut self, now: Timestamp, tracker: &mut Tracker, homes: &mut Homes) {
        let Some(probe) = self.running.get(&tracker.id) else { return };
        let RunningProbe { started_at, is_lone_retry, finished, .. } = *probe;
        let Some((outcome, finished_at)) = finished else {
            if now.since(started_at) > tracker.definition.timeout_ms() + LOST_PROBE_MS {
                self.running.remove(&tracker.id);
            } else if now.since(started_at) >= SLOW_RESULT_MS && !tracker.definition.home {
                homes.call_roll(now);
            }
            return;
        };
        let counts = match outcome {
            _ if tracker.definition.home => Some(true),
            Outcome::Up { .. } => {
                self.answered_at = self.answered_at.max(Some(started_at));
                Some(true)
            }
            Outcome::Unable(_) => Some(true),
            // A target that stays down is no reason to test the line again and again.
            Outcome::Down(_) if tracker.is_alarming() => {
                homes.check_line(now, started_at, finished_at)
            }
            Outcome::Down(_) => homes.check_failure(now, started_at, finished_at),
        };
        let Some(counts) = counts else { return };
        self.running.remove(&tracker.id);
        if counts {
            let down_since = match &tracker.lasting.incident {
                Some(incident) if !tracker.lasting.is_doubtful => Some(incident.since),
                _ => None,
            };
            let observation = Observation { started_at, outcome, is_lone_retry, down_since };
            // The others hear of it only now, and all should agree on the order of results.
            let at = if homes.is_online() { now } else { finished_at };
            tracker.observe(now, homes.own_key, observation, at);
            homes.send(tracker.about(MonitorNews::Observed { observation, age_ms: 0 }));
        }
    }

    /// Returns the probe that this board should make for a monitor now, if any.
    pub(crate) fn start(
        &mut self,
        now: Timestamp,
        tracker: &mut Tracker,
        homes: &mut Homes,
        node: &Surroundings<'_>,
        secrets: Option<&Secrets>,
    ) -> Option<Probe> {
        let is_own = tracker.owner == homes.own_key;
        // The owner's own probes must not wait for slow targets of others.
        let running_max = if is_own { RUNNING_PROBES_MAX } else { RUNNING_PROBES_MAX * 3 / 5 };
        if self.is_probing(&tracker.id) || !tracker.is_in_team(&homes.own_key, homes) {
            return None;
        }
        let cause = self.cause_to_probe(now, tracker, homes)?;
        if self.running.len() >= running_max || now.since(tracker.probed_at) < PROBE_GAP_MS {
            return None;
        }
        let share = (tracker.owner, tracker.host_owner_count);
        let host = tracker.definition.check.host()?;
        let may_use_reserve = cause != ProbeCause::Routine;
        let is_allowed = is_own || self.hosts.spend(now, share, host, may_use_reserve);
        if !is_allowed {
            let (_, turn) = present_turn(now, tracker);
            let last_passed = tracker.passed.insert(homes.own_key, turn);
            if last_passed != Some(turn) {
                homes.send(tracker.about(MonitorNews::Passed(turn)));
            }
            return None;
        }
        if let ProbeCause::Confirm(home) = cause {
            let cost_ms = round_ms(tracker);
            tracker.checks.entry(home).or_default().spend(now.0, cost_ms);
        }

        // Tickets follow the clock, so that a late report from before a restart matches none.
        self.last_ticket = (self.last_ticket + 1).max(now.0.saturating_mul(1_000));
        tracker.probed_at = now;
        let definition = &tracker.definition;
        let ticket = self.last_ticket;
        let has_headers = definition.check.has_headers();
        let headers = match secrets {
            Some(secrets) if has_headers => secrets.headers.clone(),
            _ => Vec::new(),
        };
        let finished = (has_headers && headers.is_empty())
            .then_some((Outcome::Unable(ProbeError::HeadersLost), now));
        let is_lone_retry = tracker.probers.len() == 1 && tracker.findings.latest(false).is_some();
        self.running
            .insert(tracker.id, RunningProbe { ticket, started_at: now, is_lone_retry, finished });
        if finished.is_some() {
            return None;
        }

        let scope = match (is_own, definition.home) {
            (true, true) => Scope::Any,
            (true, false) => Scope::Public,
            (false, _) => Scope::Foreign { own_ips: node.own_ips.clone() },
        };
        Some(Probe {
            ticket,
            check: definition.check.clone(),
            timeout_ms: definition.timeout_ms(),
            headers,
            scope,
        })
    }

    fn cause_to_probe(
        &self,
        now: Timestamp,
        tracker: &Tracker,
        homes: &mut Homes,
    ) -> Option<ProbeCause> {
        let Tracker { findings, probers, probed_at, .. } = tracker;
        let own_key = homes.own_key;
        let is_down = tracker.lasting.incident.is_some();
        // The spare home joins in roll calls, too: that is how it learns that it is needed.
        let has_turn = has_open_turn(now, tracker, homes);
        if tracker.is_awaiting_confirmation(now) {
            homes.call_roll(now);
        }
        if !probers.contains(&own_key) {
            return None;
        }

        let own = findings.0.get(&own_key);
        let answered_at = own.map(|heard| heard.observation.started_at).unwrap_or_default();
        let contradiction = findings.0.iter().find(|(home, heard)| {
            let asked_at = if **home == own_key { tracker.changed_at } else { heard.at };
            let checks = tracker.checks.get(home).copied().unwrap_or_default();
            heard.is_up() == is_down
                && asked_at > answered_at
                && checks.used_ms(now.0) <= CHECK_BURST * round_ms(tracker)
        });
        let has_failed =
            own.is_some_and(|heard| !heard.is_up() && now.since(heard.at) >= LONE_RETRY_MS);
        let is_new = own.is_none() && tracker.age_ms(now) < FIRST_CHECK_MS;
        let may_share_fate =
            self.last_transition.get(&tracker.owner).is_some_and(|(at, went_down)| {
                let is_old =
                    findings.0.values().all(|heard| at.since(heard.at) > HOST_INTERVAL_MS / 2);
                *went_down != is_down && probers[0] == own_key && probed_at < at && is_old
            });
        let is_lone_retry = probers.len() == 1 && has_failed && !is_down;
        let is_patience_over = tracker
            .patience_end()
            .is_some_and(|end| now >= end && own.is_none_or(|heard| heard.at < end));
        if let Some((home, _)) = contradiction {
            return Some(ProbeCause::Confirm(*home));
        }
        if is_lone_retry || is_patience_over {
            return Some(ProbeCause::Confirm(own_key));
        }
        (has_turn || is_new || may_share_fate).then_some(ProbeCause::Routine)
    }
}

fn turn_ms(tracker: &Tracker) -> u64 {
    match tracker.lasting.incident {
        Some(_) => tracker.definition.every_ms().min(TURN_WHILE_DOWN_MS_MAX),
        None => tracker.definition.every_ms(),
    }
}

/// The time in which each of a monitor's homes has one turn.
fn round_ms(tracker: &Tracker) -> u64 {
    tracker.probers.len() as u64 * turn_ms(tracker)
}

/// The number of a monitor's present turn, and its beginning.
fn present_turn(now: Timestamp, tracker: &Tracker) -> (u64, Timestamp) {
    let owner = tracker.owner;
    let length_ms = turn_ms(tracker);
    let shifted = now.0 + u64::from(u16::from_be_bytes([owner.0[0], owner.0[1]])) * 1_000;
    (shifted / length_ms, Timestamp(now.0.saturating_sub(shifted % length_ms)))
}

/// Whether the present turn has no result yet, and has fallen to this board.
fn has_open_turn(now: Timestamp, tracker: &Tracker, homes: &mut Homes) -> bool {
    let (number, turn) = present_turn(now, tracker);
    let mut order = tracker.probers.clone();
    let first = (number + u64::from(tracker.id.0[1])).checked_rem(order.len() as u64);
    order.rotate_left(first.and_then(|first| usize::try_from(first).ok()).unwrap_or(0));
    order.retain(|home| tracker.passed.get(home) != Some(&turn));
    let position = order.iter().position(|home| *home == homes.own_key);
    // A home after us cannot take the turn, or a liar could claim all turns for itself.
    order.truncate(position.map_or(order.len(), |position| position + 1));
    let mut results = order.iter().filter_map(|home| tracker.findings.0.get(home));
    if order.is_empty() || results.any(|heard| heard.observation.started_at >= turn) {
        return false;
    }
    let patience_ms = tracker.definition.timeout_ms() + STAND_IN_SLACK_MS;
    if position != Some(0) && (SLOW_RESULT_MS..patience_ms).contains(&now.since(turn)) {
        homes.call_roll(now);
    }
    position.is_some_and(|position| now.since(turn) >= position as u64 * patience_ms)
}
