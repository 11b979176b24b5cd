//! Decides when an outage is told, and by whom, so that each owner hears of it once.
//!
//! | the outage is | and | so the owner hears of it from |
//! |---|---|---|
//! | another member's | | our board, as a condition (`memory`) |
//! | the owner's own | a watcher has seen it last | that watcher ([`NoticeTimer`]) |
//! | the owner's own | nobody has written | the own board, afterwards ([`OwnOutages`]) |
//!
//! What only follows from an outage is not told at all ([`Aftermath`]). Nothing here reads a clock:
//! `now` is in seconds since the service has started, so a step of the clock delays nothing.

use std::collections::BTreeMap;

use hypernode_core::homes::line::VerdictKind;
use hypernode_core::types::clock::{Monotonic, Timestamp};
use hypernode_core::types::watch::Occasion;
use hypernode_node::api_types::{NoticeDocument, OwnerDocument};
use serde::{Deserialize, Serialize};

use super::condition::{ALARM_AFTER_MS, Condition, IsolationLevel, PollFindings};
use crate::alerts::message::{Envelope, Event, OwnerMessage, Source};
use crate::alerts::wording::{Board, PastOutage, Wording, test_text};

/// How long an all-clear waits for the member to say why it was away.
pub(super) const CAUSE_WAIT_MS: u64 = 30_000;
/// The least time for which a watcher holds an alarm. The node asks each watcher a minute after the
/// one before. If they only waited for [`ALARM_AFTER_MS`], two would write at once.
const NOTICE_HOLD_MS_MIN: u64 = 55_000;
/// The longest such time. It matters only if the absence is dated in the future.
const NOTICE_HOLD_MS_MAX: u64 = 100_000;
/// After reconnecting, our node has learned within this time what its watchers have written.
const WATCHERS_NEWS_MS: u64 = 60_000;
/// How long the report of an outage waits for a connection.
const RECONNECT_WAIT_MS: u64 = 4 * 60_000;
/// If no watcher has ended its alarm after this time, we do.
const ALL_CLEAR_WAIT_MS: u64 = 10 * 60_000;
/// A service without a memory reports no outage that is older than this.
const FIRST_REPORT_AGE_MS_MAX: u64 = 10 * 60_000;
/// The longest that seals, slots and the clock need to recover from an outage.
const RECOVERY_MS_MAX: u64 = 5 * 60_000;

/// Holds back the messages that the node wants sent as a watcher, until they are due.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct NoticeTimer {
    /// Since when the node has asked for each message without a break.
    #[serde(skip)]
    asked_since: Vec<(Source, Monotonic)>,
    /// When the latest absence of each watched member began. A stranger does not tell us later.
    away_since: BTreeMap<String, Timestamp>,
}

impl NoticeTimer {
    /// The messages to send now. The node asks for each until it is reported as sent.
    pub(super) fn due(&mut self, now: Monotonic, facts: &PollFindings) -> Vec<Envelope> {
        let previously_asked = std::mem::take(&mut self.asked_since);
        self.away_since
            .retain(|member, _| !facts.node_answered || facts.find_owner(member).is_some());

        let mut due = Vec::new();
        for notice in &facts.notices {
            if notice.event == Occasion::Away && facts.is_line_down() {
                continue;
            }
            let source = Source::Notice(notice.public_key, notice.event);
            let asked_before = previously_asked.iter().find(|(asked, _)| *asked == source);
            let since = asked_before.map_or(now, |(_, since)| *since);
            self.asked_since.push((source, since));
            if notice.event == Occasion::Away {
                self.away_since.insert(notice.member.clone(), notice.at);
            }

            let away_since = self.away_since.get(&notice.member).copied();
            if let Some(text) = text_if_due(notice, now.since(since), away_since, facts) {
                due.push(Envelope::from_notice(notice, text));
            }
        }
        due
    }
}

fn text_if_due(
    notice: &NoticeDocument,
    waited_ms: u64,
    away_since: Option<Timestamp>,
    facts: &PollFindings,
) -> Option<String> {
    let owner = facts.find_owner(&notice.member).cloned().unwrap_or_default();
    let wording = Wording::for_owner(&owner);
    let board = Board::Own(owner.title(&notice.member));
    match notice.event {
        Occasion::Test => Some(test_text(owner.title(&notice.member))),
        Occasion::Away => {
            let has_lasted = facts.time.since(notice.at) >= ALARM_AFTER_MS;
            let hold = if has_lasted { NOTICE_HOLD_MS_MIN } else { NOTICE_HOLD_MS_MAX };
            let is_due = facts.can_judge_others() && (notice.switched_off || waited_ms >= hold);
            let cause = facts.cause_of_absence(&notice.member, notice.switched_off)?;
            is_due.then(|| wording.alarm(board, notice.at, cause))
        }
        Occasion::Back => {
            let began_before =
                owner.alarmed_at.unwrap_or(notice.at).0.saturating_sub(ALARM_AFTER_MS);
            let outage = facts.explain_absence(&notice.member, Timestamp(began_before));
            if outage.is_none() && waited_ms < CAUSE_WAIT_MS {
                return None;
            }

            let to = Timestamp(facts.time.0.saturating_sub(waited_ms)).min(notice.at);
            let from = away_since.filter(|from| *from < to && Some(*from) > owner.cleared_at);
            let outage = match (outage, from) {
                (Some(outage), Some(from)) => {
                    Some(facts.correct_start(&notice.member, outage, from))
                }
                (None, Some(from)) => Some(PastOutage { kind: VerdictKind::Unknown, from, to }),
                (outage, None) => outage,
            };
            Some(wording.all_clear(board, outage))
        }
    }
}

