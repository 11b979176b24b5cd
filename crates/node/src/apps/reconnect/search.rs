//! Decides when the mailbox is read and written, without IO or a clock.
//!
//! A member may return after months, and should be found within seconds. Polling that often would
//! use up the server's limits, which the owner's alerts share. So we hold one subscription while
//! anybody is missing. It begins with all letters that the server still has, ours among them. We
//! write only if our present hosts are not there. This one rule covers a new address, an expired
//! letter, a server that has lost its cache, and a node that restarts again and again.
//!
//! A [`RollCall`] needs further letters. They have limits of their own, so that they never hold up
//! a new address.

use hypernode_core::types::allowance::Allowance;
use hypernode_core::types::clock::Monotonic;
use hypernode_core::types::host_port::HostPort;
use hypernode_core::types::key::PublicKey;

use super::roll_call::RollCall;

/// Ordinary dialling gets this long before any third party is contacted.
const GRACE_MS: u64 = 6_000;
/// The most members that are sought at once: all others of a small network.
const SOUGHT_MAX: usize = 11;
/// A subscription is renewed after this time, to see whether our letters are still there.
const SUBSCRIPTION_MS: u64 = 60 * 60_000;
/// The least time between the beginnings of two subscriptions.
const SUBSCRIPTION_GAP_MS: u64 = 15_000;
/// The pause after a refusal doubles up to this. ntfy.sh bans those who keep asking.
const REFUSAL_PAUSE_MAX_MS: u64 = 15 * 60_000;
/// We may write so many letters at once, and earn another in each interval. ntfy.sh takes 250
/// messages a day.
const LETTERS_AT_ONCE: u64 = 24;
const LETTER_INTERVAL_MS: u64 = 30 * 60_000;
/// Roll calls pause while the server holds this many letters of ours. Unlike an allowance, that also
/// limits a node that restarts again and again.
const STORED_LETTERS_MAX: u32 = 48;
/// A letter makes us dial several times, since a restarted router may not forward the port yet.
const DIALS_PER_LETTER: u32 = 5;
const DIAL_INTERVAL_MS: u64 = 15_000;

/// The search for all missing members.
#[derive(Default)]
pub(super) struct Search {
    /// The missing members, the most recently lost first.
    missing: Vec<Missing>,
    subscribed_at: Monotonic,
    next_subscription_at: Monotonic,
    refusal_pause_ms: u64,
    letters: Allowance,
    roll_call_letters: Allowance,
    /// How many letters of ours the server had when the present subscription began.
    stored_letters: u32,
}

struct Missing {
    key: PublicKey,
    since: Monotonic,
    is_subscribed: bool,
    /// The hosts in our newest letter, if the server keeps it beyond this subscription.
    our_hosts: Vec<HostPort>,
    their_hosts: Vec<HostPort>,
    dials_left: u32,
    next_dial_at: Monotonic,
    roll_call: RollCall,
}

impl Search {
    pub(super) fn set_missing(&mut self, now: Monotonic, keys: &[PublicKey]) {
        self.missing.retain(|member| keys.contains(&member.key));
        for &key in keys {
            if self.find(&key).is_none() {
                let member = Missing {
                    key,
                    since: now,
                    is_subscribed: false,
                    our_hosts: Vec::new(),
                    their_hosts: Vec::new(),
                    dials_left: 0,
                    next_dial_at: now,
                    roll_call: RollCall::new(now),
                };
                self.missing.insert(0, member);
            }
        }
    }

    /// The members to whose topics we subscribe now, if it is time for that.
    pub(super) fn begin_subscription(&mut self, now: Monotonic) -> Option<Vec<PublicKey>> {
        if !self.needs_subscription(now) {
            return None;
        }
        self.subscribed_at = now;
        self.next_subscription_at = now.plus(SUBSCRIPTION_GAP_MS);
        self.stored_letters = 0;

        let mut keys = Vec::new();
        for member in self.missing.iter_mut().take(SOUGHT_MAX) {
            member.is_subscribed = true;
            keys.push(member.key);
        }
        Some(keys)
    }

    /// Whether the subscription is old, lacks a missing member, or is needed no more.
    pub(super) fn is_subscription_over(&self, now: Monotonic) -> bool {
        now.since(self.subscribed_at) >= SUBSCRIPTION_MS
            || self.needs_subscription(now)
            || !self.missing.iter().any(|member| member.is_subscribed)
    }

    pub(super) fn end_subscription(&mut self, now: Monotonic, was_refused: bool) {
        for member in &mut self.missing {
            member.is_subscribed = false;
            member.our_hosts.clear();
        }
        // A server that hangs up after a long time has not refused us.
        if was_refused && now.since(self.subscribed_at) < 4 * SUBSCRIPTION_GAP_MS {
            self.refusal_pause_ms =
                (2 * self.refusal_pause_ms).clamp(SUBSCRIPTION_GAP_MS, REFUSAL_PAUSE_MAX_MS);
            self.next_subscription_at = now.plus(self.refusal_pause_ms);
        } else {
            self.refusal_pause_ms = 0;
        }
    }

    /// Notes a letter of ours, which the server keeps for `lasts_ms` from the subscription's start.
    pub(super) fn on_own_letter(&mut self, to: &PublicKey, hosts: Vec<HostPort>, lasts_ms: u64) {
        self.stored_letters = self.stored_letters.saturating_add(1);
        if let Some(member) = self.find(to) {
            member.our_hosts = if lasts_ms > SUBSCRIPTION_MS { hosts } else { Vec::new() };
        }
    }

    pub(super) fn on_letter(&mut self, now: Monotonic, from: &PublicKey, hosts: Vec<HostPort>) {
        let Some(member) = self.find(from) else { return };
        if member.their_hosts != hosts {
            member.next_dial_at = now;
        }
        member.their_hosts = hosts;
        member.dials_left = DIALS_PER_LETTER;
    }

