//! Counts the frames that wait to be sent, for each peer and for all together.
//!
//! A frame for many peers is in memory once, so it counts once in the total. Otherwise a prepare
//! quorum of 4,096 voters for 48 peers would fill all queues of a small board, and peers that read
//! well would be dropped for it.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

/// The overhead in bytes charged for each queued frame, so that tiny frames fill the queue too.
const FRAME_OVERHEAD_BYTES: usize = 64;

/// A frame encoded once, however many peers it goes to.
pub type Frame = Rc<Vec<u8>>;

/// A frame whose bytes are in the total for as long as it lives.
pub(super) struct CountedFrame {
    pub frame: Frame,
    total: Rc<Cell<usize>>,
}

/// How many bytes are queued for a peer. They are counted in the sum of all peers too.
pub struct QueuedBytes {
    /// Invariant: the sum of the costs of `frames`.
    bytes: Cell<usize>,
    /// The frames that are not sent in full, oldest first.
    frames: RefCell<VecDeque<Rc<CountedFrame>>>,
    /// Invariant: the bytes of each live `CountedFrame`, and the overhead for each queue it is in.
    total_of_all_connections: Rc<Cell<usize>>,
}

impl CountedFrame {
    pub(super) fn new(frame: Frame, total: &Rc<Cell<usize>>) -> Rc<CountedFrame> {
        total.set(total.get() + frame.len());
        Rc::new(CountedFrame { frame, total: Rc::clone(total) })
    }

    /// What the frame takes of one peer's queue.
    pub(super) fn cost(&self) -> usize {
        self.frame.len() + FRAME_OVERHEAD_BYTES
    }
}

impl Drop for CountedFrame {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.frame.len());
    }
}

impl QueuedBytes {
    /// Creates a counter at zero. `all` is the shared total of all peers.
    pub fn new(all: &Rc<Cell<usize>>) -> QueuedBytes {
        QueuedBytes {
            bytes: Cell::new(0),
            frames: RefCell::default(),
            total_of_all_connections: Rc::clone(all),
        }
    }

    pub(super) fn get(&self) -> usize {
        self.bytes.get()
    }

    /// Counts a frame that goes to this peer only.
    pub(super) fn count(&self, frame: &Frame) -> Rc<CountedFrame> {
        CountedFrame::new(Rc::clone(frame), &self.total_of_all_connections)
    }

    pub(super) fn push(&self, frame: &Rc<CountedFrame>) {
        let total = &self.total_of_all_connections;
        total.set(total.get() + FRAME_OVERHEAD_BYTES);
        self.bytes.set(self.bytes.get() + frame.cost());
        self.frames.borrow_mut().push_back(Rc::clone(frame));
    }

    /// Subtracts up to `count` of the oldest frames, which were sent or discarded.
    pub(super) fn pop(&self, count: usize) {
        let total = &self.total_of_all_connections;
        let mut frames = self.frames.borrow_mut();
        let count = count.min(frames.len());
        for frame in frames.drain(..count) {
            total.set(total.get() - FRAME_OVERHEAD_BYTES);
            self.bytes.set(self.bytes.get() - frame.cost());
        }
    }

    pub(super) fn clear(&self) {
        self.pop(usize::MAX);
    }
}

impl Drop for QueuedBytes {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_frame_counts_once_until_the_last_queue_has_sent_it() {
        let total = Rc::default();
        let (one, other) = (QueuedBytes::new(&total), QueuedBytes::new(&total));
        let frame = CountedFrame::new(Rc::new(vec![0; 1000]), &total);
        one.push(&frame);
        other.push(&frame);
        drop(frame);
        assert_eq!((one.get(), other.get(), total.get()), (1064, 1064, 1128));
        one.pop(1);
        assert_eq!((one.get(), other.get(), total.get()), (0, 1064, 1064));
        drop(other);
        assert_eq!(total.get(), 0);
    }
}
