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
//! May import: `alerts`, `update`.

use std::path::{Path, PathBuf};
use std::time::Instant;

use hypernode_base::failure::{CommandResult, Failure};
use hypernode_base::input::api::ApiClient;
use hypernode_base::input::config::Layers;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::watch::{Delivery, Occasion};
use hypernode_node::documents::{OwnerDocument, SentNotice, WatchOrder};
use hypernode_node::host::clock::SystemClock;
use hypernode_node::outbound::instant;
use hypernode_node::settings::SettingKey;
use smol::future::FutureExt;
use smol::{Timer, future};

use super::alerts::message::{Envelope, Message, Source};
use super::alerts::queue::{AlertQueue, Attempt};
use super::alerts::sender::Sender;
use condition::PollFindings;
use memory::Memory;
use poller::{PollRequest, PollResult, Poller};
pub use rest::POLL_INTERVAL;
use rest::{Changes, Rest};
use side_alerts::{ChangePoll, SideAlerts, WorkerChannels};

mod coin;
pub mod condition;
mod memory;
mod outages;
mod poller;
mod rest;
pub mod side_alerts;
mod switch_off;

/// For this long, a fallback reports nothing about its own node. The owner's service may only be
/// restarting, and would say the same.
const FALLBACK_SILENT_SECONDS: u64 = 60;
/// How long alerts about monitors wait for the node's first answer, which names second contacts.
const FIRST_ANSWER_SECONDS_MAX: u64 = 8;

/// Shows a new message to the user.
type Print<'a> = &'a mut dyn FnMut(&Message) -> Result<(), Failure>;

