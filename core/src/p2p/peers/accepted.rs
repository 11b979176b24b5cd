//! Connections that others made: how many of each kind stay.
//!
//! The registry says where masternodes are, and the plan of the round says which of them have us on their dial list. Both are
//! taken from the seal on which the round stands.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;

use super::eviction::{MemberAddresses, before_identity, gives_way};
use super::{Peer, Peers};
use crate::contract::event::PeerId;
use crate::contract::event_context::EventContext;
use crate::rules::plan::{Plan, is_on_dial_list};
use crate::rules::sealed::{Anchor, SealedState};
use crate::types::address::Address;
use crate::types::clock::Monotonic;
use crate::types::endpoint::Family;
use crate::types::message::ByeReason;

impl Peers {
    /// Sets the IP addresses of all members. One at which there are two members is given twice.
    pub(crate) fn set_member_ips(&mut self, ips: impl Iterator<Item = IpAddr>) {
        let mut members = BTreeMap::new();
        for ip in ips {
            *members.entry(ip).or_default() += 1;
        }
        self.members = Rc::new(members);
    }

    /// A round began, or its anchor changed: finds out who has us on its dial list.
    pub(crate) fn set_round(&mut self, anchor: Rc<Anchor>, plan: Rc<Plan>) {
        self.round = Some((anchor, plan));
        let masternodes = self.peers.values().filter(|peer| peer.masternode);
        let addresses = masternodes.filter_map(|peer| Some((peer.id, peer.address?)));
        let dialling: BTreeSet<PeerId> =
            addresses.filter(|(_, address)| self.is_dialled_by(address)).map(|it| it.0).collect();
        for peer in self.peers.values_mut() {
            peer.dials_us = dialling.contains(&peer.id);
        }
    }

    /// Looks again at which peers are masternodes. Returns those that have become one.
    pub(crate) fn recognise(&mut self, state: &SealedState) -> Vec<PeerId> {
        let is_member = |peer: &Peer| Some(self.is_member(peer.address.as_ref()?, state));
        let members: Vec<(PeerId, bool)> =
            self.peers.values().filter_map(|peer| Some((peer.id, is_member(peer)?))).collect();
        let mut new = Vec::new();
        for (id, masternode) in members {
            let Some(peer) = self.peers.get_mut(&id) else { continue };
            if masternode && !peer.masternode {
                new.push(id);
            }
            peer.masternode = masternode;
        }
        new
    }

    /// Whether we treat an address as that of a member. The newest seal says who is one. But the jurors of this round were drawn
    /// from the state of its anchor, and somebody who was dropped since then still has to forge: others must take his blocks at
    /// once.
    pub(crate) fn is_member(&self, address: &Address, newest: &SealedState) -> bool {
        let is_drawn = |(anchor, _): &(Rc<Anchor>, _)| anchor.state.member(address).is_some();
        newest.member(address).is_some() || self.round.as_ref().is_some_and(is_drawn)
    }

    /// The addresses of registered masternodes, for whoever counts connections before they reach us.
    pub fn member_addresses(&self) -> &MemberAddresses {
        &self.members
    }

    /// When we have last accepted a connection in this family; nothing if we have not since the start.
    pub(crate) fn accepted_at(&self, family: Family) -> Option<Monotonic> {
        self.accepted_at.get(&family).copied()
    }

    /// When there are too many accepted connections like this new one, one of them gives way. False when it is this one.
    ///
    /// There are three kinds, each with its own limit, so that none can take what another needs: peers that have not said who
    /// they are, observers, and masternodes. Of masternodes we keep those that have us on their dial list: the lottery decides
    /// who these are, so that nobody can be on many lists by wanting to.
    pub(super) fn make_room(&mut self, ctx: &mut EventContext, new: PeerId) -> bool {
        let kind = |peer: &Peer| (peer.dialled, peer.is_ready(), peer.masternode);
        let Some(kind_of_new) = self.peers.get(&new).map(kind) else { return false };
        let most = match kind_of_new {
            (true, _, _) => return true,
            (false, false, _) => self.limits.greeting,
            (false, true, false) => self.limits.observers,
            (false, true, true) => self.limits.accepted,
        };
        let alike: Vec<&Peer> = self.peers.values().filter(|it| kind(it) == kind_of_new).collect();
        if alike.len() <= most {
            return true;
        }
        let evicted = match kind_of_new {
            (_, true, true) => {
                let masternodes = alike.iter().map(|it| (it.id, it.endpoint.ip, it.dials_us));
                gives_way(&masternodes.collect::<Vec<_>>())
            }
            _ => before_identity(alike.iter().map(|it| (it.id, it.endpoint.ip)), &self.members),
        };
        let Some(evicted) = evicted else { return true };
        self.close(ctx, evicted, ByeReason::Full);
        evicted != new
    }

    /// Whether a masternode has us on its dial list in this round.
    pub(super) fn is_dialled_by(&self, masternode: &Address) -> bool {
        let own = self.network.address_of(&self.own);
        self.round
            .as_ref()
            .is_some_and(|(anchor, plan)| is_on_dial_list(&anchor.state, plan, masternode, &own))
    }
}
