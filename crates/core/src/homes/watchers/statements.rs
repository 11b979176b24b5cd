//! The signed statements with which watchers keep each other from telling an owner twice.
//!
//! Among friends a statement goes to everybody, since two watchers may not be connected. On a coin's
//! network that would send each alarm to thousands. So there the readers stay connected and tell
//! each other directly, and a board hears of its own statements when it visits.
//!
//! A board has no clock chip. After a power cut it often connects before a time server has answered,
//! and all that was said meanwhile is dated in its future. It keeps those statements aside until its
//! clock is set.

use super::{TEST_ALERT_TIMEOUT_MS, Watched, Watchers};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::tables::Table;
use crate::homes::presence::{AHEAD_MS, Identity, Presence, send, send_to_all};
use crate::p2p::peers::{Peer, Peers};
use crate::rules::sealed::SealedState;
use crate::types::clock::{DAY_MS, Monotonic, Now};
use crate::types::key::PublicKey;
use crate::types::watch::{Occasion, Told, WatchMessage};

/// How many statements of one member we accept and pass on in ten minutes. Those that a reader hands
/// us directly do not count.
const ALERT_REPORTS_PER_WINDOW_MAX: usize = 32;
const ALERT_REPORT_WINDOW_MS: u64 = 10 * 60_000;
/// The most statements in a greeting, which must stay far below the peer's budget.
const STATEMENTS_IN_GREETING_MAX: usize = 512;

/// A statement that was dated in our future when it came.
pub(super) struct EarlyStatement {
    told: Told,
    received_at: Monotonic,
    /// Whether it came from a reader that stays connected, and so would also tell us of a later one.
    is_from_connected_reader: bool,
}

impl EarlyStatement {
    /// Whether our clock was behind, and has been set. Waiting alone never makes this true, or a
    /// statement of a watcher whose clock was ahead would count when it is long out of date.
    fn was_on_time(&self, now: Now) -> bool {
        self.told.at.plus(now.mono.since(self.received_at)) <= now.wall.plus(AHEAD_MS)
    }
}

impl Watchers {
    /// Records that our client has notified a member's owner, and tells the other watchers, so that
    /// none of them does it again.
    pub(super) fn record_alert_sent(
        &mut self,
        ctx: &mut EventContext,
        member: PublicKey,
        occasion: Occasion,
        presence: &Presence,
        peers: &Peers,
        identity: Identity<'_>,
    ) {
        let now = ctx.now.wall;
        let is_own = member == self.own_key;
        let is_own_all_clear = is_own && occasion == Occasion::Back && self.readers.is_some();
        let is_for_us = !is_own || occasion == Occasion::Test || is_own_all_clear;
        if !is_for_us {
            return;
        }
        let Some(watched) = self.watched.get_mut(&member) else { return };

        watched.count_sent(now);
        let told = Told::sign(identity, member, occasion, now);
        watched.told.insert(occasion, told);
        if is_own {
            watched.forget_answered_test();
        }
        ctx.db.put(Table::Watched, member.0.to_vec(), watched);

        if is_own && self.readers.is_some() {
            self.inform_watchers(ctx, peers);
        } else {
            self.announce(ctx, told, presence, peers);
        }
    }

    /// Sends our statement to those whom it concerns. If one of them might not get it in that way,
    /// it goes to all members.
    fn announce(&self, ctx: &mut EventContext, told: Told, presence: &Presence, peers: &Peers) {
        let watchers = &self.watched[&told.member].request.watchers;
        let others = watchers.iter().filter(|key| **key != self.own_key);
        let reaches_watchers =
            others.clone().all(|key| peers.connection_with(key).is_some() || presence.is_down(key));
        let reaches_member = told.occasion == Occasion::Away
            || peers.connection_with(&told.member).is_some()
            || self.self_reliant.contains(&told.member);

        let is_flooded = self.readers.is_none() || !reaches_watchers || !reaches_member;
        if is_flooded {
            send_to_all(ctx, peers, None, WatchMessage::Told(told));
        }
        let concerned = others.chain([&told.member]).filter_map(|key| peers.connection_with(key));
        for peer in concerned.filter(|peer| !is_flooded || peer.is_visit) {
            send(ctx, peer.id, WatchMessage::Told(told));
        }
    }

