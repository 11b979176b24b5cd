//! Fetches a base and its states from one peer.

use crate::retention::base::PendingSyncBase;
use crate::rules::proof::SignedSeal;
use crate::rules::sealed::STATE_BYTES_MAX;
use crate::types::clock::Height;
use crate::types::message::past::{Base, PastQuestion};
use crate::types::message::{PeerMessage, STATE_PART_BYTES};
use crate::types::network::Network;

/// The download of a base and its states from one peer.
pub(crate) struct BaseDownload {
    /// The verified links from our root to the seal to jump to.
    pub links: Vec<SignedSeal>,
    /// The height of the last link, and the median of the chain weights that peers report there.
    reported_chain_weight: Option<(Height, u64)>,
    pub start: Option<PendingSyncBase>,
    /// The bytes of the next state that have arrived so far.
    partial_state: Vec<u8>,
}

impl BaseDownload {
    pub(crate) fn new(
        links: Vec<SignedSeal>,
        reported_chain_weight: Option<(Height, u64)>,
    ) -> BaseDownload {
        BaseDownload { links, reported_chain_weight, start: None, partial_state: Vec::new() }
    }

    /// The next request to send, or `None` when the download is complete.
    pub(crate) fn next_request(&self, request: u32) -> Option<PeerMessage> {
        let Some(start) = &self.start else {
            return Some(PeerMessage::WantPast { request, question: PastQuestion::Base });
        };
        let part = u32::try_from(self.partial_state.len() / STATE_PART_BYTES).ok()?;
        Some(PeerMessage::WantState {
            request,
            index: start.next_seal_lacking_state()?.index,
            part,
        })
    }

    /// Takes the base. False if it is of no use: wrong, or of a seal that is too far from the
    /// trusted one.
    pub(crate) fn on_base(&mut self, base: &Base, network: &Network) -> bool {
        if self.start.is_some() {
            return false;
        }
        let Some(trusted) = self.links.last() else { return false };

        self.start = PendingSyncBase::new(base.clone(), &trusted.certificate.checkpoint, network);
        if let Some(start) = &mut self.start
            && let Some((height, weight)) = self.reported_chain_weight
        {
            start.clamp_chain_weight(height, weight);
        }
        self.start.is_some()
    }

    /// Takes a part of a state. False if it is wrong.
    pub(crate) fn on_state_part(&mut self, bytes_total: u32, part: &[u8]) -> bool {
        let total = usize::try_from(bytes_total).unwrap_or(usize::MAX);
        if total > STATE_BYTES_MAX {
            return false;
        }
        let Some(start) = &mut self.start else { return false };

        self.partial_state.extend_from_slice(part);
        if self.partial_state.len() < total {
            return part.len() == STATE_PART_BYTES;
        }
        let whole = std::mem::take(&mut self.partial_state);
        start.add_state(&whole)
    }
}
