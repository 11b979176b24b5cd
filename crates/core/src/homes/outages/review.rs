//! Compares the members' logs to find out when each member was online (`docs/protocol.md` §21).
//!
//! The first of these sources that has an answer decides:
//!
//! 1. The member itself, if it admits that it did not run or reached nobody. It can harm only its
//!    own record with that.
//! 2. This node, if it ran and reached some member.
//! 3. The member itself, if it says that all was well. So nobody can frame a member that keeps a
//!    log.
//! 4. The other members. What only one of them says is marked, and does not count against the
//!    member.
//!
//! A member that reached nobody is not always to blame: the only member that it was connected with
//! may have failed. See [`OutageLogReview::attribute_isolation`].
//!
//! On a network with a ledger, nobody may have looked for a member. So its presence counts only up
//! to its last sign of life, and only for as long as the rounds in which it was heard (§16) and the
//! unsealed time since; the newest presence is kept. Above 100 members, a log leaves out the
//! inactive ones that its writer has neither met nor missed.

use std::collections::{BTreeMap, BTreeSet};

use super::history::{History, OnlineState, OutageCause, OutageReporter};
use super::retention_start;
use super::timeline::{Span, Timeline};
use crate::types::address::Address;
use crate::types::clock::Timestamp;
use crate::types::message::outage::{Entry, Log, OutageObservation};

/// Two members date the same loss up to this far apart, because each has last heard the other at a
/// different ping.
const PING_SKEW_MS: u64 = 45_000;
/// When a member is back, it takes up to this long until all connections are there again. That time
/// is nobody's outage.
const RECONNECT_GRACE_MS: u64 = 2 * 60_000;

/// Computes each member's outages from all the logs that this node holds.
pub(crate) struct OutageLogReview<'a> {
    own_address: Address,
    logs_by_writer: BTreeMap<Address, MemberLog<'a>>,
    now: Timestamp,
}

/// A member that keeps a log.
struct MemberLog<'a> {
    log: &'a Log,
    /// The log is complete up to this time.
    complete_until: Timestamp,
    report: Timeline<SelfReport<'a>>,
}

/// What a member says about itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SelfReport<'a> {
    Unknown,
    /// The member was running and connected with another member.
    Connected,
    /// The member was not running.
    Down(OutageCause, OutageReporter),
    /// The member was running without any connection. These are the members to which it had been
    /// connected directly.
    Alone(&'a [Address]),
}

/// What a member says about another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Testimony {
    None,
    Online,
    Missing(OutageCause),
    /// The witness reached nobody. But the member had said goodbye, or was its only direct
    /// connection.
    Lost(OutageCause),
}

impl SelfReport<'_> {
    fn admits_outage(self) -> bool {
        matches!(self, SelfReport::Down(..) | SelfReport::Alone(_))
    }
}

impl<'a> OutageLogReview<'a> {
    /// Takes each log with its writer and the time up to which it is complete.
    pub(super) fn new(
        own_address: Address,
        logs: impl Iterator<Item = (Address, &'a Log, Timestamp)>,
        now: Timestamp,
    ) -> OutageLogReview<'a> {
        let mut logs_by_writer = BTreeMap::new();
        for (member, log, complete_until) in logs {
            let report = Timeline::new(SelfReport::Unknown);
            logs_by_writer.insert(member, MemberLog { log, complete_until, report });
        }
        let mut review = OutageLogReview { own_address, logs_by_writer, now };

        let reports: Vec<_> = review
            .logs_by_writer
            .iter()
            .map(|(member, writer)| review.self_report_timeline(member, writer))
            .collect();
        for (writer, report) in review.logs_by_writer.values_mut().zip(reports) {
            writer.report = report;
        }
        review
    }

    /// Computes when a member was online. It does not count as online before `joined`, although
    /// nobody missed it then.
    pub(crate) fn history(&self, member: &Address, joined: Timestamp) -> History {
        let witnesses = self.logs_by_writer.iter().filter(|(witness, _)| *witness != member);
        let testimonies: Vec<_> =
            witnesses.map(|(witness, writer)| (*witness, writer.testimony_about(member))).collect();
        let nothing = Timeline::new(SelfReport::Unknown);
        let report = self.logs_by_writer.get(member).map_or(&nothing, |writer| &writer.report);

        let changes = testimonies.iter().flat_map(|(_, testimony)| testimony.change_times());
        let changes = changes.chain(report.change_times()).chain([joined]);
        let mut states = Timeline::new(OnlineState::Unknown);
        for (from, to) in split_at_times(changes, retention_start(self.now), self.now) {
            let state = match report.at(from) {
                SelfReport::Down(cause, source) => OnlineState::Out(cause, source),
                SelfReport::Alone(_) => OnlineState::Unknown,
                report => {
                    self.state_from_witnesses(report == SelfReport::Connected, &testimonies, from)
                }
            };
            let is_too_early = state == OnlineState::Present && from < joined;
            states.set(from, to, if is_too_early { OnlineState::Unknown } else { state });
        }

        for span in report.spans(retention_start(self.now), self.now) {
            if let SelfReport::Alone(links) = span.value {
                self.classify_isolation(member, links, span.from, span.to, &mut states);
            }
        }
        trim_outage_edges(&mut states, report, self.now);
        History { states, now: self.now }
    }

