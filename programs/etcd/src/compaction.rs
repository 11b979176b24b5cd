//! Writes the calls that compact the history by age. Any server may do this, and the shortest
//! retention among the members counts.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use hypernode_kv::messages::{Command, CompactionRequest};
use hypernode_kv::{CompactionSchedule, Retention, write_timeout};
use hypernode_runner::http::within;
use hypernode_runner::{Error, Space};
use prost::Message;
use smol::Timer;

use crate::expiry::Clock;

/// Compacts for ever. The caller may choose `T`, since this never returns.
pub(crate) async fn run<T>(space: &Space, retention: Retention, clock: Clock) -> T {
    let Some(schedule) = CompactionSchedule::new(retention) else {
        return smol::future::pending().await;
    };
    let interval = schedule.interval();
    let schedule = Arc::new(Mutex::new(schedule));
    loop {
        // Another member may have been quicker, and any other failure is tried again.
        if let Err(error) = compact_if_due(space, Arc::clone(&schedule), clock).await {
            log::debug!("the history is not compacted at present: {error}");
        }
        Timer::after(interval).await;
    }
}

async fn compact_if_due(
    space: &Space,
    schedule: Arc<Mutex<CompactionSchedule>>,
    clock: Clock,
) -> Result<(), Error> {
    let due_revision = space.read(move |state| {
        let mut schedule = schedule.lock().unwrap_or_else(PoisonError::into_inner);
        schedule.poll(state, Duration::from_millis(clock.now()))
    });
    let Some(revision) = due_revision.await? else { return Ok(()) };
    let compact = Some(CompactionRequest { revision });
    let call = Command { compact, ..Command::default() }.encode_to_vec();
    within(write_timeout(call.len()), space.call(call)).await.map(drop)
}
