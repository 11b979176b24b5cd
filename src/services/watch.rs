//! Reports what an owner should know, as it happens: members that are away, problems of this node,
//! open decisions.
//!
//! With `--send` or `--on-change` it sends each message to the owner. Then it also does what other
//! members ask of this node: it writes to their owners when they are away
//! (`core/src/monitor/watchers.rs`). And it probes the targets of monitors and sends their alerts
//! (`monitor_worker`).
//!
//! It polls the node every few seconds for the present situation, and compares that with what it
//! has reported. So everything is reported once, also when the node restarts, and with `--remember`
//! when this command restarts. A list of events in the node would be simpler. But a client that
//! starts late would miss some of them, or report them twice.
//!
//! May import: `alerts`, `prober`, `update`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::watch::Occasion;
use hypernode_monitors::probe::{Alert, Delivery};
use smol::future;

use super::alerts::message::{Envelope, Event, Message, Source};
use super::alerts::queue::{AlertQueue, Attempt};
use super::alerts::sender::Sender;
use super::alerts::uplink::Uplink;
use crate::base::exit::Exit;
use crate::base::failure::{CommandResult, Failure};
use crate::base::input::api::{self, ApiClient};
use crate::base::input::config::Layers;
use crate::base::text::output::print_stderr;
use crate::shell::host::clock::SystemClock;
use crate::shell::http::document::{NoticeDocument, SentNotice, WatchDocument, WatchOrder};
use crate::shell::outbound::{instant, until};
use condition::{IsolationLevel, PollFindings};
use memory::Memory;
use monitor_changes::DownMonitors;
use monitor_worker::WorkerChannels;

pub(crate) mod condition;
mod memory;
mod monitor_changes;
mod monitor_worker;

/// The time between two polls of the node.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// For this many polls after the node has lost the other members, the uplink is probed even if no
/// message is waiting.
const EARLY_UPLINK_PROBE_POLLS: u32 = 36;
/// For this many polls, a fallback reports nothing about its own node. The owner's service may only
/// be restarting, and would say the same.
const FALLBACK_SILENT_POLLS: u32 = 12;

/// The running watch service.
pub(crate) struct WatchService {
    api: ApiClient,
    config: Option<PathBuf>,
    /// `None` if messages are only printed.
    queue: Option<AlertQueue>,
    uplink: Uplink,
    alert_state: Memory,
    /// Messages to the owners of other members that were sent, and not yet reported to the node.
    unreported_sent_notices: Vec<SentNotice>,
    /// Whether the node failed to answer the last poll.
    is_node_down: bool,
    /// The isolation found by the last poll.
    isolation: IsolationLevel,
    /// How many consecutive polls have found the node isolated.
    isolated_polls: u32,
    poll_count: u32,
    /// Whether the node has started this service, because its owner runs none.
    is_fallback: bool,
    worker: Option<WorkerChannels>,
}

/// What can happen between two polls.
enum Wakeup {
    MonitorAlert(Alert),
    AttemptEnded(Attempt),
}

impl WatchService {
    /// Loads the saved state, if there is a `state_file`. Without a `sender` nothing is sent.
    pub(crate) fn new(
        api: ApiClient,
        config: Option<PathBuf>,
        sender: Option<Sender>,
        state_file: Option<&Path>,
        is_fallback: bool,
    ) -> Result<WatchService, Failure> {
        Ok(WatchService {
            api,
            config,
            queue: sender.map(AlertQueue::new),
            uplink: Uplink::default(),
            alert_state: Memory::read(state_file)?,
            unreported_sent_notices: Vec::new(),
            is_node_down: false,
            isolation: IsolationLevel::None,
            isolated_polls: 0,
            poll_count: 0,
            is_fallback,
            worker: None,
        })
    }

    /// Starts to probe for the node, if it is on this machine and we can send its alerts. `api` is
    /// a second client of that node.
    pub(crate) fn start_probing(&mut self, api: ApiClient) -> Result<(), Failure> {
        if self.queue.is_some() && api.require_local().is_ok() {
            self.worker = Some(monitor_worker::start(api, self.is_fallback)?);
        }
        Ok(())
    }

    /// Takes the owner's contact from the configuration, in case the node is down from the start.
    pub(crate) fn load_contact(&mut self) {
        if let Ok(Some(contact)) =
            Layers::read(self.config.as_deref()).and_then(|it| it.alert_contact())
        {
            self.alert_state.contact = Some(contact);
        }
    }

