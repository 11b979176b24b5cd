//! Chooses our own watchers, and keeps them informed of what our owner wants.

use std::collections::BTreeSet;

use super::Watchers;
use crate::contract::event_context::EventContext;
use crate::contract::status::AlertStatus;
use crate::contract::tables::Table;
use crate::homes::presence::{Presence, send};
use crate::p2p::peers::{Peer, Peers};
use crate::rules::names::Names;
use crate::rules::sealed::SealedState;
use crate::types::clock::{DAY_MS, Monotonic, Now};
use crate::types::contact::Contact;
use crate::types::hash::{Hash, hash};
use crate::types::key::PublicKey;
use crate::types::message::preferences::OwnerAlertSettings;
use crate::types::name::title;
use crate::types::network::Network;
use crate::types::watch::{Occasion, Sending, WATCHERS_MAX, WatchMessage, WatcherAssignment};

/// For how long we dial a member that has to hear from us. Its port may be closed.
const DIAL_MS_MAX: u64 = 60 * 60_000;
/// After asking for a test, we stay with the readers for this long to hear that it was sent.
const TEST_VISIT_MS: u64 = 200_000;
/// The status lists at most this many members that cannot notify our owner.
const MEMBERS_IN_STATUS_MAX: usize = 16;

/// Puts possible watchers in an order that is always the same for one member, and differs between
/// members. So few learn a contact over time, and readers share the work.
pub(super) fn rank(member: &PublicKey, watcher: &PublicKey) -> Hash {
    hash("watcher", &[&member.0, &watcher.0])
}

impl Watchers {
    /// Replaces our owner's contact. Our watchers learn it at once, and the next tick looks for
    /// members that can write there.
    pub(crate) fn set_contact(
        &mut self,
        ctx: &mut EventContext,
        contact: Option<Contact>,
        peers: &Peers,
    ) {
        let own = &mut self.watched.entry(self.own_key).or_default().request;
        let public = contact.clone().filter(Contact::is_public);
        if own.contact != public
            && let Some(readers) = &mut self.readers
        {
            for watcher in &own.watchers {
                readers.forget_answer(watcher, ctx.now.mono);
            }
        }

        own.contact = public;
        self.owner_contact = contact;
        self.next_watcher_review = ctx.now.mono;
        self.inform_watchers(ctx, peers);
    }

    /// Replaces what our watchers learn beside the contact.
    pub(crate) fn set_alert_settings(
        &mut self,
        ctx: &mut EventContext,
        alert_settings: OwnerAlertSettings,
        peers: &Peers,
    ) {
        self.alert_settings = Some(alert_settings);
        self.inform_watchers(ctx, peers);
    }

    /// Takes the present list of readers.
    pub(crate) fn follow_readers(
        &mut self,
        now: Monotonic,
        named: impl Iterator<Item = PublicKey> + Clone,
        state: &SealedState,
        network: &Network,
    ) {
        if let Some(readers) = &mut self.readers {
            readers.follow(now, named, |key| state.member(&network.address_of(key)).is_some());
        }
    }

    /// Replaces the watchers that can no longer write to our owner, and tells all who are concerned.
    pub(super) fn choose_watchers(
        &mut self,
        ctx: &mut EventContext,
        presence: &Presence,
        peers: &Peers,
    ) {
        self.note_exposure(ctx);
        let own = self.own_request().clone();
        let now = ctx.now.mono;
        let watchers = match &mut self.readers {
            Some(readers) => readers.choose(&own, presence, now),
            None => self.choose_friends(presence, peers, now),
        };
        if own.watchers == watchers {
            return;
        }

        if let Some(readers) = &mut self.readers {
            for added in watchers.iter().filter(|key| !own.watchers.contains(key)) {
                readers.forget_answer(added, now);
            }
        }
        let concerned = own.watchers.iter().chain(&watchers).copied().collect();
        let row = self.watched.entry(self.own_key).or_default();
        row.request.watchers = watchers;
        ctx.db.put(Table::Watched, self.own_key.0.to_vec(), row);
        self.inform(ctx, peers, concerned);
    }

