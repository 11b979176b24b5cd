//! Compares the alerts that owners receive with what really happened to each member
//! (`docs/protocol.md` §15).
//!
//! A member is *up* while its node runs and its line works, and *down* otherwise. The limits:
//!
//! 1. No alert calls a member away that has been up for [`DETECTION_DELAY_MS_MAX`], or back that
//!    has been down for as long.
//! 2. An outage is reported to the owner within [`ALERT_DEADLINE_MS`], if it lasts that long and
//!    has a *witness*: a watcher of the member that was connected to it. Member and witness have
//!    been up for [`CONNECT_GRACE_MS`] before, and the witness stays up. So does the relay, if
//!    their connection has one. A member that has said goodbye may be restarting, so the deadline
//!    is [`RESTART_GRACE_MS`] later. There is one exception. If no open port stays up, a witness
//!    does not hear the earlier watchers that it cannot reach directly, and cannot know whether
//!    they have sent an alert. If any of these watchers fails too, the witness may wait
//!    [`WAIT_PER_SILENT_WATCHER_MS`] longer for each watcher that it does not hear.
//! 3. An outage is reported only once. A second sender is excused if it was down in between, and
//!    could not hear of the first alert. It is also excused if the first sender was down and no
//!    open port stayed up, because it then cannot learn that the first sender is back.
//! 4. When all have been up for [`CONNECT_GRACE_MS`], no node calls itself cut off, every two are
//!    connected, and each has its watchers. So no outage escapes the second limit for lack of a
//!    witness. `world/watch.rs` checks this one, since it looks into nodes.

use std::fmt;

use hypernode_core::types::watch::Occasion;

use super::clock::Elapsed;

/// How long the others may take to notice that a member is up again, or down again.
const DETECTION_DELAY_MS_MAX: u64 = 90_000;
/// The longest time from the start of an outage until the member's owner is alerted.
const ALERT_DEADLINE_MS: u64 = 180_000;
/// How long members may take to connect and to choose their watchers.
pub(crate) const CONNECT_GRACE_MS: u64 = 180_000;
/// How much longer the others wait for a member that has said goodbye.
const RESTART_GRACE_MS: u64 = 300_000;
/// How long a watcher waits for each earlier watcher that it cannot hear, before it sends the alert
/// itself.
const WAIT_PER_SILENT_WATCHER_MS: u64 = 30 * 60_000;

/// A message that has reached an owner. Hosts are named by their numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mail {
    /// When the message arrived, in virtual milliseconds.
    pub at: u64,
    /// The host that sent the message.
    pub by: usize,
    /// The host whose owner received the message. It equals `subject_host` or `by`.
    pub to: usize,
    pub subject_host: usize,
    pub occasion: Occasion,
}

/// A watcher that is connected with the member that it watches.
#[derive(Debug, Clone)]
pub(crate) struct ConnectedWatcher {
    pub watcher: usize,
    pub relay: Option<usize>,
    /// The watchers that come before this one in the member's list, and that it can reach only
    /// through a relay.
    pub unheard: Vec<usize>,
}

/// When each member was really up or down, and the alerts that were sent about it.
pub(crate) struct AlertChecker {
    /// No alert is checked before this time, because other faults may separate members that are up.
    checks_begin_at: u64,
    members: Vec<MemberUptime>,
    pub mails: Vec<Mail>,
    /// The number of outages that were long enough and had a witness, so that an alert was
    /// required.
    pub outages_checked: u64,
}

#[derive(Default)]
struct MemberUptime {
    /// When the member last came up. `None` while it is down.
    up_since: Option<u64>,
    /// The member's current outage, or its last one.
    outage: Outage,
}

#[derive(Default)]
struct Outage {
    began: u64,
    alert_deadline: u64,
    /// Empty once the deadline has been checked.
    witnesses: Vec<ConnectedWatcher>,
    /// The last alert about this outage that the member's owner received.
    last_alert: Option<Mail>,
}

impl fmt::Display for Mail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Mail { at, by, to, subject_host: about, occasion } = *self;
        let at = Elapsed(at);
        let says = occasion.name();
        write!(f, "{at} host {by} to the owner of host {to}: {says} {about}")
    }
}

