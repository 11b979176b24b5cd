//! Decides which board writes to an owner, and when.
//!
//! The owner's own board comes first, and then its watchers in their order. A board waits a while
//! for each earlier board that answers the roll call and says that it can send. Whoever has sent an
//! alert tells the others. If a board dies after sending and before telling them, the owner gets a
//! second message, which is better than none. A board that could have sent the alert itself does
//! not believe a board later in the order that claims to have sent it.
//!
//! Two senders that cannot reach each other also cause a second message. With the default settings,
//! a message comes within the interval and 30 s, also if boards die with the target. A silent
//! target uses up the time limit twice, so a longer one delays the message.

use hypernode_core::homes::alert_limits::{
    DAILY_FOREIGN_ALERTS_MAX, MONITOR_RETRY_MS, SEND_MS_MAX,
};
use hypernode_core::types::clock::{DAY_MS, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::Delivery;

use crate::announcement::{self, Announcement};
use crate::definition::MonitorId;
use crate::homes::Homes;
use crate::probe::Alert;
use crate::surroundings::Surroundings;
use crate::tracker::Tracker;
use crate::wire::{Alerted, Claim};

/// News waits this long for other news, or up to `GATHER_MS_MAX` while more is on its way.
const GATHER_MS_MIN: u64 = 1_500;
pub(crate) const GATHER_MS_MAX: u64 = 5_000;
/// How long we wait for each board before us. It may have just connected, and be catching up.
const STAGGER_MS: u64 = 25_000;
/// How long the worker may take to send an alert and to report that.
const SENDING_MS_MAX: u64 = SEND_MS_MAX + 20_000;
/// Once we can send, the others need this long to hear of it, and may still begin an alert.
const HANDOVER_MS: u64 = 2_000;
/// For this long after we become able to send, we may still learn of earlier alerts.
const LATE_CLAIMS_MS: u64 = 30_000;
/// The pause between alerts to another owner who has had the daily number.
const OVER_LIMIT_PAUSE_MS: u64 = 30 * 60_000;

/// This board's alerts to one owner.
#[derive(Default)]
pub(crate) struct Alerter {
    /// The owner's watchers in their order, as of the last step.
    pub watchers: Vec<PublicKey>,
    /// Since when there has been news for the owner.
    news_since: Option<Timestamp>,
    /// Whether some of the news is overdue. Then no claim of another board restarts our wait.
    is_overdue: bool,
    /// Since when the others know that we can send, and so wait for us.
    able_since: Option<Timestamp>,
    sending: Option<AlertInFlight>,
    retry_at: Timestamp,
    retry_delay_ms: u64,
    /// Whether the last alert has failed while our line may have been dead.
    has_failed_cut_off: bool,
    /// The present UTC day.
    today: u64,
    /// How many alerts we have tried to send on that day.
    attempts_today: u32,
    attempted_at: Timestamp,
}

struct AlertInFlight {
    ticket: u64,
    started_at: Timestamp,
    told: Vec<AlertPart>,
}

/// What an alert says about one monitor.
pub(crate) struct AlertPart {
    pub id: MonitorId,
    /// What the owner knows afterwards.
    pub alerted: Alerted,
    /// Whether we were unsure of what the owner knows before.
    pub was_unsure: bool,
}

/// The news for one owner at one moment.
pub(crate) struct OwnerNews<'a> {
    pub owner: PublicKey,
    pub announcements: Vec<Announcement<'a>>,
    /// Whether probes are under way that may add to it.
    pub may_grow: bool,
}

impl Alerter {
    pub(crate) fn can_send(&self) -> bool {
        self.able_since.is_some()
    }

    pub(crate) fn is_sending(&self) -> bool {
        self.sending.is_some()
    }

    /// Notes that another member has sent an alert, so that it gets time for the next one, too.
    pub(crate) fn on_sent_by_other(&mut self) {
        if !self.is_overdue {
            self.news_since = None;
        }
    }

    /// The contents of the alert that is being sent.
    pub(crate) fn parts_in_flight(&self) -> &[AlertPart] {
        self.sending.as_ref().map_or(&[], |sending| &sending.told)
    }

    /// Forgets all times after the clock was set. An alert that is being sent still counts.
    pub(crate) fn restart(&mut self, now: Timestamp) {
        let Alerter { watchers, sending, .. } = std::mem::take(self);
        self.watchers = watchers;
        self.sending = sending.map(|alert| AlertInFlight { started_at: now, ..alert });
    }

    /// Whether we take a watcher's word on what the owner was told.
    pub(crate) fn believes(
        &self,
        now: Timestamp,
        watcher: &PublicKey,
        claim: Claim,
        tracker: &Tracker,
        homes: &Homes,
    ) -> bool {
        let were_we_able = homes.is_online()
            && self.able_since.is_some_and(|since| {
                claim.alerted.at > since.plus(HANDOVER_MS) || now.since(since) > LATE_CLAIMS_MS
            });
        let owner = &tracker.owner;
        let is_owner_able =
            homes.offer_of(owner).is_some_and(|offer| offer.can_alert.contains(owner));
        let is_plausible =
            !is_owner_able || claim.alerted.is_down == tracker.lasting.incident.is_some();
        let mut earlier_senders = self.senders(owner).take_while(|sender| *sender != watcher);
        !were_we_able || (is_plausible && !earlier_senders.any(|sender| *sender == homes.own_key))
    }

    /// The boards that may write to the owner, in the order of their turns.
    fn senders<'a>(&'a self, owner: &'a PublicKey) -> impl Iterator<Item = &'a PublicKey> {
        [owner].into_iter().chain(&self.watchers)
    }

