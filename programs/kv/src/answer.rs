//! Bounds the memory that the answer to one read or call may use.

use hypernode_runner::Fault;

use crate::messages::TxnRequest;
use crate::refusal::{self, require};

/// The most bytes of keys and values that one call may return, or hold for sorting. A read may
/// return as much on every machine, and more on one with much memory.
pub const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The memory that a returned key needs in addition to its encoded size.
pub(crate) const ITEM_OVERHEAD_BYTES: usize = 160;
/// A range with a limit of at most this many keys counts as a small answer.
const SMALL_ANSWER_KEYS_MAX: i64 = 16;
/// The most that protobuf adds to a key or an event for its place in a list.
pub(crate) const ITEM_FRAMING_BYTES: usize = 5;

/// How large the answer to one try of a read may be.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct AnswerLimit {
    pub memory_bytes: usize,
    /// The limit for the encoded keys and values, if the way to the client has one.
    pub encoded_bytes: usize,
    /// Whether no try with more memory follows. Then a range with a limit returns the keys that
    /// fit, and a watch ends at a revision that does not.
    pub is_last_try: bool,
}

/// How many more bytes an answer may use.
pub(crate) struct AnswerBudget {
    bytes_left: usize,
    encoded_bytes_left: usize,
    item_overhead_bytes: usize,
    /// Whether a range with a limit may return fewer keys instead of being refused.
    pub may_shorten_page: bool,
}

impl AnswerLimit {
    /// A limit on memory alone. The last try is the one with at least [`ANSWER_BYTES_MAX`].
    pub fn new(memory_bytes: usize) -> AnswerLimit {
        let is_last_try = memory_bytes >= ANSWER_BYTES_MAX;
        AnswerLimit { memory_bytes, encoded_bytes: usize::MAX, is_last_try }
    }
}

impl AnswerBudget {
    /// The budget of a call counts no overhead per item, because the results of calls depend on it.
    pub(crate) fn new(limit: AnswerLimit) -> AnswerBudget {
        let is_as_for_calls = limit.memory_bytes == ANSWER_BYTES_MAX;
        AnswerBudget {
            bytes_left: limit.memory_bytes,
            encoded_bytes_left: limit.encoded_bytes,
            item_overhead_bytes: if is_as_for_calls { 0 } else { ITEM_OVERHEAD_BYTES },
            may_shorten_page: false,
        }
    }

    /// Whether an item with this encoded size fits.
    pub(crate) fn has_room_for(&self, bytes: usize) -> bool {
        bytes + self.item_overhead_bytes <= self.bytes_left
            && bytes + ITEM_FRAMING_BYTES <= self.encoded_bytes_left
    }

    /// Deducts an item with this encoded size, or refuses the request if it does not fit.
    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), Fault> {
        require(self.has_room_for(bytes), refusal::ANSWER_TOO_LARGE)?;
        self.bytes_left -= bytes + self.item_overhead_bytes;
        self.encoded_bytes_left -= bytes + ITEM_FRAMING_BYTES;
        Ok(())
    }

    /// Refunds an item that was removed from the answer.
    pub(crate) fn refund(&mut self, bytes: usize) {
        self.bytes_left += bytes + self.item_overhead_bytes;
        self.encoded_bytes_left += bytes + ITEM_FRAMING_BYTES;
    }
}

/// Whether a transaction has a step that could return many keys.
pub fn may_return_many_keys(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|step| {
        let reads_many = step
            .request_range
            .as_ref()
            .is_some_and(|range| !range.count_only && is_long_range(&range.range_end, range.limit));
        let returns_many_deleted = step
            .request_delete_range
            .as_ref()
            .is_some_and(|delete| delete.prev_kv && is_long_range(&delete.range_end, 0));
        reads_many
            || returns_many_deleted
            || step.request_txn.as_ref().is_some_and(may_return_many_keys)
    })
}

fn is_long_range(end: &[u8], limit: i64) -> bool {
    !end.is_empty() && !(1..=SMALL_ANSWER_KEYS_MAX).contains(&limit)
}
