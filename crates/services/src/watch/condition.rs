//! Collects the conditions that an owner should know about, from the node and its machine.
//!
//! Among friends, that includes every member and every vote. On a public network it is only the
//! owner's node, the members that the owner follows, and what `coin.rs` lets through.

use std::net::IpAddr;
use std::path::Path;

use hypernode_cli_support::error::CommandError;
use hypernode_cli_support::exit::Exit;
use hypernode_cli_support::input::api::{self, ApiClient};
use hypernode_cli_support::input::config::Layers;
use hypernode_core::contract::status::{Duty, Status};
use hypernode_core::homes::line::{LineState, VerdictKind};
use hypernode_core::report::health::{Health, Reason, Verdict};
use hypernode_core::report::holder::{HolderStatus, Stage};
use hypernode_core::report::reasons::{AlertKind, ReasonKind, is_unsteady};
use hypernode_core::report::turns::PastTurn;
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::name::title;
use hypernode_core::types::peer_record::PortState;
use hypernode_core::types::text::plain;
use hypernode_node::api_types::{
    AwayDocument, DecisionDocument, DelegationDocument, KnownCauses, LineDocument,
    MasternodeDocument, MemberDocument, MembersDocument, NoticeDocument, OwnerDocument,
    StatusDocument, WatchDocument,
};
use hypernode_node::disk::run_mark::RunMarkFile;
use hypernode_node::health::machine::find_hardware_problems;
use hypernode_notices::document::NoticeText;
use hypernode_notices::notice::NOTICE_DAYS_MAX;
use hypernode_units::date;
use serde::{Deserialize, Serialize};

use super::unavailable::UnavailableChannels;
use super::{coin, switch_off};
use crate::alerts::message::{Event, OwnerMessage};
use crate::alerts::wording::{AbsenceCause, Board, PastOutage, Wording, cut_technical_details};
use crate::update;

/// A member is reported when it has not been heard for this long. A new address heals within two
/// minutes, and the member was last heard up to 20 s before those began.
pub(super) const ALARM_AFTER_MS: u64 = 145_000;
/// Health reasons that only say that we are cut off. They get no alert, since the messages about
/// outages explain that better.
const OUTAGE_REASONS: [&str; 4] = ["no_peers", "no_ipv4", "line_down", "members_unreachable"];
/// After a start, a node needs up to this long to hear from its readers and to miss absent voters.
const SETTLED_AFTER_MS: u64 = 120_000;
/// On a public network any stranger can open a decision. It is news once this much of the weight
/// is for it.
const NOTABLE_DECISION_PERCENT: u64 = 34;
/// In the subject of a one-off reason, this stands between its code and its text.
const ONE_OFF_SEPARATOR: char = '\t';
/// The subject of a notice or poll is this prefix, followed by its id.
const NOTICE_PREFIX: &str = "notice ";
/// A notice is remembered for as long as any can last, and a week more in case our clock goes back.
const NOTICE_MEMORY_MS: u64 = (NOTICE_DAYS_MAX + 7) * DAY_MS;
const SEE_PAGE: &str = "Your board's page says more.";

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
    /// The contacts that hear the same from a watcher.
    #[serde(default)]
    pub except: Vec<Contact>,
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
pub struct PollFindings {
    pub(super) conditions: Vec<Condition>,
    /// This node's last finished slots, the oldest first. Earlier polls may have had them too.
    pub(super) slots: Vec<Duty>,
    /// What the sealed chain says about them. Empty if the node cannot read it.
    pub(super) turns: Vec<PastTurn>,
    /// The members that are known to be online.
    pub(super) there: Vec<String>,
    /// The members about which the owner gets alerts.
    pub(super) members: Vec<String>,
    /// Whether the members are strangers to each other.
    pub(super) is_public: bool,
    /// The length of a round on a coin's network, and 0 among friends.
    pub(super) coin_round_seconds: u64,
    /// Whether the node has run long enough, with connections, to know what is wrong elsewhere.
    pub(super) is_settled: bool,
    /// All reasons for which the node is not healthy, also those that are not reported: event and
    /// code.
    pub(super) reasons: Vec<(Event, String)>,
    /// Whether the node starts or fetches blocks. Then it does not know yet how the network is.
    pub(super) is_starting_or_syncing: bool,
    /// Whether the node is degraded, or worse.
    pub(super) is_unwell: bool,
    pub(super) isolation: IsolationLevel,
    /// The addresses at which the other members see this home.
    pub(super) home_ips: Vec<IpAddr>,
    /// Whether the node answered. Without an answer, no condition can be declared over.
    pub(super) node_answered: bool,
    /// Whether the node does not even take connections.
    pub(super) is_node_stopped: bool,
    /// Whether the node has started so lately that members may still be looking for it.
    pub(super) has_just_started: bool,
    /// Whether so many friends are missing that the rest cannot seal.
    pub(super) lacks_friends: bool,
    /// Whether our own line may be why members seem to be away.
    pub(super) doubts_own_line: bool,
    pub(super) causes: KnownCauses,
    pub(super) has_watchers: bool,
    /// Whether the node can tell only its health.
    pub(super) has_storage_failed: bool,
    /// Whether the node lacks blocks, so that what it shows may be long out of date.
    pub(super) is_behind: bool,
    /// The notices and polls that the node shows.
    pub(super) maintainers_notices: Vec<NoticeText>,
    /// `None` unless we send alerts on a coin's network, and the node has answered.
    pub(super) delegation: Option<DelegationDocument>,
    pub(super) obstacles: UnavailableChannels,
    /// The node's verdicts on lines and power.
    pub(super) line: Option<LineDocument>,
    /// The messages that the node wants sent as a watcher.
    pub(super) notices: Vec<NoticeDocument>,
    /// Our own owner, and then those that we watch. Empty if the node did not answer.
    pub(super) owners: Vec<OwnerDocument>,
    pub(super) muted_until: Option<Timestamp>,
    /// When another member has last sent a test to our owner.
    pub(super) tested_at: Option<Timestamp>,
    pub(super) time: Timestamp,
}

