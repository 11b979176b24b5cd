//! One stream of keep-alives.
//!
//! etcd's Go client sends all its leases over one stream, and repeats each unanswered one twice a second. A renewal takes a seal, so one
//! after another would fall behind for good. So the stream is read ahead, the renewals that wait share a record, and a repeat of a lease
//! that is under way gets the answer of that renewal.
//!
//! Each answer leaves as soon as its renewal has run, whatever the order of the requests. A client counts the time of its lease from
//! the answer, so one that waited for other leases would promise too much.

use std::collections::BTreeMap;

use hypernode_kv::Refusal;
use hypernode_kv::messages::{LeaseRequest, LeaseResponse};
use smol::future::{FutureExt, pending};
use smol::{LocalExecutor, channel};

use crate::wire::{Requests, Responses};

/// So many leases of one stream are renewed at a time.
const LEASES_MAX: usize = 4_096;

enum Next {
    Asked(Option<LeaseRequest>),
    Renewed(i64, LeaseResponse),
}

/// Serves a stream until its client ends it. Each request gets one answer.
pub async fn run(
    mut requests: Requests,
    out: &Responses,
    renew: impl AsyncFn(i64) -> Result<LeaseResponse, Refusal>,
) -> Result<(), Refusal> {
    let ((done, results), renew) = (channel::bounded(LEASES_MAX), &renew);
    // For each lease that is under way, how many requests wait for it.
    let (mut under_way, mut has_ended) = (BTreeMap::<i64, u64>::new(), false);
    let tasks = LocalExecutor::new();
    while !has_ended || !under_way.is_empty() {
        let renewed = async {
            let (id, result): (i64, Result<_, Refusal>) =
                results.recv().await.expect("we hold a sender");
            Ok(Next::Renewed(id, result?))
        };
        let asked = async {
            match has_ended || under_way.len() >= LEASES_MAX {
                true => pending().await,
                false => requests.next().await.map(Next::Asked),
            }
        };
        match tasks.run(renewed.or(asked)).await? {
            Next::Asked(None) => has_ended = true,
            Next::Asked(Some(LeaseRequest { id, .. })) => {
                let waiting = under_way.entry(id).or_default();
                *waiting += 1;
                if *waiting == 1 {
                    let done = done.clone();
                    tasks.spawn(async move { _ = done.send((id, renew(id).await)).await }).detach();
                }
            }
            Next::Renewed(id, answer) => {
                for _ in 0..under_way.remove(&id).unwrap_or_default() {
                    out.next(&answer).await?;
                }
            }
        }
    }
    Ok(())
}
