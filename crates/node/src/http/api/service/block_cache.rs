//! The records of the last blocks that streams have read, ready to be sent. Most streams want the
//! same block at the same time.

use std::collections::VecDeque;
use std::rc::Rc;

use hypernode_core::types::key::PublicKey;
use hypernode_core::types::point::Point;

/// The most bytes in the cache, not counting the block that was read last.
pub(crate) const CACHED_BYTES_MAX: usize = 512 * 1024;
const CACHED_BLOCKS_MAX: usize = 32;

/// A record as an event of a stream.
pub(crate) struct RecordEvent {
    pub sender: PublicKey,
    pub topic: String,
    pub text: Box<[u8]>,
}

/// The stream events of recently read blocks. The oldest block comes first.
#[derive(Default)]
pub struct BlockCache(VecDeque<CachedBlock>);

struct CachedBlock {
    point: Point,
    /// The size of all texts in `events`.
    bytes: usize,
    events: Rc<[RecordEvent]>,
}

impl BlockCache {
    /// Returns the events of a block, and calls `read` if they are not cached.
    pub(crate) fn get(
        &mut self,
        point: Point,
        read: impl FnOnce() -> Rc<[RecordEvent]>,
    ) -> Rc<[RecordEvent]> {
        if let Some(block) = self.0.iter().find(|block| block.point == point) {
            return Rc::clone(&block.events);
        }
        while self.0.len() >= CACHED_BLOCKS_MAX
            || self.0.iter().map(|block| block.bytes).sum::<usize>() > CACHED_BYTES_MAX
        {
            self.0.pop_front();
        }
        let events = read();
        let bytes = events.iter().map(|event| event.text.len()).sum();
        self.0.push_back(CachedBlock { point, bytes, events: Rc::clone(&events) });
        events
    }
}