impl Condition {
    /// The code of the reason, if the condition is made from one.
    pub(super) fn code(&self) -> &str {
        code_in_subject(self.subject.as_deref().unwrap_or_default())
    }

    /// What the memory and the outbox call the condition.
    pub(super) fn key(&self) -> String {
        format!("{} {}", self.event, self.subject.as_deref().unwrap_or_default())
    }

    /// Whether the condition is a notice or a poll of a coin's maintainers.
    pub(super) fn is_notice(&self) -> bool {
        self.code().starts_with(NOTICE_PREFIX)
    }

    /// Whether the condition reports something that has happened, and so cannot be over.
    pub(super) fn is_one_off(&self) -> bool {
        self.event == Event::Trouble && ReasonKind::of(self.code()).is_one_off
    }

    /// The message that the condition began at `at`.
    pub(crate) fn message(&self, at: u64) -> OwnerMessage {
        let member = if self.event == Event::MemberAway { self.subject.clone() } else { None };
        OwnerMessage { event: self.event, member, at, text: self.text.clone() }
    }

    /// Whether the condition is a reason that often comes and goes by itself.
    pub(super) fn is_unsteady(&self) -> bool {
        self.event == Event::Trouble && self.subject.as_deref().is_some_and(is_unsteady)
    }

    /// Whether the condition can come from members being out of reach.
    pub(super) fn needs_members(&self) -> bool {
        let kind = ReasonKind::of(self.subject.as_deref().unwrap_or_default());
        let is_reason =
            matches!(self.event, Event::Trouble | Event::SealLate) && !kind.code.is_empty();
        is_reason && !kind.is_local && !kind.code.starts_with("join_")
    }

    /// Whether the condition can come from this home having had no power or internet.
    pub(super) fn needs_internet(&self) -> bool {
        matches!(self.event, Event::Clock | Event::Update)
            || self.subject.as_deref() == Some("archive_failing")
    }

    pub(super) fn new(event: Event, subject: Option<String>, text: String) -> Condition {
        Condition { event, subject, since: None, text, is_certain: false, except: Vec::new() }
    }
}

/// The code of the reason, in the key of a condition that is made from one.
pub(super) fn code_in_key(key: &str) -> &str {
    code_in_subject(key.split_once(' ').map_or("", |(_, subject)| subject))
}

/// The id of the notice, in the key of a condition that is one.
pub(super) fn notice_id_in_key(key: &str) -> Option<&str> {
    code_in_key(key).strip_prefix(NOTICE_PREFIX)
}