    /// Keeps the watchers that are not away, and adds connected members that can send messages.
    fn choose_friends(&self, presence: &Presence, peers: &Peers, now: Monotonic) -> Vec<PublicKey> {
        let own = self.own_request();
        let mut watchers = own.watchers.clone();
        watchers.retain(|key| own.contact.is_some() && presence.away(key).is_none());

        let connected = peers.masternodes().filter_map(|peer| peer.key);
        let mut candidates: Vec<PublicKey> = connected
            .filter(|key| self.can_alert_our_owner(key, presence, now) && !watchers.contains(key))
            .collect();
        candidates.sort_by_key(|key| rank(&self.own_key, key));
        watchers.extend(candidates);

        // Watchers that cannot reach our owner any more are replaced by others that can. Relayed ones
        // come after the others, since they know nothing about us while the relay is down.
        watchers.sort_by_key(|key| {
            let is_unable = !self.can_alert_our_owner(key, presence, now);
            let is_relayed =
                peers.masternodes().any(|peer| peer.key == Some(*key) && peer.relayed.is_some());
            (is_unable, is_relayed)
        });
        watchers.truncate(WATCHERS_MAX);
        watchers
    }

    /// Remembers which contacts are known to inherited watchers, or to a reader that was removed.
    fn note_exposure(&mut self, ctx: &mut EventContext) {
        let Some(readers) = &mut self.readers else { return };
        let own = &self.watched[&self.own_key].request;

        let mut exposed = Vec::from_iter(readers.find_inherited());
        if readers.take_removed().iter().any(|key| own.watchers.contains(key)) {
            exposed.extend(own.contact.clone());
        }
        if !exposed.is_empty() {
            exposed.extend(self.second_contact().cloned());
        }
        for contact in &exposed {
            self.exposure.add(&mut ctx.db, contact);
        }
    }

    fn second_contact(&self) -> Option<&Contact> {
        self.alert_settings.as_ref()?.preferences.second_contact.as_ref()
    }

    /// Sends our changed request to our watchers, now or when they are connected.
    pub(super) fn inform_watchers(&mut self, ctx: &mut EventContext, peers: &Peers) {
        self.inform(ctx, peers, self.own_request().watchers.iter().copied().collect());
    }

    fn inform(&mut self, ctx: &mut EventContext, peers: &Peers, mut members: BTreeSet<PublicKey>) {
        if !members.is_empty()
            && let Some(readers) = &mut self.readers
        {
            readers.on_request_changed(ctx.now.mono);
            members.extend(readers.keys());
        }

        for member in members {
            if let Some(peer) = peers.connection_with(&member)
                && peer.masternode
            {
                self.send_request(ctx, peer);
            } else if !self.is_reader(&member) {
                self.dial(member, ctx.now.mono);
            }
        }
    }

    /// Connects with all our watchers as peers, so that they get our last words.
    pub(crate) fn dial_watchers(&mut self, now: Monotonic) {
        for watcher in self.own_request().watchers.clone() {
            self.dial(watcher, now);
        }
    }

    /// Dials a member as a peer, on a coin's network only: friends dial each other anyway.
    fn dial(&mut self, member: PublicKey, now: Monotonic) {
        if self.readers.is_some() {
            self.to_dial.insert(member, now.plus(DIAL_MS_MAX));
            self.needs_to_dial = true;
        }
    }

    /// The members that we should dial as peers.
    pub(crate) fn members_to_dial(&self) -> impl Iterator<Item = &PublicKey> {
        self.to_dial.keys()
    }

    /// Whether there are new members to dial. Reported once.
    pub(crate) fn take_need_to_dial(&mut self) -> bool {
        std::mem::take(&mut self.needs_to_dial)
    }

