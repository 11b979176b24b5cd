//! Fetches probes and alerts from the node, and reports what has become of them.
//!
//! The node decides everything about monitors, but it holds the member's key, so it leaves all
//! contact with targets to this process. The work has a thread of its own, because the main loop of
//! `watch` prints and writes files. That loop gets the alerts for its queue. Nothing blocks the
//! worker's thread: requests to the node and lookups each borrow another one.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_core::types::watch::Delivery;
use hypernode_http::signal::WakeSignal;
use hypernode_monitors::definition::Check;
use hypernode_monitors::probe::{
    Alert, AlertEvent, Outcome, Probe, ProbeError, RUNNING_PROBES_MAX, Work, WorkRequest,
};
use hypernode_node::host::worker;
use hypernode_node::outbound::{instant, until};
use hypernode_services::alerts::message::{Envelope, Event, OwnerMessage, Source};
use hypernode_services::alerts::queue::QUEUED_MAX;
use hypernode_services::watch::side_alerts::{SideAlerts, WorkerChannels};
use smol::channel::{self, Receiver, Sender};
use smol::{LocalExecutor, Timer, future};

use crate::down_monitors::DownMonitors;
use crate::prober;
use crate::prober::queue::ProbeQueue;

/// The most curl processes at a time. It is enough for all targets of one owner to be dead at once.
const CURLS_MAX: usize = 64;
/// The most outcomes, and the most deliveries, that wait for the node. The oldest are dropped.
const UNREPORTED_MAX: usize = 2 * RUNNING_PROBES_MAX;
/// The most outcomes, and the most deliveries, in one request. The node takes only small bodies.
const RESULTS_PER_REQUEST_MAX: usize = 64;
/// How long a result waits for others, so that they share a request.
const BATCH_DELAY: Duration = Duration::from_millis(100);
/// The pause after the node has not answered.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The node holds a request for work for up to two minutes, and longer if it is busy.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(150);

/// The state that the tasks of the worker's thread share.
struct MonitorWorker {
    api: Arc<ApiClient>,
    is_fallback: bool,
    alerts: Sender<Envelope>,
    /// The probes that need curl, and all others.
    queues: [RefCell<ProbeQueue>; 2],
    queues_changed: WakeSignal,
    outcomes: RefCell<VecDeque<(u64, Outcome)>>,
    deliveries: RefCell<VecDeque<(u64, Delivery)>>,
    has_results: WakeSignal,
}

/// What the monitors add to `hypernode watch`.
pub fn side_alerts() -> SideAlerts {
    let mut down = DownMonitors::default();
    SideAlerts { start_worker: start, poll_changes: Box::new(move |api, now| down.poll(api, now)) }
}

/// Starts the worker, which runs until the process ends.
#[allow(clippy::disallowed_methods, reason = "the main thread can block")]
fn start(api: ApiClient, is_fallback: bool) -> Result<WorkerChannels, CommandError> {
    let (new_alerts, alerts) = channel::bounded(QUEUED_MAX);
    let (deliveries, new_deliveries) = channel::bounded(UNREPORTED_MAX);
    let worker = MonitorWorker {
        api: Arc::new(api.with_timeout(REQUEST_TIMEOUT)),
        is_fallback,
        alerts: new_alerts,
        queues: [CURLS_MAX, RUNNING_PROBES_MAX].map(ProbeQueue::new).map(RefCell::new),
        queues_changed: WakeSignal::default(),
        outcomes: RefCell::default(),
        deliveries: RefCell::default(),
        has_results: WakeSignal::default(),
    };
    let started = std::thread::Builder::new().name("monitors".to_owned()).spawn(move || {
        let tasks = LocalExecutor::new();
        tasks.spawn(worker.report_results()).detach();
        tasks.spawn(worker.collect_deliveries(new_deliveries)).detach();
        smol::block_on(tasks.run(future::or(worker.fetch_work(), worker.run_probes(&tasks))));
    });
    started.map(|_| WorkerChannels { alerts, deliveries }).map_err(|error| {
        CommandError::new(Exit::Failed, "no_thread", "probes cannot be started").with_cause(&error)
    })
}

impl MonitorWorker {
    async fn fetch_work(&self) {
        loop {
            let asked_at = instant();
            let pause = match self.post(WorkRequest { wait: true, ..WorkRequest::default() }).await
            {
                // A node answers at once without work if it prefers another worker.
                Ok(work) if work.probes.is_empty() && work.alerts.is_empty() => RETRY_DELAY,
                Ok(work) => {
                    work.probes.into_iter().for_each(|probe| self.queue_probe(probe));
                    work.alerts.into_iter().for_each(|alert| self.queue_alert(alert));
                    continue;
                }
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
            self.add_result(&self.outcomes, (dropped.ticket, Outcome::Unable(ProbeError::System)));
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
        let outcome = prober::run(&probe).await;
        self.add_result(&self.outcomes, (probe.ticket, outcome));
        queue.borrow_mut().finish(probe.ticket);
        self.queues_changed.raise();
    }

    fn queue_alert(&self, alert: Alert) {
        let ticket = alert.ticket;
        if self.alerts.try_send(to_envelope(alert)).is_err() {
            self.add_result(&self.deliveries, (ticket, Delivery::Failed));
        }
    }

    async fn collect_deliveries(&self, deliveries: Receiver<(u64, Delivery)>) {
        while let Ok(delivery) = deliveries.recv().await {
            self.add_result(&self.deliveries, delivery);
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
            let outcomes = take_batch(&self.outcomes);
            let deliveries = take_batch(&self.deliveries);
            if outcomes.is_empty() && deliveries.is_empty() {
                self.has_results.wait().await;
                Timer::after(BATCH_DELAY).await;
                continue;
            }
            let request = WorkRequest { outcomes, deliveries, ..WorkRequest::default() };
            // A request that the node calls malformed would never be taken.
            while self
                .post(request.clone())
                .await
                .is_err_and(|failure| failure.exit() != Exit::Usage)
            {
                Timer::after(RETRY_DELAY).await;
            }
        }
    }

    async fn post(&self, request: WorkRequest) -> Result<Work, CommandError> {
        let request = WorkRequest { is_fallback: self.is_fallback, ..request };
        let client = Arc::clone(&self.api);
        api::parse(&worker::run(move || client.post("/v1/probes", &request)).await?)
    }
}

fn to_envelope(alert: Alert) -> Envelope {
    let Alert { ticket, event, member, contact, own, at, subject, text } = alert;
    let event = match event {
        AlertEvent::MonitorDown => Event::MonitorDown,
        AlertEvent::MonitorUp => Event::MonitorUp,
        AlertEvent::Certificate => Event::Certificate,
    };
    let recipient = (!own).then(|| member.clone());
    let message = OwnerMessage { event, member: Some(member), at: at.0 / 1000, text };
    Envelope { message, subject, recipient, contact, source: Source::Monitors(ticket) }
}

fn take_batch<T>(results: &RefCell<VecDeque<T>>) -> Vec<T> {
    std::iter::from_fn(|| results.borrow_mut().pop_front()).take(RESULTS_PER_REQUEST_MAX).collect()
}
