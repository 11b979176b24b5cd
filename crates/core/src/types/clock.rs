//! Time as a value: wall-clock and monotonic milliseconds, rounds, slots, heights and the indices of
//! seals (`docs/protocol.md` §3).
//!
//! Nothing in the core reads a clock. Each event brings the time with it, as [`Now`].

use std::fmt;
use std::ops::{Add, AddAssign, Sub};

use serde::{Deserialize, Serialize};

/// A day, in milliseconds.
pub const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Unix time in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Timestamp(pub u64);

/// Milliseconds since some moment in this process. Unlike wall time it never goes back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct Monotonic(pub u64);

/// Number of a round since the origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Round(pub u64);

/// Number of a slot within its round, from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Slot(pub u32);

/// Number of blocks below a block; genesis has 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Height(pub u64);

/// Number of seals before a seal; genesis has 0.
///
/// `+` and `-` overflow as they do for a `u64`. For an index that a peer has sent, use the methods
/// that saturate or check.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SealIndex(pub u64);

/// The moment of an event, as the shell read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Now {
    /// The wall-clock time, which determines the round and the slot.
    pub wall: Timestamp,
    /// The monotonic time, by which time-outs are measured.
    pub mono: Monotonic,
    /// Whether the system says that its clock is synchronised.
    pub synchronised: bool,
}

impl Now {
    /// The wall time of an earlier moment, by the wall clock as it is set now.
    pub(crate) fn wall_time_of(&self, at: Monotonic) -> Timestamp {
        Timestamp(self.wall.0.saturating_sub(self.mono.since(at)))
    }

    /// Wall time minus monotonic time. When this changes, somebody has set the wall clock.
    pub(crate) fn wall_offset_ms(&self) -> i128 {
        i128::from(self.wall.0) - i128::from(self.mono.0)
    }
}

impl Timestamp {
    /// Converts whole seconds of Unix time.
    pub fn from_secs(seconds: u64) -> Timestamp {
        Timestamp(seconds.saturating_mul(1000))
    }

    /// Adds milliseconds, saturating on overflow.
    pub fn plus(self, ms: u64) -> Timestamp {
        Timestamp(self.0.saturating_add(ms))
    }

    /// Milliseconds since `earlier`; 0 when it is later.
    pub fn since(self, earlier: Timestamp) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Monotonic {
    /// Converts whole seconds.
    pub fn from_secs(seconds: u64) -> Monotonic {
        Monotonic(seconds.saturating_mul(1000))
    }

    /// Adds milliseconds, saturating on overflow.
    pub fn plus(self, ms: u64) -> Monotonic {
        Monotonic(self.0.saturating_add(ms))
    }

    /// Milliseconds since `earlier`; 0 when it is later.
    pub fn since(self, earlier: Monotonic) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl Round {
    /// The round after this one.
    pub fn next(self) -> Round {
        Round(self.0.saturating_add(1))
    }

    /// The round before this one; round 0 for round 0.
    pub fn previous(self) -> Round {
        Round(self.0.saturating_sub(1))
    }
}

impl Height {
    /// The height above this one.
    pub fn next(self) -> Height {
        Height(self.0.saturating_add(1))
    }
}

impl SealIndex {
    /// The index of genesis, which counts as the seal before the first.
    pub const GENESIS: SealIndex = SealIndex(0);

    /// An index that no seal reaches.
    pub const MAX: SealIndex = SealIndex(u64::MAX);

    /// The index after this one, saturating on overflow.
    pub fn next(self) -> SealIndex {
        self.plus(1)
    }

    /// The index before this one; genesis for genesis.
    pub fn previous(self) -> SealIndex {
        self.minus(1)
    }

    /// Goes forward by a number of seals, saturating on overflow.
    pub fn plus(self, seals: u64) -> SealIndex {
        SealIndex(self.0.saturating_add(seals))
    }

    /// Goes back by a number of seals, but not beyond genesis.
    pub fn minus(self, seals: u64) -> SealIndex {
        SealIndex(self.0.saturating_sub(seals))
    }

    /// Goes forward by a number of seals. `None` on overflow.
    pub fn checked_add(self, seals: u64) -> Option<SealIndex> {
        self.0.checked_add(seals).map(SealIndex)
    }

    /// Goes back by a number of seals. `None` if that leads beyond genesis.
    pub fn checked_sub(self, seals: u64) -> Option<SealIndex> {
        self.0.checked_sub(seals).map(SealIndex)
    }

    /// The number of seals since `earlier`; 0 when it is later.
    pub fn since(self, earlier: SealIndex) -> u64 {
        self.0.saturating_sub(earlier.0)
    }

    /// The index halfway between this one and another, rounded down.
    pub(crate) fn midpoint(self, other: SealIndex) -> SealIndex {
        SealIndex(self.0.midpoint(other.0))
    }

    /// The indices from this one to `last`, both included.
    pub fn through(self, last: SealIndex) -> impl DoubleEndedIterator<Item = SealIndex> + Clone {
        (self.0..=last.0).map(SealIndex)
    }

    /// Reads what [`SealIndex::to_be_bytes`] has written.
    pub fn from_be_bytes(bytes: [u8; 8]) -> SealIndex {
        SealIndex(u64::from_be_bytes(bytes))
    }

    /// The big-endian bytes, which sort as the indices do.
    pub fn to_be_bytes(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }
}

impl Add<u64> for SealIndex {
    type Output = SealIndex;

    fn add(self, seals: u64) -> SealIndex {
        SealIndex(self.0 + seals)
    }
}

impl AddAssign<u64> for SealIndex {
    fn add_assign(&mut self, seals: u64) {
        self.0 += seals;
    }
}

impl Sub<u64> for SealIndex {
    type Output = SealIndex;

    fn sub(self, seals: u64) -> SealIndex {
        SealIndex(self.0 - seals)
    }
}

/// How a network divides time into rounds and slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Clock {
    /// Start of round 0.
    pub origin: Timestamp,
    pub slot_ms: u64,
    /// The number of forging slots in a round.
    pub slots: u32,
    /// The number of slots at the end of a round that are set aside for voting on its seal.
    pub seal_slots: u32,
}

impl Clock {
    /// Length of a round.
    pub fn round_ms(&self) -> u64 {
        self.slot_ms * (u64::from(self.slots) + u64::from(self.seal_slots))
    }

