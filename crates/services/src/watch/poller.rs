//! The part of a poll that blocks: requests to the node, and checks of what we can send. It runs on
//! another thread, so that no alert about a monitor waits for it.

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::text::output::print_stderr;
use hypernode_core::homes::line::LineState;
use hypernode_core::types::clock::{Monotonic, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::watch::Occasion;
use hypernode_node::api_types::{WatchDocument, WatchRequest};

use super::condition::{IsolationLevel, PollFindings};
use super::side_alerts::ChangePoll;
use super::unavailable::UnavailableChannels;
use crate::alerts::message::OwnerMessage;
use crate::alerts::queue::describe_failure;
use crate::alerts::sender::Sender;
use crate::alerts::uplink::Uplink;

/// The time between two checks of what this machine can send.
const SELF_CHECK_INTERVAL_MS: u64 = 60_000;
/// The time between two checks while the service rests and our owner can be reached. It is long
/// because a check starts other programs.
const RESTING_SELF_CHECK_INTERVAL_MS: u64 = 60 * 60_000;

/// What a poll must find out about the means by which this machine sends.
pub trait SenderChecks {
    /// Why nothing can be sent to contacts that begin with `scheme`, if that is known.
    fn why_unable(&self, scheme: &str) -> Option<String>;
    /// Whether [`Self::can_reach`] can find out anything.
    fn can_check(&self) -> bool;
    /// Whether the server of a contact answers.
    fn can_reach(&self, to: &Contact, is_own: bool) -> bool;
}

/// What is kept from one poll to the next.
pub struct Poller {
    api: ApiClient,
    pub(super) poll_changes: Option<ChangePoll>,
    /// Whether the node has yet to learn that our memory was damaged.
    pub(super) has_unreported_loss: bool,
    uplink: Uplink,
    /// Whether the node answered the last poll. `None` before the first.
    has_answered: Option<bool>,
    /// The isolation found by the last poll.
    isolation: IsolationLevel,
    unavailable: UnavailableChannels,
    is_owner_unreachable: bool,
    self_checked_at: Option<Monotonic>,
}

/// What the service knows when it begins a poll.
pub struct PollRequest {
    /// The time since the service has started.
    pub(super) now: Monotonic,
    /// What is sent to the node.
    pub(super) watch: WatchRequest,
    pub(super) own_contacts: Vec<Contact>,
    /// Those of our own contacts to which the readers would write for us.
    pub(super) served_contacts: Vec<Contact>,
    /// Whether our own owner has yet to be told of an absence.
    pub(super) has_untold_absence: bool,
    pub(super) is_resting: bool,
}

/// The findings of a poll, and the messages of side products that are only printed.
pub type PollResult = Result<(PollFindings, Vec<OwnerMessage>), CommandError>;

impl SenderChecks for Sender {
    fn why_unable(&self, scheme: &str) -> Option<String> {
        Sender::why_unable(self, scheme)
    }

    fn can_check(&self) -> bool {
        self.can_check
    }

    fn can_reach(&self, to: &Contact, is_own: bool) -> bool {
        Sender::can_reach(self, to, is_own)
    }
}

impl Poller {
    /// A poller that has not asked the node yet.
    pub fn new(api: ApiClient) -> Poller {
        Poller {
            api,
            poll_changes: None,
            has_unreported_loss: false,
            uplink: Uplink::default(),
            has_answered: None,
            isolation: IsolationLevel::None,
            unavailable: UnavailableChannels::default(),
            is_owner_unreachable: false,
            self_checked_at: None,
        }
    }

    /// Only the first poll can fail. Later, the node may just be restarting.
    pub fn poll(
        &mut self,
        mut request: PollRequest,
        sender: Option<&dyn SenderChecks>,
        time: Timestamp,
    ) -> PollResult {
        if let Some(sender) = sender {
            self.fill_sending_report(&mut request, sender);
        }
        let text = self.api.post("/v1/watch", &request.watch);
        let answer = text.and_then(|text| api::parse::<WatchDocument>(&text));
        let had_answered = self.has_answered;
        self.has_answered = Some(answer.is_ok());
        if let Err(failure) = &answer {
            // At the first poll, we wait only for a node that is down or whose storage has failed.
            let is_first_poll = had_answered.is_none();
            if is_first_poll && !matches!(failure.exit(), Exit::Unreachable | Exit::Storage) {
                return Err(failure.clone());
            }
            // A failure is logged when it begins, and not at each poll.
            if had_answered != Some(false) {
                print_stderr(format_args!("{}; waiting for it", failure.line()));
            }
        }

        if self.has_unreported_loss && answer.is_ok() {
            let report = self.api.post("/v1/watch?memory_lost=1", &WatchRequest::default());
            self.has_unreported_loss = report.is_err();
        }

        let mut facts = PollFindings::gather(&self.api, answer, time);
        facts.obstacles = self.unavailable.clone();
        // The node may have reconnected between two requests of this poll, so the previous poll
        // counts too.
        let isolation = facts.isolation.max(self.isolation);
        self.isolation = facts.isolation;
        facts.doubts_own_line = !facts.node_answered
            || (isolation != IsolationLevel::None
                && !self.does_line_work(&request, sender, &facts));

        let messages = match &mut self.poll_changes {
            Some(poll_changes) if facts.node_answered => {
                poll_changes(&self.api, facts.time.0 / 1000)
            }
            _ => Vec::new(),
        };
        Ok((facts, messages))
    }

    /// Writes into the request what this machine can send, and checks that again if it is time.
    fn fill_sending_report(&mut self, request: &mut PollRequest, sender: &dyn SenderChecks) {
        let Some(report) = &mut request.watch.sending else { return };
        let interval = if request.is_resting && !self.is_owner_unreachable {
            RESTING_SELF_CHECK_INTERVAL_MS
        } else {
            SELF_CHECK_INTERVAL_MS
        };
        if self.self_checked_at.is_none_or(|at| request.now >= at.plus(interval)) {
            self.unavailable.mail = sender.why_unable("mailto:");
            self.unavailable.pages = sender.why_unable("https://");
            self.self_checked_at = Some(request.now);
        }

        report.mail = self.unavailable.mail.is_none();
        report.pages = self.unavailable.pages.is_none();
        // If the readers write to a contact for us, it does not matter that we cannot.
        let own_contacts = &request.own_contacts;
        let mut unserved = own_contacts.iter().filter(|to| !request.served_contacts.contains(to));
        let error = unserved.find_map(|to| {
            let why = self.unavailable.for_contact(to)?;
            Some(describe_failure(why, Some(to), own_contacts))
        });
        if error.is_some() {
            report.error = error;
        }
        self.is_owner_unreachable = report.error.is_some();
    }

    /// Whether our internet connection works. The node's verdict counts if it has one. Otherwise,
    /// as when all contacts are mail addresses, we try the server that would get a waiting alarm.
    fn does_line_work(
        &mut self,
        request: &PollRequest,
        sender: Option<&dyn SenderChecks>,
        facts: &PollFindings,
    ) -> bool {
        if let Some(line) = &facts.line
            && line.state != LineState::Unknown
        {
            return line.state == LineState::Works && line.is_settled;
        }
        let notice = facts.notices.iter().find(|notice| notice.event == Occasion::Away);
        let is_own_contact = notice.is_none();
        let contact = notice.map(|notice| &notice.contact).or(request.own_contacts.first());
        match (sender, contact) {
            (Some(sender), Some(to)) if sender.can_check() => {
                let has_waiting_alarm = notice.is_some() || request.has_untold_absence;
                if !has_waiting_alarm {
                    return false;
                }
                self.uplink.is_steady(request.now, to, || sender.can_reach(to, is_own_contact))
            }
            _ => facts.isolation != IsolationLevel::CutOff,
        }
    }
}
