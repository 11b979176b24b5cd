//! Collects the conditions that an owner should know about, from the node and its machine.
//!
//! Among friends, that includes every member and every vote. On a public network it is only the
//! owner's node, the members that the owner follows, and dangers to the whole network.

use std::net::IpAddr;
use std::path::Path;

use hypernode_core::contract::status::{Duty, Status};
use hypernode_core::monitor::health::{AlertKind, Health, Reason, ReasonKind, Verdict};
use hypernode_core::monitor::holder::{HolderStatus, Stage};
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::name::title;
use serde::{Deserialize, Serialize};

use crate::base::check;
use crate::base::input::api::{self, ApiClient};
use crate::base::text::date;
use crate::services::alerts::message::{Event, Message};
use crate::services::update;
use crate::shell::http::document::{
    AwayDocument, DecisionDocument, FoundMembers, MemberDocument, MembersDocument, StatusDocument,
    WatchDocument,
};

/// After a start, a node needs up to this long to hear from its readers and to miss absent voters.
const SETTLED_AFTER_MS: u64 = 120_000;
/// On a public network any stranger can open a decision. It is news once this much of the weight
/// is for it.
const NOTABLE_DECISION_PERCENT: u64 = 34;

/// An ongoing situation that the owner should know about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Condition {
    pub event: Event,
    /// The member or thing concerned, which distinguishes conditions with the same event.
    pub subject: Option<String>,
    /// When the condition began, in Unix seconds, if that is known.
    pub since: Option<u64>,
    pub text: String,
    /// Whether to report the condition at once. Otherwise it is reported only if it persists.
    pub is_certain: bool,
}

/// How badly the node is cut off. The higher the value, the likelier it is that members seem
/// offline only because our own uplink is down.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IsolationLevel {
    #[default]
    None,
    /// No member is connected, and only one is missing, as in a network of two.
    Alone,
    CutOff,
}

/// The results of one poll of the node and its machine.
#[derive(Debug, Default)]
pub(crate) struct PollFindings {
    pub conditions: Vec<Condition>,
    /// This node's last finished slots, the oldest first. Earlier polls may have had them too.
    pub slots: Vec<Duty>,
    /// The members that are known to be online.
    pub there: Vec<String>,
    /// The members about which the owner gets alerts.
    pub members: Vec<String>,
    /// Whether the members are strangers to each other.
    pub is_public: bool,
    /// Whether the node has run long enough, with connections, to know what is wrong elsewhere.
    pub is_settled: bool,
    /// All reasons for which the node is not healthy, also those that are not reported: event and
    /// code.
    pub reasons: Vec<(Event, String)>,
    /// Whether the node starts or fetches blocks. Then it does not know yet how the network is.
    pub is_starting_or_syncing: bool,
    pub isolation: IsolationLevel,
    /// The addresses at which the other members see this home.
    pub home_ips: Vec<IpAddr>,
    /// Whether the node answered. Without an answer, no condition can be declared over.
    pub node_answered: bool,
}

/// A node's status, with the answers that it has on a public network.
#[derive(Deserialize)]
struct StatusWithHolder {
    #[serde(flatten)]
    status: StatusDocument,
    holder: Option<HolderStatus>,
}

impl Condition {
    /// The message that the condition began at `at`.
    pub(crate) fn message(&self, at: u64) -> Message {
        let member = self.subject.clone().filter(|_| self.event == Event::MemberAway);
        Message { event: self.event, member, at, text: self.text.clone() }
    }

    fn new(event: Event, subject: Option<String>, text: String) -> Condition {
        Condition { event, subject, since: None, text, is_certain: false }
    }
}

