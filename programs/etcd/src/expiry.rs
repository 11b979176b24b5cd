//! Runs the timers of the leases (`timers.rs` in the store), and writes what they order. Every server does, and the first end counts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use hypernode_kv::messages::Command;
use hypernode_kv::{Order, Reader, Timers};
use hypernode_runner::http::within;
use hypernode_runner::{Error, Space};
use prost::Message;
use smol::future::FutureExt;
use smol::{LocalExecutor, Timer};

/// The pause between two looks at the leases.
const LOOK_PAUSE: Duration = Duration::from_millis(250);
/// The pause after a failure, and between two looks at whether to ask for a quorum.
const PAUSE: Duration = Duration::from_millis(500);
/// Voters that take longer to answer are no quorum.
const QUORUM_TIME: Duration = Duration::from_secs(3);
/// An end that has found no place in a record by then is given up. It would be out of date.
const END_TIME: Duration = Duration::from_secs(10);

/// This machine's monotonic clock, in milliseconds.
#[derive(Clone, Copy)]
pub struct Clock(Instant);

struct Expirer<'a> {
    space: &'a Space,
    reader: Arc<Reader>,
    clock: Clock,
}

#[allow(clippy::disallowed_methods, reason = "the store sees it only as a sealed call")]
impl Clock {
    pub fn start() -> Clock {
        Clock(Instant::now())
    }

    pub fn now(self) -> u64 {
        u64::try_from(self.0.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

/// A reader with new timers.
pub fn reader() -> Arc<Reader> {
    Arc::new(Reader::new(Timers::new(getrandom::u64().unwrap_or_default())))
}

/// Never ends.
pub async fn run<T>(space: &Space, reader: Arc<Reader>, clock: Clock) -> T {
    let (expirer, writes) = (Expirer { space, reader, clock }, LocalExecutor::new());
    let count = async {
        loop {
            if let Err(error) = expirer.step(&writes).await {
                log::debug!("leases do not expire at present: {error}");
                Timer::after(PAUSE).await;
            }
        }
    };
    writes.run(count.or(expirer.ask_for_quorum())).await
}

impl Expirer<'_> {
    async fn step<'a>(&'a self, writes: &LocalExecutor<'a>) -> Result<(), Error> {
        let (reader, clock) = (Arc::clone(&self.reader), self.clock);
        if self.reader.with_timers(|timers| timers.is_empty()) {
            self.space.wait_for(|state| Ok(hypernode_kv::next_expiries(state, 1)?.pop())).await?;
        }
        let look =
            self.space.read(move |state| reader.with_timers(|it| it.look(state, clock.now())));
        look.await?;
        match self.reader.with_timers(|timers| timers.order(clock.now())) {
            Some(Order::Barrier(since)) => writes.spawn(self.confirm(since)).detach(),
            Some(Order::End(ends)) => {
                for end in ends {
                    let call = Command { expire: Some(end), ..Command::default() }.encode_to_vec();
                    writes.spawn(within(END_TIME, self.space.call(call))).detach();
                }
            }
            Some(_) | None => {}
        }
        Timer::after(LOOK_PAUSE).await;
        Ok(())
    }

    async fn confirm(&self, since: u64) {
        let is_moot = async {
            while self.reader.with_timers(|timers| timers.awaits_barrier(since)) {
                Timer::after(PAUSE).await;
            }
            None
        };
        let written = async { Some(self.space.barrier().await) }.or(is_moot).await;
        self.reader.with_timers(|timers| match written {
            Some(Ok(())) => timers.barrier_has_run(since, self.clock.now()),
            Some(Err(_)) => timers.note_quorum(false, self.clock.now()),
            None => {}
        });
    }

    async fn ask_for_quorum<T>(&self) -> T {
        let mut asked_at = 0;
        loop {
            Timer::after(PAUSE).await;
            if self.reader.with_timers(|timers| timers.wants_quorum(asked_at, self.clock.now())) {
                asked_at = self.clock.now();
                let has_answered = within(QUORUM_TIME, self.space.ask_quorum()).await.is_ok();
                self.reader
                    .with_timers(|timers| timers.note_quorum(has_answered, self.clock.now()));
            }
        }
    }
}
