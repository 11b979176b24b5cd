//! Handles the compact messages of a coin's network (`types/message/compact.rs`).
//!
//! A request by number and packed votes are only shorter forms of other messages. They are expanded
//! before anything else looks at them, so they pass the same checks and wait in the same queues.

use std::rc::Rc;

use super::Node;
use crate::contract::event::{Input, PeerId};
use crate::contract::event_context::EventContext;
use crate::types::message::PeerMessage;
use crate::types::message::compact::CompactMessage;

impl Node {
    /// Replaces a compact message by the longer one for which it stands, if there is one.
    pub(super) fn expand(&self, input: Input) -> Input {
        let Input::Received { peer, message, bytes } = &input else { return input };
        let PeerMessage::Compact(message) = &**message else { return input };
        let blocks = &self.replica.blocks;

        let expanded = match message {
            CompactMessage::Want(series, positions) => {
                PeerMessage::Want(blocks.ids_of(series, positions))
            }
            CompactMessage::Votes(votes) => PeerMessage::Votes(blocks.unpack_votes(votes)),
            CompactMessage::Visit
            | CompactMessage::Have(..)
            | CompactMessage::WantChanges { .. }
            | CompactMessage::Changes { .. } => return input,
        };
        Input::Received { peer: *peer, message: Rc::new(expanded), bytes: *bytes }
    }

    pub(super) fn route_compact(
        &mut self,
        ctx: &mut EventContext,
        from: PeerId,
        message: &CompactMessage,
    ) {
        let Node { replica, members, .. } = self;
        match message {
            CompactMessage::Have(series, positions) => {
                let peers = &mut replica.peers;
                replica.blocks.on_numbers_announced(ctx, peers, from, series, positions)
            }
            CompactMessage::WantChanges { registry, since } => {
                members.registry.serve_changes(ctx, replica, from, *registry, since)
            }
            CompactMessage::Changes { registry, changes } => {
                members.registry.on_changes(replica, from, *registry, changes)
            }
            // A visit is announced before the hello, and the other two have been expanded.
            CompactMessage::Visit | CompactMessage::Want(..) | CompactMessage::Votes(_) => {}
        }
    }
}
