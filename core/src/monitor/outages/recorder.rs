//! Writes this node's own log: when it did not run, when it reached nobody, and whom it missed.
//!
//! The log holds only what was observed. It does not say who is to blame: `review.rs` decides that.

use std::collections::{BTreeMap, VecDeque};

use super::horizon;
use crate::types::address::Address;
use crate::types::clock::{Monotonic, Now, Timestamp};
use crate::types::extension::outage::{ENTRIES_MAX, Entry, Fact, LINKS_MAX, Log};

/// A node without connections is alone when it has heard no member for this long. Less is an ordinary reconnect.
const ALONE_MS: u64 = 30_000;
/// Connections that fail for one cause have all been silent since about the same time, give or take this.
const TOGETHER_MS: u64 = 45_000;
/// A member that has said goodbye is recorded as missed after this time. Its own log has shorter stops.
const GOODBYE_MS: u64 = 5_000;
/// Presence decides sooner than this. If it has not, we record that we do not know.
const UNSURE_MS: u64 = 2 * 60_000;
/// Looks are much more frequent than this, unless the machine was suspended or its clock was set or not trusted.
const GAP_MS: u64 = 90_000;
/// A power cut that is longer than this is noticed by presence.
const SHORT_CUT_MS: u64 = 2 * 60_000;
/// A node that still runs so long after it was told to stop goes on: its driver wanted to replace it, and could not.
const STOPPING_MS: u64 = 10_000;
/// How many ended connections are remembered.
const LOSSES_MAX: usize = 64;

/// What presence says about each other member.
pub(crate) type Sights = BTreeMap<Address, Sight>;

/// What presence says about a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Sight {
    There,
    /// It should be there and is not. `is_away` says that nobody has found it either.
    Missing {
        since: Timestamp,
        said_goodbye: bool,
        is_away: bool,
    },
    /// We have no connection to it, and none of those who should have one misses it. That is usual in a large network.
    NotMissed,
    /// Presence is not looking at the moment.
    Unwatched,
}

/// A connection to a member that has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Loss {
    pub member: Address,
    /// When its last frame came.
    pub heard_at: Timestamp,
    /// Whether it was direct, and was not closed to make room for another.
    pub was_link: bool,
}

/// Our log, and what may yet become an entry.
pub(super) struct Recorder {
    /// At most one entry about each member is open, and at most one about ourselves.
    log: Log,
    phase: Phase,
    members: BTreeMap<Address, Member>,
    /// The newest last.
    losses: VecDeque<Loss>,
    /// When we were last connected with a member.
    in_touch_at: Timestamp,
    due: Option<Monotonic>,
}

enum Phase {
    /// We have not looked yet, perhaps because the clock is not set. `ran_until` is nothing if there was no log.
    Opened {
        at: Monotonic,
        ran_until: Option<Timestamp>,
    },
    Running {
        looked_at: Timestamp,
    },
    Stopped {
        at: Timestamp,
    },
}

/// What we know about a member since our start.
#[derive(Debug, Default)]
struct Member {
    was_there: bool,
    /// Since when we have not found it.
    missing_since: Option<Timestamp>,
    /// Since when presence has been searching for it while we had somebody to ask.
    sought_since: Option<Monotonic>,
}

impl Recorder {
    /// `stored` is our log, with the last time at which we are known to have run.
    pub fn new(stored: Option<(Log, Timestamp)>, now: Monotonic) -> Recorder {
        let (log, ran_until) = stored.unzip();
        Recorder {
            log: log.unwrap_or_default(),
            phase: Phase::Opened { at: now, ran_until },
            members: BTreeMap::new(),
            losses: VecDeque::new(),
            in_touch_at: Timestamp(0),
            due: None,
        }
    }

    pub fn log(&self) -> &Log {
        &self.log
    }

    /// Up to when the log is complete.
    pub fn until(&self, now: Timestamp) -> Timestamp {
        match self.phase {
            Phase::Opened { ran_until, .. } => ran_until.unwrap_or_default().min(now),
            Phase::Running { looked_at } if now.since(looked_at) > GAP_MS => looked_at,
            Phase::Running { .. } | Phase::Stopped { .. } => now,
        }
    }

    /// Whether any event may change the log.
    pub fn misses_somebody(&self) -> bool {
        self.members.values().any(|member| member.missing_since.is_some())
    }

    /// When the log changes if nothing else happens.
    pub fn due(&self) -> Option<Monotonic> {
        self.due
    }

    pub fn lost(&mut self, loss: Loss) {
        if self.losses.len() == LOSSES_MAX {
            self.losses.pop_front();
        }
        self.losses.push_back(loss);
    }

