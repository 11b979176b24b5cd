//! Notifies the owner of a member that has gone offline (`docs/protocol.md` §15).
//!
//! A board without power cannot notify its owner. So each member gives the contact of its owner to
//! up to three other members, its *watchers*, and one of them writes when the member is away, and
//! again when it is back. This file decides what we write about the members that we watch.
//! `choice.rs` chooses our own watchers. On a coin's network those are readers (`readers.rs`).
//!
//! The owner should get one message, not three. So the member puts its watchers in an order. The
//! first one that can send messages does it, and says so in a signed statement (`statements.rs`).
//! Each of the others waits a minute longer than the one before it, and writes only if nobody has.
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

mod choice;
mod exposure;
mod readers;
mod statements;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::alert_limits::{DAILY_ALERTS_PER_MEMBER_MAX, OVER_LIMIT_WAIT_MS};
use super::presence::{AHEAD_MS, Identity, Presence};
use crate::contract::event_context::EventContext;
use crate::contract::tables::{self, DbView, Table};
use crate::p2p::peers::{Peer, Peers};
use crate::rules::sealed::SealedState;
use crate::types::clock::{DAY_MS, Monotonic, Now, Timestamp};
use crate::types::contact::Contact;
use crate::types::key::PublicKey;
use crate::types::message::PeerMessage;
use crate::types::message::preferences::OwnerAlertSettings;
use crate::types::network::{Network, Source};
use crate::types::watch::{
    Notice, Occasion, Sending, SendingReport, Told, WatchCall, WatcherAssignment,
};
use exposure::Exposure;
use readers::ReaderWatchers;
use statements::EarlyStatement;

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
/// A client that runs polls within this time after our start.
const CLIENT_START_MS: u64 = 30_000;
/// How often we check whether we need other watchers. The first check comes so late that most
/// members are connected.
const WATCHER_REVIEW_INTERVAL_MS: u64 = 30_000;
/// A test message is sent within this time or not at all: its owner is waiting for it.
const TEST_ALERT_TIMEOUT_MS: u64 = 10 * 60_000;
/// How long a reader leaves the all-clear to a board that is back.
const OWN_ALL_CLEAR_WAIT_MS: u64 = 3 * 60_000;
/// Our client is told about all owners as long as we watch no more members than this.
const OWNERS_ALWAYS_LISTED_MAX: usize = 32;

/// What this node stores about a member that it watches: the member's request, and which messages
/// its owner has received.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Watched {
    request: WatcherAssignment,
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
    /// What our watchers learn beside the contact. `None` until the driver has given it.
    alert_settings: Option<OwnerAlertSettings>,
    /// Our dealings with the readers. `None` unless the network is a coin's.
    readers: Option<ReaderWatchers>,
    exposure: Exposure,
    /// Which kinds of messages our client can send, as it last reported.
    own_alert_channels: Option<SendingReport>,
    /// Which kinds of messages each member can send to our owner.
    member_alert_channels: BTreeMap<PublicKey, Sending>,
    /// The members that we watch. There is always an entry under our own key, which holds our
    /// request to our watchers.
    watched: BTreeMap<PublicKey, Watched>,
    /// The watched members that ask their readers for our statements, and send their own
    /// all-clears.
    self_reliant: BTreeSet<PublicKey>,
    /// Whether a reader has said since our start that it has raised an alarm about us.
    has_heard_of_alarm: bool,
    /// Messages that somebody should send, and since when.
    alerts_pending_since: BTreeMap<(PublicKey, Occasion), Monotonic>,
    /// The latest statements of each member, and when we received them. With this list each
    /// statement is passed on once, and nobody can make too many.
    recent_alert_reports: BTreeMap<PublicKey, Vec<(Monotonic, Told)>>,
    /// Statements that were dated in our future when they came, by member and occasion.
    early_statements: BTreeMap<(PublicKey, Occasion), EarlyStatement>,
    /// Members whose entries have changed. They are written to the database at the next check, so
    /// that no peer can cause a write with each of its messages.
    unsaved_members: BTreeSet<PublicKey>,
    /// When our client counts as stopped, unless it polls before.
    client_expires_at: Option<Monotonic>,
    /// Until when a client may simply not have polled yet since our start.
    client_expected_by: Monotonic,
    next_watcher_review: Monotonic,
    /// The present and former watchers that we dial as peers, each until the given time. In a large
    /// network the connections change in each round, so they would not hear from us otherwise.
    to_dial: BTreeMap<PublicKey, Monotonic>,
    /// Whether `to_dial` has members that the dialler does not know of yet.
    needs_to_dial: bool,
}

