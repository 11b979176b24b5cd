//! Answers and passes on the searches and life signs of other members.

use std::collections::BTreeMap;

use super::clock::time_of_peers;
use super::minute_counter::MinuteCounter;
use super::{
    AHEAD_MS, Absence, CHANGED_LIFE_SIGN_GAP_MIN_MS, GRACE_BEFORE_SEARCH_MS, Identity,
    LIFE_SIGN_INTERVAL_MIN_MS, Presence, Route, SEARCH_AGAIN_MS, SEARCH_TIMEOUT_MS, send,
    send_to_all,
};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::Peers;
use crate::rules::sealed::SealedState;
use crate::types::clock::{Monotonic, Timestamp};
use crate::types::key::PublicKey;
use crate::types::watch::{LifeSign, WatchMessage};

/// About how long after a power cut the searcher has noticed it. In a large network a watcher is
/// seldom connected with the member, and dates the absence by the search.
const USUAL_DETECTION_MS: u64 = 15_000;
/// In a large network, the pause before we pass on a search for the same member doubles up to this.
/// Otherwise searches that wait in long queues would go round for ever.
const SEARCH_PAUSE_MAX_MS: u64 = 10 * 60_000;
/// How many searches of one member we pass on in a minute, counting those that it has passed on.
/// Otherwise a hostile member could keep all others busy with life signs.
const SEARCHES_PER_MINUTE_MAX: u32 = 256;
/// How many life signs of one member we pass on in a minute, apart from answers to searches and
/// those that end an absence. Their dates are no limit: a member can sign millions for the past.
const FORWARDS_PER_MINUTE_MAX: u32 = 12;

