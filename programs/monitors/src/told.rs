//! What a monitor's owner has last been told.
//!
//! The last message that an owner got must be true, or another must be on its way. So each board
//! compares this knowledge with its verdict, and it survives pauses, changes and restarts. Whenever
//! a board cannot know which message was the last, it tells the present state again.
//!
//! Nobody can check another board's claim to have sent a message. `alerter.rs` believes one only if
//! it was that board's turn. Even then, an alarm that rests on the word of one watcher is repeated
//! by a second board if the outage lasts.

use hypernode_core::homes::alert_limits::DAILY_ALARMS_MAX;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::watch::AHEAD_MS;
use serde::{Deserialize, Serialize};

use crate::wire::{Alerted, Claim};

/// The time of an alert whose real time is unknown, because the clock has gone back since.
const UNDATED: Timestamp = Timestamp(1);

/// This board's knowledge of the messages about one monitor.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Told {
    pub alerted: Alerted,
    /// Whether the last message may have said the opposite of `alerted`.
    pub is_unsure: bool,
    /// Whether our clock has gone back since we last took another board's claim. Then a claim
    /// with a later date may still be about an earlier alert.
    pub is_order_unknown: bool,
    /// The date of the last alert from a board whose clock was ahead. When that date comes, the
    /// alert looks later than those that have followed it.
    pub false_date: Timestamp,
    /// The boards that say that they have sent the alarm in `alerted` themselves, each once.
    pub alarm_senders: Vec<PublicKey>,
}

impl Alerted {
    /// Whether this is an alarm beyond the daily limit, whose all-clear is therefore held back.
    pub(crate) fn is_flapping(&self) -> bool {
        self.is_down && self.alarms_that_day > DAILY_ALARMS_MAX
    }
}

impl Told {
    /// Whether the owner may believe something else than this.
    pub(crate) fn differs_from(&self, is_down: bool) -> bool {
        self.is_unsure || self.alerted.is_down != is_down
    }

    /// Whether the alarm was sent even if one watcher lies.
    pub(crate) fn is_alarm_certain(&self, owner: &PublicKey, own_key: &PublicKey) -> bool {
        let senders = &self.alarm_senders;
        senders.len() > 1 || senders.contains(owner) || senders.contains(own_key)
    }

    /// What we tell the other boards, if the owner has been told anything.
    pub(crate) fn claim(&self, own_key: &PublicKey, is_fresh: bool) -> Option<Claim> {
        let has_sent_alarm = self.alarm_senders.contains(own_key);
        let claim = Claim { alerted: self.alerted, has_sent_alarm, is_fresh };
        (self.alerted != Alerted::default()).then_some(claim)
    }

    /// Notes that our own alert has arrived.
    pub(crate) fn on_sent(&mut self, now: Timestamp, own_key: PublicKey, sent: Alerted) {
        let has_crossed = self.alerted.at >= sent.at && self.alerted.is_down != sent.is_down;
        self.replace(Alerted { at: sent.at.min(now).max(self.alerted.at.plus(1)), ..sent });
        self.is_unsure = has_crossed;
        self.add_sender(own_key, &sent);
    }

    /// Takes in a claim that we believe. Returns whether it was about a later alert than we knew.
    pub(crate) fn adopt(&mut self, now: Timestamp, claim: Claim) -> bool {
        let mut claimed = claim.alerted;
        if claimed.at > now.plus(AHEAD_MS) {
            if !claim.is_fresh {
                return false;
            }
            self.false_date = claimed.at;
            claimed.at = now;
        }
        let is_later = claimed.at > self.alerted.at;
        let differs = claimed.is_down != self.alerted.is_down;
        if is_later {
            let is_order_unknown = self.is_order_unknown || claimed.at == self.false_date;
            let may_be_earlier = is_order_unknown && !claim.is_fresh;
            self.is_order_unknown = false;
            self.is_unsure = may_be_earlier && (differs || self.is_unsure);
            self.replace(claimed);
        } else if claim.is_fresh {
            // The claim was delayed, or one of the two clocks is wrong.
            self.is_unsure = differs;
        }
        is_later
    }

    /// Notes that a board has sent this alert, if it is the alarm that we know of.
    pub(crate) fn add_sender(&mut self, sender: PublicKey, sent: &Alerted) {
        if self.is_same_alarm(sent) && !self.alarm_senders.contains(&sender) {
            self.alarm_senders.push(sender);
        }
    }

    /// Keeps what was told, and forgets when.
    pub(crate) fn forget_date(&mut self) {
        self.alerted.at = self.alerted.at.min(UNDATED);
        self.is_order_unknown = true;
    }

    /// Gets rid of times in the future, which would hold back all messages until then.
    pub(crate) fn forget_future(&mut self, now: Timestamp) {
        if self.alerted.at > now.plus(AHEAD_MS) {
            self.forget_date();
        }
        self.alerted.certificate_warned_at = self.alerted.certificate_warned_at.min(now);
    }

    fn is_same_alarm(&self, other: &Alerted) -> bool {
        self.alerted.is_down && other.is_down && self.alerted.incident_since == other.incident_since
    }

    fn replace(&mut self, alerted: Alerted) {
        if !self.is_same_alarm(&alerted) {
            self.alarm_senders.clear();
        }
        self.alerted = alerted;
    }
}
