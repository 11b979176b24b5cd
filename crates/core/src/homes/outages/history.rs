//! What is known about one member's past, as a list of outages and as sums.

use serde::{Deserialize, Serialize};

use super::timeline::{Span, Timeline};
use crate::types::address::Address;
use crate::types::clock::Timestamp;

/// Two outages count as one if nobody observed the member between them, for at most this long.
const MERGE_GAP_MS: u64 = 10 * 60_000;
/// An outage counts as confirmed if no more than this of it rests on a single witness, because
/// another one was restarting.
const SINGLE_WITNESS_TOLERANCE_MS: u64 = 2 * 60_000;

/// Why a member was offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum OutageCause {
    /// The member lost power or crashed: it started again without having stopped cleanly.
    Off,
    /// The member was shut down cleanly.
    Stopped,
    /// The member was running, but its internet connection was down.
    CutOff,
    /// The member has not said why it was offline, or not yet.
    #[serde(other)]
    Unknown,
}

/// A period in which a member was offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    pub from: Timestamp,
    /// When the outage ended. `None` while it lasts.
    pub to: Option<Timestamp>,
    pub cause: OutageCause,
    /// False if nobody saw the outage begin, so that `from` is only a bound.
    pub from_known: bool,
    /// False if nobody saw the outage end, so that it may have lasted beyond `to`.
    pub to_known: bool,
    /// False if only one other member reports the outage.
    pub confirmed: bool,
}

/// A period in which a member reached nobody, and we cannot tell whose fault that was: its own, or
/// that of the only member that it was connected with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnattributedOutage {
    pub other: Address,
    pub from: Timestamp,
    /// When the period ended. `None` while it lasts.
    pub to: Option<Timestamp>,
}

/// For how long a member was online and offline, and for how long neither is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct UptimeTally {
    pub present_ms: u64,
    pub out_ms: u64,
    /// For how long the member's state is unknown, not counting the time before its history begins.
    pub unknown_ms: u64,
    /// Whether there was any outage, even one of unknown length.
    has_outage: bool,
}

/// When one member was online and offline.
#[derive(Debug, Clone)]
pub struct History {
    pub(super) states: Timeline<OnlineState>,
    pub(super) now: Timestamp,
}

/// Whether a member was online at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OnlineState {
    Unknown,
    Present,
    Out(OutageCause, OutageReporter),
    /// The member reached nobody, and either it or this other member was at fault.
    Undecided(Address),
}

/// Who says that a member was offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OutageReporter {
    OwnLog,
    /// The member reports the outage itself, but nobody knows when in this span it began.
    OwnLogUndated,
    /// This node saw the outage, or at least two other members did.
    Witnesses,
    /// Only one other member reports the outage.
    OneWitness,
}

impl OnlineState {
    /// Whether the member was either online or offline for certain.
    fn is_known(self) -> bool {
        matches!(self, OnlineState::Present | OnlineState::Out(..))
    }

    /// Whether the member was offline by the word of others, and not by its own.
    pub(super) fn is_witnessed_outage(self) -> bool {
        matches!(self, OnlineState::Out(_, OutageReporter::Witnesses | OutageReporter::OneWitness))
    }
}

impl OutageCause {
    /// The name of this cause in JSON and CSV.
    pub fn name(self) -> &'static str {
        match self {
            OutageCause::Off => "off",
            OutageCause::Stopped => "stopped",
            OutageCause::CutOff => "cut_off",
            OutageCause::Unknown => "unknown",
        }
    }
}

impl UptimeTally {
    /// The member's uptime in thousandths of the known time. It is 1000 only if there was no outage
    /// at all.
    pub fn uptime_per_mille(&self) -> Option<u16> {
        let per_mille = (self.present_ms * 1000).checked_div(self.present_ms + self.out_ms)?;
        let per_mille_max = if self.has_outage { 999 } else { 1000 };
        u16::try_from(per_mille.min(per_mille_max)).ok()
    }
}

impl History {
    /// The first moment of which anything is known.
    pub fn known_since(&self) -> Option<Timestamp> {
        self.states.change_times().find(|at| self.states.at(*at) != OnlineState::Unknown)
    }

