//! Decides whose fault a silence is: our power was off, our line was down, or another home is
//! unreachable (`docs/protocol.md` §21).
//!
//! `outages` compares the logs of several members, which settles nothing among one or two. A board
//! that reaches nobody cannot tell "the others are gone" from "I am cut off". So in case of doubt
//! it calls the servers that its owner has chosen anyway. When members meet again, they exchange
//! what they have found. Messages, health, monitors and the list of outages all ask [`HomeLine`].
//!
//! Nothing here does IO or reads a clock: the shell does that. A board has no battery clock,
//! so times stay monotonic until the clock is right, and only then become verdicts.
//!
//! - `tester.rs` decides when to test the line, and what the results mean.
//! - `power.rs` finds out how the last run has ended.
//! - `verdicts.rs` keeps the verdicts, and corrects the histories of outages with them.
//! - This file turns the findings into verdicts, and exchanges them.

use std::ops::Range;

use crate::contract::event::PeerId;
use crate::types::clock::{Monotonic, Now, Timestamp};
use crate::types::codec;
use crate::types::key::PublicKey;

pub use observations::{MemberLink, Observations, ProbeEvidence};
use power::Downtime;
pub use power::{Boot, RunMark};
use tester::Tester;
pub use tester::{LineState, TestResult};
pub use verdicts::{DEAD_LINE_MS_MIN, LineVerdict, VerdictKind, Verdicts};
use verdicts::{MEMBERS_MAX, OWN_VERDICTS_MAX, ROUTER_BOOT_MS};

mod observations;
mod power;
mod tester;
#[cfg(test)]
mod tests;
mod verdicts;

/// A member is unreachable once our line has worked this long without it. Members find each other
/// within two minutes after a change of address.
const UNREACHABLE_AFTER_MS: u64 = 130_000;
/// After a start, the first connection may take this long without raising a doubt.
const FIRST_CONNECTION_MS: u64 = 20_000;
/// When members meet again, their reports have arrived after this time.
const EXCHANGE_MS: u64 = 5_000;
/// The largest report that is decoded.
pub const REPORT_BYTES_MAX: usize = 32 * OWN_VERDICTS_MAX;

/// What a member sends: its verdicts about itself, and when it last heard the receiver before
/// their previous connection ended.
type VerdictsFrame = (Vec<LineVerdict>, Option<Timestamp>);

/// What the shell has to do after a step.
#[derive(Default)]
pub struct Effects {
    /// Whether to test the line, and then call [`HomeLine::on_test_result`].
    pub starts_test: bool,
    /// To be written after the verdicts, since it replaces the only trace of the last power cut.
    pub mark: Option<RunMark>,
    pub frames: Vec<(PeerId, Vec<u8>)>,
}

/// The owner of all verdicts about lines and power.
#[derive(Default)]
pub struct HomeLine {
    pub verdicts: Verdicts,
    /// The monitors keep this up to date.
    pub evidence: ProbeEvidence,
    /// From the boot before the previous run to that run's last sign of life.
    pub last_run: Range<Timestamp>,
    tester: Tester,
    boot: Boot,
    started_at: Monotonic,
    /// The time before this run, until it has become a verdict.
    downtime: Option<Downtime>,
    has_lost_power: bool,
    /// When the last mark was written, and the interval that it has promised.
    last_mark: Option<(Monotonic, u64)>,
    /// A finished outage of the line that waits for the right time.
    undated_outage: Option<(Monotonic, Monotonic)>,
    /// When any member was last heard.
    heard_at: Option<Monotonic>,
    /// Whether members have been connected, but only from inside this home.
    are_members_at_home: Option<bool>,
    /// Since when members have been expected and none has answered.
    isolated_since: Option<Monotonic>,
    /// When the last isolation ended.
    met_at: Option<Monotonic>,
    /// At most `MEMBERS_MAX`.
    friends: Vec<Friend>,
    /// The verdicts that each friend with `is_informed` has been sent.
    reported: Vec<LineVerdict>,
}

/// A member with which we have been connected in this run.
struct Friend {
    link: MemberLink,
    /// When it was last heard on the connection before `link`.
    lost_at: Option<Monotonic>,
    is_informed: bool,
}

impl HomeLine {
    /// Begins a run with what the previous one has left on the disk.
    pub fn open(now: Now, boot: Boot, mark: Option<RunMark>, verdicts: Verdicts) -> HomeLine {
        let mut line = HomeLine { verdicts, boot, started_at: now.mono, ..HomeLine::default() };
        line.last_run = mark.map(RunMark::powered_time).unwrap_or_default();
        line.downtime = mark.map(Downtime::after);
        line.tester = Tester::new(now.mono);
        if line.verdicts.ongoing(VerdictKind::LineDown).is_some() {
            line.tester.resume_outage();
        } else if mark.is_some_and(|mark| mark.is_followed_by_power_cut(boot, now)) {
            line.tester.doubt(now.mono);
        }
        line
    }

    /// What is known about our connection to the internet.
    pub fn state(&self) -> LineState {
        self.tester.state()
    }