/// Reports this home's own power cuts and dead lines, once they are over.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct OwnOutages {
    /// The beginnings of the outages that need no report any more, and the time of a watcher's
    /// alarm that we have ended. `None` before the node has first been asked.
    settled: Option<Vec<Timestamp>>,
    #[serde(skip)]
    waiting_since: Option<Monotonic>,
    #[serde(skip)]
    last_isolated_at: Monotonic,
}

impl OwnOutages {
    /// Returns the reports that are due, each with whether watchers have told the same already.
    pub(super) fn review(
        &mut self,
        now: Monotonic,
        facts: &PollFindings,
        owner: &OwnerDocument,
    ) -> Vec<(OwnerMessage, bool)> {
        if facts.isolation != IsolationLevel::None || !facts.node_answered {
            self.last_isolated_at = now;
        }
        if facts.line.is_none() {
            return Vec::new();
        }

        let notable = facts.own_outages().filter(|outage| {
            outage.kind == VerdictKind::PowerOff || outage.to.since(outage.from) >= ALARM_AFTER_MS
        });
        let mut outages: Vec<PastOutage> = notable.collect();
        // Without a memory, we assume that the owner knows of all but the latest outages.
        let settled = self.settled.get_or_insert_with(|| {
            let is_old = |at: &Timestamp| facts.time.since(*at) > FIRST_REPORT_AGE_MS_MAX;
            let old = outages.iter().filter(|outage| is_old(&outage.to)).map(|outage| outage.from);
            old.chain(owner.alarmed_at.filter(is_old)).collect()
        });

        let listed: Vec<Timestamp> =
            outages.iter().map(|outage| outage.from).chain(owner.alarmed_at).collect();
        outages.retain(|outage| !settled.contains(&outage.from));

        // An alarm is open if a watcher has written that we are away, and nobody that we are back.
        let has_open_alarm = owner.alarmed_at > owner.cleared_at
            && owner.alarmed_at.is_some_and(|at| !settled.contains(&at));
        let has_news = (has_open_alarm || !outages.is_empty()) && !facts.is_line_down();
        if !has_news {
            self.waiting_since = None;
            return Vec::new();
        }

        // Wait for the watchers, so that the owner does not hear the same from them and from us.
        let waiting_since = *self.waiting_since.get_or_insert(now);
        let waited_ms = now.since(waiting_since);
        let has_heard_watchers =
            waited_ms.min(now.since(self.last_isolated_at)) >= WATCHERS_NEWS_MS;
        let is_due = if has_open_alarm {
            waited_ms >= ALL_CLEAR_WAIT_MS
        } else {
            !facts.has_watchers || has_heard_watchers || waited_ms >= RECONNECT_WAIT_MS
        };
        if !is_due {
            return Vec::new();
        }

        *settled = listed;
        let wording = Wording::for_owner(owner);
        let board = Board::Own(owner.title(&owner.member));
        let message = |event, at: Timestamp, text| OwnerMessage {
            event,
            member: Some(owner.member.clone()),
            at: at.0 / 1000,
            text,
        };
        if outages.is_empty() {
            // We know of no outage that explains the open alarm, so the all-clear names no cause.
            let all_clear = message(Event::MemberBack, facts.time, wording.all_clear(board, None));
            let is_told = false;
            return vec![(all_clear, is_told)];
        }

        // A report that ends an alarm goes as an all-clear, which the daily limit does not hold back.
        let event = if has_open_alarm { Event::MemberBack } else { Event::Outage };
        let reports = outages.into_iter().map(|outage| {
            // A watcher's all-clear from after the middle of an outage is taken to cover that outage.
            let middle = Timestamp(outage.from.0.midpoint(outage.to.0));
            let is_told = !has_open_alarm && owner.cleared_at > Some(middle);
            (message(event, outage.from, wording.report(board, outage)), is_told)
        });
        reports.collect()
    }
}

/// Knows whether an outage explains a trouble: while it lasts, and for a while after it.
#[derive(Debug, Default)]
pub(super) struct Aftermath {
    /// Since when too many members have been out of reach.
    split_since: Option<Monotonic>,
    recovered_at: Monotonic,
    /// Whether this home has lately been without power or internet.
    is_home_recovering: bool,
}

impl Aftermath {
    pub(super) fn update(&mut self, now: Monotonic, facts: &PollFindings) {
        let is_split =
            facts.isolation != IsolationLevel::None || facts.lacks_friends || !facts.node_answered;
        if is_split {
            let since = *self.split_since.get_or_insert(now);
            // A short split is soon made up for, and must not hide other troubles for long.
            let recovery_ms = (60_000 + 2 * now.since(since)).min(RECOVERY_MS_MAX);
            self.recovered_at = self.recovered_at.max(now.plus(recovery_ms));
        } else {
            self.split_since = None;
        }
        self.is_home_recovering = facts.was_home_out_within(RECOVERY_MS_MAX);
    }

    pub(super) fn is_on(&self, now: Monotonic) -> bool {
        self.is_home_recovering || now < self.recovered_at
    }

    pub(super) fn explains(&self, now: Monotonic, condition: &Condition) -> bool {
        (condition.needs_members() && self.is_on(now))
            || (condition.needs_internet() && self.is_home_recovering)
    }
}