    /// Polls the node until an error occurs, and passes each new message to `print`.
    pub(crate) fn run(
        mut self,
        mut print: impl FnMut(&Message) -> Result<(), Failure>,
    ) -> CommandResult {
        let (mut down_monitors, mut last_alert) = (DownMonitors::default(), String::new());
        loop {
            self.poll(&mut print)?;
            // The alerts of a worker would say the same.
            if self.worker.is_none() && !self.is_node_down {
                down_monitors.poll(&self.api, now()).iter().try_for_each(&mut print)?;
            }
            let next_poll = instant() + POLL_INTERVAL;
            while let Some(wakeup) = smol::block_on(until(next_poll, self.next_wakeup())) {
                let Some(queue) = &mut self.queue else { break };
                match wakeup {
                    Wakeup::MonitorAlert(alert) => {
                        let envelope = Envelope::from_alert(alert);
                        if !queue.offer(now(), envelope.clone()) {
                            self.report_delivery(envelope.source, Delivery::Failed);
                        }
                        // The node repeats an alert until it is sent.
                        if envelope.recipient.is_none() && envelope.message.text != last_alert {
                            print(&envelope.message)?;
                            last_alert = envelope.message.text;
                        }
                    }
                    Wakeup::AttemptEnded(attempt) => {
                        let (sources, delivery) = queue.finish(now(), attempt);
                        sources.into_iter().for_each(|it| self.report_delivery(it, delivery));
                    }
                }
            }
        }
    }

    async fn next_wakeup(&self) -> Wakeup {
        let Some(queue) = &self.queue else { return future::pending().await };
        let alert = async {
            let Some(worker) = &self.worker else { return future::pending().await };
            Wakeup::MonitorAlert(worker.alerts.recv().await.expect("the worker never ends"))
        };
        future::or(async { Wakeup::AttemptEnded(queue.next_attempt().await) }, alert).await
    }

    /// Tells the source of a message what has become of it.
    fn report_delivery(&mut self, source: Source, delivery: Delivery) {
        match source {
            Source::Outbox => {
                self.alert_state.outbox.finish(now(), delivery);
                self.alert_state.write();
            }
            Source::Monitors(ticket) => {
                // If the channel is full, the node offers the alert again.
                let _ = self.worker.as_ref().map(|it| it.deliveries.try_send((ticket, delivery)));
            }
            // The node must know at once, or another member would write as well.
            Source::Notice(public_key, event) if delivery == Delivery::Sent => {
                self.unreported_sent_notices.push(SentNotice { public_key, event });
                let sent = self.unreported_sent_notices.clone();
                let order = WatchOrder { can_tell: true, sent, ..WatchOrder::default() };
                if send_watch_request(&self.api, &order).is_ok() {
                    self.unreported_sent_notices.clear();
                }
            }
            Source::Notice(..) => {}
        }
    }

    /// Polls the node once, passes new messages to `print`, and sends those that are due.
    fn poll(&mut self, print: impl FnMut(&Message) -> Result<(), Failure>) -> Result<(), Failure> {
        let now = now();
        let Memory { contact, outbox, .. } = &self.alert_state;
        let order = WatchOrder {
            can_tell: self.queue.is_some(),
            sending: self
                .queue
                .as_mut()
                .map(|it| it.report(now, contact.as_ref(), outbox.is_empty())),
            sent: std::mem::take(&mut self.unreported_sent_notices),
            ..WatchOrder::default()
        };
        let watch = match send_watch_request(&self.api, &order) {
            Ok(watch) => {
                self.is_node_down = false;
                Some(watch)
            }
            // The node may be restarting, so sent notices are kept for the next poll. Only an error
            // in the first poll can be fatal.
            Err(failure)
                if self.poll_count > 0
                    || matches!(failure.exit(), Exit::Unreachable | Exit::Storage) =>
            {
                self.unreported_sent_notices = order.sent;
                if !std::mem::replace(&mut self.is_node_down, true) {
                    print_stderr(format_args!("{}; waiting for it", failure.line()));
                }
                None
            }
            Err(failure) => return Err(failure),
        };
        self.poll_count = self.poll_count.saturating_add(1);
        let facts = PollFindings::gather(&self.api, self.config.as_deref(), watch.as_ref());
        if self.reports_own_conditions() {
            self.alert_state.queue_alerts_for_changes(now, &facts).iter().try_for_each(print)?;
        }
        // The node may have reconnected between two requests of this poll, so the previous poll
        // counts too.
        let isolation =
            facts.isolation.max(std::mem::replace(&mut self.isolation, facts.isolation));
        if let Some(queue) = self.queue.as_mut().filter(|_| !facts.home_ips.is_empty()) {
            queue.sender.home_ips = facts.home_ips;
        }
        if let Some(watch) = &watch {
            if self.alert_state.contact != watch.contact {
                self.alert_state.outbox.has_no_contact = false;
                self.queue.iter_mut().for_each(|queue| queue.forget_failures(&None));
            }
            (self.alert_state.contact, self.alert_state.muted_until) =
                (watch.contact.clone(), watch.muted_until);
            self.probe_uplink_early(now, isolation);
            self.notify_other_owners(now, &watch.notices, isolation);
        }
        let doubted = self.events_to_hold_back(now, isolation, watch.as_ref());
        if self.reports_own_conditions() {
            self.notify_own_owner(now, doubted);
        }
        self.alert_state.write();
        Ok(())
    }

