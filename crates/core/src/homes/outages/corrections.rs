//! Lets a driver add to a [`History`] what the logs cannot know: whether a member's own line
//! worked, and when its power failed (`docs/protocol.md` §21). An end of `None` means "until now".

use super::history::{History, OnlineState, OutageCause, OutageReporter};
use super::timeline::Span;
use crate::types::clock::Timestamp;

/// A log and a verdict date the same event up to this far apart, because members take a while to
/// lose each other and to find each other again.
const EDGE_MS: u64 = 2 * 60_000;
const CUT_OFF: OnlineState = OnlineState::Out(OutageCause::CutOff, OutageReporter::OwnLog);

impl History {
    /// Counts the member as present in a time in which it reached nobody through no fault of its
    /// own.
    pub fn excuse_isolation(&mut self, from: Timestamp, to: Option<Timestamp>) {
        for (whole, part) in self.overlapping(from, to) {
            if matches!(whole.value, CUT_OFF | OnlineState::Undecided(_)) {
                let from =
                    if part.from.since(whole.from) <= EDGE_MS { whole.from } else { part.from };
                let to = if whole.to.since(part.to) <= EDGE_MS { whole.to } else { part.to };
                self.states.set(from, to, OnlineState::Present);
            }
        }
    }

    /// Gives a beginning to a power cut or crash that nobody has witnessed.
    pub fn date_downtime(&mut self, from: Timestamp, to: Option<Timestamp>) {
        for (whole, part) in self.overlapping(from, to) {
            if let OnlineState::Out(cause, OutageReporter::OwnLogUndated) = whole.value {
                let dated = OnlineState::Out(cause, OutageReporter::OwnLog);
                self.states.set(whole.from, part.from, OnlineState::Present);
                self.states.set(part.from, whole.to, dated);
            }
        }
    }

    /// Adds a time in which the member has found its own line down, except where it did not run.
    pub fn add_dead_line(&mut self, from: Timestamp, to: Option<Timestamp>) {
        for (whole, part) in self.overlapping(from, to) {
            if !matches!(whole.value, OnlineState::Out(OutageCause::Off | OutageCause::Stopped, _))
            {
                self.states.set(part.from, part.to, CUT_OFF);
            }
        }
    }

    /// Adds a time in which our line worked and the member did not answer, where nothing better is
    /// known.
    pub fn add_unreachable(&mut self, from: Timestamp, to: Option<Timestamp>) {
        let spans = self.overlapping(from, to);
        let is_listed = spans.iter().any(|(whole, _)| matches!(whole.value, OnlineState::Out(..)));
        let out = OnlineState::Out(OutageCause::Unknown, OutageReporter::Witnesses);
        for (whole, part) in spans {
            let is_unsettled =
                matches!(whole.value, OnlineState::Unknown | OnlineState::Undecided(_));
            if is_unsettled && (!is_listed || part.duration_ms() > EDGE_MS) {
                let is_nearly_whole = whole.duration_ms() - part.duration_ms() <= EDGE_MS;
                let span = if is_nearly_whole { whole } else { part };
                self.states.set(span.from, span.to, out);
            }
        }
    }

    /// Each span that overlaps a time, together with the part of it that does. The time before
    /// the history begins is left out.
    fn overlapping(
        &self,
        from: Timestamp,
        to: Option<Timestamp>,
    ) -> Vec<(Span<OnlineState>, Span<OnlineState>)> {
        let to = to.unwrap_or(self.now);
        let spans = self.states.spans(self.known_since().unwrap_or(self.now), self.now).into_iter();
        let pairs = spans.map(|whole| {
            (whole, Span { from: whole.from.max(from), to: whole.to.min(to), ..whole })
        });
        pairs.filter(|(_, part)| part.from < part.to).collect()
    }
}