    /// Brings the log up to date. `is_in_touch` says that some member is connected.
    pub fn look(&mut self, now: Now, sights: &Sights, is_in_touch: bool) {
        let looked_at = match self.phase {
            Phase::Opened { at, ran_until } => {
                let started = Timestamp(now.wall.0.saturating_sub(now.mono.since(at)));
                self.begin(started, ran_until);
                started
            }
            Phase::Running { looked_at } => looked_at,
            Phase::Stopped { at } if now.wall.since(at) < STOPPING_MS => return,
            Phase::Stopped { at } => {
                self.close(None, at);
                at
            }
        };
        (self.phase, self.due) = (Phase::Running { looked_at: now.wall }, None);
        let before = self.log.entries.len();
        if now.wall.since(looked_at) > GAP_MS {
            self.add(looked_at, Some(now.wall), Fact::Unrecorded);
        }
        self.look_at_own_line(now, is_in_touch || sights.is_empty());
        self.members.retain(|member, _| sights.contains_key(member));
        for (member, sight) in sights {
            self.members
                .entry(*member)
                .or_insert_with(|| Member { missing_since: Some(looked_at), ..Member::default() });
            self.look_at_member(now, *member, *sight, is_in_touch);
        }
        // Old entries go only when one is added, so that their age alone causes no write.
        if self.log.entries.len() != before {
            self.forget(horizon(now.wall), sights);
        }
        self.tidy();
    }

    /// If the member's log shows a power cut that was too short for presence, records when we last heard it. The member itself
    /// cannot know that time.
    pub fn date_power_cut(&mut self, member: &Address, log: &Log) {
        let starts = log.entries.iter().filter(|it| it.fact == Fact::Off).filter_map(|it| it.to);
        let Some(started) = starts.max() else { return };
        let losses = self.losses.iter().filter(|loss| loss.member == *member);
        let last = losses.map(|loss| loss.heard_at).filter(|at| *at <= started).max();
        let Some(heard_at) = last.filter(|at| started.since(*at) <= SHORT_CUT_MS) else { return };
        let is_recorded = |entry: &Entry| {
            matches!(entry.fact, Fact::Missed { member: it, .. } if it == *member)
                && entry.to.is_none_or(|to| to > heard_at)
        };
        if !self.log.entries.iter().any(is_recorded) {
            let fact = Fact::Missed { member: *member, was_heard: true, said_goodbye: false };
            self.add(heard_at, Some(started.max(heard_at.plus(1))), fact);
            self.tidy();
        }
    }

    /// Records that the node stops in order. Returns false if it has not begun to record.
    pub fn stop(&mut self, now: Now) -> bool {
        let Phase::Running { looked_at } = self.phase else { return false };
        (self.phase, self.due) = (Phase::Stopped { at: now.wall }, None);
        self.close(None, now.wall);
        if now.wall.since(looked_at) > GAP_MS {
            self.add(looked_at, Some(now.wall), Fact::Unrecorded);
        }
        self.add(now.wall, None, Fact::Stopped);
        self.tidy();
        true
    }

    /// Records the time since the last run. Entries about others stay open: those members may still be away.
    fn begin(&mut self, started: Timestamp, ran_until: Option<Timestamp>) {
        self.in_touch_at = started;
        let Some(ran_until) = ran_until.map(|at| at.min(started)) else {
            self.log.since = started;
            return;
        };
        match self.open_entry(None).filter(|entry| entry.fact == Fact::Stopped) {
            Some(stop) => {
                if ran_until.since(stop.from) > GAP_MS {
                    // Blocks came after the stop. So a release that keeps no log has run, or they were imported.
                    stop.fact = Fact::Unrecorded;
                }
                self.close(None, started);
            }
            None => {
                self.close(None, ran_until);
                self.add(ran_until, Some(started), Fact::Off);
            }
        }
    }

    fn look_at_own_line(&mut self, now: Now, is_in_touch: bool) {
        if is_in_touch {
            self.in_touch_at = now.wall;
            return self.close(None, now.wall);
        }
        if self.open_entry(None).is_some() {
            return;
        }
        // A dead connection stays open until it times out, so its last frame says more than our last look.
        let heard_at = self.losses.iter().map(|loss| loss.heard_at).max();
        let heard_at = heard_at.filter(|at| self.in_touch_at.since(*at) <= TOGETHER_MS);
        let from = heard_at.unwrap_or(self.in_touch_at);
        if let left @ 1.. = from.plus(ALONE_MS).since(now.wall) {
            return self.wake_at(now.mono.plus(left));
        }
        let is_last = |loss: &&Loss| loss.was_link && from.since(loss.heard_at) <= TOGETHER_MS;
        let mut links: Vec<_> = self.losses.iter().filter(is_last).map(|it| it.member).collect();
        links.sort();
        links.dedup();
        links.truncate(LINKS_MAX);
        self.add(from, None, Fact::Alone { links });
    }

