//! Writes this node's own log: when it did not run, when it reached nobody, and whom it missed.
//!
//! The log holds only what was observed. It does not say who is to blame: `review.rs` decides that.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use crate::types::address::Address;
use crate::types::clock::{Monotonic, Now, Timestamp};
use crate::types::message::outage::{
    Entry, LOG_ENTRIES_MAX, LOST_LINKS_MAX, Log, OutageObservation,
};

/// A node without connections is alone when it has heard no member for this long. Less is an
/// ordinary reconnect.
const ISOLATED_AFTER_MS: u64 = 30_000;
/// Connections count as lost together if their last frames arrived within this time of each other.
const SIMULTANEOUS_LOSS_WINDOW_MS: u64 = 45_000;
/// A member that has said goodbye is recorded as missed after this time. Shorter stops appear only
/// in its own log.
const MISSED_AFTER_GOODBYE_MS: u64 = 5_000;
/// If a missing member is neither found nor declared away within this time, we record that we are
/// unsure.
const SEARCH_UNSURE_AFTER_MS: u64 = 2 * 60_000;
/// A longer gap between two updates is logged as unrecorded time: the machine was suspended, or its
/// clock was set or not trusted.
const UPDATE_GAP_MAX_MS: u64 = 90_000;
/// Power cuts up to this length may be over before the member is declared away.
const SHORT_POWER_CUT_MS: u64 = 2 * 60_000;
/// Recording resumes if the node still runs this long after it was told to stop. That happens when
/// the driver has failed to replace it.
const RESUME_AFTER_STOP_MS: u64 = 10_000;
/// How many ended connections are remembered.
const LOST_CONNECTIONS_MAX: usize = 64;

/// The current observation of each other member. If the caller passes the same `Rc` again, the
/// recorder knows that nothing has changed, and looks only at the missing members.
pub(crate) type Observations = Rc<BTreeMap<Address, PresenceObservation>>;

/// Whether a member is online now, according to `Presence`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PresenceObservation {
    Online,
    /// The member should be connected and is not. `is_away` means that the search for it has failed
    /// too.
    Missing {
        since: Timestamp,
        said_goodbye: bool,
        is_away: bool,
    },
    /// We have no connection to the member, and nobody who should have one misses it. That is usual
    /// in a large network.
    NotMissed,
    /// This node is not tracking who is online at the moment.
    Unwatched,
}

/// A connection to a member that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LostConnection {
    pub member: Address,
    /// When the last frame arrived on the connection.
    pub heard_at: Timestamp,
    /// Whether the connection was direct, and was not closed to make room for another.
    pub was_direct_and_not_evicted: bool,
}

/// Writes our own log of outages, and holds the observations that may become entries.
pub(super) struct OutageRecorder {
    /// At most one entry about each member is open, and at most one about ourselves.
    log: Log,
    phase: RecorderPhase,
    /// Only those of whom we know something. Among thousands, few are ever seen or missed.
    members: BTreeMap<Address, ObservedMember>,
    /// The observations of the last update.
    last_observations: Option<Observations>,
    /// The absences in `last_observations`. Only an absence changes the log as time passes.
    missing_members: Vec<(Address, PresenceObservation)>,
    is_any_member_missing: bool,
    /// Recently lost connections, oldest first. There are at most [`LOST_CONNECTIONS_MAX`].
    losses: VecDeque<LostConnection>,
    /// When we were last connected with a member.
    last_connected_at: Timestamp,
    due: Option<Monotonic>,
}

enum RecorderPhase {
    /// No update has run yet, perhaps because the clock is not set. `ran_until` is the last time at
    /// which the node is known to have run, if it had a log.
    Opened {
        at: Monotonic,
        ran_until: Option<Timestamp>,
    },
    Running {
        updated_at: Timestamp,
    },
    Stopped {
        at: Timestamp,
    },
}

/// What we know about a member since our start.
#[derive(Debug, Default)]
struct ObservedMember {
    was_online: bool,
    /// Since when the member has been missing.
    missing_since: Option<Timestamp>,
    /// Since when we have been searching for the member while we had somebody to ask.
    searching_since: Option<Monotonic>,
}

impl OutageRecorder {
    /// `stored` is our log, with the last time at which we are known to have run.
    pub(crate) fn new(stored: Option<(Log, Timestamp)>, now: Monotonic) -> OutageRecorder {
        let (log, ran_until) = stored.unzip();
        OutageRecorder {
            log: log.unwrap_or_default(),
            phase: RecorderPhase::Opened { at: now, ran_until },
            members: BTreeMap::new(),
            last_observations: None,
            missing_members: Vec::new(),
            is_any_member_missing: false,
            losses: VecDeque::new(),
            last_connected_at: Timestamp(0),
            due: None,
        }
    }