    /// The next member to which we write that we are at these hosts.
    pub(super) fn take_recipient(
        &mut self,
        now: Monotonic,
        hosts: &[HostPort],
    ) -> Option<PublicKey> {
        let available_at = self.letters.available_at_ms(LETTERS_AT_ONCE, LETTER_INTERVAL_MS);
        if hosts.is_empty() || now.0 < available_at {
            return None;
        }
        let member = self
            .missing
            .iter_mut()
            .find(|member| member.is_subscribed && member.our_hosts != hosts)?;
        member.our_hosts = hosts.to_vec();
        self.letters.spend(now.0, LETTER_INTERVAL_MS);
        Some(member.key)
    }

    /// The next member to which we write only to show that we run, or to ask whether it does.
    pub(super) fn take_roll_call_recipient(&mut self, now: Monotonic) -> Option<PublicKey> {
        let member = self
            .missing
            .iter()
            .find(|member| member.is_subscribed && member.roll_call.needs_letter(now))?;
        if self.stored_letters >= STORED_LETTERS_MAX {
            return None;
        }

        let capacity_ms = LETTERS_AT_ONCE * LETTER_INTERVAL_MS;
        let may_write = self.roll_call_letters.try_spend(now.0, LETTER_INTERVAL_MS, capacity_ms);
        may_write.then_some(member.key)
    }

    pub(super) fn roll_call_mut(&mut self, member: &PublicKey) -> Option<&mut RollCall> {
        self.find(member).map(|member| &mut member.roll_call)
    }

    /// The missing members whose roll calls pass this test.
    pub(super) fn missing_where(&self, test: impl Fn(&RollCall) -> bool) -> Vec<PublicKey> {
        self.missing
            .iter()
            .filter(|member| test(&member.roll_call))
            .map(|member| member.key)
            .collect()
    }

    /// The next member to dial, with the hosts of its newest letter.
    pub(super) fn take_dial(&mut self, now: Monotonic) -> Option<(PublicKey, Vec<HostPort>)> {
        let member = self
            .missing
            .iter_mut()
            .find(|member| member.dials_left > 0 && member.next_dial_at <= now)?;
        member.dials_left -= 1;
        member.next_dial_at = now.plus(DIAL_INTERVAL_MS);
        Some((member.key, member.their_hosts.clone()))
    }

    fn needs_subscription(&self, now: Monotonic) -> bool {
        let mut sought = self.missing.iter().take(SOUGHT_MAX);
        now >= self.next_subscription_at
            && sought.any(|member| !member.is_subscribed && now.since(member.since) >= GRACE_MS)
    }

    fn find(&mut self, key: &PublicKey) -> Option<&mut Missing> {
        self.missing.iter_mut().find(|member| member.key == *key)
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::types::clock::DAY_MS;

    use super::*;

    const BEN: PublicKey = PublicKey([1; 32]);

    fn hosts(number: u64) -> Vec<HostPort> {
        vec![format!("home{number}.example.org:1").parse().unwrap()]
    }

    /// Misses Ben for 90 days, with a server that keeps letters for 12 hours. Returns the
    /// subscriptions and letters of an average day, and whether Ben could always have found us.
    fn miss_for_months(address_lasts_ms: u64, is_refused: bool) -> (u32, u32, bool) {
        let (mut search, mut is_subscribed) = (Search::default(), false);
        let (mut subscriptions, mut letters, mut was_findable) = (0, 0, true);
        let (mut stored, mut expires_at) = (Vec::new(), Monotonic(0));
        search.set_missing(Monotonic(0), &[BEN]);
        for now in (GRACE_MS..90 * DAY_MS).step_by(60_000).map(Monotonic) {
            if is_subscribed && search.is_subscription_over(now) {
                search.end_subscription(now, false);
            }
            if search.begin_subscription(now).is_some() {
                (subscriptions, is_subscribed) = (subscriptions + 1, !is_refused);
                search.on_own_letter(&BEN, stored.clone(), expires_at.since(now));
                if is_refused {
                    search.end_subscription(now, true);
                }
            }
            let ours = hosts(now.0 / address_lasts_ms);
            if search.take_recipient(now, &ours).is_some() {
                (letters, stored, expires_at) = (letters + 1, ours.clone(), now.plus(DAY_MS / 2));
            }
            was_findable &= stored == ours && now < expires_at;
        }
        (subscriptions / 90, letters / 90, was_findable)
    }

    #[test]
    fn member_that_stays_missing_costs_three_letters_a_day_with_a_new_address_each_night() {
        assert_eq!(miss_for_months(DAY_MS, false), (24, 3, true));
    }

    #[test]
    fn flapping_address_or_refusing_server_stays_within_the_limits() {
        assert_eq!(miss_for_months(60_000, false), (24, 48, false));
        assert_eq!(miss_for_months(DAY_MS, true), (96, 0, false));
    }

    #[test]
    fn subscription_lasts_only_while_a_member_is_missing() {
        let (mut search, later) = (Search::default(), Monotonic(GRACE_MS));
        search.set_missing(Monotonic(0), &[BEN]);
        assert_eq!(search.begin_subscription(Monotonic(GRACE_MS - 1)), None);
        assert_eq!(search.begin_subscription(later), Some(vec![BEN]));
        search.on_letter(later, &BEN, hosts(1));
        search.on_letter(later, &BEN, hosts(2));
        assert_eq!(
            [search.take_dial(later), search.take_dial(later)],
            [Some((BEN, hosts(2))), None]
        );
        assert!(!search.is_subscription_over(later));
        search.set_missing(later, &[]);
        assert!(search.is_subscription_over(later));
    }
}