impl PollFindings {
    /// Asks the node and looks at the machine. `watch` is what the node said a moment ago; `None`
    /// if it did not answer.
    pub(crate) fn gather(
        api: &ApiClient,
        config: Option<&Path>,
        watch: Option<&WatchDocument>,
    ) -> PollFindings {
        let mut facts = PollFindings::default();
        facts.conditions.extend(check::hardware_warnings(config).into_iter().map(
            |(subject, text)| {
                let event = if subject == "disk" { Event::Disk } else { Event::Trouble };
                Condition::new(event, Some(subject.to_owned()), text)
            },
        ));
        let news = update::news().into_iter();
        facts
            .conditions
            .extend(news.map(|text| Condition::new(Event::Update, Some(text.clone()), text)));
        let documents = (api.fetch_json("/v1/status"), fetch_followed_members(api));
        if let (Some(watch), (Ok(status), Some((members, found)))) = (watch, documents) {
            facts.is_public = found.public;
            let StatusWithHolder { status, holder } = status;
            facts.add_node_conditions(watch, status, &members);
            if let Some(holder) = holder {
                facts.adjust_for_holder(&holder);
            }
            facts.members.extend_from_slice(&found.follow_missing);
            if !facts.is_starting_or_syncing {
                facts
                    .conditions
                    .extend(found.follow_missing.into_iter().map(unregistered_condition));
            }
        } else {
            let text = "The node does not answer: `systemctl status hypernode` says why.";
            let subject = Some("node".to_owned());
            facts.conditions.push(Condition::new(Event::Trouble, subject, text.to_owned()));
        }
        facts
    }

    /// Whether a condition that this poll did not find may still hold. A restarted node may not
    /// know yet who is back, and seals may now be missing for another reason.
    pub(crate) fn may_still_apply(&self, condition: &Condition) -> bool {
        let subject = condition.subject.as_ref();
        let is_listed = |list: &[String]| subject.is_some_and(|subject| list.contains(subject));
        let mut reasons = self.reasons.iter().filter(|(event, _)| *event == condition.event);
        if condition.event == Event::SealLate {
            return self.is_starting_or_syncing || reasons.next().is_some();
        }
        // A warning about the network or the registration also vanishes while the node knows too
        // little, or when a standstill has taken its place.
        let kind = ReasonKind::of(subject.map_or("", String::as_str));
        let is_stalled = self.reasons.iter().any(|(event, _)| *event == Event::SealLate);
        let is_hidden = !self.is_settled || kind.is_about_network && is_stalled;
        if self.is_public && !kind.code.is_empty() && condition.event == Event::Trouble && is_hidden
        {
            return true;
        }
        let may_be_away = is_listed(&self.members) && !is_listed(&self.there);
        condition.event == Event::MemberAway && may_be_away
            || reasons.any(|(_, code)| Some(code) == subject)
    }

    /// Whether the condition is the absence of a member that has since left the network, or that
    /// the owner no longer follows.
    pub(crate) fn is_about_former_member(&self, condition: &Condition) -> bool {
        let subject = condition.subject.as_ref();
        condition.event == Event::MemberAway && !subject.is_some_and(|it| self.members.contains(it))
    }

    /// Reports the end of a registration once, not at each of its steps. And a trouble that was read
    /// from the ledger is not over just because nobody can be asked.
    fn adjust_for_holder(&mut self, holder: &HolderStatus) {
        let stage = holder.registration.stage;
        if matches!(stage, Stage::Ending | Stage::Ended | Stage::Refused) {
            self.conditions
                .retain(|it| !matches!(it.subject.as_deref(), Some("still_needed" | "dropped")));
        }
        let is_unknown = holder.ledger.height.is_none() || holder.ledger.fresh.is_none();
        let lasting = [
            ("ledger_stale", is_unknown),
            (
                "registration_refused",
                stage == Stage::Unknown || stage == Stage::Ended && is_unknown,
            ),
            (
                "registration_differs",
                !matches!(stage, Stage::Seen | Stage::Counted | Stage::Active),
            ),
            ("registration_ended", stage == Stage::Refused || is_unknown),
        ];
        let codes = lasting.into_iter().filter(|(_, lasts)| *lasts);
        self.reasons.extend(codes.map(|(code, _)| (Event::Trouble, code.to_owned())));
    }