    fn look_at_member(&mut self, now: Now, address: Address, sight: Sight, is_in_touch: bool) {
        let has_entry = self.open_entry(Some(address)).map(|entry| entry.fact.clone());
        let Some(member) = self.members.get_mut(&address) else { return };
        let (since, said_goodbye, is_away) = match sight {
            Sight::There | Sight::NotMissed => {
                let was_there = member.was_there || sight == Sight::There;
                *member = Member { was_there, ..Member::default() };
                return self.close(Some(address), now.wall);
            }
            Sight::Unwatched => return,
            Sight::Missing { since, said_goodbye, is_away } => (since, said_goodbye, is_away),
        };
        // Presence may have begun to miss the member before it learnt when the last frame came.
        let heard = self.losses.iter().filter(|loss| loss.member == address).map(|it| it.heard_at);
        let from = *member.missing_since.get_or_insert_with(|| heard.fold(since, Ord::max));
        if !is_in_touch && !said_goodbye {
            member.sought_since = None;
        }
        let wait_ms = if said_goodbye { GOODBYE_MS } else { UNSURE_MS };
        let record_at = member.sought_since.get_or_insert(now.mono).plus(wait_ms);
        let fact = match is_away || said_goodbye {
            true => Fact::Missed { member: address, was_heard: member.was_there, said_goodbye },
            false => Fact::Unsure { member: address },
        };
        match has_entry {
            None if is_away || now.mono >= record_at => self.add(from, None, fact),
            None => self.wake_at(record_at),
            Some(Fact::Unsure { .. }) => {
                self.open_entry(Some(address)).into_iter().for_each(|it| it.fact = fact.clone());
            }
            Some(_) => {}
        }
    }

    /// Drops entries that are too old, or are about former members.
    fn forget(&mut self, horizon: Timestamp, members: &Sights) {
        self.log.since = self.log.since.max(horizon);
        self.log.entries.retain(|entry| {
            entry.to.is_none_or(|to| to >= horizon)
                && entry.fact.subject().is_none_or(|member| members.contains_key(&member))
        });
    }

    /// Sorts the log, and shortens it to `ENTRIES_MAX`.
    ///
    /// The member with the most entries loses its oldest, so one that keeps coming and going pushes out only its own past. Two of its
    /// entries become one that says "unknown", because no entry would mean that all was well.
    fn tidy(&mut self) {
        let entries = &mut self.log.entries;
        entries.sort();
        entries.dedup();
        while entries.len() > ENTRIES_MAX {
            let mut places: BTreeMap<Option<Address>, Vec<usize>> = BTreeMap::new();
            for (place, entry) in entries.iter().enumerate().filter(|(_, it)| it.to.is_some()) {
                places.entry(entry.fact.subject()).or_default().push(place);
            }
            match places.iter().max_by_key(|(_, places)| places.len()) {
                Some((subject, places)) if places.len() >= 2 => {
                    let second = entries.remove(places[1]);
                    let first = &mut entries[places[0]];
                    first.to = first.to.max(second.to);
                    first.fact = subject.map_or(Fact::Unrecorded, |member| Fact::Unsure { member });
                }
                _ => {
                    let oldest = entries.remove(0);
                    self.log.since = self.log.since.max(oldest.to.unwrap_or(oldest.from));
                }
            }
            entries.sort();
        }
    }

    fn add(&mut self, from: Timestamp, to: Option<Timestamp>, fact: Fact) {
        self.log.entries.push(Entry { from, to, fact });
    }

    /// The entry about a member that still lasts, or with `None` the one about ourselves.
    fn open_entry(&mut self, subject: Option<Address>) -> Option<&mut Entry> {
        self.log.entries.iter_mut().find(|it| it.to.is_none() && it.fact.subject() == subject)
    }

    fn close(&mut self, subject: Option<Address>, at: Timestamp) {
        if let Some(entry) = self.open_entry(subject) {
            entry.to = Some(at.max(entry.from));
        }
    }

    fn wake_at(&mut self, at: Monotonic) {
        self.due = Some(self.due.map_or(at, |due| due.min(at)));
    }
}