fn code_in_subject(subject: &str) -> &str {
    subject.split_once(ONE_OFF_SEPARATOR).map_or(subject, |(code, _)| code)
}

impl PollFindings {
    /// Asks the node. `answer` is what it said a moment ago.
    pub(crate) fn gather(
        api: &ApiClient,
        answer: Result<WatchDocument, CommandError>,
        time: Timestamp,
    ) -> PollFindings {
        let is_node_stopped =
            answer.as_ref().is_err_and(|failure| failure.exit() == Exit::Unreachable);
        let mut facts = PollFindings { is_node_stopped, time, ..PollFindings::default() };

        let status = api.fetch_json("/v1/status");
        let members = api.fetch_json::<MembersDocument>("/v1/members?followed=1&figures=0");
        if let Some(failure) = status.as_ref().ok().and_then(storage_condition) {
            facts.conditions.push(failure);
            facts.has_storage_failed = true;
            return facts;
        }

        if let (Ok(answer), Ok(mut status), Ok(members)) = (answer, status, members) {
            facts.is_public = members.public;
            let holder = status.holder.take();
            facts.line = fetch_line(api);
            let own = status.status.as_ref().map(|status| (status.public_key, status.round_ms));
            facts.conditions.extend(status.notices.iter().map(maintainers_condition));
            facts.maintainers_notices = std::mem::take(&mut status.notices);
            facts.add_node_conditions(&answer, status, &members);
            facts.add_absences(answer);

            // Only a node on a coin's network reports on its holder.
            if let Some(MasternodeDocument { status: holder, change, .. }) = holder
                && let Some((key, round_ms)) = own
            {
                facts.coin_round_seconds = round_ms / 1000;
                facts.conditions.retain(|condition| {
                    condition.event != Event::Trouble
                        || coin::concerns_owner(condition.code(), &holder, &key)
                });
                facts.adjust_for_holder(&holder);
                facts
                    .conditions
                    .extend(switch_off::find(&holder, change.as_ref()).map(notice_condition));
            }

            // A node that is still catching up may not have seen a followed member's registration yet.
            facts.members.extend_from_slice(&members.follow_missing);
            if !facts.is_starting_or_syncing {
                facts
                    .conditions
                    .extend(members.follow_missing.into_iter().map(unregistered_condition));
            }
        } else {
            let text = "The program on your board does not answer. Open its page, or else switch the board off and on again.";
            let (subject, text) = match RunMarkFile::beside(api.socket()).read().trouble {
                Some(trouble) => {
                    let trouble = plain(&trouble);
                    (
                        "start",
                        format!("Your board has stopped. {trouble} Open its page to repair it."),
                    )
                }
                None => ("node", text.to_owned()),
            };
            facts.conditions.push(Condition::new(Event::Trouble, Some(subject.to_owned()), text));
        }

        facts
    }

    /// Adds the updater's news, and looks at the hardware, since a node that is down does not.
    pub(super) fn add_machine_conditions(&mut self, config: Option<&Path>) {
        for text in update::news() {
            let words = word_for_phone(&text, SEE_PAGE);
            self.conditions.push(Condition::new(Event::Update, Some(text), words));
        }
        if self.has_storage_failed {
            return;
        }

        let data_dir = Layers::read(config).ok().map(|layers| layers.data_dir());
        for reason in find_hardware_problems(data_dir.as_deref()) {
            let mut subjects = self.conditions.iter().map(|condition| condition.subject.as_ref());
            let is_known = subjects.any(|subject| subject == Some(&reason.code));
            if !is_known {
                self.conditions.push(health_condition(&reason, self.is_public));
            }
        }
    }

    pub(super) fn find_owner(&self, member: &str) -> Option<&OwnerDocument> {
        self.owners.iter().find(|owner| owner.member == member)
    }

    /// The cause that the alarm about a missing member gives. `None` if the member is known to run:
    /// it is about to connect, or else the reason `port_blocked` tells both owners.
    pub(super) fn cause_of_absence(
        &self,
        member: &str,
        has_said_goodbye: bool,
    ) -> Option<AbsenceCause> {
        let causes = &self.causes;
        if causes.outdated.iter().any(|name| name == member) {
            return Some(AbsenceCause::Outdated);
        }
        if causes.running.iter().any(|name| name == member) {
            return None;
        }
        if causes.started_over.iter().any(|name| name == member) {
            return Some(AbsenceCause::StartedOver);
        }

        Some(match (has_said_goodbye, self.is_public) {
            (true, true) => AbsenceCause::SwitchedOffOrStartedOver,
            (true, false) => AbsenceCause::SwitchedOff,
            (false, false) if self.isolation != IsolationLevel::None => AbsenceCause::OutageOrPort,
            (false, _) => AbsenceCause::Outage,
        })
    }

