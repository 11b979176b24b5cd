//! Notifies the owner of a member that has gone offline (`docs/protocol.md` §15).
//!
//! A board without power cannot notify its owner. So each member gives the contact of its owner to
//! up to three other members, its *watchers*, and one of them writes when the member is away, and
//! again when it is back. This file has both sides: our own watchers, and the members that we
//! watch.
//!
//! The owner should get one message, not three. So the member puts its watchers in an order. The
//! first one that can send messages does it, and tells all members so in a signed statement. Each
//! of the others waits a minute longer than the one before it, and writes only if nobody else has.
//! What the owner has been told is stored on disk, so a watcher that restarts does not write twice.
//!
//! A watcher that is cut off cannot know whether the member is down or its own uplink is. It writes
//! all the same, because the message arrives only if its uplink works. But it does not hear what
//! the watchers before it have written, so it leaves them half an hour.
//!
//! The core sends no mail. A client of this node does that (`hypernode watch`): it polls the node
//! for messages to send, and reports those that it has sent. A node without such a client is never
//! chosen as a watcher.
//!
//! A hostile member could give the contact of a stranger, and go offline and come back all day. So
//! there is a daily limit, past which only absences that last are told.
//!
//! A member that is back reads from the watchers' statements whether its owner has heard of the
//! outage, and otherwise writes itself. A contact's page must have a public address, so that nobody
//! can reach devices in a watcher's home. Contacts are not on the chain, where everybody could read
//! them for ever.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::alert_limits::{DAILY_ALERTS_PER_MEMBER_MAX, OVER_LIMIT_WAIT_MS};
use super::presence::{AHEAD_MS, Identity, Presence, send, send_to_all};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::AlertStatus;
use crate::contract::tables::{self, Reader, Table};
use crate::p2p::peers::Peers;
use crate::rules::names::Names;
use crate::rules::sealed::SealedState;
use crate::types::clock::{DAY_MS, Monotonic, Now, Timestamp};
use crate::types::compact::{CollectTree, CompactSort};
use crate::types::contact::Contact;
use crate::types::hash::hash;
use crate::types::key::PublicKey;
use crate::types::message::Message;
use crate::types::name::title;
use crate::types::network::Network;
use crate::types::watch::{
    Entrusted, Notice, Occasion, Sending, SendingReport, Told, WATCHERS_MAX, WatchCall,
    WatchMessage,
};

/// How much longer each watcher waits than the one before it.
const WATCHER_STAGGER_MS: u64 = 60_000;
/// How long we wait for an earlier watcher that may be running, but cannot tell us that it has
/// notified the owner.
const UNREACHABLE_WATCHER_WAIT_MS: u64 = 30 * 60_000;
/// How much longer a watcher waits that has been away itself. The others may be giving a member
/// that has said goodbye five minutes.
const EXTRA_WAIT_AFTER_RETURN_MS: u64 = 7 * 60_000;
/// After a start or a time without connections, the other watchers need this long to connect and
/// say what they have written meanwhile.
const WAIT_AFTER_RECONNECT_MS: u64 = 20_000;
/// A client that has not polled for this long counts as stopped, and this node as one that cannot
/// send messages.
const CLIENT_TIMEOUT_MS: u64 = 3 * 60_000;
/// How often we check whether we need other watchers. The first check comes so late that most
/// members are connected.
const WATCHER_REVIEW_INTERVAL_MS: u64 = 30_000;
/// A test message is sent within this time or not at all: its owner is waiting for it.
const TEST_ALERT_TIMEOUT_MS: u64 = 10 * 60_000;
/// How many statements that an owner was notified we accept from one member in ten minutes. An
/// honest watcher needs far fewer.
const ALERT_REPORTS_PER_WINDOW_MAX: usize = 32;
const ALERT_REPORT_WINDOW_MS: u64 = 10 * 60_000;
/// The status lists at most this many members that cannot notify our owner.
const MEMBERS_IN_STATUS_MAX: usize = 16;

/// What this node stores about a member that it watches: the member's request, and which messages
/// its owner has received.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Watched {
    request: Entrusted,
    /// The last message of each kind, whichever watcher has sent it.
    told: BTreeMap<Occasion, Told>,
    /// When the present day of the daily limit began, and how many messages we have sent since
    /// then.
    sent: (Timestamp, u32),
}

