//! Ends the requests of a client whose token is revoked while they run.

use std::task::Poll;
use std::time::Duration;

use hypernode_kv::{Code, Refusal};
use smol::Timer;
use smol::future::{FutureExt, poll_fn};
use smol::stream::StreamExt;

use crate::service::{Access, Client, Service};

/// How often the token of a request is checked while nothing happens.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// etcd's refusal of a wrong token. Its clients log in again when they get it.
pub(crate) fn invalid_token() -> Refusal {
    Refusal::with_etcd_prefix(Code::Unauthenticated, "invalid auth token")
}

/// Runs `work` until the client loses some of its access, and then fails with `interrupted`. The
/// token is checked whenever the task wakes, so `work` sees nothing that happens after that.
pub(crate) async fn guard<T>(
    service: &Service,
    client: Client<'_>,
    interrupted: fn() -> Refusal,
    work: impl Future<Output = Result<T, Refusal>> + Unpin,
) -> Result<T, Refusal> {
    if client.token.is_none() {
        return work.await;
    }
    let mut earlier = Access::None;
    let mut ticks = Timer::interval(IDLE_CHECK_INTERVAL);
    let revoked = poll_fn(|context| {
        // Polling until the timer is pending makes it wake this task at its next tick.
        while ticks.poll_next(context).is_ready() {}
        let access = service.access_level(client);
        let has_lost_access = access < earlier;
        earlier = access;
        if has_lost_access { Poll::Ready(Err(interrupted())) } else { Poll::Pending }
    });
    revoked.or(work).await
}
