//! Bounds the memory that the answer to one read or call may use.

use hypernode_runner::Fault;

use crate::messages::TxnRequest;
use crate::refusal::{self, require};

/// The most bytes of keys and values that one request may return, or hold for sorting.
pub const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The memory that a returned key needs in addition to its encoded size.
pub(crate) const ITEM_OVERHEAD_BYTES: usize = 160;
/// A range with a limit of at most this many keys counts as a small answer.
const SMALL_ANSWER_KEYS_MAX: i64 = 16;

/// How many more bytes an answer may use.
pub(crate) struct AnswerBudget {
    bytes_left: usize,
    item_overhead_bytes: usize,
}

impl AnswerBudget {
    /// The maximum budget counts no overhead per item, because the results of calls depend on it.
    pub(crate) fn new(bytes: usize) -> AnswerBudget {
        match bytes < ANSWER_BYTES_MAX {
            true => AnswerBudget { bytes_left: bytes, item_overhead_bytes: ITEM_OVERHEAD_BYTES },
            false => AnswerBudget { bytes_left: ANSWER_BYTES_MAX, item_overhead_bytes: 0 },
        }
    }

    /// Deducts an item with this encoded size, or refuses the request if it does not fit.
    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), Fault> {
        require(bytes + self.item_overhead_bytes <= self.bytes_left, refusal::ANSWER_TOO_LARGE)?;
        self.bytes_left -= bytes + self.item_overhead_bytes;
        Ok(())
    }

    /// Refunds an item that was removed from the answer.
    pub(crate) fn refund(&mut self, bytes: usize) {
        self.bytes_left += bytes + self.item_overhead_bytes;
    }
}

/// Whether a transaction has a step that could return many keys.
pub fn may_return_many_keys(txn: &TxnRequest) -> bool {
    let is_long =
        |end: &[u8], limit: i64| !end.is_empty() && !(1..=SMALL_ANSWER_KEYS_MAX).contains(&limit);
    txn.success.iter().chain(&txn.failure).any(|step| {
        step.request_range.iter().any(|it| !it.count_only && is_long(&it.range_end, it.limit))
            || step.request_delete_range.iter().any(|it| it.prev_kv && is_long(&it.range_end, 0))
            || step.request_txn.iter().any(may_return_many_keys)
    })
}