    fn notify_own_owner(&mut self, now: u64, doubted: &[Event]) {
        let Memory { outbox, contact, muted_until, .. } = &mut self.alert_state;
        let is_muted = muted_until.is_some_and(|until| Timestamp::from_secs(now) < until);
        outbox.offer_next(now, is_muted, doubted, |message| {
            let envelope = Envelope::new(message, contact.clone());
            self.queue.as_mut().is_none_or(|queue| queue.offer(now, envelope))
        });
        // Without a sender, a message counts as delivered once it is printed.
        if self.queue.is_none() {
            outbox.finish(now, Delivery::Sent);
        }
    }

    /// Whether a contact's server has been reachable for long enough. `None` if we cannot find out.
    fn has_steady_uplink(&mut self, now: u64, to: &Contact, is_own: bool) -> Option<bool> {
        let sender = &self.queue.as_ref()?.sender;
        sender.can_check.then(|| self.uplink.is_steady(now, to, || sender.can_reach(to, is_own)))
    }

    /// A fallback does so only for an owner who has set a contact.
    fn reports_own_conditions(&self) -> bool {
        !self.is_fallback
            || self.alert_state.contact.is_some() && self.poll_count > FALLBACK_SILENT_POLLS
    }

    /// Probes the uplink while the node is still waiting for the members that it has lost, so that
    /// the two waits overlap. Friends mostly use one server, so that of our own contact stands for
    /// theirs.
    fn probe_uplink_early(&mut self, now: u64, isolation: IsolationLevel) {
        self.isolated_polls = match isolation {
            IsolationLevel::None => 0,
            _ => self.isolated_polls.saturating_add(1),
        };
        if let (1..=EARLY_UPLINK_PROBE_POLLS, Some(contact)) =
            (self.isolated_polls, self.alert_state.contact.clone())
        {
            self.has_steady_uplink(now, &contact, true);
        }
    }

    /// The kinds of messages to our own owner that must wait, since our own dead uplink may be
    /// their only cause.
    fn events_to_hold_back(
        &mut self,
        now: u64,
        isolation: IsolationLevel,
        watch: Option<&WatchDocument>,
    ) -> &'static [Event] {
        // Other members alert our owner when our uplink is down. If none watches us, we report it
        // ourselves afterwards.
        let kinds: &[Event] = match watch.is_some_and(|watch| watch.watchers.is_empty()) {
            true => &[Event::MemberAway],
            false => &[Event::MemberAway, Event::CutOff],
        };
        let is_doubtful = isolation != IsolationLevel::None || watch.is_none();
        let Some(contact) = self.alert_state.contact.clone() else {
            return &[];
        };
        let must_wait = is_doubtful
            && self.alert_state.outbox.has_condition(kinds)
            && self.has_steady_uplink(now, &contact, true) == Some(false);
        if must_wait { kinds } else { &[] }
    }

    /// Queues the messages that the node asks for. It asks again and again until they are sent.
    fn notify_other_owners(
        &mut self,
        now: u64,
        notices: &[NoticeDocument],
        isolation: IsolationLevel,
    ) {
        for notice in notices {
            let is_isolated = isolation != IsolationLevel::None && notice.event == Occasion::Away;
            let envelope = Envelope::from_notice(notice, is_isolated);
            if !self.queue.as_ref().is_some_and(|queue| queue.accepts(now, &envelope)) {
                continue;
            }
            // A program that cannot check the line might only put the message into a queue of its
            // own, from which it would leave late.
            let may_send = !is_isolated
                || self
                    .has_steady_uplink(now, &notice.contact, notice.own)
                    .unwrap_or(isolation != IsolationLevel::CutOff);
            if let Some(queue) = self.queue.as_mut().filter(|_| may_send) {
                queue.offer(now, envelope);
            }
        }
    }
}

fn send_watch_request(api: &ApiClient, order: &WatchOrder) -> Result<WatchDocument, Failure> {
    api::parse(&api.post("/v1/watch", order)?)
}

/// The current time in Unix seconds.
pub(crate) fn now() -> u64 {
    SystemClock::start().now().wall.0 / 1000
}