    /// What a log says about its writer.
    fn self_report_timeline(
        &self,
        member: &Address,
        writer: &MemberLog<'a>,
    ) -> Timeline<SelfReport<'a>> {
        let mut report = Timeline::new(SelfReport::Unknown);
        report.set(writer.log.since, writer.complete_until, SelfReport::Connected);
        for (entry, to) in writer.entries() {
            match &entry.fact {
                OutageObservation::Stopped => {
                    report.set(
                        entry.from,
                        to,
                        SelfReport::Down(OutageCause::Stopped, OutageReporter::OwnLog),
                    );
                }
                OutageObservation::Alone { links } => {
                    report.set(entry.from, to, SelfReport::Alone(links))
                }
                OutageObservation::Off => {
                    // Nobody heard the last moments of a member that was alone.
                    let was_alone = matches!(report.before(entry.from), SelfReport::Alone(_));
                    let heard_at =
                        if was_alone { None } else { self.last_heard(member, entry.from, to) };
                    let (from, source) = match heard_at {
                        Some(heard_at) => (heard_at.max(entry.from), OutageReporter::OwnLog),
                        None => (entry.from, OutageReporter::OwnLogUndated),
                    };
                    // What the member saw between its last write and the power cut is lost.
                    report.set(entry.from, from, SelfReport::Unknown);
                    report.set(from, to, SelfReport::Down(OutageCause::Off, source));
                }
                OutageObservation::Unrecorded
                | OutageObservation::Missed { .. }
                | OutageObservation::Unsure { .. } => {}
            }
        }

