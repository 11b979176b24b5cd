//! The last blocks and votes that this node has sent and received, for the page's picture.

use std::collections::VecDeque;

use hypernode_core::contract::event::PeerId;
use hypernode_core::types::message::PeerMessage;

use crate::api_types::{TrafficEvent, TrafficKind};
use crate::host::clock::SystemClock;

const TRAFFIC_EVENTS_MAX: usize = 256;

/// The latest blocks, votes and seals that were sent or received, the oldest first. Their ids are
/// consecutive.
#[derive(Default)]
pub struct RecentTraffic(VecDeque<TrafficEvent>);

impl RecentTraffic {
    /// Records a message to or from a peer, if it carries a block, a vote or a seal.
    pub(crate) fn record(
        &mut self,
        clock: &SystemClock,
        peer: PeerId,
        is_sent: bool,
        message: &PeerMessage,
    ) {
        let kind = match message {
            PeerMessage::NewBlock { .. } => TrafficKind::Block,
            PeerMessage::Proposal(_) | PeerMessage::Vote(_) | PeerMessage::Votes(_) => {
                TrafficKind::Vote
            }
            PeerMessage::Seals { .. } => TrafficKind::Seal,
            _ => return,
        };
        let id = self.last_id() + 1;
        if self.0.len() == TRAFFIC_EVENTS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(TrafficEvent { id, at: clock.now().wall, kind, peer: peer.0, is_sent });
    }

    /// The id of the newest recorded message, or 0.
    pub(crate) fn last_id(&self) -> u64 {
        self.0.back().map_or(0, |seen| seen.id)
    }

    /// The messages that were recorded after the one with this id. Empty if no id is given.
    pub(crate) fn events_after(&self, id: Option<u64>) -> Vec<TrafficEvent> {
        let Some(id) = id else { return Vec::new() };
        self.0.iter().filter(|event| event.id > id).copied().collect()
    }
}
