//! The clocks of the machine: wall time, monotonic time, and whether the kernel or systemd calls
//! the wall time synchronised (`docs/protocol.md` §3). What follows from that, the core decides.

#![allow(unsafe_code, reason = "the kernel's clock state is read by one call to the C library")]

use std::cell::Cell;
use std::ffi::c_int;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use hypernode_core::types::clock::{Monotonic, Now, Timestamp};

/// systemd-timesyncd makes this file at the first synchronisation since boot.
const SYNCHRONISED_FILE: &str = "/run/systemd/timesync/synchronized";
/// How long we cache whether the clock is synchronised.
const SYNC_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// What `adjtimex` returns when the clock is not synchronised.
const ADJTIMEX_UNSYNCHRONISED: c_int = 5;

/// The clocks of this process.
pub struct SystemClock {
    start: Instant,
    last_sync_check: Cell<Option<(Instant, bool)>>,
}

#[allow(clippy::disallowed_methods, reason = "here the clocks are read, for the whole node")]
impl SystemClock {
    /// Creates a clock whose monotonic time starts at zero.
    pub fn start() -> SystemClock {
        SystemClock { start: Instant::now(), last_sync_check: Cell::new(None) }
    }

    /// Reads the wall time, the monotonic time, and whether the wall time is synchronised.
    pub fn now(&self) -> Now {
        let at = Instant::now();
        // A clock before 1970 is as wrong as one in 1970.
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Now {
            wall: Timestamp(milliseconds(wall)),
            mono: Monotonic(milliseconds(at.duration_since(self.start))),
            synchronised: self.synchronised(at),
        }
    }

    fn synchronised(&self, at: Instant) -> bool {
        match self.last_sync_check.get() {
            Some((checked, answer)) if at.duration_since(checked) < SYNC_CHECK_INTERVAL => answer,
            _ => {
                let answer = Path::new(SYNCHRONISED_FILE).exists() || kernel_is_synchronised();
                self.last_sync_check.set(Some((at, answer)));
                answer
            }
        }
    }
}

/// Blocks the thread. The node's tasks share one thread, and must await a timer instead.
pub(crate) fn sleep(duration: Duration) {
    smol::block_on(smol::Timer::after(duration));
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// A buffer for the kernel's `struct timex`, whose size varies but is at most 208 bytes.
#[repr(C, align(8))]
struct Timex([u8; 512]);

unsafe extern "C" {
    fn adjtimex(timex: *mut Timex) -> c_int;
}

fn kernel_is_synchronised() -> bool {
    let mut timex = Timex([0; 512]);
    // SAFETY: the call writes a `struct timex`, for which there is room. Its first field, the
    // modes, is 0: nothing is set. All that is read of it is the return value.
    let state = unsafe { adjtimex(&mut timex) };
    (0..ADJTIMEX_UNSYNCHRONISED).contains(&state)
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
}
