//! Joins the machines with which members find each other: the plan says whom we dial, the address book says where, and `Reachability` says
//! what goes into our own record (`docs/protocol.md` §18).

use std::net::IpAddr;

use super::Node;
use crate::contract::discovery::Discovery;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::p2p::peers::{Peer, Target};
use crate::rules::plan::dial_list;
use crate::rules::sealed::SealedState;
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Now, Round};
use crate::types::host_port::HostPort;
use crate::types::message::ByeReason;
use crate::types::network::Source;
use crate::types::peer_record::AddressMessage;

/// Addresses are looked after at most this often. Records that come in between are passed on together.
const REVIEW_MS: u64 = 1_000;

impl Node {
    /// The hosts at which this node can be reached, as far as it knows.
    pub fn own_hosts(&self) -> Vec<HostPort> {
        self.reachability.hosts(&self.peers, self.address_book.hosts_of(&self.key.public()))
    }

    /// One host of each connected member.
    pub fn other_hosts(&self) -> Vec<HostPort> {
        let keys = self.peers.ready().filter(|peer| peer.masternode).filter_map(|peer| peer.key);
        keys.filter_map(|key| self.address_book.hosts_of(&key).first().cloned()).collect()
    }

    /// The present IP addresses of a member. The one at which it is connected replaces what it says for that family.
    pub fn ips_of(&self, member: &Registered) -> Vec<IpAddr> {
        let mut ips = self.address_book.ips_of(member);
        let peer = self.peers.ready().find(|peer| peer.address == Some(member.address));
        if let Some(endpoint) = peer.and_then(Peer::direct_endpoint) {
            ips.retain(|ip| ip.is_ipv4() != endpoint.ip.is_ipv4());
            ips.insert(0, endpoint.ip);
        }
        ips
    }

    /// Sets which members we dial in a round.
    pub(super) fn dial_anew(&mut self, round: Round, now: Now) {
        let anchor = self.chain.anchor_of(round);
        self.dialled = anchor.seal;
        let state = &anchor.state;
        let plan = self.chain.plan(round);
        let list = dial_list(state, &plan, &self.own);
        let list: Vec<Target> = list.iter().filter_map(|it| self.dial_target(state, it)).collect();
        let count = state.member(&self.own).map(|_| state.members().count());
        let absentees = if self.peers.set_member_count(count) {
            let unlisted = state.active().filter(|it| it.address != self.own);
            let unlisted = unlisted.filter(|it| list.iter().all(|on| on.key != it.public_key));
            let unlisted = unlisted.filter_map(|it| self.dial_target(state, &it.address));
            unlisted.chain(self.absentees(state)).collect()
        } else {
            // If the list is full, a member that returns finds somebody who has not moved.
            let room = (state.parameters.dial_count as usize).saturating_sub(list.len());
            self.absentees(state).take(room).collect()
        };
        // Connections of the round before stay open for one more slot, so that nobody is without peers in between.
        self.peers.set_targets(list, absentees, now.mono.plus(self.network.clock.slot_ms));
        self.peers.set_member_ips(state.members().flat_map(|it| self.address_book.ips_of(it)));
        self.peers.set_round(anchor, plan);
    }

    /// The key and hosts of a member, for the dialler. Nothing if the member is not active.
    pub(super) fn dial_target(&self, state: &SealedState, address: &Address) -> Option<Target> {
        Some(self.address_book.target(state.member(address)?, state.active_at(address)?.public_key))
    }

    /// The members that are not active, and of which we know an address.
    fn absentees(&self, state: &SealedState) -> impl Iterator<Item = Target> {
        let others = self.address_book.keys().iter().filter(|(address, _)| **address != self.own);
        let absent = others.filter(|(address, _)| state.active_at(address).is_none());
        absent.filter_map(|(address, key)| {
            Some(self.address_book.target(state.member(address)?, *key))
        })
    }

    /// Signs and checks our own addresses, passes new records on, and tells the dialler of them.
    pub(super) fn review_addresses(&mut self, ctx: &mut EventContext) {
        let Some(round) =
            self.round.filter(|_| ctx.now.mono >= self.addresses_reviewed.plus(REVIEW_MS))
        else {
            return;
        };
        (self.addresses_reviewed, self.has_address_news) = (ctx.now.mono, false);
        if self.sealed_state().member(&self.own).is_some() {
            let hosts = self.own_hosts();
            self.reachability.check(ctx, &hosts, &self.peers, &self.address_book);
            self.peers.set_port(self.reachability.is_open());
            if self.timekeeper.distrust().is_none() {
                let identity = (&self.key, &*self.network, &self.verifier);
                self.address_book.announce(ctx, hosts, self.reachability.opened_at(), identity);
            }
        }
        self.peers.set_split(self.presence.is_split(&self.peers, self.sealed_state()));
        if self.address_book.tick(ctx, &self.peers) {
            let (state, book) = (&self.chain.anchor_of(round).state, &self.address_book);
            let find = |key| Some(book.target(state.member(&self.network.address_of(&key))?, key));
            self.peers.update_targets(find);
            self.peers.set_member_ips(state.members().flat_map(|it| book.ips_of(it)));
        }
    }

    /// When to wake for `review_addresses`. Without news it can wait for the next event.
    pub(super) fn addresses_due(&self) -> Option<Monotonic> {
        self.has_address_news.then(|| self.addresses_reviewed.plus(REVIEW_MS))
    }

    /// The driver has found something out.
    pub(super) fn discovered(&mut self, now: Now, discovery: &Discovery) {
        match discovery {
            Discovery::Resolved { name, ips } => {
                self.peers.resolved(name, ips);
                self.reachability.resolved(name, ips, &self.peers);
            }
            Discovery::Neighbour(endpoint) => self.peers.add_neighbour(*endpoint, now.mono),
            Discovery::Uplink(family, uplink) => {
                if self.reachability.set_uplink(*family, *uplink) {
                    self.has_address_news = true;
                    self.peers.line_changed();
                }
            }
        }
    }

    /// A peer says something about addresses. Only members are listened to.
    pub(super) fn receive_addresses(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &AddressMessage,
    ) {
        // A node that is catching up takes members for strangers. What they see counts as soon as it knows better.
        if let AddressMessage::Summary { yours, .. } = message {
            if let Some(peer) = self.peers.peer_mut(from) {
                peer.sees_us_at = Some(*yours);
            }
        }
        if !self.is_masternode_peer(from) {
            return;
        }
        self.has_address_news = true;
        match message {
            AddressMessage::Summary { digests, .. } => {
                self.address_book.compare(ctx, from, digests)
            }
            AddressMessage::Want { buckets } => {
                // The question has three bytes, and the answer may have half a megabyte. A byte of it costs more than one of a block,
                // because an honest member asks once in a round.
                let before = ctx.out.count();
                self.address_book.send_buckets(ctx, from, *buckets);
                self.peers.charge(ctx, from, 16 * ctx.out.bytes_after(before));
            }
            AddressMessage::Records(records) => {
                let (state, known) =
                    (&self.chain.sealed().state, (&self.peers, &*self.network, &self.verifier));
                if !self.address_book.received(ctx, from, records, state, known) {
                    self.peers.ban(ctx, from, ByeReason::Invalid);
                }
            }
            AddressMessage::Probe(endpoint) => self.peers.probe(ctx, from, *endpoint),
            AddressMessage::Probed(endpoint, found) => {
                self.reachability.probed(from, *endpoint, *found)
            }
        }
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
        if self.is_masternode() {
            self.address_book.greet(ctx, member);
            if self.network.source == Source::Members {
                self.join_requests.greet(ctx, member);
            }
        }
    }
}