    /// Whether a test could show that a failed probe is the fault of our line.
    pub fn is_testable(&self) -> bool {
        self.tester.can_decide()
    }

    /// Whether the other members share our line, so that their answers prove nothing about it.
    pub fn are_members_at_home(&self) -> bool {
        self.are_members_at_home == Some(true)
    }

    /// Whether other members are expected, and none answers.
    pub fn is_isolated(&self) -> bool {
        self.isolated_since.is_some()
    }

    /// Whether the verdicts are complete, so that a silence needs no other explanation.
    pub fn is_settled(&self, now: Monotonic) -> bool {
        matches!(self.state(), LineState::Works | LineState::Unknown)
            && self.met_at.is_none_or(|at| now.since(at) >= EXCHANGE_MS)
            && (!self.is_isolated() || self.has_waited_for_members(now))
    }

    /// Returns two times. A failed probe of a public target says nothing if it began before the
    /// first, since our line may have been dead. It counts if it ended before the second.
    pub fn probe_limits(&self, now: Now) -> (Timestamp, Timestamp) {
        let void_until = self.tester.void_until(now.mono);
        let cleared_until = self.tester.cleared_until(now.mono);
        (
            void_until.map_or(Timestamp(0), |at| now.wall_time_of(at)),
            cleared_until.map_or(Timestamp(0), |at| now.wall_time_of(at)),
        )
    }

    /// Takes what the node observes now, and returns what the shell has to do.
    pub fn step(&mut self, now: Now, observed: &Observations) -> Effects {
        self.observe_members(now.mono, observed);

        let is_first_connection_pending =
            self.heard_at.is_none() && now.mono.since(self.started_at) < FIRST_CONNECTION_MS;
        let lost_members_at = if is_first_connection_pending { None } else { self.isolated_since };
        let are_members_witness = lost_members_at.is_some()
            && self.are_members_at_home != Some(true)
            && !(self.tester.has_worked() && self.has_waited_for_members(now.mono));
        self.tester.observe(now, observed, &self.evidence, lost_members_at, are_members_witness);
        if let Some(outage) = self.tester.take_ended_outage() {
            self.undated_outage = Some(outage);
        }

        let starts_test = self.tester.start_test_if_due(now.mono);
        let mut effects = Effects { starts_test, ..Effects::default() };
        if observed.is_clock_right {
            let is_downtime_recorded = self.record_downtime(now, observed);
            if is_downtime_recorded {
                self.record_own_line(now);
                self.record_unreachable(now, observed);
                self.verdicts.prune(now.wall);
                effects.mark = self.mark_if_due(now, observed);
            }
        }
        if observed.is_among_friends && observed.is_clock_right {
            effects.frames = self.inform_friends(now, &observed.links);
        }
        effects
    }

    /// When the next step is needed even if nothing new is observed. During any trouble that is
    /// `now`, since many of its rules depend on the time.
    pub fn next_step(&self, now: Monotonic, observed: &Observations) -> Option<Monotonic> {
        let has_trouble = self.is_isolated()
            || !self.is_settled(now)
            || !observed.suspects.is_empty()
            || self.downtime.is_some();
        if has_trouble {
            Some(now)
        } else {
            self.last_mark.map(|(at, promised_ms)| at.plus(promised_ms))
        }
    }

    /// Takes the result of the test that a step has started.
    pub fn on_test_result(&mut self, now: Monotonic, result: TestResult) {
        self.tester.on_result(now, result);
    }

    /// Takes a friend's report. One that this version cannot read is ignored.
    pub fn on_frame(&mut self, from: PublicKey, frame: &[u8]) {
        let Ok((verdicts, lost_us_at)) = codec::decode::<VerdictsFrame>(frame, REPORT_BYTES_MAX)
        else {
            return;
        };
        self.verdicts.set_reported(from, verdicts);
        if let (Some(downtime), Some(at)) = (&mut self.downtime, lost_us_at) {
            downtime.on_witness(at);
        }
    }

    /// Ends the run in order, and returns the mark that says so. If the time was never known, the
    /// old mark stays, and this run counts as part of the time before it.
    pub fn stop(&mut self, now: Now, is_clock_right: bool) -> Option<RunMark> {
        if !is_clock_right {
            return None;
        }
        self.record_downtime(now, &Observations::default());
        Some(RunMark::stopped(now, self.boot))
    }

    fn observe_members(&mut self, now: Monotonic, observed: &Observations) {
        for link in &observed.links {
            self.heard_at = self.heard_at.max(Some(link.heard_at));
            let were_at_home = self.are_members_at_home.unwrap_or(true);
            self.are_members_at_home = Some(were_at_home && !link.is_remote);
        }
        if observed.expects_members && observed.links.iter().all(|link| link.is_silent) {
            self.isolated_since.get_or_insert(now);
        } else if self.isolated_since.is_some() {
            self.isolated_since = None;
            self.met_at = Some(now);
        }
    }

    fn has_waited_for_members(&self, now: Monotonic) -> bool {
        let Some(isolated_since) = self.isolated_since else { return false };
        let waiting_since = isolated_since.max(self.tester.returned_at());
        now.since(waiting_since) >= UNREACHABLE_AFTER_MS
    }