/// A message that the owner of a member should receive.
struct DueNotice {
    occasion: Occasion,
    /// When it has happened.
    at: Timestamp,
    /// Whether the member had said goodbye.
    is_leaving: bool,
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

    /// Clears the request for a test message once the message has been sent. Otherwise a watcher
    /// that gets our request later would send the test again.
    fn forget_answered_test(&mut self) {
        if self.notified_at(Occasion::Test) >= self.request.tested_at {
            self.request.tested_at = Timestamp(0);
        }
    }

    /// Whether the owner's contact is a web address. Any board can write to such a contact, while
    /// few have a mail account.
    fn has_web_contact(&self) -> bool {
        self.request.contact.as_ref().is_some_and(|contact| contact.web_host().is_some())
    }

    /// How many messages we have sent on the present day of the daily limit.
    fn sent_today(&self, now: Timestamp) -> u32 {
        let (day, count) = self.sent;
        if day <= now.plus(AHEAD_MS) && now < day.plus(DAY_MS) { count } else { 0 }
    }

    fn count_sent(&mut self, now: Timestamp) {
        let count = self.sent_today(now);
        let (counted_day, _) = self.sent;
        let day = if count == 0 { now } else { counted_day };
        self.sent = (day, count + 1);
    }

    /// Replaces statements from a time when the clock was ahead with our own, dated now. They would
    /// count as the last word until that date. Returns whether there were any.
    fn redate_future_statements(&mut self, now: Timestamp, identity: Identity<'_>) -> bool {
        let latest_valid = now.plus(AHEAD_MS);
        let misdated = self.last_notification().copied().filter(|told| told.at > latest_valid);
        let count_before = self.told.len();
        self.told.retain(|_, told| told.at <= latest_valid);
        if let Some(Told { member, occasion, .. }) = misdated {
            self.told.insert(occasion, Told::sign(identity, member, occasion, now));
        }
        misdated.is_some() || self.told.len() < count_before
    }

    /// The message that the owner should receive next, if any.
    fn due_notice(
        &self,
        member: &PublicKey,
        presence: &Presence,
        now: Timestamp,
    ) -> Option<DueNotice> {
        let tested_at = self.request.tested_at;
        let is_asked = tested_at > self.notified_at(Occasion::Test) && tested_at <= now;
        if is_asked && now < tested_at.plus(TEST_ALERT_TIMEOUT_MS) {
            return Some(DueNotice { occasion: Occasion::Test, at: tested_at, is_leaving: false });
        }
        if now < self.request.muted_until {
            return None;
        }

        if let Some(away) = presence.away(member).or_else(|| presence.suspected_away(member)) {
            if self.is_reported_away() {
                return None;
            }
            return Some(DueNotice {
                occasion: Occasion::Away,
                at: away.since,
                is_leaving: away.is_leaving,
            });
        }

        let seen_at = presence.surely_seen_at(member)?;
        let is_back = self.is_reported_away() && seen_at > self.notified_at(Occasion::Away);
        is_back.then_some(DueNotice { occasion: Occasion::Back, at: seen_at, is_leaving: false })
    }
}

impl Watchers {
    /// Reads the database. `owner_contact` is that of our own owner.
    pub(crate) fn open(
        own_key: PublicKey,
        owner_contact: Option<Contact>,
        network: &Network,
        now: Monotonic,
        db: &dyn DbView,
    ) -> Watchers {
        let stored = tables::entries(db, Table::Watched, Vec::new());
        let watched = stored.filter_map(|(key, value)| {
            Some((PublicKey(key.try_into().ok()?), tables::parse::<Watched>(&value)?))
        });
        let mut watched: BTreeMap<PublicKey, Watched> = watched.collect();

        let own = &mut watched.entry(own_key).or_default().request;
        let readers = (network.source == Source::Ledger)
            .then(|| ReaderWatchers::new(own_key, own.clone(), network.clock.round_ms()));
        own.contact = owner_contact.clone().filter(Contact::is_public);

        Watchers {
            own_key,
            owner_contact,
            alert_settings: None,
            readers,
            exposure: Exposure::load(db),
            own_alert_channels: None,
            member_alert_channels: BTreeMap::new(),
            watched,
            self_reliant: BTreeSet::new(),
            has_heard_of_alarm: false,
            alerts_pending_since: BTreeMap::new(),
            recent_alert_reports: BTreeMap::new(),
            early_statements: BTreeMap::new(),
            unsaved_members: BTreeSet::new(),
            client_expires_at: None,
            client_expected_by: now.plus(CLIENT_START_MS),
            next_watcher_review: now.plus(WATCHER_REVIEW_INTERVAL_MS),
            to_dial: BTreeMap::new(),
            needs_to_dial: false,
        }
    }

