//! Bounds the memory of answers that clients have not taken yet.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use alloy_primitives::U256;

use super::{Code, RpcError};

/// Once the answers of a batch are this long, its other requests are refused.
const ANSWER_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The limit for answers that clients have not read yet. Above it, only short answers are given.
const UNSENT_BYTES_MAX: usize = 64 * 1024 * 1024;
/// An answer up to this length is always given, and is not counted.
pub(super) const SHORT_ANSWER_BYTES: usize = 1024;

/// The text of an answer. It counts against `UNSENT_BYTES_MAX` until it is dropped.
pub(crate) struct PendingAnswer {
    pub text: String,
    /// The subscriptions whose ids the text gives. They start when it has been sent.
    pub new_subscriptions: Vec<U256>,
    reserved_bytes: usize,
    total_unsent_bytes: Arc<AtomicUsize>,
}

impl PendingAnswer {
    pub(super) fn new(total_unsent_bytes: &Arc<AtomicUsize>) -> PendingAnswer {
        PendingAnswer {
            text: String::new(),
            new_subscriptions: Vec::new(),
            reserved_bytes: 0,
            total_unsent_bytes: Arc::clone(total_unsent_bytes),
        }
    }

    /// Fails if this answer is as long as a batch's may be.
    pub(super) fn require_room_in_batch(&self) -> Result<(), RpcError> {
        if self.reserved_bytes > ANSWER_BYTES_MAX {
            let message = "response too large: the answers of a batch have 16 MiB at most; \
                           send this request again in another batch";
            return Err(RpcError::new(Code::LimitExceeded, message));
        }
        Ok(())
    }

    /// Fails unless one more long result may be added.
    pub(super) fn require_room(&self) -> Result<(), RpcError> {
        self.require_room_in_batch()?;
        if self.total_unsent_bytes.load(Ordering::Relaxed) > UNSENT_BYTES_MAX {
            let message = "too many long answers are under way: try again";
            return Err(RpcError::new(Code::LimitExceeded, message));
        }
        Ok(())
    }

    pub(super) fn reserve(&mut self, bytes: usize) {
        self.reserved_bytes += bytes;
        self.total_unsent_bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}

impl AsRef<[u8]> for PendingAnswer {
    fn as_ref(&self) -> &[u8] {
        self.text.as_bytes()
    }
}

impl Drop for PendingAnswer {
    fn drop(&mut self) {
        self.total_unsent_bytes.fetch_sub(self.reserved_bytes, Ordering::Relaxed);
    }
}
