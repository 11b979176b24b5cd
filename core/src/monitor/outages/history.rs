//! What is known about one member's past, as a list of outages and as sums.

use serde::{Deserialize, Serialize};

use super::timeline::{Piece, Timeline};
use crate::types::address::Address;
use crate::types::clock::Timestamp;

/// An outage is taken to have gone on while nobody was looking, if that was no longer than this.
const BRIDGE_MS: u64 = 10 * 60_000;
/// An outage counts as confirmed if no more than this of it rests on a single witness, because another one was restarting.
const HEARSAY_MS: u64 = 2 * 60_000;

/// Why a member was out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Cause {
    /// It has started since, without a clean stop: it lost its power, or crashed.
    Off,
    /// It was stopped in order.
    Stopped,
    /// It ran, and its line was down.
    CutOff,
    /// It has not said why, or not yet.
    #[serde(other)]
    Unknown,
}

/// A time in which a member was out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outage {
    pub from: Timestamp,
    /// Nothing while it lasts.
    pub to: Option<Timestamp>,
    pub cause: Cause,
    /// False if nobody saw it begin, so that `from` is only a bound.
    pub from_known: bool,
    /// False if nobody saw it end, so that it may have lasted beyond `to`.
    pub to_known: bool,
    /// False if it rests on the word of a single other member.
    pub confirmed: bool,
}

/// A time in which a member reached nobody, and either its own line or the only member that it was connected with was the cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Undecided {
    pub other: Address,
    pub from: Timestamp,
    /// Nothing while it lasts.
    pub to: Option<Timestamp>,
}

/// For how long a member was there and out, and for how long neither is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tally {
    pub present_ms: u64,
    pub out_ms: u64,
    /// Not counting the time before anything is known.
    pub unknown_ms: u64,
    /// Also true for an outage of unknown length.
    has_outage: bool,
}

/// One member's past.
#[derive(Debug, Clone)]
pub struct History {
    pub(super) states: Timeline<State>,
    pub(super) now: Timestamp,
}

/// How a member was at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Unknown,
    Present,
    Out(Cause, Source),
    /// See [`Undecided`].
    Undecided(Address),
}

/// Who says that a member was out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Itself,
    /// The member itself, but it went off at some unknown time within this span.
    ItselfUndated,
    /// This node, or at least two others.
    Witnesses,
    /// A single other member.
    Hearsay,
}

impl Cause {
    /// Its name in JSON and CSV.
    pub fn name(self) -> &'static str {
        match self {
            Cause::Off => "off",
            Cause::Stopped => "stopped",
            Cause::CutOff => "cut_off",
            Cause::Unknown => "unknown",
        }
    }
}

impl Tally {
    /// How many thousandths of the known time the member was there. It is 1000 only if there was no outage at all.
    pub fn per_mille(&self) -> Option<u16> {
        let part = (self.present_ms * 1000).checked_div(self.present_ms + self.out_ms)?;
        u16::try_from(part.min(if self.has_outage { 999 } else { 1000 })).ok()
    }
}

impl History {
    /// The first moment of which anything is known.
    pub fn known_since(&self) -> Option<Timestamp> {
        self.states.changes().find(|at| self.states.at(*at) != State::Unknown)
    }

    /// The sums for a span of time.
    pub fn tally(&self, from: Timestamp, to: Timestamp) -> Tally {
        let mut tally = Tally::default();
        let from = from.max(self.known_since().unwrap_or(self.now));
        for piece in self.states.pieces(from, to.min(self.now)) {
            let (sum, is_outage) = match piece.value {
                State::Present => (&mut tally.present_ms, false),
                State::Out(_, Source::Itself | Source::Witnesses) => (&mut tally.out_ms, true),
                State::Out(_, Source::ItselfUndated) => (&mut tally.unknown_ms, true),
                State::Out(_, Source::Hearsay) | State::Undecided(_) | State::Unknown => {
                    (&mut tally.unknown_ms, false)
                }
            };
            *sum += piece.ms();
            tally.has_outage |= is_outage;
        }
        tally
    }

    /// The oldest first.
    pub fn outages(&self) -> Vec<Outage> {
        let pieces = self.states.pieces(Timestamp(0), self.now);
        let is_seen = |it: &Piece<State>| {
            matches!(it.value, State::Out(_, Source::Witnesses | Source::Hearsay))
        };
        let mut outages = Vec::new();
        let mut rest = &pieces[..];
        while let Some(first) = rest.first() {
            // What a member says of itself is one outage. What others saw may come in parts, from different witnesses.
            let mut count = 1;
            while is_seen(first) {
                count += match &rest[count..] {
                    [next, ..] if is_seen(next) => 1,
                    [gap, next, ..] if is_bridged(gap) && is_seen(next) => 2,
                    [gap] if is_bridged(gap) => 1,
                    _ => break,
                };
            }
            outages.extend(self.outage(&rest[..count]));
            rest = &rest[count..];
        }
        outages
    }

    /// The oldest first.
    pub fn undecided(&self) -> Vec<Undecided> {
        let pieces = self.states.pieces(Timestamp(0), self.now).into_iter();
        let undecided = pieces.filter_map(|Piece { from, to, value }| match value {
            State::Undecided(other) => Some(Undecided { other, from, to: self.unless_now(to) }),
            State::Unknown | State::Present | State::Out(..) => None,
        });
        undecided.collect()
    }

    /// The outage that consists of these pieces, if they are one.
    fn outage(&self, pieces: &[Piece<State>]) -> Option<Outage> {
        let (first, last) = (pieces.first()?, pieces.last()?);
        let State::Out(cause, source) = first.value else { return None };
        let ms_from = |source: Source| -> u64 {
            let is_from =
                |it: &&Piece<State>| matches!(it.value, State::Out(_, it) if it == source);
            pieces.iter().filter(is_from).map(Piece::ms).sum()
        };
        let is_known = |state: State| matches!(state, State::Present | State::Out(..));
        let is_own_word = matches!(source, Source::Itself | Source::ItselfUndated);
        let to = self.unless_now(last.to);
        Some(Outage {
            from: first.from,
            to,
            cause,
            from_known: match source {
                Source::Itself => true,
                Source::ItselfUndated => false,
                Source::Witnesses | Source::Hearsay => is_known(self.states.before(first.from)),
            },
            to_known: is_own_word || to.is_none_or(|to| is_known(self.states.at(to))),
            confirmed: is_own_word
                || ms_from(Source::Witnesses) > 0 && ms_from(Source::Hearsay) <= HEARSAY_MS,
        })
    }

    fn unless_now(&self, time: Timestamp) -> Option<Timestamp> {
        (time < self.now).then_some(time)
    }
}

fn is_bridged(piece: &Piece<State>) -> bool {
    piece.value == State::Unknown && piece.ms() <= BRIDGE_MS
}