impl AlertChecker {
    /// Starts with all members down.
    pub(crate) fn new(members: usize, checks_begin_at: u64) -> AlertChecker {
        let members = (0..members).map(|_| MemberUptime::default()).collect();
        AlertChecker { checks_begin_at, members, mails: Vec::new(), outages_checked: 0 }
    }

    pub(crate) fn on_member_up(&mut self, host: usize, now: u64) {
        if let Some(member) = self.members.get_mut(host) {
            member.up_since.get_or_insert(now);
        }
    }

    /// Starts an outage of a member. If the member is already down, its current outage continues.
    pub(crate) fn on_member_down(
        &mut self,
        host: usize,
        now: u64,
        is_leaving: bool,
        witnesses: Vec<ConnectedWatcher>,
    ) {
        let witnesses = if self.is_up_long_enough(host, now) { witnesses } else { Vec::new() };
        let Some(member) = self.members.get_mut(host) else { return };
        if member.up_since.take().is_some() {
            let grace_ms = if is_leaving { RESTART_GRACE_MS } else { 0 };
            let alert_deadline = now + ALERT_DEADLINE_MS + grace_ms;
            member.outage = Outage { began: now, alert_deadline, witnesses, last_alert: None };
        }
    }

    /// Whether all members have been up for long enough to have found each other.
    pub(crate) fn are_all_up_long_enough(&self, now: u64) -> bool {
        (0..self.members.len()).all(|host| self.is_up_long_enough(host, now))
    }

    /// Records an alert. Returns a violation if the alert is false or a duplicate.
    pub(crate) fn record_mail(&mut self, mail: Mail, open_ports: &[usize]) -> Option<String> {
        self.mails.push(mail);
        let Mail { at, by, to, subject_host: about, occasion } = mail;
        let member = &mut self.members[about];
        let is_alarm = occasion == Occasion::Away && to == about;
        let previous_alert = if is_alarm { member.outage.last_alert.replace(mail) } else { None };

        let since = member.up_since.unwrap_or(member.outage.began);
        let is_stale = at >= since.max(self.checks_begin_at) + DETECTION_DELAY_MS_MAX;
        let is_up = member.up_since.is_some();
        let says_away = occasion == Occasion::Away;
        if is_stale && says_away == is_up {
            let says = occasion.name();
            let state = if is_up { "up" } else { "down" };
            let seconds = (at - since) / 1000;
            return Some(format!(
                "false alarm: tells the owner of host {to} {says} about host {about}, which has been {state} for {seconds} s"
            ));
        }

        let began = member.outage.began;
        if began < self.checks_begin_at {
            return None;
        }
        let previous_alert = previous_alert?;
        let first = previous_alert.by;
        let has_stayed = |host: &usize| self.is_up_since(*host, began);
        let can_know_of_first = has_stayed(&first) || open_ports.iter().any(has_stayed);
        let is_duplicate = first == by || (has_stayed(&by) && can_know_of_first);
        if !is_duplicate {
            return None;
        }
        let seconds = (at - previous_alert.at) / 1000;
        Some(format!(
            "told twice: tells the owner of host {to} what host {first} has told {seconds} s before"
        ))
    }

    /// Returns a violation if a member's outage is past its deadline and the owner was not alerted.
    pub(crate) fn check_deadline(
        &mut self,
        host: usize,
        now: u64,
        open_ports: &[usize],
    ) -> Option<String> {
        let member = &self.members[host];
        let Outage { began, alert_deadline, last_alert, .. } = member.outage;
        if member.up_since.is_some() || now < alert_deadline {
            return None;
        }

        let has_stayed = |host: &usize| self.is_up_long_enough(*host, began);
        let overdue_witness = member.outage.witnesses.iter().find(|witness| {
            let unheard = &witness.unheard;
            let may_wait = !unheard.iter().all(has_stayed) && !open_ports.iter().any(has_stayed);
            let wait_ms =
                if may_wait { WAIT_PER_SILENT_WATCHER_MS * unheard.len() as u64 } else { 0 };
            has_stayed(&witness.watcher)
                && witness.relay.as_ref().is_none_or(has_stayed)
                && now >= alert_deadline + wait_ms
        });
        let watcher = overdue_witness?.watcher;
        self.members[host].outage.witnesses.clear();
        self.outages_checked += 1;

        if last_alert.is_some() {
            return None;
        }
        let seconds = (now - began) / 1000;
        Some(format!(
            "untold outage: down for {seconds} s, and its owner is not told, although its watcher {watcher} is up"
        ))
    }

