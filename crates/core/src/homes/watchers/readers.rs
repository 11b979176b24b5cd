//! Decides which readers watch a coin's board, and when they get its request.
//!
//! A contact often holds a secret, such as the token of a bot, and a coin's members are strangers.
//! So only registered readers learn it, whom the holder has to trust anyway. Searches reach them
//! like any member, so they know who is away.
//!
//! A board is seldom connected with its readers, but it visits them (§25). Its request goes with a
//! visit at least once in a round, and the reader confirms it by saying what it can send. A change causes a
//! visit at once.
//!
//! A database may still name any members, whom release 0.7.0 has chosen. These *inherited* watchers
//! stay until two readers have confirmed, so that the owner is never without alerts. They learn no new
//! contact.

use super::choice::rank;
use crate::homes::presence::Presence;
use crate::types::clock::Monotonic;
use crate::types::contact::Contact;
use crate::types::key::PublicKey;
use crate::types::version::FIRST_WITH_DELEGATION;
use crate::types::watch::{Sending, WATCHERS_MAX, WatcherAssignment};

/// How many readers must have confirmed before the inherited watchers go.
const CONFIRMATIONS_NEEDED: usize = 2;
/// A visit renews the request after a round, or after this time if that is shorter. The next visit
/// may be 45 minutes away, and a reader that has lost its database must watch everybody again within
/// an hour.
const RENEWAL_MS_MAX: u64 = 16 * 60_000;
/// An answer counts for two rounds, or for this time if that is shorter.
const ANSWER_LIFETIME_MS_MAX: u64 = 90 * 60_000;
/// After that, the next visit gets this long to bring a new answer.
const ANSWER_GRACE_MS: u64 = 20 * 60_000;
/// We try for this long to hand over a change. After that it goes with the next ordinary visit.
const VISIT_MS_MAX: u64 = 30_000;

/// The registered readers, and what they have answered.
pub(super) struct ReaderWatchers {
    own_key: PublicKey,
    /// The keys of all readers, also of those that are not registered. `None` after a seal, which may
    /// have registered one.
    named: Option<Vec<PublicKey>>,
    /// The registered readers without ourselves, in the order in which they write to our owner.
    others: Vec<Reader>,
    is_reader_itself: bool,
    /// The readers that a list has removed since the last review.
    removed: Vec<PublicKey>,
    /// The contact and the watchers that were stored at the start. From the first review on, it has
    /// only the inherited watchers that we keep.
    stored: WatcherAssignment,
    is_reviewed: bool,
    was_alone: bool,
    round_ms: u64,
}

struct Reader {
    key: PublicKey,
    /// What the reader has last said that it can send. It is forgotten when the reader has yet to
    /// learn the contact.
    answer: Option<Sending>,
    /// When that was, or since when we have waited for an answer.
    answered_at: Monotonic,
    request: Handover,
    /// Until when we visit the reader only to hand over the request.
    visit_until: Monotonic,
    /// The release that the reader ran when it last got our request.
    version: Option<u32>,
}

/// How far our present request has got with a reader.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Handover {
    Unsent,
    Sent,
    Confirmed,
}

impl ReaderWatchers {
    pub(super) fn new(
        own_key: PublicKey,
        stored: WatcherAssignment,
        round_ms: u64,
    ) -> ReaderWatchers {
        ReaderWatchers {
            own_key,
            named: None,
            others: Vec::new(),
            is_reader_itself: false,
            removed: Vec::new(),
            stored,
            is_reviewed: false,
            was_alone: false,
            round_ms,
        }
    }

    pub(super) fn on_seal(&mut self) {
        self.named = None;
    }

    /// Takes the present list of readers. It does nothing unless that or the seal has changed.
    pub(super) fn follow(
        &mut self,
        now: Monotonic,
        named: impl Iterator<Item = PublicKey> + Clone,
        is_member: impl Fn(&PublicKey) -> bool,
    ) {
        if self.named.as_ref().is_some_and(|known| known.iter().copied().eq(named.clone())) {
            return;
        }
        self.named = Some(named.clone().collect());

        let mut keys: Vec<PublicKey> = named.clone().filter(is_member).collect();
        self.is_reader_itself = keys.contains(&self.own_key);
        keys.retain(|key| *key != self.own_key);
        keys.sort_by_key(|key| rank(&self.own_key, key));
        keys.dedup();

        let mut former = std::mem::take(&mut self.others);
        for key in keys {
            let reader = match former.iter().position(|reader| reader.key == key) {
                Some(index) => former.remove(index),
                None => Reader::new(key, now),
            };
            self.others.push(reader);
        }

        for reader in former {
            if named.clone().all(|key| key != reader.key) && !self.removed.contains(&reader.key) {
                // It must not pass for an inherited watcher, which would stay.
                self.stored.watchers.retain(|key| *key != reader.key);
                self.removed.push(reader.key);
            }
        }
    }

