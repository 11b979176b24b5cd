//! Hands each event, and each message of a peer, to the machine that it is for.

use super::Node;
use crate::contract::event::step::Input;
use crate::contract::event::{Event, PeerId};
use crate::contract::event_context::EventContext;
use crate::finality::certificates::Certificates;
use crate::types::extension::Extension;
use crate::types::message::{ByeReason, Message};

impl Node {
    /// Hands an input to the machine that it is for.
    pub(super) fn route(&mut self, ctx: &mut EventContext, input: Input) {
        match input {
            Input::Event(event) => self.route_event(ctx, event),
            Input::Received { peer, message, bytes } => {
                if self.peers.spend_extension(ctx, peer, bytes) {
                    self.received_extension(ctx, peer, &message);
                }
            }
            Input::Relayed { peer, ticket, channel } => {
                self.peers.relayed(ctx, peer, ticket, channel)
            }
            Input::Stopping => self.outages.stop(ctx),
            Input::DiskReserve(level) => self.reserve.set_level(level),
        }
    }

    fn received_extension(&mut self, ctx: &mut EventContext, from: PeerId, message: &Extension) {
        match message {
            Extension::Relay(message) => self.peers.receive_relay(ctx, from, message),
            Extension::Outage(message) => self.receive_outage(ctx, from, message),
            Extension::Join(message) => self.receive_join(ctx, from, message),
            Extension::Reserve(refused) => self.receive_refused(from, *refused),
        }
    }

    fn route_event(&mut self, ctx: &mut EventContext, event: Event) {
        match event {
            Event::Wake => {}
            Event::Connected { peer, endpoint, dialled, channel } => {
                self.peers.connected(ctx, peer, endpoint, dialled, channel);
            }
            Event::DialFailed { endpoint, why } => self.peers.dial_failed(ctx, endpoint, why),
            Event::Discovery(discovery) => self.discovered(ctx.now, &discovery),
            Event::Received { peer, message, bytes } => {
                if self.peers.spend(ctx, peer, &message, bytes) {
                    self.received(ctx, peer, &message, bytes);
                }
            }
            Event::Disconnected { peer, fault } => {
                self.peers.disconnected(ctx, peer, fault);
            }
            Event::Ledger(news) => self.receive_ledger_news(ctx, &news),
            Event::LedgerSummary(bytes) => self.ledger.resume(&bytes),
            Event::Request { id, request } => self.take_client(ctx, id, request),
        }
    }

    /// Hands a message of a peer to the machine that it is for.
    fn received(&mut self, ctx: &mut EventContext, from: PeerId, message: &Message, bytes: u32) {
        if !self.scan_message(ctx, from, message) {
            return;
        }
        match message {
            Message::Hello(hello) => {
                if self.peers.hello(ctx, from, hello, &self.chain.sealed().state) {
                    self.greet(ctx, from);
                }
            }
            Message::Ping { nonce } => self.peers.ping(ctx, from, *nonce),
            Message::Pong { nonce, clock } => self.peers.pong(ctx.now, from, *nonce, clock.0),
            Message::Tip(tip) => {
                if let Some(peer) = self.peers.peer_mut(from) {
                    peer.tip = Some(*tip);
                }
                self.sync.tip_moved(from);
                self.certificates.tip_moved();
                self.past.older_seals.iter_mut().for_each(Certificates::tip_moved);
            }
            Message::Floor(height) => {
                if let Some(peer) = self.peers.peer_mut(from) {
                    peer.floor = Some(*height);
                }
            }
            Message::Have(ids) => self.announced(ctx, from, ids),
            Message::Want(_) => self.wanted(ctx, from, message),
            Message::Messages(list) => self.delivered(ctx, from, list, bytes),
            Message::NewBlock { header, ids } => self.new_block(ctx, from, header, ids),
            Message::Find { .. }
            | Message::WantHeaders { .. }
            | Message::WantAncestors { .. }
            | Message::WantBodies { .. }
            | Message::WantSeals { .. }
            | Message::WantState { .. }
            | Message::WantPast { .. }
            | Message::Cold(_)
            | Message::WantVotes { .. } => self.take_request(from, message),
            Message::Bodies { .. } | Message::Intersect { .. } | Message::Headers { .. } => {
                if let Err(reason) = self.fetched(ctx, from, message, bytes) {
                    self.peers.ban(ctx, from, reason);
                }
            }
            Message::Gone { request } => {
                self.sync.gone(ctx.now, (from, *request), &mut self.peers);
                self.receive_past(ctx, (from, *request), message, bytes);
            }
            Message::Past { request, .. } | Message::State { request, .. } => {
                self.receive_past(ctx, (from, *request), message, bytes);
            }
            // The peer is about to close the connection. `Disconnected` follows when it has.
            Message::Bye(reason) => self.peers.bye(from, *reason),
            Message::Proposal(_) | Message::Vote(_) | Message::Votes(_) | Message::Prepared(_) => {
                self.receive_votes(ctx.now.mono, from, message);
            }
            Message::Seals { request, seals } => self.sealed(ctx, from, *request, seals, bytes),
            Message::Addresses(message) => self.receive_addresses(ctx, from, message),
            Message::Join(request) => self.join(ctx, from, request),
            // Only the command `join` asks for these.
            Message::Recoveries(_) | Message::Joined { .. } => {}
            Message::Revoked(list) => self.receive_revocations(ctx, from, list),
            Message::Sending(sending) => self.receive_sending(from, *sending),
            Message::Watch(message) => self.receive_watch(ctx, from, message),
            Message::Space(message) => self.receive_space(ctx, from, message, bytes),
            Message::Test(message) => self.receive_test(ctx, from, message),
        }
    }

    /// Hands an answer to sync. An error is the peer's fault.
    fn fetched(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        answer: &Message,
        bytes: u32,
    ) -> Result<(), ByeReason> {
        let (sync, peers, chain) = (&mut self.sync, &mut self.peers, &mut self.chain);
        if let Message::Intersect { request, point } = answer {
            return sync.intersect(ctx, from, *request, *point, chain).map_or(Ok(()), Err);
        }
        let mut was_asked = false;
        if let Message::Bodies { request, bodies } = answer {
            was_asked = sync
                .bodies(ctx, (from, *request), bodies, peers, chain)
                .map_err(|_| ByeReason::Invalid)?;
        } else if let Message::Headers { request, headers } = answer {
            was_asked = sync.headers(ctx, (from, *request), headers, chain)?;
        }
        peers.answered(from, was_asked, bytes);
        Ok(())
    }
}