/// Our watchers, and the members that we watch.
pub struct Watchers {
    own_key: PublicKey,
    /// The contact of our own owner. Watchers get it only if other members may write to it.
    owner_contact: Option<Contact>,
    /// Which kinds of messages our client can send, as it last reported.
    own_alert_channels: Option<SendingReport>,
    /// Which kinds of messages each member can send to our owner.
    member_alert_channels: BTreeMap<PublicKey, Sending>,
    /// The members that we watch. There is always an entry under our own key, which holds our
    /// request to our watchers.
    watched: BTreeMap<PublicKey, Watched>,
    /// Messages that somebody should send, and since when.
    alerts_pending_since: BTreeMap<(PublicKey, Occasion), Monotonic>,
    /// The latest statements of each member, and when we received them. With this list each
    /// statement is passed on once, and nobody can make too many.
    recent_alert_reports: BTreeMap<PublicKey, Vec<(Monotonic, Told)>>,
    /// Members whose entries have changed. They are written to the database at the next check, so
    /// that no peer can cause a write with each of its messages.
    unsaved_members: BTreeSet<PublicKey>,
    /// When our client counts as stopped, unless it polls before.
    client_expires_at: Option<Monotonic>,
    next_watcher_review: Monotonic,
    /// Our watchers that may lack our newest request. In a large network the connections change in
    /// each round, so we have to dial them.
    uninformed: Vec<PublicKey>,
    /// Whether `uninformed` has members that the dialler does not know of yet.
    needs_to_dial: bool,
}

impl Watched {
    fn notified_at(&self, occasion: Occasion) -> Timestamp {
        self.told.get(&occasion).map_or(Timestamp(0), |told| told.at)
    }

    /// The newest message that the owner has received, not counting tests.
    fn last_notification(&self) -> Option<&Told> {
        let told = self.told.values().filter(|told| told.occasion != Occasion::Test);
        told.max_by_key(|told| told.at)
    }

    /// Whether the owner was told that the member is away, and not yet that it is back.
    fn is_reported_away(&self) -> bool {
        self.notified_at(Occasion::Away) > self.notified_at(Occasion::Back)
    }

    /// How many messages we have sent on the present day of the daily limit.
    fn sent_today(&self, now: Timestamp) -> u32 {
        let (day, count) = self.sent;
        if day <= now.plus(AHEAD_MS) && now < day.plus(DAY_MS) { count } else { 0 }
    }

    /// Replaces statements from a time when the clock was ahead with our own, dated now. They would
    /// count as the last word until that date. Returns whether there were any.
    fn redate_future_statements(&mut self, now: Timestamp, identity: Identity<'_>) -> bool {
        let is_future = |told: &Told| told.at > now.plus(AHEAD_MS);
        let last = self.last_notification().copied().filter(is_future);
        let count = self.told.len();
        self.told.retain(|_, told| !is_future(told));
        if let Some(Told { member, occasion, .. }) = last {
            self.told.insert(occasion, Told::sign(identity, member, occasion, now));
        }
        last.is_some() || self.told.len() < count
    }

    /// The message that the owner should receive next, if any: what has happened, when, and whether
    /// the member had said goodbye.
    fn due_notice(
        &self,
        member: &PublicKey,
        presence: &Presence,
        now: Timestamp,
    ) -> Option<(Occasion, Timestamp, bool)> {
        let tested_at = self.request.tested_at;
        let is_asked = tested_at > self.notified_at(Occasion::Test) && tested_at <= now;
        if is_asked && now < tested_at.plus(TEST_ALERT_TIMEOUT_MS) {
            return Some((Occasion::Test, tested_at, false));
        }
        if now < self.request.muted_until {
            return None;
        }
        if let Some(away) = presence.away(member).or_else(|| presence.suspected_away(member)) {
            let is_news = !self.is_reported_away();
            return is_news.then_some((Occasion::Away, away.since, away.is_leaving));
        }
        let seen_at =
            presence.seen_at(member).filter(|at| *at > self.notified_at(Occasion::Away))?;
        self.is_reported_away().then_some((Occasion::Back, seen_at, false))
    }
}

