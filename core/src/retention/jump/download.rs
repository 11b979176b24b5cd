//! Fetches a base and its states from one peer.

use crate::retention::base::PendingBase;
use crate::rules::proof::SignedSeal;
use crate::rules::sealed::STATE_BYTES_MAX;
use crate::types::clock::Height;
use crate::types::message::past::{Base, PastQuestion};
use crate::types::message::{Message, STATE_PART_BYTES};
use crate::types::network::Network;

/// The download of a base and its states from one peer.
pub(crate) struct Download {
    /// The verified links from our root to the seal to jump to.
    pub links: Vec<SignedSeal>,
    /// The height of the last link, and the median of the chain weights that peers report there.
    weight: Option<(Height, u64)>,
    pub start: Option<PendingBase>,
    /// The bytes of the next state that have arrived so far.
    bytes: Vec<u8>,
}

impl Download {
    pub(crate) fn new(links: Vec<SignedSeal>, weight: Option<(Height, u64)>) -> Download {
        Download { links, weight, start: None, bytes: Vec::new() }
    }

    /// The next request to send, or `None` when the download is complete.
    pub(crate) fn next_request(&self, request: u32) -> Option<Message> {
        let Some(start) = &self.start else {
            return Some(Message::WantPast { request, question: PastQuestion::Base });
        };
        let part = u32::try_from(self.bytes.len() / STATE_PART_BYTES).ok()?;
        Some(Message::WantState { request, index: start.missing_state()?.index, part })
    }

    /// Takes the base. False if it is of no use: wrong, or of a seal that is too far from the
    /// trusted one.
    pub(crate) fn on_base(&mut self, base: &Base, network: &Network) -> bool {
        let Some(trusted) = self.links.last().filter(|_| self.start.is_none()) else {
            return false;
        };
        self.start = PendingBase::new(base.clone(), &trusted.certificate.checkpoint, network);
        if let Some((start, (height, weight))) = self.start.as_mut().zip(self.weight) {
            start.bound_weight(height, weight);
        }
        self.start.is_some()
    }

    /// Takes a part of a state. False if it is wrong.
    pub(crate) fn on_state_part(&mut self, bytes_total: u32, part: &[u8]) -> bool {
        let total = usize::try_from(bytes_total).unwrap_or(usize::MAX);
        let Some(start) = self.start.as_mut().filter(|_| total <= STATE_BYTES_MAX) else {
            return false;
        };
        self.bytes.extend_from_slice(part);
        match self.bytes.len() < total {
            true => part.len() == STATE_PART_BYTES,
            false => start.add_state(&std::mem::take(&mut self.bytes)),
        }
    }
}