    /// Whether a member has been up without a break since at least `CONNECT_GRACE_MS` before `at`.
    fn is_up_long_enough(&self, host: usize, at: u64) -> bool {
        let Some(since) = at.checked_sub(CONNECT_GRACE_MS) else { return false };
        since >= self.checks_begin_at && self.is_up_since(host, since)
    }

    fn is_up_since(&self, host: usize, time: u64) -> bool {
        self.members.get(host).and_then(|member| member.up_since).is_some_and(|since| since <= time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST_AT: u64 = 600_000;

    /// Host 0 has lost its power. Host 1 watches it, through the relay 2.
    fn outage() -> AlertChecker {
        let mut alarms = AlertChecker::new(4, 0);
        (0..4).for_each(|host| alarms.on_member_up(host, 0));
        alarms.on_member_down(
            0,
            LOST_AT,
            false,
            vec![ConnectedWatcher { watcher: 1, relay: Some(2), unheard: Vec::new() }],
        );
        alarms
    }

    fn mail(by: usize, after_ms: u64, occasion: Occasion) -> Mail {
        Mail { at: LOST_AT + after_ms, by, to: 0, subject_host: 0, occasion }
    }

    #[test]
    fn message_is_false_when_the_opposite_has_been_true_for_long() {
        for (after_ms, is_false) in
            [(DETECTION_DELAY_MS_MAX - 1, false), (DETECTION_DELAY_MS_MAX, true)]
        {
            let mut alarms = outage();
            assert_eq!(
                alarms.record_mail(mail(1, after_ms, Occasion::Back), &[2]).is_some(),
                is_false
            );
            alarms.on_member_up(0, LOST_AT);
            assert_eq!(
                alarms.record_mail(mail(1, after_ms, Occasion::Away), &[2]).is_some(),
                is_false
            );
        }
    }

    #[test]
    fn outage_must_be_told_unless_the_witness_or_its_relay_fails_too() {
        for (fails, is_expected) in [(1, false), (2, false), (3, true)] {
            let mut alarms = outage();
            alarms.on_member_down(fails, LOST_AT + 1, false, Vec::new());
            alarms.on_member_up(fails, LOST_AT + 2);
            assert_eq!(alarms.check_deadline(0, LOST_AT + ALERT_DEADLINE_MS - 1, &[2]), None);
            assert_eq!(
                alarms.check_deadline(0, LOST_AT + ALERT_DEADLINE_MS, &[2]).is_some(),
                is_expected
            );
        }
    }

    #[test]
    fn outage_is_told_once() {
        let mut alarms = outage();
        assert_eq!(alarms.record_mail(mail(1, 100_000, Occasion::Away), &[2]), None);
        assert_eq!(alarms.check_deadline(0, LOST_AT + ALERT_DEADLINE_MS, &[2]), None);
        assert!(alarms.record_mail(mail(3, 200_000, Occasion::Away), &[2]).is_some());
        assert_eq!(alarms.outages_checked, 1);
    }

    #[test]
    fn watcher_that_returns_unseen_may_be_repeated() {
        for (open_port, is_duplicate) in [(0, false), (2, true)] {
            let mut alarms = outage();
            alarms.on_member_down(1, LOST_AT + 1, true, Vec::new());
            alarms.on_member_up(1, LOST_AT + 2);
            assert_eq!(alarms.record_mail(mail(1, 70_000, Occasion::Away), &[open_port]), None);
            let second = alarms.record_mail(mail(3, 80_000, Occasion::Away), &[open_port]);
            assert_eq!(second.is_some(), is_duplicate);
        }
    }
}