    pub(super) fn is_clock_wrong(&self) -> bool {
        self.reasons.iter().any(|(event, _)| *event == Event::Clock)
    }

    pub(super) fn is_line_down(&self) -> bool {
        self.line.as_ref().is_some_and(|line| line.state == LineState::Down)
    }

    /// This home's past power cuts and dead lines, the oldest first.
    pub(super) fn own_outages(&self) -> impl Iterator<Item = PastOutage> {
        self.past_outages(None)
            .filter(|outage| matches!(outage.kind, VerdictKind::PowerOff | VerdictKind::LineDown))
    }

    pub(super) fn was_home_out_within(&self, ms: u64) -> bool {
        self.is_line_down()
            || self.own_outages().any(|outage| self.time.0.abs_diff(outage.to.0) < ms)
    }

    /// Whether a member that we miss has had the means and the time to find us.
    pub(super) fn can_judge_others(&self) -> bool {
        !self.doubts_own_line && !self.has_just_started && !self.was_home_out_within(ALARM_AFTER_MS)
    }

    /// The longest outage with a known cause that a member has had since a time.
    pub(super) fn explain_absence(&self, member: &str, since: Timestamp) -> Option<PastOutage> {
        let outages = self.past_outages(Some(member)).filter(|outage| {
            let has_cause = matches!(
                outage.kind,
                VerdictKind::PowerOff | VerdictKind::LineDown | VerdictKind::Stopped
            );
            has_cause && outage.to > since
        });
        outages.max_by_key(|outage| outage.to.since(outage.from.max(since)))
    }

    /// Corrects the start of a member's power cut, since a board knows only roughly when its power
    /// failed. `missed_since` is more exact, unless we had an outage ourselves until then, or the
    /// member was already cut off before its power failed.
    pub(super) fn correct_start(
        &self,
        member: &str,
        outage: PastOutage,
        missed_since: Timestamp,
    ) -> PastOutage {
        if outage.kind != VerdictKind::PowerOff || missed_since >= outage.to {
            return outage;
        }

        let was_cut_off_before = self.past_outages(Some(member)).any(|earlier| {
            matches!(earlier.kind, VerdictKind::LineDown | VerdictKind::Moved)
                && earlier.from < outage.from
                && earlier.to > missed_since
        });
        let were_we_out =
            self.past_outages(None).any(|own| own.from < missed_since && own.to > outage.from);
        if was_cut_off_before || were_we_out {
            return outage;
        }
        PastOutage { from: missed_since, ..outage }
    }

    /// The ended outages of `member`, or our own if `member` is `None`.
    fn past_outages(&self, member: Option<&str>) -> impl Iterator<Item = PastOutage> {
        let verdicts = self.line.iter().flat_map(|line| &line.verdicts);
        let verdicts = verdicts.filter(move |verdict| match member {
            Some(member) => verdict.member == member,
            None => verdict.own,
        });
        verdicts.filter_map(|verdict| {
            Some(PastOutage { kind: verdict.kind, from: verdict.from, to: verdict.to? })
        })
    }

    pub(super) fn has_registration_ended(&self) -> bool {
        self.conditions.iter().any(|condition| condition.code() == "registration_ended")
    }

