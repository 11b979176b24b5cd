//! The room of one answer, which bounds the memory of a read or a call.

use hypernode_runner::Fault;

use crate::messages::TxnRequest;
use crate::refusal::{self, require};

/// The keys and values that the steps of one call may return, or hold to sort them.
pub const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// What a key takes in memory beside its encoding.
pub(crate) const ITEM_BYTES: usize = 160;
/// So many keys make no large answer.
const FEW_KEYS: i64 = 16;

/// What an answer may still hold.
pub(crate) struct Room {
    left: usize,
    item_bytes: usize,
}

impl Room {
    /// The largest room counts only encodings, since the results of calls depend on it.
    pub fn new(bytes: usize) -> Room {
        match bytes < ANSWER_BYTES_MAX {
            true => Room { left: bytes, item_bytes: ITEM_BYTES },
            false => Room { left: ANSWER_BYTES_MAX, item_bytes: 0 },
        }
    }

    /// Takes room for an item whose encoding has so many bytes.
    pub fn spend(&mut self, bytes: usize) -> Result<(), Fault> {
        require(bytes + self.item_bytes <= self.left, refusal::ANSWER_TOO_LARGE)?;
        self.left -= bytes + self.item_bytes;
        Ok(())
    }

    /// Gives it back.
    pub fn free(&mut self, bytes: usize) {
        self.left += bytes + self.item_bytes;
    }
}

/// Whether a transaction returns many keys, if there are many.
pub fn may_answer_much(txn: &TxnRequest) -> bool {
    let is_long = |end: &[u8], limit: i64| !end.is_empty() && !(1..=FEW_KEYS).contains(&limit);
    txn.success.iter().chain(&txn.failure).any(|step| {
        step.request_range.iter().any(|it| !it.count_only && is_long(&it.range_end, it.limit))
            || step.request_delete_range.iter().any(|it| it.prev_kv && is_long(&it.range_end, 0))
            || step.request_txn.iter().any(may_answer_much)
    })
}