    /// The request that this node sends to its own watchers.
    pub fn own_request(&self) -> &WatcherAssignment {
        &self.watched[&self.own_key].request
    }

    /// The request of a member that has chosen this node as one of its watchers.
    pub fn request_of(&self, member: &PublicKey) -> Option<&WatcherAssignment> {
        let request = &self.watched.get(member)?.request;
        request.watchers.contains(&self.own_key).then_some(request)
    }

    /// The members to whose owners our client may have to write now, or has lately written. A reader
    /// watches thousands, which would be too many for each poll.
    pub fn members_for_client(&self, now: Timestamp) -> impl Iterator<Item = &PublicKey> {
        let are_few = self.readers.is_none() || self.watched.len() <= OWNERS_ALWAYS_LISTED_MAX;
        self.watched
            .iter()
            .filter(move |(member, watched)| {
                are_few || self.has_news_for_client(member, watched, now)
            })
            .filter(|(_, watched)| watched.request.watchers.contains(&self.own_key))
            .map(|(member, _)| member)
    }

    fn has_news_for_client(&self, member: &PublicKey, watched: &Watched, now: Timestamp) -> bool {
        let is_our_alarm = watched.is_reported_away()
            && watched.last_notification().is_some_and(|told| told.by == self.own_key);
        is_our_alarm
            || watched.sent_today(now) > 0
            || self.has_failed_for(member)
            || [Occasion::Away, Occasion::Back, Occasion::Test]
                .into_iter()
                .any(|occasion| self.alerts_pending_since.contains_key(&(*member, occasion)))
    }

    /// Whether we should search for a member whose heartbeat is missing. A reader that has raised
    /// the alarm need not, since the member visits it when it is back.
    pub(crate) fn should_look_for(&self, member: &PublicKey) -> bool {
        let is_reader = self.readers.as_ref().is_some_and(ReaderWatchers::is_reader_itself);
        self.request_of(member).is_some() && !(is_reader && self.has_open_alarm(member))
    }

    /// Whether this node is a reader on which some board relies for its alerts.
    pub fn serves_boards(&self) -> bool {
        self.readers.as_ref().is_some_and(ReaderWatchers::is_reader_itself) && self.watches_others()
    }

    /// Whether any member has asked this node to watch it.
    pub fn watches_others(&self) -> bool {
        self.watched.len() > 1
    }

    /// Whether some owner should get a message. [`Watchers::call`] says when it is our turn.
    pub fn has_alerts_to_send(&self, presence: &Presence, now: Timestamp) -> bool {
        let mut ours = self.watched.iter().filter(|(member, watched)| {
            **member == self.own_key || watched.request.watchers.contains(&self.own_key)
        });
        ours.any(|(member, watched)| watched.due_notice(member, presence, now).is_some())
            || self.own_all_clear(now).is_some()
    }

    /// Whether the owner of a member was told that it is away, and not yet that it is back.
    pub(crate) fn has_open_alarm(&self, member: &PublicKey) -> bool {
        self.watched.get(member).is_some_and(Watched::is_reported_away)
    }

    /// When a watcher has last sent such a message to our own owner, or to that of a watched member.
    pub fn notified_at(&self, member: &PublicKey, occasion: Occasion) -> Option<Timestamp> {
        Some(self.watched.get(member)?.told.get(&occasion)?.at)
    }

    /// The contact at which our own owner wants to be notified.
    pub fn contact(&self) -> Option<&Contact> {
        self.owner_contact.as_ref()
    }

    /// The statement of the watcher that has sent the last test message to our owner.
    pub fn last_test(&self) -> Option<&Told> {
        self.watched[&self.own_key].told.get(&Occasion::Test)
    }

