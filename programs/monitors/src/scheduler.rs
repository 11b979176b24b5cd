//! Decides when this board probes, and checks each failure against our own line.
//!
//! Time is cut into *turns* of one interval, and each turn belongs to one home, so the target sees
//! one request in each. All monitors of an owner share their turns' beginnings. Then targets that
//! fail together are noticed together, and their results share frames. Outside its turn a home
//! probes when another's result contradicts the monitor's state.

use std::collections::BTreeMap;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;

use crate::definition::{Check, MonitorId, Secrets};
use crate::homes::Homes;
use crate::probe::{Obstacle, Outcome, Probe, RUNNING_PROBES_MAX, Scope};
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
/// For others, this board contacts one host once in this time on average.
const HOST_INTERVAL_MS: u64 = 30_000;
/// How many probes of one host may be made ahead of that average: in turns, and for confirming.
const HOST_BURST_FOR_TURNS: u64 = 2;
const HOST_BURST_FOR_CONFIRMING: u64 = 60;
/// The most hosts whose recent probes are counted. A further host must wait.
const HOSTS_MAX: usize = 2_048;

/// The probes that this board is making.
#[derive(Default)]
pub(crate) struct Scheduler {
    running: BTreeMap<MonitorId, RunningProbe>,
    /// For each host that we probe for others: the time until which its allowance is used up.
    host_used_until: BTreeMap<String, Timestamp>,
    /// For each owner: when one of its targets has last gone down or come back, and which of both.
    last_transition: BTreeMap<PublicKey, (Timestamp, bool)>,
    last_ticket: u64,
}

struct RunningProbe {
    ticket: u64,
    started_at: Timestamp,
    is_lone_retry: bool,
    /// What the worker has reported, and when. A failure waits here for a roll call.
    finished: Option<(Outcome, Timestamp)>,
}

/// Why this board should probe.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ProbeCause {
    Routine,
    /// A verdict waits for the result.
    Confirm,
}

impl Scheduler {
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
        let needs_line = matches!(outcome, Outcome::Down(_)) && !tracker.definition.home;
        let counts =
            if needs_line { homes.check_line(now, started_at, finished_at) } else { Some(true) };
        let Some(counts) = counts else { return };
        self.running.remove(&tracker.id);
        if counts {
            let incident = tracker.lasting.incident.as_ref();
            let down_since = incident.filter(|_| !tracker.lasting.is_doubtful).map(|it| it.since);
            let observation = Observation { started_at, outcome, is_lone_retry, down_since };
            tracker.observe(homes.own_key, observation, now);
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
        if !is_own && !self.spend_host_allowance(now, tracker.definition.check.host()?, cause) {
            let turn = present_turn(now, tracker).1;
            if tracker.passed.insert(homes.own_key, turn) != Some(turn) {
                homes.send(tracker.about(MonitorNews::Passed(turn)));
            }
            return None;
        }
        // Tickets follow the clock, so that a late report from before a restart matches none.
        self.last_ticket = (self.last_ticket + 1).max(now.0.saturating_mul(1_000));
        tracker.probed_at = now;
        let (definition, ticket) = (&tracker.definition, self.last_ticket);
        let has_headers = matches!(definition.check, Check::Http { has_headers: true, .. });
        let headers = secrets.filter(|_| has_headers).map_or(Vec::new(), |it| it.headers.clone());
        let finished = (has_headers && headers.is_empty())
            .then_some((Outcome::Unable(Obstacle::HeadersLost), now));
        let is_lone_retry = tracker.probers.len() == 1 && tracker.findings.latest(false).is_some();
        self.running
            .insert(tracker.id, RunningProbe { ticket, started_at: now, is_lone_retry, finished });
        let scope = match (is_own, definition.home) {
            (true, true) => Scope::Any,
            (true, false) => Scope::Public,
            (false, _) => Scope::Foreign { own_ips: node.own_ips.clone() },
        };
        let (check, timeout_ms) = (definition.check.clone(), definition.timeout_ms());
        finished.is_none().then_some(Probe { ticket, check, timeout_ms, headers, scope })
    }