        // A process that was frozen finds its connections dead, and must not blame its uplink for
        // that.
        for (entry, to) in writer.entries() {
            if entry.fact == OutageObservation::Unrecorded {
                report.set(entry.from, to, SelfReport::Unknown);
            }
        }
        report
    }

    /// When a member that went off between these times was last heard by anybody. The latest time
    /// counts, so a liar can only shorten the outage.
    fn last_heard(
        &self,
        member: &Address,
        ran: Timestamp,
        started: Timestamp,
    ) -> Option<Timestamp> {
        let entries = self.logs_by_writer.values().flat_map(|witness| &witness.log.entries);
        let fitting = entries.filter(|entry| {
            let was_heard = matches!(
                entry.fact,
                OutageObservation::Missed { member: missed, was_heard: true, .. }
                    if missed == *member
            );
            was_heard
                && ran <= entry.from.plus(PING_SKEW_MS)
                && entry.from < started
                && entry.to.is_none_or(|to| started <= to.plus(PING_SKEW_MS))
        });
        fitting.map(|entry| entry.from).max()
    }

    /// Decides from witnesses whether a member was online at a time for which it admits no outage.
    /// `denies` means that its own log says that it was connected.
    fn state_from_witnesses(
        &self,
        denies: bool,
        testimonies: &[(Address, Timeline<Testimony>)],
        time: Timestamp,
    ) -> OnlineState {
        let own = testimonies.iter().find(|(witness, _)| *witness == self.own_address);
        let own = own.map_or(Testimony::None, |(_, testimony)| testimony.at(time));
        match own {
            Testimony::Online => return OnlineState::Present,
            Testimony::Missing(cause) => return OnlineState::Out(cause, OutageReporter::Witnesses),
            Testimony::None | Testimony::Lost(_) if denies => return OnlineState::Present,
            Testimony::None | Testimony::Lost(_) => {}
        }

        let mut online = 0;
        let mut missing = 0;
        let mut lost = 0;
        let mut has_said_goodbye = false;
        for (_, timeline) in testimonies {
            let testimony = timeline.at(time);
            match testimony {
                Testimony::None => {}
                Testimony::Online => online += 1,
                Testimony::Missing(_) => missing += 1,
                Testimony::Lost(_) => lost += 1,
            }
            has_said_goodbye |= matches!(
                testimony,
                Testimony::Missing(OutageCause::Stopped) | Testimony::Lost(OutageCause::Stopped)
            );
        }

        let cause = if has_said_goodbye { OutageCause::Stopped } else { OutageCause::Unknown };
        if missing >= 2 && missing > online {
            OnlineState::Out(cause, OutageReporter::Witnesses)
        } else if online > 0 {
            OnlineState::Present
        } else if lost >= 2 || own == Testimony::Lost(OutageCause::Stopped) {
            OnlineState::Out(cause, OutageReporter::Witnesses)
        } else if missing == 1 {
            OnlineState::Out(cause, OutageReporter::OneWitness)
        } else {
            OnlineState::Unknown
        }
    }

    /// Sets the states for a span in which a member reached nobody.
    fn classify_isolation(
        &self,
        member: &Address,
        links: &[Address],
        start: Timestamp,
        end: Timestamp,
        states: &mut Timeline<OnlineState>,
    ) {
        let mut blames = Timeline::new(OnlineState::Unknown);
        let changes = self.logs_by_writer.values().flat_map(|writer| writer.report.change_times());
        for (from, to) in split_at_times(changes, start, end) {
            blames.set(from, to, self.attribute_isolation(member, links, from));
        }
        for span in blames.spans(start, end) {
            // The logs disagree about the edges of what has happened to another member. That must
            // not become an outage of this one.
            let is_substantial = if span.from == start && !links.is_empty() {
                span.to == end || span.duration_ms() >= PING_SKEW_MS
            } else {
                span.duration_ms() >= RECONNECT_GRACE_MS
            };
            match span.value {
                // Once the member's own connection is known to be down, the outage lasts until it
                // reaches somebody, whatever happens to the others.
                OnlineState::Out(..) if is_substantial => {
                    states.set(span.from, end, span.value);
                    return;
                }
                state if is_substantial => states.set(span.from, span.to, state),
                _ => states.set(span.from, span.to, OnlineState::Present),
            }
        }
    }

    /// Whether it was a member's own fault that it reached nobody at this time. `links` are the
    /// direct connections that it had lost.
    ///
    /// When the uplink of the only open port dies, all members say that they ran and reached
    /// nobody. The one that has lost several direct connections at once is to blame, and those that
    /// had only the one to it are not.
    fn attribute_isolation(
        &self,
        member: &Address,
        links: &[Address],
        time: Timestamp,
    ) -> OnlineState {
        let cut_off = OnlineState::Out(OutageCause::CutOff, OutageReporter::OwnLog);
        let running = self.neighbours_not_down(member, links, time);
        match running[..] {
            [] if !links.is_empty() => OnlineState::Present,
            [link] if self.is_failed_hub(&link, time) => OnlineState::Present,
            [_, _, ..] => cut_off,
            _ if self.is_any_other_connected(member, time) || self.is_failed_hub(member, time) => {
                cut_off
            }
            [link] => OnlineState::Undecided(link),
            [] => OnlineState::Unknown,
        }
    }

    fn is_any_other_connected(&self, member: &Address, time: Timestamp) -> bool {
        self.logs_by_writer.iter().any(|(other, writer)| {
            other != member && writer.report.at(time) == SelfReport::Connected
        })
    }

    /// Whether `hub` is the likely cause of a shared outage: it has lost several direct connections
    /// and has none left, or it was the only connection of several other members.
    fn is_failed_hub(&self, hub: &Address, time: Timestamp) -> bool {
        if self.report_at(hub, time) == SelfReport::Connected {
            return false;
        }
        if self.lost_neighbours(hub, time).len() >= 2 {
            return true;
        }
        let dependants = self
            .logs_by_writer
            .keys()
            .filter(|member| self.lost_neighbours(member, time) == [*hub]);
        dependants.count() >= 2
    }

    /// If a member was alone at this time: those of its lost links that may still have been running.
    fn lost_neighbours(&self, member: &Address, time: Timestamp) -> Vec<Address> {
        match self.report_at(member, time) {
            SelfReport::Alone(links) => self.neighbours_not_down(member, links, time),
            SelfReport::Unknown | SelfReport::Connected | SelfReport::Down(..) => Vec::new(),
        }
    }

    /// Those of a member's links that are not known to have been down at this time.
    fn neighbours_not_down(
        &self,
        member: &Address,
        links: &[Address],
        time: Timestamp,
    ) -> Vec<Address> {
        let running = links.iter().filter(|link| match self.report_at(link, time) {
            SelfReport::Down(..) => false,
            SelfReport::Unknown => !self.has_heard_goodbye(member, link, time),
            SelfReport::Connected | SelfReport::Alone(_) => true,
        });
        running.copied().collect()
    }

    /// Whether the log of `witness` says that `member` was gone at this time, after a goodbye.
    fn has_heard_goodbye(&self, witness: &Address, member: &Address, time: Timestamp) -> bool {
        let Some(writer) = self.logs_by_writer.get(witness) else { return false };
        writer
            .absences_after_goodbye(member)
            .any(|(from, to)| from <= time.plus(PING_SKEW_MS) && time < to)
    }

    fn report_at(&self, member: &Address, time: Timestamp) -> SelfReport<'a> {
        self.logs_by_writer.get(member).map_or(SelfReport::Unknown, |writer| writer.report.at(time))
    }
}

