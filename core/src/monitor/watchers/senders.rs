//! Who can send what. A board that runs `hypernode watch` may lack a mail account, or its messages may fail. Members tell each other, so
//! that each picks watchers who can reach its owner, and the owner learns when there is none.

use super::Watchers;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::contract::status::AlertStatus;
use crate::monitor::presence::Presence;
use crate::p2p::peers::Peers;
use crate::rules::names::Names;
use crate::types::clock::Now;
use crate::types::key::PublicKey;
use crate::types::message::Message;
use crate::types::name::title;
use crate::types::watch::{Sending, SendingReport};

/// How many members that cannot send are listed.
const SHOWN_MAX: usize = 16;

impl Watchers {
    /// Our client says what it can send. Connected members hear of a change.
    pub(crate) fn report(&mut self, ctx: &mut EventContext, report: SendingReport, peers: &Peers) {
        let members = || peers.ready().filter(|peer| peer.masternode);
        let members = || members().filter_map(|peer| Some((peer.id, peer.key?)));
        let is_first = self.report.is_none();
        let before: Vec<Sending> = members().map(|(_, key)| self.sending_to(&key)).collect();
        self.report = Some(report);
        for ((peer, key), before) in members().zip(before) {
            if is_first || self.sending_to(&key) != before {
                self.tell_sending(ctx, peer, &key);
            }
        }
    }

    pub(super) fn tell_sending(&self, ctx: &mut EventContext, peer: PeerId, member: &PublicKey) {
        ctx.out.send(peer, Message::Sending(self.sending_to(member)));
    }

    fn sending_to(&self, member: &PublicKey) -> Sending {
        let Some(SendingReport { mail, pages, failed, .. }) = &self.report else {
            return Sending { mail: true, pages: true, has_failed: false };
        };
        Sending { mail: *mail, pages: *pages, has_failed: failed.contains(member) }
    }

    /// A member says what it can send to our owner.
    pub(crate) fn heard_sending(&mut self, member: PublicKey, sending: Sending) {
        self.senders.insert(member, sending);
    }

    /// Whether a member would get a message to our owner.
    pub(super) fn reaches_owner(&self, member: &PublicKey, presence: &Presence) -> bool {
        let reaches = |contact| self.senders.get(member).is_none_or(|it| it.reaches(contact));
        presence.can_tell(member) && self.own_request().contact.as_ref().is_some_and(reaches)
    }

    /// Who would tell our owner.
    pub(crate) fn status(&self, now: Now, presence: &Presence, names: Names<'_>) -> AlertStatus {
        let called = |key: &PublicKey| {
            let (address, name) = names.of(key);
            title(name, &address)
        };
        let own = self.own_request();
        let is_there = |key: &&PublicKey| presence.can_tell(key) && presence.away(key).is_none();
        let able =
            own.watchers.iter().filter(is_there).filter(|it| self.reaches_owner(it, presence));
        let senders = self.senders.keys().filter(|_| own.contact.is_some()).filter(is_there);
        let unable = senders.filter(|key| !self.reaches_owner(key, presence));
        let is_sending = self.has_client(now.mono);
        let reaches = |contact| self.sending_to(&self.own).reaches(contact);
        AlertStatus {
            contact: self.contact.clone(),
            muted_until: Some(own.muted_until).filter(|until| *until > now.wall),
            watchers: able.map(called).collect(),
            cannot_send: unable.take(SHOWN_MAX).map(called).collect(),
            is_sending,
            reaches_contact: is_sending && self.contact.as_ref().is_some_and(reaches),
            error: self.report.as_ref().filter(|_| is_sending).and_then(|it| it.error.clone()),
        }
    }
}