    fn cause_to_probe(
        &self,
        now: Timestamp,
        tracker: &Tracker,
        homes: &mut Homes,
    ) -> Option<ProbeCause> {
        let Tracker { findings, probers, probed_at, .. } = tracker;
        let (own_key, is_down) = (homes.own_key, tracker.lasting.incident.is_some());
        // The spare home joins in roll calls, too: that is how it learns that it is needed.
        let has_turn = has_open_turn(now, tracker, homes);
        if tracker.is_awaiting_confirmation(now) {
            homes.call_roll(now);
        }
        if !probers.contains(&own_key) {
            return None;
        }
        let own = findings.0.get(&own_key);
        let answered_at = own.map(|it| it.observation.started_at).unwrap_or_default();
        let is_contradicted = findings.0.iter().any(|(home, heard)| {
            let asked_at = if *home == own_key { tracker.changed_at } else { heard.at };
            heard.is_up() == is_down && asked_at > answered_at
        });
        let has_failed = own.is_some_and(|it| !it.is_up() && now.since(it.at) >= LONE_RETRY_MS);
        let is_new = own.is_none() && now.since(tracker.definition.since) < FIRST_CHECK_MS;
        let may_share_fate =
            self.last_transition.get(&tracker.owner).is_some_and(|(at, went_down)| {
                let is_old =
                    findings.0.values().all(|heard| at.since(heard.at) > HOST_INTERVAL_MS / 2);
                *went_down != is_down && probers[0] == own_key && probed_at < at && is_old
            });
        if is_contradicted || probers.len() == 1 && has_failed && !is_down {
            return Some(ProbeCause::Confirm);
        }
        (has_turn || is_new || may_share_fate).then_some(ProbeCause::Routine)
    }

    /// Counts a probe that we make for another member. Returns false if the host has had enough.
    fn spend_host_allowance(&mut self, now: Timestamp, host: String, cause: ProbeCause) -> bool {
        self.host_used_until.retain(|_, until| *until > now);
        if self.host_used_until.len() >= HOSTS_MAX && !self.host_used_until.contains_key(&host) {
            return false;
        }
        let burst = match cause {
            ProbeCause::Routine => HOST_BURST_FOR_TURNS,
            ProbeCause::Confirm => HOST_BURST_FOR_CONFIRMING,
        };
        let until = self.host_used_until.entry(host).or_insert(now);
        let is_allowed = until.since(now) <= burst * HOST_INTERVAL_MS;
        if is_allowed {
            *until = until.plus(HOST_INTERVAL_MS);
        }
        is_allowed
    }
}

/// The number of a monitor's present turn, and its beginning.
fn present_turn(now: Timestamp, tracker: &Tracker) -> (u64, Timestamp) {
    let Tracker { definition, owner, .. } = tracker;
    let length_ms = match tracker.lasting.incident {
        Some(_) => definition.every_ms().min(TURN_WHILE_DOWN_MS_MAX),
        None => definition.every_ms(),
    };
    let shifted = now.0 + u64::from(u16::from_be_bytes([owner.0[0], owner.0[1]])) * 1_000;
    (shifted / length_ms, Timestamp(now.0.saturating_sub(shifted % length_ms)))
}

/// Whether the present turn has no result yet, and has fallen to this board.
fn has_open_turn(now: Timestamp, tracker: &Tracker, homes: &mut Homes) -> bool {
    let ((number, turn), mut order) = (present_turn(now, tracker), tracker.probers.clone());
    let first = (number + u64::from(tracker.id.0[1])).checked_rem(order.len() as u64);
    order.rotate_left(first.and_then(|it| usize::try_from(it).ok()).unwrap_or(0));
    order.retain(|home| tracker.passed.get(home) != Some(&turn));
    let position = order.iter().position(|home| *home == homes.own_key);
    // A home after us cannot take the turn, or a liar could claim all turns for itself.
    order.truncate(position.map_or(order.len(), |it| it + 1));
    let mut results = order.iter().filter_map(|home| tracker.findings.0.get(home));
    if order.is_empty() || results.any(|heard| heard.observation.started_at >= turn) {
        return false;
    }
    let patience_ms = tracker.definition.timeout_ms() + STAND_IN_SLACK_MS;
    if position != Some(0) && (SLOW_RESULT_MS..patience_ms).contains(&now.since(turn)) {
        homes.call_roll(now);
    }
    position.is_some_and(|it| now.since(turn) >= it as u64 * patience_ms)
}
