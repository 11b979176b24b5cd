//! Keeps ordinary calls from using up the member's quota.
//!
//! The chain takes a member's records in order. One record that exceeds the quota holds up all
//! later ones until the next round, and leases would end meanwhile. So an ordinary call is written
//! only if it leaves a reserve for urgent calls, and otherwise waits in its queue.

use std::time::{Duration, Instant};

use crate::log::{Log, Quota};

pub(crate) const QUOTA_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Ordinary calls leave the quota divided by this to urgent ones.
const RESERVE_DIVISOR: u64 = 16;
/// The most that a record takes of the quota beside its entries.
const RECORD_OVERHEAD_BYTES: u64 = 256;
/// With more than this left, the node is not asked before each request.
const AMPLE_BYTES: u64 = 8 << 20;

/// What is left of the quota, as far as one writer knows. Until it has asked, there is no limit.
#[derive(Default)]
pub(crate) struct QuotaBudget {
    quota: Option<Quota>,
    asked_at: Option<Instant>,
}

impl QuotaBudget {
    /// Asks the node what is left, unless that was plenty a moment ago.
    #[allow(clippy::disallowed_methods, reason = "the time decides only when calls are written")]
    pub(crate) async fn refresh(&mut self, log: &impl Log) {
        let is_recent = self.asked_at.is_some_and(|at| at.elapsed() < QUOTA_POLL_INTERVAL);
        if !is_recent || self.quota.is_some_and(|quota| quota.bytes_free() < AMPLE_BYTES) {
            // If the node does not answer, the write finds that out and reports it.
            self.quota = log.quota().await.ok().flatten();
            self.asked_at = Some(Instant::now());
        }
    }

    /// Whether a record with entries of this size leaves the reserve free.
    pub(crate) fn fits(&self, entry_bytes: usize) -> bool {
        self.quota.is_none_or(|quota| {
            record_bytes(entry_bytes) + quota.bytes / RESERVE_DIVISOR <= quota.bytes_free()
        })
    }

    /// Whether an entry may begin a record. If it is nearly as large as the whole quota, it may use
    /// a part of the reserve. If it is larger, no wait would help, and the node says why it refuses.
    pub(crate) fn may_begin_record(&self, entry_bytes: usize) -> bool {
        let Some(quota) = self.quota else { return true };
        let bytes = record_bytes(entry_bytes);
        let spare = quota.bytes.checked_sub(bytes);
        self.fits(entry_bytes) || spare.is_none_or(|spare| bytes + spare / 2 <= quota.bytes_free())
    }

    /// Counts a record with entries of this size.
    pub(crate) fn spend(&mut self, entry_bytes: usize) {
        if let Some(quota) = &mut self.quota {
            quota.bytes_waiting += record_bytes(entry_bytes);
        }
    }
}

/// The most that a record takes of the quota. Its entries are in base64.
fn record_bytes(entry_bytes: usize) -> u64 {
    (entry_bytes as u64).div_ceil(3) * 4 + RECORD_OVERHEAD_BYTES
}