    /// The readers that we should visit now: they lack our request, or are about to send a test.
    pub(crate) fn readers_to_visit(&self, now: Now) -> Vec<PublicKey> {
        let Some(readers) = &self.readers else { return Vec::new() };
        let own = &self.watched[&self.own_key];
        let tested_at = own.request.tested_at;
        let awaits_test = tested_at > own.notified_at(Occasion::Test)
            && tested_at <= now.wall
            && now.wall < tested_at.plus(TEST_VISIT_MS);

        let mut to_visit: Vec<PublicKey> = readers.to_visit(now.mono).copied().collect();
        if awaits_test {
            to_visit.extend(&own.request.watchers);
        }
        to_visit
    }

    /// Whether another member is a reader of a coin's network.
    pub(crate) fn is_reader(&self, member: &PublicKey) -> bool {
        self.readers.as_ref().is_some_and(|readers| readers.is_reader(member))
    }

    /// The registered readers, without ourselves.
    pub(crate) fn other_readers(&self) -> impl Iterator<Item = &PublicKey> {
        self.readers.iter().flat_map(|readers| readers.keys())
    }

    /// Our watchers that are readers, in their order. A former member that has lost its database
    /// has no watchers and chooses none, so it takes the readers that it would have chosen first.
    pub(crate) fn own_readers(&self) -> Vec<PublicKey> {
        let mut readers = self.own_request().watchers.clone();
        readers.retain(|key| self.is_reader(key));
        if readers.is_empty() {
            readers.extend(self.other_readers().take(WATCHERS_MAX));
        }
        readers
    }

    /// The readers that have confirmed that they would send our own alerts to this contact.
    pub fn delegates_for(
        &self,
        contact: &Contact,
        presence: &Presence,
        now: Monotonic,
    ) -> Vec<PublicKey> {
        let Some(readers) = &self.readers else { return Vec::new() };

        let mut delegates = self.own_request().watchers.clone();
        delegates.retain(|key| {
            let answer = readers.answer_of(key, presence, now);
            contact.is_public()
                && readers.takes_delegated_alerts(key)
                && answer.is_some_and(|sending| sending.reaches(contact))
        });
        delegates
    }

    /// Whether the alarm would reach this contact of our owner if our node stopped now. It comes from
    /// the first watcher that can write to the first contact.
    pub fn would_alarm_reach(
        &self,
        contact: &Contact,
        presence: &Presence,
        now: Monotonic,
    ) -> bool {
        let sender = self
            .own_request()
            .watchers
            .iter()
            .find(|key| presence.is_there(key) && self.can_alert_our_owner(key, presence, now));
        let Some(sender) = sender else { return false };

        let of_reader =
            self.readers.as_ref().and_then(|readers| readers.answer_of(sender, presence, now));
        let sending = of_reader.or(self.member_alert_channels.get(sender).copied());
        contact.is_public() && sending.is_none_or(|sending| sending.has_channel_for(contact))
    }

    /// Sends our request to a reader that we visit, if that is due.
    pub(super) fn renew_request(&mut self, ctx: &mut EventContext, peer: &Peer) {
        let Some(key) = peer.key else { return };
        let Some(readers) = &self.readers else { return };
        if readers.needs_request(&key, self.own_request(), ctx.now.mono) {
            self.send_request(ctx, peer);
        }
    }

    /// Tells a member what we want of it. One that is not our watcher deletes the contact.
    pub(super) fn send_request(&mut self, ctx: &mut EventContext, peer: &Peer) {
        let Some(member) = peer.key else { return };
        let own = &self.watched[&self.own_key];
        let contact = own.request.contact.as_ref();
        let may_learn =
            self.readers.as_ref().is_none_or(|readers| readers.may_learn(&member, contact));
        let is_watcher = may_learn && contact.is_some() && own.request.watchers.contains(&member);
        let request = if is_watcher { own.request.clone() } else { WatcherAssignment::default() };
        send(ctx, peer.id, WatchMessage::Entrust(request));

        // An inherited watcher keeps the settings that it has, and learns no new second contact.
        let is_coin = self.readers.is_some();
        if is_watcher
            && (!is_coin || self.is_reader(&member))
            && let Some(alert_settings) = &self.alert_settings
        {
            for message in alert_settings.to_messages(is_coin) {
                ctx.out.send(peer.id, message);
            }
        }

        // On a coin's network we send our own all-clear, and our watchers must hear of it.
        if is_watcher
            && is_coin
            && let Some(told) = own.last_notification()
            && told.by == self.own_key
            && ctx.now.wall < told.at.plus(DAY_MS)
        {
            send(ctx, peer.id, WatchMessage::Told(*told));
        }

        if let Some(readers) = &mut self.readers {
            readers.on_request_sent(&member, peer.version);
        }
    }