impl Presence {
    /// Handles a search for a member. We answer if we are that member, or if we have a life sign of
    /// it that is not older than the loss. Otherwise we pass the search on.
    pub fn sought(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        (sought, lost_at): (PublicKey, Timestamp),
        state: &SealedState,
        (peers, identity): (&Peers, Identity<'_>),
    ) {
        let (key, network, _) = identity;
        let is_member = state.member(&network.address_of(&sought)).is_some();
        let Some(searcher) = peers.get(from).and_then(|peer| peer.key) else { return };
        if sought == key.public() {
            let now = time_of_peers(ctx.now, peers);
            if lost_at <= now.wall.plus(AHEAD_MS) {
                let sign = self.life_sign(now, identity);
                send(ctx, from, WatchMessage::LifeSign(sign));
            }
            return;
        }
        if lost_at > ctx.now.wall.plus(AHEAD_MS) {
            return;
        }

        // An honest search begins `GRACE_BEFORE_SEARCH_MS` after the loss. A hostile one may name a
        // time for which the member cannot have a life sign yet.
        let lost_at = lost_at.min(Timestamp(ctx.now.wall.0.saturating_sub(GRACE_BEFORE_SEARCH_MS)));
        if !is_member {
            return;
        }
        let member = self.members.entry(sought).or_default();
        if let Some(sign) = member.sign
            && sign.at >= lost_at
        {
            send(ctx, from, WatchMessage::LifeSign(sign));
            return;
        }

        let is_large = peers.is_large_network();
        let doublings =
            if is_large { member.searches_passed_on.saturating_sub(1).min(8) } else { 0 };
        let pause_ms = ((SEARCH_AGAIN_MS / 2) << doublings).min(SEARCH_PAUSE_MAX_MS);
        let is_too_soon = member.searched_at.is_some_and(|at| ctx.now.mono < at.plus(pause_ms));
        if is_too_soon {
            return;
        }
        if !admit_search(&mut self.search_counts_by_sender, ctx.now.mono, searcher) {
            return;
        }

        member.searched_at = Some(ctx.now.mono);
        let search = WatchMessage::Search { member: sought, lost_at };
        if let Some(peer) = peers.member(&sought) {
            send(ctx, peer, search);
            return;
        }

        member.searches_passed_on += 1;
        // A hostile member may send any time.
        let seen_at = member.seen_at.unwrap_or_default();
        let unnoticed_ms = if is_large { USUAL_DETECTION_MS } else { 0 };
        member.absence.get_or_insert(Absence {
            last_online_at: Timestamp(lost_at.0.saturating_sub(unnoticed_ms)).max(seen_at),
            noticed_at: lost_at.max(seen_at),
            // We repeat the search ourselves, because a hostile member would not. And the answer
            // does not count for us if we have seen the member since, or if its clock is behind.
            next_search_at: ctx.now.mono.plus(SEARCH_AGAIN_MS),
            ..Absence::new(ctx.now, 0)
        });
        self.due = Monotonic(0);
        send_to_all(ctx, peers, Some(from), search);
    }

    /// Handles a life sign of another member. We pass it on if it tells us something new, or if we
    /// have passed on a search for the member. Returns false if the signature is wrong.
    pub fn on_life_sign(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        sign: &LifeSign,
        state: &SealedState,
        (peers, (key, network, verifier)): (&Peers, Identity<'_>),
    ) -> bool {
        let is_member = state.member(&network.address_of(&sign.member)).is_some();
        if sign.member == key.public() || !is_member {
            return true;
        }

        let member = self.members.entry(sign.member).or_default();
        // What a member says on its own connection is its latest word, whatever the clocks show.
        let connection = peers.member(&sign.member);
        if connection == Some(from) {
            member.can_tell = sign.can_tell;
        }
        if sign.at > ctx.now.wall.plus(AHEAD_MS) {
            return true;
        }

        // A sign that we took while our own clock was ahead would block all later ones.
        member.sign.take_if(|held| held.at > ctx.now.wall.plus(AHEAD_MS));
        if let Some(held) = &member.sign {
            let wait_ms = if !say_the_same(held, sign) {
                CHANGED_LIFE_SIGN_GAP_MIN_MS
            } else if member.absence.is_some() || member.searched_at.is_some() {
                // The answer to a search may follow the last life sign at once.
                1
            } else {
                LIFE_SIGN_INTERVAL_MIN_MS
            };
            if sign.at < held.at.plus(wait_ms) {
                // If the member's clock is ahead of ours, the sign that we hold already is the
                // answer to our search.
                if sign == held && !sign.is_leaving {
                    self.mark_online(ctx, &sign.member, sign.at);
                }
                return true;
            }
        }

        ctx.budget.spend(1);
        if !sign.is_signed(network, verifier) {
            return false;
        }

        let searched_at = member.searched_at.take();
        let is_sought = searched_at.is_some_and(|at| ctx.now.mono < at.plus(SEARCH_TIMEOUT_MS));
        // A first life sign that only says "I am online" is no news. If it were, every greeting
        // would cross every connection of the network.
        let has_changed = match &member.sign {
            Some(held) => !say_the_same(held, sign),
            None => sign.is_leaving || sign.can_tell,
        };
        let is_back =
            !sign.is_leaving && member.absence.is_some_and(|absence| sign.at >= absence.noticed_at);
        let is_news = member.absence.is_some() || has_changed;
        let should_forward = if is_sought || is_back {
            true
        } else if is_news {
            let forwarded = member.forwarded_life_signs.increment(ctx.now.mono);
            forwarded <= FORWARDS_PER_MINUTE_MAX
        } else {
            false
        };

        member.sign = Some(*sign);
        if connection.is_none() {
            member.can_tell = sign.can_tell;
        }
        if !sign.is_leaving {
            if is_back && peers.member(&sign.member).is_none() {
                member.route = Some(Route::Gossip);
                member.last_heard_before_own_outage = None;
            }
            self.mark_online(ctx, &sign.member, sign.at);
            if is_back {
                self.roll_call.excuse(&sign.member);
            }
        } else if peers.member(&sign.member).is_none()
            && !member.absence.is_some_and(|absence| absence.is_away)
        {
            // A goodbye starts an absence only once the connection has ended.
            member.absence = Some(Absence::after_goodbye(ctx.now));
            self.due = Monotonic(0);
        }

        if should_forward {
            send_to_all(ctx, peers, Some(from), WatchMessage::LifeSign(*sign));
        }
        true
    }
}

/// Whether two life signs differ in nothing but their time.
fn say_the_same(held: &LifeSign, new: &LifeSign) -> bool {
    held.is_leaving == new.is_leaving && held.can_tell == new.can_tell
}

/// Counts a search against its sender's limit, and returns whether it is within that limit.
fn admit_search(
    counts: &mut BTreeMap<PublicKey, MinuteCounter>,
    now: Monotonic,
    from: PublicKey,
) -> bool {
    counts.retain(|_, searches| now < searches.window_end);
    counts.entry(from).or_default().increment(now) <= SEARCHES_PER_MINUTE_MAX
}
