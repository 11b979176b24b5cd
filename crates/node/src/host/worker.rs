//! Runs long computations on another thread, so that they delay no block or vote.
//!
//! Name lookups, `smol::fs`, `unblock` and `smol::spawn` start threads. In a node, only the
//! resolver, the check of the database and this module may do that.

use std::sync::Arc;

use smol::lock::Mutex;

/// Runs `work` once no other work with this `turn` runs. The thread holds the turn, because work
/// that has begun goes on even if its client hangs up.
#[allow(clippy::disallowed_methods, reason = "a small board computes this for seconds")]
pub async fn run_in_turn<T: Send + 'static>(
    turn: &Arc<Mutex<()>>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let guard = turn.lock_arc().await;
    smol::unblock(move || {
        let _guard = guard;
        work()
    })
    .await
}