    /// Whether a client that can send messages is running.
    pub fn has_client(&self, now: Monotonic) -> bool {
        self.client_expires_at.is_some_and(|until| now < until)
    }

    /// Whether our client runs, and can send to contacts of this kind.
    pub(super) fn can_send_to(&self, contact: &Contact, now: Monotonic) -> bool {
        self.has_client(now) && self.capabilities_for(&self.own_key).has_channel_for(contact)
    }

    /// Whether the owner of a member has had as many messages from us today as is allowed.
    pub(super) fn is_over_daily_limit(&self, member: &PublicKey, now: Timestamp) -> bool {
        let sent = self.watched.get(member).map_or(0, |watched| watched.sent_today(now));
        sent >= DAILY_ALERTS_PER_MEMBER_MAX
    }

    /// Counts a message that a member has delegated to us towards its daily limit.
    pub(super) fn count_sent(&mut self, member: &PublicKey, now: Timestamp) {
        if let Some(watched) = self.watched.get_mut(member) {
            watched.count_sent(now);
            self.unsaved_members.insert(*member);
        }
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
            self.record_alert_sent(ctx, *member, *occasion, presence, peers, identity);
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
        let mut notices = Vec::from_iter(self.own_test_notice(presence, ctx.now));
        notices.extend(self.own_all_clear(ctx.now.wall));
        notices.extend(self.notices_to_send(ctx, presence));
        notices
    }

    /// The test message to our own owner, if no other member can send it.
    fn own_test_notice(&self, presence: &Presence, now: Now) -> Option<Notice> {
        let watchers = &self.own_request().watchers;
        if watchers.iter().any(|key| self.can_alert_our_owner(key, presence, now.mono)) {
            return None;
        }
        // An attempt that must fail would be shown as a fault, also after the readers have taken over.
        let contact = self.owner_contact.clone()?;
        if !self.capabilities_for(&self.own_key).has_channel_for(&contact) {
            return None;
        }

        let DueNotice { occasion, at, is_leaving } =
            self.watched[&self.own_key].due_notice(&self.own_key, presence, now.wall)?;
        let notice = Notice { member: self.own_key, contact, occasion, at, is_leaving };
        (occasion == Occasion::Test).then_some(notice)
    }

    /// The all-clear for a reader's alarm about us. We send it ourselves, since we know the cause,
    /// and since a service takes only so many messages from the reader in a day.
    fn own_all_clear(&self, now: Timestamp) -> Option<Notice> {
        let own = &self.watched[&self.own_key];
        let is_left_to_us = self.readers.as_ref()?.leave_all_clear_to_us(&own.request.watchers);
        let is_due = is_left_to_us
            && own.has_web_contact()
            && self.has_heard_of_alarm
            && own.is_reported_away()
            && now >= own.request.muted_until;
        if !is_due {
            return None;
        }

        let contact = own.request.contact.as_ref()?;
        if !self.capabilities_for(&self.own_key).reaches(contact) {
            return None;
        }
        Some(Notice {
            member: self.own_key,
            contact: contact.clone(),
            occasion: Occasion::Back,
            at: now,
            is_leaving: false,
        })
    }

    /// The messages that our client should send now: those that are due, if it is our turn.
    fn notices_to_send(&mut self, ctx: &EventContext, presence: &Presence) -> Vec<Notice> {
        let now = ctx.now;
        let mut pending_since = BTreeMap::new();
        let mut notices = Vec::new();
        for (member, watched) in &self.watched {
            if !watched.request.watchers.contains(&self.own_key) {
                continue;
            }
            let Some(contact) = &watched.request.contact else { continue };
            let Some(DueNotice { occasion, at, is_leaving }) =
                watched.due_notice(member, presence, now.wall)
            else {
                continue;
            };

            let since =
                self.alerts_pending_since.get(&(*member, occasion)).copied().unwrap_or(now.mono);
            pending_since.insert((*member, occasion), since);

            let wait_ms = self.wait_for_turn_ms(member, occasion, presence, now.wall);
            let is_too_soon = occasion == Occasion::Back
                && presence.connected_ms(now.mono) < WAIT_AFTER_RECONNECT_MS;
            if now.mono >= since.plus(wait_ms) && !is_too_soon {
                // The member was back when we began to wait, and may have been seen again since.
                let back_at = Timestamp(now.wall.0.saturating_sub(now.mono.since(since)));
                let at = if occasion == Occasion::Back { at.min(back_at) } else { at };
                let contact = contact.clone();
                let notice = Notice { member: *member, contact, occasion, at, is_leaving };
                notices.push((wait_ms, notice));
            }
        }

        self.alerts_pending_since = pending_since;
        // A client may send only a few at a time. It begins with those for which we are the first
        // watcher, so that two watchers do not pick the same.
        notices.sort_by_key(|(wait_ms, _)| *wait_ms);
        notices.into_iter().map(|(_, notice)| notice).collect()
    }

