//! The visits of all boards to a measured reader (`docs/protocol/25-readers.md`).
//!
//! They come as often as on a network with rounds of an hour, so a short round has only a part of them.

use hypernode_core::internal::compact::CompactMessage;
use hypernode_core::types::clock::Timestamp;
use hypernode_core::types::extension::ExtensionMessage;
use hypernode_core::types::extension::inquiry::{InquiryMessage, Question};
use hypernode_core::types::extension::reading::ReadingMessage;
use hypernode_core::types::message::{ByeReason, Message};

use super::Script;
use crate::coin::{LAST_ROUND, Role, endpoint};
use crate::link::Link;
use crate::peers::{Kind, Peer};
use crate::{gossip, now};

/// A board that is connected only for its questions.
pub struct Visitor {
    pub peer: Peer,
    /// Whether this board takes a changed registry from this reader.
    fetches_registry: bool,
    /// How many answers it still waits for.
    awaited: u32,
}

impl Script {
    /// Lets the next board dial the node, if it is a reader and the time for that has come.
    pub(super) fn begin_visit(&mut self) {
        let has_begun = self.chain.plan.round == LAST_ROUND;
        if self.coin.role != Role::Reader || !has_begun || now() < self.visit_due {
            return;
        }
        let since = if self.visit_due == Timestamp(0) { now() } else { self.visit_due };
        self.visit_due = since.plus(gossip::visit_interval_ms(self.coin.keys.len()));

        let member = self.draw_stranger();
        let link = Link::dial(endpoint(member), self.coin.node, self.coin.network.id());
        let link = link.expect("the node listens");
        let peer = Peer::new(&self.coin, member, link, Kind::Dialler, self.rng.fork("visitor"));

        self.seen.visits_begun += 1;
        let fetches_registry = self.seen.visits_begun % gossip::VISITS_PER_REGISTRY == 0;
        self.visitors.push(Visitor { peer, fetches_registry, awaited: 2 });
    }

    /// Handles the frames for all visitors, and ends the visits that are answered.
    pub(super) fn serve_visitors(&mut self) {
        for mut visitor in std::mem::take(&mut self.visitors) {
            let Ok(frames) = visitor.peer.link.receive(&mut self.visit_traffic) else { continue };
            for (kind, body) in frames {
                match ExtensionMessage::from_body(kind, &body).expect("it is valid") {
                    Some(extension) => self.on_answer(&mut visitor, extension),
                    None => self.on_greeting(&mut visitor.peer, kind, &body),
                }
            }

            let is_over = visitor.awaited == 0;
            if is_over {
                visitor.peer.link.send(&Message::Bye(ByeReason::Rotation));
                self.seen.visits_answered += 1;
            }
            visitor.peer.link.flush(&mut self.visit_traffic);
            self.visitors.extend((!is_over).then_some(visitor));
        }
    }

    fn on_greeting(&self, peer: &mut Peer, kind: u8, body: &[u8]) {
        match Message::from_body(kind, body).expect("it is valid") {
            Some(Message::Hello(hello)) => {
                peer.node_version = hello.version;
                self.greet_reader(peer);
            }
            Some(Message::Ping { nonce }) => peer.link.send(&Message::Pong { nonce, clock: now() }),
            _ => {}
        }
    }

    fn greet_reader(&self, peer: &mut Peer) {
        if peer.is_compact() {
            peer.link.send_compact(&CompactMessage::Visit);
            peer.send_hello(&self.coin);
        } else {
            peer.greet(&self.coin, &self.chain, now());
            peer.link.send(&self.directory.summary(&self.coin));
            peer.announce_messages(&self.chain, now());
        }

        let ask = InquiryMessage::Ask(Question::default());
        peer.link.send_frame(ExtensionMessage::Reading(ReadingMessage::Subscribe).to_frame());
        peer.link.send_frame(ExtensionMessage::Inquiry(ask).to_frame());
    }

    fn on_answer(&mut self, visitor: &mut Visitor, message: ExtensionMessage) {
        let compact = CompactMessage::from_frame(&message);
        match message {
            ExtensionMessage::Reading(ReadingMessage::Readings(readings)) => {
                let is_changed = readings.iter().any(|it| it.registry == self.coin.changed_digest);
                if is_changed && std::mem::take(&mut visitor.fetches_registry) {
                    self.ask_for_registry(&mut visitor.peer);
                } else {
                    visitor.awaited = visitor.awaited.saturating_sub(1);
                }
            }
            ExtensionMessage::Reading(ReadingMessage::RegistryPart { is_last: true, .. }) => {
                self.on_registry(visitor)
            }
            _ if matches!(compact, Some(CompactMessage::Changes { .. })) => {
                self.on_registry(visitor)
            }
            ExtensionMessage::Inquiry(_) => visitor.awaited = visitor.awaited.saturating_sub(1),
            // The board trusts whom the reader trusts.
            ExtensionMessage::Mailbox(_) => visitor.peer.link.send_frame(message.to_frame()),
            _ => {}
        }
    }

    fn ask_for_registry(&self, peer: &mut Peer) {
        let registry = self.coin.changed_digest;
        if peer.is_compact() {
            let since = self.chain.sealed.checkpoint.registry;
            peer.link.send_compact(&CompactMessage::WantChanges { registry, since });
        } else {
            let request = ExtensionMessage::Reading(ReadingMessage::WantRegistry(registry));
            peer.link.send_frame(request.to_frame());
        }
    }

    fn on_registry(&mut self, visitor: &mut Visitor) {
        visitor.awaited = visitor.awaited.saturating_sub(1);
        self.seen.registries_served += 1;
    }
}
