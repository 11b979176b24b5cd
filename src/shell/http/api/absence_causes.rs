//! What the shell knows about why members are away. The core sees only silence or a goodbye, which
//! alerts would call a power cut or a board that was switched off.

use std::collections::BTreeMap;

use hypernode_core::contract::event::PeerId;
use hypernode_core::internal::report::health::Reason;
use hypernode_core::node::Node;
use hypernode_core::types::clock::{Now, Timestamp};
use hypernode_core::types::extension::ExtensionMessage;
use hypernode_core::types::key::PublicKey;

use crate::documents::{KnownCauses, display_name};

/// A node that starts over sends this before its goodbye, in a frame for verdicts about its line.
/// It is no valid list of verdicts, so it cannot be taken for one.
const STARTING_OVER: &[u8] = b"starting over";
/// The announcement explains only an absence that begins within this time.
const GOODBYE_WITHIN_MS: u64 = 60_000;

/// The causes that this process has learned.
#[derive(Default)]
pub(crate) struct AbsenceCauses {
    /// The missing members that answer through the mailbox.
    pub running: Vec<PublicKey>,
    /// The warning about those of them that a closed port keeps away.
    pub blocked_port: Option<Reason>,
    /// When members have announced that they start over.
    started_over: BTreeMap<PublicKey, Timestamp>,
}

/// The frame with which a node announces that it starts over.
pub(crate) fn start_over_frame() -> ExtensionMessage {
    ExtensionMessage::Line(STARTING_OVER.to_vec())
}

impl AbsenceCauses {
    /// Notes a member's announcement, and ignores all other frames.
    pub(crate) fn on_frame(
        &mut self,
        node: &Node,
        now: Timestamp,
        peer: PeerId,
        frame: &ExtensionMessage,
    ) {
        if matches!(frame, ExtensionMessage::Line(bytes) if bytes == STARTING_OVER) {
            let (state, network) = (node.sealed_state(), node.network());
            self.started_over.retain(|key, _| state.member(&network.address_of(key)).is_some());
            let sender = node.connected_members().find(|(id, _)| *id == peer);
            self.started_over.extend(sender.map(|(_, key)| (key, now)));
        }
    }

    pub(super) fn describe(&self, node: &Node, now: Now) -> KnownCauses {
        let outdated = Vec::from_iter(node.outdated_members(now));
        let name = |key| display_name(node.names(), key);
        let started_over = self.started_over.iter().filter(|(key, at)| {
            node.presence().missing(key).is_some_and(|it| it.since <= at.plus(GOODBYE_WITHIN_MS))
        });

        KnownCauses {
            running: self.running.iter().map(name).collect(),
            started_over: started_over.map(|(key, _)| name(key)).collect(),
            outdated: outdated.iter().map(name).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use hypernode_core::internal::homes::line::HomeLine;

    use super::*;

    #[test]
    fn announcement_is_not_taken_for_verdicts() {
        let mut line = HomeLine::default();
        line.on_frame(PublicKey([1; 32]), STARTING_OVER);
        assert_eq!(line.verdicts.members().count(), 0);
    }
}
