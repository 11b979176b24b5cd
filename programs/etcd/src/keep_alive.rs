//! Serves one stream of keep-alives.
//!
//! etcd's Go client sends all its leases over one stream, and repeats each unanswered request twice
//! a second. A renewal waits for a seal, so a server that renewed one lease after another would
//! never catch up. Instead we read ahead in the stream, and the waiting renewals share a record. A
//! repeated request for a lease that is being renewed gets the answer of that renewal.
//!
//! Each answer leaves as soon as its renewal has run, whatever the order of the requests. A client
//! counts the time of its lease from the answer, so an answer that waited for other leases would
//! promise more time than is left.
//!
//! A member that cannot write, for example because its clock is behind, refuses a renewal at once.
//! Renewals overtake its other writes, except the records that it took before its first renewal.

use std::collections::BTreeMap;

use hypernode_kv::Refusal;
use hypernode_kv::messages::{LeaseRequest, LeaseResponse};
use smol::future::{FutureExt, pending};
use smol::{LocalExecutor, channel};

use crate::wire::{RequestReader, ResponseWriter};

/// How many leases of one stream can be in renewal at once.
const RENEWALS_PER_STREAM_MAX: usize = 4_096;

enum Wakeup {
    Request(Option<LeaseRequest>),
    Renewed(i64, LeaseResponse),
}

/// Serves a stream until its client ends it. Each request gets one answer.
pub(crate) async fn run(
    mut requests: RequestReader,
    out: &ResponseWriter,
    renew: impl AsyncFn(i64) -> Result<LeaseResponse, Refusal>,
) -> Result<(), Refusal> {
    let (result_sender, results) = channel::bounded(RENEWALS_PER_STREAM_MAX);
    let renew = &renew;
    // Maps each lease that is being renewed to the number of requests that wait for it.
    let mut in_flight = BTreeMap::<i64, u64>::new();
    let mut has_ended = false;
    let tasks = LocalExecutor::new();
    while !has_ended || !in_flight.is_empty() {
        let renewed = async {
            let (id, result): (i64, Result<_, Refusal>) =
                results.recv().await.expect("we hold a sender");
            Ok(Wakeup::Renewed(id, result?))
        };
        let request = async {
            if has_ended || in_flight.len() >= RENEWALS_PER_STREAM_MAX {
                pending().await
            } else {
                requests.next().await.map(Wakeup::Request)
            }
        };
        match tasks.run(renewed.or(request)).await? {
            Wakeup::Request(None) => has_ended = true,
            Wakeup::Request(Some(LeaseRequest { id, .. })) => {
                let waiting = in_flight.entry(id).or_default();
                *waiting += 1;
                if *waiting == 1 {
                    let result_sender = result_sender.clone();
                    let renewal = async move {
                        let result = renew(id).await;
                        let _ = result_sender.send((id, result)).await;
                    };
                    tasks.spawn(renewal).detach();
                }
            }
            Wakeup::Renewed(id, answer) => {
                for _ in 0..in_flight.remove(&id).unwrap_or_default() {
                    out.send_streamed(&answer).await?;
                }
            }
        }
    }
    Ok(())
}
