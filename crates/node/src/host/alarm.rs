//! A timer for a loop that begins to wait again after each event.
//!
//! Each new timer wakes the reactor's thread, which has to learn of it. So the timer is kept between
//! two waits, for as long as its time stays the same.

use std::cell::RefCell;
use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::Instant;

use smol::Timer;
use smol::future::FutureExt;

/// The timer of the last wait that has not ended, with its time.
#[derive(Default)]
pub(crate) struct Alarm(RefCell<Option<(Instant, Timer)>>);

impl Alarm {
    /// Waits until `at`. Cancel-safe. Only one task may wait here.
    pub(crate) async fn wait_until(&self, at: Instant) {
        poll_fn(|context| self.poll_until(at, context)).await;
    }

    fn poll_until(&self, at: Instant, context: &mut Context<'_>) -> Poll<()> {
        let mut kept = self.0.borrow_mut();
        kept.take_if(|(set_to, _)| *set_to != at);
        let (_, timer) = kept.get_or_insert_with(|| (at, Timer::at(at)));
        ready!(timer.poll(context));

        // A timer fires only once.
        *kept = None;
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use smol::future::{block_on, poll_once};

    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "timers go by this clock")]
    fn alarm_goes_by_the_time_of_each_wait() {
        let alarm = Alarm::default();
        let past = Instant::now();
        let future = past + Duration::from_secs(3_600);

        let is_due = |at| block_on(poll_once(alarm.wait_until(at))).is_some();
        assert_eq!(
            [future, future, past, past, future].map(is_due),
            [false, false, true, true, false]
        );
    }
}