impl Watchers {
    /// Reads the database. `owner_contact` is that of our own owner.
    pub fn open(
        own_key: PublicKey,
        owner_contact: Option<Contact>,
        now: Monotonic,
        db: &dyn Reader,
    ) -> Watchers {
        let stored = tables::entries(db, Table::Watched, Vec::new());
        let watched = stored.filter_map(|(key, value)| {
            Some((PublicKey(key.try_into().ok()?), tables::parse::<Watched>(&value)?))
        });
        let mut watched: BTreeMap<PublicKey, Watched> = watched.collect_tree();
        watched.entry(own_key).or_default().request.contact =
            owner_contact.clone().filter(Contact::is_public);
        Watchers {
            // The configuration may have another contact than before.
            uninformed: watched[&own_key].request.watchers.clone(),
            needs_to_dial: false,
            own_key,
            owner_contact,
            own_alert_channels: None,
            member_alert_channels: BTreeMap::new(),
            watched,
            alerts_pending_since: BTreeMap::new(),
            recent_alert_reports: BTreeMap::new(),
            unsaved_members: BTreeSet::new(),
            client_expires_at: None,
            next_watcher_review: now.plus(WATCHER_REVIEW_INTERVAL_MS),
        }
    }

    /// The request that this node sends to its own watchers.
    pub fn own_request(&self) -> &Entrusted {
        &self.watched[&self.own_key].request
    }

    /// Whether our owner has a contact to which others may write, and no watcher that can.
    pub(crate) fn lacks_watcher(&self, presence: &Presence) -> bool {
        let own = self.own_request();
        own.contact.is_some()
            && !own.watchers.iter().any(|it| self.can_alert_our_owner(it, presence))
    }

    /// The request of a member that has chosen this node as one of its watchers.
    pub fn request_of(&self, member: &PublicKey) -> Option<&Entrusted> {
        let request = &self.watched.get(member)?.request;
        request.watchers.contains(&self.own_key).then_some(request)
    }

    /// The members that have chosen this node as one of their watchers.
    pub fn watched_members(&self) -> impl Iterator<Item = &PublicKey> {
        self.watched.keys().filter(|member| self.request_of(member).is_some())
    }

    /// When a watcher has last sent such a message to our own owner, or to that of a watched member.
    pub fn notified_at(&self, member: &PublicKey, occasion: Occasion) -> Option<Timestamp> {
        Some(self.watched.get(member)?.told.get(&occasion)?.at)
    }

    /// The contact at which our own owner wants to be notified.
    pub fn contact(&self) -> Option<&Contact> {
        self.owner_contact.as_ref()
    }

    /// Replaces our owner's contact. Our watchers learn it at once, and the next tick looks for
    /// members that can write there.
    pub(crate) fn set_contact(
        &mut self,
        ctx: &mut EventContext,
        contact: Option<Contact>,
        peers: &Peers,
    ) {
        let own = self.watched.entry(self.own_key).or_default();
        own.request.contact = contact.clone().filter(Contact::is_public);
        self.owner_contact = contact;
        self.next_watcher_review = ctx.now.mono;
        self.inform_watchers(ctx, peers);
    }

    /// The statement of the watcher that has sent the last test message to our owner.
    pub fn last_test(&self) -> Option<&Told> {
        self.watched[&self.own_key].told.get(&Occasion::Test)
    }

    /// Whether a client that can send messages is running.
    pub fn has_client(&self, now: Monotonic) -> bool {
        self.client_expires_at.is_some_and(|until| now < until)
    }

