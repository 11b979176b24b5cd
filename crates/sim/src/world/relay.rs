//! Relays: a host with an open port joins two connections that show it the same ticket. The result
//! is one connection of the network, which goes through that host.

use hypernode_core::contract::event::{Blame, PeerId, RELAY_TICKET_LIFETIME_MS};
use hypernode_core::types::endpoint::Endpoint;
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::relay::Ticket;

use super::link::ConnectionOrigin;
use super::{Task, World};
use crate::network::{CUT_TIMEOUT_MS, Process};
use crate::router::Router;

/// A ticket that a relay has given out.
pub(crate) struct IssuedRelayTicket {
    /// The relaying host and its incarnation.
    relay: Process,
    pair: [PublicKey; 2],
    expires_at: u64,
    /// The holder that has presented the ticket first, and waits for the other.
    waiting_holder: Option<TicketHolder>,
}

/// A node that presents a ticket to a relay.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TicketHolder {
    process: Process,
    is_dialler: bool,
}

impl World {
    /// A relay gives out a ticket for a pair of members. Their earlier ticket and their connection
    /// through it end.
    pub(super) fn open_relay(&mut self, host: usize, ticket: Ticket, pair: [PublicKey; 2]) {
        let relay = self.current_process(host);
        let now = self.now;
        self.relay_tickets
            .retain(|_, open| now < open.expires_at && (open.relay, open.pair) != (relay, pair));
        self.relay_tickets.insert(
            ticket,
            IssuedRelayTicket {
                relay,
                pair,
                expires_at: now + RELAY_TICKET_LIFETIME_MS,
                waiting_holder: None,
            },
        );
        for peer in self.net.relayed_by(host) {
            let ends = [self.net.end(peer).host, self.net.remote_host(peer)];
            if ends.iter().all(|end| pair.contains(&self.hosts[*end].public_key())) {
                self.drop_relayed_end(host, peer, false);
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
        let Some(relay) = self.host_at(endpoint) else { return };
        if self.hosts[relay].router != Router::Open || self.net.is_partitioned(host, relay) {
            return;
        }
        // One round trip for TCP, and then the ticket is on its way.
        let delay = 2 * self.net.draw_latency(host, relay) + self.net.draw_latency(relay, host);
        let holder = TicketHolder { process: self.current_process(host), is_dialler };
        self.queue.add(self.now + delay, Task::ShowTicket { relay, ticket, holder });
    }

    /// A ticket arrives at a relay. When it does for the second time, its holders begin their
    /// handshake.
    pub(super) fn on_ticket_presented(
        &mut self,
        relay: usize,
        ticket: Ticket,
        holder: TicketHolder,
    ) {
        let relay = self.current_process(relay);
        let Some(open) = self.relay_tickets.get_mut(&ticket) else { return };
        if open.relay != relay || self.now >= open.expires_at {
            return;
        }
        let Some(first) = open.waiting_holder.replace(holder) else { return };
        self.relay_tickets.remove(&ticket);
        if first.is_dialler == holder.is_dialler {
            return;
        }
        let ends = if first.is_dialler { [first, holder] } else { [holder, first] };
        let peer = self.net.connect(ends.map(|end| end.process), Some(relay));
        let opens_at = self.now + self.net.draw_round_trip_ms(peer);
        self.queue.add(opens_at, Task::Open { peer, origin: ConnectionOrigin::Relayed(ticket) });
    }

    /// Ends all connections through a relay whose process has ended. After a power cut they must
    /// time out.
    pub(super) fn end_relayed_connections(&mut self, relay: usize, power: bool) {
        for peer in self.net.relayed_by(relay) {
            self.drop_relayed_end(relay, peer, power);
        }
    }

    /// Stops relaying for one end, and schedules the moment at which that end notices.
    fn drop_relayed_end(&mut self, relay: usize, peer: PeerId, power: bool) {
        self.net.drop_frames(peer);
        let host = self.net.end(peer).host;
        let is_silent = power || self.net.is_cut(relay, host);
        let delay = if is_silent { CUT_TIMEOUT_MS } else { self.net.draw_latency(relay, host) };
        self.queue.add(self.now + delay, Task::ConnectionLost { peer, fault: Blame::None });
    }
}
