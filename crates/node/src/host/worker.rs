//! Runs work that blocks or computes for long on another thread, so that it delays no block or vote.
//!
//! `smol::unblock` would do that too, and so would `async_net::resolve`, which uses it. But a thread
//! of their pool never ends, and wakes twice a second while it has nothing to do. So here each piece
//! of work gets a thread that ends with it. In a node, only this module and the check of the
//! database may start threads.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::{Arc, mpsc};

use smol::channel;
use smol::lock::{Mutex, Semaphore};

/// The most threads that we start at a time. Further work goes to smol's pool, which has a queue.
const THREADS_MAX: usize = 32;

static THREAD_PERMITS: Semaphore = Semaphore::new(THREADS_MAX);

type Work = Box<dyn FnOnce() + Send>;

/// Begins `work` on another thread, and does not wait for it.
#[allow(clippy::disallowed_methods, reason = "the pool waits until a thread can be had")]
pub fn detach(work: impl FnOnce() + Send + 'static) {
    if let Err(work) = start_thread(Box::new(work)) {
        smol::unblock(work).detach();
    }
}

/// Runs `work` on another thread. Work that has begun goes on even if the future is dropped.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, result) = channel::bounded(1);
    detach(move || {
        // The caller may have stopped waiting.
        let _ = sender.try_send(work());
    });
    result.recv().await.expect("work that does not panic sends its result")
}

/// Runs `work` once no other work with this `turn` runs. The thread holds the turn, because work
/// that has begun goes on even if its client hangs up.
pub async fn run_in_turn<T: Send + 'static>(
    turn: &Arc<Mutex<()>>,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let guard = turn.lock_arc().await;
    run(move || {
        let _guard = guard;
        work()
    })
    .await
}

/// Asks the C library for the addresses of a host. An IP address needs no thread.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }
    let target = (host.to_owned(), port);
    run(move || target.to_socket_addrs().map(Vec::from_iter)).await
}

/// Gives the work back if we have too many threads, or the system has none left.
#[allow(clippy::disallowed_methods, reason = "the work blocks")]
fn start_thread(work: Work) -> Result<(), Work> {
    let Some(permit) = THREAD_PERMITS.try_acquire() else { return Err(work) };

    // A thread that fails to start drops all that it was given. So it gets the work afterwards.
    let (sender, receiver) = mpsc::sync_channel::<Work>(1);
    let started = std::thread::Builder::new().name("worker".to_owned()).spawn(move || {
        let _permit = permit;
        if let Ok(work) = receiver.recv() {
            work();
        }
    });
    if started.is_err() {
        return Err(work);
    }
    sender.send(work).map_err(|unsent| unsent.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_is_done_while_all_own_threads_are_busy() {
        let (release, released) = channel::bounded::<()>(1);
        for _ in 0..THREADS_MAX {
            let released = released.clone();
            detach(move || released.recv_blocking().unwrap_or_default());
        }

        assert_eq!(smol::block_on(run(|| 7)), 7);
        drop(release);
    }
}
