//! Keeps a coin's reader within the limits that a push or mail service sets for one sender.
//!
//! A reader writes for thousands of boards from one IP address. ntfy.sh takes 250 messages a day from
//! it, and bans a sender that goes on. A few flapping boards would use that up, and the reader's own
//! "payouts have stopped" would wait until midnight. ntfy may also push only five messages of one
//! sender to phones at once, and then one a minute. It accepts the others, but no phone rings.
//!
//! So a fifth of both limits is kept for our own owner. And when half of the day's messages are gone,
//! each board gets only one more: a test, or the alarm about an absence that has lasted an hour. The
//! node goes on asking for what is held back, and meanwhile the next reader takes its turn.
//!
//! All boards without a mail account ask for a notice at once. So notices have a smaller budget, and
//! never take what is rationed. They may need days to reach everybody.

use std::collections::{BTreeMap, BTreeSet};

use hypernode_core::types::clock::{DAY_MS, Monotonic, Timestamp};
use serde::{Deserialize, Serialize};

use super::message::{Envelope, Event, Source};

const DAILY_MESSAGES: u32 = 250;
const DAILY_MESSAGES_FOR_OTHERS: u32 = DAILY_MESSAGES / 5 * 4;
const DAILY_MESSAGES_UNRATIONED: u32 = DAILY_MESSAGES / 2;
const DAILY_NOTICES: u32 = 80;
/// How long an absence must have lasted once messages are rationed.
const RATIONED_ABSENCE_SECONDS: u64 = 3_600;

/// A service that counts all our messages together. Chat services count for each bot or webhook.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Service {
    NtfySh,
    /// Our mail account. Its limit is unknown, and that of ntfy.sh is a usual one.
    Mail,
}

/// What we have sent today. The times called `now` are those of the queue.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Quota {
    /// The number of the day in UTC, by which ntfy.sh counts.
    day: u64,
    used: BTreeMap<Service, Usage>,
    /// The time of the last poll. `None` unless the network is a coin's, and then nothing is limited.
    #[serde(skip)]
    time: Option<Timestamp>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Usage {
    /// With the messages that are on their way.
    messages: u32,
    /// How many of them were notices for other boards.
    notices: u32,
    /// The members whose owners have had their one message since half of the quota was gone.
    rationed: BTreeSet<String>,
    /// When the service will take a whole burst again.
    #[serde(skip)]
    rested_at: Monotonic,
}

impl Quota {
    /// Puts the limits into force, and begins a new day when it has come.
    pub(crate) fn advance_to(&mut self, time: Timestamp) {
        self.time = Some(time);
        let today = time.0 / DAY_MS;
        if today != self.day {
            self.day = today;
            for usage in self.used.values_mut() {
                *usage = Usage { rested_at: usage.rested_at, ..Usage::default() };
            }
        }
    }

    /// Counts a message if it may be sent now, and returns whether it may.
    pub(super) fn take(&mut self, now: Monotonic, envelope: &Envelope) -> bool {
        let Some(time) = self.time else { return true };
        let Some(service) = Service::of(envelope) else { return true };
        let usage = self.used.entry(service).or_default();
        let (burst, ms_per_message) = service.pace();

        if envelope.recipient.is_some() {
            let burst_used = usage.rested_at.since(now) / ms_per_message;
            let burst_allowed = if is_notice(envelope) { burst / 2 } else { burst / 5 * 4 };
            if burst_used >= burst_allowed {
                return false;
            }

            let has_room = if is_notice(envelope) {
                usage.has_room_for_notice()
            } else {
                usage.take_room_for_alarm(envelope, time)
            };
            if !has_room {
                return false;
            }
        }

        usage.messages += 1;
        usage.notices += u32::from(is_notice(envelope));
        usage.rested_at = usage.rested_at.max(now).plus(ms_per_message);
        true
    }

