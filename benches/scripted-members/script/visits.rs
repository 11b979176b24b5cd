//! The visits of all boards to a measured reader (`docs/protocol/25-readers.md`).
//!
//! They come as often as on a network with rounds of an hour, so a short round has only a part of them.
//! Every board has a contact. Before the measured round each visits once, so that the reader has all.

use hypernode_core::types::clock::{SealIndex, Timestamp};
use hypernode_core::types::contact::Contact;
use hypernode_core::types::message::compact::CompactMessage;
use hypernode_core::types::message::inquiry::{InquiryMessage, Question};
use hypernode_core::types::message::preferences::{AlertPreferences, OwnerAlertSettings};
use hypernode_core::types::message::reading::ReadingMessage;
use hypernode_core::types::message::{ByeReason, PeerMessage};
use hypernode_core::types::watch::{WatchMessage, WatcherAssignment};

use super::Script;
use crate::coin::{Role, endpoint};
use crate::link::Link;
use crate::now;
use crate::peers::{Kind, Peer};

/// A board that is connected only for its questions.
pub struct Visitor {
    pub peer: Peer,
    /// Whether this board takes a changed registry from this reader.
    fetches_registry: bool,
    /// How many answers it still waits for.
    awaited: u32,
    /// Whether the board hands over its contact, if the reader's release watches all boards.
    has_request: bool,
}

/// How many of the first visits take place at once.
const FIRST_VISITS_AT_ONCE: usize = 8;

impl Script {
    /// Lets the next board dial the node, if it is a reader and the time for that has come.
    pub(super) fn begin_visit(&mut self) {
        let has_begun = self.chain.plan.round == self.coin.last_round();
        if self.coin.role != Role::Reader || !has_begun || now() < self.visit_due {
            return;
        }
        let since = if self.visit_due == Timestamp(0) { now() } else { self.visit_due };
        self.visit_due = since.plus(self.visit_pace.interval_ms(self.coin.keys.len()));

        let member = self.draw_stranger();
        self.dial_reader(member);
        let count = self.seen.visits_begun;
        let visitor = self.visitors.last_mut().expect("it was just added");
        visitor.fetches_registry = count.is_multiple_of(self.visit_pace.visits_per_registry());
        visitor.has_request = count.is_multiple_of(self.visit_pace.visits_per_renewal());
    }

    /// Lets the boards hand over their contacts, as soon as the reader knows that they are members.
    pub(super) fn begin_first_visits(&mut self) {
        let newest = self.chain.sealed.checkpoint.index;
        let is_ready = |it: &Peer| it.node_seal == newest && newest > SealIndex::GENESIS;
        let is_due =
            self.coin.role == Role::Reader && self.chain.plan.round < self.coin.last_round();
        if !is_due || !self.peers.iter().any(is_ready) {
            return;
        }

        while self.visitors.len() < FIRST_VISITS_AT_ONCE {
            let Some(member) = self.unvisited.next() else { return };
            let is_taken = self.coin.role.readers().contains(&member)
                || self.peers.iter().any(|peer| peer.member == member);
            if !is_taken {
                self.dial_reader(member);
            }
        }
    }

    fn dial_reader(&mut self, member: usize) {
        let link = Link::dial(endpoint(member), self.coin.node, self.coin.network.id());
        let link = link.expect("the node listens");
        let peer = Peer::new(&self.coin, member, link, Kind::Dialler, self.rng.fork("visitor"));

        self.seen.visits_begun += 1;
        self.visitors.push(Visitor {
            peer,
            fetches_registry: false,
            awaited: 2,
            has_request: true,
        });
    }

    /// Handles the frames for all visitors, and ends the visits that are answered.
    pub(super) fn serve_visitors(&mut self) {
        for mut visitor in std::mem::take(&mut self.visitors) {
            let Ok(frames) = visitor.peer.link.receive(&mut self.visit_traffic) else { continue };
            for (kind, body) in frames {
                if let Some(message) = PeerMessage::from_body(kind, &body).expect("it is valid") {
                    self.on_visitors_message(&mut visitor, message);
                }
            }

            let is_over = visitor.awaited == 0;
            if is_over {
                visitor.peer.link.send(&PeerMessage::Bye(ByeReason::Rotation));
                self.seen.visits_answered += 1;
            }
            visitor.peer.link.flush(&mut self.visit_traffic);
            self.visitors.extend((!is_over).then_some(visitor));
        }
    }

    fn greet_reader(&self, peer: &mut Peer, has_request: bool) {
        peer.link.send_compact(&CompactMessage::Visit);
        peer.send_hello(&self.coin);

        if has_request {
            self.send_request(peer);
        }

        let ask = InquiryMessage::Ask(Question::default());
        peer.link.send_frame(PeerMessage::Reading(ReadingMessage::Subscribe).to_frame());
        peer.link.send_frame(PeerMessage::Inquiry(ask).to_frame());
    }

    /// Sends what a board has that was set up on its page.
    fn send_request(&self, peer: &mut Peer) {
        let contact = format!("https://ntfy.sh/hypernode-{:020}", peer.member);
        let request = WatcherAssignment {
            contact: Contact::parse(&contact).ok(),
            watchers: self.coin.role.readers().map(|it| self.coin.keys[it].public()).collect(),
            ..WatcherAssignment::default()
        };
        peer.link.send(&PeerMessage::Watch(Box::new(WatchMessage::Entrust(request))));

        let preferences = AlertPreferences::new(None, Some("Europe/Berlin".to_owned()));
        let alert_settings =
            OwnerAlertSettings { preferences, board_name: Some("Attic".to_owned()) };
        alert_settings.to_messages(true).iter().for_each(|message| peer.link.send(message));
    }

    fn on_visitors_message(&mut self, visitor: &mut Visitor, message: PeerMessage) {
        match message {
            PeerMessage::Hello(_) => {
                visitor.peer.has_hello = true;
                self.greet_reader(&mut visitor.peer, visitor.has_request);
            }
            PeerMessage::Sending(_) => self.seen.contacts_confirmed += 1,
            PeerMessage::Ping { nonce } => {
                visitor.peer.link.send(&PeerMessage::Pong { nonce, clock: now() })
            }
            PeerMessage::Reading(ReadingMessage::Readings(readings)) => {
                let is_changed = readings.iter().any(|it| it.registry == self.coin.changed_digest);
                if is_changed && std::mem::take(&mut visitor.fetches_registry) {
                    self.ask_for_registry(&mut visitor.peer);
                } else {
                    visitor.awaited = visitor.awaited.saturating_sub(1);
                }
            }
            PeerMessage::Reading(ReadingMessage::RegistryPart { is_last: true, .. }) => {
                self.on_registry(visitor)
            }
            PeerMessage::Compact(CompactMessage::Changes { .. }) => self.on_registry(visitor),
            PeerMessage::Inquiry(_) => visitor.awaited = visitor.awaited.saturating_sub(1),
            // The board trusts whom the reader trusts.
            PeerMessage::Trust(_) => visitor.peer.link.send(&message),
            _ => {}
        }
    }

    fn ask_for_registry(&self, peer: &mut Peer) {
        let registry = self.coin.changed_digest;
        let since = self.chain.sealed.checkpoint.registry;
        peer.link.send_compact(&CompactMessage::WantChanges { registry, since });
    }

    fn on_registry(&mut self, visitor: &mut Visitor) {
        visitor.awaited = visitor.awaited.saturating_sub(1);
        self.seen.registries_served += 1;
    }
}