    pub(crate) fn log(&self) -> &Log {
        &self.log
    }

    /// Up to when the log is complete.
    pub(crate) fn complete_until(&self, now: Timestamp) -> Timestamp {
        match self.phase {
            RecorderPhase::Opened { ran_until, .. } => ran_until.unwrap_or_default().min(now),
            RecorderPhase::Running { updated_at } if now.since(updated_at) > UPDATE_GAP_MAX_MS => {
                updated_at
            }
            RecorderPhase::Running { .. } | RecorderPhase::Stopped { .. } => now,
        }
    }

    /// Whether some member is missing, so that any event may change the log.
    pub(crate) fn is_any_member_missing(&self) -> bool {
        self.is_any_member_missing
    }

    /// When the log changes if nothing else happens.
    pub(crate) fn due(&self) -> Option<Monotonic> {
        self.due
    }

    pub(crate) fn on_connection_lost(&mut self, loss: LostConnection) {
        if self.losses.len() == LOST_CONNECTIONS_MAX {
            self.losses.pop_front();
        }
        self.losses.push_back(loss);
    }

    /// Brings the log up to date. `is_connected` says that some member is connected.
    /// Entries that ended before `horizon` may be deleted.
    pub(crate) fn update(
        &mut self,
        now: Now,
        observations: &Observations,
        is_connected: bool,
        horizon: Timestamp,
    ) {
        let updated_at = match self.phase {
            RecorderPhase::Opened { at, ran_until } => {
                let started = now.wall_time_of(at);
                self.record_downtime(started, ran_until);
                started
            }
            RecorderPhase::Running { updated_at } => updated_at,
            RecorderPhase::Stopped { at } if now.wall.since(at) < RESUME_AFTER_STOP_MS => return,
            RecorderPhase::Stopped { at } => {
                self.close_entry(None, at);
                at
            }
        };
        self.phase = RecorderPhase::Running { updated_at: now.wall };
        self.due = None;

        let entries_before = self.log.entries.len();
        if now.wall.since(updated_at) > UPDATE_GAP_MAX_MS {
            self.add(updated_at, Some(now.wall), OutageObservation::Unrecorded);
        }
        self.update_own_connection(now, is_connected || observations.is_empty());
        let is_unchanged =
            self.last_observations.as_ref().is_some_and(|last| Rc::ptr_eq(last, observations));
        if is_unchanged {
            for (member, observation) in self.missing_members.clone() {
                self.update_member(now, member, observation, is_connected);
            }
        } else {
            self.update_all_members(now, observations, is_connected, updated_at);
        }

        // Old entries go only when one is added, so that their age alone causes no write.
        if self.log.entries.len() != entries_before {
            self.prune(horizon, observations);
        }
        self.compact();
    }

    /// Updates each member that is missing, or whose observation has changed since the last update,
    /// which was at `updated_at`.
    fn update_all_members(
        &mut self,
        now: Now,
        observations: &Observations,
        is_connected: bool,
        updated_at: Timestamp,
    ) {
        let last_observations = self.last_observations.take().unwrap_or_default();
        self.last_observations = Some(observations.clone());
        let has_same_members = observations.keys().eq(last_observations.keys());
        if !has_same_members {
            self.members.retain(|member, _| observations.contains_key(member));
        }

        self.missing_members.clear();
        // Maps with the same keys can be walked in step.
        let mut previous_observations = last_observations.values();
        for (&member, &observation) in observations.iter() {
            let previous = if has_same_members { previous_observations.next() } else { None };
            let is_missing = matches!(observation, PresenceObservation::Missing { .. });
            if is_missing {
                self.missing_members.push((member, observation));
            }

            let has_changed = previous != Some(&observation);
            if has_changed || is_missing {
                if !last_observations.contains_key(&member) {
                    self.members.entry(member).or_default().missing_since = Some(updated_at);
                }
                self.update_member(now, member, observation, is_connected);
            }
        }
        self.is_any_member_missing =
            self.members.values().any(|member| member.missing_since.is_some());
    }