    /// How long a message about a watched member must have been due before we send it.
    fn wait_for_turn_ms(
        &self,
        member: &PublicKey,
        occasion: Occasion,
        presence: &Presence,
        now: Timestamp,
    ) -> u64 {
        let watched = &self.watched[member];
        let before = watched.request.watchers.iter().take_while(|key| **key != self.own_key);
        let mut wait_ms: u64 = before.map(|key| wait_for_watcher_ms(key, presence)).sum();
        let is_left_to_member = self.self_reliant.contains(member) && watched.has_web_contact();
        if occasion == Occasion::Back && is_left_to_member {
            wait_ms += OWN_ALL_CLEAR_WAIT_MS;
        }

        // If we were called away after we last heard from the member, it has probably replaced
        // us. Then the other watchers would not believe our statement.
        let called_away_at = self.watched[&self.own_key].last_notification().map(|told| told.at);
        let is_replaced = match (presence.last_heard_before_own_outage(member), called_away_at) {
            (Some(heard_at), Some(called_away_at)) => heard_at < called_away_at,
            _ => false,
        };
        let watchers = &watched.request.watchers;
        if is_replaced
            && watchers.iter().any(|key| presence.is_there(key) && presence.can_tell(key))
        {
            wait_ms += EXTRA_WAIT_AFTER_RETURN_MS;
        }

        // The all-clear for an alarm of our own never waits. Another watcher's may be made up.
        let ends_our_alarm = occasion == Occasion::Back
            && watched.last_notification().is_some_and(|told| told.by == self.own_key);
        if self.is_over_daily_limit(member, now) && !ends_our_alarm {
            wait_ms += OVER_LIMIT_WAIT_MS;
        }
        wait_ms
    }

    /// Handles a member's request that we start or stop watching it. The counter of the daily limit
    /// is kept, or the member could reset it.
    pub(crate) fn entrusted(
        &mut self,
        ctx: &mut EventContext,
        peer: &Peer,
        request: &WatcherAssignment,
    ) {
        let Some(member) = peer.key else { return };
        let is_ours = request.contact.is_some() && request.watchers.contains(&self.own_key);
        if is_ours || self.watched.contains_key(&member) {
            let request = if is_ours { request.clone() } else { WatcherAssignment::default() };
            self.store_request(member, request);
            self.note_self_reliance(peer);
        }

        // A board asks its readers again until they confirm.
        let has_client = self.has_client(ctx.now.mono);
        let knows_answer = has_client || ctx.now.mono >= self.client_expected_by;
        if self.readers.is_some() && (is_ours || peer.is_visit) && knows_answer {
            let sending = if has_client {
                self.capabilities_for(&member)
            } else {
                Sending { mail: false, pages: false, has_failed: false }
            };
            ctx.out.send(peer.id, PeerMessage::Sending(sending));
        }
    }

    fn store_request(&mut self, member: PublicKey, request: WatcherAssignment) {
        let watched = self.watched.entry(member).or_default();
        if watched.request == request {
            return;
        }

        // A failure to reach the former contact says nothing about the new one.
        let is_new_contact = watched.request.contact != request.contact;
        if is_new_contact && let Some(report) = &mut self.own_alert_channels {
            report.failed.retain(|key| *key != member);
        }

        watched.request = request;
        self.unsaved_members.insert(member);
    }

    /// Notes whether a watched member that has connected is watched by readers alone.
    fn note_self_reliance(&mut self, peer: &Peer) {
        let Some(member) = peer.key else { return };
        let Some(readers) = &self.readers else { return };
        let request = self.request_of(&member);
        if request.is_some_and(|request| readers.are_all_readers(&request.watchers)) {
            self.self_reliant.insert(member);
        } else {
            self.self_reliant.remove(&member);
        }
    }