    /// Stores which kinds of messages a member can send to our owner. From a reader, that confirms
    /// our request.
    pub(crate) fn set_member_capabilities(
        &mut self,
        now: Monotonic,
        member: PublicKey,
        sending: Sending,
    ) {
        if let Some(readers) = &mut self.readers
            && readers.is_reader(&member)
        {
            readers.on_answer(&member, sending, now);
        } else {
            self.member_alert_channels.insert(member, sending);
        }
    }

    /// Whether a member would get a message to our owner.
    pub(super) fn can_alert_our_owner(
        &self,
        member: &PublicKey,
        presence: &Presence,
        now: Monotonic,
    ) -> bool {
        let Some(contact) = &self.own_request().contact else { return false };
        match &self.readers {
            Some(readers) if readers.is_reader(member) => {
                readers.can_alert(member, contact, presence, now)
            }
            Some(readers) if !readers.may_learn(member, Some(contact)) => false,
            Some(_) | None => {
                presence.can_tell(member)
                    && self
                        .member_alert_channels
                        .get(member)
                        .is_none_or(|sending| sending.reaches(contact))
            }
        }
    }

    /// Which watchers would notify our owner if this node went offline, for the status.
    pub(crate) fn status(&self, now: Now, presence: &Presence, names: Names<'_>) -> AlertStatus {
        let own = self.own_request();

        let answering: Vec<&PublicKey> = match &self.readers {
            Some(readers) => readers
                .keys()
                .filter(|key| readers.answer_of(key, presence, now.mono).is_some())
                .collect(),
            None => {
                self.member_alert_channels.keys().filter(|key| presence.can_tell(key)).collect()
            }
        };
        let able =
            own.watchers.iter().filter(|key| self.can_alert_our_owner(key, presence, now.mono));
        let unable = answering.into_iter().filter(|key| {
            own.contact.is_some() && !self.can_alert_our_owner(key, presence, now.mono)
        });

        // A new contact would end the inherited watchers, so we ask for one only when they are gone.
        let has_only_readers = own.watchers.iter().all(|key| self.is_reader(key));
        let mut contacts = own.contact.iter().chain(self.second_contact());
        let is_exposed =
            has_only_readers && contacts.any(|contact| self.exposure.contains(contact));

        let is_sending = self.has_client(now.mono);
        let reaches_contact = is_sending
            && self
                .owner_contact
                .as_ref()
                .is_some_and(|contact| self.capabilities_for(&self.own_key).reaches(contact));
        let error = match &self.own_alert_channels {
            Some(report) if is_sending => report.error.clone(),
            _ => None,
        };
        let delegates = match &own.contact {
            Some(contact) => self.delegates_for(contact, presence, now.mono),
            None => Vec::new(),
        };

        AlertStatus {
            contact: self.owner_contact.clone(),
            muted_until: (own.muted_until > now.wall).then_some(own.muted_until),
            watchers: able.map(|key| title_of(key, &names)).collect(),
            cannot_send: unable
                .take(MEMBERS_IN_STATUS_MAX)
                .map(|key| title_of(key, &names))
                .collect(),
            is_sending,
            reaches_contact,
            delegates: delegates.iter().map(|key| title_of(key, &names)).collect(),
            error,
            is_exposed,
        }
    }
}

/// What the status calls a member.
fn title_of(member: &PublicKey, names: &Names<'_>) -> String {
    let (address, name) = names.of(member);
    title(name, &address)
}
