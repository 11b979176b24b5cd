//! Finds out whether this member reaches enough voters to seal, so that a server can say so instead
//! of letting its clients wait.
//!
//! The voters are asked only while somebody wants to know. An idle key space asks nothing.

#![allow(clippy::disallowed_methods, reason = "the time decides only when a client is refused")]

use std::time::{Duration, Instant};

use hypernode_http::timeout;
use hypernode_spaces::error::Error;
use smol::Timer;
use smol::channel::{self, Receiver, Sender};
use smol::future::FutureExt;

use crate::http::{unavailable, within};
use crate::log::Log;
use crate::progress::SharedProgress;

/// The quorum counts as lost when the voters have not answered for this long. That outlasts the
/// restart of a node, and a client that waits five seconds, as `etcdctl` does, still gets the reason.
const LOSS_TIME: Duration = Duration::from_millis(2_500);
/// Most requests end sooner than this, and so cause no question to the voters.
const FIRST_CHECK_DELAY: Duration = Duration::from_millis(500);
/// Voters that run answer within this time, also from other homes.
const ANSWER_TIME: Duration = Duration::from_millis(750);
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);
/// The pauses between two checks, after an answer and after a failure.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const FAILED_CHECK_INTERVAL: Duration = Duration::from_millis(250);
const QUEUED_REQUESTS_MAX: usize = 1_024;

/// Tells whether the member of a key space has a quorum. Its errors are [`Error::Unavailable`].
#[derive(Clone)]
pub struct Quorum {
    requests: Sender<Request>,
    shared: SharedProgress,
}

/// Asks the voters for a [`Quorum`]. It runs on the thread that talks to the node.
pub(crate) struct QuorumChecker {
    requests: Receiver<Request>,
    shared: SharedProgress,
}

enum Request {
    Check(Sender<Result<(), Error>>),
    NotifyOfLoss(Sender<Error>),
}

pub(crate) fn new(shared: &SharedProgress) -> (Quorum, QuorumChecker) {
    let (sender, requests) = channel::bounded(QUEUED_REQUESTS_MAX);
    let checker = QuorumChecker { requests, shared: shared.clone() };
    (Quorum { requests: sender, shared: shared.clone() }, checker)
}

impl Quorum {
    /// Asks the voters once. Fails within seconds if too few answer, or if the node cannot ask them
    /// yet. It never writes.
    pub async fn check(&self) -> Result<(), Error> {
        self.ask_voters().await.map_err(|error| match error {
            Error::Refused(why) => unavailable(String::from_utf8_lossy(&why)),
            error => error,
        })
    }

    /// Fails if the quorum was lost and is not back. It costs nothing while all is well.
    pub async fn require(&self) -> Result<(), Error> {
        if self.shared.with(|progress| progress.quorum_loss.is_none()) {
            return Ok(());
        }
        match self.ask_voters().await {
            Err(Error::Refused(_)) => Ok(()),
            result => result,
        }
    }

    /// Waits until the voters have not answered for a few seconds, and returns the reason.
    pub async fn loss(&self) -> Error {
        Timer::after(FIRST_CHECK_DELAY).await;
        self.ask(Request::NotifyOfLoss).await.unwrap_or_else(|stopped| stopped)
    }

    /// Runs `work` unless the quorum is lost before or meanwhile. A call that `work` has begun may
    /// still run later.
    pub async fn guard<T>(&self, work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        self.require().await?;
        work.or(async { Err(self.loss().await) }).await
    }

    /// A question to silent voters takes seconds to fail. Once they are known to be silent, it gets
    /// only the time in which they would answer.
    async fn ask_voters(&self) -> Result<(), Error> {
        let (patience, reason) = match self.shared.with(|progress| progress.quorum_loss.clone()) {
            Some(reason) => (ANSWER_TIME, reason),
            None => (LOSS_TIME, unavailable("too few voters answer in time")),
        };
        timeout(patience, self.ask(Request::Check)).await.ok_or(reason)??
    }