    /// Adds up for how long the member was online and offline between two times.
    pub fn tally(&self, from: Timestamp, to: Timestamp) -> UptimeTally {
        let mut tally = UptimeTally::default();
        let from = from.max(self.known_since().unwrap_or(self.now));
        for span in self.states.spans(from, to.min(self.now)) {
            let duration_ms = span.duration_ms();
            match span.value {
                OnlineState::Present => tally.present_ms += duration_ms,
                OnlineState::Out(_, OutageReporter::OwnLog | OutageReporter::Witnesses) => {
                    tally.out_ms += duration_ms;
                    tally.has_outage = true;
                }
                OnlineState::Out(_, OutageReporter::OwnLogUndated) => {
                    tally.unknown_ms += duration_ms;
                    tally.has_outage = true;
                }
                OnlineState::Out(_, OutageReporter::OneWitness)
                | OnlineState::Undecided(_)
                | OnlineState::Unknown => tally.unknown_ms += duration_ms,
            }
        }
        tally
    }

    /// Keeps only the newest `most_ms` of presence before `until`. All other presence is unknown.
    pub(crate) fn limit_presence(&mut self, until: Timestamp, mut most_ms: u64) {
        let spans = self.states.spans(Timestamp(0), self.now);
        for span in spans.iter().rev().filter(|span| span.value == OnlineState::Present) {
            let to = until.clamp(span.from, span.to);
            let kept_ms = to.since(span.from).min(most_ms);
            most_ms -= kept_ms;
            self.states.set(span.from, span.to, OnlineState::Unknown);
            self.states.set(Timestamp(to.0 - kept_ms), to, OnlineState::Present);
        }
    }

    /// The member's outages, oldest first.
    pub fn outages(&self) -> Vec<Outage> {
        let spans = self.states.spans(Timestamp(0), self.now);
        let mut outages = Vec::new();
        let mut rest = &spans[..];
        while let Some(first) = rest.first() {
            // What a member says of itself is one outage. What others saw may come in parts, from
            // different witnesses.
            let mut count = 1;
            while first.value.is_witnessed_outage() {
                count += match &rest[count..] {
                    [next, ..] if next.value.is_witnessed_outage() => 1,
                    [gap, next, ..] if is_short_gap(gap) && next.value.is_witnessed_outage() => 2,
                    [gap] if is_short_gap(gap) => 1,
                    _ => break,
                };
            }
            outages.extend(self.merge_into_outage(&rest[..count]));
            rest = &rest[count..];
        }
        outages
    }

    /// The periods in which the member reached nobody and it is unclear whose fault that was,
    /// oldest first.
    pub fn unattributed_outages(&self) -> Vec<UnattributedOutage> {
        let spans = self.states.spans(Timestamp(0), self.now).into_iter();
        let undecided = spans.filter_map(|Span { from, to, value }| match value {
            OnlineState::Undecided(other) => {
                Some(UnattributedOutage { other, from, to: self.time_if_past(to) })
            }
            OnlineState::Unknown | OnlineState::Present | OnlineState::Out(..) => None,
        });
        undecided.collect()
    }

    /// Merges consecutive spans into one outage. `None` if the member was not offline in the first.
    fn merge_into_outage(&self, spans: &[Span<OnlineState>]) -> Option<Outage> {
        let first = spans.first()?;
        let last = spans.last()?;
        let OnlineState::Out(cause, source) = first.value else { return None };
        let is_own_word = matches!(source, OutageReporter::OwnLog | OutageReporter::OwnLogUndated);
        let to = self.time_if_past(last.to);

        let from_known = match source {
            OutageReporter::OwnLog => true,
            OutageReporter::OwnLogUndated => false,
            OutageReporter::Witnesses | OutageReporter::OneWitness => {
                self.states.before(first.from).is_known()
            }
        };
        let to_known = is_own_word || to.is_none_or(|to| self.states.at(to).is_known());
        let confirmed = is_own_word
            || (reported_ms(spans, OutageReporter::Witnesses) > 0
                && reported_ms(spans, OutageReporter::OneWitness) <= SINGLE_WITNESS_TOLERANCE_MS);
        Some(Outage { from: first.from, to, cause, from_known, to_known, confirmed })
    }

    fn time_if_past(&self, time: Timestamp) -> Option<Timestamp> {
        (time < self.now).then_some(time)
    }
}

/// For how long the member was offline in these spans by the word of `reporter`.
fn reported_ms(spans: &[Span<OnlineState>], reporter: OutageReporter) -> u64 {
    spans
        .iter()
        .filter(|span| matches!(span.value, OnlineState::Out(_, source) if source == reporter))
        .map(Span::duration_ms)
        .sum()
}

fn is_short_gap(span: &Span<OnlineState>) -> bool {
    span.value == OnlineState::Unknown && span.duration_ms() <= MERGE_GAP_MS
}