    /// Whether a condition that this poll did not find may still hold. A restarted node may not
    /// know yet who is back, and seals may now be missing for another reason.
    pub(crate) fn may_still_apply(&self, condition: &Condition) -> bool {
        let subject = condition.subject.as_ref();
        let mut reasons = self.reasons.iter().filter(|(event, _)| *event == condition.event);

        // A node that fetches its chain again lacks a notice for a while, and so does one whose
        // readers are being changed.
        if condition.is_notice() {
            let alerted_at = Timestamp::from_secs(condition.since.unwrap_or_default());
            return self.time.since(alerted_at) < NOTICE_MEMORY_MS || self.is_clock_wrong();
        }
        // A former member may get a last turn, and is then needed for a moment longer.
        if condition.code() == switch_off::OWN_BOARD && self.has_registration_ended() {
            return true;
        }
        // Advice to switch off and open decisions must not be sent again after a node's restart.
        if matches!(condition.event, Event::Over | Event::DecisionOpen) {
            return !self.is_settled;
        }
        if condition.event == Event::SealLate {
            return self.is_starting_or_syncing || reasons.next().is_some();
        }

        // The node can find these only after it has been connected for a while.
        let kind = ReasonKind::of(subject.map_or("", String::as_str));
        if matches!(kind.code, "unwatched" | "clock_differs") && !self.is_settled {
            return true;
        }
        // After a restart, the node needs minutes to find out again that the port is to blame.
        if kind.code == "port_blocked" {
            return !self.is_settled || !self.causes.running.is_empty();
        }

        // A warning about the network or the registration also vanishes while the node knows too
        // little, or when a standstill has taken its place.
        let is_stalled = self.reasons.iter().any(|(event, _)| *event == Event::SealLate);
        let is_hidden = !self.is_settled || (kind.is_about_network && is_stalled);
        let is_health_warning = condition.event == Event::Trouble && !kind.code.is_empty();
        if self.is_public && is_health_warning && is_hidden {
            return true;
        }

        if condition.event == Event::CutOff {
            return self.isolation != IsolationLevel::None;
        }
        let may_be_away = subject
            .is_some_and(|member| self.members.contains(member) && !self.there.contains(member));
        (condition.event == Event::MemberAway && may_be_away)
            || reasons.any(|(_, code)| Some(code) == subject)
    }

    /// Whether the condition is the absence of a member that has since left the network, or that
    /// the owner no longer follows.
    pub(crate) fn is_about_former_member(&self, condition: &Condition) -> bool {
        let subject = condition.subject.as_ref();
        condition.event == Event::MemberAway
            && !subject.is_some_and(|member| self.members.contains(member))
    }

