//! Reports what an owner should know, as it happens: members that are away, problems of this node,
//! open decisions.
//!
//! With `--on-change` it starts a program for each message, which sends it to the owner. Then it
//! also does what other members ask of this node: it sends messages to their owners when they are
//! away (`core/src/monitor/watchers.rs`).
//!
//! It polls the node every few seconds for the present situation, and compares that with what it
//! has reported. So everything is reported once, also when the node restarts, and with `--remember`
//! when this command restarts. A list of events in the node would be simpler. But a client that
//! starts late would miss some of them, or report them twice.
//!
//! May import: `update`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use hypernode_core::types::clock::Timestamp;
use smol::Timer;

use crate::base::exit::Exit;
use crate::base::failure::{Failure, Outcome};
use crate::base::input::api::{self, Api};
use crate::base::input::config::Layers;
use crate::base::text::output::note;
use crate::shell::host::clock::SystemClock;
use crate::shell::http::document::{NoticeDocument, SentNotice, WatchDocument, WatchOrder};
use condition::{Event, Facts, Isolation};
use memory::Memory;
use notifier::{Message, Notifier};

mod condition;
mod memory;
pub(crate) mod notifier;
mod outbox;
mod uplink;

/// The time between two polls of the node.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// For this many polls after the node has lost the other members, the uplink is probed even if no
/// message is waiting.
const EARLY_PROBE_POLLS: u32 = 36;

/// The running watch service.
pub(crate) struct Service {
    api: Api,
    config: Option<PathBuf>,
    program: Option<Notifier>,
    memory: Memory,
    /// Messages to the owners of other members that were sent, and not yet reported to the node.
    sent: Vec<SentNotice>,
    /// Whether the node failed to answer the last poll.
    is_node_down: bool,
    /// The isolation found by the last poll.
    isolation: Isolation,
    /// How many consecutive polls have found the node isolated.
    isolated_polls: u32,
    has_polled: bool,
}

impl Service {
    /// Loads the saved state, if there is a `state_file`. Without a `program` nothing is sent.
    pub(crate) fn new(
        api: Api,
        config: Option<PathBuf>,
        program: Option<Notifier>,
        state_file: Option<&Path>,
    ) -> Result<Service, Failure> {
        Ok(Service {
            api,
            config,
            program,
            memory: Memory::read(state_file)?,
            sent: Vec::new(),
            is_node_down: false,
            isolation: Isolation::None,
            isolated_polls: 0,
            has_polled: false,
        })
    }

    /// Takes the owner's contact from the configuration, in case the node is down from the start.
    pub(crate) fn load_contact(&mut self) {
        if let Ok(Some(contact)) = Layers::read(self.config.as_deref()).and_then(|it| it.contact())
        {
            self.memory.contact = Some(contact);
        }
    }

    /// Polls the node until an error occurs, and passes each new message to `print`.
    pub(crate) fn run(mut self, mut print: impl FnMut(&Message) -> Result<(), Failure>) -> Outcome {
        loop {
            self.poll(&mut print)?;
            smol::block_on(Timer::after(POLL_INTERVAL));
        }
    }