impl<'a> MemberLog<'a> {
    /// The entries, each with its end. None reaches beyond the time that the log covers.
    fn entries(&self) -> impl Iterator<Item = (&'a Entry, Timestamp)> + use<'a> {
        let until = self.complete_until;
        self.log.entries.iter().map(move |entry| (entry, entry.to.unwrap_or(until).min(until)))
    }

    /// The spans in which a member was missed after its goodbye.
    fn absences_after_goodbye(
        &self,
        member: &Address,
    ) -> impl Iterator<Item = (Timestamp, Timestamp)> {
        let goodbyes = self.entries().filter(move |(entry, _)| {
            matches!(
                entry.fact,
                OutageObservation::Missed { member: missed, said_goodbye: true, .. }
                    if missed == *member
            )
        });
        goodbyes.map(|(entry, to)| (entry.from, to))
    }

    /// What this writer says about another member.
    fn testimony_about(&self, member: &Address) -> Timeline<Testimony> {
        let mut said = Timeline::new(Testimony::None);
        said.set(self.log.since, self.complete_until, Testimony::Online);
        let about_member =
            self.entries().filter(|(entry, _)| entry.fact.observed_member() == Some(*member));
        for (entry, to) in about_member {
            let testimony = match entry.fact {
                OutageObservation::Missed { said_goodbye: true, .. } => {
                    Testimony::Missing(OutageCause::Stopped)
                }
                OutageObservation::Missed { .. } => Testimony::Missing(OutageCause::Unknown),
                _ => Testimony::None,
            };
            said.set(entry.from, to, testimony);
        }

        for Span { from, to, value } in self.report.spans(Timestamp(0), self.complete_until) {
            match value {
                SelfReport::Connected => {}
                SelfReport::Unknown | SelfReport::Down(..) => said.set(from, to, Testimony::None),
                SelfReport::Alone(links) => {
                    let is_only_link = links == [*member];
                    let lost = Testimony::Lost(OutageCause::Unknown);
                    said.set(from, to, if is_only_link { lost } else { Testimony::None });
                    for (left, back) in self.absences_after_goodbye(member) {
                        said.set(
                            left.max(from),
                            back.min(to),
                            Testimony::Lost(OutageCause::Stopped),
                        );
                    }
                }
            }
        }

        // A witness that goes or comes back loses and finds the others one after another. They are
        // not away in between.
        for span in said.spans(Timestamp(0), self.complete_until) {
            let is_going =
                span.to < self.complete_until && self.report.at(span.to) != SelfReport::Connected;
            let is_coming = self.report.before(span.from) != SelfReport::Connected;
            let is_edge = (is_going && span.duration_ms() < PING_SKEW_MS)
                || (is_coming && span.duration_ms() < RECONNECT_GRACE_MS);
            if matches!(span.value, Testimony::Missing(_)) && is_edge {
                said.set(span.from, span.to, Testimony::None);
            }
        }
        said
    }
}

/// Removes the short outages that witnesses report just before and after one that the member
/// reports itself. The member's own times are more exact.
fn trim_outage_edges(
    states: &mut Timeline<OnlineState>,
    report: &Timeline<SelfReport>,
    now: Timestamp,
) {
    for span in states.spans(Timestamp(0), now) {
        let is_just_before =
            report.at(span.to).admits_outage() && span.duration_ms() < PING_SKEW_MS;
        let is_just_after =
            report.before(span.from).admits_outage() && span.duration_ms() < RECONNECT_GRACE_MS;
        if span.value.is_witnessed_outage() && (is_just_before || is_just_after) {
            states.set(span.from, span.to, OnlineState::Present);
        }
    }
}

/// Cuts the time from `start` to `end` at each of these moments.
fn split_at_times(
    cuts: impl Iterator<Item = Timestamp>,
    start: Timestamp,
    end: Timestamp,
) -> Vec<(Timestamp, Timestamp)> {
    let cuts: BTreeSet<_> =
        cuts.filter(|at| start < *at && *at < end).chain([start, end]).collect();
    cuts.iter().copied().zip(cuts.iter().copied().skip(1)).collect()
}