    /// Records when we last heard a member, if its log shows a power cut that was too short for
    /// `Presence` to notice. The member itself cannot know when its power failed.
    pub(crate) fn record_short_power_cut(&mut self, member: &Address, log: &Log) {
        let starts = log
            .entries
            .iter()
            .filter(|entry| entry.fact == OutageObservation::Off)
            .filter_map(|entry| entry.to);
        let Some(started) = starts.max() else { return };
        let losses = self.losses.iter().filter(|loss| loss.member == *member);
        let last_heard = losses.map(|loss| loss.heard_at).filter(|at| *at <= started).max();
        let Some(heard_at) = last_heard else { return };
        if started.since(heard_at) > SHORT_POWER_CUT_MS {
            return;
        }

        let is_recorded = self.log.entries.iter().any(|entry| {
            let is_about_member = matches!(
                entry.fact,
                OutageObservation::Missed { member: missed, .. } if missed == *member
            );
            is_about_member && entry.to.is_none_or(|to| to > heard_at)
        });
        if !is_recorded {
            let fact =
                OutageObservation::Missed { member: *member, was_heard: true, said_goodbye: false };
            self.add(heard_at, Some(started.max(heard_at.plus(1))), fact);
            self.compact();
        }
    }

    /// Ends the entries about a member's former key, and makes them entries about its present one.
    /// Returns whether there were any.
    pub(crate) fn move_member(
        &mut self,
        now: Timestamp,
        former: Address,
        present: Address,
    ) -> bool {
        use OutageObservation::{Missed, Unsure};
        if !self.log.entries.iter().any(|entry| entry.fact.observed_member() == Some(former)) {
            return false;
        }
        self.close_entry(Some(former), now);
        for entry in &mut self.log.entries {
            match &mut entry.fact {
                Missed { member, .. } | Unsure { member } if *member == former => *member = present,
                _ => {}
            }
        }
        self.compact();
        true
    }

    /// Records that the node shuts down cleanly. Returns false if it is not recording.
    pub(crate) fn record_shutdown(&mut self, now: Now) -> bool {
        let RecorderPhase::Running { updated_at } = self.phase else { return false };
        self.phase = RecorderPhase::Stopped { at: now.wall };
        self.due = None;
        self.close_entry(None, now.wall);
        if now.wall.since(updated_at) > UPDATE_GAP_MAX_MS {
            self.add(updated_at, Some(now.wall), OutageObservation::Unrecorded);
        }
        self.add(now.wall, None, OutageObservation::Stopped);
        self.compact();
        true
    }

    /// Records the time since the last run. Entries about others stay open: those members may still
    /// be away.
    fn record_downtime(&mut self, started: Timestamp, ran_until: Option<Timestamp>) {
        self.last_connected_at = started;
        let Some(ran_until) = ran_until.map(|at| at.min(started)) else {
            self.log.since = started;
            return;
        };
        if let Some(stop) = self.ongoing_entry(None)
            && stop.fact == OutageObservation::Stopped
        {
            if ran_until.since(stop.from) > UPDATE_GAP_MAX_MS {
                // Blocks came after the stop. So a release that keeps no log has run, or they were
                // imported.
                stop.fact = OutageObservation::Unrecorded;
            }
            self.close_entry(None, started);
        } else {
            self.close_entry(None, ran_until);
            self.add(ran_until, Some(started), OutageObservation::Off);
        }
    }

    fn update_own_connection(&mut self, now: Now, is_connected: bool) {
        if is_connected {
            self.last_connected_at = now.wall;
            self.close_entry(None, now.wall);
            return;
        }
        if self.ongoing_entry(None).is_some() {
            return;
        }

        // A dead connection stays open until it times out, so the time of its last frame is more
        // exact than that of our last update.
        let from = match self.losses.iter().map(|loss| loss.heard_at).max() {
            Some(at) if self.last_connected_at.since(at) <= SIMULTANEOUS_LOSS_WINDOW_MS => at,
            _ => self.last_connected_at,
        };
        let left_ms = from.plus(ISOLATED_AFTER_MS).since(now.wall);
        if left_ms > 0 {
            self.wake_at(now.mono.plus(left_ms));
            return;
        }

        let last_losses = self.losses.iter().filter(|loss| {
            loss.was_direct_and_not_evicted
                && from.since(loss.heard_at) <= SIMULTANEOUS_LOSS_WINDOW_MS
        });
        let mut links: Vec<_> = last_losses.map(|loss| loss.member).collect();
        links.sort();
        links.dedup();
        links.truncate(LOST_LINKS_MAX);
        self.add(from, None, OutageObservation::Alone { links });
    }