    /// Gives back what a message has taken that did not arrive.
    pub(super) fn refund(&mut self, envelope: &Envelope) {
        let Some(usage) = Service::of(envelope).and_then(|service| self.used.get_mut(&service))
        else {
            return;
        };
        usage.messages = usage.messages.saturating_sub(1);
        if is_notice(envelope) {
            usage.notices = usage.notices.saturating_sub(1);
        } else {
            usage.rationed.remove(&ration_key(envelope));
        }
    }
}

impl Usage {
    fn has_room_for_notice(&self) -> bool {
        self.notices < DAILY_NOTICES && !self.is_rationed()
    }

    /// Whether another owner may get this message. It may use up that owner's ration.
    fn take_room_for_alarm(&mut self, envelope: &Envelope, time: Timestamp) -> bool {
        if self.messages >= DAILY_MESSAGES_FOR_OTHERS {
            return false;
        }
        if !self.is_rationed() {
            return true;
        }
        if !is_worth_a_ration(envelope, time) {
            return false;
        }
        self.rationed.insert(ration_key(envelope))
    }

    /// Whether so many alarms were sent today that further ones are rationed. Notices shrink the
    /// room for alarms, but the rationed fraction of that room stays the same.
    fn is_rationed(&self) -> bool {
        let alarms = self.messages.saturating_sub(self.notices);
        let room = DAILY_MESSAGES_FOR_OTHERS.saturating_sub(self.notices);
        alarms * DAILY_MESSAGES_FOR_OTHERS >= room * DAILY_MESSAGES_UNRATIONED
    }
}

impl Service {
    /// How many messages the service takes at once, and the milliseconds until it takes one more.
    fn pace(self) -> (u64, u64) {
        match self {
            Service::NtfySh => (5, 60_000),
            Service::Mail => (60, 10_000),
        }
    }

    fn of(envelope: &Envelope) -> Option<Service> {
        match envelope.contact.as_ref()?.web_host() {
            Some(host) => host.eq_ignore_ascii_case("ntfy.sh").then_some(Service::NtfySh),
            None => Some(Service::Mail),
        }
    }
}

fn is_notice(envelope: &Envelope) -> bool {
    matches!(envelope.source, Source::Delegated { is_notice: true, .. })
}

fn is_delegated(envelope: &Envelope) -> bool {
    matches!(envelope.source, Source::Delegated { .. })
}

/// Alerts that a board delegates have a ration of their own. Otherwise they would use up the one
/// message with which we report that the board is away.
fn ration_key(envelope: &Envelope) -> String {
    let member = envelope.recipient.as_deref().unwrap_or_default();
    if is_delegated(envelope) { format!("{member} delegated") } else { member.to_owned() }
}