    /// A client polls: it reports what it has sent, and may ask for silence or for a test message.
    /// Returns the messages that it should send now.
    pub fn call(
        &mut self,
        ctx: &mut EventContext,
        call: &WatchCall,
        presence: &Presence,
        (peers, identity): (&Peers, Identity<'_>),
    ) -> Vec<Notice> {
        for (member, watched) in &mut self.watched {
            if watched.redate_future_statements(ctx.now.wall, identity) {
                self.unsaved_members.insert(*member);
            }
        }
        for (member, occasion) in &call.sent {
            self.record_alert_sent(ctx, *member, *occasion, peers, identity);
        }
        if call.mute_until.is_some() || call.is_test {
            let own = self.watched.entry(self.own_key).or_default();
            own.request.muted_until = call.mute_until.unwrap_or(own.request.muted_until);
            if call.is_test {
                own.request.tested_at = ctx.now.wall;
            }
            ctx.db.put(Table::Watched, self.own_key.0.to_vec(), own);
            self.inform_watchers(ctx, peers);
        }
        if !call.can_tell {
            return Vec::new();
        }
        self.client_expires_at = Some(ctx.now.mono.plus(CLIENT_TIMEOUT_MS));
        let mut notices = Vec::from_iter(self.own_test_notice(presence, ctx.now.wall));
        notices.extend(self.notices_to_send(ctx, presence));
        notices
    }

    /// The test message to our own owner, if no other member can send it.
    fn own_test_notice(&self, presence: &Presence, now: Timestamp) -> Option<Notice> {
        let is_able = |key| presence.away(key).is_none() && self.can_alert_our_owner(key, presence);
        let has_watcher = self.own_request().watchers.iter().any(is_able);
        let contact = self.owner_contact.clone().filter(|_| !has_watcher)?;
        let (occasion, at, is_leaving) =
            self.watched[&self.own_key].due_notice(&self.own_key, presence, now)?;
        let notice = Notice { member: self.own_key, contact, occasion, at, is_leaving };
        (occasion == Occasion::Test).then_some(notice)
    }

    /// The messages that our client should send now: those that are due, if it is our turn.
    fn notices_to_send(&mut self, ctx: &EventContext, presence: &Presence) -> Vec<Notice> {
        let now = ctx.now;
        let (mut pending_since, mut notices) = (BTreeMap::new(), Vec::new());
        for (member, watched) in self.watched.iter().filter(|(member, _)| **member != self.own_key)
        {
            let is_ours = watched.request.watchers.contains(&self.own_key);
            let Some(contact) = watched.request.contact.clone().filter(|_| is_ours) else {
                continue;
            };
            let Some((occasion, at, is_leaving)) = watched.due_notice(member, presence, now.wall)
            else {
                continue;
            };
            let since =
                self.alerts_pending_since.get(&(*member, occasion)).copied().unwrap_or(now.mono);
            pending_since.insert((*member, occasion), since);
            let before = watched.request.watchers.iter().take_while(|key| **key != self.own_key);
            let mut wait_ms: u64 = before.map(|key| wait_for_watcher_ms(key, presence)).sum();
            // If we were called away after we last heard from the member, it has probably replaced
            // us. Then the other watchers would not believe our statement.
            let called_away_at =
                self.watched[&self.own_key].last_notification().map(|told| told.at);
            let is_replaced = presence
                .last_heard_before_own_outage(member)
                .is_some_and(|at| Some(at) < called_away_at);
            let is_there = |key: &PublicKey| presence.is_there(key) && presence.can_tell(key);
            if is_replaced && watched.request.watchers.iter().any(is_there) {
                wait_ms += EXTRA_WAIT_AFTER_RETURN_MS;
            }
            // The all-clear for an alarm of our own never waits. Another watcher's may be made up.
            let ends_our_alarm = occasion == Occasion::Back
                && watched.last_notification().is_some_and(|told| told.by == self.own_key);
            if watched.sent_today(now.wall) >= DAILY_ALERTS_PER_MEMBER_MAX && !ends_our_alarm {
                wait_ms += OVER_LIMIT_WAIT_MS;
            }
            let is_too_soon = occasion == Occasion::Back
                && presence.connected_ms(now.mono) < WAIT_AFTER_RECONNECT_MS;
            if now.mono >= since.plus(wait_ms) && !is_too_soon {
                notices.push(Notice { member: *member, contact, occasion, at, is_leaving });
            }
        }
        self.alerts_pending_since = pending_since;
        notices
    }

    /// Records that our client has notified a member's owner, and tells all members, so that no
    /// other watcher does it again.
    fn record_alert_sent(
        &mut self,
        ctx: &mut EventContext,
        member: PublicKey,
        occasion: Occasion,
        peers: &Peers,
        identity: Identity<'_>,
    ) {
        let now = ctx.now.wall;
        let is_for_us = member != self.own_key || occasion == Occasion::Test;
        let Some(watched) = self.watched.get_mut(&member).filter(|_| is_for_us) else { return };
        let count = watched.sent_today(now);
        watched.sent = (if count == 0 { now } else { watched.sent.0 }, count + 1);
        let told = Told::sign(identity, member, occasion, now);
        watched.told.insert(occasion, told);
        if member == self.own_key {
            // Otherwise a watcher that we choose later would send the test again.
            watched.request.tested_at = Timestamp(0);
        }
        ctx.db.put(Table::Watched, member.0.to_vec(), watched);
        send_to_all(ctx, peers, None, WatchMessage::Told(told));
    }

    /// Another watcher states that it has sent a message to the owner of a member. Returns false if
    /// the signature is wrong.
    pub fn told(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        told: &Told,
        state: &SealedState,
        (peers, (_, network, verifier)): (&Peers, Identity<'_>),
    ) -> bool {
        let now = ctx.now;
        let is_member = |key: &PublicKey| state.member(&network.address_of(key)).is_some();
        if told.at > now.wall.plus(AHEAD_MS) || !is_member(&told.by) || !is_member(&told.member) {
            return true;
        }
        let statements = self.recent_alert_reports.entry(told.by).or_default();
        statements.retain(|(at, _)| now.mono < at.plus(ALERT_REPORT_WINDOW_MS));
        if statements.len() >= ALERT_REPORTS_PER_WINDOW_MAX
            || statements.iter().any(|(_, known)| known == told)
        {
            return true;
        }
        ctx.budget.spend(1);
        if !told.is_signed(network, verifier) {
            return false;
        }
        statements.push((now.mono, *told));
        if let Some(watched) = self.watched.get_mut(&told.member) {
            // Only statements of the member's own watchers count. Otherwise any member could keep
            // the owner from being told.
            if watched.request.watchers.contains(&told.by)
                && told.at > watched.notified_at(told.occasion)
            {
                watched.told.insert(told.occasion, *told);
                self.unsaved_members.insert(told.member);
            }
        }
        // Forward only recent statements. Older ones come from a peer that has just connected, and
        // the others have them already.
        if now.wall < told.at.plus(ALERT_REPORT_WINDOW_MS) {
            send_to_all(ctx, peers, Some(from), WatchMessage::Told(*told));
        }
        true
    }

    /// Handles a member's request that we start or stop watching it. The counter of the daily limit
    /// is kept, or the member could reset it.
    pub fn entrusted(&mut self, member: PublicKey, request: &Entrusted) {
        let is_ours = request.contact.is_some() && request.watchers.contains(&self.own_key);
        if !is_ours && !self.watched.contains_key(&member) {
            return;
        }
        let request = if is_ours { request.clone() } else { Entrusted::default() };
        let watched = self.watched.entry(member).or_default();
        if watched.request != request {
            watched.request = request;
            self.unsaved_members.insert(member);
        }
    }

    /// After a seal: forgets former members.
    pub fn sealed(&mut self, ctx: &mut EventContext, state: &SealedState, network: &Network) {
        let is_member = |key: &PublicKey| state.member(&network.address_of(key)).is_some();
        self.watched.retain(|key, _| {
            let stays = *key == self.own_key || is_member(key);
            if !stays {
                ctx.db.delete(Table::Watched, key.0.to_vec());
            }
            stays
        });
        self.recent_alert_reports.retain(|key, _| is_member(key));
        self.member_alert_channels.retain(|key, _| is_member(key));
        let own = self.watched.entry(self.own_key).or_default();
        own.request.watchers.retain(is_member);
    }

    /// A member has connected. Tells it whether it is a watcher of ours, and what the owners of
    /// members have been told last.
    pub fn greet(&self, ctx: &mut EventContext, peers: &Peers, member: &PublicKey) {
        self.send_watch_request(ctx, peers, &[*member]);
        let Some(peer) = peers.member(member) else { return };
        if self.has_client(ctx.now.mono) {
            ctx.out.send(peer, Message::Sending(self.capabilities_for(member)));
        }
        let others = self.watched.iter().filter(|(of, _)| **of != self.own_key);
        let last = others.filter_map(|(_, watched)| watched.last_notification());
        let now = ctx.now.wall;
        for told in last.filter(|told| now < told.at.plus(DAY_MS)) {
            send(ctx, peer, WatchMessage::Told(*told));
        }
    }

    /// Replaces watchers that are away. Returns whether a client that can send messages is running.
    pub fn tick(&mut self, ctx: &mut EventContext, presence: &Presence, peers: &Peers) -> bool {
        if ctx.now.mono >= self.next_watcher_review {
            self.next_watcher_review = ctx.now.mono.plus(WATCHER_REVIEW_INTERVAL_MS);
            for member in std::mem::take(&mut self.unsaved_members) {
                if let Some(watched) = self.watched.get(&member) {
                    ctx.db.put(Table::Watched, member.0.to_vec(), watched);
                }
            }
            // A node that reaches nobody may be the one that is away, and then needs its watchers.
            if presence.cut_off().is_none() && !presence.is_alone() {
                self.choose_watchers(ctx, presence, peers);
            }
        }
        let has_client = self.has_client(ctx.now.mono);
        if !has_client && self.client_expires_at.take().is_some() {
            self.own_alert_channels = None;
        }
        has_client
    }

    /// Keeps the watchers that are not away, and adds connected members that can send messages. New
    /// ones are taken in an order that is always the same for us, so that over time few members
    /// learn the contact.
    fn choose_watchers(&mut self, ctx: &mut EventContext, presence: &Presence, peers: &Peers) {
        let own = self.own_request();
        let mut watchers = Vec::new();
        if own.contact.is_some() {
            let is_there = |key: &PublicKey| presence.away(key).is_none();
            watchers = own.watchers.iter().copied().filter(is_there).collect();
            let connected = peers.masternodes().filter_map(|peer| peer.key);
            let is_relayed = |key: &PublicKey| {
                peers.masternodes().any(|it| it.key == Some(*key) && it.relayed.is_some())
            };
            let able = connected
                .filter(|key| self.can_alert_our_owner(key, presence) && !watchers.contains(key));
            let mut able: Vec<PublicKey> = able.collect();
            able.compact_sort_by_key(|key| hash("watcher", &[&self.own_key.0, &key.0]));
            watchers.extend(able);
            // Watchers that cannot reach our owner any more are replaced by others that can.
            // Relayed ones come after the others, since they know nothing about us while the relay
            // is down.
            watchers.compact_sort_by_key(|key| {
                (!self.can_alert_our_owner(key, presence), is_relayed(key))
            });
            watchers.truncate(WATCHERS_MAX);
        }
        if own.watchers == watchers {
            return;
        }
        let concerned: BTreeSet<PublicKey> =
            own.watchers.iter().chain(&watchers).copied().collect_tree();
        let own = self.watched.entry(self.own_key).or_default();
        own.request.watchers = watchers;
        ctx.db.put(Table::Watched, self.own_key.0.to_vec(), own);
        self.send_watch_request(ctx, peers, &concerned.into_iter().collect::<Vec<_>>());
        if self.own_request().contact.is_some() {
            self.note_uninformed_watchers(peers);
        }
    }

    /// Sends our changed request to our watchers, now or when they are connected.
    fn inform_watchers(&mut self, ctx: &mut EventContext, peers: &Peers) {
        self.send_watch_request(ctx, peers, &self.own_request().watchers);
        self.note_uninformed_watchers(peers);
    }

    fn note_uninformed_watchers(&mut self, peers: &Peers) {
        let watchers = self.own_request().watchers.iter().copied();
        self.uninformed = watchers.filter(|key| peers.member(key).is_none()).collect();
        self.needs_to_dial = !self.uninformed.is_empty();
    }

    /// The watchers that we should dial, since they may lack our newest request.
    pub(crate) fn uninformed(&self) -> impl Iterator<Item = &PublicKey> {
        self.uninformed.iter()
    }

    /// Whether there are new watchers to dial. Reported once.
    pub(crate) fn take_need_to_dial(&mut self) -> bool {
        std::mem::take(&mut self.needs_to_dial)
    }

    /// Records that a member has been greeted with our request.
    pub(crate) fn mark_informed(&mut self, member: &PublicKey) {
        self.uninformed.retain(|key| key != member);
    }

    /// Tells these members what we want of them, if they are connected. Those that are not our
    /// watchers delete the contact.
    fn send_watch_request(&self, ctx: &mut EventContext, peers: &Peers, members: &[PublicKey]) {
        let own = self.own_request();
        for member in members {
            let Some(peer) = peers.member(member) else { continue };
            let is_watcher = own.watchers.contains(member);
            let request = if is_watcher { own.clone() } else { Entrusted::default() };
            send(ctx, peer, WatchMessage::Entrust(request));
        }
    }

    /// Stores what our client can send, and tells connected members of a change. A client may lack
    /// a mail account, and members need to pick watchers that can reach their owners.
    pub(crate) fn set_client_capabilities(
        &mut self,
        ctx: &mut EventContext,
        report: SendingReport,
        peers: &Peers,
    ) {
        let members = || peers.masternodes().filter_map(|peer| Some((peer.id, peer.key?)));
        let is_first = self.own_alert_channels.is_none();
        let before: Vec<Sending> = members().map(|(_, key)| self.capabilities_for(&key)).collect();
        self.own_alert_channels = Some(report);
        for ((peer, key), before) in members().zip(before) {
            let sending = self.capabilities_for(&key);
            if is_first || sending != before {
                ctx.out.send(peer, Message::Sending(sending));
            }
        }
    }

    fn capabilities_for(&self, member: &PublicKey) -> Sending {
        let Some(SendingReport { mail, pages, failed, .. }) = &self.own_alert_channels else {
            return Sending { mail: true, pages: true, has_failed: false };
        };
        Sending { mail: *mail, pages: *pages, has_failed: failed.contains(member) }
    }

    /// Stores which kinds of messages a member can send to our owner.
    pub(crate) fn set_member_capabilities(&mut self, member: PublicKey, sending: Sending) {
        self.member_alert_channels.insert(member, sending);
    }

    /// Whether a member would get a message to our owner.
    fn can_alert_our_owner(&self, member: &PublicKey, presence: &Presence) -> bool {
        let reaches =
            |contact| self.member_alert_channels.get(member).is_none_or(|it| it.reaches(contact));
        presence.can_tell(member) && self.own_request().contact.as_ref().is_some_and(reaches)
    }

    /// Which watchers would notify our owner if this node went offline, for the status.
    pub(crate) fn status(&self, now: Now, presence: &Presence, names: Names<'_>) -> AlertStatus {
        let called = |key: &PublicKey| {
            let (address, name) = names.of(key);
            title(name, &address)
        };
        let own = self.own_request();
        let is_there = |key: &&PublicKey| presence.can_tell(key) && presence.away(key).is_none();
        let able = own
            .watchers
            .iter()
            .filter(is_there)
            .filter(|it| self.can_alert_our_owner(it, presence));
        let senders =
            self.member_alert_channels.keys().filter(|_| own.contact.is_some()).filter(is_there);
        let unable = senders.filter(|key| !self.can_alert_our_owner(key, presence));
        let is_sending = self.has_client(now.mono);
        let reaches = |contact| self.capabilities_for(&self.own_key).reaches(contact);
        AlertStatus {
            contact: self.owner_contact.clone(),
            muted_until: Some(own.muted_until).filter(|until| *until > now.wall),
            watchers: able.map(called).collect(),
            cannot_send: unable.take(MEMBERS_IN_STATUS_MAX).map(called).collect(),
            is_sending,
            reaches_contact: is_sending && self.owner_contact.as_ref().is_some_and(reaches),
            error: self
                .own_alert_channels
                .as_ref()
                .filter(|_| is_sending)
                .and_then(|it| it.error.clone()),
        }
    }
}

/// How long we wait for an earlier watcher to notify the owner before we do.
fn wait_for_watcher_ms(watcher: &PublicKey, presence: &Presence) -> u64 {
    if presence.suspected_away(watcher).is_some() || presence.is_down_unless_we_are(watcher) {
        // Either that watcher is down, or our own connection is and our message will not arrive. So
        // there is no duplicate to avoid.
        0
    } else if presence.may_be_up_but_unreachable(watcher) {
        UNREACHABLE_WATCHER_WAIT_MS
    } else if presence.can_tell(watcher) {
        WATCHER_STAGGER_MS
    } else {
        0
    }
}