    /// After a seal: forgets former members. Returns those that we have watched as a coin's reader.
    pub fn sealed(
        &mut self,
        ctx: &mut EventContext,
        state: &SealedState,
        network: &Network,
    ) -> Vec<PublicKey> {
        let is_member = |key: &PublicKey| state.member(&network.address_of(key)).is_some();
        let mut left = Vec::new();
        self.watched.retain(|key, watched| {
            if *key == self.own_key || is_member(key) {
                return true;
            }
            if self.readers.is_some() && watched.request.watchers.contains(&self.own_key) {
                left.push(*key);
            }
            ctx.db.delete(Table::Watched, key.0.to_vec());
            false
        });
        self.recent_alert_reports.retain(|key, _| is_member(key));
        self.member_alert_channels.retain(|key, _| is_member(key));
        self.self_reliant.retain(|key| self.watched.contains_key(key));
        self.early_statements.retain(|(key, _), _| self.watched.contains_key(key));

        let own = self.watched.entry(self.own_key).or_default();
        own.request.watchers.retain(is_member);
        if let Some(readers) = &mut self.readers {
            readers.on_seal();
        }
        left
    }

    /// A member has connected. Tells it whether it is a watcher of ours, and what owners have been
    /// told last.
    pub(crate) fn greet(&mut self, ctx: &mut EventContext, peer: &Peer) {
        let Some(member) = peer.key else { return };
        self.to_dial.remove(&member);
        self.note_self_reliance(peer);

        self.send_request(ctx, peer);
        if self.has_client(ctx.now.mono) {
            ctx.out.send(peer.id, PeerMessage::Sending(self.capabilities_for(&member)));
        }
        self.repeat_statements(ctx, peer);
    }

    /// A visit has begun. A board renews its request if that is due, and a reader says what the
    /// board's owner has been told last.
    pub(crate) fn greet_visit(&mut self, ctx: &mut EventContext, peer: &Peer) {
        if peer.dialled {
            self.renew_request(ctx, peer);
        } else {
            self.note_self_reliance(peer);
            self.repeat_statements(ctx, peer);
        }
    }

    /// Replaces watchers that are away. Returns whether a client that can send messages is running.
    pub fn tick(&mut self, ctx: &mut EventContext, presence: &Presence, peers: &Peers) -> bool {
        self.accept_early_statements(ctx.now);
        if let Some(readers) = &mut self.readers {
            readers.track_isolation(ctx.now.mono, presence.is_alone());
        }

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
            self.to_dial.retain(|_, until| ctx.now.mono < *until);
        }

        let has_client = self.has_client(ctx.now.mono);
        if !has_client && self.client_expires_at.is_some() {
            self.client_expires_at = None;
            self.own_alert_channels = None;
        }
        has_client
    }

    /// Stores what our client can send, and tells connected members of a change. A client may lack
    /// a mail account, and members need to pick watchers that can reach their owners.
    pub(crate) fn set_client_capabilities(
        &mut self,
        ctx: &mut EventContext,
        report: SendingReport,
        peers: &Peers,
    ) {
        let is_first = self.own_alert_channels.is_none();
        let members: Vec<_> = peers
            .masternodes()
            .filter_map(|peer| {
                let key = peer.key?;
                Some((peer.id, key, self.capabilities_for(&key)))
            })
            .collect();

        self.own_alert_channels = Some(report);
        for (peer, key, before) in members {
            let sending = self.capabilities_for(&key);
            if is_first || sending != before {
                ctx.out.send(peer, PeerMessage::Sending(sending));
            }
        }
    }

    fn capabilities_for(&self, member: &PublicKey) -> Sending {
        let Some(SendingReport { mail, pages, .. }) = &self.own_alert_channels else {
            return Sending { mail: true, pages: true, has_failed: false };
        };
        Sending { mail: *mail, pages: *pages, has_failed: self.has_failed_for(member) }
    }

    /// Whether our client's last message to the owner of a member has failed.
    fn has_failed_for(&self, member: &PublicKey) -> bool {
        self.own_alert_channels.as_ref().is_some_and(|report| report.failed.contains(member))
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

#[cfg(test)]
mod tests;
