//! Fetches probes and alerts from the node, carries them out, and reports the results.
//!
//! The node decides everything about monitors, but it holds the member's key, so it leaves all
//! contact with targets to this process. The work has a thread of its own, because the poll loop of
//! `watch` can wait a minute for a mail server. Nothing blocks that thread: requests to the node,
//! lookups and the program that sends messages each borrow another one.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use hypernode_core::types::text::plain;
use hypernode_monitors::definition::Check;
use hypernode_monitors::probe::{
    Alert, Delivery, Obstacle, Outcome, Probe, RUNNING_PROBES_MAX, Work, WorkRequest,
};
use smol::channel::{self, Receiver, Sender};
use smol::{LocalExecutor, Timer, future};

use super::notifier::{Message, Notifier, SendError};
use super::probe_queue::ProbeQueue;
use super::prober::{self, instant, until};
use crate::base::exit::Exit;
use crate::base::failure::Failure;
use crate::base::input::api::{self, ApiClient};
use crate::base::text::output::print_stderr;

/// The most curl processes at a time. It is enough for all targets of one owner to be dead at once.
const CURLS_MAX: usize = 64;
/// The most alerts that wait or are being sent. Further ones fail, and the node repeats them.
pub(super) const ALERTS_MAX: usize = 32;
/// The most outcomes, and the most deliveries, that wait for the node. The oldest are dropped.
const UNREPORTED_MAX: usize = 2 * RUNNING_PROBES_MAX;
/// The most outcomes, and the most deliveries, in one request. The node takes only small bodies.
const RESULTS_PER_REQUEST_MAX: usize = 64;
/// How long a result waits for others, so that they share a request.
const BATCH_DELAY: Duration = Duration::from_millis(100);
/// The pause after the node has not answered.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The pause after an answer from a node that is too old for monitors. It may be updated any time.
const OLD_NODE_RETRY_DELAY: Duration = Duration::from_secs(10);
/// The node holds a request for work for eight seconds, and longer if it is busy.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The state that the tasks of the worker's thread share.
struct MonitorWorker {
    api: Arc<ApiClient>,
    notifier: Arc<Notifier>,
    is_fallback: bool,
    /// Messages for the main thread, which owns standard output.
    to_print: Sender<Message>,
    /// The last message printed. The node repeats an alert until it is sent.
    last_printed: RefCell<String>,
    /// The probes that need curl, and all others.
    queues: [RefCell<ProbeQueue>; 2],
    queues_changed: WakeSignal,
    /// Alerts in their order of arrival. The first of each owner is being sent.
    alerts: RefCell<VecDeque<Alert>>,
    outcomes: RefCell<VecDeque<(u64, Outcome)>>,
    deliveries: RefCell<VecDeque<(u64, Delivery)>>,
    has_results: WakeSignal,
}

/// Wakes one task, also if that task starts to wait only later.
struct WakeSignal(Sender<()>, Receiver<()>);

/// Starts the worker, which runs until the process ends.
#[allow(clippy::disallowed_methods, reason = "the poll loop blocks the main thread")]
pub(super) fn start(
    api: ApiClient,
    notifier: Notifier,
    is_fallback: bool,
    to_print: Sender<Message>,
) -> Result<(), Failure> {
    let worker = MonitorWorker {
        api: Arc::new(api.with_timeout(REQUEST_TIMEOUT)),
        notifier: Arc::new(notifier),
        is_fallback,
        to_print,
        last_printed: RefCell::default(),
        queues: [CURLS_MAX, RUNNING_PROBES_MAX].map(ProbeQueue::new).map(RefCell::new),
        queues_changed: WakeSignal::new(),
        alerts: RefCell::default(),
        outcomes: RefCell::default(),
        deliveries: RefCell::default(),
        has_results: WakeSignal::new(),
    };
    let started = std::thread::Builder::new().name("monitors".to_owned()).spawn(move || {
        let tasks = LocalExecutor::new();
        tasks.spawn(worker.report_results()).detach();
        smol::block_on(tasks.run(future::or(worker.fetch_work(&tasks), worker.run_probes(&tasks))));
    });
    started.map(drop).map_err(|error| {
        Failure::new(Exit::Failed, "no_thread", "probes cannot be started").with_cause(&error)
    })
}

