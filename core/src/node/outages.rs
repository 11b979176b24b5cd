//! Joins the record of outages with presence and with the connections (`docs/protocol.md` §21).

use super::Node;
use crate::blocks::chain::Chain;
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::monitor::outages::{History, Loss, Sight, Sights};
use crate::monitor::presence::Away;
use crate::p2p::peers::{ClosedPeer, Peer};
use crate::types::address::Address;
use crate::types::checkpoint::Registered;
use crate::types::clock::{Monotonic, Now, Slot, Timestamp};
use crate::types::extension::outage::OutageMessage;
use crate::types::key::PublicKey;
use crate::types::network::Network;

impl Node {
    /// What this node knows about the past of these members. A node that was never a member knows nothing.
    pub fn outages<'a>(
        &'a self,
        now: Now,
        members: impl Iterator<Item = &'a Registered>,
    ) -> impl Iterator<Item = (&'a Registered, History)> {
        let (review, state) = (self.outages.review(now), self.sealed_state());
        members.map(move |member| {
            let joined = state.figures.of(&member.address).map_or(state.round, |it| it.since);
            (member, review.history(&member.address, self.network.clock.start_of(joined, Slot(0))))
        })
    }

    /// A peer says something about outages.
    pub(super) fn receive_outage(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &OutageMessage,
    ) {
        let member = self.peers.get(from).and_then(member_at);
        self.outages.receive(ctx, (from, member), message);
    }

    /// Tells the record of outages that a connection has ended.
    pub(super) fn note_loss(&mut self, now: Now, ClosedPeer { peer, is_rotated }: &ClosedPeer) {
        let loss = member_at(peer).map(|member| Loss {
            member,
            heard_at: Timestamp(now.wall.0.saturating_sub(now.mono.since(peer.heard_at))),
            was_link: peer.relayed.is_none() && !is_rotated,
        });
        self.outages.disconnected(peer.id, loss);
    }

    /// Brings the record of outages up to date.
    pub(super) fn record_outages(&mut self, ctx: &mut EventContext) {
        let changes = self.peers.changes();
        if self.records_outages() && self.outages.wants_look(ctx.now.mono, changes) {
            let connected = self.peers.ready().filter_map(|it| Some((it.id, member_at(it)?)));
            let connected: Vec<(PeerId, Address)> = connected.collect();
            let sights = self.sights(ctx.now, &connected);
            self.outages.look(ctx, changes, &connected, &sights);
        }
    }

    /// When to wake for `record_outages`.
    pub(super) fn outages_due(&self) -> Option<Monotonic> {
        self.outages.due().filter(|_| self.records_outages())
    }

    /// Only members watch each other. And a board without a clock chip must wait for the time before it writes one down.
    fn records_outages(&self) -> bool {
        self.is_masternode() && self.timekeeper.distrust().is_none()
    }

    fn sights(&self, now: Now, connected: &[(PeerId, Address)]) -> Sights {
        let state = self.sealed_state();
        let unheard = Sight::Missing { since: now.wall, said_goodbye: false, is_away: false };
        let others = state.members().filter(|member| member.address != self.own);
        let sights = others.map(|Registered { address, .. }| {
            let active = state.active_at(address).map(|it| &it.public_key);
            let key = active.or_else(|| self.address_book.keys().get(address));
            let usual = if active.is_some() { Sight::NotMissed } else { unheard };
            let sight = match self.is_watching() {
                true => key.and_then(|key| self.sight_of(key)).unwrap_or(usual),
                false => Sight::Unwatched,
            };
            (*address, sight)
        });
        let mut sights: Sights = sights.collect();
        for (_, member) in connected {
            sights.entry(*member).and_modify(|sight| *sight = Sight::There);
        }
        sights
    }

    /// Nothing if presence has neither found the member nor misses it.
    fn sight_of(&self, member: &PublicKey) -> Option<Sight> {
        if self.presence.is_there(member) {
            return Some(Sight::There);
        }
        let Away { since, is_leaving } = self.presence.missing(member)?;
        let is_away = self.presence.away(member).or(self.presence.suspected(member)).is_some();
        Some(Sight::Missing { since, said_goodbye: is_leaving, is_away })
    }
}

/// The time of the newest block of a chain.
pub(super) fn newest_block(network: &Network, chain: &Chain) -> Timestamp {
    chain.tip().at.map_or(Timestamp(0), |(round, slot)| network.clock.start_of(round, slot))
}

/// The member at the other end of a connection, if it is one.
fn member_at(peer: &Peer) -> Option<Address> {
    peer.address.filter(|_| peer.masternode)
}
