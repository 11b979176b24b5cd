//! The timer of the driver's loop.
//!
//! Setting a timer interrupts smol's reactor, and the loop waits a dozen times for one write. So the
//! timer stays set from one wait to the next, and is only ever moved to an earlier time.

use std::time::Duration;

use hypernode_core::types::clock::Monotonic;
use smol::Timer;

pub(super) struct Alarm {
    timer: Timer,
    /// When the timer expires. `None` if it is not set.
    expires_at: Option<Monotonic>,
}

impl Alarm {
    pub(super) fn new() -> Alarm {
        Alarm { timer: Timer::never(), expires_at: None }
    }

    /// Waits for `time` at most. It ends sooner if an earlier wait was cancelled, and would have
    /// ended sooner. The core may be woken early, and then does nothing.
    pub(super) async fn wait(&mut self, now: Monotonic, time: Duration) {
        if time.is_zero() {
            return;
        }
        let end = now.plus(u64::try_from(time.as_millis()).unwrap_or(u64::MAX));
        if self.expires_at.is_none_or(|it| end < it) {
            self.timer.set_after(time);
            self.expires_at = Some(end);
        }
        (&mut self.timer).await;
        self.expires_at = None;
    }
}

#[cfg(test)]
mod tests {
    use smol::future::poll_once;

    use super::*;

    #[test]
    fn alarm_rings_at_the_earliest_time_asked_for_and_only_once() {
        let (now, short, long) = (Monotonic(0), Duration::from_millis(20), Duration::from_secs(60));
        let test = async {
            for [first, second] in [[short, long], [long, short]] {
                let mut alarm = Alarm::new();
                if poll_once(alarm.wait(now, first)).await.is_none() {
                    alarm.wait(now, second).await;
                }
                assert_eq!(poll_once(alarm.wait(now, long)).await, None);
                assert_eq!(alarm.expires_at, Some(Monotonic(60_000)));
            }
        };
        assert_eq!(smol::block_on(hypernode_http::timeout(long / 2, test)), Some(()));
    }
}