impl MonitorWorker {
    async fn fetch_work<'a>(&'a self, tasks: &LocalExecutor<'a>) {
        loop {
            let asked_at = instant();
            let pause = match self.post(WorkRequest { wait: true, ..WorkRequest::default() }).await
            {
                // A node answers at once without work if it prefers another worker.
                Ok(work) if work.probes.is_empty() && work.alerts.is_empty() => RETRY_DELAY,
                Ok(work) => {
                    work.probes.into_iter().for_each(|probe| self.queue_probe(probe));
                    work.alerts.into_iter().for_each(|alert| self.queue_alert(alert, tasks));
                    continue;
                }
                Err(failure) if failure.has_code("not_found") => OLD_NODE_RETRY_DELAY,
                // The poll loop tells the user that the node is down.
                Err(_) => RETRY_DELAY,
            };
            Timer::at(asked_at + pause).await;
        }
    }

    fn queue_probe(&self, probe: Probe) {
        let [with_curl, others] = &self.queues;
        let queue = if matches!(probe.check, Check::Http { .. }) { with_curl } else { others };
        if let Some(dropped) = queue.borrow_mut().push(probe) {
            self.add_result(&self.outcomes, (dropped.ticket, Outcome::Unable(Obstacle::System)));
        }
        self.queues_changed.raise();
    }

    async fn run_probes<'a>(&'a self, tasks: &LocalExecutor<'a>) {
        loop {
            for queue in &self.queues {
                while let Some(probe) = queue.borrow_mut().start_next(instant()) {
                    tasks.spawn(self.run_probe(probe, queue)).detach();
                }
            }
            match self.queues.iter().filter_map(|queue| queue.borrow().next_change()).min() {
                Some(at) => until(at, self.queues_changed.wait()).await.unwrap_or_default(),
                None => self.queues_changed.wait().await,
            }
        }
    }

    async fn run_probe(&self, probe: Probe, queue: &RefCell<ProbeQueue>) {
        self.add_result(&self.outcomes, (probe.ticket, prober::run(&probe).await));
        queue.borrow_mut().finish(probe.ticket);
        self.queues_changed.raise();
    }

    fn queue_alert<'a>(&'a self, alert: Alert, tasks: &LocalExecutor<'a>) {
        if alert.own && self.last_printed.replace(alert.text.clone()) != alert.text {
            // If nobody reads our output, the alert is sent all the same.
            let _ = self.to_print.try_send(Message::from_alert(&alert));
        }
        let mut alerts = self.alerts.borrow_mut();
        if alerts.len() >= ALERTS_MAX {
            return self.add_result(&self.deliveries, (alert.ticket, Delivery::Failed));
        }
        if alerts.iter().all(|it| it.member != alert.member) {
            tasks.spawn(self.send_alerts(alert.member.clone())).detach();
        }
        alerts.push_back(alert);
    }

    /// Sends one owner's alerts in their order, so that "up again" cannot overtake "down".
    #[allow(clippy::disallowed_methods, reason = "a slow server must not delay other work")]
    async fn send_alerts(&self, member: String) {
        let next = || self.alerts.borrow().iter().find(|it| it.member == member).cloned();
        while let Some(alert) = next() {
            let (ticket, notifier) = (alert.ticket, Arc::clone(&self.notifier));
            let delivery = smol::unblock(move || deliver(&notifier, &alert)).await;
            self.alerts.borrow_mut().retain(|it| it.ticket != ticket || it.member != member);
            self.add_result(&self.deliveries, (ticket, delivery));
        }
    }

    fn add_result<T>(&self, results: &RefCell<VecDeque<T>>, result: T) {
        let mut results = results.borrow_mut();
        if results.len() >= UNREPORTED_MAX {
            results.pop_front();
        }
        results.push_back(result);
        self.has_results.raise();
    }

    /// Reports results until the node has taken them. Otherwise it would have an alert sent twice.
    async fn report_results(&self) {
        loop {
            let (outcomes, deliveries) = (take_batch(&self.outcomes), take_batch(&self.deliveries));
            if outcomes.is_empty() && deliveries.is_empty() {
                self.has_results.wait().await;
                Timer::after(BATCH_DELAY).await;
                continue;
            }
            let request = WorkRequest { outcomes, deliveries, ..WorkRequest::default() };
            // A request that the node calls malformed would never be taken.
            while self.post(request.clone()).await.is_err_and(|it| it.exit() != Exit::Usage) {
                Timer::after(RETRY_DELAY).await;
            }
        }
    }

    #[allow(clippy::disallowed_methods, reason = "the client of the API blocks")]
    async fn post(&self, request: WorkRequest) -> Result<Work, Failure> {
        let request = WorkRequest { is_fallback: self.is_fallback, ..request };
        let client = Arc::clone(&self.api);
        api::parse(&smol::unblock(move || client.post("/v1/probes", &request)).await?)
    }
}

impl WakeSignal {
    fn new() -> WakeSignal {
        let (sender, receiver) = channel::bounded(1);
        WakeSignal(sender, receiver)
    }

    fn raise(&self) {
        // If the channel is full, the signal is raised already.
        let _ = self.0.try_send(());
    }

    async fn wait(&self) {
        self.1.recv().await.expect("the signal holds its own sender");
    }
}

fn take_batch<T>(results: &RefCell<VecDeque<T>>) -> Vec<T> {
    std::iter::from_fn(|| results.borrow_mut().pop_front()).take(RESULTS_PER_REQUEST_MAX).collect()
}

/// Sends an alert, and logs what has become of it.
fn deliver(notifier: &Notifier, alert: &Alert) -> Delivery {
    let (member, subject) = (plain(&alert.member), plain(&alert.subject));
    match notifier.send_alert(alert) {
        Ok(()) => {
            print_stderr(format_args!("told the owner of {member}: {subject}"));
            Delivery::Sent
        }
        Err(SendError::NoContact) => Delivery::NoContact,
        Err(SendError::Failed(why)) => {
            print_stderr(format_args!("the owner of {member} was not told ({subject}): {why}"));
            Delivery::Failed
        }
    }
}
