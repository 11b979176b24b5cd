//! Relays: a host with an open port joins two connections that show it the same ticket. The result is one connection of the
//! network, which goes through that host.

use hypernode_core::contract::event::step::TICKET_MS;
use hypernode_core::contract::event::{Fault, PeerId};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::extension::relay::Ticket;
use hypernode_core::types::key::PublicKey;

use super::link::Origin;
use super::{Task, World};
use crate::network::CUT_TIMEOUT_MS;
use crate::router::Router;

/// A ticket that a relay has given out.
pub struct OpenTicket {
    /// The relay, and the run of its process.
    relay: (usize, u32),
    pair: [PublicKey; 2],
    until: u64,
    /// The holder that has come first.
    first: Option<Holder>,
}

/// A process that shows a ticket.
#[derive(Debug, Clone, Copy)]
pub struct Holder {
    host: usize,
    life: u32,
    is_dialler: bool,
}

impl World {
    /// A relay gives out a ticket for a pair of members. Their earlier ticket and their connection through it end.
    pub(super) fn open_relay(&mut self, host: usize, ticket: Ticket, pair: [PublicKey; 2]) {
        let (relay, now) = ((host, self.hosts[host].life), self.now);
        self.tickets.retain(|_, open| now < open.until && (open.relay, open.pair) != (relay, pair));
        self.tickets
            .insert(ticket, OpenTicket { relay, pair, until: now + TICKET_MS, first: None });
        for peer in self.net.through(host) {
            let ends = [self.net.end(peer).host, self.net.host_of(peer)];
            if ends.iter().all(|end| pair.contains(&self.hosts[*end].public())) {
                self.drop_relayed(host, peer, false);
            }
        }
    }

    /// A host dials a relay. If that fails, its node is told nothing.
    pub(super) fn dial_relay(
        &mut self,
        host: usize,
        endpoint: Endpoint,
        ticket: Ticket,
        is_dialler: bool,
    ) {
        let relay = self.host_at(endpoint).filter(|it| self.hosts[*it].router == Router::Open);
        let Some(relay) = relay.filter(|relay| !self.net.is_parted(host, *relay)) else { return };
        // One round trip for TCP, and then the ticket is on its way.
        let delay = 2 * self.net.way(host, relay) + self.net.way(relay, host);
        let holder = Holder { host, life: self.hosts[host].life, is_dialler };
        self.queue.add(self.now + delay, Task::ShowTicket { relay, ticket, holder });
    }

    /// A ticket arrives at a relay. When it does for the second time, its holders begin their handshake.
    pub(super) fn show_ticket(&mut self, relay: usize, ticket: Ticket, holder: Holder) {
        let relay = (relay, self.hosts[relay].life);
        let Some(open) = self.tickets.get_mut(&ticket) else { return };
        if open.relay != relay || self.now >= open.until {
            return;
        }
        let Some(first) = open.first.replace(holder) else { return };
        self.tickets.remove(&ticket);
        if first.is_dialler == holder.is_dialler {
            return;
        }
        let ends = if first.is_dialler { [first, holder] } else { [holder, first] };
        let (peer, _) = self.net.connect(ends.map(|end| (end.host, end.life)), Some(relay));
        let stands = self.now + self.net.round_trip(peer);
        self.queue.add(stands, Task::Open { peer, origin: Origin::Relayed(ticket) });
    }

    /// The process of a relay ends, and with it all connections through it. Without power it cannot close them.
    pub(super) fn end_relayed(&mut self, relay: usize, power: bool) {
        for peer in self.net.through(relay) {
            self.drop_relayed(relay, peer, power);
        }
    }

    /// A relay passes nothing on any more for one end, and the end learns of that.
    fn drop_relayed(&mut self, relay: usize, peer: PeerId, power: bool) {
        self.net.lose(peer);
        let host = self.net.end(peer).host;
        let is_silent = power || self.net.is_cut(relay, host);
        let delay = if is_silent { CUT_TIMEOUT_MS } else { self.net.way(relay, host) };
        self.queue.add(self.now + delay, Task::Gone { peer, fault: Fault::None });
    }
}