    /// Adds the conditions found in the node's answers.
    fn add_node_conditions(
        &mut self,
        watch: &WatchDocument,
        status: StatusDocument,
        members: &MembersDocument,
    ) {
        self.node_answered = true;
        self.there.clone_from(&watch.there);
        let title = |member: &MemberDocument| title(member.name, &member.address);
        self.members = members.members.iter().map(title).collect();
        let away =
            watch.away.iter().filter(|it| !self.is_public || self.members.contains(&it.member));
        self.conditions.extend(away.map(member_away_condition));
        if status.status.as_ref().is_some_and(|it| it.peers.masternodes == 0) {
            self.isolation = IsolationLevel::Alone;
        }
        if let Some(since) = watch.cut_off {
            self.isolation = IsolationLevel::CutOff;
            let cause = status.verdict.reasons.iter().find(|it| it.code == "port_lost");
            let cause =
                cause.map_or("its own line is down, or most of the others are", |it| &it.text);
            let text =
                format!("This node reaches hardly any other member. {}", format_as_sentence(cause));
            let condition = Condition::new(Event::CutOff, None, text);
            self.conditions.push(Condition {
                since: Some(since.0 / 1000),
                is_certain: true,
                ..condition
            });
        }
        let is_cut_off = watch.cut_off.is_some();
        let Verdict { health, reasons } = &status.verdict;
        self.is_starting_or_syncing = matches!(health, Health::Starting | Health::Syncing);
        let unwell = reasons.iter().filter(|reason| reason.health > Health::Healthy);
        self.reasons = unwell.map(|reason| (event_of(reason), reason.code.clone())).collect();
        // Health shows a missing quorum at once. The owner is alerted only if a member is away or a
        // seal is late, since the others may just be restarting.
        let open_seal = status.status.as_ref().and_then(|it| it.seal.open.as_ref());
        let may_be_restart = watch.away.is_empty() && !open_seal.is_some_and(|it| it.late);
        let told = reasons.iter().filter(|it| it.raises_alert(self.is_public));
        let told = told.filter(|it| !(may_be_restart && it.code == "votes_missing"));
        self.conditions.extend(told.filter_map(|reason| health_condition(reason, is_cut_off)));
        if let Some(Status { duties, disk, uptime_ms, ports, .. }) = status.status {
            let own = members.members.iter().find(|it| it.address == members.own);
            self.home_ips = own.map(|it| it.ips.clone()).unwrap_or_default();
            self.home_ips.extend(ports.iter().map(|it| it.endpoint.ip));
            self.is_settled = uptime_ms >= SETTLED_AFTER_MS
                && !self.is_starting_or_syncing
                && self.isolation == IsolationLevel::None;
            // For a while after a start, the node does not know how fast its database grows.
            let is_unknown = disk.is_none_or(|disk| disk.growth_bytes_per_day.is_none());
            self.reasons.extend(is_unknown.then(|| (Event::Disk, "disk_fills".to_owned())));
            self.slots = duties.recent;
        }
        self.conditions.extend(open_decisions(members, self.is_public));
    }
}

/// This node and the members that its owner follows. A node of release 0.3.0 can only list all.
fn fetch_followed_members(api: &ApiClient) -> Option<(MembersDocument, FoundMembers)> {
    let json = match api.fetch_text("/v1/members?followed=1&figures=0") {
        Err(failure) if failure.has_code("bad_query") => api.fetch_text("/v1/members").ok()?,
        answer => answer.ok()?,
    };
    api::parse(&json).ok().zip(api::parse(&json).ok())
}

/// A followed member that has sold its coins, or a mistake in its address.
fn unregistered_condition(who: String) -> Condition {
    let text = format!("{who}, which you follow, is not registered.");
    Condition::new(Event::MemberAway, Some(who), text)
}

fn member_away_condition(away: &AwayDocument) -> Condition {
    let AwayDocument { member, since, switched_off } = away;
    Condition {
        since: Some(since.0 / 1000),
        is_certain: true,
        ..Condition::new(
            Event::MemberAway,
            Some(member.clone()),
            away_text(member, *since, *switched_off),
        )
    }
}

/// What people are told about a member that is away.
fn away_text(member: &str, since: Timestamp, switched_off: bool) -> String {
    let since = date::format_in_words(since);
    match switched_off {
        true => format!("{member} was switched off on {since}."),
        false => format!(
            "{member} has vanished. No other member has reached it since {since}. It may have lost its power or its line."
        ),
    }
}

