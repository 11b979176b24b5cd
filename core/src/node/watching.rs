//! Members watch each other: who is there, and who tells the owner of a member that is not (`docs/protocol.md` §15).

use super::Node;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::monitor::presence::{Identity, Presence};
use crate::monitor::watchers::Watchers;
use crate::types::clock::{Monotonic, Now};
use crate::types::message::{ByeReason, Message};
use crate::types::watch::{Notice, Sending, WatchCall, WatchMessage};

impl Node {
    /// Who is there, as far as this node knows.
    pub fn presence(&self) -> &Presence {
        &self.presence
    }

    /// Who tells our owner when we are away.
    pub fn watchers(&self) -> &Watchers {
        &self.watchers
    }

    /// What the driver sends to all peers before the node ends, so that nobody takes it for a failure. Nothing if we are no member.
    pub fn farewell(&self, now: Now) -> Option<Message> {
        let sign = || self.presence.farewell(now, self.identity());
        self.is_masternode().then(|| Message::Watch(Box::new(WatchMessage::LifeSign(sign()))))
    }

    pub(super) fn identity(&self) -> Identity<'_> {
        (&self.key, &self.network, &self.verifier)
    }

    /// Tells a member that has connected that we are there, and whether it watches us.
    pub(super) fn greet_watcher(&mut self, ctx: &mut EventContext, peer: PeerId) {
        if !self.is_masternode() {
            return;
        }
        self.presence.greet(ctx, peer, (&self.key, &self.network, &self.verifier));
        if let Some(key) = self.peers.get(peer).and_then(|peer| peer.key) {
            self.watchers.greet(ctx, &self.peers, &key);
        }
    }

    /// A peer says something about who is there. Only members are listened to.
    pub(super) fn receive_watch(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &WatchMessage,
    ) {
        let Some(peer) = self.peers.get(from).filter(|peer| peer.masternode) else { return };
        let Some(key) = peer.key.filter(|_| self.is_masternode()) else { return };
        let sealed = self.chain.sealed().clone();
        let known = (&self.peers, (&self.key, &*self.network, &self.verifier));
        let is_right = match message {
            WatchMessage::Search { member, lost_at } => {
                self.presence.sought(ctx, from, (*member, *lost_at), &sealed.state, known);
                true
            }
            WatchMessage::LifeSign(sign) => {
                self.presence.heard_of(ctx, from, sign, &sealed.state, known)
            }
            WatchMessage::Entrust(order) => {
                self.watchers.entrusted(key, order);
                true
            }
            WatchMessage::Told(told) => self.watchers.told(ctx, from, told, &sealed.state, known),
        };
        if !is_right {
            self.peers.ban(ctx, from, ByeReason::Invalid);
        }
    }

    /// A peer says what it can send to our owner.
    pub(super) fn receive_sending(&mut self, from: PeerId, sending: Sending) {
        let member = self.peers.get(from).filter(|peer| peer.masternode).and_then(|peer| peer.key);
        if let Some(member) = member {
            self.watchers.heard_sending(member, sending);
        }
    }

    /// A client that watches for us asks what there is to write.
    pub(super) fn call_watch(&mut self, ctx: &mut EventContext, call: &WatchCall) -> Vec<Notice> {
        let known = (&self.peers, (&self.key, &*self.network, &self.verifier));
        self.watchers.call(ctx, call, &self.presence, known)
    }

    /// While we are catching up with the seals, we do not know whom to expect.
    pub(super) fn is_watching(&self) -> bool {
        self.is_masternode() && !self.chain.is_behind()
    }

    /// When to wake for `watch_members`.
    pub(super) fn presence_due(&self) -> Option<Monotonic> {
        self.is_watching().then(|| self.presence.due(&self.peers))
    }

    /// Looks who is missing.
    pub(super) fn watch_members(&mut self, ctx: &mut EventContext) {
        if !self.is_watching() {
            return;
        }
        let sealed = self.chain.sealed().clone();
        self.presence.tick(ctx, &self.peers, &sealed.state);
        let can_tell = self.watchers.tick(ctx, &self.presence, &self.peers);
        let known = (&self.peers, (&self.key, &*self.network, &self.verifier));
        self.presence.set_can_tell(ctx, can_tell, known);
    }
}