    async fn ask<T>(&self, request: fn(Sender<T>) -> Request) -> Result<T, Error> {
        let (answer, answered) = channel::bounded(1);
        self.requests.send(request(answer)).await.map_err(|_| stopped_error())?;
        answered.recv().await.map_err(|_| stopped_error())
    }
}

fn stopped_error() -> Error {
    unavailable("the key space has stopped")
}

impl QuorumChecker {
    /// Runs until the key space is dropped. Requests that arrive during one check share the next.
    pub(crate) async fn run(&self, log: &impl Log) {
        // One entry for each request that a server has in progress, which bounds the list.
        let mut waiting_for_loss: Vec<Sender<Error>> = Vec::new();
        // When the present run of failed checks began, and the height of the key space then.
        let mut failing: Option<(Instant, u64)> = None;
        loop {
            let pause = if failing.is_some() { FAILED_CHECK_INTERVAL } else { CHECK_INTERVAL };
            let was_idle = waiting_for_loss.is_empty();
            let Some(checks) = self.wait_until_due(pause, &mut waiting_for_loss).await else {
                return;
            };
            let begun = (Instant::now(), self.height());
            let result = within(CHECK_TIMEOUT, log.check_quorum()).await;

            if was_idle || failing.is_none() {
                failing = Some(begun);
            }
            let is_silent = !matches!(result, Ok(()) | Err(Error::Refused(_)));
            // A new seal shows a quorum, even if a busy machine has missed the voters' answers.
            if !is_silent || failing.is_some_and(|(_, height)| self.height() > height) {
                failing = None;
            }

            match (&result, failing) {
                (Err(error), Some((since, _))) if since.elapsed() >= LOSS_TIME => {
                    self.set_loss(Some(error));
                    for waiter in waiting_for_loss.drain(..) {
                        let _ = waiter.try_send(error.clone());
                    }
                }
                (_, Some(_)) => {}
                (_, None) => self.set_loss(None),
            }
            let result = if is_silent && failing.is_none() { Ok(()) } else { result };
            for check in &checks {
                let _ = check.try_send(result.clone());
            }
            waiting_for_loss.retain(|waiter| !waiter.is_closed());
        }
    }

    /// Takes requests until a check is due, and returns those that wait for its result.
    async fn wait_until_due(
        &self,
        pause: Duration,
        waiting_for_loss: &mut Vec<Sender<Error>>,
    ) -> Option<Vec<Sender<Result<(), Error>>>> {
        let was_idle = waiting_for_loss.is_empty();
        let mut timer = if was_idle { Timer::never() } else { Timer::after(pause) };
        let mut checks = Vec::new();
        loop {
            let expired = async {
                (&mut timer).await;
                None
            };
            let Some(first) = expired.or(async { Some(self.requests.recv().await) }).await else {
                return Some(checks);
            };
            for request in
                std::iter::successors(Some(first.ok()?), |_| self.requests.try_recv().ok())
            {
                match request {
                    Request::Check(answer) => checks.push(answer),
                    Request::NotifyOfLoss(answer) => waiting_for_loss.push(answer),
                }
            }
            if was_idle || !checks.is_empty() {
                return Some(checks);
            }
        }
    }

    /// Wakes all who wait. Queued requests hold their senders.
    pub(crate) fn close(&self) {
        self.requests.close();
        while self.requests.try_recv().is_ok() {}
    }

    fn height(&self) -> u64 {
        self.shared
            .with(|progress| progress.report.height.max(progress.caught_up_height.unwrap_or(0)))
    }

    fn set_loss(&self, reason: Option<&Error>) {
        let was_lost = self.shared.with(|progress| {
            let was_lost = progress.quorum_loss.is_some();
            progress.quorum_loss = reason.cloned();
            was_lost
        });
        match (was_lost, reason) {
            (false, Some(reason)) => ::log::warn!("clients are refused for now: {reason}"),
            (true, None) => ::log::info!("enough members answer again"),
            (true, Some(_)) | (false, None) => {}
        }
    }
}
