//! Refuses requests that need a quorum while the member has none. The messages are those that etcd
//! gives when it has no leader, since clients compare them. The code `Unavailable` makes clients
//! try another member.
//!
//! A write that is refused with "no leader" has no effect. One that was already under way gets
//! "request timed out", and may still happen. A watch ends if it requires a leader, and otherwise
//! goes on when the quorum is back.
//!
//! A member needs a direct or relayed connection with enough voters for this. If a voter is off and
//! the connection with another one breaks, the member may refuse requests for up to six minutes
//! although the others can still seal.

use std::time::Duration;

use hypernode_http::timeout;
use hypernode_kv::messages::Query;
use hypernode_kv::{Code, Refusal};
use smol::future::{FutureExt, pending};

use crate::backend::Backend;

/// How long a backend that is no member itself may take to show that it reaches a quorum.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// The refusal of a request that has had no effect.
pub(crate) fn no_leader() -> Refusal {
    Refusal::with_etcd_prefix(Code::Unavailable, "no leader")
}

/// The refusal of a write that was under way, and may still happen.
pub(crate) fn write_interrupted() -> Refusal {
    let message = "request timed out, possibly due to connection lost";
    Refusal::with_etcd_prefix(Code::Unavailable, message)
}

/// Finds out whether there is a quorum now. The error names the cause.
pub(crate) async fn check(space: &dyn Backend) -> Result<(), Refusal> {
    if let Some(quorum) = space.quorum() {
        return Ok(quorum.check().await?);
    }
    let read = timeout(CHECK_TIMEOUT, space.query(Query { fresh: true, ..Query::default() })).await;
    match read {
        Some(found) => found.map(drop),
        None => Err(Refusal::new(Code::Unavailable, "no member answers in time")),
    }
}

/// Fails at once if the quorum was lost and is not back.
pub(crate) async fn require(space: &dyn Backend) -> Result<(), Refusal> {
    match space.quorum() {
        Some(quorum) => quorum.require().await.map_err(|_| no_leader()),
        None => Ok(()),
    }
}

/// Runs `work` while there is a quorum. If that is lost meanwhile, the error is `interrupted`.
pub(crate) async fn guard<T>(
    space: &dyn Backend,
    interrupted: fn() -> Refusal,
    work: impl Future<Output = Result<T, Refusal>>,
) -> Result<T, Refusal> {
    require(space).await?;
    let lost = async {
        match space.quorum() {
            Some(quorum) => drop(quorum.loss().await),
            None => pending().await,
        }
        Err(interrupted())
    };
    work.or(lost).await
}