/// The event under which a health reason is reported.
pub(crate) fn event_of(reason: &Reason) -> Event {
    match reason.kind().alert {
        AlertKind::SealLate => Event::SealLate,
        AlertKind::Disk => Event::Disk,
        AlertKind::Clock => Event::Clock,
        AlertKind::Update => Event::Update,
        AlertKind::DecisionOpen => Event::DecisionOpen,
        _ => Event::Trouble,
    }
}

/// Turns a health reason into a condition, unless it is only a consequence of being cut off.
fn health_condition(reason: &Reason, is_cut_off: bool) -> Option<Condition> {
    let (kind, text) = (reason.kind(), format_as_sentence(&reason.text));
    let condition = Condition::new(event_of(reason), Some(reason.code.clone()), text);
    (kind.is_local || !is_cut_off).then_some(Condition { is_certain: kind.is_urgent, ..condition })
}

fn format_as_sentence(text: &str) -> String {
    let mut text = format!("{}.", text.trim_end_matches('.'));
    if let Some(first) = text.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    text
}

/// A condition for each request to join and each decision on which this node has not voted.
fn open_decisions(document: &MembersDocument, is_public: bool) -> Vec<Condition> {
    let own = document.members.iter().find(|member| member.address == document.own);
    let Some(own) = own.filter(|own| own.votes) else { return Vec::new() };
    let own = title(own.name, &own.address);
    let requests = document.requests.iter().filter(|request| !request.voted).map(|request| {
        let (name, by) = (request.name, &request.invited_by);
        let text = format!(
            "{name} wants to join, and was invited by {by}. Admit {name} on your board's page, or with: hypernode members admit {name}"
        );
        (name.to_string(), text)
    });
    let wanted = |name: &String| document.requests.iter().any(|it| it.name.as_str() == name);
    let others = document.decisions.iter().filter(|decision| {
        let is_request =
            decision.kind == "admit" && decision.name.is_some_and(|it| wanted(&it.to_string()));
        // Under rules 2 the nodes vote on an upgrade by themselves.
        let has_rules_2 = document.rules.as_ref().is_some_and(|it| it.upgrade.is_none());
        let needs_nobody = decision.kind == "upgrade" && has_rules_2;
        let is_ours =
            document.members.iter().any(|it| title(it.name, &it.address) == decision.subject);
        let is_notable = decision.percent >= NOTABLE_DECISION_PERCENT
            && !matches!(decision.kind.as_str(), "void" | "unvoid");
        (!is_public || is_ours || is_notable)
            && !decision.yes.contains(&own)
            && !is_request
            && !needs_nobody
    });
    let others = others.map(|decision| {
        let (kind, subject) = (&decision.kind, &decision.subject);
        let value = decision.value.map(|value| format!(" = {value}")).unwrap_or_default();
        let warning =
            decision.warning.as_ref().map(|it| format!(" Warning: {it}.")).unwrap_or_default();
        let text = format!(
            "{}.{warning} Your board's page and `hypernode members` show all votes.",
            describe_decision(decision, is_public)
        );
        (format!("{kind} {subject}{value}"), text)
    });
    let condition = |(subject, text)| Condition {
        is_certain: true,
        ..Condition::new(Event::DecisionOpen, Some(subject), text)
    };
    requests.chain(others).map(condition).collect()
}

/// Who is for a decision, and what it would do.
fn describe_decision(decision: &DecisionDocument, is_public: bool) -> String {
    let DecisionDocument { kind, subject, yes, .. } = decision;
    let name = decision.name.map(|name| name.to_string()).unwrap_or_default();
    let what = match (kind.as_str(), decision.value, decision.weight) {
        _ if decision.is_leave() => return format!("{subject} would like to leave"),
        ("change", _, _) if name != *subject => format!("rename {subject} to {name}"),
        ("change", _, Some(weight)) => format!("give {subject} the weight {weight}"),
        ("admit", _, _) if decision.replaces.is_some() => format!("give {name} a new key"),
        ("admit", _, _) => format!("admit {name}"),
        ("upgrade", _, _) => "switch to rules 2: see `hypernode members upgrade --help`".to_owned(),
        (_, Some(value), _) => format!("set {subject} to {value}"),
        _ => format!("{kind} {subject}"),
    };
    match is_public {
        true => format!("Members with {} % of the weight would like to {what}", decision.percent),
        false => format!("{} would like to {what}", yes.join(", ")),
    }
}