fn is_worth_a_ration(envelope: &Envelope, time: Timestamp) -> bool {
    let message = &envelope.message;
    let has_lasted = time.0 / 1000 >= message.at + RATIONED_ABSENCE_SECONDS;
    message.event == Event::Test
        || (message.event == Event::MemberAway && has_lasted)
        || is_delegated(envelope)
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::contact::Contact;
    use hypernode_core::types::hash::Hash;

    use super::super::message::OwnerMessage;
    use super::*;

    const NTFY: &str = "https://ntfy.sh/topic";

    /// A message to the owner of a board, or else to our own, about something that began at `at`.
    fn letter(board: Option<u64>, event: Event, at: u64, contact: &str) -> Envelope {
        let message = OwnerMessage { event, member: None, at, text: String::new() };
        let recipient = board.map(|number| format!("board {number}"));
        Envelope { recipient, ..Envelope::new(message, Contact::parse(contact).ok()) }
    }

    fn alarm(board: u64, since: u64) -> Envelope {
        letter(Some(board), Event::MemberAway, since, NTFY)
    }

    /// Offers a message so many seconds after the first midnight.
    fn offer(quota: &mut Quota, seconds: u64, envelope: &Envelope) -> bool {
        quota.advance_to(Timestamp::from_secs(seconds));
        quota.take(Monotonic::from_secs(seconds), envelope)
    }

    /// Thirteen boards that fail every quarter of an hour, until noon. Returns the messages sent.
    fn flap(quota: &mut Quota) -> usize {
        let failures = (0..43_200).step_by(70).map(|at| (at, alarm(at / 70 % 13, at)));
        failures.filter(|(at, alarm)| offer(quota, *at, alarm)).count()
    }

    #[test]
    fn flapping_boards_get_half_of_the_day_and_a_dead_one_is_still_told_once() {
        let mut quota = Quota::default();
        assert_eq!(flap(&mut quota), 125);

        let dead = alarm(99, 50_000);
        assert!(!offer(&mut quota, 53_599, &dead));
        assert!(offer(&mut quota, 53_600, &dead));
        assert!(!offer(&mut quota, 70_000, &alarm(99, 60_000)));
        assert!(!offer(&mut quota, 70_000, &letter(Some(98), Event::MemberBack, 0, NTFY)));

        assert!(offer(&mut quota, 86_400, &alarm(99, 86_300)), "a new day has begun");
    }

    #[test]
    fn thousands_of_dead_boards_stay_within_the_limits_and_leave_room_for_our_own_alerts() {
        let mut quota = Quota::default();
        let mut times = Vec::new();
        for now in (4_000..20_000).step_by(5) {
            while offer(&mut quota, now, &alarm(times.len() as u64, 0)) {
                times.push(now);
            }
        }
        assert_eq!(times.len(), 200);
        assert_eq!(times[..6], [4_000, 4_000, 4_000, 4_000, 4_005, 4_065]);

        let own = letter(None, Event::Trouble, 0, NTFY);
        assert!((0..50).all(|_| offer(&mut quota, 20_000, &own)));
        for other_service in ["mailto:anna@example.org", "https://ntfy.example.org/topic"] {
            assert!(offer(&mut quota, 20_000, &letter(Some(1), Event::Test, 0, other_service)));
        }
    }

    #[test]
    fn notice_for_thousands_takes_days_and_silences_no_alarm() {
        let mail = |board, event| letter(Some(board), event, 0, "mailto:anna@example.org");
        let source = Source::Delegated { id: Hash([0; 32]), is_notice: true };
        let notice = |board| Envelope { source, ..mail(board, Event::Update) };
        let mut quota = Quota::default();

        let at_once = (0..100).filter(|board| offer(&mut quota, 4_000, &notice(*board))).count();
        assert_eq!(at_once, 30);
        assert!(offer(&mut quota, 4_000, &mail(1, Event::MemberAway)));
        let later = (100..4_000).filter(|n| offer(&mut quota, 4_000 + 10 * n, &notice(*n))).count();
        assert_eq!(at_once + later, 80);

        let alarms =
            (2..400).filter(|n| offer(&mut quota, 50_000 + 10 * n, &mail(*n, Event::MemberAway)));
        assert_eq!(alarms.count(), 119);
        assert!(offer(&mut quota, 86_400, &notice(4_001)), "a new day has begun");
    }

    #[test]
    fn failed_message_costs_nothing_and_a_restart_forgets_nothing() {
        let mut quota = Quota::default();
        flap(&mut quota);
        let dead = alarm(99, 0);
        assert!(offer(&mut quota, 50_000, &dead));
        quota.refund(&dead);
        assert!(offer(&mut quota, 50_060, &dead));

        let mut quota: Quota = serde_json::from_value(serde_json::json!(quota)).unwrap();
        assert!(!offer(&mut quota, 50_120, &dead));
        assert!(!offer(&mut quota, 50_120, &alarm(98, 50_000)));
    }

    #[test]
    fn friends_have_no_quota() {
        let mut quota = Quota::default();
        assert!((0..300).all(|board| quota.take(Monotonic::from_secs(0), &alarm(board, 0))));
    }
}
