//! Reports what an owner should know, as it happens: members that are away, problems of this node,
//! open decisions.
//!
//! With `--send` or `--on-change` it sends each message to the owner. Then it also does what other
//! members ask of this node: it writes to their owners when they are away
//! (`crates/core/src/homes/watchers.rs`). And it sends the alerts of side products
//! (`side_alerts`).
//!
//! It asks the node for the present situation (`rest` says when), and compares that with what it
//! has reported. So everything is reported once, also when the node restarts, and with `--remember`
//! when this command restarts. A list of events in the node would be simpler. But a client that
//! starts late would miss some of them, or report them twice.
//!
//! This file has the clock and the threads. `poller` asks the node, and `dispatcher` decides.
//!
//! May import: `alerts`, `update`.

use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Instant;

use hypernode_cli_support::error::{CommandError, CommandResult};
use hypernode_cli_support::input::api::ApiClient;
use hypernode_cli_support::input::config::Layers;
use hypernode_core::types::clock::{Monotonic, Timestamp};
use hypernode_core::types::watch::Delivery;
use hypernode_node::host::clock::SystemClock;
use hypernode_node::host::worker;
use hypernode_node::outbound::instant;
use hypernode_node::settings::SettingKey;
use smol::future::FutureExt;
use smol::{Timer, future};

use super::alerts::courier::Courier;
use super::alerts::message::{Envelope, OwnerMessage, Source};
use super::alerts::queue::Attempt;
use super::alerts::sender::Sender;
use dispatcher::Dispatcher;
use poller::{PollResult, Poller, SenderChecks};
use rest::Changes;
pub use rest::POLL_INTERVAL;
use side_alerts::{ChangePoll, SideAlerts, WorkerChannels};

mod coin;
pub mod condition;
mod delegated;
pub mod dispatcher;
mod fixed_texts;
mod memory;
mod outages;
pub mod poller;
mod rest;
pub mod side_alerts;
mod switch_off;
mod unavailable;

/// How long alerts about monitors wait for the node's first answer, which names second contacts.
const FIRST_ANSWER_MS_MAX: u64 = 8_000;

/// Shows a new message to the user.
type Print<'a> = &'a mut dyn FnMut(&OwnerMessage) -> Result<(), CommandError>;

/// The running watch service.
pub struct WatchService {
    dispatcher: Dispatcher,
    /// `None` if messages are only printed.
    courier: Option<Courier>,
    started_at: Instant,
    /// Whether the node has started this service, because its owner runs none.
    is_fallback: bool,
    worker: Option<WorkerChannels>,
    /// `None` if there is a worker, since its alerts report the same changes.
    poll_changes: Option<ChangePoll>,
    /// The text of the last alert about monitors. The node repeats an alert until it is sent.
    last_printed_alert: String,
}

/// What the service can be woken by while it waits for a `T`.
enum Wakeup<T> {
    Ready(T),
    SideAlert(Envelope),
    AttemptEnded(Attempt),
}

impl WatchService {
    /// Loads the saved state, if there is a `state_file`. Without a `sender` nothing is sent.
    pub fn new(
        sender: Option<Sender>,
        state_file: Option<&Path>,
        is_fallback: bool,
    ) -> Result<WatchService, CommandError> {
        Ok(WatchService {
            dispatcher: Dispatcher::new(sender.is_some(), state_file, is_fallback)?,
            courier: sender.map(Courier::new),
            started_at: instant(),
            is_fallback,
            worker: None,
            poll_changes: None,
            last_printed_alert: String::new(),
        })
    }

    /// Lets a side product take part. `api` is a second client of the node.
    pub fn add_side_alerts(
        &mut self,
        side: SideAlerts,
        api: ApiClient,
    ) -> Result<(), CommandError> {
        if self.courier.is_some() && api.require_local().is_ok() {
            self.worker = Some((side.start_worker)(api, self.is_fallback)?);
        } else {
            self.poll_changes = Some(side.poll_changes);
        }
        Ok(())
    }

    /// Takes the owner's contacts from the configuration, in case the node is down from the start.
    pub fn load_contacts(&mut self, config: Option<&Path>) {
        let Ok(layers) = Layers::read(config) else { return };
        let first = layers.value(SettingKey::Contact, |settings| settings.contact).ok().flatten();
        let second = layers
            .value(SettingKey::SecondContact, |settings| settings.second_contact)
            .ok()
            .flatten();
        let mut configured: Vec<_> = first.into_iter().chain(second).collect();
        configured.dedup();
        self.dispatcher.assume_contacts(configured);
    }

