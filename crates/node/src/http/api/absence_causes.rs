//! Why members are away, as far as the program around the core knows. The core sees only silence or
//! a goodbye. Without these causes, an alert would blame a power cut or a board that was switched
//! off.

use std::collections::BTreeMap;

use hypernode_core::contract::event::PeerId;
use hypernode_core::node::Node;
use hypernode_core::report::health::Reason;
use hypernode_core::types::clock::{Now, Timestamp};
use hypernode_core::types::key::PublicKey;
use hypernode_core::types::message::PeerMessage;

use crate::api_types::{KnownCauses, display_name};

/// A member's announcement that it starts over explains only an absence that begins within this
/// time.
const GOODBYE_WITHIN_MS: u64 = 60_000;

/// The causes that this process has learned.
#[derive(Default)]
pub struct AbsenceCauses {
    /// The missing members that answer through the mailbox.
    pub running: Vec<PublicKey>,
    /// The warning about the running members that are missing because a port is closed.
    pub blocked_port: Option<Reason>,
    /// When members have announced that they start over.
    started_over: BTreeMap<PublicKey, Timestamp>,
}

impl AbsenceCauses {
    /// Notes a member's announcement that it starts over, and ignores all other messages.
    pub(crate) fn on_message(
        &mut self,
        node: &Node,
        now: Timestamp,
        peer: PeerId,
        message: &PeerMessage,
    ) {
        if *message != PeerMessage::StartingOver {
            return;
        }

        let state = node.sealed_state();
        let network = node.network();
        self.started_over.retain(|key, _| state.member(&network.address_of(key)).is_some());
        if let Some((_, key)) = node.connected_members().find(|(id, _)| *id == peer) {
            self.started_over.insert(key, now);
        }
    }

    pub(super) fn describe(&self, node: &Node, now: Now) -> KnownCauses {
        let outdated = Vec::from_iter(node.outdated_members(now));
        let started_over = self.started_over.iter().filter(|(key, announced_at)| {
            let absence = node.presence().missing(key);
            absence.is_some_and(|absence| absence.since <= announced_at.plus(GOODBYE_WITHIN_MS))
        });

        let names = node.names();
        KnownCauses {
            running: self.running.iter().map(|key| display_name(names, key)).collect(),
            started_over: started_over.map(|(key, _)| display_name(names, key)).collect(),
            outdated: outdated.iter().map(|key| display_name(names, key)).collect(),
        }
    }
}