    fn update_member(
        &mut self,
        now: Now,
        address: Address,
        observation: PresenceObservation,
        is_connected: bool,
    ) {
        let recorded_fact = self.ongoing_entry(Some(address)).map(|entry| entry.fact.clone());
        let member = self.members.entry(address).or_default();
        let (since, said_goodbye, is_away) = match observation {
            PresenceObservation::Online | PresenceObservation::NotMissed => {
                let was_online = member.was_online || observation == PresenceObservation::Online;
                *member = ObservedMember { was_online, ..ObservedMember::default() };
                if !was_online {
                    self.members.remove(&address);
                }
                self.close_entry(Some(address), now.wall);
                return;
            }
            PresenceObservation::Unwatched => return,
            PresenceObservation::Missing { since, said_goodbye, is_away } => {
                (since, said_goodbye, is_away)
            }
        };

        // An absence begins no earlier than the member's last frame. `Presence` may have begun to
        // miss the member before it learnt of that frame.
        let losses = self.losses.iter().filter(|loss| loss.member == address);
        let heard_times = losses.map(|loss| loss.heard_at);
        let from = *member.missing_since.get_or_insert_with(|| heard_times.fold(since, Ord::max));

        // The search starts again while we have nobody to ask.
        if !is_connected && !said_goodbye {
            member.searching_since = None;
        }
        let wait_ms = if said_goodbye { MISSED_AFTER_GOODBYE_MS } else { SEARCH_UNSURE_AFTER_MS };
        let searching_since = *member.searching_since.get_or_insert(now.mono);
        let record_at = searching_since.plus(wait_ms);

        let fact = if is_away || said_goodbye {
            OutageObservation::Missed {
                member: address,
                was_heard: member.was_online,
                said_goodbye,
            }
        } else {
            OutageObservation::Unsure { member: address }
        };
        match recorded_fact {
            None if is_away || now.mono >= record_at => self.add(from, None, fact),
            None => self.wake_at(record_at),
            Some(OutageObservation::Unsure { .. }) => {
                if let Some(entry) = self.ongoing_entry(Some(address)) {
                    entry.fact = fact;
                }
            }
            Some(_) => {}
        }
    }

    /// Drops entries that are too old, or are about former members.
    fn prune(&mut self, horizon: Timestamp, members: &Observations) {
        self.log.since = self.log.since.max(horizon);
        self.log.entries.retain(|entry| {
            entry.to.is_none_or(|to| to >= horizon)
                && entry.fact.observed_member().is_none_or(|member| members.contains_key(&member))
        });
    }

    /// Sorts the log, and shortens it to `LOG_ENTRIES_MAX`.
    ///
    /// The member with the most entries has its two oldest merged, so a member that keeps coming
    /// and going pushes out only its own past. The merged entry says "unknown". It cannot simply be
    /// deleted, because a time without an entry means that all was well.
    fn compact(&mut self) {
        let entries = &mut self.log.entries;
        entries.sort();
        entries.dedup();
        while entries.len() > LOG_ENTRIES_MAX {
            let mut closed_by_subject: BTreeMap<Option<Address>, Vec<usize>> = BTreeMap::new();
            for (index, entry) in entries.iter().enumerate() {
                if entry.to.is_some() {
                    closed_by_subject.entry(entry.fact.observed_member()).or_default().push(index);
                }
            }
            match closed_by_subject.iter().max_by_key(|(_, indexes)| indexes.len()) {
                Some((subject, indexes)) if indexes.len() >= 2 => {
                    let second = entries.remove(indexes[1]);
                    let first = &mut entries[indexes[0]];
                    first.to = first.to.max(second.to);
                    first.fact = match *subject {
                        Some(member) => OutageObservation::Unsure { member },
                        None => OutageObservation::Unrecorded,
                    };
                }
                _ => {
                    let oldest = entries.remove(0);
                    self.log.since = self.log.since.max(oldest.to.unwrap_or(oldest.from));
                }
            }
            entries.sort();
        }
    }

    fn add(&mut self, from: Timestamp, to: Option<Timestamp>, fact: OutageObservation) {
        self.log.entries.push(Entry { from, to, fact });
    }

    /// The entry about a member that still lasts, or with `None` the one about ourselves.
    fn ongoing_entry(&mut self, subject: Option<Address>) -> Option<&mut Entry> {
        self.log
            .entries
            .iter_mut()
            .find(|entry| entry.to.is_none() && entry.fact.observed_member() == subject)
    }

    fn close_entry(&mut self, subject: Option<Address>, at: Timestamp) {
        if let Some(entry) = self.ongoing_entry(subject) {
            entry.to = Some(at.max(entry.from));
        }
    }

    fn wake_at(&mut self, at: Monotonic) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}
