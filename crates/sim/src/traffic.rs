//! What hosts send and receive: frames and bytes of each kind, and bodies of messages.

use std::collections::BTreeMap;

use hypernode_core::types::message::PeerMessage;
use hypernode_core::types::message::compact::CompactMessage;

use super::network::Frame;

/// The kinds of frames that carry or request votes and proposals (`docs/protocol.md` §11).
pub(crate) const VOTING_FRAME_KINDS: std::ops::RangeInclusive<u8> = 17..=21;

/// Frames and their bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FrameTotals {
    pub frames: u64,
    pub bytes: u64,
}

/// The traffic of a host, by kind of frame.
#[derive(Debug, Clone, Default)]
pub struct Traffic {
    pub sent: BTreeMap<u8, FrameTotals>,
    pub received: BTreeMap<u8, FrameTotals>,
    /// Messages received with their bodies, alone or in blocks.
    pub bodies_received: u64,
    /// Votes received, alone or in an answer.
    pub votes_received: u64,
}

fn count_frame(counts: &mut BTreeMap<u8, FrameTotals>, frame: &Frame) {
    let count = counts.entry(frame.message.kind()).or_default();
    count.frames += 1;
    count.bytes += u64::from(frame.bytes);
}

/// The number of votes in a frame, packed or not.
pub(crate) fn count_votes(message: &PeerMessage) -> u64 {
    let count = match message {
        PeerMessage::Compact(CompactMessage::Votes(votes)) => {
            votes.groups.iter().map(|group| group.signatures.len()).sum()
        }
        _ => message.votes().len(),
    };
    count as u64
}

fn total_bytes(counts: &BTreeMap<u8, FrameTotals>) -> u64 {
    counts.values().map(|count| count.bytes).sum()
}

impl Traffic {
    /// The traffic of several hosts together.
    pub fn sum(hosts: &[Traffic]) -> Traffic {
        let mut sum = Traffic::default();
        for host in hosts {
            for (counts, more) in [(&mut sum.sent, &host.sent), (&mut sum.received, &host.received)]
            {
                for (kind, count) in more {
                    let entry = counts.entry(*kind).or_default();
                    entry.frames += count.frames;
                    entry.bytes += count.bytes;
                }
            }
            sum.bodies_received += host.bodies_received;
            sum.votes_received += host.votes_received;
        }
        sum
    }

    /// Counts a frame that is sent to one peer.
    pub fn sent(&mut self, frame: &Frame) {
        count_frame(&mut self.sent, frame);
    }

    /// Counts a frame that this host relays between two others.
    pub(crate) fn count_relayed(&mut self, frame: &Frame) {
        count_frame(&mut self.received, frame);
        count_frame(&mut self.sent, frame);
    }

    /// Counts a received frame.
    pub fn received(&mut self, frame: &Frame) {
        count_frame(&mut self.received, frame);
        self.votes_received += count_votes(&frame.message);
        let message = &*frame.message;
        if let PeerMessage::Messages(list) = message {
            self.bodies_received += list.len() as u64;
        } else if let PeerMessage::Bodies { bodies, .. } = message {
            self.bodies_received += bodies.iter().map(|body| body.len() as u64).sum::<u64>();
        }
    }

    /// Bytes sent, of all kinds.
    pub fn bytes_sent(&self) -> u64 {
        total_bytes(&self.sent)
    }

    /// Bytes received, of all kinds.
    pub fn bytes_received(&self) -> u64 {
        total_bytes(&self.received)
    }
}
