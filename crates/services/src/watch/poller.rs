//! The part of a poll that blocks: requests to the node, and checks of what we can send. It runs on
//! another thread, so that no alert about a monitor waits for it.

use std::path::PathBuf;

use hypernode_base::exit::Exit;
use hypernode_base::failure::Failure;
use hypernode_base::input::api::{self, ApiClient};
use hypernode_base::text::output::print_stderr;
use hypernode_core::homes::line::LineState;
use hypernode_core::types::contact::Contact;
use hypernode_core::types::watch::Occasion;
use hypernode_node::documents::{WatchDocument, WatchOrder};

use super::condition::{IsolationLevel, PollFindings};
use super::side_alerts::ChangePoll;
use crate::alerts::message::Message;
use crate::alerts::queue::describe_failure;
use crate::alerts::sender::Sender;
use crate::alerts::uplink::Uplink;

/// Seconds between two checks of what this machine can send.
const SELF_CHECK_INTERVAL_SECONDS: u64 = 60;
/// The same during a rest, unless our owner cannot be reached. A check starts other programs.
const RESTING_SELF_CHECK_INTERVAL_SECONDS: u64 = 3_600;

/// What is kept from one poll to the next.
pub(super) struct Poller {
    api: ApiClient,
    config: Option<PathBuf>,
    pub poll_changes: Option<ChangePoll>,
    /// Whether the node has yet to learn that our memory was damaged.
    pub has_unreported_loss: bool,
    uplink: Uplink,
    /// Whether the node answered the last poll. `None` before the first.
    has_answered: Option<bool>,
    /// The isolation found by the last poll.
    isolation: IsolationLevel,
    /// Why this machine cannot send mail, and why it cannot call webhooks.
    obstacles: [Option<String>; 2],
    is_owner_unreachable: bool,
    self_checked_at: Option<u64>,
}

/// What the service knows when it begins a poll.
pub(super) struct PollRequest {
    /// Seconds since the service has started.
    pub now: u64,
    pub order: WatchOrder,
    pub sender: Option<Sender>,
    pub own_contacts: Vec<Contact>,
    /// Whether our own owner has yet to be told of an absence.
    pub has_untold_absence: bool,
    pub is_resting: bool,
}

/// The findings of a poll, and the messages of side products that are only printed.
pub(super) type PollResult = Result<(PollFindings, Vec<Message>), Failure>;

impl Poller {
    pub(super) fn new(api: ApiClient, config: Option<PathBuf>) -> Poller {
        Poller {
            api,
            config,
            poll_changes: None,
            has_unreported_loss: false,
            uplink: Uplink::default(),
            has_answered: None,
            isolation: IsolationLevel::None,
            obstacles: Default::default(),
            is_owner_unreachable: false,
            self_checked_at: None,
        }
    }

    /// Only the first poll can fail. Later, the node may just be restarting.
    pub(super) fn poll(&mut self, mut request: PollRequest) -> PollResult {
        self.report_obstacles(&mut request);
        let text = self.api.post("/v1/watch", &request.order);
        let answer = text.and_then(|text| api::parse::<WatchDocument>(&text));
        let answer = match (self.has_answered.replace(answer.is_ok()), answer) {
            // At the first poll, only a node that is down or whose storage has failed is waited for.
            (None, Err(it)) if !matches!(it.exit(), Exit::Unreachable | Exit::Storage) => {
                return Err(it);
            }
            // A failure is logged when it begins, and not at each poll.
            (None | Some(true), Err(failure)) => {
                print_stderr(format_args!("{}; waiting for it", failure.line()));
                Err(failure)
            }
            (_, answer) => answer,
        };

        if self.has_unreported_loss && answer.is_ok() {
            let report = self.api.post("/v1/watch?memory_lost=1", &WatchOrder::default());
            self.has_unreported_loss = report.is_err();
        }

        let mut facts = PollFindings::gather(&self.api, self.config.as_deref(), answer);
        // The node may have reconnected between two requests of this poll, so the previous poll
        // counts too.
        let isolation = facts.isolation.max(self.isolation);
        self.isolation = facts.isolation;
        facts.doubts_own_line = !facts.node_answered
            || (isolation != IsolationLevel::None && !self.does_line_work(&request, &facts));

        let poll_changes = self.poll_changes.as_mut().filter(|_| facts.node_answered);
        let messages = poll_changes.map(|poll| poll(&self.api, facts.time.0 / 1000));
        Ok((facts, messages.unwrap_or_default()))
    }

    fn report_obstacles(&mut self, request: &mut PollRequest) {
        let (Some(sender), Some(report)) = (&request.sender, &mut request.order.sending) else {
            return;
        };
        let interval = match request.is_resting && !self.is_owner_unreachable {
            true => RESTING_SELF_CHECK_INTERVAL_SECONDS,
            false => SELF_CHECK_INTERVAL_SECONDS,
        };
        if self.self_checked_at.is_none_or(|at| request.now >= at + interval) {
            self.obstacles = ["mailto:", "https://"].map(|it| sender.why_unable(it));
            self.self_checked_at = Some(request.now);
        }

        let [mail, pages] = &self.obstacles;
        (report.mail, report.pages) = (mail.is_none(), pages.is_none());
        let own_contacts = &request.own_contacts;
        let obstacle = |to: &Contact| {
            let why = if to.web_host().is_some() { pages } else { mail };
            why.as_deref().map(|why| describe_failure(why, Some(to), own_contacts))
        };
        report.error = own_contacts.iter().find_map(obstacle).or(report.error.take());
        self.is_owner_unreachable = report.error.is_some();
    }

    /// The node's verdict counts. Where it has none, as with mail alone, we try the server that
    /// would get a waiting alarm.
    fn does_line_work(&mut self, request: &PollRequest, facts: &PollFindings) -> bool {
        if let Some(line) = facts.line.as_ref().filter(|it| it.state != LineState::Unknown) {
            return line.state == LineState::Works && line.is_settled;
        }
        let notice = facts.notices.iter().find(|it| it.event == Occasion::Away);
        let server = notice.map(|it| &it.contact).or(request.own_contacts.first());
        match (&request.sender, server) {
            (Some(sender), Some(to)) if sender.can_check => {
                let connect = || sender.can_reach(to, notice.is_none());
                (notice.is_some() || request.has_untold_absence)
                    && self.uplink.is_steady(request.now, to, connect)
            }
            _ => facts.isolation != IsolationLevel::CutOff,
        }
    }
}