    /// Makes a verdict of the time before this run. Returns false while that waits for a friend,
    /// who knows better than our mark when the power failed.
    fn record_downtime(&mut self, now: Now, observed: &Observations) -> bool {
        let Some(downtime) = &self.downtime else { return true };
        let verdict = downtime.verdict(now, self.boot, self.started_at);
        self.has_lost_power = verdict.kind == VerdictKind::PowerOff;

        let is_meeting = if self.is_isolated() {
            self.state() == LineState::Down || !self.has_waited_for_members(now.mono)
        } else {
            now.mono.since(self.met_at.unwrap_or(self.started_at)) < EXCHANGE_MS / 2
        };
        let may_get_witness = observed.is_among_friends
            && observed.expects_members
            && is_meeting
            && now.mono.since(self.started_at) < ROUTER_BOOT_MS;
        if self.has_lost_power && may_get_witness && !downtime.has_witness() {
            return false;
        }

        self.verdicts.end(VerdictKind::Moved, verdict.from);
        // Owners restart their board when the internet is down. That stays one outage.
        if verdict.duration_ms(now.wall) > ROUTER_BOOT_MS {
            self.verdicts.end(VerdictKind::LineDown, verdict.from);
        }
        self.verdicts.add(verdict);
        self.downtime = None;
        true
    }

    fn record_own_line(&mut self, now: Now) {
        let ended = self.undated_outage.take();
        let ongoing = self.tester.down_since().map(|since| (since, now.mono));
        if let Some((from, until)) = ended.or(ongoing) {
            let grace_ms = if self.has_lost_power { ROUTER_BOOT_MS } else { FIRST_CONNECTION_MS };
            if from > self.started_at || until.since(from) > grace_ms {
                self.verdicts.end(VerdictKind::Moved, now.wall_time_of(from));
                self.verdicts.begin(VerdictKind::LineDown, now.wall_time_of(from));
            }
        }
        if let Some((_, until)) = ended {
            self.verdicts.end(VerdictKind::LineDown, now.wall_time_of(until));
        }

        if !self.is_isolated() {
            self.verdicts.end(VerdictKind::Moved, now.wall);
        } else if self.state() == LineState::Works {
            let from = now.wall_time_of(self.heard_at.unwrap_or(self.started_at));
            self.verdicts.begin(VerdictKind::Moved, from.max(self.verdicts.last_end()));
        }
    }

    fn record_unreachable(&mut self, now: Now, observed: &Observations) {
        let connected = observed.links.iter().map(|link| &link.key);
        for member in connected.chain(&observed.no_longer_missed) {
            self.verdicts.end_unreachable(member, now.wall);
        }
        if self.state() == LineState::Works && self.has_waited_for_members(now.mono) {
            // While our own line was down, the member may have been fine.
            let earliest = now.wall_time_of(self.tester.returned_at());
            for (member, since) in &observed.suspects {
                self.verdicts.begin_unreachable(*member, earliest.max(*since));
            }
        }
    }

    fn mark_if_due(&mut self, now: Now, observed: &Observations) -> Option<RunMark> {
        let mark = RunMark::running(now, self.boot, !observed.links.is_empty());
        let is_due = self.last_mark.is_none_or(|(at, promised_ms)| {
            now.mono.since(at) >= promised_ms.min(mark.interval_ms())
        });
        if !is_due {
            return None;
        }
        self.last_mark = Some((now.mono, mark.interval_ms()));
        Some(mark)
    }

    /// Sends our report on each new connection, and on all when it has changed.
    fn inform_friends(&mut self, now: Now, links: &[MemberLink]) -> Vec<(PeerId, Vec<u8>)> {
        if !self.verdicts.finished().eq(&self.reported) {
            self.reported = self.verdicts.finished().copied().collect();
            for friend in &mut self.friends {
                friend.is_informed = false;
            }
        }

        let mut frames = Vec::new();
        for link in links {
            let is_new = self.friends.iter().all(|friend| friend.link.key != link.key);
            if is_new && self.friends.len() < MEMBERS_MAX {
                self.friends.push(Friend { link: *link, lost_at: None, is_informed: false });
            }

            // For a moment a member can have two connections. The newer one counts.
            let is_replaced =
                links.iter().any(|other| other.key == link.key && other.peer > link.peer);
            if is_replaced {
                continue;
            }
            let Some(friend) = self.friends.iter_mut().find(|friend| friend.link.key == link.key)
            else {
                continue;
            };
            if friend.link.peer != link.peer {
                friend.lost_at = Some(friend.link.heard_at);
                friend.is_informed = false;
            }
            friend.link = *link;

            if !friend.is_informed {
                friend.is_informed = true;
                let lost_at = friend.lost_at.map(|at| now.wall_time_of(at));
                let frame = codec::encode::<VerdictsFrame>(&(self.reported.clone(), lost_at));
                frames.push((link.peer, frame));
            }
        }
        frames
    }
}
