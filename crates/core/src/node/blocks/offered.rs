//! Holds the proposers' blocks that members have announced, until the voting names one (§24).
//!
//! A block is announced just before its proposal, and often while we still decide the seal before
//! it. It cannot be checked then, and the chain takes none on a peer's word.

use std::collections::VecDeque;

use super::early::AnnouncedBlock;
use crate::types::point::Point;

/// How many blocks may wait. Each has up to 64 KiB of ids. One that is dropped here can be fetched.
const OFFERED_BLOCKS_MAX: usize = 16;
/// How many of them may be from one peer, so that no peer can crowd out the others.
const BLOCKS_PER_PEER_MAX: usize = 2;

/// The newest announcements of proposers' blocks, oldest first.
#[derive(Default)]
pub(super) struct OfferedBlocks(VecDeque<AnnouncedBlock>);

impl OfferedBlocks {
    /// Keeps a block. If its peer has reached its limit, that peer's oldest block is dropped.
    /// Otherwise, if the queue is full, the oldest block of all is dropped.
    pub(super) fn keep(&mut self, block: AnnouncedBlock) {
        let count_from_peer = self.0.iter().filter(|kept| kept.from == block.from).count();
        if count_from_peer == BLOCKS_PER_PEER_MAX
            && let Some(oldest) = self.0.iter().position(|kept| kept.from == block.from)
        {
            self.0.remove(oldest);
        } else if self.0.len() == OFFERED_BLOCKS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(block);
    }

    /// Removes and returns the announcement of this block.
    pub(super) fn take(&mut self, point: &Point) -> Option<AnnouncedBlock> {
        let position = self.0.iter().position(|block| block.point == *point)?;
        self.0.remove(position)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}
