//! Drives the store's lease timers, and writes the calls that expire leases. Every server does
//! this, and the first call to be sealed takes effect.
//!
//! One member's word is enough, since any member may revoke a lease anyway.
//!
//! Keep-alives are sealed writes. Confirming them outside the chain would save disk writes, but
//! would need quorums that survive changes of members and lost outboxes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hypernode_kv::{LeaseAction, LeaseTimers, QueryEngine};
use hypernode_runner::http::within;
use hypernode_runner::{Error, Space};
use smol::future::FutureExt;
use smol::{LocalExecutor, Timer};

/// The pause between two scans of the leases.
const SCAN_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after a failure, and between two polls of the timers' state.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// If the voters take longer than this to answer, we assume that there is no quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(3);
/// An expiry call that is still queued after this time is dropped, since it would be out of date.
const EXPIRY_CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// This machine's monotonic clock, in milliseconds.
#[derive(Clone, Copy)]
pub(crate) struct Clock(Instant);

struct LeaseExpirer<'a> {
    space: &'a Space,
    reader: Arc<QueryEngine>,
    clock: Clock,
}

#[allow(clippy::disallowed_methods, reason = "the store sees it only as a sealed call")]
impl Clock {
    pub(crate) fn start() -> Clock {
        Clock(Instant::now())
    }

    pub(crate) fn now(self) -> u64 {
        u64::try_from(self.0.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

pub(crate) fn new_query_reader() -> Arc<QueryEngine> {
    Arc::new(QueryEngine::new(LeaseTimers::new(getrandom::u64().unwrap_or_default())))
}

/// Expires leases for ever. The caller may choose `T`, since this never returns.
pub(crate) async fn run<T>(space: &Space, engine: Arc<QueryEngine>, clock: Clock) -> T {
    let expirer = LeaseExpirer { space, reader: engine, clock };
    let writes = LocalExecutor::new();
    let expire = async {
        loop {
            if let Err(error) = expirer.scan_and_expire(&writes).await {
                log::debug!("leases do not expire at present: {error}");
                Timer::after(POLL_INTERVAL).await;
            }
        }
    };
    writes.run(expire.or(expirer.monitor_quorum())).await
}

impl LeaseExpirer<'_> {
    async fn scan_and_expire<'a>(&'a self, writes: &LocalExecutor<'a>) -> Result<(), Error> {
        let engine = Arc::clone(&self.reader);
        let clock = self.clock;
        if self.reader.with_timers(|timers| timers.is_empty()) {
            self.space.wait_for(|state| Ok(hypernode_kv::next_expiries(state, 1)?.pop())).await?;
        }
        let scan = self
            .space
            .read(move |state| engine.with_timers(|timers| timers.scan(state, clock.now())));
        scan.await?;
        match self.reader.with_timers(|timers| timers.next_action(clock.now())) {
            Some(LeaseAction::Barrier(since)) => writes.spawn(self.write_barrier(since)).detach(),
            Some(LeaseAction::Expire(calls)) => {
                for call in calls {
                    writes.spawn(within(EXPIRY_CALL_TIMEOUT, self.space.call(call))).detach();
                }
            }
            Some(_) | None => {}
        }
        Timer::after(SCAN_INTERVAL).await;
        Ok(())
    }

    async fn write_barrier(&self, since: u64) {
        let cancelled = async {
            while self.reader.with_timers(|timers| timers.awaits_barrier(since)) {
                Timer::after(POLL_INTERVAL).await;
            }
            None
        };
        let written = async { Some(self.space.write_barrier().await) }.or(cancelled).await;
        self.reader.with_timers(|timers| match written {
            Some(Ok(())) => timers.on_barrier_done(since, self.clock.now()),
            Some(Err(_)) => timers.on_quorum_check(false, self.clock.now()),
            None => {}
        });
    }

    async fn monitor_quorum<T>(&self) -> T {
        loop {
            Timer::after(POLL_INTERVAL).await;
            if self.reader.with_timers(|timers| timers.poll_quorum_check(self.clock.now())) {
                let has_answered =
                    within(QUORUM_TIMEOUT, self.space.check_quorum_reachable()).await.is_ok();
                self.reader
                    .with_timers(|timers| timers.on_quorum_check(has_answered, self.clock.now()));
            }
        }
    }
}
