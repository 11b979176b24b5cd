//! The thread of a gateway: stores the calls that come, hands them to members group by group, and
//! publishes epochs.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use hypernode_http::signal::WakeSignal;
use hypernode_kv::messages::{Found, Query};
use hypernode_kv::{Store, write_timeout};
use hypernode_runner::ranges::{self, CallGroup, Epoch, GroupResult, Outcome};
use hypernode_runner::{CALL_BYTES_MAX, Error, Fault, Program};
use prost::Message;
use serde::de::DeserializeOwned;
use serde_json::Value;
use smol::Timer;
use smol::channel::{Receiver, Sender};
use smol::future::FutureExt;

use crate::coordinator::CoordinatorClient;
use crate::journal::{Head, IdempotencyKeyHash, Journal};
use crate::renewals::WaitingRenewals;
use crate::servers::FailoverServers;

/// How long a member may take before the next is asked. The time doubles when none answers.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);
const ANSWER_TIMEOUT_MAX: Duration = Duration::from_secs(32);
/// How long a member may take to answer a read before the next one is asked.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(6);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// The members, and the key space that they are asked about.
pub(crate) struct MemberClient {
    pub servers: FailoverServers,
    pub space: String,
    /// The reason why writes cannot be delivered at present, if any.
    pub stall_reason: Mutex<Option<String>>,
}

impl MemberClient {
    pub(crate) fn url_path(&self, route: &str) -> String {
        format!("/v1/kv/{route}?space={}", self.space)
    }

    pub(crate) fn set_stall_reason(&self, why: Option<String>) {
        *self.stall_reason.lock().unwrap_or_else(PoisonError::into_inner) = why;
    }

    pub(crate) async fn fetch_epoch(&self) -> Result<Epoch, Error> {
        self.fetch_epoch_document().await
    }

    /// How many calls of a range have run, counting all that are final at any member.
    async fn count_calls_run(&self, range: u64) -> Result<u64, Error> {
        let fresh = Some(Query { fresh: true, ..Query::default() }.encode_to_vec().into());
        let (member, found) =
            self.servers.ask(&self.url_path("query"), fresh, READ_TIMEOUT).await?;
        if !Found::decode(found).is_ok_and(|found| found.refusal.is_empty()) {
            self.servers.fail_over_from(member);
            return Err(Error::Unavailable("a member cannot tell whether it is up to date".into()));
        }
        let (other, epoch) = self.servers.ask(&self.url_path("epoch"), None, READ_TIMEOUT).await?;
        match serde_json::from_slice::<Epoch>(&epoch) {
            Ok(epoch) if other == member => Ok(epoch.ranges.get(&range).copied().unwrap_or(0)),
            Ok(_) | Err(_) => {
                Err(Error::Unavailable("a member has not said which writes have run".into()))
            }
        }
    }

    /// The longest call that the members take.
    pub(crate) async fn fetch_call_bytes_max(&self) -> Result<usize, Error> {
        let document: Value = self.fetch_epoch_document().await?;
        let bytes =
            document["call_bytes_max"].as_u64().and_then(|bytes| usize::try_from(bytes).ok());
        bytes.ok_or_else(|| {
            Error::Unavailable("a member has not said how long a call may be".into())
        })
    }

    async fn fetch_epoch_document<T: DeserializeOwned>(&self) -> Result<T, Error> {
        let (_, answer) = self.servers.ask(&self.url_path("epoch"), None, READ_TIMEOUT).await?;
        serde_json::from_slice(&answer).map_err(|error| Error::Unavailable(error.to_string()))
    }
}

/// A call that waits to be written to the journal, with the channels that answer its client.
pub(crate) struct Submission {
    pub key: Option<IdempotencyKeyHash>,
    pub call: Vec<u8>,
    /// The lease that the call renews, if it may overtake earlier calls.
    pub lease: Option<i64>,
    pub stored: Sender<Result<u64, Error>>,
    pub result: Sender<Outcome>,
}

pub(crate) struct Worker<'a> {
    journal: RefCell<Journal>,
    nodes: &'a MemberClient,
    etcd: Option<FailoverServers>,
    /// The clients that wait for a result, by call number.
    waiters_by_call: RefCell<BTreeMap<u64, Vec<Sender<Outcome>>>>,
    renewals: WaitingRenewals,
    calls_stored: WakeSignal,
    calls_confirmed: WakeSignal,
}

