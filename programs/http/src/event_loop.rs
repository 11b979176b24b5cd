//! Waits for a thread's busy sockets and timers with one system call.
//!
//! smol's reactor is made for any number of threads. Each of its waits takes five system calls, a
//! socket is registered again after each event, each new timer interrupts the wait, and a second
//! thread keeps checking on the first. For a small frame that costs more than the frame itself.
//!
//! So a thread that handles frames runs its smol executor with [`run`]. It then has an
//! edge-triggered epoll of its own, which serves its [`Socket`]s and [`Timer`]s. smol's types work
//! there as everywhere, and are good enough for what is rare. On any other thread, our two types
//! fall back to smol's reactor.
//!
//! Within [`run`], block only with [`block_on`], since no other function drives this reactor.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use smol::LocalExecutor;
use smol::future::{FutureExt, yield_now};

mod reactor;
mod socket;
#[cfg(test)]
mod tests;
mod timer;

use reactor::Reactor;
pub use socket::Socket;
pub use timer::{HyperTimer, Timer};

/// How long tasks may keep each other busy until sockets and timers are looked at again.
const TIME_SLICE: Duration = Duration::from_millis(2);

/// Runs the tasks of an executor on this thread until `future` has completed.
pub fn run<T>(executor: &LocalExecutor<'_>, future: impl Future<Output = T>) -> T {
    let tasks = async {
        loop {
            executor.tick().await;
            let end = now() + TIME_SLICE;
            while executor.try_tick() {
                if now() >= end {
                    yield_now().await;
                    break;
                }
            }
        }
    };
    block_on(future.or(tasks))
}

/// Blocks this thread until `future` has completed. Calls may be nested.
pub fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    // This fails only if the process has run out of files.
    let Ok(entered) = Reactor::enter() else { return smol::block_on(future) };
    let waker = Waker::from(Arc::clone(&entered.reactor));
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
        entered.reactor.wait();
    }
}

#[allow(clippy::disallowed_methods, reason = "timers need a clock")]
fn now() -> Instant {
    Instant::now()
}
