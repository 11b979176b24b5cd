//! Tries the addresses of one host side by side, so that a dead one costs little time (RFC 8305).

use std::net::{SocketAddr, TcpStream};
use std::task::Poll;
use std::time::{Duration, Instant};

use smol::future::{self, FutureExt};
use smol::{Async, Timer};

use super::until;

/// How long an address may take before the next one is tried beside it.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(250);

/// The address that is the first to accept a connection.
pub async fn first_reachable(all: &[SocketAddr], deadline: Instant) -> Option<SocketAddr> {
    let connected = first_success(all, deadline, |address| async move {
        Async::<TcpStream>::connect(address).await.map(|_| address)
    });
    connected.await.ok()
}

/// Tries all addresses, each a little after the one before. Returns the first success, or else the
/// first failure. The error is `None` if no attempt has ended in time.
pub async fn first_success<T, E, F: Future<Output = Result<T, E>>>(
    addresses: &[SocketAddr],
    deadline: Instant,
    attempt: impl Fn(SocketAddr) -> F,
) -> Result<T, Option<E>> {
    let attempt = &attempt;
    let mut attempts = Vec::new();
    for (position, &address) in (0_u32..).zip(addresses) {
        attempts.push(Box::pin(async move {
            Timer::after(NEXT_ADDRESS_DELAY * position).await;
            attempt(address).await
        }));
    }

    let mut success = None;
    let mut failure = None;
    let race = future::poll_fn(|context| {
        attempts.retain_mut(|attempt| {
            match attempt.poll(context) {
                Poll::Pending => return true,
                Poll::Ready(Ok(value)) => success = Some(value),
                Poll::Ready(Err(error)) => {
                    failure.get_or_insert(error);
                }
            }
            false
        });
        if success.is_some() || attempts.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    });
    until(deadline, race).await;
    success.ok_or(failure)
}