    /// Tells a member that has connected what owners have been told last. On a coin's network it
    /// hears only of itself, and of the members that it watches.
    pub(super) fn repeat_statements(&self, ctx: &mut EventContext, peer: &Peer) {
        let Some(key) = peer.key else { return };
        let now = ctx.now.wall;

        let watched = self.watched.get(&key);
        let own = watched.and_then(Watched::last_notification).filter(|told| told.by != key);
        let test = watched.and_then(|watched| watched.told.get(&Occasion::Test));
        let test = test.filter(|told| now < told.at.plus(TEST_ALERT_TIMEOUT_MS));

        // A visit must cost the same however many members we watch.
        let others_max = if peer.is_visit { 0 } else { self.watched.len() };
        let others = self.watched.iter().take(others_max).filter(|(member, watched)| {
            let is_concerned = self.readers.is_none() || watched.request.watchers.contains(&key);
            is_concerned && **member != self.own_key && **member != key
        });
        let others = others.filter_map(|(_, watched)| watched.last_notification());

        // A reader may return after days, and must not raise an open alarm again.
        let current = own.into_iter().chain(test).chain(others).filter(|told| {
            now < told.at.plus(DAY_MS)
                || (self.readers.is_some() && told.occasion == Occasion::Away)
        });
        for told in current.take(STATEMENTS_IN_GREETING_MAX) {
            send(ctx, peer.id, WatchMessage::Told(*told));
        }
    }

    /// A peer passes on the statement that the owner of a member was notified. Returns false if the
    /// signature is wrong.
    pub fn told(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        told: &Told,
        state: &SealedState,
        (peers, (_, network, verifier)): (&Peers, Identity<'_>),
    ) -> bool {
        let now = ctx.now;
        if state.member(&network.address_of(&told.by)).is_none()
            || state.member(&network.address_of(&told.member)).is_none()
        {
            return true;
        }

        let sender = peers.get(from);
        let is_from_reader =
            sender.and_then(|peer| peer.key).is_some_and(|key| self.is_reader(&key));
        let is_early = told.at > now.wall.plus(AHEAD_MS);
        self.has_heard_of_alarm |= is_from_reader && !is_early && self.is_own_alarm(told);

        // What a reader says about one of ours is addressed to us. So is a board's own all-clear.
        let is_ours = told.member == self.own_key || self.request_of(&told.member).is_some();
        let is_own_word = self.readers.is_some() && told.by == told.member;
        let is_for_us_alone = (is_from_reader && is_ours) || is_own_word;
        let is_skipped = if is_for_us_alone || is_early {
            !self.is_news(told)
        } else {
            self.is_known_or_too_many(told, ctx)
        };
        if is_skipped {
            return true;
        }

        ctx.budget.spend(1);
        if !told.is_signed(network, verifier) {
            return false;
        }
        if is_early {
            let is_from_connected_reader =
                is_from_reader && sender.is_some_and(|peer| !peer.is_visit);
            let early =
                EarlyStatement { told: *told, received_at: now.mono, is_from_connected_reader };
            self.early_statements.insert((told.member, told.occasion), early);
            return true;
        }

        self.store_if_news(told);
        if is_for_us_alone {
            return true;
        }

        // Forward only recent statements. Older ones come from a peer that has just connected, and
        // the others have them already.
        self.recent_alert_reports.entry(told.by).or_default().push((now.mono, *told));
        if now.wall < told.at.plus(ALERT_REPORT_WINDOW_MS) {
            send_to_all(ctx, peers, Some(from), WatchMessage::Told(*told));
        }
        true
    }

    /// Takes in the statements that came while our clock was behind.
    pub(super) fn accept_early_statements(&mut self, now: Now) {
        for (key, early) in std::mem::take(&mut self.early_statements) {
            if !early.was_on_time(now) {
                self.early_statements.insert(key, early);
                continue;
            }

            self.store_if_news(&early.told);
            if self.is_own_alarm(&early.told) {
                // A reader may have ended the alarm since our visit, so we ask again.
                self.has_heard_of_alarm |= early.is_from_connected_reader;
                if let Some(readers) = &mut self.readers {
                    readers.on_request_changed(now.mono);
                }
            }
        }
    }

    fn store_if_news(&mut self, told: &Told) {
        if !self.is_news(told) {
            return;
        }

        let watched = self.watched.entry(told.member).or_default();
        watched.told.insert(told.occasion, *told);
        if told.member == self.own_key {
            watched.forget_answered_test();
        }
        self.unsaved_members.insert(told.member);
    }

    fn is_own_alarm(&self, told: &Told) -> bool {
        told.member == self.own_key && told.occasion == Occasion::Away
    }

    fn is_known_or_too_many(&mut self, told: &Told, ctx: &EventContext) -> bool {
        let statements = self.recent_alert_reports.entry(told.by).or_default();
        statements.retain(|(at, _)| ctx.now.mono < at.plus(ALERT_REPORT_WINDOW_MS));
        statements.len() >= ALERT_REPORTS_PER_WINDOW_MAX
            || statements.iter().any(|(_, known)| known == told)
    }

    /// Whether a statement changes what we know about ourselves, or about a member that we watch.
    /// Only a watcher's statement counts, or any member could keep the owner from being told. But a
    /// member may end an alarm about itself.
    fn is_news(&self, told: &Told) -> bool {
        let Some(watched) = self.watched.get(&told.member) else { return false };
        let ends_own_alarm =
            told.by == told.member && told.occasion == Occasion::Back && watched.is_reported_away();
        (watched.request.watchers.contains(&told.by) || ends_own_alarm)
            && told.at > watched.notified_at(told.occasion)
    }
}