    /// Reports the end of a registration once, not at each of its steps. And a trouble that was read
    /// from the ledger is not over just because nobody can be asked.
    fn adjust_for_holder(&mut self, holder: &HolderStatus) {
        let stage = holder.registration.stage;
        if matches!(stage, Stage::Ending | Stage::Ended | Stage::Refused) {
            self.conditions.retain(|condition| {
                !matches!(condition.subject.as_deref(), Some("still_needed" | "dropped"))
            });
        }
        let is_unknown = holder.ledger.height.is_none() || holder.ledger.fresh.is_none();
        // Each code, with whether its trouble may still hold although the node does not report it.
        let lasting = [
            ("ledger_stale", is_unknown),
            ("row_refused", is_unknown),
            ("registry_full", stage == Stage::Unknown),
            (
                "registration_refused",
                stage == Stage::Unknown || (stage == Stage::Ended && is_unknown),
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

    /// Adds who is away, and who is to be told.
    pub(super) fn add_absences(&mut self, watch: WatchDocument) {
        self.causes = watch.causes;
        self.owners = watch.owners;
        self.notices = watch.notices;
        self.muted_until = watch.muted_until;

        self.has_watchers = !watch.watchers.is_empty();
        self.delegation = watch.delegation;
        let Some(own) = self.owners.first().cloned() else { return };
        self.tested_at = watch.last_test.filter(|test| test.by != own.member).map(|test| test.at);

        // The `suspected` members are away unless our own line is down. On a public network they are
        // left out: if all strangers fall silent at once, the trouble is ours.
        let suspected: &[AwayDocument] = if self.is_public { &[] } else { &watch.suspected };
        let absent = watch.away.iter().chain(suspected);
        let followed = absent.filter(|away| !self.is_public || self.members.contains(&away.member));
        for AwayDocument { member, since, switched_off } in followed {
            let Some(cause) = self.cause_of_absence(member, *switched_off) else { continue };
            let board = Board::Other(own.title_of_other(member));
            let text = Wording::for_owner(&own).alarm(board, *since, cause);
            self.conditions.push(Condition {
                since: Some(since.0 / 1000),
                is_certain: self.time.since(*since) >= ALARM_AFTER_MS,
                // Whoever looks after their parents' board is a contact of both.
                except: self
                    .find_owner(member)
                    .map(|owner| owner.contacts.clone())
                    .unwrap_or_default(),
                ..Condition::new(Event::MemberAway, Some(member.clone()), text)
            });
        }

        if self.isolation != IsolationLevel::None {
            let text = "Your board cannot reach the other boards. Its page says more.";
            self.conditions.push(Condition::new(Event::CutOff, None, text.to_owned()));
        }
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
        self.members = members.members.iter().map(member_title).collect();

        // A seal needs more than two thirds of the voters' weight, so a missing third prevents it.
        let others = members.members.iter().filter(|member| member.address != members.own);
        let absent = others.clone().filter(|member| !watch.there.contains(&member_title(member)));
        let missing_weight: u64 = absent.map(voting_weight).sum();
        let total_weight: u64 = members.members.iter().map(voting_weight).sum();
        self.lacks_friends = !self.is_public && 3 * missing_weight >= total_weight.max(1);

        let has_others = self.is_public || others.count() > 0;
        if watch.cut_off.is_some() {
            self.isolation = IsolationLevel::CutOff;
        } else if has_others
            && status.status.as_ref().is_some_and(|status| status.peers.masternodes == 0)
        {
            self.isolation = IsolationLevel::Alone;
        }

        let Verdict { health, reasons } = &status.verdict;
        self.is_starting_or_syncing = matches!(health, Health::Starting | Health::Syncing);
        self.is_unwell = *health >= Health::Degraded;
        let unwell = reasons.iter().filter(|reason| reason.health > Health::Healthy);
        self.reasons = unwell.map(|reason| (event_of(reason), reason.code.clone())).collect();

        // Health shows a missing quorum at once. The owner is alerted only if a voter is away or a
        // seal is late, since the others may just be restarting.
        let open_seal = status.status.as_ref().and_then(|status| status.seal.open.as_ref());
        let may_be_restart = !is_voter_away(&watch.away, members.members.iter())
            && !open_seal.is_some_and(|seal| seal.late);
        let told = reasons.iter().filter(|reason| reason.raises_alert(self.is_public));
        let told = told.filter(|reason| !(may_be_restart && reason.code == "votes_missing"));
        let told = told.filter(|reason| !OUTAGE_REASONS.contains(&reason.code.as_str()));
        // Few homes open their port for both IPv4 and IPv6, and one of them lets members in.
        let mut ports = status.status.iter().flat_map(|status| &status.ports);
        let is_reachable = ports.any(|port| port.state == Some(PortState::Open));
        let told = told.filter(|reason| !(is_reachable && reason.code == "port_closed"));
        self.conditions.extend(told.map(|reason| health_condition(reason, self.is_public)));

        if let Some(Status { duties, disk, uptime_ms, ports, sync, .. }) = status.status {
            self.is_behind = sync.behind;
            let own = members.members.iter().find(|member| member.address == members.own);
            self.home_ips = own.map(|member| member.ips.clone()).unwrap_or_default();
            self.home_ips.extend(ports.iter().map(|port| port.endpoint.ip));
            self.has_just_started = uptime_ms < SETTLED_AFTER_MS;
            self.is_settled = !self.has_just_started
                && !self.is_starting_or_syncing
                && self.isolation == IsolationLevel::None;

            // For a while after a start, the node does not know how fast its database grows. Listing
            // the reason keeps an earlier alarm about that from being declared over.
            let is_unknown = disk.is_none_or(|disk| disk.growth_bytes_per_day.is_none());
            if is_unknown {
                self.reasons.push((Event::Disk, "disk_fills".to_owned()));
            }

            // What the sealed chain says about our turns replaces the node's own record of them.
            self.slots = duties.recent;
            if let Some(turns) = status.turns {
                self.turns = turns.recent;
                self.slots =
                    self.turns.iter().filter(|turn| turn.sealed).map(PastTurn::to_duty).collect();
            }
        }

        self.conditions.extend(open_decisions(members, self.is_public));
    }
}

fn member_title(member: &MemberDocument) -> String {
    title(member.name, &member.address)
}

fn voting_weight(member: &MemberDocument) -> u64 {
    if member.votes { u64::from(member.weight) } else { 0 }
}

/// Whether one of those who are away may have a vote. `members` may lack some members.
fn is_voter_away<'a>(
    away: &[AwayDocument],
    members: impl Iterator<Item = &'a MemberDocument> + Clone,
) -> bool {
    let without_vote = members.filter(|member| !member.votes);
    away.iter().any(|away| without_vote.clone().all(|member| member_title(member) != away.member))
}

/// The node tests its line without a proxy. Where one is needed, a dead line means nothing.
fn fetch_line(api: &ApiClient) -> Option<LineDocument> {
    let mut line: LineDocument = api.fetch_json("/v1/line").ok()?;
    let proxies = ["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];
    if proxies.into_iter().any(|name| api::non_empty_env_var(name).is_some()) {
        line.state = LineState::Unknown;
        line.verdicts.retain(|verdict| !verdict.own || verdict.kind != VerdictKind::LineDown);
    }
    Some(line)
}

/// A node whose storage has failed can report only its health. Its first reason is the most exact.
fn storage_condition(answer: &StatusDocument) -> Option<Condition> {
    let reason = answer.verdict.reasons.first()?;
    (reason.health == Health::StorageFailed).then(|| health_condition(reason, false))
}

fn notice_condition(notice: switch_off::Notice) -> Condition {
    let condition = Condition::new(Event::Over, Some(notice.subject), notice.text);
    Condition { is_certain: true, ..condition }
}

/// The condition for a notice or a poll of a coin's maintainers. It reuses existing events, since
/// the previous release could not read a state file with a new one.
pub(super) fn maintainers_condition(notice: &NoticeText) -> Condition {
    let (event, text) = if notice.answers.is_empty() {
        (Event::Update, format!("Your coin's maintainers say: {}", notice.text))
    } else {
        let end = date::format_in_words(notice.ends_at);
        let how = format!("You can answer on your board's page until {end}.");
        (Event::DecisionOpen, format!("Your coin's maintainers ask: {} {how}", notice.text))
    };
    let condition = Condition::new(event, Some(format!("{NOTICE_PREFIX}{}", notice.id)), text);
    Condition { is_certain: true, ..condition }
}

/// A followed member that has sold its coins, or a mistake in its address.
fn unregistered_condition(who: String) -> Condition {
    let text = format!("{who}, which you follow, is not registered.");
    Condition::new(Event::MemberAway, Some(who), text)
}

/// The event under which a health reason is reported.
pub fn event_of(reason: &Reason) -> Event {
    match reason.kind().alert {
        AlertKind::SealLate => Event::SealLate,
        AlertKind::Disk => Event::Disk,
        AlertKind::Clock => Event::Clock,
        AlertKind::Update => Event::Update,
        AlertKind::DecisionOpen => Event::DecisionOpen,
        _ => Event::Trouble,
    }
}

/// Friends get the words of the page. A holder needs the figures in the reason's own text.
pub(super) fn health_condition(reason: &Reason, is_public: bool) -> Condition {
    let words = reason.explain(is_public);
    let details = word_for_phone(&reason.text, words.advice.unwrap_or(SEE_PAGE));
    let needs_title = (!is_public && !reason.kind().code.is_empty())
        || cut_technical_details(&reason.text) == Some("");
    let text = if needs_title {
        format!("{}. {}", words.title, words.advice.unwrap_or(&details))
    } else {
        details
    };

    // An alarm is sent once for each subject, and a second occurrence needs an alarm of its own.
    let subject = if reason.kind().is_one_off {
        format!("{}{ONE_OFF_SEPARATOR}{}", reason.code, reason.text)
    } else {
        reason.code.clone()
    };
    let condition = Condition::new(event_of(reason), Some(subject), text);
    Condition { is_certain: reason.kind().is_urgent, ..condition }
}

/// Rewrites a text for a reader on a phone: as a sentence, with `advice` in place of the details
/// that only help at a terminal.
fn word_for_phone(text: &str, advice: &str) -> String {
    match cut_technical_details(text) {
        None => format_as_sentence(text),
        Some("") => advice.to_owned(),
        Some(rest) => format!("{} {advice}", format_as_sentence(rest)),
    }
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
    let own = member_title(own);

    let mut conditions = Vec::new();
    for request in document.requests.iter().filter(|request| !request.voted) {
        let name = request.name;
        let by = &request.invited_by;
        let text = format!(
            "{name} wants to join, and was invited by {by}. Admit {name} on your board's page."
        );
        conditions.push(decision_condition(name.to_string(), text));
    }

    for decision in &document.decisions {
        if decision.yes.contains(&own) || !is_worth_an_alert(decision, document, is_public) {
            continue;
        }
        let value = decision.value.map(|value| format!(" = {value}")).unwrap_or_default();
        let subject = format!("{} {}{value}", decision.kind, decision.subject);
        let warning = match &decision.warning {
            Some(warning) => {
                format!(" Warning: {}.", cut_technical_details(warning).unwrap_or(warning))
            }
            None => String::new(),
        };
        let description = describe_decision(decision, is_public);
        let text = format!("{description}.{warning} Your board's page shows all votes.");
        conditions.push(decision_condition(subject, text));
    }
    conditions
}

/// Whether the owner should get an alert about this open decision.
fn is_worth_an_alert(
    decision: &DecisionDocument,
    document: &MembersDocument,
    is_public: bool,
) -> bool {
    // An admission that somebody has asked for is reported as a request.
    if decision.kind == "admit"
        && let Some(name) = decision.name
    {
        let name = name.to_string();
        if document.requests.iter().any(|request| request.name.as_str() == name) {
            return false;
        }
    }

    // Under rules 2 the nodes vote on an upgrade by themselves.
    let has_rules_2 = document.rules.as_ref().is_some_and(|rules| rules.upgrade.is_none());
    if decision.kind == "upgrade" && has_rules_2 {
        return false;
    }

    // On a public network, the list has only this node and the members that its owner follows.
    let is_about_followed =
        document.members.iter().any(|member| member_title(member) == decision.subject);
    let is_notable = decision.percent >= NOTABLE_DECISION_PERCENT
        && !matches!(decision.kind.as_str(), "void" | "unvoid");
    !is_public || is_about_followed || is_notable
}

fn decision_condition(subject: String, text: String) -> Condition {
    Condition { is_certain: true, ..Condition::new(Event::DecisionOpen, Some(subject), text) }
}

/// Who is for a decision, and what it would do.
fn describe_decision(decision: &DecisionDocument, is_public: bool) -> String {
    let DecisionDocument { kind, subject, yes, .. } = decision;
    if decision.is_leave() {
        return format!("{subject} would like to leave");
    }

    let name = decision.name.map(|name| name.to_string()).unwrap_or_default();
    let what = match (kind.as_str(), decision.value, decision.weight) {
        ("change", _, _) if name != *subject => format!("rename {subject} to {name}"),
        ("change", _, Some(weight)) => format!("give {subject} the weight {weight}"),
        ("admit", _, _) if decision.replaces.is_some() => format!("give {name} a new key"),
        ("admit", _, _) => format!("admit {name}"),
        ("upgrade", _, _) => "switch to rules 2".to_owned(),
        (_, Some(value), _) => format!("set {subject} to {value}"),
        _ => format!("{kind} {subject}"),
    };
    if is_public {
        format!("Members with {} % of the weight would like to {what}", decision.percent)
    } else {
        format!("{} would like to {what}", yes.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn member_without_a_vote_does_not_explain_a_missing_quorum() {
        let members = [("anna", true), ("ben", false)].map(|(name, votes)| {
            let member = json!({
                "name": name, "address": "a", "weight": 1, "votes": votes, "state": "away", "ips": [],
                "followed": true, "shown_as": name,
            });
            from_value(member).unwrap()
        });
        let away =
            |name| from_value(json!({"member": name, "since": 0, "switched_off": false})).unwrap();
        assert!(!is_voter_away(&[], members.iter()));
        assert!(!is_voter_away(&[away("ben")], members.iter()));
        assert!(is_voter_away(&[away("ben"), away("anna")], members.iter()));
        assert!(is_voter_away(&[away("unlisted")], members.iter()));
    }

    #[test]
    fn no_reason_brings_a_command_a_path_or_a_slot_to_the_phone() {
        let texts = ["it failed; run `x`", "/var/x: gone", "cannot read /var/x", "late: by a slot"];
        for (kind, text) in ReasonKind::all().iter().flat_map(|it| texts.map(|text| (it, text))) {
            for is_public in [false, true] {
                let said = health_condition(&Reason::new(kind.code, text), is_public).text;
                assert!(!said.contains(['`', '/']) && !said.contains("slot"), "{said}");
            }
        }
        assert_eq!(word_for_phone("3 are away; see `x`", "Wait."), "3 are away. Wait.");
    }
}
