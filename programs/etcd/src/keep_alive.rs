//! One stream of keep-alives.
//!
//! etcd's Go client sends all its leases over one stream, and repeats each unanswered one twice a second. A renewal takes a seal, so one
//! after another would fall behind for good. So the stream is read ahead, all leases that wait share a record, and a repeat of a lease
//! that is under way gets the answer of that renewal.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_kv::Refusal;
use hypernode_kv::messages::{LeaseRequest, LeaseResponse};
use smol::LocalExecutor;
use smol::future::{FutureExt, poll_once};

use crate::wire::{Requests, Responses};

/// So many requests are read ahead.
const AHEAD_MAX: usize = 4_096;

/// The requests that have been read and not answered.
struct Stream {
    requests: Requests,
    /// Their leases, in the order in which they came.
    waiting: Vec<i64>,
    has_ended: bool,
}

/// Serves a stream until its client ends it. Each request gets one answer.
pub async fn run(
    requests: Requests,
    out: &Responses,
    renew: impl AsyncFn(i64) -> Result<LeaseResponse, Refusal>,
) -> Result<(), Refusal> {
    let (mut stream, tasks) =
        (Stream { requests, waiting: Vec::new(), has_ended: false }, LocalExecutor::new());
    while !stream.has_ended || !stream.waiting.is_empty() {
        if stream.waiting.is_empty() {
            stream.read_one().await?;
        }
        poll_once(stream.read_ahead::<()>()).await.transpose()?;
        let leases: BTreeSet<i64> = stream.waiting.iter().copied().collect();
        let renewals: Vec<_> = leases.into_iter().map(|id| (id, tasks.spawn(renew(id)))).collect();
        let all = async {
            let mut answers = BTreeMap::new();
            for (id, renewal) in renewals {
                answers.insert(id, renewal.await?);
            }
            Ok(answers)
        };
        let answers = tasks.run(all).or(stream.read_ahead()).await?;
        for id in std::mem::take(&mut stream.waiting) {
            match answers.get(&id) {
                Some(answer) => out.next(answer).await?,
                None => stream.waiting.push(id),
            }
        }
    }
    Ok(())
}

impl Stream {
    async fn read_one(&mut self) -> Result<(), Refusal> {
        match self.requests.next::<LeaseRequest>().await? {
            Some(lease) => self.waiting.push(lease.id),
            None => self.has_ended = true,
        }
        Ok(())
    }

    /// Returns only if the stream fails.
    async fn read_ahead<T>(&mut self) -> Result<T, Refusal> {
        while !self.has_ended && self.waiting.len() < AHEAD_MAX {
            self.read_one().await?;
        }
        smol::future::pending().await
    }
}
