//! The clocks of a host, as functions of virtual time: a wall clock that is off, drifts and can be
//! set, and a monotonic one that starts with the process.

use std::fmt;

use hypernode_core::types::clock::{Monotonic, Now, Timestamp};
use hypernode_core::types::rng::Rng;

/// How far a good wall clock is off, at most.
pub(crate) const OFFSET_MS_MAX: u64 = 300;
/// The largest drift of a wall clock that NTP keeps, in parts per million. That is about a quarter
/// of a second in a day.
const WALL_DRIFT_PPM_MAX: u64 = 3;
/// The largest drift of a monotonic clock, in parts per million.
const MONO_DRIFT_PPM_MAX: u64 = 50;
const MILLION: i64 = 1_000_000;

/// The wall clock and the monotonic clock of a host.
#[derive(Debug, Clone)]
pub(crate) struct HostClock {
    /// Wall time at virtual time 0, on a perfect clock.
    wall_at_time_zero: Timestamp,
    offset_ms: i64,
    wall_ppm: i64,
    mono_ppm: i64,
    booted_at: u64,
    pub synchronised: bool,
}

/// Virtual milliseconds, shown as hours, minutes and seconds.
pub(crate) struct Elapsed(pub u64);

impl fmt::Display for Elapsed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.0 / 1000;
        write!(f, "{}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60)
    }
}

fn apply_drift(time: u64, ppm: i64) -> u64 {
    let time = i64::try_from(time).expect("virtual times are below 2^53");
    u64::try_from(time + time * ppm / MILLION).expect("drift is far below the time itself")
}

fn random_plus_minus(rng: &mut Rng, most: u64) -> i64 {
    i64::try_from(rng.below(2 * most + 1)).expect("small") - i64::try_from(most).expect("small")
}

impl HostClock {
    /// Creates a healthy clock with a small random offset and drift.
    pub(crate) fn new(wall_at_time_zero: Timestamp, rng: &mut Rng) -> HostClock {
        HostClock {
            wall_at_time_zero,
            offset_ms: random_plus_minus(rng, OFFSET_MS_MAX),
            wall_ppm: random_plus_minus(rng, WALL_DRIFT_PPM_MAX),
            mono_ppm: random_plus_minus(rng, MONO_DRIFT_PPM_MAX),
            booted_at: 0,
            synchronised: true,
        }
    }

    /// A clock that is neither off nor drifts.
    pub(crate) fn exact(wall_at_time_zero: Timestamp) -> HostClock {
        HostClock {
            wall_at_time_zero,
            offset_ms: 0,
            wall_ppm: 0,
            mono_ppm: 0,
            booted_at: 0,
            synchronised: true,
        }
    }

    /// What the host's clocks show at a virtual time.
    pub(crate) fn now(&self, time: u64) -> Now {
        let perfect = self.wall_at_time_zero.0 + apply_drift(time, self.wall_ppm);
        Now {
            wall: Timestamp(perfect.saturating_add_signed(self.offset_ms)),
            mono: self.mono(time),
            synchronised: self.synchronised,
        }
    }

    /// The virtual time at which the monotonic clock first shows `mono`.
    pub(crate) fn virtual_time_at(&self, mono: Monotonic) -> u64 {
        let Ok(wanted) = i64::try_from(mono.0) else { return u64::MAX };
        let Some(scaled) = wanted.checked_mul(MILLION) else { return u64::MAX };
        let guess = u64::try_from(scaled / (MILLION + self.mono_ppm)).unwrap_or(0);
        let mut time = self.booted_at + guess.saturating_sub(1);
        while self.mono(time) < mono {
            time += 1;
        }
        time
    }

    fn mono(&self, time: u64) -> Monotonic {
        Monotonic(apply_drift(time - self.booted_at, self.mono_ppm))
    }

    /// Restarts the monotonic clock at zero, as when the process starts.
    pub(crate) fn reset_monotonic(&mut self, time: u64) {
        self.booted_at = time;
    }

    /// Sets the wall clock forward or back.
    pub(crate) fn step_wall_clock(&mut self, ms: i64) {
        self.offset_ms += ms;
    }

    /// Whether the wall clock is further off than a good one.
    pub(crate) fn is_wall_clock_wrong(&self) -> bool {
        self.offset_ms.unsigned_abs() > OFFSET_MS_MAX
    }

    /// Resets a wall clock that is far off. Returns the size of the step, or `None` if the clock
    /// was right.
    pub(crate) fn correct(&mut self, rng: &mut Rng) -> Option<i64> {
        if !self.is_wall_clock_wrong() {
            return None;
        }
        let ms = random_plus_minus(rng, OFFSET_MS_MAX) - self.offset_ms;
        self.step_wall_clock(ms);
        Some(ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_wakes_by_its_own_clock() {
        let mut rng = Rng::from_text("clock");
        for _ in 0..100 {
            let mut clock = HostClock::new(Timestamp(1_000_000_000_000), &mut rng);
            clock.reset_monotonic(rng.below(1000));
            let mono = Monotonic(rng.below(100_000_000));
            let time = clock.virtual_time_at(mono);
            assert!(clock.now(time).mono >= mono);
            assert!(time == clock.booted_at || clock.now(time - 1).mono < mono);
        }
    }
}