/// The running watch service.
pub struct WatchService {
    /// `None` if messages are only printed.
    queue: Option<AlertQueue>,
    memory: Memory,
    /// The owners to whom we write, as the node last described them.
    owners: Vec<OwnerDocument>,
    /// Messages to the owners of other members that were sent, and not yet reported to the node.
    unreported_sent_notices: Vec<SentNotice>,
    started_at: Instant,
    /// When the last outage of this home ended.
    home_back_at: Option<Timestamp>,
    /// Whether the node has started this service, because its owner runs none.
    is_fallback: bool,
    worker: Option<WorkerChannels>,
    /// `None` if there is a worker, whose alerts say the same.
    poll_changes: Option<ChangePoll>,
    /// The text of the last alert about monitors. The node repeats an alert until it is sent.
    last_printed_alert: String,
    rest: Rest,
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
    ) -> Result<WatchService, Failure> {
        let memory = Memory::read(state_file)?;
        let mut queue = sender.map(AlertQueue::new);
        if let Some(queue) = &mut queue {
            queue.quota = memory.quota.clone();
        }

        Ok(WatchService {
            queue,
            memory,
            owners: Vec::new(),
            unreported_sent_notices: Vec::new(),
            started_at: instant(),
            home_back_at: None,
            is_fallback,
            worker: None,
            poll_changes: None,
            last_printed_alert: String::new(),
            rest: Rest::default(),
        })
    }

    /// Lets a side product take part. `api` is a second client of the node.
    pub fn add_side_alerts(&mut self, side: SideAlerts, api: ApiClient) -> Result<(), Failure> {
        if self.queue.is_some() && api.require_local().is_ok() {
            self.worker = Some((side.start_worker)(api, self.is_fallback)?);
        } else {
            self.poll_changes = Some(side.poll_changes);
        }
        Ok(())
    }

    /// Takes the owner's contacts from the configuration, in case the node is down from the start.
    pub fn load_contacts(&mut self, config: Option<&Path>) {
        let Ok(layers) = Layers::read(config) else { return };
        let mut configured =
            Vec::from_iter(layers.value(SettingKey::Contact, |it| it.contact).ok().flatten());
        configured
            .extend(layers.value(SettingKey::SecondContact, |it| it.second_contact).ok().flatten());
        configured.dedup();
        if !configured.iter().all(|it| self.memory.owner.contacts.contains(it)) {
            self.memory.owner.contacts = configured;
        }
    }

    /// Polls the node until an error occurs, and passes each new message to `print`.
    #[allow(clippy::disallowed_methods, reason = "a poll blocks")]
    pub fn run(mut self, api: ApiClient, config: Option<PathBuf>, print: Print) -> CommandResult {
        let (mut poller, mut changes) = (Poller::new(api.clone(), config), None);
        poller.has_unreported_loss = self.memory.was_lost;
        poller.poll_changes = self.poll_changes.take();
        let sends_alerts = self.queue.is_some() && !self.is_fallback;

        loop {
            // The poll blocks, so it runs on another thread while this one goes on sending alerts.
            let request = self.prepare_poll();
            let reported = request.order.sent.len();
            let mut poll = smol::unblock(move || (poller.poll(request), poller));
            let result: PollResult;
            (result, poller) = loop {
                if let Some(done) = self.serve_once(&mut poll, print)? {
                    break done;
                }
            };

            let (facts, side_messages) = result?;
            if facts.node_answered {
                self.unreported_sent_notices.drain(..reported);
            }
            let messages = self.handle_findings(&facts);
            messages.iter().chain(&side_messages).try_for_each(&mut *print)?;

            let mut pause = match self.rest.is_on(self.uptime()) {
                true => changes
                    .get_or_insert_with(|| Changes::follow(api.clone(), sends_alerts))
                    .next()
                    .boxed(),
                false => async { _ = Timer::after(POLL_INTERVAL).await }.boxed(),
            };
            loop {
                // The node must learn of a sent notice at once, or another member would write as well.
                let must_report = facts.node_answered && !self.unreported_sent_notices.is_empty();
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
    ) -> Result<Option<T>, Failure> {
        let attempt = async {
            let Some(queue) = &self.queue else { return future::pending().await };
            Wakeup::AttemptEnded(queue.next_attempt().await)
        };
        let alert = async {
            let may_send = !self.owners.is_empty() || self.uptime() >= FIRST_ANSWER_SECONDS_MAX;
            let worker = self.worker.as_ref().filter(|_| may_send);
            let Some(worker) = worker else { return future::pending().await };
            Wakeup::SideAlert(worker.alerts.recv().await.expect("the worker never ends"))
        };
        let ready = async { Wakeup::Ready(wanted.await) };
        match smol::block_on(future::or(attempt, future::or(alert, ready))) {
            Wakeup::Ready(value) => return Ok(Some(value)),
            Wakeup::SideAlert(alert) => self.send_alert(alert, print)?,
            Wakeup::AttemptEnded(attempt) => self.finish_attempt(attempt),
        }
        Ok(None)
    }

    fn prepare_poll(&mut self) -> PollRequest {
        let now = self.uptime();
        let own_contacts = self.memory.owner.contacts.clone();
        let is_outbox_empty = self.memory.outbox.is_empty();
        let order = WatchOrder {
            can_tell: self.queue.is_some(),
            sending: self.queue.as_mut().map(|it| it.report(now, is_outbox_empty, &own_contacts)),
            sent: self.unreported_sent_notices.clone(),
            is_fallback: self.is_fallback,
            ..WatchOrder::default()
        };
        PollRequest {
            now,
            is_resting: self.rest.is_on(now),
            order,
            sender: self.queue.as_ref().map(|it| it.sender.clone()),
            own_contacts,
            has_untold_absence: self.memory.has_untold_absence(),
        }
    }

    /// Sends the messages that are due after a poll, and returns the new ones for our own owner.
    fn handle_findings(&mut self, facts: &PollFindings) -> Vec<Message> {
        let (uptime, has_new_contacts) = (self.uptime(), self.memory.update_owner(facts));
        self.memory.outbox.has_no_contact &= !has_new_contacts;
        if let Some(queue) = self.queue.as_mut().filter(|_| facts.node_answered) {
            let back_at = facts.own_outages().last().map(|it| it.to);
            if std::mem::replace(&mut self.home_back_at, back_at) != back_at || has_new_contacts {
                queue.forget_failures();
            }
            if !facts.home_ips.is_empty() {
                queue.sender.home_ips.clone_from(&facts.home_ips);
            }
            if facts.is_public {
                queue.quota.advance_to(facts.time);
            }
            self.owners.clone_from(&facts.owners);
            queue.forget_former_contacts(&self.owners);
            self.memory.copies.retry(uptime, facts.time, queue, &self.owners);
        }
        for envelope in self.memory.notice_timer.due(uptime, facts) {
            let mut sent = self.unreported_sent_notices.iter();
            if !sent.any(|it| Source::Notice(it.public_key, it.event) == envelope.source) {
                self.offer(envelope);
            }
        }
        let mut messages = Vec::new();
        // A fallback speaks only to an owner who has set a contact.
        if !self.is_fallback
            || !self.memory.owner.contacts.is_empty() && uptime >= FALLBACK_SILENT_SECONDS
        {
            messages = self.memory.queue_alerts_for_changes(uptime, facts);
            self.notify_own_owner(facts.time);
        }
        self.memory.write();
        self.rest.update(uptime, facts, self.memory.outbox.len());
        messages
    }

    fn notify_own_owner(&mut self, time: Timestamp) {
        let (uptime, mut needs_no_sending) = (self.uptime(), false);
        let Memory { outbox, owner, muted_until, copies, doubted, .. } = &mut self.memory;
        outbox.offer_next(time.0 / 1000, Some(time) < *muted_until, doubted, |message, except| {
            let mut contacts = owner.contacts.clone();
            contacts.retain(|it| !except.contains(it));
            let is_told_by_watchers = contacts.is_empty() && !owner.contacts.is_empty();
            let queue = self.queue.as_mut().filter(|_| !is_told_by_watchers);
            needs_no_sending = queue.is_none();
            let envelope = Envelope::new(message, None).with_board_name(owner);
            queue.is_none_or(|it| copies.offer(uptime, it, envelope, &contacts))
        });
        if needs_no_sending {
            outbox.finish(time.0 / 1000, Delivery::Sent);
        }
    }

    fn send_alert(&mut self, envelope: Envelope, print: Print) -> Result<(), Failure> {
        if !self.offer(envelope.clone()) {
            self.report_delivery(envelope.source, Delivery::Failed);
        }
        if envelope.recipient.is_none() && envelope.message.text != self.last_printed_alert {
            print(&envelope.message)?;
            self.last_printed_alert = envelope.message.text;
        }
        Ok(())
    }

    /// Queues a message of the node for the contact that it names, and for its owner's second one.
    fn offer(&mut self, envelope: Envelope) -> bool {
        let (uptime, mut contacts) = (self.uptime(), Vec::from_iter(envelope.contact.clone()));
        let second = envelope.find_owner(&self.owners).and_then(|it| it.contacts.get(1));
        // A contact at home has had no alarm, and gets the report of the outage instead.
        let is_all_clear = matches!(envelope.source, Source::Notice(_, Occasion::Back));
        contacts.extend(second.filter(|it| it.is_public() || !is_all_clear).cloned());
        contacts.dedup();

        let envelope = match envelope.find_owner(&self.owners) {
            Some(owner) => envelope.with_board_name(owner),
            None => envelope,
        };
        self.queue
            .as_mut()
            .is_some_and(|it| self.memory.copies.offer(uptime, it, envelope, &contacts))
    }

    fn finish_attempt(&mut self, attempt: Attempt) {
        let (uptime, time) = (self.uptime(), Timestamp::from_secs(now()));
        let Some(queue) = &mut self.queue else { return };
        let (sources, delivery) = self.memory.copies.finish(uptime, time, queue, attempt);
        self.memory.quota = queue.quota.clone();
        sources.into_iter().for_each(|it| self.report_delivery(it, delivery));
        self.memory.write();
    }

    /// Tells the source of a message what has become of it.
    fn report_delivery(&mut self, source: Source, delivery: Delivery) {
        match source {
            Source::Outbox => self.memory.outbox.finish(now(), delivery),
            Source::Monitors(ticket) => {
                // If the channel is full, the node offers the alert again.
                let _ = self.worker.as_ref().map(|it| it.deliveries.try_send((ticket, delivery)));
            }
            Source::Notice(public_key, event) if delivery == Delivery::Sent => {
                self.unreported_sent_notices.push(SentNotice { public_key, event });
            }
            Source::Notice(..) | Source::Owed(_) => {}
        }
    }

    /// Seconds since the start. All waits use this, since the clock may be set at any time.
    fn uptime(&self) -> u64 {
        instant().duration_since(self.started_at).as_secs()
    }
}

/// The current time in Unix seconds.
pub fn now() -> u64 {
    SystemClock::start().now().wall.0 / 1000
}
