//! Writes the call that ends a lease, when this machine's clock says so. Every server does, and the first counts.

use std::time::Duration;

use hypernode_kv::messages::{Command, Expiry};
use hypernode_runner::{Error, Space, now_ms};
use prost::Message;
use smol::{LocalExecutor, Timer};

/// Leases that are ended at once.
const AT_ONCE: usize = 256;
/// The longest sleep, since the clock may be set; and the pause after a failure.
const PAUSE_MS: u64 = 1_000;

/// Never ends.
pub async fn run<T>(space: &Space) -> T {
    loop {
        if let Err(error) = step(space).await {
            log::debug!("leases do not expire at present: {error}");
            Timer::after(Duration::from_millis(PAUSE_MS)).await;
        }
    }
}

async fn step(space: &Space) -> Result<(), Error> {
    let first = space.wait_for(|state| Ok(hypernode_kv::next_expiries(state, 1)?.pop())).await?;
    // No lease is shorter than this sleep, so none is missed.
    if let wait_ms @ 1.. = first.at_ms.saturating_sub(now_ms()) {
        Timer::after(Duration::from_millis(wait_ms.min(PAUSE_MS))).await;
        return Ok(());
    }
    let mut due: Vec<Expiry> =
        space.read(|state| hypernode_kv::next_expiries(state, AT_ONCE)).await?;
    due.retain(|it| it.at_ms <= now_ms());
    let executor = LocalExecutor::new();
    let call = |expiry| {
        executor.spawn(
            space.call(Command { expire: Some(expiry), ..Command::default() }.encode_to_vec()),
        )
    };
    let calls: Vec<_> = due.into_iter().map(call).collect();
    for call in calls {
        executor.run(call).await?;
    }
    Ok(())
}