    /// The readers that were removed since the last call.
    pub(super) fn take_removed(&mut self) -> Vec<PublicKey> {
        std::mem::take(&mut self.removed)
    }

    /// Whether a reader is known to run a release that takes delegated alerts.
    pub(super) fn takes_delegated_alerts(&self, key: &PublicKey) -> bool {
        self.find(key).is_some_and(|reader| reader.version >= Some(FIRST_WITH_DELEGATION))
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &PublicKey> {
        self.others.iter().map(|reader| &reader.key)
    }

    /// Whether another member is a reader.
    pub(super) fn is_reader(&self, key: &PublicKey) -> bool {
        self.find(key).is_some()
    }

    pub(super) fn is_reader_itself(&self) -> bool {
        self.is_reader_itself
    }

    pub(super) fn are_all_readers(&self, keys: &[PublicKey]) -> bool {
        keys.iter()
            .all(|key| self.is_reader(key) || (self.is_reader_itself && *key == self.own_key))
    }

    /// Whether all these watchers wait for us to end an alarm about us.
    pub(super) fn leave_all_clear_to_us(&self, watchers: &[PublicKey]) -> bool {
        watchers.iter().all(|key| self.is_reader(key))
    }

    /// Whether a member may be given this contact: it is a reader, or has got the contact before.
    pub(super) fn may_learn(&self, member: &PublicKey, contact: Option<&Contact>) -> bool {
        self.is_reader(member)
            || (self.stored.watchers.contains(member) && self.stored.contact.as_ref() == contact)
    }

    /// Finds the inherited watchers, once after the start. Returns the contact that they have, if
    /// there are any.
    pub(super) fn find_inherited(&mut self) -> Option<Contact> {
        if self.is_reviewed {
            return None;
        }
        self.is_reviewed = true;

        self.stored.watchers.retain(|key| self.others.iter().all(|reader| reader.key != *key));
        if self.stored.watchers.is_empty() {
            return None;
        }
        self.stored.contact.clone()
    }

    /// The watchers that we should have now. `own` has the present ones.
    pub(super) fn choose(
        &mut self,
        own: &WatcherAssignment,
        presence: &Presence,
        now: Monotonic,
    ) -> Vec<PublicKey> {
        let Some(contact) = &own.contact else { return Vec::new() };
        let is_listed = |key: &PublicKey| own.watchers.contains(key);
        let able: Vec<PublicKey> = self
            .keys()
            .copied()
            .filter(|key| self.can_alert(key, contact, presence, now))
            .collect();

        let needed = CONFIRMATIONS_NEEDED.min(self.others.len()).max(1);
        let are_replaced = able.iter().filter(|key| is_listed(key)).count() >= needed;
        let is_still_needed = !are_replaced && self.stored.contact == own.contact;
        self.stored.watchers.retain(|key| is_still_needed && is_listed(key));

        let mut readers: Vec<&Reader> = self.others.iter().collect();
        if self.stored.watchers.is_empty() {
            // A reader is replaced only by one that may do better.
            readers.sort_by_key(|reader| {
                let has_failed = !able.contains(&reader.key)
                    && (reader.answer.is_some() || self.is_silent(reader, presence, now));
                (has_failed, !is_listed(&reader.key))
            });
            readers.truncate(WATCHERS_MAX);
        } else {
            readers.retain(|reader| able.contains(&reader.key) || is_listed(&reader.key));
            readers.sort_by_key(|reader| !able.contains(&reader.key));
            readers.truncate(CONFIRMATIONS_NEEDED);
        }

        let chosen = self.keys().filter(|key| readers.iter().any(|reader| reader.key == **key));
        chosen.chain(&self.stored.watchers).copied().take(WATCHERS_MAX).collect()
    }

    /// Whether a reader has lately said that it can write to this contact.
    pub(super) fn can_alert(
        &self,
        key: &PublicKey,
        contact: &Contact,
        presence: &Presence,
        now: Monotonic,
    ) -> bool {
        self.answer_of(key, presence, now).is_some_and(|sending| sending.reaches(contact))
    }

    /// What a reader has said that it can send, unless it has been silent since.
    pub(super) fn answer_of(
        &self,
        key: &PublicKey,
        presence: &Presence,
        now: Monotonic,
    ) -> Option<Sending> {
        let reader = self.find(key)?;
        if self.is_silent(reader, presence, now) {
            return None;
        }
        reader.answer
    }

    fn is_silent(&self, reader: &Reader, presence: &Presence, now: Monotonic) -> bool {
        let lifetime_ms = (2 * self.round_ms).min(ANSWER_LIFETIME_MS_MAX);
        presence.away(&reader.key).is_some()
            || now.since(reader.answered_at) > lifetime_ms + ANSWER_GRACE_MS
    }

    /// Our request has changed, so all readers are visited.
    pub(super) fn on_request_changed(&mut self, now: Monotonic) {
        for reader in &mut self.others {
            reader.schedule_handover(now);
        }
    }

    /// Forgets the answer of a reader that has yet to learn the contact.
    pub(super) fn forget_answer(&mut self, key: &PublicKey, now: Monotonic) {
        if let Some(reader) = self.find_mut(key) {
            reader.answer = None;
            reader.answered_at = now;
        }
    }

    /// After a time without connections we visit the readers, to hear what our owner has been told.
    pub(super) fn track_isolation(&mut self, now: Monotonic, is_alone: bool) {
        let has_reconnected = self.was_alone && !is_alone;
        self.was_alone = is_alone;
        if !has_reconnected {
            return;
        }

        for reader in &mut self.others {
            if reader.request == Handover::Confirmed && now.since(reader.answered_at) > VISIT_MS_MAX
            {
                reader.schedule_handover(now);
            }
        }
    }

    /// The readers that we must visit now, since they lack our request.
    pub(super) fn to_visit(&self, now: Monotonic) -> impl Iterator<Item = &PublicKey> {
        let lacking = self.others.iter().filter(|reader| reader.request != Handover::Confirmed);
        lacking.filter(move |reader| now < reader.visit_until).map(|reader| &reader.key)
    }

    /// Whether a visit to this reader should carry our request. One that could not write to our
    /// contact is asked each time, since its sender may only have been restarting.
    pub(super) fn needs_request(
        &self,
        key: &PublicKey,
        own: &WatcherAssignment,
        now: Monotonic,
    ) -> bool {
        let Some(reader) = self.find(key) else { return false };
        if reader.request != Handover::Confirmed {
            return true;
        }
        let Some(contact) = &own.contact else { return false };

        let is_stale = now.since(reader.answered_at) >= self.round_ms.min(RENEWAL_MS_MAX);
        let reaches_contact = reader.answer.is_some_and(|sending| sending.reaches(contact));
        is_stale || (own.watchers.contains(key) && !reaches_contact)
    }

    pub(super) fn on_request_sent(&mut self, key: &PublicKey, version: Option<u32>) {
        if let Some(reader) = self.find_mut(key) {
            reader.request = Handover::Sent;
            reader.version = version;
        }
    }

    /// A reader has said what it can send.
    pub(super) fn on_answer(&mut self, key: &PublicKey, answer: Sending, now: Monotonic) {
        let Some(reader) = self.find_mut(key) else { return };
        if reader.request == Handover::Unsent {
            return;
        }
        reader.request = Handover::Confirmed;
        reader.answer = Some(answer);
        reader.answered_at = now;
    }

    fn find(&self, key: &PublicKey) -> Option<&Reader> {
        self.others.iter().find(|reader| reader.key == *key)
    }

    fn find_mut(&mut self, key: &PublicKey) -> Option<&mut Reader> {
        self.others.iter_mut().find(|reader| reader.key == *key)
    }
}

impl Reader {
    fn new(key: PublicKey, now: Monotonic) -> Reader {
        Reader {
            key,
            answer: None,
            answered_at: now,
            request: Handover::Unsent,
            visit_until: Monotonic(0),
            version: None,
        }
    }

    /// Makes us visit the reader now, to hand over our request.
    fn schedule_handover(&mut self, now: Monotonic) {
        self.request = Handover::Unsent;
        self.visit_until = now.plus(VISIT_MS_MAX);
    }
}
