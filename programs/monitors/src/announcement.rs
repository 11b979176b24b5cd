//! What an owner has yet to hear about a monitor, and the words for it.

use hypernode_core::homes::alert_limits::DAILY_ALARMS_MAX;
use hypernode_core::types::clock::{DAY_MS, Timestamp, words};
use hypernode_units::local_time::LocalTime;
use jiff::tz::TimeZone;

use crate::definition::Check;
use crate::document::MonitorState;
use crate::patience::FLAPPING_UP_AFTER_MS;
use crate::probe::AlertEvent;
use crate::surroundings::MemberNames;
use crate::tracker::{LastingState, Tracker};
use crate::verdict::OpenIncident;
use crate::wire::Alerted;

/// An alarm that rests on one watcher's word is repeated once the outage has lasted this long.
const REPEAT_AFTER_MS: u64 = 3_600_000;
/// How often an owner is reminded of a certificate that is about to end.
const CERTIFICATE_REMINDER_MS: u64 = 6 * DAY_MS;
/// Once a message has so many bytes, further monitors are only named. Discord takes 2,000.
const DETAILED_TEXT_BYTES: usize = 900;
/// Once a message has so many bytes, further monitors are only counted.
const NAMED_TEXT_BYTES: usize = 1_700;

/// News for an owner about one monitor.
pub(crate) struct Announcement<'a> {
    pub tracker: &'a Tracker,
    kind: AnnouncementKind<'a>,
}