    /// Polls the node until an error occurs, and passes each new message to `print`.
    pub fn run(mut self, api: ApiClient, config: Option<PathBuf>, print: Print) -> CommandResult {
        let mut poller = Poller::new(api.clone());
        poller.has_unreported_loss = self.dispatcher.was_memory_lost();
        poller.poll_changes = self.poll_changes.take();
        let sends_alerts = self.courier.is_some() && !self.is_fallback;
        let mut changes = None;

        loop {
            // The poll blocks, so it runs on another thread while this one goes on sending alerts.
            let request = self.dispatcher.prepare_poll(self.uptime());
            let sender = self.courier.as_ref().map(|courier| courier.sender.clone());
            let config = config.clone();
            let mut poll = pin!(worker::run(move || {
                let checks = sender.as_ref().map(|sender| sender as &dyn SenderChecks);
                let mut result = poller.poll(request, checks, SystemClock::start().now().wall);
                if let Ok((facts, _)) = &mut result {
                    facts.add_machine_conditions(config.as_deref());
                }
                (result, poller)
            }));
            let result: PollResult;
            (result, poller) = loop {
                if let Some(done) = self.serve_once(&mut poll, print)? {
                    break done;
                }
            };

            let (facts, side_messages) = result?;
            if let Some(courier) = &mut self.courier
                && !facts.home_ips.is_empty()
            {
                courier.sender.home_ips.clone_from(&facts.home_ips);
            }
            let messages = self.dispatcher.handle_findings(self.uptime(), &facts);
            self.start_sending();
            messages.iter().chain(&side_messages).try_for_each(&mut *print)?;

            let mut pause = if self.dispatcher.is_resting(self.uptime()) {
                let changes =
                    changes.get_or_insert_with(|| Changes::follow(api.clone(), sends_alerts));
                changes.next().boxed()
            } else {
                async { _ = Timer::after(POLL_INTERVAL).await }.boxed()
            };
            loop {
                let must_report = facts.node_answered && self.dispatcher.must_report();
                if must_report || self.serve_once(&mut pause, print)?.is_some() {
                    break;
                }
            }
        }
    }

    /// Waits for `wanted`. If an alert comes or an attempt ends first, handles that instead.
    fn serve_once<T>(
        &mut self,
        wanted: impl Future<Output = T>,
        print: Print,
    ) -> Result<Option<T>, CommandError> {
        let attempt = async {
            let Some(courier) = &self.courier else { return future::pending().await };
            Wakeup::AttemptEnded(courier.next_attempt().await)
        };
        let alert = async {
            let may_send =
                self.dispatcher.knows_owners() || self.uptime() >= Monotonic(FIRST_ANSWER_MS_MAX);
            if may_send && let Some(worker) = &self.worker {
                Wakeup::SideAlert(worker.alerts.recv().await.expect("the worker never ends"))
            } else {
                future::pending().await
            }
        };
        let ready = async { Wakeup::Ready(wanted.await) };
        // With `smol::block_on`, the reactor's thread would nap ten times after each event.
        match future::block_on(future::or(attempt, future::or(alert, ready))) {
            Wakeup::Ready(value) => return Ok(Some(value)),
            Wakeup::SideAlert(alert) => self.send_alert(alert, print)?,
            Wakeup::AttemptEnded(attempt) => self.finish_attempt(attempt),
        }
        self.start_sending();
        Ok(None)
    }

    fn start_sending(&mut self) {
        let Some(courier) = &self.courier else { return };
        for envelope in self.dispatcher.take_released() {
            courier.start(envelope);
        }
    }

    fn send_alert(&mut self, envelope: Envelope, print: Print) -> Result<(), CommandError> {
        let is_accepted = self.dispatcher.offer(self.uptime(), envelope.clone());
        if !is_accepted && let Source::Monitors(ticket) = envelope.source {
            self.report_to_worker(ticket, Delivery::Failed);
        }
        if envelope.recipient.is_none() && envelope.message.text != self.last_printed_alert {
            print(&envelope.message)?;
            self.last_printed_alert = envelope.message.text;
        }
        Ok(())
    }

    fn finish_attempt(&mut self, attempt: Attempt) {
        let time = Timestamp::from_secs(now());
        for (ticket, delivery) in self.dispatcher.finish_attempt(self.uptime(), time, attempt) {
            self.report_to_worker(ticket, delivery);
        }
    }

    fn report_to_worker(&self, ticket: u64, delivery: Delivery) {
        if let Some(worker) = &self.worker {
            // If the channel is full, the node offers the alert again.
            let _ = worker.deliveries.try_send((ticket, delivery));
        }
    }

    /// The time since the start, rounded down to whole seconds. All waits use this, since the clock
    /// may be set at any time.
    fn uptime(&self) -> Monotonic {
        Monotonic::from_secs(instant().duration_since(self.started_at).as_secs())
    }
}

/// The current time in Unix seconds.
pub fn now() -> u64 {
    SystemClock::start().now().wall.0 / 1000
}