    /// Polls the node once, passes new messages to `print`, and sends those that are due.
    fn poll(&mut self, print: impl FnMut(&Message) -> Result<(), Failure>) -> Result<(), Failure> {
        let now = now();
        let (contact, last_error) = (self.memory.contact.as_ref(), self.memory.outbox.error());
        let order = WatchOrder {
            can_tell: self.program.is_some(),
            sending: self.program.as_mut().map(|program| program.report(now, contact, last_error)),
            sent: std::mem::take(&mut self.sent),
            ..WatchOrder::default()
        };
        let watch = match ask(&self.api, &order) {
            Ok(watch) => {
                self.is_node_down = false;
                Some(watch)
            }
            // The node may be restarting, so sent notices are kept for the next poll. Only an error
            // in the first poll can be fatal.
            Err(failure)
                if self.has_polled
                    || matches!(failure.exit(), Exit::Unreachable | Exit::Storage) =>
            {
                self.sent = order.sent;
                if !std::mem::replace(&mut self.is_node_down, true) {
                    note(format_args!("{}; waiting for it", failure.line()));
                }
                None
            }
            Err(failure) => return Err(failure),
        };
        self.has_polled = true;
        let facts = Facts::gather(&self.api, self.config.as_deref(), watch.as_ref());
        self.memory.compare(now, &facts).iter().try_for_each(print)?;
        // The node may have reconnected between two requests of this poll, so the previous poll
        // counts too.
        let isolation =
            facts.isolation.max(std::mem::replace(&mut self.isolation, facts.isolation));
        if let Some(watch) = &watch {
            if self.memory.contact != watch.contact {
                self.memory.outbox.reset_backoff();
            }
            (self.memory.contact, self.memory.muted_until) =
                (watch.contact.clone(), watch.muted_until);
            self.probe_uplink_early(now, isolation);
            self.notify_other_owners(now, &watch.notices, isolation);
        }
        let doubted = self.events_to_hold(now, isolation, watch.as_ref());
        let Memory { outbox, contact, muted_until, .. } = &mut self.memory;
        let is_muted = muted_until.is_some_and(|until| Timestamp::from_secs(now) < until);
        // Without a program, a message counts as delivered once it is printed.
        let send = |message: &_| {
            self.program.as_ref().map_or(Ok(()), |it| it.send(message, contact.as_ref(), true))
        };
        outbox.send(now, is_muted, doubted, send);
        self.memory.write();
        Ok(())
    }

    /// Probes the uplink while the node is still waiting for the members that it has lost, so that
    /// the two waits overlap. Friends mostly use one server, so that of our own contact stands for
    /// theirs.
    fn probe_uplink_early(&mut self, now: u64, isolation: Isolation) {
        self.isolated_polls = match isolation {
            Isolation::None => 0,
            _ => self.isolated_polls.saturating_add(1),
        };
        if let (1..=EARLY_PROBE_POLLS, Some(program), Some(contact)) =
            (self.isolated_polls, &mut self.program, &self.memory.contact)
        {
            program.has_steady_uplink(now, contact, true);
        }
    }

    /// The kinds of messages to our own owner that must wait, since our own dead uplink may be
    /// their only cause.
    fn events_to_hold(
        &mut self,
        now: u64,
        isolation: Isolation,
        watch: Option<&WatchDocument>,
    ) -> &'static [Event] {
        // Other members alert our owner when our uplink is down. If none watches us, we report it
        // ourselves afterwards.
        let kinds: &[Event] = match watch.is_some_and(|watch| watch.watchers.is_empty()) {
            true => &[Event::MemberAway],
            false => &[Event::MemberAway, Event::CutOff],
        };
        let is_doubtful = isolation != Isolation::None || watch.is_none();
        let (Some(program), Some(contact)) = (&mut self.program, &self.memory.contact) else {
            return &[];
        };
        let must_wait = is_doubtful
            && self.memory.outbox.has_condition(kinds)
            && program.has_steady_uplink(now, contact, true) == Some(false);
        if must_wait { kinds } else { &[] }
    }

    /// Writes to the owners of other members, and reports each message at once: or another member
    /// would write as well.
    fn notify_other_owners(&mut self, now: u64, notices: &[NoticeDocument], isolation: Isolation) {
        for notice in notices {
            let Some(program) = &mut self.program else { return };
            match program.send_notice(now, notice, isolation) {
                None => {}
                Some(Ok(())) => {
                    let (public_key, event) = (notice.public_key, notice.event);
                    note(format_args!("told the owner of {}: {}", notice.member, event.name()));
                    self.sent.push(SentNotice { public_key, event });
                    let order = WatchOrder {
                        can_tell: true,
                        sent: self.sent.clone(),
                        ..WatchOrder::default()
                    };
                    if ask(&self.api, &order).is_ok() {
                        self.sent.clear();
                    }
                }
                Some(Err(why)) => {
                    note(format_args!("the owner of {} was not told: {why}", notice.member));
                }
            }
        }
    }
}

fn ask(api: &Api, order: &WatchOrder) -> Result<WatchDocument, Failure> {
    api::parse(&api.post("/v1/watch", order)?)
}

/// The current time in Unix seconds.
pub(crate) fn now() -> u64 {
    SystemClock::start().now().wall.0 / 1000
}
