//! Decides whom we dial. Each round has its own list of masternodes; this file looks up where they listen, and again when one of them
//! tells a new endpoint.

use std::net::Ipv4Addr;

use super::Node;
use crate::machine::event::PeerId;
use crate::machine::event_context::EventContext;
use crate::machine::peers::Peer;
use crate::rules::plan::dial_list;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::clock::{Now, Round};
use crate::types::endpoint::Endpoint;
use crate::types::key::PublicKey;
use crate::types::message::ByeReason;
use crate::types::network::Source;
use crate::types::peer_record::PeerRecord;

impl Node {
    /// Sets which masternodes we dial in a round. Pass the time as `changed` if the list may be another one, and nothing if only an
    /// endpoint is.
    pub(super) fn dial_anew(&mut self, round: Round, changed: Option<Now>) {
        let anchor = self.chain.anchor_of(round);
        self.dialled = anchor.seal;
        let state = &anchor.state;
        let plan = self.chain.plan(round);
        let list = dial_list(state, &plan, &self.own);
        let targets = list.iter().filter_map(|it| self.dial_target(state, it)).collect();
        // Connections of the round before stay open for one more slot, so that nobody is without peers in between.
        let rotate_at = changed.map(|now| now.mono.plus(self.network.clock.slot_ms));
        self.peers.set_targets(targets, rotate_at);
        self.peers.set_round(anchor, plan, &self.address_book.ips(&self.network));
    }

    /// The key of an active member, and where it listens if we know that. Members that are not active are never dialled.
    pub(super) fn dial_target(
        &self,
        state: &SealedState,
        address: &Address,
    ) -> Option<(PublicKey, Option<Endpoint>)> {
        let key = state.active_at(address)?.public_key;
        let member = state.member(address)?;
        Some((key, self.address_book.endpoint_of(member, &key, &self.network)))
    }

    /// Looks again at which peers are members, and greets those that have become one. A seal can change that, and so can the anchor of a
    /// new round.
    pub(super) fn recognise_members(&mut self, ctx: &mut EventContext) {
        let sealed = self.chain.sealed().clone();
        for peer in self.peers.recognise(&sealed.state) {
            self.greet(ctx, peer);
        }
    }

    /// Tells all connected members what we know of others. We repeat this each round: a peer that is still catching up does not know that
    /// we are a member, and ignores what we tell it.
    pub(super) fn introduce_to_all(&self, ctx: &mut EventContext) {
        self.peers.ready().filter(|peer| peer.masternode).for_each(|it| self.introduce(ctx, it));
    }

    /// Tells all connected members that we are there, and whether they watch us. It is repeated for the same reason.
    pub(super) fn greet_all_watchers(&mut self, ctx: &mut EventContext) {
        let members = self.peers.ready().filter(|peer| peer.masternode).map(|peer| peer.id);
        for peer in members.collect::<Vec<_>>() {
            self.greet_watcher(ctx, peer);
        }
    }

    /// Tells a member where the others listen, and who wants to join.
    pub(super) fn introduce(&self, ctx: &mut EventContext, member: &Peer) {
        if self.network.source == Source::Members && self.is_masternode() {
            self.address_book.greet(ctx, member);
            self.join_requests.greet(ctx, member);
        }
    }

    /// A member tells where we come from, and where others listen.
    pub(super) fn learn_endpoints(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        yours: Ipv4Addr,
        records: &[PeerRecord],
    ) {
        if self.network.source != Source::Members {
            return;
        }
        // A node that is catching up takes members for strangers. It learns its own address from them all the same.
        let Some(peer) = self.peers.peer_mut(from) else { return };
        peer.sees_us_at = Some(yours);
        if !peer.masternode {
            return;
        }
        let sealed = self.chain.sealed().clone();
        let known = (&self.peers, &*self.network, &self.verifier);
        let changed = self.address_book.received(ctx, from, records, &sealed.state, known);
        match (changed, self.round) {
            (None, _) => self.peers.ban(ctx, from, ByeReason::Invalid),
            (Some(keys), Some(round)) if !keys.is_empty() => self.dial_anew(round, None),
            (Some(_), _) => {}
        }
    }
}