#[derive(Clone, Copy)]
enum AnnouncementKind<'a> {
    Down(&'a OpenIncident),
    /// An alarm that one watcher claims to have sent long ago.
    StillDown(&'a OpenIncident),
    Up,
    /// An incident that ended at this time, before the owner could be told.
    WasDown(&'a OpenIncident, Timestamp),
    CertificateEnds(Timestamp),
}

impl<'a> Announcement<'a> {
    /// The news that the owner of a monitor should get now, if any.
    pub(crate) fn due(now: Timestamp, tracker: &'a Tracker) -> Option<Announcement<'a>> {
        let LastingState { incident, told, untold, patience, .. } = &tracker.lasting;
        let untold = untold.as_ref().filter(|(incident, to)| {
            told.alerted.at < incident.since
                && !told.alerted.is_down
                && alarms_today(&told.alerted, now) < DAILY_ALARMS_MAX
                && now.since(*to) < DAY_MS
        });
        let is_overdue =
            tracker.unconfirmed_since.is_some_and(|at| now.since(at) >= REPEAT_AFTER_MS);
        let kind = match (tracker.state, incident, untold) {
            _ if patience.is_waiting => return None,
            (MonitorState::Down, Some(incident), _) if is_overdue => {
                AnnouncementKind::StillDown(incident)
            }
            (MonitorState::Down, Some(incident), _) if told.differs_from(true) => {
                if !is_newer_than_alert(tracker) {
                    return None;
                }
                AnnouncementKind::Down(incident)
            }
            (MonitorState::Up, _, Some((incident, to))) => AnnouncementKind::WasDown(incident, *to),
            (MonitorState::Up, ..) if told.differs_from(false) => {
                if !is_newer_than_alert(tracker) {
                    return None;
                }
                AnnouncementKind::Up
            }
            (MonitorState::Up, ..) => {
                AnnouncementKind::CertificateEnds(ending_certificate(now, tracker)?)
            }
            _ => return None,
        };
        Some(Announcement { tracker, kind })
    }

    /// Whether the owner should have had this news long ago.
    pub(crate) fn is_overdue(&self) -> bool {
        matches!(self.kind, AnnouncementKind::StillDown(_))
    }

    pub(crate) fn event(&self) -> AlertEvent {
        match self.kind {
            AnnouncementKind::Down(_) | AnnouncementKind::StillDown(_) => AlertEvent::MonitorDown,
            AnnouncementKind::Up | AnnouncementKind::WasDown(..) => AlertEvent::MonitorUp,
            AnnouncementKind::CertificateEnds(_) => AlertEvent::Certificate,
        }
    }

    /// What the owner will have been told once this is sent.
    pub(crate) fn alerted(&self, now: Timestamp) -> Alerted {
        let before = self.tracker.lasting.told.alerted;
        let mut after = Alerted {
            at: now.max(before.at.plus(1)),
            is_down: self.event() == AlertEvent::MonitorDown,
            alarms_that_day: alarms_today(&before, now),
            ..before
        };
        match self.kind {
            AnnouncementKind::StillDown(_) if before.is_down => {}
            AnnouncementKind::Down(incident)
            | AnnouncementKind::StillDown(incident)
            | AnnouncementKind::WasDown(incident, _) => {
                after.incident_since = incident.since;
                after.alarms_that_day = after.alarms_that_day.saturating_add(1);
            }
            AnnouncementKind::CertificateEnds(_) => after.certificate_warned_at = now,
            AnnouncementKind::Up => {}
        }
        after
    }

    /// The news in a few words, such as `cloud is down`.
    pub(crate) fn headline(&self) -> String {
        let name = &self.tracker.definition.name;
        match self.kind {
            AnnouncementKind::Down(_) | AnnouncementKind::StillDown(_) => format!("{name} is down"),
            AnnouncementKind::Up => format!("{name} is up again"),
            AnnouncementKind::WasDown(..) => format!("{name} was down"),
            AnnouncementKind::CertificateEnds(_) => format!("The certificate of {name} ends soon"),
        }
    }

    /// What was wrong, and which homes have seen it.
    fn cause(&self, now: Timestamp, incident: &OpenIncident, name_of: MemberNames<'_>) -> String {
        let mut homes: Vec<String> = incident.seen_from.iter().filter_map(name_of).collect();
        homes.sort();
        let last = homes.pop().unwrap_or_else(|| "a former member".to_owned());
        let seen = if !homes.is_empty() {
            format!("from {} and {last}", homes.join(", "))
        } else if self.tracker.definition.is_job() {
            format!("from {last}")
        } else {
            format!("only from {last}")
        };
        let limit = if self.alerted(now).is_flapping() {
            let time = words(FLAPPING_UP_AFTER_MS);
            format!(" It keeps failing, so the all-clear comes once it has worked for {time}.")
        } else {
            String::new()
        };
        format!("{}. Seen {seen}.{limit}", incident.problem)
    }

    fn text(&self, now: Timestamp, zone: &TimeZone, name_of: MemberNames<'_>) -> String {
        let Tracker { definition, lasting, changed_at, .. } = self.tracker;
        let name = &definition.name;
        match self.kind {
            AnnouncementKind::Down(incident) | AnnouncementKind::StillDown(incident) => {
                let is_repeated = self.is_overdue() && lasting.told.alerted.is_down;
                let prefix = if is_repeated { "Reminder: " } else { "" };
                let target = if definition.is_job() {
                    String::new()
                } else {
                    format!(" ({})", definition.check)
                };
                format!(
                    "{prefix}{name}{target} is down since {}: {}",
                    LocalTime::new(incident.since.min(now), zone).in_full(),
                    self.cause(now, incident, name_of)
                )
            }
            AnnouncementKind::Up if !lasting.told.alerted.is_down => format!("{name} is up again."),
            // A board that was off meanwhile does not know when the incident has ended.
            AnnouncementKind::Up => match changed_at.since(lasting.told.alerted.incident_since) {
                0 => format!("{name} is up again."),
                length_ms => format!("{name} is up again, after {}.", words(length_ms)),
            },
            AnnouncementKind::WasDown(incident, to) => {
                let from = LocalTime::new(incident.since, zone).in_full();
                let length = words(to.since(incident.since));
                let cause = self.cause(now, incident, name_of);
                format!("{name} was down from {from}, for {length}: {cause}")
            }
            AnnouncementKind::CertificateEnds(at) => {
                let left = words(at.since(now));
                let end = LocalTime::new(at, zone).in_full();
                format!("The certificate of {name} ends on {end}, in {left}.")
            }
        }
    }
}

/// One message with all this news.
pub(crate) fn compose(
    now: Timestamp,
    news: &[Announcement<'_>],
    zone: &TimeZone,
    name_of: MemberNames<'_>,
) -> String {
    let mut text = String::new();
    for (index, announcement) in news.iter().enumerate() {
        if text.len() < DETAILED_TEXT_BYTES {
            text += &format!("{} ", announcement.text(now, zone, name_of));
        } else if text.len() < NAMED_TEXT_BYTES {
            text += &format!("{}. ", announcement.headline());
        } else {
            return format!("{text}The page has news about {} more.", news.len() - index);
        }
    }
    text.trim_end().to_owned()
}

/// Whether our state rests on something newer than the last alert. If not, we may only lag behind
/// the member that has sent it. A job's reports arrive together with the news of the alert.
fn is_newer_than_alert(tracker: &Tracker) -> bool {
    let LastingState { incident, told, .. } = &tracker.lasting;
    let latest = tracker.findings.latest(incident.is_none());
    tracker.definition.is_job() || latest.is_some_and(|at| at > told.alerted.at)
}

fn ending_certificate(now: Timestamp, tracker: &Tracker) -> Option<Timestamp> {
    let Check::Http { certificate_days, .. } = tracker.definition.check else {
        return None;
    };
    let warned_at = tracker.lasting.told.alerted.certificate_warned_at;
    if now.since(warned_at) < CERTIFICATE_REMINDER_MS {
        return None;
    }
    let soon = now..now.plus(u64::from(certificate_days) * DAY_MS);
    tracker.findings.certificate_ends().filter(|ends| soon.contains(ends))
}

fn alarms_today(alerted: &Alerted, now: Timestamp) -> u8 {
    if alerted.at.0 / DAY_MS == now.0 / DAY_MS { alerted.alarms_that_day } else { 0 }
}