    /// Round and slot at a time, or `None` before the origin.
    pub fn at(&self, time: Timestamp) -> Option<(Round, Slot)> {
        let elapsed_ms = time.0.checked_sub(self.origin.0)?;
        let round = elapsed_ms / self.round_ms();
        let slot = elapsed_ms % self.round_ms() / self.slot_ms;
        Some((Round(round), Slot(u32::try_from(slot).expect("below the slots of a round"))))
    }

    /// The first round that begins at this time or later.
    pub fn first_round_from(&self, time: Timestamp) -> Round {
        Round(time.since(self.origin).div_ceil(self.round_ms()))
    }

    /// Whether blocks are forged in this slot of a round.
    pub fn is_forging(&self, slot: Slot) -> bool {
        slot.0 < self.slots
    }

    /// Start of a slot.
    pub fn start_of(&self, round: Round, slot: Slot) -> Timestamp {
        let round_offset_ms = round.0.saturating_mul(self.round_ms());
        self.origin.plus(round_offset_ms).plus(u64::from(slot.0) * self.slot_ms)
    }

    /// End of a slot, which is the start of the next.
    pub fn end_of(&self, round: Round, slot: Slot) -> Timestamp {
        self.start_of(round, slot).plus(self.slot_ms)
    }

    /// End of the last forging slot of a round.
    pub fn end_of_forging(&self, round: Round) -> Timestamp {
        self.start_of(round, Slot(self.slots))
    }

    /// Whether the last forging slot of a round has ended.
    pub fn is_finished(&self, round: Round, time: Timestamp) -> bool {
        time >= self.end_of_forging(round)
    }
}

/// Formats a duration for people: `850 ms`, `42 s`, `3 min`, `5 h 10 min`, `12 days`.
pub fn words(ms: u64) -> String {
    let seconds = ms / 1000;
    match seconds {
        0 => format!("{ms} ms"),
        1..=119 => format!("{seconds} s"),
        120..=7_199 => format!("{} min", seconds / 60),
        7_200..=172_799 => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
        _ => format!("{} days", seconds / 86_400),
    }
}

/// Formats a coming time for people, as in `14:05 UTC, in 40 s`.
pub(crate) fn time_and_wait(at: Timestamp, now: Timestamp) -> String {
    const MINUTE_MS: u64 = 60_000;

    let minute_of_day = at.plus(MINUTE_MS / 2).0 % DAY_MS / MINUTE_MS;
    let wait = match at.since(now) {
        ..1_000 => "any moment now".to_owned(),
        ms @ ..120_000 => format!("in {}", words(ms)),
        // Longer times are given in whole minutes.
        ms => format!("in {}", words(ms.saturating_add(MINUTE_MS / 2))),
    };
    format!("{:02}:{:02} UTC, {wait}", minute_of_day / 60, minute_of_day % 60)
}

impl fmt::Display for Round {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for Height {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for SealIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Prints the bare number, since logs and messages show values that contain an index with `{:?}`.
impl fmt::Debug for SealIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
