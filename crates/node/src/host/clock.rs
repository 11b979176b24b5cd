//! The clocks of the machine: wall time, monotonic time, and whether the kernel or systemd calls
//! the wall time synchronised (`docs/protocol.md` §3). What follows from that, the core decides.

#![allow(unsafe_code, reason = "the kernel's clock state is read by one call to the C library")]

use std::cell::Cell;
use std::ffi::{c_int, c_long, c_uint};
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use hypernode_core::types::clock::{Monotonic, Now, Timestamp};

/// systemd-timesyncd makes this file at the first synchronisation since boot.
const SYNCHRONISED_FILE: &str = "/run/systemd/timesync/synchronized";
/// How often we ask the system, until it calls the clock synchronised.
const SYNC_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Far below the least change of the wall time that the core notices.
const READING_TIME_MAX: Duration = Duration::from_millis(20);
/// The maximum error that the kernel reports for a clock that no time service has set.
const UNSYNCHRONISED_ERROR_MICROS: c_long = 16_000_000;

/// The clocks of this process.
pub struct SystemClock {
    start: Instant,
    last_sync_check: Cell<Option<(Instant, bool)>>,
    /// If set, the clock shows this time and reads none of the machine's.
    virtual_time: Cell<Option<Now>>,
}

#[allow(clippy::disallowed_methods, reason = "here the clocks are read, for the whole node")]
impl SystemClock {
    /// Creates a clock whose monotonic time starts at zero.
    pub fn start() -> SystemClock {
        SystemClock {
            start: Instant::now(),
            last_sync_check: Cell::new(None),
            virtual_time: Cell::new(None),
        }
    }

    /// Stops the clock at `now`, until the next call.
    pub(crate) fn set_virtual_time(&self, now: Now) {
        self.virtual_time.set(Some(now));
    }

    /// Reads the wall time, the monotonic time, and whether the wall time is synchronised.
    pub fn now(&self) -> Now {
        if let Some(now) = self.virtual_time.get() {
            return now;
        }
        let (at, wall) = read_together(Instant::now, SystemTime::now);
        // A clock before 1970 is as wrong as one in 1970.
        let wall = wall.duration_since(UNIX_EPOCH).unwrap_or_default();
        Now {
            wall: Timestamp(milliseconds(wall)),
            mono: Monotonic(milliseconds(at.duration_since(self.start))),
            synchronised: self.synchronised(at, system_is_synchronised),
        }
    }

    /// When the monotonic clock shows this time.
    pub(crate) fn instant_of(&self, at: Monotonic) -> Instant {
        self.start + Duration::from_millis(at.0)
    }

    /// Whether the clock is synchronised, or has been since the start. The kernel withdraws that
    /// after nine hours without a time server, although the clock is then still good enough.
    fn synchronised(&self, at: Instant, ask_system: fn() -> bool) -> bool {
        match self.last_sync_check.get() {
            Some((_, true)) => true,
            Some((checked, answer)) if at.duration_since(checked) < SYNC_CHECK_INTERVAL => answer,
            _ => {
                let answer = ask_system();
                self.last_sync_check.set(Some((at, answer)));
                answer
            }
        }
    }
}

/// Reads both clocks at one moment. A busy machine can suspend us between the two, which would look
/// like a clock that was set, and cost a slot.
fn read_together<T>(monotonic: impl Fn() -> Instant, wall: impl Fn() -> T) -> (Instant, T) {
    loop {
        let at = monotonic();
        let wall_time = wall();
        if monotonic().duration_since(at) < READING_TIME_MAX {
            return (at, wall_time);
        }
    }
}

/// Blocks the thread. The node's tasks share one thread, and must await a timer instead.
pub fn sleep(duration: Duration) {
    smol::block_on(smol::Timer::after(duration));
}

pub fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The first fields of the kernel's `struct timex`, and room for the rest of its at most 208 bytes.
#[derive(Default)]
#[repr(C)]
struct Timex {
    _modes: c_uint,
    _offset: c_long,
    _freq: c_long,
    maxerror: c_long,
    _rest: [u64; 32],
}

unsafe extern "C" {
    fn adjtimex(timex: *mut Timex) -> c_int;
}

fn system_is_synchronised() -> bool {
    let mut timex = Timex::default();
    // SAFETY: the call writes a `struct timex`, for which there is room. Its first field, the
    // modes, is 0: nothing is set.
    let state = unsafe { adjtimex(&mut timex) };
    kernel_is_synchronised(state, timex.maxerror) || Path::new(SYNCHRONISED_FILE).exists()
}

/// Goes by the maximum error, as `timedatectl` does. The state only says whether `adjtimex` has
/// failed: chrony without `rtcsync` leaves it at "unsynchronised" for ever.
fn kernel_is_synchronised(state: c_int, maxerror: c_long) -> bool {
    state >= 0 && maxerror < UNSYNCHRONISED_ERROR_MICROS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "what it is compared with")]
    fn clocks_agree_with_those_of_the_standard_library() {
        let clock = SystemClock::start();
        let before = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let (first, second) = (clock.now(), clock.now());
        let after = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        assert!((milliseconds(before)..=milliseconds(after)).contains(&first.wall.0));
        assert!(second.mono >= first.mono);
        assert_eq!(second.synchronised, first.synchronised);
    }

    #[test]
    fn small_error_counts_although_the_kernel_says_unsynchronised() {
        const TIME_ERROR: c_int = 5;
        assert!(kernel_is_synchronised(TIME_ERROR, 20_000));
        assert!(!kernel_is_synchronised(TIME_ERROR, 16_000_000));
        assert!(!kernel_is_synchronised(-1, 0));
    }

    #[test]
    fn clock_stays_synchronised_when_the_time_server_is_gone() {
        let clock = SystemClock::start();
        let after = |seconds| clock.start + Duration::from_secs(seconds);
        assert!(!clock.synchronised(after(0), || false));
        assert!(clock.synchronised(after(1), || true));
        assert!(clock.synchronised(after(86_400), || false));
    }

    #[test]
    fn pause_between_the_two_readings_is_not_taken_for_a_set_clock() {
        let (start, seconds) = (SystemClock::start().start, Cell::new(0));
        let wall_after_pause = || {
            seconds.set(1);
            seconds.get()
        };
        let (at, wall) =
            read_together(|| start + Duration::from_secs(seconds.get()), wall_after_pause);
        assert_eq!(at.duration_since(start).as_secs(), wall);
    }
}