impl<'a> Worker<'a> {
    pub(crate) fn new(
        journal: Journal,
        nodes: &'a MemberClient,
        etcd: Option<FailoverServers>,
    ) -> Worker<'a> {
        Worker {
            journal: RefCell::new(journal),
            nodes,
            etcd,
            waiters_by_call: RefCell::default(),
            renewals: WaitingRenewals::default(),
            calls_stored: WakeSignal::default(),
            calls_confirmed: WakeSignal::default(),
        }
    }

    /// Runs until the channel of submissions closes, or a fault stops the gateway.
    /// `is_trusted` says that the operator vouches for the journal being the newest.
    pub(crate) async fn run(
        &self,
        submissions: &Receiver<Submission>,
        is_trusted: bool,
    ) -> Result<(), Fault> {
        let may_be_old = !is_trusted && !self.journal.borrow().is_new;
        let unchecked = if may_be_old { Some(self.journal.borrow().head.clone()) } else { None };
        self.send_journaled_calls(unchecked)
            .or(self.publish_epochs())
            .or(self.renewals.overtake(
                &self.nodes.servers,
                &self.nodes.url_path("renewals"),
                ANSWER_TIMEOUT,
            ))
            .or(self.journal_submissions(submissions))
            .await
    }

    async fn journal_submissions(&self, submissions: &Receiver<Submission>) -> Result<(), Fault> {
        while let Ok(first) = submissions.recv().await {
            let more = std::iter::from_fn(|| submissions.try_recv().ok());
            let all: Vec<_> = std::iter::once(first).chain(more.take(ranges::GROUP_MAX)).collect();
            let numbers = self
                .journal
                .borrow_mut()
                .add(all.iter().map(|submission| (submission.key, &submission.call[..])))?;
            for (submission, stored) in all.into_iter().zip(numbers) {
                // Its client may have gone.
                let _ = submission.stored.try_send(stored.clone().map(|(number, _)| number));
                match stored {
                    Ok((_, Some(outcome))) => _ = submission.result.try_send(outcome),
                    Ok((number, None)) => self.add_waiter(number, submission),
                    Err(_) => {}
                }
            }
            self.calls_stored.raise();
            smol::future::yield_now().await;
        }
        Ok(())
    }

    fn add_waiter(&self, number: u64, Submission { lease, result, .. }: Submission) {
        if let Some(lease) = lease {
            self.renewals.add(number, lease, result.clone());
        }
        let mut waiting = self.waiters_by_call.borrow_mut();
        let clients = waiting.entry(number).or_default();
        clients.retain(|client| !client.is_closed());
        clients.push(result);
    }

    /// `unchecked` is the journal's head at the start, if it may be that of a backup.
    async fn send_journaled_calls(&self, mut unchecked: Option<Head>) -> Result<(), Fault> {
        loop {
            let head = self.journal.borrow().head.clone();
            let Some(range) = head.range else {
                let range = self.retry_while_stalled("no range is leased yet", async || {
                    self.coordinator().allocate_range_id(head.owner).await
                });
                let range = range.await;
                log::info!("the gateway has range {range}");
                self.journal.borrow_mut().set_range_id(Some(range))?;
                continue;
            };
            if head.done == head.next {
                self.calls_stored.wait().await;
                continue;
            }
            let group = self.journal.borrow().next_unconfirmed_group(range)?;
            if let Some(at_start) = unchecked.take() {
                self.check_not_restored(range, &at_start).await?;
            }
            self.renewals.set_held_up(!group.calls.iter().all(|call| Store::is_urgent(call)));
            match self.send_group(&group, true).await {
                GroupResult::All(outcomes) => self.confirm(group.first, outcomes)?,
                // Two coordinators have given out the same number.
                GroupResult::Taken if group.first == 0 => {
                    self.journal.borrow_mut().set_range_id(None)?
                }
                GroupResult::Full => {
                    return Err(Fault::Broken(
                        "the key space has no room for another gateway".to_owned(),
                    ));
                }
                GroupResult::Taken | GroupResult::Gap | GroupResult::Used => {
                    return Err(unexpected_call(range, group.first));
                }
            }
        }
    }

    /// Fails if the members have run calls that the journal did not know at the start.
    ///
    /// The members do not always notice a restored journal themselves. They mistake a new call that
    /// equals the last one for a repeat, and the first signed group of a range moves the range's
    /// counter back. The groups sent here are empty, and change nothing.
    async fn check_not_restored(&self, range: u64, head: &Head) -> Result<(), Fault> {
        let calls_run = self
            .retry_while_stalled("no member takes writes", async || {
                self.nodes.count_calls_run(range).await
            })
            .await;
        let probe = CallGroup { range, owner: head.owner, first: head.done, calls: Vec::new() };
        let is_restored = if calls_run > head.next {
            // Before our first write, the range may turn out to be another gateway's.
            let probe = CallGroup { first: u64::MAX, ..probe };
            head.done > 0 || self.send_group(&probe, true).await != GroupResult::Taken
        } else {
            // After a crash, only the last group can have run without our knowledge.
            calls_run > head.done && self.send_group(&probe, false).await == GroupResult::Used
        };
        if is_restored { Err(unexpected_call(range, head.done)) } else { Ok(()) }
    }

    /// Asks until the group has run, or each member that answers has said that it cannot.
    async fn send_group(&self, group: &CallGroup, should_sign: bool) -> GroupResult {
        let mut body = ranges::encode(group);
        if should_sign && let Some(key) = &self.journal.borrow().key {
            let topic = format!("{}:{}", Store::NAME, self.nodes.space);
            body.extend(ranges::encode(&key.sign(&topic, group)));
        }
        let body = hyper::body::Bytes::from(body);

        let path = self.nodes.url_path("calls");
        let servers = &self.nodes.servers;
        let mut timeout = ANSWER_TIMEOUT;
        let mut refusers = BTreeSet::new();
        // A long call may wait for the member's quota. Asking the next member meanwhile would only
        // use up that member's quota too.
        let long_call_timeout =
            (group.bytes() > CALL_BYTES_MAX).then(|| write_timeout(group.bytes()));
        let attempt = async || {
            let answer =
                servers.ask(&path, Some(body.clone()), long_call_timeout.unwrap_or(timeout)).await;
            if answer.is_err() {
                timeout = ANSWER_TIMEOUT_MAX.min(2 * timeout);
            }
            let (member, answer) = answer?;
            match ranges::decode(&answer) {
                Ok(GroupResult::All(outcomes)) if outcomes.len() == group.calls.len() => {
                    return Ok(GroupResult::All(outcomes));
                }
                Ok(GroupResult::All(_)) | Err(_) => {}
                // This member refuses for the second time, so all others have been asked too.
                Ok(refusal) if refusers.contains(&member) => return Ok(refusal),
                Ok(_) => {
                    refusers.insert(member);
                }
            }
            servers.fail_over_from(member);
            Err(Error::Unavailable("a member has not run them".to_owned()))
        };
        self.retry_while_stalled("no member takes writes", attempt).await
    }

    /// Retries a step that all writes wait for. Clients that time out are told why it fails.
    async fn retry_while_stalled<T>(
        &self,
        what: &str,
        attempt: impl AsyncFnMut() -> Result<T, Error>,
    ) -> T {
        retry(what, |why| self.nodes.set_stall_reason(why), attempt).await
    }

    fn confirm(&self, first: u64, outcomes: Vec<Outcome>) -> Result<(), Fault> {
        // The members remember these results until the next group, so clients need not wait for our
        // disk.
        for (number, outcome) in (first..).zip(&outcomes) {
            self.renewals.remove(number);
            let clients = self.waiters_by_call.borrow_mut().remove(&number);
            for client in clients.iter().flatten() {
                let _ = client.try_send(outcome.clone());
            }
        }
        self.calls_confirmed.raise();
        self.journal.borrow_mut().confirm(&outcomes)
    }

    /// Publishes an epoch to etcd after confirmed writes. While etcd is down, epochs are skipped.
    async fn publish_epochs(&self) -> Result<(), Fault> {
        while self.etcd.is_some() {
            retry("no epoch is published", drop, async || {
                self.coordinator().publish(&self.nodes.fetch_epoch().await?).await
            })
            .await;
            self.calls_confirmed.wait().await;
        }
        smol::future::pending().await
    }

    fn coordinator(&self) -> CoordinatorClient<'_> {
        let (servers, path) = match &self.etcd {
            Some(etcd) => (etcd, "/v3/kv/txn".to_owned()),
            None => (&self.nodes.servers, self.nodes.url_path("txn")),
        };
        CoordinatorClient { servers, path, space: &self.nodes.space }
    }
}

fn unexpected_call(range: u64, number: u64) -> Fault {
    Fault::Broken(format!(
        "the members do not expect call {number} of range {range}: \
         this directory is a copy, a backup, or of another network"
    ))
}

/// Retries until `attempt` succeeds. Each new failure is logged and passed to `report`.
async fn retry<T>(
    what: &str,
    report: impl Fn(Option<String>),
    mut attempt: impl AsyncFnMut() -> Result<T, Error>,
) -> T {
    let mut logged = None;
    loop {
        match attempt().await {
            Ok(result) => {
                report(None);
                return result;
            }
            Err(Error::Unavailable(why) | Error::Stopped(why)) if logged.as_ref() != Some(&why) => {
                report(Some(format!("{what}: {why}")));
                log::warn!("{what}: {why}");
                logged = Some(why);
            }
            Err(_) => {}
        }
        Timer::after(RETRY_PAUSE).await;
    }
}