    /// Returns the alert that this board should send now, if any.
    pub(crate) fn review(
        &mut self,
        now: Timestamp,
        mut news: OwnerNews<'_>,
        homes: &mut Homes,
        node: &Surroundings<'_>,
    ) -> Option<Alert> {
        let recipient = node.recipients.get(&news.owner)?;
        let own = news.owner == homes.own_key;
        self.update_ability(now, homes, node.has_worker, own);
        self.is_overdue = news.announcements.iter().any(Announcement::is_overdue);
        let has_news = !news.announcements.is_empty() && now >= recipient.muted_until;
        self.news_since = has_news.then(|| self.news_since.unwrap_or(now));
        let waiting_since = self.news_since?.max(self.able_since?);
        if self.is_sending() || !self.is_our_turn(now, waiting_since, &news, homes) {
            return None;
        }

        news.announcements.sort_by_key(|announcement| {
            (announcement.event(), &announcement.tracker.definition.name)
        });
        let (first, rest) = news.announcements.split_first()?;
        let told = news.announcements.iter().map(|announcement| AlertPart {
            id: announcement.tracker.id,
            alerted: announcement.alerted(now),
            was_unsure: announcement.tracker.lasting.told.is_unsure,
        });
        // Alerts to two owners may begin in the same millisecond, and need different tickets.
        let position = node.recipients.range(..news.owner).count() as u64;
        let ticket = now.0.saturating_mul(1_000).saturating_add(position);
        self.sending = Some(AlertInFlight { ticket, started_at: now, told: told.collect() });
        self.attempts_today += 1;
        self.attempted_at = now;
        Some(Alert {
            ticket,
            event: first.event(),
            member: (node.name_of)(&news.owner).unwrap_or_default(),
            contact: recipient.contact.clone(),
            own,
            at: now,
            subject: match rest.len() {
                0 => first.headline(),
                more => format!("{}, and {more} more", first.headline()),
            },
            text: announcement::compose(
                now,
                &news.announcements,
                &(node.zone_of)(&news.owner),
                node.name_of,
            ),
        })
    }

    /// Takes the worker's report on an alert. Returns the alert's contents if the ticket is ours.
    pub(crate) fn finish(
        &mut self,
        now: Timestamp,
        ticket: u64,
        delivery: Delivery,
        homes: &Homes,
    ) -> Option<Vec<AlertPart>> {
        let sending = self.sending.take_if(|alert| alert.ticket == ticket)?;
        // If our line is dead, the news may be false, and must not slip out when the line returns.
        self.has_failed_cut_off = delivery != Delivery::Sent && homes.is_line_in_doubt();
        let (min_ms, max_ms) = MONITOR_RETRY_MS;
        self.retry_delay_ms = match delivery {
            Delivery::Sent => 0,
            _ if self.has_failed_cut_off => max_ms,
            _ => (2 * self.retry_delay_ms).clamp(min_ms, max_ms),
        };
        self.retry_at = now.plus(self.retry_delay_ms);
        self.news_since = None;
        Some(sending.told)
    }

    fn update_ability(&mut self, now: Timestamp, homes: &Homes, has_worker: bool, is_own: bool) {
        self.sending.take_if(|alert| now.since(alert.started_at) >= SENDING_MS_MAX);
        let today = now.0 / DAY_MS;
        if self.today != today {
            self.today = today;
            self.attempts_today = 0;
        }
        let has_line_returned =
            !homes.line.is_down && homes.line.was_dead_since(now, self.attempted_at);
        if (self.has_failed_cut_off && homes.is_online()) || has_line_returned {
            self.has_failed_cut_off = false;
            self.retry_at = now;
            self.retry_delay_ms = 0;
        }
        let is_able = has_worker
            && now >= self.retry_at
            && homes.has_caught_up(now)
            && (is_own
                || self.attempts_today < DAILY_FOREIGN_ALERTS_MAX
                || now.since(self.attempted_at) >= OVER_LIMIT_PAUSE_MS);
        self.able_since = is_able.then(|| self.able_since.unwrap_or(now));
    }

    fn is_our_turn(
        &self,
        now: Timestamp,
        waiting_since: Timestamp,
        news: &OwnerNews<'_>,
        homes: &mut Homes,
    ) -> bool {
        homes.call_roll(now);
        let owner = &news.owner;
        let own_key = homes.own_key;
        let rank = self
            .senders(owner)
            .take_while(|sender| **sender != own_key)
            .filter_map(|sender| homes.offer_of(sender))
            .filter(|offer| offer.can_alert.contains(owner))
            .count() as u64;
        let is_other_sending = self
            .senders(owner)
            .filter(|sender| **sender != own_key)
            .filter_map(|sender| homes.offer_of(sender))
            .any(|offer| offer.is_alerting.contains(owner));
        let sending_ms = if is_other_sending { SENDING_MS_MAX } else { 0 };
        let gather_ms = if news.may_grow { GATHER_MS_MAX } else { GATHER_MS_MIN };
        let wait_ms = rank * STAGGER_MS + sending_ms + gather_ms;
        // The others cannot see a target at home, so a board that is cut off reports it itself.
        let is_only_ours =
            news.announcements.iter().any(|announcement| announcement.tracker.definition.home);
        // A recent answer shows that we would have heard of another member's alert.
        let recently = Timestamp(now.0.saturating_sub(2 * GATHER_MS_MIN)).max(waiting_since);
        now.since(waiting_since) >= wait_ms
            && homes.check_line(now, now, recently).is_some_and(|works| works || is_only_ours)
    }
}
